//! The errors of etcd, with messages that a person understands.

use std::error::Error as StdError;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind, Unsupported};
use bellwether_process::files::FileFault;
use bellwether_process::input::HumanDuration;
use bellwether_store::StoreError;
use rustls::{AlertDescription, CertificateError};
use thiserror::Error;
use tonic::{Code, Status};

const INVALID_TOKEN: &str = "invalid auth token";
/// How the messages of this program's own timeouts begin.
const NO_ANSWER: &str = "no answer";
const NO_LEADER: &str = "no leader";
const OLD_TOKEN: &str = "revision of auth store is old";

/// Why the adapter cannot work, or cannot use new credentials.
#[derive(Debug, thiserror::Error)]
pub enum EtcdError {
    /// A file named in the configuration cannot be used.
    #[error("{flag}: {} {fault}", path.display())]
    File {
        /// The flag that names it.
        flag: &'static str,
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        fault: FileFault,
    },
    /// An endpoint is not a URL, or its host is not a name that a certificate can have.
    #[error("--etcd-endpoints: {endpoint}: {reason}")]
    Endpoint {
        /// The endpoint as configured.
        endpoint: String,
        /// What is wrong with it.
        reason: String,
    },
    /// A task of the adapter panicked: a bug.
    #[error("a task of the etcd adapter ended unexpectedly: {0}")]
    TaskDied(tokio::task::JoinError),
}

impl From<EtcdError> for StoreError {
    fn from(error: EtcdError) -> Self {
        match error {
            EtcdError::File { .. } | EtcdError::Endpoint { .. } => Self::Refused(error.to_string()),
            EtcdError::TaskDied(_) => Self::Bug(error.to_string()),
        }
    }
}

/// The URL and the error of each endpoint that has failed a call. There is at least one, and the endpoint in use is first.
#[derive(Debug)]
pub(super) struct Failures(pub(super) Vec<(String, CallError)>);

impl Failures {
    pub(super) fn at(url: &str, error: CallError) -> Self {
        Self(vec![(url.to_owned(), error)])
    }

    pub(super) fn first(&self) -> &CallError {
        &self.0[0].1
    }

    /// What the first error means for a call about the keys that begin with `prefix`.
    pub(super) fn about(&self, prefix: &str) -> StoreError {
        let (url, CallError { kind, message }) = &self.0[0];
        store_error(&call_error(*kind, format!("{url}: {message}")), prefix)
    }
}

impl From<Failures> for StoreError {
    fn from(Failures(all): Failures) -> Self {
        let reasons: Vec<_> = all.iter().map(|(url, error)| format!("{url}: {}", error.message)).collect();
        Self::Unavailable(format!("no etcd endpoint answered: {}", reasons.join("; ")))
    }
}

/// Why a request got no response. tonic passes this on as a source of its own error.
#[derive(Debug, Error)]
#[error("{}", .0.message)]
pub(super) struct TransportFailure(pub(super) CallError);

/// A [`CallError`] of this kind.
pub(super) fn call_error(kind: CallErrorKind, message: impl Into<String>) -> CallError {
    CallError { kind, message: message.into() }
}

pub(super) fn no_response(limit: Duration) -> CallError {
    call_error(CallErrorKind::Timeout, format!("no answer within {}", HumanDuration(limit)))
}

pub(super) fn login_pending() -> CallError {
    call_error(CallErrorKind::Timeout, "no answer to the login yet; etcd may be busy checking passwords")
}

pub(super) fn comparison_pending() -> CallError {
    call_error(CallErrorKind::Timeout, "no answer yet from another endpoint, which may belong to another etcd cluster")
}

/// Whether the endpoint that was called responds, so that there is no reason to leave it.
pub(super) fn is_pending(error: &CallError) -> bool {
    *error == login_pending() || *error == comparison_pending()
}

pub(super) fn connection_replaced() -> CallError {
    call_error(CallErrorKind::Timeout, "no answer over the old connection; a new connection works")
}

/// Whether etcd has refused a JWT because a user or a role has changed since the login.
pub(super) fn is_outdated_token(error: &CallError) -> bool {
    error.message.contains(OLD_TOKEN)
}

/// Whether the member has no leader, for example because it is partitioned from the others.
pub(super) fn is_no_leader(error: &CallError) -> bool {
    error.kind == CallErrorKind::Unavailable && error.message.contains(NO_LEADER)
}

