//! Locks by name. Each claim and each session is a Lease object of its own.
//!
//! The token of a claim is the `resourceVersion` of its creation. That grows across all Leases, and so across deletions.

mod items;
mod objects;
mod requests;
mod sessions;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::{self, BoxFuture};
use futures_util::{StreamExt as _, stream};
use kube::api::{DynamicObject, ListParams, WatchEvent, WatchParams};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use self::objects::Objects;
pub(super) use self::objects::SESSION_LABEL;
use self::requests::{Deletion, Fault, Requests, failure};
use self::sessions::Sessions;
use super::{LeaseConfig, OPERATION, WATCH_SECONDS};
use crate::claim_access::{ClaimAccess, WithPeers};
use crate::clock;
use crate::contract::Releases;
use crate::election::{Epoch, Instant};
use crate::formats::epoch::changed_meanwhile;
use crate::input::HumanDuration;
use crate::kubernetes::{ApiCode, ApiFault, ClientCache, with_timeout};
use crate::locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use crate::locks::{Answer, Call, Failure, LISTED_MAX, Limits, LockName, Operation, Slot, Subject, WatchReport};
use crate::records::Version;

/// The longest `Retry-After` that is obeyed. Releases wait too, and others wait for those locks.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);
/// An API server that starts answers 403 for a moment, until it has read the roles.
const START_MAX: Duration = Duration::from_secs(5);
/// A watch that the API server has not ended by then has lost its connection.
const WATCH_TIMEOUT: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 10);

pub(super) struct ClaimLeases {
    config: LeaseConfig,
    objects: Objects,
    sessions: Sessions,
    /// Only for the own session, so that its connection is always free and survives the failures of other calls.
    session_clients: Mutex<ClientCache>,
    other_clients: Mutex<ClientCache>,
    /// The API server wants no call before this instant, in nanoseconds. Only calls about names obey.
    throttled_until: AtomicU64,
    /// Before this instant, in nanoseconds, a 403 is not final. An outage makes it infinite, and the next 403 sets it.
    starting_until: AtomicU64,
}

impl std::fmt::Debug for ClaimLeases {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClaimLeases").field("config", &self.config).finish_non_exhaustive()
    }
}

impl ClaimAccess for ClaimLeases {
    type Operation = WithPeers;
    /// The API server has other work to do, and each claim is an object of its own.
    const LIMITS: Limits = Limits {
        calls_max: 8,
        held_max: 2_000,
        shards_max: 2_048,
        turn: Duration::from_millis(50),
        poll_interval: Duration::from_secs(1),
        ..Limits::USUAL
    };

    fn call(&self, call: Call<WithPeers>, most: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        Box::pin(async move {
            self.objects.check_length()?;
            let left = if matches!(call.subject, Subject::Name(_)) { self.obey_retry_after(most).await? } else { most };
            let cache = if call.subject == Subject::Session { &self.session_clients } else { &self.other_clients };
            let send = async {
                let clients = cache.lock().await.clients(OPERATION).await.map_err(Fault::Api)?;
                self.send(&Requests::new(&self.config, clients.calls), call.operation).await
            };
            let fault = match timeout(left, send).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(Fault::Other(failure))) => return Err(failure),
                Ok(Err(Fault::Api(fault))) => fault,
                Err(_) => {
                    ApiFault::new(OPERATION, ApiCode::Timeout, format!("no answer within {}", HumanDuration(most)))
                }
            };
            self.note_fault(cache, &fault);
            let is_starting = clock::now().boot.nanos() < self.starting_until.load(Ordering::Relaxed);
            if fault.code == ApiCode::Forbidden && is_starting {
                return Err(Failure::Unavailable(format!("the API server may be starting: {}", fault.message).into()));
            }
            Err(failure(&fault, &self.config.election.namespace))
        })
    }

    fn watch(&self) -> Releases<'_> {
        let opened = async move {
            self.open_watch().await.unwrap_or_else(|fault| {
                self.note_fault(&self.other_clients, &fault);
                stream::empty().boxed()
            })
        };
        stream::once(opened).flatten().boxed()
    }
}

