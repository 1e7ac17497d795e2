//! The record as it was last seen, and since when.

use std::time::Duration;

use bellwether_types::ids::{Identity, Revision, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant, WallTime};
use bellwether_types::timings::LEASE_TTL_MAX;

use super::watch::SILENCE_MAX;
use crate::record::{Holder, NotedStandby, SharedRecord};

/// How many holders of deleted records are told apart. There is more than one only if the record is deleted again and
/// again.
const DELETED_HOLDS_MAX: usize = 4;

/// What is known about the record.
#[derive(Clone, Debug)]
pub struct ObservedRecord {
    /// The version of the store at which the record was like this. `None`: nothing is known.
    at: Option<Revision>,
    record: Option<SharedRecord>,
    /// When this process first saw the current uid and spec.
    since: Instant,
    /// The server that answered the last read, and when it first answered.
    server: Option<(Server, Instant)>,
    /// An earlier record that the same server shows again, and since when.
    restored: Option<(SharedRecord, Instant)>,
    /// A holder whose process has ended, and when this process learned that.
    gone: Option<(Holder, Instant)>,
    /// `--lease-ttl`
    ttl: Duration,
    /// Sorted by their ends, the latest first.
    deleted_holds: Vec<DeletedHold>,
}

/// The record was deleted while it may have had a holder, which may lead until it learns that.
#[derive(Clone, Debug)]
struct DeletedHold {
    /// The last one that was seen. `None`: the lock was free then.
    holder: Option<Holder>,
    acquired: Option<WallTime>,
    /// No other holder can have come between this one and the deletion.
    is_certain: bool,
    noticed: Instant,
    until: Instant,
}

impl DeletedHold {
    /// A holder that holds the new record knows of the deletion. If it has claimed again, it has also waited for any
    /// holder that came between.
    fn is_ended_by(&self, new: Option<&SharedRecord>) -> bool {
        let Some(spec) = new.map(|record| &record.spec) else { return false };
        spec.holder.is_some() && spec.holder == self.holder && (self.is_certain || spec.acquired > self.acquired)
    }
}

/// How something was learned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Source {
    /// By a watch, which misses no change.
    Watch,
    /// By the answer to a request: there may have been changes in between.
    Answer,
    /// The same, by a read of a change that the watch had reported.
    Notification,
}

impl ObservedRecord {
    pub const fn unknown(ttl: Duration) -> Self {
        Self {
            at: None,
            record: None,
            since: Instant::from_nanos(0),
            server: None,
            restored: None,
            gone: None,
            ttl,
            deleted_holds: Vec::new(),
        }
    }

    /// Stores which server answered a read. Returns whether another one answered before.
    pub fn update_server(&mut self, now: Instant, server: Server) -> bool {
        let before = self.server;
        if before.is_some_and(|(known, _)| known == server) {
            return false;
        }
        let kept = before.filter(|_| Sabotage::OneWaitForAllServers.is_on() && self.is_old());
        self.server = Some((server, kept.map_or(now, |(_, since)| since)));
        // The versions of two servers cannot be compared.
        self.forget();
        before.is_some()
    }

    pub const fn has_server(&self) -> bool {
        self.server.is_some()
    }

    pub fn server(&self) -> Server {
        self.server.map_or(Server::ONLY, |(server, _)| server)
    }

    /// Whether writes after this record may have been lost.
    pub fn is_old(&self) -> bool {
        let server = self.server();
        let written_on = self.record.as_ref().map_or(server.of_new_record(), |record| record.written_on);
        (written_on != server || self.restored_at().is_some()) && !Sabotage::NoOldRecords.is_on()
    }

    pub fn note_restore(&mut self, now: Instant, record: &SharedRecord) {
        self.restored = Some((record.clone(), now));
    }

    /// When the record was found restored, unless it was written since.
    pub fn restored_at(&self) -> Option<Instant> {
        self.restored.as_ref().map(|(_, noticed)| *noticed)
    }

    pub fn note_gone(&mut self, now: Instant, holder: Holder) {
        if self.gone.as_ref().is_none_or(|(known, _)| *known != holder) {
            self.gone = Some((holder, now));
        }
    }

    /// When this process learned that the process of this holder has ended.
    pub fn gone_since(&self, holder: &Holder) -> Option<Instant> {
        self.gone.as_ref().filter(|(gone, _)| gone == holder).map(|(_, noticed)| *noticed)
    }

    /// Stores the state of the record at this version, unless a newer one is known. Returns whether it was stored.
    /// `was_last_holder`: if the record was deleted, this process held it then, so there is nobody to wait for.
    pub fn update(
        &mut self,
        now: ClockReading,
        at: Revision,
        record: Option<SharedRecord>,
        source: Source,
        was_last_holder: bool,
    ) -> bool {
        if self.at.is_some_and(|known| at < known) {
            return false;
        }
        let before = self.record.as_ref();
        let is_same = match (before, &record) {
            (Some(old), Some(new)) => old.uid == new.uid && old.spec == new.spec,
            (None, None) => self.at.is_some(),
            (Some(_), None) | (None, Some(_)) => false,
        };
        let is_deleted = before.is_some_and(|old| record.as_ref().is_none_or(|new| new.uid != old.uid));
        if is_deleted && !was_last_holder && !Sabotage::NoWaitAfterDeletion.is_on() {
            self.note_deletion(now.boot, source);
        }
        self.deleted_holds.retain(|hold| !hold.is_ended_by(record.as_ref()));
        if !is_same {
            self.since = held_since(now, record.as_ref());
        }
        self.restored.take_if(|(restored, _)| Some(&*restored) != record.as_ref());
        self.at = Some(at);
        self.record = record;
        true
    }

