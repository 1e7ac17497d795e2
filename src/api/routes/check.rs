//! `/check`: whether this candidate now leads the given term. This is for an application that has done a part of its
//! work in a term and is about to do the rest.

use std::sync::Arc;

use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{Response, StatusCode, Uri};
use bellwether_types::ids::Term;

use crate::api::connection::{PendingExtension, record_validity};
use crate::api::owner_request::refuse_owner;
use crate::api::query::{bad_request, query_pairs, truncated};
use crate::api::refusal::{Refusal, json};
use crate::api::shared::Shared;
use crate::api::snapshot::LeaderBody;
use crate::api::term_headers::with_term_headers;
use crate::api::validity::AskedValidity;

const EXAMPLE: &str = "?term=48213, with the term from /leader";

/// The parameters of the query.
#[derive(Debug)]
struct CheckQuery {
    is_addressed: bool,
    terms: Vec<i64>,
    /// If there is none, the epoch of this sidecar is meant.
    epochs: Vec<u64>,
}

pub(super) async fn check(
    State(shared): State<Arc<Shared>>,
    Extension(pending): PendingExtension,
    asked: AskedValidity,
    uri: Uri,
) -> Result<Response<Body>, Refusal> {
    refuse_owner(&uri)?;
    let query = CheckQuery::read(&uri, shared.info.identity.as_str())?;
    let view = shared.view();
    let snapshot = shared.snapshot(&view).limited_to(asked);
    let leading = snapshot.leading().filter(|leading| query.is_about(leading.term));
    record_validity(&pending, leading);
    let status = if leading.is_some() { StatusCode::OK } else { StatusCode::PRECONDITION_FAILED };
    Ok(with_term_headers(json(status, &LeaderBody::of(&snapshot, leading.is_some())), &snapshot))
}

impl CheckQuery {
    fn read(uri: &Uri, identity: &str) -> Result<Self, Refusal> {
        let mut query = Self { is_addressed: true, terms: Vec::new(), epochs: Vec::new() };
        for (name, value) in query_pairs(uri) {
            match name.as_ref() {
                "identity" => query.is_addressed &= value == identity,
                "term" => query.terms.push(number(&name, &value)?),
                "epoch" => query.epochs.push(number(&name, &value)?),
                _other => {}
            }
        }
        if query.terms.is_empty() {
            return Err(bad_request(format!("term is missing; write it like {EXAMPLE}")));
        }
        Ok(query)
    }

    /// Whether all parameters mean this term.
    fn is_about(&self, term: Term) -> bool {
        self.is_addressed
            && self.terms.iter().all(|token| *token == term.token.0)
            && self.epochs.iter().all(|epoch| *epoch == term.epoch.0)
    }
}

fn number<T: TryFrom<u64>>(name: &str, text: &str) -> Result<T, Refusal> {
    // Only digits: otherwise "+7" would count as 7, although a plus in a query stands for a space.
    let digits = Some(text).filter(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
    let number = digits.and_then(|digits| digits.parse::<u64>().ok()).and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| {
        bad_request(format!("{name}: {:?} is not a valid number; write it like {EXAMPLE}", truncated(text)))
    })
}
