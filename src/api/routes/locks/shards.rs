//! `/shards`: the shards of an owner, and who has which.

use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::body::Body;
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use axum::http::{Response, StatusCode, Uri};
use axum::response::IntoResponse as _;
use bellwether_locks::{GroupName, ShardReply, ShardRequest, ShardRequestKind};
use serde_json::json;

use super::parameters::{read_leave, read_list_request, read_nothing};
use super::{name_in_path, obstacle, unknown, unreadable};
use crate::api::connection::PendingExtension;
use crate::api::query::{bad_request, truncated};
use crate::api::refusal::{Refusal, json};
use crate::api::sender::Allowed;
use crate::api::shared::Shared;
use crate::locks::{GroupsJson, ShardListJson};
use crate::telemetry::metrics::PushKind;

/// A request that finds no free slot must end within the time limit of an ordinary request. It still waits, because an
/// immediate response would make the client spin.
const WAIT_WITHOUT_SLOT_MAX: Duration = Duration::from_secs(2);

/// The group in the path of a request.
pub(in crate::api) struct Group(GroupName);

impl<S: Send + Sync> FromRequestParts<S> for Group {
    type Rejection = Refusal;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Refusal> {
        let name = name_in_path(parts, state, "group").await?;
        GroupName::parse(&name).map(Self).map_err(|why| bad_request(format!("{:?} {why}", truncated(&name))))
    }
}

pub(in crate::api) async fn ask(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    Group(group): Group,
    Extension(pending): PendingExtension,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    let (owner, mut parameters) = read_list_request(&uri)?;
    let slot = (!parameters.wait.is_zero()).then(|| shared.push_slots.take(PushKind::Locks)).flatten();
    if slot.is_none() {
        parameters.wait = parameters.wait.min(WAIT_WITHOUT_SLOT_MAX);
    }
    let response = list_shards(&shared, ShardRequest { group, owner, kind: ShardRequestKind::List(parameters) });
    let Some(slot) = slot else { return Ok(response.await) };
    Ok(pending.wait(slot, response).await)
}

/// As with a lock, the obstacle may appear while the request waits.
async fn list_shards(shared: &Shared, request: ShardRequest) -> Response<Body> {
    if let Some(reason) = obstacle(shared) {
        return unknown(&reason);
    }
    let reply = shared.locks.ask_for_shards(request).await;
    match obstacle(shared).map_or(reply, ShardReply::Unknown) {
        ShardReply::Listed(list) => json(StatusCode::OK, &ShardListJson::of(&list)),
        ShardReply::OtherOf(of) => {
            let error = format!("a member of this group has of={of}; use that value, or stop all members to change it");
            json(StatusCode::CONFLICT, &json!({"error": error, "of": of}))
        }
        ShardReply::Left => {
            let why = "this owner has left the group; to join again, use a new id";
            Refusal::new(StatusCode::PRECONDITION_FAILED, why).into_response()
        }
        ShardReply::Unknown(reason) => unknown(&reason),
        ShardReply::Refused(why) => Refusal::new(StatusCode::FORBIDDEN, &*why).into_response(),
    }
}

pub(in crate::api) async fn leave(
    State(shared): State<Arc<Shared>>,
    _allowed: Allowed,
    Group(group): Group,
    uri: Uri,
) -> Result<StatusCode, Refusal> {
    shared.locks.ask_for_shards(ShardRequest { group, owner: read_leave(&uri)?, kind: ShardRequestKind::Leave }).await;
    Ok(StatusCode::NO_CONTENT)
}

pub(in crate::api) async fn list(State(shared): State<Arc<Shared>>, uri: Uri) -> Result<Response<Body>, Refusal> {
    Ok(json(StatusCode::OK, &groups(&shared, None, &uri).await?))
}

pub(in crate::api) async fn show(
    State(shared): State<Arc<Shared>>,
    Group(group): Group,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    let found = groups(&shared, Some(&group), &uri).await?.groups.pop();
    let why = "this group has no member, so no shard has an owner; GET /shards lists the groups";
    Ok(json(StatusCode::OK, &found.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, why))?))
}

async fn groups(shared: &Shared, group: Option<&GroupName>, uri: &Uri) -> Result<GroupsJson, Refusal> {
    read_nothing(uri, "GET only shows who has the shards, and has no parameters; to get shards, use POST")?;
    shared.locks.groups(group).await.map_err(|failure| unreadable("shards", &failure))
}
