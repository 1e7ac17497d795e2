//! The calls of named locks.

mod etcd;
mod postgres;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bellwether::stores::parse_store;
use bellwether_locks::ExpiryOperation::{Confirm, KeepAlive, Move, ReplaceSession};
use bellwether_locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{
    Answer, Call, Claim, Claimant, Failure, GroupName, LockName, Mark, Operation, Process, Purpose, Raise, SLOTS_MAX,
    ServerRecord, SessionId, SessionRecord, Slot, Space, Subject, WatchReport,
};
use bellwether_store::{Claims, ClaimsUser};
use bellwether_types::ids::{Epoch, Identity, Revision, Server};
use bellwether_types::records::{Stored, Version};
use bellwether_types::time::WallTime;
use futures_util::StreamExt as _;
use futures_util::future::{join_all, try_join_all};
use models::StoreKind;
use support::PATIENCE;
use support::sidecar::LockStore;
use tokio::time::timeout;

/// Nobody renews the sessions of this test.
const LEASE: Duration = Duration::from_mins(10);

/// One process with its session.
struct Client {
    claims: Arc<dyn Claims>,
    server: Server,
    by: Claimant,
    session: Version,
}

fn slot(name: &str, index: u16) -> Slot {
    Slot { name: LockName::parse(name).expect("the name is valid"), index }
}

fn session_record(identity: &Identity, second: i64) -> SessionRecord {
    let renewed = WallTime::from_unix_nanos((1_800_000_000 + second) * 1_000_000_000);
    SessionRecord { identity: identity.clone(), lease: LEASE, renewed, age: None, has_gone: false }
}

impl Client {
    async fn new(store: &LockStore, election: &str, id: i64) -> Result<Self> {
        Self::with(&store.arguments(), election, id).await
    }

    async fn with(store: &[&str], election: &str, id: i64) -> Result<Self> {
        let arguments = [&["--election", election], store].concat();
        let claims = parse_store(&arguments).map_err(|faults| anyhow!("{faults:?}"))?.claims(ClaimsUser::Sidecar);
        Self::of(claims, id).await
    }

    async fn of(claims: Arc<dyn Claims>, id: i64) -> Result<Self> {
        let (identity, since) = (Identity::new(&format!("replica-{id}")), WallTime::from_unix_nanos(1 << 60));
        let by = Claimant {
            session: SessionId(id),
            identity,
            epoch: Epoch(3),
            lease: Some(LEASE),
            since,
            purpose: Purpose::Lock,
            process: Some(Process::new(4242, "it's é")),
            from_line: false,
        };
        let mut client = Self { claims, server: Server::ONLY, by, session: Version::numbered(Revision(0)) };
        if client.claims.capabilities().loses_writes() {
            let Answer::Server(found) = client.call(Operation::Failover(ReadServer)).await? else { bail!("no server") };
            client.server = found.server;
            client.open_on(found.server).await?;
        }
        client.session =
            match client.call(Operation::OpenSession(SessionId(id), session_record(&client.by.identity, 0))).await? {
                Answer::Written(version) | Answer::Granted(version, _) => version,
                other => bail!("{other:?}"),
            };
        Ok(client)
    }

    /// Allows claims on this server, and on no other.
    async fn open_on(&self, open_on: Server) -> Result<()> {
        let Answer::Server(found) = self.call(Operation::Failover(ReadServer)).await? else { bail!("no server") };
        let record = ServerRecord { open_on, longest_lease: LEASE, raise: None };
        self.written(Operation::Failover(WriteServer(found.unchanged().version, record))).await.map(drop)
    }

    async fn try_on(&self, server: Server, operation: Operation) -> Result<Answer, Failure> {
        let subject = match &operation {
            Operation::Claim(slot, _) | Operation::Release(slot, _) => Subject::Name(slot.clone()),
            _ => Subject::Session,
        };
        self.claims.call(Call { subject, server, operation }, PATIENCE).await
    }

    async fn call(&self, operation: Operation) -> Result<Answer> {
        self.try_on(self.server, operation.clone()).await.map_err(|failure| anyhow!("{operation:?}: {failure:?}"))
    }

