//! One candidate in a test. The test moves the clock, and etcd answers when the test tells it to. Until then, the
//! effects wait here.

mod answers;
mod rivals;
mod seen;

use std::time::Duration;

use bellwether_election::etcd::{Call, EtcdEffect, Operation, WatchTarget};
use bellwether_election::{
    Candidate, Effect, Event, Held, LabelUpdate, LockKind, Notice, PublicState, Role, SavedState, Settings,
};
use bellwether_types::ids::{EndpointId, Identity, LeaseId, OpId, Revision, StreamId, WatchId};
use bellwether_types::time::{ClockReading, Instant, WallTime};
use bellwether_types::timings::{Timings, TimingsRequest};

pub use answers::{Pending, failed};
pub use rivals::{candidate_lease, candidate_name};

use crate::etcd::{EtcdModel, nanos};

pub const ME: &str = "web-1";
pub const RIVAL: &str = "web-0";
pub const RIVAL_LEASE: LeaseId = LeaseId(4711);
/// The default timings: T is the lease TTL, K the keep-alive interval, R the attempt timeout, M the safety margin, and
/// HEDGE the delay before a request is also sent to another endpoint.
pub const T: Duration = Duration::from_secs(15);
pub const K: Duration = Duration::from_secs(5);
pub const R: Duration = Duration::from_millis(2500);
pub const M: Duration = Duration::from_secs(3);
pub const HEDGE: Duration = Duration::from_millis(500);
/// The longest time that an answer promises, and that a process which stops waits for answers and its application.
pub const V: Duration = Duration::from_secs(1);
pub const DRAIN: Duration = Duration::from_secs(10);
pub const COOLDOWN: Duration = Duration::from_secs(30);
/// The longest time that a candidate lets the heir go first.
pub const CLAIM_DELAY_MAX: Duration = Duration::from_millis(200);
/// The shorter HEDGE of releases and claims: between a release and a claim there is no leader.
pub const HANDOVER_HEDGE: Duration = Duration::from_millis(100);
/// The time between the release of the lock at exit and the revocation of the lease.
pub const REVOKE_DELAY: Duration = Duration::from_millis(20);
pub const NANO: Duration = Duration::from_nanos(1);
pub const MILLI: Duration = Duration::from_millis(1);

/// More timeouts than an hour of any test here needs.
const TIMEOUTS_MAX: usize = 20_000;

/// A watch that is open.
#[derive(Clone, Debug)]
pub struct OpenedWatch {
    pub id: WatchId,
    pub endpoint: EndpointId,
    pub target: WatchTarget,
    pub from: Revision,
    created: bool,
}

/// A candidate with the default timings and one endpoint.
pub fn bare() -> Settings {
    let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
    Settings::bare(Identity::new(ME), timings, LockKind::etcd(1), 1)
}

/// The lease in a leader's saved state.
pub fn lease_of(saved: &SavedState) -> LeaseId {
    let Held::EtcdLease { lease, .. } = saved.held else { panic!("the lock is in etcd: {saved:?}") };
    lease
}

pub struct CandidateTest {
    pub etcd: EtcdModel,
    /// A second cluster, and the endpoint that belongs to it.
    pub other_cluster: Option<(EndpointId, EtcdModel)>,
    /// An endpoint at which no server listens.
    pub is_down: Option<EndpointId>,
    candidate: Candidate,
    boot: u64,
    wall: i64,
    pending: Vec<Pending>,
    watches: Vec<OpenedWatch>,
    closed: Vec<StreamId>,
    settling: Vec<OpId>,
    publications: Vec<LabelUpdate>,
    /// The orders for the work that the test has not read yet.
    pub orders: Vec<Effect>,
    /// The saved state for the next process.
    pub saved: Option<SavedState>,
    pub redials: Vec<EndpointId>,
    notices: Vec<Notice>,
    /// The effects of each turn that had effects, in their order.
    pub turns: Vec<Vec<Effect>>,
    exited: bool,
}

impl CandidateTest {
    /// A candidate that has just started, with the default timings and one endpoint.
    pub fn new() -> Self {
        Self::of(bare())
    }

    /// The same, but the candidate publishes its role.
    pub fn publishing() -> Self {
        Self::of(Settings { labels_pod: true, ..bare() })
    }

    pub fn with_endpoints(count: usize) -> Self {
        Self::with(TimingsRequest::default(), count, 1)
    }

    pub fn with_timings(timings: TimingsRequest) -> Self {
        Self::with(timings, 1, 1)
    }

    pub fn with(timings: TimingsRequest, endpoints: usize, seed: u64) -> Self {
        let timings = Timings::new(timings).expect("the timings of a test are valid");
        Self::of(Settings::bare(Identity::new(ME), timings, LockKind::etcd(endpoints), seed))
    }

    /// A candidate with these settings, and a new etcd.
    pub fn of(settings: Settings) -> Self {
        Self::among(EtcdModel::new(), nanos(Duration::from_hours(1)), settings, None)
    }

