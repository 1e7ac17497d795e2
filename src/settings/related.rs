//! The flags that other groups of flags depend on, or conflict with.

use bellwether_process::input::Setting;
use bellwether_store_etcd::EtcdFlags;

use super::part::PartFlags;
use crate::stores::LockFlags;

/// What the parser of a group may read besides its own flags.
pub(super) struct RelatedFlags<'a> {
    pub(super) lock: &'a LockFlags,
    pub(super) part: &'a PartFlags,
    pub(super) asks_for_deputy: bool,
    pub(super) http: &'a Setting,
}

impl RelatedFlags<'_> {
    /// `--lock` if it is `queue`, also if other settings of the lock are wrong.
    pub(super) fn queue(&self) -> Option<&Setting> {
        Some(&*self.lock.lock).filter(|lock| lock.text() == Some(EtcdFlags::QUEUE))
    }
}
