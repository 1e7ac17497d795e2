//! All changes of one key.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Result, bail};
use etcd_client::{Client, EventType, WatchOptions};

use crate::background::Background;
use crate::moment::Moment;

/// A key that was put or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyChange {
    /// When etcd's message was read, which is after the change. The order of changes is exact, by revision.
    pub seen: Moment,
    /// The store's revision of the change.
    pub revision: i64,
    /// The value; `None` when it was deleted.
    pub value: Option<String>,
}

#[derive(Default)]
struct SharedKeyChanges {
    changes: Mutex<Vec<KeyChange>>,
    trouble: Mutex<Option<String>>,
    more: Condvar,
}

impl SharedKeyChanges {
    fn changes(&self) -> MutexGuard<'_, Vec<KeyChange>> {
        self.changes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn trouble(&self) -> MutexGuard<'_, Option<String>> {
        self.trouble.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A watch of one key, on a thread of its own. It ends when etcd ends it, or when this value is dropped.
pub struct KeyTimeline {
    shared: Arc<SharedKeyChanges>,
    _watch: Background,
}

impl KeyTimeline {
    /// Follows the key, from the first change that the store still has.
    pub fn start(endpoint: String, key: String) -> Result<Self> {
        let shared = Arc::new(SharedKeyChanges::default());
        let theirs = Arc::clone(&shared);
        let watch = Background::start("timeline of a key")?;
        watch.spawn(async move {
            // A wait for a change that never comes reports why the watch ended.
            let ended = follow(endpoint, key, &theirs).await;
            *theirs.trouble() = ended.err().map(|error| format!("{error:#}"));
        });
        Ok(Self { shared, _watch: watch })
    }

    /// Every change so far, in order.
    #[must_use]
    pub fn changes(&self) -> Vec<KeyChange> {
        self.shared.changes().clone()
    }

    /// Waits for the first change that `is_it`.
    pub fn wait_for(&self, within: Duration, is_it: impl Fn(&KeyChange) -> bool) -> Result<KeyChange> {
        let deadline = Moment::now().after(within);
        let mut changes = self.shared.changes();
        loop {
            if let Some(found) = changes.iter().find(|change| is_it(change)) {
                return Ok(found.clone());
            }
            let left = deadline.remaining();
            if left.is_zero() {
                bail!("no such change within {within:?}; watch: {:?}; changes: {changes:#?}", self.shared.trouble());
            }
            changes = self.shared.more.wait_timeout(changes, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }
}

async fn follow(endpoint: String, key: String, shared: &SharedKeyChanges) -> Result<()> {
    let mut client = Client::connect([endpoint], None).await?;
    let mut stream = client.watch(key, Some(WatchOptions::new().with_start_revision(1))).await?;
    while let Some(answer) = stream.message().await? {
        let seen = Moment::now();
        for event in answer.events() {
            let Some(kv) = event.kv() else { continue };
            let value = match event.event_type() {
                EventType::Put => Some(String::from_utf8_lossy(kv.value()).into_owned()),
                EventType::Delete => None,
            };
            shared.changes().push(KeyChange { seen, revision: kv.mod_revision(), value });
        }
        shared.more.notify_all();
    }
    bail!("etcd ended the watch")
}
