//! The memory of a sidecar, and the connections that give their buffers back.

use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};

use anyhow::{Context as _, Result, ensure};
use support::sidecar::{LockStore, Sidecar};
use support::{HttpClient, PATIENCE, wait_for, wait_for_some};

use crate::client::{Client, get, request};
use crate::sidecar::leading;

fn start(store: &LockStore, flags: &[&str]) -> Result<Sidecar> {
    bellwether::api::raise_open_file_limit(4096)?;
    let sidecar = Sidecar::start(&store.sidecar(env!("CARGO_BIN_EXE_bellwether"), &"a".repeat(63)).with(flags))?;
    sidecar.wait_until_leading()?;
    Ok(sidecar)
}

/// Without the pages of the program, which are far more in a debug build.
fn kib_of(sidecar: &Sidecar) -> Result<usize> {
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
fn post(client: &mut HttpClient, target: &str) -> Result<serde_json::Value> {
    let answer =
        wait_for_some(target, || Ok(Some(client.request("POST", target, &[])?).filter(|it| it.status != 503)))?;
    ensure!(answer.status == 200, "{target}: {}", answer.text());
    Ok(answer.json())
}

#[test]
fn a_connection_that_is_idle_or_waits_has_no_buffers() -> Result<()> {
    // HTTP has two buffers of this size.
    const BUFFER_KIB: usize = 8;
    let store = LockStore::file()?;
    let sidecar = start(&store, &["--lease-ttl", "5m"])?;
    let mut client = HttpClient::new(sidecar.http(), PATIENCE);
    for name in 0..200 {
        post(&mut client, &format!("/locks/{name:0200}?owner=a&valid_for=1h&wait=1m"))?;
    }
    let _first = connections(sidecar.http(), 3, "/locks")?;
    let before = kib_of(&sidecar)?;
    let _after_large_answers = connections(sidecar.http(), 30, "/locks")?;
    let large = kib_of(&sidecar)?;
    let _idle = connections(sidecar.http(), 900, "/status")?;
    let idle = kib_of(&sidecar)?;
    let _waiting = waiters(&sidecar, 500, |_| format!("{:0200}", 0))?;
    let each = [(before, large, 30), (large, idle, 900), (idle, kib_of(&sidecar)?, 500)]
        .map(|(from, to, count)| to.saturating_sub(from) / count);
    assert!(each[0] < 4 * BUFFER_KIB && each[1] < BUFFER_KIB && each[2] < BUFFER_KIB, "KiB for each: {each:?}");
    Ok(())
}

#[tokio::test]
async fn among_many_connections_each_request_is_answered_however_its_bytes_arrive() -> Result<()> {
    let sidecar = crate::sidecar::Sidecar::showing(leading()).await?;
    let mut crowd = Vec::new();
    for _each in 0..80 {
        let mut client = sidecar.client().await?;
        client.assert_answered(200).await?;
        crowd.push(client);
    }
    let long = get(&format!("/leader?pad={}", "x".repeat(3000)));
    let bytes = format!("{}{long}{long}{long}{}", get("/leader").repeat(40), get("/nothing"));
    let mut client = Client::tcp(sidecar.api).await?;
    for cut in [1, get("/leader").len() + 5, bytes.len() - 1] {
        client.send(&bytes.as_bytes()[..cut]).await?;
        crowd[0].assert_answered(200).await?;
        client.send(&bytes.as_bytes()[cut..]).await?;
        for status in [200; 43].into_iter().chain([404]) {
            assert_eq!(client.answer(false).await?.status, status, "cut at {cut}");
        }
    }
    // Neither a body nor what follows the last request may pass for a request.
    let resign = request("POST", "/resign", &["Host: localhost"]);
    for (mut client, header) in
        crowd.drain(..2).zip([&format!("Content-Length: {}", resign.len()), "Connection: close"])
    {
        client.send((request("GET", "/leader", &["Host: localhost", header]) + &resign).as_bytes()).await?;
        assert_eq!(String::from_utf8(client.until_closed().await?)?.matches("HTTP/1.1 ").count(), 1, "{header}");
    }
    Ok(())
}

mod soak {
    use support::etcd::EtcdOptions;
    use support::figure;
    use support::sidecar::Lock;

    use super::*;

    /// The number in the last column of this row of the manual's table, in KiB.
    fn documented(row: &str) -> Result<usize> {
        let page = include_str!("../../docs/benchmarks.md");
        let line = page.lines().find(|line| line.starts_with(&format!("| {row}"))).context("there is no such row")?;
        Ok(line.rsplit('|').nth(1).context("the row has no cells")?.trim().parse::<usize>()? * 1024)
    }

    fn join(client: &mut HttpClient, group: usize, owner: usize, of: usize) -> Result<usize> {
        let list = post(client, &format!("/shards/{group:0200}?owner={owner:0128}&of={of}&valid_for=1h"))?;
        Ok(list["shards"].as_array().map_or(0, Vec::len))
    }

    /// Memory that one step has freed serves the next, so the sums are checked and not the steps.
    fn measure(store: &LockStore) -> Result<()> {
        let sidecar = start(store, &["--lease-ttl", "1h"])?;
        let (mut client, mut sum, mut last) = (HttpClient::new(sidecar.http(), PATIENCE), 0, 0);
        let mut check = |row: &str| {
            let kib = kib_of(&sidecar)?;
            sum += documented(row)?;
            figure(row, format!("{} KiB more", kib.saturating_sub(std::mem::replace(&mut last, kib))));
            ensure!(kib <= sum, "with {row} it has {kib} KiB, and the manual says {sum}");
            Ok(())
        };
        check("an idle sidecar")?;
        for group in 0..64 {
            wait_for("it has all shards of a group", || Ok(join(&mut client, group, 0, 160)? == 160))?;
        }
        check("10,240 shards")?;
        for (group, owner) in (0..64).flat_map(|group| (1..16).map(move |owner| (group, owner))) {
            join(&mut client, group, owner, 160)?;
        }
        check("each 1,024 members")?;
        for name in 0..10_000 {
            let process = format!("pid=4194304&program={name:064}");
            post(&mut client, &format!("/locks/{name:0200}?owner={name:0128}&valid_for=1h&wait=1m&{process}"))?;
        }
        check("10,000 locks")?;
        // Waiters count towards the 10,000.
        for name in 9000..10_000 {
            ensure!(client.request("DELETE", &format!("/locks/{name:0200}?owner={name:0128}"), &[])?.status == 204);
        }
        let _waiting = waiters(&sidecar, 1000, |name| format!("{name:0200}"))?;
        check("1,024 requests that wait")?;
        let _idle = connections(sidecar.http(), 1024, "/status")?;
        check("1,024 idle connections")
    }

    #[tokio::test]
    async fn all_limits_at_once_need_no_more_memory_than_the_manual_says() -> Result<()> {
        for lock in [Lock::Etcd, Lock::File] {
            figure("the store", lock);
            measure(&LockStore::start(lock, EtcdOptions::fast()).await?)?;
        }
        Ok(())
    }
}
