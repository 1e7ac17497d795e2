//! The leader port, compared with HAProxy in one thread.
//!
//! The proxy has the first core to itself, also if it is two processes in a row. `wrk` and the application, an nginx, share the second.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};
use support::ports::free_loopback_address;
use support::{HttpClient, Moment, Process, wait_for};

use crate::amounts::Amounts;
use crate::environment::Programs;
use crate::group::WAIT_TIMEOUT;
use crate::markdown::table;
use crate::poll::{CLIENT_CORE, SERVER_CORE, pinned, wrk};
use crate::process_cost::used;
use crate::stats::{Times, median, three_digits, whole, written};

/// The rounds of each proxy with each load.
pub const AMOUNTS: Amounts<usize> = Amounts { whole: 9, quick: 1 };
const DOWNLOAD_BYTES: u64 = 4 << 20;
/// Each load with the path and the arguments for `wrk`.
const LOADS: [(&str, &str, &[&str]); 4] = [
    ("GET, kept connections", "/", &["--connections", "32"]),
    ("POST of 1 KiB, kept connections", "/", &["--connections", "32", "--script", POST_SCRIPT]),
    ("a connection per request", "/", &["--connections", "32", "--header", "Connection: close"]),
    ("downloads of 4 MiB", "/large", &["--connections", "8"]),
];
const POST_SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/post.lua");
const DOWNLOADS: &str = "500";
const NEWCOMERS: usize = 250;

/// Each figure is that of Bellwether, and then that of HAProxy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PortResult {
    pub protocol: String,
    /// Through a standby and the leader, or through HAProxy twice.
    pub has_two_hops: bool,
    /// Answers per second of the proxy's CPU time, by load.
    pub rates: Vec<(String, [f64; 2])>,
    /// Until many new connections have their answers, beside many downloads.
    pub newcomers: [Times; 2],
}

struct Proxy {
    address: SocketAddr,
    processes: Vec<Process>,
}

impl PortResult {
    pub const fn way(&self) -> &'static str {
        if self.has_two_hops { "two hops" } else { "one hop" }
    }
}

pub fn measure(programs: &Programs, rounds: usize) -> Result<Vec<PortResult>> {
    let (_, files) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, files, files)?;
    let (folder, application) = (tempfile::tempdir()?, free_loopback_address()?);
    fs::File::create(folder.path().join("large"))?.set_len(DOWNLOAD_BYTES)?;
    let http = format!(
        "sendfile on; keepalive_requests 1000000000;
         server {{ listen {application} backlog=4096; root .; location = / {{ return 200 ok; }} }}"
    );
    let _nginx = Process::spawn(pinned(CLIENT_CORE, &support::nginx::command(folder.path(), &http)?))?;
    let of_way = |(protocol, has_two_hops): (&str, bool)| {
        let folder = tempfile::tempdir()?;
        let ours = |port, _| Ok(bellwether(programs, protocol, port, application, folder.path()));
        let theirs = |port, next| haproxy(protocol, port, next, folder.path());
        let proxies =
            [Proxy::start(has_two_hops, application, ours)?, Proxy::start(has_two_hops, application, theirs)?];
        let rates = LOADS.iter().map(|(load, path, arguments)| {
            let rates = in_turns(&proxies, rounds, |proxy| proxy.rate(path, arguments))?;
            Ok(((*load).to_owned(), rates.map(|rates| median(rates).unwrap_or_default())))
        });
        let rates = rates.collect::<Result<_>>()?;
        let newcomers = in_turns(&proxies, rounds, Proxy::time_of_newcomers)?.map(Times::from_iter);
        Ok(PortResult { protocol: protocol.to_owned(), has_two_hops, rates, newcomers })
    };
    [("tcp", false), ("http", false), ("http", true)].into_iter().map(of_way).collect()
}

fn in_turns<T>(proxies: &[Proxy; 2], rounds: usize, one: impl Fn(&Proxy) -> Result<T>) -> Result<[Vec<T>; 2]> {
    let mut all = [Vec::new(), Vec::new()];
    for _ in 0..rounds {
        for (proxy, all) in proxies.iter().zip(&mut all) {
            all.push(one(proxy)?);
        }
    }
    Ok(all)
}

