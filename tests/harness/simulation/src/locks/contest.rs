//! A phase without faults in which all clients want one name again and again. One machine is far from the store.

use std::time::Duration;

use bellwether_locks::WatchReport;

use super::phases::Phase;
use super::{Promise, Verdict, World};

/// How much longer the messages of the first machine take, each way.
const DISTANCE: Duration = Duration::from_millis(50);
/// A waiter joins the line after 2 s. Its clock can be slow, and a call that is open goes first.
const JOINED_AFTER: Duration = Duration::from_millis(2900);
/// The phase lasts so many turns after the first waiters have joined. A waiter that starves misses more than it may by then.
const TURNS_PER_CLIENT: u32 = 3;

/// One use of the lock that has not got it yet.
#[derive(Clone, Copy)]
pub(super) struct Wait {
    pub since: Duration,
    pub missed: usize,
}

impl World<'_> {
    pub fn distance(&self, at: usize) -> Duration {
        if at == 0 && matches!(self.phase, Phase::Contest(_)) { DISTANCE } else { Duration::ZERO }
    }

    pub fn begin_contest(&mut self) {
        for at in 0..self.machines.len() {
            if self.machines[at].watch.as_mut().is_some_and(|watch| std::mem::take(&mut watch.is_silent)) {
                self.send_report(at, WatchReport::Ended);
            }
            self.begin_clients(at);
        }
    }

    pub fn contest_lasts(&self, turn: Duration) -> Duration {
        let clients = u32::try_from(self.clients.len()).expect("there are few");
        JOINED_AFTER + (turn + self.plan.latency * 4) * clients * TURNS_PER_CLIENT
    }

    /// A client has got the lock, and all that still wait have missed a turn.
    pub fn judge_turn(&mut self) -> Verdict {
        let (now, waiters) = (self.now, self.clients.len());
        for (client, it) in self.clients.iter_mut().enumerate() {
            let Some(wait) = it.wait.as_mut().filter(|wait| now >= wait.since + JOINED_AFTER) else { continue };
            wait.missed += 1;
            let what = || format!("client {client} has missed {} turns since {:?}", wait.missed, wait.since);
            Promise::NoStarving.unless(wait.missed <= 2 * waiters, what)?;
        }
        Ok(())
    }
}
