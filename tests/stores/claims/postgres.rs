//! What only PostgreSQL has: poolers, encodings, collations, triggers and failovers.

use std::process::Command;

use anyhow::{Result, bail, ensure};
use bellwether_locks::FailoverOperation::{ReadServer, Rewrite};
use bellwether_locks::PeerOperation::RenewSession;
use bellwether_locks::{Answer, Claim, Failure, GroupName, Operation, SLOTS_MAX, SessionId, WatchReport};
use bellwether_types::ids::Server;
use futures_util::StreamExt as _;
use support::PATIENCE;
use support::postgres::{PASSWORD, PgBouncer, PoolMode, Postgres, USER, url_of};
use tokio::time::timeout;

use super::{Client, session_record, slot};

/// A process of the election `web`. Its password is in the folder of `server`.
async fn client(server: &Postgres, url: &str, id: i64) -> Result<Client> {
    let password = server.socket_folder().join("password");
    std::fs::write(&password, PASSWORD)?;
    let password = password.display().to_string();
    Client::with(&["--lock", "postgres", "--postgres-url", url, "--postgres-password-file", &password], "web", id).await
}

#[tokio::test]
async fn postgres_keeps_claims_with_unusual_settings() -> Result<()> {
    let server = Postgres::start()?;
    a_command_needs_one_connection(&server)?;
    a_pooler_carries_all_calls_but_no_watch(&server).await?;
    a_name_is_one_row_in_any_encoding(&server).await?;
    members_are_found_in_any_collation(&server).await?;
    edits_of_the_table_are_noticed(&server).await
}

/// Behind a full pooler, commands that need two would wait for each other.
fn a_command_needs_one_connection(server: &Postgres) -> Result<()> {
    server.sql(&format!("ALTER ROLE {USER} CONNECTION LIMIT 1"))?;
    let output = Command::new(support::program())
        .args(["lock", "a", "--election", "alone", "--postgres-url", &server.url(), "--wait", "1m", "--", "true"])
        .env("PGPASSWORD", PASSWORD)
        .output()?;
    ensure!(output.status.success(), "{output:?}");
    server.sql(&format!("ALTER ROLE {USER} CONNECTION LIMIT -1")).map(drop)
}

async fn a_pooler_carries_all_calls_but_no_watch(server: &Postgres) -> Result<()> {
    let pooler = PgBouncer::start(server, PoolMode::Transaction)?;
    let (a, b) = (client(server, &pooler.url(), 1).await?, client(server, &pooler.url(), 2).await?);
    super::a_slot_has_one_claim_and_its_terms_grow(&a, &b).await?;
    super::one_of_many_claims_wins(&a, &b).await?;
    let group = GroupName::parse("it's \\ é").expect("it is valid");
    let shards: Vec<_> = (0..128).map(|index| group.shards().slot(index)).collect();
    super::calls_that_are_sent_together_have_their_own_answers(&a, &b, &shards).await?;
    super::claims_are_written_again_and_only_on_their_server(&a, &b).await?;
    super::sessions_have_versions(&a, &b).await?;
    ensure!(timeout(PATIENCE, a.claims.watch().next()).await?.is_none());
    let left = "SELECT count(*), current_setting('enable_seqscan') FROM pg_prepared_statements";
    let seen = server.psql("postgres").args([&pooler.url(), "-c", left]).env("PGPASSWORD", PASSWORD).output()?;
    ensure!(seen.stdout == b"0|on\n", "the pooler's connection has changed: {seen:?}");
    Ok(())
}

/// LATIN1 has `é`, but not `東`. Only one of the processes has sent such a character.
async fn a_name_is_one_row_in_any_encoding(server: &Postgres) -> Result<()> {
    server.sql(&format!("CREATE DATABASE shop OWNER {USER} TEMPLATE template0 ENCODING LATIN1"))?;
    let url = format!("{}?dbname=shop", server.url());
    let (a, b) = (client(server, &url, 1).await?, client(server, &url, 2).await?);
    let mut watch = b.claims.watch();
    ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Began));
    for slot in ["東", "é", "&#233;", "'\\"].map(|name| slot(name, 0)) {
        a.claim(&slot).await?;
    }
    ensure!(b.try_claim(&slot("é", 0)).await?.is_none());
    for slot in ["東", "é", "&#233;", "'\\"].map(|name| slot(name, 0)) {
        let [(_, claim)] = &b.read(&slot.name, 1).await?[..] else { bail!("{slot:?} is free") };
        let release = Operation::Release(slot.clone(), claim.version.clone());
        ensure!(a.call(release).await? == Answer::Deleted { was_wanted: true });
        ensure!(timeout(PATIENCE, watch.next()).await? == Some(WatchReport::Released(slot, Some(a.by.session))));
    }
    let release = Operation::Release(slot("é", 0), a.claim(&slot("é", 0)).await?.version);
    ensure!(a.call(release).await? == Answer::Deleted { was_wanted: false });
    Ok(())
}