impl ClaimLeases {
    /// Connects to nothing before the first call.
    pub(super) fn new(config: &LeaseConfig) -> Self {
        let clients = || Mutex::new(ClientCache::new(config.api_server.clone()));
        Self {
            config: config.clone(),
            objects: Objects::of(&config.name),
            sessions: Sessions::default(),
            session_clients: clients(),
            other_clients: clients(),
            throttled_until: AtomicU64::new(0),
            starting_until: AtomicU64::new(0),
        }
    }

    async fn send(&self, requests: &Requests, operation: WithPeers) -> Result<Answer, Fault> {
        let objects = &self.objects;
        let with_labels = |selector: String| ListParams::default().labels(&selector);
        // A claim that cannot be read must not hide the others. The read of its name reports it.
        let claim = |object: &DynamicObject| objects.claim_in(object).ok();
        let list_claims = async |selector| {
            let params = with_labels(selector).limit(u32::try_from(LISTED_MAX).unwrap_or(u32::MAX));
            requests.list(&params, LISTED_MAX, |object| Ok(claim(object))).await.map(Answer::Claims)
        };
        Ok(match operation {
            Operation::Claim(slot, by) => match requests.create(&objects.new_claim(&slot, &by)).await? {
                Some(created) => Answer::Claimed(objects::version(&created), objects::token(&created)?),
                None => Answer::Conflict,
            },
            Operation::Release(slot, version) => self.release(requests, &slot, &version).await?,
            Operation::Read { name, slots, waits: _ } => self.read(requests, name, slots).await?,
            Operation::ListOwn(id) => {
                let slot = |object: &DynamicObject| Ok(claim(object).map(|(slot, _)| slot));
                Answer::Slots(requests.list(&with_labels(objects.claims_of(id)), usize::MAX, slot).await?)
            }
            Operation::ListClaims(except) => list_claims(objects.claims_except(&except)).await?,
            Operation::ListSpace(space) => list_claims(objects.claims_in(space)).await?,
            Operation::RaiseEpoch(own) => Answer::Epoch(self.raise_epoch(requests, own).await?),
            Operation::OpenSession(id, session) => self.sessions.open((requests, objects), id, &session).await?,
            Operation::Peer(RenewSession(id, version, session)) => {
                self.sessions.renew((requests, objects), id, &version, &session).await?
            }
            Operation::EndSession(id, version) => {
                self.sessions.end(requests, &objects.session_name(id), &version).await?
            }
            Operation::Peer(ReadSession(id)) => {
                let found = requests.get(&objects.session_name(id)).await?;
                Answer::Sessions(found.map_or(Ok(None), |object| objects.session_in(&object))?.into_iter().collect())
            }
            // A session that cannot be read fails the list, because it must not count as missing. And the API server
            // gets no limit, because a list that is shorter than `LISTED_MAX` must be complete.
            Operation::Peer(ListSessions) => {
                let params = with_labels(objects.all_sessions());
                Answer::Sessions(requests.list(&params, LISTED_MAX, |object| objects.session_in(object)).await?)
            }
        })
    }

    /// The election's own Lease keeps the epoch of its last leader.
    async fn raise_epoch(&self, requests: &Requests, own: Epoch) -> Result<Epoch, Fault> {
        let name = self.objects.epoch_name();
        let (last, election) = tokio::try_join!(requests.get(&name), requests.get(&self.config.name))?;
        let noted = last.as_ref().map_or(Ok(Epoch(0)), objects::epoch_in)?;
        let term = election.and_then(|election| super::object::read(&election).ok()?.note.term);
        let highest = term.map_or(own, |term| term.epoch.max(own)).max(noted);
        if highest > noted {
            let (exists, next) = (last.is_some(), self.objects.next_epoch(last, highest));
            let written = if exists { requests.replace(&next).await? } else { requests.create(&next).await? };
            written.ok_or_else(changed_meanwhile)?;
        }
        Ok(highest)
    }

