//! Passes each event of etcd to the step or the part that waits for it.

use bellwether_types::ids::{EndpointId, LeaseId, OpId, Revision, WatchId};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::damaged_store::reset;
use super::lease::Lease;
use super::line::watch_targets;
use super::requests::{Finished, SentRequest, WatchPurpose, failure_notice, timeout_error};
use super::{EtcdLock, queue};
use crate::effect::Effect;
use crate::etcd::{
    Body, Call, CallResult, CandidateKey, EtcdEffect, EtcdEvent, Header, LockKey, Operation, Response, WatchedChange,
};
use crate::notice::{ClaimResult, Notice};
use crate::settings::Participation;

impl EtcdLock {
    /// Handles a response of etcd, or an event of a connection to it.
    pub(crate) fn handle_event(&mut self, now: ClockReading, event: EtcdEvent) {
        if let Some(header) = event.header() {
            self.note_revision(self.source_endpoint(&event), header);
            self.term_ends.on_header(now.boot, header);
        }
        let is_watched = matches!(
            event,
            EtcdEvent::WatchChanged { change: WatchedChange::LockPut(_) | WatchedChange::Deleted(_), .. }
        );
        match event {
            EtcdEvent::Responded { id, result } => self.on_response(now, id, result),
            EtcdEvent::KeepAliveResponded { stream, header, ttl_seconds } => {
                self.on_keep_alive_response(now, stream, header, ttl_seconds);
            }
            EtcdEvent::StreamEnded { stream, error } => self.on_stream_ended(now, stream, error),
            EtcdEvent::WatchCreated { watch, header } => _ = self.accept_watch_header(now, watch, header),
            EtcdEvent::WatchChanged { watch, header, change } => self.on_watch_changed(now, watch, header, change),
            EtcdEvent::WatchEnded { watch, error } => {
                if let Some((_, endpoint)) = self.requests.watches.find(watch) {
                    self.out.report(failure_notice(endpoint, Operation::Watch, error));
                    self.on_watch_gone(now, watch);
                }
            }
            EtcdEvent::CredentialsRenewed => self.on_credentials_renewed(now),
            EtcdEvent::Connected(endpoint) => self.requests.on_connected(endpoint),
        }
        self.term_ends.follow_term(now.boot, &self.facts, is_watched, &mut self.terms);
    }

    /// The endpoint from which an event comes, if the event is still expected.
    #[expect(clippy::wildcard_enum_match_arm, reason = "only a response comes from an endpoint")]
    fn source_endpoint(&self, event: &EtcdEvent) -> Option<EndpointId> {
        match event {
            EtcdEvent::Responded { id, .. } => {
                self.requests.direct.endpoint_of(*id).or_else(|| self.requests.pending.endpoint_of(*id))
            }
            EtcdEvent::KeepAliveResponded { stream, .. } => {
                self.facts.lease.streams().iter().find(|open| open.id == *stream).map(|open| open.endpoint)
            }
            EtcdEvent::WatchCreated { watch, .. } | EtcdEvent::WatchChanged { watch, .. } => {
                self.requests.watches.find(*watch).map(|(_, endpoint)| endpoint)
            }
            _ => None,
        }
    }

    fn on_response(&mut self, now: ClockReading, id: OpId, result: CallResult) {
        if self.is_awaiting_confirm(id) {
            return self.on_confirm_response(now, id, result);
        }
        match self.requests.on_response(now, id, result, &mut self.out) {
            None => {}
            Some(Finished::Call(sent, response)) => self.on_call_finished(now, &sent, response),
            Some(Finished::Probe(endpoint, response)) => self.on_probed(now, endpoint, response),
            Some(Finished::StoreCheck(sent, response)) => self.on_store_checked(now, &sent, response),
            Some(Finished::LeaseMissing(lease, operation)) => self.on_lease_missing(lease, operation),
        }
    }

    fn on_call_finished(&mut self, now: ClockReading, sent: &SentRequest, Response { header, body }: Response) {
        let min_revision = sent.is_linearizable().then_some(sent.min_revision);
        if !self.accept_header(now, sent.endpoint, header, min_revision) {
            if !self.facts.has_seen_reset() {
                self.request(now, sent.call.clone());
            }
            return;
        }
        if self.facts.link.desired.deputy.is_urgent(now) {
            // The preferred member may have been lost with the deputy, and no request to it has timed out yet.
            self.requests.endpoints.prefer(sent.endpoint);
        }
        self.requests.note_round_trip(now.boot, sent.at.boot);
        if sent.is_linearizable() {
            self.note_raft_term(now, sent.at.boot, header.raft_term);
        }
        self.on_body(now, sent, header, body);
    }

