//! Requests and watches on their way to an API server and back.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_core::election::{
    Event, Holder, Instant, OpId, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordRequest,
    Revision, SharedRecord, WatchId,
};

use super::faults::WatchFault;
use super::judge::holder_of;
use super::rules::{requests_are_bounded, requests_are_paced};
use super::servers::{LeaseChange, ServerWatch};
use super::{LeaseWorld, LeaseWorldEvent};
use crate::world::WorldEvent;

/// The API server ends each watch after a time between these two.
const WATCH_TIME_MIN: Duration = Duration::from_secs(20);
const WATCH_TIME_MAX: Duration = Duration::from_secs(120);
/// The longest wait that priority and fairness asks for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(32);
const SECOND: u64 = 1_000_000_000;
/// How long the API server waits for a store that is down.
const STORE_TIMEOUT: u64 = 1_000_000_000;

/// The network between a machine and the API servers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct MachineNetwork {
    /// The server that it is connected to.
    pub(super) server: usize,
    /// No request arrives before this time.
    pub(super) cut_to_until: u64,
    /// No answer arrives before this time.
    pub(super) cut_back_until: u64,
    /// Until this time, a message may take up to this long.
    pub(super) slow: (u64, Duration),
    /// The delay of all answers and changes.
    pub(super) late: Delay,
}

/// A constant delay that ends at some time.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delay {
    pub(super) by: u64,
    pub(super) until: u64,
}

impl Delay {
    /// The delay of a message that is sent now. No message overtakes another when the delay ends.
    pub(super) fn at(self, now: u64) -> u64 {
        self.by.min(self.until.saturating_sub(now))
    }
}

/// What a process has open. It is empty while no process runs.
#[derive(Clone, Debug, Default)]
pub(super) struct LeaseAdapter {
    /// Requests that have not been answered, with the boot time at which the candidate sent them.
    reads: BTreeMap<OpId, Instant>,
    /// Also with the version that they replace.
    writes: BTreeMap<OpId, (Instant, Option<Revision>)>,
    pub(super) watches: BTreeSet<WatchId>,
    /// When it sent its requests of the last second, in true time.
    sent: VecDeque<u64>,
}

impl LeaseAdapter {
    /// Whether the adapter passes this event to the candidate: results of requests once, and changes while the watch is
    /// open.
    pub(super) fn takes(&mut self, event: &Event) -> bool {
        let Event::Record(event) = event else { return true };
        match event {
            RecordEvent::Answered { id, .. } => self.reads.remove(id).is_some() || self.writes.remove(id).is_some(),
            RecordEvent::Changed { watch, .. }
            | RecordEvent::Deleted { watch, .. }
            | RecordEvent::Notified { watch } => self.watches.contains(watch),
            RecordEvent::HolderGone(_) => true,
            RecordEvent::WatchEnded { watch, .. } => self.watches.remove(watch),
        }
    }
}

/// The version of the store that an event shows.
pub(super) fn version_of(event: &Event) -> Option<Revision> {
    let Event::Record(event) = event else { return None };
    match event {
        RecordEvent::Answered { result: Ok(RecordAnswer::Read { at, .. }), .. } | RecordEvent::Deleted { at, .. } => {
            Some(*at)
        }
        RecordEvent::Answered { result: Ok(RecordAnswer::Written(object)), .. }
        | RecordEvent::Changed { record: object, .. } => Some(object.version),
        RecordEvent::Answered { result: Err(_), .. }
        | RecordEvent::Notified { .. }
        | RecordEvent::HolderGone(_)
        | RecordEvent::WatchEnded { .. } => None,
    }
}

/// A request that has left its machine. It may be carried out even if the process has ended.
#[derive(Clone, Debug)]
pub(crate) struct SentRequest {
    pub(super) node: usize,
    pub(super) life: u64,
    pub(super) me: Holder,
    pub(super) server: usize,
    pub(super) id: OpId,
    pub(super) call: RecordCall,
}

pub(super) fn error(kind: RecordErrorKind, message: &str) -> RecordError {
    RecordError { kind, message: message.into(), retry_after: None }
}

fn throttled(retry_after: Duration) -> RecordError {
    RecordError { retry_after: Some(retry_after), ..error(RecordErrorKind::Throttled, "too many requests") }
}

impl LeaseWorld {
    /// How long a message takes in one direction.
    pub(super) fn message_delay(&mut self, node: usize) -> u64 {
        let (slow_until, most) = self.store.networks[node].slow;
        let most = if slow_until > self.now {
            most
        } else {
            Duration::from_millis(if self.random.once_in(20) { 80 } else { 4 })
        };
        self.random.nanos(Duration::from_micros(100), most)
    }

