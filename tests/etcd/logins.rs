//! Logins: passwords, and tokens that etcd has forgotten or that belong to another etcd.

use std::fs;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bellwether_election::etcd::{Call, CallErrorKind, EtcdEvent, WatchTarget};
use bellwether_store_etcd::{AuthConfig, EtcdConfig, PasswordSource};
use support::etcd::{EtcdOptions, EtcdServer, Tokens};
use support::{Direction, Flow, Proxy, Sidecar};

use crate::auth::{PASSWORD, USER, config, server_with};
use crate::harness::{Adapter, CALL_TIMEOUT, LEASE, LOCK, ME, metric, plain};
use crate::program::Program;

macro_rules! with_both_tokens {
    ($($test:ident,)+) => {$(
        mod $test {
            #[tokio::test]
            async fn simple() -> anyhow::Result<()> {
                super::$test(super::Tokens::Simple).await
            }

            #[tokio::test]
            async fn jwt() -> anyhow::Result<()> {
                super::$test(super::Tokens::Jwt).await
            }
        }
    )+};
}

async fn server(tokens: Tokens) -> Result<EtcdServer> {
    server_with(EtcdOptions { tokens, ..EtcdOptions::fast() }, LOCK).await
}

/// A list of two endpoints of this etcd, and the proxy that is the second one.
fn two_endpoints(server: &EtcdServer) -> Result<(EtcdConfig, Proxy)> {
    let proxy = Proxy::start(server.client_address(0).parse()?)?;
    let endpoints = vec![server.endpoint(), format!("http://{}", proxy.address())];
    Ok((EtcdConfig { endpoints, ..config(server, PASSWORD) }, proxy))
}

async fn user_and_password_work_for_calls_streams_and_watches(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    let (won, ..) = adapter.claim(LEASE).await?;
    ensure!(won);
    adapter.keep_alive(1, LEASE);
    assert_eq!(adapter.renewal(1).await?.1, 30);
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    Ok(())
}

async fn the_password_file_is_read_at_each_authentication(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let file = server.path("password");
    fs::write(&file, "wrong\n")?;
    let mut config = config(&server, "");
    config.auth = Some(AuthConfig { user: USER.to_owned(), password: PasswordSource::File(file.clone()) });
    let mut adapter = Adapter::new(&config, ME)?;
    assert_eq!(adapter.refusal(Call::Confirm).await?.kind, CallErrorKind::Unauthenticated);
    fs::write(&file, format!("{PASSWORD}\n"))?;
    adapter.lock().await?;
    Ok(())
}

async fn wrong_and_missing_passwords_are_reported(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let wrong = Adapter::new(&config(&server, "wrong"), ME)?.refusal(Call::Confirm).await?;
    assert_eq!(wrong.kind, CallErrorKind::Unauthenticated);
    ensure!(wrong.message.contains("invalid user ID or password"), "{}", wrong.message);
    ensure!(!wrong.message.contains("white space"), "{}", wrong.message);
    let padded = Adapter::new(&config(&server, &format!("{PASSWORD} ")), ME)?.refusal(Call::Confirm).await?;
    ensure!(padded.message.contains("ends with white space"), "{}", padded.message);
    let missing = Adapter::new(&plain(server.endpoints()), ME)?.refusal(Call::Confirm).await?;
    assert_eq!(missing.kind, CallErrorKind::Unauthenticated);
    ensure!(missing.message.contains("--etcd-user"), "{}", missing.message);
    Ok(())
}

async fn twenty_calls_at_once(adapter: &mut Adapter) -> Result<()> {
    for _ in 0..20 {
        adapter.send(0, CALL_TIMEOUT, Call::Confirm);
    }
    for _ in 0..20 {
        ensure!(matches!(adapter.event().await?, EtcdEvent::Responded { result: Ok(_), .. }));
    }
    Ok(())
}

/// How many authentications `act` causes.
async fn authentications(server: &EtcdServer, act: impl AsyncFnOnce() -> Result<()>) -> Result<u64> {
    let count = || metric(server, "grpc_server_started_total", "Authenticate");
    let before = count().await?;
    act().await?;
    Ok(count().await? - before)
}

async fn a_token_that_etcd_forgot_is_renewed_once_for_all_calls(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    adapter.lock().await?;
    server.change_password(USER, PASSWORD).await?;
    let count = authentications(&server, async || twenty_calls_at_once(&mut adapter).await);
    assert_eq!(count.await?, 1);
    Ok(())
}