    async fn written(&self, operation: Operation) -> Result<Version> {
        match self.call(operation.clone()).await? {
            Answer::Written(version) => Ok(version),
            other => bail!("{operation:?}: {other:?}"),
        }
    }

    fn claimant(&self, slot: &Slot) -> Claimant {
        let purpose = match slot.name.space() {
            Space::Locks => Purpose::Lock,
            Space::Members => Purpose::Member { of: 256, mark: Some(Mark { process: u64::MAX, crashes: 2 }) },
            Space::Shards => Purpose::Shard { member: 5 },
            Space::Waiters => Purpose::Waiter { requests: 3 },
        };
        Claimant { purpose, ..self.by.clone() }
    }

    async fn try_claim(&self, slot: &Slot) -> Result<Option<Stored<Claim>>> {
        let by = self.claimant(slot);
        match self.call(Operation::Claim(slot.clone(), by.clone())).await? {
            Answer::Claimed(version, token) => Ok(Some(Stored { version, content: Claim { by, token } })),
            Answer::Conflict => Ok(None),
            other => bail!("{other:?}"),
        }
    }

    async fn claim(&self, slot: &Slot) -> Result<Stored<Claim>> {
        self.try_claim(slot).await?.with_context(|| format!("{slot:?} is taken"))
    }

    async fn release(&self, slot: &Slot, claim: &Stored<Claim>) -> Result<bool> {
        Ok(matches!(self.call(Operation::Release(slot.clone(), claim.version.clone())).await?, Answer::Deleted { .. }))
    }

    async fn claims(&self, operation: Operation) -> Result<Vec<(Slot, Stored<Claim>)>> {
        let Answer::Claims(mut claims) = self.call(operation).await? else { bail!("no claims") };
        claims.sort_by(|one, other| one.0.cmp(&other.0));
        Ok(claims)
    }

    async fn read(&self, name: &LockName, slots: u16) -> Result<Vec<(Slot, Stored<Claim>)>> {
        self.claims(Operation::Read { name: name.clone(), slots: 0..slots, waits: true, holds: false }).await
    }
}

pub async fn check(store: &LockStore) -> Result<()> {
    let (a, b) = (Client::new(store, "claims", 1).await?, Client::new(store, "claims", 2).await?);
    check_clients(a, b, Client::new(store, "claims-2", 3).await?).await
}

/// The same checks without a server.
pub async fn check_model(store: Arc<dyn Claims>, of_other_election: Arc<dyn Claims>) -> Result<()> {
    let (a, b) = (Client::of(store.clone(), 1).await?, Client::of(store, 2).await?);
    check_clients(a, b, Client::of(of_other_election, 3).await?).await
}

async fn check_clients(a: Client, b: Client, of_other_election: Client) -> Result<()> {
    a_slot_has_one_claim_and_its_terms_grow(&a, &b).await?;
    one_of_many_claims_wins(&a, &b).await?;
    let (limits, group) = (a.claims.capabilities().limits, GroupName::parse("it's \\ é").expect("it is valid"));
    let locks = (0..limits.calls_max).map(|at| slot(&format!("together-{at:02}"), 0));
    let shards = (0..).take(limits.calls_max * limits.shards_per_write).map(|index| group.shards().slot(index));
    for slots in [locks.collect::<Vec<_>>(), shards.collect()] {
        calls_that_are_sent_together_have_their_own_answers(&a, &b, &slots).await?;
    }
    releases_are_reported(&a, &b).await?;
    only_claims_from_the_line_pass_it(&a, &b).await?;
    for (client, own, highest) in
        [(&a, 0, 0), (&a, 2, 2), (&b, 1, 2), (&b, 3, 3), (&a, 0, 3), (&of_other_election, 0, 0)]
    {
        assert_eq!(client.call(Operation::RaiseEpoch(Epoch(own))).await?, Answer::Epoch(Epoch(highest)));
    }
    names_stay_distinct(&a, &b, &of_other_election).await?;
    members_and_shards_are_no_locks_and_are_always_reported(&a, &b).await?;
    if a.claims.capabilities().loses_writes() {
        claims_are_written_again_and_only_on_their_server(&a, &b).await?;
        a_raise_is_shown_with_the_time_that_remains(&a).await?;
    }
    if a.claims.capabilities().ends_sessions() {
        claims_move_with_their_terms_and_only_if_unchanged(&a, &b).await?;
        a_session_ends_with_its_claims(&a, &b).await
    } else {
        sessions_have_versions(&a, &b).await
    }
}