    /// The process dies. After this time, another process of the same candidate starts on the same machine.
    pub fn restarted(self, after: Duration, settings: Settings) -> Self {
        let boot = self.boot + nanos(after);
        let mut etcd = self.etcd;
        etcd.expire(boot);
        let kept = settings.recovery.saved_state().cloned();
        Self::among(etcd, boot, settings, kept)
    }

    fn among(etcd: EtcdModel, boot: u64, settings: Settings, saved: Option<SavedState>) -> Self {
        let wall = 1_700_000_000_000_000_000;
        let now = ClockReading { boot: Instant::from_nanos(boot), wall: WallTime::from_unix_nanos(wall) };
        let mut scene = Self {
            etcd,
            other_cluster: None,
            is_down: None,
            candidate: Candidate::new(settings, now),
            boot,
            wall,
            pending: Vec::new(),
            watches: Vec::new(),
            closed: Vec::new(),
            settling: Vec::new(),
            publications: Vec::new(),
            orders: Vec::new(),
            saved,
            redials: Vec::new(),
            notices: Vec::new(),
            turns: Vec::new(),
            exited: false,
        };
        scene.take_effects();
        scene
    }

    /// All endpoints have answered their first probe. Before that, they get no other request.
    pub fn after_probes(mut self) -> Self {
        while self.is_pending(Operation::Probe) {
            self.answer(Operation::Probe);
        }
        self
    }

    /// The first read is answered too. It shows the raft term, so a lease is requested.
    pub fn after_first_read(self) -> Self {
        let mut scene = self.after_probes();
        scene.answer(Operation::Observe);
        scene
    }

    /// A leader that is the only candidate.
    pub fn leader(mut self) -> Self {
        self.answer_all();
        assert!(self.leads(), "the only candidate leads: {:?}", self.view());
        self.notices.clear();
        self
    }

    /// The heir: a standby directly behind a rival, which leads.
    pub fn heir(self) -> Self {
        self.behind(1)
    }

    /// A standby behind a rival that leads and another standby.
    pub fn third(mut self) -> Self {
        self.rival_registers(RIVAL, RIVAL_LEASE);
        self.rival_claims(RIVAL, RIVAL_LEASE);
        self.rival_registers("web-0b", LeaseId(4712));
        self.standing_by()
    }

    /// A standby behind this many candidates in all: a rival that leads, and other standbys.
    pub fn behind(mut self, others: usize) -> Self {
        self.rival_registers(RIVAL, RIVAL_LEASE);
        self.rival_claims(RIVAL, RIVAL_LEASE);
        for place in 1..others {
            self.rival_registers(&candidate_name(place), candidate_lease(place));
        }
        self.standing_by()
    }

    fn standing_by(mut self) -> Self {
        self.answer_all();
        assert_eq!(self.state(), PublicState::Standby);
        self.notices.clear();
        self
    }

    // ---- the clock

    pub fn now(&self) -> ClockReading {
        ClockReading { boot: Instant::from_nanos(self.boot), wall: WallTime::from_unix_nanos(self.wall) }
    }

    /// Time passes. The candidate's timeouts are handled, but no request is answered.
    pub fn pass(&mut self, duration: Duration) {
        self.run(duration, false);
    }

    /// Time passes and etcd answers everything at once.
    pub fn live(&mut self, duration: Duration) {
        self.run(duration, true);
    }

    /// Time passes while the process is frozen: it handles nothing.
    pub fn freeze(&mut self, duration: Duration) {
        self.move_clock_to(self.boot + nanos(duration));
    }

    /// The wall clock runs ahead, because it was set or because the boot clock stood still.
    pub fn wall_jumps(&mut self, duration: Duration) {
        self.wall += i64::try_from(duration.as_nanos()).expect("a jump of less than 292 years");
    }

    /// Tells the candidate the time although no timeout is due.
    pub fn wake(&mut self) {
        self.candidate.handle_timeout(self.now());
        self.take_effects();
    }

    /// Time passes. etcd receives every request, but none of its answers arrives.
    pub fn unheard(&mut self, duration: Duration) {
        let end = self.boot + nanos(duration);
        for _ in 0..TIMEOUTS_MAX {
            for pending in std::mem::take(&mut self.pending) {
                self.apply(&pending);
            }
            let next = self.candidate.poll_timeout().map_or(end, Instant::nanos);
            self.move_clock_to(next.min(end));
            if next > end {
                return;
            }
            self.wake();
        }
        panic!("more than {TIMEOUTS_MAX} timeouts in {duration:?}");
    }

    fn run(&mut self, duration: Duration, answering: bool) {
        let end = self.boot + nanos(duration);
        for _ in 0..TIMEOUTS_MAX {
            if answering {
                self.answer_all();
            }
            match self.candidate.poll_timeout() {
                Some(at) if at.nanos() <= end => {
                    self.assert_nothing_is_due_before(at);
                    self.move_clock_to(at.nanos());
                    self.wake();
                }
                Some(_) | None => {
                    self.move_clock_to(end);
                    if answering {
                        self.answer_all();
                    }
                    return;
                }
            }
        }
        panic!("more than {TIMEOUTS_MAX} timeouts in {duration:?}");
    }

