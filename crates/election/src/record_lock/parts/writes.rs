//! The write under way, and the earlier writes whose outcome is not known.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{OpId, Revision};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, WallTime};

use crate::record::{RecordWrite, SharedRecord};

/// How many writes are remembered. Failed writes are repeated about three times a second, so this covers most of the
/// default lease. A write that was forgotten does not count, and is repeated.
const UNCONFIRMED_MAX: usize = 32;
/// After a conflict, a standby waits this long for its watch to report the change. Then it reads the record.
const CONFLICT_READ_DELAY: Duration = Duration::from_millis(100);
/// The pauses between conflicts while reads show no change. Such a fault does not end soon.
const CONFLICT_BACKOFF: Backoff = Backoff::new(CONFLICT_READ_DELAY, Duration::from_secs(2));
/// The precision of the times in the record, in nanoseconds.
const MICROSECOND: i64 = 1_000;

#[derive(Clone, Debug, Default)]
pub struct Writes {
    /// There is at most one write at a time, so that the writes of this process cannot conflict with each other.
    in_flight: Option<WriteInFlight>,
    unconfirmed: VecDeque<UnconfirmedWrite>,
    /// A claim over this version may still succeed. Later refusals say nothing about it.
    claim_in_doubt: Option<Revision>,
    /// The pauses after further conflicts, from a conflict until the record changes.
    conflict_backoff: Option<Backoff>,
    /// The last `renewTime` that was sent.
    last_timestamp: Option<WallTime>,
}

/// What a write is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteKind {
    /// To create the record.
    Create,
    /// To claim the lock.
    Acquire,
    /// To renew the lock.
    Renew,
    /// To resume the term of an earlier process.
    Resume,
    /// To release the lock, as its holder or as the deputy.
    Release,
    /// To change the list of standbys.
    UpdateStandbys,
}

#[derive(Clone, Copy, Debug)]
pub struct WriteInFlight {
    pub id: OpId,
    pub sent: Instant,
    pub kind: WriteKind,
    /// The version of the record that the write replaces.
    pub replaces: Revision,
    pub is_overdue: bool,
}

/// A write with this process as the holder, which the store may have carried out or may still carry out.
#[derive(Clone, Debug)]
pub struct UnconfirmedWrite {
    pub sent: ClockReading,
    pub kind: WriteKind,
    pub write: RecordWrite,
}

impl Writes {
    /// The time to put into a write. It is at least `step` after the last one, so it identifies the write.
    pub fn next_timestamp(&mut self, now: WallTime, step: Duration) -> WallTime {
        let last = self.last_timestamp.unwrap_or(WallTime::from_unix_nanos(0));
        let next = now.unix_nanos().max(last.after(step).unix_nanos());
        *self.last_timestamp.insert(WallTime::from_unix_nanos(next - next.rem_euclid(MICROSECOND)))
    }

    pub const fn on_sent(&mut self, id: OpId, sent: Instant, kind: WriteKind, replaces: Revision) {
        self.in_flight = Some(WriteInFlight { id, sent, kind, replaces, is_overdue: false });
    }

    pub const fn on_overdue(&mut self, write: WriteInFlight) {
        self.in_flight = Some(WriteInFlight { is_overdue: true, ..write });
    }

    pub fn await_confirmation(&mut self, write: UnconfirmedWrite) {
        if self.unconfirmed.len() == UNCONFIRMED_MAX {
            self.unconfirmed.pop_front();
        }
        self.unconfirmed.push_back(write);
    }

    pub const fn on_success(&mut self) {
        self.in_flight = None;
    }

    /// The write stays unconfirmed, because the store may have carried it out all the same.
    pub fn on_failure(&mut self) {
        self.in_flight = None;
        if Sabotage::NoLateWrites.is_on() {
            self.unconfirmed.clear();
        }
    }

    pub const fn on_claim_in_doubt(&mut self, replaces: Revision) {
        self.claim_in_doubt = Some(replaces);
    }

    /// Returns how long to wait for the watch to report the change, before a read. A leader cannot wait the first time.
    pub fn on_conflict(&mut self, is_leader: bool) -> Duration {
        let first = if is_leader { Duration::ZERO } else { CONFLICT_READ_DELAY };
        let wait = self.conflict_backoff.as_mut().map_or(first, Backoff::next_wait);
        self.conflict_backoff.get_or_insert(CONFLICT_BACKOFF);
        wait
    }

    /// Returns the write that the new record shows, if this process holds it. All other writes have failed or will fail,
    /// because the version that they replace is gone.
    pub fn on_record_changed(&mut self, held: Option<&SharedRecord>) -> Option<UnconfirmedWrite> {
        self.conflict_backoff = None;
        let is_shown =
            |one: &UnconfirmedWrite| held.is_some_and(|it| one.write.uid == it.uid && one.write.spec == it.spec);
        let confirmed = self.unconfirmed.drain(..).find(is_shown)?;
        // The response to the write under way can say nothing new. If it is slow, it must not delay the next write.
        self.in_flight = None;
        Some(confirmed)
    }

    /// The writes so far were decided for the former server, so they cannot succeed on this one.
    pub fn on_server_changed(&mut self) {
        *self = Self { last_timestamp: self.last_timestamp, ..Self::default() };
    }

    pub const fn in_flight(&self) -> Option<WriteInFlight> {
        self.in_flight
    }

    /// Whether this process has ever sent a claim, a renewal or a release.
    pub const fn has_written_holder(&self) -> bool {
        self.last_timestamp.is_some()
    }

    /// Whether the response to a write is lost or overdue. The record can still show what became of it.
    pub fn lacks_response(&self) -> bool {
        self.in_flight.is_none_or(|write| write.is_overdue) && !self.unconfirmed.is_empty()
    }

    /// The oldest claim that may have succeeded.
    pub fn unconfirmed_claim(&self) -> Option<&UnconfirmedWrite> {
        self.unconfirmed.iter().find(|one| one.kind == WriteKind::Acquire)
    }

    pub fn has_claim_in_doubt(&self, record: &SharedRecord) -> bool {
        self.claim_in_doubt == Some(record.version)
    }
}