async fn a_slot_has_one_claim_and_its_terms_grow(a: &Client, b: &Client) -> Result<()> {
    let slot = slot("import", 0);
    let first = a.claim(&slot).await?;
    ensure!(a.try_claim(&slot).await?.is_none() && b.try_claim(&slot).await?.is_none());
    ensure!(b.read(&slot.name, 1).await? == [(slot.clone(), first.clone())]);
    ensure!(b.release(&slot, &first).await? && !a.release(&slot, &first).await?);
    let mut last = first.content.token;
    for client in [a, b].into_iter().cycle().take(20) {
        let claim = client.claim(&slot).await?;
        ensure!(claim.content.token > last && claim.content.token.0 < 1 << 53, "{claim:?} after {last}");
        ensure!(!a.release(&slot, &first).await?, "a late release has deleted a later claim");
        ensure!(client.release(&slot, &claim).await?);
        last = claim.content.token;
    }
    ensure!(a.read(&slot.name, 1).await?.is_empty());
    Ok(())
}

async fn calls_that_are_sent_together_have_their_own_answers(a: &Client, b: &Client, slots: &[Slot]) -> Result<()> {
    let together = async |operation: &dyn Fn(usize, Slot) -> Operation| {
        let call = |(at, slot): (_, &Slot)| Call {
            subject: Subject::Name(slot.clone()),
            server: a.server,
            operation: operation(at, slot.clone()),
        };
        let mut all =
            join_all(a.claims.call_all(slots.iter().enumerate().map(call).collect(), PATIENCE)).await.concat();
        all.sort_by(|one, other| one.0.cmp(&other.0));
        all.into_iter().map(|(_, result)| result.map_err(|it| anyhow!("{it:?}"))).collect::<Result<Vec<_>>>()
    };
    let of_b = b.claim(&slots[1]).await?;
    let mut versions = Vec::new();
    let by = a.claimant(&slots[0]);
    for (slot, answer) in slots.iter().zip(together(&|_, slot| Operation::Claim(slot, by.clone())).await?) {
        let read =
            Operation::Read { name: slot.name.clone(), slots: slot.index..slot.index + 1, waits: false, holds: false };
        let [(_, stored)] = &b.claims(read).await?[..] else { bail!("{slot:?} is free") };
        let claimed = Answer::Claimed(stored.version.clone(), stored.content.token);
        ensure!(answer == if *stored == of_b { Answer::Conflict } else { claimed }, "{slot:?}: {answer:?}");
        versions.push(stored.version.clone());
    }
    ensure!(b.release(&slots[1], &of_b).await?);
    let newer = b.claim(&slots[1]).await?;
    let released = together(&|at, slot| Operation::Release(slot, versions[at].clone())).await?;
    ensure!(released.iter().map(|it| *it == Answer::Conflict).eq((0..slots.len()).map(|at| at == 1)), "{released:?}");
    ensure!(b.release(&slots[1], &newer).await?);
    ensure!(b.claims(Operation::ListClaims(Vec::new())).await?.is_empty());
    Ok(())
}

async fn one_of_many_claims_wins(a: &Client, b: &Client) -> Result<()> {
    let slot = slot("race", 0);
    for _ in 0..10 {
        let all = try_join_all([a, b, a, b].map(|client| client.try_claim(&slot))).await?;
        let [won] = &all.into_iter().flatten().collect::<Vec<_>>()[..] else { bail!("not exactly one has won") };
        ensure!(a.release(&slot, won).await?);
    }
    Ok(())
}

