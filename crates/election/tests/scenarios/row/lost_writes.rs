//! A failover has lost the last writes, or may have.

use std::time::Duration;

use bellwether_election::{Event, NotLeading, Notice, Reason, RecordCall, RecordKind, Recovery, Settings};
use bellwether_types::ids::{Identity, Priority};
use models::RowStore;

use super::{MOMENT, RowTest, server};
use crate::lease::stage::{M, MILLI, T};

/// A closed watch is followed by a read within this time.
const READ: Duration = Duration::from_secs(1);

fn settings(seed: u64) -> Settings {
    super::settings(RecordKind::Replicated, seed)
}

/// The candidate writes nothing for this long, and leads right after that.
fn assert_waits(stage: &mut RowTest, wait: Duration) {
    let before = stage.api.record().cloned();
    stage.live(wait - MILLI);
    assert_eq!(stage.api.record(), before.as_ref());
    assert_eq!(stage.view().leader, None, "an old record names no leader");
    assert_eq!(stage.view().not_leading, Some(NotLeading::ServerChanged { wait: T }));
    assert!(stage.notices.contains(&Notice::ServerChanged), "the log says why nobody leads");
    stage.live(MOMENT);
    assert!(stage.leads(), "{:?}", stage.view());
}

#[test]
fn a_candidate_waits_for_one_lease_whatever_was_lost_and_then_leads_a_higher_term() {
    for lost in 0..=2 {
        let mut first = RowTest::alone(settings(1));
        first.api.change_server(server(2, 2), lost);
        let mut second = first.next(settings(2));
        assert_waits(&mut second, T);
        assert!(second.term() > first.term(), "{lost} writes were lost");
    }
}

#[test]
fn a_missing_record_is_free_only_on_the_first_timeline() {
    let mut stage = RowTest::of(RowStore::new(server(2, 1)), settings(1));
    assert_waits(&mut stage, T);
}

#[test]
fn each_new_server_starts_the_wait_again_also_on_the_same_timeline() {
    let mut first = RowTest::alone(settings(1));
    first.api.change_server(server(2, 2), 1);
    let mut second = first.next(settings(2));
    second.live(T - MILLI);
    second.fail_over(server(2, 3), 0);
    assert_waits(&mut second, T);
}

#[test]
fn a_leader_writes_its_claim_again_and_keeps_its_term() {
    for lost in 0..=2 {
        let mut stage = RowTest::alone(settings(1));
        let (term, holder) = (stage.term(), stage.holder());
        stage.fail_over(server(2, 2), lost);
        stage.live(READ);
        assert_eq!((stage.record().written_on, stage.holder()), (server(2, 2), holder), "{lost} writes were lost");
        assert_eq!(stage.record().term().map(|noted| noted.token), Some(term.token));
        stage.live(T * 2);
        assert_eq!((stage.term(), stage.view().jeopardy_episodes), (term, 0));
    }
}

#[test]
fn a_leader_whose_right_has_ended_waits_like_the_others_although_the_record_names_it() {
    let mut stage = RowTest::alone(settings(1));
    let term = stage.term();
    stage.fail_over(server(2, 2), 0);
    stage.pass(T - M);
    while !stage.requests().is_empty() {
        let lost = stage.take();
        stage.give_up(&lost);
    }
    stage.live(T);
    assert!(!stage.leads() && stage.record().written_on == server(1, 1));
    assert_eq!(stage.last_reason(), Some(Reason::LeaseLost));
    stage.live(T / 2);
    assert!(stage.term() > term);
}

#[test]
fn a_leader_does_not_write_over_an_old_record_with_a_later_term() {
    let mut stage = RowTest::alone(settings(1));
    stage.api.put(None);
    let mut other = stage.next(settings(2));
    other.live(MOMENT);
    let mut record = other.record().clone();
    record.note.term.as_mut().expect("the other one has claimed").token.0 = stage.term().token.0 + 1;
    stage.api.put(Some(record.clone()));
    stage.fail_over(server(2, 2), 0);
    stage.live(READ);
    assert_eq!((stage.record(), stage.last_reason()), (&record, Some(Reason::LeaseLost)));
}

