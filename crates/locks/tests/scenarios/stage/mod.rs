//! Processes with [`Locks`], their owners, and one modelled store, under one clock. A test fails if two owners ever
//! have valid answers for one slot.

mod members;

use std::collections::{BTreeMap, VecDeque};
use std::ops::{Index, IndexMut};
use std::time::Duration;

use bellwether_locks::FailoverOperation::{ReadServer, WriteServer};
use bellwether_locks::{
    Answer, Call, Failure, Grant, GroupName, ListParameters, LockEffect, LockEvent, LockName, LockNotice, LockSettings,
    Locks, Operation, Reply, Request, RequestKind, ServerRecord, SessionId, ShardReply, Slot, Space, Subject, Ticket,
    VALID_FOR_MAX, WatchReport,
};
use bellwether_types::ids::{Epoch, Identity, Revision, Server};
use bellwether_types::owner::Owner;
use bellwether_types::time::{ClockReading, Instant, WallTime};
use bellwether_types::timings::{Timings, TimingsRequest};
use models::{ClaimStore, StoreKind};

pub const SECOND: Duration = Duration::from_secs(1);
/// The default.
pub const LEASE: Duration = Duration::from_secs(15);
/// What one renewal gives: the lease less the safety margin.
pub const RIGHT: Duration = Duration::from_secs(12);
/// The stores in which the processes end each other's sessions.
pub const WITHOUT_EXPIRY: [StoreKind; 3] = [StoreKind::Lease, StoreKind::File, StoreKind::Postgres];
/// The boot clock at the beginning. Earlier instants must exist, because the core subtracts.
const UPTIME: Duration = Duration::from_hours(3);
/// No scenario needs half as many. A process that repeats a call without a pause then fails its test at once.
const STEPS_MAX: u32 = 30_000;

pub type Outcome = Result<Answer, Failure>;

/// What the network does with a call.
pub enum Route {
    Arrives,
    /// It fails, and the store never sees it.
    Lost,
    /// It is still on its way after this round trip.
    Delayed,
    /// It ends like this, in place of the store's answer.
    Ends(Outcome),
}

impl Route {
    pub const fn lost_if(is_lost: bool) -> Self {
        if is_lost { Self::Lost } else { Self::Arrives }
    }

