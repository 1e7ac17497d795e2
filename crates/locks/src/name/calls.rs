//! The calls about a name, and their answers.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_types::ids::Revision;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::Stored;
use bellwether_types::time::{ClockReading, Instant};

use super::line::LineStep;
use super::{HeldRecord, Hold, Name, SlotState};
use crate::calls::ExpiryOperation::Move;
use crate::calls::FailoverOperation::Rewrite;
use crate::calls::{Answer, Claim, Claimant, Failure, Operation, Purpose, Subject};
use crate::context::Context;
use crate::ids::{Process, SLOTS_MAX, SessionId, Slot, Space};
use crate::messages::{LockNotice, Reply};

const TERMS_WENT_BACK: &str = "the store gives lower terms than before, so it was restored or is another one; check \
                               that, then raise --epoch on all replicas";
/// A server that allows claims refuses each rewrite, and a store each write for a session that has ended. This process may
/// learn of that only a second later.
const REWRITE_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct OpenCall {
    step: Step,
    /// The answer counts only while this session is [the process's own](Context::is_own).
    session: SessionId,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    Read {
        slots: u16,
        sent: Instant,
    },
    /// The token must be above `floor`.
    Claim {
        index: u16,
        floor: Revision,
        purpose: Purpose,
        process: Option<Process>,
        from_line: bool,
    },
    Release(u16),
    Rewrite(u16),
    Move(u16),
    Line(LineStep),
}

impl OpenCall {
    pub(super) const fn is_read(&self) -> bool {
        matches!(self.step, Step::Read { .. })
    }
}

impl Name {
    /// The next call, and when it is due. A session in jeopardy sends none, so a store in trouble gets only its renewals.
    pub(super) fn next_call(&self, now: ClockReading, cx: &Context) -> Option<(Instant, Step)> {
        let me = cx.session.valid(now).filter(|_| self.call.is_none())?;
        let find = |is_wanted: fn(&SlotState) -> bool| {
            self.slots.iter().find(|(_, it)| is_wanted(it)).map(|(index, _)| *index)
        };
        let read = Step::Read { slots: self.width, sent: now.boot };
        let old = find(|it| matches!(it, SlotState::Held(Hold { record: HeldRecord::Old { .. }, .. })));
        let may_rewrite = self.may_claim(cx) && !cx.session.server.allows_claims();
        let moving = find(|it| it.moves_from().is_some()).map(Step::Move);
        let for_hold = old.filter(|_| may_rewrite).map(Step::Rewrite).or(moving);
        let may_claim = cx.session.server.is_ready_for_claims();
        let for_line = self.next_write_of_line(now.boot, me).filter(|_| may_claim && for_hold.is_none());
        let for_slots = match (find(SlotState::is_unused), for_hold) {
            (Some(index), _) => Some((now.boot, Step::Release(index))),
            (None, _) if self.must_read => Some((now.boot, read)),
            (None, Some(step)) => Some((now.boot, step)),
            (None, None) => may_claim.then(|| self.next_for_waiters(now.boot, cx, read)).flatten(),
        };
        // The line goes first. The next waiter reads it when the lock is released, and must not find this process there.
        let (at, step) = for_line.into_iter().chain(for_slots).min_by_key(|(at, _)| now.boot.max(*at))?;
        // A holder must write its locks on a new server before their right ends.
        let at = if may_rewrite { at } else { at.max(cx.deletion.until) };
        Some((at.max(self.pause_until), step))
    }

    /// The record in the line that this process has, or is about to have.
    pub(crate) fn place_in_line(&self) -> Option<Slot> {
        let joining = match &self.call {
            Some(OpenCall { step: Step::Line(LineStep::Join { index, .. }), .. }) => Some(*index),
            Some(_) | None => None,
        };
        joining.or(self.line.as_ref()?.own_index()).map(|index| self.key.name.line().slot(index))
    }