async fn a_login_outlives_the_calls_that_give_up_on_it(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let proxy = Proxy::start(server.client_address(0).parse()?)?;
    proxy.set(Direction::ToClient, Flow::Silent);
    let endpoints = vec![format!("http://{}", proxy.address())];
    let mut adapter = Adapter::new(&EtcdConfig { endpoints, ..config(&server, PASSWORD) }, ME)?;
    let count = authentications(&server, async || {
        for _ in 0..2 {
            ensure!(adapter.try_call_at(0, Duration::from_millis(250), Call::Confirm).await?.is_err());
        }
        proxy.heal();
        adapter.lock().await.map(drop)
    });
    assert_eq!(count.await?, 1);
    Ok(())
}

async fn a_watch_with_a_forgotten_token_gets_a_valid_one(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    adapter.lock().await?;
    server.change_password(USER, PASSWORD).await?;
    let count = authentications(&server, async || {
        adapter.watch(1, WatchTarget::Lock, 1);
        adapter.watch_created(1).await.map(drop)
    });
    assert_eq!(count.await?, 1);
    Ok(())
}

async fn all_endpoints_of_a_cluster_share_one_login(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let (config, _proxy) = two_endpoints(&server)?;
    let mut adapter = Adapter::new(&config, ME)?;
    for _ in 0..2 {
        let count = authentications(&server, async || {
            for endpoint in 0..2 {
                adapter.send(endpoint, CALL_TIMEOUT, Call::Confirm);
            }
            for _ in 0..2 {
                ensure!(matches!(adapter.event().await?, EtcdEvent::Responded { result: Ok(_), .. }));
            }
            Ok(())
        });
        assert_eq!(count.await?, 1);
        server.change_password(USER, PASSWORD).await?;
    }
    Ok(())
}

async fn after_etcd_forgets_a_token_the_stream_or_the_next_one_works(tokens: Tokens) -> Result<()> {
    let server = server(tokens).await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    adapter.claim(LEASE).await?;
    server.change_password(USER, PASSWORD).await?;
    adapter.keep_alive(1, LEASE);
    match adapter.event().await? {
        // Before 3.4.42, 3.5.28 and 3.6.9, etcd requires no token here.
        EtcdEvent::KeepAliveResponded { ttl_seconds, .. } => assert_eq!(ttl_seconds, 30),
        EtcdEvent::StreamEnded { error, .. } => {
            assert_eq!(error.kind, CallErrorKind::Unauthenticated, "{}", error.message);
            adapter.keep_alive(2, LEASE);
            assert_eq!(adapter.renewal(2).await?.1, 30);
        }
        other => bail!("{other:?}"),
    }
    Ok(())
}

with_both_tokens!(
    user_and_password_work_for_calls_streams_and_watches,
    the_password_file_is_read_at_each_authentication,
    wrong_and_missing_passwords_are_reported,
    a_token_that_etcd_forgot_is_renewed_once_for_all_calls,
    a_login_outlives_the_calls_that_give_up_on_it,
    a_watch_with_a_forgotten_token_gets_a_valid_one,
    all_endpoints_of_a_cluster_share_one_login,
    after_etcd_forgets_a_token_the_stream_or_the_next_one_works,
);

mod slow {
    use bellwether_election::RecordSpec;
    use bellwether_jobs::JobName;
    use bellwether_store::{ConditionalWrite, ElectionName, Records, Store as _, WritePurpose};
    use bellwether_store_etcd::ConfiguredEtcd;
    use bellwether_types::ids::Server;
    use bellwether_types::records::Unchanged;
    use support::Moment;

    use super::*;
    use crate::harness::lock_key;
    use crate::program::logins;

    /// The second etcd holds back the simple tokens of the first, whose log is longer. It refuses its JWTs.
    async fn used_and_wiped(tokens: Tokens) -> Result<(EtcdServer, EtcdServer)> {
        let (used, wiped) = (server(tokens).await?, server(tokens).await?);
        let mut client = used.any_client().await?;
        for _ in 0..200 {
            client.put("key", "", None).await?;
        }
        Ok((used, wiped))
    }