/// Whether the endpoint may serve the call at once over its next connection, which can reach another member.
pub(super) fn may_pass_on_new_connection(error: &CallError) -> bool {
    error.kind == CallErrorKind::Unavailable || *error == connection_replaced()
}

/// Whether the server, or a proxy, has refused a call that another connection might serve. A missing lease or revision
/// is a result. After a silence, a connection is replaced only by a better one, so that a slow etcd gets no more load.
pub(super) fn is_refusal(CallError { kind, message }: &CallError) -> bool {
    !matches!(kind, CallErrorKind::LeaseNotFound | CallErrorKind::Compacted) && !message.starts_with(NO_ANSWER)
}

/// What a failed call about the keys that begin with `prefix` means for jobs, for named locks and for `bellwether status`.
pub(super) fn store_error(CallError { kind, message }: &CallError, prefix: &str) -> StoreError {
    match kind {
        CallErrorKind::PermissionDenied => StoreError::Refused(format!(
            "etcd refuses: {message}; the etcd user needs to read and write keys that begin with {prefix}"
        )),
        // No setting of the caller is wrong, and it can go on as soon as there is room.
        CallErrorKind::NoSpace => StoreError::Unavailable(format!(
            "etcd is full, so it takes no new locks or runs, and keeps no locks when its leader changes: {message}; compact \
             and defragment it, then run etcdctl alarm disarm. Each use of a lock adds two revisions, so set etcd's \
             --auto-compaction-retention"
        )),
        // The new token is outdated too: a member has restarted, or a user or a role has changed again.
        CallErrorKind::Unauthenticated if message.contains(INVALID_TOKEN) || message.contains(OLD_TOKEN) => {
            StoreError::Unavailable(format!("etcd: {message}"))
        }
        // The call has already tried a new token, with the current password.
        CallErrorKind::Unauthenticated | CallErrorKind::Unsupported(Unsupported::Kine | Unsupported::GrpcProxy) => {
            StoreError::Refused(format!("etcd: {message}"))
        }
        CallErrorKind::Unavailable
        | CallErrorKind::Timeout
        | CallErrorKind::Tls
        | CallErrorKind::LeaseNotFound
        | CallErrorKind::Compacted
        | CallErrorKind::Corrupt
        | CallErrorKind::Unsupported(Unsupported::Learner)
        | CallErrorKind::Other => StoreError::Unavailable(format!("etcd: {message}")),
    }
}

/// The error for an answer that lacks a field which etcd always sends.
pub(super) fn missing_in_response(what: &str) -> CallError {
    call_error(CallErrorKind::Other, format!("the answer lacks {what}"))
}

/// The error for a server that cannot hold a lock, with a message for the log.
pub(super) fn unsupported(what: Unsupported) -> CallError {
    let why = match what {
        Unsupported::Learner => "this member is a learner, which cannot hold a lock until it is promoted",
        Unsupported::GrpcProxy => {
            "this is etcd grpc-proxy, which renews leases at its own intervals, so the end of a lock is not known; \
             name the members of etcd instead"
        }
        Unsupported::Kine => {
            "this is kine, which k3s uses instead of etcd; it does not renew leases, so it cannot hold a lock; use a \
             real etcd"
        }
    };
    call_error(CallErrorKind::Unsupported(what), why)
}

/// Whether a grant failed because the lease already exists.
pub(super) fn is_lease_exists(error: &etcd_client::Error) -> bool {
    matches!(error, etcd_client::Error::GRpcStatus(status) if status.message().contains("lease already exists"))
}

/// Whether an authentication failed because the server has authentication switched off.
pub(super) fn is_auth_disabled(error: &etcd_client::Error) -> bool {
    matches!(error, etcd_client::Error::GRpcStatus(status) if status.message().contains("authentication is not enabled"))
}

/// The kind and the message for an error of the client crate, whose own `Display` prints internal details.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the client crate's enum: what is not told apart here is told in its words"
)]
pub(super) fn from_client_error(error: etcd_client::Error) -> CallError {
    match error {
        etcd_client::Error::GRpcStatus(status) => from_status(&status),
        etcd_client::Error::TransportError(error) => from_transport_error(&error),
        etcd_client::Error::IoError(error) => from_transport_error(&error),
        other => call_error(CallErrorKind::Other, other.to_string()),
    }
}

