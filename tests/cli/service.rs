//! The unit of the Debian package.

use anyhow::Result;
use support::{Sidecar, SidecarOptions};
use tempfile::TempDir;

const UNIT: &str = include_str!("../../packaging/systemd/bellwether.service");

#[test]
fn a_queue_starts_in_the_environment_of_the_unit_and_saves_no_state() -> Result<()> {
    let runtime = TempDir::new()?;
    let folder = runtime.path().to_string_lossy();
    let mut options = SidecarOptions::new("web-0", &["http://127.0.0.1:1".into()]);
    for (name, value) in UNIT.lines().filter_map(|line| line.strip_prefix("Environment=")?.split_once('=')) {
        options = options.with_env(name, &value.replace("%t", &folder).replace("%S", &folder));
    }
    let sidecar = Sidecar::start(&options.with_env("BELLWETHER_LOCK", "queue"))?;
    sidecar.wait_for_log("has no effect with --lock queue")?;
    assert_eq!(runtime.path().read_dir()?.count(), 0);
    Ok(())
}

#[test]
fn systemd_gives_up_only_on_wrong_settings_and_lets_the_sidecar_stop_its_hooks() {
    let (unit, service) = UNIT.split_once("[Service]").expect("the unit is a service");
    for (section, setting) in
        [(unit, "StartLimitIntervalSec=0"), (service, "RestartPreventExitStatus=64"), (service, "KillMode=mixed")]
    {
        assert!(section.lines().any(|line| line == setting), "{setting}");
    }
}
