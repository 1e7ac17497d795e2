//! The calls about a session: a lease, and one key that is attached to it.

use std::sync::OnceLock;

use bellwether_election::etcd::{CallError, CallErrorKind, Unsupported};
use bellwether_locks::{Answer, Failure, SessionId, SessionRecord};
use bellwether_store::formats::claim::session_json;
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::{LeaseId, RaftTerm};
use bellwether_types::protections::Sabotage;
use etcd_client::{Compare, CompareOp, GetOptions, LeaseGrantOptions, PutOptions, Txn, TxnOp};
use futures_util::future::OptionFuture;

use super::Outcome;
use super::keys::{ClaimKeys, version};
use crate::blockers::sees_other_candidates;
use crate::confirm::{self, ReadPath};
use crate::error::{from_client_error, is_lease_exists, unsupported};
use crate::keep_alive::renew_once;
use crate::keys::header;
use crate::one_store::{foreign_endpoint, two_stores};
use crate::pool::Endpoints;
use crate::probe::{check_server, check_version};
use crate::session::Session;

/// The start of a session.
pub(super) struct Opening<'a> {
    pub(super) keys: &'a ClaimKeys,
    pub(super) id: SessionId,
    pub(super) record: &'a SessionRecord,
    /// The session of an earlier raft term that it replaces.
    pub(super) former: Option<SessionId>,
    /// The lock key, if no election checks its layout and etcd's version.
    pub(super) unchecked: Option<&'a LockKeyName>,
    /// It is set by the grant. The steps run again if etcd refuses a token between them.
    pub(super) granted_in: &'a OnceLock<RaftTerm>,
}

impl Opening<'_> {
    pub(super) async fn run(&self, link: &Session, known: &Endpoints) -> Result<Outcome, CallError> {
        let Some(former) = self.former else { return self.open_checked(link, known).await };
        // The checks are for a process that holds nothing. They must not cost a holder its locks, nor delay their move.
        let (raft_term, true) = read_key(link, self.keys, former, ReadPath::ReadIndex).await? else {
            return Ok(Ok(Answer::NoSession));
        };
        let granted_in = self.grant(link, raft_term).await?;
        self.write_key(link, granted_in).await.map(Ok)
    }

    /// The checks run beside the grant, so they cost no round trip. They come before the key, because a queue would take
    /// a key of the other layout for a candidate.
    async fn open_checked(&self, link: &Session, known: &Endpoints) -> Result<Outcome, CallError> {
        known.prepare();
        let grant = async { self.grant(link, read_key(link, self.keys, self.id, ReadPath::ReadIndex).await?.0).await };
        let version = OptionFuture::from(self.unchecked.map(|_| check_version(known.in_use())));
        let (server, layout, granted_in, _) = tokio::join!(check_server(link), self.wrong_layout(link), grant, version);
        server?;
        if let Some(why) = layout? {
            return Ok(Err(Failure::Refused(why.into())));
        }
        let answer = self.write_key(link, granted_in?).await?;
        // The session's lease has a random id, so it serves for the comparison.
        if answer != Answer::Conflict
            && !Sabotage::NoStoreCheck.is_on()
            && let Some(foreign) = foreign_endpoint(known, LeaseId(self.id.0)).await?
        {
            return Ok(Err(Failure::Refused(two_stores(known, foreign, "a lock could have a holder in each").into())));
        }
        Ok(Ok(answer))
    }

    /// `raft_term` is that of a read before it. The grant's own header can name a later one than that in which a leader
    /// has started the lease's clock. `None`: an earlier call has granted this lease.
    async fn grant(&self, link: &Session, raft_term: RaftTerm) -> Result<Option<RaftTerm>, CallError> {
        if let Some(granted_in) = self.granted_in.get() {
            return Ok(Some(*granted_in));
        }
        let seconds = i64::try_from(self.record.lease.as_nanos().div_ceil(1_000_000_000)).unwrap_or(i64::MAX);
        match link.client().await?.lease_grant(seconds, Some(LeaseGrantOptions::new().with_id(self.id.0))).await {
            Ok(_) => Ok(Some(*self.granted_in.get_or_init(|| raft_term))),
            Err(error) if is_lease_exists(&error) => Ok(None),
            Err(error) => Err(from_client_error(error)),
        }
    }

    async fn write_key(&self, link: &Session, granted_in: Option<RaftTerm>) -> Result<Answer, CallError> {
        let Some(raft_term) = granted_in else { return Ok(Answer::Conflict) };
        let attached = PutOptions::new().with_lease(self.id.0);
        let put = TxnOp::put(self.keys.session(self.id), session_json(self.record), Some(attached));
        // The new session could not show a deletion that came just before its key.
        let has_former = self.former.map(|it| Compare::lease(self.keys.session(it), CompareOp::Equal, it.0));
        let write = Txn::new().when(Vec::from_iter(has_former)).and_then([put]);
        let done = link.client().await?.txn(write).await.map_err(from_client_error)?;
        let at = header(done.header())?.revision;
        Ok(if done.succeeded() { Answer::Granted(version(self.id, at), raft_term) } else { Answer::NoSession })
    }

    /// The candidates decide which layout is right. Without any, the sessions that exist do.
    async fn wrong_layout(&self, link: &Session) -> Result<Option<String>, CallError> {
        let Some(lock) = self.unchecked else { return Ok(None) };
        let other = lock.in_other_layout();
        let (has_candidates, has_sessions) =
            tokio::try_join!(sees_other_candidates(link, lock), sees_sessions(link, &other))?;
        let found = if has_candidates {
            "candidates"
        } else if has_sessions && !sees_other_candidates(link, &other).await? {
            "users of locks"
        } else {
            return Ok(None);
        };
        let (key, mine, its) = (lock.as_str(), lock.lock(), other.lock());
        Ok(Some(format!(
            "--lock: is {mine}, but {key} has {found} with --lock {its}, so a lock could have a holder with each; set \
             --lock {its}"
        )))
    }
}

