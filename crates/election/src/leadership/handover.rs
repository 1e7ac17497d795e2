//! The steps of a handover: propose a successor, wait for the lock to check it, and stand down.

use std::time::Duration;

use bellwether_types::ids::{Identity, Term};
use bellwether_types::response_time::ResponseTime;
use bellwether_types::time::{ClockReading, Instant};

use super::Leadership;
use super::job_pod::JobPod;
use super::preference::Preference;
use super::state::CandidateState;
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::reason::Reason;
use crate::settings::LockKind;
use crate::succession::{HandoverAnswer, HandoverRefusal, Standby, Successor, successor_check_timeout};

/// The progress of a handover.
#[derive(Clone, Debug, Default)]
pub(super) enum Handover {
    #[default]
    None,
    /// This candidate still leads, and the lock checks the successor.
    Checking(Proposal),
    /// This candidate stands down for this successor.
    Decided(Identity),
}

#[derive(Clone, Debug)]
pub(super) struct Proposal {
    to: Identity,
    cause: Cause,
    deadline: Instant,
    /// etcd has answered, so only the successor is awaited.
    is_invited: bool,
}

#[derive(Clone, Copy, Debug)]
enum Cause {
    Request {
        request: u64,
        cooldown: Duration,
    },
    Priority,
    /// This candidate's pod cannot serve, for this reason.
    Pod(Reason),
    JobPod,
    NoWorker,
    CommandFailing,
}

impl Handover {
    pub(super) const fn on_invited(&mut self) {
        if let Self::Checking(proposal) = self {
            proposal.is_invited = true;
        }
    }

    pub(super) fn successor(&self) -> Option<Successor> {
        match self {
            Self::None => None,
            Self::Checking(proposal) => Some(Successor::Proposed(proposal.to.clone())),
            Self::Decided(to) => Some(Successor::Named(to.clone())),
        }
    }
}

impl Leadership {
    pub(crate) const fn on_response_time(&mut self, response_time: ResponseTime) {
        self.response_time = response_time;
    }

    fn propose(&mut self, now: ClockReading, to: Identity, cause: Cause) {
        let deadline = now.boot.after(successor_check_timeout(self.response_time));
        self.handover = Handover::Checking(Proposal { to, cause, deadline, is_invited: false });
    }

    pub(crate) fn on_hand_over(&mut self, now: ClockReading, request: u64, to: Identity, cooldown: Duration) {
        let cause = Cause::Request { request, cooldown };
        if self.lead().is_none() {
            self.answer(cause, Err(HandoverRefusal::NotLeading));
        } else if to == self.settings.identity {
            self.answer(cause, Err(HandoverRefusal::IsLeader));
        } else {
            self.propose(now, to, cause);
        }
    }

    pub(crate) const fn handover_answer(&self) -> Option<&HandoverAnswer> {
        self.handover_answer.as_ref()
    }

    pub(crate) fn on_new_leader(&mut self, now: ClockReading, leader: &Identity, out: &mut Outbox) {
        self.worker.on_new_leader(now.boot);
        self.service.on_new_leader(now.boot, self.lead().is_some());
        self.command.note_turn_of(leader);
        if let Some(preference) = &mut self.preference {
            preference.on_new_leader(now.boot, leader, self.worker.longest_wait_of_others(), out);
        }
    }

    pub(super) fn on_standbys(&mut self, now: ClockReading, mut standbys: Vec<Standby>) {
        if self.drain.is_some() {
            // The lock cannot tell a drain from a lead, but no further handover may begin.
            standbys.clear();
        }
        // A pod that is not ready may still do the leader's work. That of a silent kubelet is about to be evicted.
        let reason = self.reason_to_seek_ready_pod();
        let needs_worker = self.worker.needs_worker_in_successor() && reason != Some(Reason::KubeletSilent);
        let fits = |standby: &&Standby| reason.is_some() && (standby.has_worker || !needs_worker);
        self.service.on_standbys(now.boot, standbys.iter().filter(fits));
        self.worker.on_standbys(&standbys);
        self.command.on_standbys(&standbys);
        if let Some(job_pod) = &mut self.job_pod {
            job_pod.on_standbys(now.boot, &standbys);
        }
        if let Some(preference) = &mut self.preference {
            let is_of_job = self.job_pod.is_some();
            standbys.retain(|it| it.readiness.counts_as_ready() || (is_of_job && it.readiness.is_of_job()));
            standbys.retain(|standby| standby.has_worker || !self.worker.needs_worker_in_successor());
            preference.on_standbys(now.boot, standbys);
        }
    }

