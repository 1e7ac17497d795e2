//! Judges how a term ended. etcd reports every end as the deletion of the lock key, but each leaves other things behind:
//!
//! | end | the leader's candidate key | its lease |
//! |---|---|---|
//! | release | stays | |
//! | release in a queue, or with a deputy's long lease | goes | is renewed or revoked |
//! | release by the deputy or by `force-release` | goes | stays, and is not renewed |
//! | expiry | goes | goes |
//!
//! Afterwards a revoked lease looks like an expired one. So where the second row can apply, a candidate reads the lease's
//! remaining time again before it can run out. Only the front of the line asks etcd, so a long line costs no more.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::ids::{LeaseId, RaftTerm, Revision};
use bellwether_types::time::Instant;

use crate::contract::StandbyLockTask;
use crate::etcd::{CandidateKey, Deletion, Finding, Header, LeaseTime, Operation, REVOKE_WAIT, Subject, TermEndQuery};
use crate::etcd_lock::facts::Facts;
use crate::etcd_lock::requests::Requests;
use crate::term_end::TermEnd;
use crate::term_log::{Beginning, TermLog, Verdict, forced_silence_min};
use crate::view::{KnownLeader, RECENT_TERMS_MAX};

/// etcd reports a lease's time in whole seconds.
const ROUNDING_TIME: Duration = Duration::from_secs(1);
/// etcd looks for expired leases this often.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// An expiry is seen at most this long after the predicted time. That covers the two times above, and a slow revoke.
const EXPIRY_DELAY_MAX: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
struct LeaseSample {
    sent: Instant,
    time: LeaseTime,
}

impl LeaseSample {
    const fn earliest_expiry(self) -> Instant {
        self.sent.after(self.time.remaining)
    }

    /// A lease that nobody renews has a quarter of its time left then.
    fn next_due(self) -> Instant {
        let LeaseTime { granted, remaining } = self.time;
        self.sent.after(remaining.saturating_sub(granted / 4).max(remaining / 2).max(EXPIRY_CHECK_INTERVAL))
    }

    fn predicts_expiry_at(self, at: Instant) -> bool {
        self.time.remaining * 3 < self.time.granted && at <= self.earliest_expiry().after(EXPIRY_DELAY_MAX)
    }
}

#[derive(Clone, Copy, Debug)]
enum Sampling {
    Due(Instant),
    Sent(Instant),
    Done,
}

#[derive(Clone, Debug)]
struct FollowedTerm {
    leader: KnownLeader,
    lease: LeaseId,
    /// The newest revision that has shown the term, and when it did.
    seen: (Revision, Instant),
    sample: Option<LeaseSample>,
    sampling: Sampling,
}

/// A term whose deletion is being looked up.
#[derive(Clone, Debug)]
struct EndedTerm {
    term: FollowedTerm,
    at: Instant,
    is_watched: bool,
    was_port_dead: bool,
    is_asked: bool,
}

#[derive(Clone, Debug, Default)]
pub struct TermEnds {
    current: Option<FollowedTerm>,
    ended: VecDeque<EndedTerm>,
    raft_term: Option<RaftTerm>,
    /// When this candidate last learned of a new leader of etcd, which restarts every lease.
    leases_restarted_at: Option<Instant>,
}

impl TermEnds {
    pub fn on_header(&mut self, now: Instant, header: Header) {
        if self.raft_term < Some(header.raft_term) && self.raft_term.replace(header.raft_term).is_some() {
            self.leases_restarted_at = Some(now);
        }
    }

    /// Must be called after each event of etcd. `is_watched`: the event reports a change as it happens.
    pub fn follow_term(&mut self, now: Instant, facts: &Facts, is_watched: bool, terms: &mut TermLog) {
        let Some(at) = facts.observed_lock.at() else { return };
        let is_watched = is_watched && terms.is_present_since(now);
        let held = facts.lock_key().and_then(|lock| {
            Some((KnownLeader { identity: lock.holder.clone(), term: facts.term_of(lock) }, lock.lease?))
        });
        let is_over = |term: &mut FollowedTerm| held.as_ref().is_none_or(|(leader, _)| *leader != term.leader);
        if let Some(term) = self.current.take_if(is_over) {
            self.end_term(now, facts, term, is_watched, terms);
        }
        let Some((leader, lease)) = held else { return };
        let is_own = facts.holds_lock();
        match &mut self.current {
            Some(term) if term.lease == lease => {
                if at > term.seen.0 {
                    term.seen = (at, now);
                }
                return;
            }
            // The leader has moved to another lease.
            Some(_) => {}
            None if is_own => terms.begin(now, leader.clone(), Beginning::Own),
            None if is_watched => terms.begin(now, leader.clone(), Beginning::Watched),
            None => terms.begin(now, leader.clone(), Beginning::Late),
        }
        self.current =
            Some(FollowedTerm { leader, lease, seen: (at, now), sample: None, sampling: Sampling::Due(now) });
    }