    /// An operator may have deleted the record to end the long lease of a dead holder. So a lease that is longer than
    /// this candidate's own counts only until a live holder has noticed the deletion, even with a silent watch.
    fn note_deletion(&mut self, now: Instant, source: Source) {
        let (holder, is_certain) = (self.holder().cloned(), source == Source::Watch);
        if holder.is_none() && (is_certain || Sabotage::NoWaitForUnseenHolder.is_on()) {
            return;
        }
        // An answer may skip a renewal just before the deletion, or a claim. The lease of that claim is not known.
        let end = if is_certain { self.since.after(self.duration()) } else { now.after(self.duration().max(self.ttl)) };
        let until = end.min(now.after(self.ttl.max(SILENCE_MAX)));
        let place = self.deleted_holds.partition_point(|hold| hold.until > until);
        let acquired = self.record.as_ref().and_then(|record| record.spec.acquired);
        self.deleted_holds.insert(place, DeletedHold { holder, acquired, is_certain, noticed: now, until });
        self.deleted_holds.truncate(DELETED_HOLDS_MAX);
    }

    /// The holder of a deleted record for which this candidate waits, and how long that takes in all.
    pub fn wait_after_deletion(&self, now: Instant) -> Option<(Option<Identity>, Duration)> {
        let hold = self.deleted_holds.first().filter(|hold| now < hold.until)?;
        Some((hold.holder.as_ref().map(Holder::identity), hold.until.since(hold.noticed)))
    }

    pub fn end_of_wait_after_deletion(&self) -> Option<Instant> {
        self.deleted_holds.first().map(|hold| hold.until)
    }

    /// How long an old record counts as held, from the first answer of its new server or from its restore.
    pub fn wait_for_old_record(&self) -> Duration {
        self.record.iter().filter_map(SharedRecord::longest_lease).fold(self.ttl, Duration::max).min(LEASE_TTL_MAX)
    }

    /// When the last answer of the holder expires, if its process has ended.
    fn end_of_dead_holder(&self) -> Option<Instant> {
        let (gone, noticed) = self.gone.as_ref().filter(|_| !self.is_old())?;
        let validity = self.record.as_ref()?.term().filter(|term| term.holder == *gone)?.answer_validity?;
        Some(if Sabotage::NoWaitAfterDeath.is_on() { *noticed } else { noticed.after(validity) })
    }

    /// How long the record is held after its last change. No sidecar asks for more than the limit.
    fn duration(&self) -> Duration {
        let held = self.record.as_ref().filter(|record| record.holder().is_some());
        held.map_or(Duration::ZERO, |record| record.duration().unwrap_or(self.ttl).min(LEASE_TTL_MAX))
    }

    /// After a restore of the store: accepts a lower version than the last one.
    pub const fn forget(&mut self) {
        self.at = None;
    }

    pub const fn is_known(&self) -> bool {
        self.at.is_some()
    }

    pub const fn at(&self) -> Option<Revision> {
        self.at
    }

    pub const fn record(&self) -> Option<&SharedRecord> {
        self.record.as_ref()
    }

    pub fn standbys(&self) -> &[NotedStandby] {
        self.record.as_ref().map_or(&[], |record| &record.note.standbys)
    }

    pub const fn since(&self) -> Instant {
        self.since
    }

    pub fn holder(&self) -> Option<&Holder> {
        self.record.as_ref().and_then(SharedRecord::holder)
    }

    /// When the lock is free, if the record does not change until then. `None` while nothing is known. The times in the
    /// record are not used, because clocks differ.
    pub fn free_from(&self) -> Option<Instant> {
        self.at?;
        let expires = match self.server {
            Some((_, first_answer)) if self.is_old() => {
                self.restored_at().unwrap_or(first_answer).max(first_answer).after(self.wait_for_old_record())
            }
            Some(_) | None => self.since.after(self.duration()),
        };
        Some(self.end_of_dead_holder().map_or(expires, |end| end.min(expires))).max(self.end_of_wait_after_deletion())
    }
}

/// When the hold time of a newly seen holder starts. The times that it wrote are not used, because clocks differ.
fn held_since(now: ClockReading, record: Option<&SharedRecord>) -> Instant {
    let renewed = record.and_then(|record| record.spec.renewed).filter(|_| Sabotage::HoldByRenewTime.is_on());
    let age = renewed.map_or(0, |renewed| now.wall.unix_nanos().saturating_sub(renewed.unix_nanos()));
    now.boot.before(Duration::from_nanos(u64::try_from(age).unwrap_or(0)))
}
