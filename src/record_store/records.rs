//! Runs the calls and the watch that the core requests, each as a task.

use std::os::fd::BorrowedFd;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinError, JoinSet};

use super::RecordAccess;
use crate::election::{Event, RecordEffect, RecordEvent, RecordRequest, Revision, WatchId};
use crate::store::StoreOutput;

/// How much news waits for the driver. The core awaits at most two requests and one watch, and each request sends at
/// most two pieces of news.
const NEWS_MAX: usize = 16;

/// The way from an adapter's tasks to the driver.
#[derive(Clone, Debug)]
pub struct News(mpsc::Sender<StoreOutput>);

impl News {
    /// Passes an event to the core.
    pub async fn tell(&self, event: RecordEvent) {
        self.send(StoreOutput::Event(Event::Record(event))).await;
    }

    /// Passes anything to the driver. Once that has ended, nobody needs the news.
    pub async fn send(&self, output: StoreOutput) {
        self.0.send(output).await.ok();
    }
}

/// The adapter of a lock on a shared record.
pub struct Records {
    access: Arc<dyn RecordAccess>,
    tasks: JoinSet<()>,
    watch: Option<(WatchId, AbortHandle)>,
    news: News,
    inbox: mpsc::Receiver<StoreOutput>,
}

impl Records {
    /// Creates the adapter. It sends nothing before the first request.
    #[must_use]
    pub fn new(access: Box<dyn RecordAccess>) -> Self {
        let (news, inbox) = mpsc::channel(NEWS_MAX);
        Self { access: access.into(), tasks: JoinSet::new(), watch: None, news: News(news), inbox }
    }

    /// See [`RecordAccess::sign_of_life`].
    #[must_use]
    pub fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        self.access.sign_of_life()
    }

    /// Carries out one effect of the core.
    pub fn carry_out(&mut self, effect: RecordEffect) {
        match effect {
            RecordEffect::Request(request) => self.request(request),
            RecordEffect::Watch { watch, from } => self.watch(watch, from),
            RecordEffect::Unwatch(watch) => self.unwatch(watch),
        }
    }

    fn request(&mut self, RecordRequest { id, timeout, call }: RecordRequest) {
        let (access, news) = (Arc::clone(&self.access), self.news.clone());
        self.tasks.spawn(async move {
            let result = access.call(call, timeout, &news).await;
            news.tell(RecordEvent::Answered { id, result }).await;
        });
    }

    fn watch(&mut self, watch: WatchId, from: Revision) {
        let (access, news) = (Arc::clone(&self.access), self.news.clone());
        let task = self.tasks.spawn(async move {
            let error = access.watch(watch, from, &news).await.err();
            news.tell(RecordEvent::WatchEnded { watch, error }).await;
        });
        self.watch = Some((watch, task));
    }

    fn unwatch(&mut self, watch: WatchId) {
        if let Some((_, task)) = self.watch.take_if(|(open, _)| *open == watch) {
            task.abort();
        }
    }

    /// The next thing that happened. Cancel-safe.
    ///
    /// # Errors
    /// When a task has panicked: a bug.
    pub async fn next_news(&mut self) -> Result<StoreOutput, JoinError> {
        loop {
            tokio::select! {
                news = self.inbox.recv() => return Ok(news.expect("this end has a sender too")),
                Some(ended) = self.tasks.join_next() => match ended {
                    Err(error) if error.is_panic() => return Err(error),
                    Ok(()) | Err(_) => {}
                },
            }
        }
    }
}
