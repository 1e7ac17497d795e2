//! Tests of the model alone: each way to lose a leader. `tests/harness/conformance` has the healthy cluster.

use std::time::Duration;

use bellwether_election::etcd::{Body, Call, CallError, CandidateRecord, Layout, Response};
use bellwether_types::ids::{Epoch, Identity, LeaseId, Revision};
use bellwether_types::time::WallTime;
use models::CandidateCall;

use super::log::{LogCommand, Proposal};
use super::{
    Behaviour, ClientRequest, ClusterOptions, ClusterOutput, LeaseExtension, ModelledCluster, OperatorAction, Ticket,
};

const LEASE: LeaseId = LeaseId(4711);
const TTL: Duration = Duration::from_secs(15);

struct TestCluster {
    cluster: ModelledCluster,
    now: u64,
    tickets: u64,
    outputs: Vec<ClusterOutput>,
}

impl TestCluster {
    fn new(behaviour: Behaviour, extension: LeaseExtension, seed: u64) -> Self {
        let election_timeout = Duration::from_secs(1);
        let cluster = ModelledCluster::new(ClusterOptions {
            members: 3,
            behaviour,
            extension,
            election_timeout,
            seed,
            layout: Layout::Key,
        });
        Self { cluster, now: 0, tickets: 0, outputs: Vec::new() }
    }

    fn wait(&mut self, seconds: f64) {
        let until = self.now + u64::try_from(Duration::from_secs_f64(seconds).as_nanos()).expect("short");
        while let Some(at) = self.cluster.next_at().filter(|at| *at <= until) {
            self.cluster.advance(at);
        }
        self.now = until;
        self.cluster.advance(until);
        while let Some(output) = self.cluster.poll_output() {
            self.outputs.push(output);
        }
    }

    fn send(&mut self, member: usize, asked: ClientRequest) -> Ticket {
        self.tickets += 1;
        self.cluster.ask(self.now, member, Ticket(self.tickets), asked);
        Ticket(self.tickets)
    }

    /// The output for this ticket. Waits as long as a server may take.
    fn wait_for_output(&mut self, ticket: Ticket) -> Option<ClusterOutput> {
        for _ in 0..800 {
            if let Some(place) = self.outputs.iter().position(|output| output.ticket() == ticket) {
                return Some(self.outputs.remove(place));
            }
            self.wait(0.01);
        }
        None
    }

    fn call(&mut self, member: usize, call: Call) -> Result<Response, CallError> {
        let ticket = self.send(member, ClientRequest::Call { identity: Identity::new("web-0"), queued: None, call });
        match self.wait_for_output(ticket) {
            Some(ClusterOutput::Answered { result, .. }) => result,
            other => panic!("no answer: {other:?}"),
        }
    }

    fn keep_alive(&mut self, member: usize) -> Result<i64, CallError> {
        let ticket = self.send(member, ClientRequest::KeepAlive { lease: LEASE });
        match self.wait_for_output(ticket) {
            Some(ClusterOutput::KeptAlive { ttl_seconds, .. }) => Ok(ttl_seconds),
            Some(ClusterOutput::StreamEnded { error, .. }) => Err(error),
            other => panic!("no answer: {other:?}"),
        }
    }

    fn claim_lock(&mut self) {
        self.call(0, Call::Grant { lease: LEASE, ttl: TTL }).expect("the grant succeeds");
        let claim = Call::Claim { lease: LEASE, record: record(), guard: None };
        let answer = self.call(1, claim).expect("the claim succeeds");
        assert!(matches!(answer.body, Body::Claimed { won: true, .. }));
    }

    fn leader(&self) -> usize {
        self.cluster.leader().expect("the cluster has a leader")
    }
}

fn record() -> CandidateRecord {
    CandidateRecord::new(Epoch(0), WallTime::from_unix_nanos(0))
}

