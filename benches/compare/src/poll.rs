//! What a poll of `/leader` costs and how long it takes, compared with a Go handler that does the same as the old
//! sidecar's.
//!
//! The server has the first core to itself. The client has the second core, together with etcd, which is almost idle.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use support::etcd::ClientTls;
use support::ports::free_loopback_address;
use support::{HttpClient, Process, wait_for};

use crate::amounts::Amounts;
use crate::elector::Elector;
use crate::environment::{Programs, Storage, Stores, start_etcd};
use crate::group::WAIT_TIMEOUT;
use crate::load::Connections;
use crate::process_cost::used;
use crate::stats::{Times, median};

/// The server's core, and the core of the clients.
pub const SERVER_CORE: &str = "0";
pub const CLIENT_CORE: &str = "1";
/// Connections of `wrk`. They keep a server busy all the time, and are far fewer than a sidecar's limit of 128.
const WRK_CONNECTIONS: &str = "32";
/// The length of a round at the highest rate.
const WRK_ROUND: &str = "1s";
/// The length of a round at a fixed rate. It is shorter than the time between two moments at which the machine does
/// something else.
const ROUND_MILLIS: &str = "200";
/// The rates at which latency is measured, in percent of the Go handler's highest rate. The requirements use one half.
const PARTS: [u32; 4] = [10, 25, 50, 75];

pub const AMOUNTS: Amounts<Amount> =
    Amounts { whole: Amount { rounds: 11, rounds_at_rate: 51 }, quick: Amount { rounds: 1, rounds_at_rate: 3 } };

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Server {
    /// `/leader` of a sidecar that leads.
    Bellwether,
    /// `benches/electors/go/handler`.
    GoHandler,
}

impl Server {
    pub const ALL: [Self; 2] = [Self::Bellwether, Self::GoHandler];

    /// The name in tables and plots.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Bellwether => "Bellwether",
            Self::GoHandler => "Go net/http handler",
        }
    }
}

/// The highest rate that a server can answer.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct HighestRate {
    pub server: Server,
    /// How connections were used.
    pub connections: Connections,
    /// Answers in one second.
    pub per_second: f64,
    /// Answers per second of the server's CPU time.
    pub per_cpu_second: f64,
}

/// Latencies at one rate.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RateLatencies {
    pub server: Server,
    /// How connections were used.
    pub connections: Connections,
    /// The rate in percent of the Go handler's highest rate with such connections.
    pub part: u32,
    /// Requests per second.
    pub rate: u32,
    /// The latencies of each round, from the moment at which a request was due.
    pub rounds: Vec<Times>,
}

impl RateLatencies {
    /// The latency that this share of a round's requests, in percent, did not exceed: the median of all rounds. If the
    /// machine does something else for some milliseconds, this spoils one round, but not the median.
    pub fn latency(&self, percent: f64) -> Option<Duration> {
        self.rounds.iter().filter_map(|round| round.percentile(percent)).collect::<Times>().median()
    }

    /// The longest latency of all rounds.
    pub fn longest(&self) -> Option<Duration> {
        self.rounds.iter().filter_map(|round| round.percentile(100.0)).max()
    }

    /// The number of requests in all rounds.
    pub fn requests(&self) -> usize {
        self.rounds.iter().map(Times::len).sum()
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Polls {
    /// The highest rates, as medians of the rounds.
    pub most: Vec<HighestRate>,
    /// By server, connections and rate.
    pub at_rate: Vec<RateLatencies>,
    /// Bytes of an answer, including its headers.
    pub answer_bytes: Vec<(Server, usize)>,
}

impl Polls {
    /// The latencies at half of the Go handler's highest rate.
    pub fn at_half_load(&self, server: Server, connections: Connections) -> Option<&RateLatencies> {
        self.at_rate.iter().find(|it| (it.server, it.connections, it.part) == (server, connections, 50))
    }
}

/// How long to measure.
#[derive(Clone, Copy, Debug)]
pub struct Amount {
    /// Rounds of each server at its highest rate.
    pub rounds: usize,
    /// Rounds of each server at each rate.
    pub rounds_at_rate: usize,
}

/// Measures all of it.
///
/// # Errors
/// When there are not two cores, or a program does not start.
pub fn measure(programs: &Programs, amount: Amount) -> Result<Polls> {
    let cores = std::thread::available_parallelism()?.get();
    ensure!(cores >= 2, "server and client each need their own core, but there is only {cores}");
    let etcd = start_etcd(Storage::Memory, ClientTls::Off)?;
    let stores = Stores::of(&etcd, None);
    let servers = Server::ALL.map(|server| RunningServer::start(server, programs, &stores));
    let [bellwether, go] = servers;
    let servers = [bellwether?, go?];
    let mut polls = Polls::default();
    for server in &servers {
        polls.answer_bytes.push((server.server, server.answer_bytes()?));
    }
    for connections in Connections::ALL {
        let most = most(&servers, connections, amount)?;
        let of_go = most
            .iter()
            .find(|it| it.server == Server::GoHandler)
            .context("the Go handler was not measured")?
            .per_second;
        polls.at_rate.extend(at_rates(&servers, connections, of_go, amount)?);
        polls.most.extend(most);
    }
    Ok(polls)
}

struct RunningServer {
    server: Server,
    address: SocketAddr,
    process: Process,
}

impl RunningServer {
    fn start(server: Server, programs: &Programs, stores: &Stores) -> Result<Self> {
        let (command, address) = match server {
            Server::Bellwether => Elector::Bellwether.command(programs, stores, "poll", "web-0")?,
            Server::GoHandler => {
                let (mut handler, address) = (Command::new(programs.go.join("handler")), free_loopback_address()?);
                handler.args(["--http", &address.to_string()]);
                (handler, address)
            }
        };
        let running = Self { server, address, process: Process::spawn(pinned(SERVER_CORE, &command))? };
        let leads = || Ok(running.client().get("/leader").is_ok_and(|answer| answer.status == 200));
        wait_for(&format!("{} answers 200", server.name()), leads)?;
        Ok(running)
    }

    fn client(&self) -> HttpClient {
        HttpClient::new(self.address, WAIT_TIMEOUT)
    }

    fn answer_bytes(&self) -> Result<usize> {
        let answer = self.client().get("/leader")?;
        let headers: usize = answer.headers.iter().map(|(name, value)| name.len() + value.len() + 4).sum();
        Ok("HTTP/1.1 200 OK\r\n\r\n".len() + headers + answer.body.len())
    }
}

/// The same command, only on this core.
pub fn pinned(core: &str, command: &Command) -> Command {
    let mut pinned = Command::new("taskset");
    pinned.args(["--cpu-list", core]).arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => pinned.env(name, value),
            None => pinned.env_remove(name),
        };
    }
    pinned.stdin(Stdio::null()).stdout(Stdio::null());
    pinned
}

