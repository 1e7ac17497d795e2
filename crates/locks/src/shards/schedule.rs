//! When a process reads the members and the shards of a group.
//!
//! Events only record what has happened. [`Schedule::members_due`] and [`Schedule::shards_due`] have all the rules.

use std::time::Duration;

use bellwether_types::time::Instant;

use super::pace::Pace;
use crate::messages::LockSettings;

/// How often the shards of a balanced group are read. Only the metrics need that.
const BALANCED_INTERVAL: Duration = Duration::from_mins(1);
/// How often the members are read without a watch, as behind a pooler. The shards of a member that leaves have no holder
/// for that long.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// A busy process needs this long to find that its plan is outdated, and to claim a shard.
const PATIENCE_MIN: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Schedule {
    members: Age,
    shards: Age,
    /// When the watch first reported a membership or a note, since the last read of the members was sent.
    reported_at: Option<Instant>,
    /// When a member or a shard last changed, until a read of the shards has checked the result.
    changed_at: Option<Instant>,
    /// A member may have died since the last read of the shards began.
    has_death: bool,
    /// That read has shown each shard with the member that should have it.
    is_balanced: bool,
    pace: Pace,
    pause_until: Instant,
    /// The pause after a failure doubles until a read succeeds, because reads that time out still load the store.
    pause: Duration,
}

/// How old the result of a read is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Age {
    read_at: Instant,
    /// An event has made the result useless from this instant on.
    outdated_at: Option<Instant>,
}

/// What the rules need to know about the group.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation<'a> {
    pub(super) settings: &'a LockSettings,
    pub(super) has_watch: bool,
    /// A member of this process stays below its quota even if all its claims succeed.
    pub(super) has_room: bool,
    /// A member of this process waits for another member to release a shard.
    pub(super) awaits_release: bool,
    /// Since when another process has not claimed the free shards of its share.
    pub(super) oldest_lag: Option<Instant>,
}

/// Which reads the members of this process can use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    /// They are claiming their memberships. Only a read after the response admits them, and an earlier one would delay it.
    RegularOnly,
    /// They are not admitted yet, and a read of the shards would only delay that.
    Members,
    MembersAndShards,
}

impl Schedule {
    /// Both reads are due at once.
    pub(super) const fn new(now: Instant) -> Self {
        let unread = Age { read_at: now, outdated_at: Some(now) };
        Self {
            members: unread,
            shards: unread,
            reported_at: None,
            changed_at: None,
            has_death: false,
            is_balanced: false,
            pace: Pace::NEW,
            pause_until: now,
            pause: Duration::ZERO,
        }
    }

    /// When the next round of reads begins. A round reads the members, and then the shards if they are due.
    /// `decisions` are the instants at which a delay ends, and the process must decide with fresh members.
    pub(super) fn members_due(
        &self,
        situation: Situation<'_>,
        decisions: impl Iterator<Item = Instant>,
        need: Need,
    ) -> Instant {
        let renewal = situation.settings.timings.keepalive_interval();
        let interval = if situation.has_watch { renewal } else { renewal.min(POLL_INTERVAL) };
        if need == Need::RegularOnly {
            return self.members.read_at.after(interval).max(self.pause_until);
        }
        let earlier = [
            decisions.filter(|at| *at > self.members.read_at).min(),
            self.reported_at.map(|at| self.pace.allows(at)),
            (need == Need::MembersAndShards).then(|| self.pace.allows(self.shards_due(situation))),
        ];
        earlier.into_iter().flatten().fold(self.members.due(interval), Instant::min).max(self.pause_until)
    }

