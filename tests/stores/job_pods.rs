//! A Job's pod leads only while no other pod can.

use anyhow::{Result, ensure};
use support::sidecar::LockStore;
use support::{Sidecar, SidecarOptions};

fn options(store: &LockStore, name: &str, job: &str) -> SidecarOptions {
    let options = store.sidecar(name).with_env("BELLWETHER_POD_JOB", job);
    SidecarOptions { election: "job-pods".to_owned(), ..options }
}

pub fn check(store: &LockStore) -> Result<()> {
    let (first, _) = Sidecar::start_leader(&options(store, "import-a", "import"))?;
    let _second = Sidecar::start_standby(&options(store, "import-b", "import"), "import-a")?;
    let replica = Sidecar::start(&options(store, "web-0", ""))?;
    replica.wait_until_leading()?;
    first.wait_for_log("because its pod is a Job's, and another pod can lead")?;
    ensure!(
        [first.metric("bellwether_pod_of_job")?, replica.metric("bellwether_pod_of_job")?] == [Some(1.0), Some(0.0)]
    );
    ensure!(!first.log().iter().any(|line| line.contains("handing over to import-b")));
    Ok(())
}
