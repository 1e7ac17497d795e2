//! Authentication: passwords, tokens that etcd has forgotten, and permissions.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bellwether::election::etcd::{Alarms, Body, Call, CallErrorKind, EtcdEvent, WatchTarget};
use bellwether::stores::etcd::{AuthConfig, ClientCertificate, EtcdConfig, PasswordSource, TlsConfig};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use support::etcd::{ClientTls, EtcdOptions, EtcdServer};
use support::{Direction, Flow, Proxy};

use crate::harness::{Adapter, CALL_TIMEOUT, LEASE, LOCK, ME, metric, plain};
use crate::status_refuser::StatusRefuser;

const USER: &str = "bellwether";
const PASSWORD: &str = "correct horse";

async fn server_with(options: EtcdOptions, prefix: &str) -> Result<EtcdServer> {
    let mut server = EtcdServer::start_with(options).await?;
    server.add_user(USER, PASSWORD, prefix).await?;
    server.enable_auth().await?;
    Ok(server)
}

async fn server() -> Result<EtcdServer> {
    server_with(EtcdOptions::fast(), LOCK).await
}

fn config(server: &EtcdServer, password: &str) -> EtcdConfig {
    let password = PasswordSource::Given(password.to_owned());
    EtcdConfig { auth: Some(AuthConfig { user: USER.to_owned(), password }), ..plain(server.endpoints()) }
}

#[tokio::test]
async fn user_and_password_work_for_calls_streams_and_watches() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    let (won, ..) = adapter.claim(LEASE).await?;
    ensure!(won);
    adapter.keep_alive(1, LEASE);
    assert_eq!(adapter.renewal(1).await?.1, 30);
    adapter.watch(1, WatchTarget::Lock, 1);
    adapter.watch_created(1).await?;
    Ok(())
}

