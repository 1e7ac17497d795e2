//! The heartbeat's connections. Each delivers its messages in order, or stalls, or ends. Times are nanoseconds.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{Event, HeartbeatEffect, HeartbeatEvent, HeartbeatKey, Ping, StandbyMessage};
use bellwether_types::ids::{CallerId, DialId};

use super::DeputyEvent;
use super::event::Firewall;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::world::{Store, World, WorldEvent};

/// TCP sends a lost segment again after this time at the earliest.
const RETRANSMISSION: Duration = Duration::from_millis(200);
/// A connection that is not accepted within this time has failed.
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// The places of the two ends of a connection.
const STANDBY: usize = 0;
const LEADER: usize = 1;

pub(super) fn address_of(node: usize) -> Arc<str> {
    format!("{node}:4043").into()
}

/// The way from one candidate to another.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Link {
    pub(super) cut_until: u64,
    /// Until this time, a message may take up to this long.
    pub(super) slow: (u64, Duration),
}

#[derive(Debug)]
enum Message {
    OfStandby(StandbyMessage),
    Ping(Ping),
    /// The other end has closed or reset the connection.
    End,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndState {
    /// The first message has not arrived yet. Only the process with this key accepts it.
    Called {
        key: HeartbeatKey,
        since: u64,
    },
    Open,
    Closed,
}

#[derive(Debug)]
struct End {
    node: usize,
    state: EndState,
    /// The messages on their way to this end, each with its earliest arrival.
    incoming: VecDeque<(u64, Message)>,
}

#[derive(Debug)]
struct Connection {
    dial: DialId,
    ends: [End; 2],
}

#[derive(Debug)]
pub(super) struct Wires {
    random: SeededRandom,
    /// By sender and receiver.
    pub(super) links: Vec<Vec<Link>>,
    pub(super) firewall: Option<Firewall>,
    connections: BTreeMap<CallerId, Connection>,
    dials: u64,
}

impl Wires {
    pub(super) fn new(seed: u64, nodes: usize) -> Self {
        let (random, links) = (SeededRandom::of(seed, "heartbeats"), vec![vec![Link::default(); nodes]; nodes]);
        Self { random, links, firewall: None, connections: BTreeMap::new(), dials: 0 }
    }

    fn of_dial(&self, node: usize, dial: DialId) -> Option<CallerId> {
        let is_meant = |it: &Connection| it.dial == dial && it.ends[STANDBY].is_open_on(node);
        self.connections.iter().find(|(_, it)| is_meant(it)).map(|(id, _)| *id)
    }

    fn open_ends(&self, node: usize) -> Vec<(CallerId, usize)> {
        let ends =
            self.connections.iter().flat_map(|(id, it)| [STANDBY, LEADER].map(|side| (*id, side, &it.ends[side])));
        ends.filter(|(_, _, end)| end.is_open_on(node)).map(|(id, side, _)| (id, side)).collect()
    }

    /// The other end is not told.
    fn close(&mut self, id: CallerId, side: usize) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        connection.ends[side].state = EndState::Closed;
        if connection.ends[1 - side].state == EndState::Closed {
            self.connections.remove(&id);
        }
    }

    /// A machine that is lost closes no connection.
    pub(super) fn forget(&mut self, node: usize) {
        for (id, side) in self.open_ends(node) {
            self.close(id, side);
        }
    }
}

impl End {
    fn is_open_on(&self, node: usize) -> bool {
        self.node == node && self.state == EndState::Open
    }
}

impl<S: Store> World<S> {
    pub(in crate::world) fn carry_out_heartbeat(&mut self, node: usize, effect: HeartbeatEffect) {
        let now = self.now;
        let wires = &mut self.deputies().wires;
        match effect {
            HeartbeatEffect::Ping(caller, ping) => self.send(caller, STANDBY, Message::Ping(ping)),
            HeartbeatEffect::HangUp(caller) => {
                self.drop_reports(node, |event| {
                    matches!(event, HeartbeatEvent::Heard(of, _) | HeartbeatEvent::CallerGone(of) if *of == caller)
                });
                self.close(caller, LEADER);
            }
            HeartbeatEffect::Dial(dial, peer, offer) => {
                let leader = peer.address.split(':').next().and_then(|host| host.parse().ok());
                let end = |node, state| End { node, state, incoming: VecDeque::new() };
                let called = end(leader.expect("a host is a number"), EndState::Called { key: peer.key, since: now });
                wires.dials += 1;
                let id = CallerId(wires.dials);
                wires.connections.insert(id, Connection { dial, ends: [end(node, EndState::Open), called] });
                self.send(id, LEADER, Message::OfStandby(StandbyMessage::Offer(offer)));
            }
            HeartbeatEffect::Send(dial, message) => {
                if let Some(id) = wires.of_dial(node, dial) {
                    self.send(id, LEADER, Message::OfStandby(message));
                }
            }
            HeartbeatEffect::Close(dial) => {
                if let Some(id) = wires.of_dial(node, dial) {
                    self.close(id, STANDBY);
                }
                self.drop_reports(node, |event| {
                    matches!(event, HeartbeatEvent::Pinged(of, _) | HeartbeatEvent::Closed(of, _) if *of == dial)
                });
            }
        }
    }