/// The members of a group are read as a range of rows. This collation ignores punctuation, and sorts numbers by value.
async fn members_are_found_in_any_collation(server: &Postgres) -> Result<()> {
    server.sql(&format!("CREATE DATABASE sorted OWNER {USER}"))?;
    let a = client(server, &format!("{}?dbname=sorted", server.url()), 1).await?;
    server.sql_in(
        "sorted",
        "CREATE COLLATION by_value (provider = icu, locale = 'en-u-ka-shifted-kn');
         ALTER TABLE bellwether ALTER job TYPE text COLLATE by_value",
    )?;
    let groups = ["a", "A", "a-", "a1", "a/member-1"].map(|name| GroupName::parse(name).expect("it is valid"));
    let indexes = [0, 9, 10, 999, SLOTS_MAX - 1];
    for slot in groups.iter().flat_map(|group| indexes.map(|index| group.members().slot(index))) {
        a.claim(&slot).await?;
    }
    for group in groups {
        let read = a
            .claims(Operation::Read { name: group.members(), slots: 0..SLOTS_MAX, waits: false, holds: false })
            .await?;
        let expected = indexes.map(|index| group.members().slot(index));
        ensure!(read.iter().map(|(slot, _)| slot).eq(&expected), "{group:?}: {read:?}");
    }
    Ok(())
}

async fn edits_of_the_table_are_noticed(server: &Postgres) -> Result<()> {
    let a = client(server, &server.url(), 3).await?;
    a.claim(&slot("edited", 0)).await?;
    server.sql("UPDATE bellwether SET record = '{\"version\": 2}' WHERE job = 'edited/0'")?;
    ensure!(a.read(&slot("edited", 0).name, 1).await.is_err_and(|why| why.to_string().contains("a newer Bellwether")));
    ensure!(a.claims(Operation::ListClaims(Vec::new())).await?.is_empty());

    let kept = a.claim(&slot("kept", 0)).await?;
    let record = session_record(&a.by.identity, 0);
    let session = a.written(Operation::OpenSession(SessionId(5), record.clone())).await?;
    let mut writes = Vec::new();
    // A client repeats a refusal for a while, so each write gets one of its own.
    for (id, operation) in (10..).zip([
        Operation::OpenSession(SessionId(4), record.clone()),
        Operation::Claim(slot("free", 0), a.by.clone()),
        Operation::Release(slot("kept", 0), kept.version),
        Operation::Peer(RenewSession(SessionId(5), session.clone(), record)),
        Operation::EndSession(SessionId(5), session),
    ]) {
        writes.push((client(server, &server.url(), id).await?, operation));
    }
    server.sql(
        "CREATE FUNCTION drops() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
         CREATE TRIGGER drops BEFORE INSERT OR UPDATE OR DELETE ON bellwether FOR EACH ROW EXECUTE FUNCTION drops()",
    )?;
    for (writer, operation) in writes {
        let result = writer.try_on(a.server, operation.clone()).await;
        let is_told = matches!(&result, Err(Failure::Refused(why)) if why.contains("has dropped a write"));
        ensure!(is_told, "{operation:?}: {result:?}");
    }

    server.sql("TRUNCATE bellwether")?;
    let result = a.try_on(a.server, Operation::Claim(slot("a", 0), a.by.clone())).await;
    ensure!(result == Err(Failure::OtherServer), "{result:?}");
    Ok(())
}

#[tokio::test]
async fn postgres_gives_higher_terms_after_a_failover_that_has_lost_claims() -> Result<()> {
    let mut old = Postgres::start()?;
    let mut new = old.replica()?;
    let mut a = client(&new, &url_of(&[old.address(), new.address()]), 1).await?;
    new.catch_up_with(&old)?;
    new.cut_replication()?;
    // As if its clock was an hour ahead.
    old.sql("UPDATE bellwether SET version = version + 3600000 WHERE job = '/'")?;
    let lost = a.claim(&slot("import", 0)).await?.content.token;
    old.kill9()?;
    new.promote()?;

    // No call about the session comes first, so the pool must find the new server alone.
    let claim = Operation::Claim(slot("other", 0), a.by.clone());
    timeout(PATIENCE, async { while a.try_on(a.server, claim.clone()).await != Err(Failure::OtherServer) {} }).await?;
    let Answer::Server(found) = a.call(Operation::Failover(ReadServer)).await? else { bail!("no server") };
    a.server = found.server;
    a.written(Operation::Failover(Rewrite(slot("import", 0), None, Claim { by: a.by.clone(), token: lost }))).await?;
    ensure!(new.sql("SELECT version FROM bellwether WHERE job = '/'")? == lost.0.to_string());
    a.open_on(found.server).await?;
    let next = a.claim(&slot("other", 0)).await?.content.token;
    ensure!(next > lost && next.0 >> Server::CLOCK_BITS == 1, "{next} after {lost}");
    Ok(())
}