    pub(super) fn sends(&mut self, node: usize, request: RecordRequest) {
        let RecordRequest { id, timeout, call } = request;
        let (it, adapter) = (&self.nodes[node], &mut self.store.adapters[node]);
        let (life, began, me) = (it.life, it.running().turn_began, holder_of(it));
        let replaces = if let RecordCall::Write(write) = &call { Some(write.version) } else { None };
        if call == RecordCall::Read {
            adapter.reads.insert(id, began);
        } else {
            adapter.writes.insert(id, (began, replaces));
        }
        let overdue = |sent: &Instant| sent.after(timeout) <= began;
        let reads = adapter.reads.values().filter(|sent| !overdue(sent)).count();
        let writes =
            adapter.writes.values().filter(|(sent, of)| !overdue(sent) && of.is_some() && *of == replaces).count();
        let is_lost = self.store.networks[node].cut_to_until > self.now;
        let sent = SentRequest { node, life, me, server: self.store.networks[node].server, id, call };
        self.record_result(requests_are_bounded(node, reads, writes));
        self.count_request(node);
        let verdict = self.store.judge.sends(node, &self.nodes[node], &sent.call);
        self.record_result(verdict);
        let no_answer = Err(error(RecordErrorKind::Unknown, "no answer in time"));
        let given_up = Event::Record(RecordEvent::Answered { id, result: no_answer });
        let span = self.nodes[node].clock.true_span(timeout);
        self.after(span, WorldEvent::Tells { node, life, event: given_up });
        if !is_lost {
            let way = self.message_delay(node);
            self.after(way, LeaseWorldEvent::Arrives(sent));
        }
    }

    fn count_request(&mut self, node: usize) {
        let sent = &mut self.store.adapters[node].sent;
        sent.push_back(self.now);
        sent.retain(|at| at + SECOND > self.now);
        let verdict = requests_are_paced(node, sent.len());
        self.record_result(verdict);
    }

    /// A request has reached its API server.
    pub(super) fn arrives(&mut self, sent: SentRequest) {
        let server = &self.store.servers[sent.server];
        if server.down_until > self.now {
            return self.answers(&sent, Err(error(RecordErrorKind::Unknown, "connection refused")));
        }
        if server.frozen_until > self.now {
            let until = server.frozen_until;
            return self.at(until + 1, LeaseWorldEvent::Arrives(sent));
        }
        if self.store.throttles_until > self.now {
            return self.answers(&sent, Err(throttled(self.store.retry_after)));
        }
        if self.store.refuses_until > self.now {
            return self.answers(&sent, Err(error(RecordErrorKind::Refused, "forbidden")));
        }
        if self.store.down_until > self.now {
            if self.random.coin() {
                // It hangs, and is carried out when the store is back.
                let until = self.store.down_until;
                return self.at(until + 1, LeaseWorldEvent::Arrives(sent));
            }
            return self.after(STORE_TIMEOUT, LeaseWorldEvent::Fails(sent));
        }
        let result = self.apply(&sent);
        self.answers(&sent, result);
    }

    fn apply(&mut self, sent: &SentRequest) -> Result<RecordAnswer, RecordError> {
        let before = self.store.data.object().cloned();
        let answer = self.store.data.call(&sent.call).map_err(|kind| error(kind, "the object has changed"))?;
        let RecordAnswer::Written(after) = answer else { return Ok(answer) };
        if let Some(before) = before.filter(|before| before.spec != after.spec) {
            let holder =
                |object: &SharedRecord| object.spec.holder.as_ref().map_or("nobody".into(), ToString::to_string);
            if before.spec.holder != after.spec.holder {
                self.note(format!("{} → {} at {} by {}", holder(&before), holder(&after), after.version, sent.node));
            }
            let machine = &self.nodes[sent.node];
            let verdict = self.store.judge.written(self.now, sent.node, machine, &sent.me, &before, &after);
            self.record_result(verdict);
            self.store.judge.spec_changed(self.now, &self.nodes);
        }
        self.tell_of_change();
        Ok(RecordAnswer::Written(after))
    }

    pub(super) fn store_times_out(&mut self, sent: &SentRequest) {
        self.answers(sent, Err(error(RecordErrorKind::Unknown, "etcdserver: request timed out")));
    }

    fn answers(&mut self, sent: &SentRequest, result: Result<RecordAnswer, RecordError>) {
        let SentRequest { node, life, id, .. } = *sent;
        if self.store.networks[node].cut_back_until > self.now {
            return;
        }
        let at_server = if sent.call == RecordCall::Read { 0 } else { self.store.late_writes.at(self.now) };
        let way = at_server + self.message_delay(node) + self.store.networks[node].late.at(self.now);
        self.after(way, WorldEvent::Tells { node, life, event: Event::Record(RecordEvent::Answered { id, result }) });
    }

