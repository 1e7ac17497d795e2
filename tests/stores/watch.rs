//! `bellwether status --watch`, on a terminal and in a pipe.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::fd::OwnedFd;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use anyhow::{Context as _, Result, bail, ensure};
use nix::pty::{Winsize, openpty};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::sidecar::{Lock, LockStore};
use support::{Process, Proxy, Sidecar, SidecarOptions, wait_for_value};
use unicode_width::UnicodeWidthStr as _;

/// Each drawing begins with the first and ends with the second.
const HOME_AND_END: (&str, &str) = ("\x1b[1;1H", "\x1b[J");

fn watch(flags: &[&str]) -> Command {
    let mut command = support::bellwether();
    command.args(["status", "--watch", "--timeout", "1m"]).args(flags);
    command
}

struct Terminal {
    process: Process,
    device: OwnedFd,
    written: Arc<Mutex<Vec<u8>>>,
}

impl Terminal {
    fn run(mut command: Command) -> Result<Self> {
        let terminal = openpty(&Winsize { ws_row: 24, ws_col: 80, ws_xpixel: 0, ws_ypixel: 0 }, None)?;
        command.stdout(terminal.slave.try_clone()?).stderr(terminal.slave.try_clone()?);
        let (written, mut master) = (Arc::new(Mutex::new(Vec::new())), File::from(terminal.master));
        let copy = Arc::clone(&written);
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(length @ 1..) = master.read(&mut bytes) {
                copy.lock().expect("no reader panics").extend_from_slice(&bytes[..length]);
            }
        });
        Ok(Self { process: Process::spawn(command)?, device: terminal.slave, written })
    }

    fn written(&self) -> String {
        String::from_utf8_lossy(&self.written.lock().expect("the writer does not panic")).into_owned()
    }

    /// The lines of the last whole drawing. It fails if that does more than to write lines over the old ones.
    fn lines(&self) -> Result<Vec<String>> {
        let (written, (home, end)) = (self.written(), HOME_AND_END);
        let drawing = written.rsplit_once(end).and_then(|(whole, _)| whole.rsplit_once(home));
        let Some((_, drawing)) = drawing else { return Ok(Vec::new()) };
        let (mut lines, mut rest) = (Vec::new(), drawing);
        while !rest.is_empty() {
            let Some((line, next)) = rest.split_once(&format!("\x1b[{};1H", lines.len() + 2)) else {
                bail!("{rest:?}")
            };
            let line = line.trim_end_matches("\x1b[K");
            ensure!(!line.contains(|c: char| c.is_control() || c == '\u{202e}'), "{line:?}");
            lines.push(line.to_owned());
            rest = next;
        }
        Ok(lines)
    }

    fn wait_until_it_shows(&self, text: &str) -> Result<Vec<String>> {
        wait_for_value(text, || self.lines(), |lines| lines.iter().any(|line| line.contains(text)))
    }
}

fn fits(lines: &[String], columns: usize, rows: usize) -> bool {
    lines.len() < rows && lines.iter().all(|line| line.width() <= columns)
}

fn post(sidecar: &Sidecar, target: &str) -> Result<()> {
    let answer = sidecar.request("POST", target, &[])?;
    ensure!(answer.status == 200, "{}", answer.text());
    Ok(())
}

#[test]
fn a_terminal_shows_each_change_within_its_size_and_outlasts_the_sidecar() -> Result<()> {
    let store = LockStore::file()?;
    let identity = format!("{}-x2x4q", "shop-worker-".repeat(4));
    let mut sidecar = Sidecar::start(&store.sidecar(&identity).with(&["--lease-ttl", "5m"]))?;
    sidecar.wait_until_leading()?;
    let mut terminal = Terminal::run(watch(&["--api", &format!("http://{}", sidecar.http())]))?;
    terminal.wait_until_it_shows("x2x4q, term")?;
    let wide = "%E9%8D%B5".repeat(30);
    for index in 0..30 {
        let process = format!("pid={}&program=%E2%80%AE%1B[2Jimport.py", 4200 + index);
        post(&sidecar, &format!("/locks/{wide}{index:02}{wide}?owner=a&valid_for=1h&wait=1m&{process}"))?;
    }
    post(&sidecar, "/shards/tenants?owner=a&of=4&valid_for=1h")?;
    let lines = terminal.wait_until_it_shows("4 of 4")?;
    let locks: Vec<_> = lines.iter().filter(|line| line.contains("import.py") && line.contains("x2x4q")).collect();
    let names: std::collections::BTreeSet<_> = locks.iter().map(|line| line.split(' ').next()).collect();
    assert!(fits(&lines, 80, 24) && locks[0].contains(" 4200 ") && names.len() == locks.len(), "{lines:#?}");
    assert!(lines.contains(&format!("and {} more", 30 - locks.len())), "{lines:#?}");

    let mut resize = Command::new("stty");
    ensure!(resize.args(["cols", "60", "rows", "20"]).stdin(terminal.device.try_clone()?).status()?.success());
    terminal.process.signal(Signal::SIGWINCH)?;
    wait_for_value("it fits the new size", || terminal.lines(), |lines| fits(lines, 60, 20))?;

    sidecar.signal(Signal::SIGKILL)?;
    let lines = terminal.wait_until_it_shows("no answer: ")?.join("\n");
    assert!(lines.contains("out of date") && lines.contains("x2x4q"), "{lines}");
    terminal.process.signal(Signal::SIGINT)?;
    assert_eq!(terminal.process.wait_exit()?.signal(), Some(Signal::SIGINT as i32));
    assert!(!terminal.written().contains("\x1b[?"), "it has changed a mode of the terminal");
    Ok(())
}

