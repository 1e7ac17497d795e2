//! A password that changes in etcd before it changes in its file.

use std::fs;

use anyhow::Result;
use support::etcd::{EtcdOptions, EtcdServer};
use support::{Sidecar, SidecarOptions, wait_for};

#[tokio::test]
async fn a_lock_is_not_refused_for_good_while_the_password_file_is_behind() -> Result<()> {
    let mut etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
    etcd.add_user("bellwether", "first password", "/").await?;
    etcd.enable_auth().await?;
    let file = etcd.path("password");
    fs::write(&file, "first password")?;
    let options = SidecarOptions::new("a", &[etcd.endpoint()]);
    let sidecar =
        Sidecar::start(&options.with(&["--etcd-user", "bellwether", "--etcd-password-file", &file.to_string_lossy()]))?;
    let take = |name: &str| sidecar.request("POST", &format!("/locks/{name}?owner=a"), &[]);
    wait_for("it gets a lock", || Ok(take("before")?.status == 200))?;

    etcd.change_password("bellwether", "second password").await?;
    wait_for("the sidecar says why", || {
        let answer = take("after")?;
        assert_eq!(answer.status, 503, "{answer:?}");
        Ok(answer.text().contains("invalid user ID or password"))
    })?;
    fs::write(&file, "second password")?;
    wait_for("it gets the next lock", || Ok(take("after")?.status == 200))
}