async fn releases_are_reported(a: &Client, b: &Client) -> Result<()> {
    let (slot, mut watch) = (slot("watched/é", 2), b.claims.watch());
    ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Began));
    let claim = a.claim(&slot).await?;
    ensure!(b.read(&slot.name, 3).await?.len() == 1 && a.release(&slot, &claim).await?);
    match timeout(PATIENCE, watch.next()).await? {
        Some(WatchReport::Released(released, by)) if released == slot && by.is_none_or(|by| by == a.by.session) => {
            Ok(())
        }
        other => bail!("{other:?}"),
    }
}

async fn only_claims_from_the_line_pass_it(a: &Client, b: &Client) -> Result<()> {
    let (lock, mut watch) = (slot("lined/é", 1), a.claims.watch());
    let read_line =
        || a.claims(Operation::Read { name: lock.name.line(), slots: 0..SLOTS_MAX, waits: false, holds: false });
    ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Began));
    ensure!(read_line().await?.is_empty() && a.read(&lock.name, 2).await?.is_empty());
    let [last, first] = [0, SLOTS_MAX - 1].map(|index| lock.name.line().slot(index));
    let (of_b, of_a) = ((first.clone(), b.claim(&first).await?), (last.clone(), a.claim(&last).await?));
    let places = [of_a, of_b];
    ensure!(read_line().await? == places && places[1].1.content.token < places[0].1.content.token);
    ensure!(a.claims(Operation::ListClaims(Vec::new())).await? == places);
    ensure!(a.claims(Operation::ListSpace(Space::Locks)).await?.is_empty());
    ensure!(a.call(Operation::ListOwn(a.by.session)).await? == Answer::Slots(vec![last]));
    ensure!(a.call(Operation::Claim(lock.clone(), a.by.clone())).await? == Answer::OthersWait);
    for other in [slot("lined", 1), slot("lined/é/waiter-0", 0)] {
        ensure!(a.release(&other, &a.claim(&other).await?).await?);
    }
    let from_line = Operation::Claim(lock.clone(), Claimant { from_line: true, ..b.by.clone() });
    let Answer::Claimed(version, _) = b.call(from_line).await? else { bail!("the line has refused its own claim") };
    b.call(Operation::Release(lock.clone(), version)).await?;
    let is_release = |report: &WatchReport| matches!(report, WatchReport::Released(it, _) if *it == lock);
    ensure!(timeout(PATIENCE, watch.any(|report| std::future::ready(is_release(&report)))).await?);
    for (slot, place) in &places {
        ensure!(a.release(slot, place).await?);
    }
    // On Leases, a read makes the API server's cache catch up.
    ensure!(read_line().await?.is_empty() && a.release(&lock, &a.claim(&lock).await?).await?);
    Ok(())
}

async fn names_stay_distinct(a: &Client, b: &Client, of_other_election: &Client) -> Result<()> {
    let (longest, widest) = ("x".repeat(200), "語".repeat(66));
    let names = [
        "a",
        "A",
        "a/",
        "/a",
        "a/0",
        "a/1",
        "a.b",
        "a-b",
        "a_b",
        "a%2Fb",
        "a/b",
        ".",
        "..",
        "/",
        " ",
        "a b",
        "'\"\\",
        "%",
        "é",
        "e\u{301}",
        "замок",
        "🔒",
        &longest,
        &widest,
    ];
    let mut slots: BTreeSet<_> = names.iter().map(|name| slot(name, 0)).collect();
    slots.extend([slot("a", 1), slot("a", 10), slot("a", 1023)]);
    let mut claims = Vec::new();
    for slot in &slots {
        claims.push((slot.clone(), a.claim(slot).await?));
    }
    let of_b = (slot("b", 0), b.claim(&slot("b", 0)).await?);
    of_other_election.claim(&slot("a", 0)).await?;
    for (count, indexes) in [(1, &[0][..]), (10, &[0, 1]), (1024, &[0, 1, 10, 1023])] {
        let read = b.read(&slot("a", 0).name, count).await?;
        ensure!(read.iter().map(|(slot, _)| slot).eq(&indexes.iter().map(|it| slot("a", *it)).collect::<Vec<_>>()));
    }
    ensure!(b.claims(Operation::ListClaims(vec![b.by.session])).await? == claims);
    ensure!(b.claims(Operation::ListClaims(vec![a.by.session])).await? == std::slice::from_ref(&of_b));
    ensure!(b.claims(Operation::ListClaims(Vec::new())).await?.len() == claims.len() + 1);
    let Answer::Slots(own) = a.call(Operation::ListOwn(a.by.session)).await? else { bail!("no slots") };
    ensure!(own.len() == slots.len() && own.into_iter().collect::<BTreeSet<_>>() == slots);
    for (slot, claim) in claims.iter().chain([&of_b]) {
        ensure!(b.release(slot, claim).await?);
    }
    Ok(())
}

