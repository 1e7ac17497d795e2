//! The fault profile `deputies`: `--failover-time` and the heartbeat, added to the faults of another profile.
//!
//! `wire` carries the heartbeat's messages. `episodes` draws the faults, and `faults` carries them out. `calm` plays what
//! follows the faults, and checks the `rules`.

mod calm;
mod episodes;
mod event;
mod faults;
mod force_release;
mod rules;
mod wire;

use std::time::Duration;

use bellwether_election::etcd::{Call, EtcdEffect};
use bellwether_election::{
    Effect, Event, HeartbeatKey, NamedDeputy, Notice, Peer, PublicState, RecordCall, RecordEffect, RecordErrorKind,
    RecordEvent, Settings,
};
use bellwether_types::ids::MachineId;
use bellwether_types::timings::{
    ANSWER_VALIDITY_DEFAULT, FAILOVER_TIME_DEFAULT, FAILOVER_TIME_MIN, StopTime, Timings, TimingsRequest,
};

use super::driver::request_of;
use super::{SHORTEST_LEASE, Store, World};
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::{FaultProfile, Lock, Scenario};
use episodes::{Cue, Episode};
pub(crate) use event::DeputyEvent;
use faults::AwaitedCue;
use wire::Wires;

/// The failover times of candidates, in milliseconds. With 2.5 s the margin is the smallest part of it.
const FAILOVER_TIMES: [u64; 5] = [2_000, 2_500, 3_000, 3_000, 6_000];
/// In one run of so many, all that want a deputy ask for one second. In as many, they take the default.
const SPECIAL_TIME_ONE_IN: u64 = 4;
/// During the faults, one start in this many has other flags than the one before, as in an update.
const UPDATE_ONE_IN: u64 = 6;

/// The failover times of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Times {
    Drawn,
    OneSecond,
    /// A process to which the default gives way, as one with work, asks for the same time.
    Default,
}

impl Times {
    fn of(seed: u64) -> Self {
        match SeededRandom::of(seed, "failover times").number(0, SPECIAL_TIME_ONE_IN) {
            0 => Self::OneSecond,
            1 => Self::Default,
            _ => Self::Drawn,
        }
    }
}

/// What the seed decides, and what the rules need to know.
pub(super) struct Deputies {
    lock: Lock,
    random: SeededRandom,
    /// The profile of the other faults.
    others: FaultProfile,
    /// Of four processes, so many have no `--failover-time`.
    without_deputy: usize,
    /// The failover time of all. `None`: each has its own.
    common_time: Option<Duration>,
    times: Times,
    session_ttl: Option<Duration>,
    members: Vec<Member>,
    wires: Wires,
    episodes: Vec<Episode>,
    awaited: Option<AwaitedCue>,
    /// Until then a leader passes over a standby that has missed a ping.
    slow_until: u64,
    /// When a leader last began to ask for longer promises.
    slowed_at: Option<u64>,
    /// The faults are over, and so are their late results.
    is_calm: bool,
}

/// One candidate.
#[derive(Clone, Debug)]
struct Member {
    machine: MachineId,
    failover_time: Option<Duration>,
    /// That of its process.
    key: Option<HeartbeatKey>,
    /// How often it has stopped leading.
    gaps: u64,
    sent: Requests,
    /// The current second, and how many requests and messages it has sent in it.
    pace: (u64, u64),
    /// When its last cool-down is surely over, in true time.
    cools_until: u64,
}

/// What a candidate has sent to the store. Probes of etcd's members and searches for a successor do not count.
#[derive(Clone, Copy, Debug, Default)]
struct Requests {
    reads: u64,
    /// With the keep-alives.
    writes: u64,
}

/// The timings of a run with deputies. Half of the runs have a long lease, and the others one that a failover time fits into.
pub(crate) fn with_lease_for_deputies(scenario: &Scenario, request: TimingsRequest) -> TimingsRequest {
    if !scenario.has_deputies {
        return request;
    }
    let long = |timings: [u64; 3]| {
        let [lease_ttl, keepalive_interval, attempt_timeout] = timings.map(|it| Some(Duration::from_secs(it)));
        TimingsRequest { lease_ttl, keepalive_interval, attempt_timeout, safety_margin: None, ..request }
    };
    match SeededRandom::of(scenario.seed, "lease with deputies").below(4) {
        _ if Times::of(scenario.seed) == Times::Default => {
            let answer_validity = request.answer_validity.map(|validity| validity.min(ANSWER_VALIDITY_DEFAULT));
            TimingsRequest { answer_validity, ..long([15, 5, 2]) }
        }
        0 => long([30, 5, 2]),
        1 => long([45, 10, 3]),
        _ => TimingsRequest { lease_ttl: request.lease_ttl.map(|ttl| ttl.max(SHORTEST_LEASE)), ..request },
    }
}

