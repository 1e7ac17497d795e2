//! The recipe for `haproxy`, which runs next to the client.

use std::fs;
use std::io::{ErrorKind, Read as _};
use std::net::TcpStream;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result};
use support::lab::inside;
use support::sidecar::LockStore;
use support::{Lab, PATIENCE, Process, Sidecar, tools, wait_for};
use tempfile::NamedTempFile;

use super::{SILENCE, connect, machine, recipe};

const FRONTEND_PORT: u16 = 8000;
/// Longer than the test waits. So a resignation ends in time only if the checks ask for a shorter validity.
const LONG_ANSWERS: [&str; 6] = ["--lease-ttl", "10m", "--answer-validity", "2m", "--drain-timeout", "2m"];

struct Balanced {
    _haproxy: Process,
    /// The first one leads.
    sidecars: Vec<Sidecar>,
    _files: (NamedTempFile, LockStore),
}

impl Balanced {
    fn start(left_out: &[&str]) -> Result<Self> {
        let (mut lab, store) = (Lab::new()?, LockStore::file()?);
        let hosts = [machine(&mut lab, "web-0")?, machine(&mut lab, "web-1")?, machine(&mut lab, "web-2")?];
        let mut text = recipe("haproxy", left_out)?;
        let mut sidecars = Vec::new();
        // The last server leads, because an unchecked first server would get the first connection.
        for (host, documented) in hosts.iter().zip(["192.0.2.2", "192.0.2.3", "192.0.2.4"]).rev() {
            text = text.replace(documented, &host.address().to_string());
            let options = store.sidecar(host.name()).on(host).with(&LONG_ANSWERS);
            let sidecar = Sidecar::start(&options.with(&["--http", &format!("{}:4040", host.address())]))?;
            // A request to `/leader` would delay the release.
            sidecar.wait_for_log("web-2 is the leader")?;
            sidecars.push(sidecar);
        }
        assert!(!text.contains("192.0.2."), "the page names a server that the lab does not have: {text}");
        let configuration = NamedTempFile::new()?;
        fs::write(&configuration, text)?;
        let mut command = Command::new(tools::program("haproxy")?);
        // Without -n it allocates memory for as many connections as it may open files. -dW makes warnings fatal.
        command.args(["-db", "-dW", "-n", "100", "-f"]).arg(configuration.path());
        Ok(Self { _haproxy: Process::spawn(command)?, sidecars, _files: (configuration, store) })
    }

    /// Makes the leader resign, and waits for the next one. Returns a connection to the old one.
    fn resign(&self) -> Result<TcpStream> {
        let (name, connection) = connect(Lab::address(), FRONTEND_PORT)?;
        assert_eq!(name, "web-2");
        wait_for("new connections reach another replica", || {
            // Repeated, because it leads again if a busy machine delays the others.
            self.sidecars[0].resign("5m")?;
            Ok(connect(Lab::address(), FRONTEND_PORT)?.0 != name)
        })?;
        Ok(connection)
    }
}

fn is_closed(mut connection: &TcpStream, within: Duration) -> Result<bool> {
    connection.set_read_timeout(Some(within))?;
    Ok(matches!(connection.read(&mut [0]).map_err(|error| error.kind()), Ok(0) | Err(ErrorKind::ConnectionReset)))
}

#[test]
fn only_the_leader_gets_and_keeps_connections() -> Result<()> {
    inside(async || {
        let mut balanced = Balanced::start(&[])?;
        assert!(is_closed(&balanced.resign()?, PATIENCE)?);

        let (name, connection) = connect(Lab::address(), FRONTEND_PORT)?;
        let next = balanced.sidecars[1..].iter_mut().find(|sidecar| sidecar.identity() == name);
        let next = next.context("the old leader still gets connections")?;
        next.wait_until_leading()?;
        next.kill9()?;
        assert!(is_closed(&connection, PATIENCE)?);
        Ok(())
    })
}

#[test]
fn control_without_shutdown_sessions_the_old_leader_keeps_its_connections() -> Result<()> {
    inside(async || {
        let balanced = Balanced::start(&["shutdown-sessions"])?;
        assert!(!is_closed(&balanced.resign()?, SILENCE)?);
        Ok(())
    })
}
