//! Which upgrades lead to another lock or a lower epoch, and which only look as if they did.

use anyhow::Result;
use serde_json::json;
use support::kubernetes::PodOptions;

use super::{Release, try_upgrades};

mod slow {
    use super::*;

    #[test]
    fn an_upgrade_keeps_the_key_in_etcd_and_the_epoch() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &["--set", "etcd.endpoints={http://etcd:2379},election.name=web,election.epoch=2"])?;
        let namespace = &release.namespace;
        let variable = "sidecar.extraEnv[0].name=BELLWETHER_LOCK_KEY,sidecar.extraEnv[0].value";
        try_upgrades(
            &release,
            &[
                ("election.namespace=shop-eu", &format!("set election.namespace to {namespace}.")),
                ("election.name=shop", "set election.name to web."),
                ("election.lockKey=/web", &format!("set election.lockKey to /bellwether/{namespace}/web.")),
                ("sidecar.extraArgs={--namespace=shop-eu}", "remove --namespace from sidecar.extraArgs"),
                (&format!("{variable}=/web"), "remove BELLWETHER_LOCK_KEY from sidecar.extraEnv"),
                ("election.epoch=0", "--set election.epoch=2"),
                ("sidecar.extraArgs={--epoch=1}", "remove --epoch from sidecar.extraArgs"),
                (&format!("election.namespace={namespace},election.epoch=3"), ""),
                (&format!("election.name=shop,{variable}=/bellwether/$(BELLWETHER_NAMESPACE)/web"), ""),
            ],
        )?;
        release.put("upgrade", &["--reuse-values", "--set", "replicas=0"])?;
        release.replicas(0)?;
        try_upgrades(&release, &[("election.namespace=shop-eu", ""), ("election.epoch=1", "would fall from 2 to 1")])
    }

    #[test]
    fn an_upgrade_keeps_the_database_and_the_schema() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &["--set", "lock.kind=postgres,postgres.url=postgres://shop@db/shop"])?;
        let urls = json!({"same": "postgres://shop:secret@db/shop", "other": "postgres://shop:secret@db/blog"});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": urls});
        release.admin.apply_object(&release.namespace, &secret)?.ok()?;
        let from_secret = "postgres.url=,postgres.existingSecret=db,postgres.urlKey";
        try_upgrades(
            &release,
            &[
                ("postgres.url=postgres://shop@db/blog", "set the database in PostgreSQL's URL to shop."),
                ("postgres.url=postgres://shop@db/shop?schema=eu", "set the schema in PostgreSQL's URL to public."),
                (&format!("{from_secret}=other"), "of the database blog, but"),
                (&format!("{from_secret}=same"), ""),
                (&format!("{from_secret}=not-there-yet"), ""),
                ("postgres.url=host=pooler user=shop schema=public", ""),
            ],
        )
    }

    #[test]
    fn an_upgrade_without_a_workload_keeps_the_lock_while_a_pod_of_the_election_exists() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &["--set", "workload.kind=None,lock.kind=lease,election.name=web"])?;
        try_upgrades(&release, &[("election.name=shop", "")])?;
        let pod = PodOptions::new("web-0", "demo-bellwether").labelled("bellwether.dev/election", "web");
        release.admin.create_pod(&release.namespace, &pod)?;
        try_upgrades(
            &release,
            &[
                ("election.name=shop", "set lock.leaseName to web."),
                ("fullnameOverride=shop,lock.leaseName=shop", "stop all pods with the sidecar"),
                ("workload.kind=Deployment,lock.kind=etcd", "the running pods use lease"),
                ("timings.leaseTtl=20s", ""),
                ("timings.failoverTime=3s", ""),
            ],
        )
    }
}
