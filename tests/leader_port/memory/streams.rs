//! Streams of HTTP/2 that stall in both directions, through a standby and the leader.

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::socket::{Backlog, listen};
use support::sidecar::LockStore;
use support::{Moment, Wait, figure, skip};

use super::peer::{FRAME_BYTES_MAX, HUGE_WINDOW, Messages, Peer, Stream, field};
use super::{HTTP_LIMIT_BYTES, Memory, PLACES, PROGRAM_BYTES, growth, lacks};
use crate::fixture::{HTTP, Replica};

/// When nothing has moved for this long, all buffers are full.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// A debug build needs minutes for millions of frames. Only a few KiB move between two pauses, so these are short.
const FILLING: Wait = Wait::OFTEN.within(Duration::from_mins(15)).every(Duration::from_micros(200));

/// How a client or an application stops the bodies that come to it.
#[derive(Clone, Copy, Debug)]
enum Stall {
    /// It reads its socket, but allows each stream only so many bytes.
    Window(u32),
    /// It allows everything, but does not read its socket.
    Socket,
}

impl Stall {
    const fn window(self) -> u32 {
        match self {
            Self::Window(bytes) => bytes,
            Self::Socket => HUGE_WINDOW,
        }
    }
}

/// What heads and trailers have besides the necessary.
#[derive(Clone, Copy, Debug)]
enum Headers {
    None,
    Large,
    Many,
}

