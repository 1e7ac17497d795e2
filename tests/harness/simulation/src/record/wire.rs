//! The adapter of a process, and its requests and answers on their way.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bellwether_election::{
    Event, Holder, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, RecordRequest, SharedRecord,
};
use bellwether_types::ids::{OpId, Revision, Server, Uid, WatchId};
use bellwether_types::response_time::response_limit;
use bellwether_types::time::Instant;

use super::facts::{as_claimed, holder_of};
use super::rules::{requests_are_bounded, requests_are_paced};
use super::{RecordStore, Sidecars};
use crate::world::{World, WorldEvent};

const SECOND: u64 = 1_000_000_000;
/// A failure with this message is the adapter's own timer, which the candidate does not get.
const OVERDUE: &str = "overdue";

fn failure(id: OpId, message: &str) -> Event {
    Event::Record(RecordEvent::Answered { id, result: Err(RecordError::new(RecordErrorKind::Unknown, message)) })
}

/// The network between a machine and the store.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MachineNetwork {
    /// No request arrives before this time.
    pub(crate) cut_to_until: u64,
    /// No answer arrives before this time.
    pub(crate) cut_back_until: u64,
    /// Until this time, a message may take up to this long.
    pub(crate) slow: (u64, Duration),
    /// The delay of all answers and changes.
    pub(crate) late: Delay,
}

/// A constant delay that ends at some time.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Delay {
    pub(crate) by: u64,
    pub(crate) until: u64,
}

impl Delay {
    /// The delay of a message that is sent now. No message overtakes another when the delay ends.
    pub(crate) fn at(self, now: u64) -> u64 {
        self.by.min(self.until.saturating_sub(now))
    }
}

/// One version of one record. A record that was created again can repeat the numbers of the old one.
type Replaced = (Server, Uid, Revision);

/// What a process has open. It is empty while no process runs.
#[derive(Clone, Debug, Default)]
pub(crate) struct RecordAdapter {
    /// Requests that have not been answered, with the boot time at which the candidate sent them.
    reads: BTreeMap<OpId, Instant>,
    /// Also with what they replace.
    writes: BTreeMap<OpId, (Instant, Option<Replaced>)>,
    pub(crate) watches: BTreeSet<WatchId>,
    /// When it sent its requests of the last second, in true time.
    sent: VecDeque<u64>,
}

impl RecordAdapter {
    /// When the candidate sent this read, if it has not been answered.
    pub(crate) fn read_began(&self, id: OpId) -> Option<Instant> {
        self.reads.get(&id).copied()
    }

    /// Whether the adapter passes this event to the candidate: results of requests once, and changes while the watch is
    /// open.
    fn takes(&mut self, event: &Event) -> bool {
        let Event::Record(event) = event else { return true };
        match event {
            RecordEvent::Answered { id, .. } => self.reads.remove(id).is_some() || self.writes.remove(id).is_some(),
            RecordEvent::Changed { watch, .. }
            | RecordEvent::Deleted { watch, .. }
            | RecordEvent::Notified { watch } => self.watches.contains(watch),
            RecordEvent::Fetched { id, .. } => self.reads.contains_key(id),
            RecordEvent::HolderGone(_) => true,
            RecordEvent::WatchEnded { watch, .. } => self.watches.remove(watch),
        }
    }
}

/// A request that has left its machine. It may be carried out even if the process has ended.
#[derive(Clone, Debug)]
pub(crate) struct SentRequest {
    pub(crate) node: usize,
    pub(crate) life: u64,
    pub(crate) me: Holder,
    pub(crate) id: OpId,
    pub(crate) call: RecordCall,
}

impl<S: RecordStore> World<S> {
    /// How long a message takes in one direction.
    pub(crate) fn message_delay(&mut self, node: usize) -> u64 {
        let (slow_until, most) = self.store.sidecars().networks[node].slow;
        let most = if slow_until > self.now {
            most
        } else {
            Duration::from_millis(if self.random.once_in(20) { 80 } else { 4 })
        };
        self.random.nanos(Duration::from_micros(100), most)
    }

