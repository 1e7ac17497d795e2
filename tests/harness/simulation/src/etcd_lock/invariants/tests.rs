//! Tests of the judge: for each invariant a history that must pass, and the nearest one that must not.

use bellwether_election::etcd::CandidateRecord;
use bellwether_election::{Lead, LockKind, Settings};
use bellwether_types::ids::{Epoch, Identity};
use bellwether_types::time::{Until, WallTime};
use bellwether_types::timings::{Timings, TimingsRequest};

use super::*;
use crate::clock::{MachineClock, nanos};
use crate::world::{CandidateFeatures, NodeProcess, Pause};

pub(super) const SECOND: u64 = 1_000_000_000;
const MILLISECOND: u64 = 1_000_000;
/// With the default timings: TTL 15 s, margin 3 s, and an answer is valid for 1 s.
const LEAD_TIME: u64 = 12 * SECOND;
const VALIDITY: u64 = SECOND;

/// Sidecars and an etcd that show what a test sets, and the judge.
pub(super) struct JudgeFixture {
    pub(super) judge: EtcdJudge,
    pub(super) nodes: Vec<Node>,
    pub(super) lock: Option<LockKey>,
    leases: BTreeSet<LeaseId>,
    revision: Revision,
}

pub(super) fn term(epoch: u64, token: i64) -> Term {
    Term { epoch: Epoch(epoch), token: Revision(token) }
}

/// The lease that a candidate has.
pub(super) fn lease(node: usize) -> LeaseId {
    LeaseId(i64::try_from(node).expect("the number of nodes is small") + 100)
}

pub(super) fn key(node: usize, token: i64) -> LockKey {
    let holder = Identity::new(&format!("web-{node}"));
    LockKey { holder, lease: Some(lease(node)), create_revision: Revision(token), mod_revision: Revision(token) }
}

pub(super) fn violated_invariant(verdict: &InvariantResult) -> &'static str {
    verdict.as_ref().expect_err("the judge must report a violation").invariant
}

impl JudgeFixture {
    /// Three sidecars with existing leases.
    pub(super) fn without_leader() -> Self {
        let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
        let start = |place| {
            let mut node = Node::new(&format!("web-{place}"), timings, CandidateFeatures::NONE, MachineClock::new(0));
            node.start(0, Settings::bare(node.identity.clone(), timings, LockKind::etcd(1), 1));
            node
        };
        let nodes: Vec<Node> = (0..3).map(start).collect();
        let mut judge = EtcdJudge::new(nodes.len(), Layout::Key, None);
        for node in 0..nodes.len() {
            judge
                .record_call(node, &Call::Grant { lease: lease(node), ttl: timings.lease_ttl() })
                .expect("each node grants its own lease");
        }
        let leases = (0..nodes.len()).map(lease).collect();
        Self { judge, nodes, lock: None, leases, revision: Revision(1000) }
    }

    /// The first sidecar leads term 10 with the lock and its lease. The judge sees it at 5 s, so its answer is valid
    /// until 6 s.
    pub(super) fn with_a_leader() -> Self {
        let mut fixture = Self::without_leader();
        fixture.lock_becomes(0, Some(key(0, 10))).expect("the lock was free");
        fixture.leads(0, term(0, 10), LEAD_TIME);
        fixture.look(5 * SECOND).expect("there is one leader, with the lock and its lease");
        fixture
    }

    /// From now on the sidecar's listeners show that it leads this term until this time.
    pub(super) fn leads(&mut self, node: usize, term: Term, until: u64) {
        let boot = self.nodes[node].clock.reading(until);
        let lead = Lead { term, until: Until::from_renewal(boot, Duration::ZERO, Duration::ZERO) };
        self.process(node).published.lead = Some(lead);
    }

    fn stop_leading(&mut self, node: usize) {
        self.process(node).published.lead = None;
    }

    pub(super) fn process(&mut self, node: usize) -> &mut NodeProcess {
        self.nodes[node].process.as_mut().expect("all processes are running")
    }

    /// The lock and the leadership go to another sidecar. etcd shows it, and the judge is notified.
    pub(super) fn change_leader(&mut self, now: u64, node: usize, term: Term) -> InvariantResult {
        (0..self.nodes.len()).for_each(|other| self.stop_leading(other));
        self.lock_becomes(now, Some(key(node, term.token.0)))?;
        self.leads(node, term, now + LEAD_TIME);
        self.look(now)
    }

    pub(super) fn lock_becomes(&mut self, now: u64, lock: Option<LockKey>) -> InvariantResult {
        self.lock = lock;
        self.judge.check_lock_change(now, self.lock.as_ref())
    }