fn most(servers: &[RunningServer], connections: Connections, amount: Amount) -> Result<Vec<HighestRate>> {
    let mut arguments = vec!["--connections", WRK_CONNECTIONS];
    if connections == Connections::Fresh {
        arguments.extend(["--header", "Connection: close"]);
    }
    let mut rounds: Vec<Vec<(f64, f64)>> = vec![Vec::new(); servers.len()];
    for _ in 0..amount.rounds {
        for (server, rounds) in servers.iter().zip(&mut rounds) {
            let before = used(server.process.pid())?;
            let (answers, per_second) = wrk(&format!("http://{}/leader", server.address), &arguments)?;
            let spent = used(server.process.pid())?.since(before).cpu;
            rounds.push((per_second, answers / spent.as_secs_f64()));
        }
    }
    let most_of = |(server, rounds): (&RunningServer, Vec<(f64, f64)>)| {
        let middle = |of: fn(&(f64, f64)) -> f64| median(rounds.iter().map(of).collect()).context("no rounds");
        let (per_second, per_cpu_second) = (middle(|round| round.0)?, middle(|round| round.1)?);
        Ok(HighestRate { server: server.server, connections, per_second, per_cpu_second })
    };
    servers.iter().zip(rounds).map(most_of).collect()
}

/// Runs `wrk`. Returns the number of answers, and the answers per second.
pub fn wrk(url: &str, arguments: &[&str]) -> Result<(f64, f64)> {
    let mut wrk = Command::new("wrk");
    wrk.args(["--threads", "1", "--duration", WRK_ROUND]).args(arguments).arg(url);
    let output = pinned(CLIENT_CORE, &wrk).stdout(Stdio::piped()).output().context("wrk")?;
    let text = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success() && !text.contains("Non-2xx"), "wrk: {text}");
    let number = |of: &str, field: usize| -> Result<f64> {
        let line = text.lines().find(|line| line.contains(of)).with_context(|| format!("no {of:?} in {text}"))?;
        Ok(line.split_whitespace().nth(field).with_context(|| format!("{line:?}"))?.parse()?)
    };
    Ok((number(" requests in ", 0)?, number("Requests/sec:", 1)?))
}

fn at_rates(
    servers: &[RunningServer],
    connections: Connections,
    most: f64,
    amount: Amount,
) -> Result<Vec<RateLatencies>> {
    let mut all = Vec::new();
    for part in PARTS {
        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "some thousands")]
        let rate = (most * f64::from(part) / 100.0) as u32;
        let mut rows: Vec<RateLatencies> = servers
            .iter()
            .map(|it| RateLatencies { server: it.server, connections, part, rate, rounds: Vec::new() })
            .collect();
        for _ in 0..amount.rounds_at_rate {
            for (server, row) in servers.iter().zip(&mut rows) {
                row.rounds.push(load(server.address, connections, rate)?);
            }
        }
        all.extend(rows);
    }
    Ok(all)
}

/// Runs [`crate::load::run`] in a process on the client's core.
fn load(address: SocketAddr, connections: Connections, rate: u32) -> Result<Times> {
    let mut command = Command::new(Path::new("/proc/self/exe").canonicalize()?);
    command.args(["load", &address.to_string(), &rate.to_string(), ROUND_MILLIS, &format!("{connections:?}")]);
    let output = pinned(CLIENT_CORE, &command).stdout(Stdio::piped()).stderr(Stdio::inherit()).output()?;
    ensure!(output.status.success(), "{rate} requests per second: {}", output.status);
    Ok(serde_json::from_slice(&output.stdout)?)
}
