//! A team that has only the built-in role `admin` in its namespace.

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::ApiServer;

use super::{Release, refusal, with_helm};

const ONE_VALUE: &str = "--set=admissionPolicy.enabled=false";

mod slow {
    use super::*;

    #[test]
    fn a_namespace_admin_installs_upgrades_and_uninstalls_with_each_store() -> Result<()> {
        with_helm([3, 4], |major| {
            let release = Release::new(major)?;
            release.helm.act_as_namespace_admin(ApiServer::shared()?, &release.namespace)?;
            let refused = refusal(release.put("install", &[]))?;
            ensure!(refused.contains("is forbidden"), "{refused}");
            for store in
                ["etcd", "queue", "lease,rbac.jobs=true,rbac.locks=true", "postgres,postgres.url=postgres://web@db/web"]
            {
                // A queue has no fast failover.
                let timings = ["", ",timings.failoverTime=3s"];
                for timing in timings.into_iter().filter(|it| it.is_empty() || store != "queue") {
                    let values = format!("--set=lock.kind={store}{timing}");
                    release.put("install", &[ONE_VALUE, &values])?;
                    release.put("upgrade", &["--reuse-values", "--set=commonLabels.changed=yes"]).context(values)?;
                    release.helm(&["uninstall", "demo"])?;
                    release.pods("", 0)?;
                }
            }
            Ok(())
        })
    }
}