/// Runs the test with every kind of cluster, and with 20 seeds of each.
fn with_every_cluster(scenario: impl Fn(&mut TestCluster, Behaviour, LeaseExtension)) {
    for behaviour in [Behaviour::WithStaleLeases, Behaviour::Current] {
        for extension in [LeaseExtension::Full, LeaseExtension::Checkpointed] {
            for seed in 0..20 {
                scenario(&mut TestCluster::new(behaviour, extension, seed), behaviour, extension);
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum LeaderFault {
    Killed,
    Stopped,
    CutOff,
    Stalled,
}

#[test]
fn after_a_leader_change_leases_expire_neither_early_nor_much_later() {
    for fault in [LeaderFault::Killed, LeaderFault::Stopped, LeaderFault::CutOff, LeaderFault::Stalled] {
        with_every_cluster(|scene, _, extension| {
            scene.claim_lock();
            let leader = scene.leader();
            match fault {
                LeaderFault::Killed => scene.cluster.kill(scene.now, leader),
                LeaderFault::Stopped => scene.cluster.stop(scene.now, leader),
                LeaderFault::CutOff => scene.cluster.isolate(scene.now, leader, true),
                LeaderFault::Stalled => {
                    scene.cluster.stall(scene.now, leader);
                    scene.cluster.operate(scene.now, OperatorAction::PutElsewhere);
                }
            }
            scene.wait(6.5);
            let next = scene.leader();
            assert_ne!(next, leader, "{fault:?}");
            let read = scene.call(next, Call::Confirm).expect("the read succeeds");
            assert!(matches!(read.body, Body::Confirmed { lock: Some(_), .. }));
            scene.wait(8.0);
            assert!(scene.cluster.has_lease(LEASE), "{fault:?}: the lease expired too early");
            let lasts = match extension {
                LeaseExtension::Checkpointed => 15.6,
                LeaseExtension::Full => 15.6 + 1.0 + 6.5,
            };
            scene.wait(lasts - 14.4);
            assert!(!scene.cluster.has_lease(LEASE), "{fault:?}: the lease expired too late");
        });
    }
}

/// The disk of etcd's leader stalls for longer than the TTL of a lease. Meanwhile the lease is renewed through the next
/// leader.
fn leader_stalls(behaviour: Behaviour, seed: u64) -> (TestCluster, Result<i64, CallError>) {
    let mut scene = TestCluster::new(behaviour, LeaseExtension::Full, seed);
    scene.claim_lock();
    let old = scene.leader();
    scene.cluster.stall(scene.now, old);
    scene.cluster.operate(scene.now, OperatorAction::PutElsewhere);
    scene.wait(4.0);
    let next = scene.leader();
    assert_ne!(next, old);
    let through_the_old = scene.keep_alive(old);
    for _ in 0..4 {
        assert_eq!(scene.keep_alive(next), Ok(15));
        scene.wait(5.0);
    }
    assert!(scene.cluster.has_lease(LEASE));
    scene.cluster.end_stall(scene.now, old);
    scene.wait(1.0);
    (scene, through_the_old)
}

#[test]
fn an_old_stalled_leader_acknowledges_keep_alives_and_later_revokes_the_lease() {
    for seed in 0..20 {
        let (scene, through_the_old) = leader_stalls(Behaviour::WithStaleLeases, seed);
        assert_eq!(through_the_old, Ok(15), "the old leader acknowledges the keep-alive");
        assert!(!scene.cluster.has_lease(LEASE), "the old leader revokes the lease");
        assert_eq!(scene.cluster.stale_revokes().len(), 1);
    }
}

#[test]
fn a_current_stalled_leader_neither_acknowledges_nor_revokes() {
    for seed in 0..20 {
        let (scene, through_the_old) = leader_stalls(Behaviour::Current, seed);
        assert!(through_the_old.is_err());
        assert!(scene.cluster.has_lease(LEASE));
        assert!(scene.cluster.stale_revokes().is_empty());
    }
}

/// Two of three members are down, and proposals wait at the third one. The next leader must carry them out, whichever
/// member it is.
#[test]
fn the_next_leader_carries_out_waiting_proposals() {
    with_every_cluster(|scene, _, _| {
        scene.claim_lock();
        let alone = (scene.leader() + 1) % 3;
        let gone: Vec<usize> = (0..3).filter(|member| *member != alone).collect();
        for member in &gone {
            scene.cluster.kill(scene.now, *member);
        }
        scene.wait(3.0);
        for lease in [LeaseId(1), LeaseId(2)] {
            let call = Call::Grant { lease, ttl: TTL };
            let command = LogCommand::Call(CandidateCall { identity: Identity::new("web-0"), queued: None, call });
            scene.cluster.propose(alone, Proposal { command, origin: None, over_quota: false });
        }
        for member in gone {
            scene.cluster.restart(scene.now, member);
        }
        scene.wait(6.0);
        assert!(scene.cluster.has_lease(LeaseId(1)) && scene.cluster.has_lease(LeaseId(2)));
        scene.call(alone, Call::Grant { lease: LeaseId(3), ttl: TTL }).expect("the grant succeeds");
    });
}

/// With checkpoints, a lease continues from its last renewal. A renewal counts if its server was still the leader.
#[test]
fn a_renewal_by_a_briefly_stalled_leader_still_counts_after_its_death() {
    for seed in 0..20 {
        let mut scene = TestCluster::new(Behaviour::WithStaleLeases, LeaseExtension::Checkpointed, seed);
        scene.claim_lock();
        scene.wait(10.0);
        let leader = scene.leader();
        scene.cluster.stall(scene.now, leader);
        scene.cluster.operate(scene.now, OperatorAction::PutElsewhere);
        scene.wait(0.1);
        assert_eq!(scene.keep_alive(leader), Ok(15));
        scene.cluster.end_stall(scene.now, leader);
        scene.wait(0.2);
        assert_eq!(scene.leader(), leader, "the stall is too short for an election");
        scene.cluster.kill(scene.now, leader);
        scene.wait(8.0);
        assert!(scene.cluster.has_lease(LEASE), "the lease expired 8 s after its renewal");
        scene.wait(8.0);
        assert!(!scene.cluster.has_lease(LEASE));
    }
}

#[test]
fn a_member_that_joins_after_a_restore_begins_with_the_backup() {
    with_every_cluster(|scene, _, _| {
        scene.claim_lock();
        let backup = scene.cluster.backup();
        let place = (scene.leader() + 1) % 3;
        scene.cluster.remove(scene.now, place);
        scene.cluster.restore(scene.now, &backup);
        scene.wait(4.0);
        scene.cluster.add(scene.now, place);
        scene.wait(1.0);
        let answer = scene.call(place, Call::Confirm).expect("the member has caught up");
        let Body::Confirmed { lock, .. } = answer.body else { panic!("a confirm answered with {:?}", answer.body) };
        assert_eq!(lock.as_ref(), scene.cluster.lock());
        assert_eq!(Some(answer.header.revision), scene.cluster.lock().map(|lock| lock.create_revision));
    });
}

#[test]
fn a_restored_store_is_as_it_was_and_a_new_member_catches_up() {
    with_every_cluster(|scene, _, _| {
        scene.claim_lock();
        let backup = scene.cluster.backup();
        let revision = scene.cluster.revision();
        let leader = scene.leader();
        scene.cluster.remove(scene.now, leader);
        scene.wait(5.0);
        scene.cluster.add(scene.now, leader);
        scene.wait(5.0);
        assert_eq!(scene.call(leader, Call::Confirm).expect("the read succeeds").header.revision, revision);
        scene.call(leader, Call::Revoke { lease: LEASE }).expect("the revoke succeeds");
        assert!(scene.cluster.lock().is_none());
        scene.cluster.restore(scene.now, &backup);
        scene.wait(5.0);
        assert!(scene.cluster.lock().is_some() && scene.cluster.revision() == revision);
        assert_eq!(scene.keep_alive(leader), Ok(15));
        scene.cluster.wipe(scene.now);
        scene.wait(5.0);
        assert!(scene.cluster.lock().is_none() && scene.cluster.revision() == Revision(1));
    });
}

/// Links between members are cut, members are killed, and members lag. No read may return an older revision than an
/// earlier read.
#[test]
fn a_member_that_answers_a_read_knows_every_claim_answered_before() {
    with_every_cluster(|scene, _, _| {
        scene.claim_lock();
        let mut newest = Revision(0);
        for round in 0..30_usize {
            let (one, other) = (round % 3, (round + 1 + round / 3 % 2) % 3);
            scene.cluster.cut(scene.now, one, other);
            scene.cluster.lag(scene.now, other, 300_000_000);
            if round % 5 == 0 {
                scene.cluster.kill(scene.now, one);
            }
            scene.wait(1.7);
            for member in (0..3).filter(|member| scene.cluster.is_running(*member)).collect::<Vec<_>>() {
                let call = if round % 2 == 0 { Call::Confirm } else { Call::Observe { place: None } };
                if let Ok(answer) = scene.call(member, call) {
                    assert!(answer.header.revision >= newest, "round {round}: {answer:?} after {newest}");
                    newest = answer.header.revision;
                }
            }
            scene.cluster.operate(scene.now, OperatorAction::PutElsewhere);
            scene.cluster.reconnect(scene.now, one, other);
            scene.cluster.restart(scene.now, one);
        }
        assert!(newest > Revision(5), "nothing was written: {newest}");
    });
}

#[test]
fn a_moved_leader_begins_a_new_raft_term_at_once_and_keeps_the_leases() {
    with_every_cluster(|scene, _, _| {
        scene.claim_lock();
        let (leader, raft_term) = (scene.leader(), scene.cluster.raft_term());
        assert!(scene.cluster.move_leader(scene.now));
        scene.wait(0.05);
        assert!(scene.leader() != leader && scene.cluster.raft_term() > raft_term);
        assert_eq!(scene.keep_alive(leader), Ok(15));
        assert!(scene.cluster.lock().is_some());
    });
}
