//! The memory of a sidecar, and of each of its connections.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result, ensure};
use support::sidecar::{LockStore, Sidecar};
use support::{HttpClient, PATIENCE, figure, wait_for, wait_for_some};

use crate::client::request;

fn start(store: &LockStore, flags: &[&str]) -> Result<Sidecar> {
    bellwether::api::raise_open_file_limit(4096)?;
    let sidecar = Sidecar::start(&store.sidecar(&"a".repeat(63)).with(flags))?;
    sidecar.wait_until_leading()?;
    Ok(sidecar)
}

/// Without the pages of the program, which are far more in a debug build.
pub fn kib_of(sidecar: &Sidecar) -> Result<usize> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", sidecar.pid()))?;
    let value = status.lines().find_map(|line| line.strip_prefix("RssAnon:")).context("there is no RssAnon")?;
    Ok(value.trim_end_matches("kB").trim().parse()?)
}

/// Each gets one answer, and stays open.
fn connections(address: SocketAddr, count: usize, target: &str) -> Result<Vec<HttpClient>> {
    let answered = |_each| {
        let mut client = HttpClient::new(address, PATIENCE);
        ensure!(client.get(target)?.status == 200);
        Ok(client)
    };
    (0..count).map(answered).collect()
}

/// Each waits for a lock of its own, which must be held.
fn waiters(sidecar: &Sidecar, count: u32, name: impl Fn(u32) -> String) -> Result<Vec<TcpStream>> {
    let waiter = |index| {
        let mut socket = TcpStream::connect(sidecar.http())?;
        let target = format!("/locks/{}?owner=w{index:0127}&wait=1h", name(index));
        socket.write_all(request("POST", &target, &["Host: localhost"]).as_bytes())?;
        Ok(socket)
    };
    let waiters = (0..count).map(waiter).collect::<Result<_>>()?;
    wait_for("all wait", || Ok(sidecar.metric("bellwether_locks_waiting")? == Some(count.into())))?;
    Ok(waiters)
}

/// A 503 asks for the same request again.
pub fn post(client: &mut HttpClient, target: &str) -> Result<serde_json::Value> {
    let answer =
        wait_for_some(target, || Ok(Some(client.request("POST", target, &[])?).filter(|it| it.status != 503)))?;
    ensure!(answer.status == 200, "{target}: {}", answer.text());
    Ok(answer.json())
}

#[test]
fn a_connection_that_is_idle_or_waits_needs_little_more_than_two_buffers() -> Result<()> {
    // hyper has two buffers of this size. A large response doubles one of them.
    const BUFFER_KIB: usize = 8;
    let store = LockStore::file()?;
    let sidecar = start(&store, &["--lease-ttl", "5m"])?;
    let mut client = HttpClient::new(sidecar.http(), PATIENCE);
    for name in 0..200 {
        post(&mut client, &format!("/locks/{name:0200}?owner=a&valid_for=1h&wait=1m"))?;
    }
    let _first = connections(sidecar.http(), 3, "/locks")?;
    let before = kib_of(&sidecar)?;
    let _after_large_responses = connections(sidecar.http(), 200, "/locks")?;
    let large = kib_of(&sidecar)?;
    let _idle = connections(sidecar.http(), 700, "/status")?;
    let idle = kib_of(&sidecar)?;
    let _waiting = waiters(&sidecar, 500, |_| format!("{:0200}", 0))?;
    let each = [(before, large, 200), (large, idle, 700), (idle, kib_of(&sidecar)?, 500)]
        .map(|(from, to, count)| to.saturating_sub(from) / count);
    figure("KiB for a connection after a large response, an idle one and a waiting one", format!("{each:?}"));
    assert!(each[0] < 6 * BUFFER_KIB && each[1] < 3 * BUFFER_KIB && each[2] < 3 * BUFFER_KIB, "KiB for each: {each:?}");
    Ok(())
}

mod soak {
    use support::crowd::{Crowd, until_answered};
    use support::sidecar::Lock;
    use support::sidecar::memory::Memory;
    use support::{HttpResponse, Wait};

    use super::*;

    const GROUPS: usize = 64;
    const JOBS: usize = 1000;
    const WAITERS: u32 = 1000;
    /// The limit of a listener's connections, and that of waiting requests.
    const CONNECTIONS: usize = 1024;

    /// The number in the last column of this row of the documented table, in bytes.
    fn documented(row: &str) -> Result<u64> {
        let page = include_str!("../../benches/README.md");
        let line = page.lines().find(|line| line.starts_with(&format!("| {row}"))).context("there is no such row")?;
        Ok(line.rsplit('|').nth(1).context("the row has no cells")?.trim().parse::<u64>()? << 20)
    }

    fn join(client: &mut HttpClient, group: usize, owner: usize, of: usize) -> Result<usize> {
        let list = post(client, &format!("/shards/{group:0200}?owner={owner:0128}&of={of}&valid_for=1h"))?;
        Ok(list["shards"].as_array().map_or(0, Vec::len))
    }

    fn take(name: usize) -> String {
        format!("/locks/{name:0200}?owner={name:0128}&valid_for=1h&pid=4194304&program={name:064}")
    }

    fn expect(response: &HttpResponse, statuses: &[u16]) -> Result<()> {
        ensure!(statuses.contains(&response.status), "{}: {}", response.status, response.text());
        Ok(())
    }

