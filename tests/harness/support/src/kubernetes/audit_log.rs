//! The requests of service accounts, from the server's audit log.

use std::fs;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::ApiServer;

/// The log's name in the server's folder.
pub(super) const FILE: &str = "audit.log";

/// A request that was answered, or a watch that has begun.
#[derive(Clone, Debug, PartialEq)]
pub struct LoggedRequest {
    /// `system:serviceaccount:<namespace>:<name>`
    pub user: String,
    /// The pod that the token is bound to.
    pub pod: Option<String>,
    /// get, list, watch, patch, create, …
    pub verb: String,
    /// The path with its query.
    pub uri: String,
    /// The resource, like `pods` or `pods/status`; empty for other paths.
    pub resource: String,
    /// Its name; empty for a collection.
    pub name: String,
    /// The status of the answer.
    pub code: u64,
    /// The body that was sent; `Null` if there was none, or if the server did not read it because of missing rights.
    pub body: Value,
}

impl LoggedRequest {
    fn of(entry: &Value) -> Option<Self> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let verb = text(&entry["verb"]);
        let stage = if verb == "watch" { "ResponseStarted" } else { "ResponseComplete" };
        if entry["stage"] != stage {
            return None;
        }
        let object = &entry["objectRef"];
        let mut resource = text(&object["resource"]);
        if let Some(subresource) = object["subresource"].as_str() {
            resource = format!("{resource}/{subresource}");
        }
        Some(Self {
            user: text(&entry["user"]["username"]),
            pod: entry["user"]["extra"]["authentication.kubernetes.io/pod-name"][0].as_str().map(str::to_owned),
            uri: text(&entry["requestURI"]),
            resource,
            name: text(&object["name"]),
            code: entry["responseStatus"]["code"].as_u64().unwrap_or_default(),
            body: entry["requestObject"].clone(),
            verb,
        })
    }
}

impl ApiServer {
    /// All requests of service accounts in this namespace so far, in the order of their answers. Requests with a
    /// refused token belong to no account, so they are missing.
    pub fn requests(&self, namespace: &str) -> Result<Vec<LoggedRequest>> {
        let log = fs::read_to_string(self.path(FILE)).context("there is no audit log")?;
        let mut requests = Vec::new();
        let account = format!("system:serviceaccount:{namespace}:");
        // The last line may be incomplete. Most lines belong to other tests, and parsing them is slow.
        for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n') && line.contains(&account)) {
            requests.extend(LoggedRequest::of(&serde_json::from_str(line)?));
        }
        requests.retain(|request| request.user.starts_with(&account));
        Ok(requests)
    }
}
