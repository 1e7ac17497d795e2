//! What a seed decides, and the outcome of a run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bellwether_election::{PublicState, Reason};
use bellwether_types::protections::Sabotage;
use clap::ValueEnum;
use models::VersionPart;

use crate::checks::Check;
use crate::digest::Digest;
use crate::excuses::Excuse;

/// Which part of the product a run plays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Simulated {
    /// Candidates elect a leader.
    Election,
    /// Machines start one scheduled job.
    Once,
    /// Owners take named locks.
    Locks,
    /// The same, and workers share the shards of a group.
    Shards,
}

impl Simulated {
    /// The locks with which it is played.
    pub const fn locks(self) -> &'static [Lock] {
        match self {
            Self::Election => &[Lock::Etcd, Lock::Queue, Lock::Lease, Lock::Postgres, Lock::File],
            // Until a failover, that row does what the record of a job does in every store.
            Self::Once => &[Lock::Postgres],
            // In a queue only the names of their keys differ.
            Self::Locks | Self::Shards => &[Lock::File, Lock::Postgres, Lock::Lease, Lock::Etcd],
        }
    }

    /// The fault profiles in which it is played with this lock.
    pub fn profiles(self, lock: Lock) -> Vec<FaultProfile> {
        match self {
            Self::Election => lock.profiles(),
            Self::Once => vec![FaultProfile::Storm, FaultProfile::Failovers, FaultProfile::Year],
            Self::Locks | Self::Shards => vec![FaultProfile::Storm, FaultProfile::Operators],
        }
    }
}

/// The lock of an election, and its store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Lock {
    /// One key in etcd.
    Etcd,
    /// The oldest key under a prefix in etcd.
    Queue,
    /// A Lease object of Kubernetes.
    Lease,
    /// A row in PostgreSQL.
    Postgres,
    /// A file on one machine.
    File,
}

impl Lock {
    /// Whether its store is etcd.
    pub const fn is_in_etcd(self) -> bool {
        matches!(self, Self::Etcd | Self::Queue)
    }

    /// The fault profiles in which an election with this lock is played.
    pub fn profiles(self) -> Vec<FaultProfile> {
        use FaultProfile::{Copies, Deputies, Fading, Failovers, LongLines, OldRevokes, Overload, Updates, Year};
        let of_others: &[FaultProfile] = match self {
            Self::Etcd => &[Overload, Failovers],
            Self::Queue => &[Overload, Failovers, Deputies],
            Self::Lease => &[OldRevokes, LongLines, Updates, Failovers],
            Self::Postgres => &[OldRevokes, LongLines, Updates, Overload],
            Self::File => &[OldRevokes, LongLines, Updates, Copies, Overload, Failovers, Fading, Deputies],
        };
        let is_played = |profile: &FaultProfile| *profile != Year && !of_others.contains(profile);
        FaultProfile::value_variants().iter().copied().filter(is_played).collect()
    }
}

/// The name of a lock or a profile, on the command line and in files.
pub(crate) fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("no value is hidden").get_name().to_owned()
}

/// What goes wrong in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum FaultProfile {
    /// Faults of networks, processes, machines, clocks and the store. The promises must hold at every instant.
    Storm,
    /// The same, and operators who delete, overwrite and revoke the lock. Two leaders may overlap by the delay of a
    /// watch event. For named locks and shards: only operators, who delete some records or all.
    Operators,
    /// Only with etcd: a server that revokes live leases on its own, or serves stale reads. The same limit holds
    /// for overlaps.
    OldRevokes,
    /// The leader's network fades: slow at first, then none.
    Fading,
    /// The lock is released and taken again at once, while answers are late: what they say may not be true any more
    /// when they arrive.
    Handovers,
    /// Candidates that save their term die and come back, soon or late, again and again, while their requests are still
    /// under way.
    Restarts,
    /// Only with etcd: most standbys are behind the front of the line, and learn late who leads.
    LongLines,
    /// With etcd: restarts, and a second process on a copy of a candidate's saved state. With a Lease: the object is
    /// restored, also into another cluster. With PostgreSQL: another `search_path`, a former primary, a new cluster.
    Copies,
    /// Only with etcd: no faults. All pods are replaced by pods of the next revision, again and again.
    Updates,
    /// Only with a Lease: the API server has one lasting fault. The election must go on.
    Overload,
    /// Only with PostgreSQL: failovers in quick succession, also to a second replica server with the same timeline.
    /// For jobs: a storm, and failovers that lose writes.
    Failovers,
    /// The faults of another profile, and candidates with priorities and addresses that hand over to a named successor.
    Successors,
    /// Not with a queue or a file: the faults of another profile, and leaders with a deputy that may release for them.
    Deputies,
    /// No other fault than that every response is late. The work must go on.
    Slow,
    /// Planned stops that outlast a lease, and the loss of the store or the sidecar in the middle of them.
    Drains,
    /// Only for jobs: a year of one crontab, with two changes of the clock.
    Year,
}

/// One whole run: the same scenario gives the same outcome.
#[derive(Clone, Debug, PartialEq)]
pub struct Scenario {
    /// The world.
    pub what: Simulated,
    /// The lock, and with it the store.
    pub lock: Lock,
    /// Everything else follows from it, including the random numbers of the network.
    pub seed: u64,
    /// What goes wrong.
    pub profile: FaultProfile,
    /// The faults that are left out, by their number in the seed's plan. This is how a failing seed is shrunk.
    pub left_out: Vec<usize>,
    /// Candidates have nothing besides their election, whatever the seed decides: no work, no saved state, no
    /// application.
    pub bare: bool,
    /// The profile `deputies` sets this for the profile whose faults it plays, because that one draws the lease.
    pub has_deputies: bool,
    /// The protection that is removed. Only builds with the feature `sabotage` can remove one of the core.
    pub control: Option<Control>,
    /// With named locks and shards, the trace also has each event and effect of each process. That is much slower.
    pub traces_turns: bool,
}

