//! A program that uses client-go's `leaderelection` with its defaults. It does what that package does, step by step.
//!
//! It counts its time from the answers, and polls. It compares times in whole seconds.

use std::time::Duration;

use bellwether_election::{Holder, RecordAnswer, RecordCall, RecordCreation, RecordSpec, RecordWrite, SharedRecord};
use bellwether_types::ids::Server;
use bellwether_types::time::WallTime;

use super::{LeaseWorld, LeaseWorldEvent};
use crate::Excuse;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::record::{HEAL, open_term};

const LEASE_DURATION: Duration = Duration::from_secs(15);
const RENEW_DEADLINE: u64 = 10_000_000_000;
const RETRY_PERIOD: u64 = 2_000_000_000;
/// By how much a retry may be longer while the program does not lead: `JitterFactor`.
const JITTER: Duration = Duration::from_millis(2400);
/// A request without a deadline of its own is given up after this time.
const REQUEST_TIMEOUT: u64 = 10_000_000_000;

/// `LeaderElectionRecord`, with times in whole seconds as its JSON has them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ElectionRecord {
    holder: Option<Holder>,
    duration: Option<Duration>,
    acquired: Option<i64>,
    renewed: Option<i64>,
    transitions: u32,
}

impl ElectionRecord {
    fn of(spec: &RecordSpec) -> Self {
        let seconds = |time: Option<WallTime>| time.map(|time| time.unix_nanos().div_euclid(1_000_000_000));
        Self {
            holder: spec.holder.clone(),
            duration: spec.duration,
            acquired: seconds(spec.acquired),
            renewed: seconds(spec.renewed),
            transitions: spec.transitions,
        }
    }
}

/// What the program does now, with the names of the package.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientState {
    Waiting,
    /// An update that is based on the last observation.
    FastUpdate,
    Get,
    Update,
    Create,
    ReleaseGet,
    ReleaseUpdate,
}

/// The result of a request.
#[derive(Clone, Debug)]
#[expect(clippy::large_enum_variant, reason = "most replies have an object")]
pub(crate) enum ClientReply {
    Object(Option<SharedRecord>),
    Failed,
}

#[derive(Debug)]
pub(super) struct GoClient {
    me: Holder,
    releases: bool,
    random: SeededRandom,
    doing: ClientState,
    /// Counts requests and waits. Answers with an earlier number are too late.
    number: u64,
    /// The object as it was last got or written; an update carries its version.
    lease: Option<SharedRecord>,
    observed: Option<(ElectionRecord, u64)>,
    leads: bool,
    /// While it leads: when it gives up renewing.
    deadline: u64,
    asks: Option<RecordCall>,
}

impl GoClient {
    pub(super) fn new(place: usize, mut random: SeededRandom) -> Self {
        let releases = random.coin();
        let me = Holder::new(&format!("go-{place}_0b5e6b1c-0000-4000-8000-00000000000{place}"));
        Self {
            me,
            releases,
            random,
            doing: ClientState::Waiting,
            number: 0,
            lease: None,
            observed: None,
            leads: false,
            deadline: 0,
            asks: None,
        }
    }

    pub(super) const fn leads(&self, now: u64) -> bool {
        self.leads && now < self.deadline
    }

    fn is_leader(&self) -> bool {
        self.observed.as_ref().is_some_and(|(record, _)| record.holder.as_ref() == Some(&self.me))
    }

    fn is_lease_valid(&self, now: u64) -> bool {
        self.observed.as_ref().is_some_and(|(record, at)| at + nanos(record.duration.unwrap_or_default()) > now)
    }

    /// The spec it writes to acquire or renew.
    fn spec(&self, now: u64) -> RecordSpec {
        let old = self.lease.as_ref().map(|lease| &lease.spec);
        let wall = WallTime::from_unix_nanos(1_700_000_000_000_000_000 + i64::try_from(now).expect("minutes"));
        let (acquired, transitions) = match old {
            Some(old) if self.is_leader() => (old.acquired, old.transitions),
            Some(old) => (Some(wall), old.transitions + 1),
            None => (Some(wall), 0),
        };
        let (holder, duration) = (Some(self.me.clone()), Some(LEASE_DURATION));
        RecordSpec { holder, duration, acquired, renewed: Some(wall), transitions, is_coordinated: false }
    }

