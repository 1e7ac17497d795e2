//! Failures of calls to the API server.

use std::error::Error;
use std::time::Duration;
use std::{fmt, io};

use bellwether_types::ids::shortened;
use bellwether_types::named::Named as _;
use strum::{IntoStaticStr, VariantArray};

use super::transport::GivenUp;

/// The kinds of call to the API server, for logs and metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum ApiOperation {
    /// Read one pod.
    Get,
    /// List the pods of the election that carry the leader's label, or this sidecar's pod.
    List,
    /// Watch the same pods.
    Watch,
    /// Change the label and the annotation of a pod.
    Patch,
    /// Change the deletion cost of this sidecar's pod.
    DeletionCost,
    /// Label this sidecar's pod with its lock.
    LockLabel,
    /// Look for pods of the election that have another lock.
    LockCheck,
    /// Create an event.
    Event,
    /// Read and watch the state of this sidecar's pod.
    Status,
    /// Read and write the Lease that is the lock.
    Lease,
    /// Watch that Lease. It can fail for a long time while reads and writes succeed.
    #[strum(serialize = "lease")]
    LeaseWatch,
}

impl ApiOperation {
    /// Says how to grant the permission that this operation needs.
    pub fn grant(self, namespace: Option<&str>) -> String {
        let place = namespace.map_or_else(|| "the pod's namespace".to_owned(), |name| format!("namespace {name}"));
        let label_off = "set --pod-label off";
        let (rule, instead) = match self {
            Self::Event => (r#"{apiGroups: [""], resources: ["events"], verbs: ["create"]}"#, label_off),
            Self::Get
            | Self::List
            | Self::Watch
            | Self::Patch
            | Self::LockLabel
            | Self::LockCheck
            | Self::DeletionCost => {
                (r#"{apiGroups: [""], resources: ["pods"], verbs: ["get", "list", "watch", "patch"]}"#, label_off)
            }
            Self::Status => (
                r#"{apiGroups: [""], resources: ["pods"], verbs: ["get", "list", "watch"]}"#,
                "leave --app-health pod out",
            ),
            Self::Lease | Self::LeaseWatch => (
                r#"{apiGroups: ["coordination.k8s.io"], resources: ["leases"], verbs: ["get", "list", "watch", "create", "update"]}"#,
                "restore its RoleBinding",
            ),
        };
        format!("give the pod's service account a Role in {place} with the rule {rule}, or {instead}")
    }
}

/// The kinds of failure. They differ in what an operator or this program does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum ApiCode {
    /// 401: the token is not accepted.
    Unauthorized,
    /// 403: a right is missing, or a quota is full.
    Forbidden,
    /// 404: the object does not exist, or a proxy has no route to the API server.
    NotFound,
    /// 409: the object has changed since it was read, or exists already.
    Conflict,
    /// 429: too many requests.
    Throttled,
    /// 400, 422, or a refusal by an admission policy.
    Rejected,
    /// No answer in time. The request may have been carried out.
    Timeout,
    /// No connection, TLS included, or 5xx. The request may have been carried out.
    Unavailable,
    /// No client can be created from the configuration.
    Unusable,
    /// Anything else.
    Other,
}

impl ApiCode {
    /// Whether only a person can solve it.
    pub const fn needs_a_person(self) -> bool {
        match self {
            Self::Unauthorized | Self::Forbidden | Self::NotFound | Self::Rejected | Self::Unusable => true,
            Self::Conflict | Self::Throttled | Self::Timeout | Self::Unavailable | Self::Other => false,
        }
    }

    /// Whether the request may have been carried out, or may still be.
    pub const fn is_ambiguous(self) -> bool {
        match self {
            Self::Timeout | Self::Unavailable => true,
            Self::Unauthorized
            | Self::Forbidden
            | Self::NotFound
            | Self::Conflict
            | Self::Throttled
            | Self::Rejected
            | Self::Unusable
            | Self::Other => false,
        }
    }

    fn of_status(code: u16, message: &str) -> Self {
        match code {
            // An admission plugin of an API server that has just started.
            403 if message.contains("not yet ready to handle request") => Self::Unavailable,
            429 => Self::Throttled,
            408 | 504 => Self::Timeout,
            // Also a webhook that is away, or that reports a failure of its own.
            500.. => Self::Unavailable,
            // Not `Forbidden`, whatever the status: no Role can grant what an admission policy refuses.
            _ if message.contains("ValidatingAdmissionPolicy") || message.contains("admission webhook") => {
                Self::Rejected
            }
            400 | 422 => Self::Rejected,
            401 => Self::Unauthorized,
            403 => Self::Forbidden,
            404 => Self::NotFound,
            409 => Self::Conflict,
            _ => Self::Other,
        }
    }
}

/// A failed call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiFault {
    /// The kind of call.
    pub operation: ApiOperation,
    /// The kind of failure.
    pub code: ApiCode,
    /// The API server's message, or the cause when it sent none.
    pub message: String,
    /// How long the API server asks this program to wait.
    pub retry_after: Option<Duration>,
    /// Whether the API server sent this failure itself.
    answered: bool,
    is_missing: bool,
    /// For [`ApiCode::Unusable`]: the files are slow, or are being replaced.
    pub may_pass: bool,
}

impl ApiFault {
    /// A failure without an answer of the API server.
    pub fn new(operation: ApiOperation, code: ApiCode, message: impl Into<String>) -> Self {
        Self {
            operation,
            code,
            message: message.into(),
            retry_after: None,
            answered: false,
            is_missing: false,
            may_pass: false,
        }
    }

