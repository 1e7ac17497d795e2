//! One connection with `--forward-protocol http`. Each of its requests is routed by itself (`forward.rs`), so the
//! connection outlasts handovers.
//!
//! The port uses httparse and h2, the crates below hyper. hyper itself changes what it passes on: it drops most trailers
//! of HTTP/1 and interim answers, and it discards a head if the body fails at once.

mod answers;
mod forward;
mod http_1;
mod http_2;
mod kept;
mod term_headers;
mod wire;

use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use self::wire::Wire;
use super::router::Router;
use super::slots::Slot;
use super::socket::Socket;

/// How long a head may take from its first byte, and how long a new connection may be silent.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// How each connection of HTTP/2 begins. No method of HTTP/1 has this name.
const HTTP_2_START: &[u8] = b"PRI ";
/// A connection to the next hop that was idle for longer is not used again. A request would be lost if the application
/// closed the connection in that moment, and common servers do so after 2 s at the earliest.
const IDLE_MAX: Duration = Duration::from_secs(1);
/// After this time an idle connection gives its slot to whoever waits for one. No sidecar uses it again by then.
const GIVE_WAY_AFTER: Duration = IDLE_MAX.saturating_mul(2);
/// How long the next hop may take for the end of an upload whose client has gone. That is a few buffers at most.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) async fn serve(router: Rc<Router>, socket: Socket, address: IpAddr, slot: Slot) {
    let (mut client, address) = (Wire::new(socket), address.to_canonical().to_string());
    let start = async {
        while client.input.len() < HTTP_2_START.len() {
            client.fill().await.ok().filter(|length| *length > 0)?;
        }
        Some(())
    };
    let has_begun = tokio::select! {
        biased;
        start = start => start.is_some(),
        _ = async { timeout(HEAD_TIMEOUT, give_way(&slot, GIVE_WAY_AFTER)).await } => false,
    };
    if !has_begun {
        client.close();
    } else if client.input.starts_with(HTTP_2_START) {
        Box::pin(http_2::serve(router, client, &address, slot)).await;
    } else {
        http_1::serve(&router, client, &address, &slot).await;
    }
}

/// Completes when an idle connection must end, but not before this time.
async fn give_way(slot: &Slot, after: Duration) {
    sleep(after).await;
    slot.wanted().await;
}
