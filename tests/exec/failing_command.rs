//! A command that keeps failing under `--restart`.

mod slow {
    use std::path::Path;

    use anyhow::{Result, ensure};
    use support::sidecar::{Lock, LockStore};
    use support::{Sidecar, SidecarOptions, each, tools};

    fn options(store: &LockStore, identity: &str, script: &str) -> SidecarOptions {
        store.sidecar(identity).with(&["--restart", "always"]).executing(&["/bin/sh", "-c", script])
    }

    #[tokio::test]
    async fn a_single_replica_keeps_trying_and_then_the_lock_finds_the_replica_that_works() -> Result<()> {
        let mut stores = Vec::new();
        for lock in [Lock::File, Lock::Etcd, Lock::Queue, Lock::Postgres] {
            stores.push(LockStore::start(lock).await?);
        }
        each(0..stores.len(), |index| {
            let store = &stores[index];
            let (one, term) = Sidecar::start_leader(&options(store, "one", "exit 3"))?;
            one.wait_for_log("the command keeps failing")?;
            ensure!(one.metric("bellwether_leader_without_worker")? == Some(1.0));
            ensure!(one.metric("bellwether_worker_failures_total")? >= Some(2.0));
            let status =
                tools::run(Path::new(support::program()), &["status", "--api", &format!("http://{}", one.http())], "")?;
            ensure!(status.contains("the command keeps failing") && one.wait_until_leading()? == term, "{status}");

            let never_healthy =
                ["--command-health", "exec:false", "--app-health-start-grace=0s", "--app-health-failures=1"];
            let two = Sidecar::start(&options(store, "two", "exec sleep 600").with(&never_healthy))?;
            two.wait_until_leading()?;
            let three = Sidecar::start(&options(store, "three", "exec sleep 600"))?;
            three.wait_for_log("the command runs")?;
            two.wait_for_log("the command keeps failing")?;
            ensure!(one.metric("bellwether_leader_without_worker")? == Some(0.0));
            ensure!(!three.status()?.to_string().contains("\"worker\""));
            Ok(())
        })
    }

    /// In a queue, a candidate in a cool-down could not take over.
    #[tokio::test]
    async fn the_lock_returns_if_the_command_fails_on_the_next_leader_too() -> Result<()> {
        let store = LockStore::start(Lock::Queue).await?;
        let (one, first) = Sidecar::start_leader(&options(&store, "one", "exit 3"))?;
        let two = Sidecar::start(&options(&store, "two", "exit 3"))?;
        two.wait_for_log("the command keeps failing")?;
        ensure!(one.wait_until_leading()? > first);
        Ok(())
    }
}
