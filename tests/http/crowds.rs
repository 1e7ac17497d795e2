//! Many clients at once: none is dropped, and those that read nothing take little memory.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use bellwether::api::HttpListen;
use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, send, setsockopt, sockopt};
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore, Sidecar};
use support::{HttpClient, PATIENCE, Wait, figure, skip};
use tempfile::TempDir;

use crate::client::{get, request};
use crate::memory::{kib_of, post};

/// A leader that has every kind of listener.
struct Listening {
    sidecar: Sidecar,
    /// The local API on IPv4, on a unix socket, and on IPv6 if the machine has it.
    api: Vec<HttpListen>,
    leader_port: SocketAddr,
    heartbeat: SocketAddr,
    _keep: (LockStore, TempDir),
}

impl Listening {
    async fn start() -> Result<Self> {
        bellwether::api::raise_open_file_limit(4096)?;
        let (store, folder) = (LockStore::start(Lock::Etcd).await?, tempfile::tempdir()?);
        let (leader_port, heartbeat) = (free_loopback_address()?, free_loopback_address()?);
        let mut api = vec![HttpListen::Unix(folder.path().join("s"))];
        api.extend(TcpListener::bind("[::1]:0").and_then(|listener| listener.local_addr()).map(HttpListen::Tcp));
        let options = store
            .sidecar("one")
            .with(&["--lease-ttl", "5m", "--failover-time", "4s", "--heartbeat-port", &heartbeat.to_string()])
            .with(&["--leader-port", &leader_port.to_string(), "--advertise", "127.0.0.1"])
            .with(&["--forward", &free_loopback_address()?.port().to_string()]);
        let options = api.iter().fold(options, |options, address| options.with(&["--http", &address.to_string()]));
        let sidecar = Sidecar::start_leader(&options)?.0;
        api.insert(0, HttpListen::Tcp(sidecar.http()));
        Ok(Self { sidecar, api, leader_port, heartbeat, _keep: (store, folder) })
    }

    /// The KiB in the kernel's buffers of the sidecar's sockets.
    fn buffers(&self) -> Result<usize> {
        let sockets = String::from_utf8(Command::new("ss").arg("-txmpHO").output()?.stdout)?;
        let own = sockets.lines().filter(|line| line.contains(&format!("pid={},", self.sidecar.pid())));
        let fields = own.filter_map(|line| line.split_once("skmem:(")).flat_map(|(_, fields)| fields.split(','));
        let bytes = fields.filter_map(|field| field.strip_prefix(['r', 't', 'w', 'f'])?.parse::<usize>().ok());
        Ok(bytes.sum::<usize>() >> 10)
    }

    /// The clients repeat `request` and read nothing, until the sidecar has disconnected them all. Checks how many KiB
    /// the sidecar needs for them at the most, in the kernel and in its heap.
    fn bears(&self, address: &HttpListen, clients: usize, request: &str, limits: [usize; 2]) -> Result<()> {
        let heap_before = kib_of(&self.sidecar)?;
        let (requests, mut most) = (request.repeat(1000), [0; 2]);
        // A first response shows that the sidecar has accepted the connection, so all are served at the same time.
        let accepted = |_each| {
            let mut client = fs::File::from(connect(address)?);
            client.write_all(get("/nothing").as_bytes())?;
            client.read_exact(&mut [0])?;
            Ok((client, 0))
        };
        let mut open: Vec<_> = (0..clients).map(accepted).collect::<Result<_>>()?;
        // Each client's own buffer takes hundreds of responses first.
        Wait::SELDOM.within(PATIENCE * 5).until("all clients are disconnected", || {
            open.retain_mut(|(client, sent)| {
                let rest = &requests.as_bytes()[*sent % request.len()..];
                let result = send(client.as_raw_fd(), rest, MsgFlags::MSG_DONTWAIT | MsgFlags::MSG_NOSIGNAL);
                *sent += result.unwrap_or(0);
                matches!(result, Ok(_) | Err(Errno::EAGAIN))
            });
            most = [most[0].max(self.buffers()?), most[1].max(kib_of(&self.sidecar)?.saturating_sub(heap_before))];
            // A sidecar without limits must not use up the machine's memory.
            Ok(open.is_empty() || most[0] + most[1] > 256 << 10)
        })?;
        let what = format!("{clients} clients of {} on {address}", request.lines().next().unwrap_or_default());
        figure(&what, format!("{} KiB in the kernel, {} KiB more in the heap", most[0], most[1]));
        ensure!(most[0] <= limits[0] && most[1] <= limits[1], "{what}: {most:?} KiB, and the limits are {limits:?}");
        Ok(())
    }
}