    /// Ends the check. The leader stands down if the successor can lead.
    pub(super) fn on_successor_checked(
        &mut self,
        now: ClockReading,
        result: Result<(), HandoverRefusal>,
        out: &mut Outbox,
    ) {
        let Proposal { to, cause, .. } = match std::mem::take(&mut self.handover) {
            Handover::Checking(proposal) => proposal,
            other @ (Handover::None | Handover::Decided(_)) => return self.handover = other,
        };
        let result = self.lead().ok_or(HandoverRefusal::NotLeading).and_then(|lead| result.map(|()| lead.term));
        self.answer(cause, result.clone());
        if let Err(why) = result {
            if let Some(preference) = &mut self.preference {
                preference.forget(&to);
            }
            if let Some(job_pod) = &mut self.job_pod {
                job_pod.on_refused(&to, &why);
            }
            self.service.on_refused(now.boot, &to);
            self.worker.pause_handover(now.boot);
            self.command.on_refused(now.boot, &to);
            return out.report(Notice::NotHandingOver { to, why });
        }
        let is_due = self.preference.as_ref().is_some_and(|it| it.due(now.boot).any(|standby| *standby == to));
        let is_no_job = self.job_handover().is_some_and(|(other, _)| *other == to);
        let pod_reason = self.reason_to_seek_ready_pod().filter(|_| self.service.is_due(now.boot, &to));
        let (cooldown, reason) = match (cause, &mut self.preference) {
            (Cause::Request { cooldown, .. }, _) => (cooldown, Reason::Resigned),
            // The check may have shown that the standby was restarted meanwhile.
            (Cause::Priority, Some(preference)) if is_due => {
                preference.on_handover(to.clone());
                (Duration::ZERO, Reason::Outranked)
            }
            (Cause::Pod(reason), _) if pod_reason == Some(reason) => {
                self.service.on_handover();
                (Duration::ZERO, reason)
            }
            (Cause::JobPod, _) if is_no_job => (Duration::ZERO, Reason::JobPod),
            (Cause::NoWorker, _) if self.worker.successor() == Some(&to) => {
                self.worker.on_handover();
                (Duration::ZERO, Reason::NoWorker)
            }
            (Cause::CommandFailing, _) if self.command.successor() == Some(&to) => {
                self.worker.on_handover();
                self.command.on_handover(now.boot);
                (Duration::ZERO, Reason::NoWorker)
            }
            (Cause::Priority | Cause::Pod(_) | Cause::JobPod | Cause::NoWorker | Cause::CommandFailing, _) => {
                return;
            }
        };
        out.report(Notice::HandingOver(to.clone()));
        self.handover = Handover::Decided(to);
        self.on_resign(now, cooldown, reason, out);
    }

    fn answer(&mut self, cause: Cause, result: Result<Term, HandoverRefusal>) {
        if let Cause::Request { request, .. } = cause {
            self.handover_answer = Some(HandoverAnswer { request, result });
        }
    }

    pub(super) fn advance_handover(&mut self, now: ClockReading, out: &mut Outbox) {
        let leads = self.lead().is_some();
        if !leads {
            self.on_standbys(now, Vec::new());
        }
        match &self.handover {
            Handover::Checking(proposal) if !leads || now.boot >= proposal.deadline => {
                let why = match self.settings.lock {
                    LockKind::Etcd(_) if !proposal.is_invited => HandoverRefusal::NoAnswer,
                    LockKind::Etcd(_) | LockKind::Record(_) => HandoverRefusal::NotAccepted,
                };
                self.on_successor_checked(now, Err(why), out);
            }
            Handover::Decided(_) if !matches!(self.state, CandidateState::StandingDown(_)) => {
                self.handover = Handover::None;
            }
            Handover::None | Handover::Checking(_) | Handover::Decided(_) => {}
        }
        if let Handover::None = self.handover
            && let Some((to, cause)) = self.due_handover(now)
        {
            self.propose(now, to.clone(), cause);
        }
    }

    fn due_handover(&self, now: ClockReading) -> Option<(&Identity, Cause)> {
        let ready = self.service.successor(now.boot).zip(self.reason_to_seek_ready_pod().map(Cause::Pod));
        let no_job = self.job_handover().filter(|(_, at)| now.boot >= *at).map(|(to, _)| (to, Cause::JobPod));
        let working = || Some((self.worker.successor()?, Cause::NoWorker));
        let any = || Some((self.command.successor()?, Cause::CommandFailing));
        let preferred = || Some((self.preference.as_ref()?.due(now.boot).next()?, Cause::Priority));
        no_job.or(ready).or_else(working).or_else(any).or_else(preferred)
    }

    fn job_handover(&self) -> Option<(&Identity, Instant)> {
        self.job_pod.as_ref().and_then(JobPod::handover)
    }

    pub(super) fn handover_deadline(&self) -> Option<Instant> {
        match &self.handover {
            Handover::None => {
                let preferred = self.preference.as_ref().and_then(Preference::deadline);
                let ready = self.reason_to_seek_ready_pod().and_then(|_| self.service.deadline());
                let no_job = self.job_handover().map(|(_, at)| at);
                [preferred, ready, no_job].into_iter().flatten().min().filter(|_| self.lead().is_some())
            }
            Handover::Checking(proposal) => Some(proposal.deadline),
            Handover::Decided(_) => None,
        }
    }
}