    fn on_body(&mut self, now: ClockReading, sent: &SentRequest, header: Header, body: Body) {
        let at = header.revision;
        match (&sent.call, body) {
            (&Call::Grant { lease, .. }, Body::Granted { ttl }) => self.on_granted(now, lease, ttl),
            (Call::Observe { place }, Body::Observed { lock, candidates, candidates_total, around, blockers }) => {
                self.on_blockers_read(now, at, blockers);
                let around = place.as_ref().filter(|place| Some(place.at) == self.facts.place()).map(|_| around);
                self.on_observed(now, header, lock, around, &candidates, candidates_total);
                self.leader_reads.on_keys_read(&self.facts, sent.at.boot, at, None, &candidates);
                if reset::must_write_mark(&self.facts, sent.endpoint, at, blockers) {
                    self.requests.mark_reset(
                        self.send_rules(now),
                        sent.endpoint,
                        self.facts.settings.epoch,
                        &mut self.out,
                    );
                    self.reads.read_soon(now.boot);
                }
            }
            (Call::Observe { .. }, Body::PlaceKept { lock, blockers }) => {
                self.on_blockers_read(now, at, blockers);
                self.on_line_read_skipped(now, header, lock);
            }
            (&Call::Register { lease, .. }, Body::Registered(key)) => {
                self.on_registered(now, sent, header, lease, &key);
            }
            (&Call::Amend { lease, .. }, Body::Amended(key)) => self.on_own_record_updated(lease, key),
            (Call::Unregister { .. }, Body::Gone) => self.on_unregistered(),
            (&Call::Claim { lease, guard, .. }, Body::Claimed { won, lock, blockers }) => {
                self.on_blockers_read(now, at, blockers);
                match lock {
                    Some(lock) => self.on_claimed(now, lease, sent, header, won, lock),
                    None => self.on_claim_refused(now, guard, blockers.held),
                }
            }
            (Call::Move { .. }, Body::Moved { lock, candidate }) => self.on_move_response(now, at, lock, candidate),
            (&Call::DeleteLock { create_revision, lease, .. }, Body::Gone) => {
                self.on_own_delete_succeeded(now, create_revision, lease);
            }
            (&Call::Revoke { lease }, Body::Gone) => self.on_revoked(lease),
            (_, body) => self.on_body_for_part(now, sent, header, body),
        }
    }

    fn on_body_for_part(&mut self, now: ClockReading, sent: &SentRequest, header: Header, body: Body) {
        let at = header.revision;
        match (&sent.call, body) {
            (&Call::Resume { lease, .. }, Body::Resumed { candidate, lock }) => {
                self.on_resumed(now, sent, header, lease, candidate, lock);
            }
            (&Call::Announce { token, .. }, Body::Announced) => self.announcement.on_written(token),
            (Call::Find { only: Some(_) }, Body::Found(keys)) => self.leader_address.on_response(&self.facts, &keys),
            (Call::Find { only: None }, Body::Found(keys)) => {
                for update in self.switchover.on_standbys_found(now.boot, &self.facts, keys) {
                    self.facts.link.notify(update);
                }
            }
            (Call::Invite { .. }, Body::Amended(key)) => {
                if let Some(update) = self.switchover.on_invited(now.boot, key) {
                    self.facts.link.notify(update);
                }
            }
            (Call::NameSuccessor { .. }, Body::Announced) => self.on_successor_written(now),
            (&Call::ReadSuccessor { token }, Body::Successor(successor)) => self.successor.on_read(token, successor),
            (Call::Appoint { .. }, Body::Appointed { lock, candidate }) => self.on_appointed(now, at, lock, candidate),
            (Call::ReadLeader(leader), Body::Found(keys)) => {
                self.leader_reads.on_response(now.boot);
                self.leader_reads.on_keys_read(&self.facts, sent.at.boot, at, Some(leader), &keys);
            }
            (&Call::ReleaseFor { version, .. }, Body::Gone) => {
                self.reads.read_by(self.leader_reads.on_release_tried(now.boot, version));
            }
            (Call::Hold { .. }, Body::Holding { is_permitted }) => {
                self.deleted_lock.on_held_key_written(is_permitted);
            }
            (Call::DeleteHeld(_), Body::Gone) => self.deleted_lock.on_held_key_gone(now.boot),
            (call, body) => unreachable!("{:?} got the response {body:?}", call.operation()),
        }
    }

    fn on_lease_missing(&mut self, missing: LeaseId, operation: Operation) {
        if operation == Operation::Claim {
            self.out.report(Notice::ClaimFinished(ClaimResult::LeaseGone));
        }
        if self.facts.lease.pending_move_target() == Some(missing) {
            // The new lease has expired before it got the keys. The next `advance` requests another one.
            self.facts.lease.change(Lease::abandon_move);
        }
        if self.facts.lease.is(missing) {
            self.lose_lease();
        }
    }

