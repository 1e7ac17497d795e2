//! What describes a fault: how it strikes, how long it lasts, and for how long it may cost the leader.

use std::time::Duration;

use anyhow::Result;

use super::Rig;

/// The lease of runs with bounds. It is renewed every 1.67 s, with attempts of 0.83 s and a margin of 1 s. That leaves
/// enough time for the delays of a busy machine, and ten minutes have room for about fifty takeovers.
const LEASE_TTL: Duration = Duration::from_secs(5);
/// The lease, and how long a takeover after `kill -9` may take in addition.
const EXPIRY: Duration = LEASE_TTL.saturating_add(Duration::from_secs(2));
/// Six election timeouts of etcd: votes can be split, and one more attempt follows.
const INTERRUPTION: Duration = Duration::from_secs(3);

/// How long a fault lasts, in milliseconds: the minimum and the maximum.
pub type Lasts = (u64, u64);
/// The fault is over at once, or ends by itself.
pub const OVER: Lasts = (500, 1500);
/// Shorter than the rest of a lease, or longer than a whole one.
pub const SHORT_OR_LONG: Lasts = (50, 7000);
/// The same for faults that are noticed only after a while.
pub const OUTAGE: Lasts = (1000, 9000);
/// Long enough for several renewals.
pub const RENEWALS: Lasts = (4000, 8000);
/// Long enough for every sidecar to be affected.
pub const MET_BY_ALL: Lasts = (2000, 4000);
/// The maximum is longer than unanswered keep-alives can prolong a lease.
pub const UNANSWERED: Lasts = (5000, 16000);
/// Always longer than the lease.
pub const BEYOND_THE_LEASE: Lasts = (7000, 10000);

/// What a fault affects. This decides which faults can strike together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Area {
    /// One sidecar, its host, or its link to the store.
    Sidecar,
    /// One of three members of the store. Two such faults leave one member.
    Member,
    /// The whole store: it is down, or it must work for an operator. So no other fault may strike it.
    Store,
    /// The fault has steps that wait for a leader. So no other fault may strike at all.
    Everything,
}

impl Area {
    pub fn can_be_combined(areas: impl Iterator<Item = Self>) -> bool {
        let weight = |area| match area {
            Self::Sidecar => 0,
            Self::Member => 1,
            Self::Store => 2,
            Self::Everything => 3,
        };
        areas.map(weight).sum::<u8>() <= 2
    }
}

/// How long the time without a leader may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaderless {
    /// No client should notice the fault. The bound only covers polling and a busy machine.
    Unnoticed,
    /// A voluntary handover: the default validity of the answers, and half a second.
    Handover,
    /// The leader keeps its lead, or soon resumes or claims again. An example is an election within etcd.
    Interruption,
    /// The lease has to expire.
    Expiry,
    /// The lease has to expire, but renewals still reach the store, unanswered, for as long as the leader sends them.
    LateExpiry,
    /// For as long as the fault lasts, and then until the lease has expired.
    WhileItLasts,
}

/// The bound for these faults, with this time from the first strike to the last repair.
pub fn bound(faults: &[Leaderless], lasted: Duration) -> Duration {
    let alone = faults.iter().map(|fault| match fault {
        Leaderless::Unnoticed => Duration::from_secs(1),
        Leaderless::Handover => Duration::from_millis(1500),
        Leaderless::Interruption => INTERRUPTION,
        Leaderless::Expiry => EXPIRY,
        Leaderless::LateExpiry => LEASE_TTL + EXPIRY,
        Leaderless::WhileItLasts => lasted + EXPIRY,
    });
    // This covers all effects of faults on each other, then etcd's own election, and a lease that this has extended.
    let together = (faults.len() > 1).then_some(lasted + INTERRUPTION + EXPIRY);
    // Between trials, leaders are only asked to resign. The last fault may still cost one lease.
    alone.chain(together).max().unwrap_or(EXPIRY)
}

/// What the rig must prepare for a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    Nothing,
    /// A leader that reaches the store through proxies.
    Proxies,
    /// Sidecars whose wall clocks can be set.
    Clocks,
    /// A store that authenticates its clients.
    Authentication,
}

type Steps<S> = Box<dyn Fn(&mut Rig<S>) -> Result<()>>;

/// A row in a scenario's table of faults.
pub struct Fault<S> {
    /// For the report and for `ONLY=`.
    pub(super) name: String,
    /// What is done and undone, for the report.
    pub(super) means: &'static str,
    pub(super) area: Area,
    pub(super) lasts: Lasts,
    pub(super) leaderless: Leaderless,
    pub(super) needs: Needs,
    /// Chooses a target, causes the fault, and calls [`Rig::repair_by`] if the fault does not end by itself.
    pub(super) strike: Steps<S>,
}

impl<S> Fault<S> {
    pub(super) fn new(
        name: &str,
        (area, lasts, leaderless): (Area, Lasts, Leaderless),
        means: &'static str,
        strike: impl Fn(&mut Rig<S>) -> Result<()> + 'static,
    ) -> Self {
        Self { name: name.to_owned(), means, area, lasts, leaderless, needs: Needs::Nothing, strike: Box::new(strike) }
    }

    /// A fault that times its own steps. It strikes alone, and is repaired as soon as the steps are over.
    pub fn scripted(name: &str, steps: impl Fn(&mut Rig<S>) -> Result<()> + 'static) -> Self {
        Self::new(name, (Area::Everything, (0, 0), Leaderless::WhileItLasts), "", steps)
    }

    pub(super) fn needing(self, needs: Needs) -> Self {
        Self { needs, ..self }
    }
}

/// What a fault did in one trial.
#[derive(Clone, Debug, Default)]
pub struct Strike {
    pub name: String,
    /// Its target and its parameters.
    pub whom: String,
    /// There was no target at that moment. Then the fault does not count.
    pub has_missed: bool,
    /// The sidecars that it may keep from learning something, or from acting on it.
    pub sidecars: Vec<String>,
    /// All sidecars start their watches again, as after the rotation of a certificate or a token.
    pub ends_watches: bool,
    /// The terms whose lock it removed in a way that the guarantee excludes. Only these may overlap with the next term.
    pub locks: Vec<u64>,
}
