//! `bellwether run` as a process: how it starts and how it ends. No etcd is needed for that.

use std::fs::{self, File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use nix::sys::signal::Signal;
use serde_json::Value;
use support::ports::free_loopback_address;
use support::process::write_program;
use support::{Sidecar, SidecarOptions, wait_for};
use tempfile::TempDir;

use crate::program::{CommandOutput, say};

/// A sidecar without an etcd: no process listens at its endpoint.
fn options() -> Result<SidecarOptions> {
    Ok(SidecarOptions::new("web-0", &[format!("http://{}", free_loopback_address()?)]))
}

/// Starts one by a shell, with these words at the end of its command line.
fn start_in_shell(words: &str) -> Result<Sidecar> {
    let folder = TempDir::new()?;
    let binary = folder.path().join("start");
    let tested = support::program();
    write_program(&binary, &format!("#!/bin/bash\nexec {tested} \"$@\" {words}\n"))?;
    Sidecar::start(&SidecarOptions { binary, ..options()? })
}

fn assert_stops_gracefully(sidecar: &mut Sidecar, signal: Signal) -> Result<()> {
    sidecar.signal(signal)?;
    assert_eq!(sidecar.wait_exit()?.code(), Some(0), "{signal}");
    Ok(())
}

#[test]
fn sigterm_and_sigint_stop_it_with_exit_code_0_and_sighup_does_not() -> Result<()> {
    for signal in [Signal::SIGTERM, Signal::SIGINT] {
        let mut sidecar = Sidecar::start(&options()?)?;
        sidecar.signal(Signal::SIGHUP)?;
        sidecar.status()?;
        assert_stops_gracefully(&mut sidecar, signal)?;
    }
    Ok(())
}

#[test]
fn a_log_that_cannot_be_written_does_not_stop_it() -> Result<()> {
    assert_stops_gracefully(&mut start_in_shell("2>/dev/full")?, Signal::SIGTERM)
}

/// A pipe that is full, and its only reader.
fn full_pipe(path: &Path) -> Result<File> {
    assert!(Command::new("mkfifo").arg(path).status()?.success());
    let mut pipe = OpenOptions::new().read(true).write(true).custom_flags(nix::libc::O_NONBLOCK).open(path)?;
    while pipe.write(&[b'\n'; 4096]).is_ok() {}
    Ok(pipe)
}

fn start_leader_writing_to(pipe: &Path, locks: &Path) -> Result<Sidecar> {
    let binary = locks.join("start");
    let tested = support::program();
    write_program(&binary, &format!("#!/bin/bash\nexec {tested} \"$@\" &>{}\n", pipe.display()))?;
    let options = SidecarOptions::of(binary, "web-0", &[]).with(&["--lock", "file", "--lock-dir"]);
    Ok(Sidecar::start_leader(&options.with(&[&locks.display().to_string()]))?.0)
}

#[test]
fn a_reader_that_has_stopped_blocks_neither_the_leader_nor_its_exit() -> Result<()> {
    let folder = TempDir::new()?;
    let _pipe = full_pipe(&folder.path().join("pipe"))?;
    assert_stops_gracefully(&mut start_leader_writing_to(&folder.path().join("pipe"), folder.path())?, Signal::SIGTERM)
}

#[test]
fn a_terminal_that_nobody_reads_does_not_block_the_leader() -> Result<()> {
    let (folder, terminal) = (TempDir::new()?, nix::pty::openpty(None, None)?);
    let mut leader = start_leader_writing_to(&nix::unistd::ttyname(&terminal.slave)?, folder.path())?;
    // Each signal causes a line, and a terminal holds about two hundred.
    for _ in 0..600 {
        leader.signal(Signal::SIGHUP)?;
        assert_eq!(leader.leader()?.0, 200);
    }
    Ok(())
}

#[test]
fn a_reader_that_goes_on_gets_the_lines_that_have_waited() -> Result<()> {
    let folder = TempDir::new()?;
    let mut pipe = full_pipe(&folder.path().join("pipe"))?;
    let _leader = start_leader_writing_to(&folder.path().join("pipe"), folder.path())?;
    let mut read = Vec::new();
    wait_for("the log names the leader", || {
        // The read ends with an error when the pipe is empty.
        pipe.read_to_end(&mut read).ok();
        let text = String::from_utf8_lossy(&read);
        Ok(text.contains("web-0 is the leader") && text.contains(r#""to":"leading""#))
    })
}

/// A thread may wait for a name server that does not answer, or for a file on a network that is gone. The thread cannot
/// be interrupted, and it must not prevent the exit of the process. Here it reads a pipe to which no process writes.
#[test]
fn a_blocked_system_call_does_not_delay_the_exit_after_the_release() -> Result<()> {
    let folder = TempDir::new()?;
    let (password, pipe) = (folder.path().join("password"), folder.path().join("pipe"));
    fs::write(&password, "secret")?;
    let file = password.display().to_string();
    let mut sidecar = Sidecar::start(&options()?.with(&["--etcd-user", "web", "--etcd-password-file", &file]))?;
    // The port is open before the main thread has read the file. The first answer comes after that.
    sidecar.status()?;
    assert!(Command::new("mkfifo").arg(&pipe).status()?.success());
    fs::rename(&pipe, &password)?;
    // A pipe can be opened like this only after a process has opened it for reading. Nothing is ever written.
    let mut silent = None;
    wait_for("the password is read again", || {
        silent = OpenOptions::new().write(true).custom_flags(nix::libc::O_NONBLOCK).open(&password).ok();
        Ok(silent.is_some())
    })?;
    assert_stops_gracefully(&mut sidecar, Signal::SIGTERM)
}

#[test]
fn a_file_for_etcd_may_come_from_a_pipe() -> Result<()> {
    start_in_shell("--etcd-user web --etcd-password-file <(echo secret)")?.status().map(drop)
}

#[test]
fn the_first_log_line_names_the_candidate_and_its_election() -> Result<()> {
    let options = options()?;
    let sidecar = Sidecar::start_at(options.clone(), free_loopback_address()?, "127.0.0.1:0".parse()?)?;
    let first: Value = serde_json::from_str(&sidecar.wait_for_log("")?)?;
    assert_eq!(first["message"], "campaigning", "{first}");
    assert_eq!((&first["version"], &first["epoch"]), (&env!("CARGO_PKG_VERSION").into(), &0.into()));
    assert_eq!((&first["identity"], &first["lease_ttl"]), (&"web-0".into(), &"15s".into()));
    assert_eq!(first["local_api"], sidecar.http().to_string());
    assert_eq!(first["etcd_endpoints"], options.etcd_endpoints[0]);
    assert!(first["telemetry"].as_str().is_some_and(|at| at.starts_with("127.0.0.1:") && !at.ends_with(":0")));
    Ok(())
}

#[test]
fn client_commands_understand_the_real_sidecar() -> Result<()> {
    let sidecar = Sidecar::start(&options()?)?;
    let api = sidecar.http().to_string();
    let CommandOutput { code, out, .. } = say(&["status", "--api", &api]);
    assert_eq!(code, Some(0), "{out}");
    assert!(out.contains("/test\nLeader    unknown\n"), "{out}");
    let CommandOutput { code, out, .. } = say(&["probe", "leader", "--api", &api]);
    assert_eq!(code, Some(1), "{out}");
    assert!(out.starts_with("no: web-0 does not lead ") && out.ends_with(", and knows no leader\n"), "{out}");
    let CommandOutput { code, err, .. } = say(&["resign", "--api", &api, "--cooldown", "1m30s"]);
    assert_eq!(code, Some(1), "{err}");
    assert!(err.starts_with("web-0 does not lead"), "{err}");
    let telemetry = sidecar.telemetry().to_string();
    wait_for("it is ready", || Ok(say(&["probe", "readyz", "--telemetry", &telemetry]).code == Some(0)))
}

#[test]
fn an_address_in_use_is_named_with_a_fix_and_has_exit_code_75() -> Result<()> {
    let taken = TcpListener::bind("127.0.0.1:0")?;
    let (address, endpoint) = (taken.local_addr()?.to_string(), &options()?.etcd_endpoints[0]);
    for (flag, other) in [("--http", "--telemetry"), ("--telemetry", "--http")] {
        let run = ["run", "--election", "web", "--etcd-endpoints", endpoint, flag, &address, other, "127.0.0.1:0"];
        let CommandOutput { code, err, .. } = say(&run);
        assert_eq!(code, Some(75), "{err}");
        assert!([flag, &address, "choose another"].iter().all(|part| err.contains(part)), "{err}");
    }
    Ok(())
}
