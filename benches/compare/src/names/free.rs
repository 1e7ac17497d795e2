//! How long it takes one client to take a free lock and to release it.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use anyhow::{Result, ensure};
use etcd_client::{Compare, CompareOp, PutOptions, Txn, TxnOp};
use serde::{Deserialize, Serialize};
use support::etcd::EtcdOptions;
use support::ports::free_loopback_address;
use support::sidecar::{Lock, LockStore};
use support::{Process, Sidecar, wait_for};

use super::{Amount, Worker, new_etcd, sidecar_on, start_sidecar, timed};
use crate::environment::{Programs, Storage, runtime};
use crate::postgres;
use crate::stats::Times;

const LOCKS_PER_ROUND: usize = 300;
/// Nobody renews the lease of the floor.
const LEASE_SECONDS: i64 = 3600;
const ADVISORY: [&str; 2] = ["SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"];
const TWO_WRITES: [&str; 2] = [
    "INSERT INTO claims VALUES ('import', 'worker') ON CONFLICT DO NOTHING",
    "DELETE FROM claims WHERE name = 'import' AND owner = 'worker'",
];
/// Each command with its answer. Only the owner may release the lock, and for that Redis has a script.
const SET_NX: [(&str, &str); 2] = [
    ("SET import worker NX PX 5000\r\n", "+OK\r\n"),
    (
        "EVAL \"return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])\" 1 import worker\r\n",
        ":1\r\n",
    ),
];

/// Takes a lock and releases it.
type Cycle = Box<dyn FnMut() -> Result<()>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FreeLock {
    pub name: String,
    pub times: Times,
    /// Those of two conditional writes to the same store.
    pub floor: Option<Times>,
}

pub(super) fn measure(programs: &Programs, amount: Amount) -> Result<Vec<FreeLock>> {
    let (etcd, postgres, folder) =
        (new_etcd()?, postgres::Server::start()?, tempfile::tempdir_in(Storage::Disk.folder()?)?);
    let cluster = runtime()?.block_on(LockStore::start_with(Lock::Lease, EtcdOptions::default()))?;
    let sidecars = [
        start_sidecar(programs, 0, ["--lock-dir", &folder.path().display().to_string()])?,
        start_sidecar(programs, 0, ["--postgres-url", &postgres.url()])?,
        Sidecar::start_in_line(&cluster.sidecar_of(&programs.bellwether, "web-0"))?,
        sidecar_on(&etcd, programs, 0)?,
    ];
    let [on_file, on_postgres, on_lease, on_etcd] = sidecars.each_ref().map(|sidecar| -> Cycle {
        let mut worker = Worker::of(sidecar);
        Box::new(move || worker.take_and_release("import", ""))
    });
    let mut all = [
        ("Bellwether on a file", on_file, None),
        ("Bellwether on PostgreSQL", on_postgres, Some(statements(&postgres, TWO_WRITES)?)),
        ("Bellwether on a Lease", on_lease, None),
        ("Bellwether on etcd", on_etcd, Some(two_transactions(&etcd.endpoint(0))?)),
        ("`pg_advisory_lock`", statements(&postgres, ADVISORY)?, None),
        ("Redis, `SET NX`", redis()?, None),
    ]
    .map(|(name, cycle, floor)| (FreeLock { name: name.into(), times: Times::default(), floor: None }, cycle, floor));
    for _ in 0..amount.rounds {
        for (result, cycle, floor) in &mut all {
            result.times.extend(&round(cycle)?);
            if let Some(floor) = floor {
                result.floor.get_or_insert_default().extend(&round(floor)?);
            }
        }
    }
    Ok(all.into_iter().map(|(result, ..)| result).collect())
}

fn round(cycle: &mut Cycle) -> Result<Times> {
    (0..LOCKS_PER_ROUND).map(|_| timed(&mut *cycle)).collect()
}

fn two_transactions(endpoint: &str) -> Result<Cycle> {
    let runtime = runtime()?;
    let mut client = runtime.block_on(etcd_client::Client::connect([endpoint], None))?;
    let lease = runtime.block_on(client.lease_grant(LEASE_SECONDS, None))?.id();
    Ok(Box::new(move || {
        let put = TxnOp::put("/floor", "worker", Some(PutOptions::new().with_lease(lease)));
        let claim = Txn::new().when([Compare::create_revision("/floor", CompareOp::Equal, 0)]).and_then([put]);
        let delete = TxnOp::delete("/floor", None);
        let release = Txn::new().when([Compare::lease("/floor", CompareOp::Equal, lease)]).and_then([delete]);
        runtime.block_on(async {
            ensure!(client.txn(claim).await?.succeeded() && client.txn(release).await?.succeeded());
            Ok(())
        })
    }))
}

/// Both are prepared, and each must concern one row.
fn statements(server: &postgres::Server, [take, release]: [&str; 2]) -> Result<Cycle> {
    let runtime = runtime()?;
    let (client, take, release) = runtime.block_on(async {
        let client = server.connect().await?;
        client.batch_execute("CREATE TABLE IF NOT EXISTS claims (name text PRIMARY KEY, owner text)").await?;
        let (take, release) = (client.prepare(take).await?, client.prepare(release).await?);
        anyhow::Ok((client, take, release))
    })?;
    Ok(Box::new(move || {
        runtime.block_on(async {
            ensure!(client.execute(&take, &[]).await? == 1 && client.execute(&release, &[]).await? == 1);
            Ok(())
        })
    }))
}

/// It writes nothing to the disk, so a restart forgets its locks.
fn redis() -> Result<Cycle> {
    let (address, mut command) = (free_loopback_address()?, Command::new("redis-server"));
    command.args(["--bind", "127.0.0.1", "--port", &address.port().to_string(), "--save", ""]).stdout(Stdio::null());
    let server = Process::spawn(command)?;
    wait_for("Redis listens", || Ok(TcpStream::connect(address).is_ok()))?;
    let mut connection = BufReader::new(TcpStream::connect(address)?);
    Ok(Box::new(move || {
        for (command, expected) in SET_NX {
            let mut answer = String::new();
            connection.get_mut().write_all(command.as_bytes())?;
            connection.read_line(&mut answer)?;
            ensure!(answer == expected, "Redis, process {}, answers {answer}", server.pid());
        }
        Ok(())
    }))
}
