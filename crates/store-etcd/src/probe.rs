//! Finds out what kind of server answers at an endpoint, its version, and its raised alarms.

use std::time::Duration;

use bellwether_election::etcd::{Alarms, Body, CallError, CallErrorKind, CallResult, Header, Response, Unsupported};
use bellwether_types::ids::{LeaseId, MemberId};
use futures_util::FutureExt as _;
use hyper::StatusCode;
use serde::Deserialize;

use super::endpoint::Endpoint;
use super::error::{from_client_error, unsupported};
use super::keep_alive;
use super::keys::header;
use super::members::MemberReport;
use super::pool::ATTEMPT_TIMEOUT;
use super::session::Session;
use super::version::advise_on_version;

/// Requests the status. Some versions show it only to the root role (3.4.42 to 3.4.45, 3.5.28 to 3.5.31, 3.6.0 to
/// 3.6.11). For these, version and alarms come from the pages that etcd serves over HTTP to every user.
pub(super) async fn probe(session: &Session) -> CallResult {
    let status = async {
        match session.client().await?.status().await.map_err(from_client_error) {
            Ok(status) if status.is_learner() => Err(unsupported(Unsupported::Learner)),
            Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(None),
            status => status.map(Some),
        }
    };
    // All take one round trip together. If several fail, the status has the best explanation.
    let (status, checked, members) = tokio::try_join!(status, check_server(session).map(Ok), members(session).map(Ok))?;
    checked?;
    let Some(status) = status else {
        let (header, body) = tokio::try_join!(check_can_hold_locks(session), pages(session).map(Ok))?;
        return Ok(Response { header, body });
    };
    let (header, version) = (header(status.header())?, status.version().to_owned());
    if let Some(members) = members {
        session
            .members
            .note(&session.connection, MemberReport { id: header.member, version: version.clone(), members });
    }
    // An alarm is listed as `memberID:… alarm:NOSPACE`.
    let alarms = alarms(&status.errors().join(" "));
    Ok(Response { header, body: Body::Probed { version: Some(version), alarms } })
}

/// `None` if the server does not list the members for this user. The election works without them.
async fn members(session: &Session) -> Option<Vec<MemberId>> {
    let list = session.client().await.ok()?.member_list().await.ok()?;
    Some(list.members().iter().map(|member| MemberId(member.id())).collect())
}

/// Logs the election's advice on the version, for a process without an election. It does not ask again after a
/// timeout, so a slow answer delays only one attempt. The other calls report an endpoint that fails.
pub(super) async fn check_version(endpoint: &Endpoint) {
    if !endpoint.take_turn_to_ask_version() {
        return;
    }
    match ask_version(endpoint, endpoint.response_time().overdue_after(ATTEMPT_TIMEOUT)).await {
        Ok(Some(version)) => advise_on_version(endpoint.url(), &version),
        Err(error) if error.kind != CallErrorKind::Timeout => endpoint.return_turn_to_ask_version(),
        Ok(None) | Err(_) => {}
    }
}

/// `None` if the server does not show its version to this user.
pub(super) async fn ask_version(endpoint: &Endpoint, timeout: Duration) -> Result<Option<String>, CallError> {
    let ask = |session: Session| async move {
        match session.client().await?.status().await.map_err(from_client_error) {
            Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(version_page(&session).await),
            status => Ok(Some(status?.version().to_owned())),
        }
    };
    endpoint.call_within(timeout, timeout, ask).await
}

/// Asks once for each connection whether its server can hold a lock.
pub(super) async fn check_server(session: &Session) -> Result<(), CallError> {
    if session.connection.can_hold_locks() { Ok(()) } else { check_can_hold_locks(session).await.map(drop) }
}

/// Checks that the server can hold a lock, by renewing a lease that cannot exist. etcd answers that the lease has 0
/// seconds left. `etcd grpc-proxy` asks etcd for the remaining time, and answers with a negative number. kine renews no
/// lease at all.
async fn check_can_hold_locks(session: &Session) -> Result<Header, CallError> {
    let (header, seconds) = keep_alive::renew_once(session, LeaseId(0)).await?;
    if seconds < 0 {
        return Err(unsupported(Unsupported::GrpcProxy));
    }
    session.connection.note_can_hold_locks();
    Ok(header)
}

#[derive(Deserialize)]
struct VersionPage {
    etcdserver: String,
}

#[derive(Deserialize)]
struct HealthPage {
    #[serde(default)]
    reason: String,
}

/// The version and the alarms from the pages that etcd serves over HTTP. Both stay unknown if etcd serves them at
/// another address (`--listen-client-http-urls`).
async fn pages(session: &Session) -> Body {
    // Without `serializable`, the member would need an answer from the other members.
    let (version, health) = tokio::join!(version_page(session), session.page("/health?serializable=true"));
    let reason = health.and_then(|(_, page)| serde_json::from_slice::<HealthPage>(&page).ok()).map(|page| page.reason);
    Body::Probed { version, alarms: reason.map_or_default(|reason| alarms(&reason)) }
}

async fn version_page(session: &Session) -> Option<String> {
    let (_, page) = session.page("/version").await.filter(|(status, _)| *status == StatusCode::OK)?;
    serde_json::from_slice::<VersionPage>(&page).ok().map(|page| page.etcdserver)
}

fn alarms(text: &str) -> Alarms {
    Alarms { no_space: text.contains("NOSPACE"), corrupt: text.contains("CORRUPT") }
}
