//! A rollout in which the lock of the new pods would not stop the old ones. tests/node has the rollouts themselves.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use support::SidecarOptions;
use support::etcd::{EtcdOptions, EtcdServer};
use support::kubernetes::{Content, PodOptions};

use crate::application::wait_for_reason;
use crate::fixture::{ACCOUNT, ELECTION, PodFixture, ROLE, TERM, pod_options};
use crate::rollout_gate::{GATE, HASH, passes, renamed, set_owner, with_old_leader};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

fn in_store(etcd: &EtcdServer) -> impl FnOnce(SidecarOptions) -> SidecarOptions {
    move |options| SidecarOptions { etcd_endpoints: vec![etcd.endpoint()], ..options }
}

fn leads(fixture: &PodFixture, pod: &str) -> Result<()> {
    fixture.wait_for(pod, |status, _| status == 200).map(drop)
}

fn add_old_standby(fixture: &mut PodFixture, term: &str) -> Result<()> {
    fixture.create(&pod_options("old-standby").labelled(HASH, "1").annotated(TERM, term))?;
    fixture.admin().write_conditions(&fixture.namespace, "old-standby", true, true)?;
    fixture.start("old-standby", |options| options)?;
    fixture.wait_for_role("old-standby", Some("follower")).map(drop)
}

fn remove(fixture: &mut PodFixture, pod: &str) -> Result<()> {
    fixture.stop(pod)?;
    fixture.admin().delete_pod(&fixture.namespace, pod)
}

#[tokio::test]
async fn with_another_store_a_new_pod_is_ready_but_leads_only_when_all_old_pods_have_gone() -> Result<()> {
    let mut fixture = with_old_leader(HASH).await?;
    let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
    add_old_standby(&mut fixture, "0/900")?;
    fixture.create(&pod_options("new").labelled(HASH, "2"))?;
    fixture.start("new", in_store(&other))?;
    ["old", "old-standby", "new"].into_iter().try_for_each(|pod| fixture.poll(pod, POLL_INTERVAL))?;
    wait_for_reason(&mut fixture, "new", "other_lock", "another store")?;
    passes(&mut fixture, "new")?;
    // Now no pod has the leader's label, but the old ones can get it again.
    ["old-standby", "old"].into_iter().try_for_each(|pod| fixture.stop(pod))?;
    fixture.admin().delete_pod(&fixture.namespace, "old")?;
    wait_for_reason(&mut fixture, "new", "other_lock", "the pod old-standby")?;
    fixture.admin().delete_pod(&fixture.namespace, "old-standby")?;
    leads(&fixture, "new")?;
    fixture.sidecar("new")?.wait_for_log("give all pods --epoch 1")?;
    let audit = fixture.audit();
    ensure!(!audit.has_overlap_in_time(), "{audit}");
    Ok(())
}

#[tokio::test]
async fn with_another_election_a_new_pod_waits_only_if_its_template_names_the_election() -> Result<()> {
    let mut fixture = with_old_leader(HASH).await?;
    let of = |name: &str| PodOptions::new(name, ACCOUNT).labelled(HASH, "2");
    for pod in [of("new").labelled(ELECTION, "new"), of("other").labelled(ELECTION, "other"), of("zone")] {
        fixture.create(&pod)?;
    }
    fixture.start("new", renamed("new"))?;
    wait_for_reason(&mut fixture, "new", "other_lock", "the pod old")?;
    set_owner(&fixture, "other", "ReplicaSet", "other-2")?;
    fixture.start("other", renamed("other"))?;
    leads(&fixture, "other")?;

    // After a restart, the variable has the label that the sidecar itself has added.
    fixture.start("zone", |options| SidecarOptions { election: "zone".to_owned(), ..options })?;
    leads(&fixture, "zone")?;
    fixture.stop("zone")?;
    fixture.start("zone", renamed("zone"))?;
    leads(&fixture, "zone")?;

    remove(&mut fixture, "old")?;
    leads(&fixture, "new")
}

