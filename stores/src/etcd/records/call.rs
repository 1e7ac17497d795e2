//! One call about a job to one endpoint, with a time limit.

use std::time::Duration;

use etcd_client::Client;

use crate::election::CallError;
use crate::etcd::endpoint::{Endpoint, Session};
use crate::etcd::error::from_client_error;

/// How long to wait for one endpoint before it counts as down.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) async fn call_at<T, Answer>(endpoint: &Endpoint, call: impl Fn(Client) -> Answer) -> Result<T, CallError>
where
    Answer: Future<Output = Result<T, etcd_client::Error>>,
{
    let call = &call;
    let answer = |session: Session| async move {
        call(session.client().await?).await.map_err(|error| from_client_error(&error))
    };
    endpoint.call(CALL_TIMEOUT, answer).await
}
