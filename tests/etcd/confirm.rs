//! A confirm goes through raft, unless no member can serve a stale read. `tests/faults/stale_reads` shows why.

use anyhow::{Context as _, Result, ensure};
use bellwether_election::etcd::{Call, CallErrorKind};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use nix::sys::signal::Signal;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::eventually;

use crate::harness::{Adapter, CALL_TIMEOUT, LEASE, ME, plain, server};
use crate::program::Program;

async fn log_length(etcd: &EtcdCluster) -> Result<u64> {
    Ok(etcd.client(0).await?.status().await?.raft_index())
}

async fn goes_through_raft(etcd: &EtcdCluster, adapter: &mut Adapter, call: Call) -> Result<bool> {
    let (length, revision) = (log_length(etcd).await?, etcd.revision().await?);
    ensure!(adapter.call(call).await?.header.revision.0 == revision);
    Ok(log_length(etcd).await? > length)
}

async fn probe(adapter: &mut Adapter, endpoint: usize) -> Result<()> {
    ensure!(adapter.try_call_at(endpoint, CALL_TIMEOUT, Call::Probe).await?.is_ok());
    Ok(())
}

#[tokio::test]
async fn a_confirm_skips_raft_only_from_the_probes_of_all_members_until_one_restarts() -> Result<()> {
    // An election in etcd would add to the log.
    let mut etcd = EtcdCluster::start(EtcdOptions { members: 3, ..EtcdOptions::default() }).await?;
    let mut adapter = Adapter::new(&plain(etcd.endpoints()), ME)?;
    for member in 0..3 {
        ensure!(goes_through_raft(&etcd, &mut adapter, Call::Confirm).await?, "after {member} probes");
        probe(&mut adapter, member).await?;
    }
    if etcd.serves_stale_reads().await? {
        ensure!(goes_through_raft(&etcd, &mut adapter, Call::Confirm).await?);
    } else {
        // A new cluster also writes its version into the log.
        let is_read = async || Ok(!goes_through_raft(&etcd, &mut adapter, Call::Confirm).await?);
        eventually("a confirm adds nothing to the log", is_read).await?;
    }
    // The member may come back with any version.
    etcd.kill(2);
    let failed = adapter.try_call_at(2, CALL_TIMEOUT, Call::Probe).await?;
    ensure!(failed.is_err_and(|error| error.kind == CallErrorKind::Unavailable));
    etcd.restart(2)?;
    etcd.wait_until_ready().await?;
    ensure!(goes_through_raft(&etcd, &mut adapter, Call::Confirm).await?);
    Ok(())
}

#[tokio::test]
async fn a_confirm_shows_the_lock_under_both_alarms() -> Result<()> {
    let etcd = server().await?;
    let (mut adapter, mut operator) = (Adapter::of(&etcd)?, etcd.any_client().await?);
    let (_, lock, _) = adapter.claim(LEASE).await?;
    ensure!(!goes_through_raft(&etcd, &mut adapter, Call::ReadOwnKeys).await?);
    let mut of_member = AlarmOptions::new();
    of_member.with_member(operator.status().await?.header().context("a response without a header")?.member_id());
    for alarm in [AlarmType::Nospace, AlarmType::Corrupt] {
        operator.alarm(AlarmAction::Activate, alarm, Some(of_member.clone())).await?;
        let length = log_length(&etcd).await?;
        assert_eq!(adapter.lock().await?.as_ref(), Some(&lock), "{alarm:?}");
        ensure!(log_length(&etcd).await? > length, "{alarm:?}");
        operator.alarm(AlarmAction::Deactivate, alarm, Some(of_member.clone())).await?;
    }
    Ok(())
}

#[tokio::test]
async fn the_record_of_a_job_is_read_through_raft() -> Result<()> {
    let etcd = server().await?;
    let program = Program::new(etcd.endpoints());
    let once = || program.start("once", &["report", "--every", "1d", "--", "true"])?.wait_exit();
    ensure!(once()?.success());
    let (length, revision) = (log_length(&etcd).await?, etcd.revision().await?);
    ensure!(once()?.success() && etcd.revision().await? == revision, "the second start is skipped");
    ensure!(log_length(&etcd).await? > length);
    Ok(())
}

#[tokio::test]
async fn the_session_of_a_named_lock_is_confirmed_through_raft() -> Result<()> {
    let etcd = server().await?;
    let arguments = ["name", "--lease-ttl", "6s", "--", "sleep", "600"];
    let mut holder = Program::new(etcd.endpoints()).start("lock", &arguments)?;
    let claims = async || etcd.keys_below("/bellwether/default/test/locks/names/").await;
    eventually("the lock is held", async || Ok(!claims().await?.is_empty())).await?;
    let (length, revision) = (log_length(&etcd).await?, etcd.revision().await?);
    eventually("the renewals add to the log", async || Ok(log_length(&etcd).await? > length + 1)).await?;
    ensure!(etcd.revision().await? == revision);
    holder.signal(Signal::SIGTERM)?;
    holder.wait_exit().map(drop)
}
