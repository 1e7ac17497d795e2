//! A `StatefulSet` replaces its three pods, the last one first, and the line has the same order. The tests count how
//! often the leader changes.

use anyhow::Result;
use nix::sys::signal::Signal;
use support::group::{NEVER_EXPIRES, SidecarGroup};
use support::judged::{Trial, until_judged};
use support::{Audit, Moment, SidecarOptions};

use crate::fixture::one_member;

/// The order in which the pods are replaced, and in which they have registered. So the next leader is the next pod to
/// be replaced.
const PODS: [&str; 3] = ["web-2", "web-1", "web-0"];

/// Starts a sidecar for each pod with the options from `before`, and replaces each by one with the arguments in
/// `after`.
async fn update(before: impl Fn(SidecarOptions) -> SidecarOptions, after: &[&str]) -> Result<Audit> {
    let etcd = one_member().await?;
    let mut group = SidecarGroup::new(&etcd.endpoints(), &[&NEVER_EXPIRES, &["--answer-validity", "100ms"]]);
    let in_line = |group: &SidecarGroup, name: &str| {
        group.wait_for(name, |_, body| body["state"] == "standby" || body["state"] == "leading").map(drop)
    };
    for name in PODS {
        let options = before(group.options(name));
        group.join_as(name, &options)?;
        in_line(&group, name)?;
    }
    group.wait_for_lead_of(PODS[0], Moment::now())?;
    for name in PODS {
        group.sidecar(name)?.signal(Signal::SIGTERM)?;
        group.sidecar(name)?.wait_exit()?;
        let new = format!("{name}, new");
        let options = group.options(name).with(after);
        group.join_as(&new, &options)?;
        in_line(&group, &new)?;
        group.wait_for_lead_since(Moment::now())?;
    }
    group.end()
}

#[tokio::test]
async fn a_rolling_update_changes_the_leader_twice_at_most() -> Result<()> {
    let before = |options: SidecarOptions| options.with(&["--pod-revision", "web-6c5b9d4f8d"]);
    until_judged(async || {
        let audit = update(before, &["--pod-revision", "web-7d8f4c6b9c"]).await?;
        assert!(audit.terms.len() <= 4, "{audit}");
        // One old pod takes over, and then a new one, which stays. On a busy machine that new pod can miss its turn.
        Ok(if audit.terms.len() <= 3 { Trial::Shown } else { Trial::Undecided(audit.to_string()) })
    })
    .await
}

/// The old sidecars claim in the order of their registration.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn sidecars_that_know_no_revisions_can_be_replaced_by_some_that_do() -> Result<()> {
    let before = |options: SidecarOptions| options.with_env("BELLWETHER_SABOTAGE", "no-revision-order");
    let audit = update(before, &["--pod-revision", "web-7d8f4c6b9c"]).await?;
    assert!((3..=4).contains(&audit.terms.len()), "{audit}");
    Ok(())
}

#[tokio::test]
async fn without_revisions_every_pod_leads_until_it_is_replaced() -> Result<()> {
    until_judged(async || {
        let audit = update(|options| options, &[]).await?;
        assert!(audit.terms.len() <= 4, "{audit}");
        // On a busy machine the heir can miss its turn, and a pod that is already new leads.
        Ok(if audit.terms.len() == 4 { Trial::Shown } else { Trial::Undecided(audit.to_string()) })
    })
    .await
}
