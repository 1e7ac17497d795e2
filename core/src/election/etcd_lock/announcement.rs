//! Decides when each candidate learns of a failover. The candidates at the front of the line watch the lock key and
//! learn of each change at once. All candidates behind them watch the announcement, a key that the leader writes after
//! the failover. If etcd notified a thousand candidates that the lock is free, and then who holds it, this would take
//! time just when the next leader waits for etcd's answer.
//!
//! For the candidates at the back, the only cost is this delay. Before such a candidate may claim, it must learn that
//! the candidate directly ahead of it was deleted or leads. Its watch shows this, or its read, which every
//! candidate repeats at least every TTL. By then the candidate is at the front.

use std::time::Duration;

use super::EtcdLock;
use super::observed_state::Ahead;
use crate::election::etcd::{Call, Operation, WatchTarget};
use crate::ids::Revision;
use crate::time::{ClockReading, Instant};

/// The time from the start of a term to its announcement. It is at least as long as the other candidates at the front
/// wait for the heir, and much shorter than any lease.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_millis(200);

/// The progress of announcing this candidate's own term to the back of the line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AnnouncementState {
    /// This candidate has not led yet.
    None,
    /// The announcement is due at `at`.
    Due { token: Revision, at: Instant },
    /// The line is being read again, because it may have grown since the leader last read it.
    Counting { token: Revision },
    /// The line is longer than its front, so the announcement is being written.
    Writing { token: Revision },
    /// The announcement was written, or no candidate needed it. Candidates that register later read the lock key.
    Done { token: Revision },
}

impl AnnouncementState {
    const fn token(self) -> Option<Revision> {
        match self {
            Self::None => None,
            Self::Due { token, .. } | Self::Counting { token } | Self::Writing { token } | Self::Done { token } => {
                Some(token)
            }
        }
    }
}

impl EtcdLock {
    /// Announces each term once. Runs before `advance_observation`, because it may request a read.
    pub(super) fn advance_announcement(&mut self, now: ClockReading) {
        let Some(term) = self.link.leading_term().filter(|_| !self.is_queue()) else {
            self.pending.give_up(Operation::Announce);
            return;
        };
        let token = term.token;
        if self.announcement.token() != Some(token) {
            self.announcement = AnnouncementState::Due { token, at: now.boot.after(ANNOUNCEMENT_DELAY) };
        }
        match self.announcement {
            AnnouncementState::Due { at, .. } if now.boot >= at => {
                self.announcement = AnnouncementState::Counting { token };
                // After a watch has failed, a read is already planned, with a backoff.
                if !self.reads.is_backing_off() {
                    self.reads.read_at(now.boot);
                }
            }
            AnnouncementState::Writing { .. } => {
                if let Some((lease, version)) = self.held_lease().map(|lease| (lease.id(), lease.version_of(token))) {
                    self.request(now, Call::Announce { lease, token, version });
                }
            }
            AnnouncementState::None
            | AnnouncementState::Due { .. }
            | AnnouncementState::Counting { .. }
            | AnnouncementState::Done { .. } => {}
        }
    }

    /// Decides after a read of the line whether an announcement is needed.
    pub(super) fn on_candidates_counted(&mut self) {
        if let AnnouncementState::Counting { token } = self.announcement {
            let is_long = self.line.is_longer_than(self.keys.front);
            self.announcement =
                if is_long { AnnouncementState::Writing { token } } else { AnnouncementState::Done { token } };
        }
    }

    pub(super) fn on_announced(&mut self, announced: Revision) {
        if self.announcement == (AnnouncementState::Writing { token: announced }) {
            self.announcement = AnnouncementState::Done { token: announced };
        }
    }

    /// The later steps have their own deadlines: those of the read and of the request.
    pub(super) fn announcement_deadline(&self) -> Option<Instant> {
        match self.announcement {
            AnnouncementState::Due { at, .. } => self.link.leading_term().filter(|_| !self.is_queue()).map(|_| at),
            AnnouncementState::None
            | AnnouncementState::Counting { .. }
            | AnnouncementState::Writing { .. }
            | AnnouncementState::Done { .. } => None,
        }
    }

    /// The key that shows this candidate who holds the lock. A candidate that does not know its place watches the lock
    /// key itself. So do the heir and a named successor, whatever their places were when they last read the line.
    pub(super) fn lock_watch_target(&self) -> WatchTarget {
        let is_next = *self.line.ahead() == Ahead::Nobody || self.successor.is(&self.settings.identity);
        if self.is_queue() {
            self.front_watch_target()
        } else if self.link.is_follower() && !is_next && self.is_behind_the_front() {
            WatchTarget::Announcement
        } else {
            WatchTarget::Lock
        }
    }

    fn is_behind_the_front(&self) -> bool {
        self.place().is_some() && self.line.has_front_without(self.keys.front, &self.settings.identity)
    }
}
