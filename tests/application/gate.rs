//! Only a candidate with a healthy application leads.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::{Moment, wait_until};

use crate::fixture::HealthFixture;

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
    fixture.group.wait_for_log("old", &format!("the application is unhealthy: {}", fixture.path("old").display()))?;
    fixture.group.end().map(drop)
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
