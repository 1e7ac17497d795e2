//! A native sidecar starts before the application, so the default deputy must not take a port that the pod declares.

use anyhow::{Result, ensure};
use support::heartbeat::as_in_a_pod;
use support::kubernetes::PodOptions;

use crate::fixture::{PodFixture, pod_options};

#[tokio::test]
async fn the_default_deputy_gives_way_only_to_the_port_of_another_container() -> Result<()> {
    let mut fixture = PodFixture::shared(&[]).await?;
    for (pod, own_container, gives_way) in [("web-0", "bellwether", true), ("web-1", "app", false)] {
        let (of_pod, port) = as_in_a_pod(support::SidecarOptions::of("", "", &[]))?;
        fixture.create(&PodOptions { port: Some(port.address().port()), ..pod_options(pod) })?;
        fixture.start(pod, |mut options| {
            options.arguments.extend(of_pod.arguments);
            options.environment.extend(of_pod.environment);
            options.with(&["--app-health", "pod", "--container-name", own_container])
        })?;
        let sidecar = fixture.sidecar(pod)?;
        sidecar.wait_for_log("campaigning")?;
        let why = sidecar.status()?["why_no_deputy"].to_string();
        ensure!(why.contains("the container app declares port") == gives_way, "{pod}: {why}");
    }
    Ok(())
}
