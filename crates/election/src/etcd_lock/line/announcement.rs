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

use bellwether_types::ids::Revision;
use bellwether_types::time::Instant;

use crate::etcd::Call;
use crate::etcd_lock::facts::Facts;

/// The time from the start of a term to its announcement. It is at least as long as the other candidates at the front
/// wait for the heir, and much shorter than any lease.
const ANNOUNCEMENT_DELAY: Duration = Duration::from_millis(200);

/// How far the announcement of this candidate's own term has got, with the token of that term.
#[derive(Clone, Copy, Debug, Default)]
pub struct Announcement(Option<(Revision, AnnouncementStep)>);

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

#[expect(clippy::large_enum_variant, reason = "each value is carried out at once, and none is kept")]
pub enum AnnouncementAction {
    /// There is no term to announce.
    GiveUp,
    ReadLine,
    Write(Call),
}

impl Announcement {
    /// Announces each term once.
    pub fn advance(&mut self, now: Instant, facts: &Facts) -> Option<AnnouncementAction> {
        let Some(token) = term_to_announce(facts) else { return Some(AnnouncementAction::GiveUp) };
        self.0.take_if(|(earlier, _)| *earlier != token);
        let (_, step) = self.0.get_or_insert((token, AnnouncementStep::DueAt(now.after(ANNOUNCEMENT_DELAY))));
        match *step {
            AnnouncementStep::DueAt(at) if now >= at => {
                *step = AnnouncementStep::Counting;
                Some(AnnouncementAction::ReadLine)
            }
            AnnouncementStep::Writing => {
                let lease = facts.lease.held()?;
                let version = lease.lock_key_version(token);
                Some(AnnouncementAction::Write(Call::Announce { lease: lease.id(), token, version }))
            }
            AnnouncementStep::DueAt(_) | AnnouncementStep::Counting | AnnouncementStep::Done => None,
        }
    }

    /// Decides after a read of the line whether an announcement is needed.
    pub const fn on_line_read(&mut self, facts: &Facts) {
        if let Some((_, step @ AnnouncementStep::Counting)) = &mut self.0 {
            let is_long = facts.line.is_longer_than(facts.etcd.front);
            *step = if is_long { AnnouncementStep::Writing } else { AnnouncementStep::Done };
        }
    }

    pub fn on_written(&mut self, token: Revision) {
        if self.0 == Some((token, AnnouncementStep::Writing)) {
            self.0 = Some((token, AnnouncementStep::Done));
        }
    }

    /// The announcement is deleted with its lease, so a leader that has moved to a new lease writes it again.
    pub const fn on_moved(&mut self) {
        self.0 = None;
    }

    /// Only the first step needs a timer, because the later steps wait for requests, which have their own timeouts.
    pub fn deadline(&self, facts: &Facts) -> Option<Instant> {
        let (_, AnnouncementStep::DueAt(at)) = self.0? else { return None };
        term_to_announce(facts).map(|_| at)
    }
}

fn term_to_announce(facts: &Facts) -> Option<Revision> {
    facts.link.leading_term().filter(|_| facts.layout().has_announcement()).map(|term| term.token)
}
