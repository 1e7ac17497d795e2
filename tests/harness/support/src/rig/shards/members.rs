//! The owners of a run: who they are between two trials, and the wait for their balance.

use std::time::Duration;

use anyhow::{Context as _, Result};

use super::{Conduct, Group, Owner, counts_since};
use crate::Moment;
use crate::rig::{Rig, Scenario};

/// One owner in so many never says `stopped`, so that the faults of sidecars and stores also meet such owners.
const STUBBORN_ONE_IN: usize = 4;
/// One owner in so many has no `stop_within`, like the released packages.
const PLAIN_ONE_IN: usize = 3;
/// Twice the longest validity, which a shorter lease lowers. An owner that never says `stopped` delays the balance by so much.
const STOP_WITHIN_MAX: Duration = Duration::from_secs(10);

/// All owners that the run has had, oldest first, each with the place of its sidecar.
#[derive(Default)]
pub struct Members(pub(super) Vec<(usize, Owner)>);

impl Members {
    /// The numbers of those that are alive, on sidecars with such a place.
    pub(super) fn alive(&self, is_wanted: impl Fn(usize) -> bool) -> Vec<usize> {
        (0..self.0.len()).filter(|number| is_wanted(self.0[*number].0) && self.0[*number].1.is_alive()).collect()
    }

    /// How many shards each of these may work on, by a list that it has received after this moment.
    pub(super) fn counts(&self, numbers: &[usize], since: Moment) -> Vec<usize> {
        counts_since(numbers.iter().map(|number| &self.0[*number].1), since)
    }

    pub(super) fn restore(&self, number: usize) {
        let is_stubborn = (number + 1).is_multiple_of(STUBBORN_ONE_IN);
        self.0[number].1.behave(if is_stubborn { Conduct::NEVER_SAYS_STOPPED } else { Conduct::PROMPT });
    }
}

impl<S: Scenario> Rig<S> {
    pub(super) fn group(&self) -> Group {
        Group {
            name: "tenants",
            of: self.plan.amounts().shards,
            // So an earlier answer often ends after a later one.
            validities: &["5s", "2s"],
            // The time until balance can be too long by this much, because it counts only new lists.
            wait: Duration::from_millis(500),
            stop_within: None,
        }
    }

    /// Starts an owner on the host of this sidecar.
    pub(super) fn add_owner(&mut self, place: usize) -> Result<()> {
        let (candidate, number, ledger) = (&self.candidates[place], self.members.0.len(), &self.ledger);
        let stop_within = STOP_WITHIN_MAX.min(2 * self.plan.lease()?);
        let group =
            Group { stop_within: (!number.is_multiple_of(PLAIN_ONE_IN)).then_some(stop_within), ..self.group() };
        let (http, id) = (candidate.sidecar.http(), format!("{}-{number}", candidate.name));
        self.members.0.push((place, candidate.sidecar.options().within(|| Owner::start(http, &id, group, ledger))??));
        self.members.restore(number);
        Ok(())
    }

    pub(super) fn remove_owner(&self, number: usize) -> Result<()> {
        let (place, owner) = &self.members.0[number];
        self.candidates[*place].sidecar.options().within(|| owner.leave())
    }

    /// Gives each sidecar its usual owners, and waits for balance. The oldest leave, because short lives delay new owners.
    pub(in crate::rig) fn settle_shards(&mut self) -> Result<()> {
        let usual = self.plan.amounts().owners_per_sidecar;
        for place in 0..self.candidates.len() {
            let alive = self.members.alive(|it| it == place);
            for number in &alive {
                self.members.restore(*number);
            }
            alive.iter().rev().skip(usual).try_for_each(|number| self.remove_owner(*number))?;
            (alive.len()..usual).try_for_each(|_| self.add_owner(place))?;
        }
        self.wait_for_balance("a calm election").map(drop)
    }

    /// Waits until the new lists of all living owners are balanced. Returns how long that took, if the run has owners.
    pub(in crate::rig) fn wait_for_balance(&mut self, from: &str) -> Result<Option<Duration>> {
        let (since, alive, group) = (Moment::now(), self.members.alive(|_| true), self.group());
        if alive.is_empty() {
            return Ok(None);
        }
        let (mut counts, mut until_owned) = (Vec::new(), None);
        let waited = self.wait_for("the shards are balanced", |rig| {
            counts = rig.members.counts(&alive, since);
            let took = Moment::now().since(since);
            until_owned = until_owned.or((counts.iter().sum::<usize>() == group.of).then_some(took));
            Ok(group.is_balanced(&counts).then_some(took))
        });
        let ids = alive.iter().map(|number| self.members.0[*number].1.id());
        let took = waited.with_context(|| format!("the owners have {:?}", ids.zip(counts).collect::<Vec<_>>()))?;
        self.measure(&format!("shards: from {from} until each has an owner"), until_owned.unwrap_or(took));
        self.measure(&format!("shards: from {from} until balance"), took);
        Ok(Some(took))
    }
}
