//! The labels that the sidecar sets, and their repair after other writers have changed them.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use support::judged::{Trial, until_judged};
use support::kubernetes::{PodOptions, PodView};
use support::{Moment, PATIENCE, Sidecar, SidecarOptions, figure};

use crate::fixture::{
    ACCOUNT, ELECTION, LOCK, LONG_LEASE, PodFixture, REPAIR_TIMEOUT, ROLE, STRIP_FIRST, TERM, judge_repair, pod_options,
};

#[tokio::test]
async fn in_the_cluster_the_service_account_and_the_environment_suffice() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    for pod in ["web-0", "web-1"] {
        fixture.create(&pod_options(pod))?;
        let options = fixture.options_for_etcd(pod)?.with_env("BELLWETHER_POD_NAME", pod);
        let binary = fixture.mount(pod)?.in_cluster(&options.binary, fixture.proxy(pod)?.address())?;
        fixture.join_as(pod, &SidecarOptions { binary, ..options })?;
        fixture.sidecar(pod)?.wait_until_in_line()?;
    }
    let rest = fixture.wait_until_settled()?;
    ensure!(rest.leader == "web-0", "{rest:?}");
    // The lock is in the namespace of the service account.
    ensure!(fixture.etcd.get(&fixture.lock_key()).await?.as_deref() == Some("web-0"));
    Ok(())
}

#[tokio::test]
async fn a_pod_that_is_not_to_be_labelled_is_left_alone_and_the_api_server_is_never_asked() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    fixture.create(&pod_options("web-0"))?;
    let before = fixture.pod("web-0")?;
    fixture.start("web-0", |options| options.with(&["--pod-label", "off"]))?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    fixture.stop("web-0")?;
    ensure!(fixture.pod("web-0")? == before && fixture.proxy("web-0")?.accepted() == 0);
    Ok(())
}

#[tokio::test]
async fn manual_changes_are_repaired_on_leader_and_follower() -> Result<()> {
    let mut fixture = PodFixture::settled_with(&["web-0", "web-1"]).await?;
    let rest = fixture.wait_until_settled()?;
    // Only a few edits. Another test covers a writer that does not stop.
    for (pod, key, value) in [
        ("web-0", ROLE, None),
        ("web-1", ROLE, Some("whatever")),
        ("web-0", TERM, Some("0/1")),
        ("web-1", ELECTION, Some("other")),
    ] {
        let edit = if key == TERM { fixture.annotate(pod, key, value)? } else { fixture.label(pod, key, value)? };
        let is_repaired = |pod: &PodView| pod.revision > edit.revision && pod.label(ELECTION) == Some("test");
        fixture.wait_for_pod(pod, REPAIR_TIMEOUT, is_repaired)?;
        ensure!(fixture.wait_until_settled_within(REPAIR_TIMEOUT)? == rest, "{key}={value:?} on {pod}");
        fixture.sidecar(pod)?.wait_for_log("another client had changed this pod's label")?;
    }
    Ok(())
}

#[tokio::test]
async fn the_label_is_removed_from_false_leaders_of_this_election_only() -> Result<()> {
    let fixture = PodFixture::settled_with(&["web-0"]).await?;
    let rest = fixture.wait_until_settled()?;
    // As many as the leader lists in one look.
    let impostors: Vec<String> = (0..32).map(|number| format!("impostor-{number}")).collect();
    let leader = |pod: PodOptions| pod.labelled(ROLE, "leader");
    fixture
        .admin()
        .create_pod(&fixture.namespace, &leader(PodOptions::new("foreigner", ACCOUNT)).labelled(ELECTION, "db"))?;
    fixture.admin().create_pod(&fixture.namespace, &leader(PodOptions::new("bystander", ACCOUNT)))?;
    for name in &impostors {
        fixture.admin().create_pod(&fixture.namespace, &pod_options(name))?;
    }
    for name in &impostors {
        fixture.label(name, ROLE, Some("leader"))?;
    }
    let labelled = Moment::now();
    // The pods had no role before they were labelled, either. So the timeline must first have seen the labels.
    fixture.timeline.catch_up()?;
    for name in &impostors {
        let stripped = fixture.wait_for_pod(name, PATIENCE, |pod| pod.label(ROLE).is_none())?;
        ensure!(stripped.annotation(TERM) == Some(&format!("{}/{}", rest.term.0, rest.term.1)), "{stripped:?}");
    }
    let took = Moment::now().since(labelled);
    figure("32 pods labelled by hand, stripped after the last was", format_args!("{took:?}"));
    judge_repair(took)?;
    for name in ["foreigner", "bystander"] {
        let pod = fixture.pod(name)?;
        ensure!(pod.label(ROLE) == Some("leader") && pod.annotation(TERM).is_none(), "{pod:?}");
    }
    Ok(())
}

