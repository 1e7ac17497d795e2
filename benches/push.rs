//! `make bench-push`: how fast a change of the view reaches a waiting client. It also shows what a thousand event
//! streams cost in memory and in the latency of polls. A hundred of these streams are never read. Everything is
//! measured in one run, so that the figures can be compared.
//!
//! The local API runs in its own process, which is this program again. Like the sidecar, it uses one thread and its own
//! limits. This process tells it to change the view, and it returns the time of the change. Both processes read the
//! same boot clock.

#![expect(clippy::print_stdout, reason = "stdout is what the figures are for")]

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bellwether::api::{
    HttpConfig, HttpListen, Limits, LocalApi, Shared, SidecarInfo, StoreClients, raise_open_file_limit,
};
use bellwether::clock;
use bellwether::election::{KnownLeader, Lead, Participation, PublicState, StoreContact, View};
use bellwether::ids::{Epoch, Identity, Revision, Term};
use bellwether::jobs::Jobs;
use bellwether::locks::{self, LockSettings};
use bellwether::stores::contract::{ClaimsUser, ElectionName, Store as _};
use bellwether::stores::etcd::{ConfiguredEtcd, EtcdConfig};
use bellwether::survey::StoreReader;
use bellwether::telemetry::metrics::{ApiServerUse, Metrics};
use bellwether::time::{Instant, Until};
use bellwether::timings::{Timings, TimingsRequest};
use bellwether_core::model::StoreKind;
use tokio::io::AsyncReadExt;
use tokio::sync::{mpsc, watch};

/// With this many, twenty values are above the p99.
const CHANGES_DEFAULT: usize = 2000;
/// The number of open streams, and how many of them are never read.
const STREAMS: usize = 1000;
const UNREAD_STREAMS: usize = 100;
/// Changes before the measurement, so that the sockets that are never read are full: each takes a few hundred events.
const CHANGES_TO_FILL: usize = 1500;
/// Requests per round on each connection. Rounds without and with streams alternate, so that other load on the machine
/// affects both.
const REQUESTS: usize = 4000;
const CONNECTIONS: usize = 4;
const ROUNDS: usize = 3;
/// The time between changes, in the rounds with changes.
const CHANGE_INTERVAL: Duration = Duration::from_millis(500);

fn main() -> Result<()> {
    let argument = std::env::args().skip(1).find(|argument| argument != "--bench");
    if argument.as_deref() == Some("--serve") {
        return serve();
    }
    let changes = match argument {
        Some(number) => number.parse().with_context(|| format!("{number:?} is not a number of changes"))?,
        None => CHANGES_DEFAULT,
    };
    raise_open_file_limit(0)?;
    let mut server = Server::start()?;
    println!("from a change of the state until one client receives it, without other connections");
    print("  long poll", &mut by_long_poll(&mut server, changes)?);
    print("  events", &mut by_events(&mut server, changes)?);
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let (mut quiet, mut changing) = (Comparison::default(), Comparison::default());
    for round in 0..ROUNDS {
        quiet.without.extend(poll(&mut server, None)?);
        changing.without.extend(poll(&mut server, Some(CHANGE_INTERVAL))?);
        let alone = server.resident()?;
        let crowd = OpenStreams::open(&mut server, &runtime)?;
        let together = server.resident()?;
        quiet.with.extend(poll(&mut server, None)?);
        changing.with.extend(poll(&mut server, Some(CHANGE_INTERVAL))?);
        if round == 0 {
            println!("the same, with {STREAMS} streams open of which {UNREAD_STREAMS} are never read");
            print("  events", &mut by_events(&mut server, changes / 10)?);
            println!("resident memory of the server's process");
            println!("  no streams {alone} KiB, {STREAMS} streams {together} KiB");
        }
        drop(crowd);
    }
    println!(
        "/leader on {CONNECTIONS} kept connections, no streams and {STREAMS} of which {UNREAD_STREAMS} are never read"
    );
    quiet.print("  nothing changes");
    changing.print("  a change every 0.5 s");
    Ok(())
}

