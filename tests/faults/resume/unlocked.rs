//! Shows why the state folder has a lock.

use anyhow::{Result, ensure};
use support::group::SidecarGroup;
use support::sidecar::SidecarOptions;
use support::{Moment, figure};

use super::StateFolder;
use crate::fixture::{VALID_UNTIL_LEASE_END, one_member};
use crate::network::proxy_to;

/// Two processes with one identity use one folder without its lock. The old one is stopped and cut off while the next one
/// resumes its term. When it continues, it answers 200, because its watch shows nothing.
#[tokio::test]
async fn control_without_the_lock_two_processes_on_one_folder_answer_200_at_one_instant() -> Result<()> {
    let etcd = one_member().await?;
    let (proxy, through_proxy) = proxy_to(&etcd)?;
    // With this lease, the right to lead outlasts the start of the next process.
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&["--lease-ttl", "60s"], &VALID_UNTIL_LEASE_END]);
    let folder = StateFolder::new()?;
    let flags = folder.flags()?;
    let unlocked = |options: SidecarOptions| options.with(&flags).with_env("BELLWETHER_SABOTAGE", "no-state-lock");
    group.join_as("former", &unlocked(SidecarOptions { etcd_endpoints: through_proxy, ..group.options("leader") }))?;
    let former = group.wait_for_lead_of("former", Moment::now())?;
    folder.wait_until_saved()?;
    group.sidecar("former")?.freeze()?;
    proxy.black_hole();
    folder.backdate()?;
    group.join_as("next", &unlocked(group.options("leader")))?;
    let next = group.wait_for_lead_of("next", Moment::now())?;
    ensure!(next.term == former.term);
    group.sidecar("former")?.thaw()?;
    group.wait_for_lead_of("former", next.sample.received)?;
    let audit = group.end_without_judgement();
    figure("one folder without its lock", &audit);
    ensure!(!audit.one_leader_at_a_time(), "never two leaders at once without the lock: {audit}");
    Ok(())
}
