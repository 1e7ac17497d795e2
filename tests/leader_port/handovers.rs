//! A leader resigns or stops.

use std::net::SocketAddr;
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use bellwether_process::signals::ONE_STOP_WITHIN;
use nix::sys::signal::Signal;
use support::sidecar::{Lock, LockStore};
use support::{Moment, Sidecar, amount, figure, skip, wait_for, wait_until};

use crate::fixture::{Client, Replica, leader_among, start_application};

/// 50 requests a second.
const REQUEST_INTERVAL: Duration = Duration::from_millis(20);
/// A request ends in this time on a busy machine too, and a connection that waits for it still does not time out.
const LONG_VALIDITY: [&str; 2] = ["--answer-validity", "3s"];
/// What a sidecar logs when its candidate has stopped.
const STAYS_OPEN: &str = "the leader port stays open";

/// The outcome of all requests: how long each took, or why it failed.
type Outcomes = Vec<Result<Duration, String>>;

/// Sends requests to three replicas in turn, as a Service does, each on a new connection. In each round the leader
/// resigns, and the next one stops and is replaced.
fn requests_during_handovers(flags: &[&str], is_enough: impl Fn(usize, &Outcomes) -> bool) -> Result<Outcomes> {
    let store = LockStore::file()?;
    let mut replicas =
        (0..3).map(|n| Replica::start(&store, &format!("web-{n}"), flags)).collect::<Result<Vec<_>>>()?;
    for replica in &replicas {
        replica.ask()?;
    }
    let ports: Mutex<Vec<SocketAddr>> = Mutex::new(replicas.iter().map(|replica| replica.port).collect());
    let outcomes = Mutex::new(Outcomes::new());
    let next_port = |n: usize| Some(locked(&ports)).and_then(|ports| Some(ports[n.checked_rem(ports.len())?]));
    let more_requests = || {
        let wanted = locked(&outcomes).len() + 10;
        wait_for("more requests", || Ok(locked(&outcomes).len() >= wanted))
    };
    let mut hand_over = || {
        for round in (0..).take_while(|round| !is_enough(*round, &locked(&outcomes))) {
            more_requests()?;
            let resigned = leader_among(&replicas)?;
            replicas[resigned].sidecar.resign("0s")?;
            wait_for("the release", || Ok(!replicas[resigned].is("standing_down")?))?;
            more_requests()?;
            let mut stopping = replicas.swap_remove(leader_among(&replicas)?);
            stopping.sidecar.signal(Signal::SIGTERM)?;
            stopping.sidecar.wait_for_log(STAYS_OPEN)?;
            thread::sleep(REQUEST_INTERVAL * 10);
            locked(&ports).retain(|port| *port != stopping.port);
            let new = Replica::start(&store, &format!("new-{round}"), flags)?;
            locked(&ports).push(new.port);
            replicas.push(new);
            ensure!(stopping.sidecar.wait_exit()?.success());
        }
        Ok(())
    };
    thread::scope(|scope| {
        let outcomes = &outcomes;
        scope.spawn(move || {
            for port in (0..).map_while(next_port) {
                let (began, client) = (Moment::now(), Client::connect(port));
                scope.spawn(move || {
                    let answer = client.and_then(|mut client| client.ask()).map_err(|error| format!("{port}: {error}"));
                    locked(outcomes).push(answer.map(|_| Moment::now().since(began)));
                });
                thread::sleep(began.after(REQUEST_INTERVAL).remaining());
            }
        });
        let handed_over = hand_over();
        locked(&ports).clear();
        handed_over
    })?;
    Ok(outcomes.into_inner()?)
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no thread panics while it has the lock")
}

#[test]
fn control_requests_fail_if_the_release_does_not_wait_for_them() -> Result<()> {
    let any_failed = |outcomes: &Outcomes| outcomes.iter().any(Result::is_err);
    let flags = ["--answer-validity", "0s"];
    ensure!(any_failed(&requests_during_handovers(&flags, |round, outcomes| round == 20 || any_failed(outcomes))?));
    Ok(())
}

#[test]
fn an_open_connection_ends_with_the_release_and_a_new_one_stays_with_the_next_leader() -> Result<()> {
    let store = LockStore::file()?;
    let (leader, standby) = Replica::pair(&store, &["--answer-validity", "2s"])?;
    let (mut old, _) = standby.open()?;
    let resigned = Moment::now();
    leader.sidecar.resign("1m")?;
    wait_for("the resignation", || Ok(!leader.is("leading")?))?;
    // The standby still sends it to the old leader, which passes it back.
    let (mut new, name) = standby.open()?;
    ensure!(name == "web-1");
    ensure!(resigned.after(Duration::from_secs(2)).passed(), "the release did not wait for the open connection");
    ensure!(old.is_closed());
    leader.wait_for_metric("cut_connections_total", 1)?;
    // Longer than a former leader may be silent.
    let end = Moment::now().after(Duration::from_secs(11));
    while !end.passed() {
        ensure!(new.ask()? == "web-1");
    }
    Ok(())
}

