//! One connection between a standby and its leader, on either side.

use std::convert::Infallible;
use std::error::Error as _;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bellwether_election::{HeartbeatEvent, Peer, StandbyMessage};
use bellwether_process::clock;
use bellwether_types::time::Instant;
use futures_util::future::OptionFuture;
use hyper_util::client::legacy::connect::HttpConnector;
use nix::sys::socket::{setsockopt, sockopt};
use thiserror::Error;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tower::ServiceExt as _;

use super::wire::{Codec, Decoded, FRAME_BYTES_MAX, Invalid, Message};

/// How long a standby may take to look up the leader's name and to connect. Two lost packets fit into it.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// The kernel ends a connection whose bytes are not acknowledged for this long. Otherwise it would repeat them less and
/// less often, and a standby would be missing for minutes after a cut has healed.
const UNACKNOWLEDGED_MILLIS_MAX: u32 = 10_000;
/// A standby repeats its offer every 5 s, and one receipt may be late. The kernel of a frozen leader sends none.
pub(super) const RECEIPT_TIMEOUT: Duration = Duration::from_secs(12);
/// Four pings a second are usual. Each message costs the election a turn, so a peer must not send many more.
const FRAMES_PER_SECOND_MAX: u64 = 40;

/// How many frames a peer may still send in the current second.
#[derive(Clone, Copy)]
struct Allowance {
    began: Instant,
    left: u64,
}

impl Allowance {
    const fn new(now: Instant) -> Self {
        Self { began: now, left: FRAMES_PER_SECOND_MAX }
    }

    /// After a pause of either side, the offers of that time or their receipts arrive at once.
    fn take_one(&mut self, now: Instant) -> Result<(), End> {
        let seconds = now.since(self.began).as_secs();
        if seconds > 0 {
            *self = Self { began: now, left: FRAMES_PER_SECOND_MAX + seconds };
        }
        self.left = self.left.checked_sub(1).ok_or(End::TooFast)?;
        Ok(())
    }
}

/// Why a connection has ended.
#[derive(Debug, Error)]
pub(super) enum End {
    #[error("{0}")]
    Failed(#[from] io::Error),
    #[error("no connection within {CONNECT_TIMEOUT:?}")]
    NoConnection,
    #[error("the other side has closed the connection")]
    Closed,
    #[error("the other side does not answer")]
    Silent,
    #[error("the other side is not the sidecar of this leader")]
    Invalid,
    #[error("the other side sends too much")]
    TooFast,
}

pub(super) struct Connection {
    stream: TcpStream,
    codec: Codec,
    buffer: Box<[u8; FRAME_BYTES_MAX]>,
    filled: usize,
    allowance: Allowance,
    /// Only of a standby, until the first ping. A deputy must keep its connection through a pause while the store is down.
    receipt_by: Option<Instant>,
}

impl Connection {
    pub(super) fn new(stream: TcpStream, codec: Codec) -> Self {
        // Both only make it faster, and a sandbox may lack them.
        stream.set_nodelay(true).ok();
        setsockopt(&stream, sockopt::TcpUserTimeout, &UNACKNOWLEDGED_MILLIS_MAX).ok();
        Self {
            stream,
            codec,
            buffer: Box::new([0; FRAME_BYTES_MAX]),
            filled: 0,
            allowance: Allowance::new(clock::now().boot),
            receipt_by: None,
        }
    }

    pub(super) async fn dial(peer: &Peer) -> Result<Self, End> {
        let stream = timeout(CONNECT_TIMEOUT, connect(&peer.address)).await;
        let connection = Self::new(stream.map_err(|_elapsed| End::NoConnection)??, Codec::new(peer.key));
        Ok(Self { receipt_by: Some(clock::now().boot.after(RECEIPT_TIMEOUT)), ..connection })
    }

    /// Cancel-safe.
    pub(super) async fn receive(&mut self) -> Result<Message, End> {
        loop {
            match self.codec.decode(&self.buffer[..self.filled]).map_err(|Invalid| End::Invalid)? {
                Decoded::Incomplete => match self.stream.read(&mut self.buffer[self.filled..]).await? {
                    0 => return Err(End::Closed),
                    count => self.filled += count,
                },
                Decoded::Frame(length, message) => {
                    self.buffer.copy_within(length..self.filled, 0);
                    self.filled -= length;
                    self.allowance.take_one(clock::now().boot)?;
                    if let Some(message) = message {
                        return Ok(message);
                    }
                }
            }
        }
    }

    /// Sends the `outgoing` messages, and reports the incoming ones. `event_of` refuses those of the wrong side.
    pub(super) async fn run(
        mut self,
        outgoing: &mut mpsc::Receiver<Message>,
        events: &mpsc::Sender<HeartbeatEvent>,
        is_idle: &AtomicBool,
        mut on_message: impl FnMut(),
        event_of: impl Fn(Message) -> Option<HeartbeatEvent>,
    ) -> Result<Infallible, End> {
        loop {
            let silence = OptionFuture::from(self.receipt_by.map(|by| sleep(by.since(clock::now().boot))));
            let message = tokio::select! {
                message = outgoing.recv() => {
                    self.send(&message.ok_or(End::Closed)?).await?;
                    continue;
                }
                message = self.receive() => message?,
                Some(()) = silence => return Err(End::Silent),
            };
            on_message();
            match message {
                Message::Receipt { .. } => {
                    self.receipt_by = self.receipt_by.map(|_| clock::now().boot.after(RECEIPT_TIMEOUT));
                    continue;
                }
                Message::Leader(_) => self.receipt_by = None,
                Message::Standby(StandbyMessage::Offer(_)) => {
                    self.send(&Message::Receipt { is_idle: is_idle.load(Ordering::Relaxed) }).await?;
                }
                Message::Standby(StandbyMessage::Promise { .. }) => {}
            }
            events.send(event_of(message).ok_or(End::Invalid)?).await.map_err(|_stopped| End::Closed)?;
        }
    }

    pub(super) async fn send(&mut self, message: &Message) -> io::Result<()> {
        self.stream.write_all(&self.codec.encode(message)).await
    }
}

/// hyper's connector speaks no HTTP. It races IPv6 and IPv4, and divides the time among the addresses of a name, so an
/// address that drops packets does not hide the others.
async fn connect(address: &str) -> io::Result<TcpStream> {
    let mut connector = HttpConnector::new();
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    match connector.oneshot(format!("http://{address}").parse().map_err(io::Error::other)?).await {
        Ok(stream) => Ok(stream.into_inner()),
        Err(error) => Err(match error.source().and_then(|source| source.downcast_ref().map(io::Error::kind)) {
            // The library calls this an elapsed deadline.
            Some(kind @ io::ErrorKind::TimedOut) => kind.into(),
            Some(_) | None => io::Error::other(error.source().unwrap_or(&error).to_string()),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_refused_but_not_the_offers_of_a_long_pause() {
        let start = Instant::from_nanos(0);
        for (pause, accepted) in [(Duration::ZERO, 40), (Duration::from_hours(1), 40 + 3_600)] {
            let mut allowance = Allowance::new(start);
            assert_eq!((0..10_000).find(|_| allowance.take_one(start.after(pause)).is_err()), Some(accepted));
        }
    }
}