fn bellwether(programs: &Programs, protocol: &str, port: SocketAddr, to: SocketAddr, folder: &Path) -> Command {
    let mut command = Command::new(&programs.bellwether);
    command.args(["run", "--election", protocol, "--log-level", "error", "--lock-dir"]).arg(folder);
    command.args(["--http", "127.0.0.1:0", "--telemetry", "127.0.0.1:0", "--advertise", "127.0.0.1"]);
    command.args(["--leader-port", &port.to_string(), "--forward", &to.port().to_string()]);
    command.args(["--forward-protocol", protocol, "--identity", &format!("web-{}", port.port())]);
    command
}

fn haproxy(mode: &str, port: SocketAddr, to: SocketAddr, folder: &Path) -> Result<Command> {
    let (file, forwarded) = (folder.join("haproxy.cfg"), if mode == "http" { "option forwardfor" } else { "" });
    let timeouts = "timeout connect 5s\n timeout client 1m\n timeout server 1m";
    let text = format!(
        "global\n nbthread 1\n maxconn 1024\nlisten web\n mode {mode}\n {forwarded}\n {timeouts}\n bind {port}\n server web {to}\n"
    );
    fs::write(&file, text)?;
    let mut command = Command::new("haproxy");
    command.args(["-db", "-q", "-f"]).arg(file);
    Ok(command)
}

impl Proxy {
    /// `command` gets the address to listen on, and that of the next hop.
    fn start(
        has_two_hops: bool,
        application: SocketAddr,
        command: impl Fn(SocketAddr, SocketAddr) -> Result<Command>,
    ) -> Result<Self> {
        let mut proxy = Self { address: application, processes: Vec::new() };
        for _ in 0..=usize::from(has_two_hops) {
            let (address, next) = (free_loopback_address()?, proxy.address);
            proxy.processes.push(Process::spawn(pinned(SERVER_CORE, &command(address, next)?))?);
            let answers = || Ok(HttpClient::new(address, WAIT_TIMEOUT).get("/").is_ok_and(|it| it.status == 200));
            wait_for("the proxy passes a request on", answers)?;
            proxy.address = address;
        }
        Ok(proxy)
    }

    fn rate(&self, path: &str, arguments: &[&str]) -> Result<f64> {
        let time = || self.processes.iter().map(|process| Ok(used(process.pid())?.cpu)).sum::<Result<Duration>>();
        let before = time()?;
        let (answers, _) = wrk(&format!("http://{}{path}", self.address), arguments)?;
        Ok(answers / time()?.saturating_sub(before).as_secs_f64())
    }

    fn time_of_newcomers(&self) -> Result<Duration> {
        let mut downloads = Command::new("wrk");
        downloads.args(["--threads", "1", "--duration", "60s", "--connections", DOWNLOADS]);
        let _downloads = Process::spawn(pinned(CLIENT_CORE, downloads.arg(format!("http://{}/large", self.address))))?;
        std::thread::sleep(Duration::from_secs(2));
        let began = Moment::now();
        let ask = |_| {
            let mut stream = TcpStream::connect(self.address)?;
            stream.set_read_timeout(Some(WAIT_TIMEOUT))?;
            stream.write_all(b"GET / HTTP/1.1\r\nhost: web\r\n\r\n").map(|()| stream)
        };
        for mut stream in (0..NEWCOMERS).map(ask).collect::<Result<Vec<_>, _>>()? {
            let mut start = [0; 12];
            stream.read_exact(&mut start).context("a new connection beside the downloads")?;
            ensure!(&start == b"HTTP/1.1 200");
        }
        Ok(Moment::now().since(began))
    }
}

/// The table of the rates.
pub fn rates(results: &[PortResult], is_shown: fn(&str) -> bool) -> String {
    let rates = results.iter().flat_map(|it| it.rates.iter().map(move |rate| (it, rate)));
    table(rates.filter(|(_, (load, _))| is_shown(load)), |(it, (load, [ours, haproxy]))| {
        vec![
            ("Protocol", format!("{}, {}", it.protocol, it.way())),
            ("Load", load.clone()),
            ("Bellwether", whole(*ours)),
            ("HAProxy", whole(*haproxy)),
            ("Bellwether ÷ HAProxy", three_digits(ours / haproxy)),
        ]
    })
}

/// The table of the times of new connections.
pub fn newcomers(results: &[PortResult]) -> String {
    table(results, |it| {
        let [ours, haproxy] = it.newcomers.each_ref().map(|times| times.median().map_or_default(written));
        vec![("protocol", format!("{}, {}", it.protocol, it.way())), ("Bellwether", ours), ("HAProxy", haproxy)]
    })
}
