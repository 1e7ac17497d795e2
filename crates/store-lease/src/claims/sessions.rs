//! Writes and ends sessions. The API server compares the `resourceVersion`, which other tools can change too. So a
//! conflict counts only if a read shows that the session's own version has changed.

use std::sync::atomic::{AtomicBool, Ordering};

use bellwether_locks::{Answer, Failure, SessionId, SessionRecord};
use bellwether_process::mutex::Mutex;
use bellwether_types::records::Version;
use kube::ResourceExt as _;
use kube::api::DynamicObject;

use super::objects::{Objects, is_at, version};
use crate::api::{Deletion, Leases};

/// The first try may use an old object, and a tool that reacts to each write may disturb the second.
const TRIES_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct SessionLeases {
    /// The own session as it was last written. With it, a renewal takes one request.
    own: Mutex<Option<DynamicObject>>,
    may_delete: AtomicBool,
}

impl SessionLeases {
    pub(super) async fn open(
        &self,
        (leases, objects): (&Leases, &Objects),
        id: SessionId,
        session: &SessionRecord,
    ) -> Result<Answer, Failure> {
        // Every sidecar may create Leases. One that may not delete them would take locks and never release them. No
        // object has this uid, so the request only tests the right.
        if !self.may_delete.load(Ordering::Relaxed) {
            leases.delete(&objects.session_name(id), "none", None).await?;
            self.may_delete.store(true, Ordering::Relaxed);
        }
        let created = leases.create(&objects.next_session(None, id, session)).await?;
        Ok(created.map_or(Answer::Conflict, |created| self.keep(created)))
    }

    pub(super) async fn renew(
        &self,
        (leases, objects): (&Leases, &Objects),
        id: SessionId,
        wanted: &Version,
        session: &SessionRecord,
    ) -> Result<Answer, Failure> {
        let name = objects.session_name(id);
        for _ in 0..TRIES_MAX {
            let Some(last) = self.object_at(leases, &name, wanted).await? else { return Ok(Answer::Conflict) };
            if let Some(written) = leases.replace(&objects.next_session(Some(last), id, session)).await? {
                return Ok(self.keep(written));
            }
        }
        Err(disturbed(&name))
    }

    pub(super) async fn end(&self, leases: &Leases, name: &str, wanted: &Version) -> Result<Answer, Failure> {
        for _ in 0..TRIES_MAX {
            let Some(last) = self.object_at(leases, name, wanted).await? else { return Ok(Answer::Conflict) };
            match leases.delete(name, &wanted.uid.0, last.resource_version()).await? {
                // Nobody renews a session that waits for a finalizer, and reads do not show it.
                Deletion::Done | Deletion::Waits(_) => return Ok(Answer::Deleted { was_wanted: false }),
                Deletion::Conflict => {}
            }
        }
        Err(disturbed(name))
    }

    /// `None`: the session has another version, or has ended. The kept object is used only once.
    async fn object_at(&self, leases: &Leases, name: &str, wanted: &Version) -> Result<Option<DynamicObject>, Failure> {
        let kept = self.own.lock().take_if(|own| is_at(own, wanted));
        if kept.is_some() { Ok(kept) } else { Ok(leases.get(name).await?.filter(|found| is_at(found, wanted))) }
    }

    fn keep(&self, written: DynamicObject) -> Answer {
        Answer::Written(version(self.own.lock().insert(written)))
    }
}

fn disturbed(name: &str) -> Failure {
    Failure::Unavailable(format!("another program keeps changing the Lease {name}; let it skip this Lease").into())
}
