//! Builds the view from the state of leadership and of the lock.

use std::mem::discriminant;

use bellwether_types::ids::{Address, Identity};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::Candidate;
use crate::diagnosis::Ability;
use crate::lock::Lock;
use crate::not_leading::NotLeading;
use crate::notice::Notice;
use crate::settings::{LockKind, Participation, Settings};
use crate::view::{KnownLeader, PublicState, RECENT_TERMS_MAX, RecentTerm, StoreContact, View};

/// The view before anything is known.
pub(super) fn initial_view(settings: &Settings, lock: &Lock, now: ClockReading) -> View {
    View {
        candidates_total: lock.candidates_total(),
        endpoints: lock.endpoint_views(),
        ..View::starting(settings.epoch, now.wall)
    }
}

impl Candidate {
    /// Builds the view again, and reports a change of leader.
    pub(super) fn update_view(&mut self, now: ClockReading) {
        let leader = self.known_leader(now);
        let (mut since, mut recent_terms) = (self.view.since, self.view.recent_terms.clone());
        for notice in self.lock.terms().report(&mut recent_terms) {
            self.lock.out().report(notice);
        }
        if leader != self.view.leader {
            since = now.wall;
            if let Some(leader) = &leader {
                add_recent_term(&mut recent_terms, leader, now);
                self.leadership.on_new_leader(now, &leader.identity, self.lock.out());
            }
        }
        let not_leading = self.not_leading(now);
        let view = View {
            version: self.view.version,
            response_version: self.view.response_version,
            state: self.leadership.public_state(),
            lead: self.leadership.lead(),
            draining: self.leadership.draining(),
            owner_drain: self.leadership.owner_drain(),
            ends_by: self.leadership.ends_by(),
            is_of_job: self.leadership.is_of_job(),
            leader_address: leader.as_ref().and_then(|_| self.leader_address()).cloned(),
            deputy: leader.as_ref().and_then(|_| self.heartbeat.as_ref()?.view()),
            leader,
            epoch: self.settings.epoch,
            since,
            worker: self.leadership.worker(),
            pod_fault: self.leadership.pod_fault(),
            contact: self.lock.contact(),
            ability: not_leading.clone().map_or(Ability::Able, |nearest| self.ability(now, nearest)),
            not_leading,
            second_lock: self.second_lock().filter(|_| !Sabotage::HiddenSecondLock.is_on()),
            is_lock_check_deferred: self.leadership.is_lock_check_deferred(),
            candidates: self.lock.candidates(),
            candidates_total: self.lock.candidates_total(),
            recent_terms,
            endpoints: self.lock.endpoint_views(),
            jeopardy_episodes: self.leadership.jeopardy_episodes(),
            alarms: self.lock.alarms(),
            handover: self.leadership.handover_answer().cloned(),
        };
        if view != self.view {
            self.report_changes(&view);
            let response_version = view.response_version + u64::from(!view.has_same_response(&self.view));
            self.view = View { version: view.version + 1, response_version, ..view };
        }
    }

    fn report_changes(&mut self, view: &View) {
        let leader = reported_leader(view, &self.settings.identity);
        if leader != reported_leader(&self.view, &self.settings.identity) {
            let (leader, term) = leader.map(|known| (known.identity.clone(), known.term)).unzip();
            self.lock.out().report(Notice::LeaderChanged { leader, term });
        }
        let is_new = view.not_leading.as_ref().map(discriminant) != self.view.not_leading.as_ref().map(discriminant);
        if let Some(why) =
            view.not_leading.as_ref().filter(|why| is_new && has_no_other_notice(why, self.settings.lock))
        {
            self.lock.out().report(Notice::ClaimHindered(why.clone()));
        }
    }

    /// The leader, if it is known. This candidate names itself only while it leads.
    fn known_leader(&self, now: ClockReading) -> Option<KnownLeader> {
        if let Some(lead) = self.leadership.lead() {
            return Some(KnownLeader { identity: self.settings.identity.clone(), term: lead.term });
        }
        if self.leadership.has_stopped() { None } else { self.lock.other_leader(now) }
    }

