//! The drain of a planned stop: `/leader` answers 503, but the command or an owner may finish its work.
//!
//! That work still acts on the term. So the lock renews the right and reports a loss exactly as it does for a leader.
//! Whatever would stop a leader ends the drain for good, except for the health of an application that is shutting down.

use std::time::Duration;

use super::Leadership;
use crate::election::notice::Notice;
use crate::election::outbox::Outbox;
use crate::election::reason::Reason;
use crate::election::view::OwnerDrain;
use crate::time::{ClockReading, Instant};
use crate::timings::RELEASE_RESERVE;

impl Leadership {
    /// Call this before each voluntary step-down, and also if one is under way.
    pub(super) fn begin_or_cut_drain(&mut self, now: ClockReading, reason: Reason, out: &mut Outbox) {
        // A native sidecar gets SIGTERM last, so the application closes its port first, while it finishes its work.
        if reason.is_planned() || (reason == Reason::AppUnhealthy && self.ends_by.is_some()) {
            let has_work = self.has_owners || self.work_can_drain();
            self.drain_began = self.drain_began.or((has_work && self.lead().is_some()).then_some(now.boot));
        } else if reason != Reason::AppUnhealthy {
            self.cut_drain_short(reason, out);
        }
    }

    pub(in crate::election) const fn on_owner_asked(&mut self) {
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
        if self.drain_began.take().is_some() {
            out.report(Notice::DrainCutShort(reason));
        }
    }

    pub(super) fn end_drain_if_done(&mut self) {
        if !self.awaits_owner() && !self.work_can_drain() {
            self.drain_began = None;
        }
    }

    fn awaits_owner(&self) -> bool {
        self.has_owners && self.state.awaited().responses.is_some()
    }

    /// The end of a drain of this length. The release must still fit into the pod's grace period.
    fn drain_end(&self, length: Duration) -> Option<Instant> {
        let end = self.drain_began?.after(length);
        Some(self.ends_by.map_or(end, |pod_end| end.min(pod_end.before(RELEASE_RESERVE))))
    }

    /// When the command is killed at the latest. `None` if it has only the stop timeout.
    pub(super) fn end_of_command_drain(&self) -> Option<Instant> {
        let timings = &self.settings.timings;
        Some(self.drain_end(timings.command_drain_time()?)?.max(self.drain_began?.after(timings.stop_time())))
    }

    pub(in crate::election) fn owner_drain(&self) -> Option<OwnerDrain> {
        let began = self.drain_began.filter(|_| self.awaits_owner())?;
        let until = self.deadlines?.earliest().at_most(self.drain_end(self.settings.timings.drain_time())?);
        Some(OwnerDrain { began, until })
    }
}
