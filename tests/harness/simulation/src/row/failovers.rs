//! The servers of PostgreSQL. There is never more than one primary. All times are nanoseconds.

use std::collections::BTreeSet;
use std::time::Duration;

use bellwether_election::SharedRecord;
use bellwether_types::ids::Server;
use bellwether_types::time::WallTime;

use super::wire::WatchFault;
use super::{RowWorld, RowWorldEvent};
use crate::clock::nanos;
use crate::record::{LAST, MachineTarget, SidecarFault};
use crate::world::{SHORTEST_LEASE, WorldEvent};
use crate::{Control, Excuse};

type Log = Vec<Option<SharedRecord>>;

/// The length of a log that has the missing row and its creation.
const WITH_CREATION: usize = 2;
const CLOCK_AT_START: Duration = Duration::from_secs(1_700_000_000);
/// The servers of two timelines have clocks that differ by up to twice this.
const CLOCK_ERROR_MAX: Duration = Duration::from_hours(24);

/// The primary is replaced by a replica server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failover {
    pub(super) replica: Replica,
    pub(super) loses: Loss,
    /// How long there is no primary.
    pub(super) down: u64,
    /// The holder is cut off for so long. All other machines reach the new primary, and have a process by then.
    pub(super) isolates_holder: Option<u64>,
}

/// The replica server that is promoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replica {
    /// It has followed the primary.
    Follower,
    /// It has followed the primary before that, so it may have writes that the last failover lost. It gets the same
    /// timeline as the primary, unless it knows of that one from an archive.
    Sibling { knows_timeline: bool },
}

/// The writes that the promoted server lacks.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Loss {
    /// So many of the last ones.
    Writes(usize),
    /// All from the last claim on, and so many before it.
    LastClaimAnd(usize),
    /// All that its primary has carried out.
    AllOfPrimary,
    /// All, with the creation of the row.
    Everything,
}

pub(super) struct Replication {
    /// The writes of the primary before the present one.
    pub(super) earlier_log: Option<Log>,
    /// Every replica server has so many entries of the log.
    replicated: usize,
    /// The clock of the timeline when the run began, and by how much the primary's is ahead of that.
    clock: (u64, u64),
    /// The clocks of two servers with the same timeline differ by less than a lease.
    skew_max: Duration,
    /// The failover that happens so long after the next claim.
    pub(super) after_claim: Option<(u64, Failover)>,
    /// The first host in the list of the adapter has come back as a replica server.
    pub(super) first_host_is_replica: bool,
}

impl Replication {
    pub(super) fn new(leases: &BTreeSet<Duration>, is_mixed: bool, control: Option<Control>) -> Self {
        let shortest = leases.first().copied().filter(|_| !is_mixed).unwrap_or(SHORTEST_LEASE);
        Self {
            earlier_log: None,
            replicated: if is_mixed && control != Some(Control::RowCreationIsLost) { WITH_CREATION } else { 1 },
            clock: (nanos(CLOCK_AT_START), 0),
            // A fast clock waits for less than a lease.
            skew_max: shortest * 9 / 10,
            after_claim: None,
            first_host_is_replica: false,
        }
    }

    pub(super) fn clock(&self, now: u64) -> WallTime {
        WallTime::from_unix_nanos((self.clock.0 + self.clock.1 + now).cast_signed())
    }

    pub(super) const fn set_clock_back(&mut self, by: u64) {
        self.clock.0 -= by;
    }

    /// How the adapter names a server that starts now.
    pub(super) fn server(&self, timeline: u32, now: u64, control: Option<Control>) -> Server {
        let started = if control == Some(Control::TimelineAlone) { Server::ONLY.started } else { self.clock(now) };
        Server { timeline, started }
    }
}

