//! Whether the leader's process may have ended although the lock still names it. Another pod can get its address, so the
//! leader port must not connect there.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::Peer;
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_types::ids::Revision;
use bellwether_types::time::Instant;

use super::probe::{PortState, probe};

/// The term whose leader has not answered since a heartbeat connection to it broke. A port that was always blocked shows
/// nothing about the leader, so only a connection that has worked counts.
#[derive(Clone, Debug)]
pub struct SilentLeader {
    /// The term's token, and when the silence no longer counts.
    term: Arc<Mutex<Option<(Revision, Instant)>>>,
    /// A lock that is still held after this time has been renewed, so only the heartbeat has failed.
    lease_ttl: Duration,
}

impl SilentLeader {
    /// No leader is silent at first.
    #[must_use]
    pub fn new(lease_ttl: Duration) -> Self {
        Self { term: Arc::default(), lease_ttl }
    }

    /// Whether the leader of the term with this token is silent.
    #[must_use]
    pub fn has_token(&self, token: Revision) -> bool {
        self.term.lock().is_some_and(|(silent, until)| silent == token && clock::now().boot < until)
    }

    pub(super) fn on_answer(&self, token: Revision) {
        self.term.lock().take_if(|(silent, _)| *silent == token);
    }

    pub(super) fn on_break(&self, token: Revision) {
        *self.term.lock() = Some((token, clock::now().boot.after(self.lease_ttl)));
    }

    /// A leader also hangs up on a deputy that it dismisses, and the standby waits up to seconds before it calls again.
    /// Connections must not wait that long.
    pub(super) async fn ask(&self, token: Revision, peer: &Peer) {
        if let PortState::Responds | PortState::Idle = probe(peer).await {
            self.on_answer(token);
        }
    }
}
