//! The applications next to the candidates: whether they are healthy, and when they end.

use std::time::Duration;

use bellwether_election::{AppHealth, AppHealthCheck, Event};

use super::{Store, World, WorldEvent};

/// The time from the start of a process until the first check of its application has a result.
const FIRST_CHECK_MIN: Duration = Duration::from_millis(20);
const FIRST_CHECK_MAX: Duration = Duration::from_secs(1);
/// One application in this many does not end when it is asked to.
const STAYS_ONE_IN: u64 = 4;

impl<S: Store> World<S> {
    pub(super) fn schedule_first_app_check(&mut self, node: usize) {
        if !self.nodes[node].features.is_checked() {
            return;
        }
        let life = self.nodes[node].life;
        let soon = self.feature_random.nanos(FIRST_CHECK_MIN, FIRST_CHECK_MAX);
        self.after(soon, WorldEvent::AppChecked { node, life });
    }

    pub(super) fn application_is_checked(&mut self, node: usize, life: u64) {
        let it = &mut self.nodes[node];
        let Some(process) = it.process.as_mut().filter(|_| it.life == life) else { return };
        process.looks_at_app = true;
        self.report_health(node);
    }

    /// The application is unhealthy for one more reason, for this long. Returns whether its health is checked.
    pub(super) fn application_falls_ill(&mut self, node: usize, lasts: u64) -> bool {
        if !self.nodes[node].features.is_checked() {
            return false;
        }
        self.nodes[node].ills += 1;
        self.after(lasts, WorldEvent::AppRecovers { node });
        self.report_health(node);
        true
    }

    pub(super) fn application_recovers(&mut self, node: usize) {
        if !self.healed {
            self.nodes[node].ills = self.nodes[node].ills.saturating_sub(1);
            self.report_health(node);
        }
    }

    pub(crate) fn report_health(&mut self, node: usize) {
        let it = &self.nodes[node];
        if it.process.as_ref().is_some_and(|process| process.looks_at_app) {
            self.soon(WorldEvent::HealthArrives { node, life: it.life });
        }
    }

    /// It is read only now, because reports could overtake each other. Those of a real check cannot.
    pub(super) fn health_arrives(&mut self, node: usize, life: u64) {
        let health = if self.nodes[node].ills == 0 { AppHealth::Healthy } else { AppHealth::Unhealthy };
        self.deliver_event(node, life, Event::AppHealth(health));
    }

    /// The candidate is asked to stop, and so is its application, which ends some time later, or never.
    pub(super) fn end_application(&mut self, node: usize) {
        if self.nodes[node].features.application != AppHealthCheck::Checked || self.feature_random.once_in(STAYS_ONE_IN)
        {
            return;
        }
        let life = self.nodes[node].life;
        let drain = self.nodes[node].timings.drain_timeout().max(Duration::from_millis(100));
        let later = self.feature_random.nanos(Duration::from_millis(1), drain * 3 / 2);
        self.after(later, WorldEvent::Tells { node, life, event: Event::AppExit });
    }
}
