//! This candidate's entry in the record's list of standbys.

use std::time::Duration;

use bellwether_types::random::Random;
use bellwether_types::time::Instant;

use crate::readiness::Readiness;
use crate::record::NotedStandby;
use crate::settings::Settings;

#[derive(Clone, Debug)]
pub struct ListEntry {
    seniority: Seniority,
    /// When to enter the list, or to correct the entry.
    write_at: Option<Instant>,
    /// No standby has changed the list since the holder's last write.
    follows_holder: bool,
}

/// How long a process has taken part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Seniority {
    /// It was started after the listed standbys, so its pod is the newest.
    New,
    /// It has held the lock, and has not tried to enter the list since.
    FormerHolder,
    /// It has found its name in the list, or found the list full.
    Settled,
    /// The list has named this very process.
    Listed,
    /// The same, but its pod has not been ready since it was new. If it loses its place to a ready pod, it is new again.
    ListedUnready,
}

impl ListEntry {
    pub const NEW: Self = Self { seniority: Seniority::New, write_at: None, follows_holder: false };

    pub fn on_list_seen(&mut self, list: &[NotedStandby], me: &Settings, readiness: Readiness, holds_lock: bool) {
        let entry = list.iter().find(|standby| standby.identity == me.identity);
        if entry.is_some_and(|entry| entry.nonce == Some(me.nonce)) {
            let is_new = matches!(self.seniority, Seniority::New | Seniority::ListedUnready);
            self.seniority =
                if is_new && !readiness.counts_as_ready() { Seniority::ListedUnready } else { Seniority::Listed };
        } else if holds_lock {
            self.seniority = Seniority::FormerHolder;
        } else if entry.is_some() {
            self.settle();
        } else if self.seniority == Seniority::ListedUnready {
            let gave_way = list.iter().all(|standby| standby.readiness == Readiness::Ready);
            self.seniority = if gave_way { Seniority::New } else { Seniority::Listed };
        }
    }

    pub const fn on_record_changed(&mut self, is_list_unchanged: bool) {
        self.follows_holder = is_list_unchanged;
    }

    pub const fn follows_holder(&self) -> bool {
        self.follows_holder
    }

    pub fn settle(&mut self) {
        self.seniority = self.seniority.max(Seniority::Settled);
    }

    /// The list may show the entry of an earlier process again, which must not count as a second process with this name.
    pub fn on_server_changed(&mut self) {
        self.seniority = self.seniority.min(Seniority::Settled);
    }

    /// Chooses a random time for the write, unless the chosen one is early enough.
    pub fn write_within(&mut self, now: Instant, delay_max: Duration, random: &mut Random) {
        if self.write_at.is_none_or(|at| at > now.after(delay_max)) {
            self.write_at = Some(now.after(random.between(Duration::ZERO, delay_max)));
        }
    }

    pub const fn cancel_write(&mut self) {
        self.write_at = None;
    }

    pub const fn write_at(&self) -> Option<Instant> {
        self.write_at
    }

    pub const fn seniority(&self) -> Seniority {
        self.seniority
    }
}
