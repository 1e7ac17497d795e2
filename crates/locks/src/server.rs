//! Which server answers, and whether claims are allowed on it.
//!
//! A new server may have lost claims whose holders still act. A new process cannot know when the server changed, nor how
//! long their leases are. So the server record says both: on which server somebody has waited, and for how long one must.
//!
//! A failover can also lose the write that has raised that time, or has created the record. So for an hour after such a write,
//! sessions keep to the time that applied before it.

use std::time::Duration;

use bellwether_types::ids::{Revision, Server};
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Stored, Version};
use bellwether_types::time::Instant;

use super::calls::FailoverOperation::{ReadServer, WriteServer};
use super::calls::{Operation, Raise, ServerRecord};
use super::messages::LockSettings;

/// How often the record is read during the wait. A process that saw this server earlier ends the wait for all.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// How long a raise is remembered. As for the election, a replica server that is further behind must not be promoted.
const RAISE_REMEMBERED_FOR: Duration = Duration::from_hours(1);
/// What a missing record stands for. All versions must agree on it. It is the default lease, so most sessions have no limit.
const FIRST_LEASE: Duration = Duration::from_secs(15);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum KnownServer {
    /// The store loses no writes.
    Only,
    Unread,
    Read(ServerView),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct ServerView {
    found: Lookup<ServerRecord>,
    /// When this server first answered.
    since: Instant,
    /// When the last answer with this record arrived.
    seen: Instant,
    /// `None`: the record or the server may have changed.
    read: Option<Instant>,
}

/// What tells the record from one that was created in its place.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Witness {
    version: Version,
    longest_lease: Duration,
    allows_claims: bool,
}

impl KnownServer {
    pub(super) const fn new(settings: &LockSettings) -> Self {
        if settings.store.loses_writes() { Self::Unread } else { Self::Only }
    }

    pub(super) const fn server(&self) -> Server {
        if let Self::Read(view) = self { view.found.server } else { Server::ONLY }
    }

    /// Whether a session with this lease may begin: after the next change of server, the others wait long enough for it.
    pub(super) fn allows_session(&self, lease: Duration) -> bool {
        match self {
            Self::Only => true,
            Self::Unread => false,
            Self::Read(view) => view.record().is_some_and(|record| record.longest_lease >= lease),
        }
    }

    pub(super) fn allows_claims(&self) -> bool {
        match self {
            Self::Only => true,
            Self::Unread => false,
            Self::Read(view) => view.record().is_some_and(|record| record.open_on == view.found.server),
        }
    }

    /// Whether a claim may be sent now. The read that is due may show a deletion.
    pub(super) fn is_ready_for_claims(&self) -> bool {
        self.allows_claims() && !self.is_outdated()
    }

    /// When claims will be allowed, if they must wait for that.
    pub(super) fn opens_at(&self, lease: Duration) -> Option<Instant> {
        let Self::Read(view) = self else { return None };
        let open_on = view.record().map_or(view.found.server.of_new_record(), |record| record.open_on);
        let longest = view.record().filter(|_| !Sabotage::NoLongestLease.is_on()).map(|it| it.longest_lease);
        // A record that was created after a promotion may stand in the place of a lost one.
        let of_lost = (open_on == Server::ONLY && !Sabotage::NoFirstLease.is_on()).then_some(FIRST_LEASE);
        let wait = longest.into_iter().chain(of_lost).fold(lease, Duration::max);
        let wait = if Sabotage::NoServerWait.is_on() { Duration::ZERO } else { wait };
        (open_on != view.found.server).then(|| view.since.after(wait))
    }

    /// The raise that limits a session with this lease, if there is one.
    pub(super) fn limit(&self, now: Instant, lease: Duration) -> Option<Raise> {
        let Self::Read(view) = self else { return None };
        view.raise(now).filter(|raise| raise.from < lease && !Sabotage::NoShortestLease.is_on())
    }

    pub(super) fn witness(&self) -> Option<Witness> {
        let Self::Read(view) = self else { return None };
        let Stored { version, content } = view.found.stored.clone()?;
        Some(Witness { version, longest_lease: content.longest_lease, allows_claims: self.allows_claims() })
    }

    /// Whether that record was deleted. A raise and the end of a wait only rewrite it.
    pub(super) fn has_lost(&self, known: &Witness) -> bool {
        let Some(found) = self.witness() else { return true };
        if found.version.number != Revision(0) {
            return found.version.number != known.version.number;
        }
        // An older program does not mark a creation, so only the content can show a rewrite.
        let is_raised = found.longest_lease > known.longest_lease;
        let is_opened = found.longest_lease == known.longest_lease && found.allows_claims && !known.allows_claims;
        found.version != known.version && !is_raised && !is_opened
    }

    pub(super) const fn is_outdated(&self) -> bool {
        matches!(self, Self::Unread | Self::Read(ServerView { read: None, .. }))
    }

    /// The next call, and when it is due.
    pub(super) fn next_call(&self, now: Instant, lease: Duration) -> Option<(Instant, Operation)> {
        let (view, read) = match self {
            Self::Only => return None,
            Self::Unread | Self::Read(ServerView { read: None, .. }) => {
                return Some((now, Operation::Failover(ReadServer)));
            }
            Self::Read(view @ ServerView { read: Some(read), .. }) => (view, read),
        };
        let (server, record) = (view.found.server, view.record());
        let write = |open_on| {
            let longest_lease = record.map_or(lease, |record| record.longest_lease.max(lease));
            let (before, earlier) = (record.map_or(FIRST_LEASE, |record| record.longest_lease), view.raise(now));
            let from = earlier.map_or(before, |raise| raise.from);
            let raise = (before < lease).then_some(Raise { from, remaining: RAISE_REMEMBERED_FOR }).or(earlier);
            Operation::Failover(WriteServer(
                view.found.unchanged().version,
                ServerRecord { open_on, longest_lease, raise },
            ))
        };
        if !self.allows_session(lease) {
            return Some((now, write(record.map_or(server.of_new_record(), |record| record.open_on))));
        }
        let (opens_at, read_at) = (self.opens_at(lease)?, read.after(READ_INTERVAL));
        Some(if opens_at <= read_at { (opens_at, write(server)) } else { (read_at, Operation::Failover(ReadServer)) })
    }

    /// Returns whether another server has answered before.
    pub(super) fn on_read(&mut self, now: Instant, found: Lookup<ServerRecord>) -> bool {
        let before = if let Self::Read(view) = self { Some((view.found.server, view.since)) } else { None };
        let same = before.filter(|(server, _)| *server == found.server);
        *self =
            Self::Read(ServerView { found, since: same.map_or(now, |(_, since)| since), seen: now, read: Some(now) });
        before.is_some() && same.is_none()
    }

    pub(super) fn on_written(&mut self, now: Instant, version: Version, content: ServerRecord) {
        if let Self::Read(view) = self {
            (view.found.stored, view.seen) = (Some(Stored { version, content }), now);
        }
    }

    pub(super) const fn read_again(&mut self) {
        if let Self::Read(view) = self {
            view.read = None;
        }
    }
}

impl ServerView {
    fn raise(&self, now: Instant) -> Option<Raise> {
        let raise = self.record()?.raise?;
        let remaining = raise.remaining.saturating_sub(now.since(self.seen));
        (!remaining.is_zero()).then_some(Raise { remaining, ..raise })
    }

    fn record(&self) -> Option<&ServerRecord> {
        self.found.stored.as_ref().map(|stored| &stored.content)
    }
}