    fn update(&self, spec: RecordSpec) -> Option<RecordCall> {
        let lease = self.lease.as_ref()?;
        let (uid, version, note) = (lease.uid.clone(), lease.version, lease.note.clone());
        Some(RecordCall::Write(Box::new(RecordWrite {
            uid,
            version,
            server: Server::ONLY,
            begins_term: false,
            spec,
            note,
        })))
    }

    fn observes(&mut self, now: u64, object: &SharedRecord) {
        let record = ElectionRecord::of(&object.spec);
        if self.observed.as_ref().is_none_or(|(old, _)| *old != record) {
            self.observed = Some((record, now));
        }
        self.lease = Some(object.clone());
    }

    /// What a reply leads to: the next request, or `None` and a wait.
    fn hears(&mut self, now: u64, reply: ClientReply) -> Option<(ClientState, RecordCall)> {
        match (self.doing, reply) {
            (
                ClientState::FastUpdate | ClientState::Update | ClientState::Create,
                ClientReply::Object(Some(object)),
            ) => {
                self.observed = Some((ElectionRecord::of(&object.spec), now));
                self.lease = Some(object);
                self.leads = true;
                // The program waits for the retry period, and then tries to renew until the deadline.
                self.deadline = now + RETRY_PERIOD + RENEW_DEADLINE;
                None
            }
            (ClientState::FastUpdate, _) => Some((ClientState::Get, RecordCall::Read)),
            (ClientState::Get, ClientReply::Object(None)) => Some((
                ClientState::Create,
                RecordCall::Create(RecordCreation { server: Server::ONLY, duration: Duration::ZERO }),
            )),
            (ClientState::Get, ClientReply::Object(Some(object))) => {
                self.observes(now, &object);
                if object.spec.holder.is_some() && self.is_lease_valid(now) && !self.is_leader() {
                    return None;
                }
                let update = self.update(self.spec(now)).expect("the client has just read the object");
                Some((ClientState::Update, update))
            }
            (ClientState::ReleaseGet, ClientReply::Object(Some(object))) => {
                // It takes the new version, but still believes what it observed last.
                self.lease = Some(object.clone());
                let wall = self.spec(now).renewed;
                let duration = Some(Duration::from_secs(1));
                let spec = RecordSpec { holder: None, duration, acquired: wall, renewed: wall, ..object.spec };
                let update = self.update(spec).filter(|_| self.is_leader())?;
                Some((ClientState::ReleaseUpdate, update))
            }
            _ => None,
        }
    }
}

impl LeaseWorld {
    fn client_sends(&mut self, place: usize, doing: ClientState, call: RecordCall) {
        let client = &mut self.store.clients[place];
        client.number += 1;
        client.doing = doing;
        client.asks = Some(call);
        let number = client.number;
        let given_up = if client.leads { client.deadline.max(self.now) } else { self.now + REQUEST_TIMEOUT };
        // One request in 12 is slow.
        let slowly = client.random.once_in(12) && self.now < nanos(HEAL);
        let way = client
            .random
            .nanos(Duration::from_millis(1), if slowly { Duration::from_secs(4) } else { Duration::from_millis(9) });
        self.after(way, LeaseWorldEvent::ClientAsks { client: place, number });
        self.at(given_up, LeaseWorldEvent::ClientHears { client: place, number, reply: ClientReply::Failed });
    }

    fn client_waits(&mut self, place: usize) {
        let client = &mut self.store.clients[place];
        client.number += 1;
        client.doing = ClientState::Waiting;
        let jitter = if client.leads { 0 } else { client.random.nanos(Duration::ZERO, JITTER) };
        let number = client.number;
        self.after(RETRY_PERIOD + jitter, LeaseWorldEvent::ClientTurns { client: place, number });
    }

