//! Finds out whether a leader's sidecar still runs, without taking part in its heartbeat.

use bellwether_election::{Fitness, Offer, Peer, StandbyMessage};
use bellwether_types::ids::{Identity, MachineId, Revision};
use tokio::time::timeout;

use super::connection::{Connection, End, RECEIPT_TIMEOUT};
use super::wire::Message;

/// What the heartbeat port of a leader shows.
#[derive(Debug)]
pub enum PortState {
    /// The process that has published this port has responded.
    Responds,
    /// The same, but it is a standby by now, and its work has ended.
    Idle,
    /// The connection stays open without a response, as with a frozen process.
    Hangs,
    /// That process cannot be reached, for this reason.
    Unreachable(String),
}

/// Sends an offer that no leader can accept. It has neither the term nor the name of a standby, so it displaces none.
pub async fn probe(peer: &Peer) -> PortState {
    let offer = Offer {
        token: Revision(0),
        identity: Identity::new(""),
        machine: MachineId(0),
        fitness: Fitness::WithoutStore,
    };
    let offer = Message::Standby(StandbyMessage::Offer(offer));
    let exchange = async {
        let mut connection = Connection::dial(peer).await?;
        // A leader of 0.6.0 sends a receipt only for a repeated offer.
        connection.send(&offer).await?;
        connection.send(&offer).await?;
        timeout(RECEIPT_TIMEOUT, connection.receive()).await.map_err(|_elapsed| End::Silent)?
    };
    match exchange.await {
        Ok(Message::Receipt { is_idle: true }) => PortState::Idle,
        Ok(_) => PortState::Responds,
        Err(End::Silent) => PortState::Hangs,
        Err(end) => PortState::Unreachable(end.to_string()),
    }
}
