//! The sessions of other processes that have a membership or a shard. etcd deletes the claims of a session that ends, so
//! there none is followed.

use std::collections::BTreeMap;

use bellwether_types::records::Stored;

use crate::calls::{LISTED_MAX, SessionRecord};
use crate::ids::SessionId;
use crate::names::Turn;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Sessions(BTreeMap<SessionId, State>);

/// What the last list has shown of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum State {
    Alive,
    Overdue,
    Ended,
}

impl Sessions {
    /// Returns whether one of these sessions is new.
    pub(super) fn follow(&mut self, turn: &Turn<'_>, sessions: impl IntoIterator<Item = SessionId>) -> bool {
        let known = self.0.len();
        for id in sessions.into_iter().filter(|_| !turn.cx.settings.store.ends_sessions()) {
            self.0.entry(id).or_insert(State::Alive);
        }
        self.0.len() > known
    }

    pub(super) fn retain(&mut self, has_claim: impl Fn(&SessionId) -> bool) {
        self.0.retain(|id, _| has_claim(id));
    }

    /// Returns whether a session has become overdue or has recovered, and the sessions that have ended. The list was
    /// requested after the claims of all followed sessions were seen, so a session that it lacks has ended.
    pub(super) fn on_listed(
        &mut self,
        turn: &mut Turn<'_>,
        listed: Vec<(SessionId, Stored<SessionRecord>)>,
    ) -> (bool, Vec<SessionId>) {
        let is_whole = listed.len() < LISTED_MAX;
        let mut listed: BTreeMap<_, _> = listed.into_iter().collect();
        let (mut has_changed, mut ended) = (false, Vec::new());
        for (&id, state) in self.0.iter_mut().filter(|(_, state)| **state != State::Ended) {
            match listed.remove(&id) {
                Some(stored) => turn.cx.peers.on_listed(turn.now, &turn.cx.settings.timings, id, stored),
                None if is_whole => ended.push(id),
                None => turn.cx.peers.follow(id, None),
            }
            turn.cx.settle_peer(turn.now.boot, id);
            let new = if turn.cx.peers.is_overdue(id) { State::Overdue } else { State::Alive };
            has_changed |= std::mem::replace(state, new) != new;
        }
        (has_changed, ended)
    }

    /// Returns whether the session is followed, and its end was not known.
    pub(super) fn on_ended(&mut self, id: SessionId) -> bool {
        self.0.get_mut(&id).is_some_and(|state| std::mem::replace(state, State::Ended) != State::Ended)
    }

    pub(super) fn has_ended(&self, id: SessionId) -> bool {
        self.0.get(&id) == Some(&State::Ended)
    }

    pub(super) fn is_overdue(&self, id: SessionId) -> bool {
        self.0.get(&id) == Some(&State::Overdue)
    }

    pub(super) fn have_all_ended(&self) -> bool {
        self.0.values().all(|state| *state == State::Ended)
    }
}