async fn members_and_shards_are_no_locks_and_are_always_reported(a: &Client, b: &Client) -> Result<()> {
    let (group, mut watch) = (GroupName::parse("g/é 1").expect("it is valid"), b.claims.watch());
    ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Began));
    let read = async |name, slots| b.claims(Operation::Read { name, slots, waits: false, holds: false }).await;
    ensure!(read(group.members(), 0..SLOTS_MAX).await?.is_empty() && read(group.shards(), 0..1).await?.is_empty());
    let last = a.claims.capabilities().limits.shards_max - 1;
    let slots = [slot("g/é 1/member-1", 7), group.members().slot(7), group.shards().slot(7), group.shards().slot(last)];
    let mut claims = Vec::new();
    for slot in &slots {
        claims.push((slot.clone(), a.claim(slot).await?));
    }
    for (space, its) in [(Space::Locks, 0..1), (Space::Members, 1..2), (Space::Shards, 2..4)] {
        ensure!(b.claims(Operation::ListSpace(space)).await? == claims[its], "{space:?}");
    }
    ensure!(b.claims(Operation::ListClaims(Vec::new())).await? == claims);
    ensure!(read(group.members(), 0..SLOTS_MAX).await? == claims[1..2]);
    for (range, its) in [(0..7, 2..2), (7..8, 2..3), (0..SLOTS_MAX, 2..3), (last + 1 - SLOTS_MAX..last + 1, 3..4)] {
        ensure!(read(group.shards(), range.clone()).await? == claims[its], "{range:?}");
    }
    let Answer::Slots(own) = a.call(Operation::ListOwn(a.by.session)).await? else { bail!("no slots") };
    ensure!(own.into_iter().collect::<BTreeSet<_>>() == slots.into());
    ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Joined(group)));
    for (slot, claim) in &claims[1..] {
        ensure!(a.release(slot, claim).await?);
        let report = timeout(PATIENCE, watch.next()).await?;
        ensure!(matches!(&report, Some(WatchReport::Released(released, _)) if released == slot), "{report:?}");
    }
    ensure!(a.release(&claims[0].0, &claims[0].1).await?);
    Ok(())
}

async fn claims_are_written_again_and_only_on_their_server(a: &Client, b: &Client) -> Result<()> {
    let (slot, other) = (slot("carried", 0), Server { timeline: 7, ..a.server });
    let first = a.claim(&slot).await?;
    let carried = Claim { by: b.by.clone(), token: first.content.token };
    let rewrite =
        |version: Option<&Version>| Operation::Failover(Rewrite(slot.clone(), version.cloned(), carried.clone()));
    for operation in [
        rewrite(Some(&first.version)),
        Operation::Claim(self::slot("elsewhere", 0), a.by.clone()),
        Operation::Release(slot.clone(), first.version.clone()),
        Operation::Read { name: slot.name.clone(), slots: 0..1, waits: false, holds: false },
        Operation::Peer(ReadSession(a.by.session)),
        Operation::EndSession(a.by.session, a.session.clone()),
    ] {
        ensure!(a.try_on(other, operation.clone()).await == Err(Failure::OtherServer), "{operation:?}");
    }
    ensure!(b.call(rewrite(Some(&first.version))).await? == Answer::Conflict, "claims are allowed on this server");
    a.open_on(other).await?;
    ensure!(b.call(rewrite(None)).await? == Answer::Conflict);
    let second = Stored { version: b.written(rewrite(Some(&first.version))).await?, content: carried.clone() };
    ensure!(b.call(rewrite(Some(&first.version))).await? == Answer::Conflict && !a.release(&slot, &first).await?);
    ensure!(second.version.written_on == a.server && a.read(&slot.name, 1).await? == [(slot.clone(), second.clone())]);
    ensure!(b.release(&slot, &second).await?);
    let third = Stored { version: b.written(rewrite(None)).await?, content: carried.clone() };
    ensure!(!b.release(&slot, &second).await? && b.release(&slot, &third).await?);
    a.open_on(a.server).await?;
    ensure!(b.call(rewrite(None)).await? == Answer::Conflict, "a late write has brought back an old term");
    Ok(())
}

