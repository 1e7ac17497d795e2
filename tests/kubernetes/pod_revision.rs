//! `--pod-revision` with the values that controllers write.

use anyhow::{Result, ensure};
use support::wait_for_some;

use crate::fixture::{LONG_LEASE, PodFixture, pod_options};

#[tokio::test]
async fn a_revision_of_any_length_is_accepted_and_stays_distinct() -> Result<()> {
    // A CloneSet of Kruise sets two labels, one of them with its name, and the charts join the values.
    let clone_set = |hash: &str| format!("{hash}{}-{hash}", "n".repeat(43));
    let long = |end: &str| format!("{}{end}", "ä".repeat(2000));
    let revisions = [
        clone_set("6c5b9d4f8d"),
        clone_set("6c5b9d4f8d"),
        clone_set("7d6cae5f9e"),
        long("1"),
        long("2"),
        "l".repeat(63),
    ];
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    let mut stored = Vec::new();
    for (number, revision) in revisions.iter().enumerate() {
        let pod = format!("web-{number}");
        fixture.create(&pod_options(&pod))?;
        fixture.start(&pod, |options| options.with_env("BELLWETHER_POD_REVISION", revision))?;
        let sidecar = fixture.sidecar(&pod)?;
        stored.push(wait_for_some("the pod is in line", || {
            let candidates = sidecar.status()?["candidates"].as_array().cloned().unwrap_or_default();
            Ok(candidates
                .iter()
                .find(|it| it["identity"] == *pod)
                .and_then(|it| it["pod_revision"].as_str())
                .map(str::to_owned))
        })?);
    }
    ensure!(stored[0] == stored[1] && stored[1] != stored[2] && stored[3] != stored[4], "{stored:?}");
    ensure!(stored[5] == revisions[5] && stored.iter().all(|it| it.len() <= 63), "{stored:?}");
    Ok(())
}
