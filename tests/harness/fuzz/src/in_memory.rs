//! Runs hyper and h2 without sockets and without a runtime, so an input always has the same result.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use futures_util::FutureExt as _;
use tokio::io::{DuplexStream, duplex};

struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Calls `poll` once, and again each time that it has been woken.
pub fn run_until_stalled(mut poll: impl FnMut(&mut Context<'_>)) {
    let woken = Arc::new(Woken(AtomicBool::new(true)));
    let waker = Waker::from(Arc::clone(&woken));
    while woken.0.swap(false, Ordering::Relaxed) {
        poll(&mut Context::from_waker(&waker));
    }
}

/// Returns both ends of a connection whose writes never wait.
pub fn connection() -> (DuplexStream, DuplexStream) {
    duplex(usize::MAX)
}

pub fn at_once<T, E: std::fmt::Debug>(call: impl Future<Output = Result<T, E>>) -> T {
    call.now_or_never().expect("the call needs nothing from its peer").expect("the connection is open")
}
