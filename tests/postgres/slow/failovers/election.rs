//! Sidecars that are polled all the time.

use std::time::Duration;

use anyhow::{Context as _, Result};
use support::{Audit, Moment, Poller, PollerOptions, Sidecar, SidecarOptions, audit, wait_for};

/// Each answer is valid for far longer, so the answers leave no gap in which another leader could hide.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The sidecars of one election, and their pollers in the same order.
#[derive(Default)]
pub struct Election {
    pub sidecars: Vec<Sidecar>,
    pub pollers: Vec<Poller>,
}

impl Election {
    pub fn join(&mut self, options: &SidecarOptions) -> Result<()> {
        let sidecar = Sidecar::start(options)?;
        self.pollers.push(sidecar.poll(PollerOptions { interval: POLL_INTERVAL, ..PollerOptions::default() })?);
        self.sidecars.push(sidecar);
        Ok(())
    }

    /// Waits until a sidecar leads in a higher term than this one. Returns its place and its term.
    pub fn leader_after(&self, term: u64) -> Result<(usize, u64)> {
        let since = Moment::now();
        let term_of = |poller: &Poller| Some(poller.last().filter(|sample| sample.sent >= since)?.leading()?.term);
        let mut leader = None;
        wait_for(&format!("a sidecar leads in a term after {term}"), || {
            let terms = self.pollers.iter().enumerate().filter_map(|(place, poller)| Some((place, term_of(poller)?)));
            leader = terms.into_iter().find(|(_, its_term)| *its_term > term);
            Ok(leader.is_some())
        })
        .with_context(|| self.logs())?;
        leader.context("the leader was found before")
    }

    /// What all answers from that moment until now prove.
    pub fn audit_since(&self, since: Moment) -> Result<Audit> {
        let now = Moment::now();
        self.pollers.iter().try_for_each(|poller| poller.catch_up(now))?;
        let samples: Vec<_> = self.pollers.iter().map(|poller| poller.samples_since(since)).collect();
        Ok(audit(self.sidecars.iter().map(Sidecar::identity).zip(samples.iter().map(Vec::as_slice))))
    }

    fn logs(&self) -> String {
        let log = |sidecar: &Sidecar| format!("--- {}\n{}", sidecar.identity(), sidecar.log_tail());
        self.sidecars.iter().map(log).collect::<Vec<_>>().join("\n")
    }
}
