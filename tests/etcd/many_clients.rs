//! Many processes that log in to one etcd, and many elections in it. `taskset -c 0` gives the soak tests one core.

use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use etcd_client::{Permission, PutOptions};
use support::etcd::{EtcdCluster, EtcdOptions, Tokens};
use support::{Moment, Sidecar, SidecarOptions, figure};

use crate::delays::delayed;
use crate::harness::{metrics, sum};
use crate::program::{Program, logins, with_costly_logins};

/// Runs the jobs at once, each in a process of its own.
async fn jobs_log_in_about_once_each(jobs: u64, members: usize) -> Result<()> {
    let (etcd, program) = Program::with_users(EtcdOptions { members, ..with_costly_logins() }).await?;
    let (before, began, program) = (logins(&etcd).await?, Moment::now(), &program);
    let ran = thread::scope(|scope| {
        let jobs: Vec<_> = (0..jobs).map(|job| scope.spawn(move || program.once(&format!("job-{job}")))).collect();
        jobs.into_iter().filter_map(|job| job.join().ok()?.ok()).count() as u64
    });
    let (took, count) = (Moment::now().since(began), logins(&etcd).await? - before);
    figure(&format!("{jobs} jobs, {members} members"), format!("{ran} ran in {took:.1?}, with {count} logins"));
    ensure!(ran == jobs && count <= jobs * 4 / 3, "{ran} jobs ran, with {count} logins");
    Ok(())
}

/// Lists elections that have a leader each, and returns how many calls that took.
async fn list_elections(elections: u64, delay: Duration) -> Result<u64> {
    let etcd = EtcdCluster::start(EtcdOptions::fast()).await?;
    let mut client = etcd.any_client().await?;
    let lease = Some(PutOptions::new().with_lease(client.lease_grant(3600, None).await?.id()));
    for election in 0..elections {
        client.put(format!("/bellwether/default/web-{election}"), "one", lease.clone()).await?;
        client.put(format!("/bellwether/default/web-{election}/candidates/one"), "{}", lease.clone()).await?;
    }
    let (_proxy, url) = delayed(&etcd, 0, delay)?;
    let calls = async || sum(&metrics(&etcd).await?, "grpc_server_started_total", "");
    let (before, began) = (calls().await?, Moment::now());
    let said = Program::new(vec![url]).status_with(&["--all", "--timeout", "1m"])?;
    let (took, count) = (Moment::now().since(began), calls().await? - before);
    figure(&format!("{elections} elections, {delay:?} away"), format!("{count} calls, {took:.2?}"));
    assert_eq!(said.matches("web-").count() as u64, elections, "{said}");
    Ok(count)
}

mod slow {
    use super::*;

    #[tokio::test]
    async fn thirty_jobs_that_start_together_log_in_about_once_each() -> Result<()> {
        jobs_log_in_about_once_each(30, 1).await
    }

    #[tokio::test]
    async fn the_list_of_elections_reads_no_jobs_where_there_are_none() -> Result<()> {
        let calls = list_elections(100, Duration::ZERO).await?;
        ensure!(calls < 300, "{calls} calls");
        Ok(())
    }

    /// Before 3.4.42, 3.5.28 and 3.6.9, etcd requires no token for a keep-alive, so `make test-slow` also tries 3.6.
    #[tokio::test]
    async fn a_jwt_that_expires_is_replaced_without_a_warning() -> Result<()> {
        let auth_token_ttl = Some(Duration::from_secs(8));
        let options = EtcdOptions { members: 3, tokens: Tokens::Jwt, auth_token_ttl, ..EtcdOptions::fast() };
        let (etcd, program) = Program::with_users(options).await?;
        let (leader, term) = Sidecar::start_leader(&program.sidecar("one"))?;
        let standby = Sidecar::start_standby(&program.sidecar("two"), "one")?;
        let before = logins(&etcd).await?;
        support::eventually("further logins", async || Ok(logins(&etcd).await? >= before + 3)).await?;
        assert_eq!(leader.wait_until_leading()?, term);
        let log = [leader.log(), standby.log()].concat().join("\n");
        ensure!(!log.contains("token") && !log.contains("stream"), "{log}");
        Ok(())
    }
}

