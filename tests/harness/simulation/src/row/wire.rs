//! What the store does with requests and watches.

use bellwether_election::{Event, RecordAnswer, RecordCall, RecordError, RecordErrorKind, RecordEvent, SharedRecord};
use bellwether_types::ids::Server;
use bellwether_types::time::WallTime;

use super::{Listener, RowWorld, RowWorldEvent};
use crate::Control;
use crate::record::{SentRequest, as_claimed, open_term};
use crate::world::WorldEvent;

/// What happens to each watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchFault {
    Fails,
    /// It begins to work, and then reports nothing.
    IsSilent,
}

impl RowWorld {
    /// A request has reached the store.
    pub(super) fn arrives(&mut self, sent: SentRequest) {
        if !self.store.is_file() && self.is_refused_by_proxy(sent.node, 0) {
            return self.fails(&sent, RecordErrorKind::Unknown, "the pooler has no server");
        }
        let (store, machine) = (&self.store, &self.nodes[sent.node]);
        let is_claim = matches!(&sent.call, RecordCall::Write(write) if write.begins_term);
        let mut waits_until = store.frozen_until.max(if is_claim { store.claims_wait_until } else { 0 });
        if store.is_file() {
            // The process itself reads and writes the file.
            if machine.life != sent.life {
                return;
            }
            waits_until = waits_until.max(machine.pause.map_or(0, |pause| pause.until));
        }
        if store.down_until > self.now {
            if self.random.coin() {
                return self.fails(&sent, RecordErrorKind::Unknown, "connection refused");
            }
            // A pooler keeps it for the next server.
            waits_until = waits_until.max(store.down_until);
        }
        if waits_until > self.now {
            return self.at(waits_until + 1, RowWorldEvent::Arrives(sent));
        }
        if sent.call != RecordCall::Read && store.writes_fail_until > self.now {
            return self.fails(&sent, RecordErrorKind::Refused, "no space left on device");
        }
        if self.control == Some(Control::ReplicaIsUsed) && store.replication.first_host_is_replica {
            return self.replica_answers(&sent);
        }
        if self.answers_elsewhere(&sent) {
            return;
        }
        let result = self.apply(&sent).map_err(|kind| RecordError::new(kind, "the record has changed"));
        self.send_answer(&sent, 0, result);
    }

    fn fails(&mut self, sent: &SentRequest, kind: RecordErrorKind, message: &str) {
        self.send_answer(sent, 0, Err(RecordError::new(kind, message)));
    }

    fn replica_answers(&mut self, sent: &SentRequest) {
        let Ok(RecordAnswer::Read { record, at, server }) =
            self.store.data.clone().call(&sent.call, self.store_clock())
        else {
            return self.fails(sent, RecordErrorKind::Refused, "cannot execute UPDATE in a read-only transaction");
        };
        let server = Server { started: WallTime::from_unix_nanos(1), ..server };
        self.send_answer(sent, 0, Ok(RecordAnswer::Read { record, at, server }));
    }

    fn store_clock(&self) -> WallTime {
        if self.store.is_file() {
            self.nodes[0].clock.reading(self.now).wall
        } else {
            self.store.replication.clock(self.now)
        }
    }

    fn apply(&mut self, sent: &SentRequest) -> Result<RecordAnswer, RecordErrorKind> {
        let (before, server) = (self.store.data.record().cloned(), self.store.data.server());
        let mut call = sent.call.clone();
        match (&mut call, self.control, &before) {
            (RecordCall::Write(write), Some(Control::NoServerGuard), _) => write.server = server,
            (RecordCall::Write(write), Some(Control::NoVersionGuard), Some(before)) => write.version = before.version,
            _ => {}
        }
        let clock = self.store_clock();
        let answer = self.store.data.call(&call, clock)?;
        match &answer {
            RecordAnswer::Read { record, .. } => self.was_read(sent, record.as_ref()),
            RecordAnswer::Written(after) => {
                // Nobody relies on a name that an operator has written into a free record.
                let claimed = before.as_ref().map(as_claimed).filter(|it| open_term(it).is_some());
                let lease_counts = claimed.is_some_and(|it| it.written_on == server && !self.holder_is_gone(&it));
                self.judge_write(sent, before.as_ref(), after, lease_counts);
                self.notify_listeners();
                if matches!(call, RecordCall::Write(write) if write.begins_term) {
                    self.was_claimed();
                }
            }
        }
        Ok(answer)
    }

    fn was_read(&mut self, sent: &SentRequest, record: Option<&SharedRecord>) {
        if self.nodes[sent.node].life != sent.life {
            return;
        }
        let server = self.store.data.server();
        let holder = record.and_then(|record| record.spec.holder.as_ref());
        let is_old = record.map_or(server.of_new_record(), |record| record.written_on) != server;
        let began = self.store.sidecars.adapters[sent.node].read_began(sent.id);
        if let Some(began) = began.filter(|_| !is_old && holder != Some(&sent.me)) {
            self.store.telling_reads[sent.node].insert(sent.id, (began, self.store.takings));
        }
        self.reads_sign_of_life(sent.node);
    }

    // ---- watches

    pub(super) fn listens(&mut self, listener: Listener) {
        let Listener { node, life, watch } = listener;
        if self.nodes[node].life != life || !self.store.sidecars.adapters[node].watches.contains(&watch) {
            return;
        }
        let waits_until = self.store.frozen_until.max(self.store.sidecars.networks[node].cut_to_until);
        if waits_until > self.now {
            return self.at(waits_until + 1, RowWorldEvent::Listens(listener));
        }
        let fault = self.store.watch_fault.filter(|(_, until)| *until > self.now).map(|(fault, _)| fault);
        if fault == Some(WatchFault::Fails) || self.store.down_until > self.now {
            // The test that finds a pooler takes a second.
            let after = if self.random.coin() { 0 } else { 1_000_000_000 };
            return self.ends_watch(listener, after);
        }
        self.report(listener, 0, RecordEvent::Notified { watch });
        if fault.is_none() {
            self.store.listeners.push(listener);
        }
    }

    pub(super) fn notify_listeners(&mut self) {
        for listener in self.store.listeners.clone() {
            self.report(listener, 0, RecordEvent::Notified { watch: listener.watch });
        }
    }

    /// No open watch reports a change any more.
    pub(super) fn break_watches(&mut self, how: WatchFault) {
        for listener in std::mem::take(&mut self.store.listeners) {
            if how == WatchFault::Fails {
                self.ends_watch(listener, 0);
            }
        }
    }

    fn ends_watch(&mut self, listener: Listener, after: u64) {
        let error = Some(RecordError::new(RecordErrorKind::Unknown, "the watch has failed"));
        self.report(listener, after, RecordEvent::WatchEnded { watch: listener.watch, error });
    }

    /// If the network is cut, the report arrives at the end of the cut, together with all that the connection has kept.
    fn report(&mut self, Listener { node, life, .. }: Listener, after: u64, event: RecordEvent) {
        let network = self.store.sidecars.networks[node];
        let at = network.cut_back_until.max(self.now + after + network.late.at(self.now) + self.message_delay(node));
        self.at(at, WorldEvent::Tells { node, life, event: Event::Record(event) });
    }
}
