//! The requests that this leader has accepted, and that another sidecar has not sent yet. A release waits for them.
//!
//! They belong to no connection, because the proxy of a service mesh may send the request on another one.

use std::cell::RefCell;
use std::collections::VecDeque;

use bellwether_election::Lead;
use bellwether_process::clock;
use bellwether_types::time::Instant;

use super::route::WAIT_TIMEOUT;
use crate::ReleaseHold;

#[derive(Default)]
pub(super) struct Acceptances(RefCell<VecDeque<(Instant, Lead, ReleaseHold)>>);

impl Acceptances {
    /// Each of the other sidecar's requests has a slot here, so more than `limit` are never used.
    pub(super) fn add(&self, lead: Lead, hold: ReleaseHold, limit: usize) {
        let mut all = self.0.borrow_mut();
        if all.len() >= limit {
            all.pop_front();
        }
        all.push_back((clock::now().boot, lead, hold));
    }

    /// Takes the newest. So one whose request never comes stays the oldest, and expires.
    pub(super) fn take(&self) -> Option<(Lead, ReleaseHold)> {
        self.0.borrow_mut().pop_back().map(|(_, lead, hold)| (lead, hold))
    }

    /// It never completes.
    pub(super) async fn expire(&self) {
        loop {
            tokio::time::sleep(WAIT_TIMEOUT).await;
            let now = clock::now().boot;
            self.0.borrow_mut().retain(|(at, ..)| now.since(*at) < WAIT_TIMEOUT);
        }
    }
}