#[tokio::test]
async fn exec_waits_for_an_old_pod_that_has_no_sidecar_and_run_does_not() -> Result<()> {
    let mut fixture = PodFixture::shared(&[]).await?;
    fixture.create(&PodOptions::new("old", ACCOUNT).labelled(HASH, "1"))?;
    ["run", "exec"].into_iter().try_for_each(|pod| fixture.create(&pod_options(pod).labelled(HASH, "2")))?;
    fixture.start("run", renamed("test"))?;
    leads(&fixture, "run")?;
    fixture.stop("run")?;
    fixture.start("exec", |options| options.executing(&["sleep", "600"]))?;
    wait_for_reason(&mut fixture, "exec", "other_lock", "the pod old runs its program without")?;
    // No kubelet removes the pod, as on a lost node.
    fixture.admin().delete_pod_within(&fixture.namespace, "old", 1)?;
    leads(&fixture, "exec")
}

mod slow {
    use super::*;

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn control_without_the_check_a_pod_leads_in_each_store() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| in_store(&other)(options).with_env("BELLWETHER_SABOTAGE", "no-lock-check"))?;
        ["new", "old"].into_iter().try_for_each(|pod| leads(&fixture, pod))
    }

    #[tokio::test]
    async fn a_pod_that_starts_between_two_old_leaders_waits_for_the_second() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        add_old_standby(&mut fixture, "0/1")?;
        fixture.sidecar("old-standby")?.signal(nix::sys::signal::Signal::SIGSTOP)?;
        fixture.stop("old")?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", in_store(&other))?;
        fixture.sidecar("new")?.wait_for_log("waiting for the older pods' leader")?;
        fixture.sidecar("old-standby")?.signal(nix::sys::signal::Signal::SIGCONT)?;
        wait_for_reason(&mut fixture, "new", "other_lock", "another store")?;
        ensure!(fixture.times_logged("new", "leading:")? == 0);
        Ok(())
    }

    #[tokio::test]
    async fn a_pod_that_has_missed_the_old_leader_stands_down_and_leaves_it_its_label() -> Result<()> {
        let mut fixture = PodFixture::shared(&[]).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        // The terms of this store are higher, and would forbid the old leader its label.
        for _ in 0..20 {
            other.put("/other", "value", 0).await?;
        }
        fixture.create(&pod_options("a-old").labelled(HASH, "1"))?;
        fixture.admin().write_conditions(&fixture.namespace, "a-old", true, true)?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", in_store(&other))?;
        fixture.wait_for_role("new", Some("leader"))?;
        fixture.start("a-old", |options| options)?;
        wait_for_reason(&mut fixture, "new", "other_lock", "another store")?;
        fixture.wait_for_role("a-old", Some("leader"))?;
        leads(&fixture, "a-old")
    }

    #[tokio::test]
    async fn a_dead_leader_of_an_old_revision_delays_nobody() -> Result<()> {
        let mut fixture = PodFixture::shared(&[]).await?;
        let dead = |name: &str| pod_options(name).labelled(HASH, "1").labelled(ROLE, "leader").annotated(TERM, "0/1");
        ["crashed", "lost"].into_iter().try_for_each(|pod| fixture.create(&dead(pod)))?;
        let state = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        fixture.admin().write_container_state(&fixture.namespace, "crashed", &state, 3)?;
        fixture.admin().write_conditions(&fixture.namespace, "lost", true, false)?;
        fixture.create(&pod_options("unready").labelled(HASH, "1").labelled(ROLE, "follower"))?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| options)?;
        leads(&fixture, "new")?;
        ensure!(fixture.times_logged("new", "older pods")? == 0);
        Ok(())
    }

    async fn beside_a_draining_leader() -> Result<PodFixture> {
        let mut fixture = PodFixture::shared(&[]).await?;
        fixture.create(&pod_options("draining").labelled(HASH, "1").annotated(TERM, "0/1"))?;
        fixture.admin().write_conditions(&fixture.namespace, "draining", true, true)?;
        fixture.admin().delete_pod_within(&fixture.namespace, "draining", 600)?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| options)?;
        fixture.sidecar("new")?.wait_for_log("waiting for the older pods' leader")?;
        Ok(fixture)
    }

    #[tokio::test]
    async fn a_pod_waits_for_an_old_leader_that_drains_but_not_for_a_silent_api_server() -> Result<()> {
        let fixture = beside_a_draining_leader().await?;
        ensure!(fixture.times_logged("new", "leading:")? == 0);
        fixture.proxy("new")?.cut_and_refuse();
        leads(&fixture, "new")
    }

    #[tokio::test]
    async fn a_pod_that_has_missed_the_last_old_term_joins_a_leader_of_its_own_revision() -> Result<()> {
        let mut fixture = PodFixture::shared(&[]).await?;
        fixture.create(&pod_options("old").labelled(HASH, "1").labelled(ROLE, "leader").annotated(TERM, "0/1"))?;
        fixture.admin().write_conditions(&fixture.namespace, "old", true, true)?;
        ["new", "successor"].into_iter().try_for_each(|pod| fixture.create(&pod_options(pod).labelled(HASH, "2")))?;
        fixture.start("new", |options| options)?;
        wait_for_reason(&mut fixture, "new", "other_lock", "another store")?;
        fixture.admin().merge_patch_pod(&fixture.namespace, "old", &json!({"metadata": {"labels": {ROLE: null}}}))?;
        fixture.start("successor", |options| options)?;
        wait_for_reason(&mut fixture, "new", "lock_held", "successor")
    }

    #[tokio::test]
    async fn the_pod_of_a_stopped_rollout_gives_way_to_a_younger_pod_of_the_old_revision() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let mut stuck = PodOptions::new("stuck", ACCOUNT).labelled(HASH, "2").labelled(ELECTION, "new");
        stuck.readiness_path = Some(GATE);
        fixture.create(&stuck)?;
        let container = json!({
            "name": "app", "image": "app:1", "imageID": "", "restartCount": 0, "ready": false,
            "state": {"running": {"startedAt": "2020-01-01T00:00:00Z"}},
        });
        let status = format!("/api/v1/namespaces/{}/pods/stuck/status", fixture.namespace);
        fixture
            .admin()
            .patch(&status, Content::MergePatch, &json!({"status": {"containerStatuses": [container]}}))?
            .ok()?;
        fixture.proxy_to_etcd("stuck")?.cut_and_refuse();
        fixture.start("stuck", renamed("new"))?;
        fixture.sidecar("stuck")?.wait_for_log("the pod old uses another lock")?;
        remove(&mut fixture, "old")?;
        fixture.sidecar("stuck")?.wait_for_log("no other pod keeps")?;

        fixture.create(&pod_options("young").labelled(HASH, "1"))?;
        fixture.start("young", renamed("test"))?;
        leads(&fixture, "young")?;
        fixture.sidecar("stuck")?.wait_for_log("the pod young uses another lock").map(drop)
    }

    #[tokio::test]
    async fn a_long_wait_has_an_event() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| options.with(&["--lock-key", "/other"]))?;
        for (fixture, text) in [(fixture, "a named lock to start"), (beside_a_draining_leader().await?, "terminating")]
        {
            support::Wait::SELDOM.within(Duration::from_secs(120)).until(text, || {
                let events = fixture.admin().events(&fixture.namespace)?;
                Ok(events.iter().any(|event| event["note"].to_string().contains(text)))
            })?;
        }
        Ok(())
    }
}

