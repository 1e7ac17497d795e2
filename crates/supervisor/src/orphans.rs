//! Reaps dead orphans. Linux gives orphans to this process if it is the first one of a container, or if it adopts those
//! of its guardians. An orphan can be a process that a health probe left behind in another session, or one that a
//! person started in the container by hand. Without this module, each dead orphan would keep its process id for ever.

use std::mem::take;
use std::time::Duration;

use bellwether_types::time::Instant;
use nix::unistd::{Pid, getpid};

use super::processes::{any_ended, descendants, reap};

/// The time between two looks. Bellwether reaps its own children within milliseconds of their end. So a process that is
/// dead in two looks is an orphan.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Reaps dead orphans.
#[derive(Debug)]
pub struct OrphanReaper {
    look_at: Instant,
    /// The processes that were dead at the last look.
    dead: Vec<Pid>,
}

impl OrphanReaper {
    /// Reaps no process before the second look.
    #[must_use]
    pub const fn new(now: Instant) -> Self {
        Self { look_at: now, dead: Vec::new() }
    }

    /// Looks for dead orphans, if it is time. This costs one system call if no child is dead.
    pub fn reap_if_due(&mut self, now: Instant) {
        if now < self.look_at {
            return;
        }
        self.look_at = now.after(LOOK_INTERVAL);
        let before = take(&mut self.dead);
        if any_ended().is_none() {
            return;
        }
        // If `/proc` cannot be read now, the next look finds them.
        let family = descendants().unwrap_or_default();
        let dead = family.iter().filter(|process| process.zombie && process.parent == getpid());
        let (old, new): (Vec<Pid>, _) = dead.map(|process| process.pid).partition(|pid| before.contains(pid));
        old.into_iter().for_each(reap);
        self.dead = new;
    }
}
