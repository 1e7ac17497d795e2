//! Replicas with a leader port, their application, and a client.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{Moment, PATIENCE, Sidecar, SidecarOptions, wait_for, wait_for_some};

/// How long the leader port lets a connection wait.
pub const CONNECTION_WAITS: Duration = Duration::from_secs(5);
pub const TCP: [&str; 2] = ["--forward-protocol", "tcp"];
pub const HTTP: [&str; 2] = ["--forward-protocol", "http"];
/// How long the application works on each line.
const WORK_TIME: Duration = Duration::from_millis(50);

/// Answers each line with its name, until the test's process ends.
pub fn start_application(name: &str, address: SocketAddr) -> io::Result<()> {
    let (listener, answer) = (TcpListener::bind(address)?, format!("{name}\n"));
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let answer = answer.clone();
            thread::spawn(move || {
                for _line in BufReader::new(&stream).lines().map_while(Result::ok) {
                    thread::sleep(WORK_TIME);
                    (&stream).write_all(answer.as_bytes()).ok();
                }
            });
        }
    });
    Ok(())
}

/// A sidecar with a leader port.
pub struct Replica {
    pub sidecar: Sidecar,
    pub port: SocketAddr,
    pub application: SocketAddr,
}

impl Replica {
    pub fn start(store: &LockStore, name: &str, flags: &[&str]) -> Result<Self> {
        let replica = Self::without_application(store.sidecar(name).with(flags))?;
        start_application(name, replica.application)?;
        Ok(replica)
    }

    pub fn without_application(options: SidecarOptions) -> Result<Self> {
        Self::listening_on("127.0.0.1", options)
    }

    /// For a sidecar that advertises another address of the loopback interface.
    pub fn on_all_addresses(options: SidecarOptions) -> Result<Self> {
        Self::listening_on("0.0.0.0", options)
    }

    fn listening_on(host: &str, options: SidecarOptions) -> Result<Self> {
        let (port, application) = (free_loopback_address()?, free_loopback_address()?);
        let mut options = options.with(&["--leader-port", &format!("{host}:{}", port.port())]);
        if !options.arguments.iter().any(|flag| flag == "--never-lead") {
            options = options.with(&["--forward", &application.port().to_string()]);
            options = options.with_env("BELLWETHER_ADVERTISE", "127.0.0.1");
        }
        let sidecar = Sidecar::start(&options)?;
        // The first line of the log comes when all its listeners are open.
        sidecar.wait_for_log("\"leader_port\":")?;
        Ok(Self { sidecar, port, application })
    }

    /// Starts `web-0`, which leads, and `web-1`, which routes to it.
    pub fn pair(store: &LockStore, flags: &[&str]) -> Result<(Self, Self)> {
        let leader = Self::start(store, "web-0", flags)?;
        leader.wait_until("leading")?;
        let standby = Self::start(store, "web-1", flags)?;
        standby.wait_until("standby")?;
        ensure!(standby.ask()? == "web-0");
        Ok((leader, standby))
    }

    /// The same without applications.
    pub fn bare_pair(options: impl Fn(&str) -> SidecarOptions) -> Result<(Self, Self)> {
        let leader = Self::without_application(options("web-0"))?;
        leader.wait_until("leading")?;
        let standby = Self::without_application(options("web-1"))?;
        standby.sidecar.wait_for(|_, answer| answer["name"] == "web-0")?;
        Ok((leader, standby))
    }

    /// Returns when it has begun to stand down.
    pub fn resign(&self) -> Result<()> {
        self.sidecar.resign("1h")?;
        wait_for("the resignation", || Ok(!self.is("leading")?))
    }

    /// Reads the metrics, because an answer of `/leader` would delay the next release.
    pub fn is(&self, state: &str) -> Result<bool> {
        Ok(self.sidecar.metric(&format!("bellwether_state{{state=\"{state}\"}}"))? == Some(1.0))
    }

    pub fn wait_until(&self, state: &str) -> Result<()> {
        wait_for(state, || self.is(state)).with_context(|| self.sidecar.log_tail())
    }

    /// Waits until `bellwether_leader_port_<series>` has this value.
    pub fn wait_for_metric(&self, series: &str, value: u16) -> Result<()> {
        let series = format!("bellwether_leader_port_{series}");
        wait_for(&series, || Ok(self.sidecar.metric(&series)? == Some(value.into())))
    }

    /// A connection that an application has answered, and that application's name. On a busy machine a connection may
    /// wait in vain, so that is tried again. Any earlier failure is an error.
    pub fn open(&self) -> Result<(Client, String)> {
        wait_for_some("the application answers", || {
            let (began, mut client) = (Moment::now(), Client::connect(self.port)?);
            match client.ask() {
                Err(_) if began.after(CONNECTION_WAITS).passed() => Ok(None),
                answer => Ok(Some((client, answer?))),
            }
        })
        .with_context(|| self.sidecar.log_tail())
    }

    pub fn ask(&self) -> Result<String> {
        Ok(self.open()?.1)
    }

    /// Checks that a connection waits, is closed, and causes a warning with this text.
    pub fn closes_after_the_wait(&self, warning: &str) -> Result<()> {
        let began = Moment::now();
        ensure!(Client::connect(self.port)?.is_closed());
        ensure!(began.after(CONNECTION_WAITS).passed(), "it did not wait");
        self.sidecar.wait_for_log(warning).map(drop)
    }
}

pub fn etcd() -> Result<LockStore> {
    tokio::runtime::Runtime::new()?.block_on(LockStore::start(Lock::Etcd))
}

/// A leader and a standby with `--forward-protocol http`, without applications.
pub fn http_pair(store: &LockStore, flags: &[&str]) -> Result<(Replica, Replica)> {
    Replica::bare_pair(|name| store.sidecar(name).with(&HTTP).with(flags))
}

/// The position of the leader, when there is one.
pub fn leader_among(replicas: &[Replica]) -> Result<usize> {
    wait_for_some("a leader", || Ok(replicas.iter().position(|replica| replica.is("leading").unwrap_or(false))))
}

/// One connection to a leader port.
pub struct Client(BufReader<TcpStream>);

impl Client {
    pub fn connect(port: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(port)?;
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Self(BufReader::new(stream)))
    }

    pub fn send(&mut self) -> io::Result<()> {
        self.0.get_mut().write_all(b"who leads?\n")
    }

    /// The name of the application that answers.
    pub fn receive(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        line.strip_suffix('\n').map(str::to_owned).ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    pub fn ask(&mut self) -> io::Result<String> {
        self.send()?;
        self.receive()
    }

    /// Whether the other side closes it without sending anything more.
    pub fn is_closed(&mut self) -> bool {
        self.receive().is_err_and(|error| error.kind() != io::ErrorKind::WouldBlock)
    }
}