impl Headers {
    /// They fill most of a limit of this size, for which each header counts 32 bytes more than its text. Many are
    /// almost as many as a request may have.
    fn within(self, limit: usize) -> Vec<u8> {
        match self {
            Self::None => Vec::new(),
            Self::Large => field("large", &"0".repeat(limit - 1024)),
            Self::Many => {
                (0..250).flat_map(|at| field(&format!("x{at:03x}"), &"0".repeat((limit - 1024) / 250 - 36))).collect()
            }
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Shape {
    streams: usize,
    connections: usize,
    messages: Messages,
    headers: Headers,
    client: Stall,
    application: Stall,
    is_answered: bool,
}

const FEW: Shape = Shape {
    streams: 24,
    connections: 1,
    messages: Messages::Dense(32),
    headers: Headers::None,
    client: Stall::Window(0),
    application: Stall::Window(0),
    is_answered: true,
};

struct Scene {
    shape: Shape,
    /// The leader and the standby, and what each has needed before the first stream.
    replicas: [(Replica, Memory); 2],
    listener: TcpListener,
    clients: Vec<Peer>,
    applications: Vec<Peer>,
    _store: LockStore,
}

fn streams(peers: &[Peer]) -> impl Iterator<Item = &Stream> {
    peers.iter().flat_map(|peer| peer.streams.values())
}

impl Scene {
    /// Returns when all streams are open.
    fn open(shape: Shape) -> Result<Self> {
        let store = LockStore::file()?;
        let (leader, standby) = Replica::bare_pair(|name| store.sidecar(name).with(&HTTP))?;
        let (listener, port) = (TcpListener::bind(leader.application)?, standby.port);
        listener.set_nonblocking(true)?;
        listen(&listener, Backlog::MAXCONN)?;
        let before = [Memory::of(&leader.sidecar)?, Memory::of(&standby.sidecar)?];
        let replicas = [(leader, before[0]), (standby, before[1])];
        let mut scene =
            Self { shape, replicas, listener, clients: Vec::new(), applications: Vec::new(), _store: store };
        let answer = [field(":status", "200"), shape.headers.within(64 << 10)].concat();
        // A few at a time, because a request waits only some seconds for a busy sidecar.
        for at in 0..shape.streams {
            if at < shape.connections {
                scene.clients.push(Peer::client(TcpStream::connect(port)?, shape.client.window())?);
            }
            scene.request(at);
            if (at + 1).is_multiple_of(16) || at + 1 == shape.streams {
                scene.run("the streams are open", |scene| {
                    if shape.is_answered {
                        scene.applications.iter_mut().for_each(|application| application.answer(&answer));
                    }
                    scene.check_that_none_has_ended()?;
                    let last = if shape.is_answered { &scene.clients } else { &scene.applications };
                    Ok(streams(last).filter(|stream| stream.has_head).count() > at)
                })?;
            }
        }
        Ok(scene)
    }

    fn request(&mut self, at: usize) {
        let start = [(":method", "POST"), (":scheme", "http"), (":authority", "web"), (":path", "/")];
        let start = start.map(|(name, value)| field(name, value)).concat();
        self.clients[at % self.shape.connections].request(&[start, self.shape.headers.within(32 << 10)].concat());
    }

    fn peers(&mut self) -> impl Iterator<Item = &mut Peer> {
        self.clients.iter_mut().chain(&mut self.applications)
    }

    /// `true`: some bytes have moved.
    fn exchange(&mut self) -> Result<bool> {
        while let Ok((socket, _)) = self.listener.accept() {
            self.applications.push(Peer::application(socket, self.shape.application.window())?);
        }
        self.peers().try_fold(false, |has_moved, peer| Ok(peer.exchange()? || has_moved))
    }

    /// Moves bytes until `step` returns `true`.
    fn run(&mut self, what: &str, mut step: impl FnMut(&mut Self) -> Result<bool>) -> Result<()> {
        let done = Wait::OFTEN.until(what, || {
            while self.exchange()? {}
            step(self)
        });
        done.with_context(|| self.logs())
    }

    /// Sends until the sidecars take no more.
    fn fill(&mut self, mut send: impl FnMut(&mut Peer) -> Result<()>) -> Result<()> {
        let (client, application, mut last_move) = (self.shape.client, self.shape.application, Moment::now());
        self.clients.iter_mut().for_each(|peer| peer.reads = matches!(client, Stall::Window(_)));
        self.applications.iter_mut().for_each(|peer| peer.reads = matches!(application, Stall::Window(_)));
        let filled = FILLING.until("all buffers are full", || {
            loop {
                self.peers().try_for_each(&mut send)?;
                if !self.exchange()? {
                    // A peer that reads knows its windows, and a sidecar must take what these allow.
                    let is_full = self.peers().all(|peer| !peer.reads || peer.has_sent_all());
                    return Ok(is_full && last_move.after(QUIET_TIME).passed());
                }
                last_move = Moment::now();
                // A sidecar that takes everything must not use up the machine's memory.
                let bytes: usize = self.peers().flat_map(|peer| peer.streams.values()).map(|it| it.sent).sum();
                ensure!(bytes < 2 << 30, "the sidecars take data without an end");
            }
        });
        filled.with_context(|| self.logs())
    }

    fn fill_bodies(&mut self) -> Result<()> {
        let messages = self.shape.messages;
        self.fill(|peer| peer.send(messages))
    }

    fn logs(&self) -> String {
        self.replicas.each_ref().map(|(replica, _)| replica.sidecar.log_tail()).join("\n")
    }

    fn check_that_none_has_ended(&self) -> Result<()> {
        let ended =
            streams(&self.clients).chain(streams(&self.applications)).find(|it| it.has_end || it.reset.is_some());
        ensure!(ended.is_none(), "{ended:?}");
        Ok(())
    }

    /// Checks that each sidecar has needed no more than the share of these streams in the charts' limit.
    fn check_memory(&self, when: &str) -> Result<()> {
        let limit = (HTTP_LIMIT_BYTES - PROGRAM_BYTES) * u64::try_from(self.shape.streams)? / u64::from(PLACES);
        let mut most = 0;
        for (replica, before) in &self.replicas {
            let now = Memory::of(&replica.sidecar)?;
            let (all, name) = (growth(now, *before), replica.sidecar.identity());
            figure(&format!("{name}, {when}"), format!("{} MiB, {} in buffers", all >> 20, now.buffers >> 20));
            most = most.max(all);
        }
        ensure!(most <= limit, "{} KiB, but the limit is {} KiB: {:?}", most >> 10, limit >> 10, self.shape);
        Ok(())
    }
}

#[test]
fn streams_of_small_messages_that_nobody_reads_keep_to_their_share_of_memory_and_lose_nothing() -> Result<()> {
    if let Some(reason) = lacks()? {
        return skip(reason);
    }
    let mut scene = Scene::open(FEW)?;
    scene.fill_bodies()?;
    scene.check_memory("stalled")?;
    for peer in scene.peers() {
        peer.set_window(HUGE_WINDOW);
        peer.end(&[]);
    }
    scene.run("all streams end", |scene| {
        Ok(streams(&scene.clients).chain(streams(&scene.applications)).all(|it| it.has_end || it.reset.is_some()))
    })?;
    for (from, to) in [(&scene.clients, &scene.applications), (&scene.applications, &scene.clients)] {
        let mut sent: Vec<_> = streams(from).map(|stream| stream.sent).collect();
        let mut received: Vec<_> =
            streams(to).filter(|it| it.has_end && !it.is_garbled).map(|it| it.received).collect();
        sent.sort_unstable();
        received.sort_unstable();
        ensure!(sent[0] > 0 && sent == received, "{sent:?} were sent, and {received:?} received");
    }
    Ok(())
}

mod soak {
    use super::*;

    /// One connection has no room for the further streams.
    const ALL: Shape =
        Shape { streams: PLACES as usize, connections: 2, messages: Messages::Dense(FRAME_BYTES_MAX), ..FEW };
    const APART: Shape = Shape { connections: ALL.streams, ..ALL };
    /// The port keeps the start of an upload until the answer, because the application may still refuse the stream.
    const UNANSWERED: Shape = Shape { application: Stall::Window(127 << 10), is_answered: false, ..APART };

    /// Stalls all streams, and then adds as many again. Some of these wait for a place, and the rest is refused.
    fn fits(shape: Shape) -> Result<()> {
        if let Some(reason) = lacks()? {
            return skip(reason);
        }
        let mut scene = Scene::open(shape)?;
        scene.fill_bodies()?;
        scene.check_that_none_has_ended()?;
        // No window holds trailers back.
        let trailers = [shape.headers.within(32 << 10), shape.headers.within(64 << 10)];
        if !trailers[0].is_empty() {
            scene.clients.iter_mut().for_each(|client| client.end(&trailers[0]));
            scene.applications.iter_mut().for_each(|application| application.end(&trailers[1]));
            scene.fill_bodies()?;
        }
        scene.replicas.iter().try_for_each(|(replica, _)| replica.wait_for_metric("open_connections", PLACES))?;
        scene.check_memory("stalled")?;
        (0..shape.streams).for_each(|at| scene.request(at));
        scene.fill_bodies()?;
        scene.check_memory("with streams that wait")?;
        ensure!(streams(&scene.applications).count() == shape.streams, "a further stream has got a place");
        Ok(())
    }

    #[test]
    fn large_frames_fit_into_the_charts_memory_limit() -> Result<()> {
        fits(ALL)
    }

    #[test]
    fn small_frames_fit() -> Result<()> {
        fits(Shape { messages: Messages::Dense(128), ..ALL })
    }

    /// All streams would need too long for so many frames.
    #[test]
    fn tiny_frames_and_those_between_other_traffic_keep_to_their_share() -> Result<()> {
        if let Some(reason) = lacks()? {
            return skip(reason);
        }
        [Messages::Dense(2), Messages::Sparse(512)].into_iter().try_for_each(|messages| {
            let mut scene = Scene::open(Shape { messages, ..FEW })?;
            scene.fill_bodies()?;
            scene.check_that_none_has_ended()?;
            scene.check_memory("stalled")
        })
    }

    #[test]
    fn streams_with_a_connection_each_fit() -> Result<()> {
        fits(APART)
    }

    #[test]
    fn clients_that_do_not_read_their_sockets_fit() -> Result<()> {
        [ALL, APART].into_iter().try_for_each(|shape| fits(Shape { client: Stall::Socket, ..shape }))
    }

    #[test]
    fn an_application_that_does_not_read_its_sockets_fits() -> Result<()> {
        [ALL, APART].into_iter().try_for_each(|shape| fits(Shape { application: Stall::Socket, ..shape }))
    }

    #[test]
    fn uploads_that_are_read_in_part_and_never_answered_fit() -> Result<()> {
        fits(Shape { headers: Headers::Large, ..UNANSWERED })
    }

    #[test]
    fn large_heads_and_trailers_fit() -> Result<()> {
        fits(Shape { headers: Headers::Large, ..APART })
    }

    #[test]
    fn heads_and_trailers_with_many_headers_fit() -> Result<()> {
        fits(Shape { headers: Headers::Many, ..APART })
    }

    #[test]
    fn unanswered_uploads_with_many_headers_fit() -> Result<()> {
        fits(Shape { headers: Headers::Many, ..UNANSWERED })
    }

    /// No window holds them back either. The port may drop them, or end their stream.
    #[test]
    fn interim_answers_that_nobody_reads_fit() -> Result<()> {
        if let Some(reason) = lacks()? {
            return skip(reason);
        }
        let mut scene = Scene::open(Shape { client: Stall::Socket, is_answered: false, ..FEW })?;
        scene.fill(|_| Ok(()))?;
        let hint = [field(":status", "103"), Headers::Large.within(4096)].concat();
        (0..500).for_each(|_| scene.applications.iter_mut().for_each(|application| application.hint(&hint)));
        scene.fill(|_| Ok(()))?;
        scene.check_memory("stalled")
    }
}