    /// A read has just shown the lock key. In an idle etcd, the revision alone does not show that.
    pub fn on_lock_read(&mut self, now: Instant, facts: &Facts) {
        let token = facts.lock_key().map(|lock| lock.create_revision);
        if let Some(term) = self.current.as_mut().filter(|term| Some(term.leader.term.token) == token) {
            term.seen.1 = now;
        }
    }

    fn end_term(&mut self, now: Instant, facts: &Facts, term: FollowedTerm, is_watched: bool, terms: &mut TermLog) {
        let is_deputy = matches!(facts.link.desired.deputy.task, StandbyLockTask::Release(_));
        let was_port_dead = terms.is_port_dead(now);
        let is_overwritten = facts.lock_key().is_some_and(|lock| lock.create_revision == term.leader.term.token);
        terms.end(now, is_deputy);
        if is_deputy {
            terms.judge(&term.leader, Verdict { how: TermEnd::ReleasedByDeputy, alive_at: None });
        } else if is_overwritten
            || facts.has_seen_reset()
            || !is_near_lock(facts)
            || self.ended.len() == RECENT_TERMS_MAX
        {
            terms.judge(&term.leader, Verdict { how: TermEnd::Unknown, alive_at: None });
        } else {
            self.ended.push_back(EndedTerm { term, at: now, is_watched, was_port_dead, is_asked: false });
        }
    }

    /// The next query that is due. None has a deadline, because the driver's turn in each second is enough.
    pub fn poll_query(&mut self, now: Instant, facts: &Facts, requests: &Requests) -> Option<TermEndQuery> {
        // A claim must not wait behind these reads.
        let is_busy = facts.link.is_leaving() || requests.is_pending(Operation::Claim);
        let endpoint =
            requests.endpoints.preferred().filter(|_| !is_busy && !requests.reachability.is_unreachable())?;
        if let Some(ended) = self.ended.iter_mut().find(|ended| !ended.is_asked) {
            ended.is_asked = true;
            let subject = Subject::Deletion { token: ended.term.leader.term.token, after: ended.term.seen.0 };
            return Some(TermEndQuery { endpoint, subject });
        }
        let is_near = is_near_lock(facts);
        let is_due = |term: &&mut FollowedTerm| is_near && matches!(term.sampling, Sampling::Due(at) if now >= at);
        let term = self.current.as_mut().filter(is_due)?;
        term.sampling = Sampling::Sent(now);
        Some(TermEndQuery { endpoint, subject: Subject::Lease(term.lease) })
    }

    pub fn on_finding(&mut self, now: Instant, facts: &Facts, finding: Finding, terms: &mut TermLog) {
        match finding {
            Finding::Lease(lease, time) => self.on_lease_sampled(now, facts, lease, time),
            Finding::Deletion(token, deletion) => {
                let place = self.ended.iter().position(|ended| ended.term.leader.term.token == token);
                let Some(ended) = place.and_then(|place| self.ended.remove(place)) else { return };
                let how = deletion
                    .as_ref()
                    .map_or(TermEnd::Unknown, |deletion| how_deleted(now, facts, terms, &ended, deletion));
                let alive_at = self.last_sign_of_life(&ended, how, deletion.as_ref());
                terms.judge(&ended.term.leader, Verdict { how, alive_at });
            }
        }
    }

