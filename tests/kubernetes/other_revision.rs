//! A rollout in which the lock of the new pods would not stop the old ones. tests/node has the rollouts themselves.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::SidecarOptions;
use support::etcd::{EtcdOptions, EtcdServer};
use support::kubernetes::PodOptions;

use crate::application::wait_for_reason;
use crate::fixture::{ACCOUNT, ELECTION, PodFixture, TERM, pod_options};
use crate::rollout_gate::{HASH, passes, renamed, set_owner, with_old_leader};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

fn in_store(etcd: &EtcdServer) -> impl FnOnce(SidecarOptions) -> SidecarOptions {
    move |options| SidecarOptions { etcd_endpoints: vec![etcd.endpoint()], ..options }
}

/// Each pod of the fixture has an address of its own for etcd. This gives a pod that of `pod`.
fn beside(fixture: &PodFixture, pod: &str) -> Result<impl FnOnce(SidecarOptions) -> SidecarOptions + use<>> {
    let etcd_endpoints = fixture.options_for_etcd(pod)?.etcd_endpoints;
    Ok(move |options| SidecarOptions { etcd_endpoints, ..options })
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
    fixture.start("new", |options| in_store(&other)(options).with(&["--epoch=1"]))?;
    ["old", "old-standby", "new"].into_iter().try_for_each(|pod| fixture.poll(pod, POLL_INTERVAL))?;
    wait_for_reason(&mut fixture, "new", "other_lock", "another store")?;
    passes(&mut fixture, "new")?;
    // Now no pod has the leader's label, but the old ones can get it again.
    ["old-standby", "old"].into_iter().try_for_each(|pod| fixture.stop(pod))?;
    // A pod that drains counts too.
    fixture.admin().delete_pod_within(&fixture.namespace, "old-standby", 600)?;
    fixture.admin().delete_pod(&fixture.namespace, "old")?;
    wait_for_reason(&mut fixture, "new", "other_lock", "the pod old-standby")?;
    fixture.admin().delete_pod(&fixture.namespace, "old-standby")?;
    leads(&fixture, "new")?;
    let audit = fixture.audit();
    ensure!(!audit.has_overlap_in_time(), "{audit}");
    Ok(())
}