mod soak {
    use support::{Moment, released, skip};

    use super::*;

    /// The pods of other applications.
    const STRANGERS: usize = 2000;

    /// Prints the requests of a start, with the latest release and with today's sidecar.
    #[tokio::test]
    async fn a_start_among_many_pods_lists_only_its_own_workload() -> Result<()> {
        let Some(released) = released::program() else { return skip(released::MISSING) };
        let mut fixture = with_old_leader(HASH).await?;
        for number in 0..STRANGERS {
            let pod =
                PodOptions::new(&format!("stranger-{number}"), ACCOUNT).labelled(HASH, "9").labelled("app", "other");
            fixture.admin().create_pod(&fixture.namespace, &pod)?;
        }
        let programs = [("released", released), ("today", env!("CARGO_BIN_EXE_bellwether").into())];
        for (case, revision) in [("scale-up", "1"), ("rollout", "2")] {
            for (version, binary) in programs.clone() {
                let pod = format!("{case}-{version}");
                fixture.create(&pod_options(&pod).labelled(HASH, revision).labelled("app", "web"))?;
                let began = Moment::now();
                fixture.start(&pod, |options| SidecarOptions { binary, ..renamed("test")(options) })?;
                passes(&mut fixture, &pod)?;
                fixture.wait_for_role(&pod, Some("follower"))?;
                let took = Moment::now().since(began);
                let mut requests = fixture.requests()?;
                requests.retain(|request| request.pod.as_ref() == Some(&pod));
                eprintln!("{pod}: {} requests, ready and in line after {took:.2?}", requests.len());
                ensure!(!requests.iter().any(|request| request.uri.contains("continue=")), "{requests:#?}");
                remove(&mut fixture, &pod)?;
            }
        }
        Ok(())
    }
}
