//! An HTTP/2 proxy between the program and etcd, which keeps a connection open and refuses each call on it.

use anyhow::Result;
use support::etcd::{ClientTls, EtcdCluster, EtcdOptions};
use support::nginx::Mesh;

use crate::program::Program;

/// Starts an etcd with users, and a proxy for each member.
async fn behind_proxies(members: usize, tls: ClientTls) -> Result<(EtcdCluster, Vec<Mesh>, Program)> {
    let (inner, outer) = if matches!(tls, ClientTls::Off) { ("grpc", "http") } else { ("grpcs", "https") };
    let (etcd, mut program) = Program::with_users(EtcdOptions { members, tls, ..EtcdOptions::default() }).await?;
    let start = |member| Mesh::start(inner, etcd.client_address(member).parse()?, &etcd.path(""));
    let proxies: Vec<_> = (0..members).map(start).collect::<Result<_>>()?;
    program.endpoints = proxies.iter().map(|proxy| format!("{outer}://{}", proxy.address())).collect();
    Ok((etcd, proxies, program))
}

mod slow {
    use support::{Sidecar, wait_for};

    use super::*;

    const RUN: &str = "11111111-1111-4111-8111-111111111111";

    async fn all_work_continues_at_a_new_address(members: usize, tls: ClientTls) -> Result<()> {
        let (_etcd, proxies, program) = behind_proxies(members, tls).await?;
        let (leader, term) = Sidecar::start_leader(&program.sidecar("one"))?;
        let standby = Sidecar::start_standby(&program.sidecar("two"), "one")?;
        // Jobs and named locks have connections of their own.
        let work = |name: &str| {
            [format!("/once/{name}?every=1h&run={RUN}"), format!("/locks/{name}?owner=a")]
                .iter()
                .try_for_each(|path| wait_for(path, || Ok(standby.request("POST", path, &[])?.status == 200)))
        };
        work("before")?;
        let renewals = || leader.metric("bellwether_renewals_total{result=\"ok\"}");

        proxies.iter().for_each(Mesh::move_server);
        let before = renewals()?;
        wait_for("a renewal", || Ok(renewals()? > before))?;
        assert_eq!(leader.wait_until_leading()?, term);
        work("after")?;
        leader.resign("1m")?;
        standby.wait_until_leading().map(drop)
    }

    #[tokio::test]
    async fn one_member_returns_at_a_new_address() -> Result<()> {
        all_work_continues_at_a_new_address(1, ClientTls::Off).await
    }

    #[tokio::test]
    async fn one_member_with_tls_returns_at_a_new_address() -> Result<()> {
        all_work_continues_at_a_new_address(1, ClientTls::Server).await
    }

    #[tokio::test]
    async fn three_members_return_at_new_addresses() -> Result<()> {
        all_work_continues_at_a_new_address(3, ClientTls::Off).await
    }

    #[tokio::test]
    async fn three_members_with_tls_return_at_new_addresses() -> Result<()> {
        all_work_continues_at_a_new_address(3, ClientTls::Server).await
    }
}

mod soak {
    use std::time::Duration;

    use anyhow::ensure;
    use support::{Sidecar, figure};

    use super::*;
    use crate::program::logins;

    const MINUTES: u32 = 10;

    /// The proxy refuses each call of one sidecar, and etcd itself those of another, whose user lacks the permission.
    #[tokio::test]
    async fn refused_calls_cause_few_connections_and_no_logins() -> Result<()> {
        let (etcd, proxies, program) = behind_proxies(1, ClientTls::Off).await?;
        let direct = support::Proxy::start(etcd.client_address(0).parse()?)?;
        let _leader = Sidecar::start_leader(&program.sidecar("one"))?;
        let mut forbidden = program.sidecar("two").with(&["--lock-key", "/other/test"]);
        forbidden.etcd_endpoints = vec![format!("http://{}", direct.address())];
        let forbidden = Sidecar::start(&forbidden)?;
        forbidden.wait_for_log("permission denied")?;
        proxies[0].lose_server();

        let count = async || anyhow::Ok([proxies[0].accepted(), direct.accepted(), logins(&etcd).await?.try_into()?]);
        let before = count().await?;
        tokio::time::sleep(Duration::from_mins(MINUTES.into())).await;
        let after = count().await?;
        let each = ["connections that a proxy refuses", "connections that etcd refuses", "logins"];
        for (place, (what, most)) in each.into_iter().zip([20.0, 20.0, 1.0]).enumerate() {
            let rate = f64::from(u32::try_from(after[place] - before[place])?) / f64::from(MINUTES);
            figure(&format!("{what}, a minute"), format!("{rate:.1}"));
            ensure!(rate <= most, "too many {what}");
        }
        Ok(())
    }
}