async fn a_raise_is_shown_with_the_time_that_remains(a: &Client) -> Result<()> {
    let read = async || match a.call(Operation::Failover(ReadServer)).await? {
        Answer::Server(found) => found.stored.context("no server record"),
        other => bail!("{other:?}"),
    };
    let from = Duration::from_secs(3);
    for remaining in [LEASE, Duration::ZERO] {
        let Stored { version, content } = read().await?;
        let record = ServerRecord { raise: Some(Raise { from, remaining }), ..content };
        let next = a.written(Operation::Failover(WriteServer(Some(version.clone()), record))).await?;
        ensure!(next != version && next.number == version.number && next.number != Revision(0), "{next:?}");
        tokio::time::sleep(Duration::from_millis(2)).await;
        let shown = read().await?.content.raise;
        let fits = |it: Raise| it.from == from && it.remaining <= LEASE && it.remaining + PATIENCE > LEASE;
        ensure!(shown.map_or(remaining.is_zero(), |it| fits(it) && !remaining.is_zero()), "{shown:?}");
    }
    Ok(())
}

async fn claims_move_with_their_terms_and_only_if_unchanged(a: &Client, b: &Client) -> Result<()> {
    let (old, group) = (Client::of(a.claims.clone(), 11).await?, GroupName::parse("moving").expect("it is valid"));
    let (id, former) = (SessionId(12), old.by.session);
    let replace = Operation::Expiry(ReplaceSession { id, record: session_record(&old.by.identity, 0), former });
    let Answer::Granted(session, raft_term) = a.call(replace.clone()).await? else { bail!("no new session") };
    ensure!(a.call(Operation::Expiry(Confirm(id))).await? == Answer::Alive(raft_term));
    ensure!(a.call(replace).await? == Answer::Conflict, "a lease was granted twice");
    let record = session_record(&old.by.identity, 0);
    let of_missing = Operation::Expiry(ReplaceSession { id: SessionId(98), record, former: SessionId(99) });
    ensure!(a.call(of_missing).await? == Answer::NoSession);
    let slots: Vec<_> = (0..20).map(|index| group.shards().slot(index)).collect();
    let claims = try_join_all(slots.iter().map(|slot| old.claim(slot))).await?;
    let by = Claimant { session: id, ..old.claimant(&slots[0]) };
    let move_of = |at: usize| Operation::Expiry(Move(slots[at].clone(), claims[at].version.clone(), by.clone()));
    ensure!(old.release(&slots[0], &claims[0]).await? && old.release(&slots[1], &claims[1]).await?);
    let of_b = b.claim(&slots[1]).await?;
    let mut watch = b.claims.watch();
    ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Began));

    let call = |at: usize| Call { subject: Subject::Name(slots[at].clone()), server: a.server, operation: move_of(at) };
    let mut answers = join_all(a.claims.call_all((0..slots.len()).map(call).collect(), PATIENCE)).await.concat();
    answers.sort_by(|one, other| one.0.cmp(&other.0));
    let mut expected = vec![(slots[1].clone(), of_b.clone())];
    for (at, (_, answer)) in answers.into_iter().enumerate() {
        let content = Claim { by: by.clone(), token: claims[at].content.token };
        match answer {
            Ok(Answer::Conflict) if at < 2 => {}
            Ok(Answer::Written(version)) if at >= 2 => expected.push((slots[at].clone(), Stored { version, content })),
            other => bail!("{at}: {other:?}"),
        }
    }
    ensure!(a.call(move_of(2)).await? == Answer::Conflict && !a.release(&slots[2], &claims[2]).await?);
    a.call(Operation::EndSession(former, old.session.clone())).await?;
    let back = Operation::Expiry(Move(slots[2].clone(), expected[1].1.version.clone(), old.claimant(&slots[2])));
    ensure!(a.call(back).await? == Answer::Conflict, "a claim has moved to a session that has ended");
    ensure!(b.read(&group.shards(), 20).await? == expected);
    ensure!(b.release(&slots[1], &of_b).await?);
    let report = timeout(PATIENCE, watch.next()).await?;
    ensure!(report == Some(WatchReport::Released(slots[1].clone(), Some(b.by.session))), "{report:?}");
    a.call(Operation::EndSession(id, session)).await?;
    ensure!(b.read(&group.shards(), 20).await?.is_empty());
    Ok(())
}

