//! A rollout from the latest release to this version and back, with the Python package of each as the owners.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::Signal;
use support::rig::block_on;
use support::sidecar::{Lock, LockStore};
use support::{Moment, Process, Sidecar, SidecarOptions, Wait, figure, released, skip};
use tempfile::NamedTempFile;

use self::Version::{New, Released};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
const NAMES: [&str; 3] = ["a", "b", "c"];
/// Three members leave a remainder, which both versions must give to the same members.
const SHARDS: usize = 20;
/// Longer than the time after which a free shard goes to another member, and than the pause between two calls of the work.
const REST: Duration = Duration::from_secs(2);
/// The versions of the sidecar and of the package that each rollout brings. The first replicas have the last ones.
const ROLLOUTS: [(Version, Version); 6] =
    [(New, New), (Released, New), (New, New), (Released, Released), (New, Released), (Released, Released)];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Version {
    Released,
    New,
}

struct Replica {
    owner: Process,
    package: Version,
    sidecar: Sidecar,
}

struct Deployment {
    store: LockStore,
    released: PathBuf,
    /// All owners append to it, so its lines are in the order of time.
    journal: NamedTempFile,
    /// What the packages have logged.
    warnings: NamedTempFile,
}

impl Deployment {
    fn options(&self, name: &str, version: Version) -> SidecarOptions {
        self.store
            .sidecar_of(if version == New { support::program().into() } else { self.released.join("bellwether") }, name)
    }

    fn start(&self, name: &str, (program, package): (Version, Version)) -> Result<Replica> {
        let sidecar = Sidecar::start(&self.options(name, program))?;
        let tree = if package == New { Path::new(ROOT) } else { &self.released };
        let mut python = Command::new("python3");
        python.arg("-B").arg(Path::new(ROOT).join("tests/locks/shards/owner.py"));
        python.args([name, &SHARDS.to_string()]).arg(self.journal.path());
        python.env("PYTHONPATH", tree.join("clients/python"));
        python.env("BELLWETHER_API", format!("http://{}", sidecar.http()));
        python.stderr(File::options().append(true).open(&self.warnings)?);
        Ok(Replica { owner: Process::spawn(python)?, package, sidecar })
    }

    /// If the package stays, its process runs on and meets the other sidecar.
    fn replace(&self, replica: &mut Replica, (program, package): (Version, Version)) -> Result<()> {
        let Replica { owner, sidecar, .. } = replica;
        let (name, owner_ends) = (sidecar.identity().to_owned(), replica.package != package);
        if owner_ends {
            owner.signal(Signal::SIGTERM)?;
        }
        sidecar.signal(Signal::SIGTERM)?;
        ensure!(sidecar.wait_exit()?.success(), "{}", sidecar.log_tail());
        self.wait_for_rest(NAMES.len() - 1).context("while it is away")?;
        if owner_ends {
            ensure!(owner.wait_exit()?.success(), "the owner has failed");
            *replica = self.start(&name, (program, package))?;
        } else {
            *sidecar = Sidecar::start_at(self.options(&name, program), sidecar.http(), sidecar.telemetry())?;
        }
        self.wait_for_rest(NAMES.len())
    }

    /// Waits until so many replicas share all shards evenly, and no work starts or ends any more.
    fn wait_for_rest(&self, replicas: usize) -> Result<()> {
        let (mut journal, mut changed) = (String::new(), Moment::now());
        let waited = Wait::SELDOM.until("each shard has an owner at rest", || {
            let now = fs::read_to_string(&self.journal)?;
            if now != journal {
                (journal, changed) = (now, Moment::now());
            }
            let counts = counts_at_the_end(&journal)?;
            let is_fair = |count: &usize| (SHARDS / replicas..=SHARDS.div_ceil(replicas)).contains(count);
            Ok(counts.values().sum::<usize>() == SHARDS && counts.values().all(is_fair) && changed.after(REST).passed())
        });
        waited.with_context(|| format!("the replicas have {:?}", counts_at_the_end(&journal).ok()))
    }
}

/// How many shards each replica works on. Fails if two have worked on one shard, or if a term has fallen.
fn counts_at_the_end(journal: &str) -> Result<BTreeMap<&str, usize>> {
    let (mut working, mut last) = (BTreeMap::new(), BTreeMap::new());
    // The last line may be incomplete.
    for line in journal.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
        match line.split_whitespace().collect::<Vec<_>>()[..] {
            ["start", index, term, name] => {
                let (term, other) = (term.parse::<u64>()?, working.insert(index, name));
                ensure!(other.is_none(), "two owners: {other:?} still works at {line}");
                let before = last.insert(index, (term, name));
                ensure!(before.is_none_or(|it| it.0 < term || it == (term, name)), "{before:?}, then {line}");
            }
            ["end", index, _, name] => ensure!(working.remove(index) == Some(name), "no start before {line}"),
            _ => bail!("an unknown line: {line}"),
        }
    }
    let mut counts = BTreeMap::new();
    for name in working.into_values() {
        *counts.entry(name).or_default() += 1;
    }
    Ok(counts)
}

fn roll_out_and_back(lock: Lock) -> Result<()> {
    let Some(released) = released::folder() else { return skip(released::MISSING) };
    let store = block_on(LockStore::start(lock))?;
    let all = Deployment { store, released, journal: NamedTempFile::new()?, warnings: NamedTempFile::new()? };
    let mut replicas = NAMES.iter().map(|name| all.start(name, (Released, Released))).collect::<Result<Vec<_>>>()?;
    let warnings = || fs::read_to_string(&all.warnings).unwrap_or_default();
    all.wait_for_rest(NAMES.len()).with_context(warnings)?;
    for versions in ROLLOUTS {
        for place in 0..NAMES.len() {
            all.replace(&mut replicas[place], versions).with_context(|| {
                let logs: Vec<_> = replicas.iter().map(|it| it.sidecar.log_tail()).collect();
                format!("{} gets {versions:?}\n{}\n{}", NAMES[place], warnings(), logs.join("\n\n"))
            })?;
        }
    }
    let starts = fs::read_to_string(&all.journal)?.matches("start").count();
    let steps = ROLLOUTS.len() * NAMES.len();
    figure(&format!("rollouts with --lock {lock}"), format_args!("{steps} replicas replaced, {starts} starts of work"));
    Ok(())
}

#[test]
fn the_journal_shows_two_owners_and_a_term_that_has_not_grown() {
    let said = |journal| counts_at_the_end(journal).map_or_else(|error| error.to_string(), |it| format!("{it:?}"));
    assert_eq!(said("start 0 1 a\nend 0 1 a\nstart 0 2 b\nstart 1 2 b\nend 1"), r#"{"b": 2}"#);
    assert!(said("start 0 1 a\nstart 0 2 b\n").starts_with("two owners"));
    assert!(said("start 0 1 a\nend 0 1 a\nstart 0 1 b\n").contains("then start 0 1 b"));
}

mod soak {
    use super::{Lock, Result, roll_out_and_back};

    #[test]
    fn in_etcd_each_shard_has_one_owner_after_every_step() -> Result<()> {
        roll_out_and_back(Lock::Etcd)
    }

    #[test]
    fn in_the_other_stores_each_shard_has_one_owner_after_every_step() -> Result<()> {
        [Lock::File, Lock::Postgres, Lock::Lease].into_iter().try_for_each(roll_out_and_back)
    }
}