/// Serves a view that changes with each line on stdin. The reply to a line is the time of the change.
fn serve() -> Result<()> {
    raise_open_file_limit(0)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let any_port = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let http = HttpConfig { listen: vec![HttpListen::Tcp(any_port)], allow_remote_resign: false };
        // Clients that never read must stay connected.
        let limits = Limits { stall: Duration::from_hours(1), ..LocalApi::LIMITS };
        let local_api = LocalApi::bind(&http).await?.with_limits(limits);
        let about = SidecarInfo {
            identity: Identity::new("web-1"),
            election: "default/web".into(),
            part: Participation::Candidate,
            is_copy: false,
            timings: Timings::new(TimingsRequest::default()).map_err(|faults| anyhow::anyhow!("{faults:?}"))?,
            endpoints: vec!["http://localhost:2379".into()],
            record: None,
            allow_remote_resign: false,
            compat: None,
        };
        let (view, published) = watch::channel(Arc::new(view_after(0)));
        let (commands, _resignations) = mpsc::channel(1);
        let metrics = Arc::new(Metrics::new("web", &about.timings, ApiServerUse::Nothing)?);
        let election = ElectionName { name: "web".into(), namespace: "default".into() };
        let etcd = EtcdConfig { endpoints: Vec::new(), tls: None, auth: None };
        let lock = ConfiguredEtcd::new(election, "/bellwether/default/web".parse().map_err(anyhow::Error::msg)?, etcd);
        let jobs = Jobs::of_sidecar(&lock, &about.identity);
        let (identity, timings) = (about.identity.clone(), about.timings);
        let settings =
            LockSettings { identity, epoch: Epoch(0), timings, store: StoreKind::Etcd.capabilities(), seed: 1 };
        let (locks, _unused) = locks::start(lock.claims(ClaimsUser::Sidecar), settings);
        let reader = StoreReader::new(Arc::new(lock), about.timings);
        let shared = Shared::new(about, clock::now, published, commands, metrics, StoreClients { jobs, locks, reader });
        println!("{}", local_api.local_addrs().first().context("the local API has no TCP address")?);
        let serving = tokio::spawn(local_api.serve(shared));
        let (sender, mut lines) = mpsc::channel(1);
        let reader = std::thread::spawn(move || {
            for _ in std::io::stdin().lines() {
                if sender.blocking_send(()).is_err() {
                    break;
                }
            }
        });
        let mut changes = 0;
        while let Some(()) = lines.recv().await {
            changes += 1;
            let drawn = Arc::new(view_after(changes));
            let at = clock::now().boot;
            view.send_replace(drawn);
            println!("{}", at.nanos());
        }
        serving.abort();
        reader.join().map_err(|_panic| anyhow::anyhow!("the reader of stdin panicked"))
    })
}

/// The view after this many changes. It leads at even numbers, and stands by at odd ones.
fn view_after(changes: u64) -> View {
    let now = clock::now();
    let leads = changes.is_multiple_of(2);
    let term = Term { epoch: Epoch(0), token: Revision(48_213) };
    let until = Until::from_renewal(now, Duration::from_hours(1), Duration::from_secs(3));
    View {
        version: changes,
        answer_version: changes,
        state: if leads { PublicState::Leading } else { PublicState::Standby },
        lead: leads.then_some(Lead { term, until }),
        leader: leads.then(|| KnownLeader { identity: Identity::new("web-1"), term }),
        contact: StoreContact::Connected,
        not_leading: None,
        ..View::starting(term.epoch, now.wall)
    }
}

/// The server process.
struct Server {
    process: Child,
    commands: ChildStdin,
    answers: BufReader<ChildStdout>,
    address: SocketAddr,
}

impl Server {
    fn start() -> Result<Self> {
        let mut process = Command::new(std::env::current_exe()?)
            .arg("--serve")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let commands = process.stdin.take().context("stdin is not a pipe")?;
        let mut answers = BufReader::new(process.stdout.take().context("stdout is not a pipe")?);
        let mut address = String::new();
        answers.read_line(&mut address)?;
        let address = address.trim().parse().with_context(|| format!("no address: {address:?}"))?;
        Ok(Self { process, commands, answers, address })
    }

    /// Changes the view, and returns the time of the change.
    fn change(&mut self) -> Result<Instant> {
        self.commands.write_all(b"\n")?;
        let mut at = String::new();
        self.answers.read_line(&mut at)?;
        Ok(Instant::from_nanos(at.trim().parse().with_context(|| format!("no time: {at:?}"))?))
    }

    /// The resident memory in KiB.
    fn resident(&self) -> Result<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id()))?;
        let line = status.lines().find(|line| line.starts_with("VmRSS:")).context("no VmRSS")?;
        Ok(line.split_whitespace().nth(1).context("no number")?.parse()?)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It may have ended already. Then there is nothing left to do.
        let _ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// A connection on which whole answers are read.
struct Connection {
    socket: TcpStream,
    received: Vec<u8>,
}