    /// `lock` and `candidate` are the keys as the move's transaction, or a retry of it, has left them.
    fn on_move_response(
        &mut self,
        now: ClockReading,
        at: Revision,
        lock: Option<LockKey>,
        candidate: Option<CandidateKey>,
    ) {
        let Some(id) = self.facts.lease.pending_move_target() else { return };
        self.note_moved_lock(now, lock.as_ref());
        if let Some(key) = candidate.as_ref().filter(|key| key.lease == Some(id)) {
            self.finish_move(now, self.facts.layout().is_queue().then_some(key.mod_revision), false);
        }
        // This does nothing if one of the two keys has just shown that the move succeeded.
        self.facts.lease.change(Lease::on_move_failed);
        if self.facts.is_superseded(candidate.as_ref().filter(|key| self.facts.lease.has_key(key))) {
            self.on_superseded();
        } else {
            self.facts.on_own_key_returned(candidate);
        }
        self.on_lock_observed(now, at, lock);
    }

    fn on_appointed(&mut self, now: ClockReading, at: Revision, lock: Option<LockKey>, key: Option<CandidateKey>) {
        if self.facts.is_superseded(key.as_ref().filter(|key| self.facts.lease.has_key(key))) {
            self.on_superseded();
        } else {
            self.on_own_keys_read(at, lock.as_ref(), key);
        }
        if !Sabotage::FreeWithoutLock.is_on() {
            self.on_lock_observed(now, at, lock);
        }
    }

    /// Returns what the watch is for, if its response may be used.
    fn accept_watch_header(&mut self, now: ClockReading, watch: WatchId, header: Header) -> Option<WatchPurpose> {
        let (purpose, endpoint) = self.requests.watches.find(watch)?;
        if !self.accept_header(now, endpoint, header, None) {
            self.give_up_watch(now, watch);
            return None;
        }
        self.requests.watches.note_response(watch);
        Some(purpose)
    }

    fn on_watch_changed(&mut self, now: ClockReading, watch: WatchId, header: Header, change: WatchedChange) {
        let Some(purpose) = self.accept_watch_header(now, watch, header) else { return };
        match (purpose, change) {
            (WatchPurpose::Lock, change) if self.facts.layout().is_queue() => self.on_oldest_key_changed(now, &change),
            (WatchPurpose::Lock, change) => self.on_lock_key_changed(now, change),
            (WatchPurpose::Ahead, change) => {
                if watch_targets::may_change_candidate_ahead(&self.facts, &change) {
                    self.forget_ahead();
                }
            }
            (_, WatchedChange::CandidatePut(key)) => self.on_own_key_seen(&key),
            (WatchPurpose::Held, change) => self.on_held_key_read(now, change.revision(), None),
            (WatchPurpose::OwnKey, deletion) => {
                let is_own = self.facts.place().is_some_and(|place| place < deletion.revision());
                if is_own && self.facts.link.is_standing_by() {
                    self.facts.own_key.forget();
                }
            }
        }
    }

    fn on_lock_key_changed(&mut self, now: ClockReading, change: WatchedChange) {
        if self.facts.settings.part == Participation::Observer && !matches!(change, WatchedChange::Announced(..)) {
            // An observer is not in line, so nothing else would make it read the line before the next TTL.
            self.reads.read_at(now.boot);
        }
        match change {
            WatchedChange::LockPut(lock) => self.on_lock_observed(now, lock.mod_revision, Some(lock)),
            WatchedChange::Deleted(at) => self.on_lock_observed(now, at, None),
            WatchedChange::Announced(at, lock, successor) => {
                let token = lock.create_revision;
                self.on_lock_observed(now, at, Some(lock));
                if successor.is_some() && self.facts.observed_lock.at() == Some(at) {
                    self.successor.on_read(token, successor);
                }
            }
            WatchedChange::CandidatePut(_) => unreachable!("the lock watch is not on a candidate key"),
        }
    }

    /// The key that was in front of the queue has changed. Only a read shows which key is in front now.
    fn on_oldest_key_changed(&mut self, now: ClockReading, change: &WatchedChange) {
        let is_next = self.facts.line.is_heir() || self.facts.holds_lock();
        if let WatchedChange::Deleted(at) = *change
            && queue::watches_the_lock(&self.facts, &self.requests)
        {
            self.on_lock_observed(now, at, None);
        }
        self.reads.read_by(now.boot.after(queue::read_delay(is_next, &mut self.out.random)));
    }

    pub(super) fn expire_watches(&mut self, now: ClockReading) {
        for (watch, endpoint) in self.requests.watches.overdue(now.boot) {
            self.requests.note_failure(now.boot, endpoint, Operation::Watch, timeout_error(), &mut self.out);
            self.give_up_watch(now, watch);
        }
    }

    /// Cancels a watch that cannot be trusted.
    fn give_up_watch(&mut self, now: ClockReading, watch: WatchId) {
        self.out.push(Effect::Etcd(EtcdEffect::Unwatch(watch)));
        self.on_watch_gone(now, watch);
    }

    /// After a watch has ended, the lock is read again, and a new watch starts from the revision of that read.
    fn on_watch_gone(&mut self, now: ClockReading, gone: WatchId) {
        if self.requests.watches.forget(gone) == Some(WatchPurpose::Ahead) {
            self.forget_ahead();
        }
        self.reads.back_off(now.boot, &mut self.out.random);
    }
}
