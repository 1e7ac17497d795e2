//! A leader with a deputy removes dead standbys from the list. Otherwise they would delay the claim after its deputy's
//! release.
//!
//! Listed standbys connect to the leader's heartbeat port. A standby without a connection may still be alive: it may lack
//! the flag, or the port may be blocked. So the leader first asks through the record. A renewal removes the nonce from
//! that standby's entry, and a live standby writes it again, as it corrects any outdated entry.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use bellwether_types::ids::{Identity, Nonce};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};

use super::RecordLock;
use crate::record::{NotedStandby, NotedTerm, RecordNote};

/// A standby connects within about two seconds of a term's start or its own. Asking sooner would cost it a write.
const CONNECTED_WITHIN: Duration = Duration::from_secs(5);
/// How many checked standbys are remembered. The list has three places, so this covers several changes of all of them.
const CHECKED_MAX: usize = 12;

/// The listed standbys that have no connection to this leader.
#[derive(Clone, Debug, Default)]
pub(super) struct DeadStandbys {
    suspects: BTreeMap<Identity, Suspect>,
    /// These are not asked again in this term, so that a standby without a connection costs only one write. A removed
    /// standby is among them: if it enters again, it is alive.
    checked: VecDeque<Identity>,
}

#[derive(Clone, Copy, Debug)]
struct Suspect {
    /// The last nonce that its entry had.
    nonce: Option<Nonce>,
    step: Step,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The first renewal from this instant on removes the nonce.
    Silent { ask_from: Instant },
    /// The entry has no nonce. The first renewal from this instant on removes the entry.
    Asked { dead_from: Instant },
}

impl DeadStandbys {
    /// The nonce of a listed standby, even if this leader has removed it.
    pub(super) fn nonce_of(&self, entry: &NotedStandby) -> Option<Nonce> {
        entry.nonce.or_else(|| self.suspects.get(&entry.identity)?.nonce)
    }

    /// Asks the silent standbys in this note of a renewal, and removes the dead ones.
    pub(super) fn apply_to(&self, now: Instant, note: &mut RecordNote) {
        note.standbys.retain_mut(|entry| match self.suspects.get(&entry.identity).map(|suspect| suspect.step) {
            Some(Step::Silent { ask_from }) if now >= ask_from => {
                entry.nonce = None;
                !Sabotage::SilentStandbyIsDead.is_on()
            }
            Some(Step::Asked { dead_from }) => now < dead_from,
            Some(Step::Silent { .. }) | None => true,
        });
    }

    /// `silent` are the entries of the standbys without a connection. Their time to respond begins again while the store
    /// fails.
    fn update(&mut self, now: Instant, silent: &[&NotedStandby], response_time: Duration, store_fails: bool) {
        let is_over = |identity: &Identity, suspect: &mut Suspect| {
            let entry = silent.iter().find(|entry| entry.identity == *identity);
            entry.is_none_or(|entry| entry.nonce.is_some() && matches!(suspect.step, Step::Asked { .. }))
        };
        for (identity, suspect) in self.suspects.extract_if(.., is_over) {
            if let Step::Asked { .. } = suspect.step {
                self.checked.truncate(CHECKED_MAX - 1);
                self.checked.push_front(identity);
            }
        }
        for entry in silent.iter().filter(|entry| !self.checked.contains(&entry.identity)) {
            let new = Suspect { nonce: None, step: Step::Silent { ask_from: now.after(CONNECTED_WITHIN) } };
            let suspect = self.suspects.entry(entry.identity.clone()).or_insert(new);
            suspect.nonce = entry.nonce.or(suspect.nonce);
            let begins_to_wait = match suspect.step {
                Step::Silent { ask_from } => now >= ask_from && entry.nonce.is_none(),
                Step::Asked { .. } => store_fails,
            };
            if begins_to_wait {
                suspect.step = Step::Asked { dead_from: now.after(response_time) };
            }
        }
    }
}

/// For a claim: removes the standbys that have not responded to the last leader. A later leader of 0.6.0 would hand
/// over to an entry without a nonce, and would not wait for an acceptance.
pub(super) fn remove_unresponsive(standbys: &mut Vec<NotedStandby>, last_term: Option<&NotedTerm>) {
    if last_term.is_some_and(|term| term.peer.is_some()) {
        standbys.retain(|entry| entry.nonce.is_some());
    }
}

impl RecordLock {
    /// `calls`: whether a standby has a connection to this candidate.
    pub(crate) fn note_live_standbys(&mut self, now: ClockReading, calls: impl Fn(&Identity) -> bool) {
        let mut dead = std::mem::take(&mut self.dead_standbys);
        if self.has_term() {
            let silent: Vec<_> = self.observed.standbys().iter().filter(|entry| !calls(&entry.identity)).collect();
            // A standby with a silent watch reads when a renewal is overdue, and then writes.
            let response_time = self.settings.timings.keepalive_interval() + self.attempt_timeout() * 2;
            dead.update(now.boot, &silent, response_time, self.contact.is_failing());
            dead.checked.retain(|standby| !calls(standby));
            self.dead_standbys = dead;
        }
    }
}
