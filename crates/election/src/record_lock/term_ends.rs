//! Judges how a term ended, from the last record that showed the term and the first that does not.
//!
//! A record does not say who released it. But a leader's own release follows a recent renewal, and names no deputy. A
//! candidate that reads a file or a row can also miss the release, and see only the next claim.

use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use super::parts::Source;
use crate::contract::StandbyLockTask;
use crate::record::SharedRecord;
use crate::term_end::TermEnd;
use crate::term_log::{Beginning, Verdict, forced_silence_min};
use crate::view::KnownLeader;

/// Two candidates see the same renewal at slightly different times, and a claim follows the expiry after a short delay.
const EXPIRY_TOLERANCE: Duration = Duration::from_secs(1);

/// The last write of the current term's leader.
#[derive(Clone, Debug)]
pub(super) struct LastRenewal {
    leader: KnownLeader,
    record: SharedRecord,
    seen_at: Instant,
    /// The same as `seen_at`, unless the write was seen late. Then it comes from the leader's clock.
    written_at: Instant,
    /// When the last read was sent that showed no newer write.
    confirmed_at: Instant,
    /// An old record has not shown this term.
    is_doubtful: bool,
    /// When the wait ends, if the term's record is old.
    old_until: Option<Instant>,
}

/// The first sight of a record without the term.
#[derive(Clone, Copy)]
struct Change<'a> {
    now: Instant,
    last: &'a LastRenewal,
    record: &'a SharedRecord,
    source: Source,
    is_watched: bool,
}

impl Change<'_> {
    /// For how long this candidate has seen no renewal.
    const fn seen_silence(self) -> Duration {
        self.now.since(self.last.seen_at)
    }

    /// The same by the clocks of the two writers. It also covers the time before this candidate started.
    fn written_silence(self) -> Duration {
        self.record.spec.renewed.zip(self.last.record.spec.renewed).map_or(Duration::ZERO, |(new, old)| new.since(old))
    }
}

impl RecordLock {
    /// Must be called after each sight of the record.
    pub(super) fn follow_term(&mut self, now: ClockReading, source: Source) {
        let leader = self.observed.record().and_then(|record| self.leader_of(record));
        let old_until = self.observed.free_from().filter(|_| self.observed.is_old());
        // An old record proves no change of the term. It only tells a new process which term it waits for.
        if old_until.is_some() && (self.last_renewal.is_some() || self.terms.awaits_next_term()) {
            if let Some(last) = &mut self.last_renewal {
                (last.old_until, last.is_doubtful) = (old_until, Some(&last.leader) != leader.as_ref());
            }
            return;
        }
        let is_watched =
            (source != Source::Answer || self.reads.is_notified()) && self.terms.is_present_since(now.boot);
        if let Some(last) = self.last_renewal.take_if(|last| Some(&last.leader) != leader.as_ref()) {
            self.end_term(now.boot, &last, source, is_watched);
        }
        let Some((leader, record)) = leader.zip(self.observed.record()) else { return };
        match &mut self.last_renewal {
            Some(last) if last.record.spec == record.spec => {
                last.confirmed_at = last.confirmed_at.max(self.reads.last_sent());
                return;
            }
            Some(_) => self.terms.on_renewal(),
            None if record.holder() == Some(&self.me) => self.terms.begin(now.boot, leader.clone(), Beginning::Own),
            None if is_watched => self.terms.begin(now.boot, leader.clone(), Beginning::Watched),
            None => self.terms.begin(now.boot, leader.clone(), Beginning::Late),
        }
        let age = record.spec.renewed.filter(|_| !is_watched).map_or(Duration::ZERO, |at| now.wall.since(at));
        let written_at = now.boot.before(age);
        self.last_renewal = Some(Box::new(LastRenewal {
            leader,
            record: record.clone(),
            seen_at: now.boot,
            written_at,
            confirmed_at: written_at,
            is_doubtful: false,
            old_until,
        }));
    }

    fn end_term(&mut self, now: Instant, last: &LastRenewal, source: Source, is_watched: bool) {
        // Each claim counts one transition, so the count shows an edit or a term that this candidate has missed.
        let is_next = |record: &&SharedRecord| {
            let transitions = last.record.spec.transitions.saturating_add(record.holder().is_some().into());
            record.uid == last.record.uid && record.spec.transitions == transitions && !last.is_doubtful
        };
        let is_free = self.observed.holder().is_none();
        let how = self.observed.record().filter(is_next).map_or(TermEnd::Unknown, |record| {
            let change = Change { now, last, record, source, is_watched };
            if is_free { self.who_released(change) } else { self.how_replaced(change) }
        });
        let (alive_at, over_at) = match how {
            TermEnd::Released if is_free && is_watched => (now, now),
            TermEnd::Released => (last.confirmed_at, now),
            // The store may have lost a later renewal.
            TermEnd::Expired if last.old_until.is_some() => (last.written_at, now),
            TermEnd::Expired => {
                (last.written_at, self.death_of(last).unwrap_or_else(|| last.seen_at.after(self.lease_of(last))))
            }
            TermEnd::ReleasedByDeputy | TermEnd::Unknown => (last.written_at, now),
        };
        self.terms.end(over_at, self.is_releasing_deputy());
        self.terms.judge(&last.leader, Verdict { how, alive_at: Some(alive_at) });
    }