    pub(super) fn shards_due(&self, situation: Situation<'_>) -> Instant {
        let Situation { settings, has_watch, has_room, awaits_release, oldest_lag } = situation;
        let (renewal, poll) = (settings.timings.keepalive_interval(), settings.store.limits.poll_interval);
        let patience = self.patience(situation);
        let interval = if awaits_release && !has_watch {
            poll
        } else if self.is_balanced {
            BALANCED_INTERVAL
        } else {
            renewal
        };
        // One read checks the result of a change. Each further change puts it off, so it does not slow down a rollout.
        let quiet = if has_room {
            // The plan may be wrong, and this process must find that out before the others doubt it.
            poll.min(patience / 2)
        } else if self.has_death {
            // The shards of the dead member may be planned for another dead one.
            patience / 2
        } else {
            renewal
        };
        let earlier =
            [self.changed_at.map(|at| at.after(quiet.min(renewal))), oldest_lag.map(|since| since.after(patience))];
        earlier.into_iter().flatten().fold(self.shards.due(interval), Instant::min)
    }

    /// How long another process may need to learn of a free shard, and to claim it.
    pub(super) fn patience(&self, situation: Situation<'_>) -> Duration {
        let to_learn = if situation.has_watch { self.pace.gap() } else { POLL_INTERVAL };
        to_learn + PATIENCE_MIN.max(situation.settings.timings.keepalive_interval() / 5)
    }

    pub(super) const fn has_unchecked_change(&self) -> bool {
        self.changed_at.is_some()
    }

    /// The members have changed in a way that the watch does not report, for example within this process.
    pub(super) fn on_members_outdated(&mut self, at: Instant) {
        self.members.outdate(at);
    }

    /// The table is wrong, or lacks what a plan needs.
    pub(super) fn on_shards_outdated(&mut self, at: Instant) {
        self.shards.outdate(at);
    }

    pub(super) fn on_member_reported(&mut self, now: Instant) {
        self.reported_at.get_or_insert(now);
    }

    /// A member has come or gone, or a shard was released or acquired.
    pub(super) const fn on_change(&mut self, now: Instant) {
        self.changed_at = Some(now);
    }

    pub(super) const fn on_death(&mut self) {
        self.has_death = true;
    }

    /// Returns whether the read follows a report of the watch.
    pub(super) fn on_members_read_sent(&mut self, now: Instant) -> bool {
        self.members = Age { read_at: now, outdated_at: None };
        self.reported_at.take().inspect(|_| self.pace.on_read(now)).is_some()
    }

    pub(super) fn on_members_read(&mut self, count: usize, settings: &LockSettings) {
        self.pace.on_members(count, settings.timings.keepalive_interval());
    }

    /// A read that replaces an outdated table only begins the moves, so another one must check their result.
    pub(super) fn on_shards_read_sent(&mut self, now: Instant) {
        self.changed_at.take_if(|_| self.shards.outdated_at.is_none_or(|at| now < at));
        (self.shards, self.has_death) = (Age { read_at: now, outdated_at: None }, false);
        self.pace.on_read(now);
    }

    /// The waits for moves count from now, however long the read took, because the claims are only now being sent.
    pub(super) fn on_shards_read(&mut self, now: Instant, is_balanced: bool) {
        self.is_balanced = is_balanced;
        if !is_balanced {
            (self.shards.read_at, self.changed_at) = (now, self.changed_at.and(Some(now)));
        }
    }

    /// A round has ended, or a page of the shards has arrived.
    pub(super) const fn on_success(&mut self) {
        self.pause = Duration::ZERO;
    }

    /// The round begins again after a pause.
    pub(super) fn on_failure(&mut self, now: Instant, pause_min: Duration, settings: &LockSettings) {
        self.pause = (self.pause * 2).min(settings.timings.keepalive_interval()).max(pause_min);
        self.pause_until = now.after(self.pause);
        self.members.outdate(now);
    }
}

impl Age {
    fn outdate(&mut self, at: Instant) {
        self.outdated_at = Some(self.outdated_at.map_or(at, |earlier| earlier.min(at)));
    }

    fn due(self, interval: Duration) -> Instant {
        self.outdated_at.into_iter().fold(self.read_at.after(interval), Instant::min)
    }
}