#[tokio::test]
async fn the_password_file_is_read_at_each_authentication() -> Result<()> {
    let server = server().await?;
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

#[tokio::test]
async fn wrong_and_missing_passwords_are_reported() -> Result<()> {
    let server = server().await?;
    let wrong = Adapter::new(&config(&server, "wrong"), ME)?.refusal(Call::Confirm).await?;
    assert_eq!(wrong.kind, CallErrorKind::Unauthenticated);
    ensure!(wrong.message.contains("invalid user ID or password"), "{}", wrong.message);
    let missing = Adapter::new(&plain(server.endpoints()), ME)?.refusal(Call::Confirm).await?;
    assert_eq!(missing.kind, CallErrorKind::Unauthenticated);
    ensure!(missing.message.contains("--etcd-user"), "{}", missing.message);
    Ok(())
}

#[tokio::test]
async fn missing_permissions_and_missing_credentials_are_distinguished() -> Result<()> {
    let server = server_with(EtcdOptions::fast(), "/other/").await?;
    let error = Adapter::new(&config(&server, PASSWORD), ME)?.refusal(Call::Confirm).await?;
    assert_eq!(error.kind, CallErrorKind::PermissionDenied, "{}", error.message);
    Ok(())
}

#[tokio::test]
async fn credentials_are_accepted_by_a_server_without_authentication() -> Result<()> {
    let server = EtcdServer::start_with(EtcdOptions::fast()).await?;
    Adapter::new(&config(&server, PASSWORD), ME)?.lock().await?;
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

#[tokio::test]
async fn a_token_that_etcd_forgot_is_renewed_once_for_all_calls() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    adapter.lock().await?;
    server.change_password(USER, PASSWORD).await?;
    let count = authentications(&server, async || twenty_calls_at_once(&mut adapter).await);
    assert_eq!(count.await?, 1);
    Ok(())
}

#[tokio::test]
async fn a_login_outlives_the_calls_that_give_up_on_it() -> Result<()> {
    let server = server().await?;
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

#[tokio::test]
async fn a_watch_with_a_forgotten_token_ends_and_the_next_one_has_a_valid_one() -> Result<()> {
    let server = server().await?;
    let mut adapter = Adapter::new(&config(&server, PASSWORD), ME)?;
    adapter.lock().await?;
    server.change_password(USER, PASSWORD).await?;
    adapter.watch(1, WatchTarget::Lock, 1);
    let error = adapter.watch_end(1).await?;
    // etcd 3.4 does not distinguish the two here.
    let kinds = [CallErrorKind::Unauthenticated, CallErrorKind::PermissionDenied];
    ensure!(kinds.contains(&error.kind), "{error:?}");
    let count = authentications(&server, async || {
        adapter.watch(2, WatchTarget::Lock, 1);
        adapter.watch_created(2).await?;
        Ok(())
    });
    assert_eq!(count.await?, 0, "the token was renewed before the end was reported");
    Ok(())
}

#[tokio::test]
async fn after_etcd_forgets_a_token_the_stream_or_the_next_one_works() -> Result<()> {
    let server = server().await?;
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

const NO_SPACE: Alarms = Alarms { no_space: true, corrupt: false };
const CORRUPT: Alarms = Alarms { no_space: false, corrupt: true };

/// The alarms that a probe reports. It must report this version, too.
async fn alarms(adapter: &mut Adapter, expected: &str) -> Result<Alarms> {
    match adapter.call(Call::Probe).await?.body {
        Body::Probed { version: Some(version), alarms } if version == expected => Ok(alarms),
        other => bail!("{other:?}"),
    }
}

/// Whether the status is shown to every user depends on the version of etcd.
#[tokio::test]
async fn version_and_alarms_are_known_without_the_root_role() -> Result<()> {
    let server = server_with(EtcdOptions { tls: ClientTls::Mutual, ..EtcdOptions::fast() }, LOCK).await?;
    let client = ClientCertificate { cert_file: server.client_cert_file(), key_file: server.client_key_file() };
    let tls = TlsConfig { ca_file: server.ca_file(), client: Some(client), server_name: None };
    let mut adapter = Adapter::new(&EtcdConfig { tls: Some(tls), ..config(&server, PASSWORD) }, ME)?;
    let mut root = server.any_client().await?;
    let status = root.status().await?;
    assert_eq!(alarms(&mut adapter, status.version()).await?, Alarms::default());
    let mut of_member = AlarmOptions::new();
    of_member.with_member(status.header().context("an answer without a header")?.member_id());
    for (alarm, expected) in [(AlarmType::Nospace, NO_SPACE), (AlarmType::Corrupt, CORRUPT)] {
        root.alarm(AlarmAction::Activate, alarm, Some(of_member.clone())).await?;
        assert_eq!(alarms(&mut adapter, status.version()).await?, expected);
        root.alarm(AlarmAction::Deactivate, alarm, Some(of_member.clone())).await?;
    }
    Ok(())
}

#[tokio::test]
async fn when_the_status_is_refused_version_and_alarms_come_from_pages() -> Result<()> {
    let server = server().await?;
    let version = server.any_client().await?.status().await?.version().to_owned();
    let refuser = StatusRefuser::before(server.client_address(0)).await?;
    let config = EtcdConfig { endpoints: vec![refuser.url.clone()], ..config(&server, PASSWORD) };
    let mut adapter = Adapter::new(&config, ME)?;
    for (reason, expected) in [("", Alarms::default()), ("ALARM NOSPACE", NO_SPACE), ("ALARM CORRUPT", CORRUPT)] {
        refuser.reason.send_replace(reason);
        assert_eq!(alarms(&mut adapter, &version).await?, expected);
    }
    Ok(())
}

mod slow {
    use bellwether::election::RecordSpec;
    use bellwether::ids::Server;
    use bellwether::stores::contract::{ConditionalWrite, ElectionName, Records, Store as _, WritePurpose};
    use bellwether::stores::etcd::ConfiguredEtcd;
    use bellwether_core::once::JobName;
    use bellwether_core::records::Unchanged;
    use etcd_client::GetOptions;

    use super::*;
    use crate::harness::lock_key;
    use crate::program::logins;

    /// A list of two endpoints of this etcd, and the proxy that is the second one.
    fn two_endpoints(server: &EtcdServer) -> Result<(EtcdConfig, Proxy)> {
        let proxy = Proxy::start(server.client_address(0).parse()?)?;
        let endpoints = vec![server.endpoint(), format!("http://{}", proxy.address())];
        Ok((EtcdConfig { endpoints, ..config(server, PASSWORD) }, proxy))
    }

    /// The second etcd holds back the tokens of the first, whose log is longer.
    async fn used_and_wiped() -> Result<(EtcdServer, EtcdServer)> {
        let (used, wiped) = (server().await?, server().await?);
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
    #[tokio::test]
    async fn timeouts_and_cut_connections_do_not_repeat_the_login() -> Result<()> {
        let server = server().await?;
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
    #[tokio::test]
    async fn a_wiped_etcd_gets_a_login_although_it_is_slow() -> Result<()> {
        let (used, wiped) = used_and_wiped().await?;
        let (config, proxy) = two_endpoints(&used)?;
        let mut adapter = Adapter::new(&config, ME)?;
        wait_for_response(&mut adapter).await?;
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(150)));
        proxy.retarget(wiped.client_address(0).parse()?);
        support::eventually("etcd holds the token back", async || times_out(&mut adapter).await).await?;
        wait_for_response(&mut adapter).await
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

    #[tokio::test]
    async fn a_slow_second_etcd_that_holds_the_token_back_does_not_count_as_down() -> Result<()> {
        let (used, wiped) = used_and_wiped().await?;
        let (config, proxy) = two_endpoints(&used)?;
        let records = records_of(config);
        connect(&*records).await?;
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(1100)));
        proxy.retarget(wiped.client_address(0).parse()?);
        wait_for_refusal(&*records).await
    }

    /// A connection whose server has gone is often reset only by the next request.
    #[tokio::test]
    async fn an_endpoint_that_resets_its_old_connection_does_not_count_as_down() -> Result<()> {
        let (used, wiped) = used_and_wiped().await?;
        let (config, proxy) = two_endpoints(&used)?;
        let records = records_of(config);
        connect(&*records).await?;
        proxy.set(Direction::ToServer, Flow::Silent);
        let (mut client, address) = (used.any_client().await?, wiped.client_address(0).parse()?);
        let (marks, count) = (format!("{LOCK}/once/~"), GetOptions::new().with_prefix().with_count_only());
        let mut marks = async || anyhow::Ok(client.get(marks.as_str(), Some(count.clone())).await?.count());
        let before = marks().await?;
        let reset = async {
            support::eventually("the comparison", async || Ok(marks().await? > before)).await?;
            proxy.retarget(address);
            proxy.heal();
            // This claim replaces the token while the first one still waits with the old token.
            wait_for_refusal(&*records).await
        };
        tokio::try_join!(wait_for_refusal(&*records), reset).map(drop)
    }

    #[tokio::test]
    async fn a_member_that_falls_silent_counts_as_down_while_its_token_is_checked() -> Result<()> {
        let server = server().await?;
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
}