#[tokio::test]
async fn the_first_leader_removes_the_label_from_false_leaders() -> Result<()> {
    until_judged(false_leaders_lose_their_label_first).await
}

async fn false_leaders_lose_their_label_first() -> Result<Trial> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    for name in ["impostor-0", "impostor-1"] {
        fixture.create(&pod_options(name).labelled(ROLE, "leader").annotated(TERM, "0/1"))?;
    }
    let begin = Moment::now();
    fixture.join("web-0")?;
    ensure!(fixture.wait_until_settled()?.leader == "web-0");
    fixture.timeline.catch_up()?;
    let mut carriers = fixture.timeline.carriers(ROLE, "leader").into_iter();
    match carriers.find(|(_, pods)| pods.len() > 1 && pods.contains(&"web-0".to_owned())) {
        None => Ok(Trial::Shown),
        Some((seen, pods)) => Trial::out_of_order(&format!("{pods:?} had the label"), seen.since(begin), STRIP_FIRST),
    }
}

#[tokio::test]
async fn an_old_label_is_removed_at_the_start_even_without_etcd() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    fixture.create(&pod_options("web-0").labelled(ROLE, "leader").annotated(TERM, "0/1"))?;
    fixture.etcd.kill();
    fixture.start("web-0", |options| options)?;
    fixture.wait_for_role("web-0", None)?;
    fixture.etcd.restart().await?;
    ensure!(fixture.wait_until_settled()?.leader == "web-0");
    Ok(())
}

#[tokio::test]
async fn the_label_of_another_election_is_kept_and_reported_once() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    let foreign = PodOptions::new("web-0", ACCOUNT).labelled(ELECTION, "db").labelled(ROLE, "leader");
    fixture.create(&foreign)?;
    let before = fixture.pod("web-0")?;
    fixture.start("web-0", |options| options)?;
    fixture.wait_for("web-0", |status, _| status == 200)?;
    let said = "has the label bellwether.dev/election of another election";
    fixture.sidecar("web-0")?.wait_for_log(said)?;
    ensure!(fixture.pod("web-0")? == before, "the sidecar changed the pod of another election");
    fixture.wait_until_synced("web-0", false)?;
    // Each change makes the sidecar look again.
    for poke in ["one", "two"] {
        fixture.annotate("web-0", "test/poke", Some(poke))?;
    }
    fixture.label("web-0", ELECTION, Some("test"))?;
    ensure!(fixture.wait_until_settled_within(REPAIR_TIMEOUT)?.leader == "web-0");
    let told = fixture.times_logged("web-0", said)?;
    ensure!(told == 1, "logged {told} times");
    Ok(())
}

type Pairs = BTreeMap<String, String>;

/// Whether the pod has these labels, and besides them only the lock's label for each election in them.
fn has_labels(pod: &PodView, labels: &Pairs) -> bool {
    let mut rest = pod.labels.clone();
    let of_locks =
        [(ELECTION, LOCK), ("shop.example/of", "shop.example/of.lock"), ("db.example/of", "db.example/of.lock")];
    of_locks.iter().all(|(election, lock)| rest.remove(*lock).is_some() == labels.contains_key(*election))
        && rest == *labels
}

