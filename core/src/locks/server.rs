//! Which server answers, and whether claims are allowed on it.
//!
//! A new server may have lost claims whose holders still act. A new process cannot know when the server changed, nor how
//! long their leases are. So the server record says both: on which server somebody has waited, and for how long one must.

use std::time::Duration;

use super::calls::{Operation, ServerRecord};
use super::messages::LockSettings;
use crate::election::{Instant, Server};
use crate::protections::Protection;
use crate::records::{Lookup, Stored, Version};

/// How often the record is read during the wait. A process that saw this server earlier ends the wait for all.
const READ_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum KnownServer {
    /// The store loses no writes.
    Only,
    Unread,
    Read(Reading),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Reading {
    found: Lookup<ServerRecord>,
    /// When this server first answered.
    since: Instant,
    /// `None`: the record or the server may have changed.
    read: Option<Instant>,
}

impl KnownServer {
    pub(super) const fn new(settings: &LockSettings) -> Self {
        if settings.kind.loses_writes() { Self::Unread } else { Self::Only }
    }

    pub(super) const fn server(&self) -> Server {
        if let Self::Read(reading) = self { reading.found.server } else { Server::ONLY }
    }

    /// Whether a session with this lease may begin: after the next change of server, the others wait long enough for it.
    pub(super) fn allows_session(&self, lease: Duration) -> bool {
        match self {
            Self::Only => true,
            Self::Unread => false,
            Self::Read(reading) => reading.record().is_some_and(|record| record.longest_lease >= lease),
        }
    }

    pub(super) fn allows_claims(&self) -> bool {
        match self {
            Self::Only => true,
            Self::Unread => false,
            Self::Read(reading) => reading.record().is_some_and(|record| record.open_on == reading.found.server),
        }
    }

    /// When claims will be allowed, if they must wait for that.
    pub(super) fn opens_at(&self, lease: Duration) -> Option<Instant> {
        let Self::Read(reading) = self else { return None };
        let open_on = reading.record().map_or(reading.found.server.of_new_record(), |record| record.open_on);
        let longest = reading.record().filter(|_| !Protection::NoLongestLease.is_off()).map(|it| it.longest_lease);
        let wait = if Protection::NoServerWait.is_off() { Duration::ZERO } else { longest.unwrap_or(lease).max(lease) };
        (open_on != reading.found.server).then(|| reading.since.after(wait))
    }

    pub(super) const fn is_outdated(&self) -> bool {
        matches!(self, Self::Unread | Self::Read(Reading { read: None, .. }))
    }

    /// The next call, and when it is due.
    pub(super) fn next_call(&self, now: Instant, lease: Duration) -> Option<(Instant, Operation)> {
        let (reading, read) = match self {
            Self::Only => return None,
            Self::Unread | Self::Read(Reading { read: None, .. }) => return Some((now, Operation::ReadServer)),
            Self::Read(reading @ Reading { read: Some(read), .. }) => (reading, read),
        };
        let (server, record) = (reading.found.server, reading.record());
        let write = |open_on| {
            let longest_lease = record.map_or(lease, |record| record.longest_lease.max(lease));
            Operation::WriteServer(reading.found.unchanged().version, ServerRecord { open_on, longest_lease })
        };
        if !self.allows_session(lease) {
            return Some((now, write(record.map_or(server.of_new_record(), |record| record.open_on))));
        }
        let (opens_at, read_at) = (self.opens_at(lease)?, read.after(READ_INTERVAL));
        Some(if opens_at <= read_at { (opens_at, write(server)) } else { (read_at, Operation::ReadServer) })
    }

    /// Returns whether another server has answered before.
    pub(super) fn on_read(&mut self, now: Instant, found: Lookup<ServerRecord>) -> bool {
        let before = if let Self::Read(reading) = self { Some((reading.found.server, reading.since)) } else { None };
        let same = before.filter(|(server, _)| *server == found.server);
        *self = Self::Read(Reading { found, since: same.map_or(now, |(_, since)| since), read: Some(now) });
        before.is_some() && same.is_none()
    }

    pub(super) fn on_written(&mut self, version: Version, content: ServerRecord) {
        if let Self::Read(reading) = self {
            reading.found.stored = Some(Stored { version, content });
        }
    }

    pub(super) const fn read_again(&mut self) {
        if let Self::Read(reading) = self {
            reading.read = None;
        }
    }
}

impl Reading {
    fn record(&self) -> Option<&ServerRecord> {
        self.found.stored.as_ref().map(|stored| &stored.content)
    }
}