/// The kind and the message for a gRPC status. If the status has a source, the error is from the transport, else from
/// the server.
pub(super) fn from_status(status: &Status) -> CallError {
    if let Some(source) = status.source() {
        from_transport_error(source)
    } else {
        let kind = kind_of(status.code(), status.message());
        if let CallErrorKind::Unsupported(what) = kind {
            unsupported(what)
        } else {
            CallError { kind, message: status_message(status) }
        }
    }
}

/// The kind of a server's error. The message is checked first, because several errors share one code.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "gRPC's codes: those that call for no reaction of their own are one kind"
)]
pub(super) fn kind_of(code: Code, message: &str) -> CallErrorKind {
    const BY_MESSAGE: [(&str, CallErrorKind); 13] = [
        ("requested lease not found", CallErrorKind::LeaseNotFound),
        ("database space exceeded", CallErrorKind::NoSpace),
        ("corrupt cluster", CallErrorKind::Corrupt),
        ("not supported for learner", CallErrorKind::Unsupported(Unsupported::Learner)),
        ("lease keep alive is not supported", CallErrorKind::Unsupported(Unsupported::Kine)),
        ("required revision has been compacted", CallErrorKind::Compacted),
        (INVALID_TOKEN, CallErrorKind::Unauthenticated),
        (OLD_TOKEN, CallErrorKind::Unauthenticated),
        ("user name is empty", CallErrorKind::Unauthenticated),
        ("authentication failed", CallErrorKind::Unauthenticated),
        ("permission denied", CallErrorKind::PermissionDenied),
        (NO_LEADER, CallErrorKind::Unavailable),
        ("not a primary lessor", CallErrorKind::Unavailable),
    ];
    if let Some((_, kind)) = BY_MESSAGE.iter().find(|(part, _)| message.contains(part)) {
        return *kind;
    }
    match code {
        Code::Unavailable | Code::Cancelled | Code::Aborted => CallErrorKind::Unavailable,
        Code::DeadlineExceeded => CallErrorKind::Timeout,
        Code::Unauthenticated => CallErrorKind::Unauthenticated,
        Code::PermissionDenied => CallErrorKind::PermissionDenied,
        _ => CallErrorKind::Other,
    }
}

fn status_message(status: &Status) -> String {
    let message = match status.message() {
        "" => status.code().description(),
        said if said.contains("user name is empty") => {
            "etcd requires authentication: set --etcd-user and --etcd-password-file"
        }
        said if said.contains("decoded message length too large") => {
            "the response is larger than 4 MiB, so another program has written huge values among this election's keys; \
             find them with etcdctl get --prefix, stop that program, and delete its keys, but never a held lock key"
        }
        said if said.contains("missing grpc-status trailer") => {
            "the stream has ended early, as when etcd stops or restarts"
        }
        said => said,
    };
    message.to_owned()
}

/// The kind and the message for a failed connection. The cause is at the end of the chain of sources.
pub(super) fn from_transport_error(error: &(dyn StdError + 'static)) -> CallError {
    let mut words = error.to_string();
    let mut next = Some(error);
    while let Some(error) = next {
        if let Some(TransportFailure(failure)) = error.downcast_ref() {
            return failure.clone();
        }
        if let Some(tls) = error.downcast_ref::<rustls::Error>() {
            return call_error(CallErrorKind::Tls, tls_message(tls));
        }
        if let Some(io) = error.downcast_ref::<io::Error>()
            && let Some(known) = io_message(io)
        {
            return call_error(CallErrorKind::Unavailable, known);
        }
        if let Some(known) = error.downcast_ref().and_then(http2_message) {
            return call_error(CallErrorKind::Unavailable, known);
        }
        words = error.to_string();
        next = cause(error);
    }
    call_error(CallErrorKind::Unavailable, words)
}

/// Messages for the ordinary ends of a connection, which the HTTP/2 library describes in the words of its protocol.
fn http2_message(error: &h2::Error) -> Option<&'static str> {
    match error.reason() {
        Some(h2::Reason::NO_ERROR | h2::Reason::REFUSED_STREAM | h2::Reason::CANCEL) => {
            Some("the connection was closed in an orderly way, as when etcd stops or restarts")
        }
        Some(_) => None,
        None => io_message(error.get_io()?),
    }
}

/// The cause of an error. `io::Error::source` skips the error that it wraps.
fn cause<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a (dyn StdError + 'static)> {
    match error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        Some(wrapped) => Some(wrapped),
        None => error.source(),
    }
}

