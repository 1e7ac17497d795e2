//! The line of the processes that have waited long for a name. It decides whose turn it is, and gives no right.
//!
//! A process joins with a record in [`Space::Waiters`]. That record is its place for all requests that wait at that moment, and
//! the tokens give the order. So a request waits for the line twice at most: once for an earlier place of its process, and once
//! for its own. The store refuses a claim from outside the line, so a name without one costs no further call.
//!
//! Nothing here asks whether a process lives. Whoever lets its turn pass loses its place.

use std::time::Duration;

use bellwether_types::ids::Identity;

use crate::calls::{Answer, Claim, Failure};
use crate::capabilities::Limits;
use crate::context::Context;
#[cfg(doc)]
use crate::ids::Space;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Stored, Version};
use bellwether_types::time::Instant;

use crate::ids::{SLOTS_MAX, SessionId, Slot};

/// A place costs two writes and some reads. After so long a wait they do not matter.
pub(super) const JOIN_AFTER: Duration = Duration::from_secs(2);
/// The first in line has so long for its claim, after the time in which it notices a release without a watch.
const CLAIM_TIME: Duration = Duration::from_millis(500);
/// Each further place waits this much longer for a silent first one, so that the order holds among the others.
const PATIENCE_PER_PLACE: Duration = Duration::from_millis(250);
/// Later places wait no longer. A request without `wait` then has its result within its time, if the store is near.
const PATIENT_PLACES: u32 = 4;
/// A process tries the slots of the line this far apart. It is odd, so that it reaches all.
const INDEX_STEP: u16 = 389;
/// The pause after a slot of the line was taken grows by this much, in case that all are.
const CONFLICT_PAUSE: Duration = Duration::from_millis(5);

/// What a process knows of the line. It has one as soon as it has met another process at the name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Line {
    own: Option<Place>,
    /// The records before the own one as last read, first one first. Without an own one, all records.
    ahead: Vec<Record>,
    /// Without such a read the line counts as empty, and the store checks that.
    is_read: bool,
    /// When that read was sent, if it found no own place and so listed the whole line.
    listed_all_at: Option<Instant>,
    must_read: bool,
    /// How many releases were reported since that read. Each record ahead takes at least one.
    releases: usize,
    stall: Option<Stall>,
    /// The last of those ahead that was seen to take its turn or to join, and a time at which it still lived.
    moved: Option<(Instant, Identity)>,
    /// When the process last gave up on some of those ahead.
    passed_at: Option<Instant>,
    /// Records to delete.
    unwanted: Vec<(u16, Version)>,
    joins: u16,
    conflicts: u32,
    join_not_before: Instant,
    /// The last claim came from the line, and so asked for a report of its release although nobody may wait.
    pub(super) has_claimed: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Place {
    index: u16,
    version: Version,
    /// It is for those who have waited since this instant or longer.
    covers: Instant,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Record {
    index: u16,
    version: Version,
    session: SessionId,
    identity: Identity,
    requests: u16,
}

/// A slot is free, and the first in line has not taken it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Stall {
    since: Instant,
    /// So many records at the front have stayed since then.
    records: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum LineStep {
    Join { index: u16, sent: Instant },
    Read { sent: Instant },
    Delete(u16, Version),
}

/// What a waiter does about a free slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// It claims, and the store checks that nobody is in line.
    TryClaim,
    /// It is its turn. It leaves so many free slots to those ahead.
    Claim(usize),
    ReadLine,
    /// It reads the slots then, to see whether those ahead have claimed.
    ReadSlots(Instant),
    /// The place is for an owner that is between two requests.
    Nothing,
}