#[test]
fn the_next_term_is_higher_than_a_claim_that_was_written_again_on_a_server_whose_clock_is_behind() {
    let mut stage = RowTest::of(RowStore::new(server(2, 1)), settings(1));
    stage.live(T);
    stage.pass(MOMENT);
    stage.answer();
    let claim = stage.take().call;
    let RecordCall::Write(write) = &claim else { panic!("expected a claim: {claim:?}") };
    let ahead = write.spec.renewed.expect("a claim has a time").after(T / 2);
    stage.api.call(&claim, ahead).expect("the lock is free");
    stage.catch_up();
    let term = stage.term();
    stage.fail_over(server(2, 2), 1);
    stage.live(READ);
    stage.event(Event::Resign { cooldown: Duration::ZERO });
    stage.settle_answers();
    stage.live(MOMENT);
    assert!(stage.term() > term);
}

#[test]
fn a_release_that_may_have_been_carried_out_is_not_repeated_on_another_server() {
    let mut stage = RowTest::alone(settings(1));
    stage.event(Event::Stop);
    stage.settle_answers();
    stage.lose_answer();
    stage.fail_over(server(2, 2), 1);
    stage.live(T);
    assert!(stage.exited);
    assert_eq!(stage.record().written_on, server(1, 1), "the claim of another may be lost with the release");
}

#[test]
fn a_leader_that_has_sent_no_release_releases_an_old_record_only_if_that_names_its_claim() {
    for (lost, written_on) in [(0, server(2, 2)), (1, server(1, 1))] {
        let mut stage = RowTest::alone(settings(1));
        stage.live(READ);
        stage.fail_over(server(2, 2), lost);
        stage.answer();
        stage.lose_all();
        stage.event(Event::Stop);
        stage.settle_answers();
        // The rewrite, which was lost on the way, has to time out first.
        stage.fail_over(server(2, 3), 0);
        stage.live(T);
        assert!(stage.exited && stage.record().spec.holder.is_none());
        assert_eq!(stage.record().written_on.timeline, written_on.timeline, "{lost} writes were lost");
    }
}

#[test]
fn a_restarted_process_does_not_resume_over_an_old_record() {
    let mut first = RowTest::alone(settings(1));
    first.api.change_server(server(2, 2), 0);
    let saved = first.saved.clone().expect("a leader saves its state");
    assert_waits(&mut first.next(Settings { recovery: Recovery::Resume(saved), ..settings(2) }), T);
}

#[test]
fn an_old_record_of_an_earlier_process_is_not_released() {
    let mut first = RowTest::alone(settings(1));
    first.api.change_server(server(2, 2), 0);
    let saved = first.saved.clone().expect("a leader saves its state");
    let recovery = Recovery::Release { not_before: saved.sent, saved };
    let mut second = first.next(Settings { recovery, ..settings(2) });
    assert_waits(&mut second, T);
    assert!(second.notices.contains(&Notice::Released { confirmed: false }));
}

#[test]
fn terms_grow_although_an_upgrade_sets_the_timeline_back() {
    let mut stage = RowTest::alone(settings(1));
    for (seed, (timeline, lost)) in (2..).zip([(7, 0), (1, 0), (2, 1)]) {
        let term = stage.term();
        stage.api.change_server(server(timeline, 10 + i64::from(timeline)), lost);
        stage = stage.next(settings(seed));
        stage.live(T + MOMENT);
        if lost == 0 {
            // So that the next failover can lose a write, but not all writes on this server.
            stage.live(T / 3);
        }
        assert!(stage.term() > term, "timeline {timeline}");
    }
}

#[test]
fn a_standby_corrects_its_entry_again_if_a_failover_brings_back_that_of_its_earlier_process() {
    let standby =
        |seed, priority| Settings { identity: Identity::new("b"), priority: Priority(priority), ..settings(seed) };
    let mut leader = RowTest::alone(settings(1));
    let mut earlier = leader.next(standby(2, 0));
    earlier.live(READ);
    let mut stage = earlier.next(standby(3, 5));
    stage.live(READ);
    assert_eq!(stage.record().note.standbys[0].priority, Priority(5));
    stage.fail_over(server(2, 2), 1);
    leader.api = stage.api.clone();
    leader.end_watch(None);
    leader.live(T / 2);
    assert_eq!(leader.record().note.standbys[0].priority, Priority(0));
    stage.api = leader.api;
    stage.live(2 * READ);
    assert_eq!(stage.record().note.standbys[0].priority, Priority(5));
}