mod soak {
    use super::*;

    const ELECTIONS: usize = 30;
    /// Two leases, so that each sidecar has either renewed or lost its own.
    const WATCHED_FOR: Duration = Duration::from_secs(30);

    #[tokio::test]
    async fn seventy_jobs_that_start_together_log_in_about_once_each() -> Result<()> {
        let results = [jobs_log_in_about_once_each(70, 1).await, jobs_log_in_about_once_each(70, 3).await];
        results.into_iter().collect()
    }

    #[tokio::test]
    async fn the_longest_list_of_elections_takes_two_calls_for_each() -> Result<()> {
        let calls = list_elections(999, Duration::from_millis(30)).await?;
        ensure!(calls < 2100, "{calls} calls");
        Ok(())
    }

    /// The commands of docs/etcd.md. Like etcdctl, each logs in anew.
    async fn add_a_user(etcd: &EtcdCluster, name: &str, pause: Duration) -> Result<()> {
        let log_in = async || {
            tokio::time::sleep(pause).await;
            let mut client = None;
            support::eventually("the administrator's login", async || {
                client = etcd.client(0).await.ok();
                Ok(client.is_some())
            })
            .await?;
            anyhow::Ok(client.expect("the wait has ended"))
        };
        log_in().await?.user_add(name, "secret", None).await?;
        log_in().await?.role_add(name).await?;
        log_in().await?.user_grant_role(name, name).await?;
        for key in ["/new", "/new/", "/new:locks/", "/new:locks/epoch"] {
            log_in().await?.role_grant_permission(name, Permission::read_write(key)).await?;
        }
        Ok(())
    }

    async fn a_new_user_costs_no_term(members: usize) -> Result<()> {
        // With its default logger, etcd 3.4.23 crashes when a read times out, which can happen under this load.
        let mut options = EtcdOptions { members, tokens: Tokens::Jwt, ..with_costly_logins() };
        options.arguments.push("--logger=zap".into());
        let (etcd, program) = Program::with_users(options).await?;
        let start = |number| {
            let election = format!("election-{}", number / 3);
            Sidecar::start_in_line(&SidecarOptions { election, ..program.sidecar(&format!("replica-{number}")) })
        };
        let sidecars: Vec<_> = (0..ELECTIONS * 3).map(start).collect::<Result<_>>()?;
        let terms = || -> Result<Vec<_>> {
            let term = |one: &Sidecar| Ok(one.wait_for(|_, body| body["term"].is_u64())?["term"].as_u64());
            sidecars.iter().step_by(3).map(term).collect()
        };
        let logged = |text| sidecars.iter().flat_map(Sidecar::log).filter(|line| line.contains(text)).count();
        let old_terms = terms()?;
        for (name, pause) in [("pasted", Duration::ZERO), ("paced", Duration::from_secs(1))] {
            let (before, began) = (logins(&etcd).await?, Moment::now());
            let added = add_a_user(&etcd, name, pause).await;
            let took = Moment::now().since(began);
            tokio::time::sleep(WATCHED_FOR).await;
            let new_terms = terms()?.iter().zip(&old_terms).filter(|(now, old)| now != old).count();
            let (count, jeopardies) = (logins(&etcd).await? - before, logged("in jeopardy"));
            let warnings = logged("etcd failed");
            figure(
                &format!("{} sidecars, {members} members, seven commands {name} in {took:.1?}", sidecars.len()),
                format!("{count} logins, {warnings} warnings, {jeopardies} times in jeopardy, {new_terms} new terms"),
            );
            ensure!(new_terms == 0, "{new_terms} new terms:\n{}", sidecars[0].log().join("\n"));
            added?;
        }
        Ok(())
    }

    #[tokio::test]
    async fn a_new_user_costs_no_term_with_one_member() -> Result<()> {
        a_new_user_costs_no_term(1).await
    }

    /// This needs two cores. On one, a standby cannot see that the other members take it.
    #[tokio::test]
    async fn a_new_user_costs_no_term_with_three_members() -> Result<()> {
        a_new_user_costs_no_term(3).await
    }
}
