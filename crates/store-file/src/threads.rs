//! Runs file operations outside the program's one thread, because a disk can hang.

use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::spawn_blocking;

/// A read, a write and the watch can run at the same time, and one more may hang.
const THREADS_MAX: usize = 4;

/// A limited number of threads.
#[derive(Debug)]
pub(super) struct Threads(Arc<Semaphore>);

impl Threads {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(THREADS_MAX)))
    }

    /// If the caller gives up, an operation that has begun goes on, and counts until it ends.
    pub(super) async fn run<T: Send + 'static>(&self, operation: impl FnOnce() -> T + Send + 'static) -> T {
        let permit = Arc::clone(&self.0).acquire_owned().await.expect("the semaphore is never closed");
        let ended = spawn_blocking(move || {
            let _held_until_the_end = permit;
            operation()
        });
        ended.await.expect("no file operation panics, and the runtime outlives its tasks")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn operations_that_hang_keep_further_ones_from_starting() {
        let (threads, disk) = (Threads::new(), Arc::new(Barrier::new(THREADS_MAX + 1)));
        for _ in 0..2 * THREADS_MAX {
            let disk = Arc::clone(&disk);
            assert!(threads.run(move || disk.wait()).now_or_never().is_none());
        }
        assert_eq!(Arc::strong_count(&disk), 1 + THREADS_MAX);
        disk.wait();
        assert_eq!(threads.run(|| 7).await, 7);
    }
}
