//! Users and their permissions.

use anyhow::{Context as _, Result, bail, ensure};
use bellwether_election::etcd::{Alarms, Body, Call, CallErrorKind};
use bellwether_store_etcd::{AuthConfig, ClientCertificate, EtcdConfig, PasswordSource, TlsConfig};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use support::etcd::{ClientTls, EtcdOptions, EtcdServer};

use crate::harness::{Adapter, LOCK, ME, plain};
use crate::status_refuser::StatusRefuser;

pub const USER: &str = "bellwether";
pub const PASSWORD: &str = "correct horse";

pub async fn server_with(options: EtcdOptions, prefix: &str) -> Result<EtcdServer> {
    let mut server = EtcdServer::start_with(options).await?;
    server.add_user(USER, PASSWORD, prefix).await?;
    server.enable_auth().await?;
    Ok(server)
}

async fn server() -> Result<EtcdServer> {
    server_with(EtcdOptions::fast(), LOCK).await
}

pub fn config(server: &EtcdServer, password: &str) -> EtcdConfig {
    let password = PasswordSource::Given(password.to_owned());
    EtcdConfig { auth: Some(AuthConfig { user: USER.to_owned(), password }), ..plain(server.endpoints()) }
}

fn mutual_tls(server: &EtcdServer) -> TlsConfig {
    let client = ClientCertificate { cert_file: server.client_cert_file(), key_file: server.client_key_file() };
    TlsConfig { ca_file: server.ca_file(), client: Some(client), server_name: None }
}

#[tokio::test]
async fn missing_permissions_and_missing_credentials_are_distinguished() -> Result<()> {
    let server = server_with(EtcdOptions::fast(), "/other/").await?;
    let error = Adapter::new(&config(&server, PASSWORD), ME)?.refusal(Call::Confirm).await?;
    assert_eq!(error.kind, CallErrorKind::PermissionDenied, "{}", error.message);
    Ok(())
}

#[tokio::test]
async fn a_certificate_whose_user_does_not_exist_is_named_as_the_cause() -> Result<()> {
    let mut server = EtcdServer::start_with(EtcdOptions { tls: ClientTls::Mutual, ..EtcdOptions::fast() }).await?;
    server.enable_auth().await?;
    let config = EtcdConfig { tls: Some(mutual_tls(&server)), ..plain(server.endpoints()) };
    let error = Adapter::new(&config, ME)?.refusal(Call::Confirm).await?;
    ensure!(error.message.contains("common name of --etcd-cert-file"), "{}", error.message);
    Ok(())
}

#[tokio::test]
async fn credentials_are_accepted_by_a_server_without_authentication() -> Result<()> {
    let server = EtcdServer::start_with(EtcdOptions::fast()).await?;
    Adapter::new(&config(&server, PASSWORD), ME)?.lock().await?;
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
    let mut adapter = Adapter::new(&EtcdConfig { tls: Some(mutual_tls(&server)), ..config(&server, PASSWORD) }, ME)?;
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
