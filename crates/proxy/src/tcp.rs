//! One connection with `--forward-protocol tcp`. It waits until the next hop accepts it, and is then relayed. Nothing is
//! read from it before, so it can still go elsewhere. After the first byte it never does.

use std::future::pending;
use std::rc::Rc;

use bellwether_process::clock;

use super::buffers::Side;
use super::relay::relay;
use super::route::Route;
use super::router::{Router, Wait};
use super::slots::Slot;
use super::socket::Socket;
use crate::metrics::PortResult;

pub(super) async fn pass(router: Rc<Router>, client: Socket, slot: Slot) {
    let mut wait = Wait::begin();
    let connect = async |route: &Route| router.connect(route, Side::Loopback).await;
    // Boxed, so that a relayed connection does not hold the memory that connecting needs.
    let (hold, server) = match Box::pin(router.next_hop(&mut wait, connect)).await {
        Ok((_, hold, server)) => (hold, server),
        Err(obstacle) => {
            router.metrics.count(PortResult::Timeout);
            return router.warn_of(&obstacle);
        }
    };
    router.metrics.observe_wait(clock::now().boot.since(wait.began));
    router.metrics.count(if hold.is_some() { PortResult::Application } else { PortResult::Leader });
    let note_detour = async {
        if hold.is_none() {
            router.leads().await;
            slot.detour();
        }
        pending::<()>().await;
    };
    tokio::select! {
        biased;
        () = relay(client, server) => {}
        () = note_detour => {}
    }
}