    /// Sends the next call, if it is still due.
    pub(crate) fn send(&mut self, now: ClockReading, cx: &mut Context) {
        let due = self.next_call(now, cx).filter(|(at, _)| *at <= now.boot);
        let (Some((_, step)), Some(session)) = (due, cx.session.id()) else { return };
        let (identity, epoch) = (&cx.settings.identity, cx.settings.epoch);
        let lease = Some(cx.settings.timings.lease_ttl());
        let by = |since, purpose, process| Claimant {
            session,
            identity: identity.clone(),
            epoch,
            lease,
            since,
            purpose,
            process,
            from_line: false,
        };
        let operation = match step {
            Step::Read { slots, .. } => {
                (self.must_read, self.missed_release) = (false, false);
                let slots = self.key.index..self.key.index + slots;
                let holds = self.held().next().is_some() && !Sabotage::HeldClaimByRead.is_on();
                Operation::Read { name: self.key.name.clone(), slots, waits: self.waits(now.boot), holds }
            }
            Step::Claim { index, ref purpose, ref process, from_line, .. } => Operation::Claim(
                self.slot(index),
                Claimant { from_line, ..by(now.wall, purpose.clone(), process.clone()) },
            ),
            Step::Line(LineStep::Join { index, .. }) => {
                let requests = u16::try_from(self.waiters.len() + self.away.len()).unwrap_or(u16::MAX);
                Operation::Claim(self.key.name.line().slot(index), by(now.wall, Purpose::Waiter { requests }, None))
            }
            Step::Line(LineStep::Read { .. }) => {
                Operation::Read { name: self.key.name.line(), slots: 0..SLOTS_MAX, waits: false, holds: false }
            }
            Step::Line(LineStep::Delete(index, ref version)) => {
                Operation::Release(self.key.name.line().slot(index), version.clone())
            }
            Step::Release(index) | Step::Rewrite(index) | Step::Move(index) => match self.get(index) {
                Some(SlotState::Unused { version, .. }) => Operation::Release(self.slot(index), version.clone()),
                Some(SlotState::Held(hold @ Hold { record: HeldRecord::Old { found, .. }, .. })) => {
                    let claim = Claim { by: by(hold.since, hold.purpose(), hold.process()), token: hold.token };
                    Operation::Failover(Rewrite(self.slot(index), found.clone(), claim))
                }
                Some(SlotState::Held(hold @ Hold { record: HeldRecord::Moving { version, .. }, .. })) => {
                    Operation::Expiry(Move(
                        self.slot(index),
                        version.clone(),
                        by(hold.since, hold.purpose(), hold.process()),
                    ))
                }
                state => unreachable!("{step:?} is not for {state:?}"),
            },
        };
        cx.schedule.load += self.load(&step, cx);
        self.call = Some(OpenCall { step, session });
        cx.send(Subject::Name(self.key.clone()), operation);
    }

    fn load(&self, step: &Step, cx: &Context) -> usize {
        let is_write = matches!(step, Step::Claim { .. } | Step::Release(_));
        if is_write && self.key.name.space() == Space::Shards { 1 } else { cx.settings.store.limits.shards_per_write }
    }

