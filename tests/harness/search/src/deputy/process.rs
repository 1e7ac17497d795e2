//! One process: the shipped [`Candidate`], called as the driver calls it.

use std::hash::Hash;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind, EtcdEffect, EtcdEvent};
use bellwether_election::{
    Candidate, Effect, Event, HeartbeatEvent, HeartbeatKey, Peer, RecordEffect, RecordError, RecordErrorKind,
    RecordEvent, Recovery, SavedState, Settings,
};
use bellwether_types::ids::{Identity, MachineId, OpId, Revision, StreamId, WatchId};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::{ClockReading, Instant};
use models::CandidateCall;

use crate::deputy::Violation;
use crate::deputy::bounds::{ATTEMPT_TIMEOUT, Bound};
use crate::deputy::hashed::Hashed;
use crate::deputy::store::{Call, Reply, Watch};

/// An [`Event`] with a hash. A number is the id of a request, or of the stream of a keep-alive.
#[derive(Clone, Debug, PartialEq, Hash)]
pub(crate) enum Input {
    Heartbeat(HeartbeatEvent),
    Answered(u64, Hashed<Reply>),
    /// The call has failed, and it is not known whether it was carried out.
    Failed(u64, Hashed<Call>),
    Reported(WatchId, Hashed<Event>),
    /// The watch of a row has ended with its server.
    WatchEnded(WatchId),
    WorkStopped(OpId),
    ResponsesExpired(OpId),
    Resign,
}

impl Input {
    fn to_event(&self) -> Event {
        let unknown = || RecordError::new(RecordErrorKind::Unknown, "the connection has ended");
        let unavailable = || CallError { kind: CallErrorKind::Unavailable, message: String::new() };
        match self {
            Self::Heartbeat(event) => Event::Heartbeat(event.clone()),
            Self::Answered(id, reply) => match Reply::clone(reply) {
                Reply::Record(result) => {
                    let result = result.map_err(|kind| RecordError::new(kind, "no"));
                    Event::Record(RecordEvent::Answered { id: OpId(*id), result })
                }
                Reply::Etcd(result) => EtcdEvent::Responded { id: OpId(*id), result }.into(),
                Reply::KeepAlive(header, ttl_seconds) => {
                    EtcdEvent::KeepAliveResponded { stream: StreamId(*id), header, ttl_seconds }.into()
                }
            },
            Self::Failed(id, call) => match **call {
                Call::Record(_) => Event::Record(RecordEvent::Answered { id: OpId(*id), result: Err(unknown()) }),
                Call::Etcd(_) => EtcdEvent::Responded { id: OpId(*id), result: Err(unavailable()) }.into(),
                Call::KeepAlive(_) => EtcdEvent::StreamEnded { stream: StreamId(*id), error: unavailable() }.into(),
            },
            Self::Reported(_, event) => Event::clone(event),
            Self::WatchEnded(watch) => Event::Record(RecordEvent::WatchEnded { watch: *watch, error: Some(unknown()) }),
            Self::WorkStopped(id) => Event::WorkStopped { id: *id },
            Self::ResponsesExpired(id) => Event::ResponsesExpired { id: *id },
            Self::Resign => Event::Resign { cooldown: Duration::ZERO },
        }
    }
}

/// An [`Effect`] that is the same for all stores, with a hash for what a state keeps of it.
pub(crate) enum Output {
    Call { id: u64, call: Hashed<Call>, timeout_at: Instant },
    CloseStream(u64),
    Watch(Watch),
    Unwatch(WatchId),
    Remember(Hashed<SavedState>),
    Other(Box<Effect>),
}

