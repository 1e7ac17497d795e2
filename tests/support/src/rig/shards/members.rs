//! The owners of a run: who they are between two trials, and the wait for their balance.

use std::mem;
use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{Conduct, Group, Owner, counts_since};
use crate::Moment;
use crate::rig::{Load, Rig, Scenario};

const GROUP: Group = Group {
    name: "tenants",
    // With three sidecars and with five, a new member takes shards from every other.
    of: 120,
    // So an earlier answer often ends after a later one.
    validities: &["5s", "2s"],
    // The time until balance can be too long by this much, because it counts only new lists.
    wait: Duration::from_millis(500),
};
/// So shards also move within a sidecar.
const OWNERS_PER_SIDECAR: usize = 2;
/// One owner in so many never says `stopped`, so that the faults of sidecars and stores also meet such owners.
const STUBBORN_ONE_IN: usize = 4;

/// All owners that the run has had, oldest first, each with the place of its sidecar.
#[derive(Default)]
pub struct Members(pub(super) Vec<(usize, Owner)>);

impl Members {
    /// The numbers of those that are alive, on sidecars with such a place.
    pub(super) fn alive(&self, is_wanted: impl Fn(usize) -> bool) -> Vec<usize> {
        (0..self.0.len()).filter(|number| is_wanted(self.0[*number].0) && self.0[*number].1.is_alive()).collect()
    }

    pub(super) fn restore(&self, number: usize) {
        let is_stubborn = (number + 1).is_multiple_of(STUBBORN_ONE_IN);
        self.0[number].1.behave(if is_stubborn { Conduct::NEVER_SAYS_STOPPED } else { Conduct::PROMPT });
    }
}

impl<S: Scenario> Rig<S> {
    /// Starts an owner on the host of this sidecar.
    pub(super) fn add_owner(&mut self, place: usize) -> Result<()> {
        let (candidate, number, ledger) = (&self.candidates[place], self.members.0.len(), &self.ledger);
        let (http, id) = (candidate.sidecar.http(), format!("{}-{number}", candidate.options.identity));
        self.members.0.push((place, candidate.options.within(|| Owner::start(http, &id, GROUP, ledger))??));
        self.members.restore(number);
        Ok(())
    }

    pub(super) fn remove_owner(&self, number: usize) -> Result<()> {
        let (place, owner) = &self.members.0[number];
        self.candidates[*place].options.within(|| owner.leave())
    }

    /// Gives each sidecar its usual owners, and waits for balance. The oldest leave, because short lives delay new owners.
    pub(in crate::rig) fn settle_shards(&mut self) -> Result<()> {
        if self.plan.load != Some(Load::Shards) {
            return Ok(());
        }
        for place in 0..self.candidates.len() {
            let alive = self.members.alive(|it| it == place);
            for number in &alive {
                self.members.restore(*number);
            }
            alive.iter().rev().skip(OWNERS_PER_SIDECAR).try_for_each(|number| self.remove_owner(*number))?;
            (alive.len()..OWNERS_PER_SIDECAR).try_for_each(|_| self.add_owner(place))?;
        }
        self.wait_for_balance("a calm election").map(drop)
    }

    /// Waits until the new lists of all living owners are balanced. Returns how long that took, if the run has owners.
    pub(in crate::rig) fn wait_for_balance(&mut self, from: &str) -> Result<Option<Duration>> {
        let (since, alive) = (Moment::now(), self.members.alive(|_| true));
        if alive.is_empty() {
            return Ok(None);
        }
        let (mut counts, mut until_owned) = (Vec::new(), None);
        let waited = self.wait_for("the shards are balanced", |rig| {
            counts = counts_since(alive.iter().map(|number| &rig.members.0[*number].1), since);
            let took = Moment::now().since(since);
            until_owned = until_owned.or((counts.iter().sum::<usize>() == GROUP.of).then_some(took));
            Ok(GROUP.is_balanced(&counts).then_some(took))
        });
        let ids = alive.iter().map(|number| self.members.0[*number].1.id());
        let took = waited.with_context(|| format!("the owners have {:?}", ids.zip(counts).collect::<Vec<_>>()))?;
        self.measure(&format!("shards: from {from} until each has an owner"), until_owned.unwrap_or(took));
        self.measure(&format!("shards: from {from} until balance"), took);
        Ok(Some(took))
    }

    /// Moves the ledger's figures to the report.
    pub(in crate::rig) fn finish_shards(&mut self) {
        if self.members.0.is_empty() {
            return;
        }
        let shared = self.ledger.clone();
        let mut ledger = shared.lock();
        let totals = [("terms", ledger.terms), ("moves", ledger.moves), ("overlaps", ledger.overlaps)];
        let totals = totals.map(|(what, count)| (what.to_owned(), count));
        for (what, count) in mem::take(&mut ledger.counts).into_iter().chain(totals) {
            self.count(&format!("shards: {what}"), count);
        }
        self.measure("shards: without an owner, also during a fault", ledger.longest_gap);
    }
}