    pub(crate) fn on_result(&mut self, now: ClockReading, cx: &mut Context, result: Result<Answer, Failure>) {
        let OpenCall { step, session } = self.call.take().expect("a name stays while its call is open");
        cx.schedule.load -= self.load(&step, cx);
        if !cx.is_own(session) {
            return;
        }
        if let Step::Claim { from_line, purpose: Purpose::Lock, .. } = step {
            self.tell_line_of_claim(now.boot, from_line, result.as_ref().ok());
        }
        match (step, result) {
            (Step::Line(step), result) => self.on_line_result(now.boot, cx, (step, session), result),
            (Step::Read { slots, sent }, Ok(Answer::Claims(found))) => {
                self.last_read = Some(sent);
                self.on_read(now.boot, cx, slots, found);
                let has_free_slot = self.free_slots().next().is_some();
                self.line.iter_mut().for_each(|line| line.on_slots_read(has_free_slot));
            }
            (Step::Claim { index, floor, purpose, process, .. }, Ok(Answer::Claimed(version, token))) => {
                if token <= floor {
                    self.reply_to_all(cx, &Reply::Refused(TERMS_WENT_BACK.into()));
                }
                cx.highest_token = cx.highest_token.max(token);
                self.turns.move_to_end(session);
                if Some(session) != cx.session.id() {
                    // Its right could end at any moment, so the slot is claimed again on the new session.
                    self.set(index, Some(SlotState::Unused { version, was_held: false }));
                } else if purpose == Purpose::Lock {
                    self.grant(now, cx, (index, process), version, token);
                } else {
                    self.grant_to_group(now, cx, purpose, version, token);
                }
            }
            // A lock whose old right has ended is gone by now: `expire` has run.
            (Step::Rewrite(index) | Step::Move(index), Ok(Answer::Written(version))) => {
                match self.hold_mut(|its, _| its == index).zip(HeldRecord::on(cx, session, version.clone())) {
                    Some(((_, hold), record)) => hold.record = record,
                    None => self.set(index, Some(SlotState::Unused { version, was_held: false })),
                }
            }
            (Step::Release(index), Ok(answer)) => {
                if let Some(SlotState::Unused { was_held: true, .. }) = self.get(index) {
                    let was_wanted = answer == Answer::Deleted { was_wanted: true }
                        && !self.line.as_ref().is_some_and(|line| line.has_claimed);
                    self.turns.on_own_release(now.boot, cx.settings.store.limits, session, was_wanted);
                    // A move without an answer may have given it another version.
                    self.must_read |= answer == Answer::Conflict && cx.settings.store.ends_sessions();
                }
                self.set(index, None);
            }
            (Step::Rewrite(_), Ok(_conflict)) => {
                (self.must_read, self.pause_until) = (true, now.boot.after(REWRITE_PAUSE));
            }
            (Step::Move(_), Ok(_)) | (_, Ok(Answer::NoSession)) => {
                cx.session.renew_early();
                (self.must_read, self.pause_until) = (true, now.boot.after(REWRITE_PAUSE));
            }
            (_, Ok(_conflict)) => self.must_read = true,
            (step, Err(failure)) => {
                self.pause_until = now.boot.after(failure.pause());
                self.must_read |= !matches!(step, Step::Release(_) | Step::Move(_));
                if let Failure::Refused(why) = failure {
                    self.reply_to_all(cx, &Reply::Refused(why));
                    // A read that is refused for good must not keep the name in memory. The audit asks again.
                    self.must_read = self.must_read && self.held().count() > 0;
                }
            }
        }
    }

    fn on_read(&mut self, now: Instant, cx: &mut Context, slots: u16, found: Vec<(Slot, Stored<Claim>)>) {
        if found.is_empty() && self.is_wanted() && cx.settings.store.ends_sessions() {
            // A claim also fails if its lease was revoked.
            cx.session.renew_early();
        }
        let Slot { name, index: first } = &self.key;
        let mut found: BTreeMap<_, _> = found.into_iter().map(|(slot, claim)| (slot.index - first, claim)).collect();
        self.slots.retain_mut(|(index, state)| {
            let version = found.get(index).map(|claim| &claim.version);
            let stays = match state {
                _ if *index >= slots => true,
                SlotState::Held(Hold { record: HeldRecord::Old { found, .. }, .. }) => {
                    *found = version.cloned();
                    true
                }
                SlotState::Held(Hold { record: HeldRecord::Written(own), .. }) if version != Some(own) => {
                    cx.tell(LockNotice::ClaimDeleted(name.slot(first + *index)));
                    false
                }
                SlotState::Held(Hold { record: record @ HeldRecord::Moving { .. }, token, .. }) => {
                    // A move without an answer may have succeeded. A claim that still has its token was never deleted.
                    let same = found.get(index).filter(|claim| claim.content.token == *token);
                    let moved = same.and_then(|it| HeldRecord::on(cx, it.content.by.session, it.version.clone()));
                    if moved.is_none() {
                        cx.tell(LockNotice::ClaimDeleted(name.slot(first + *index)));
                    }
                    moved.map(|moved| *record = moved).is_some()
                }
                SlotState::Held(_) => true,
                SlotState::Foreign { version: known, .. } if version != Some(known) => {
                    cx.effects.extend(cx.watch.on_missed_release(now));
                    false
                }
                SlotState::Foreign { .. } => true,
                SlotState::Unused { version: known, .. } => version == Some(known),
            };
            if stays {
                found.remove(index);
            }
            stays
        });
        for (index, claim) in found {
            // The holder of an old record may still write it again.
            if claim.version.written_on == cx.session.server.server() || cx.session.server.allows_claims() {
                let state = SlotState::of_record(cx, claim);
                if let SlotState::Foreign { session, .. } = state {
                    self.turns.on_other_holder(session);
                }
                self.set(index, Some(state));
            }
        }
    }
}
