//! The heartbeat port. A connection gets nothing, and the election learns nothing of it, until it has sent an offer that
//! is signed with this process's key.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use bellwether_election::{Offer, StandbyMessage};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::connection::{Connection, End};
use super::wire::{Codec, Message};
use crate::telemetry::metrics::{Refusal, Refusals};

/// A standby sends its offer as soon as it is connected. This leaves time for two lost packets.
const OFFER_TIMEOUT: Duration = Duration::from_secs(2);
/// How many connections may wait for their offer. A further one replaces the oldest, so silent ones keep no standby out.
const UNPROVEN_MAX: usize = 32;
/// The pause after each connection. So a flood waits in the kernel, and takes little of the thread that sends the pings.
/// A thousand standbys that connect at once need two seconds.
const ACCEPT_PAUSE: Duration = Duration::from_millis(1);
/// The pause after the system has refused to accept, for example for lack of files.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// A connection of a standby, with its first message.
pub(super) type Proven = (Connection, Offer);

/// Accepts connections until the receiver of `proven` is dropped.
pub(super) async fn serve(listener: TcpListener, codec: Codec, proven: mpsc::Sender<Proven>, refusals: Refusals) {
    let (mut checks, mut waiting) = (JoinSet::new(), VecDeque::<AbortHandle>::new());
    while !proven.is_closed() {
        let accepted = tokio::select! {
            Some(ended) = checks.join_next() => {
                assert!(!ended.is_err_and(|error| error.is_panic()), "the check of a connection has panicked");
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
            Err(error) => {
                tracing::debug!(%error, "the heartbeat port cannot accept a connection");
                sleep(FAILURE_PAUSE).await;
                continue;
            }
        };
        waiting.retain(|check| !check.is_finished());
        if waiting.len() == UNPROVEN_MAX
            && let Some(oldest) = waiting.pop_front()
        {
            oldest.abort();
            refusals.count(Refusal::Surplus);
        }
        waiting.push_back(checks.spawn(check(
            Connection::new(stream, codec.clone()),
            proven.clone(),
            refusals.clone(),
        )));
        sleep(ACCEPT_PAUSE).await;
    }
}

async fn check(mut connection: Connection, proven: mpsc::Sender<Proven>, refusals: Refusals) {
    match timeout(OFFER_TIMEOUT, connection.receive()).await {
        Ok(Ok(Message::Standby(StandbyMessage::Offer(offer)))) => _ = proven.send((connection, offer)).await,
        Ok(
            Ok(Message::Standby(StandbyMessage::Promise { .. }) | Message::Leader(_) | Message::Receipt { .. })
            | Err(End::Invalid | End::TooFast),
        ) => {
            refusals.count(Refusal::Invalid);
        }
        // A probe of the port only connects.
        Ok(Err(End::Closed | End::Failed(_) | End::NoConnection | End::Silent)) => {}
        Err(_elapsed) => refusals.count(Refusal::Slow),
    }
}
