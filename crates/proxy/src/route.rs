//! Where a connection goes, and how long it may stay there. No IO.

use std::time::Duration;

use bellwether_election::{Lead, PublicState, View};
use bellwether_process::input::printable;
use bellwether_types::ids::{Address, Identity, Protocol, Term};
use bellwether_types::time::ClockReading;

/// How long a connection or a request waits for the next hop. Most clients wait longer than this, so they get an error
/// and not a timeout.
pub(super) const WAIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The same while a leader stands down, because the wait will not be in vain. Proxies give up after this time.
pub(super) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(60);

/// Where a new connection goes.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Route {
    /// This candidate leads: to its application.
    Application(Lead),
    /// To the leader port of another candidate.
    Leader(Peer),
    /// Nowhere yet.
    Wait(Obstacle),
}

impl Route {
    /// Whether both lead to the same next hop. A renewal changes nothing.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Application(one), Self::Application(other)) => one.term == other.term,
            _ => self == other,
        }
    }

    /// Whether it leads to a sidecar with `--forward-protocol http`.
    pub(super) fn reads_http(&self) -> bool {
        matches!(self, Self::Leader(peer) if peer.address.protocol == Protocol::Http)
    }

    /// Whether it leads to a sidecar with `--forward-protocol tcp`. That one cannot tell an idle connection from a busy
    /// one, so its release would wait for a connection that is kept.
    pub(super) fn relays_bytes(&self) -> bool {
        matches!(self, Self::Leader(peer) if peer.address.protocol == Protocol::Tcp)
    }
}

/// Another candidate that leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) identity: Identity,
    pub(super) term: Term,
    pub(super) address: Address,
}

/// Why a connection is not passed on. Each text names the fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("no leader is known; bellwether status says why")]
    NoLeader,
    #[error("the leader stands down, and has not released the lock yet; lower its --drain-timeout and --stop-timeout")]
    Handover,
    #[error(
        "the leader {} has no leader port; set --leader-port on all replicas",
        printable(.0.as_str())
    )]
    NoAddress(Identity),
    #[error(
        "the leader {} advertises {}, which leads to this sidecar; give each replica its own --advertise",
        printable(.0.identity.as_str()), printable(.0.address.as_str())
    )]
    OwnAddress(Peer),
    #[error(
        "cannot connect to the leader {} at {}: {}; check its --advertise and the network",
        printable(.0.identity.as_str()), printable(.0.address.as_str()), .1
    )]
    Unreachable(Peer, String),
    #[error(
        "the heartbeat connection to the leader {} has broken, so another process may have its address {}; if the leader \
         runs, let the replicas reach its --heartbeat-port",
        printable(.0.identity.as_str()), printable(.0.address.as_str())
    )]
    Silent(Peer),
    #[error(
        "the leader {} does not take requests at {}: {}",
        printable(.0.identity.as_str()), printable(.0.address.as_str()), .1
    )]
    Refused(Peer, &'static str),
    #[error("cannot connect to the application on localhost:{0}: {1}; check --forward, and that it listens there")]
    NoApplication(u16, String),
    #[error(
        "the limit of {0} connections and streams is reached; close idle connections, or check --advertise for a loop"
    )]
    Full(usize),
    #[error("this sidecar has stopped; take it out of the load balancer first, or let long requests end")]
    Stopped,
}

/// The route at `now`. `own` is the address that this sidecar advertises.
pub(super) fn route(view: &View, own: Option<&Address>, now: ClockReading) -> Route {
    match (view.lead, &view.leader, &view.leader_address) {
        (Some(lead), _, _) if view.leads(now) => Route::Application(lead),
        (None, None, _) if view.state == PublicState::StandingDown => Route::Wait(Obstacle::Handover),
        (Some(_), _, _) | (None, None, _) => Route::Wait(Obstacle::NoLeader),
        (None, Some(leader), None) => Route::Wait(Obstacle::NoAddress(leader.identity.clone())),
        (None, Some(leader), Some(address)) => {
            let peer = Peer { identity: leader.identity.clone(), term: leader.term, address: address.clone() };
            let is_own = own.is_some_and(|own| own.as_str() == address.as_str());
            if is_own { Route::Wait(Obstacle::OwnAddress(peer)) } else { Route::Leader(peer) }
        }
    }
}

