//! A worker of the application: it asks `/leader` as an owner, with one long poll after another.

use std::sync::mpsc::{self, Sender, TryRecvError};
use std::thread::{self, JoinHandle};

use super::{REQUEST_TIMEOUT, Sidecar};
use crate::http::HttpClient;

/// It stops asking when this is dropped.
pub struct Worker(Option<(Sender<()>, JoinHandle<()>)>);

impl Worker {
    /// It also ends when the sidecar does not answer.
    #[must_use]
    pub fn start(sidecar: &Sidecar) -> Self {
        let mut client = HttpClient::new(sidecar.http(), REQUEST_TIMEOUT);
        let (alive, dropped) = mpsc::channel();
        let thread = thread::spawn(move || {
            let mut seen = String::new();
            while dropped.try_recv() == Err(TryRecvError::Empty)
                && let Ok(answer) = client.get(&format!("/leader?owner=worker&wait=250ms&seen={seen}"))
            {
                answer.json()["version"].as_str().unwrap_or_default().clone_into(&mut seen);
            }
        });
        Self(Some((alive, thread)))
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((alive, thread)) = self.0.take() {
            drop(alive);
            thread.join().ok();
        }
    }
}
