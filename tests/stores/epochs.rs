//! The pair (epoch, term) of a named lock, if its users have different epochs.

use std::time::Duration;

use anyhow::{Result, ensure};
use etcd_client::Permission;
use support::etcd::{EtcdOptions, EtcdServer};
use support::sidecar::{Lock, LockStore};
use support::{PATIENCE, Sidecar, SidecarOptions, wait_for};

use crate::status::status;

const KEY: &str = "/bellwether/default/epochs:locks/epoch";

/// The exit code, the epoch that the command has got, and the messages.
type Outcome = (Option<i32>, String, String);

fn lock(store: &LockStore, flags: &[&str], control: Option<&str>) -> Result<Outcome> {
    lock_with(store, flags, control.map(|name| ("BELLWETHER_SABOTAGE", name)))
}

fn lock_with<'a>(
    store: &LockStore,
    flags: &[&str],
    variables: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Result<Outcome> {
    let mut command = support::bellwether();
    command.envs(variables);
    command.args(["lock", "migrate", "--election", "epochs", "--lease-ttl", "60s"]).args(store.arguments()).args(flags);
    let output = command.args(["--", "/bin/sh", "-c", "printf $BELLWETHER_EPOCH"]).output()?;
    Ok((output.status.code(), String::from_utf8(output.stdout)?, String::from_utf8(output.stderr)?))
}

fn take(sidecar: &Sidecar, name: &str) -> Result<()> {
    wait_for("a lock", || Ok(sidecar.request("POST", &format!("/locks/{name}?owner=a"), &[])?.status == 200))
}

pub async fn check(store: &LockStore, kind: Lock) -> Result<()> {
    let options = store.sidecar("a").with(&["--epoch", "1", "--lease-ttl", "60s"]);
    let (mut sidecar, _) = Sidecar::start_leader(&SidecarOptions { election: "epochs".into(), ..options })?;
    if let Ok(etcd) = store.etcd() {
        let is_noted = async {
            while etcd.get(KEY).await?.is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            anyhow::Ok(())
        };
        tokio::time::timeout(PATIENCE, is_noted).await??;
        let all = status(store, &["--all"])?;
        let listed =
            all["elections"].as_array().into_iter().flatten().filter(|it| it.to_string().contains("default/epochs"));
        assert_eq!(listed.count(), 1, "{all}");
    }
    assert_eq!(lock(store, &[], None)?.1, "1");
    let (code, epoch, said) = lock(store, &["--epoch", "0"], None)?;
    ensure!(code == Some(64) && epoch.is_empty() && said.contains("set --epoch 1"), "{code:?} {said}");

    let nested = lock_with(store, &[], [("BELLWETHER_TERM", "5"), ("BELLWETHER_EPOCH", "7")])?;
    assert_eq!(nested.1, "1", "the parent may be in another election");

    take(&sidecar, "first")?;
    assert_eq!(lock(store, &["--epoch", "2"], None)?.1, "2");
    take(&sidecar, "second")?;
    sidecar.wait_for_log("set --epoch 2")?;
    sidecar.kill9()?;
    assert_eq!(lock(store, &[], None)?.1, "2");
    if let Ok(etcd) = store.etcd() {
        let mark = if kind == Lock::Queue { ":reset" } else { "/announced" };
        let (mark, reset) = (format!("/bellwether/default/epochs{mark}"), r#"{"version":1,"reset_in_epoch":2}"#);
        etcd.put(&mark, reset, 0).await?;
        assert_eq!(lock(store, &["--epoch", "2"], None)?.0, Some(64));
        etcd.delete(&mark).await?;
        assert_eq!(lock(store, &["--epoch", "2"], None)?.1, "2", "a refusal has noted the next epoch");
        etcd.put(&mark, reset, 0).await?;
        assert_eq!(lock(store, &[], None)?.1, "3", "terms of the epoch 2 may repeat");
        etcd.delete(&mark).await?;
        assert_eq!(lock(store, &[], None)?.1, "3", "an epoch was used, but not noted");
        let below = etcd.keys_below("/bellwether/default/epochs/").await?;
        ensure!(below.iter().all(|key| key.lease() != 0), "a key would block a queue: {below:?}");
    }
    if cfg!(feature = "sabotage") {
        assert_eq!(lock(store, &[], Some("no-epoch-check"))?.1, "0");
    }
    Ok(())
}

#[tokio::test]
async fn a_sidecar_names_the_grants_that_it_lacks_beside_the_lock_key() -> Result<()> {
    let mut etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    etcd.add_user("web", "secret-of-web", "/bellwether/default/epochs/").await?;
    etcd.enable_auth().await?;
    let options = SidecarOptions::new("a", &[etcd.endpoint()])
        .with(&["--etcd-user", "web", "--epoch", "1", "--lease-ttl", "60s", "--never-lead"])
        .with_env("BELLWETHER_ETCD_PASSWORD", "secret-of-web");
    let sidecar = Sidecar::start(&SidecarOptions { election: "epochs".into(), ..options })?;
    for name in ["a", "b", "c"] {
        take(&sidecar, name)?;
    }
    sidecar.wait_for_log("read on the prefix /bellwether/default/epochs:locks/")?;
    sidecar.wait_for_log(&format!("read and write on {KEY}"))?;

    // That warning must not hide a later one.
    let beside = Permission::read_write("/bellwether/default/epochs:locks/").with_prefix();
    etcd.any_client().await?.role_grant_permission("web", beside).await?;
    etcd.put(KEY, r#"{"version":1,"epoch":2}"#, 0).await?;
    take(&sidecar, "d")?;
    sidecar.wait_for_log("set --epoch 2")?;
    Ok(())
}
