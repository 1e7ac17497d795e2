//! `bellwether lock`, through a sidecar and without one.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use support::process::Process;
use support::sidecar::LockStore;
use support::{Sidecar, wait_for};
use tempfile::TempDir;

const NAME: &str = "db/\"é\" 1+1";
/// It ends when the file `go` exists.
const MIGRATION: &str = r#"echo "begin $BELLWETHER_TERM" >> book; until [ -e go ]; do sleep 0.02; done; echo "end $BELLWETHER_TERM" >> book; exit $0"#;

/// Three machines start the same migration at once: one after the other, each with its own exit code.
pub fn check(store: &LockStore) -> Result<()> {
    let folder = TempDir::new()?;
    let sidecar = Sidecar::start(&store.sidecar("a").with(&["--lease-ttl", "60s"]))?;
    let api = format!("http://{}", sidecar.http());
    let (direct, through) =
        ([&["--election", "test", "--lease-ttl", "60s"], &store.arguments()[..]].concat(), ["--api", &api]);
    let lock = |way: &[&str], more: &[&str]| {
        let mut command = Command::new(support::program());
        command.args(["lock", NAME]).args(way).args(more).current_dir(&folder);
        Process::spawn(command)
    };
    let mut machines = Vec::new();
    for (way, code) in [(&direct[..], "0"), (&through, "3"), (&direct, "4")] {
        machines.push(lock(way, &["--", "/bin/sh", "-c", MIGRATION, code])?);
    }
    wait_for("the first migration", || Ok(folder.path().join("book").exists()))?;
    for way in [&direct[..], &through] {
        // On a busy machine the store may not answer in time, which is 75.
        wait_for("a refusal", || {
            let code = lock(way, &["--wait", "0s", "--conflict-exit-code", "9", "--", "true"])?.wait_exit()?.code();
            ensure!(matches!(code, Some(9 | 75)), "{way:?}: {code:?}");
            Ok(code == Some(9))
        })?;
    }
    fs::write(folder.path().join("go"), "")?;
    for (machine, code) in machines.iter_mut().zip([0, 3, 4]) {
        ensure!(machine.wait_exit()?.code() == Some(code));
    }
    let book = fs::read_to_string(folder.path().join("book"))?;
    let terms: Vec<i64> = book.lines().filter_map(|line| line.strip_prefix("begin ")?.parse().ok()).collect();
    let in_turn: Vec<_> = terms.iter().flat_map(|term| [format!("begin {term}"), format!("end {term}")]).collect();
    ensure!(terms.len() == 3 && terms.is_sorted_by(|a, b| a < b) && book.lines().eq(&in_turn), "{book}");
    Ok(())
}