/// As in the election, keys that this user may not read do not count.
async fn sees_sessions(link: &Session, lock: &LockKeyName) -> Result<bool, CallError> {
    let options = GetOptions::new().with_prefix().with_count_only();
    let found = link.client().await?.get(ClaimKeys::new(lock).sessions, Some(options)).await;
    match found.map_err(from_client_error) {
        Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(false),
        found => Ok(found?.count() > 0),
    }
}

pub(super) async fn keep_alive(link: &Session, id: SessionId) -> Result<Answer, CallError> {
    let ((header, seconds), ()) = tokio::try_join!(renew_once(link, LeaseId(id.0)), check_server(link))?;
    match seconds {
        ..0 => Err(unsupported(Unsupported::GrpcProxy)),
        0 => Ok(Answer::Conflict),
        1.. => Ok(Answer::Alive(header.raft_term)),
    }
}

pub(super) async fn confirm(link: &Session, keys: &ClaimKeys, id: SessionId) -> Result<Answer, CallError> {
    let (raft_term, exists) = confirm::confirm(link, |path| read_key(link, keys, id, path)).await?;
    Ok(if exists { Answer::Alive(raft_term) } else { Answer::Conflict })
}

/// Returns the raft term of a linearizable read, and whether the session exists.
async fn read_key(
    link: &Session,
    keys: &ClaimKeys,
    id: SessionId,
    path: ReadPath,
) -> Result<(RaftTerm, bool), CallError> {
    let (header, found) = path.get(&mut link.client().await?, keys.session(id).into(), GetOptions::new()).await?;
    Ok((header.raft_term, found.kvs().iter().any(|kv| kv.lease() == id.0)))
}

pub(super) async fn end(link: &Session, id: SessionId) -> Result<Answer, CallError> {
    link.client().await?.lease_revoke(id.0).await.map_err(from_client_error)?;
    Ok(Answer::Deleted { was_wanted: false })
}
