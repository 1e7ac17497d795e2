//! One Service or DNS name before all members, of which one is out of order.

mod slow {
    use std::fs;
    use std::time::Duration;

    use anyhow::Result;
    use support::etcd::{EtcdCluster, EtcdOptions};
    use support::lab::{self, BlockAction};
    use support::{Host, Lab, Moment, Proxy, Sidecar, figure, tools, wait_for};

    use crate::program::Program;

    async fn three_members(lab: &mut Lab) -> Result<(EtcdCluster, Vec<Host>)> {
        let hosts: Vec<_> = (0..3).map(|member| lab.host(&format!("etcd{member}"))).collect::<Result<_>>()?;
        let etcd =
            EtcdCluster::start(EtcdOptions { members: 3, hosts: hosts.clone(), ..EtcdOptions::default() }).await?;
        Ok((etcd, hosts))
    }

    /// Clients still reach the member.
    fn partition(hosts: &[Host], member: usize) -> Result<()> {
        (1..3).try_for_each(|step| hosts[member].cut_off_from(&hosts[(member + step) % 3], BlockAction::Drop))
    }

    /// Returns the time until the leader's next confirmed renewal.
    fn wait_for_renewal(leader: &Sidecar) -> Result<Duration> {
        let renewals = || leader.metric("bellwether_renewals_total{result=\"ok\"}");
        let (before, began) = (renewals()?, Moment::now());
        wait_for("a renewal", || Ok(renewals()? > before))?;
        Ok(Moment::now().since(began))
    }

    async fn a_leader_behind_a_service_lasts(fault: impl Fn(&EtcdCluster, &[Host], usize) -> Result<()>) -> Result<()> {
        let mut lab = Lab::new()?;
        let (etcd, hosts) = three_members(&mut lab).await?;
        let healthy = etcd.wait_for_leader().await?;
        let follower = (healthy + 1) % 3;
        let service = Proxy::start(etcd.client_address(follower).parse()?)?;
        let program = Program::new(vec![format!("http://{}", service.address())]);
        let (leader, term) = Sidecar::start_leader(&program.sidecar("one"))?;
        service.balance_to(etcd.client_address(healthy).parse()?);
        wait_for_renewal(&leader)?;
        fault(&etcd, &hosts, follower)?;
        figure("from the fault to the next renewal", format!("{:.2?}", wait_for_renewal(&leader)?));
        assert_eq!(leader.wait_until_leading()?, term);
        Ok(())
    }

    #[test]
    fn a_leader_leaves_a_partitioned_member_behind_a_service() -> Result<()> {
        lab::inside(async || a_leader_behind_a_service_lasts(|_, hosts, member| partition(hosts, member)).await)
    }

    #[test]
    fn a_leader_leaves_a_frozen_member_behind_a_service() -> Result<()> {
        lab::inside(async || a_leader_behind_a_service_lasts(|etcd, _, member| etcd.freeze(member)).await)
    }

    /// The system sorts the addresses, so each member is the partitioned one in turn.
    #[test]
    fn sidecars_and_commands_go_through_the_addresses_of_a_name() -> Result<()> {
        lab::inside(async || {
            let mut lab = Lab::new()?;
            let (mut etcd, hosts) = three_members(&mut lab).await?;
            let lines: Vec<_> = hosts.iter().map(|host| format!("{} etcd\n", host.address())).collect();
            let file = etcd.path("hosts");
            fs::write(&file, lines.concat())?;
            tools::run(&tools::program("mount")?, &["--bind", &file.to_string_lossy(), "/etc/hosts"], "")?;
            let program = Program::new(vec!["http://etcd:2379".into()]);
            for member in 0..3 {
                partition(&hosts, member)?;
                let alone = Sidecar::start(&Program::new(vec![etcd.endpoint(member)]).sidecar("alone"))?;
                alone.wait_for_log("etcdserver: no leader")?;
                drop(alone);
                let name = format!("name-{member}");
                program.once(&name)?;
                program.lock(&name)?;
                program.status()?;
                let mut sidecar = program.sidecar("one");
                sidecar.election = name;
                Sidecar::start_leader(&sidecar)?;
                hosts[member].open()?;
                etcd.wait_until_ready().await?;
            }
            Ok(())
        })
    }
}
