//! Reads who holds locks, for people. The core takes no part, so this opens no session.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{
    Answer, Call, Failure, HolderJson, HoldersJson, LISTED_MAX, LockName, Operation, SLOTS_MAX, StoreKind, Subject,
};
use crate::election::Server;
use crate::stores::contract::Claims;

/// The holders of one lock, or of all. `timeout` is for each of up to three calls.
///
/// # Errors
/// When a call fails.
pub async fn list_holders(
    claims: &dyn Claims,
    name: Option<&LockName>,
    timeout: Duration,
) -> Result<HoldersJson, Failure> {
    let call = |server, operation| claims.call(Call { subject: Subject::Upkeep, server, operation }, timeout);
    let unexpected = || Failure::Unavailable("the store has answered another question".into());
    let server = match claims.kind() {
        StoreKind::Etcd | StoreKind::Lease | StoreKind::File => Server::ONLY,
        StoreKind::Postgres => {
            let Answer::Server(found) = call(Server::ONLY, Operation::ReadServer).await? else {
                return Err(unexpected());
            };
            found.server
        }
    };
    let read = name.map_or(Operation::ListClaims(Vec::new()), |name| Operation::Read {
        name: name.clone(),
        slots: SLOTS_MAX,
        waits: false,
    });
    let Answer::Claims(mut found) = call(server, read).await? else { return Err(unexpected()) };
    let is_cut = name.is_none() && found.len() >= LISTED_MAX;
    // Only etcd deletes the claims of a session together with it.
    if claims.kind() != StoreKind::Etcd && !found.is_empty() {
        let Answer::Sessions(sessions) = call(server, Operation::ListSessions).await? else { return Err(unexpected()) };
        if sessions.len() < LISTED_MAX {
            let alive: BTreeSet<_> = sessions.iter().filter(|(_, it)| !it.content.has_gone).map(|(id, _)| id).collect();
            found.retain(|(_, claim)| alive.contains(&claim.content.by.session));
        }
    }
    found.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
    Ok(HoldersJson { locks: found.iter().map(|(slot, claim)| HolderJson::of(slot, &claim.content)).collect(), is_cut })
}