    pub const fn delayed_if(is_delayed: bool) -> Self {
        if is_delayed { Self::Delayed } else { Self::Arrives }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Watch {
    Works,
    LosesReleases,
    /// As behind a pooler in transaction mode.
    NeverBegins,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Life {
    Runs,
    /// None of its calls reaches the store.
    CutOff,
    /// It handles nothing, as if it were dead.
    Frozen,
    Exited,
}

pub struct Process {
    pub locks: Locks,
    pub life: Life,
    /// How far its wall clock has been set forward.
    pub wall_ahead: Duration,
    /// Its calls and reports take so much longer.
    pub distance: Duration,
    /// The process that its next requests name.
    pub client: Option<bellwether_locks::Process>,
    pub notices: Vec<LockNotice>,
    pub is_watching: bool,
    /// The owner asks for its shards again after each reply, with these parameters.
    pub member: Option<ListParameters>,
    /// The name under which it asks for shards.
    pub member_name: Owner,
    /// The owner's last list, and the end of its answers.
    pub shards: Vec<(u16, Revision)>,
    pub until: Duration,
    /// The indexes under `stopping` in that list.
    pub stopping: Vec<u16>,
    /// A list has come after the end of the one before.
    pub has_lapsed: bool,
    inbox: VecDeque<LockEvent>,
    /// A process at a distance gets its next events then.
    delivery: Option<Duration>,
    open: Vec<Call>,
}

pub struct Stage {
    pub kind: StoreKind,
    pub group: GroupName,
    pub store: ClaimStore,
    pub now: Duration,
    pub round_trip: Duration,
    pub watch: Watch,
    /// The calls that have ended, with their process.
    pub calls: Vec<(usize, Operation, Outcome)>,
    processes: Vec<Process>,
    /// The name and the owner of each request, by its ticket.
    asked: Vec<(LockName, Owner)>,
    replies: BTreeMap<Ticket, Reply>,
    shard_replies: BTreeMap<Ticket, ShardReply>,
    /// The last owner of each slot, with the end of its answers.
    rights: BTreeMap<Slot, (usize, Owner, Duration)>,
    overlap: Option<String>,
    steps: u32,
}

pub fn lock(name: &str) -> LockName {
    LockName::parse(name).expect("it is short")
}

pub fn group() -> GroupName {
    GroupName::parse("g").expect("it is short")
}

pub fn owner(name: &str) -> Owner {
    Owner::parse(name).expect("it is short")
}

pub const fn take_within(wait: Duration) -> RequestKind {
    RequestKind::Take { of: 1, wait, valid_for: VALID_FOR_MAX }
}

pub const fn list(of: u16, valid_for: Duration) -> ListParameters {
    let mut parameters = ListParameters::new(of, valid_for);
    parameters.wait = valid_for;
    parameters
}

pub fn reads_shards(operation: &Operation) -> bool {
    matches!(operation, Operation::Read { name, .. } if name.space() == Space::Shards)
}

/// Another process writes PostgreSQL's server record with this lease, and so allows claims.
pub fn write_server(store: &mut ClaimStore, longest_lease: Duration) {
    let now = Instant::from_nanos(0).after(UPTIME);
    let mut apply = |server, operation| {
        store.apply(now, &Call { subject: Subject::Session, server, operation: Operation::Failover(operation) })
    };
    let Ok(Answer::Server(found)) = apply(Server::ONLY, ReadServer) else { panic!("it is PostgreSQL") };
    let record = ServerRecord { open_on: found.server, longest_lease, raise: None };
    assert!(matches!(apply(found.server, WriteServer(found.unchanged().version, record)), Ok(Answer::Written(_))));
}

impl Stage {
    /// With this many processes, which have the default timings and the names `p0`, `p1` and so on.
    pub fn new(kind: StoreKind, processes: usize) -> Self {
        let mut stage = Self {
            kind,
            group: group(),
            store: ClaimStore::new(kind),
            now: Duration::ZERO,
            round_trip: Duration::from_millis(1),
            watch: Watch::Works,
            calls: Vec::new(),
            processes: Vec::new(),
            asked: Vec::new(),
            replies: BTreeMap::new(),
            shard_replies: BTreeMap::new(),
            rights: BTreeMap::new(),
            overlap: None,
            steps: 0,
        };
        for _ in 0..processes {
            stage.start(LEASE);
        }
        stage
    }

    /// Process 0 holds the lock `n`.
    pub fn held(kind: StoreKind, processes: usize) -> (Self, Grant) {
        let mut stage = Self::new(kind, processes);
        let grant = stage.take(0, "n");
        (stage, grant)
    }

    /// Returns the number of the new process.
    pub fn start(&mut self, lease: Duration) -> usize {
        self.start_as(self.processes.len(), lease)
    }

    /// The process dies, and so do its owners.
    pub fn kill(&mut self, process: usize) {
        self[process].life = Life::Frozen;
        self.rights.retain(|_, (at, ..)| *at != process);
    }

    /// Starts a process with the name of this one.
    pub fn start_as(&mut self, replica: usize, lease: Duration) -> usize {
        // The sessions then have the order of their processes.
        self.start_with_seed(replica, lease, (self.processes.len() as u64 + 1) * 0x1_0004)
    }

    pub fn start_with_seed(&mut self, replica: usize, lease: Duration, seed: u64) -> usize {
        self.start_with_timings(replica, TimingsRequest { lease_ttl: Some(lease), ..TimingsRequest::default() }, seed)
    }

    pub fn start_with_timings(&mut self, replica: usize, timings: TimingsRequest, seed: u64) -> usize {
        let (number, timings) = (self.processes.len(), Timings::new(timings));
        let settings = LockSettings {
            identity: Identity::new(&format!("p{replica}")),
            epoch: Epoch(0),
            timings: timings.expect("the defaults fit"),
            store: self.kind.capabilities(),
            seed,
        };
        self.processes.push(Process {
            locks: Locks::new(settings),
            life: Life::Runs,
            wall_ahead: Duration::ZERO,
            distance: Duration::ZERO,
            client: None,
            notices: Vec::new(),
            is_watching: false,
            member: None,
            member_name: owner("a"),
            shards: Vec::new(),
            until: Duration::ZERO,
            stopping: Vec::new(),
            has_lapsed: false,
            inbox: VecDeque::new(),
            delivery: None,
            open: Vec::new(),
        });
        number
    }

    pub fn boot(&self) -> Instant {
        Instant::from_nanos(0).after(UPTIME + self.now)
    }

    /// The stored sessions, in the order of their processes.
    pub fn sessions(&self) -> Vec<SessionId> {
        self.store.sessions().keys().copied().collect()
    }

    pub fn count(&self, is_counted: impl Fn(&Operation) -> bool) -> usize {
        self.calls.iter().filter(|(_, operation, _)| is_counted(operation)).count()
    }

    /// Whether no slot has had two owners. This replaces the check at the end of the test.
    pub fn had_one_owner(mut self) -> bool {
        self.overlap.take().is_none()
    }

    /// The test breaks a condition of the guarantee, so the answers given so far promise nothing.
    pub fn excuse_holders(&mut self) {
        self.rights.clear();
    }

    // ---- owners

    pub fn tell(&mut self, process: usize, event: LockEvent) {
        self.handle(process, Some(event));
    }

    /// The owner `a` of this process sends a request.
    pub fn send(&mut self, process: usize, name: &str, kind: RequestKind) -> Ticket {
        self.send_as(process, "a", name, kind)
    }

    pub fn send_as(&mut self, process: usize, by: &str, name: &str, kind: RequestKind) -> Ticket {
        let ticket = self.ticket(lock(name), owner(by));
        if kind == RequestKind::Release {
            self.rights.retain(|slot, (at, who, _)| (&slot.name, *at, who.as_str()) != (&lock(name), process, by));
        }
        let request = Request { name: lock(name), owner: owner(by), kind, process: self[process].client.clone() };
        self.tell(process, LockEvent::Request(ticket, request));
        ticket
    }

    pub fn reply(&self, ticket: Ticket) -> Option<&Reply> {
        self.replies.get(&ticket)
    }

    pub fn wait_for(&mut self, ticket: Ticket) -> Reply {
        self.play_until(|stage| stage.replies.contains_key(&ticket));
        self.replies[&ticket].clone()
    }

    pub fn ask(&mut self, process: usize, name: &str, kind: RequestKind) -> Reply {
        let ticket = self.send(process, name, kind);
        self.wait_for(ticket)
    }

    /// Waits for the lock, for some leases if necessary.
    pub fn take(&mut self, process: usize, name: &str) -> Grant {
        match self.ask(process, name, take_within(LEASE * 20)) {
            Reply::Granted(grant) => grant,
            other => panic!("{:?}: {other:?}", self.kind),
        }
    }

    pub fn keep(&mut self, process: usize, grant: Grant) -> Reply {
        self.ask(process, "n", RequestKind::Keep { token: grant.term.token, valid_for: VALID_FOR_MAX })
    }

    fn ticket(&mut self, name: LockName, owner: Owner) -> Ticket {
        self.asked.push((name, owner));
        Ticket(self.asked.len() as u64 - 1)
    }

    // ---- time

    pub fn play(&mut self, time: Duration) {
        self.play_with(time, |_, _, _| Route::Arrives);
    }

    /// `route` gets the store, and each open call with its process.
    pub fn play_with(&mut self, time: Duration, mut route: impl FnMut(&mut ClaimStore, usize, &Call) -> Route) {
        let end = self.now + time;
        while self.now < end {
            self.step(end, &mut route);
        }
    }

    /// Returns how long it took.
    pub fn play_until(&mut self, is_done: impl Fn(&Self) -> bool) -> Duration {
        let (began, end) = (self.now, self.now + LEASE * 30);
        while !is_done(self) {
            assert!(self.now < end, "{:?}: it does not happen", self.kind);
            self.step(end, &mut |_, _, _| Route::Arrives);
        }
        self.now.saturating_sub(began)
    }

    /// One round trip passes, or the time until the next timeout.
    fn step(&mut self, end: Duration, route: &mut impl FnMut(&mut ClaimStore, usize, &Call) -> Route) {
        self.steps += 1;
        assert!(self.steps < STEPS_MAX, "{:?}: it never comes to rest; last: {:?}", self.kind, self.calls.last());
        let active: Vec<_> = (0..self.processes.len()).filter(|at| self[*at].is_active()).collect();
        let timeouts = active.iter().filter_map(|at| self[*at].locks.poll_timeout()).chain(self.store.next_expiry());
        let idle = timeouts.map(|at| at.since(self.boot())).fold(end.saturating_sub(self.now), Duration::min);
        let is_busy = self.store.has_reports() || active.iter().any(|at| self[*at].is_busy());
        self.now += if is_busy { self.round_trip } else { idle };
        let now = self.boot();
        self.store.expire(now);
        for &at in &active {
            for call in std::mem::take(&mut self[at].open) {
                let way = if self[at].life == Life::CutOff { Route::Lost } else { route(&mut self.store, at, &call) };
                let outcome = match way {
                    Route::Arrives => self.store.apply(now, &call),
                    Route::Lost => Err(Failure::Unavailable("no answer".into())),
                    Route::Ends(outcome) => outcome,
                    Route::Delayed => {
                        self[at].open.push(call);
                        continue;
                    }
                };
                self[at].inbox.push_back(LockEvent::Answered(call.subject, outcome.clone()));
                self.calls.push((at, call.operation, outcome));
            }
        }
        self.report();
        for at in active {
            let time = self.now;
            for event in self[at].take_events(time) {
                self.handle(at, Some(event));
            }
            if self[at].locks.poll_timeout().is_some_and(|due| due <= now) {
                self.handle(at, None);
                assert!(self[at].locks.poll_timeout().is_none_or(|due| due > now), "the timeout is due again");
            }
        }
    }

    fn report(&mut self) {
        for report in self.store.take_reports() {
            let is_release = matches!(&report, WatchReport::Released(slot, _) if slot.name.space() != Space::Members);
            if !is_release || self.watch != Watch::LosesReleases {
                for process in self.processes.iter_mut().filter(|it| it.is_watching && it.life != Life::CutOff) {
                    process.inbox.push_back(LockEvent::Watch(report.clone()));
                }
            }
        }
    }

    fn handle(&mut self, at: usize, event: Option<LockEvent>) {
        let wall = WallTime::from_unix_nanos(1 << 60).after(self.now + self[at].wall_ahead);
        let now = ClockReading { boot: self.boot(), wall };
        match event {
            Some(event) => self[at].locks.handle_event(now, event),
            None => self[at].locks.handle_timeout(now),
        }
        while let Some(effect) = self[at].locks.poll_effect() {
            match effect {
                LockEffect::Call(call) => {
                    assert!(self[at].open.iter().all(|open| open.subject != call.subject), "a second {call:?}");
                    self[at].open.push(call);
                }
                LockEffect::Reply(ticket, reply) => {
                    if let Reply::Granted(grant) = reply {
                        self.grant(at, ticket, grant.index, grant.valid_for);
                    }
                    assert_eq!(self.replies.insert(ticket, reply), None, "a second reply");
                }
                LockEffect::ShardReply(ticket, reply) => {
                    let list = if let ShardReply::Listed(list) = &reply { Some(list) } else { None };
                    list.inspect(|list| self.on_list(at, ticket, list));
                    self.ask_again(at, list.map(|list| list.version));
                    assert_eq!(self.shard_replies.insert(ticket, reply), None, "a second reply");
                }
                LockEffect::Watch => {
                    self[at].is_watching = self.watch != Watch::NeverBegins;
                    let report = if self[at].is_watching { WatchReport::Began } else { WatchReport::Ended };
                    self[at].inbox.push_back(LockEvent::Watch(report));
                }
                LockEffect::Unwatch => self[at].is_watching = false,
                LockEffect::Tell(notice) => self[at].notices.push(notice),
                LockEffect::Exit => self[at].life = Life::Exited,
            }
        }
    }

    fn grant(&mut self, at: usize, Ticket(ticket): Ticket, index: u16, valid_for: Duration) {
        let (name, owner) = self.asked[usize::try_from(ticket).expect("it is an index")].clone();
        let (slot, mut until) = (name.slot(index), self.now + valid_for);
        match self.rights.get(&slot) {
            Some((process, last, end)) if (*process, last) == (at, &owner) => until = until.max(*end),
            Some(last) if self.now < last.2 => {
                self.overlap = Some(format!("{slot:?} at {:?}: {at}, {last:?}", self.now));
            }
            Some(_) | None => {}
        }
        self.rights.insert(slot, (at, owner, until));
    }
}

impl Process {
    fn is_active(&self) -> bool {
        matches!(self.life, Life::Runs | Life::CutOff)
    }

    fn take_events(&mut self, now: Duration) -> VecDeque<LockEvent> {
        if self.inbox.is_empty() || now < *self.delivery.get_or_insert(now + self.distance) {
            return VecDeque::new();
        }
        self.delivery = None;
        std::mem::take(&mut self.inbox)
    }

    fn is_busy(&self) -> bool {
        !self.inbox.is_empty() || !self.open.is_empty()
    }

    /// How long it has said that it waits after a deletion.
    pub fn deletion_wait(&self) -> Option<Duration> {
        self.notices.iter().find_map(|it| if let LockNotice::Deletion(wait) = it { Some(*wait) } else { None })
    }
}

impl Index<usize> for Stage {
    type Output = Process;

    fn index(&self, at: usize) -> &Process {
        &self.processes[at]
    }
}

impl IndexMut<usize> for Stage {
    fn index_mut(&mut self, at: usize) -> &mut Process {
        &mut self.processes[at]
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        assert!(
            std::thread::panicking() || self.overlap.is_none(),
            "{:?} has two owners: {:?}",
            self.kind,
            self.overlap
        );
    }
}

/// Makes a test that the scenario returns `true`, and a control: it returns `false` without this protection.
macro_rules! rule {
    ($name:ident, $protection:ident, $scenario:expr) => {
        mod $name {
            use super::*;

            #[test]
            fn holds() {
                assert!($scenario);
            }

            #[cfg(feature = "sabotage")]
            #[test]
            fn control() {
                use bellwether_types::protections::Sabotage;
                Sabotage::turn_on(Some(Sabotage::$protection));
                assert!(!$scenario);
            }
        }
    };
}

pub(super) use rule;