fn connect(address: &HttpListen) -> Result<OwnedFd> {
    let socket: OwnedFd = match address.tcp() {
        Some(address) => TcpStream::connect_timeout(&address, PATIENCE)?.into(),
        None => UnixStream::connect(address.to_string().trim_start_matches("unix:"))?.into(),
    };
    // Otherwise the clients would take gigabytes of this machine.
    setsockopt(&socket, sockopt::SndBuf, &(32 << 10))?;
    Ok(socket)
}

/// What the kernel and the heap may hold for a client that does not read, in KiB. A release build has more in flight.
const KIB_FOR_EACH: [usize; 2] = [48, 32];

fn lacks_ss() -> bool {
    Command::new("ss").arg("-V").output().is_err()
}

#[tokio::test]
async fn no_listener_drops_a_connection_while_the_sidecar_waits_for_a_core() -> Result<()> {
    const CLIENTS: usize = 300;
    if fs::read_to_string("/proc/sys/net/core/somaxconn")?.trim().parse::<usize>()? < CLIENTS {
        return skip("net.core.somaxconn is too low");
    }
    let mut listening = Listening::start().await?;
    listening.sidecar.freeze()?;
    let telemetry = HttpListen::Tcp(listening.sidecar.telemetry());
    let mut clients = Vec::new();
    for (address, target) in listening.api.iter().map(|it| (it, "/leader")).chain([(&telemetry, "/livez")]) {
        for count in 0..CLIENTS {
            let mut client = fs::File::from(connect(address).with_context(|| format!("{count} wait on {address}"))?);
            client.write_all(get(target).as_bytes())?;
            clients.push((address, client));
        }
    }
    for address in [listening.leader_port, listening.heartbeat] {
        for count in 0..CLIENTS {
            connect(&HttpListen::Tcp(address)).with_context(|| format!("{count} wait on {address}"))?;
        }
    }
    listening.sidecar.thaw()?;
    for (address, mut client) in clients {
        let mut start = [0; 8];
        client.read_exact(&mut start).with_context(|| format!("no response on {address}"))?;
        assert_eq!(&start, b"HTTP/1.1");
    }
    Ok(())
}

mod slow {
    use super::*;

    #[tokio::test]
    async fn clients_that_read_nothing_take_little_memory_on_every_listener() -> Result<()> {
        if lacks_ss() {
            return skip("not installed: ss");
        }
        let listening = Listening::start().await?;
        let limits = [50 * KIB_FOR_EACH[0], 4 << 10];
        let mut results: Vec<_> =
            listening.api.iter().map(|address| listening.bears(address, 50, &get("/leader"), limits)).collect();
        // These responses have no body.
        results.push(listening.bears(&listening.api[0], 50, &request("HEAD", "/leader", &[]), limits));
        let telemetry = HttpListen::Tcp(listening.sidecar.telemetry());
        results.push(listening.bears(&telemetry, 32, &get("/metrics"), [32 * 128, 4 << 10]));
        results.into_iter().collect()
    }

    #[tokio::test]
    async fn few_lists_are_in_memory_and_a_client_that_reads_gets_its_own() -> Result<()> {
        if lacks_ss() {
            return skip("not installed: ss");
        }
        let listening = Listening::start().await?;
        let mut client = HttpClient::new(listening.sidecar.http(), PATIENCE);
        for name in 0..300 {
            post(&mut client, &format!("/locks/{name:0200}?owner=a&valid_for=1h&wait=1m"))?;
        }
        let mut results = Vec::new();
        for address in &listening.api[..2] {
            results.push(listening.bears(address, 200, &get("/locks"), [200 * KIB_FOR_EACH[0], 12 << 10]));
            assert_eq!(client.get("/locks")?.json()["locks"].as_array().map(Vec::len), Some(300));
        }
        results.into_iter().collect()
    }
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn as_many_clients_as_a_listener_admits_read_nothing() -> Result<()> {
        if lacks_ss() {
            return skip("not installed: ss");
        }
        let listening = Listening::start().await?;
        let bears = |address| listening.bears(address, 1024, &get("/status"), KIB_FOR_EACH.map(|kib| 1024 * kib));
        listening.api[..2].iter().try_for_each(bears)
    }
}