    pub(super) fn look(&mut self, now: u64) -> InvariantResult {
        let leases = &self.leases;
        let has_lease = |lease| leases.contains(&lease);
        self.judge.look(now, &mut self.nodes, self.lock.as_ref(), has_lease, self.revision)
    }

    /// An operator revokes the lease of the leader of term 10, and another sidecar claims it. The
    /// first one has not been notified.
    pub(super) fn with_lock_taken_away(now: u64) -> Self {
        let mut fixture = Self::with_lock_deleted(now);
        fixture.judge.record_exposure(Revision(10), Excuse::RevokedLease);
        fixture
    }

    /// The same, but the operator deletes only the lock key.
    fn with_lock_deleted(now: u64) -> Self {
        let mut fixture = Self::with_a_leader();
        fixture.judge.record_outside_change();
        fixture.lock_becomes(now, None).expect("the lock may be lost here");
        fixture.lock_becomes(now, Some(key(1, 20))).expect("the lock was free");
        // Only the limit of the invariant ends these two terms.
        fixture.leads(0, term(0, 10), 1000 * SECOND);
        fixture.leads(1, term(0, 20), 1000 * SECOND);
        fixture
    }
}

// ---- at_most_one_leader_answers

#[test]
fn one_leader_after_the_other_may_answer() {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.change_leader(6 * SECOND, 1, term(0, 20)).unwrap();
    fixture.change_leader(8 * SECOND, 0, term(0, 30)).unwrap();
    assert_eq!(fixture.judge.terms(), 3);
    assert_eq!(fixture.judge.answering(), [Answering { node: 0, life: 0, term: term(0, 30) }]);
}

#[test]
fn two_leaders_that_answer_at_once_are_a_violation() {
    for other in [term(0, 10), term(0, 20), term(1, 20)] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.leads(1, other, LEAD_TIME);
        assert_eq!(violated_invariant(&fixture.look(5 * SECOND)), "at_most_one_leader_answers", "{other}");
    }
}

#[test]
fn a_leader_answers_only_before_until_and_while_it_runs() {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.leads(1, term(0, 20), 5 * SECOND);
    fixture.look(5 * SECOND).unwrap();
    fixture.leads(1, term(0, 20), 5 * SECOND + 1);
    fixture.nodes[1].pause = Some(Pause { until: LEAD_TIME, guest: false });
    fixture.look(5 * SECOND).unwrap();
    fixture.nodes[1].pause = None;
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND)), "at_most_one_leader_answers");
}

// ---- answers_hold_for_their_validity

#[test]
fn the_lock_may_be_removed_only_after_the_last_answer_expires() {
    for (at, holds) in [(5 * SECOND + VALIDITY, true), (5 * SECOND + VALIDITY - 1, false), (5 * SECOND, false)] {
        for next in [None, Some(key(1, 20))] {
            let mut fixture = JudgeFixture::with_a_leader();
            fixture.stop_leading(0);
            let verdict = fixture.lock_becomes(at, next);
            assert_eq!(verdict.is_ok(), holds, "{at}");
            assert!(holds || violated_invariant(&verdict) == "answers_hold_for_their_validity");
        }
    }
}

#[test]
fn another_leader_may_answer_only_after_the_last_answer_expires() {
    for (at, holds) in [(5 * SECOND + VALIDITY, true), (5 * SECOND + VALIDITY - 1, false)] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.stop_leading(0);
        // The judge is not notified of the change, so it has to find it by itself.
        fixture.lock = Some(key(1, 20));
        fixture.leads(1, term(0, 20), LEAD_TIME);
        let verdict = fixture.look(at);
        assert_eq!(verdict.is_ok(), holds, "{at}");
        assert!(holds || violated_invariant(&verdict) == "answers_hold_for_their_validity");
    }
}

#[test]
fn a_later_answer_does_not_shorten_an_earlier_one() {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.leads(0, term(0, 10), 5 * SECOND + 300 * MILLISECOND);
    fixture.look(5 * SECOND + 100 * MILLISECOND).unwrap();
    fixture.stop_leading(0);
    let verdict = fixture.lock_becomes(5 * SECOND + VALIDITY - 1, None);
    assert_eq!(violated_invariant(&verdict), "answers_hold_for_their_validity");
}