    fn on_lease_sampled(&mut self, now: Instant, facts: &Facts, lease: LeaseId, time: Option<LeaseTime>) {
        let repeats = facts.layout().is_queue() || facts.uses_deputy() || time.is_some_and(|it| is_long(facts, it));
        let retry_at = now.after(facts.standby_timings().lease_ttl());
        let Self { current, ended, .. } = self;
        for term in current.iter_mut().chain(ended.iter_mut().map(|it| &mut it.term)).filter(|it| it.lease == lease) {
            let Sampling::Sent(sent) = term.sampling else { continue };
            let sample = time.map(|time| LeaseSample { sent, time });
            term.sample = sample.or(term.sample);
            term.sampling = match sample {
                Some(sample) if repeats => Sampling::Due(sample.next_due()),
                Some(_) => Sampling::Done,
                None => Sampling::Due(retry_at),
            };
        }
    }

    fn last_sign_of_life(&self, ended: &EndedTerm, how: TermEnd, deletion: Option<&Deletion>) -> Option<Instant> {
        let held_at = if ended.is_watched { ended.at } else { ended.term.seen.1 };
        let renewed_at = match (how, deletion?) {
            (TermEnd::Released, _) => return Some(held_at),
            (TermEnd::Expired, _) => held_at.before(ended.term.sample?.time.granted + EXPIRY_CHECK_INTERVAL),
            (TermEnd::ReleasedByDeputy, Deletion::KeptNoKey { time: Some(time), .. }) => {
                ended.at.before(time.granted.saturating_sub(time.remaining))
            }
            (TermEnd::ReleasedByDeputy | TermEnd::Unknown, _) => return None,
        };
        // A restart of the lease looks like a renewal.
        Some(renewed_at).filter(|at| self.leases_restarted_at < Some(at.before(ROUNDING_TIME)))
    }
}

/// The heir can be anywhere in the line.
fn is_near_lock(facts: &Facts) -> bool {
    facts.is_at_front() || facts.line.is_heir()
}

fn is_long(facts: &Facts, time: LeaseTime) -> bool {
    time.granted > facts.standby_timings().lease_ttl()
}

fn how_deleted(now: Instant, facts: &Facts, terms: &TermLog, ended: &EndedTerm, deletion: &Deletion) -> TermEnd {
    let (candidate, lease, time, has_ended_since) = match deletion {
        Deletion::KeptHeldKey => return TermEnd::Unknown,
        Deletion::KeptCandidateKey => return TermEnd::Released,
        Deletion::KeptNoKey { candidate, lease, time, has_ended_since } => {
            (candidate.as_deref(), *lease, *time, *has_ended_since)
        }
    };
    let has_heartbeat = candidate.is_some_and(CandidateKey::has_heartbeat);
    // A leader that comes back after its deputy's release revokes its lease too.
    let after_revoke = |time| {
        let is_own = facts.layout().is_queue()
            || (has_heartbeat && is_long(facts, time) && !ended.was_port_dead && terms.is_present_since(ended.at));
        if is_own { TermEnd::Released } else { TermEnd::Unknown }
    };
    let Some(time) = time else {
        let Some(sample) = ended.term.sample.filter(|_| ended.term.lease == lease) else { return TermEnd::Unknown };
        let is_only_explanation = candidate.is_some() && !has_heartbeat && terms.is_present_since(ended.at);
        return if now < sample.earliest_expiry() {
            after_revoke(sample.time)
        } else if ended.at >= sample.earliest_expiry() && (is_only_explanation || sample.predicts_expiry_at(ended.at)) {
            TermEnd::Expired
        } else {
            TermEnd::Unknown
        };
    };
    let silence_max = time.granted.saturating_sub(time.remaining);
    let forced_from = forced_silence_min(time.granted, has_heartbeat);
    if facts.layout().is_queue() {
        let overdue =
            forced_from.max(facts.settings.timings.keepalive_interval() + facts.settings.timings.attempt_timeout());
        if silence_max < forced_from {
            TermEnd::Released
        } else if ended.is_watched && silence_max >= overdue + ROUNDING_TIME {
            TermEnd::ReleasedByDeputy
        } else {
            TermEnd::Unknown
        }
    } else if has_ended_since && time.remaining > REVOKE_WAIT + ROUNDING_TIME {
        after_revoke(time)
    } else if candidate.is_some_and(|key| key.deputy().is_some() || silence_max >= forced_from) {
        TermEnd::ReleasedByDeputy
    } else {
        TermEnd::Unknown
    }
}
