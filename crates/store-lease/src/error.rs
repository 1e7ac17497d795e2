//! What a failed request for Leases means, for the election, for jobs and for named locks.

use bellwether_election::{RecordError, RecordErrorKind};
use bellwether_kubernetes_client::{ApiCode, ApiFault};
use bellwether_locks::Failure;
use bellwether_store::StoreError;

/// Who sends a request. Each needs other rights.
#[derive(Clone, Copy, Debug)]
pub(super) enum LeaseUser {
    Election,
    Jobs,
    Locks,
    Status,
}

impl LeaseUser {
    fn rights(self, namespace: &str) -> Option<String> {
        Some(match self {
            // The log names them, as it does for the pod's label.
            Self::Election => return None,
            Self::Jobs => format!(
                "jobs need to get, list, create and update Leases in the namespace {namespace}, and admission policies \
                 must allow that: set rbac.jobs to true in the chart's values, or add the rule in docs/once.md"
            ),
            Self::Locks => format!(
                "named locks and shards need to get, list, watch, create, update and delete Leases in the namespace \
                 {namespace}, and admission policies must allow that. With the chart, set rbac.locks to true, and use its \
                 service account and its election. A hook of Helm runs before the release has new rights, and needs an \
                 account of its own; see docs/kubernetes-rights.md and docs/named-locks.md"
            ),
            Self::Status => format!(
                "this user needs the right to list Leases in the namespace {namespace}; --namespace chooses another"
            ),
        })
    }
}

/// What ends a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Remedy {
    Time,
    /// It is a refusal, but it can end by itself. So nobody gives up, and a candidate shows it as its reason.
    TimeOrPerson,
    Person,
}

/// A failed request. It never says that a write was not carried out: a condition that did not hold is no error.
#[derive(Debug)]
pub(super) struct LeaseError {
    /// Its message ends with the fix.
    pub(super) fault: ApiFault,
    remedy: Remedy,
}

impl LeaseError {
    /// `may_be_starting`: the API server was away until a moment ago.
    pub(super) fn new(mut fault: ApiFault, user: LeaseUser, namespace: &str, may_be_starting: bool) -> Self {
        let (remedy, fix) = match fault.code {
            // The next release of a lock makes room.
            ApiCode::Forbidden if fault.is_over_quota() => {
                let fix = format!(
                    "raise the quota on Leases in the namespace {namespace}: the election, each job, each session, each \
                     held lock or shard, and each process in line for a lock needs one"
                );
                (Remedy::TimeOrPerson, Some(fix))
            }
            // A new quota refuses all Leases until its controller has counted them.
            ApiCode::Forbidden if fault.message.contains("status unknown for quota") => {
                fault.code = ApiCode::Unavailable;
                (Remedy::Time, None)
            }
            // An API server that starts refuses everybody, until it has read the roles. A proxy before it may have no route yet.
            ApiCode::Forbidden | ApiCode::NotFound if may_be_starting => {
                fault.code = ApiCode::Unavailable;
                (Remedy::Time, Some("it may be starting".to_owned()))
            }
            ApiCode::Forbidden | ApiCode::Rejected => (Remedy::Person, user.rights(namespace)),
            // Each request that expects a 404 handles it. So the namespace is missing, or the path leads to no API.
            ApiCode::NotFound => {
                fault.code = ApiCode::Rejected;
                let fix = if fault.message.contains("namespaces \"") {
                    "create the namespace, or correct --namespace"
                } else {
                    "check the address of the API server in the kubeconfig, and any proxy before it"
                };
                (Remedy::Person, Some(fix.to_owned()))
            }
            ApiCode::Unusable if fault.may_pass => (Remedy::TimeOrPerson, None),
            ApiCode::Unusable => (Remedy::Person, None),
            // The next request reads the token again.
            ApiCode::Unauthorized => (Remedy::TimeOrPerson, None),
            ApiCode::Conflict | ApiCode::Throttled | ApiCode::Timeout | ApiCode::Unavailable | ApiCode::Other => {
                (Remedy::Time, None)
            }
        };
        if let Some(fix) = fix {
            fault.message = format!("{}; {fix}", fault.message);
        }
        Self { fault, remedy }
    }

    /// The same failure with the same fix, but nobody gives up.
    pub(super) fn not_final(self) -> Self {
        if self.remedy == Remedy::Person { Self { remedy: Remedy::TimeOrPerson, ..self } } else { self }
    }
}

impl From<LeaseError> for StoreError {
    fn from(LeaseError { fault: ApiFault { code, message, .. }, remedy }: LeaseError) -> Self {
        match remedy {
            Remedy::Time | Remedy::TimeOrPerson => Self::Unavailable(format!("the API server: {message}")),
            Remedy::Person if code == ApiCode::Unusable => Self::Refused(message),
            Remedy::Person => Self::Refused(format!("the API server refuses: {message}")),
        }
    }
}

impl From<LeaseError> for Failure {
    fn from(error: LeaseError) -> Self {
        StoreError::from(error).into()
    }
}

impl From<&LeaseError> for RecordError {
    fn from(LeaseError { fault, remedy }: &LeaseError) -> Self {
        let kind = match remedy {
            Remedy::Time if fault.code == ApiCode::Throttled => RecordErrorKind::Throttled,
            Remedy::Time => RecordErrorKind::Unknown,
            Remedy::TimeOrPerson | Remedy::Person => RecordErrorKind::Refused,
        };
        Self { kind, message: fault.message.as_str().into(), retry_after: fault.retry_after }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OPERATION;

    #[test]
    fn each_answer_has_one_meaning_for_all_users() {
        use RecordErrorKind::{Refused, Throttled, Unknown};
        // The answer and whether it follows an outage. Then what a candidate learns, whether it is final, and the fix.
        for (code, message, may_be_starting, kind, is_final, fix) in [
            (ApiCode::Forbidden, "exceeded quota: q", true, Refused, false, "raise the quota"),
            (ApiCode::Forbidden, "status unknown for quota: q", false, Unknown, false, ""),
            (ApiCode::Forbidden, "cannot create", true, Unknown, false, "may be starting"),
            (ApiCode::Forbidden, "cannot create", false, Refused, true, "rbac.jobs"),
            (ApiCode::Rejected, "denied", true, Refused, true, "admission policies"),
            (ApiCode::NotFound, "namespaces \"shop\" not found", false, Refused, true, "create the namespace"),
            (ApiCode::NotFound, "404 page not found", false, Refused, true, "the address of the API server"),
            (ApiCode::NotFound, "404 page not found", true, Unknown, false, "may be starting"),
            (ApiCode::Unusable, "no file", false, Refused, true, ""),
            (ApiCode::Unauthorized, "old token", false, Refused, false, ""),
            (ApiCode::Conflict, "the quota has changed", false, Unknown, false, ""),
            (ApiCode::Throttled, "slower", false, Throttled, false, ""),
            (ApiCode::Timeout, "late", false, Unknown, false, ""),
            (ApiCode::Unavailable, "reset", false, Unknown, false, ""),
        ] {
            let fault = ApiFault::new(OPERATION, code, message);
            let error = LeaseError::new(fault, LeaseUser::Jobs, "shop", may_be_starting);
            assert_eq!(RecordError::from(&error).kind, kind, "{message}");
            let error = StoreError::from(error);
            assert_eq!(matches!(error, StoreError::Refused(_)), is_final, "{error}");
            let said = error.to_string();
            assert!(said.contains(message) && said.contains(fix) && said.contains(';') != fix.is_empty(), "{said}");
        }
    }
}