#[test]
fn an_answer_in_a_later_term_does_not_shorten_one_of_an_earlier_term() {
    let mut fixture = JudgeFixture::with_a_leader();
    for (node, token, at, holds) in [(0, 20, 100 * MILLISECOND, true), (1, 30, 500 * MILLISECOND, false)] {
        fixture.lock = Some(key(node, token));
        fixture.leads(node, term(0, token), 5 * SECOND + at + MILLISECOND);
        let verdict = fixture.look(5 * SECOND + at);
        assert_eq!(verdict.is_ok(), holds, "{at}");
        assert!(holds || violated_invariant(&verdict) == "answers_hold_for_their_validity");
    }
}

#[test]
fn an_answer_right_before_until_expires_at_until() {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.look(LEAD_TIME - 100 * MILLISECOND).unwrap();
    fixture.stop_leading(0);
    fixture.lock_becomes(LEAD_TIME, None).unwrap();
}

#[test]
fn a_wipe_excuses_only_a_lock_that_is_removed_with_it() {
    for (at, holds) in [(5 * SECOND + 1, true), (5 * SECOND + 2, false)] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.judge.record_store_wipe(5 * SECOND + 1);
        let verdict = fixture.lock_becomes(at, None);
        assert_eq!(verdict.is_ok(), holds, "{at}");
        assert!(holds || violated_invariant(&verdict) == "answers_hold_for_their_validity");
    }
}

#[test]
fn a_lock_that_is_put_again_is_not_gone() {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.lock_becomes(5 * SECOND + 1, Some(LockKey { mod_revision: Revision(11), ..key(0, 10) })).unwrap();
}

// ---- terms_only_grow

#[test]
fn a_higher_term_or_the_same_term_of_the_same_leader_is_allowed() {
    for next in [term(0, 11), term(1, 11)] {
        JudgeFixture::with_a_leader().change_leader(7 * SECOND, 1, next).unwrap();
    }
    JudgeFixture::with_a_leader().change_leader(7 * SECOND, 0, term(0, 10)).unwrap();
}

#[test]
fn a_lower_term_or_one_term_of_two_sidecars_is_a_violation() {
    for next in [term(0, 9), term(0, 10)] {
        let verdict = JudgeFixture::with_a_leader().change_leader(7 * SECOND, 1, next);
        assert_eq!(violated_invariant(&verdict), "terms_only_grow", "{next}");
    }
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.change_leader(7 * SECOND, 1, term(1, 20)).unwrap();
    assert_eq!(violated_invariant(&fixture.change_leader(9 * SECOND, 0, term(0, 99))), "terms_only_grow");
}

#[test]
fn after_a_wipe_only_a_candidate_that_knows_no_later_revision_may_lead_a_lower_term() {
    for (heard, epoch, holds) in [(1000, 0, true), (1001, 0, false), (1001, 1, true)] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.judge.record_store_wipe(6 * SECOND);
        fixture.process(1).heard = Revision(heard);
        let verdict = fixture.change_leader(7 * SECOND, 1, term(epoch, 3));
        assert_eq!(verdict.is_ok(), holds, "received {heard}, epoch {epoch}");
        assert!(holds || violated_invariant(&verdict) == "terms_only_grow");
    }
}

#[test]
fn after_a_wipe_tokens_only_grow() {
    for (next, holds) in [(term(0, 4), true), (term(0, 3), false), (term(0, 2), false), (term(1, 2), false)] {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.judge.record_store_wipe(6 * SECOND);
        fixture.change_leader(7 * SECOND, 1, term(0, 3)).unwrap();
        let verdict = fixture.change_leader(9 * SECOND, 2, next);
        assert_eq!(verdict.is_ok(), holds, "{next}");
        assert!(holds || violated_invariant(&verdict) == "terms_only_grow");
    }
}

// ---- no_leader_without_lease_and_key

#[test]
fn a_leader_without_its_key_or_lease_is_a_violation() {
    let keys = [
        None,
        Some(LockKey { lease: None, ..key(0, 10) }),
        Some(LockKey { create_revision: Revision(9), ..key(0, 10) }),
        Some(LockKey { holder: key(1, 10).holder, ..key(0, 10) }),
        Some(LockKey { lease: Some(LeaseId(7)), ..key(0, 10) }),
    ];
    for lock in keys {
        let mut fixture = JudgeFixture::with_a_leader();
        fixture.lock = lock;
        let verdict = fixture.look(5 * SECOND + 1);
        assert_eq!(violated_invariant(&verdict), "no_leader_without_lease_and_key", "{:?}", fixture.lock);
    }
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.leases.remove(&lease(0));
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 1)), "no_leader_without_lease_and_key");
}

// ---- resign_deletes_only_own_key

