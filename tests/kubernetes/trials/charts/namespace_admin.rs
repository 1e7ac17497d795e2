//! A team that has only the built-in role `admin` in its namespace.

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::ApiServer;

use super::{Release, refusal, with_helm};

const ONE_VALUE: &str = "--set=admissionPolicy.enabled=false";

#[test]
fn the_role_keeps_the_rule_that_older_sidecars_need_until_it_is_turned_off() -> Result<()> {
    let release = Release::new(4)?;
    let role = format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{}/roles", release.namespace);
    let has_rule = || anyhow::Ok(release.admin.get(&role)?.ok()?.to_string().contains("events.k8s.io"));
    release.put("install", &[])?;
    release.put("upgrade", &[ONE_VALUE])?;
    ensure!(has_rule()?);
    release.helm.act_as_namespace_admin(ApiServer::shared()?, &release.namespace)?;
    release.put("upgrade", &[ONE_VALUE, "--set=rbac.eventsApiGroup=false"])?;
    ensure!(!has_rule()?);
    Ok(())
}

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
