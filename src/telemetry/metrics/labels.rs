//! Label values for requests and connections.

use bellwether_types::named::Named as _;
use strum::{IntoStaticStr, VariantArray};

/// The paths that are counted separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
#[expect(missing_docs, reason = "the path says it all")]
pub enum RequestPath {
    #[strum(serialize = "/")]
    Root,
    #[strum(serialize = "/leader")]
    Leader,
    #[strum(serialize = "/events")]
    Events,
    #[strum(serialize = "/check")]
    Check,
    #[strum(serialize = "/status")]
    Status,
    #[strum(serialize = "/status/store")]
    StoredStatus,
    #[strum(serialize = "/resign")]
    Resign,
    #[strum(serialize = "/once")]
    Jobs,
    /// Clients choose the name, so it is not in the label.
    #[strum(serialize = "/once/{job}")]
    Job,
    #[strum(serialize = "/once/{job}/end")]
    JobEnd,
    #[strum(serialize = "/locks")]
    Locks,
    #[strum(serialize = "/locks/{name}")]
    Lock,
    #[strum(serialize = "/shards")]
    Groups,
    #[strum(serialize = "/shards/{group}")]
    Group,
    #[strum(serialize = "/livez")]
    Livez,
    #[strum(serialize = "/readyz")]
    Readyz,
    #[strum(serialize = "/metrics")]
    Metrics,
    /// Any other path. Clients choose it, so it is not in the label.
    Other,
}

impl RequestPath {
    /// The status codes whose series start at zero.
    pub(super) const fn codes(self) -> &'static [&'static str] {
        match self {
            Self::Root => &["200"],
            Self::Leader => &["200", "400", "503"],
            Self::Events => &["200", "503"],
            Self::Check => &["200", "400", "412"],
            Self::Status => &["200"],
            // Only people ask for it, so no alert needs a series that starts at zero.
            Self::StoredStatus => &[],
            Self::Resign => &["202", "400", "403", "409", "503"],
            Self::Jobs => &["200", "503"],
            Self::Job => &["200", "400", "403", "404", "409", "503"],
            Self::JobEnd => &["200", "400", "403", "409", "503"],
            // Most sidecars use no locks or shards. Those that do have metrics of their own, which start at zero.
            Self::Locks | Self::Lock | Self::Groups | Self::Group => &[],
            Self::Livez => &["200", "503"],
            Self::Readyz => &["200", "503"],
            Self::Metrics => &["200"],
            Self::Other => &["404"],
        }
    }

    /// Finds the path of a request.
    #[must_use]
    pub fn of(path: &str) -> Self {
        if let Some(job) = path.strip_prefix("/once/") {
            return match job.split_once('/') {
                None => Self::Job,
                Some((_, "end")) => Self::JobEnd,
                Some(_) => Self::Other,
            };
        }
        if path.starts_with("/locks/") {
            return Self::Lock;
        }
        if path.starts_with("/shards/") {
            return Self::Group;
        }
        Self::VARIANTS.iter().copied().find(|each| each.as_str() == path).unwrap_or(Self::Other)
    }

    /// Every path that is served.
    pub fn served() -> impl Iterator<Item = Self> {
        Self::VARIANTS.iter().copied().filter(|each| *each != Self::Other)
    }

    /// Whether its response needs a request to the store.
    #[must_use]
    pub const fn waits_for_the_store(self) -> bool {
        matches!(
            self,
            Self::StoredStatus
                | Self::Jobs
                | Self::Job
                | Self::JobEnd
                | Self::Locks
                | Self::Lock
                | Self::Groups
                | Self::Group
        )
    }
}

/// The kinds of connection that stay open to wait for changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum PushKind {
    /// An event stream.
    Events,
    /// A poll that waits for a change.
    Polls,
    /// A request that waits for a named lock, or for a change of its shards.
    Locks,
}
