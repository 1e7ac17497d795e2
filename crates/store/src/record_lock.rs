//! The adapter of a lock on a shared record. It runs the calls and the watch that the core requests, each as a task.

use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::{
    Effect, Event, RecordAnswer, RecordCall, RecordEffect, RecordError, RecordEvent, RecordRequest, SharedRecord,
};
use bellwether_types::ids::{OpId, Revision, WatchId};
use futures_util::future::BoxFuture;
use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};

use crate::{LockAdapter, LockReport, StoreCall, StoreError};

/// How many reports wait for the driver. The core awaits at most two requests and one watch, and each request sends at
/// most two reports at a time.
const REPORTS_MAX: usize = 16;

/// One process's access to the record.
pub trait RecordAccess: Send + Sync + 'static {
    /// Carries out one call. `timeout` is the attempt timeout. A read and a write may run at the same time.
    fn call<'a>(
        &'a self,
        call: RecordCall,
        timeout: Duration,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<RecordAnswer, RecordError>>;

    /// Reports changes after the version `from`, until the watch ends or is dropped.
    fn watch<'a>(
        &'a self,
        watch: WatchId,
        from: Revision,
        reports: &'a Reports,
    ) -> BoxFuture<'a, Result<(), RecordError>>;

    /// See [`LockAdapter::sign_of_life`].
    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

/// The way from the tasks to the driver.
#[derive(Clone, Debug)]
pub struct Reports {
    sender: mpsc::Sender<LockReport>,
    /// The request that this task carries out.
    request: Option<OpId>,
}

impl Reports {
    /// Passes an event to the core.
    pub async fn tell(&self, event: RecordEvent) {
        self.send(LockReport::Event(Event::Record(event))).await;
    }

    /// Shows the record to the core before this task's read has ended.
    pub async fn tell_fetched(&self, record: SharedRecord) {
        self.tell(RecordEvent::Fetched { id: self.request.expect("only a read fetches the record"), record }).await;
    }

    /// Once the driver has ended, nobody needs the report.
    pub async fn send(&self, report: LockReport) {
        self.sender.send(report).await.ok();
    }
}

/// The [`LockAdapter`] of every store that keeps the lock in a record.
pub struct RecordLockAdapter {
    access: Arc<dyn RecordAccess>,
    tasks: JoinSet<()>,
    watch: Option<(WatchId, AbortHandle)>,
    reports: Reports,
    inbox: mpsc::Receiver<LockReport>,
}

impl RecordLockAdapter {
    /// The adapter for this store.
    pub fn boxed(access: impl RecordAccess) -> Box<dyn LockAdapter> {
        let (reports, inbox) = mpsc::channel(REPORTS_MAX);
        Box::new(Self {
            access: Arc::new(access),
            tasks: JoinSet::new(),
            watch: None,
            reports: Reports { sender: reports, request: None },
            inbox,
        })
    }

    fn request(&mut self, RecordRequest { id, timeout, call }: RecordRequest) {
        let (access, reports) = (Arc::clone(&self.access), Reports { request: Some(id), ..self.reports.clone() });
        self.tasks.spawn(async move {
            let result = access.call(call, timeout, &reports).await;
            reports.tell(RecordEvent::Answered { id, result }).await;
        });
    }

    fn watch(&mut self, watch: WatchId, from: Revision) {
        let (access, reports) = (Arc::clone(&self.access), self.reports.clone());
        let task = self.tasks.spawn(async move {
            let error = access.watch(watch, from, &reports).await.err();
            reports.tell(RecordEvent::WatchEnded { watch, error }).await;
        });
        self.watch = Some((watch, task));
    }

    fn unwatch(&mut self, watch: WatchId) {
        if let Some((_, task)) = self.watch.take_if(|(open, _)| *open == watch) {
            task.abort();
        }
    }
}

impl LockAdapter for RecordLockAdapter {
    fn carry_out(&mut self, effect: Effect) -> Option<Effect> {
        let Effect::Record(effect) = effect else { return Some(effect) };
        match effect {
            RecordEffect::Request(request) => self.request(request),
            RecordEffect::Watch { watch, from } => self.watch(watch, from),
            RecordEffect::Unwatch(watch) => self.unwatch(watch),
        }
        None
    }

    fn next_report(&mut self) -> StoreCall<'_, LockReport> {
        Box::pin(async {
            loop {
                tokio::select! {
                    report = self.inbox.recv() => return Ok(report.expect("this end has a sender too")),
                    Some(ended) = self.tasks.join_next() => match ended {
                        Err(error) if error.is_panic() => {
                            return Err(StoreError::Bug(format!("a task for the lock's record ended: {error}")));
                        }
                        Ok(()) | Err(_) => {}
                    },
                }
            }
        })
    }

    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        self.access.sign_of_life()
    }
}
