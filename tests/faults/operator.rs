//! Mistakes of operators: a lock key that is deleted or left behind, and two sidecars with one identity.

use anyhow::{Result, ensure};
use support::Moment;

use crate::group::{LOCK_KEY, NEVER_EXPIRES, STEADY, SidecarGroup, VALID_UNTIL_LEASE_END, one_member};

/// The leader has not released the lock, so two sidecars can lead for the delay of one watch event. `make faults`
/// judges that time.
#[tokio::test]
async fn when_an_operator_deletes_the_lock_key_the_leader_stops_and_the_heir_leads_in_a_higher_term() -> Result<()> {
    let etcd = one_member().await?;
    // The next renewal is minutes away, so only the watch can tell the leader.
    let mut group = SidecarGroup::new(etcd.endpoints(), &[&NEVER_EXPIRES]);
    group.join("old")?;
    group.join("heir")?;
    let old = group.wait_for_lead_of("old", Moment::now())?;
    etcd.delete(LOCK_KEY).await?;
    group.wait_for_not_leading("old", old.sample.received)?;
    let new = group.wait_for_next_term(&old)?;
    ensure!(new.name == "heir", "{} leads", new.name);
    group.end_with_removed_lock()?;
    Ok(())
}

#[tokio::test]
async fn a_lock_key_without_a_lease_blocks_everybody_loudly_until_it_is_deleted() -> Result<()> {
    let etcd = one_member().await?;
    etcd.put(LOCK_KEY, "left-behind", 0).await?;
    let begin = Moment::now();
    let mut group = SidecarGroup::new(etcd.endpoints(), &[&STEADY]);
    for name in ["one", "two"] {
        group.join(name)?;
        group.wait_for_log(name, &format!("etcdctl del {LOCK_KEY}"))?;
        let status = group.sidecar(name)?.status()?;
        ensure!(status["not_leading"].as_str().is_some_and(|why| why.contains("left-behind")), "{status}");
    }
    // Renewals continue, and the lock is read again and again.
    group.wait_for_renewals("two", 3)?;
    group.nobody_led_since(begin)?;
    etcd.delete(LOCK_KEY).await?;
    group.wait_for_lead_since(Moment::now())?;
    group.end()?;
    Ok(())
}

#[tokio::test]
async fn a_second_sidecar_of_one_identity_is_refused_loudly_and_takes_over_when_the_first_is_gone() -> Result<()> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(etcd.endpoints(), &[&["--lease-ttl", "3s"], &VALID_UNTIL_LEASE_END]);
    group.join("twin")?;
    let first = group.wait_for_lead_of("twin", Moment::now())?;
    let same = group.options("twin");
    group.join_as("other twin", &same)?;
    let line = group.wait_for_log("other twin", "another live candidate has this identity")?;
    ensure!(line.contains("two clusters or installations") && line.contains("election.namespace"), "{line}");
    let told = group.wait_for("other twin", |status, _| status == 503)?;
    ensure!(told["leading"] == false && told["name"] == "", "the leader's name must not be its own: {told}");
    group.sidecar("twin")?.kill9()?;
    let second = group.wait_for_next_term(&first)?;
    ensure!(second.name == "other twin");
    group.end()?;
    Ok(())
}
