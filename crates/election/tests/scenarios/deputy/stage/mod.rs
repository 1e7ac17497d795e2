//! Several candidates, their heartbeats and one store. All that can arrive does so at once. The stage fails a test as
//! soon as two candidates lead.

mod store;

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, EtcdEffect, EtcdEvent, Operation};
use bellwether_election::{
    Candidate, Effect, Event, HeartbeatEffect, HeartbeatEvent, HeartbeatKey, LockKind, Notice, Peer, RecordCall,
    RecordEffect, RecordError, RecordErrorKind, RecordEvent, Recovery, SavedState, Settings, StandbyMessage, View,
};
use bellwether_types::ids::{CallerId, DialId, Identity, MachineId, Nonce, Term};
use bellwether_types::time::{ClockReading, Instant, WallTime};
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

use self::store::Connection;
pub use self::store::{ETCD, LEASE, ROW, STORES, Store};
use crate::etcd::error;

/// P is the failover time, T the lease, M its margin, K the keep-alive interval, and SESSION the lease of a standby.
pub const P: Duration = Duration::from_secs(3);
pub const T: Duration = Duration::from_secs(60);
pub const M: Duration = Duration::from_secs(12);
pub const K: Duration = Duration::from_secs(10);
pub const SESSION: Duration = Duration::from_secs(15);
/// The longest time from a standby's start to its call.
pub const CALL_DELAY: Duration = Duration::from_millis(2100);
/// Longer than the pause after a failed request, and than a listed standby waits before it claims.
pub const MOMENT: Duration = Duration::from_millis(600);
/// The replicas, in the order of their starts.
pub const A: usize = 0;
pub const B: usize = 1;
pub const C: usize = 2;
/// More events than any instant here has.
const EVENTS_MAX: usize = 2_000;

#[expect(clippy::struct_excessive_bools, reason = "each is a fault of its own")]
pub struct Replica {
    candidate: Candidate,
    settings: Settings,
    connection: Connection,
    /// What its next process finds in `--state-dir`.
    pub saved: Option<SavedState>,
    /// It handles nothing, and its connections stay open. To the others, its machine is lost.
    pub is_frozen: bool,
    /// Its heartbeats wait, in both directions.
    pub is_cut_off: bool,
    /// The store's answers and changes wait for it. Its requests arrive.
    pub hears_no_store: bool,
    /// The heartbeat's messages for it wait. Its own arrive.
    pub hears_no_heartbeat: bool,
    /// Each of its requests takes this long to reach the store.
    pub latency: Duration,
    /// Nobody can connect to its heartbeat port.
    pub is_blocked: bool,
    /// No watch reports anything to it.
    pub is_behind_pooler: bool,
    /// The store refuses its writes. etcd refuses all its requests, and still answers its keep-alives.
    pub is_refused: bool,
    /// Its work ends only when the test says so.
    pub has_slow_work: bool,
    reaches_store: bool,
    /// What it has done since [`Stage::forget`].
    pub effects: Vec<Effect>,
}

impl Replica {
    pub fn view(&self) -> &View {
        self.candidate.view()
    }

    /// The driver sleeps until the deadline. So whatever a second turn at this instant would do is done too late.
    fn assert_idle(&self, now: ClockReading) {
        let mut woken = self.candidate.clone();
        woken.handle_timeout(now);
        assert_eq!((woken.poll_effect(), woken.poll_timeout()), (None, self.candidate.poll_timeout()));
    }

    fn hears(&self, event: &Event) -> bool {
        let is_of_store = matches!(event, Event::Etcd(_) | Event::Record(_));
        let is_heartbeat = matches!(event, Event::Heartbeat(_));
        !(self.is_frozen || (self.hears_no_store && is_of_store) || (self.hears_no_heartbeat && is_heartbeat))
    }

    pub fn count(&self, is_meant: impl Fn(&Effect) -> bool) -> usize {
        self.effects.iter().filter(|effect| is_meant(effect)).count()
    }

    pub fn has_told(&self, is_meant: impl Fn(&Notice) -> bool) -> bool {
        self.count(|effect| matches!(effect, Effect::Tell(notice) if is_meant(notice))) > 0
    }

