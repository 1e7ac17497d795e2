//! What a test can see of the candidate.

use std::time::Duration;

use bellwether_election::etcd::{LockKey, WatchTarget};
use bellwether_election::{Lead, Notice, PublicState, Reason, View};
use bellwether_types::ids::{Identity, LeaseId, Revision, StreamId};
use bellwether_types::time::Instant;

use super::{CandidateTest, ME};

impl CandidateTest {
    pub fn view(&self) -> &View {
        self.candidate.view()
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.candidate.poll_timeout()
    }

    pub fn state(&self) -> PublicState {
        self.view().state
    }

    pub fn leads(&self) -> bool {
        self.view().leads(self.now())
    }

    pub fn lead(&self) -> Lead {
        self.view().lead.expect("it leads")
    }

    pub fn named_leader(&self) -> Option<&str> {
        self.view().leader.as_ref().map(|leader| leader.identity.as_str())
    }

    /// What it watches besides its own key.
    pub fn watched(&self) -> Vec<WatchTarget> {
        let own = WatchTarget::Candidate(Identity::new(ME));
        self.watches.iter().map(|watch| watch.target.clone()).filter(|target| *target != own).collect()
    }

    pub fn token(&self) -> Revision {
        self.lead().term.token
    }

    /// How long it may continue to lead without an answer from etcd.
    pub fn remaining(&self) -> Duration {
        self.view().lead.map_or(Duration::ZERO, |lead| lead.until.remaining(self.now()))
    }

    pub fn my_lock(&self) -> Option<&LockKey> {
        self.etcd.lock().filter(|lock| lock.holder.as_str() == ME)
    }

    pub fn my_lease(&self) -> LeaseId {
        self.etcd.candidate(&Identity::new(ME)).and_then(|key| key.lease).expect("it is registered with a lease")
    }

    pub fn is_closed(&self, stream: StreamId) -> bool {
        self.closed.contains(&stream)
    }

    pub fn has_exited(&self) -> bool {
        self.exited
    }

    pub fn told(&self, wanted: impl Fn(&Notice) -> bool) -> usize {
        self.notices.iter().filter(|notice| wanted(notice)).count()
    }

    /// The reported transitions, as `(to, reason)`.
    pub fn transitions(&self) -> Vec<(PublicState, Reason)> {
        let transition = |notice: &Notice| {
            if let Notice::Transition { to, reason, .. } = notice { Some((*to, *reason)) } else { None }
        };
        self.notices.iter().filter_map(transition).collect()
    }
}
