//! Sidecars of the latest release and new ones stand in one long line, and move.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_election::etcd::FRONT_SIZE;
use support::etcd::EtcdCluster;
use support::group::{LeadingAnswer, STEADY, SidecarGroup};
use support::{Moment, SidecarOptions, released, skip};

use super::{hand_over, key_of};

/// Two of each version are behind the front.
const CANDIDATES: usize = FRONT_SIZE + 4;
const POLLED_EVERY: Duration = Duration::from_millis(20);

fn join(group: &mut SidecarGroup, name: &str, released: &Path) -> Result<()> {
    let options = group.options(name);
    let binary = if name.starts_with("old") { released.to_owned() } else { options.binary.clone() };
    group.join_as(name, &SidecarOptions { binary, ..options })?;
    group.wait_for(name, |_, body| body["state"] != "starting").map(drop)
}

/// The leader of a short line announces nothing. Those that were behind the front then learn of it only at their next read.
fn all_name(group: &SidecarGroup, running: &[String], lead: &LeadingAnswer) -> Result<()> {
    if running.len() <= FRONT_SIZE {
        return Ok(());
    }
    let knows = |name| group.wait_for(name, |_, body| body["name"] == *lead.name && body["term"] == lead.term.1);
    running.iter().try_for_each(|name| knows(name).map(drop))
}

/// Each leads in its turn, with an election in etcd during its term. No lease expires, and no read that comes once in a
/// lease repairs anything. A sidecar that took a move for a restored store would never lead.
async fn each_leads_in_its_turn(lock: &str) -> Result<()> {
    let Some(released) = released::program() else { return skip(released::MISSING) };
    let etcd = EtcdCluster::start(support::etcd::EtcdOptions::three_members()).await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&STEADY, &["--lock", lock, "--answer-validity", "100ms"]])
        .polled_every(POLLED_EVERY);
    for number in 0..CANDIDATES {
        join(&mut group, &format!("{}-{number}", if number % 2 == 0 { "new" } else { "old" }), &released)?;
    }
    let (mut running, mut lead) = (group.names(), group.wait_for_lead_of("new-0", Moment::now())?);
    for turn in 0.. {
        all_name(&group, &running, &lead)?;
        let key = key_of(&etcd, &lead).await?;
        etcd.move_leader_on().await?;
        // Some terms end during the move, or before the heir has moved.
        if turn % 3 != 2 {
            etcd.wait_for_move(&key).await?;
            if turn == 0 {
                // It has seen the lock only after the move.
                join(&mut group, "old-late", &released)?;
                running.push("old-late".to_owned());
            }
            group.wait_for_renewals(&lead.name, 2)?;
            all_name(&group, &running, &lead)?;
            group.has_led_since(&lead)?;
        }
        running.retain(|name| *name != lead.name);
        if running.is_empty() {
            break;
        }
        lead = hand_over(&mut group, &lead)?;
    }
    let audit = group.end()?;
    ensure!(audit.terms.len() == CANDIDATES + 1, "{audit}");
    Ok(())
}

mod soak {
    use super::{Result, each_leads_in_its_turn};

    #[tokio::test]
    async fn both_versions_lead_in_turn_on_one_key() -> Result<()> {
        each_leads_in_its_turn("etcd").await
    }

    #[tokio::test]
    async fn both_versions_lead_in_turn_in_a_queue() -> Result<()> {
        each_leads_in_its_turn("queue").await
    }
}