    /// No client could be created.
    pub(super) fn unusable(operation: ApiOperation, message: String, may_pass: bool) -> Self {
        Self { may_pass, ..Self::new(operation, ApiCode::Unusable, message) }
    }

    /// Whether a new client may solve it, because it has another token, another certificate authority or another
    /// connection. Not when an API server in trouble has answered: a TLS handshake for each try would only add to its
    /// load. After a timeout, the client has a new connection or is making one, unless the server `is_unreachable`.
    pub(super) const fn needs_new_client(&self, is_unreachable: bool) -> bool {
        match self.code {
            ApiCode::Unauthorized => true,
            ApiCode::Timeout => self.answered || is_unreachable,
            ApiCode::Unavailable => !self.answered,
            ApiCode::Forbidden
            | ApiCode::NotFound
            | ApiCode::Conflict
            | ApiCode::Throttled
            | ApiCode::Rejected
            | ApiCode::Unusable
            | ApiCode::Other => false,
        }
    }

    /// Whether the API server says that the object does not exist. A 404 that names no object does not prove that: a
    /// proxy without a route sends one too.
    pub const fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Whether a `ResourceQuota` has no room for the object. No right is missing then.
    pub fn is_over_quota(&self) -> bool {
        self.code == ApiCode::Forbidden && self.message.contains("exceeded quota")
    }

    /// The message with its fix, for `bellwether check`.
    pub fn advice(&self, namespace: Option<&str>) -> String {
        let fix = match self.code {
            ApiCode::Forbidden if !self.is_over_quota() => &self.operation.grant(namespace),
            ApiCode::Unauthorized => "the API server does not accept the token or client certificate; replace it",
            ApiCode::NotFound => "check --pod-name and --pod-namespace",
            ApiCode::Timeout | ApiCode::Unavailable => "check that the API server runs and can be reached",
            ApiCode::Rejected if self.message.contains("denied") => {
                "change that policy or webhook to allow this request"
            }
            ApiCode::Forbidden
            | ApiCode::Conflict
            | ApiCode::Throttled
            | ApiCode::Rejected
            | ApiCode::Unusable
            | ApiCode::Other => {
                return self.message.clone();
            }
        };
        format!("{}; {fix}", self.message)
    }

    /// Whether there was no answer. Another call at once would probably wait in vain for the same time.
    pub const fn is_unanswered(&self) -> bool {
        self.code.is_ambiguous() && !self.answered
    }

    /// Classifies an error of the client library.
    pub fn of(operation: ApiOperation, error: &kube::Error) -> Self {
        let kube::Error::Api(status) = error else {
            let cause = innermost(error);
            let code = if cause.is::<GivenUp>() { ApiCode::Timeout } else { ApiCode::Unavailable };
            // The TLS library describes a server that has stopped with a link to its own manual.
            let is_closed =
                cause.downcast_ref().is_some_and(|io: &io::Error| io.kind() == io::ErrorKind::UnexpectedEof);
            return Self::new(operation, code, if is_closed { "connection closed".into() } else { cause.to_string() });
        };
        let retry_after = status.details.as_ref().map(|details| details.retry_after_seconds).filter(|s| *s > 0);
        Self {
            operation,
            code: ApiCode::of_status(status.code, &status.message),
            message: shortened(if status.message.is_empty() { &status.reason } else { &status.message }).into(),
            retry_after: retry_after.map(|seconds| Duration::from_secs(seconds.into())),
            answered: true,
            is_missing: status.reason == "NotFound" && status.details.as_ref().is_some_and(|it| !it.name.is_empty()),
            may_pass: false,
        }
    }
}

impl fmt::Display for ApiFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}: {}", self.operation.as_str(), self.code.as_str(), self.message)
    }
}

/// The result of a read, with `None` for an object that [is missing](ApiFault::is_missing).
///
/// # Errors
/// Any other failure of the read.
pub fn unless_missing<T>(read: Result<T, ApiFault>) -> Result<Option<T>, ApiFault> {
    match read {
        Err(fault) if fault.is_missing() => Ok(None),
        read => read.map(Some),
    }
}

/// The innermost cause. It says `Connection refused`, while the outer errors only say that a service failed.
fn innermost<'a>(error: &'a (dyn Error + 'static)) -> &'a (dyn Error + 'static) {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_http_status_has_its_code() {
        let cases = [
            (401, "Unauthorized", ApiCode::Unauthorized),
            (403, "pods \"web-0\" is forbidden: User … cannot patch", ApiCode::Forbidden),
            (403, "denied request: ValidatingAdmissionPolicy 'x' with binding 'x'", ApiCode::Rejected),
            (422, "ValidatingAdmissionPolicy 'x' with binding 'x' denied request", ApiCode::Rejected),
            (400, "admission webhook \"x\" denied the request: no", ApiCode::Rejected),
            (500, "admission webhook \"x\" denied the request: its cache is not ready", ApiCode::Unavailable),
            (500, "Internal error occurred: failed calling webhook \"x\"", ApiCode::Unavailable),
            (429, "admission webhook \"x\" denied the request: slower", ApiCode::Throttled),
            (403, "leases \"web\" is forbidden: not yet ready to handle request", ApiCode::Unavailable),
            (400, "bad", ApiCode::Rejected),
            (404, "gone", ApiCode::NotFound),
            (409, "changed", ApiCode::Conflict),
            (429, "slower", ApiCode::Throttled),
            (503, "later", ApiCode::Unavailable),
            (504, "later", ApiCode::Timeout),
            (418, "tea", ApiCode::Other),
        ];
        for (code, message, expected) in cases {
            assert_eq!(ApiCode::of_status(code, message), expected, "{code} {message}");
        }
    }
}