#[test]
fn a_short_drawing_reaches_the_terminal_before_the_next_one() -> Result<()> {
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let terminal = Terminal::run(watch(&["--api", &format!("http://{}", silent.local_addr()?)]))?;
    terminal.wait_until_it_shows("not yet; Ctrl-C ends").map(drop)
}

#[test]
fn a_terminal_shows_the_election_without_a_leader_first_and_every_line_fits() -> Result<()> {
    let store = LockStore::file()?;
    let identity = "shop-worker-bellwether-7d9f8b6c5d-x2x4q";
    let start = |election: String| Sidecar::start_leader(&SidecarOptions { election, ..store.sidecar(identity) });
    let mut sidecars: Vec<_> = (10..35).map(|number| start(format!("web-{number}"))).collect::<Result<_>>()?;
    sidecars[24].0.kill9()?;
    let all = Terminal::run(watch(&[&["--all"], &*store.arguments()].concat()))?;
    let lines = all.wait_until_it_shows("and at least ")?;
    let first = lines.iter().skip_while(|line| !line.starts_with("ELECTION")).nth(1);
    assert!(first.is_some_and(|line| line.starts_with("default/web-34 ")), "{lines:#?}");

    let (leader, term) = &sidecars[0];
    leader.resign("0s")?;
    leader.wait_for(|status, body| status == 200 && body["term"].as_u64() > Some(*term))?;
    let mut status = support::bellwether();
    status.args(["status", "--timeout=1m", &format!("--api=http://{}", leader.http())]);
    let once = Terminal::run(status)?;
    let written = wait_for_value("the last table", || Ok(once.written()), |text| text.contains("released"))?;
    assert!(written.contains(identity) && written.lines().all(|line| line.width() <= 80), "{written}");
    Ok(())
}

/// One connection reads the election, and one the locks.
async fn a_pipe_gets_each_change_over_two_connections(lock: Lock) -> Result<()> {
    let store = LockStore::start(lock).await?;
    let sidecar = Sidecar::start(&store.sidecar("one").with(&["--lease-ttl", "15s"]))?;
    sidecar.wait_until_leading()?;
    let server = match lock {
        Lock::Postgres => store.postgres()?.address(),
        _ => store.etcd()?.endpoint().trim_start_matches("http://").parse()?,
    };
    let proxy = Proxy::start(server)?;
    let flags = store.arguments().into_iter().map(|it| it.replace(&server.to_string(), &proxy.address().to_string()));
    let mut command = watch(&["--election", "test", "--output", "json"]);
    command.args(flags).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut process = Process::spawn(command)?;
    let mut lines = BufReader::new(process.child_mut().stdout.take().context("it has a pipe")?).lines();
    let mut next = || anyhow::Ok(serde_json::from_str::<Value>(&lines.next().context("it has ended")??)?);
    assert_eq!(next()?["leader"]["identity"], "one");
    post(&sidecar, "/locks/a?owner=a&valid_for=1h&wait=1m&pid=42&program=a.py")?;
    assert_eq!(next()?["locks"][0]["program"], "a.py");
    assert_eq!(proxy.accepted(), 2);
    proxy.cut_and_refuse();
    // The cut may come between the reads of the election and of the locks.
    while next()?.get("error").is_none() {}
    proxy.heal();
    while next()?["locks"][0]["pid"] != 42 {}
    drop(lines);
    ensure!(process.wait_exit()?.success(), "it ends when nobody reads");
    Ok(())
}

#[tokio::test]
async fn a_pipe_gets_each_change_in_etcd() -> Result<()> {
    a_pipe_gets_each_change_over_two_connections(Lock::Etcd).await
}

#[tokio::test]
async fn a_pipe_gets_each_change_in_postgres() -> Result<()> {
    a_pipe_gets_each_change_over_two_connections(Lock::Postgres).await
}