    pub fn pings(&self) -> usize {
        self.count(|effect| matches!(effect, Effect::Heartbeat(HeartbeatEffect::Ping(..))))
    }

    /// The writes of a record, or those that name or dismiss a deputy in etcd.
    pub fn writes(&self) -> usize {
        self.count(|effect| match effect {
            Effect::Etcd(EtcdEffect::Request(request)) => request.call.operation() == Operation::Appoint,
            Effect::Record(RecordEffect::Request(request)) => request.call != RecordCall::Read,
            _ => false,
        })
    }
}

#[derive(Clone, Copy, PartialEq)]
struct Link {
    standby: (usize, DialId),
    leader: (usize, CallerId),
}

pub struct Stage {
    pub store: Store,
    pub replicas: Vec<Replica>,
    /// How long no replica has led since [`Stage::forget`].
    pub gap: Duration,
    kind: LockKind,
    timings: Timings,
    now: Instant,
    links: Vec<Link>,
    /// The sender, the receiver and the event. Only for a heartbeat do the two differ.
    mail: VecDeque<(usize, usize, Event)>,
    /// The requests that are on their way to the store, each with its arrival and its sender.
    requests: VecDeque<(Instant, usize, Effect)>,
    /// The last number that a process or a connection has got.
    serial: u64,
}

impl Stage {
    /// A leads alone, with a long lease.
    pub fn new(kind: LockKind) -> Self {
        let request = TimingsRequest {
            lease_ttl: Some(T),
            failover_time: Some(P),
            stop_time: StopTime::Default,
            ..TimingsRequest::default()
        };
        Self::alone(kind, Timings::new(request).expect("the timings are valid"))
    }

    fn alone(kind: LockKind, timings: Timings) -> Self {
        // A failing test then shows its store.
        println!("{kind:?}");
        let (store, now, gap) = (Store::new(kind), Instant::from_nanos(1 << 42), Duration::ZERO);
        let (replicas, links, mail, requests) = Default::default();
        let mut stage = Self { store, replicas, gap, kind, timings, now, links, mail, requests, serial: 0 };
        stage.join();
        assert_eq!(stage.leader(), Some(A));
        stage.forget();
        stage
    }

    /// A leads, and B is its deputy.
    pub fn with_standbys(kind: LockKind, standbys: usize) -> Self {
        Self::new(kind).joined_by(standbys)
    }

    /// The same with the default lease, and with this failover time or else the default deputy.
    pub fn with_default_lease(kind: LockKind, failover_time: Option<Duration>, standbys: usize) -> Self {
        let timings = Timings::new(TimingsRequest { failover_time, ..TimingsRequest::default() });
        let timings = timings.expect("the timings are valid");
        let timings = failover_time.map_or(timings.with_default_deputy(), |_| Ok(timings));
        Self::alone(kind, timings.expect("the default suits the defaults")).joined_by(standbys)
    }

    fn joined_by(mut self, standbys: usize) -> Self {
        (0..standbys).for_each(|_| self.join());
        assert_eq!((self.leader(), self.store.deputy()), (Some(A), Some("b")));
        self.forget();
        self
    }

    /// Another replica starts on a machine of its own, and has time to call the leader.
    pub fn join(&mut self) {
        self.join_on(self.replicas.len());
    }

    /// The same on the machine of this replica.
    pub fn join_on(&mut self, machine: usize) {
        self.join_as(machine, |_| {});
    }

    pub fn join_as(&mut self, machine: usize, change: impl FnOnce(&mut Replica)) {
        let name = &"abcdefgh"[self.replicas.len()..=self.replicas.len()];
        let bare = Settings::bare(Identity::new(name), self.timings, self.kind, 0);
        let machine = MachineId(machine.try_into().expect("it is small"));
        let heartbeat = Some(Peer { address: name.into(), key: HeartbeatKey([0; 16]), machine });
        let mut replica =
            self.process(Settings { heartbeat, works: !self.timings.stop_time().is_zero(), saves_state: true, ..bare });
        change(&mut replica);
        self.replicas.push(replica);
        self.take_effects(self.replicas.len() - 1);
        self.live(CALL_DELAY);
    }

