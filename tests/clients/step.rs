//! The words of the table.

use std::time::Duration;

use strum::Display;

/// What the actors ask for.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
#[strum(serialize_all = "lowercase")]
pub enum Kind {
    Leadership,
    Lock,
    Once,
    /// A group with one shard, unless the options have another `of`.
    Shards,
}

/// How long leases and answers last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// Longer than a test waits. So if the next worker starts, the last one has given its right back.
    Long,
    /// Seconds. On a busy machine a hold can end early, and the trial then cannot judge.
    Short,
    /// As a user has them.
    Default,
}

impl Timing {
    /// Of an answer. The short one is the shortest `ttl` of a job. A quarter of the long one exceeds [`support::PATIENCE`],
    /// so a worker cannot learn of a change from its next renewal.
    pub const fn validity(self) -> Duration {
        Duration::from_secs(match self {
            Self::Long => 400,
            Self::Short => 2,
            Self::Default => 1,
        })
    }
}

/// A process of the application. Those with `A` in their name share the sidecar of replica a, the others that of b.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Worker {
    A,
    A2,
    B,
    /// A rival only shows when the right is free. So Go plays it, in a tenth of the processor time.
    RivalA,
    RivalB,
}

impl Worker {
    pub const fn replica(self) -> &'static str {
        match self {
            Self::A | Self::A2 | Self::RivalA => "a",
            Self::B | Self::RivalB => "b",
        }
    }
}

/// A worker and its sidecar start with the first step that names them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    // Settings for the sidecars and workers that start later.
    /// The store of the whole scenario is etcd, and not a file.
    InEtcd,
    /// The sidecar is the latest release.
    LatestSidecar,
    /// The package is the latest release. Rivals have today's.
    LatestPackage,
    /// The row needs a language in which a library can notice the exit of its process.
    ExitHooks,
    /// The worker uses its package's double, and there is no sidecar.
    Double,
    /// Nothing listens at the worker's address.
    NoSidecar,
    OtherElection,
    Flag(&'static str, &'static str),
    /// Options of the call, in JSON.
    Options(&'static str),
    UnixSocket(bool),
    /// The variables name a proxy, which must get no connection.
    ProxyVariables,

    // What happens to a worker's sidecar.
    /// It starts without a worker, and leads.
    Leads(Worker),
    Resign(Worker),
    Terminate(Worker),
    /// It exits with 0.
    SidecarExits(Worker),
    /// After its orderly exit.
    Restart(Worker),
    Kill(Worker),
    FreezeSidecar(Worker),
    ThawSidecar(Worker),
    CutOffStore(Worker),

    // What the double of worker A does with all rights.
    Refuse,
    TakeAway,
    Grant,

    // What happens to a worker.
    Freeze(Worker),
    Thaw(Worker),
    /// Its work returns.
    End(Worker),
    /// Its work raises an error.
    Fail(Worker),
    /// From now on its work goes on after the signal of a loss.
    IgnoreSignal(Worker),
    /// The work that has ignored the signal returns now, and other work when it gets the signal.
    HeedSignal(Worker),
    /// One call of the work that has ignored the signal returns now.
    HeedOnce(Worker),
    /// Its call is cancelled.
    Cancel(Worker),
    /// Its work returns, and its process goes on until [`Quit`](Self::Quit).
    EndAndStay(Worker),
    /// It gets SIGTERM, and its handler exits with 0.
    Quit(Worker),

    // What a worker must do next.
    /// It prints nothing for a while: its work does not start, and it has no valid hold.
    Waits(Worker),
    /// The same for three short validities.
    KeepsWaiting(Worker),
    /// The same for one and a half. After 5 s, Python would cancel the clean-up of a task again.
    OutlastsAnAnswer(Worker),
    /// Its work starts, and the hold is valid.
    Works(Worker),
    /// The same for so many shards.
    WorksOn(Worker, usize),
    /// Its hold is still valid after a while.
    IsValid(Worker),
    /// Its hold is still valid after three short validities.
    GoesOn(Worker),
    /// Its hold is valid until the next run of the job is due.
    GoesOnUntilNextRun(Worker),
    /// Its hold is valid until work that has just returned is due again.
    OutlastsARest(Worker),
    /// The work of worker A has started for so many different shards.
    HasServed(usize),
    /// The signal of the loss reaches its work.
    Told(Worker),
    /// It has printed a warning.
    Warned(Worker),
    /// It has printed a warning with this text.
    Logged(Worker, &'static str),
    /// It has printed exactly one warning with this text.
    WarnedOnce(Worker, &'static str),
    /// Its warning about slow work names the settings that make a planned stop wait longer.
    Advised(Worker),
    /// It has printed no warning with this text.
    NotLogged(Worker, &'static str),
    Returns(Worker),
    Cancelled(Worker),
    Skips(Worker),
    /// The call ends with this kind of error, and the message has this text.
    Raises(Worker, &'static str, &'static str),
    /// The call ends with the error `lost`. For leadership and shards a loss is no error, and the call waits for the next hold.
    Lost(Worker),

    /// `GET /shards` comes to show the member of replica a in this state, with so many shards.
    MemberIs(&'static str, usize),
    /// `GET /shards` and the metric of replica a come to count so many failing shards. Its log names any.
    Failing(u32),
    /// `GET /locks` shows its process and its program, and none of its arguments.
    IsShownAsHolder(Worker),
    /// The state of the job's last run once it is over, and its exit code.
    JobIs(&'static str, Option<u64>),
    /// What the double says of the runs of the job.
    RunsAre(&'static str),
    /// The last run turns out to be so old that a start of the job counts as late.
    MuchLater,
}

pub const TWO_SHARDS: Step = Step::Options(r#"{"of": 2}"#);
pub const FOUR_SHARDS: Step = Step::Options(r#"{"of": 4}"#);