/// Messages for errors of the network. Other system errors have a clear message of their own.
#[expect(clippy::wildcard_enum_match_arm, reason = "the system's kinds, which grow: the others speak for themselves")]
fn io_message(error: &io::Error) -> Option<&'static str> {
    match error.kind() {
        io::ErrorKind::ConnectionRefused => Some("connection refused"),
        io::ErrorKind::ConnectionReset | io::ErrorKind::ConnectionAborted => Some("connection reset"),
        io::ErrorKind::TimedOut => Some("connection timed out"),
        io::ErrorKind::BrokenPipe | io::ErrorKind::UnexpectedEof => Some("connection closed"),
        _ => None,
    }
}

#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "rustls' enum, which grows: what has no advice is told in its words"
)]
fn tls_message(error: &rustls::Error) -> String {
    use rustls::Error as Tls;
    match error {
        Tls::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "the server's certificate is not signed by a certificate authority in --etcd-ca-file; use etcd's CA"
                .to_owned()
        }
        Tls::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        ) => {
            format!("the server's certificate is for another name (see --etcd-server-name): {error}")
        }
        // rustls has no variants for the errors that only its certificate library knows.
        Tls::InvalidCertificate(CertificateError::Other(other))
            if format!("{other:?}").contains("CaUsedAsEndEntity") =>
        {
            "the server's certificate is for a certificate authority, as `openssl req -x509` creates it; create one \
             for a server: add -addext basicConstraints=critical,CA:FALSE, or sign one with the authority"
                .to_owned()
        }
        Tls::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            format!("the server's certificate has expired; renew it, or set this machine's clock: {error}")
        }
        Tls::InvalidCertificate(_) => format!("the server's certificate is not valid: {error}"),
        Tls::AlertReceived(AlertDescription::HandshakeFailure) | Tls::PeerIncompatible(_) => {
            "the server and this client support no common TLS settings. The server's certificate may have a P-521 key, \
             as etcd --auto-tls creates it; use a key for P-256, P-384, Ed25519 or RSA"
                .to_owned()
        }
        Tls::AlertReceived(AlertDescription::CertificateRequired | AlertDescription::BadCertificate) => format!(
            "the server requires a client certificate it trusts (--etcd-cert-file and --etcd-key-file): {error}"
        ),
        Tls::AlertReceived(
            AlertDescription::UnknownCA | AlertDescription::CertificateExpired | AlertDescription::CertificateUnknown,
        ) => format!("the server does not accept the client certificate in --etcd-cert-file: {error}"),
        Tls::InvalidMessage(_) => format!("the server does not speak TLS here: {error}"),
        _ => format!("TLS failed (see --etcd-ca-file, --etcd-cert-file and --etcd-server-name): {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_connection_is_not_told_in_the_words_of_http2() {
        let goodbye = from_transport_error(&h2::Error::from(h2::Reason::NO_ERROR));
        assert!(goodbye.message.ends_with("etcd stops or restarts"), "{goodbye:?}");
    }

    #[test]
    fn a_full_etcd_has_its_fix_and_is_not_final() {
        let full = Status::new(Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded");
        let error = store_error(&from_status(&full), "/web/");
        assert!(matches!(&error, StoreError::Unavailable(said) if said.contains("etcdctl alarm disarm")), "{error:?}");
    }

    #[test]
    fn what_only_a_person_can_correct_is_final_and_has_its_fix() {
        for (code, message, fix) in [
            (Code::PermissionDenied, "etcdserver: permission denied", Some("keys that begin with /web/")),
            (Code::InvalidArgument, "etcdserver: user name is empty", Some("--etcd-user")),
            (Code::InvalidArgument, "etcdserver: authentication failed, invalid user ID or password", Some("password")),
            (Code::Unauthenticated, "etcdserver: invalid auth token", None),
            (Code::InvalidArgument, "etcdserver: revision of auth store is old", None),
            (Code::ResourceExhausted, "etcdserver: too many requests", None),
            (Code::FailedPrecondition, "etcdserver: not capable", None),
            (Code::Unavailable, "etcdserver: no leader", None),
            (Code::DeadlineExceeded, "context deadline exceeded", None),
        ] {
            match (store_error(&from_status(&Status::new(code, message)), "/web/"), fix) {
                (StoreError::Refused(said), Some(fix)) => assert!(said.contains(fix), "{said}"),
                (StoreError::Unavailable(said), None) => assert!(said.contains(message), "{said}"),
                (error, _) => panic!("{message}: {error:?}"),
            }
        }
    }
}
