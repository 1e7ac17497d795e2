//! The errors of requests to etcd.

use strum::{IntoStaticStr, VariantNames};

/// Why a call, a stream or a watch failed: a message for the log, and a kind for decisions and metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CallError {
    /// Decides how the candidate reacts.
    pub kind: CallErrorKind,
    /// The message for people: that of the status, or the root cause of a transport error.
    pub message: String,
}

/// The kinds of failure. Each needs its own reaction of the core or of an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr, VariantNames)]
#[strum(serialize_all = "snake_case")]
pub enum CallErrorKind {
    /// No connection, connection cut, no etcd leader. The call may have been applied.
    Unavailable,
    /// No answer in time. The call may have been applied.
    Timeout,
    /// etcd reports that the lease does not exist. This is definite.
    LeaseNotFound,
    /// The watch starts at a revision that etcd has compacted. A new read is needed.
    Compacted,
    /// The credentials are missing, or not valid (any more).
    Unauthenticated,
    /// The user lacks a permission.
    PermissionDenied,
    /// The server is out of space. The call may have been applied.
    NoSpace,
    /// The CORRUPT alarm is raised. The call was not applied.
    Corrupt,
    /// TLS failed: certificate, name or trust.
    Tls,
    /// The server that answers cannot hold a lock.
    Unsupported(Unsupported),
    /// Anything else.
    Other,
}

impl CallErrorKind {
    /// Whether the server responds, but does not serve this client until a person corrects a setting.
    #[must_use]
    pub const fn is_refusal(self) -> bool {
        matches!(self, Self::Unauthenticated | Self::PermissionDenied | Self::Tls | Self::Unsupported(_))
    }
}

/// Servers that speak etcd's protocol but cannot hold a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Unsupported {
    /// A learner, a member of etcd that serves no linearizable read and no lease until it is promoted.
    Learner,
    /// `etcd grpc-proxy`: it answers keep-alives on its own schedule, so its clients cannot know when a lease ends.
    GrpcProxy,
    /// kine, which k3s uses instead of etcd: it renews no lease.
    Kine,
}

impl Unsupported {
    /// The name to use in a sentence.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Learner => "a learner",
            Self::GrpcProxy => "etcd grpc-proxy",
            Self::Kine => "kine",
        }
    }
}
