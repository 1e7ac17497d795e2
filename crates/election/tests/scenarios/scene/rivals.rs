//! Other candidates of the same election.

use std::time::Duration;

use bellwether_election::etcd::{Call, CandidateRecord};
use bellwether_types::ids::{EndpointId, Epoch, Identity, LeaseId, PodRevision};

use super::{CandidateTest, RIVAL_LEASE};

impl CandidateTest {
    pub fn rival_registers(&mut self, name: &str, lease: LeaseId) {
        self.rival_registers_with_revision(None, name, lease);
    }

    /// Registers a rival whose pod has this revision.
    pub fn rival_registers_with_revision(&mut self, pod_revision: Option<&str>, name: &str, lease: LeaseId) {
        self.rival_registers_with(name, lease, |record| record.pod_revision = pod_revision.map(PodRevision::new));
    }

    pub fn rival_registers_with(&mut self, name: &str, lease: LeaseId, edit: impl FnOnce(&mut CandidateRecord)) {
        // The lease does not expire: a rival lives until its test ends it.
        self.etcd.grant(self.boot, lease, Duration::from_hours(10_000));
        let mut record = CandidateRecord::new(Epoch(0), self.now().wall);
        edit(&mut record);
        self.rival_calls(name, &Call::Register { lease, record });
    }

    pub fn rival_announces(&mut self, name: &str, lease: LeaseId) {
        let token = self.etcd.lock().expect("the rival leads").create_revision;
        self.rival_calls(name, &Call::Announce { lease, token, version: token });
    }

    pub fn rival_claims(&mut self, name: &str, lease: LeaseId) {
        self.etcd.grant(self.boot, lease, Duration::from_hours(10_000));
        let record = CandidateRecord::new(Epoch(0), self.now().wall);
        self.rival_calls(name, &Call::Claim { lease, record, guard: None });
    }

    pub fn rival_calls(&mut self, name: &str, call: &Call) {
        self.etcd.call(self.boot, &Identity::new(name), EndpointId(0), call).expect("the rival's lease exists");
    }

    /// The rival dies, and so do all other candidates before this one.
    pub fn all_predecessors_die(&mut self, others: usize) {
        self.etcd.revoke(RIVAL_LEASE);
        for place in 1..others {
            self.etcd.revoke(candidate_lease(place));
        }
    }

    /// The rival dies and its lease expires. The watches report it.
    pub fn rival_dies(&mut self) {
        self.etcd.revoke(RIVAL_LEASE);
        self.catch_up();
    }
}

/// The name of the candidate at this place in the line, from 1 on. The rival is at place 0.
pub fn candidate_name(place: usize) -> String {
    format!("web-in-line-{place}")
}

pub fn candidate_lease(place: usize) -> LeaseId {
    LeaseId(5000 + i64::try_from(place).expect("a short line"))
}