    fn process(&mut self, mut settings: Settings) -> Replica {
        self.serial += 1;
        (settings.seed, settings.nonce) = (self.serial, Nonce(self.serial));
        settings.heartbeat.as_mut().expect("each replica has a port").key =
            HeartbeatKey(u128::from(self.serial).to_be_bytes());
        Replica {
            candidate: Candidate::new(settings.clone(), self.now()),
            saved: settings.recovery.saved_state().cloned(),
            settings,
            connection: Connection::default(),
            is_frozen: false,
            is_cut_off: false,
            hears_no_store: false,
            hears_no_heartbeat: false,
            latency: Duration::ZERO,
            is_blocked: false,
            is_behind_pooler: false,
            is_refused: false,
            has_slow_work: false,
            reaches_store: true,
            effects: Vec::new(),
        }
    }

    pub fn now(&self) -> ClockReading {
        ClockReading { boot: self.now, wall: WallTime::from_unix_nanos(self.now.nanos().cast_signed()) }
    }

    /// The replica that answers 200.
    pub fn leader(&self) -> Option<usize> {
        self.replicas.iter().position(|it| !it.is_frozen && it.view().leads(self.now()))
    }

    pub fn term(&self) -> Term {
        self.replicas[self.leader().expect("a replica leads")].view().lead.expect("it leads").term
    }

    /// The standbys that have a connection to a leader.
    pub fn callers(&self) -> Vec<usize> {
        (0..self.replicas.len()).filter(|replica| self.links.iter().any(|link| link.standby.0 == *replica)).collect()
    }

    pub fn forget(&mut self) {
        self.gap = Duration::ZERO;
        self.replicas.iter_mut().for_each(|it| it.effects.clear());
    }

    // ---- faults

    /// The process dies, and its machine closes its connections.
    pub fn kill(&mut self, replica: usize) {
        (self.replicas[replica].is_frozen, self.replicas[replica].is_blocked) = (true, true);
        while let Some(link) = self.links.iter().find(|link| link.leader.0 == replica || link.standby.0 == replica) {
            self.close(*link);
        }
    }

    /// The next process starts at once, with the saved state.
    pub fn restart(&mut self, replica: usize) {
        self.restart_with(replica, Recovery::Resume);
    }

    /// The same in a crash loop: the lock is released after this time.
    pub fn restart_to_release(&mut self, replica: usize, wait: Duration) {
        let not_before = self.now.after(wait);
        self.restart_with(replica, |saved| Recovery::Release { saved, not_before });
    }

    fn restart_with(&mut self, replica: usize, recovery: impl FnOnce(SavedState) -> Recovery) {
        self.kill(replica);
        self.mail.retain(|(_, to, _)| *to != replica);
        let dead = &self.replicas[replica];
        let recovery = dead.saved.clone().map_or(Recovery::Nothing, recovery);
        let (settings, reaches_store) = (Settings { recovery, ..dead.settings.clone() }, dead.reaches_store);
        self.replicas[replica] = Replica { reaches_store, ..self.process(settings) };
        self.take_effects(replica);
    }

    pub fn set_reaches_store(&mut self, replica: usize, reaches: bool) {
        self.replicas[replica].reaches_store = reaches;
        let ends = if reaches { Vec::new() } else { self.replicas[replica].connection.end() };
        self.mail.extend(ends.into_iter().map(|event| (replica, replica, event)));
    }

    /// Its open watches report nothing any more, and do not end.
    pub fn silence_watches(&mut self, replica: usize) {
        self.replicas[replica].connection.silence_watches();
    }

    /// The store carries out a request of a process that has ended.
    pub fn carry_out_late(&mut self, request: RecordEffect) {
        self.store.carry_out_record(self.now(), Some(&mut Connection::default()), request);
    }

