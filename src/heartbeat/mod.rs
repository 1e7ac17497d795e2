//! The heartbeat between a leader and its deputy, over TCP. The core has all its rules. This adapter signs and checks the
//! messages, and guards the port.
//!
//! It runs on the election's thread on purpose: a sidecar whose election is stuck must send no pings and no promises.

mod connection;
mod listener;
mod probe;
mod silent_leader;
mod wire;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bellwether_election::{CALLERS_MAX, HeartbeatEffect, HeartbeatEvent, HeartbeatKey, Offer, Peer, StandbyMessage};
use bellwether_types::ids::{CallerId, DialId, MachineId, Revision};
use ring::digest::{SHA256, digest};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinError, JoinSet};

use self::connection::{Connection, End};
use self::listener::Proven;
pub use self::probe::{PortState, probe};
pub use self::silent_leader::SilentLeader;
use self::wire::{Codec, Message};
use crate::telemetry::metrics::Refusals;

/// The core has at most four pings open. If a connection falls further behind, its other side does not read.
const OUTGOING_MAX: usize = 16;

/// `--heartbeat-port`, and where the other sidecars reach it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeartbeatConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// `host:port`
    pub advertise: Arc<str>,
    /// `--machine`
    pub machine: Option<String>,
}

impl HeartbeatConfig {
    /// What this process writes into the lock. `machine` is `--machine`, or its default.
    #[must_use]
    pub fn peer(&self, key: HeartbeatKey, machine: &str) -> Peer {
        let hash = digest(&SHA256, machine.as_bytes());
        let machine = MachineId(u64::from_be_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes")));
        Peer { address: Arc::clone(&self.advertise), key, machine }
    }
}

/// A connection, by who has made it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Link {
    Caller(CallerId),
    Dial(DialId),
}

impl Link {
    const fn of(event: &HeartbeatEvent) -> Self {
        match event {
            HeartbeatEvent::Heard(id, _) | HeartbeatEvent::CallerGone(id) => Self::Caller(*id),
            HeartbeatEvent::Pinged(id, _) | HeartbeatEvent::Closed(id, _) => Self::Dial(*id),
        }
    }

    fn event_of(self, message: Message) -> Option<HeartbeatEvent> {
        match (self, message) {
            (Self::Caller(id), Message::Standby(message)) => Some(HeartbeatEvent::Heard(id, message)),
            (Self::Dial(id), Message::Leader(ping)) => Some(HeartbeatEvent::Pinged(id, ping)),
            (Self::Caller(_), Message::Leader(_))
            | (Self::Dial(_), Message::Standby(_))
            | (_, Message::Receipt { .. }) => None,
        }
    }

    fn end(self, why: &str) -> HeartbeatEvent {
        match self {
            Self::Caller(id) => HeartbeatEvent::CallerGone(id),
            Self::Dial(id) => HeartbeatEvent::Closed(id, why.into()),
        }
    }
}

/// What the task of one connection needs.
struct LinkTask {
    link: Link,
    outgoing: mpsc::Receiver<Message>,
    events: mpsc::Sender<HeartbeatEvent>,
    is_idle: Arc<AtomicBool>,
}

impl LinkTask {
    /// The leader's side.
    async fn answer(mut self, connection: Connection) {
        let end = self.run(connection, || {}).await;
        self.report(&end).await;
    }

    /// The standby's side.
    async fn call(mut self, peer: Peer, token: Revision, silent_leader: Option<SilentLeader>) {
        let mut has_answered = false;
        let on_message = || {
            has_answered = true;
            if let Some(leader) = &silent_leader {
                leader.on_answer(token);
            }
        };
        let end = match Connection::dial(&peer).await {
            Ok(connection) => self.run(connection, on_message).await,
            Err(end) => end,
        };
        let Some(leader) = silent_leader.filter(|_| has_answered) else { return self.report(&end).await };
        leader.on_break(token);
        self.report(&end).await;
        leader.ask(token, &peer).await;
    }

    async fn run(&mut self, connection: Connection, on_message: impl FnMut()) -> End {
        let Self { link, outgoing, events, is_idle } = self;
        let Err(end) = connection.run(outgoing, events, is_idle, on_message, |message| link.event_of(message)).await;
        end
    }

    async fn report(&self, end: &End) {
        self.events.send(self.link.end(&end.to_string())).await.ok();
    }
}