impl Connection {
    fn open(address: SocketAddr) -> Result<Self> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(Duration::from_secs(30)))?;
        Ok(Self { socket, received: Vec::new() })
    }

    fn send(&mut self, target: &str) -> Result<()> {
        Ok(self.socket.write_all(format!("GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes())?)
    }

    /// Reads up to and including `end`.
    fn read_to(&mut self, end: &[u8]) -> Result<String> {
        loop {
            if let Some(at) = self.received.windows(end.len()).position(|bytes| bytes == end) {
                return Ok(String::from_utf8(self.received.drain(..at + end.len()).collect())?);
            }
            let mut bytes = [0; 4096];
            let length = self.socket.read(&mut bytes)?;
            ensure!(length > 0, "closed after {:?}", String::from_utf8_lossy(&self.received));
            self.received.extend_from_slice(&bytes[..length]);
        }
    }

    /// One answer, with its headers. The body is one line of JSON.
    fn answer(&mut self) -> Result<String> {
        self.read_to(b"}\n")
    }

    fn event(&mut self) -> Result<String> {
        self.read_to(b"\n\n")
    }
}

fn version(answer: &str) -> Result<String> {
    let (_, rest) = answer.split_once("\"version\":\"").with_context(|| format!("no version: {answer}"))?;
    Ok(rest.split('"').next().unwrap_or_default().to_owned())
}

fn by_long_poll(server: &mut Server, changes: usize) -> Result<Vec<Duration>> {
    let mut client = Connection::open(server.address)?;
    client.send("/leader")?;
    let mut seen = version(&client.answer()?)?;
    let mut took = Vec::with_capacity(changes);
    for _ in 0..changes {
        client.send(&format!("/leader?wait=1m&seen={seen}"))?;
        // The request must be waiting when the view changes.
        std::thread::sleep(Duration::from_millis(1));
        let changed_at = server.change()?;
        seen = version(&client.answer()?)?;
        took.push(clock::now().boot.since(changed_at));
    }
    Ok(took)
}

fn by_events(server: &mut Server, changes: usize) -> Result<Vec<Duration>> {
    let mut client = Connection::open(server.address)?;
    client.send("/events")?;
    client.read_to(b"\r\n\r\n")?;
    client.event()?;
    let mut took = Vec::with_capacity(changes);
    for _ in 0..changes {
        std::thread::sleep(Duration::from_millis(1));
        let changed_at = server.change()?;
        client.event()?;
        took.push(clock::now().boot.since(changed_at));
    }
    Ok(took)
}

/// Open streams. Most of them are read as fast as events arrive.
struct OpenStreams {
    readers: Vec<tokio::task::JoinHandle<()>>,
    never_read: Vec<TcpStream>,
}

impl OpenStreams {
    fn open(server: &mut Server, runtime: &tokio::runtime::Runtime) -> Result<Self> {
        let mut crowd = Self { readers: Vec::new(), never_read: Vec::new() };
        for stream in 0..STREAMS {
            let mut connection = Connection::open(server.address)?;
            connection.send("/events")?;
            connection.event()?;
            if stream < UNREAD_STREAMS {
                crowd.never_read.push(connection.socket);
                continue;
            }
            connection.socket.set_nonblocking(true)?;
            let _inside = runtime.enter();
            let mut socket = tokio::net::TcpStream::from_std(connection.socket)?;
            crowd.readers.push(runtime.spawn(async move {
                let mut bytes = [0; 4096];
                while socket.read(&mut bytes).await.is_ok_and(|length| length > 0) {}
            }));
        }
        for _ in 0..CHANGES_TO_FILL {
            server.change()?;
        }
        // By then, all clients have received the changes, and the process has settled.
        std::thread::sleep(Duration::from_secs(1));
        Ok(crowd)
    }
}

impl Drop for OpenStreams {
    fn drop(&mut self) {
        self.never_read.clear();
        for reader in &self.readers {
            reader.abort();
        }
        std::thread::sleep(Duration::from_secs(1));
    }
}

/// The duration of each of many requests. Each connection sends one after another.
fn poll(server: &mut Server, change_interval: Option<Duration>) -> Result<Vec<Duration>> {
    let address = server.address;
    let polling: Vec<_> = (0..CONNECTIONS)
        .map(|_| {
            std::thread::spawn(move || -> Result<Vec<Duration>> {
                let mut client = Connection::open(address)?;
                let mut took = Vec::with_capacity(REQUESTS);
                for _ in 0..REQUESTS {
                    let asked = clock::now().boot;
                    client.send("/leader")?;
                    client.answer()?;
                    took.push(clock::now().boot.since(asked));
                    std::thread::sleep(Duration::from_micros(500));
                }
                Ok(took)
            })
        })
        .collect();
    while polling.iter().any(|thread| !thread.is_finished()) {
        std::thread::sleep(change_interval.unwrap_or(Duration::from_millis(50)));
        if change_interval.is_some() {
            server.change()?;
        }
    }
    let mut took = Vec::with_capacity(CONNECTIONS * REQUESTS);
    for thread in polling {
        took.extend(thread.join().map_err(|_panic| anyhow::anyhow!("a poller panicked"))??);
    }
    Ok(took)
}

/// The same measurement without and with streams.
#[derive(Default)]
struct Comparison {
    without: Vec<Duration>,
    with: Vec<Duration>,
}

impl Comparison {
    fn print(&mut self, what: &str) {
        self.without.sort_unstable();
        self.with.sort_unstable();
        print!("{what:<24}");
        for part in [50, 95, 99] {
            let (without, with) = (millis(&self.without, part), millis(&self.with, part));
            print!("p{part} {without:>6.3} / {with:>6.3} ms ({:.2}x)   ", with / without);
        }
        println!("({} requests each)", self.with.len());
    }
}

fn print(what: &str, took: &mut [Duration]) {
    took.sort_unstable();
    println!(
        "{what:<24}p50 {:>7.3} ms   p95 {:>7.3} ms   p99 {:>7.3} ms   max {:>7.3} ms   ({} changes)",
        millis(took, 50),
        millis(took, 95),
        millis(took, 99),
        millis(took, 100),
        took.len()
    );
}

fn millis(sorted: &[Duration], part: usize) -> f64 {
    sorted[(sorted.len() * part / 100).min(sorted.len() - 1)].as_secs_f64() * 1e3
}
