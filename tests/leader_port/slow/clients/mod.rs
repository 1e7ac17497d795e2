//! Real clients that keep their connections, while leaders resign and stop.

use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{Moment, Process, amount, figure, skip, wait_for, wait_until};
use tempfile::TempDir;

use crate::fixture::{HTTP, Replica, TCP, leader_among};
use crate::web::{self, Seen};

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/leader_port/slow/clients");
/// nginx leaves out a server for 10 s after a refused connection. With this time between two stops, one is always left.
const STOP_INTERVAL: Duration = Duration::from_secs(6);
const COOLDOWN_IS_OVER: Duration = Duration::from_millis(500);

/// A program that prints one line for each request.
struct Client {
    name: &'static str,
    output: PathBuf,
    _process: Process,
}

impl Client {
    fn start(name: &'static str, program: &[&str], ports: &[SocketAddr], folder: &Path) -> Result<Self> {
        let (mut command, output) = (Command::new(program[0]), folder.join(format!("{name}.out")));
        command.args(&program[1..]).arg(name).args(ports.iter().map(ToString::to_string));
        command.stdout(File::create(&output)?);
        Ok(Self { name, output, _process: Process::spawn(command)? })
    }

    /// How many requests have succeeded, and why the others have failed.
    fn outcomes(&self) -> Result<(usize, Vec<String>)> {
        let lines = fs::read_to_string(&self.output)?;
        let (succeeded, failed): (Vec<_>, Vec<_>) = lines.lines().map(str::to_owned).partition(|line| line == "ok");
        Ok((succeeded.len(), failed))
    }
}

fn start_nginx(upstreams: &[SocketAddr], folder: &Path) -> Result<(Process, SocketAddr)> {
    let port = free_loopback_address()?;
    let servers = upstreams.iter().map(|port| format!("server {port};")).collect::<Vec<_>>().concat();
    let location = "location / { proxy_pass http://web; proxy_http_version 1.1; proxy_set_header Connection ''; }";
    let http = format!("upstream web {{ {servers} keepalive 16; }} server {{ listen {port}; {location} }}");
    let nginx = Process::spawn(support::nginx::command(folder, &http)?)?;
    wait_for("nginx listens", || Ok(TcpStream::connect(port).is_ok()))?;
    Ok((nginx, port))
}

/// Builds a file of Go into `folder`, and returns the path of the program.
pub fn build_go(source: &Path, folder: &Path) -> Result<String> {
    let (mut build, program) = (Command::new("go"), folder.join("program").display().to_string());
    build.args(["build", "-trimpath", "-gcflags=all=-N -l -dwarf=false", "-o", &program]).arg(source);
    ensure!(
        build
            .env("CGO_ENABLED", "0")
            .env("GOWORK", "off")
            .current_dir(source.parent().context("a file")?)
            .status()
            .context("go")?
            .success()
    );
    Ok(program)
}

fn start_clients(ports: &[SocketAddr], nginx: SocketAddr, folder: &Path) -> Result<[Client; 4]> {
    let (go, python) = (build_go(&Path::new(PROGRAMS).join("pool.go"), folder)?, format!("{PROGRAMS}/pool.py"));
    Ok([
        Client::start("go", &[&go], ports, folder)?,
        Client::start("requests", &["clients-python", &python], ports, folder)?,
        Client::start("grpc", &["clients-python", &python], ports, folder)?,
        Client::start("nginx", &[&go], &[nginx], folder)?,
    ])
}

/// Returns the number of failed requests of each client.
async fn failures(protocol: [&str; 2], resignations: usize, stops: usize) -> Result<Vec<usize>> {
    let (store, folder) = (LockStore::start(Lock::Etcd).await?, TempDir::new()?);
    let (mut replicas, seen) = (Vec::new(), Seen::default());
    for name in ["web-0", "web-1", "web-2"] {
        // A request ends in this time on a busy machine too.
        let options = store.sidecar(name).with(&protocol).with(&["--answer-validity", "3s"]);
        replicas.push(Replica::without_application(options)?);
        web::start(replicas[replicas.len() - 1].application, &seen).await?;
    }
    leader_among(&replicas)?;
    let ports: Vec<_> = replicas.iter().map(|replica| replica.port).collect();
    let (_nginx, nginx_port) = start_nginx(&ports, folder.path())?;
    let clients = start_clients(&ports, nginx_port, folder.path())?;
    let more_requests = || {
        let wanted: Vec<_> = clients.iter().map(|client| Ok(client.outcomes()?.0 + 20)).collect::<Result<_>>()?;
        clients.iter().zip(wanted).try_for_each(|(client, wanted)| {
            wait_for(client.name, || client.outcomes().map(|(ok, _)| ok >= wanted))
                .with_context(|| format!("{:?}", client.outcomes().map(|(_, mut failed)| failed.pop())))
        })
    };
    let (mut gaps, mut next_stop) = (Vec::new(), Moment::now());
    for round in 0..resignations + stops {
        more_requests()?;
        wait_until(next_stop);
        let (mut old, began) = (replicas.swap_remove(leader_among(&replicas)?), Moment::now());
        if round < resignations { old.sidecar.resign("400ms").map(drop) } else { old.sidecar.signal(Signal::SIGTERM) }?;
        leader_among(&replicas)?;
        gaps.push(Moment::now().since(began));
        next_stop = Moment::now().after(COOLDOWN_IS_OVER);
        if round >= resignations {
            next_stop = began.after(STOP_INTERVAL);
            ensure!(old.sidecar.wait_exit()?.success());
            old.sidecar.restart()?;
        }
        replicas.push(old);
    }
    more_requests()?;
    let title = format!("{}, {resignations} resignations and {stops} stops", protocol[1]);
    gaps.sort_unstable();
    figure(
        &title,
        format!("no leader for {:.0?} in the median, {:.0?} at most", gaps[gaps.len() / 2], gaps[gaps.len() - 1]),
    );
    let twice = seen.lock().expect("no holder panics").values().filter(|count| **count > 1).count();
    ensure!(twice == 0, "the applications have seen {twice} requests twice");
    let failures_of = |client: &Client| {
        let (succeeded, failed) = client.outcomes()?;
        let all = succeeded + failed.len();
        figure(
            &format!("{title}, {}", client.name),
            format!("{} of {all} failed {:.200?}", failed.len(), failed.first()),
        );
        Ok(failed.len())
    };
    clients.iter().map(failures_of).collect()
}

pub fn missing_program() -> Option<&'static str> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_missing = |name: &&str| !std::env::split_paths(&path).any(|folder| folder.join(name).is_file());
    ["go", "curl", "nginx", "clients-python"].into_iter().find(is_missing)
}

mod trials {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn no_request_of_a_client_that_keeps_its_connections_fails() -> Result<()> {
        if let Some(name) = missing_program() {
            return skip(&format!("it needs the program {name}"));
        }
        ensure!(failures(HTTP, amount::trials(5, 20)?, amount::trials(1, 20)?).await? == [0; 4]);
        Ok(())
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn control_with_tcp_their_requests_fail() -> Result<()> {
        if let Some(name) = missing_program() {
            return skip(&format!("it needs the program {name}"));
        }
        let failed = failures(TCP, amount::trials(1, 20)?, amount::trials(0, 20)?).await?;
        ensure!(failed.iter().any(|failed| *failed > 0));
        Ok(())
    }
}
