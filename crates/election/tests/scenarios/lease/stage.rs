//! One candidate in a test. The test moves the clock, and the store answers when the test tells it to.

use std::time::Duration;

use bellwether_election::{
    Candidate, Effect, Event, LockKind, Notice, PublicState, Reason, RecordCall, RecordEffect, RecordError,
    RecordErrorKind, RecordEvent, RecordKind, RecordRequest, SavedState, Settings, View,
};
use bellwether_types::ids::{Identity, OpId, Revision, WatchId};
use bellwether_types::time::{ClockReading, Instant, WallTime};
use bellwether_types::timings::{Timings, TimingsRequest};

use super::api_server::{ApiServerModel, error};
use super::test_store::TestStore;

pub const ME: &str = "web-1";
pub const RIVAL: &str = "web-0_00000000deadbeef";
/// The default timings: T is the lease TTL, M the safety margin.
pub const T: Duration = Duration::from_secs(15);
pub const M: Duration = Duration::from_secs(3);
/// The longest claim delay of a standby if no standby is in line.
pub const CLAIM_DELAY_MAX: Duration = Duration::from_millis(300);
/// The longest claim delay of a standby if other standbys are in line.
pub const QUEUED_CLAIM_DELAY_MAX: Duration = Duration::from_millis(2400);
/// The longest delay if no object exists yet: the candidate waits before it creates the object, and again before it
/// takes the lock.
pub const CREATION_DELAY_MAX: Duration = Duration::from_millis(600);
pub const MILLI: Duration = Duration::from_millis(1);

const ROUNDS_MAX: usize = 10_000;

pub type LeaseCandidateTest = CandidateTest<ApiServerModel>;

pub struct CandidateTest<S> {
    pub api: S,
    candidate: Candidate,
    now: Duration,
    requests: Vec<RecordRequest>,
    watch: Option<(WatchId, Revision)>,
    settling: Vec<OpId>,
    pub exited: bool,
    pub notices: Vec<Notice>,
    /// The saved state for the next process.
    pub saved: Option<SavedState>,
    /// How many requests it has sent, watches included.
    pub sent: usize,
}

pub fn settings() -> Settings {
    settings_with_seed(7)
}

/// Each process has its own seed, and so its own name.
pub fn settings_with_seed(seed: u64) -> Settings {
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    Settings::bare(Identity::new(ME), timings, LockKind::Record(RecordKind::Lease), seed)
}

impl LeaseCandidateTest {
    pub fn new(api: ApiServerModel) -> Self {
        Self::of(api, settings())
    }

    /// The only candidate of its election.
    pub fn leader() -> Self {
        let mut stage = Self::new(ApiServerModel::new());
        stage.live(CREATION_DELAY_MAX);
        assert!(stage.leads(), "{:?}", stage.view());
        stage
    }

    /// A standby that has just read that a rival leads.
    pub fn standby() -> Self {
        let mut api = ApiServerModel::new();
        api.rival_writes(RIVAL, T, 1);
        let mut stage = Self::new(api);
        stage.answer();
        assert_eq!(stage.view().state, PublicState::Standby);
        stage
    }

    pub fn holds(&self) -> bool {
        self.api.holder().is_some_and(|holder| holder.starts_with(ME))
    }
}

impl<S: TestStore> CandidateTest<S> {
    pub fn of(api: S, settings: Settings) -> Self {
        let now = Duration::from_secs(3600);
        let saved = settings.recovery.saved_state().cloned();
        let candidate = Candidate::new(settings, reading(now));
        let mut stage = Self {
            api,
            candidate,
            now,
            requests: Vec::new(),
            watch: None,
            settling: Vec::new(),
            exited: false,
            notices: Vec::new(),
            saved,
            sent: 0,
        };
        stage.take_effects();
        stage
    }

    pub fn view(&self) -> &View {
        self.candidate.view()
    }

    pub fn leads(&self) -> bool {
        self.view().leads(reading(self.now))
    }

    pub fn now(&self) -> Instant {
        reading(self.now).boot
    }

    /// When it stops leading if no further answer arrives.
    pub fn until(&self) -> Instant {
        self.view().lead.expect("it leads").until.boot()
    }

    /// Why its state has changed last.
    pub fn last_reason(&self) -> Option<Reason> {
        let reason =
            |notice: &Notice| if let Notice::Transition { reason, .. } = notice { Some(*reason) } else { None };
        self.notices.iter().rev().find_map(reason)
    }

    pub fn requests(&self) -> &[RecordRequest] {
        &self.requests
    }

    /// Removes and returns the oldest request. It is lost, or carried out later.
    pub fn take(&mut self) -> RecordRequest {
        assert!(!self.requests.is_empty(), "there is no pending request");
        self.requests.remove(0)
    }

    /// All pending requests are lost.
    pub fn lose_all(&mut self) {
        self.requests.clear();
    }

    /// The adapter has found a connection that works, and stops waiting for this request.
    pub fn give_up(&mut self, request: &RecordRequest) {
        self.event(Event::Record(RecordEvent::Answered {
            id: request.id,
            result: Err(error(RecordErrorKind::Unknown)),
        }));
    }

