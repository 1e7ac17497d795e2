//! What the profile `deputies` puts on the agenda.

use bellwether_types::ids::CallerId;

use super::episodes::Step;

/// An event of the profile `deputies`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DeputyEvent {
    /// The first message on its way to one end of a connection is due.
    Arrives {
        id: CallerId,
        to: usize,
    },
    /// The fault with this number is the episode at this place.
    Episode {
        number: usize,
        place: usize,
    },
    Step {
        node: usize,
        step: Step,
    },
    /// The fault with this number blocks all heartbeat ports.
    Blocks {
        number: usize,
        firewall: Firewall,
    },
}

/// What a firewall does to new connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Firewall {
    Refuses,
    Drops,
}