    fn drop_reports(&mut self, node: usize, is_meant: impl Fn(&HeartbeatEvent) -> bool) {
        self.nodes[node].running_mut().inbox.retain(|event| !matches!(event, Event::Heartbeat(it) if is_meant(it)));
    }

    fn close(&mut self, id: CallerId, side: usize) {
        self.send(id, 1 - side, Message::End);
        self.deputies().wires.close(id, side);
    }

    /// The kernel closes the connections of a process that has ended.
    pub(in crate::world) fn close_heartbeats(&mut self, node: usize) {
        let Some(deputies) = &mut self.deputies else { return };
        deputies.members[node].key = None;
        for (id, side) in deputies.wires.open_ends(node) {
            self.close(id, side);
        }
    }

    /// Each connection of this candidate is reset. The other end learns that from its next message.
    pub(super) fn reset_heartbeats(&mut self, node: usize) {
        for (id, side) in self.deputies().wires.open_ends(node) {
            self.report_end(id, side);
        }
    }

    fn send(&mut self, id: CallerId, to: usize, message: Message) {
        let now = self.now;
        let Wires { random, links, connections, .. } = &mut self.deputies().wires;
        let Some(Connection { ends, .. }) = connections.get_mut(&id) else { return };
        let (slow_until, slow) = links[ends[1 - to].node][ends[to].node].slow;
        let most = if slow_until > now { slow } else { Duration::from_millis(if random.once_in(20) { 20 } else { 1 }) };
        let arrives = now + random.nanos(Duration::from_micros(50), most);
        ends[to].incoming.push_back((arrives, message));
        if ends[to].incoming.len() == 1 {
            self.at(arrives, WorldEvent::Deputies(DeputyEvent::Arrives { id, to }));
        }
    }

    /// The first message on its way to this end is due.
    pub(super) fn heartbeat_arrives(&mut self, id: CallerId, to: usize) {
        let now = self.now;
        let super::Deputies { wires, members, .. } = self.deputies();
        let Some(Connection { dial, ends }) = wires.connections.get_mut(&id) else { return };
        let (dial, node, from) = (*dial, ends[to].node, ends[1 - to].node);
        let mut is_cut = wires.links[from][node].cut_until > now;
        if let EndState::Called { key, since } = ends[to].state {
            is_cut |= wires.links[node][from].cut_until > now || wires.firewall == Some(Firewall::Drops);
            if !is_cut {
                let accepts = members[node].key == Some(key) && wires.firewall.is_none();
                ends[to].state = if accepts { EndState::Open } else { EndState::Closed };
            } else if now >= since + nanos(DIAL_TIMEOUT) {
                ends[to].state = EndState::Closed;
                return self.report_end(id, STANDBY);
            }
        }
        let again = WorldEvent::Deputies(DeputyEvent::Arrives { id, to });
        if is_cut {
            return self.after(nanos(RETRANSMISSION), again);
        }
        if ends[to].state == EndState::Closed {
            ends[to].incoming.clear();
            return self.close(id, to);
        }
        let (_, message) = ends[to].incoming.pop_front().expect("an arrival is planned only for a message");
        if let Some(&(next, _)) = ends[to].incoming.front() {
            self.at(next, again);
        }
        let event = match message {
            Message::OfStandby(message) => HeartbeatEvent::Heard(id, message),
            Message::Ping(ping) => HeartbeatEvent::Pinged(dial, ping),
            Message::End => return self.report_end(id, to),
        };
        self.deliver_event(node, self.nodes[node].life, Event::Heartbeat(event));
    }

    fn report_end(&mut self, id: CallerId, side: usize) {
        let wires = &mut self.deputies().wires;
        let Some(Connection { dial, ends }) = wires.connections.get(&id) else { return };
        let (dial, node, was_open) = (*dial, ends[side].node, ends[side].state == EndState::Open);
        wires.close(id, side);
        if was_open {
            let event = if side == LEADER {
                HeartbeatEvent::CallerGone(id)
            } else {
                HeartbeatEvent::Closed(dial, "reset".into())
            };
            self.deliver_event(node, self.nodes[node].life, Event::Heartbeat(event));
        }
    }
}
