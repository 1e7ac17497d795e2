//! Sends requests at a rate that does not depend on how fast the server answers.
//!
//! The latency of an answer counts from the moment at which its request was due, not from when a connection was free.
//! So a stall of the server counts for every request that had to wait (Tene, "How NOT to Measure Latency", 2015). There
//! is only one thread, because it runs on one core, next to the server's core.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::os::fd::AsFd as _;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use support::Moment;

use crate::stats::Times;

/// With this many connections, one slow answer does not delay the next request. A sidecar rarely has as many pollers.
const CONNECTIONS: usize = 16;
/// A server that is more than this many requests behind cannot handle the rate. That is a finding, not a latency.
const BACKLOG_MAX: usize = 20_000;
/// The largest answer. An answer of `/leader` is a tenth as large.
const ANSWER_BYTES_MAX: usize = 8 * 1024;

/// How connections are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize, clap::ValueEnum)]
pub enum Connections {
    /// Each connection is opened only once.
    Kept,
    /// A new one for every request.
    Fresh,
}

impl Connections {
    pub const ALL: [Self; 2] = [Self::Kept, Self::Fresh];

    /// The name in tables and plots.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kept => "kept connections",
            Self::Fresh => "a connection per request",
        }
    }
}

/// The load to generate.
#[derive(Clone, Copy, Debug, clap::Args)]
pub struct Load {
    /// The server
    server: SocketAddr,
    /// Requests per second
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// For how many milliseconds to send requests
    millis: u64,
    /// How connections are used
    #[arg(ignore_case = true)]
    connections: Connections,
}

/// A connection, and the request on it.
struct LoadConnection {
    stream: Option<TcpStream>,
    due: Option<Moment>,
    answer: Vec<u8>,
}

/// Generates the load, and returns the latencies of all requests.
///
/// # Errors
/// When the server refuses, its answer is not HTTP, or it falls too far behind.
pub fn run(load: &Load) -> Result<Times> {
    let mut lanes: Vec<LoadConnection> =
        (0..CONNECTIONS).map(|_| LoadConnection { stream: None, due: None, answer: Vec::new() }).collect();
    let gap = Duration::from_secs(1) / load.rate;
    let amount = u32::try_from((Duration::from_millis(load.millis).as_nanos() / gap.as_nanos()).max(1))?;
    let begun = Moment::now().after(Duration::from_millis(10));
    let mut waiting: VecDeque<Moment> = VecDeque::new();
    let mut times = Times::default();
    let mut next = 0;
    while times.len() < usize::try_from(amount)? {
        while next < amount && begun.after(gap * next).passed() {
            waiting.push_back(begun.after(gap * next));
            next += 1;
        }
        ensure!(
            waiting.len() <= BACKLOG_MAX,
            "{} requests wait for an answer at {} per second: the server is too slow",
            waiting.len(),
            load.rate
        );
        for lane in lanes.iter_mut().filter(|lane| lane.due.is_none()) {
            let Some(due) = waiting.pop_front() else { break };
            lane.send(load, due)?;
        }
        let pause = if next < amount { begun.after(gap * next).remaining() } else { Duration::from_millis(10) };
        wait_for_any(&lanes, pause)?;
        for lane in lanes.iter_mut().filter(|lane| lane.due.is_some()) {
            if let Some(latency) = lane.receive(load.connections)? {
                times.push(latency);
            }
        }
    }
    Ok(times)
}

/// Waits until an answer can be read, but at most this long. Below a millisecond it does not sleep, because it has the
/// core to itself.
fn wait_for_any(lanes: &[LoadConnection], pause: Duration) -> Result<()> {
    let streams = lanes.iter().filter(|lane| lane.due.is_some()).filter_map(|lane| lane.stream.as_ref());
    let mut awaited: Vec<PollFd<'_>> = streams.map(|it| PollFd::new(it.as_fd(), PollFlags::POLLIN)).collect();
    let timeout = PollTimeout::try_from(pause.as_millis()).unwrap_or(PollTimeout::MAX);
    poll(&mut awaited, timeout).context("poll")?;
    Ok(())
}

impl LoadConnection {
    fn send(&mut self, load: &Load, due: Moment) -> Result<()> {
        if self.stream.is_none() {
            let stream = TcpStream::connect(load.server).context("connect")?;
            stream.set_nodelay(true)?;
            stream.set_nonblocking(true)?;
            self.stream = Some(stream);
        }
        let stream = self.stream.as_mut().context("opened above")?;
        let close = if load.connections == Connections::Fresh { "Connection: close\r\n" } else { "" };
        // The request is sent in one write, as clients do. It is smaller than any socket's buffer: it is taken whole,
        // or the connection is broken.
        let request = format!("GET /leader HTTP/1.1\r\nHost: localhost\r\n{close}\r\n");
        stream.write_all(request.as_bytes()).context("send")?;
        self.answer.clear();
        self.due = Some(due);
        Ok(())
    }

    fn receive(&mut self, connections: Connections) -> Result<Option<Duration>> {
        let (Some(stream), Some(due)) = (self.stream.as_mut(), self.due) else { return Ok(None) };
        let mut chunk = [0; ANSWER_BYTES_MAX];
        let read = match stream.read(&mut chunk) {
            Ok(0) => bail!("the server has closed the connection before it had answered"),
            Ok(read) => read,
            Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(None),
            Err(error) => return Err(error).context("receive"),
        };
        self.answer.extend_from_slice(&chunk[..read]);
        if !is_complete(&self.answer)? {
            return Ok(None);
        }
        if connections == Connections::Fresh {
            self.stream = None;
        }
        self.due = None;
        Ok(Some(Moment::now().since(due)))
    }
}

/// Whether a whole response with a `Content-Length` has arrived.
fn is_complete(answer: &[u8]) -> Result<bool> {
    ensure!(answer.len() <= ANSWER_BYTES_MAX, "an answer of more than {ANSWER_BYTES_MAX} bytes");
    let Some(head) = answer.windows(4).position(|four| four == b"\r\n\r\n") else { return Ok(false) };
    let text = std::str::from_utf8(&answer[..head]).context("the headers are not text")?;
    ensure!(text.starts_with("HTTP/1.1 "), "the answer is not HTTP: {text:?}");
    let length = text.lines().find_map(|line| {
        let (name, value) = line.split_once(':')?;
        name.eq_ignore_ascii_case("content-length").then(|| value.trim().parse::<usize>().ok())?
    });
    Ok(answer.len() >= head + 4 + length.context("an answer without Content-Length")?)
}
