//! What watches report, and when they end.

use anyhow::Result;
use bellwether_election::etcd::{Call, WatchTarget};
use bellwether_types::ids::{Identity, Revision};
use simulation::etcd::OperatorAction;

use super::{LEASE, LONG, QUIET};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, claim, expect_answer, grant};

fn by_hand() -> OperatorAction {
    OperatorAction::PutLock { holder: Identity::new("by-hand"), lease: None }
}

pub async fn a_watch_from_an_old_revision_reports_all_changes_in_order(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    let first = expect_answer(etcd, "web-0", 0, claim(LEASE)).await?.header.revision;
    etcd.operate(by_hand()).await?;
    etcd.operate(OperatorAction::DeleteLock).await?;
    etcd.operate(OperatorAction::PutElsewhere).await?;
    let past = trace.open_lock_watch(etcd, 0, base).await?;
    let middle = trace.open_lock_watch(etcd, 0, Revision(first.0 + 1)).await?;
    let future = trace.open_lock_watch(etcd, 0, Revision(first.0 + 6)).await?;
    let candidate = trace.open_watch(etcd, "web-1", 0, WatchTarget::Candidate(Identity::new("web-0")), base).await?;
    let line = trace.open_watch(etcd, "web-1", 0, WatchTarget::Line, base).await?;
    trace.log_watch(etcd, past, QUIET).await?;
    trace.call(etcd, "web-0", 0, claim(LEASE)).await?.ok();
    trace.call(etcd, "web-0", 0, Call::Revoke { lease: LEASE }).await?.ok();
    etcd.operate(by_hand()).await?;
    for watch in [past, middle, future, candidate, line] {
        trace.log_watch(etcd, watch, QUIET).await?;
    }
    Ok(())
}

pub async fn a_watch_from_before_a_compaction_ends_with_an_error(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    for _ in 0..3 {
        etcd.operate(by_hand()).await?;
    }
    let open = trace.open_lock_watch(etcd, 0, base).await?;
    trace.log_watch(etcd, open, QUIET).await?;
    etcd.operate(OperatorAction::Compact(Revision(base.0 + 2))).await?;
    for from in 1..=4 {
        let watch = trace.open_lock_watch(etcd, 0, Revision(base.0 + from)).await?;
        trace.log_watch(etcd, watch, QUIET).await?;
    }
    // A compaction does not affect a watch that is up to date.
    etcd.operate(OperatorAction::DeleteLock).await?;
    trace.log_watch(etcd, open, QUIET).await?;
    Ok(())
}

pub async fn the_version_decides_whether_a_watch_reports_a_compacted_deletion(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    let base = trace.set_base(etcd, 0).await?;
    etcd.operate(by_hand()).await?;
    etcd.operate(OperatorAction::DeleteLock).await?;
    etcd.operate(OperatorAction::PutElsewhere).await?;
    etcd.operate(OperatorAction::Compact(Revision(base.0 + 2))).await?;
    let watch = trace.open_lock_watch(etcd, 0, Revision(base.0 + 2)).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    etcd.operate(by_hand()).await?;
    trace.log_watch(etcd, watch, QUIET).await?;
    Ok(())
}