#[tokio::test]
async fn a_new_pod_leads_once_a_draining_leader_has_released_the_lock() -> Result<()> {
    let mut fixture = with_old_leader(HASH).await?;
    fixture.admin().delete_pod_within(&fixture.namespace, "old", 600)?;
    fixture.stop("old")?;
    fixture.create(&pod_options("new").labelled(HASH, "2"))?;
    let same_store = beside(&fixture, "old")?;
    fixture.start("new", same_store)?;
    leads(&fixture, "new")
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
    use std::thread;

    use support::check::Checked;

    use super::*;
    use crate::fixture::{LOCK, LONG_LEASE, SHORT_VALIDITY, STORE};
    use crate::gate::{Gate, GateAction};
    use crate::rollout_gate::is_held;

    /// A pod that waits looks at the others every two seconds.
    const SEVERAL_LOOKS: Duration = Duration::from_secs(5);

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
    async fn a_store_with_lower_tokens_stops_the_rollout_until_the_epoch_is_raised() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        add_old_standby(&mut fixture, "0/900")?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", in_store(&other))?;
        let warning = is_held(&mut fixture, "new")?;
        ensure!(warning.contains("0/900") && warning.contains("--epoch 1"), "{warning}");

        ["old-standby", "old"].into_iter().try_for_each(|pod| remove(&mut fixture, pod))?;
        fixture.create(&pod_options("raised").labelled(HASH, "3"))?;
        // This one has seen no old pod, so only the wait of the first keeps the lock free for it.
        thread::sleep(SEVERAL_LOOKS);
        fixture.start("raised", |options| in_store(&other)(options).with(&["--epoch=1"]))?;
        leads(&fixture, "raised")?;
        ensure!(fixture.times_logged("new", "leading:")? == 0);
        Ok(())
    }

    #[tokio::test]
    async fn another_address_of_the_same_store_needs_no_higher_epoch() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| options)?;
        passes(&mut fixture, "new")?;
        remove(&mut fixture, "old")?;
        leads(&fixture, "new")
    }

    #[tokio::test]
    async fn a_pod_that_starts_between_two_old_leaders_waits_for_the_old_standby() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        let other = EtcdServer::start_with(EtcdOptions::fast()).await?;
        add_old_standby(&mut fixture, "0/1")?;
        fixture.sidecar("old-standby")?.signal(nix::sys::signal::Signal::SIGSTOP)?;
        remove(&mut fixture, "old")?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", in_store(&other))?;
        wait_for_reason(&mut fixture, "new", "other_lock", "the pod old-standby seems to use another store")
    }

    /// Both pods have one address in common, as if its name had moved to another store, or to a copy with the old pod's lock.
    #[tokio::test]
    async fn of_two_leaders_with_one_address_one_stands_down() -> Result<()> {
        for (ahead, is_copy, workload, [stays, stands_down]) in [
            ("a-old", false, "web-2", ["a-old", "new"]),
            ("new", false, "web-2", ["a-old", "new"]),
            ("new", false, "green-2", ["a-old", "new"]),
            ("a-old", true, "web-2", ["a-old", "new"]),
            ("new", true, "web-2", ["new", "a-old"]),
        ] {
            let mut fixture = PodFixture::shared(&[&LONG_LEASE, &SHORT_VALIDITY]).await?;
            let copy = EtcdServer::start_with(EtcdOptions::fast()).await?;
            for _ in 0..20 {
                if ahead == "new" { &copy } else { &fixture.etcd }.put("/other", "value", 0).await?;
            }
            let with_common_address = |mut options: SidecarOptions| {
                options.etcd_endpoints.push("http://127.0.0.1:1".to_owned());
                options
            };
            for (pod, revision, owner) in [("a-old", "1", "web-1"), ("new", "2", workload)] {
                fixture.create(&pod_options(pod).labelled(HASH, revision))?;
                set_owner(&fixture, pod, "ReplicaSet", owner)?;
            }
            fixture.start("a-old", with_common_address)?;
            fixture.wait_for_role("a-old", Some("leader"))?;
            let lease = copy.any_client().await?.lease_grant(600, None).await?.id();
            if is_copy {
                let lock = fixture.etcd.get(&fixture.lock_key()).await?.unwrap_or_default();
                copy.put(&fixture.lock_key(), &lock, lease).await?;
            }
            fixture.start("new", |options| with_common_address(in_store(&copy)(options)))?;
            fixture.sidecar("new")?.wait_for_log("standby:")?;
            copy.revoke(lease).await?;

            wait_for_reason(&mut fixture, stands_down, "other_lock", &format!("the pod {stays}"))?;
            fixture.wait_for_role(stays, Some("leader"))?;
            leads(&fixture, stays)?;
            ensure!(fixture.times_logged(stays, "leading:")? == 1, "{}", fixture.logs());
        }
        Ok(())
    }

    /// Their sidecars are of a version that shows only the lock.
    #[tokio::test]
    async fn old_pods_that_show_no_address_delay_nobody() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        fixture.sidecar("old")?.kill9()?;
        fixture.annotate("old", STORE, None)?;
        fixture.expire_lease().await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| options)?;
        leads(&fixture, "new")?;
        ensure!(fixture.times_logged("new", "another store")? == 0);
        Ok(())
    }

    /// An upgrade updates the admission policy only after the pods.
    #[tokio::test]
    async fn a_pod_whose_store_annotation_is_refused_shows_its_lock_and_tries_again() -> Result<()> {
        let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
        let gate = Gate::join(&mut fixture, "web-0", "", |asked| {
            if asked.body["metadata"]["annotations"][STORE].is_null() {
                GateAction::Pass
            } else {
                GateAction::Refuse(422)
            }
        })?;
        fixture.wait_until_settled()?;
        ensure!(fixture.pod("web-0")?.label(LOCK).is_some());
        let kubeconfig = format!("--kubeconfig={}", gate.kubeconfig().display());
        let flags = [&*kubeconfig, "--namespace", &fixture.namespace, "--identity=web-0", "--election=test"];
        Checked::run(&[&flags, &["--etcd-endpoints", &fixture.etcd.endpoint()]], 0)?.has(
            "warning",
            "label",
            "cannot show its store",
        )?;
        gate.pass_everything();
        fixture.wait_for_pod("web-0", support::PATIENCE, |pod| pod.annotation(STORE).is_some()).map(drop)
    }

    #[tokio::test]
    async fn a_pod_that_cannot_lead_does_not_block_the_replacement_of_an_old_pod() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let health = format!("--app-health=file:{}", folder.path().join("missing").display());
        for has_store in [false, true] {
            let mut fixture = with_old_leader(HASH).await?;
            fixture.create(&pod_options("stuck").labelled(HASH, "2"))?;
            if !has_store {
                fixture.proxy_to_etcd("stuck")?.cut_and_refuse();
            }
            fixture.start("stuck", |options| options.with(&["--lock-key=/other", &health]))?;
            if has_store {
                wait_for_reason(&mut fixture, "stuck", "other_lock", "the pod old")?;
                assert_eq!(fixture.sidecar("stuck")?.request("POST", "/locks/refused?owner=a", &[])?.status, 503);
            }
            remove(&mut fixture, "old")?;
            thread::sleep(SEVERAL_LOOKS);
            fixture.create(&pod_options("young").labelled(HASH, "1"))?;
            fixture.start("young", |options| options)?;
            leads(&fixture, "young")?;

            std::fs::write(folder.path().join("missing"), "")?;
            fixture.proxy_to_etcd("stuck")?.heal();
            wait_for_reason(&mut fixture, "stuck", "other_lock", "the pod young")?;
            ensure!(fixture.times_logged("stuck", "leading:")? == 0);
            std::fs::remove_file(folder.path().join("missing"))?;
        }
        Ok(())
    }

    /// An application may need a named lock to start, as for a migration. A rollback must not give that lock a second holder.
    #[tokio::test]
    async fn a_pod_that_cannot_lead_shows_its_lock_before_it_grants_a_named_lock() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let health = format!("--app-health=file:{}", folder.path().join("missing").display());
        let mut fixture = with_old_leader(HASH).await?;
        fixture.create(&pod_options("starting").labelled(HASH, "2"))?;
        fixture.start("starting", |options| options.with(&["--lock-key=/other", &health]))?;
        wait_for_reason(&mut fixture, "starting", "other_lock", "the pod old")?;
        remove(&mut fixture, "old")?;
        let acquire = |fixture: &mut PodFixture, pod: &str| {
            anyhow::Ok(fixture.sidecar(pod)?.request("POST", "/locks/migration?owner=a", &[])?.status)
        };
        support::wait_for("the named lock", || Ok(acquire(&mut fixture, "starting")? == 200))?;
        ensure!(fixture.pod("starting")?.label(LOCK).is_some(), "no other pod can see the holder");

        fixture.create(&pod_options("young").labelled(HASH, "1"))?;
        fixture.start("young", |options| options)?;
        wait_for_reason(&mut fixture, "young", "other_lock", "the pod starting")?;
        assert_eq!(acquire(&mut fixture, "young")?, 503);
        Ok(())
    }

    #[tokio::test]
    async fn a_long_wait_has_an_event() -> Result<()> {
        let mut fixture = with_old_leader(HASH).await?;
        fixture.create(&pod_options("new").labelled(HASH, "2"))?;
        fixture.start("new", |options| options.with(&["--lock-key", "/other"]))?;
        support::Wait::SELDOM.within(Duration::from_secs(120)).until("the event", || {
            let events = fixture.admin().events(&fixture.namespace)?;
            Ok(events.iter().any(|event| event["note"].to_string().contains("a named lock to start")))
        })
    }
}