async fn a_session_ends_with_its_claims(a: &Client, b: &Client) -> Result<()> {
    let (slot, id) = (slot("leased", 0), a.by.session);
    a.claim(&slot).await?;
    for operation in [Operation::Expiry(KeepAlive(id)), Operation::Expiry(Confirm(id))] {
        ensure!(matches!(a.call(operation).await?, Answer::Alive(_)));
    }
    a.call(Operation::EndSession(id, a.session.clone())).await?;
    for operation in
        [Operation::Expiry(KeepAlive(id)), Operation::Expiry(Confirm(id)), Operation::Claim(slot.clone(), a.by.clone())]
    {
        ensure!(a.call(operation).await? == Answer::Conflict);
    }
    b.claim(&slot).await.map(drop)
}

async fn sessions_have_versions(a: &Client, b: &Client) -> Result<()> {
    let id = a.by.session;
    let renew =
        |version: &Version| Operation::Peer(RenewSession(id, version.clone(), session_record(&a.by.identity, 5)));
    let second = a.written(renew(&a.session)).await?;
    ensure!(second != a.session && a.call(renew(&a.session)).await? == Answer::Conflict);
    let stored = (id, Stored { version: second.clone(), content: session_record(&a.by.identity, 5) });
    for (read, count) in [(ReadSession(id), 1), (ListSessions, 2)] {
        let Answer::Sessions(mut all) = b.call(Operation::Peer(read)).await? else { bail!("no sessions") };
        // The records have the time of a wrong clock.
        let has_clock = a.claims.capabilities() != StoreKind::File.capabilities();
        for (_, session) in all.iter_mut().filter(|_| has_clock) {
            ensure!(session.content.age.take().is_some_and(|age| age < LEASE), "{session:?}");
        }
        ensure!(all.len() == count && all.contains(&stored), "{all:?}");
    }
    // A clock that stands still must not hide a renewal.
    let third = a.written(renew(&second)).await?;
    ensure!(b.call(Operation::EndSession(id, second)).await? == Answer::Conflict);
    ensure!(matches!(b.call(Operation::EndSession(id, third.clone())).await?, Answer::Deleted { .. }));
    ensure!(a.call(renew(&third)).await? == Answer::Conflict, "an ended session has returned");
    ensure!(a.call(Operation::Peer(ReadSession(id))).await? == Answer::Sessions(Vec::new()));
    if a.claims.capabilities() != StoreKind::Lease.capabilities() {
        let shards = GroupName::parse("late").expect("it is valid").shards();
        let claim = |slot: Slot| Call {
            subject: Subject::Name(slot.clone()),
            server: a.server,
            operation: Operation::Claim(slot.clone(), a.claimant(&slot)),
        };
        let calls = [slot("late", 0), shards.slot(0), shards.slot(1)].map(claim).into();
        let answers = join_all(a.claims.call_all(calls, PATIENCE)).await.concat();
        ensure!(answers.iter().all(|(_, it)| *it == Ok(Answer::NoSession)), "{answers:?}");
        ensure!(b.claims(Operation::ListClaims(Vec::new())).await?.is_empty());
    }
    Ok(())
}
