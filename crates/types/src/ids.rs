//! Identifiers and counters. Each has its own type, so that they cannot be mixed up.

use std::borrow::Cow;
use std::fmt;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use crate::protections::Sabotage;
use crate::time::WallTime;

/// The longest text from a store that is kept whole. The longest that Bellwether writes is a name of 255 characters in the
/// record of a job.
const TEXT_BYTES_MAX: usize = 1024;
/// How much of a longer text is kept. A candidate's name has at most 253 bytes, so none equals a shortened text.
const KEPT_BYTES: usize = 256;

/// Limits a text that another program may have written, because it gets into responses and logs. A hash stands for the
/// end of a long text, so different texts stay different. A text that is already shortened does not change.
#[must_use]
pub fn shortened(text: &str) -> Cow<'_, str> {
    if text.len() <= TEXT_BYTES_MAX {
        return text.into();
    }
    let mut hash = DefaultHasher::new();
    hash.write(text.as_bytes());
    format!("{}...(shortened:{:016x})", &text[..text.floor_char_boundary(KEPT_BYTES)], hash.finish()).into()
}

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($repr:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub $repr);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

macro_rules! text {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Accepts any text, because another program may have written it into the store. A long one is
            /// [`shortened`]. This process's own settings are checked when they are parsed.
            #[must_use]
            pub fn new(text: &str) -> Self {
                Self(shortened(text).into())
            }

            /// The text.
            #[must_use]
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

number!(
    /// A revision of etcd's store, a `resourceVersion` of Kubernetes, or the version of a file or a row.
    Revision(i64)
);
number!(
    /// The raft term in a response header: the term of the last entry that the answering member has applied.
    RaftTerm(u64)
);
number!(
    /// etcd's cluster id. All endpoints must lead to the same cluster.
    ClusterId(u64)
);
number!(
    /// etcd's id of the member that answered.
    MemberId(u64)
);
number!(
    /// An etcd lease id: random and positive. The candidate chooses it, so a repeated grant creates no second lease.
    LeaseId(i64)
);
number!(
    /// The id of one task for the driver, for example a request to etcd. The event that reports its end has the same
    /// id. Never used twice.
    OpId(u64)
);
number!(
    /// One keep-alive stream; never used twice.
    StreamId(u64)
);
number!(
    /// One watch; never used twice.
    WatchId(u64)
);
number!(
    /// An etcd endpoint: its position in `--etcd-endpoints`, counted from 0.
    EndpointId(usize)
);
number!(
    /// Identifies one process of a candidate. It is random, so no two processes ever have the same.
    Nonce(u64)
);
number!(
    /// Names one standby as the deputy, for one connection. It is random, so it is never used twice.
    DeputyId(u64)
);
number!(
    /// One boot of one machine. Containers on a machine have the same.
    MachineId(u64)
);
number!(
    /// A connection that a standby has made to the heartbeat port of this process; never used twice.
    CallerId(u64)
);
number!(
    /// A connection from this process to the heartbeat port of a leader; never used twice.
    DialId(u64)
);
number!(
    /// `--epoch`. The operator raises it after the store was restored, so that terms continue to grow.
    Epoch(u64)
);
number!(
    /// `--priority`. A candidate with a higher one claims first.
    #[derive(Default)]
    Priority(u16)
);

text!(
    /// The name of a candidate. It is the value of the lock key and the last part of the candidate key.
    Identity
);
text!(
    /// `--pod-revision`: the revision of the workload that a pod belongs to. Pods of one revision have the same text.
    PodRevision
);

/// Where other sidecars reach the leader port of a candidate. The election only passes it on.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Address {
    host_and_port: Arc<str>,
    /// What that port speaks.
    pub protocol: Protocol,
}

impl Address {
    /// Accepts any text, because another program may have written it into the store. A long one is [`shortened`].
    #[must_use]
    pub fn new(host_and_port: &str, protocol: Protocol) -> Self {
        Self { host_and_port: shortened(host_and_port).into(), protocol }
    }

    /// `host:port`
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.host_and_port
    }
}

/// `--forward-protocol`
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Protocol {
    /// The port routes each connection.
    Tcp,
    /// The port routes each request.
    Http,
}

/// The number of one leadership. It grows from leader to leader: compare the epoch first, then the token.
///
/// Tokens grow within one history of the store. After a restore the operator must raise the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Term {
    /// `--epoch` of the sidecar that reports this term.
    pub epoch: Epoch,
    /// The `create_revision` of the lock key, or the version of the record at the leader's claim.
    pub token: Revision,
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.epoch, self.token)
    }
}

impl DeputyId {
    /// Whether this deputy may release a version of the lock that names `named`.
    pub fn is_named_by(self, named: Option<Self>) -> bool {
        named == Some(self) || Sabotage::ReleaseUnnamed.is_on()
    }
}

/// One primary server of a store, from its start or promotion to its end. No write is lost in that time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Server {
    /// 1 at first. It grows when a replica server is promoted.
    pub timeline: u32,
    /// When its process started. Two replica servers can be promoted to the same timeline.
    pub started: WallTime,
}

impl Server {
    /// The server of a store that loses no writes.
    pub const ONLY: Self = Self { timeline: 1, started: WallTime::from_unix_nanos(0) };

    /// A version of a row counts the failovers in the bits above these, and the milliseconds of the clock in these.
    pub const CLOCK_BITS: u32 = 42;

    /// What `written_on` is in a record that this server creates. After a promotion an earlier record may have been
    /// lost, so the new one is old from the start.
    #[must_use]
    pub fn of_new_record(self) -> Self {
        if self.timeline == 1 || Sabotage::MissingRecordIsFree.is_on() { self } else { Self::ONLY }
    }

    /// How many failovers the next version counts that this server writes over a row with this version and writer.
    #[must_use]
    pub fn failovers_after(self, version: Revision, written_on: Self) -> i64 {
        (version.0 >> Self::CLOCK_BITS) + i64::from(self.timeline.saturating_sub(written_on.timeline))
    }
}

/// A random text that tells a record from an earlier one with the same name.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Uid(pub Arc<str>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_text_that_bellwether_never_writes_is_shortened() {
        let longest = "\u{1f411}".repeat(255);
        assert_eq!(Identity::new(&longest).as_str(), longest);
        for start in ["", "a", "ab", "abc"] {
            let [one, other] = ["1", "2"].map(|end| Identity::new(&format!("{start}{longest}{longest}{end}")));
            assert!((254..300).contains(&one.as_str().len()), "it must be longer than any candidate's name: {one}");
            assert_ne!(one, other);
            assert_eq!(Identity::new(one.as_str()), one, "an operator passes what is shown to force-release");
        }
    }
}