    /// The store carries out the request now. The returned event is its answer, which a test can deliver at any
    /// time.
    pub fn carry_out(&mut self, request: &RecordRequest) -> Event {
        Event::Record(RecordEvent::Answered {
            id: request.id,
            result: self.api.carry_out(&request.call, reading(self.now).wall).map_err(error),
        })
    }

    /// The oldest request is carried out and answered.
    pub fn answer(&mut self) {
        let request = self.take();
        let answer = self.carry_out(&request);
        self.event(answer);
    }

    /// The oldest request is carried out, and its answer is lost.
    pub fn lose_answer(&mut self) {
        let request = self.take();
        self.carry_out(&request);
        self.give_up(&request);
    }

    /// The oldest request fails, and is not carried out.
    pub fn fail(&mut self, error: RecordError) {
        let id = self.take().id;
        self.event(Event::Record(RecordEvent::Answered { id, result: Err(error) }));
    }

    /// The watch ends, if one is open.
    pub fn end_watch(&mut self, error: Option<RecordError>) {
        if let Some((watch, _)) = self.watch.take() {
            self.event(Event::Record(RecordEvent::WatchEnded { watch, error }));
        }
    }

    /// The open watch never reports anything again.
    pub fn silence_watch(&mut self) {
        self.watch = None;
    }

    /// The watch reports all changes that it has not reported yet.
    pub fn deliver_changes(&mut self) {
        while let Some((watch, from)) = self.watch {
            let Some((event, version)) = self.api.report(watch, from) else { return };
            self.watch = Some((watch, version));
            self.event(Event::Record(event));
        }
    }

    /// Every answer given out has expired.
    pub fn settle_answers(&mut self) {
        for id in std::mem::take(&mut self.settling) {
            self.event(Event::ResponsesExpired { id });
        }
    }

    pub fn event(&mut self, event: Event) {
        self.candidate.handle_event(reading(self.now), event);
        self.take_effects();
    }

    /// Time passes, and no request is answered.
    pub fn pass(&mut self, lasts: Duration) {
        self.run(lasts, |_| {});
    }

    /// Time passes. The store answers every request and reports every change at once.
    pub fn live(&mut self, lasts: Duration) {
        self.run(lasts, Self::catch_up);
    }

    pub fn catch_up(&mut self) {
        for _ in 0..ROUNDS_MAX {
            self.deliver_changes();
            if self.requests.is_empty() {
                return;
            }
            self.answer();
        }
        panic!("more than {ROUNDS_MAX} requests without a pause");
    }

    fn run(&mut self, lasts: Duration, each_time: impl Fn(&mut Self)) {
        let end = self.now + lasts;
        for _ in 0..ROUNDS_MAX {
            each_time(self);
            let due = self.candidate.poll_timeout().map(|at| Duration::from_nanos(at.nanos()));
            if let Some(due) = due.filter(|due| *due <= end) {
                self.assert_nothing_is_due_before(due);
            }
            self.now = due.map_or(end, |due| due.min(end));
            if due.is_none_or(|due| due > end) {
                return each_time(self);
            }
            self.candidate.handle_timeout(reading(self.now));
            self.take_effects();
        }
        panic!("more than {ROUNDS_MAX} timeouts in {lasts:?}");
    }

    /// The driver sleeps until the deadline. So whatever the candidate does a moment earlier, it would do too late.
    fn assert_nothing_is_due_before(&mut self, deadline: Duration) {
        self.candidate.handle_timeout(reading(deadline - Duration::from_nanos(1)));
        assert_eq!(self.candidate.poll_effect(), None, "the candidate had no deadline for this");
    }

    fn take_effects(&mut self) {
        while let Some(effect) = self.candidate.poll_effect() {
            self.sent +=
                usize::from(matches!(effect, Effect::Record(RecordEffect::Request(_) | RecordEffect::Watch { .. })));
            match effect {
                Effect::Record(RecordEffect::Request(request)) => self.requests.push(request),
                Effect::Record(RecordEffect::Watch { watch, from }) => self.watch = Some((watch, from)),
                Effect::Record(RecordEffect::Unwatch(_)) => self.watch = None,
                Effect::AwaitResponseExpiry(id) => self.settling.push(id),
                Effect::Exit => self.exited = true,
                Effect::Tell(notice) => self.notices.push(notice),
                Effect::SaveState(saved) => self.saved = Some(saved),
                Effect::DeleteState => self.saved = None,
                other => panic!("unexpected effect of a bare candidate: {other:?}"),
            }
        }
        let due = self.candidate.poll_timeout();
        assert!(due.is_none_or(|at| at > self.now()), "a hot loop: due at {due:?}, now {:?}", self.now());
    }
}

fn reading(now: Duration) -> ClockReading {
    let nanos = u64::try_from(now.as_nanos()).expect("a test lasts some hours at most");
    let wall = 1_700_000_000_000_000_000 + i64::try_from(nanos).expect("a test lasts some hours at most");
    ClockReading { boot: Instant::from_nanos(nanos), wall: WallTime::from_unix_nanos(wall) }
}

/// Whether a request would release the lock.
pub fn releases(request: &RecordRequest) -> bool {
    matches!(&request.call, RecordCall::Write(write) if write.spec.holder.is_none())
}
