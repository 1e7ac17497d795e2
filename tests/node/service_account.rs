//! A release with a long Lease moves to another service account.

use anyhow::{Context as _, Result, bail};

use crate::scenario::{POLL_INTERVAL, Scenario};

/// No wait here is as long as the lease, so a new pod leads only if the old leader has released the lock.
#[test]
fn the_steps_of_the_refused_upgrade_change_the_account_without_waiting_for_the_lease() -> Result<()> {
    let scenario = Scenario::begin("another service account, with a lease of ten minutes")?.with_a_lease();
    scenario.install(&["--set", "replicas=1,timings.leaseTtl=10m"])?;
    scenario.wait_for_leader(|_| true)?;
    let watching = scenario.watch(POLL_INTERVAL)?;
    let upgrade = |accounts: &str| {
        let accounts = format!("rbac.serviceAccounts={accounts}");
        scenario.upgrade(&["--reuse-values", "--set", "serviceAccount.name=web", "--set-json", &accounts])
    };
    let said = upgrade("[]").err().context("the upgrade was accepted")?.to_string();
    let commands: Vec<_> = said.lines().map(str::trim).filter(|line| line.starts_with("kubectl ")).collect();
    let [keep, delete] = commands[..] else { bail!("{said}") };

    scenario.shell(keep)?;
    upgrade(r#"["demo-bellwether"]"#)?;
    scenario.wait_for_leader(|pod| pod["spec"]["serviceAccountName"] == "web")?;
    scenario.wait_for("the old pod's end", || Ok((scenario.pods()?.len() == 1).then_some(())))?;
    upgrade("[]")?;
    scenario.shell(delete)?;
    scenario.judge(watching).map(drop)
}
