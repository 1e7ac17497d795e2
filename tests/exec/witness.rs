//! The witness: a command that writes down when it is alive.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};
use nix::unistd::setsid;
use signal_hook::consts::SIGTERM;
use support::Moment;

/// The file (book) to which a witness writes.
const BOOK: &str = "WITNESS_BOOK";
/// What else a witness does: see [`SigtermBehaviour`].
const MANNER: &str = "WITNESS_MANNER";
/// The role of the process: `command`, `child`, `orphan` or `hook`.
const ROLE: &str = "WITNESS_ROLE";
/// The pause between two lines of a witness: shorter than any time that a test checks.
const WRITE_INTERVAL: Duration = Duration::from_millis(2);
/// How long a hook's witness lives: long enough to be hit by a strike.
const HOOK_LIFETIME: Duration = Duration::from_millis(60);
/// The longest life of a witness, in case the tested code is broken and does not end it.
const LIFETIME_MAX: Duration = Duration::from_secs(120);

/// What a witness does besides being alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SigtermBehaviour {
    /// Ends on SIGTERM, as programs do.
    Ends,
    /// Ignores SIGTERM. Its child does the same, and so does an orphan in a session of its own.
    Ignores,
}

/// The program and arguments of a witness that writes to `book`.
pub fn witness(book: &Path, behaviour: SigtermBehaviour) -> Result<Vec<String>> {
    witness_as("command", book, behaviour)
}

/// The command line of a hook that is a witness for a short time.
pub fn hook(book: &Path) -> Result<String> {
    Ok(format!("exec {}", witness_as("hook", book, SigtermBehaviour::Ignores)?.join(" ")))
}

fn witness_as(role: &str, book: &Path, behaviour: SigtermBehaviour) -> Result<Vec<String>> {
    let program = std::env::current_exe()?.display().to_string();
    let behaviour = match behaviour {
        SigtermBehaviour::Ends => "mild",
        SigtermBehaviour::Ignores => "deaf",
    };
    let variables = [format!("{BOOK}={}", book.display()), format!("{MANNER}={behaviour}"), format!("{ROLE}={role}")];
    let test =
        ["--exact", "witness::a_witness", "--ignored", "--nocapture", "--test-threads=1", "--quiet"].map(str::to_owned);
    Ok([&["/usr/bin/env".to_owned()][..], &variables, &[program], &test].concat())
}

/// The witness itself. The test harness owns `main`, so this is the only way to start a function of this program.
#[test]
#[ignore = "this is no test; other tests start it as their command"]
fn a_witness() -> Result<()> {
    let book = std::env::var_os(BOOK).context("only another test can start a witness")?;
    let role = std::env::var(ROLE)?;
    if std::env::var(MANNER)? == "deaf" {
        signal_hook::flag::register(SIGTERM, Arc::new(AtomicBool::new(false)))?;
    }
    match role.as_str() {
        "command" => spawn_witness("child")?,
        "child" => spawn_witness("parent of an orphan")?,
        // Its child becomes an orphan, outside of the group and the session. Another process adopts it.
        "parent of an orphan" => {
            setsid()?;
            return spawn_witness("orphan");
        }
        _ => {}
    }
    let mut book = OpenOptions::new().append(true).create(true).open(book)?;
    let term = std::env::var("BELLWETHER_TERM")?;
    let identity = std::env::var("BELLWETHER_IDENTITY")?;
    let life = if role == "hook" { HOOK_LIFETIME } else { LIFETIME_MAX };
    let (pid, end) = (std::process::id(), Moment::now().after(life));
    while !end.passed() {
        // One write at the end of the file: the line stays whole, even if other processes write too.
        let now = Moment::now().nanos();
        book.write_all(format!("{identity} {term} {role} {pid} {now}\n").as_bytes())?;
        thread::sleep(WRITE_INTERVAL);
    }
    Ok(())
}

fn spawn_witness(role: &str) -> Result<()> {
    let mut child = Command::new(std::env::current_exe()?);
    child.args(std::env::args_os().skip(1)).env(ROLE, role).stdin(Stdio::null());
    child.spawn().context("a witness cannot start another one")?;
    Ok(())
}

/// Everything that one process wrote. It was alive from the first line to the last.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WitnessLife {
    pub identity: String,
    pub term: u64,
    pub role: String,
    pub pid: u32,
    pub first: Moment,
    pub last: Moment,
}

/// The lives in a book. If a pid occurs in different terms, these are different lives.
pub fn lives(book: &Path) -> Result<Vec<WitnessLife>> {
    let mut lives: Vec<WitnessLife> = Vec::new();
    // The file may not exist yet.
    let text = fs::read_to_string(book).unwrap_or_default();
    // The last line may be incomplete.
    for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
        let [identity, term, role, pid, now] = line.split(' ').collect::<Vec<_>>()[..] else {
            anyhow::bail!("a witness wrote {line:?}");
        };
        let (term, pid, now) = (term.parse()?, pid.parse()?, Moment::from_nanos(now.parse()?));
        match lives.iter_mut().find(|life| (life.term, life.pid, life.role.as_str()) == (term, pid, role)) {
            Some(life) => life.last = life.last.max(now),
            None => lives.push(WitnessLife {
                identity: identity.to_owned(),
                term,
                role: role.to_owned(),
                pid,
                first: now,
                last: now,
            }),
        }
    }
    Ok(lives)
}

/// Pairs of lives of different terms in which the later one began before the earlier one had ended.
pub fn overlaps(lives: &[WitnessLife]) -> Vec<(WitnessLife, WitnessLife)> {
    let mut found = Vec::new();
    for early in lives {
        for late in lives.iter().filter(|late| late.term > early.term && late.first <= early.last) {
            found.push((early.clone(), late.clone()));
        }
    }
    found
}
