//! Requests and watches on their way to an API server and back.

use std::time::Duration;

use bellwether_election::{Event, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent};
use bellwether_types::ids::{Revision, WatchId};

use super::faults::WatchFault;
use super::servers::{LeaseChange, ServerWatch};
use super::{LeaseWorld, LeaseWorldEvent};
use crate::record::SentRequest;
use crate::world::WorldEvent;

/// The API server ends each watch after a time between these two.
const WATCH_TIME_MIN: Duration = Duration::from_secs(20);
const WATCH_TIME_MAX: Duration = Duration::from_secs(120);
/// The longest wait that priority and fairness asks for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(32);
/// How long the API server waits for a store that is down.
const STORE_TIMEOUT: u64 = 1_000_000_000;
/// How long a LIST waits for the cache before the API server asks the store.
const CACHE_WAIT_MAX: u64 = 3_000_000_000;
/// When the adapter sends a GET beside a LIST that waits.
const FETCH_DELAYS: [u64; 3] = [250_000_000, 1_250_000_000, 2_250_000_000];

/// The version of the store that an event shows.
pub(super) fn version_of(event: &Event) -> Option<Revision> {
    let Event::Record(event) = event else { return None };
    match event {
        RecordEvent::Answered { result: Ok(RecordAnswer::Read { at, .. }), .. } | RecordEvent::Deleted { at, .. } => {
            Some(*at)
        }
        RecordEvent::Answered { result: Ok(RecordAnswer::Written(object)), .. }
        | RecordEvent::Fetched { record: object, .. }
        | RecordEvent::Changed { record: object, .. } => Some(object.version),
        RecordEvent::Answered { result: Err(_), .. }
        | RecordEvent::Notified { .. }
        | RecordEvent::HolderGone(_)
        | RecordEvent::WatchEnded { .. } => None,
    }
}

fn throttled(retry_after: Duration) -> RecordError {
    RecordError { retry_after: Some(retry_after), ..RecordError::new(RecordErrorKind::Throttled, "too many requests") }
}

impl LeaseWorld {
    /// The API server that a machine is connected to.
    fn server_of(&self, node: usize) -> usize {
        node % self.store.servers.len()
    }

    /// A request has reached its API server.
    pub(super) fn arrives(&mut self, sent: SentRequest) {
        if self.is_refused_by_proxy(sent.node, 0) {
            return self.answers(&sent, Err(RecordError::new(RecordErrorKind::Unknown, "bad gateway")));
        }
        let server = &self.store.servers[self.server_of(sent.node)];
        if server.down_until > self.now {
            return self.answers(&sent, Err(RecordError::new(RecordErrorKind::Unknown, "connection refused")));
        }
        if server.frozen_until > self.now {
            let until = server.frozen_until;
            return self.at(until + 1, LeaseWorldEvent::Arrives(sent));
        }
        if self.store.throttles_until > self.now {
            return self.answers(&sent, Err(throttled(self.store.retry_after)));
        }
        if self.store.refuses_until > self.now {
            return self.answers(&sent, Err(RecordError::new(RecordErrorKind::Refused, "forbidden")));
        }
        if self.store.down_until > self.now {
            if self.random.coin() {
                // It hangs, and is carried out when the store is back.
                let until = self.store.down_until;
                return self.at(until + 1, LeaseWorldEvent::Arrives(sent));
            }
            return self.after(STORE_TIMEOUT, LeaseWorldEvent::Fails(sent));
        }
        let cache_wait = server.caught_up_at.saturating_sub(self.now).min(CACHE_WAIT_MAX);
        let result = self.apply(&sent);
        if sent.call != RecordCall::Read {
            return self.answers(&sent, result);
        }
        for delay in FETCH_DELAYS.into_iter().filter(|delay| *delay < cache_wait) {
            self.after(delay, LeaseWorldEvent::Fetches(sent.clone()));
        }
        self.send_answer(&sent, cache_wait, result);
    }

    /// A GET asks the store, not the cache. The adapter reports neither its failure nor a missing object.
    pub(super) fn fetches(&mut self, sent: &SentRequest) {
        let (store, server) = (&self.store, &self.store.servers[self.server_of(sent.node)]);
        let cut_until = store.sidecars.networks[sent.node].cut_to_until;
        let faults_end = [
            cut_until,
            server.down_until,
            server.frozen_until,
            store.down_until,
            store.throttles_until,
            store.refuses_until,
        ];
        if let Some(record) = store.data.object().filter(|_| faults_end.iter().all(|end| *end <= self.now)).cloned() {
            self.send_back(sent, 0, RecordEvent::Fetched { id: sent.id, record });
        }
    }

