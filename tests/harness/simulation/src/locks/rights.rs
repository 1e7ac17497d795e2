//! Who may act on each slot, by the true time that no process knows.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_locks::FailoverOperation::Rewrite;
use bellwether_locks::{Answer, Operation, Slot};
use bellwether_types::ids::Term;
use bellwether_types::owner::Owner;

use super::{Outcome, Promise, Verdict};

/// The last owner of a slot.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Right {
    /// Who has had the answer.
    pub owner: Owner,
    /// The term that the answer names.
    pub term: Term,
    /// The end of its longest answer.
    pub until: Duration,
}

/// The last right of each slot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Rights(BTreeMap<Slot, Right>);

impl Rights {
    /// An owner has an answer that is valid from `now`.
    ///
    /// # Errors
    /// Another owner still has one, or the term is too low.
    pub fn grant(&mut self, now: Duration, slot: Slot, mut new: Right) -> Verdict {
        if let Some(last) = self.0.get(&slot) {
            let what = || format!("{slot:?} goes to {new:?} after {last:?}");
            if last.owner == new.owner {
                Promise::TermsGrow.unless(last.term <= new.term, what)?;
                new.until = new.until.max(last.until);
            } else {
                Promise::OneHolder.unless(last.until <= now, what)?;
                Promise::TermsGrow.unless(last.term < new.term, what)?;
            }
        }
        self.0.insert(slot, new);
        Ok(())
    }

    /// The store has carried out a call, whether or not its process learns of that.
    ///
    /// # Errors
    /// It has written a lower term than the slot has had.
    pub fn judge_write(&self, operation: &Operation, outcome: &Outcome) -> Verdict {
        let (slot, epoch, token) = match (operation, outcome) {
            (Operation::Claim(slot, by), Ok(Answer::Claimed(_, token))) => (slot, by.epoch, *token),
            (Operation::Failover(Rewrite(slot, _, claim)), Ok(Answer::Written(_))) => {
                (slot, claim.by.epoch, claim.token)
            }
            _ => return Ok(()),
        };
        let (term, last) = (Term { epoch, token }, self.last(slot));
        let what = || format!("{slot:?} is written with {term:?} after {last:?}");
        Promise::NoOldTermWritten.unless(last.is_none_or(|last| last.term <= term), what)
    }

    /// The owner acts no more.
    pub fn give_up(&mut self, owner: &Owner) {
        for right in self.0.values_mut().filter(|right| right.owner == *owner) {
            right.until = Duration::ZERO;
        }
    }

    /// The next owner need not wait for this term: its work has stopped, or an operator has deleted its claim.
    pub fn end(&mut self, slot: &Slot, term: Term) {
        if let Some(right) = self.0.get_mut(slot).filter(|right| right.term == term) {
            right.until = Duration::ZERO;
        }
    }

    /// The last right of this slot, valid or not.
    pub fn last(&self, slot: &Slot) -> Option<&Right> {
        self.0.get(slot)
    }

    pub(super) fn valid(&self, now: Duration) -> impl Iterator<Item = &Right> {
        self.0.values().filter(move |right| now < right.until)
    }
}