impl Deputies {
    fn draw_failover_time(&mut self) -> Option<Duration> {
        let own = self.random.millis(&FAILOVER_TIMES);
        (self.random.below(4) >= self.without_deputy).then_some(match self.times {
            Times::Drawn => self.common_time.unwrap_or(own),
            Times::OneSecond => FAILOVER_TIME_MIN,
            Times::Default => FAILOVER_TIME_DEFAULT,
        })
    }

    /// The timings of a process that starts. Its failover time fits into its lease, and its stop time into that.
    pub(super) fn timings_of(&mut self, node: usize, base: Timings, may_change: bool) -> Timings {
        if may_change && self.random.once_in(UPDATE_ONE_IN) {
            self.members[node].failover_time = self.draw_failover_time();
        }
        if self.times == Times::Default
            && self.members[node].failover_time.is_some()
            && let Ok(timings) = base.with_default_deputy()
        {
            return timings;
        }
        let most = base.lease_ttl().saturating_sub(Duration::from_millis(500));
        let failover_time = self.members[node].failover_time.map(|time| time.min(most));
        let session_ttl = failover_time.and(self.session_ttl);
        let request = TimingsRequest { failover_time, session_ttl, ..request_of(base) };
        let with = |stop_time| Timings::new(TimingsRequest { stop_time, ..request });
        let longest =
            failover_time.map_or_default(|time| (time * 4 / 5).saturating_sub(Duration::from_secs(1)).max(time / 4));
        with(StopTime::Given(base.stop_time()))
            .or_else(|_| with(StopTime::Given(longest)))
            .or_else(|_| with(StopTime::Default))
            .expect("the default stop time fits")
    }

    pub(super) fn on_event(&mut self, now: u64, node: usize, event: Option<&Event>) {
        if let Some(Event::Resign { cooldown } | Event::HandOver { cooldown, .. }) = event {
            // It stands down first, and its clock may be slow.
            self.members[node].cools_until = self.members[node].cools_until.max(now + nanos(*cooldown * 2));
        }
        // A write that loses a race is repeated, with or without a deputy.
        if let Some(Event::Record(RecordEvent::Answered { result: Err(error), .. })) = event
            && error.kind == RecordErrorKind::Conflict
        {
            self.members[node].sent.writes = self.members[node].sent.writes.saturating_sub(1);
        }
    }

    pub(super) fn add_to(&mut self, node: usize, settings: Settings) -> Settings {
        let key = HeartbeatKey(u128::from(self.random.next_u64()).to_le_bytes());
        let member = &mut self.members[node];
        member.key = Some(key);
        let peer = Peer { address: wire::address_of(node), key, machine: member.machine };
        Settings { heartbeat: Some(peer), ..settings }
    }
}

impl<S: Store> World<S> {
    /// Plans the episodes. Their numbers follow those of the other faults. `others` is the profile of those.
    pub(crate) fn add_deputies(&mut self, scenario: &Scenario, others: FaultProfile) {
        let mut random = SeededRandom::of(scenario.seed, "deputies");
        let machines = random.pick(&[1, 2, 3, u64::MAX, u64::MAX, u64::MAX]);
        let without_deputy = random.pick(&[0, 0, 0, 1, 2]);
        let common_time = random.millis(&FAILOVER_TIMES);
        let mut deputies = Deputies {
            lock: scenario.lock,
            others,
            without_deputy,
            times: Times::of(scenario.seed),
            common_time: random.coin().then_some(common_time),
            session_ttl: random.pick(&[None, None, Some(3), Some(8), Some(20)]).map(Duration::from_secs),
            members: Vec::new(),
            wires: Wires::new(scenario.seed, self.nodes.len()),
            episodes: Vec::new(),
            awaited: None,
            slow_until: 0,
            slowed_at: None,
            is_calm: false,
            random,
        };
        for _ in &self.nodes {
            let machine = MachineId(deputies.random.number(0, machines));
            let (failover_time, sent) = (deputies.draw_failover_time(), Requests::default());
            deputies.members.push(Member {
                machine,
                failover_time,
                key: None,
                gaps: 0,
                cools_until: 0,
                sent,
                pace: (0, 0),
            });
        }
        let each: Vec<_> = deputies.members.iter().map(|it| (it.failover_time, it.machine.0 % 1000)).collect();
        let lease = self.nodes[0].timings.lease_ttl();
        let times = deputies.times;
        self.note(format!(
            "failover times ({times:?}) and machines {each:?}, T {lease:?}, sessions {:?}",
            deputies.session_ttl
        ));
        self.deputies = Some(deputies);
        if scenario.profile == FaultProfile::Deputies {
            self.plan_episodes(scenario);
        }
    }

