//! When a candidate reads the record.
//!
//! Without a watch that works, a candidate polls. With one, it reads only when an event is overdue, because the watch
//! may have fallen silent. [`RecordLock::reads_of`] is the table of both.

use std::time::Duration;

use bellwether_types::time::{ClockReading, Instant};
use bellwether_types::timings::LEASE_TTL_DEFAULT;
use strum::{EnumIter, IntoEnumIterator};

use super::RecordLock;
use crate::contract::StandbyLockTask;
use crate::record::SharedRecord;
use crate::view::StoreContact;

/// How often a candidate without a watch reads. A handover takes this much longer.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often the leader and its successor read, so that the successor claims before the others do.
const HANDOVER_INTERVAL: Duration = Duration::from_millis(200);
/// The unlisted standbys of a Lease poll once per renewal, because there may be a thousand, but at least this often.
const UNLISTED_INTERVAL_MAX: Duration = Duration::from_secs(5);
/// How often a candidate reads while a former primary responds. With several hosts, each read may cost a login.
const BARRED_INTERVAL: Duration = Duration::from_secs(2);

/// What a candidate waits to learn from the store. It can wait for several things at once. A leader usually waits for
/// none of them, because the responses to its renewals tell it enough.
#[derive(Clone, Copy, Debug, EnumIter)]
enum Awaited {
    /// Each standby follows the record.
    AnyChange,
    /// A listed standby or a deputy expects the holder's next renewal. A candidate that does not claim a free lock
    /// expects another one's claim.
    NextWrite,
    /// A candidate that does not claim must find out whether the lock has really expired. The others find out by their
    /// claim.
    Expiry,
    /// A deputy can end a term long before its lease. A silent watch must hide that no longer than with the default lease.
    ReleaseByDeputy,
    /// With a deputy in PostgreSQL, a new leader may need this standby as its deputy. And after a restart of the server,
    /// the deputy can release the row only when the leader has noticed that and has written the row again.
    NewTermOrServer,
    /// The leader and its successor wait for each other. An API server's watch may be seconds late for that.
    HandoverStep,
    /// Only the record can show what became of a write without a response.
    OwnWrite,
    /// A standby is unfit to be the deputy until a response shows that the store accepts its requests again.
    EndOfOutage,
    /// A former primary responds, and this candidate is barred until it reaches the current one.
    CurrentPrimary,
}

#[derive(Clone, Copy, Debug)]
enum Read {
    Never,
    /// This long after the last read.
    Every(Duration),
    /// This long after the last read or the last write of a holder, whichever came later.
    AfterSilence(Duration),
    /// At this instant, unless a read was sent since.
    OnceAt(Instant),
}

impl RecordLock {
    /// When a candidate reads with a watch that works, and when without one.
    #[rustfmt::skip]
    fn reads_of(&self, awaited: Awaited) -> (Read, Read) {
        use Awaited::{
            AnyChange, CurrentPrimary, EndOfOutage, Expiry, HandoverStep, NewTermOrServer, NextWrite, OwnWrite, ReleaseByDeputy,
        };
        use Read::{AfterSilence, Every, Never, OnceAt};

        let (timings, is_lease, is_free) = (&self.settings.timings, self.kind.is_lease(), self.observed.holder().is_none());
        let written = self.observed.since();
        let expires = self.observed.free_from().unwrap_or(written);
        // A write that is expected is overdue after this time.
        let overdue = timings.keepalive_interval() + self.attempt_timeout();
        let default_lease = timings.promise().map_or(LEASE_TTL_DEFAULT, |_| overdue.max(LEASE_TTL_DEFAULT));
        let per_renewal = timings.keepalive_interval().min(UNLISTED_INTERVAL_MAX);
        match awaited {
            //                                   with a watch                     without
            AnyChange if self.polls_rarely()   => (Never,                          Every(per_renewal)),
            AnyChange | OwnWrite               => (Never,                          Every(POLL_INTERVAL)),
            NextWrite                          => (OnceAt(written.after(overdue)), Never),
            Expiry if is_free                  => (OnceAt(expires.after(overdue)), Never),
            Expiry                             => (OnceAt(expires),                Never),
            ReleaseByDeputy                    => (AfterSilence(default_lease),    Never),
            NewTermOrServer if self.has_term() => (Never,                          Every(POLL_INTERVAL)),
            NewTermOrServer                    => (Every(overdue),                 Never),
            HandoverStep if is_lease           => (Every(HANDOVER_INTERVAL),       Every(HANDOVER_INTERVAL)),
            HandoverStep                       => (Never,                          Every(HANDOVER_INTERVAL)),
            EndOfOutage                        => (Every(POLL_INTERVAL),           Never),
            CurrentPrimary                     => (Every(BARRED_INTERVAL),         Every(BARRED_INTERVAL)),
        }
    }

