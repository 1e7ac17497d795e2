//! Whether a process of the application does the leader's work, or waits to do it. Such a process is a *worker*.
//!
//! Only requests that name an owner show this. A replica has a worker while an owner has a valid answer of `/leader`, or
//! when owners have asked without a pause for [`WORKER_TIMEOUT`]. None of this affects safety.

use std::time::Duration;

use bellwether_types::named::Named as _;
use bellwether_types::owner::Owner;
use bellwether_types::time::Instant;
use strum::{IntoStaticStr, VariantArray};

/// How long a leader may be without a worker, and how long owners must wait until they count as one. A server replaces
/// a worker process in less time.
pub const WORKER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest pause between two long polls of one worker. The packages pause for a tenth of this.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Whether a replica has a worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Worker {
    /// Nothing shows that the application has one: it names no owner, or asks only now and then.
    #[default]
    Unknown,
    /// It has one.
    Present,
    /// The last owner gave its answers back in order. It may be a loop that leads, returns and sleeps.
    Returned,
    /// It had one.
    Lost(WorkerLoss),
}

impl Worker {
    /// The field `worker` of `/status`.
    #[must_use]
    pub fn name(self) -> Option<&'static str> {
        match self {
            Self::Unknown => None,
            Self::Present => Some("present"),
            Self::Returned => Some("returned"),
            Self::Lost(loss) => Some(loss.as_str()),
        }
    }

    /// Reads that field. A word of a later version counts as a failure.
    #[must_use]
    pub fn named(name: Option<&str>) -> Self {
        let lost = WorkerLoss::VARIANTS.iter().copied().map(Self::Lost);
        let mut all = [Self::Unknown, Self::Present, Self::Returned].into_iter().chain(lost);
        all.find(|worker| worker.name() == name).unwrap_or(Self::Lost(WorkerLoss::Failed))
    }
}

/// How the last worker has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, IntoStaticStr, VariantArray)]
#[strum(serialize_all = "snake_case")]
pub enum WorkerLoss {
    /// It has reported that its work failed.
    Failed,
    /// It has reported that it was told to stop.
    Cancelled,
    /// It has stopped asking.
    Vanished,
    /// It is the command of `bellwether exec`, which fails after each restart.
    CommandFailing,
    /// The hook `--on-lead` has failed, and has not succeeded since.
    HookFailing,
}

/// What the election must know about the workers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WorkerReport {
    /// Whether there is one.
    pub worker: Worker,
    /// An owner has used a long poll. So on other replicas of this application, too, a worker would show.
    pub uses_long_polls: bool,
}

/// Follows the requests of owners.
#[derive(Debug, Default)]
pub struct Workers {
    open_polls: usize,
    /// Since when a poll has been open or an answer valid, and when that ends unless a poll is open.
    activity: Option<(Instant, Instant)>,
    /// When the answers of the acting owner have expired.
    answered_until: Option<Instant>,
    /// What to report while no worker is present.
    absent: WorkerReport,
    /// When a worker was first lost since the last one that lasted or returned.
    lost_at: Option<Instant>,
    /// The acting owner began long after that loss, so it must last before it counts. Otherwise work that fails and
    /// begins again at once would keep the lock for ever.
    must_last: bool,
    /// The owner that has just given its answers back, and until when a request of it may be an earlier one.
    left: Option<(Owner, Instant)>,
}

impl Workers {
    /// A long poll of this owner begins to wait.
    pub fn on_poll_opened(&mut self, owner: &Owner, now: Instant) {
        self.advance(now);
        self.open_polls += 1;
        self.extend_activity(now, now);
        self.absent.uses_long_polls = true;
        // An owner that renews its answer like this will be missed. One that only waits must last first.
        let is_working = self.answered_until.is_some() && !self.has_just_left(owner, now);
        if is_working && !matches!(self.absent.worker, Worker::Lost(_)) {
            self.absent.worker = Worker::Lost(WorkerLoss::Vanished);
        }
    }

    /// A long poll was answered, or its client has gone.
    pub fn on_poll_closed(&mut self, now: Instant) {
        self.advance(now);
        self.extend_activity(now, now.after(PAUSE_MAX));
        self.open_polls = self.open_polls.saturating_sub(1);
    }