    fn long_polls(sidecar: &Sidecar, count: u32) -> Result<Vec<TcpStream>> {
        let version = sidecar.leader()?.1["version"].as_str().context("there is a version")?.to_owned();
        let poll = |_each| {
            let mut socket = TcpStream::connect(sidecar.http())?;
            let target = format!("/leader?wait=5m&seen={version}&valid_for=0s");
            socket.write_all(request("GET", &target, &["Host: localhost"]).as_bytes())?;
            Ok(socket)
        };
        let polls = (0..count).map(poll).collect::<Result<_>>()?;
        let series = r#"bellwether_http_open_streams{kind="polls"}"#;
        wait_for("all polls wait", || Ok(sidecar.metric(series)? == Some(count.into())))?;
        Ok(polls)
    }

    /// Each job starts, is renewed and ends. The other clients read all lists meanwhile.
    fn run_all_jobs(sidecar: &Sidecar, crowd: &mut Crowd) -> Result<()> {
        let run = "run=0b0b6f0e-1111-4111-8111-000000000001";
        let start = format!("?{run}&every=24h&ttl=1h");
        for (query, statuses) in
            [(&start, &[200][..]), (&start, &[200]), (&format!("/end?{run}&exit_code=0"), &[200, 409])]
        {
            crowd.each(|number, client| match number.checked_sub(JOBS) {
                None => expect(&until_answered(client, "POST", &format!("/once/{number:063}{query}"))?, statuses),
                Some(0) => expect(&until_answered(client, "GET", "/once")?, &[200]),
                Some(1) => sidecar.metrics().map(drop),
                Some(_) => expect(&client.get("/leader")?, &[200]),
            })?;
        }
        Ok(())
    }

    /// Memory that one step has freed serves the next, so the sums are checked and not the steps. All names have their
    /// greatest length. The leader has the default timings.
    async fn all_limits_at_once(lock: Lock) -> Result<()> {
        let (locks, of) = if lock == Lock::Lease { (2000, 2048 / GROUPS) } else { (10_000, 10_240 / GROUPS) };
        let store = LockStore::start(lock).await?;
        let sidecar = &start(&store, &["--session-ttl", "1h"])?;
        let (term, mut sum, mut exceeded) = (sidecar.wait_until_leading()?, 0, Vec::new());
        let mut check = |row: &'static str, peak: Memory| {
            sum += documented(row)?;
            let [heap, buffers, allowed] = [peak.heap, peak.buffers, sum].map(|bytes| bytes >> 10);
            let sockets = peak.sockets;
            figure(&format!("{lock}, with {row}"), format!("{heap} + {buffers} KiB of {allowed}, {sockets} sockets"));
            exceeded.extend((peak.bytes() > sum).then_some(row));
            anyhow::Ok(())
        };
        check("an idle sidecar", Memory::of(sidecar)?)?;

        let mut groups = Crowd::connect(sidecar.http(), GROUPS)?;
        let has_all = |group, client: &mut HttpClient| {
            let slowly = Wait::SELDOM.within(10 * PATIENCE).every(PATIENCE / 90);
            slowly.until("it has all shards of a group", || Ok(join(client, group, 0, of)? == of))
        };
        check("10,240 shards", Memory::peak(sidecar, || groups.each(has_all))?.0)?;
        let join_all =
            |group, client: &mut HttpClient| (1..16).try_for_each(|it| join(client, group, it, of).map(drop));
        check("each 1,024 members", Memory::peak(sidecar, || groups.each(join_all))?.0)?;
        let take_all = |first, client: &mut HttpClient| {
            (first..locks).step_by(GROUPS).try_for_each(|name| post(client, &take(name)).map(drop))
        };
        check("10,000 locks", Memory::peak(sidecar, || groups.each(take_all))?.0)?;

        // Waiters count towards the limit of locks.
        let free = locks - usize::try_from(WAITERS)?;
        groups.each(|first, client| {
            let target = |name| format!("/locks/{name:0200}?owner={name:0128}");
            let mut names = (free + first..locks).step_by(GROUPS);
            names.try_for_each(|name| expect(&until_answered(client, "DELETE", &target(name))?, &[204]))
        })?;
        drop(groups);
        let _waiters = waiters(sidecar, WAITERS, |name| format!("{name:0200}"))?;
        let _polls = long_polls(sidecar, u32::try_from(CONNECTIONS)? - WAITERS)?;
        check("1,024 requests that wait", Memory::of(sidecar)?)?;

        let mut crowd = Crowd::connect(sidecar.http(), CONNECTIONS)?;
        let renew = |number, client: &mut HttpClient| post(client, &take(number % free));
        check("1,024 connections", Memory::peak(sidecar, || crowd.each(renew))?.0)?;
        check("1,000 jobs", Memory::peak(sidecar, || run_all_jobs(sidecar, &mut crowd))?.0)?;

        assert_eq!(sidecar.metric("bellwether_locks_waiting")?, Some(WAITERS.into()));
        assert_eq!(sidecar.wait_until_leading()?, term);
        assert_eq!(exceeded, [""; 0], "the sidecar needs more than the manual says");
        Ok(())
    }

    #[tokio::test]
    async fn all_limits_at_once_in_etcd() -> Result<()> {
        all_limits_at_once(Lock::Etcd).await
    }

    #[tokio::test]
    async fn all_limits_at_once_in_leases() -> Result<()> {
        all_limits_at_once(Lock::Lease).await
    }

    #[tokio::test]
    async fn all_limits_at_once_in_postgres() -> Result<()> {
        all_limits_at_once(Lock::Postgres).await
    }

    #[tokio::test]
    async fn all_limits_at_once_in_files() -> Result<()> {
        all_limits_at_once(Lock::File).await
    }
}
