//! A client's connection of HTTP/1, from one request to the next.

mod exchange;
mod hop;
mod passage;

use std::future::poll_fn;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Poll, ready};

use bellwether_proxy_framing::http_1::answer::write_own;
use bellwether_proxy_framing::http_1::request::{Request, Terms};
use bellwether_proxy_framing::own::Flaw;
use tokio::io::Interest;
use tokio::time::{sleep, timeout};

use self::exchange::Http1Exchange;
use self::hop::Hop;
use super::answers::refused;
use super::wire::{LINGER_TIMEOUT, Wire};
use super::{GIVE_WAY_AFTER, HEAD_TIMEOUT, IDLE_MAX, give_way};
use crate::relay::relay;
use crate::router::Router;
use crate::slots::Slot;

/// How a client's connection ends.
enum End {
    /// In order, and the client sends no more.
    Close,
    /// In order, but the client may still send.
    Linger,
    Reset,
    /// The client has reset it.
    Gone,
    Tunnel,
    Refusal(Flaw),
}

pub(super) async fn serve(router: &Router, mut client: Wire, address: &str, slot: &Slot) {
    let mut hop = None;
    let end = pass_requests(router, &mut client, &mut hop, address, slot).await;
    let tunnel = hop.take_if(|_| matches!(end, End::Tunnel));
    hop::close(&mut hop);
    match end {
        End::Close => client.close(),
        End::Gone => {}
        // Boxed, because few connections need the memory for this.
        End::Linger => Box::pin(client.linger()).await,
        End::Reset => Box::pin(client.reset()).await,
        End::Tunnel => {
            let server = tunnel.expect("the answer has come on it").wire.into_socket();
            Box::pin(relay(client.into_socket(), server)).await;
        }
        End::Refusal(flaw) => {
            write_own(client.output.back(), Terms { is_last: true, ..Terms::default() }, refused(router, flaw));
            if matches!(timeout(LINGER_TIMEOUT, client.flush()).await, Ok(Ok(()))) {
                Box::pin(client.linger()).await;
            }
        }
    }
}

async fn pass_requests(router: &Router, client: &mut Wire, hop: &mut Option<Hop>, address: &str, slot: &Slot) -> End {
    // Nothing reads the socket while a request waits or is stalled, so nothing else would notice that the client has gone.
    let stream = Rc::clone(client.socket.stream());
    let mut has_failed = pin!(stream.ready(Interest::ERROR));
    loop {
        let request = match next_request(client, hop, address, slot).await {
            Ok(request) => request,
            Err(end) => return end,
        };
        let mut exchange = Http1Exchange::new(router, client, hop, request);
        let passed = tokio::select! {
            biased;
            passed = exchange.pass() => passed,
            _ = &mut has_failed => Err(End::Gone),
        };
        if let Err(end) = passed {
            if matches!(end, End::Gone) {
                Box::pin(exchange.abandon()).await;
            }
            return end;
        }
    }
}

async fn next_request(client: &mut Wire, hop: &mut Option<Hop>, address: &str, slot: &Slot) -> Result<Request, End> {
    let has_begun = tokio::select! {
        biased;
        start = start_of_request(client, hop) => start.map(|()| true)?,
        () = async { sleep(IDLE_MAX).await } => false,
    };
    if !has_begun {
        hop::close(hop);
        tokio::select! {
            biased;
            start = start_of_request(client, hop) => start?,
            () = give_way(slot, GIVE_WAY_AFTER.saturating_sub(IDLE_MAX)) => return Err(End::Close),
        }
    }
    let head = async {
        loop {
            if let Some((request, used)) = Request::read(&client.input, address).map_err(End::Refusal)? {
                client.input.consume(used);
                return Ok(request);
            }
            client.fill().await.ok().filter(|length| *length > 0).ok_or(End::Close)?;
        }
    };
    tokio::select! {
        biased;
        head = head => head,
        () = async { sleep(HEAD_TIMEOUT).await } => Err(End::Refusal(Flaw::SlowHead)),
    }
}

/// Some clients send an empty line after a body.
fn skip_empty_lines(client: &mut Wire) {
    client.input.consume(client.input.iter().take_while(|byte| b"\r\n".contains(byte)).count());
}

/// Waits for the first byte of a request. Meanwhile it closes the next hop's connection if that ends or sends anything.
async fn start_of_request(client: &mut Wire, hop: &mut Option<Hop>) -> Result<(), End> {
    poll_fn(|context| {
        if hop.as_mut().is_some_and(|hop| !hop.wire.is_quiet(context)) {
            hop::close(hop);
        }
        loop {
            skip_empty_lines(client);
            if !client.input.is_empty() {
                return Poll::Ready(Ok(()));
            }
            if !matches!(ready!(client.poll_fill(context)), Ok(1..)) {
                return Poll::Ready(Err(End::Close));
            }
        }
    })
    .await
}
