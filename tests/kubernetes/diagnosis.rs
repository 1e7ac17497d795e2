//! A leader that no Service reaches, because its pod is not ready or lacks the label: `check`, `status`, the events and
//! the metrics all say so.

use std::process::Command;

use anyhow::{Result, ensure};
use support::check::Checked;
use support::wait_for;

use crate::application::running;
use crate::fixture::{LONG_LEASE, PodFixture, pod_options};

/// Whether `bellwether status --require-leader` succeeds beside the sidecar of this pod, and its output.
fn status(fixture: &mut PodFixture, pod: &str) -> Result<(bool, String)> {
    let api = fixture.sidecar(pod)?.http().to_string();
    let output = Command::new(support::program())
        .env_clear()
        .args(["status", "--require-leader", "--timeout=60s", "--api", &api])
        .output()?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

fn check(fixture: &mut PodFixture, pod: &str, flags: &[&str], code: i32) -> Result<Checked> {
    let http = fixture.sidecar(pod)?.http().to_string();
    let place = ["--kubeconfig", &fixture.kubeconfig(pod)?, "--namespace", &fixture.namespace, "--identity", pod];
    let store = ["--election=test", "--etcd-endpoints", &fixture.etcd.endpoint(), "--http", &http];
    Checked::run(&[&place, &store, flags], code)
}

fn wait_until_status_fails(fixture: &mut PodFixture, pod: &str, words: &str) -> Result<()> {
    wait_for(&format!("status says: {words}"), || {
        let (succeeds, output) = status(fixture, pod)?;
        Ok(!succeeds && output.contains(words))
    })
}

#[tokio::test]
async fn check_and_status_fail_while_the_leader_is_not_ready() -> Result<()> {
    for target in ["pod", "pod?prefer-ready=false"] {
        let health = ["--app-health", target];
        let mut fixture = PodFixture::shared(&[&LONG_LEASE, &health]).await?;
        fixture.create(&pod_options("web-0"))?;
        fixture.admin().write_container_state(&fixture.namespace, "web-0", &running(), 0)?;
        fixture.start("web-0", |options| options)?;
        wait_until_status_fails(&mut fixture, "web-0", "the leader's pod is not ready")?;
        check(&mut fixture, "web-0", &health, 1)?.has("failed", "election", "the leader's pod is not ready")?.has(
            "warning",
            "health",
            "the pod is not ready",
        )?;
        let sidecar = fixture.sidecar("web-0")?;
        ensure!(sidecar.metric("bellwether_pod_ready")? == Some(0.0));
        ensure!(sidecar.metric("bellwether_leader_without_worker")? == Some(0.0), "that alert has another runbook");

        fixture.admin().write_conditions(&fixture.namespace, "web-0", true, true)?;
        wait_for("status succeeds", || Ok(status(&mut fixture, "web-0")?.0))?;
        check(&mut fixture, "web-0", &health, 0)?.has("ok", "health", "is healthy")?;
    }
    Ok(())
}

/// A leader has 30 s to get its label.
mod slow {
    use super::*;
    use crate::events::wait_for_warning;
    use crate::fixture::{ROLE, RULES, TERM};

    #[tokio::test]
    async fn a_restored_pod_with_a_higher_term_fails_the_diagnosis_until_the_epoch_is_raised() -> Result<()> {
        let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
        fixture.create(&pod_options("web-0").annotated(TERM, "0/5000"))?;
        fixture.start("web-0", |options| options)?;
        wait_until_status_fails(&mut fixture, "web-0", "--epoch")?;
        check(&mut fixture, "web-0", &[], 1)?.has("failed", "election", "--epoch")?;
        ensure!(fixture.sidecar("web-0")?.metric("bellwether_label_synced")? == Some(0.0));
        wait_for_warning(&fixture, "web-0", &["lacks the leader's label", "--epoch"])?;

        fixture.stop("web-0")?;
        fixture.start("web-0", |options| options.with(&["--epoch=1"]))?;
        fixture.wait_until_settled()?;
        ensure!(status(&mut fixture, "web-0")?.0);
        Ok(())
    }

    #[tokio::test]
    async fn a_label_that_cannot_be_set_or_restored_fails_the_diagnosis_but_an_outage_alone_does_not() -> Result<()> {
        let mut cut_off = PodFixture::settled_with(&["web-0"]).await?;
        cut_off.proxy("web-0")?.cut_and_refuse();
        cut_off.wait_until_synced("web-0", false)?;

        let mut never_set = PodFixture::shared(&[&LONG_LEASE]).await?;
        never_set.create(&pod_options("web-0"))?;
        never_set.proxy("web-0")?.cut_and_refuse();
        never_set.start("web-0", |options| options)?;

        let mut removed = PodFixture::settled_with(&["web-0"]).await?;
        removed.grant(&RULES.replace(", patch", ""))?;
        // The sidecar restores the label until the new Role is in force.
        wait_for("a refused patch", || {
            removed.label("web-0", ROLE, None)?;
            Ok(removed.errors("web-0", "patch", "forbidden")? > 0.0)
        })?;

        wait_until_status_fails(&mut never_set, "web-0", "lacks the leader's label")?;
        wait_until_status_fails(&mut removed, "web-0", "the API server refuses")?;
        let (succeeds, output) = status(&mut cut_off, "web-0")?;
        ensure!(succeeds, "this pod has kept its label, and its outage is the oldest fault: {output}");

        never_set.proxy("web-0")?.heal();
        removed.grant(RULES)?;
        for fixture in [&mut never_set, &mut removed] {
            wait_for("status succeeds", || Ok(status(fixture, "web-0")?.0))?;
        }
        Ok(())
    }
}
