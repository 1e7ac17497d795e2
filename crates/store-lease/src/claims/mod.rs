//! Named locks. Each claim and each session is a Lease object of its own.
//!
//! The token of a claim is the `resourceVersion` of its creation. That grows across all Leases, and so across deletions.

mod objects;
mod sessions;

use std::ops::{ControlFlow, Range};
use std::time::Duration;

use bellwether_kubernetes_client::ATTEMPT_TIMEOUT;
use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{Answer, Call, Failure, LISTED_MAX, Limits, LockName, Operation, Slot, Subject, WatchReport};
use bellwether_store::Releases;
use bellwether_store::claim_access::{ClaimAccess, WithPeers};
use bellwether_store::formats::claim::name_hash;
use bellwether_store::formats::epoch::changed_meanwhile;
use bellwether_types::ids::Epoch;
use bellwether_types::records::Version;
use futures_util::future::{self, BoxFuture};
use futures_util::{StreamExt as _, stream};
use kube::api::{DynamicObject, ListParams, WatchParams};
use tokio::time::sleep;

use self::objects::Objects;
pub(super) use self::objects::SESSION_LABEL;
use self::sessions::SessionLeases;
use super::LeaseConfig;
use super::api::{Change, Deletion, Leases, WATCH_SECONDS};
use super::error::{LeaseError, LeaseUser};

/// A watch that the API server has not ended by then has lost its connection.
const WATCH_TIMEOUT: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 10);

#[derive(Debug)]
pub(super) struct ClaimLeases {
    objects: Objects,
    sessions: SessionLeases,
    /// Only for the own session, so that its connection is always free and survives the failures of other calls.
    for_session: Leases,
    for_others: Leases,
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

    fn call(&self, call: Call<WithPeers>, attempt_timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        Box::pin(async move {
            self.objects.check_length()?;
            let leases = if call.subject == Subject::Session { &self.for_session } else { &self.for_others };
            let requests = async {
                if matches!(call.subject, Subject::Name(_)) {
                    leases.obey_retry_after(attempt_timeout).await?;
                }
                self.send(leases, call.operation).await
            };
            leases.call(attempt_timeout, requests).await
        })
    }

    fn watch(&self) -> Releases<'_> {
        stream::once(self.open_watch()).flat_map(stream::iter).flatten().boxed()
    }
}

impl ClaimLeases {
    /// Connects to nothing before the first call.
    pub(super) fn new(config: &LeaseConfig) -> Self {
        let for_session = Leases::new(config, LeaseUser::Locks);
        let for_others = for_session.with_other_connections();
        Self { objects: Objects::of(&config.name), sessions: SessionLeases::default(), for_session, for_others }
    }

    async fn send(&self, leases: &Leases, operation: WithPeers) -> Result<Answer, Failure> {
        let objects = &self.objects;
        let with_labels = |selector: String| ListParams::default().labels(&selector);
        // A claim that cannot be read must not hide the others. The read of its name reports it.
        let claim = |object: &DynamicObject| objects.slot_named(object).and_then(|_| objects.claim_in(object).ok());
        let list_claims = async |selector| {
            let params = with_labels(selector).limit(u32::try_from(LISTED_MAX).unwrap_or(u32::MAX));
            list(leases, &params, LISTED_MAX, |object| Ok(claim(object))).await.map(Answer::Claims)
        };
        Ok(match operation {
            Operation::Claim(slot, by) if by.yields_to_line() && self.has_line(leases, &slot.name).await => {
                Answer::OthersWait
            }
            Operation::Claim(slot, by) => match leases.create(&objects.new_claim(&slot, &by)).await? {
                Some(created) => Answer::Claimed(objects::version(&created), objects::token(&created)?),
                None => Answer::Conflict,
            },
            Operation::Release(slot, version) => self.release(leases, &slot, &version).await?,
            Operation::Read { name, slots, .. } => self.read(leases, name, slots).await?,
            Operation::ListOwn(id) => {
                let slot = |object: &DynamicObject| Ok(claim(object).map(|(slot, _)| slot));
                Answer::Slots(list(leases, &with_labels(objects.claims_of(id)), usize::MAX, slot).await?)
            }
            Operation::ListClaims(except) => list_claims(objects.claims_except(&except)).await?,
            Operation::ListSpace(space) => list_claims(objects.claims_in(space)).await?,
            Operation::RaiseEpoch(own) => Answer::Epoch(self.raise_epoch(leases, own).await?),
            Operation::OpenSession(id, session) => self.sessions.open((leases, objects), id, &session).await?,
            Operation::Peer(RenewSession(id, version, session)) => {
                self.sessions.renew((leases, objects), id, &version, &session).await?
            }
            Operation::EndSession(id, version) => {
                self.sessions.end(leases, &objects.session_name(id), &version).await?
            }
            Operation::Peer(ReadSession(id)) => {
                let (clock, found) = (leases.server_clock().await?, leases.get(&objects.session_name(id)).await?);
                Answer::Sessions(
                    found.map_or(Ok(None), |object| objects.session_in(&object, &clock))?.into_iter().collect(),
                )
            }
            // A session that cannot be read fails the list, because it must not count as missing. And the API server
            // gets no limit, because a list that is shorter than `LISTED_MAX` must be complete.
            Operation::Peer(ListSessions) => {
                let (clock, params) = (leases.server_clock().await?, with_labels(objects.all_sessions()));
                Answer::Sessions(list(leases, &params, LISTED_MAX, |object| objects.session_in(object, &clock)).await?)
            }
        })
    }