impl Scenario {
    /// An election with the whole plan of a seed.
    pub const fn of_seed(lock: Lock, seed: u64, profile: FaultProfile) -> Self {
        Self {
            what: Simulated::Election,
            lock,
            seed,
            profile,
            left_out: Vec::new(),
            bare: false,
            has_deputies: false,
            control: None,
            traces_turns: false,
        }
    }
}

/// What a control changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Control {
    /// One of the core's own protections is removed.
    Core(Sabotage),
    /// The driver publishes the view only after it has carried out the effects.
    ViewAfterEffects,
    /// `until` is not earlier by the time that work may take to stop.
    StopTimeKept,
    /// etcd: the confirming read is sent together with the keep-alive, and not after its answer.
    ConfirmBeside,
    /// The store replaces a record even if the writer has not seen its current version.
    NoVersionGuard,
    /// PostgreSQL: a server carries out a write that was decided for another one.
    NoServerGuard,
    /// PostgreSQL: answers name the server by its timeline alone.
    TimelineAlone,
    /// PostgreSQL: the adapter stays with a server that is in recovery.
    ReplicaIsUsed,
    /// PostgreSQL: a failover loses the creation of the row although the leases differ. The guarantee excludes that.
    RowCreationIsLost,
    /// PostgreSQL and file: the version of a write lacks this part.
    VersionWithout(VersionPart),
    /// File: a process counts as gone although its guardian still has work.
    GuardianHoldsNoSign,
    /// File: the adapter never reports that a holder is gone.
    NoSignOfLife,
    /// Named locks and shards: the wall clock of a guest does not jump ahead after a stop.
    NoJumpAfterStop,
}

impl Control {
    /// Its name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Self::Core(protection) => protection.name(),
            Self::ViewAfterEffects => "view-after-effects",
            Self::StopTimeKept => "stop-time-kept",
            Self::ConfirmBeside => "confirm-beside",
            Self::NoVersionGuard => "no-version-guard",
            Self::NoServerGuard => "no-server-guard",
            Self::TimelineAlone => "timeline-alone",
            Self::ReplicaIsUsed => "replica-is-used",
            Self::RowCreationIsLost => "row-creation-is-lost",
            Self::VersionWithout(VersionPart::Clock) => "version-without-clock",
            Self::VersionWithout(VersionPart::Failovers) => "version-without-failovers",
            Self::VersionWithout(VersionPart::Term) => "version-without-term",
            Self::GuardianHoldsNoSign => "guardian-holds-no-sign",
            Self::NoSignOfLife => "no-sign-of-life",
            Self::NoJumpAfterStop => "no-jump-after-stop",
        }
    }

    /// Whether this build can remove the protection.
    pub const fn is_possible(self) -> bool {
        cfg!(feature = "sabotage") || !matches!(self, Self::Core(_))
    }
}

/// What broke.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Violation {
    /// The name of the invariant, or `panic`.
    pub invariant: &'static str,
    /// What happened, and to whom.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(to, "{}: {}", self.invariant, self.what)
    }
}

/// The outcome of a run.
#[derive(Clone, Debug)]
pub struct RunOutcome {
    /// Whether everything held.
    pub verdict: Result<(), Violation>,
    /// One line for each important event, in order, with its time.
    pub trace: Vec<String>,
    /// What was counted and measured.
    pub tally: RunTally,
}

/// The figures of a run, or the sums of many.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RunTally {
    /// How much time has passed in the simulated world.
    pub simulated: Duration,
    /// How many inputs the state machines have handled.
    pub turns: u64,
    /// How many faults there were in the plan: the range of [`Scenario::left_out`].
    pub faults_planned: usize,
    /// How often each kind of fault happened.
    pub faults: BTreeMap<&'static str, u64>,
    /// How often other things happened. They show that the runs reach what they are meant to test.
    pub counts: BTreeMap<&'static str, u64>,
    /// How many runs have used each excuse.
    pub excuses: BTreeMap<Excuse, u64>,
    /// How many runs have had each check.
    pub checks: BTreeMap<Check, u64>,
    /// How often each edge of the state machine was taken.
    pub transitions: BTreeMap<(PublicState, PublicState, Reason), u64>,
    /// How many terms were led.
    pub terms: u64,
    /// The longest time without a leader after everything was repaired. Only measured with etcd.
    pub leaderless_after_heal: Duration,
    /// The longest time for which two candidates answered 200, where a limited overlap is allowed. With a Lease: a
    /// candidate and a program that uses client-go.
    pub overlap: Duration,
    /// A digest of all turns, views and effects.
    pub digest: Digest,
}

impl RunTally {
    pub(crate) fn count(&mut self, what: &'static str, number: u64) {
        if number > 0 {
            *self.counts.entry(what).or_default() += number;
        }
    }

    pub(crate) fn excuse(&mut self, excuse: Excuse) {
        self.excuses.insert(excuse, 1);
    }

    /// Counts the excuse if it applies, and returns whether it does.
    pub(crate) fn excuse_if(&mut self, applies: bool, excuse: Excuse) -> bool {
        if applies {
            self.excuse(excuse);
        }
        applies
    }

    pub(crate) fn count_check(&mut self, check: Check) {
        self.checks.insert(check, 1);
    }

    pub(crate) fn count_fault(&mut self, kind: &'static str) {
        *self.faults.entry(kind).or_default() += 1;
    }
}
