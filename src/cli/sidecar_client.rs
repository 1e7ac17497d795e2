//! Requests of `bellwether once` and `bellwether lock` to the sidecar that their command line means.

use std::time::Duration;

use bellwether_process::input::HumanDuration;
use hyper::Method;

use super::ask::{AskError, HttpAnswer, ask};
use super::output::print_error;
use crate::settings::ApiAddress;
use crate::settings::wanted::WantedSidecar;

/// How long to wait for a sidecar. The sidecar waits up to 3.5 s for its store.
pub(super) const SIDECAR_TIMEOUT: Duration = Duration::from_secs(4);

/// Why a request got no answer, in one sentence.
pub(super) enum AskFault {
    /// A later request may get one.
    NotKnown(String),
    /// No request gets one until a person acts.
    Refused(String),
}

/// Why the sidecar has not answered, in words.
pub(super) fn explain(wanted: &WantedSidecar, error: &AskError) -> String {
    match (error, &wanted.store_variable) {
        (AskError::Connect { .. }, Some(variable)) => format!("{error} {variable} is used only with --from store"),
        // These commands have no `--timeout`.
        (AskError::Timeout { address, timeout }, _) => {
            format!("{address} did not answer within {}", HumanDuration(*timeout))
        }
        _ => error.to_string(),
    }
}

/// Refuses a sidecar that does not have the flags of the command line.
pub(super) async fn check_sidecar(address: &ApiAddress, wanted: &WantedSidecar) -> Result<(), AskFault> {
    if wanted.is_any() && !wanted.has_variable() {
        return Ok(());
    }
    // Nothing acts on the role in this answer, so a release need not wait for it.
    let answer = request(address, wanted, Method::GET, "/status?valid_for=0s", SIDECAR_TIMEOUT).await?;
    let found = answer.field("election").zip(answer.field("identity"));
    let (election, identity) = found.ok_or_else(|| AskFault::NotKnown(refusal(address, &answer)))?;
    if let Some(warning) = wanted.warning(address, &election) {
        print_error(&format!("warning: {warning}\n"));
    }
    wanted.check(address, &election, &identity).map_err(|why| {
        AskFault::Refused(format!(
            "{why}; ask the right sidecar with --api, name the store as the other machines do, or leave that flag out"
        ))
    })
}

pub(super) async fn request(
    address: &ApiAddress,
    wanted: &WantedSidecar,
    method: Method,
    path: &str,
    timeout: Duration,
) -> Result<HttpAnswer, AskFault> {
    ask(address, method, path, timeout).await.map_err(|error| AskFault::NotKnown(explain(wanted, &error)))
}

/// The sidecar's error message, or its status code if there is no message.
pub(super) fn refusal(address: &ApiAddress, answer: &HttpAnswer) -> String {
    answer.field("error").unwrap_or_else(|| format!("{address} answered with {}", answer.status))
}