    /// A failure must not keep a request from a free lock. The audit needs the same right, and reports it.
    async fn has_line(&self, leases: &Leases, name: &LockName) -> bool {
        leases.has_any(&self.objects.claims_on(&name.line())).await.unwrap_or(false)
    }

    /// The election's own Lease keeps the epoch of its last leader.
    async fn raise_epoch(&self, leases: &Leases, own: Epoch) -> Result<Epoch, Failure> {
        let name = self.objects.epoch_name();
        let (last, election) = tokio::try_join!(leases.get(&name), leases.get(&leases.config.name))?;
        let noted = last.as_ref().map_or(Ok(Epoch(0)), objects::epoch_in)?;
        let term = election.and_then(|election| super::object::read(&election).ok()?.note.term);
        let highest = term.map_or(own, |term| term.epoch.max(own)).max(noted);
        if highest > noted {
            let (exists, next) = (last.is_some(), self.objects.next_epoch(last, highest));
            let written = if exists { leases.replace(&next).await? } else { leases.create(&next).await? };
            written.ok_or_else(changed_meanwhile)?;
        }
        Ok(highest)
    }

    async fn release(&self, leases: &Leases, slot: &Slot, version: &Version) -> Result<Answer, Failure> {
        let name = self.objects.claim_name(slot);
        match leases.delete(&name, &version.uid.0, None).await? {
            Deletion::Done => Ok(Answer::Deleted { was_wanted: false }),
            Deletion::Conflict => Ok(Answer::Conflict),
            Deletion::Waits(finalizers) => {
                let why = format!(
                    "the Lease {name} stays until its finalizers are removed: {}; let their programs skip this Lease",
                    finalizers.join(", ")
                );
                Err(Failure::Unavailable(why.into()))
            }
        }
    }

    async fn read(&self, leases: &Leases, name: LockName, slots: Range<u16>) -> Result<Answer, Failure> {
        if slots.len() == 1 {
            let found = leases.get(&self.objects.claim_name(&name.slot(slots.start))).await?;
            let claim = found.map(|object| self.objects.claim_in(&object)).transpose()?;
            return Ok(Answer::Claims(claim.into_iter().collect()));
        }
        let params = ListParams::default().labels(&self.objects.claims_on(&name));
        let hash = name_hash(&name);
        let wanted = |object: &DynamicObject| {
            let is_wanted = self.objects.slot_named(object).is_some_and(|it| it.0 == hash && slots.contains(&it.1));
            is_wanted.then(|| self.objects.claim_in(object)).transpose()
        };
        Ok(Answer::Claims(list(leases, &params, slots.len(), wanted).await?))
    }

    async fn open_watch(&self) -> Result<Releases<'_>, LeaseError> {
        let leases = &self.for_others;
        // Any list has the store's version, and this one is the cheapest. A watch without one would first send all claims.
        let now = leases.call(ATTEMPT_TIMEOUT, leases.list_lock()).await?.metadata.resource_version.unwrap_or_default();
        let params = WatchParams::default().labels(&self.objects.all_claims());
        let changes = leases.call(ATTEMPT_TIMEOUT, leases.watch(params, &now)).await?;
        let releases = changes
            .take_while(|change| future::ready(change.is_ok()))
            .filter_map(|change| future::ready(change.ok().and_then(|change| self.report(&change))));
        Ok(stream::iter([WatchReport::Began]).chain(releases).take_until(sleep(WATCH_TIMEOUT)).boxed())
    }

    fn report(&self, change: &Change) -> Option<WatchReport> {
        match change {
            Change::Added(object) => WatchReport::of_claim(&self.objects.claim_in(object).ok()?.0),
            Change::Deleted(object) => {
                let (slot, claim) = self.objects.claim_in(object).ok()?;
                Some(WatchReport::Released(slot, Some(claim.content.by.session)))
            }
            Change::Modified(_) => None,
        }
    }
}

/// Keeps only what `read` returns, for `most` objects.
async fn list<T: Send>(
    leases: &Leases,
    params: &ListParams,
    most: usize,
    read: impl Fn(&DynamicObject) -> Result<Option<T>, Failure> + Sync,
) -> Result<Vec<T>, Failure> {
    let (mut found, mut failure) = (Vec::new(), None);
    let mut keep = |object: &DynamicObject| {
        if found.len() < most {
            match read(object) {
                Ok(item) => found.extend(item),
                Err(unreadable) => failure = Some(unreadable),
            }
        }
        if failure.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    leases.for_each(params, &mut keep).await?;
    failure.map_or(Ok(found), Err)
}