impl Loss {
    /// How many entries of the log are left.
    fn leaves(self, log: &[Option<SharedRecord>]) -> usize {
        let newest = log.last().and_then(Option::as_ref).map(|record| record.written_on);
        let claims = |pair: &[Option<SharedRecord>]| match pair {
            [Some(before), Some(after)] => after.spec.transitions > before.spec.transitions,
            _ => false,
        };
        match self {
            Self::Writes(lost) => log.len().saturating_sub(lost),
            Self::LastClaimAnd(more) => {
                log.windows(2).rposition(claims).map_or(log.len(), |at| (at + 1).saturating_sub(more))
            }
            Self::AllOfPrimary => log.iter().take_while(|it| it.as_ref().map(|it| it.written_on) != newest).count(),
            Self::Everything => 0,
        }
    }
}

impl RowWorld {
    pub(super) fn was_claimed(&mut self) {
        if let Some((delay, failover)) = self.store.replication.after_claim.take().filter(|_| self.now < nanos(LAST)) {
            self.after(delay, RowWorldEvent::FailsOver(failover));
        }
    }

    pub(super) fn fails_over(&mut self, Failover { replica, loses, down, isolates_holder }: Failover) {
        if let Some(lasts) = isolates_holder {
            for node in self.targets_of(MachineTarget::Others) {
                let network = &mut self.store.sidecars.networks[node];
                (network.cut_to_until, network.cut_back_until) = (0, 0);
                self.after(down, WorldEvent::Starts { node });
            }
            let lasts = lasts.min(nanos(LAST).saturating_sub(self.now));
            self.strike_sidecars(SidecarFault::IsCut { whom: MachineTarget::Holder, to: true, back: true, lasts });
        }
        let (replication, primary) = (&mut self.store.replication, self.store.data.server());
        let earlier = replication.earlier_log.clone().filter(|log| log.len() >= replication.replicated);
        let (mut log, promotions) = match (replica, earlier) {
            (Replica::Sibling { knows_timeline }, Some(log)) => (log, u32::from(knows_timeline)),
            (Replica::Sibling { .. } | Replica::Follower, _) => (self.store.data.log().to_vec(), 1),
        };
        if promotions > 0 {
            replication.earlier_log = Some(self.store.data.log().to_vec());
            replication.clock.0 = self.random.nanos(CLOCK_AT_START - CLOCK_ERROR_MAX, CLOCK_AT_START + CLOCK_ERROR_MAX);
        }
        replication.clock.1 = self.random.nanos(Duration::ZERO, replication.skew_max);
        replication.first_host_is_replica = self.random.coin();
        let left = loses.leaves(&log);
        if replication.replicated == WITH_CREATION && left < WITH_CREATION && log.len() >= WITH_CREATION {
            self.tally.excuse(Excuse::LostRowCreation);
        }
        log.truncate(left.max(replication.replicated));
        self.changes_server(primary.timeline + promotions, log, down);
    }

    pub(super) fn server_restarts(&mut self, down: u64) {
        self.changes_server(self.store.data.server().timeline, self.store.data.log().to_vec(), down);
    }

    /// `pg_upgrade` sets the timeline back to 1. Returns whether it took place. A limit: the row must have been written
    /// since the last failover, and the next failover must not lose the first write after the upgrade.
    pub(super) fn upgrades(&mut self, down: u64) -> bool {
        let data = &self.store.data;
        if data.record().is_none_or(|record| record.written_on != data.server()) {
            return false;
        }
        self.store.replication.replicated = data.log().len() + 1;
        self.store.replication.earlier_log = None;
        self.changes_server(1, data.log().to_vec(), down);
        true
    }

    fn changes_server(&mut self, timeline: u32, log: Log, down: u64) {
        let server = self.store.replication.server(timeline, self.now, self.control);
        let row = log.last().and_then(Option::as_ref).map_or("missing".into(), |record| {
            format!("at {} with {}", record.version, record.spec.holder.as_ref().map_or("nobody", |it| it.as_str()))
        });
        self.note(format!("a new server has timeline {timeline}; the row is {row}"));
        self.store.data.promote(server, log);
        (self.store.down_until, self.store.frozen_until) = (self.now + down, 0);
        // A server that loses its power closes no connection.
        let how = if self.random.once_in(4) { WatchFault::IsSilent } else { WatchFault::Fails };
        self.break_watches(how);
    }
}