    /// The record has the next holder, and this candidate has not seen it free.
    fn how_replaced(&self, change: Change<'_>) -> TermEnd {
        let Change { now, last, record, source, is_watched } = change;
        if let Some(until) = last.old_until {
            let is_at_its_end = now.after(EXPIRY_TOLERANCE) >= until && self.terms.is_present_since(now);
            return if is_at_its_end || record.holder() == Some(&self.me) {
                TermEnd::Expired
            } else {
                TermEnd::Unknown
            };
        }
        if record.holder() == last.record.holder() {
            return TermEnd::Unknown;
        }
        let (lease, silence) = (self.lease_of(last), change.seen_silence());
        let is_lease_over = silence + EXPIRY_TOLERANCE >= lease;
        let may_have_expired = is_lease_over || change.written_silence() >= lease;
        let was_seen_silent = last.confirmed_at >= last.seen_at.after(self.renewal_overdue_after());
        let has_missed_nothing = (was_seen_silent && self.terms.is_present_since(now))
            || (is_watched && silence <= lease + EXPIRY_TOLERANCE);
        let has_expired = record.holder() == Some(&self.me)
            || (source == Source::Watch && may_have_expired)
            || (is_lease_over && has_missed_nothing)
            || self.death_of(last).is_some_and(|at| last.confirmed_at > at);
        if self.is_releasing_deputy() && !is_lease_over && self.death_of(last).is_none() {
            TermEnd::ReleasedByDeputy
        } else if has_expired {
            TermEnd::Expired
        } else if may_have_expired || source == Source::Watch || self.kind.may_report_exit() {
            // A watch would have shown a release. And the lock of a process that has exited may expire early.
            TermEnd::Unknown
        } else {
            self.who_released(change)
        }
    }

    fn who_released(&self, change: Change<'_>) -> TermEnd {
        let Change { now, last, record, is_watched, .. } = change;
        let (held, is_free) = (last.record.term(), record.holder().is_none());
        let released = record.note.term.as_ref().filter(|term| is_free && held.is_some() && term.peer.is_some());
        let deputy: Option<&Identity> = released.or(held).and_then(|term| term.deputy.as_ref()).map(|it| &it.identity);
        let has_heartbeat = held.is_some_and(|term| term.peer.is_some());
        if deputy.is_some() && self.is_releasing_deputy() {
            return TermEnd::ReleasedByDeputy;
        }
        if deputy.is_none() && last.record.holder() == Some(&self.me) && self.hold.is_releasing() && is_free {
            return TermEnd::Released;
        }
        let silence = change.seen_silence().max(change.written_silence());
        let forced_from = forced_silence_min(self.lease_of(last), has_heartbeat);
        if silence >= forced_from {
            // The next leader has another clock. And after an outage, the leader's own release is late too.
            let proven = if is_free { silence } else { change.seen_silence() };
            let is_proven = proven >= forced_from.max(self.renewal_overdue_after())
                && held.is_some()
                && is_watched
                && self.terms.is_present_since(last.seen_at);
            return if is_proven { TermEnd::ReleasedByDeputy } else { TermEnd::Unknown };
        }
        match deputy {
            Some(deputy) if *deputy == self.settings.identity => TermEnd::Released,
            Some(_) if is_watched && self.terms.is_port_dead(now) => TermEnd::ReleasedByDeputy,
            // In a record from before 0.6.0, the leader may have left its deputy in its own release.
            Some(_) => TermEnd::Unknown,
            None if has_heartbeat && !is_free && !is_watched => TermEnd::Unknown,
            None => TermEnd::Released,
        }
    }

    const fn is_releasing_deputy(&self) -> bool {
        matches!(self.link.desired.deputy.task, StandbyLockTask::Release(_))
    }

    fn lease_of(&self, last: &LastRenewal) -> Duration {
        last.record.duration().unwrap_or_else(|| self.lease_ttl())
    }

    fn death_of(&self, last: &LastRenewal) -> Option<Instant> {
        self.observed.gone_since(last.record.holder()?)
    }

    fn renewal_overdue_after(&self) -> Duration {
        self.settings.timings.keepalive_interval() + self.attempt_timeout()
    }
}
