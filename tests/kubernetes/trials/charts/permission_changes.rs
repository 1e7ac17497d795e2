//! Which upgrades would take the permissions for a long Lease from the running pods.

mod slow {
    use anyhow::Result;
    use support::kubernetes::{PodOptions, PodSecurity};

    use super::super::{Release, library_example, try_upgrades};

    const LONG: &str = "lock.kind=lease,timings.failoverTime=3s,timings.leaseTtl=5m";
    const REFUSED: &str = "could not release the Lease";

    #[test]
    fn an_upgrade_keeps_the_account_of_pods_with_a_long_lease() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &["--set", LONG])?;
        release.replicas(3)?;
        let renamed = "fullnameOverride=web,election.name=demo-bellwether";
        let still_bound = "serviceAccount.name=web,rbac.serviceAccounts={demo-bellwether}";
        try_upgrades(
            &release,
            &[
                ("serviceAccount.name=web", "for up to 5m"),
                ("serviceAccount.name=web,timings.leaseTtl=15s", REFUSED),
                ("serviceAccount.name=web,serviceAccount.create=false,rbac.create=false", REFUSED),
                ("serviceAccount.name=demo-bellwether,serviceAccount.create=false", REFUSED),
                (renamed, REFUSED),
                (still_bound, "helm.sh/resource-policy=keep"),
                (&format!("{renamed},serviceAccount.name=demo-bellwether"), ""),
                ("timings.leaseTtl=15s", ""),
            ],
        )?;
        release.put("upgrade", &["--reuse-values", "--set", "replicas=0,timings.leaseTtl=15s"])?;
        release.replicas(0)?;
        release.put("upgrade", &["--reuse-values", "--set", "replicas=1"])?;
        release.replicas(1)?;
        try_upgrades(&release, &[("serviceAccount.name=web", "")])
    }

    #[test]
    fn an_upgrade_keeps_the_binding_of_another_workload_while_its_sidecar_runs() -> Result<()> {
        let release = Release::new(4)?;
        release.put("install", &["--set", LONG, "--set", "workload.kind=None,rbac.serviceAccounts={web,idle}"])?;
        release.admin.create_service_account(&release.namespace, "idle")?;
        release.admin.create_pod(&release.namespace, &PodOptions::new("no-sidecar", "idle"))?;
        let chart = release.chart.to_string_lossy();
        let values = "lock.leaseName=demo-bellwether,serviceAccount.name=web,rbac.create=false";
        release.helm(&["install", "other", &chart, "--set", LONG, "--set", values])?;
        release.replicas(3)?;
        try_upgrades(&release, &[("rbac.serviceAccounts={idle}", REFUSED), ("rbac.serviceAccounts={web}", "")])
    }

    #[test]
    fn a_chart_that_uses_the_library_refuses_such_an_upgrade_too() -> Result<()> {
        let (_folder, shop) = library_example()?;
        std::fs::write(shop.join("values.yaml"), "{replicas: 1, image: shop, bellwether: {lock: {kind: lease}}}")?;
        let release = Release::of(3, shop, PodSecurity::Restricted)?;
        release.put("install", &["--set", "bellwether.sidecar.extraArgs={--lease-ttl=2m}"])?;
        release.pods("app.kubernetes.io/name=shop", 1)?;
        try_upgrades(&release, &[("bellwether.serviceAccount.name=web", "for up to 2m"), ("replicas=2", "")])?;
        // A chart's own template for the account may lack this label, and Helm deletes the account all the same.
        release
            .helm
            .shell(&format!("kubectl -n {} label serviceaccount demo-shop helm.sh/chart-", release.namespace))?;
        try_upgrades(&release, &[("bellwether.serviceAccount.name=web", "helm.sh/resource-policy=keep")])
    }
}