#[test]
fn a_connection_that_the_application_refuses_goes_to_the_next_leader() -> Result<()> {
    let store = LockStore::file()?;
    let mut leader = Replica::without_application(store.sidecar("web-0").executing(&["sleep", "600"]))?;
    leader.wait_until("leading")?;
    let standby = Replica::without_application(store.sidecar("web-1"))?;
    standby.wait_until("standby")?;
    thread::scope(|scope| {
        let answer = scope.spawn(|| standby.ask());
        leader.wait_for_metric("open_connections", 1)?;
        leader.sidecar.signal(Signal::SIGTERM)?;
        standby.wait_until("leading")?;
        // The new leader's application starts late, and listens only on IPv6 if the machine has it.
        let ipv6 = SocketAddr::new(std::net::Ipv6Addr::LOCALHOST.into(), standby.application.port());
        start_application("web-1", ipv6).or_else(|_| start_application("web-1", standby.application))?;
        let answer = answer.join().expect("it does not panic");
        ensure!(answer? == "web-1");
        Ok(())
    })
}

/// The successor starts after the candidate has stopped, so only the observer can know of it.
async fn a_stopping_sidecar_learns_who_leads_next(lock: Lock) -> Result<()> {
    let store = LockStore::start(lock).await?;
    // On a busy machine the 3 s can end before the successor leads.
    for attempt in 0..10 {
        let mut stopping = Replica::start(&store, &format!("old-{attempt}"), &[])?;
        stopping.wait_until("leading")?;
        let signalled = Moment::now();
        stopping.sidecar.signal(Signal::SIGTERM)?;
        stopping.sidecar.wait_for_log(STAYS_OPEN)?;
        let client = Client::connect(stopping.port);
        let mut next = Replica::start(&store, &format!("new-{attempt}"), &[])?;
        let answer = client.and_then(|mut client| client.ask());
        ensure!(answer.is_ok() || signalled.after(Duration::from_secs(3)).passed(), "it failed early: {answer:?}");
        ensure!(stopping.sidecar.wait_exit()?.success());
        ensure!(signalled.after(Duration::from_secs(3)).passed(), "it did not stay open");
        if let Ok(name) = answer {
            ensure!(name == next.sidecar.identity());
            return Ok(());
        }
        next.sidecar.signal(Signal::SIGTERM)?;
        next.sidecar.wait_exit()?;
    }
    anyhow::bail!("no connection reached the next leader")
}

#[tokio::test]
async fn a_stopping_sidecar_learns_who_leads_next_from_etcd() -> Result<()> {
    a_stopping_sidecar_learns_who_leads_next(Lock::Etcd).await
}

#[tokio::test]
async fn a_stopping_sidecar_learns_who_leads_next_from_postgres() -> Result<()> {
    a_stopping_sidecar_learns_who_leads_next(Lock::Postgres).await
}

#[test]
fn a_stopping_standby_still_routes_until_a_second_signal() -> Result<()> {
    let store = LockStore::file()?;
    let (_leader, mut standby) = Replica::pair(&store, &[])?;
    let (mut client, _) = standby.open()?;
    let signalled = Moment::now();
    standby.sidecar.signal(Signal::SIGTERM)?;
    standby.sidecar.wait_for_log(STAYS_OPEN)?;
    let is_second_stop = Moment::now().after(ONE_STOP_WITHIN);
    let answers = (client.ask().ok(), standby.ask().ok());
    wait_until(is_second_stop);
    standby.sidecar.signal(Signal::SIGTERM).ok();
    let was_in_time = !signalled.after(Duration::from_secs(3)).passed();
    let code = standby.sidecar.wait_exit()?.code();
    if !was_in_time {
        return skip("the machine is too busy: the sidecar had ended before the second signal");
    }
    let name = Some("web-0".to_owned());
    ensure!((&answers, code) == (&(name.clone(), name), Some(143)), "{answers:?}, {code:?}");
    Ok(())
}

#[test]
fn connections_do_not_go_to_the_last_leader_if_the_next_has_no_leader_port() -> Result<()> {
    let store = LockStore::file()?;
    let first = Replica::start(&store, "first", &[])?;
    first.wait_until("leading")?;
    let observer = Replica::without_application(store.sidecar("observer").with(&["--never-lead"]))?;
    ensure!(observer.ask()? == "first");
    let _plain = Sidecar::start(&store.sidecar("plain"))?;
    drop(first);
    observer.sidecar.wait_for(|_, answer| answer["name"] == "plain")?;
    observer.closes_after_the_wait("the leader plain has no leader port")
}

mod trials {
    use super::*;

    #[test]
    fn no_request_fails_when_leaders_resign_and_stop() -> Result<()> {
        let rounds = amount::trials(2, 20)?;
        let outcomes = requests_during_handovers(&LONG_VALIDITY, |round, _| round == rounds)?;
        let failed: Vec<_> = outcomes.iter().filter_map(|outcome| outcome.as_ref().err()).collect();
        let longest = outcomes.iter().flatten().max().copied().unwrap_or_default();
        let summary = format!("{} of {} failed, the longest took {longest:?}", failed.len(), outcomes.len());
        figure(&format!("requests of 50 ms during {rounds} resignations and {rounds} stops"), summary);
        ensure!(failed.is_empty(), "{failed:?}");
        Ok(())
    }
}
