//! Only a candidate with a healthy application leads.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::{Moment, Sidecar, wait_for, wait_for_some, wait_until};

use crate::fixture::{HealthFixture, PROBES};

const UNHEALTHY: &str = "its application is not healthy";
/// Ten times as long as a candidate leaves a free lock to others.
const CLAIM_IS_OVERDUE: Duration = Duration::from_secs(2);

#[test]
fn an_unhealthy_leader_resigns_and_a_healthy_standby_leads() -> Result<()> {
    let mut fixture = HealthFixture::new()?;
    fixture.start_application("old")?;
    fixture.join("old", &[], None)?;
    let old = fixture.group.wait_for_lead_of("old", Moment::now())?;
    fixture.group.join("heir")?;

    fixture.end_application("old")?;
    let new = fixture.group.wait_for_next_term(&old)?;
    ensure!(new.name == "heir", "{} leads", new.name);
    fixture.wait_for_reason("old", UNHEALTHY)?;
    fixture.group.wait_for_log("old", "app_unhealthy")?;
    fixture
        .group
        .wait_for_log("old", &format!("the application is unhealthy: {}", fixture.store.path("old").display()))?;
    fixture.group.end().map(drop)
}

#[test]
fn the_next_leader_waits_for_a_worker_that_outlives_a_failed_health_check() -> Result<()> {
    let fixture = HealthFixture::new()?;
    let options = |name| fixture.store.sidecar(name).with(&["--lease-ttl", "1h"]);
    let target = format!("file:{}", fixture.store.path("shipper").display());
    fixture.start_application("shipper")?;
    // The worker's responses outlast any pause of a busy machine.
    let old = Sidecar::start(&options("old").with(&["--app-health", &target]).with(&PROBES).with(&[
        "--answer-validity",
        "5m",
        "--drain-timeout",
        "10m",
    ]))?;
    let ask = || old.request("GET", "/leader?owner=worker&stop_within=10m", &[]);
    wait_for("the worker leads", || Ok(ask()?.status == 200))?;
    let heir = Sidecar::start_standby(&options("heir"), "old")?;

    fixture.end_application("shipper")?;
    let refusal = wait_for_some("the step-down", || Ok(Some(ask()?).filter(|it| it.status == 503)))?.json();
    ensure!(refusal["stopping_for_ms"].as_u64() > Some(0), "{refusal}");
    ensure!(heir.leader()?.0 == 503);
    old.request("DELETE", "/leader?owner=worker", &[])?;
    heir.wait_until_leading().map(drop)
}

/// Starts one sidecar alone, whose application is unhealthy: it must not lead until the application is healthy. Returns
/// whether it claimed the lock before that.
fn claims_while_unhealthy(sabotage: Option<&str>) -> Result<bool> {
    let mut fixture = HealthFixture::new()?;
    fixture.join("alone", &["--app-health-start-grace", "0s"], sabotage)?;
    if sabotage.is_some() {
        fixture.group.wait_for_lead_of("alone", Moment::now())?;
    } else {
        fixture.wait_for_reason("alone", UNHEALTHY)?;
    }
    wait_until(Moment::now().after(CLAIM_IS_OVERDUE));
    let has_claimed = fixture.store.record()?.is_some();
    fixture.start_application("alone")?;
    fixture.group.wait_for_lead_of("alone", Moment::now())?;
    fixture.group.end()?;
    Ok(has_claimed)
}

#[test]
fn an_unhealthy_sidecar_never_claims_the_lock_even_if_it_is_alone() -> Result<()> {
    ensure!(!claims_while_unhealthy(None)?, "the sidecar claimed the lock while its application was unhealthy");
    Ok(())
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_the_health_check_an_unhealthy_sidecar_claims_the_lock() -> Result<()> {
    ensure!(claims_while_unhealthy(Some("no-health-gate"))?, "the sidecar did not claim the lock");
    Ok(())
}
