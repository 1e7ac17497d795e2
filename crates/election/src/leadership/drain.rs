//! The drain of a planned stop: `/leader` answers 503, but the command or an owner may finish its work. A failed health
//! check has a drain too, because the lock is safe and only a part of the application may have failed. That drain is
//! only for an owner, whose requests show that it lives. A dead application asks no more, and so delays nothing.
//!
//! That work still acts on the term. So the lock renews the right and reports a loss exactly as it does for a leader.
//! Whatever would stop a leader ends the drain for good, except for the health of the application.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};
use bellwether_types::timings::RELEASE_RESERVE;

use super::Leadership;
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::reason::Reason;
use crate::view::OwnerDrain;

#[derive(Clone, Copy, Debug)]
pub(super) struct Drain {
    began: Instant,
    /// Otherwise the command has only its stop timeout.
    is_planned: bool,
}

impl Leadership {
    /// Call this before each voluntary step-down, and also if one is under way.
    pub(super) fn begin_or_cut_drain(&mut self, now: ClockReading, reason: Reason, out: &mut Outbox) {
        // A native sidecar gets SIGTERM last, so the application closes its port first, while it finishes its work.
        let is_planned = reason.is_planned() || (reason == Reason::AppUnhealthy && self.ends_by.is_some());
        if !is_planned && reason != Reason::AppUnhealthy {
            return self.cut_drain_short(reason, out);
        }
        let has_work = self.has_owners || (is_planned && self.work_can_drain());
        if has_work && self.lead().is_some() && (is_planned || !Sabotage::NoUnhealthyDrain.is_on()) {
            self.drain.get_or_insert(Drain { began: now.boot, is_planned });
        }
    }

    pub(crate) const fn on_owner_asked(&mut self) {
        self.has_owners = true;
    }

    /// The candidate goes on standing down, but nothing may act any more.
    pub(super) fn lose_in_drain(&mut self, now: ClockReading, reason: Reason, out: &mut Outbox) {
        if let Some(deadlines) = &mut self.deadlines {
            deadlines.until = deadlines.until.at_most(now.boot);
        }
        self.cut_drain_short(reason, out);
    }

    pub(super) fn cut_drain_short(&mut self, reason: Reason, out: &mut Outbox) {
        if self.drain.take().is_some() {
            out.report(Notice::DrainCutShort(reason));
        }
    }

    pub(super) fn end_drain_if_done(&mut self) {
        if !self.awaits_owner() && !self.work_can_drain() {
            self.drain = None;
        }
    }

    fn awaits_owner(&self) -> bool {
        self.has_owners && self.state.awaited().responses.is_some()
    }

    /// The end of a drain of this length. The release must still fit into the pod's grace period.
    fn drain_end(&self, length: Duration) -> Option<Instant> {
        let end = self.drain?.began.after(length);
        Some(self.ends_by.map_or(end, |pod_end| end.min(pod_end.before(RELEASE_RESERVE))))
    }

    /// When the command is killed at the latest. `None` if it has only the stop timeout.
    pub(super) fn end_of_command_drain(&self) -> Option<Instant> {
        let (timings, drain) = (&self.settings.timings, self.drain.filter(|drain| drain.is_planned)?);
        Some(self.drain_end(timings.command_drain_time()?)?.max(drain.began.after(timings.stop_time())))
    }

    pub(crate) fn owner_drain(&self) -> Option<OwnerDrain> {
        let began = self.drain.filter(|_| self.awaits_owner())?.began;
        let until = self.deadlines?.earliest().at_most(self.drain_end(self.settings.timings.drain_time())?);
        Some(OwnerDrain { began, until })
    }
}