/// The lead under which a connection to the application may stay open; `None`: it must be closed. `last` is the
/// previous result. A leader that stands down keeps its connections until it has released the lock.
pub(super) fn may_stay(view: &View, last: Lead, now: ClockReading) -> Option<Lead> {
    let lead = view.lead.or(view.draining).or((view.state == PublicState::StandingDown).then_some(last));
    lead.filter(|lead| lead.term == last.term && !lead.until.passed(now))
}

#[cfg(test)]
mod tests {
    use bellwether_election::KnownLeader;
    use bellwether_types::ids::{Epoch, Revision};
    use bellwether_types::time::{Instant, Until, WallTime};

    use super::*;

    fn at(seconds: u64) -> ClockReading {
        let passed = Duration::from_secs(seconds);
        ClockReading { boot: Instant::from_nanos(0).after(passed), wall: WallTime::from_unix_nanos(0).after(passed) }
    }

    /// It ends 10 s after its renewal.
    fn lead(token: i64, renewed_at: u64) -> Lead {
        let until = Until::from_renewal(at(renewed_at), Duration::from_secs(12), Duration::from_secs(2));
        Lead { term: Term { epoch: Epoch(0), token: Revision(token) }, until }
    }

    fn view(state: PublicState) -> View {
        View { state, ..View::starting(Epoch(0), at(0).wall) }
    }

    fn peer(name: &str) -> Peer {
        Peer {
            identity: Identity::new(name),
            term: lead(7, 0).term,
            address: Address::new(&format!("{name}:4042"), Protocol::Tcp),
        }
    }

    fn following(state: PublicState, peer: Peer) -> View {
        let leader = Some(KnownLeader { identity: peer.identity, term: peer.term });
        View { leader, leader_address: Some(peer.address), ..view(state) }
    }

    fn leading(lead: Lead) -> View {
        View { lead: Some(lead), ..following(PublicState::Leading, peer("me")) }
    }

    #[test]
    fn only_a_leader_whose_right_has_not_ended_routes_to_its_application() {
        let own = peer("me").address;
        assert_eq!(route(&leading(lead(7, 0)), Some(&own), at(9)), Route::Application(lead(7, 0)));
        assert_eq!(route(&leading(lead(7, 0)), Some(&own), at(10)), Route::Wait(Obstacle::NoLeader));
    }

    #[test]
    fn any_other_sidecar_routes_to_the_leader_that_it_knows_or_waits() {
        for state in [PublicState::Standby, PublicState::Jeopardy, PublicState::StandingDown, PublicState::Stopped] {
            let obstacle = if state == PublicState::StandingDown { Obstacle::Handover } else { Obstacle::NoLeader };
            assert_eq!(route(&view(state), None, at(0)), Route::Wait(obstacle));
            assert_eq!(route(&following(state, peer("web-1")), None, at(0)), Route::Leader(peer("web-1")));
        }
    }

    #[test]
    fn a_leader_without_an_address_of_its_own_gets_no_connection() {
        let (known, own) = (following(PublicState::Standby, peer("web-1")), peer("web-1").address);
        assert_eq!(route(&known, Some(&own), at(0)), Route::Wait(Obstacle::OwnAddress(peer("web-1"))));
        let without = View { leader_address: None, ..known };
        assert_eq!(route(&without, None, at(0)), Route::Wait(Obstacle::NoAddress(Identity::new("web-1"))));
    }

    #[test]
    fn a_connection_stays_until_the_lock_is_released_or_the_right_ends() {
        let first = lead(7, 0);
        assert_eq!(may_stay(&leading(lead(7, 5)), first, at(11)), Some(lead(7, 5)), "a renewal");
        assert_eq!(may_stay(&leading(first), first, at(10)), None, "no renewal");
        assert_eq!(may_stay(&leading(lead(8, 5)), first, at(6)), None, "another term");
        assert_eq!(may_stay(&view(PublicState::StandingDown), first, at(9)), Some(first));
        assert_eq!(may_stay(&view(PublicState::StandingDown), first, at(10)), None);
        let promised = View { draining: Some(lead(7, 5)), ..view(PublicState::StandingDown) };
        assert_eq!(may_stay(&promised, first, at(11)), Some(lead(7, 5)), "a later promise of the deputy");
        for state in [PublicState::Jeopardy, PublicState::Standby, PublicState::Stopped] {
            assert_eq!(may_stay(&view(state), first, at(1)), None, "{state:?}");
        }
    }
}
