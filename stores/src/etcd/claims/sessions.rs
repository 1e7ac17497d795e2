//! The calls about a session: a lease, and one key that is attached to it.

use std::sync::atomic::{AtomicBool, Ordering};

use etcd_client::{GetOptions, LeaseGrantOptions, PutOptions};

use super::Outcome;
use super::keys::{ClaimKeys, version};
use crate::election::{CallError, CallErrorKind, LeaseId, Unsupported};
use crate::etcd::endpoint::Session;
use crate::etcd::error::{from_client_error, is_lease_exists};
use crate::etcd::keep_alive::renew_once;
use crate::etcd::keys::header;
use crate::etcd::one_store::{foreign_endpoint, two_stores};
use crate::etcd::pool::Endpoints;
use crate::etcd::probe::{check_can_hold_locks, unsupported};
use crate::etcd::vetoes::sees_other_candidates;
use crate::formats::claim::session_json;
use crate::lock_key::LockKeyName;
use crate::locks::{Answer, SessionId, SessionRecord};
use crate::protections::Protection;

/// The start of a session.
pub(super) struct Opening<'a> {
    pub(super) keys: &'a ClaimKeys,
    pub(super) id: SessionId,
    pub(super) record: &'a SessionRecord,
    /// The lock key, if no election checks its layout.
    pub(super) unchecked: Option<&'a LockKeyName>,
    /// The steps run again if etcd refuses a token between them.
    pub(super) is_granted: &'a AtomicBool,
}

impl Opening<'_> {
    /// The checks run beside the grant, so they cost no round trip. They come before the key, because a queue would take
    /// a key of the other layout for a candidate.
    pub(super) async fn run(&self, link: &Session, known: &Endpoints) -> Result<Outcome, CallError> {
        let (server, layout, is_new) = tokio::join!(check_server(link), self.wrong_layout(link), self.grant(link));
        server?;
        if let Some(why) = layout? {
            return Ok(Err(why));
        }
        if !is_new? {
            return Ok(Ok(Answer::Conflict));
        }
        let (key, attached) = (self.keys.session(self.id), PutOptions::new().with_lease(self.id.0));
        let put = link.client().await?.put(key.as_str(), session_json(self.record), Some(attached)).await;
        let at = header(put.map_err(|error| from_client_error(&error))?.header())?.revision;
        // The id is random, so the new key serves as the mark.
        if !Protection::NoStoreCheck.is_off()
            && let Some(foreign) = foreign_endpoint(known, &key).await?
        {
            return Ok(Err(two_stores(known, foreign, "a lock could have a holder in each")));
        }
        Ok(Ok(Answer::Written(version(self.id, at))))
    }

    /// `false`: an earlier call has granted this lease.
    async fn grant(&self, link: &Session) -> Result<bool, CallError> {
        if self.is_granted.load(Ordering::Relaxed) {
            return Ok(true);
        }
        let seconds = i64::try_from(self.record.lease.as_nanos().div_ceil(1_000_000_000)).unwrap_or(i64::MAX);
        match link.client().await?.lease_grant(seconds, Some(LeaseGrantOptions::new().with_id(self.id.0))).await {
            Ok(_) => self.is_granted.store(true, Ordering::Relaxed),
            Err(error) if is_lease_exists(&error) => return Ok(false),
            Err(error) => return Err(from_client_error(&error)),
        }
        Ok(true)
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
    match found.map_err(|error| from_client_error(&error)) {
        Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(false),
        found => Ok(found?.count() > 0),
    }
}

/// Asks once for each connection.
async fn check_server(link: &Session) -> Result<(), CallError> {
    if link.can_hold_locks() { Ok(()) } else { check_can_hold_locks(link).await.map(drop) }
}

pub(super) async fn keep_alive(link: &Session, id: SessionId) -> Result<Answer, CallError> {
    let (header, seconds) = renew_once(link, LeaseId(id.0)).await?;
    // This comes last, because the renewal may have made a new connection.
    check_server(link).await?;
    match seconds {
        ..0 => Err(unsupported(Unsupported::GrpcProxy)),
        0 => Ok(Answer::Conflict),
        1.. => Ok(Answer::Alive(header.raft_term)),
    }
}

pub(super) async fn confirm(link: &Session, keys: &ClaimKeys, id: SessionId) -> Result<Answer, CallError> {
    let found = link.client().await?.get(keys.session(id), None).await.map_err(|error| from_client_error(&error))?;
    let raft_term = header(found.header())?.raft_term;
    Ok(if found.kvs().iter().any(|kv| kv.lease() == id.0) { Answer::Alive(raft_term) } else { Answer::Conflict })
}

pub(super) async fn end(link: &Session, id: SessionId) -> Result<Answer, CallError> {
    link.client().await?.lease_revoke(id.0).await.map_err(|error| from_client_error(&error))?;
    Ok(Answer::Deleted { was_wanted: false })
}
