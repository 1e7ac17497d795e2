//! The routes of the local API.

use std::sync::Arc;

use axum::Router;
use axum::routing::{get, post};

use super::check::check;
use super::events::events;
use super::fallback::{unknown_path, wrong_method};
use super::leader::leader;
use super::locks::shards;
use super::owners::give_back;
use super::resign::resign;
use super::status::{name, status, stored_status};
use super::{compat, locks, once};
use crate::api::shared::Shared;

pub(in crate::api) fn routes(shared: Arc<Shared>) -> Router {
    let lock = get(locks::show).post(locks::take_or_keep).delete(locks::release);
    let group = get(shards::show).post(shards::ask).delete(shards::leave);
    let ours = Router::new()
        .route("/", get(name))
        .route("/leader", get(leader).delete(give_back))
        .route("/events", get(events))
        .route("/check", get(check))
        .route("/status", get(status))
        .route("/status/store", get(stored_status))
        .route("/resign", post(resign))
        .route("/once", get(once::list))
        .route("/once/{job}", post(once::ask).delete(once::forget))
        .route("/once/{job}/end", post(once::end))
        .route("/locks", get(locks::list))
        // A wildcard does not match the empty name, which must get its own error.
        .route("/locks/", lock.clone())
        .route("/locks/{*name}", lock)
        .route("/shards", get(shards::list))
        .route("/shards/", group.clone())
        .route("/shards/{*group}", group)
        .method_not_allowed_fallback(wrong_method);
    let all = match shared.info.compat {
        Some(compat) => compat::add_routes(ours, compat),
        None => ours.fallback(unknown_path),
    };
    all.with_state(shared)
}