/// The two ways to release a lock that is attached to this lease.
fn both_ways(lease: LeaseId) -> [Call; 2] {
    [Call::DeleteLock { create_revision: Revision(10), lease, leaves_line: false }, Call::Revoke { lease }]
}

#[test]
fn a_candidate_may_release_only_its_own_key_and_lease() {
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.judge.record_store_wipe(6 * SECOND);
    for call in both_ways(lease(0)) {
        fixture.judge.record_call(0, &call).unwrap();
        assert_eq!(violated_invariant(&fixture.judge.record_call(1, &call)), "resign_deletes_only_own_key", "{call:?}");
    }
    for nobodys in both_ways(LeaseId(7)) {
        assert_eq!(
            violated_invariant(&fixture.judge.record_call(0, &nobodys)),
            "resign_deletes_only_own_key",
            "{nobodys:?}"
        );
    }
}

// ---- overlap_ends_with_the_report_and_by_until

const OVERLAP_INVARIANT: &str = "overlap_ends_with_the_report_and_by_until";

#[test]
fn a_leader_that_lost_the_lock_answers_only_until_its_watch_reports_it() {
    let put = |mod_revision| WatchedChange::LockPut(LockKey { mod_revision: Revision(mod_revision), ..key(1, 20) });
    for (report, old_report) in
        [(WatchedChange::Deleted(Revision(11)), WatchedChange::Deleted(Revision(9))), (put(20), put(10))]
    {
        let mut fixture = JudgeFixture::with_lock_taken_away(5 * SECOND + 1);
        fixture.look(5 * SECOND + 2).unwrap();
        fixture.judge.record_lock_report(0, Some(term(0, 10)), &old_report);
        fixture.judge.record_lock_report(0, None, &report);
        fixture.judge.record_lock_report(1, Some(term(0, 10)), &report);
        fixture.look(5 * SECOND + 3).unwrap();
        fixture.judge.record_lock_report(0, Some(term(0, 10)), &report);
        assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 4)), OVERLAP_INVARIANT, "{report:?}");
        fixture.judge.record_process_start(0);
        fixture.look(5 * SECOND + 5).unwrap();
        fixture.stop_leading(0);
        fixture.look(6 * SECOND).unwrap();
        assert_eq!(fixture.judge.facts.longest_overlap, Duration::from_nanos(SECOND - 2));
    }
}

#[test]
fn without_a_report_a_leader_that_lost_the_lock_answers_only_for_its_confirmed_lease() {
    let taken = 5 * SECOND + 1;
    // The TTL, less three quarters of the margin.
    let most = nanos(Duration::from_millis(12_750));
    for (at, holds) in [(taken + most, true), (taken + most + 1, false)] {
        let verdict = JudgeFixture::with_lock_taken_away(taken).look(at);
        assert_eq!(verdict.is_ok(), holds, "{at}");
        assert!(holds || violated_invariant(&verdict) == OVERLAP_INVARIANT);
    }
}

#[test]
fn only_one_leader_with_lease_and_key_may_answer_besides_one_that_lost_the_lock() {
    let mut fixture = JudgeFixture::with_lock_taken_away(5 * SECOND + 1);
    fixture.leads(2, term(0, 30), LEAD_TIME);
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 2)), "at_most_one_leader_answers");
    fixture.stop_leading(2);
    fixture.leases.remove(&lease(1));
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 2)), "no_leader_without_lease_and_key");
}

/// The lock of the leader of term 10 is removed, right after an answer.
fn remove_lock(fixture: &mut JudgeFixture, at: u64) -> InvariantResult {
    fixture.stop_leading(0);
    fixture.lock_becomes(at, None)
}

#[test]
fn a_deleted_lock_key_excuses_no_second_leader() {
    let mut fixture = JudgeFixture::with_lock_deleted(5 * SECOND + 1);
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 2)), "at_most_one_leader_answers");
    fixture.stop_leading(0);
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 2)), "answers_hold_for_their_validity");
    fixture.look(6 * SECOND).unwrap();
}

#[test]
fn a_deleted_prefix_excuses_only_a_candidate_that_enters_the_line_afterwards() {
    let mut fixture = JudgeFixture::with_lock_deleted(5 * SECOND + 1);
    let record = CandidateRecord::new(Epoch(0), WallTime::from_unix_nanos(0));
    fixture.judge.record_call(1, &Call::Register { lease: lease(1), record }).unwrap();
    fixture.judge.record_registration(1, Some(lease(1)));
    fixture.judge.record_exposure(Revision(10), Excuse::JoinedAfterDeletion);
    assert_eq!(violated_invariant(&fixture.look(5 * SECOND + 2)), "at_most_one_leader_answers");
    fixture.judge.record_process_start(1);
    fixture.look(5 * SECOND + 2).unwrap();
}

