//! A sidecar with `--state-dir` that is killed and started again.
//!
//! `make soak ONLY=resume::` is the long run of the kills at the worst moments.

mod disk;
mod ignored;
mod kills;
mod moved;
mod second;
#[cfg(feature = "sabotage")]
mod unlocked;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use serde_json::Value;
use support::etcd::EtcdServer;
use support::group::{LeadingAnswer, NEVER_EXPIRES, SidecarGroup};
use support::state_dir::{backdate, state};
use support::{Moment, Sidecar, wait_for};
use tempfile::{NamedTempFile, TempDir};

use crate::fixture::one_member;

/// A term can be resumed only before its lease expires. A busy machine needs less time than this to start a process. The
/// killed process must have run for as long as that: see [`StateFolder::backdate`].
const RESUMABLE: [&str; 4] = ["--lease-ttl", "60s", "--keepalive-interval", "500ms"];

/// A folder for `--state-dir`.
struct StateFolder {
    root: TempDir,
}

impl StateFolder {
    fn new() -> Result<Self> {
        Ok(Self { root: TempDir::with_prefix("bellwether-state-")? })
    }

    fn path(&self) -> &Path {
        self.root.path()
    }

    /// The flags that select this folder.
    fn flags(&self) -> Result<[&str; 2]> {
        Ok(["--state-dir", self.path().to_str().context("the path is not UTF-8")?])
    }

    fn file(&self) -> PathBuf {
        self.path().join("state.json")
    }

    /// The content of the state file, if the file exists.
    fn state(&self) -> Option<Value> {
        state(self.path())
    }

    /// Waits until the leader has saved a renewal.
    fn wait_until_saved(&self) -> Result<()> {
        wait_for("a renewal is saved", || Ok(self.state().is_some_and(|state| state["sent_ns"].is_u64())))
    }

    /// The process has ended, or is stopped. Now the next one may resume its term, as if it had run for a whole lease.
    fn backdate(&self) -> Result<()> {
        backdate(self.path())
    }
}

/// A leader that has saved its state in a folder, and a standby.
async fn leader_and_standby(more: &[&str]) -> Result<(EtcdServer, SidecarGroup, StateFolder, LeadingAnswer)> {
    leader_in(StateFolder::new()?, more).await
}

/// As [`leader_and_standby`], with this folder.
async fn leader_in(
    folder: StateFolder,
    more: &[&str],
) -> Result<(EtcdServer, SidecarGroup, StateFolder, LeadingAnswer)> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&RESUMABLE, more]);
    let options = group.options("leader").with(&folder.flags()?);
    group.join_as("leader", &options)?;
    let lead = group.wait_for_lead_of("leader", Moment::now())?;
    group.join("standby")?;
    folder.wait_until_saved()?;
    Ok((etcd, group, folder, lead))
}

#[tokio::test]
async fn a_leader_that_is_killed_and_back_in_time_goes_on_with_its_term_and_leaves_nothing_when_it_stops() -> Result<()>
{
    let (_etcd, mut group, folder, before) = leader_and_standby(&["--answer-validity", "300ms"]).await?;
    for _ in 0..3 {
        group.sidecar("leader")?.kill9()?;
        let dead = Moment::now();
        folder.backdate()?;
        group.sidecar("leader")?.restart()?;
        let after = group.wait_for_lead_of("leader", dead)?;
        ensure!(after.term == before.term, "{after:?}");
        group.wait_for_log("leader", "an earlier process led this term")?;
    }
    group.sidecar("leader")?.signal(Signal::SIGTERM)?;
    ensure!(group.wait_for_next_term(&before)?.name == "standby");
    let status = group.sidecar("leader")?.wait_exit()?;
    ensure!(status.code() == Some(0), "{status}");
    ensure!(!folder.file().exists(), "{:?}", folder.state());
    let audit = group.end()?;
    ensure!(audit.terms.len() == 2, "{audit}");
    Ok(())
}

/// The status that a second owner gets from a leader that was killed, and has resumed its term.
async fn status_of_a_second_owner(sabotage: Option<&str>) -> Result<u16> {
    let (etcd, folder) = (one_member().await?, StateFolder::new()?);
    let group = SidecarGroup::new(&etcd.endpoints(), &[&RESUMABLE, &["--answer-validity=60s", "--drain-timeout=60s"]]);
    let options = group.options("leader").with(&folder.flags()?);
    let options = sabotage.into_iter().fold(options, |options, name| options.with_env("BELLWETHER_SABOTAGE", name));
    let (mut leader, term) = Sidecar::start_leader(&options)?;
    ensure!(leader.request("GET", "/leader?owner=a", &[])?.status == 200);
    folder.wait_until_saved()?;
    leader.kill9()?;
    folder.backdate()?;
    leader.restart()?;
    ensure!(leader.wait_until_leading()? == term);
    Ok(leader.request("GET", "/leader?owner=b", &[])?.status)
}

#[tokio::test]
async fn a_leader_that_resumes_refuses_owners_while_an_answer_from_before_can_be_valid() -> Result<()> {
    ensure!(status_of_a_second_owner(None).await? == 503);
    Ok(())
}

#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_that_wait_two_owners_have_valid_answers() -> Result<()> {
    ensure!(status_of_a_second_owner(Some("no-inherited-owner")).await? == 200);
    Ok(())
}

/// The next process releases the lock at once. Otherwise all others would have to wait until a lease of ten minutes has
/// expired.
async fn a_former_leader_releases_the_lock_at_once(flags: &[&str], why: &str) -> Result<()> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES, &["--answer-validity", "300ms"]]);
    let folder = StateFolder::new()?;
    let options = group.options("leader").with(&folder.flags()?);
    group.join_as("leader", &options)?;
    let before = group.wait_for_lead_of("leader", Moment::now())?;
    group.join("standby")?;
    wait_for("the state is written", || Ok(folder.state().is_some()))?;
    group.restart_with("leader", &[&folder.flags()?, flags].concat())?;
    let line = group.wait_for_log("leader", "releasing the lock of an earlier process")?;
    ensure!(line.contains(why), "{line}");
    ensure!(group.wait_for_next_term(&before)?.name == "standby");
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn an_observer_releases_the_lock_of_its_former_process() -> Result<()> {
    a_former_leader_releases_the_lock_at_once(&["--never-lead"], "with --never-lead this sidecar does not lead").await
}

#[tokio::test]
async fn a_process_that_died_early_releases_the_lock_before_its_lease_expires() -> Result<()> {
    a_former_leader_releases_the_lock_at_once(&[], "it ran for less than one lease").await
}

#[tokio::test]
async fn a_resumed_term_gives_a_dead_application_no_time_to_start() -> Result<()> {
    let application = NamedTempFile::new()?;
    let health = format!("--app-health=file:{}", application.path().display());
    let probes = ["--app-health-interval=500ms", "--app-health-timeout=500ms", "--app-health-start-grace=10m"];
    let (_etcd, mut group, folder, _) = leader_and_standby(&[&[health.as_str()], &probes[..]].concat()).await?;
    group.sidecar("leader")?.kill9()?;
    folder.backdate()?;
    application.close()?;
    group.sidecar("leader")?.restart()?;
    group.wait_for_log("leader", "the application is unhealthy")?;
    group.wait_for_not_leading("leader", Moment::now()).map(drop)
}
