//! Reads who holds locks and shards, for people. The core takes no part, so this opens no session.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_locks::FailoverOperation::ReadServer;
use bellwether_locks::PeerOperation::ListSessions;
use bellwether_locks::{
    Answer, Call, Claim, Failure, GROUPS_MAX, GroupCounts, GroupName, LISTED_MAX, LockName, Operation, Raise,
    SLOTS_MAX, SessionId, SessionRecord, Slot, Space, Subject,
};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_store::Claims;
use bellwether_types::ids::Server;

use super::{GroupJson, GroupsJson, HolderJson, HoldersJson};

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
    let silent = reader.keep_live(&mut found, |session| session.has_gone).await?;
    let mut of_silent = found.iter().filter(|(_, claim)| silent.contains(&claim.by.session));
    let silence = of_silent.next().map(|(slot, claim)| {
        let HolderJson { name, holder, .. } = HolderJson::of(slot, claim);
        let others = match of_silent.count() {
            0 => String::new(),
            count => format!("; the same applies to {count} more of the locks"),
        };
        format!("{holder} has not renewed the named lock {name} within its lease, so a waiter can take it over{others}")
    });
    let warnings = silence.into_iter().chain(reader.raise.map(why_limited)).collect();
    Ok(HoldersJson { locks: found.iter().map(|(slot, claim)| HolderJson::of(slot, claim)).collect(), is_cut, warnings })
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
            shards.extend(
                reader.claims(Operation::Read { name: group.shards(), slots, waits: false, holds: false }).await?,
            );
        }
        listed.groups.push(GroupJson::of(&group, of, &members, &shards, claims.capabilities()));
    }
    Ok(listed)
}

struct Reader<'a> {
    claims: &'a dyn Claims,
    server: Server,
    raise: Option<Raise>,
    timeout: Duration,
}

impl<'a> Reader<'a> {
    async fn new(claims: &'a dyn Claims, timeout: Duration) -> Result<Self, Failure> {
        let reader = Self { claims, server: Server::ONLY, raise: None, timeout };
        if !claims.capabilities().loses_writes() {
            return Ok(reader);
        }
        let Answer::Server(found) = reader.call(Operation::Failover(ReadServer)).await? else {
            return Err(unexpected());
        };
        let raise = found.stored.and_then(|stored| stored.content.raise).filter(|raise| !raise.remaining.is_zero());
        Ok(Self { raise, server: found.server, ..reader })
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
        let read = |name| Operation::Read { name, slots: 0..SLOTS_MAX, waits: false, holds: false };
        let found = self.claims(name.map_or(Operation::ListSpace(space), read)).await?;
        let is_cut = is_whole_space && found.len() >= LISTED_MAX;
        Ok((found, is_cut))
    }

    /// Only a store that ends sessions deletes their claims together with them. Returns the sessions that have outlived
    /// their lease.
    async fn keep_live(
        &self,
        found: &mut Vec<(Slot, Claim)>,
        is_dead: fn(&SessionRecord) -> bool,
    ) -> Result<BTreeSet<SessionId>, Failure> {
        if self.claims.capabilities().ends_sessions() || found.is_empty() {
            return Ok(BTreeSet::new());
        }
        let Answer::Sessions(sessions) = self.call(Operation::Peer(ListSessions)).await? else {
            return Err(unexpected());
        };
        if sessions.len() < LISTED_MAX {
            let alive: BTreeSet<_> =
                sessions.iter().filter(|(_, it)| !is_dead(&it.content)).map(|(id, _)| id).collect();
            found.retain(|(_, claim)| alive.contains(&claim.by.session));
        }
        Ok(sessions.iter().filter(|(_, it)| it.content.looks_old(clock::now().wall)).map(|(id, _)| *id).collect())
    }
}

fn unexpected() -> Failure {
    Failure::Unavailable("the store has answered another question".into())
}

/// Tells a person of [`LockNotice::LeaseLimited`](super::LockNotice::LeaseLimited).
#[must_use]
pub fn why_limited(Raise { from, remaining }: Raise) -> String {
    format!(
        "--lease-ttl: a failover of PostgreSQL could still lose the first write of this lease, so named locks keep to \
         {} for another {} min",
        HumanDuration(from),
        remaining.as_secs().div_ceil(60)
    )
}