    /// The driver sleeps until the deadline. So whatever the candidate reports a moment earlier, it would report late.
    fn assert_nothing_is_due_before(&mut self, deadline: Instant) {
        let before = self.notices.len();
        self.move_clock_to(deadline.nanos() - 1);
        if self.view().lead.is_none() || self.leads() {
            self.wake();
            assert_eq!(self.notices[before..], [], "the candidate had no deadline for this");
        }
    }

    fn move_clock_to(&mut self, boot: u64) {
        self.wall += i64::try_from(boot - self.boot).expect("time moves forward, by less than 292 years");
        self.boot = boot;
        self.etcd.expire(boot);
    }

    // ---- what the candidate does

    /// Feeds one event in the same way as the driver: timeouts that are due come first.
    pub fn event(&mut self, event: impl Into<Event>) {
        if self.candidate.poll_timeout().is_some_and(|at| at <= self.now().boot) {
            self.candidate.handle_timeout(self.now());
        }
        self.candidate.handle_event(self.now(), event.into());
        self.take_effects();
    }

    fn take_effects(&mut self) {
        let mut turn = Vec::new();
        while let Some(effect) = self.candidate.poll_effect() {
            turn.push(effect.clone());
            match effect {
                Effect::Heartbeat(effect) => panic!("a candidate without a deputy has sent {effect:?}"),
                Effect::Etcd(EtcdEffect::Request(request)) => {
                    let remembered = self.saved.as_ref().map(lease_of);
                    assert!(
                        !matches!(request.call, Call::DeleteLock { lease, .. } | Call::Revoke { lease } if Some(lease) == remembered),
                        "{:?} although the term is still remembered",
                        request.call
                    );
                    self.pending.push(Pending::Call(request));
                }
                Effect::Etcd(EtcdEffect::KeepAlive { stream, endpoint, lease }) => {
                    assert!(!self.closed.contains(&stream), "a keep-alive on {stream:?}, which was closed");
                    self.pending.push(Pending::KeepAlive { stream, endpoint, lease });
                }
                Effect::Etcd(EtcdEffect::CloseStream(stream)) => self.closed.push(stream),
                Effect::Etcd(EtcdEffect::Redial(endpoint)) => self.redials.push(endpoint),
                Effect::Etcd(EtcdEffect::Watch { watch, endpoint, target, from }) => {
                    self.watches.push(OpenedWatch { id: watch, endpoint, target, from, created: false });
                }
                Effect::Etcd(EtcdEffect::Unwatch(watch)) => self.watches.retain(|open| open.id != watch),
                Effect::AwaitResponseExpiry(id) => self.settling.push(id),
                Effect::SetLabel(publication) => self.publications.push(publication),
                Effect::StartWork { .. }
                | Effect::ExtendWork { .. }
                | Effect::DrainWork { .. }
                | Effect::StopWork { .. } => {
                    self.orders.push(effect);
                }
                Effect::Record(effect) => unreachable!("the lock is in etcd, but {effect:?} is for a Lease"),
                Effect::SaveState(saved) => self.saved = Some(saved),
                Effect::DeleteState => self.saved = None,
                Effect::Tell(notice) => self.notices.push(notice),
                Effect::Exit => self.exited = true,
            }
        }
        if !turn.is_empty() {
            self.turns.push(turn);
        }
        if let Some(at) = self.candidate.poll_timeout() {
            assert!(at > self.now().boot, "a hot loop: due at {at:?}, now {:?}", self.now().boot);
        }
    }

    pub fn settle_answers(&mut self) {
        let id = self.settling.pop().expect("the candidate waits for answers to settle");
        self.event(Event::ResponsesExpired { id });
    }

    pub fn is_settling(&self) -> bool {
        !self.settling.is_empty()
    }

    pub fn settling(&self) -> &[OpId] {
        &self.settling
    }

    // ---- what the cluster is shown

    pub fn publications(&self) -> &[LabelUpdate] {
        &self.publications
    }

    /// The role published last.
    pub fn role(&self) -> Role {
        self.publications.last().expect("a candidate publishes a role when it starts").role.clone()
    }

    /// The role published last is now visible in the cluster.
    pub fn role_is_seen(&mut self) {
        let id = self.publications.last().expect("a candidate publishes a role when it starts").id;
        self.event(Event::LabelSet { id });
    }

    /// Waits at most one interval for the next keep-alive, and returns its stream.
    pub fn until_next_keep_alive(&mut self) -> StreamId {
        for _ in 0..TIMEOUTS_MAX {
            if let Some(Pending::KeepAlive { stream, .. }) =
                self.pending.iter().find(|pending| pending.operation() == Operation::KeepAlive)
            {
                return *stream;
            }
            let at = self.candidate.poll_timeout().expect("a held lease is renewed");
            self.move_clock_to(at.nanos());
            self.wake();
        }
        panic!("no keep-alive after {TIMEOUTS_MAX} timeouts");
    }
}