fn pairs<const N: usize>(pairs: [(&str, &str); N]) -> Pairs {
    pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

/// Starts a leader and a follower with these arguments and waits until their labels are exactly these.
fn become_labelled(
    fixture: &mut PodFixture,
    election: &str,
    arguments: &[&str],
    labels: [Pairs; 2],
) -> Result<[PodView; 2]> {
    let names = [format!("{election}-0"), format!("{election}-1")];
    for name in &names {
        fixture.create(&PodOptions::new(name, ACCOUNT))?;
        fixture.start(name, |mut options| {
            election.clone_into(&mut options.election);
            options.with(arguments)
        })?;
        fixture.wait_for(name, |_, body| body["state"] == "leading" || body["state"] == "standby")?;
    }
    let [leader, follower] = labels;
    Ok([
        fixture.wait_for_pod(&names[0], PATIENCE, |pod| has_labels(pod, &leader))?,
        fixture.wait_for_pod(&names[1], PATIENCE, |pod| has_labels(pod, &follower))?,
    ])
}

#[tokio::test]
async fn a_preset_labels_as_older_sidecars_did() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    let presets = [
        ("bellwether", "bellwether.dev/role", "leader", "follower"),
        ("leader-labeler", "is-leader", "true", "false"),
        ("leader-elector", "role", "leader", "follower"),
        ("patroni", "role", "primary", "replica"),
        ("spilo", "spilo-role", "master", "replica"),
        ("vault", "vault-active", "true", "false"),
    ];
    for (preset, key, leader, follower) in presets {
        let labels = [leader, follower].map(|role| pairs([(ELECTION, preset), (key, role)]));
        let [leader, follower] = become_labelled(&mut fixture, preset, &["--label-preset", preset], labels)?;
        ensure!(leader.annotation(TERM).is_some() && follower.annotation(TERM).is_none(), "{leader:?} {follower:?}");
    }
    Ok(())
}

#[tokio::test]
async fn every_key_and_value_can_be_chosen_and_followers_can_go_without_a_label() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    let keys = ["--label-key=shop.example/role", "--election-label-key=shop.example/of"];
    let more = ["--term-annotation-key=shop.example/term", "--label-leader=boss", "--label-follower="];
    let of = ("shop.example/of", "shop");
    let labels = [pairs([of, ("shop.example/role", "boss")]), pairs([of])];
    let [leader, follower] = become_labelled(&mut fixture, "shop", &[&keys[..], &more[..]].concat(), labels)?;
    let keys: Vec<_> = leader.annotations.keys().collect();
    ensure!(keys == ["shop.example/of.store", "shop.example/term"], "{leader:?}");
    ensure!(follower.annotations.keys().eq(["shop.example/of.store"]), "{follower:?}");
    fixture.stop("shop-0")?;
    let labels = pairs([of, ("shop.example/role", "boss")]);
    fixture.wait_for_pod("shop-1", PATIENCE, |pod| has_labels(pod, &labels))?;
    ensure!(has_labels(&fixture.pod("shop-0")?, &pairs([of])));
    Ok(())
}

#[tokio::test]
async fn two_sidecars_of_two_elections_share_a_pod_when_each_has_keys_of_its_own() -> Result<()> {
    let mut fixture = PodFixture::shared(&[&LONG_LEASE]).await?;
    fixture.join("web-0")?;
    let mut options = fixture.options("web-0")?;
    "db".clone_into(&mut options.election);
    let keys = ["--label-key=db.example/role", "--election-label-key=db.example/of"];
    let _second = Sidecar::start_leader(&options.with(&keys).with(&["--term-annotation-key=db.example/term"]))?;
    let ours = [(ELECTION, "test"), (ROLE, "leader"), ("db.example/of", "db"), ("db.example/role", "leader")];
    let labels = pairs(ours);
    fixture.wait_for_pod("web-0", PATIENCE, |pod| has_labels(pod, &labels))?;
    // Each sidecar repairs its own label.
    for key in [ROLE, "db.example/role"] {
        let edit = fixture.label("web-0", key, None)?.revision;
        fixture.wait_for_pod("web-0", REPAIR_TIMEOUT, |pod| pod.revision > edit && has_labels(pod, &labels))?;
    }
    Ok(())
}