    /// `tryAcquireOrRenew`, or the end of its leadership.
    pub(super) fn client_turns(&mut self, place: usize, number: u64) {
        let now = self.now;
        let client = &mut self.store.clients[place];
        if client.number != number {
            return;
        }
        if client.leads && now >= client.deadline {
            return self.client_has_lost(place);
        }
        if client.is_leader()
            && client.is_lease_valid(now)
            && let Some(update) = client.update(client.spec(now))
        {
            return self.client_sends(place, ClientState::FastUpdate, update);
        }
        self.client_sends(place, ClientState::Get, RecordCall::Read);
    }

    fn client_has_lost(&mut self, place: usize) {
        self.note(format!("client {place} does not lead any more"));
        let client = &mut self.store.clients[place];
        client.leads = false;
        if client.releases {
            self.client_sends(place, ClientState::ReleaseGet, RecordCall::Read);
        } else {
            self.client_restarts(place);
        }
    }

    /// The program ends, as the package's documentation demands, and is started again.
    fn client_restarts(&mut self, place: usize) {
        let client = &mut self.store.clients[place];
        (client.leads, client.observed, client.lease) = (false, None, None);
        self.client_waits(place);
    }

    pub(super) fn client_is_stopped(&mut self, place: usize) {
        if self.store.clients[place].leads {
            self.client_has_lost(place);
        }
    }

    pub(super) fn client_asks(&mut self, place: usize, number: u64) {
        let Some(call) = self.store.clients[place].asks.clone().filter(|_| self.store.clients[place].number == number)
        else {
            return;
        };
        if self.store.down_until.max(self.store.refuses_until).max(self.store.throttles_until) > self.now {
            return;
        }
        let before = self.store.data.object().cloned();
        let answer = if matches!(call, RecordCall::Create(_)) && before.is_none() {
            Ok(RecordAnswer::Written(self.store.data.create(self.store.clients[place].spec(self.now))))
        } else {
            self.store.data.call(&call)
        };
        let reply = match answer {
            Ok(RecordAnswer::Read { record: object, .. }) => ClientReply::Object(object),
            Ok(RecordAnswer::Written(after)) => {
                self.client_has_written(place, before, &after);
                ClientReply::Object(Some(after))
            }
            Err(_) => ClientReply::Failed,
        };
        let client = &mut self.store.clients[place];
        let slowly = client.random.once_in(12) && self.now < nanos(HEAL);
        let way = client
            .random
            .nanos(Duration::from_millis(1), if slowly { Duration::from_secs(9) } else { Duration::from_millis(9) });
        self.after(way, LeaseWorldEvent::ClientHears { client: place, number, reply });
    }

    fn client_has_written(&mut self, place: usize, before: Option<SharedRecord>, after: &SharedRecord) {
        let me = &self.store.clients[place].me;
        let takes_lock_early = |before: &SharedRecord| match &before.spec.holder {
            // It releases a lock that it has lost.
            Some(holder) => holder != me && after.spec.holder.is_none(),
            // It does not know that only an operator has emptied the holder.
            None => open_term(before).is_some(),
        };
        if let Some(before) = before.filter(takes_lock_early) {
            self.note(format!("client {place} writes over a claim that has not expired"));
            self.store.sidecars.judge.record_lock_loss(
                self.now,
                after.version,
                &before,
                Excuse::OverwrittenByClientGo,
                &self.nodes,
            );
        }
        self.store.sidecars.judge.spec_changed(self.now, &self.nodes);
        self.tell_of_change();
    }

    pub(super) fn client_hears(&mut self, place: usize, number: u64, reply: ClientReply) {
        let now = self.now;
        let client = &mut self.store.clients[place];
        if client.number != number {
            return;
        }
        let (led, releasing) =
            (client.leads, matches!(client.doing, ClientState::ReleaseGet | ClientState::ReleaseUpdate));
        if led && now >= client.deadline {
            return self.client_has_lost(place);
        }
        let next = client.hears(now, reply);
        if !led && client.leads {
            self.note(format!("client {place} leads"));
        }
        match next {
            Some((doing, call)) => self.client_sends(place, doing, call),
            None if releasing => self.client_restarts(place),
            None => self.client_waits(place),
        }
    }
}
