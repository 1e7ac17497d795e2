//! Named locks during the faults of a run: clients of each sidecar use the same names, and one ledger judges them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Result, ensure};

use super::ledger::SharedLedger;
use super::{Rig, Scenario};
use crate::{HttpClient, Moment, PATIENCE, Random, Sidecar, SidecarOptions};

mod client;

use super::load::Amounts;
use client::Client;

/// A name as a part of a path, and how many owners may hold it at once.
fn name_and_slots(number: usize) -> (String, u64) {
    // Pairs of them become one name in a store that ignores case, or that cleans paths.
    const STEMS: [&str; 5] = ["import/a", "Import/A", "import/../import/a", "it%27s%20%22a%22", "%E9%8D%B5"];
    (format!("{}.{}", STEMS[number % STEMS.len()], number / STEMS.len()), if number.is_multiple_of(7) { 2 } else { 1 })
}

struct Shared {
    ledger: SharedLedger,
    amounts: Amounts,
    must_stop: AtomicBool,
}

/// The clients of all sidecars. Dropping this ends them.
pub(super) struct Clients {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Clients {
    pub fn new(ledger: &SharedLedger, amounts: Amounts) -> Self {
        Self {
            shared: Arc::new(Shared { ledger: ledger.clone(), amounts, must_stop: false.into() }),
            threads: Vec::new(),
        }
    }

    /// Starts the clients of this sidecar, on its host.
    pub fn add(&mut self, sidecar: &Sidecar, options: &SidecarOptions, random: &mut Random) -> Result<()> {
        for _ in 0..self.shared.amounts.clients_per_sidecar {
            let client = Client::new(sidecar, self.threads.len(), random.number_below(u64::MAX), &self.shared);
            self.threads.push(options.within(|| thread::Builder::new().spawn(|| client.run()))??);
        }
        Ok(())
    }

    fn stop(&mut self) {
        self.shared.must_stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.stop();
    }
}

impl<S: Scenario> Rig<S> {
    /// Waits until each sidecar has given a new lock. So the next fault finds holders.
    pub(super) fn settle_locks(&mut self) -> Result<()> {
        let Some(shared) = self.locks.as_ref().map(|clients| Arc::clone(&clients.shared)) else { return Ok(()) };
        let since = Moment::now();
        self.wait_for("each sidecar gives a named lock", |rig| {
            let ledger = shared.ledger.lock();
            let have_given =
                rig.candidates.sidecars().iter().all(|it| ledger.last_takes.get(it.identity()) > Some(&since));
            Ok((have_given || !ledger.violations.is_empty()).then_some(()))
        })?;
        self.measure("locks: from a calm election until each sidecar gives one", Moment::now().since(since));
        Ok(())
    }

    /// Stops the clients, and takes every slot of every name.
    pub(super) fn finish_locks(&mut self) -> Result<()> {
        let Some(clients) = &mut self.locks else { return Ok(()) };
        clients.stop();
        let begin = Moment::now();
        for (number, (name, slots)) in (0..self.plan.amounts().names).map(name_and_slots).enumerate() {
            let candidate = &self.candidates[number % self.candidates.len()];
            let mut http = HttpClient::new(candidate.sidecar.http(), PATIENCE + Duration::from_secs(10));
            for slot in 0..slots {
                let wait = PATIENCE.as_secs();
                let path = format!("/locks/{name}?owner=last-{slot}&of={slots}&valid_for=1h&wait={wait}s");
                let answer = candidate.sidecar.options().within(|| http.request("POST", &path, &[]))??;
                ensure!(answer.status == 200, "{name} stays blocked: {} {}", answer.status, answer.text());
            }
            self.count("locks: names that were free at the end", 1_u8);
        }
        self.measure("locks: the time to take all names at the end", Moment::now().since(begin));
        Ok(())
    }
}
