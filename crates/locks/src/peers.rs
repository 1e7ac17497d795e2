//! The sessions of other processes, in a store that does not end them by itself.
//!
//! A session is read only after its claim or its record was seen on this server. So if it is missing, it has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_types::ids::Identity;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Stored, Version};
use bellwether_types::time::{ClockReading, Instant};
use bellwether_types::timings::Timings;

use super::calls::PeerOperation::ReadSession;
use super::calls::{Answer, Failure, Operation, SessionRecord};
use super::ids::{SessionId, Slot};

/// A session that a request waits for is read so often in each lease. A takeover is late by one such interval at most.
const READS_PER_LEASE: u32 = 10;
/// A session is overdue after so many tenths of its lease. By default it has missed a renewal then, and half of the next.
const OVERDUE_TENTHS: u32 = 6;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Peers(BTreeMap<SessionId, Peer>);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Peer {
    seen: Option<Seen>,
    call: CallState,
    /// The names that want to know the next answer.
    names: BTreeSet<Slot>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum CallState {
    NotBefore(Instant),
    Open,
    /// It was sent to an earlier server.
    Void,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Seen {
    version: Version,
    identity: Identity,
    /// When this process will have seen this version for its whole lease.
    expires: Instant,
    /// When the last read is too old to answer a request.
    outdated: Instant,
    state: SeenState,
    /// A read has shown this version for most of its lease.
    is_overdue: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum SeenState {
    Alive,
    /// Its last renewal is older than its lease, if the clocks are right.
    LooksOld,
    Expired,
}

/// What is known about a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SessionState {
    /// The next answer will tell.
    Unchecked,
    Alive,
    /// It is ended at this time, unless it is renewed.
    Silent(Instant),
}

/// What an answer means for the names.
#[derive(Debug)]
pub(super) struct PeerChange {
    pub(super) names: BTreeSet<Slot>,
    pub(super) has_ended: bool,
    /// This process has ended the session of that replica.
    pub(super) ended_here: Option<Identity>,
}

impl Peers {
    pub(super) fn state_of(&self, id: SessionId, now: Instant) -> SessionState {
        match self.0.get(&id).and_then(|peer| peer.seen.as_ref()).filter(|seen| now < seen.outdated) {
            Some(Seen { state: SeenState::Alive, .. }) => SessionState::Alive,
            Some(Seen { state: SeenState::LooksOld, expires, .. }) => SessionState::Silent(*expires),
            Some(Seen { state: SeenState::Expired, .. }) | None => SessionState::Unchecked,
        }
    }

    pub(super) fn is_overdue(&self, id: SessionId) -> bool {
        self.0.get(&id).and_then(|peer| peer.seen.as_ref()).is_some_and(|seen| seen.is_overdue)
    }

    /// Watches the session until it is renewed or ended. `name` is told the next answer.
    pub(super) fn follow(&mut self, id: SessionId, name: Option<&Slot>) {
        let call = CallState::NotBefore(Instant::from_nanos(0));
        self.0.entry(id).or_insert(Peer { seen: None, call, names: BTreeSet::new() }).names.extend(name.cloned());
    }

    /// A list has shown the session. Its lease counts from now, as after a read.
    pub(super) fn on_listed(&mut self, now: ClockReading, own: &Timings, id: SessionId, stored: Stored<SessionRecord>) {
        self.follow(id, None);
        if let Some(peer @ Peer { call: CallState::NotBefore(_), .. }) = self.0.get_mut(&id) {
            peer.observe(now, own, stored);
        }
    }

    /// Any process may have ended. Returns the sessions.
    pub(super) fn read_again(&mut self, now: Instant) -> Vec<SessionId> {
        for seen in self.0.values_mut().filter_map(|peer| peer.seen.as_mut()) {
            seen.outdated = seen.outdated.min(now);
        }
        self.0.keys().copied().collect()
    }

    /// Nothing that an earlier server has shown counts on this one.
    pub(super) fn on_new_server(&mut self) {
        self.0.retain(|_, peer| !matches!(peer.call, CallState::NotBefore(_)));
        for peer in self.0.values_mut() {
            *peer = Peer { seen: None, call: CallState::Void, names: BTreeSet::new() };
        }
    }

    /// The next call, and when it is due.
    pub(super) fn next_call(&self, id: SessionId) -> Option<(Instant, Operation)> {
        let peer = self.0.get(&id)?;
        let CallState::NotBefore(not_before) = peer.call else { return None };
        Some(match &peer.seen {
            None => (not_before, Operation::Peer(ReadSession(id))),
            Some(Seen { state: SeenState::Expired, version, .. }) => {
                (not_before, Operation::EndSession(id, version.clone()))
            }
            Some(seen) if peer.names.is_empty() => (seen.expires.max(not_before), Operation::Peer(ReadSession(id))),
            Some(seen) => (seen.expires.min(seen.outdated).max(not_before), Operation::Peer(ReadSession(id))),
        })
    }

    pub(super) fn on_sent(&mut self, id: SessionId) {
        self.0.get_mut(&id).expect("it has had a next call").call = CallState::Open;
    }

    pub(super) fn on_result(
        &mut self,
        now: ClockReading,
        own: &Timings,
        id: SessionId,
        result: Result<Answer, Failure>,
    ) -> PeerChange {
        let mut peer = self.0.remove(&id).expect("a peer stays while its call is open");
        let mut change = PeerChange { names: std::mem::take(&mut peer.names), has_ended: false, ended_here: None };
        let is_void = std::mem::replace(&mut peer.call, CallState::NotBefore(now.boot)) == CallState::Void;
        let mut stays = !change.names.is_empty();
        match result {
            _ if is_void => {}
            Err(failure) => peer.call = CallState::NotBefore(now.boot.after(failure.pause())),
            Ok(Answer::Sessions(mut found)) => match found.pop() {
                Some((_, stored)) => {
                    stays |= peer.observe(now, own, stored);
                    let is_expired = peer.seen.as_ref().is_some_and(|seen| seen.state == SeenState::Expired);
                    change.has_ended = is_expired && Sabotage::NoSessionEnd.is_on();
                }
                None => change.has_ended = true,
            },
            Ok(Answer::Deleted { .. }) => {
                (change.has_ended, change.ended_here) = (true, peer.seen.take().map(|it| it.identity));
            }
            // It was renewed, or another process has ended it.
            Ok(_conflict) => peer.seen = None,
        }
        if stays && !change.has_ended {
            self.0.insert(id, peer);
        }
        change
    }
}

impl Peer {
    /// Returns whether it has not been seen to renew.
    fn observe(
        &mut self,
        now: ClockReading,
        own: &Timings,
        Stored { version, content }: Stored<SessionRecord>,
    ) -> bool {
        let wait = if content.has_gone || Sabotage::NoSessionWait.is_on() { Duration::ZERO } else { content.lease };
        let first = if content.looks_old(now.wall) { SeenState::LooksOld } else { SeenState::Alive };
        let (expires, state, is_renewed) = match self.seen.take() {
            None => (now.boot.after(wait), first, false),
            Some(seen) if seen.version == version => (seen.expires.min(now.boot.after(wait)), seen.state, false),
            Some(_) => (now.boot.after(wait), SeenState::Alive, true),
        };
        // A renewal that was seen says more than the clock of another process, and less than the store's.
        let state = if content.age.is_some() { first } else { state };
        let state = if now.boot >= expires { SeenState::Expired } else { state };
        let outdated = now.boot.after(content.lease / READS_PER_LEASE);
        // Its record has no renewal interval, which can be most of the lease. Replicas usually have the same.
        let patience = (content.lease * OVERDUE_TENTHS / 10).max(own.keepalive_interval() + own.attempt_timeout());
        let is_overdue = expires.since(now.boot) <= content.lease.saturating_sub(patience);
        self.seen = Some(Seen { version, identity: content.identity, expires, outdated, state, is_overdue });
        !is_renewed
    }
}
