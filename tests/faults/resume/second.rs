//! Two processes with the same state folder.

use anyhow::{Context as _, Result, ensure};
use support::{Moment, Sidecar};

use super::leader_and_standby;
use crate::fixture::VALID_UNTIL_LEASE_END;

#[tokio::test]
async fn a_second_process_on_the_folder_is_refused_with_75_and_the_leader_leads_on() -> Result<()> {
    let (_etcd, group, folder, before) = leader_and_standby(&VALID_UNTIL_LEASE_END).await?;
    let refused = Sidecar::start(&group.options("leader").with(&folder.flags()?));
    let said = format!("{:#}", refused.err().context("the second process was started")?);
    for part in ["exit status: 75", "a live process holds", folder.flags()?[1], "a folder of its own"] {
        ensure!(said.contains(part), "the message lacks {part:?}: {said}");
    }
    group.has_led_since(&before)?;
    group.end()?;
    Ok(())
}

/// The next process starts before the old one has ended. It waits for the folder, and then resumes the term.
#[tokio::test]
async fn a_life_that_is_started_while_the_former_still_lives_waits_for_its_end_and_goes_on() -> Result<()> {
    let (_etcd, mut group, folder, before) = leader_and_standby(&VALID_UNTIL_LEASE_END).await?;
    let options = group.options("leader").with(&folder.flags()?);
    let former = group.sidecar("leader")?;
    let next = Sidecar::start_at(options, former.http(), former.telemetry())?;
    next.wait_for_log("a live process holds the folder")?;
    // The former process must not write while the file is changed.
    former.freeze()?;
    folder.backdate()?;
    former.kill9()?;
    let dead = Moment::now();
    *former = next;
    let after = group.wait_for_lead_of("leader", dead)?;
    ensure!(after.term == before.term, "{after:?}");
    let audit = group.end()?;
    ensure!(audit.terms.len() == 1, "{audit}");
    Ok(())
}
