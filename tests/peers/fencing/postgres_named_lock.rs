//! With `--lock postgres`, the application compares its term with the row of a named lock.

use std::sync::Arc;

use anyhow::{Result, anyhow, bail};
use bellwether::stores::parse_store;
use bellwether_locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_locks::{
    Answer, Call, Claim, Claimant, Failure, GroupName, LockName, Operation, Purpose, ServerRecord, SessionId,
    SessionRecord, Slot, Subject,
};
use bellwether_store::{Claims, ClaimsUser};
use bellwether_types::ids::{Epoch, Identity, Revision, Server};
use bellwether_types::records::Version;
use bellwether_types::time::WallTime;
use futures_util::future::join_all;
use support::PATIENCE;
use support::postgres::{DATABASE, PASSWORD, Postgres};

use super::fencing;
use super::postgres::{application, server};
use super::postgres_lock::{NO_TIME_LIMIT, paused_in_the_middle};
use crate::script::Script;

/// The calls that a sidecar of the election `default/web` makes.
struct Locks {
    claims: Arc<dyn Claims>,
    server: Server,
}

fn slot(name: &str) -> Slot {
    Slot { name: LockName::parse(name).expect("the name is valid"), index: 0 }
}

fn claimant() -> Claimant {
    let since = WallTime::from_unix_nanos(0);
    Claimant {
        session: SessionId(1),
        identity: Identity::new("web-0"),
        epoch: Epoch(0),
        lease: None,
        since,
        purpose: Purpose::Lock,
        process: None,
        from_line: false,
    }
}

impl Locks {
    async fn open(postgres: &Postgres) -> Result<Self> {
        let (url, password) = (postgres.url(), postgres.socket_folder().join("password").display().to_string());
        std::fs::write(&password, PASSWORD)?;
        let election = ["--namespace", "default", "--election", "web"];
        let store = ["--lock", "postgres", "--postgres-url", &url, "--postgres-password-file", &password];
        let store = parse_store(&[&election[..], &store].concat()).map_err(|faults| anyhow!("{faults:?}"))?;
        let mut locks = Self { claims: store.claims(ClaimsUser::Sidecar), server: Server::ONLY };
        let Ok(Answer::Server(found)) = locks.call(Operation::Failover(ReadServer)).await else { bail!("no server") };
        locks.server = found.server;
        locks.open_on(found.server).await?;
        let Claimant { session, identity, since, .. } = claimant();
        let record = SessionRecord { identity, lease: PATIENCE, renewed: since, age: None, has_gone: false };
        locks.call(Operation::OpenSession(session, record)).await.map_err(|failure| anyhow!("{failure:?}"))?;
        Ok(locks)
    }

    async fn open_on(&self, open_on: Server) -> Result<()> {
        let Ok(Answer::Server(found)) = self.call(Operation::Failover(ReadServer)).await else { bail!("no server") };
        let write = Operation::Failover(WriteServer(
            found.unchanged().version,
            ServerRecord { open_on, longest_lease: PATIENCE, raise: None },
        ));
        self.call(write).await.map(drop).map_err(|failure| anyhow!("{failure:?}"))
    }

    async fn call(&self, operation: Operation) -> Result<Answer, Failure> {
        self.claims.call(Call { subject: Subject::Upkeep, server: self.server, operation }, PATIENCE).await
    }

    async fn claim(&self, name: &str) -> Result<(Version, Revision)> {
        match self.call(Operation::Claim(slot(name), claimant())).await {
            Ok(Answer::Claimed(version, token)) => Ok((version, token)),
            other => bail!("{name}: {other:?}"),
        }
    }
}