    /// This owner has got an answer that is valid until `end`.
    pub fn on_answer(&mut self, owner: &Owner, now: Instant, end: Instant) {
        self.advance(now);
        if self.answered_until.is_none() {
            self.must_last = self.lost_at.is_some_and(|at| now >= at.after(WORKER_TIMEOUT));
        }
        self.answered_until = self.answered_until.max(Some(end));
        self.extend_activity(now, end);
        if self.absent.worker == Worker::Returned && !self.has_just_left(owner, now) {
            self.absent.worker = Worker::Unknown;
        }
    }

    /// The acting owner has given its answers back. Without `loss`, its work has returned.
    pub fn on_give_back(&mut self, owner: &Owner, loss: Option<WorkerLoss>, now: Instant) {
        self.advance(now);
        self.end_answers(now);
        self.left = Some((owner.clone(), now.after(PAUSE_MAX)));
        self.absent.worker = loss.map_or(Worker::Returned, Worker::Lost);
        self.lost_at = loss.map(|_| self.lost_at.unwrap_or(now));
    }

    /// The process of this owner exits. If its work was the last to return, no loop will begin that work again.
    pub fn on_exit(&mut self, owner: &Owner, now: Instant) {
        self.advance(now);
        if self.absent.worker == Worker::Returned && self.left.as_ref().is_some_and(|(left, _)| left == owner) {
            self.absent.worker = Worker::Unknown;
        }
    }

    /// An owner that did not act has said that it no longer waits. Its own poll may still be open.
    pub fn on_waiter_left(&mut self, now: Instant) {
        self.advance(now);
        if self.answered_until.is_none() && self.open_polls <= 1 && self.has_lasted(now) {
            self.end_answers(now);
            self.absent.worker = Worker::Unknown;
        }
    }

    /// The state at `now`.
    pub fn report(&mut self, now: Instant) -> WorkerReport {
        self.advance(now);
        let is_present = self.has_lasted(now) || (self.answered_until.is_some() && !self.must_last);
        WorkerReport { worker: if is_present { Worker::Present } else { self.absent.worker }, ..self.absent }
    }

    /// When the report may change without a request. Call [`report`](Self::report) first.
    #[must_use]
    pub fn deadline(&self, now: Instant) -> Option<Instant> {
        let (since, end) = self.activity?;
        let lasts_at = Some(since.after(WORKER_TIMEOUT)).filter(|at| now < *at);
        [lasts_at, self.answered_until, (self.open_polls == 0).then_some(end)].into_iter().flatten().min()
    }

    fn advance(&mut self, now: Instant) {
        if self.has_lasted(self.answered_until.map_or(now, |end| end.min(now))) {
            self.lost_at = None;
            if self.absent.uses_long_polls {
                self.absent.worker = Worker::Lost(WorkerLoss::Vanished);
            }
        }
        if let Some(end) = self.answered_until.filter(|end| now >= *end) {
            self.end_answers(end);
            if let Worker::Lost(_) = self.absent.worker {
                self.lost_at.get_or_insert(end);
            }
        }
        self.activity.take_if(|(_, end)| self.open_polls == 0 && now >= *end);
    }

    /// The owners that wait have not shown yet that they can work.
    fn end_answers(&mut self, at: Instant) {
        self.answered_until = None;
        self.activity = (self.open_polls > 0).then_some((at, at));
    }

    fn extend_activity(&mut self, now: Instant, until: Instant) {
        let (_, end) = self.activity.get_or_insert((now, until));
        *end = until.max(*end);
    }

    fn has_lasted(&self, now: Instant) -> bool {
        self.activity.is_some_and(|(since, end)| {
            let is_unbroken = |until| until >= since.after(WORKER_TIMEOUT);
            is_unbroken(if self.open_polls > 0 { now } else { end.min(now) })
        })
    }

    fn has_just_left(&self, owner: &Owner, now: Instant) -> bool {
        self.left.as_ref().is_some_and(|(left, until)| left == owner && now < *until)
    }
}