    async fn release(&self, requests: &Requests, slot: &Slot, version: &Version) -> Result<Answer, Fault> {
        let name = self.objects.claim_name(slot);
        match requests.delete(&name, &version.uid.0, None).await? {
            Deletion::Done => Ok(Answer::Deleted { was_wanted: false }),
            Deletion::Conflict => Ok(Answer::Conflict),
            Deletion::Waits(finalizers) => {
                let why = format!(
                    "the Lease {name} stays until its finalizers are removed: {}; let their programs skip this Lease",
                    finalizers.join(", ")
                );
                Err(Failure::Unavailable(why.into()).into())
            }
        }
    }

    async fn read(&self, requests: &Requests, name: LockName, slots: Range<u16>) -> Result<Answer, Fault> {
        if slots.len() == 1 {
            let found = requests.get(&self.objects.claim_name(&name.slot(slots.start))).await?;
            let claim = found.map(|object| self.objects.claim_in(&object)).transpose()?;
            return Ok(Answer::Claims(claim.into_iter().collect()));
        }
        let params = ListParams::default().labels(&self.objects.claims_on(&name));
        let wanted = |object: &DynamicObject| {
            Ok(Some(self.objects.claim_in(object)?)
                .filter(|(slot, _)| slot.name == name && slots.contains(&slot.index)))
        };
        Ok(Answer::Claims(requests.list(&params, slots.len(), wanted).await?))
    }

    async fn open_watch(&self) -> Result<Releases<'_>, ApiFault> {
        let clients = self.other_clients.lock().await.clients(OPERATION).await?;
        // Any list has the store's version, and this one is the cheapest. A watch without one would first send all claims.
        let (calls, params) =
            (self.config.leases(clients.calls), ListParams::default().fields(&self.config.selector()));
        let now = with_timeout(OPERATION, calls.list(&params)).await?.metadata.resource_version.unwrap_or_default();
        let params = WatchParams::default().labels(&self.objects.all_claims()).timeout(WATCH_SECONDS);
        let events = with_timeout(OPERATION, self.config.leases(clients.watches).watch(&params, &now)).await?;
        let releases = events
            .take_while(|event| future::ready(!matches!(event, Ok(WatchEvent::Error(_)) | Err(_))))
            .filter_map(|event| future::ready(event.ok().and_then(|event| self.report(&event))));
        Ok(stream::iter([WatchReport::Began]).chain(releases).take_until(sleep(WATCH_TIMEOUT)).boxed())
    }

    fn report(&self, event: &WatchEvent<DynamicObject>) -> Option<WatchReport> {
        match event {
            WatchEvent::Added(object) => WatchReport::of_claim(&self.objects.claim_in(object).ok()?.0),
            WatchEvent::Deleted(object) => {
                let (slot, claim) = self.objects.claim_in(object).ok()?;
                Some(WatchReport::Released(slot, Some(claim.content.by.session)))
            }
            WatchEvent::Modified(_) | WatchEvent::Bookmark(_) | WatchEvent::Error(_) => None,
        }
    }

    /// Waits as long as the API server has asked, and returns the time that is left. A call needs at least half of it.
    async fn obey_retry_after(&self, most: Duration) -> Result<Duration, Failure> {
        let pause = Instant::from_nanos(self.throttled_until.load(Ordering::Relaxed)).since(clock::now().boot);
        if pause > most / 2 {
            sleep(most / 2).await;
            return Err(Failure::Unavailable("the API server: too many requests".into()));
        }
        if !pause.is_zero() {
            sleep(pause).await;
        }
        Ok(most.saturating_sub(pause))
    }

    fn note_fault(&self, cache: &Mutex<ClientCache>, fault: &ApiFault) {
        if let Some(pause) = fault.retry_after.filter(|_| fault.code == ApiCode::Throttled) {
            let until = clock::now().boot.after(pause.min(RETRY_AFTER_MAX));
            self.throttled_until.fetch_max(until.nanos(), Ordering::Relaxed);
        }
        if fault.code.is_ambiguous() {
            self.starting_until.store(u64::MAX, Ordering::Relaxed);
        } else if fault.code == ApiCode::Forbidden {
            self.starting_until.fetch_min(clock::now().boot.after(START_MAX).nanos(), Ordering::Relaxed);
        }
        // The call's time may be over, so it does not wait. A call that holds the lock is reading the clients' files.
        if let Ok(mut cache) = cache.try_lock() {
            cache.drop_failed_clients(fault);
        }
    }
}
