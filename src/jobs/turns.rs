//! Limits how many requests call the store at a time. A call needs far more memory than a request that waits.
//!
//! The newest request gets the next turn. Clients give up after a few seconds and repeat their request, so in the order of
//! arrival, a long queue would serve only requests whose clients no longer wait for the response.

use std::collections::VecDeque;
use std::sync::Arc;

use bellwether_jobs::JOBS_MAX;
use bellwether_process::mutex::Mutex;
use tokio::sync::oneshot;

/// One request for each job. A further request displaces the oldest, so one kind of request leaves room for the others.
const WAITING_MAX: usize = JOBS_MAX;

/// The turns of one kind of request.
#[derive(Debug)]
pub(super) struct Turns(Arc<Mutex<Queue>>);

#[derive(Debug)]
struct Queue {
    free: usize,
    /// The newest is at the back.
    waiting: VecDeque<oneshot::Sender<Turn>>,
}

/// The next request gets the turn when this is dropped.
#[derive(Debug)]
pub(super) struct Turn(Option<Arc<Mutex<Queue>>>);

impl Turns {
    pub(super) fn new(at_a_time: usize) -> Self {
        Self(Arc::new(Mutex::new(Queue { free: at_a_time, waiting: VecDeque::new() })))
    }

    /// Whether any request waits for a turn.
    pub(super) fn has_queue(&self) -> bool {
        !self.0.lock().waiting.is_empty()
    }

    /// Waits for a turn. `None`: newer requests have displaced this one.
    pub(super) async fn take(&self) -> Option<Turn> {
        let (sender, turn) = oneshot::channel();
        {
            let mut queue = self.0.lock();
            if queue.free > 0 {
                queue.free -= 1;
                return Some(Turn(Some(Arc::clone(&self.0))));
            }
            // Requests give up in the order of their arrival.
            while queue.waiting.pop_front_if(|oldest| oldest.is_closed()).is_some() {}
            if queue.waiting.len() >= WAITING_MAX {
                queue.waiting.retain(|sender| !sender.is_closed());
            }
            if queue.waiting.len() >= WAITING_MAX {
                queue.waiting.pop_front();
            }
            queue.waiting.push_back(sender);
        }
        turn.await.ok()
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let Some(shared) = self.0.take() else { return };
        let mut queue = shared.lock();
        while let Some(next) = queue.waiting.pop_back() {
            match next.send(Self(Some(Arc::clone(&shared)))) {
                Ok(()) => return,
                // That request has given up, and its turn must not be passed on a second time.
                Err(mut unused) => unused.0 = None,
            }
        }
        queue.free += 1;
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn the_newest_request_is_next_the_oldest_is_displaced_and_no_turn_is_lost() {
        let turns = Turns::new(1);
        let first = turns.take().now_or_never().flatten().expect("a turn is free");
        let mut waiting: Vec<_> = (0..=WAITING_MAX).map(|_| Box::pin(turns.take())).collect();
        assert!(waiting.iter_mut().all(|request| request.now_or_never().is_none()));
        assert!(matches!(waiting.remove(0).now_or_never(), Some(None)));
        // One gives up before it has the turn, and one just afterwards.
        waiting.pop();
        drop(first);
        waiting.pop();
        let turn = waiting.pop().and_then(|request| request.now_or_never()?).expect("the newest has the turn");
        assert!(waiting.iter_mut().all(|request| request.now_or_never().is_none()));
        drop((waiting, turn));
        assert_eq!(turns.0.lock().free, 1);
    }
}
