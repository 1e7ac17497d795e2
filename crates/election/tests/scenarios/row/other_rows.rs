//! The candidate could get another row than before: in another table, on a former primary, in a new cluster, or from a dump.

use bellwether_election::{Event, NotLeading, Notice, Reason, RecordKind, SharedRecord};
use bellwether_types::ids::{Revision, Uid};
use bellwether_types::table_choice::{FoundTable, TableChoice};
use models::RowStore;

use super::{MOMENT, RowTest, server, settings};
use crate::lease::stage::{MILLI, T};

#[test]
fn a_candidate_writes_nothing_on_a_server_with_fewer_failovers_and_goes_on_with_the_primary() {
    let mut stage = RowTest::alone(settings(RecordKind::Replicated, 1));
    let former = stage.api.clone();
    stage.fail_over(server(2, 2), 0);
    stage.live(T);
    for (behind, started) in [(former, 3), (RowStore::new(server(1, 0)), 4)] {
        let (term, primary) = (stage.term(), std::mem::replace(&mut stage.api, behind));
        stage.fail_over(server(1, started), 0);
        let writes = stage.api.log().len();
        stage.live(T * 3);
        assert_eq!(
            (stage.view().not_leading.clone(), stage.api.log().len()),
            (Some(NotLeading::StoreReset { is_replicated: true }), writes)
        );
        assert!(!stage.leads());

        stage.api = primary;
        stage.live(T * 2);
        assert!(stage.term() > term);
    }
    assert_eq!(stage.notices.iter().filter(|it| **it == Notice::ServerBehind { seen: 1, now: 0 }).count(), 2);
}

#[test]
fn a_restored_record_counts_as_held_for_a_lease_also_if_it_names_this_candidate() {
    for kind in [RecordKind::Replicated, RecordKind::Plain] {
        let mut first = RowTest::alone(settings(kind, 1));
        let dump = first.record().clone();
        first.event(Event::Resign { cooldown: MOMENT });
        first.settle_answers();
        first.catch_up();
        let mut second = first.next(settings(kind, 2));
        second.live(MOMENT * 10);
        let term = second.term();
        first.api = second.api.clone();
        first.live(MOMENT * 2);

        for stage in [&mut first, &mut second] {
            stage.api.put(Some(dump.clone()));
        }
        first.live(T - MILLI);
        assert_eq!((first.leads(), first.record()), (false, &dump), "{kind:?}");
        first.live(MOMENT * 10);
        assert!(first.term() > term);
        second.live(MOMENT);
        assert_eq!((second.last_reason(), second.record()), (Some(Reason::LockOverwritten), &dump));
    }
}

#[test]
fn a_leader_keeps_its_term_if_a_restored_record_shows_its_claim() {
    let mut stage = RowTest::alone(settings(RecordKind::Replicated, 1));
    let (dump, term) = (stage.record().clone(), stage.term());
    stage.live(T);
    stage.api.put(Some(dump));
    stage.live(T * 2);
    assert_eq!((stage.term(), stage.view().jeopardy_episodes), (term, 0));
}

#[test]
fn pg_upgrade_lowers_the_timeline_but_not_the_failovers() {
    let mut stage = RowTest::alone(settings(RecordKind::Replicated, 1));
    let term = stage.term();
    for to in [server(2, 2), server(1, 3)] {
        stage.fail_over(to, 0);
        stage.live(T);
        assert_eq!((stage.term(), stage.record().written_on), (term, to));
    }
}

#[test]
fn a_claim_is_above_every_term_that_its_candidate_has_seen_whatever_the_clock_says() {
    for kind in [RecordKind::Replicated, RecordKind::Plain] {
        let mut first = RowTest::alone(settings(kind, 1));
        let mut record = first.record().clone();
        let ahead = Revision(record.version.0 + 1_000_000);
        (record.version, record.note.term.as_mut().expect("the record has a term").token) = (ahead, ahead);
        first.api.put(Some(record));
        let mut second = first.next(settings(kind, 2));
        second.api.put(None);
        second.live(T + MOMENT * 2);
        assert!(second.term().token > ahead, "{kind:?}");
    }
}

#[test]
fn the_search_path_chooses_among_tables_only_if_no_other_one_has_the_election() {
    let table = |is_on_path, has_election| FoundTable { is_on_path, has_election };
    for (tables, used, choice) in [
        (vec![], None, TableChoice::Create),
        (vec![table(false, false)], None, TableChoice::Use(0)),
        (vec![table(false, false), table(true, false)], None, TableChoice::Use(1)),
        (vec![table(false, true), table(true, true)], None, TableChoice::Use(1)),
        (vec![table(false, true), table(true, true)], Some(0), TableChoice::Use(0)),
        (vec![table(false, true), table(true, false)], None, TableChoice::Ambiguous),
        (vec![table(false, false), table(false, false)], None, TableChoice::Ambiguous),
    ] {
        assert_eq!(TableChoice::among(&tables, used), choice, "{tables:?}");
    }
}

/// After a deletion, a server whose clock is behind can give out a version again.
#[test]
fn a_later_row_with_the_version_of_a_restored_one_is_held_for_a_lease_of_its_own() {
    let mut leader = RowTest::alone(settings(RecordKind::Replicated, 1));
    let dump = leader.record().clone();
    leader.live(T);
    let later = SharedRecord { uid: Uid("later".into()), version: dump.version, ..leader.record().clone() };
    let mut standby = leader.next(settings(RecordKind::Replicated, 2));
    for row in [Some(dump), None] {
        standby.api.put(row);
        standby.live(T / 3);
    }
    standby.api.put(Some(later));
    standby.live(T - MILLI);
    assert!(!standby.leads());
    standby.live(MOMENT * 10);
    assert!(standby.leads());
}
