//! Async tasks that go on whatever the test waits for.

use std::thread::{self, JoinHandle};

use anyhow::{Context as _, Result};
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// A runtime on its own thread. Dropping it ends its tasks, and waits until their sockets are closed.
#[derive(Debug)]
pub struct Background {
    runtime: Handle,
    running: Option<(oneshot::Sender<()>, JoinHandle<()>)>,
}

impl Background {
    /// The thread gets this name, and the network of the calling thread.
    pub fn start(name: &str) -> Result<Self> {
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let handle = runtime.handle().clone();
        let (stop, stopped) = oneshot::channel();
        let until_stopped = move || runtime.block_on(stopped).unwrap_or_default();
        let thread = thread::Builder::new().name(name.to_owned()).spawn(until_stopped);
        let thread = thread.with_context(|| format!("cannot start the thread {name:?}"))?;
        Ok(Self { runtime: handle, running: Some((stop, thread)) })
    }

    /// Creates a socket or a client that belongs to this runtime, and not to the test's.
    pub fn create<T>(&self, create: impl FnOnce() -> T) -> T {
        let _context = self.runtime.enter();
        create()
    }

    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.running.take() {
            drop(stop);
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}