impl Line {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            own: None,
            ahead: Vec::new(),
            is_read: false,
            listed_all_at: None,
            must_read: false,
            releases: 0,
            stall: None,
            moved: None,
            passed_at: None,
            unwanted: Vec::new(),
            joins: 0,
            conflicts: 0,
            join_not_before: now,
            has_claimed: false,
        }
    }

    pub(super) fn own_index(&self) -> Option<u16> {
        self.own.as_ref().map(|place| place.index)
    }

    /// Whether the store has records that this process must delete, now or later.
    pub(super) const fn has_records(&self) -> bool {
        self.own.is_some() || !self.unwanted.is_empty()
    }

    pub(super) const fn has_others(&self) -> bool {
        !self.ahead.is_empty()
    }

    fn requests_ahead(&self) -> usize {
        self.ahead.iter().map(|record| usize::from(record.requests)).sum()
    }

    /// A replica ahead that has shown since then that it lives, if those ahead need all `free` slots.
    pub(super) fn live_rival(&self, free: usize, since: Instant) -> Option<Identity> {
        let (at, identity) = self.moved.as_ref()?;
        (*at >= since && self.requests_ahead() >= free).then(|| identity.clone())
    }

    /// Whether the places of others have cost time since then.
    pub(super) fn has_held_up(&self, since: Instant) -> bool {
        self.has_others() || !self.unwanted.is_empty() || self.passed_at.is_some_and(|at| at >= since)
    }

    pub(super) const fn is_stalled(&self) -> bool {
        self.stall.is_some()
    }

    /// `oldest` is the beginning of the longest wait in this process.
    pub(super) fn settle(&mut self, now: Instant, oldest: Option<Instant>, has_free_slot: bool) {
        if oldest.is_none_or(|since| self.own.as_ref().is_some_and(|place| since > place.covers)) {
            self.leave();
        }
        let begun = Stall { since: now, records: self.ahead.len() };
        self.stall = (has_free_slot && self.has_others()).then(|| self.stall.unwrap_or(begun));
    }

    /// Also for the end of the session that the place names.
    pub(super) fn leave(&mut self) {
        self.unwanted.extend(self.own.take().map(|place| (place.index, place.version)));
        (self.ahead, self.is_read, self.must_read, self.stall) = (Vec::new(), false, false, None);
    }

    /// The next write, and when it is due. `joins_at` is when a request will have waited long enough.
    ///
    /// A process joins again before it deletes its last place, so that no claim from outside gets in between.
    pub(super) fn next_write(
        &self,
        now: Instant,
        me: SessionId,
        joins_at: Option<Instant>,
    ) -> Option<(Instant, LineStep)> {
        let first = u16::try_from(me.0.rem_euclid(SLOTS_MAX.into())).expect("it is below the number of slots");
        let index = first.wrapping_add(self.joins.wrapping_mul(INDEX_STEP)) % SLOTS_MAX;
        let joins_at = joins_at.filter(|_| self.own.is_none() && !Sabotage::NoLine.is_on());
        let join = joins_at.map(|at| (at.max(self.join_not_before), LineStep::Join { index, sent: now }));
        let delete = self.unwanted.last().map(|(index, version)| (now, LineStep::Delete(*index, version.clone())));
        join.into_iter().chain(delete).min_by_key(|(at, _)| now.max(*at))
    }

    /// The next in line reads while the name is still taken, so that it can claim as soon as it is released.
    pub(super) const fn reads_early(&self) -> bool {
        self.must_read && self.own.is_some() && self.ahead.len() <= 1
    }

    /// `since` is the beginning of the wait that the slot would be for.
    pub(super) fn action(&self, since: Instant, free: usize, slots_read: Option<Instant>, limits: Limits) -> Action {
        let ahead = self.ahead.len();
        if self.own.as_ref().is_some_and(|place| since > place.covers) {
            Action::Nothing
        } else if self.must_read || (ahead > 0 && self.releases > 0 && self.releases + free > ahead) {
            Action::ReadLine
        } else if !self.is_read {
            Action::TryClaim
        } else if let Some(stall) = self.stall.filter(|_| self.own.is_none() || self.requests_ahead() >= free) {
            let last = slots_read.map_or(stall.since, |sent| sent.max(stall.since));
            let (poll, end) = (last.after(limits.poll_interval), self.patience_ends(stall, limits));
            Action::ReadSlots(if last < end { poll.min(end) } else { poll })
        } else {
            Action::Claim(self.requests_ahead())
        }
    }

    fn patience_ends(&self, stall: Stall, limits: Limits) -> Instant {
        let places = u32::try_from(self.ahead.len()).map_or(PATIENT_PLACES, |all| all.min(PATIENT_PLACES));
        stall.since.after(limits.poll_interval + CLAIM_TIME + PATIENCE_PER_PLACE * places)
    }

    /// Another process has released a slot. `is_only_slot` says that the name has no other.
    pub(super) fn on_release(&mut self, now: Instant, by: Option<SessionId>, is_only_slot: bool) {
        self.releases += 1;
        self.is_read &= self.own.is_some() || self.has_others();
        // One place can be for many short turns.
        if let Some(first) = self.ahead.first().filter(|first| by.map_or(is_only_slot, |by| by == first.session)) {
            (self.stall, self.moved) = (None, Some((now, first.identity.clone())));
        }
    }

    pub(super) const fn on_slots_read(&mut self, has_free_slot: bool) {
        self.must_read |= self.has_others() && (has_free_slot || self.ahead.len() == 1);
    }

    pub(super) const fn on_others_wait(&mut self) {
        self.must_read = true;
    }

    /// A claim has ended. A read of the line is good for one claim, unless the process has a place and has won.
    pub(super) fn on_claim(&mut self, from_line: bool, has_won: bool) {
        self.has_claimed = from_line;
        match self.own {
            Some(_) => self.must_read |= !has_won,
            None => self.leave(),
        }
    }

    /// No failure of the line may keep a request from a free lock, unless the claim would fail too.
    pub(super) fn on_result(&mut self, now: Instant, cx: &Context, step: LineStep, result: Result<Answer, Failure>) {
        match (step, result) {
            (LineStep::Join { index, sent }, result) => {
                self.joins = self.joins.wrapping_add(1);
                if let Ok(Answer::Claimed(version, _)) = result {
                    self.leave();
                    (self.own, self.must_read, self.conflicts) =
                        (Some(Place { index, version, covers: sent }), true, 0);
                } else {
                    self.conflicts = self.conflicts.saturating_add(1);
                    let pause =
                        if result == Ok(Answer::Conflict) { CONFLICT_PAUSE * self.conflicts } else { JOIN_AFTER };
                    self.join_not_before = now.after(pause.min(JOIN_AFTER));
                }
            }
            // After a failure the audit or the next reader deletes it.
            (LineStep::Delete(index, version), _) => self.unwanted.retain(|it| (it.0, &it.1) != (index, &version)),
            (LineStep::Read { sent }, Ok(Answer::Claims(found))) => self.on_read(now, cx, sent, found),
            (LineStep::Read { .. }, _) => (self.ahead, self.is_read, self.must_read) = (Vec::new(), true, false),
        }
    }

    fn on_read(&mut self, now: Instant, cx: &Context, sent: Instant, mut found: Vec<(Slot, Stored<Claim>)>) {
        found.sort_by_key(|(slot, claim)| (claim.content.token, slot.index));
        let (mut ahead, mut has_own) = (Vec::new(), false);
        for (Slot { index, .. }, Stored { version, content: Claim { by, .. } }) in found {
            if self.own.as_ref().is_some_and(|place| (place.index, &place.version) == (index, &version)) {
                has_own = true;
            } else if cx.is_own(by.session) || version.written_on != cx.session.server.server() {
                self.unwanted.push((index, version));
            } else if !has_own {
                let requests = by.purpose.requests().unwrap_or(0).max(1);
                ahead.push(Record { index, version, session: by.session, identity: by.identity, requests });
            }
        }
        let stayed = self.ahead.iter().zip(&ahead).take_while(|(before, after)| before == after).count();
        // A record that has gone proves nothing, because its session may have expired. A new record proves only that
        // its process lived after the last read of the whole line.
        let newcomer = ahead.last().filter(|last| self.has_others() && !self.ahead.contains(last));
        let joined = self.listed_all_at.zip(newcomer).map(|(at, last)| (at, last.identity.clone()));
        self.moved = self.moved.take().into_iter().chain(joined).max_by_key(|(at, _)| *at);
        self.listed_all_at = (!has_own).then_some(sent);
        self.own.take_if(|_| !has_own);
        (self.ahead, self.is_read, self.must_read, self.releases) = (ahead, true, false, 0);
        self.stall = self.stall.filter(|_| stayed > 0).map(|it| Stall { records: it.records.min(stayed), ..it });
        let is_over = |it: &Stall| sent >= self.patience_ends(*it, cx.settings.store.limits);
        if let Some(stall) = self.stall.filter(|it| is_over(it) && !Sabotage::NoLineTimeout.is_on()) {
            self.unwanted.extend(self.ahead.drain(..stall.records).map(|record| (record.index, record.version)));
            (self.stall, self.passed_at) = (None, Some(now));
        }
    }
}