    pub fn stop_store(&mut self) {
        (0..self.replicas.len()).for_each(|replica| self.set_reaches_store(replica, false));
        if let Store::Etcd(etcd) = &mut self.store {
            etcd.stop_expiring();
        }
    }

    pub fn set_corrupt(&mut self, is_corrupt: bool) {
        let Store::Etcd(etcd) = &mut self.store else { panic!("the lock is not in etcd") };
        etcd.alarms.corrupt = is_corrupt;
    }

    pub fn start_store(&mut self) {
        (0..self.replicas.len()).for_each(|replica| self.set_reaches_store(replica, true));
        let now = self.now();
        self.store.restart(now);
    }

    // ---- time and events

    pub fn live(&mut self, lasts: Duration) {
        self.live_until(lasts, |_| false);
    }

    /// Returns how long it took until the condition held, or `None` after `most`.
    pub fn live_until(&mut self, most: Duration, holds: impl Fn(&Self) -> bool) -> Option<Duration> {
        let (began, end) = (self.now, self.now.after(most));
        loop {
            (0..EVENTS_MAX).find(|_| !self.step()).expect("the events of an instant end");
            if holds(self) || self.now == end {
                return holds(self).then(|| self.now.since(began));
            }
            let timers = self.replicas.iter().filter(|it| !it.is_frozen).filter_map(|it| it.candidate.poll_timeout());
            let timers = timers.chain(self.requests.front().map(|(at, ..)| *at));
            // etcd ends a lease without any timer of a candidate.
            let next = timers.chain([end, self.now.after(MOMENT)]).min().expect("the end is among them");
            self.replicas.iter().filter(|it| !it.is_frozen).for_each(|it| it.assert_idle(self.now()));
            self.gap += if self.leader().is_none() { next.since(self.now) } else { Duration::ZERO };
            self.now = next;
            if let Store::Etcd(etcd) = &mut self.store {
                etcd.expire(next.nanos());
            }
        }
    }

    /// Stops in the middle of this instant.
    pub fn step_until(&mut self, holds: impl Fn(&Self) -> bool) {
        while !holds(self) {
            assert!(self.step(), "the events of this instant have ended");
        }
    }

    /// Handles one timer, message or change. Returns whether there was one.
    fn step(&mut self) -> bool {
        let now = self.now();
        let is_due = |it: &Replica| !it.is_frozen && it.candidate.poll_timeout().is_some_and(|at| at <= now.boot);
        if let Some(replica) = self.replicas.iter().position(is_due) {
            self.replicas[replica].candidate.handle_timeout(now);
            self.take_effects(replica);
            return true;
        }
        if let Some((_, replica, request)) = self.requests.pop_front_if(|(at, ..)| *at <= now.boot) {
            self.take_effect(replica, request);
            return true;
        }
        let is_cut =
            |from: usize, to: usize| from != to && (self.replicas[from].is_cut_off || self.replicas[to].is_cut_off);
        let place =
            self.mail.iter().position(|(from, to, event)| self.replicas[*to].hears(event) && !is_cut(*from, *to));
        let next = place.and_then(|place| self.mail.remove(place)).map(|(_, to, event)| (to, event)).or_else(|| {
            let mut awake = self.replicas.iter_mut().enumerate().filter(|(_, it)| !it.is_frozen && !it.hears_no_store);
            awake.find_map(|(replica, it)| Some((replica, self.store.report(&mut it.connection)?)))
        });
        next.map(|(replica, event)| self.event(replica, event)).is_some()
    }

    pub fn event(&mut self, replica: usize, event: Event) {
        let now = self.now();
        self.replicas[replica].candidate.handle_event(now, event);
        self.take_effects(replica);
    }

    fn take_effects(&mut self, replica: usize) {
        let now = self.now();
        assert!(self.replicas.iter().filter(|it| it.view().leads(now)).count() <= 1, "two leaders");
        while let Some(effect) = self.replicas[replica].candidate.poll_effect() {
            let it = &mut self.replicas[replica];
            it.effects.push(effect.clone());
            if matches!(effect, Effect::Etcd(_) | Effect::Record(_)) && !it.latency.is_zero() {
                self.requests.push_back((now.boot.after(it.latency), replica, effect));
            } else {
                self.take_effect(replica, effect);
            }
        }
    }