impl Output {
    fn of(effect: Effect, replica: u8, now: Instant) -> Option<Self> {
        let call = |id, call, timeout| Self::Call { id, call: Hashed::by_text(call), timeout_at: now.after(timeout) };
        let watch = |id, key, reported| Self::Watch(Watch { id, key, reported, is_new: true });
        Some(match effect {
            Effect::Tell(_) => return None,
            Effect::Record(RecordEffect::Request(it)) => call(it.id.0, Call::Record(it.call), it.timeout),
            Effect::Etcd(EtcdEffect::Request(it)) => {
                let identity = Identity::new(&name_of(replica));
                call(it.id.0, Call::Etcd(CandidateCall { identity, queued: it.queued, call: it.call }), it.timeout)
            }
            Effect::Etcd(EtcdEffect::KeepAlive { stream, lease, .. }) => {
                call(stream.0, Call::KeepAlive(lease), ATTEMPT_TIMEOUT)
            }
            Effect::Etcd(EtcdEffect::CloseStream(stream)) => Self::CloseStream(stream.0),
            Effect::Record(RecordEffect::Watch { watch: id, from }) => watch(id, None, from),
            Effect::Etcd(EtcdEffect::Watch { watch: id, target, from, .. }) => {
                watch(id, Some(Hashed::by_text(target)), Revision(from.0 - 1))
            }
            Effect::Record(RecordEffect::Unwatch(id)) | Effect::Etcd(EtcdEffect::Unwatch(id)) => Self::Unwatch(id),
            Effect::SaveState(memory) => Self::Remember(Hashed::by_text(memory)),
            other => Self::Other(Box::new(other)),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Process {
    pub candidate: Candidate,
    replica: u8,
    /// When its timer fires. Each state asks for that several times.
    pub due: Option<Instant>,
}

/// A process after one turn, and the effects of that turn. The process is known by its inputs, because its text takes
/// much longer than the turn.
pub(crate) type Reaction = Result<(Hashed<Process>, Arc<[Output]>), Violation>;

/// The key says which process of which replica has it, so a dial finds its leader.
pub(crate) fn key_of(replica: u8, generation: u8) -> HeartbeatKey {
    let mut key = [0; 16];
    (key[0], key[1]) = (replica, generation);
    HeartbeatKey(key)
}

pub(crate) fn name_of(replica: u8) -> String {
    char::from(b'A' + replica).into()
}

/// A new process. Each replica has a machine of its own, a command and a state folder.
pub(crate) fn start(
    bound: &Bound,
    replica: u8,
    generation: u8,
    saved: Option<&Hashed<SavedState>>,
    now: ClockReading,
) -> Reaction {
    let seed = 1 + u64::from(u16::from_be_bytes([generation, replica]));
    // `Debug` hides the key, so the address must differ whenever the key does.
    let address = format!("{replica}:{generation}").into();
    let settings = Settings {
        heartbeat: Some(Peer { address, key: key_of(replica, generation), machine: MachineId(replica.into()) }),
        works: true,
        saves_state: true,
        recovery: saved.map_or(Recovery::Nothing, |saved| Recovery::Resume(SavedState::clone(saved))),
        ..Settings::bare(Identity::new(&name_of(replica)), bound.timings(), bound.kind, seed)
    };
    react(replica, now, (seed, now, saved), || Candidate::new(settings, now))
}

/// One turn: for the input, or else for the clock.
pub(crate) fn turn(process: &Hashed<Process>, now: ClockReading, input: Option<&Input>) -> Reaction {
    react(process.replica, now, (process, now, input), || {
        let mut next = process.candidate.clone();
        match input {
            Some(input) => next.handle_event(now, input.to_event()),
            None => next.handle_timeout(now),
        }
        next
    })
}

fn react(replica: u8, now: ClockReading, origin: impl Hash, call: impl FnOnce() -> Candidate) -> Reaction {
    let mut candidate = catch_unwind(AssertUnwindSafe(call)).map_err(|_| Violation::Panic)?;
    let due = candidate.poll_timeout();
    // That control limits a leader by a promise that has ended already, so it needs a second turn.
    if due.is_some_and(|at| at <= now.boot) && !Sabotage::BoundWhenConfirmed.is_on() {
        return Err(Violation::HotLoop);
    }
    let effects = std::iter::from_fn(|| candidate.poll_effect());
    let outputs = effects.filter_map(|effect| Output::of(effect, replica, now.boot)).collect();
    Ok((Hashed::by(Process { candidate, replica, due }, origin), outputs))
}
