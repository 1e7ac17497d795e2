//! Who may act under which lock, by the answers that the clients have.
//!
//! An owner may act from the moment at which it enters an answer, until the answer ends or the owner gives it up. All
//! clients read the clock while they have the ledger, so the entries are in the order of time.

use std::collections::BTreeMap;
use std::time::Duration;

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
    until: Moment,
}

impl Hold {
    /// What a 200 allows. `None`: a field is missing.
    pub fn of(name: &str, owner: &str, answer: &HttpResponse) -> Option<Self> {
        let body = answer.json();
        let field = |name: &str| body[name].as_u64();
        Some(Self {
            slot: (name.to_owned(), field("index")?),
            term: (field("epoch")?, field("term")?),
            owner: owner.to_owned(),
            until: answer.sent.after(Duration::from_millis(field("waited_ms")? + field("valid_for_ms")?)),
        })
    }
}

#[derive(Default)]
pub struct Ledger {
    /// The last holder of each slot.
    holds: BTreeMap<Slot, Hold>,
    /// When the last take that succeeded was sent to each sidecar.
    pub last_takes: BTreeMap<String, Moment>,
    pub counts: BTreeMap<String, u64>,
    pub violations: Vec<String>,
}

impl Ledger {
    pub fn enter(&mut self, mut hold: Hold) {
        let now = Moment::now();
        if hold.until <= now {
            return self.count("answers that arrived expired".to_owned());
        }
        match self.holds.remove(&hold.slot) {
            Some(last) if last.owner == hold.owner && last.term == hold.term => hold.until = hold.until.max(last.until),
            Some(last) if last.until > now => {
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

    /// The owner calls this before it sends its release.
    pub fn give_up(&mut self, hold: &Hold) {
        if let Some(last) = self.holds.get_mut(&hold.slot).filter(|last| last.owner == hold.owner) {
            last.until = last.until.min(Moment::now());
        }
    }

    pub fn count(&mut self, what: String) {
        *self.counts.entry(what).or_default() += 1;
    }
}
