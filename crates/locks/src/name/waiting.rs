//! What the waiters of a name do next: read, claim, or join its [`Line`].

use bellwether_types::time::Instant;

use super::Name;
use super::calls::Step;
use super::line::{Action, JOIN_AFTER, Line, LineStep};
use crate::calls::{Answer, Failure, Purpose};
use crate::context::Context;
use crate::ids::SessionId;

impl Name {
    pub(super) fn settle_line(&mut self, now: Instant, cx: &mut Context) {
        self.away.retain(|away| now < away.until && cx.grants_locks());
        let oldest =
            self.waiters.front().map(|it| it.since).into_iter().chain(self.away.iter().map(|it| it.since)).min();
        if oldest.is_some() && self.has_foreign(self.width) {
            self.meet_others(now);
        }
        let Some(mut line) = self.line.take() else { return };
        // The patience with those ahead does not begin anew with each request of an owner.
        let has_free_slot = self.free_slots().next().is_some() || (self.waiters.is_empty() && line.is_stalled());
        line.settle(now, oldest, has_free_slot);
        if line.has_others() && self.waits(now) {
            cx.effects.extend(cx.watch.need(now));
        }
        self.line = Some(line);
    }

    fn meet_others(&mut self, now: Instant) -> &mut Line {
        self.line.get_or_insert_with(|| Box::new(Line::new(now)))
    }

    pub(super) fn leave_line(&mut self) {
        self.line.iter_mut().for_each(|line| line.leave());
    }

    pub(super) fn next_write_of_line(&self, now: Instant, me: SessionId) -> Option<(Instant, Step)> {
        let line = self.line.as_ref()?;
        let joins_at = self.waiters.iter().find(|it| it.has_wait()).map(|it| it.since.after(JOIN_AFTER));
        line.next_write(now, me, joins_at).map(|(at, step)| (at, Step::Line(step)))
    }

    pub(super) fn next_for_waiters(&self, now: Instant, cx: &Context, read: Step) -> Option<(Instant, Step)> {
        let read_line = (now, Step::Line(LineStep::Read { sent: now }));
        let action = match (self.free_slots().next(), self.line.as_ref().zip(self.waiters.front())) {
            (None, _) if self.missed_release && !self.waiters.is_empty() => return Some((now, read)),
            (None, Some((line, _))) if line.reads_early() => return Some(read_line),
            (None, _) => return Some((self.next_poll(cx)?, read)),
            (Some(_), None) => Action::TryClaim,
            (Some(_), Some((line, first))) => {
                line.action(first.since, self.free_slots().count(), self.last_read, cx.settings.store.limits)
            }
        };
        let claim = |left_free, from_line| {
            let index = self.free_slots().nth(left_free)?;
            let purpose = self.wanted_for.clone().unwrap_or(Purpose::Lock);
            let process = self.waiters.iter().find(|it| index < it.of).and_then(|it| it.process.clone());
            Some(Step::Claim { index, floor: cx.highest_token, purpose, process, from_line })
        };
        match action {
            Action::TryClaim => Some((self.turns.claim_at, claim(0, false)?)),
            Action::Claim(left_free) => Some((now, claim(left_free, true)?)),
            Action::ReadLine => Some(read_line),
            Action::ReadSlots(at) => Some((at, read)),
            Action::Nothing => None,
        }
    }

    /// The slots that may be free and that a request can use, lowest first.
    pub(super) fn free_slots(&self) -> impl Iterator<Item = u16> {
        let of = self.waiters.iter().map(|waiter| waiter.of).max().unwrap_or(self.wanted_for.is_some().into());
        (0..of).filter(|index| self.get(*index).is_none())
    }

    /// Waiters also read while they have a watch, because it may have fallen silent.
    fn next_poll(&self, cx: &Context) -> Option<Instant> {
        self.foreign(self.waiters.iter().map(|waiter| waiter.of).max()?).next()?;
        let (settings, has_watch) = (&cx.settings, cx.watch.has_begun());
        let interval =
            if has_watch { settings.timings.keepalive_interval() } else { settings.store.limits.poll_interval };
        Some(self.last_read.map_or(self.pause_until, |sent| sent.after(interval)))
    }

    pub(super) fn tell_line_of_claim(&mut self, now: Instant, from_line: bool, answer: Option<&Answer>) {
        if let Some(line) = &mut self.line {
            line.on_claim(from_line, matches!(answer, Some(Answer::Claimed(..))));
        }
        if answer == Some(&Answer::OthersWait) {
            self.meet_others(now).on_others_wait();
        } else if answer == Some(&Answer::Conflict) {
            self.meet_others(now);
        }
    }

    pub(super) fn on_line_result(
        &mut self,
        now: Instant,
        cx: &Context,
        (step, session): (LineStep, SessionId),
        result: Result<Answer, Failure>,
    ) {
        match (&step, &result, &mut self.line) {
            (LineStep::Read { .. }, Err(failure @ (Failure::OtherServer | Failure::Unavailable(_))), _) => {
                self.pause_until = now.after(failure.pause());
            }
            (.., Some(line)) => line.on_result(now, cx, step, result),
            (.., None) => {}
        }
        // A place does not move to a new session in etcd.
        if Some(session) != cx.session.id() {
            self.leave_line();
        }
    }
}