    fn awaits(&self, awaited: Awaited) -> bool {
        let uses_deputy = self.settings.peer().is_some();
        let follows = || self.observed.is_known() && !self.is_held();
        match awaited {
            Awaited::AnyChange => !self.has_term(),
            Awaited::NextWrite if self.observed.holder().is_some() => follows() && self.follows_closely(),
            Awaited::NextWrite | Awaited::Expiry => follows() && !self.wants_to_claim(),
            Awaited::ReleaseByDeputy => {
                let term = self.observed.record().and_then(SharedRecord::term);
                term.is_some_and(|term| term.peer.is_some()) && !self.is_held()
            }
            Awaited::NewTermOrServer => uses_deputy && !self.kind.is_lease(),
            Awaited::HandoverStep => self.takes_part_in_handover(),
            Awaited::OwnWrite => self.writes.lacks_response(),
            Awaited::EndOfOutage => {
                let is_cut_off = self.contact.state() == StoreContact::Unreachable;
                is_cut_off && uses_deputy && !self.has_term() && !self.repeats_refused_entry()
            }
            Awaited::CurrentPrimary => self.history.is_barred() && !self.kind.is_lease(),
        }
    }

    /// A deputy need not be listed, and must notice soon that it has lost the store.
    fn follows_closely(&self) -> bool {
        self.is_listed()
            || matches!(self.link.desired.deputy.task, StandbyLockTask::Check { .. } | StandbyLockTask::Release(_))
    }

    /// Whether this is one of the many standbys of a Lease that have no particular reason to read.
    fn polls_rarely(&self) -> bool {
        self.kind.is_lease()
            && !self.follows_closely()
            && !self.writes.lacks_response()
            && !self.takes_part_in_handover()
    }

    /// The earliest read of the table, or of those that an event, the next watch or the end of a promise asks for.
    fn read_due(&self) -> Option<Instant> {
        if self.reads.in_flight().is_some() {
            return None;
        }
        let last = self.reads.last_sent();
        let regular = Awaited::iter().filter(|awaited| self.awaits(*awaited)).filter_map(|awaited| {
            let (with_watch, without) = self.reads_of(awaited);
            match if self.watch.works() { with_watch } else { without } {
                Read::Never => None,
                Read::Every(interval) => Some(last.after(interval)),
                Read::AfterSilence(time) => Some(last.max(self.observed.since()).after(time)),
                Read::OnceAt(at) => (last < at).then_some(at),
            }
        });
        regular.chain(self.reads.requested_at()).chain(self.watch.needs_read_at()).chain(self.deputy_read_at()).min()
    }

    /// Opens or replaces the watch, and reads the record, if that is due.
    pub(super) fn advance_observation(&mut self, now: ClockReading) {
        if now.boot < self.contact.allows(now.boot) {
            return;
        }
        self.watch.advance(now.boot, self.observed.at(), &mut self.out);
        if self.read_due().is_some_and(|due| now.boot >= due) {
            self.read(now);
        }
    }

    pub(super) fn observation_deadline(&self) -> Option<Instant> {
        self.watch.deadline().into_iter().chain(self.read_due()).min().map(|due| self.contact.allows(due))
    }
}