#[tokio::test]
async fn an_open_write_delays_only_its_own_shard() -> Result<()> {
    let (postgres, document) = (server()?, fencing()?);
    let locks = Locks::open(&postgres).await?;
    postgres.sql(&[document.example("pg-table")?, document.example("pg-lock-rights")?].concat())?;
    let (shards, mut releases) = (GroupName::parse("g").expect("it is valid").shards(), Vec::new());
    for slot in (0..3).map(|index| shards.slot(index)) {
        let by = Claimant { purpose: Purpose::Shard { member: 0 }, ..claimant() };
        let Ok(Answer::Claimed(version, _)) = locks.call(Operation::Claim(slot.clone(), by)).await else {
            bail!("{slot:?} is taken")
        };
        let (subject, operation) = (Subject::Name(slot.clone()), Operation::Release(slot, version));
        releases.push(Call { subject, server: locks.server, operation });
    }
    let term = postgres.sql("SELECT term FROM bellwether WHERE job = 'g/shard-1'")?;
    let sql = paused_in_the_middle(document.example("pg-named-write")?).replace(":'name' || '/0'", "'g/shard-1'");
    let psql = format!("exec psql -X -v ON_ERROR_STOP=1 -v epoch=0 -v term={term} -v total=1 -f sql");
    let mut open =
        Script::start(&psql, &[("sql", &format!("{NO_TIME_LIMIT}{sql}"))], &application(&postgres, DATABASE))?;
    open.wait_until_paused()?;

    let results = join_all(locks.claims.call_all(releases, PATIENCE)).await.concat();
    assert!(results.iter().map(|(_, result)| result.is_ok()).eq([true, false, true]), "{results:?}");
    assert_eq!(postgres.sql("SELECT job FROM bellwether WHERE job LIKE 'g/%'")?, "g/shard-1");
    assert_eq!(open.resume()?.code, Some(0));
    Ok(())
}

#[tokio::test]
async fn a_write_passes_only_while_its_lock_is_held_and_delays_only_that_lock() -> Result<()> {
    let (postgres, document) = (server()?, fencing()?);
    let locks = Locks::open(&postgres).await?;
    postgres.sql(&[document.example("pg-table")?, document.example("pg-lock-rights")?].concat())?;
    let (sql, (version, token)) = (document.example("pg-named-write")?, locks.claim("import").await?);
    let write = |sql: &str, total: u8| {
        let psql = format!(
            "exec psql -X -v ON_ERROR_STOP=1 -v name=import -v epoch=0 -v term={} -v total={total} -f sql",
            token.0
        );
        Script::start(&psql, &[("sql", sql)], &application(&postgres, DATABASE))
    };
    let mut open = write(&format!("{NO_TIME_LIMIT}{}", paused_in_the_middle(sql)), 1)?;
    open.wait_until_paused()?;

    let connections = "SELECT array_agg(pid) FROM pg_stat_activity WHERE usename = 'app'";
    let before = postgres.sql(connections)?;
    let refused = locks.call(Operation::Release(slot("import"), version.clone())).await;
    assert!(matches!(&refused, Err(Failure::Unavailable(why)) if why.contains("FOR KEY SHARE")), "{refused:?}");
    assert_eq!(locks.call(Operation::Claim(slot("import"), claimant())).await, Ok(Answer::Conflict));
    locks.claim("export").await?;
    assert_eq!(postgres.sql(connections)?, before, "the connection stays");
    // Neither a waiter nor a holder on a new server waits for the transaction.
    let read = locks.call(Operation::Read { name: slot("import").name, slots: 0..1, waits: true, holds: false }).await;
    assert!(matches!(&read, Ok(Answer::Claims(claims)) if claims.len() == 1), "{read:?}");
    locks.open_on(Server::ONLY).await?;
    let again =
        locks.call(Operation::Failover(Rewrite(slot("import"), Some(version), Claim { by: claimant(), token }))).await;
    let Ok(Answer::Written(version)) = again else { bail!("{again:?}") };
    assert!(locks.call(Operation::Release(slot("import"), version.clone())).await.is_err());

    assert_eq!(open.resume()?.code, Some(0));
    assert!(matches!(locks.call(Operation::Release(slot("import"), version)).await, Ok(Answer::Deleted { .. })));
    assert!(write(sql, 2)?.wait()?.err.contains("division by zero"), "the lock is free");
    locks.claim("import").await?;
    assert!(write(sql, 3)?.wait()?.err.contains("division by zero"), "the lock has its next term");
    assert_eq!(postgres.sql("SELECT total FROM report")?, "1");
    Ok(())
}