#[test]
fn an_operator_excuses_the_loss_of_the_lock_that_the_command_hits_and_of_no_other() {
    let mut hit = JudgeFixture::with_a_leader();
    hit.judge.record_outside_change();
    remove_lock(&mut hit, 5 * SECOND + 1).unwrap();

    let mut next = JudgeFixture::without_leader();
    next.lock_becomes(0, Some(key(1, 5))).unwrap();
    next.judge.record_outside_change();
    next.lock_becomes(5 * SECOND, None).unwrap();
    next.change_leader(5 * SECOND, 0, term(0, 10)).unwrap();
    assert_eq!(violated_invariant(&remove_lock(&mut next, 5 * SECOND + 1)), "answers_hold_for_their_validity");
}

#[test]
fn a_wipe_clears_what_the_judge_knows_about_keys() {
    let wiped_at = 5 * SECOND + 2;
    // The judge forgets that the lock was taken away: two sidecars that answer are two leaders again.
    let mut fixture = JudgeFixture::with_lock_taken_away(5 * SECOND + 1);
    fixture.judge.record_store_wipe(wiped_at);
    assert_eq!(violated_invariant(&fixture.look(wiped_at)), "at_most_one_leader_answers");
    // It forgets that the leader was notified: the leader has to be notified again.
    let mut fixture = JudgeFixture::with_lock_taken_away(5 * SECOND + 1);
    fixture.judge.record_lock_report(0, Some(term(0, 10)), &WatchedChange::Deleted(Revision(11)));
    fixture.judge.record_store_wipe(wiped_at);
    fixture.lock_becomes(wiped_at, Some(key(0, 10))).unwrap();
    fixture.judge.record_outside_change();
    fixture.judge.record_exposure(Revision(10), Excuse::RevokedLease);
    fixture.lock_becomes(wiped_at + 1, Some(key(1, 20))).unwrap();
    fixture.look(wiped_at + 1).unwrap();
    // It forgets which lock the operator meant: there is no excuse for another one with the same revision.
    let mut fixture = JudgeFixture::with_a_leader();
    fixture.judge.record_outside_change();
    fixture.judge.record_store_wipe(wiped_at);
    let verdict = remove_lock(&mut fixture, wiped_at + 1);
    assert_eq!(violated_invariant(&verdict), "answers_hold_for_their_validity");
}

// ---- checks of single events, and at rest

#[test]
fn the_label_is_on_the_leader_alone() {
    label_follows_lock(&[1], 1).unwrap();
    for labelled in [&[][..], &[0], &[0, 1], &[1, 2]] {
        assert_eq!(violated_invariant(&label_follows_lock(labelled, 1)), "label_follows_lock", "{labelled:?}");
    }
}

#[test]
fn no_leader_after_the_repair_is_a_violation() {
    let mut fixture = JudgeFixture::without_leader();
    fixture.nodes[2].end();
    someone_leads_after_heal(true, &fixture.nodes, None).unwrap();
    let verdict = someone_leads_after_heal(false, &fixture.nodes, Some(&key(2, 10)));
    assert_eq!(violated_invariant(&verdict), "someone_leads_after_heal");
    let what = verdict.unwrap_err().what;
    assert!(what.contains("not running") && what.contains("web-2"), "{what}");
}

#[test]
fn a_transition_at_rest_is_a_violation() {
    let fixture = JudgeFixture::with_a_leader();
    nothing_changes_at_rest(17, 17, &fixture.nodes).unwrap();
    assert_eq!(violated_invariant(&nothing_changes_at_rest(17, 18, &fixture.nodes)), "nothing_changes_at_rest");
}

#[test]
fn only_values_above_their_limit_are_a_violation() {
    quiet_at_rest(0, 100, 100, Duration::from_secs(15)).unwrap();
    assert_eq!(violated_invariant(&quiet_at_rest(0, 101, 100, Duration::from_secs(15))), "quiet_at_rest");
    queues_are_bounded(0, [OPEN_REQUESTS_MAX; 3]).unwrap();
    for place in 0..3 {
        let mut open = [0; 3];
        open[place] = OPEN_REQUESTS_MAX + 1;
        assert_eq!(violated_invariant(&queues_are_bounded(0, open)), "queues_are_bounded");
    }
}
