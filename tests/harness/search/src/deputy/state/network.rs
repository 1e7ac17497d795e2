//! The messages on their way, and the connections of the heartbeat.

use bellwether_election::{Event, HeartbeatEffect, HeartbeatEvent, Peer, RecordEvent, StandbyMessage};
use bellwether_types::ids::{CallerId, DialId, WatchId};
use bellwether_types::time::Instant;

use crate::deputy::hashed::Hashed;
use crate::deputy::process::Input;
use crate::deputy::store::Call;

#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) struct Message {
    /// The replica that gets it, or that has sent this call.
    pub replica: u8,
    pub body: Body,
    /// A fault holds it up, and with it all later ones of its connection.
    pub is_held: bool,
}

#[derive(Clone, Debug, PartialEq, Hash)]
pub(super) enum Body {
    /// The second part is `None` when the process has stopped waiting. The store may still carry it out.
    Call(Hashed<Call>, Option<Awaited>),
    Answer(Input, Awaited),
    Watch(Input),
    Heartbeat(CallerId, HeartbeatEvent),
    /// From the guardian or the local API.
    Local(Input),
}

#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub(super) struct Awaited {
    pub id: u64,
    pub timeout_at: Instant,
}

impl Message {
    fn is_ahead_of(&self, later: &Self) -> bool {
        self.replica == later.replica
            && match (&self.body, &later.body) {
                (Body::Watch(_), Body::Watch(_)) => true,
                (Body::Heartbeat(one, _), Body::Heartbeat(other, _)) => one == other,
                _ => false,
            }
    }

    pub const fn link(&self) -> Option<CallerId> {
        if let Body::Heartbeat(link, _) = self.body { Some(link) } else { None }
    }
}

/// A connection that is open at both ends.
#[derive(Clone, Copy, Debug, PartialEq, Hash)]
pub(super) struct Link {
    pub caller: CallerId,
    dial: DialId,
    standby: u8,
    leader: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Hash)]
pub(super) struct Network {
    /// The oldest first.
    pub messages: Vec<Message>,
    pub links: Vec<Link>,
}

impl Network {
    pub fn send(&mut self, replica: u8, body: Body) {
        self.messages.push(Message { replica, body, is_held: false });
    }

    /// Whether no fault holds this message up, and no earlier one must arrive first.
    pub fn is_next(&self, place: usize) -> bool {
        let message = &self.messages[place];
        !message.is_held && !self.messages[..place].iter().any(|earlier| earlier.is_ahead_of(message))
    }

    /// Does what the heartbeat's adapter does. `listener` finds the live process that has a key.
    pub fn carry_out(
        &mut self,
        (replica, generation): (u8, u8),
        effect: HeartbeatEffect,
        listener: impl Fn(&Peer) -> Option<u8>,
    ) {
        let caller_of = |dial: DialId| CallerId(dial.0 << 16 | u64::from(u16::from_be_bytes([generation, replica])));
        match effect {
            HeartbeatEffect::Dial(dial, peer, offer) => {
                let caller = caller_of(dial);
                let Some(leader) = listener(&peer) else {
                    return self.send(replica, Body::Heartbeat(caller, HeartbeatEvent::Closed(dial, "refused".into())));
                };
                self.links.push(Link { caller, dial, standby: replica, leader });
                self.send_to_leader(caller, HeartbeatEvent::Heard(caller, StandbyMessage::Offer(offer)));
            }
            HeartbeatEffect::Send(dial, message) => {
                self.send_to_leader(caller_of(dial), HeartbeatEvent::Heard(caller_of(dial), message));
            }
            HeartbeatEffect::Ping(caller, ping) => {
                if let Some(link) = self.link(caller) {
                    self.send(link.standby, Body::Heartbeat(caller, HeartbeatEvent::Pinged(link.dial, ping)));
                }
            }
            HeartbeatEffect::HangUp(caller) => self.close(replica, caller),
            HeartbeatEffect::Close(dial) => self.close(replica, caller_of(dial)),
        }
    }

    fn link(&self, caller: CallerId) -> Option<Link> {
        self.links.iter().copied().find(|link| link.caller == caller)
    }

    fn send_to_leader(&mut self, caller: CallerId, event: HeartbeatEvent) {
        if let Some(link) = self.link(caller) {
            self.send(link.leader, Body::Heartbeat(caller, event));
        }
    }

    /// This replica closes its end. What it has sent still arrives.
    fn close(&mut self, replica: u8, caller: CallerId) {
        self.end(caller);
        self.messages.retain(|message| message.replica != replica || message.link() != Some(caller));
    }

    /// The connection breaks, and its messages are lost.
    pub fn cut(&mut self, caller: CallerId) {
        self.messages.retain(|message| message.link() != Some(caller));
        self.end(caller);
    }

    fn end(&mut self, caller: CallerId) {
        let Some(link) = self.link(caller) else { return };
        self.links.retain(|other| *other != link);
        self.send(link.leader, Body::Heartbeat(caller, HeartbeatEvent::CallerGone(caller)));
        self.send(link.standby, Body::Heartbeat(caller, HeartbeatEvent::Closed(link.dial, "closed".into())));
    }

    /// The process of this replica has died. Only what it has sent is left.
    pub fn remove(&mut self, replica: u8) {
        for link in self.links.clone().iter().filter(|link| replica == link.leader || replica == link.standby) {
            self.end(link.caller);
        }
        self.messages.retain_mut(|message| match &mut message.body {
            _ if message.replica != replica => true,
            Body::Call(_, awaited) => {
                *awaited = None;
                true
            }
            _ => false,
        });
    }

    pub fn send_report(&mut self, replica: u8, watch: WatchId, mut event: Hashed<Event>) {
        // A second notification says nothing new.
        if matches!(*event, Event::Record(RecordEvent::Notified { .. })) {
            event = Hashed::by(Event::clone(&event), ());
        }
        let body = Body::Watch(Input::Reported(watch, event));
        if !self.messages.iter().any(|message| message.replica == replica && message.body == body) {
            self.send(replica, body);
        }
    }

    pub fn drop_reports(&mut self, replica: u8, watch: WatchId) {
        let is_meant = |body: &Body| matches!(body, Body::Watch(Input::Reported(id, _)) if *id == watch);
        self.messages.retain(|message| message.replica != replica || !is_meant(&message.body));
    }

    /// Its keep-alives may still land, but no answer arrives.
    pub fn close_stream(&mut self, replica: u8, stream: u64) {
        self.messages.retain_mut(|message| match &mut message.body {
            Body::Call(_, awaited) if message.replica == replica => {
                awaited.take_if(|awaited| awaited.id == stream);
                true
            }
            Body::Answer(_, awaited) => message.replica != replica || awaited.id != stream,
            _ => true,
        });
    }
}
