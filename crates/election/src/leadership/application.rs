//! Whether this candidate may lead at all. That depends on `--never-lead`, on the application's health, on the pods, and
//! on the hook.
//!
//! A check that fails in a pod that is being deleted makes a planned stop, because an application often closes its port
//! before its work has finished.

use std::sync::Arc;
use std::time::Duration;

use bellwether_types::time::ClockReading;

use super::pod::Deletion;
use super::worker::CALM;
use super::{CoolDown, Leadership};
use crate::contract::LockTask;
use crate::event::{AppHealth, CommandState, LockCheck};
use crate::not_leading::NotLeading;
use crate::outbox::Outbox;
use crate::reason::Reason;
use crate::settings::{AppHealthCheck, Participation};
use crate::workers::{Worker, WorkerLoss, WorkerReport};

/// What is known about the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AppStatus {
    /// Its health is not checked.
    NotChecked,
    /// Its health has not been reported yet.
    Starting,
    /// It is known that it has not started yet.
    NotStarted,
    Healthy,
    Unhealthy,
}

impl AppStatus {
    pub(super) const fn of(application: AppHealthCheck) -> Self {
        match application {
            AppHealthCheck::NotChecked => Self::NotChecked,
            AppHealthCheck::Checked | AppHealthCheck::Watched => Self::Starting,
        }
    }
}

impl Leadership {
    pub(crate) const fn on_health(&mut self, health: AppHealth) {
        self.application = match health {
            AppHealth::Healthy => AppStatus::Healthy,
            AppHealth::NotStarted => AppStatus::NotStarted,
            AppHealth::Unhealthy => AppStatus::Unhealthy,
        };
    }

    pub(crate) fn on_health_cause(&mut self, cause: Option<Arc<str>>) {
        self.application_cause = cause;
    }

    pub(crate) fn on_worker(&mut self, now: ClockReading, report: WorkerReport) {
        self.worker.on_report(now.boot, report, self.state.term());
    }

    pub(crate) fn on_command(&mut self, now: ClockReading, state: CommandState, out: &mut Outbox) {
        if self.command.has_worked_for(CALM, now.boot) {
            self.worker.reset_wait();
        }
        if self.lead().is_some() {
            self.command.on_state(now.boot, state, self.worker.wait(), out);
        }
    }

    pub(crate) fn worker(&self) -> Worker {
        if self.command.keeps_failing() {
            Worker::Lost(WorkerLoss::CommandFailing)
        } else if self.hook.has_failed() {
            Worker::Lost(WorkerLoss::HookFailing)
        } else {
            self.worker.worker()
        }
    }

    /// Needs no cool-down: this candidate does not claim the lock before its application is healthy again.
    pub(super) fn resign_if_unhealthy(&mut self, now: ClockReading, out: &mut Outbox) {
        if matches!(self.application, AppStatus::Unhealthy | AppStatus::NotStarted) {
            self.on_resign(now, Duration::ZERO, Reason::AppUnhealthy, out);
        }
    }

    /// What a candidate that does not lead wants from the lock. It may resume the term of an earlier process wherever a
    /// leader would go on, because the application may not have noticed the restart of the sidecar.
    pub(super) fn follower_task(&self) -> LockTask {
        let must_not_lead = self.settings.part == Participation::Observer
            || matches!(self.application, AppStatus::NotStarted | AppStatus::Unhealthy)
            || matches!(self.lock_check, LockCheck::Failed(_))
            || self.deletion == Deletion::Overdue;
        if must_not_lead {
            LockTask::Watch
        } else if self.why_ineligible().is_some() {
            LockTask::Resume
        } else {
            LockTask::Contend { not_before: self.cool_down.map(|CoolDown { until, .. }| until) }
        }
    }

    /// Why this candidate would not lead even if the lock were free. Reasons that also forbid jobs come first.
    pub(crate) fn why_ineligible(&self) -> Option<NotLeading> {
        if self.settings.part == Participation::Observer {
            return Some(NotLeading::NeverLeads);
        }
        let cause = || self.application_cause.clone();
        match (&self.lock_check, self.application) {
            (LockCheck::Failed(conflict), _) => Some(NotLeading::OtherLock(conflict.clone())),
            (_, AppStatus::Unhealthy) => Some(NotLeading::AppUnhealthy(cause())),
            (_, AppStatus::Starting | AppStatus::NotStarted) => Some(NotLeading::AppStarting(cause())),
            _ if self.deletion != Deletion::None => Some(NotLeading::PodDeleted),
            (LockCheck::Pending | LockCheck::Deferred, AppStatus::NotChecked | AppStatus::Healthy) => {
                Some(NotLeading::Starting)
            }
            (LockCheck::Passed, AppStatus::NotChecked | AppStatus::Healthy) => {
                self.hook.paused_until().map(|_| NotLeading::CoolingDown(Reason::WorkFailed))
            }
        }
    }
}
