//! The keys of claims and sessions. Each is attached to the lease of its session.

use bellwether_locks::{Claim, LockName, SessionId, Slot, Space};
use bellwether_store::formats::claim::{Unreadable, read_claim, slot_of};
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::{Revision, Uid};
use bellwether_types::records::{Stored, Version};
use etcd_client::KeyValue;

/// The keys of one election's locks.
#[derive(Debug)]
pub(super) struct ClaimKeys {
    /// What all keys start with.
    pub(super) prefix: String,
    /// What the keys of sessions start with.
    pub(super) sessions: String,
}

impl ClaimKeys {
    pub(super) fn new(lock: &LockKeyName) -> Self {
        let prefix = lock.locks_prefix();
        Self { sessions: format!("{prefix}sessions/"), prefix }
    }

    pub(super) fn session(&self, id: SessionId) -> String {
        format!("{}{id}", self.sessions)
    }

    /// What the keys of the claims in one space start with.
    pub(super) fn space(&self, space: Space) -> String {
        format!("{}{}/", self.prefix, folder(space))
    }

    /// The name has no slash and the index has a fixed width, so consecutive slots of a name are one range.
    pub(super) fn slot(&self, name: &LockName, index: u16) -> String {
        let (space, name) = (name.space(), name.as_str().replace('%', "%25").replace('/', "%2F"));
        let width = if space == Space::Shards { 5 } else { 4 };
        format!("{}{}/{name}/{index:0width$}", self.prefix, folder(space))
    }

    pub(super) fn slot_in(&self, key: &[u8]) -> Option<Slot> {
        let key = str::from_utf8(key).ok()?;
        let (its_folder, rest) = key.strip_prefix(&self.prefix)?.split_once('/')?;
        let space = Space::ALL.into_iter().find(|space| folder(*space) == its_folder)?;
        let (name, index) = rest.split_once('/')?;
        let slot = slot_of(space, &name.replace("%2F", "/").replace("%25", "%"), index.parse().ok()?);
        slot.filter(|slot| self.slot(&slot.name, slot.index) == key)
    }

    /// A list of all claims also covers these keys.
    pub(super) fn is_session_or_epoch(&self, key: &[u8]) -> bool {
        key.starts_with(self.sessions.as_bytes()) || key.strip_prefix(self.prefix.as_bytes()) == Some(b"epoch")
    }

    /// A key without the lease of its session was copied or edited, and etcd would never delete it.
    pub(super) fn claim_in(&self, kv: &KeyValue) -> Result<(Slot, Stored<Claim>), Unreadable> {
        let (slot, by) = read_claim(kv.value())?;
        if kv.lease() != by.session.0 || kv.key() != self.slot(&slot.name, slot.index).as_bytes() {
            return Err(Unreadable::Foreign);
        }
        let version = version(by.session, Revision(kv.mod_revision()));
        Ok((slot, Stored { version, content: Claim { by, token: Revision(kv.create_revision()) } }))
    }
}

const fn folder(space: Space) -> &'static str {
    match space {
        Space::Locks => "names",
        Space::Members => "members",
        Space::Shards => "shards",
        Space::Waiters => "waiters",
    }
}

/// It includes the lease, because a wiped etcd uses its revisions again.
pub(super) fn version(session: SessionId, revision: Revision) -> Version {
    Version { uid: Uid(session.to_string().into()), ..Version::numbered(revision) }
}

pub(super) fn session_in(version: &Version) -> Option<SessionId> {
    SessionId::parse(&version.uid.0)
}

#[cfg(test)]
mod tests {
    use bellwether_election::etcd::Layout;

    use super::*;

    #[test]
    fn the_keys_are_stable() {
        let lock = LockKeyName::default_of("shop", "web");
        let (keys, name) = (ClaimKeys::new(&lock), LockName::parse("a/%2F é").expect("the name is valid"));
        let key = keys.slot(&name, 7);
        assert_eq!(key, "/bellwether/shop/web/locks/names/a%2F%252F é/0007");
        let in_space = |space| keys.slot(&name.clone().in_space(space), 7);
        assert_eq!(in_space(Space::Members), "/bellwether/shop/web/locks/members/a%2F%252F é/0007");
        assert_eq!(in_space(Space::Shards), "/bellwether/shop/web/locks/shards/a%2F%252F é/00007");
        assert_eq!(in_space(Space::Waiters), "/bellwether/shop/web/locks/waiters/a%2F%252F é/0007");
        assert_eq!(keys.slot_in(key.as_bytes()), Some(Slot { name, index: 7 }));
        assert_eq!(keys.slot_in(b"/bellwether/shop/web/locks/names/a/7"), None);
        let of_queue = ClaimKeys::new(&lock.with(Layout::Queue));
        assert_eq!(of_queue.session(SessionId(255)), "/bellwether/shop/web:locks/sessions/00000000000000ff");
    }
}
