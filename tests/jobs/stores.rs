//! Several endpoints: those of separate etcds start no job, and those of one cluster do.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use support::etcd::{EtcdCluster, EtcdOptions, EtcdServer};
use support::proxy::Proxy;
use support::{Sidecar, SidecarOptions, finish, wait_for};

use crate::fixture::{IDS, once_at};

const LIST_IS_WRONG: &str = "--etcd-endpoints names more than one etcd cluster";
/// An endpoint that needs this long counts as down. So on a busy machine a slow start can get the run.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);
const USER: &str = "cron";
const PASSWORD: &str = "correct horse";

fn quick() -> EtcdOptions {
    let mut options = EtcdOptions::fast();
    options.arguments.push("--bcrypt-cost=4".to_owned());
    options
}

/// An empty etcd with the default ids. Its user may use only the keys with this prefix.
async fn etcd_with_user(prefix: &str) -> Result<EtcdServer> {
    let mut etcd = EtcdServer::start_with(quick()).await?;
    etcd.add_user(USER, PASSWORD, prefix).await?;
    etcd.enable_auth().await?;
    Ok(etcd)
}

fn start(job: &str, endpoints: &[&str], wait: &str) -> Result<(i32, String, String)> {
    once(job, endpoints, &["--every", "24h", "--wait", wait, "--", "echo", "ran"])
}

fn once(job: &str, endpoints: &[&str], more: &[&str]) -> Result<(i32, String, String)> {
    let mut command = once_at("a", &endpoints.join(","), &[job]);
    command.args(["--lock-key", "/lock", "--etcd-user", USER]).env("BELLWETHER_ETCD_PASSWORD", PASSWORD);
    command.args(more);
    finish(command)
}

fn runs(job: &str, endpoints: &[&str]) -> Result<()> {
    let (code, stdout, stderr) = start(job, endpoints, "1m")?;
    ensure!(code == 0 && stdout == "ran\n", "{endpoints:?}: {code} {stdout}{stderr}");
    Ok(())
}

/// Returns the message. A start on a busy machine can end with a timeout instead, and is repeated.
fn refusal(job: &str, endpoints: &[&str]) -> Result<String> {
    let mut message = String::new();
    wait_for("the refusal", || {
        let began = Instant::now();
        let (code, stdout, stderr) = start(job, endpoints, "0s")?;
        if !stderr.contains(LIST_IS_WRONG) && began.elapsed() >= CALL_TIMEOUT {
            wait_for("the run is forgotten", || Ok(once(job, endpoints, &["--forget"])?.0 <= 1))?;
            return Ok(false);
        }
        ensure!(code == 75 && stdout.is_empty(), "{endpoints:?}: {code} {stdout}{stderr}");
        message = stderr;
        Ok(message.contains(LIST_IS_WRONG))
    })?;
    Ok(message)
}

#[tokio::test]
async fn two_etcds_in_one_list_start_no_job_until_the_list_is_corrected() -> Result<()> {
    let etcds = tokio::try_join!(etcd_with_user("/lock/once/"), etcd_with_user("/lock/once/"))?;
    let (one, other): (&str, &str) = (&etcds.0.endpoint(), &etcds.1.endpoint());
    let down = Proxy::start(etcds.0.client_address(0).parse()?)?;
    down.cut_and_refuse();
    let down = format!("http://{}", down.address());
    for list in [&[one, other][..], &[other, one], &[&down, other, one]] {
        let message = refusal("report", list)?;
        ensure!(message.contains(one) && message.contains(other), "{message}");
    }
    runs("report", &[one])?;
    refusal("report", &[other, one])?;
    runs("report", &[other])
}

#[tokio::test]
async fn a_cluster_runs_jobs_while_one_endpoint_is_foreign_silent_or_down() -> Result<()> {
    let three = EtcdCluster::start(EtcdOptions { members: 3, ..quick() });
    let (mut cluster, foreign) = tokio::try_join!(three, EtcdServer::start_with(quick()))?;
    let follower = (cluster.wait_for_leader().await? + 1) % 3;
    let [away, second, third] = [0, 1, 2].map(|step| cluster.endpoint((follower + step) % 3));
    runs("foreign", &[&foreign.endpoint(), &second, &third])?;
    let (code, stdout, stderr) = start("foreign", &[&foreign.endpoint(), &second, &third], "1m")?;
    ensure!(code == 0 && stdout.is_empty(), "the job has run again: {code} {stdout}{stderr}");
    runs("in-between", &[&second, &foreign.endpoint(), &third])?;
    cluster.freeze(follower)?;
    runs("silent", &[&away, &second, &third])?;
    cluster.kill(follower);
    runs("down", &[&away, &second])
}

#[tokio::test]
async fn a_sidecar_checks_each_new_run_but_no_renewal_also_after_its_tokens_have_expired() -> Result<()> {
    let (one, other) = tokio::try_join!(etcd_with_user("/lock"), etcd_with_user("/lock"))?;
    let second = Proxy::start(one.client_address(0).parse()?)?;
    let options = SidecarOptions::new("a", &[one.endpoint(), format!("http://{}", second.address())]);
    let options = options.with(&["--lock-key", "/lock", "--etcd-user", USER]);
    let (sidecar, _) = Sidecar::start_leader(&options.with_env("BELLWETHER_ETCD_PASSWORD", PASSWORD))?;
    let ask = |job: &str| sidecar.request("POST", &format!("/once/{job}?every=24h&ttl=1m&run={}", IDS[0]), &[]);
    wait_for("the run", || Ok(ask("first")?.status == 200))?;

    // The other etcd does not know the token. It would wait for the raft index in it, so it must be ahead.
    let index = one.any_client().await?.status().await?.raft_index();
    for _ in 0..index {
        other.put("/filler", "", 0).await?;
    }
    second.retarget(other.client_address(0).parse()?);
    wait_for("the renewal", || Ok(ask("first")?.status == 200))?;
    let mut jobs = 0;
    wait_for("the refusal", || {
        jobs += 1;
        let (began, answer) = (Instant::now(), ask(&format!("job-{jobs}"))?);
        ensure!(answer.status == 503 || began.elapsed() >= CALL_TIMEOUT, "{}", answer.text());
        Ok(answer.text().contains("more than one"))
    })
}
