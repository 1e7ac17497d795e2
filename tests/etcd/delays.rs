//! An etcd that is slow costs time, and one that is frozen is left.

use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_election::etcd::Call;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::{Direction, Flow, Proxy, Sidecar};

use crate::harness::{Adapter, ME, plain, server};
use crate::program::{Program, logins};

/// Returns a proxy before the member, and its URL.
pub fn delayed(etcd: &EtcdCluster, member: usize, delay: Duration) -> Result<(Proxy, String)> {
    let address = etcd.client_address(member);
    let proxy = Proxy::start(address.parse()?)?;
    proxy.set(Direction::ToClient, Flow::Delay(delay));
    let url = etcd.endpoint(member).replace(&address, &proxy.address().to_string());
    Ok((proxy, url))
}

#[tokio::test]
async fn a_late_response_counts_and_a_slow_server_gets_no_further_connections() -> Result<()> {
    let server = server().await?;
    let (proxy, url) = delayed(&server, 0, Duration::from_millis(1500))?;
    let mut adapter = Adapter::new(&plain(vec![url]), ME)?;
    let mut accepted = Vec::new();
    for _ in 0..2 {
        let result = adapter.try_call_at(0, Duration::from_secs(1), Call::Confirm).await?;
        ensure!(result.is_ok(), "{result:?}");
        accepted.push(proxy.accepted());
    }
    assert_eq!(accepted[0], accepted[1]);
    assert_eq!(adapter.connections, 1, "a spare connection that is not used is not reported");
    Ok(())
}

#[tokio::test]
async fn the_election_jobs_and_named_locks_of_a_sidecar_share_one_login() -> Result<()> {
    let (etcd, program) = Program::with_users(EtcdOptions::fast()).await?;
    let before = logins(&etcd).await?;
    let (sidecar, _) = Sidecar::start_leader(&program.sidecar("one"))?;
    for words in [&["once", "job", "--every", "1h"][..], &["lock", "name"]] {
        let api = sidecar.http().to_string();
        support::tools::run(&sidecar.options().binary, &[words, &["--api", &api, "--", "true"]].concat(), "")?;
    }
    assert_eq!(logins(&etcd).await? - before, 1);
    Ok(())
}

mod slow {
    use support::etcd::ClientTls;
    use support::{Moment, figure};

    use super::*;

    async fn run_with_delay(delay: Duration, members: usize, run: fn(&Program, &str) -> Result<()>) -> Result<()> {
        let options = EtcdOptions { tls: ClientTls::Server, members, ..EtcdOptions::default() };
        let (etcd, mut program) = Program::with_users(options).await?;
        let proxies: Vec<_> = (0..members).map(|member| delayed(&etcd, member, delay)).collect::<Result<_>>()?;
        program.endpoints = proxies.iter().map(|(_, url)| url.clone()).collect();
        let began = Moment::now();
        run(&program, "name")?;
        figure(&format!("with a delay of {delay:?}"), format!("{:.1?}", Moment::now().since(began)));
        Ok(())
    }

    #[tokio::test]
    async fn once_runs_with_tls_and_a_user_although_each_response_is_late() -> Result<()> {
        run_with_delay(Duration::from_millis(900), 1, Program::once).await?;
        run_with_delay(Duration::from_secs(3), 3, Program::once).await
    }

    #[tokio::test]
    async fn lock_runs_with_tls_and_a_user_although_each_response_is_late() -> Result<()> {
        run_with_delay(Duration::from_millis(900), 1, Program::lock).await?;
        run_with_delay(Duration::from_secs(3), 3, Program::lock).await
    }

    #[tokio::test]
    async fn a_second_cluster_is_noticed_although_it_is_slow() -> Result<()> {
        let (near, far) = (server().await?, server().await?);
        let (_proxy, url) = delayed(&far, 0, Duration::from_millis(1400))?;
        let mut once = Program::new(vec![near.endpoint(), url])
            .start("once", &["job", "--every=1h", "--wait=0s", "--", "true"])?;
        assert_eq!(once.wait_exit()?.code(), Some(75));
        Ok(())
    }

    /// A token names a position in etcd's log, and etcd holds each request back until it has reached that position.
    #[tokio::test]
    async fn a_token_that_a_wiped_etcd_holds_back_is_replaced() -> Result<()> {
        let (etcd, mut program) = Program::with_users(EtcdOptions::fast()).await?;
        let (wiped, _) = Program::with_users(EtcdOptions::fast()).await?;
        let mut client = etcd.any_client().await?;
        for _ in 0..200 {
            client.put("key", "", None).await?;
        }
        let (proxy, url) = delayed(&etcd, 0, Duration::ZERO)?;
        program.endpoints = vec![url];
        let (sidecar, _) = Sidecar::start_leader(&program.sidecar("one"))?;
        let before = logins(&wiped).await?;
        proxy.retarget(wiped.client_address(0).parse()?);
        support::eventually("a new login", async || Ok(logins(&wiped).await? > before)).await?;
        sidecar.wait_for(|status, _| status == 503).map(drop)
    }

    #[tokio::test]
    async fn commands_leave_a_frozen_member() -> Result<()> {
        let (etcd, mut program) = Program::with_users(EtcdOptions { members: 3, ..EtcdOptions::default() }).await?;
        let follower = (etcd.wait_for_leader().await? + 1) % 3;
        program.endpoints.swap(0, follower);
        etcd.freeze(follower)?;
        let timed = |what: &str, run: &dyn Fn() -> Result<()>| {
            let began = Moment::now();
            run().map(|()| {
                figure(&format!("{what} with a frozen member"), format!("{:.2?}", Moment::now().since(began)));
            })
        };
        timed("once", &|| program.once("job"))?;
        timed("lock", &|| program.lock("name"))?;
        timed("status", &|| program.status())
    }
}