    fn apply(&mut self, sent: &SentRequest) -> Result<RecordAnswer, RecordError> {
        let before = self.store.data.object().cloned();
        let answer =
            self.store.data.call(&sent.call).map_err(|kind| RecordError::new(kind, "the object has changed"))?;
        let RecordAnswer::Written(after) = answer else { return Ok(answer) };
        self.judge_write(sent, before.as_ref(), &after, true);
        self.tell_of_change();
        Ok(RecordAnswer::Written(after))
    }

    pub(super) fn store_times_out(&mut self, sent: &SentRequest) {
        self.answers(sent, Err(RecordError::new(RecordErrorKind::Unknown, "etcdserver: request timed out")));
    }

    fn answers(&mut self, sent: &SentRequest, result: Result<RecordAnswer, RecordError>) {
        let at_server = if sent.call == RecordCall::Read { 0 } else { self.store.late_writes.at(self.now) };
        self.send_answer(sent, at_server, result);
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
            let reports = self.store.servers[server].changed(self.now, &change, &mut self.random);
            self.bring(reports);
        }
    }

    fn bring(&mut self, reports: Vec<LeaseChange>) {
        for report in reports {
            self.at(
                report.at + self.store.sidecars.networks[report.machine].late.at(report.at),
                LeaseWorldEvent::Brings(report),
            );
        }
    }

    pub(super) fn asks_for_watch(&mut self, node: usize, id: WatchId, from: Revision) {
        let (life, server) = (self.nodes[node].life, self.server_of(node));
        let way = self.open_watch(node, id);
        self.after(way, LeaseWorldEvent::Watches { node, life, id, from, server });
    }

    pub(super) fn watches(&mut self, node: usize, life: u64, id: WatchId, from: Revision, server: usize) {
        let way = &self.store.sidecars.networks[node];
        let until = way.cut_to_until.max(way.cut_back_until).max(self.store.servers[server].frozen_until);
        if until > self.now {
            // The connection is made as soon as this is possible.
            return self.at(until + 1, LeaseWorldEvent::Watches { node, life, id, from, server });
        }
        if let Some((fault, _)) = self.store.watch_fault.filter(|(_, until)| *until > self.now) {
            let error = match fault {
                WatchFault::Refused => Some(RecordError::new(RecordErrorKind::Refused, "forbidden")),
                // The rest of a run with deputies begins early, and needs watches.
                WatchFault::Throttled if self.has_deputies() => Some(throttled(Duration::from_secs(5))),
                WatchFault::Throttled => Some(throttled(RETRY_AFTER_MAX)),
                WatchFault::Ended => None,
            };
            return self.ends_watch(node, life, id, error);
        }
        let missed = self.store.data.changes_after(from);
        let fails = if self.store.servers[server].down_until > self.now {
            Some(RecordError::new(RecordErrorKind::Unknown, "connection refused"))
        } else if self.store.throttles_until > self.now {
            Some(throttled(self.store.retry_after))
        } else if self.store.refuses_until > self.now {
            Some(RecordError::new(RecordErrorKind::Refused, "forbidden"))
        } else if missed.is_none() {
            Some(RecordError::new(RecordErrorKind::Unknown, "too old resource version"))
        } else {
            None
        };
        if fails.is_some() {
            return self.ends_watch(node, life, id, fails);
        }
        let watch = ServerWatch::new(node, life, id, from);
        let reports =
            self.store.servers[server].watch(self.now, watch, missed.expect("checked above"), &mut self.random);
        self.bring(reports);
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
        self.at(last + self.store.sidecars.networks[node].late.at(last) + 1, WorldEvent::Tells { node, life, event });
    }

    /// A change has reached the machine of its watch. If the network is cut, it arrives after the cut.
    pub(super) fn brings(&mut self, report: LeaseChange) {
        let node = report.machine;
        self.store.held_changes.push(report);
        self.brings_held(node);
    }

    /// Takes the oldest change. A watch is one stream, so its changes keep their order also if two cuts overlap.
    pub(super) fn brings_held(&mut self, node: usize) {
        let until = self.store.sidecars.networks[node].cut_back_until;
        if until > self.now {
            return self.at(until + 1, LeaseWorldEvent::BringsHeld { node });
        }
        let held = &mut self.store.held_changes;
        let report = held.remove(held.iter().position(|it| it.machine == node).expect("each change has one event"));
        let event = report.change.into_event(report.watch);
        self.deliver_event(report.machine, report.life, Event::Record(event));
    }
}
