//! A leader whose lock key was deleted must stop as soon as it can know of it, and never later than `until`.

use std::time::Duration;

use support::audit::ObservedTerm;

use super::scene::LEADS_ON;
use super::verdict::who;
use super::witness::KeyEnd;

/// How long a sidecar may take from the news that its lock is deleted to its last 200. Measurements show 1 to 5 ms. The
/// rest is for a machine with more processes than processors.
const VIEW: Duration = Duration::from_millis(50);
/// A leader that answered 200 this shortly before its key was deleted had not released the lock: a release takes as
/// long as an answer is valid.
const HELD: Duration = Duration::from_millis(100);

/// Whether the leader still answered 200 when its key was deleted, or one of its answers was still valid.
pub fn had_not_released(reign: &ObservedTerm, end: KeyEnd) -> bool {
    reign.promised_until.max(reign.end_latest.after(HELD)) >= end.gone
}

/// The last 200 of a reign whose key was deleted.
pub struct LastAnswer<'a> {
    reign: &'a ObservedTerm,
    end: KeyEnd,
    /// The request of a 200 may be sent at most this long after the deletion.
    bound: Duration,
}

impl<'a> LastAnswer<'a> {
    /// `is_hit`: a fault keeps the leader from learning of the deletion, or from acting on it. Then `until` is the only
    /// bound, because no renewal after the deletion can count. `held_up`: for how long the machine had no processor for
    /// this process, and so for others.
    pub fn of(reign: &'a ObservedTerm, end: KeyEnd, is_hit: bool, held_up: Duration) -> Self {
        let told = end.news.filter(|_| !is_hit).map(|news| news.since(end.gone) + VIEW + held_up);
        Self { reign, end, bound: told.map_or(LEADS_ON, |told| told.min(LEADS_ON)) }
    }

    /// The violation, if the last 200 came too late.
    pub fn excess(&self) -> Option<String> {
        let (who, asked, bound) = (who(self.reign), self.reign.end_earliest.since(self.end.gone), self.bound);
        let what = || {
            format!("{who} answered 200 {asked:?} after its key was gone, and the bound is {bound:?}: {:?}", self.end)
        };
        (asked > bound).then(what)
    }

    /// Whether the key was deleted while the leader still answered 200.
    pub fn is_theft(&self) -> bool {
        self.reign.end_latest.after(HELD) >= self.end.gone
    }
}
