//! The state folder follows a lock that moves to a new lease.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use support::{Moment, wait_for};

use super::{StateFolder, leader_and_standby};

impl StateFolder {
    fn lease(&self) -> Result<Value> {
        Ok(self.state().context("there is no state file")?["lease"].take())
    }

    /// Waits until the leader has saved a renewal of another lease than this one.
    fn wait_for_move(&self, from: &Value) -> Result<()> {
        wait_for("a new lease is saved", || {
            Ok(self.state().is_some_and(|it| it["lease"] != *from && it["sent_ns"].is_u64()))
        })
    }
}

#[tokio::test]
async fn a_term_is_resumed_after_a_move_and_after_an_election_in_etcd_that_no_process_saw() -> Result<()> {
    let (mut etcd, mut group, folder, before) = leader_and_standby(&["--answer-validity", "300ms"]).await?;
    let mut lease = folder.lease()?;
    etcd.hold_election().await?;
    for holds_election in [false, true] {
        // A process that resumes moves too, because it cannot know the raft term of its lease.
        folder.wait_for_move(&lease)?;
        group.sidecar("leader")?.kill9()?;
        let dead = Moment::now();
        lease = folder.lease()?;
        if holds_election {
            etcd.hold_election().await?;
        }
        folder.backdate()?;
        group.sidecar("leader")?.restart()?;
        group.wait_for_lead_of("leader", dead)?;
    }
    let audit = group.end()?;
    ensure!(audit.terms.iter().all(|seen| seen.term == before.term), "{audit}");
    Ok(())
}

mod soak {
    use support::group::SidecarGroup;
    use support::{Sidecar, SidecarOptions, released, skip};

    use super::{Result, StateFolder, ensure};
    use crate::fixture::one_member;

    #[tokio::test]
    async fn the_latest_release_resumes_a_moved_term() -> Result<()> {
        let Some(binary) = released::program() else { return skip(released::MISSING) };
        let (mut etcd, folder) = (one_member().await?, StateFolder::new()?);
        let group = SidecarGroup::new(&etcd.endpoints(), &[&["--keepalive-interval", "500ms"], &folder.flags()?]);
        let (mut new, term) = Sidecar::start_leader(&group.options("leader"))?;
        folder.wait_until_saved()?;
        let lease = folder.lease()?;
        etcd.hold_election().await?;
        folder.wait_for_move(&lease)?;
        new.kill9()?;
        folder.backdate()?;
        let (_old, next) = Sidecar::start_leader(&SidecarOptions { binary, ..group.options("leader") })?;
        ensure!(next == term, "term {next} after {term}");
        Ok(())
    }
}
