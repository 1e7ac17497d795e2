//! A group that also has a member of an older program. `tests/faults` runs the released program itself.

use std::time::Duration;

use bellwether_core::ids::{Epoch, Identity, Server};
use bellwether_core::locks::{
    Call, Claimant, ListParameters, LockEvent, Operation, Purpose, SessionId, SessionRecord, Subject,
};
use bellwether_core::model::StoreKind;
use bellwether_core::time::WallTime;

use super::stage::{LEASE, SECOND, Stage, group, list};

const LIST: ListParameters = list(12, Duration::from_secs(5));

/// It has a membership without a mark, and a session that lasts as long as the test.
fn add_old_member(stage: &mut Stage) {
    let (session, identity, since) = (SessionId(1), Identity::new("old"), WallTime::from_unix_nanos(1 << 60));
    let record =
        SessionRecord { identity: identity.clone(), lease: LEASE * 100, renewed: since, age: None, has_gone: false };
    let purpose = Purpose::Member { of: LIST.of, mark: None };
    let by =
        Claimant { session, identity, epoch: Epoch(0), lease: None, since, purpose, process: None, from_line: false };
    for operation in [Operation::OpenSession(session, record), Operation::Claim(group().members().slot(0), by)] {
        let call = Call { subject: Subject::Session, server: Server::ONLY, operation };
        stage.store.apply(stage.boot(), &call).expect("the store answers");
    }
}

#[test]
fn each_member_keeps_its_lowest_shards_as_the_old_one_expects() {
    let mut stage = Stage::with_three_members(StoreKind::Etcd, &LIST);
    let before = [0, 1, 2].map(|process| stage[process].shards.clone());
    add_old_member(&mut stage);
    stage.play(SECOND);
    assert!((0..3).all(|at| stage[at].shards == before[at][..3]));
}

#[test]
fn notes_end_when_it_joins_because_it_would_give_them_a_share() {
    let mut stage = Stage::with_three_members(StoreKind::Etcd, &LIST);
    stage.say(0, |it| it.failing = (0..12).collect());
    stage.play(SECOND);
    assert_eq!(stage.notes().len(), 1);
    add_old_member(&mut stage);
    stage.play(SECOND);
    assert_eq!((stage.notes(), stage.shares()), (vec![], [3; 3]));
}

#[test]
fn an_unhealthy_member_gives_up_its_membership_without_a_note() {
    let mut stage = Stage::with_three_members(StoreKind::Etcd, &LIST);
    add_old_member(&mut stage);
    stage.tell(0, LockEvent::Health(false));
    stage.play(SECOND * 4);
    let has_record = stage.store.claims().values().any(|claim| claim.content.by.identity.as_str() == "p0");
    assert!(stage[0].shards.is_empty() && !has_record);
}
