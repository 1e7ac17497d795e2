//! Sees when a lock is deleted, independently of the candidates.

use std::sync::mpsc::{Receiver, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Client, EventType, WatchOptions};
use support::Moment;
use tokio::sync::oneshot;

use crate::elector::Lock;
use crate::environment::runtime;

/// Far more than a trial causes.
const PENDING_DELETIONS_MAX: usize = 64;

/// A watch of one lock, with its own connection and thread. Dropping it ends the watch.
pub struct Watcher {
    deletions: Receiver<Moment>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<()>>,
}

impl Watcher {
    /// Watches from now on.
    ///
    /// # Errors
    /// When etcd does not answer.
    pub fn start(endpoint: &str, lock: &Lock) -> Result<Self> {
        let (sender, deletions) = sync_channel(PENDING_DELETIONS_MAX);
        let (stop, stopped) = oneshot::channel();
        let (begun, has_begun) = sync_channel(1);
        let (endpoint, lock) = (endpoint.to_owned(), lock.clone());
        let runtime = runtime()?;
        let watch = move || {
            let watching = async {
                let options = lock.is_prefix.then(|| WatchOptions::new().with_prefix());
                let mut stream = Client::connect([endpoint], None).await?.watch(lock.key, options).await?;
                // The first answer confirms that the watch exists.
                stream.message().await?;
                begun.send(()).ok();
                while let Some(answer) = stream.message().await? {
                    let seen = Moment::now();
                    if answer.events().iter().any(|event| event.event_type() == EventType::Delete) {
                        sender.try_send(seen).ok();
                    }
                }
                Ok::<(), etcd_client::Error>(())
            };
            runtime.block_on(async {
                tokio::select! {
                    // The sender is dropped, so a caller that waits for a deletion gets an error.
                    _ended = watching => {}
                    _ = stopped => {}
                }
            });
        };
        let thread = thread::Builder::new().name("watches a lock".to_owned()).spawn(watch)?;
        has_begun.recv().context("cannot watch the lock in etcd")?;
        Ok(Self { deletions, stop: Some(stop), thread: Some(thread) })
    }

    /// When the next deletion of a key was seen.
    ///
    /// # Errors
    /// When no key is deleted within this time.
    pub fn next_deletion(&self, within: Duration) -> Result<Moment> {
        self.deletions.recv_timeout(within).context("the lock was not deleted")
    }

    /// Drops the deletions that were seen until now.
    pub fn forget(&self) {
        while self.deletions.try_recv().is_ok() {}
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        drop(self.stop.take());
        if let Some(thread) = self.thread.take() {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}