/// Carries out the core's effects on the heartbeat.
pub struct Heartbeat {
    /// The listener, and one task for each connection.
    tasks: JoinSet<()>,
    /// The connections that the core knows. It limits their number.
    links: HashMap<Link, (mpsc::Sender<Message>, AbortHandle)>,
    proven: mpsc::Receiver<Proven>,
    events: (mpsc::Sender<HeartbeatEvent>, mpsc::Receiver<HeartbeatEvent>),
    /// The ends of connections that this side has closed, because they were stuck.
    stuck: Vec<HeartbeatEvent>,
    callers: u64,
    is_idle: Arc<AtomicBool>,
    /// Only with a leader port.
    silent_leader: Option<SilentLeader>,
}

impl Heartbeat {
    /// Serves the port. `key` is that of this process.
    #[must_use]
    pub fn start(
        listener: TcpListener,
        key: HeartbeatKey,
        refusals: Refusals,
        silent_leader: Option<SilentLeader>,
    ) -> Self {
        let (prove, proven) = mpsc::channel(1);
        let mut tasks = JoinSet::new();
        tasks.spawn(listener::serve(listener, Codec::new(key), prove, refusals));
        Self {
            tasks,
            links: HashMap::new(),
            proven,
            events: mpsc::channel(CALLERS_MAX),
            stuck: Vec::new(),
            callers: 0,
            is_idle: Arc::default(),
            silent_leader,
        }
    }

    /// Sets what the port tells `bellwether force-release`. Call this after each turn of the candidate.
    pub fn set_idle(&self, is_idle: bool) {
        self.is_idle.store(is_idle, Ordering::Relaxed);
    }

    /// Never waits.
    pub fn carry_out(&mut self, effect: HeartbeatEffect) {
        match effect {
            HeartbeatEffect::Ping(id, ping) => self.send(Link::Caller(id), Message::Leader(ping)),
            HeartbeatEffect::Send(id, message) => self.send(Link::Dial(id), Message::Standby(message)),
            HeartbeatEffect::HangUp(id) => self.close(Link::Caller(id)),
            HeartbeatEffect::Close(id) => self.close(Link::Dial(id)),
            HeartbeatEffect::Dial(id, peer, offer) => {
                let (silent_leader, token) = (self.silent_leader.clone(), offer.token);
                self.open(Link::Dial(id), |task| task.call(peer, token, silent_leader));
                self.send(Link::Dial(id), Message::Standby(StandbyMessage::Offer(offer)));
            }
        }
    }

    fn open<Run: Future<Output = ()> + Send + 'static>(&mut self, link: Link, run: impl FnOnce(LinkTask) -> Run) {
        let (sender, outgoing) = mpsc::channel(OUTGOING_MAX);
        let task = LinkTask { link, outgoing, events: self.events.0.clone(), is_idle: Arc::clone(&self.is_idle) };
        self.links.insert(link, (sender, self.tasks.spawn(run(task))));
    }

    fn send(&mut self, link: Link, message: Message) {
        let sent = self.links.get(&link).map(|(sender, _)| sender.try_send(message));
        // A message must not be left out, so the connection ends instead.
        if let Some(Err(mpsc::error::TrySendError::Full(_))) = sent {
            self.close(link);
            self.stuck.push(link.end("the other side does not read"));
        }
    }

    fn close(&mut self, link: Link) {
        if let Some((_, task)) = self.links.remove(&link) {
            task.abort();
        }
    }

    /// The next event for the core. Cancel-safe.
    ///
    /// # Errors
    /// When a task has panicked.
    pub async fn next_event(&mut self) -> Result<HeartbeatEvent, JoinError> {
        loop {
            if let Some(end) = self.stuck.pop() {
                return Ok(end);
            }
            tokio::select! {
                biased;
                Some(ended) = self.tasks.join_next() => ended.or_else(|it| if it.is_panic() { Err(it) } else { Ok(()) })?,
                Some(event) = self.events.1.recv() => {
                    if self.is_wanted(&event) {
                        return Ok(event);
                    }
                }
                Some((connection, offer)) = self.proven.recv() => return Ok(self.admit(connection, offer)),
            }
        }
    }

    /// An event can have waited while the core closed its connection.
    fn is_wanted(&mut self, event: &HeartbeatEvent) -> bool {
        match event {
            HeartbeatEvent::Heard(..) | HeartbeatEvent::Pinged(..) => self.links.contains_key(&Link::of(event)),
            HeartbeatEvent::CallerGone(_) | HeartbeatEvent::Closed(..) => self.links.remove(&Link::of(event)).is_some(),
        }
    }

    fn admit(&mut self, connection: Connection, offer: Offer) -> HeartbeatEvent {
        self.callers += 1;
        let id = CallerId(self.callers);
        self.open(Link::Caller(id), |task| task.answer(connection));
        self.send(Link::Caller(id), Message::Receipt { is_idle: self.is_idle.load(Ordering::Relaxed) });
        HeartbeatEvent::Heard(id, StandbyMessage::Offer(offer))
    }
}
