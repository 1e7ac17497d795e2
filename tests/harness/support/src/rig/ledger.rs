//! Who may act under which lock or on which shard, by the answers that the clients have.
//!
//! An owner may act from the moment at which it enters an answer, until the answer ends or the owner gives it up. All
//! clients read the clock while they have the ledger, so the entries are in the order of time.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;

use crate::{HttpResponse, Moment};

/// The first words of that violation.
pub const TWO_HOLDERS: &str = "two holders";

/// A name and an index.
type Slot = (String, u64);

#[derive(Clone, Debug)]
pub struct Hold {
    pub slot: Slot,
    /// With the epoch first.
    pub term: (u64, u64),
    owner: String,
    pub until: Moment,
}

impl Hold {
    /// What a 200 allows. `None`: a field is missing.
    pub fn of(name: &str, owner: &str, answer: &HttpResponse) -> Option<Self> {
        let body = answer.json();
        Self::of_entry(name, owner, answer.sent, &body, &body)
    }

    /// `entry` is the part of the body with the index and the term. That of a stopping shard has its own validity.
    pub(super) fn of_entry(name: &str, owner: &str, sent: Moment, body: &Value, entry: &Value) -> Option<Self> {
        let field = |name: &str| body[name].as_u64();
        let valid_for = entry["valid_for_ms"].as_u64().or_else(|| field("valid_for_ms"))?;
        Some(Self {
            slot: (name.to_owned(), entry["index"].as_u64()?),
            term: (field("epoch")?, entry["term"].as_u64()?),
            owner: owner.to_owned(),
            until: sent.after(Duration::from_millis(field("waited_ms")? + valid_for)),
        })
    }
}

/// The one ledger of all owners. A clone is the same ledger.
#[derive(Clone, Default)]
pub struct SharedLedger(Arc<Mutex<Ledger>>);

impl SharedLedger {
    pub fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Default)]
pub struct Ledger {
    /// The last holder of each slot.
    holds: BTreeMap<Slot, Hold>,
    /// When the last take that succeeded was sent to each sidecar.
    pub(super) last_takes: BTreeMap<String, Moment>,
    /// Since when each dead or frozen owner does nothing. Its right lasts longer, but no work is done.
    pub(super) idle: BTreeMap<String, Moment>,
    /// How many terms the owners have learned of in time.
    pub terms: u64,
    /// How often a slot has changed its owner.
    pub moves: u64,
    /// How often a slot had two holders.
    pub overlaps: u64,
    /// The longest time for which nobody could act on a slot. It counts when the slot has a holder again.
    pub longest_gap: Duration,
    pub counts: BTreeMap<String, u64>,
    pub violations: Vec<String>,
}

impl Ledger {
    pub fn enter(&mut self, mut hold: Hold) {
        let now = Moment::now();
        if hold.until <= now {
            return self.count("answers that arrived expired".to_owned());
        }
        let last = self.holds.remove(&hold.slot);
        self.terms += u64::from(last.as_ref().is_none_or(|last| last.term != hold.term));
        if let Some(last) = &last {
            self.moves += u64::from(last.owner != hold.owner);
            let idle = self.idle.get(&last.owner).filter(|_| last.owner != hold.owner);
            self.longest_gap = self.longest_gap.max(now.since(idle.map_or(last.until, |it| last.until.min(*it))));
        }
        match last {
            Some(last) if last.owner == hold.owner && last.term <= hold.term => hold.until = hold.until.max(last.until),
            Some(last) if last.owner != hold.owner && last.until > now => {
                self.overlaps += 1;
                let overlap = last.until.min(hold.until).since(now);
                self.violations.push(format!("{TWO_HOLDERS} for {overlap:.3?} from {now:?}: {last:?} and {hold:?}"));
            }
            Some(last) if last.term >= hold.term => {
                self.violations.push(format!("a term has not grown at {now:?}: {last:?}, then {hold:?}"));
            }
            Some(_) | None => {}
        }
        self.holds.insert(hold.slot.clone(), hold);
    }

    /// The owner calls this before it sends its release, or says `stopped`.
    pub fn give_up(&mut self, hold: &Hold) {
        let is_same = |last: &&mut Hold| last.owner == hold.owner && last.term == hold.term;
        if let Some(last) = self.holds.get_mut(&hold.slot).filter(is_same) {
            last.until = last.until.min(Moment::now());
        }
    }

    /// Counts the answer to a request. A status that is not expected is a violation.
    pub(super) fn record(&mut self, what: &str, request: &str, answer: Option<&HttpResponse>, expected: &[u16]) {
        let status = answer.map_or_else(|| "no answer".to_owned(), |it| it.status.to_string());
        self.count(format!("{what} with {status}"));
        if let Some(answer) = answer.filter(|it| !expected.contains(&it.status)) {
            self.violations.push(format!("{request}: {status} {}", answer.text()));
        }
    }

    pub fn count(&mut self, what: String) {
        *self.counts.entry(what).or_default() += 1;
    }
}