    fn take_effect(&mut self, replica: usize, effect: Effect) {
        let (now, it) = (self.now(), &mut self.replicas[replica]);
        let open = it.reaches_store.then_some(&mut it.connection);
        let mut answer = None;
        match effect {
            Effect::Etcd(EtcdEffect::Request(request)) if it.is_refused => {
                let result = Err(error(CallErrorKind::Unauthenticated));
                answer = Some(Event::Etcd(EtcdEvent::Responded { id: request.id, result }));
            }
            Effect::Etcd(effect) => {
                answer = self.store.carry_out_etcd(now, (it.settings.identity.clone(), open), effect).map(Event::Etcd);
            }
            Effect::Record(RecordEffect::Watch { .. }) if it.is_behind_pooler => {}
            Effect::Record(RecordEffect::Request(request)) if it.is_refused && request.call != RecordCall::Read => {
                let result = Err(RecordError::new(RecordErrorKind::Refused, "forbidden"));
                answer = Some(Event::Record(RecordEvent::Answered { id: request.id, result }));
            }
            Effect::Record(effect) => answer = self.store.carry_out_record(now, open, effect).map(Event::Record),
            Effect::Heartbeat(effect) => self.carry_out(replica, effect),
            Effect::AwaitResponseExpiry(id) => answer = Some(Event::ResponsesExpired { id }),
            Effect::DrainWork { id, .. } | Effect::StopWork { id, .. } if !it.has_slow_work => {
                answer = Some(Event::WorkStopped { id });
            }
            Effect::SaveState(saved) => it.saved = Some(saved),
            Effect::DeleteState => it.saved = None,
            _ => {}
        }
        self.mail.extend(answer.map(|event| (replica, replica, event)));
    }

    fn carry_out(&mut self, replica: usize, effect: HeartbeatEffect) {
        let link = self.links.iter().copied().find(|link| match effect {
            HeartbeatEffect::Ping(caller, _) | HeartbeatEffect::HangUp(caller) => link.leader == (replica, caller),
            HeartbeatEffect::Send(dial, _) | HeartbeatEffect::Close(dial) => link.standby == (replica, dial),
            HeartbeatEffect::Dial(..) => false,
        });
        match (effect, link) {
            (HeartbeatEffect::Dial(dial, peer, offer), _) => {
                let listens = |it: &Replica| !it.is_blocked && it.settings.heartbeat.as_ref() == Some(&peer);
                let Some(leader) = self.replicas.iter().position(listens) else {
                    return self.send(replica, replica, HeartbeatEvent::Closed(dial, "refused".into()));
                };
                self.serial += 1;
                self.links.push(Link { standby: (replica, dial), leader: (leader, CallerId(self.serial)) });
                self.send(replica, leader, HeartbeatEvent::Heard(CallerId(self.serial), StandbyMessage::Offer(offer)));
            }
            (HeartbeatEffect::Ping(_, ping), Some(Link { standby: (to, dial), .. })) => {
                self.send(replica, to, HeartbeatEvent::Pinged(dial, ping));
            }
            (HeartbeatEffect::Send(_, message), Some(Link { leader: (to, caller), .. })) => {
                self.send(replica, to, HeartbeatEvent::Heard(caller, message));
            }
            (HeartbeatEffect::HangUp(_) | HeartbeatEffect::Close(_), Some(link)) => self.close(link),
            (_, None) => {}
        }
    }

    /// The end that has closed it ignores the report.
    fn close(&mut self, link: Link) {
        let Link { standby: (standby, dial), leader: (leader, caller) } = link;
        self.links.retain(|other| *other != link);
        self.send(leader, standby, HeartbeatEvent::Closed(dial, "closed".into()));
        self.send(standby, leader, HeartbeatEvent::CallerGone(caller));
    }

    fn send(&mut self, from: usize, to: usize, event: HeartbeatEvent) {
        self.mail.push_back((from, to, Event::Heartbeat(event)));
    }
}
