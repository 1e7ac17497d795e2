//! Reads who holds locks and shards, for people. The core takes no part, so this opens no session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::FailoverOperation::ReadServer;
use super::PeerOperation::ListSessions;
use super::{
    Answer, Call, Claim, Failure, GROUPS_MAX, GroupCounts, GroupJson, GroupName, GroupsJson, HolderJson, HoldersJson,
    LISTED_MAX, LockName, Operation, SLOTS_MAX, SessionRecord, Slot, Space, Subject,
};
use crate::clock;
use crate::ids::Server;
use crate::stores::contract::Claims;

/// The holders of one lock, or of all. `timeout` is for each call.
///
/// # Errors
/// When a call fails.
pub async fn list_holders(
    claims: &dyn Claims,
    name: Option<&LockName>,
    timeout: Duration,
) -> Result<HoldersJson, Failure> {
    let reader = Reader::new(claims, timeout).await?;
    let (mut found, is_cut) = reader.list(Space::Locks, name.cloned()).await?;
    reader.keep_live(&mut found, |session| session.has_gone).await?;
    Ok(HoldersJson { locks: found.iter().map(|(slot, claim)| HolderJson::of(slot, claim)).collect(), is_cut })
}

/// The members of one group, or of all, and their shards. The store has nothing of a group without members, so such a
/// group is listed only if it is `known`.
///
/// # Errors
/// When a call fails.
pub async fn list_groups(
    claims: &dyn Claims,
    only: Option<&GroupName>,
    known: &[GroupCounts],
    timeout: Duration,
) -> Result<GroupsJson, Failure> {
    let reader = Reader::new(claims, timeout).await?;
    let (mut members, is_cut) = reader.list(Space::Members, only.map(GroupName::members)).await?;
    members.sort_by_key(|(_, claim)| claim.token);
    let known = known.iter().filter(|it| only.is_none_or(|only| *only == it.group));
    let mut groups: BTreeMap<_, _> = known.map(|it| (it.group.clone(), it.of)).collect();
    let of_oldest = |members: &[(Slot, Claim)]| -> Vec<_> {
        let memberships = members.iter().rev().filter(|(_, claim)| claim.by.purpose.note().is_none());
        memberships.filter_map(|(slot, claim)| slot.name.group().zip(claim.by.purpose.of())).collect()
    };
    groups.extend(of_oldest(&members));
    // If all replicas have died, none ends the sessions of the others.
    reader.keep_live(&mut members, |session| session.looks_old(clock::now().wall)).await?;
    groups.extend(of_oldest(&members));
    let mut listed = GroupsJson { groups: Vec::new(), is_cut: is_cut || groups.len() > GROUPS_MAX };
    for (group, of) in groups.into_iter().take(GROUPS_MAX) {
        let mut shards = Vec::new();
        let page = claims.capabilities().limits.shards_per_read;
        for first in (0..of).step_by(page.into()) {
            let slots = first..(first + page).min(of);
            shards.extend(reader.claims(Operation::Read { name: group.shards(), slots, waits: false }).await?);
        }
        listed.groups.push(GroupJson::of(&group, of, &members, &shards, claims.capabilities()));
    }
    Ok(listed)
}

struct Reader<'a> {
    claims: &'a dyn Claims,
    server: Server,
    timeout: Duration,
}

impl<'a> Reader<'a> {
    async fn new(claims: &'a dyn Claims, timeout: Duration) -> Result<Self, Failure> {
        let reader = Self { claims, server: Server::ONLY, timeout };
        if !claims.capabilities().loses_writes() {
            return Ok(reader);
        }
        let Answer::Server(found) = reader.call(Operation::Failover(ReadServer)).await? else {
            return Err(unexpected());
        };
        Ok(Self { server: found.server, ..reader })
    }

    async fn call(&self, operation: Operation) -> Result<Answer, Failure> {
        self.claims.call(Call { subject: Subject::Upkeep, server: self.server, operation }, self.timeout).await
    }

    /// Sorted by slot.
    async fn claims(&self, operation: Operation) -> Result<Vec<(Slot, Claim)>, Failure> {
        let Answer::Claims(found) = self.call(operation).await? else { return Err(unexpected()) };
        let sorted: BTreeMap<_, _> = found.into_iter().map(|(slot, claim)| (slot, claim.content)).collect();
        Ok(sorted.into_iter().collect())
    }

    /// The claims of one name or of its whole space, and whether there may be more.
    async fn list(&self, space: Space, name: Option<LockName>) -> Result<(Vec<(Slot, Claim)>, bool), Failure> {
        let is_whole_space = name.is_none();
        let read = |name| Operation::Read { name, slots: 0..SLOTS_MAX, waits: false };
        let found = self.claims(name.map_or(Operation::ListSpace(space), read)).await?;
        let is_cut = is_whole_space && found.len() >= LISTED_MAX;
        Ok((found, is_cut))
    }

    /// Only a store that ends sessions deletes their claims together with them.
    async fn keep_live(
        &self,
        found: &mut Vec<(Slot, Claim)>,
        is_dead: fn(&SessionRecord) -> bool,
    ) -> Result<(), Failure> {
        if self.claims.capabilities().ends_sessions() || found.is_empty() {
            return Ok(());
        }
        let Answer::Sessions(sessions) = self.call(Operation::Peer(ListSessions)).await? else {
            return Err(unexpected());
        };
        if sessions.len() < LISTED_MAX {
            let alive: BTreeSet<_> =
                sessions.iter().filter(|(_, it)| !is_dead(&it.content)).map(|(id, _)| id).collect();
            found.retain(|(_, claim)| alive.contains(&claim.by.session));
        }
        Ok(())
    }
}

fn unexpected() -> Failure {
    Failure::Unavailable("the store has answered another question".into())
}