mod soak {
    use support::{Moment, released, skip};

    use super::*;
    use crate::application::running;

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
        let programs = [("released", released), ("today", support::program().into())];
        for (case, revision) in [("scale-up", "1"), ("rollout", "2")] {
            for (version, binary) in programs.clone() {
                let pod = format!("{case}-{version}");
                fixture.create(&pod_options(&pod).labelled(HASH, revision).labelled("app", "web"))?;
                let began = Moment::now();
                let same_store = beside(&fixture, "old")?;
                fixture.admin().write_container_state(&fixture.namespace, &pod, &running(), 0)?;
                fixture.start(&pod, |options| {
                    SidecarOptions { binary, ..renamed("test")(same_store(options)) }.with(&["--app-health=pod"])
                })?;
                passes(&mut fixture, &pod)?;
                fixture.wait_for_role(&pod, Some("follower"))?;
                let took = Moment::now().since(began);
                let mut requests = fixture.requests()?;
                requests.retain(|request| request.pod.as_ref() == Some(&pod));
                let watches = requests.iter().filter(|request| request.uri.contains("watch=true")).count();
                eprintln!(
                    "{pod}: {} requests, of which {watches} are watches; ready and in line after {took:.2?}",
                    requests.len()
                );
                ensure!(!requests.iter().any(|request| request.uri.contains("continue=")), "{requests:#?}");
                remove(&mut fixture, &pod)?;
            }
        }
        Ok(())
    }
}
