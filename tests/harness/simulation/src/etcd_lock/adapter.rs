//! The adapter of a process: what it has open, which events it passes on, and the effects that it carries out.

use std::collections::BTreeMap;

use bellwether_election::etcd::{Body, EtcdEffect, EtcdEvent, Response};
use bellwether_election::{Event, PublicState};
use bellwether_types::ids::{OpId, Revision, StreamId, WatchId};

use super::EtcdWorld;
use super::invariants::{queues_are_bounded, the_report_stops_the_work};
use super::parallel_confirm::ParallelConfirm;
use super::wire::{OpenStream, OpenWatch};
use crate::Control;
use crate::random::SeededRandom;

/// One time in this many, the adapter had read an answer before the candidate closed its stream or watch. It still
/// arrives then.
const READ_BEFORE_ONE_IN: u64 = 2;

/// It is empty while no process runs.
#[derive(Clone, Debug, Default)]
pub(super) struct EtcdAdapter {
    /// The member of each open call.
    pub(super) calls: BTreeMap<OpId, usize>,
    pub(super) streams: BTreeMap<StreamId, OpenStream>,
    pub(super) watches: BTreeMap<WatchId, OpenWatch>,
    /// For the control `ConfirmBeside`: reads that were sent together with a keep-alive, by member.
    pub(super) parallel_confirms: BTreeMap<usize, ParallelConfirm>,
}

impl EtcdAdapter {
    /// It passes results of calls once, and events of streams and watches as long as these are open, or if it had read
    /// them before.
    pub(super) fn takes(&mut self, event: &Event, random: &mut SeededRandom) -> bool {
        let read_before = random.once_in(READ_BEFORE_ONE_IN);
        let Event::Etcd(event) = event else { return true };
        match event {
            EtcdEvent::Responded { id, .. } => self.calls.remove(id).is_some(),
            EtcdEvent::KeepAliveResponded { stream, .. } => self.streams.contains_key(stream) || read_before,
            EtcdEvent::StreamEnded { stream, .. } => self.streams.remove(stream).is_some(),
            EtcdEvent::WatchCreated { watch, .. } | EtcdEvent::WatchChanged { watch, .. } => {
                self.watches.contains_key(watch) || read_before
            }
            EtcdEvent::WatchEnded { watch, .. } => self.watches.remove(watch).is_some(),
            EtcdEvent::CredentialsRenewed | EtcdEvent::Connected(_) => true,
        }
    }
}

impl EtcdWorld {
    /// Records what the candidate learns from etcd in the turn that begins.
    pub(super) fn record_input(&mut self, node: usize, event: Option<&EtcdEvent>) {
        let (it, adapter) = (&mut self.nodes[node], &mut self.store.adapters[node]);
        // If a deadline is handled first, this may close the watch. Then its change is not read any more.
        if let Some(EtcdEvent::WatchChanged { watch, change, .. }) = event
            && adapter.watches.get(watch).is_some_and(|open| open.on_lock)
            && !it.is_due(self.now)
        {
            self.store.judge.record_lock_report(node, it.running().published.lead.map(|lead| lead.term), change);
        }
        if let Some(EtcdEvent::Responded { result: Ok(Response { body: Body::Registered(key), .. }), .. }) = event {
            self.store.judge.record_registration(node, key.lease);
        }
        let process = it.running_mut();
        // Before a candidate with several endpoints has registered, it does not know from which store an answer comes.
        let is_bound = self.store.setup.cluster.members == 1 || process.published.state != PublicState::Starting;
        let heard_before = if is_bound { process.heard } else { Revision(0) };
        let header = event.and_then(EtcdEvent::header);
        process.heard = heard_before.max(header.map_or(Revision(0), |header| header.revision));
    }

    pub(super) fn carry_out_in_etcd(&mut self, node: usize, effect: EtcdEffect) {
        match effect {
            EtcdEffect::Request(request) => self.sends_call(node, request),
            EtcdEffect::KeepAlive { stream, endpoint, lease } => self.sends_keep_alive(node, stream, endpoint.0, lease),
            EtcdEffect::CloseStream(stream) => {
                self.store.adapters[node].streams.remove(&stream);
            }
            // The confirms of this control were sent earlier, when the store may not have had the candidate's key.
            EtcdEffect::Redial(_) if self.control == Some(Control::ConfirmBeside) => {}
            EtcdEffect::Redial(endpoint) => unreachable!("there is one cluster, and {endpoint:?} is of it"),
            EtcdEffect::Watch { watch, endpoint, target, from } => {
                self.opens_watch(node, watch, endpoint.0, target, from);
            }
            EtcdEffect::Unwatch(watch) => {
                if let Some(open) = self.store.adapters[node].watches.remove(&watch) {
                    self.store.forget(open.ticket);
                }
            }
        }
    }

    pub(super) fn check_after_effects(&mut self, node: usize) {
        let EtcdAdapter { calls, streams, watches, .. } = &self.store.adapters[node];
        // A starved process has not taken the answers that have arrived. Their calls have ended.
        let calls = calls.len().saturating_sub(self.nodes[node].process.as_ref().map_or(0, |it| it.inbox.len()));
        let verdict =
            the_report_stops_the_work(node, self.nodes[node].running_work(), self.store.judge.reported_end(node))
                .and_then(|()| queues_are_bounded(node, [calls, streams.len(), watches.len()]));
        self.record_result(verdict);
    }
}
