//! The log lines that say who leads.

use bellwether_process::input::printable;
use bellwether_types::ids::{Identity, Term};
use tracing::{debug, info};

use super::transition::term_and_epoch;
use crate::telemetry::outlet::STDOUT;

pub(super) struct LeaderLog {
    /// Whether each new leader is also named on stdout.
    prints_leaders: bool,
    /// Whether the last leader was this candidate. Then the line about its transition reports the end of its term.
    led: bool,
}

impl LeaderLog {
    pub(super) const fn new(prints_leaders: bool) -> Self {
        Self { prints_leaders, led: false }
    }

    pub(super) fn changed(&mut self, leader: Option<&Identity>, term: Option<Term>, me: &Identity) {
        let led = std::mem::replace(&mut self.led, leader == Some(me));
        match leader {
            None if led => debug!("no leader is known"),
            None => info!("no leader is known"),
            Some(leader) => {
                let (name, (term, epoch)) = (printable(leader.as_str()), term_and_epoch(term));
                info!(leader = %name, term, epoch, "{name} is the leader");
                if self.prints_leaders {
                    STDOUT.send(format!("{name} is the leader\n").as_bytes());
                }
            }
        }
    }
}