    fn leader_address(&self) -> Option<&Address> {
        if self.leadership.lead().is_some() { self.settings.address.as_ref() } else { self.lock.leader_address() }
    }

    fn second_lock(&self) -> Option<NotLeading> {
        let of_store = self.lock.obstacle().filter(NotLeading::forbids_jobs);
        let of_pods = self.leadership.why_ineligible().filter(|why| matches!(why, NotLeading::OtherLock(_)));
        let is_unchecked = self.leadership.desired_state().is_lock_check_pending;
        of_store.or(of_pods).or(is_unchecked.then_some(NotLeading::Starting))
    }

    /// An observer is blocked only by what also forbids its jobs, because it needs no claim.
    fn ability(&self, now: ClockReading, nearest: NotLeading) -> Ability {
        if self.settings.part == Participation::Observer {
            return Ability::of(self.second_lock().into_iter().chain([NotLeading::NeverLeads]));
        }
        let others = [self.lock.obstacle(), self.leadership.why_ineligible(), Some(self.lock.why_not_leading(now))];
        Ability::of([nearest].into_iter().chain(others.into_iter().flatten()).chain(self.lock.store_faults()))
    }

    fn not_leading(&self, now: ClockReading) -> Option<NotLeading> {
        match self.leadership.public_state() {
            PublicState::Leading => return None,
            PublicState::Jeopardy => return Some(NotLeading::Jeopardy),
            PublicState::StandingDown | PublicState::Stopped => return Some(NotLeading::StandingDown),
            PublicState::Starting | PublicState::Standby => {}
        }
        if self.heartbeat.as_ref().is_some_and(|heartbeat| heartbeat.delays_stop()) {
            return Some(NotLeading::StandingDown);
        }
        if let Some(obstacle) = self.lock.obstacle() {
            return Some(obstacle);
        }
        // The check of the pods can wait for the store, whose silence is then the reason.
        let is_cause =
            |why: &NotLeading| *why != NotLeading::Starting || self.lock.contact() != StoreContact::Unreachable;
        if let Some(reason) = self.leadership.why_ineligible().filter(|why| !self.lock.may_lead() && is_cause(why)) {
            return Some(reason);
        }
        let reason = self.lock.why_not_leading(now);
        let is_free = matches!(reason, NotLeading::LockFree | NotLeading::EtcdNoSpace);
        Some(match self.leadership.cool_down() {
            _ if is_free && self.leadership.work_is_running() => NotLeading::WorkStopping,
            Some(cool_down) if is_free => NotLeading::CoolingDown(cool_down.reason),
            Some(_) | None => reason,
        })
    }
}

/// The lock can name an earlier process with this identity. A reader of the log would take that for this one.
fn reported_leader<'a>(view: &'a View, me: &Identity) -> Option<&'a KnownLeader> {
    view.leader.as_ref().filter(|leader| view.lead.is_some() || leader.identity != *me)
}

/// These reasons follow from the record as it is. No event reports them.
const fn has_no_other_notice(why: &NotLeading, lock: LockKind) -> bool {
    use NotLeading::{Coordinated, IdentityTaken, LeaseDeleted, LeaseRaised, RecordDeleted};
    matches!(lock, LockKind::Record(_))
        && matches!(why, Coordinated | IdentityTaken | LeaseDeleted { .. } | RecordDeleted { .. } | LeaseRaised { .. })
}

/// Adds a term at the front of the list, unless it is already there. The terms of another program all have the
/// token 0, so only an end separates them.
fn add_recent_term(recent: &mut Vec<RecentTerm>, leader: &KnownLeader, now: ClockReading) {
    if recent.first().is_some_and(|last| last.leader == *leader && last.ended.is_none()) {
        return;
    }
    recent.insert(
        0,
        RecentTerm {
            leader: leader.clone(),
            seen_at: now.wall,
            ended: None,
            leaderless: None,
            is_released_here: false,
        },
    );
    recent.truncate(RECENT_TERMS_MAX);
}
