//! What the log and `bellwether check` say about states of etcd that keep a sidecar from leading.

use bellwether_election::etcd::Layout;
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::Epoch;

/// For the alarm CORRUPT.
pub const CORRUPT: &str = "etcd has raised its CORRUPT alarm: its members' data differ. Nobody can take over, and the \
    leader stops if etcd elects a new leader of its own; replace the member that differs, then etcdctl alarm disarm";

/// For the alarm NOSPACE.
pub const NO_SPACE: &str = "etcd is out of space: nobody can acquire the lock, and the leader stops if etcd restarts or elects a new \
    leader of its own; compact, defragment, then etcdctl alarm disarm";

/// For candidates with the other value of `--lock`.
pub const OTHER_LAYOUT: &str = "the lock key is used with both --lock etcd and --lock queue; each would have its own \
    leader, so this sidecar does not lead while keys of the other kind exist; give all replicas the same --lock. Only if \
    these are two elections: stop all replicas of one, then give them their own --lock-key";

/// For a store that was marked as wiped or restored in this epoch.
#[must_use]
pub fn reset_mark(marked: Epoch) -> String {
    format!(
        "a sidecar has marked the store as wiped or restored. New terms could repeat old ones, so this sidecar does not \
         lead: stop all sidecars of the election, then start them with --epoch {}",
        marked.0.saturating_add(1)
    )
}

/// For a request of a candidate that etcd has denied.
#[must_use]
pub fn permissions(key: &LockKeyName) -> String {
    let lock = key.as_str();
    let other = if key.layout() == Layout::Queue { key.reset_mark() } else { lock.to_owned() };
    format!("the etcd user needs the permission readwrite on the key {other} and on the prefix {lock}/")
}