    /// Makes a call to the second endpoint that gives up after a second.
    async fn times_out(adapter: &mut Adapter) -> Result<bool> {
        let result = adapter.try_call_at(1, Duration::from_millis(250), Call::Confirm).await?;
        Ok(result.is_err_and(|error| error.kind == CallErrorKind::Timeout))
    }

    async fn wait_for_response(adapter: &mut Adapter) -> Result<()> {
        let response = async || Ok(adapter.try_call_at(1, CALL_TIMEOUT, Call::Confirm).await?.is_ok());
        support::eventually("a response", response).await
    }

    /// Each further login would make a busy etcd slower, and so cause the next timeouts.
    async fn timeouts_and_cut_connections_do_not_repeat_the_login(tokens: Tokens) -> Result<()> {
        let server = server(tokens).await?;
        let (config, proxy) = two_endpoints(&server)?;
        let mut adapter = Adapter::new(&config, ME)?;
        wait_for_response(&mut adapter).await?;
        let before = logins(&server).await?;
        ensure!(before > 0, "etcd counts no logins");
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(1500)));
        // A cut can also interrupt the check of the token.
        for calls in [2, 3] {
            proxy.cut();
            for _ in 0..calls {
                times_out(&mut adapter).await?;
            }
        }
        ensure!(times_out(&mut adapter).await?);
        proxy.heal();
        wait_for_response(&mut adapter).await?;
        assert_eq!(logins(&server).await?, before);
        Ok(())
    }

    /// Until the new login, the process cannot notice that etcd was wiped, or that the endpoint belongs to another etcd.
    async fn a_wiped_etcd_gets_a_login_although_it_is_slow(tokens: Tokens) -> Result<()> {
        let (used, wiped) = used_and_wiped(tokens).await?;
        let (config, proxy) = two_endpoints(&used)?;
        let mut adapter = Adapter::new(&config, ME)?;
        wait_for_response(&mut adapter).await?;
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(150)));
        proxy.retarget(wiped.client_address(0).parse()?);
        let before = logins(&wiped).await?;
        wait_for_response(&mut adapter).await?;
        ensure!(logins(&wiped).await? > before);
        Ok(())
    }

    async fn a_member_that_hangs_during_the_login_does_not_keep_the_others_from_one(tokens: Tokens) -> Result<()> {
        let server = server(tokens).await?;
        let (config, proxy) = two_endpoints(&server)?;
        let (mut adapter, before) = (Adapter::new(&config, ME)?, logins(&server).await?);
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_secs(2)));
        adapter.send(1, CALL_TIMEOUT * 100, Call::Confirm);
        support::eventually("the first login", async || Ok(logins(&server).await? > before)).await?;
        proxy.set(Direction::ToClient, Flow::Silent);
        let response = async || Ok(adapter.try_call_at(0, CALL_TIMEOUT, Call::Confirm).await?.is_ok());
        support::eventually("a response", response).await
    }

    /// A first login waits ten seconds for the member. A leader would lose its term in that time.
    #[tokio::test]
    async fn a_member_that_hangs_during_a_later_login_is_left_sooner() -> Result<()> {
        let server = server(Tokens::Simple).await?;
        let (config, proxy) = two_endpoints(&server)?;
        let mut adapter = Adapter::new(&config, ME)?;
        adapter.lock().await?;
        server.change_password(USER, PASSWORD).await?;
        let before = logins(&server).await?;
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_secs(2)));
        adapter.send(1, CALL_TIMEOUT, Call::Confirm);
        support::eventually("the login", async || Ok(logins(&server).await? > before)).await?;
        proxy.set(Direction::ToClient, Flow::Silent);
        let (began, attempt_timeout) = (Moment::now(), Duration::from_millis(250));
        let response = async || Ok(adapter.try_call_at(0, attempt_timeout, Call::Confirm).await?.is_ok());
        support::eventually("a response", response).await?;
        let waited = Moment::now().since(began);
        ensure!(waited < Duration::from_secs(10), "{waited:?}");
        Ok(())
    }

    fn records_of(config: EtcdConfig) -> Box<dyn Records> {
        let election = ElectionName { namespace: "default".into(), name: "web".into() };
        ConfiguredEtcd::new(election, lock_key(), config).records()
    }

    /// Claims the first run of a job, which compares the endpoints.
    async fn claim(records: &dyn Records, job: &str) -> Result<()> {
        let write = ConditionalWrite {
            unchanged: Unchanged { server: Server::ONLY, version: None },
            content: r#"{"version":1}"#.into(),
            shown: RecordSpec::default(),
            purpose: WritePurpose::Claim,
        };
        records.replace(&JobName::parse(job).expect("the name is valid"), &write).await?;
        Ok(())
    }

    /// A claim on a busy machine can time out.
    async fn connect(records: &dyn Records) -> Result<()> {
        support::eventually("a claim", async || Ok(claim(records, "first").await.is_ok())).await
    }

    async fn wait_for_refusal(records: &dyn Records) -> Result<()> {
        support::eventually("the refusal", async || match claim(records, "second").await {
            Ok(()) => bail!("the run was claimed in one of two etcds"),
            Err(error) => Ok(error.to_string().contains("more than one etcd cluster")),
        })
        .await
    }

    async fn a_slow_second_etcd_that_holds_the_token_back_does_not_count_as_down(tokens: Tokens) -> Result<()> {
        let (used, wiped) = used_and_wiped(tokens).await?;
        let (config, proxy) = two_endpoints(&used)?;
        let records = records_of(config);
        connect(&*records).await?;
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(1100)));
        proxy.retarget(wiped.client_address(0).parse()?);
        wait_for_refusal(&*records).await
    }

    /// A connection whose server has gone is often reset only by the next request.
    async fn an_endpoint_that_resets_its_old_connection_does_not_count_as_down(tokens: Tokens) -> Result<()> {
        let (used, wiped) = used_and_wiped(tokens).await?;
        let (config, proxy) = two_endpoints(&used)?;
        let records = records_of(config);
        connect(&*records).await?;
        proxy.set(Direction::ToServer, Flow::Silent);
        let (mut client, address) = (used.any_client().await?, wiped.client_address(0).parse()?);
        let mut leases = async || anyhow::Ok(client.leases().await?.leases().len());
        let before = leases().await?;
        let reset = async {
            support::eventually("the comparison", async || Ok(leases().await? > before)).await?;
            proxy.retarget(address);
            proxy.heal();
            // This claim replaces the token while the first one still waits with the old token.
            wait_for_refusal(&*records).await
        };
        tokio::try_join!(wait_for_refusal(&*records), reset).map(drop)
    }

    async fn a_member_that_falls_silent_counts_as_down_while_its_token_is_checked(tokens: Tokens) -> Result<()> {
        let server = server(tokens).await?;
        let (config, proxy) = two_endpoints(&server)?;
        let records = records_of(config);
        connect(&*records).await?;
        let accepted = proxy.accepted();
        proxy.cut();
        let has_reconnected = async || Ok(claim(&*records, "first").await.is_ok() && proxy.accepted() > accepted);
        support::eventually("a new connection", has_reconnected).await?;
        proxy.set(Direction::ToClient, Flow::Silent);
        claim(&*records, "second").await
    }

    with_both_tokens!(
        timeouts_and_cut_connections_do_not_repeat_the_login,
        a_wiped_etcd_gets_a_login_although_it_is_slow,
        a_member_that_hangs_during_the_login_does_not_keep_the_others_from_one,
        a_slow_second_etcd_that_holds_the_token_back_does_not_count_as_down,
        an_endpoint_that_resets_its_old_connection_does_not_count_as_down,
        a_member_that_falls_silent_counts_as_down_while_its_token_is_checked,
    );
}

#[tokio::test]
async fn the_log_does_not_take_a_refusal_for_an_outage() -> Result<()> {
    let (etcd, program) = Program::with_users(EtcdOptions::fast()).await?;
    let refused = |key: &str, advice: &str| {
        let sidecar = Sidecar::start(&program.sidecar("one").with(&["--lock-key", key, "--log-level", "debug"]))?;
        sidecar.wait_for_log("etcd keeps refusing requests")?;
        let log = sidecar.log().concat();
        ensure!(log.contains(advice) && !log.contains("does not respond") && !log.contains("responds again"), "{log}");
        Ok(sidecar)
    };
    refused("/other/web", "on the key /other/web and on the prefix /other/web/")?;
    fs::write(etcd.path("password"), "wrong")?;
    let sidecar = refused("/bellwether/web", "check --etcd-user and its password")?;
    let status = support::bellwether().args(["status", "--api", &sidecar.http().to_string()]).output()?;
    ensure!(String::from_utf8_lossy(&status.stdout).contains("refuses the login; check --etcd-user"), "{status:?}");
    Ok(())
}