    // ---- watches

    /// Reports the last change to all watches, sooner or later.
    pub(super) fn tell_of_change(&mut self) {
        let Some(change) = self.store.data.last_change().cloned() else { return };
        if self.store.backups.last().is_some_and(|(_, told)| told.version == change.version) {
            // The last write has changed nothing.
            return;
        }
        self.store.backups.push((self.now, change.clone()));
        for server in 0..self.store.servers.len() {
            let news = self.store.servers[server].changed(self.now, &change, &mut self.random);
            self.bring(news);
        }
    }

    fn bring(&mut self, news: Vec<LeaseChange>) {
        for news in news {
            self.at(news.at + self.store.networks[news.machine].late.at(news.at), LeaseWorldEvent::Brings(news));
        }
    }

    pub(super) fn asks_for_watch(&mut self, node: usize, id: WatchId, from: Revision) {
        let (life, server) = (self.nodes[node].life, self.store.networks[node].server);
        self.store.adapters[node].watches.insert(id);
        self.count_request(node);
        let way = self.message_delay(node);
        self.after(way, LeaseWorldEvent::Watches { node, life, id, from, server });
    }

    pub(super) fn watches(&mut self, node: usize, life: u64, id: WatchId, from: Revision, server: usize) {
        let way = &self.store.networks[node];
        let until = way.cut_to_until.max(way.cut_back_until).max(self.store.servers[server].frozen_until);
        if until > self.now {
            // The connection is made as soon as this is possible.
            return self.at(until + 1, LeaseWorldEvent::Watches { node, life, id, from, server });
        }
        if let Some((fault, _)) = self.store.watch_fault.filter(|(_, until)| *until > self.now) {
            let error = match fault {
                WatchFault::Refused => Some(error(RecordErrorKind::Refused, "forbidden")),
                WatchFault::Throttled => Some(throttled(RETRY_AFTER_MAX)),
                WatchFault::Ended => None,
            };
            return self.ends_watch(node, life, id, error);
        }
        let missed = self.store.data.changes_after(from);
        let fails = if self.store.servers[server].down_until > self.now {
            Some(error(RecordErrorKind::Unknown, "connection refused"))
        } else if self.store.throttles_until > self.now {
            Some(throttled(self.store.retry_after))
        } else if self.store.refuses_until > self.now {
            Some(error(RecordErrorKind::Refused, "forbidden"))
        } else if missed.is_none() {
            Some(error(RecordErrorKind::Unknown, "too old resource version"))
        } else {
            None
        };
        if fails.is_some() {
            return self.ends_watch(node, life, id, fails);
        }
        let watch = ServerWatch::new(node, life, id, from);
        let news = self.store.servers[server].watch(self.now, watch, missed.expect("checked above"), &mut self.random);
        self.bring(news);
        let lasts = self.random.nanos(WATCH_TIME_MIN, WATCH_TIME_MAX);
        self.after(lasts, LeaseWorldEvent::WatchExpires { node, life, id, server });
    }

    pub(super) fn ends_watch(&mut self, node: usize, life: u64, id: WatchId, error: Option<RecordError>) {
        let way = self.message_delay(node);
        let event = Event::Record(RecordEvent::WatchEnded { watch: id, error });
        self.after(way, WorldEvent::Tells { node, life, event });
    }

    /// The API server ends a watch. All changes that it still had to report arrive before.
    pub(super) fn end_expired_watch(&mut self, node: usize, life: u64, id: WatchId, server: usize) {
        let open = &mut self.store.servers[server].watches;
        let Some(at) = open.iter().position(|watch| watch.life == life && watch.id == id && watch.machine == node)
        else {
            return;
        };
        let last = open.remove(at).last_arrival.max(self.now);
        let event = Event::Record(RecordEvent::WatchEnded { watch: id, error: None });
        self.at(last + self.store.networks[node].late.at(last) + 1, WorldEvent::Tells { node, life, event });
    }

    /// A change has reached the machine of its watch. If the network is cut, it arrives after the cut.
    pub(super) fn brings(&mut self, news: LeaseChange) {
        let until = self.store.networks[news.machine].cut_back_until;
        if until > self.now {
            return self.at(until + 1, LeaseWorldEvent::Brings(news));
        }
        let event = news.change.into_event(news.watch);
        self.deliver_event(news.machine, news.life, Event::Record(event));
    }
}
