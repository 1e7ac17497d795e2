//! The standbys that have a connection to this candidate, and wait to be chosen.

use std::time::Duration;

use bellwether_types::ids::{CallerId, Identity, MachineId, Revision};
use bellwether_types::time::Instant;

use crate::effect::Effect;
use crate::heartbeat::{Fitness, HeartbeatEffect, Offer};
use crate::outbox::Outbox;

/// How many standbys may wait. That is the front of the line in etcd, and a few more.
pub const CALLERS_MAX: usize = 12;
/// How often a standby repeats its offer. A lost machine closes no connection, so only silence shows the loss.
pub(super) const OFFER_INTERVAL: Duration = Duration::from_secs(5);
/// One offer may be lost or late.
const SILENCE_MAX: Duration = Duration::from_secs(12);

/// How good a deputy a standby is. The first field weighs most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "the order of the fields is the ranking")]
pub(super) struct Merit {
    can_release: bool,
    /// It has not missed a ping lately.
    is_prompt: bool,
    stays: bool,
    /// One on the leader's machine is lost with it.
    is_elsewhere: bool,
}

impl Merit {
    pub(super) fn of(offer: &Offer, leader: MachineId, is_prompt: bool) -> Self {
        let (can_release, stays) = (offer.fitness != Fitness::WithoutStore, offer.fitness == Fitness::Fit);
        Self { can_release, is_prompt, stays, is_elsewhere: offer.machine != leader }
    }
}

#[derive(Clone, Debug)]
struct Caller {
    id: CallerId,
    offer: Offer,
    heard: Instant,
}

/// In the order of their first offers. A standby can see a term before its leader does, so they need no term.
#[derive(Clone, Debug, Default)]
pub(super) struct Callers(Vec<Caller>);

impl Callers {
    pub(super) fn on_offer(&mut self, now: Instant, id: CallerId, offer: Offer, out: &mut Outbox) {
        let caller = Caller { id, offer, heard: now };
        // A standby has one connection at a time, so an earlier one is dead.
        self.hang_up_if(out, |other| other.id != id && other.offer.identity == caller.offer.identity);
        if let Some(known) = self.0.iter_mut().find(|known| known.id == id) {
            *known = caller;
        } else if self.0.len() < CALLERS_MAX {
            self.0.push(caller);
        } else {
            hang_up(id, out);
        }
    }

    pub(super) fn on_gone(&mut self, id: CallerId) {
        self.0.retain(|caller| caller.id != id);
    }

    pub(super) fn expire(&mut self, now: Instant, out: &mut Outbox) {
        self.hang_up_if(out, |caller| now >= caller.heard.after(SILENCE_MAX));
    }

    fn hang_up_if(&mut self, out: &mut Outbox, is_meant: impl Fn(&Caller) -> bool) {
        for caller in self.0.extract_if(.., |caller| is_meant(caller)) {
            hang_up(caller.id, out);
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.iter().map(|caller| caller.heard.after(SILENCE_MAX)).min()
    }

    pub(super) fn has(&self, standby: &Identity) -> bool {
        self.0.iter().any(|caller| caller.offer.identity == *standby)
    }

    /// The best offer for this term. Among equal ones it is the first.
    pub(super) fn best(&self, token: Revision, merit: impl Fn(&Offer) -> Merit) -> Option<(CallerId, &Offer)> {
        let of_term = self.0.iter().rev().filter(|caller| caller.offer.token == token);
        of_term.max_by_key(|caller| merit(&caller.offer)).map(|caller| (caller.id, &caller.offer))
    }
}

pub(super) fn hang_up(caller: CallerId, out: &mut Outbox) {
    out.push(Effect::Heartbeat(HeartbeatEffect::HangUp(caller)));
}
