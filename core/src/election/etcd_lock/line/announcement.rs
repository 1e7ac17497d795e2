//! Tells the back of a long line who leads.
//!
//! The *front* of the line, its first `FRONT_SIZE` candidates, watches the lock key. If etcd notified a thousand
//! candidates that the lock is free, and then who holds it, this would take time just when the next leader waits for
//! etcd's response. So the back watches the *announcement*, a key that the new leader writes shortly after the
//! failover.
//!
//! This delay costs no claim. Before a candidate at the back may claim, its watch or its read in each TTL must show
//! that the candidate directly ahead of it was deleted or leads. By then it is at the front.

use std::time::Duration;

use crate::election::etcd::{Call, Operation};
use crate::election::etcd_lock::EtcdLock;
use crate::ids::{Revision, Term};
use crate::time::{ClockReading, Instant};

/// The time from the start of a term to its announcement. It is at least as long as the other candidates at the front
/// wait for the heir, and much shorter than any lease.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_millis(200);

/// The announcement of this candidate's own term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Announcement {
    token: Revision,
    step: AnnouncementStep,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AnnouncementStep {
    DueAt(Instant),
    /// The line is being read again, because it may have grown since the leader last read it.
    Counting,
    /// The line is longer than its front, so the announcement is being written.
    Writing,
    /// The announcement was written, or no candidate needed it. Candidates that register later read the lock key.
    Done,
}

impl EtcdLock {
    /// Announces each term once.
    pub fn advance_announcement(&mut self, now: ClockReading) {
        let Some(Term { token, .. }) = self.link.leading_term().filter(|_| !self.is_queue()) else {
            return self.pending.give_up(Operation::Announce);
        };
        self.announcement.take_if(|earlier| earlier.token != token);
        let due = AnnouncementStep::DueAt(now.boot.after(ANNOUNCEMENT_DELAY));
        let step = &mut self.announcement.get_or_insert(Announcement { token, step: due }).step;
        match *step {
            AnnouncementStep::DueAt(at) if now.boot >= at => {
                *step = AnnouncementStep::Counting;
                // After a watch has failed, a read is already planned, with a backoff.
                if !self.reads.is_backing_off() {
                    self.reads.read_at(now.boot);
                }
            }
            AnnouncementStep::Writing => {
                let Some(lease) = self.held_lease() else { return };
                self.request(now, Call::Announce { lease: lease.id(), token, version: lease.lock_key_version(token) });
            }
            AnnouncementStep::DueAt(_) | AnnouncementStep::Counting | AnnouncementStep::Done => {}
        }
    }

    /// Decides after a read of the line whether an announcement is needed.
    pub fn on_candidates_counted(&mut self) {
        if let Some(Announcement { step: step @ AnnouncementStep::Counting, .. }) = &mut self.announcement {
            let is_long = self.line.is_longer_than(self.etcd.front);
            *step = if is_long { AnnouncementStep::Writing } else { AnnouncementStep::Done };
        }
    }

    pub fn on_announced(&mut self, token: Revision) {
        if self.announcement == Some(Announcement { token, step: AnnouncementStep::Writing }) {
            self.announcement = Some(Announcement { token, step: AnnouncementStep::Done });
        }
    }

    /// The announcement is deleted with its lease, so a leader that has moved to a new lease writes it again.
    pub fn announce_again(&mut self) {
        self.announcement = None;
        self.pending.give_up(Operation::Announce);
    }

    /// Only the first step needs a timer, because the later steps wait for requests, which have their own timeouts.
    pub fn announcement_deadline(&self) -> Option<Instant> {
        let AnnouncementStep::DueAt(at) = self.announcement?.step else { return None };
        self.link.leading_term().filter(|_| !self.is_queue()).map(|_| at)
    }
}