    /// Sends a request. Unless it is lost, `arrives` happens when it reaches the store.
    pub(crate) fn send_request(&mut self, node: usize, request: RecordRequest, arrives: fn(SentRequest) -> S::Event) {
        let RecordRequest { id, timeout, call } = request;
        let (it, sidecars) = (&self.nodes[node], self.store.sidecars());
        let (life, began, me) = (it.life, it.running().turn_began, holder_of(it));
        let adapter = &mut sidecars.adapters[node];
        let replaces =
            if let RecordCall::Write(it) = &call { Some((it.server, it.uid.clone(), it.version)) } else { None };
        if call == RecordCall::Read {
            adapter.reads.insert(id, began);
        } else {
            adapter.writes.insert(id, (began, replaces.clone()));
        }
        let given_up = |sent: &Instant| sent.after(response_limit(timeout)) <= began;
        let reads = adapter.reads.values().filter(|sent| !given_up(sent)).count();
        let writes =
            adapter.writes.values().filter(|(sent, of)| !given_up(sent) && of.is_some() && *of == replaces).count();
        let is_lost = sidecars.networks[node].cut_to_until > self.now;
        let verdict = requests_are_bounded(node, reads, writes).and(sidecars.judge.sends(node, it, &call));
        self.record_result(verdict);
        self.count_request(node);
        let span = self.nodes[node].clock.true_span(timeout);
        self.after(span, WorldEvent::Tells { node, life, event: failure(id, OVERDUE) });
        if !is_lost {
            let way = self.message_delay(node);
            self.after(way, arrives(SentRequest { node, life, me, id, call }));
        }
    }

    /// Whether the adapter passes this event to the candidate. For an overdue request it begins a second try instead, which
    /// is as slow as any other request, and gives the request up when that has got through.
    pub(crate) fn adapter_takes(&mut self, node: usize, event: &Event) -> bool {
        let Sidecars { adapters, networks, .. } = self.store.sidecars();
        let (adapter, network) = (&mut adapters[node], networks[node]);
        let id = match event {
            Event::Record(RecordEvent::Answered { id, result: Err(error) }) if *error.message == *OVERDUE => *id,
            _ => return adapter.takes(event),
        };
        if adapter.reads.contains_key(&id) || adapter.writes.contains_key(&id) {
            let ends = [network.cut_to_until, network.cut_back_until, self.store.frozen_until(node)];
            let leaves = ends.into_iter().fold(self.now, u64::max);
            let returns = leaves + network.late.at(leaves) + self.message_delay(node) + self.message_delay(node);
            self.at(returns, WorldEvent::Tells { node, life: self.nodes[node].life, event: failure(id, "overtaken") });
        }
        false
    }

    /// The process asks for a watch. Returns how long that request takes to reach the store.
    pub(crate) fn open_watch(&mut self, node: usize, id: WatchId) -> u64 {
        self.store.sidecars().adapters[node].watches.insert(id);
        self.count_request(node);
        self.message_delay(node)
    }

    fn count_request(&mut self, node: usize) {
        // To name a deputy and replace it costs as many requests as a handover.
        let namings = usize::from(self.has_deputies());
        let Sidecars { adapters, claims, .. } = self.store.sidecars();
        let sent = &mut adapters[node].sent;
        claims.retain(|at| at + SECOND > self.now);
        sent.push_back(self.now);
        sent.retain(|at| at + SECOND > self.now);
        let verdict = requests_are_paced(node, sent.len(), claims.len().max(1) + namings);
        self.record_result(verdict);
    }

    /// The store sends an answer, after the time `at_server`.
    pub(crate) fn send_answer(
        &mut self,
        sent: &SentRequest,
        at_server: u64,
        result: Result<RecordAnswer, RecordError>,
    ) {
        self.send_back(sent, at_server, RecordEvent::Answered { id: sent.id, result });
    }

    pub(crate) fn send_back(&mut self, sent: &SentRequest, at_server: u64, event: RecordEvent) {
        let SentRequest { node, life, .. } = *sent;
        let network = self.store.sidecars().networks[node];
        if network.cut_back_until > self.now {
            return;
        }
        let way = at_server + self.message_delay(node) + network.late.at(self.now);
        self.after(way, WorldEvent::Tells { node, life, event: Event::Record(event) });
    }

    /// The store has carried out a write. `lease_counts`: the holder that it replaces could rely on its lease.
    pub(crate) fn judge_write(
        &mut self,
        sent: &SentRequest,
        before: Option<&SharedRecord>,
        after: &SharedRecord,
        lease_counts: bool,
    ) {
        let after = &as_claimed(after);
        let Some(before) = &before.map(as_claimed).filter(|before| before.spec != after.spec) else { return };
        let holder = |record: &SharedRecord| record.spec.holder.as_ref().map_or("nobody".into(), ToString::to_string);
        if before.spec.holder != after.spec.holder || before.written_on != after.written_on {
            self.note(format!("{} → {} at {} by {}", holder(before), holder(after), after.version, sent.node));
        }
        let Sidecars { judge, claims, .. } = self.store.sidecars();
        claims.extend((after.spec.transitions > before.spec.transitions).then_some(self.now));
        let verdict = judge.written(self.now, sent.node, &self.nodes, &sent.me, before, after);
        judge.spec_changed(self.now, &self.nodes);
        if lease_counts {
            self.record_result(verdict);
        }
    }
}