    pub(crate) const fn has_deputies(&self) -> bool {
        self.deputies.is_some()
    }

    pub(super) fn are_ports_blocked(&self) -> bool {
        self.deputies.as_ref().is_some_and(|deputies| deputies.wires.firewall.is_some())
    }

    fn deputies(&mut self) -> &mut Deputies {
        self.deputies.as_mut().expect("the profile is `deputies`")
    }

    fn member(&self, node: usize) -> &Member {
        &self.deputies.as_ref().expect("the profile is `deputies`").members[node]
    }

    fn others(&self) -> FaultProfile {
        self.deputies.as_ref().expect("the profile is `deputies`").others
    }

    fn node_of(&self, deputy: &NamedDeputy) -> Option<usize> {
        self.nodes.iter().position(|node| node.identity == deputy.identity)
    }

    /// The candidate that the store names as the deputy.
    fn deputy(&self) -> Option<usize> {
        self.node_of(self.store.named_deputy()?)
    }

    fn check_pace(&mut self, node: usize, effect: &Effect) {
        let Some(deputies) = &mut self.deputies else { return };
        if let Effect::Etcd(EtcdEffect::Request(_)) | Effect::Heartbeat(_) = effect {
            let (second, (counted_in, sent)) = (Duration::from_nanos(self.now).as_secs(), deputies.members[node].pace);
            let sent = if counted_in == second { sent + 1 } else { 1 };
            deputies.members[node].pace = (second, sent);
            self.record_result(rules::messages_are_paced(node, sent));
        }
    }

    /// An effect is about to be carried out.
    pub(super) fn note_effect_for_deputies(&mut self, node: usize, effect: &Effect) {
        self.check_pace(node, effect);
        let Some(deputies) = &mut self.deputies else { return };
        let (member, me) = (&mut deputies.members[node], &self.nodes[node].identity);
        let (mut named, mut releases) = (None, false);
        match effect {
            Effect::Etcd(EtcdEffect::KeepAlive { .. }) => member.sent.writes += 1,
            Effect::Etcd(EtcdEffect::Request(request)) => match &request.call {
                Call::Probe | Call::Find { .. } => {}
                Call::ReadOwnKeys | Call::Confirm | Call::Observe { .. } | Call::ReadLeader(_) => {
                    member.sent.reads += 1;
                }
                call => {
                    member.sent.writes += 1;
                    releases = matches!(call, Call::ReleaseFor { .. });
                    named = if let Call::Appoint { record, .. } = call { record.deputy.as_ref() } else { None };
                }
            },
            Effect::Record(RecordEffect::Request(request)) => {
                let RecordCall::Write(write) = &request.call else { return member.sent.reads += 1 };
                member.sent.writes += 1;
                let Some(term) = &write.note.term else { return };
                let is_own = term.holder.identity() == *me;
                releases = !is_own && write.spec.holder.is_none();
                named = term.deputy.as_ref().filter(|_| is_own);
            }
            _ => return,
        }
        if releases {
            self.cue(Cue::Release, None);
        } else if let Some(deputy) = named.filter(|named| self.store.named_deputy() != Some(named)) {
            self.cue(Cue::Naming, self.node_of(deputy));
        }
    }

    pub(super) fn note_notice_for_deputies(&mut self, node: usize, notice: &Notice) {
        let Some(deputies) = &mut self.deputies else { return };
        let is_default = !self.nodes[node].timings.asks_for_deputy();
        let (count, what) = match notice {
            Notice::DeputyNamed { deputy, .. } if is_default => {
                ("default deputies named", format!("has named {deputy}"))
            }
            Notice::Transition { from: PublicState::Leading, .. } => return deputies.members[node].gaps += 1,
            Notice::DeputyNamed { deputy, .. } => ("deputies named", format!("has named {deputy}")),
            Notice::DeputyDismissed { deputy, why } => ("deputies dismissed", format!("dismisses {deputy}: {why:?}")),
            Notice::StandbySlow { standby, penalty } => {
                deputies.slow_until = deputies.slow_until.max(self.now + nanos(*penalty));
                ("standbys passed over", format!("passes over {standby} for {penalty:?}"))
            }
            Notice::FailoverSlowed(time) => {
                deputies.slowed_at = Some(self.now);
                ("promises lengthened", format!("asks for promises of {time:?}"))
            }
            Notice::ReleasingForLeader(leader) => ("releases by deputies", format!("releases for {leader}")),
            _ => return,
        };
        self.tally.count(count, 1);
        self.note(format!("{node} {what}"));
    }
}
