//! A standby with a leader port learns the leader's address from its candidate key in etcd.

use bellwether_election::Settings;
use bellwether_election::etcd::{CANDIDATES_LISTED_MAX, Call, CandidateRecord, FRONT_SIZE, MovedKeys, Operation};
use bellwether_types::ids::{Address, Epoch, Identity, LeaseId, Protocol};

use crate::scene::{CLAIM_DELAY_MAX, CandidateTest, RIVAL, RIVAL_LEASE, T, bare, candidate_lease, candidate_name};

#[expect(clippy::unnecessary_wraps, reason = "every field that takes it is optional")]
fn port(address: &str) -> Option<Address> {
    Some(Address::new(address, Protocol::Http))
}

/// The rival claims the lock with this lease and a leader port.
fn rival_claims_with_address(scene: &mut CandidateTest, lease: LeaseId) {
    scene.rival_registers(RIVAL, lease);
    let record = CandidateRecord { address: port("rival:1"), ..CandidateRecord::new(Epoch(0), scene.now().wall) };
    scene.rival_calls(RIVAL, &Call::Claim { lease, record, guard: None });
}

#[test]
fn the_address_is_not_that_of_a_holder_whose_key_was_overwritten() {
    let mut scene = CandidateTest::of(Settings { address: port("me:1"), ..bare() });
    rival_claims_with_address(&mut scene, RIVAL_LEASE);
    scene.answer_all();
    assert_eq!(scene.view().leader_address, port("rival:1"));
    scene.etcd.overwrite_lock("operator", Some(RIVAL_LEASE));
    scene.catch_up();
    assert_eq!((scene.named_leader(), &scene.view().leader_address), (Some("operator"), &None));
}

#[test]
fn a_late_answer_for_the_earlier_term_of_a_leader_does_not_hide_its_address() {
    let settings = Settings { address: port("me:1"), ..bare() };
    let mut scene = CandidateTest::of(settings).behind(FRONT_SIZE + 2);
    let leads_again = |scene: &mut CandidateTest, before, lease| {
        scene.etcd.revoke(before);
        rival_claims_with_address(scene, lease);
        scene.rival_announces(RIVAL, lease);
        scene.catch_up();
    };
    leads_again(&mut scene, RIVAL_LEASE, candidate_lease(50));
    let read = scene.take(Operation::Find);
    let late = scene.apply(&read);
    leads_again(&mut scene, candidate_lease(50), candidate_lease(51));
    scene.event(late);
    scene.answer_all();
    assert_eq!(scene.view().leader_address, port("rival:1"));
}

#[test]
fn a_candidate_with_a_leader_port_learns_the_address_of_each_leader() {
    let mut scene = CandidateTest::of(Settings { address: port("me:1"), ..bare() }).behind(3);
    assert_eq!(scene.view().leader_address, None, "this leader has no leader port");
    scene.etcd.revoke(RIVAL_LEASE);
    let record = CandidateRecord { address: port("next:1"), ..CandidateRecord::new(Epoch(0), scene.now().wall) };
    scene.rival_calls(&candidate_name(1), &Call::Claim { lease: candidate_lease(1), record, guard: None });
    scene.catch_up();
    scene.answer(Operation::Find);
    assert_eq!(scene.view().leader_address, port("next:1"));
    scene.all_predecessors_die(3);
    scene.live(CLAIM_DELAY_MAX);
    assert_eq!(scene.view().leader_address, port("me:1"));
}

/// The rival has just won a term from the end of a long line, so a read of the line does not show its key.
fn behind_a_young_leader() -> CandidateTest {
    let mut scene = CandidateTest::of(Settings { address: port("me:1"), ..bare() }).behind(CANDIDATES_LISTED_MAX + 2);
    scene.etcd.revoke(RIVAL_LEASE);
    rival_claims_with_address(&mut scene, RIVAL_LEASE);
    scene.rival_announces(RIVAL, RIVAL_LEASE);
    scene.catch_up();
    scene
}

fn rival_moves_and_announces(scene: &mut CandidateTest) {
    let lock = scene.etcd.lock().expect("the rival leads").clone();
    let (from, candidate) = (
        lock.lease.expect("it has a lease"),
        scene.etcd.candidate(&Identity::new(RIVAL)).expect("it has a key").mod_revision,
    );
    let (to, token) = (LeaseId(from.0 + 1000), lock.create_revision);
    let keys = MovedKeys { lock: Some((token, lock.mod_revision)), candidate: Some(candidate) };
    scene.etcd.grant(scene.now().boot.nanos(), to, T * 100);
    scene.rival_calls(RIVAL, &Call::Move { from, to, ttl: T, keys });
    let version = scene.etcd.lock().expect("the rival leads").mod_revision;
    scene.rival_calls(RIVAL, &Call::Announce { lease: to, token, version });
}

#[test]
fn the_address_is_found_whenever_the_leader_moves_during_its_read() {
    for (before, after) in [(0, 1), (1, 0), (1, 1)] {
        let mut scene = behind_a_young_leader();
        let read = scene.take(Operation::Find);
        (0..before).for_each(|_| rival_moves_and_announces(&mut scene));
        let answer = scene.apply(&read);
        if after > 0 {
            rival_moves_and_announces(&mut scene);
            scene.catch_up();
        }
        scene.event(answer);
        scene.answer_all();
        assert_eq!(scene.view().leader_address, port("rival:1"), "{before} moves before the read, {after} after it");
    }
}

#[test]
fn a_resumed_term_can_have_another_address_and_the_old_one_serves_until_that_is_read() {
    let mut scene = behind_a_young_leader();
    scene.answer_all();
    let token = scene.etcd.lock().unwrap().create_revision;
    let record = CandidateRecord { address: port("rival:2"), ..CandidateRecord::new(Epoch(0), scene.now().wall) };
    scene.rival_calls(RIVAL, &Call::Resume { lease: RIVAL_LEASE, token, record });
    rival_moves_and_announces(&mut scene);
    scene.catch_up();
    assert_eq!(scene.view().leader_address, port("rival:1"));
    scene.answer_all();
    assert_eq!(scene.view().leader_address, port("rival:2"));
}

#[test]
fn a_key_that_was_missing_is_read_again_within_a_lease() {
    let mut scene = behind_a_young_leader();
    let create_revision = scene.etcd.candidate(&Identity::new(RIVAL)).unwrap().create_revision;
    scene.rival_calls(RIVAL, &Call::Unregister { create_revision });
    scene.answer_all();
    assert_eq!(scene.view().leader_address, None);
    scene.rival_registers_with(RIVAL, RIVAL_LEASE, |record| record.address = port("rival:1"));
    scene.live(T);
    assert_eq!(scene.view().leader_address, port("rival:1"));
}
