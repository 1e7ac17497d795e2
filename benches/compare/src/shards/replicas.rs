//! Sidecars with one owner each, and how long it takes until their shares are equal.
//!
//! Each replica that joins has a new sidecar, because a sidecar delays owners after two short lives.

use std::net::SocketAddr;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::Signal;
use serde::Deserialize;
use support::{HttpClient, Moment, Sidecar, SidecarOptions};

use super::stores::Store;
use crate::environment::Programs;
use crate::group::WAIT_TIMEOUT;
use crate::process_cost::held;

/// The time between two checks whether a killed sidecar's session is still there.
const SESSION_POLL_INTERVAL: Duration = Duration::from_micros(500);
/// An owner's pause after a 503.
const RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// What one event has caused.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moved {
    /// Until the answer arrived with which all shards had an owner, and the shares differed by one at most.
    pub(super) took: Duration,
    /// The new terms, also those that came soon after that answer.
    pub(super) shards: usize,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Shard {
    index: u16,
    term: u64,
}

#[derive(Deserialize)]
struct Answer {
    shards: Vec<Shard>,
    version: String,
}

/// An answer with a new version.
struct NewList {
    replica: usize,
    received: Moment,
    shards: Vec<Shard>,
}

struct Replica {
    number: usize,
    sidecar: Sidecar,
    /// Its anonymous memory before its owner first asked.
    idle_bytes: u64,
    owner: Option<JoinHandle<()>>,
    shards: Vec<Shard>,
}

impl Drop for Replica {
    fn drop(&mut self) {
        // This fails if it has ended already. Its owner ends with its connection.
        self.sidecar.kill9().ok();
        self.owner.take().map(JoinHandle::join);
    }
}

pub(super) struct Replicas<'a> {
    programs: &'a Programs,
    store: &'a dyn Store,
    of: u16,
    /// For the sidecars, besides those of the store.
    flags: &'a [&'a str],
    quiet: Duration,
    live: Vec<Replica>,
    started: usize,
    sender: Sender<Result<NewList>>,
    lists: Receiver<Result<NewList>>,
}

impl<'a> Replicas<'a> {
    pub(super) fn new(
        programs: &'a Programs,
        store: &'a dyn Store,
        of: u16,
        flags: &'a [&'a str],
        quiet: Duration,
    ) -> Self {
        let (sender, lists) = channel();
        Self { programs, store, of, flags, quiet, live: Vec::new(), started: 0, sender, lists }
    }

    /// The time begins with the first request to a sidecar that already runs.
    pub(super) fn join(&mut self, count: usize) -> Result<Moved> {
        for _ in 0..count {
            self.start_sidecar()?;
        }
        thread::sleep(self.quiet);
        let began = Moment::now();
        for replica in self.live.iter_mut().filter(|it| it.owner.is_none()) {
            let (number, address, of, sender) = (replica.number, replica.sidecar.http(), self.of, self.sender.clone());
            let work = move || drop(own(number, address, of, &sender).map_err(|error| sender.send(Err(error))));
            replica.owner = Some(thread::Builder::new().name("owns shards".to_owned()).spawn(work)?);
        }
        self.wait_for_balance(began)
    }

    /// SIGTERM to the youngest sidecar.
    pub(super) fn leave(&mut self) -> Result<Moved> {
        let mut youngest = self.live.pop().context("there is no replica")?;
        thread::sleep(self.quiet);
        let began = Moment::now();
        youngest.sidecar.signal(Signal::SIGTERM)?;
        let moved = self.wait_for_balance(began)?;
        ensure!(youngest.sidecar.wait_exit()?.success(), "{}", youngest.sidecar.log_tail());
        Ok(moved)
    }

    /// The time begins when the last request was sent that still found its session, so it is never too short.
    pub(super) fn join_and_kill(&mut self) -> Result<Moved> {
        let before = self.store.records()?;
        self.join(1)?;
        let mut sessions = self.store.records()?.into_iter().filter(|it| it.is_session);
        let session = sessions.find(|it| before.iter().all(|old| old.name != it.name)).context("no new session")?;
        let (mut last_found, deadline) = (Moment::now(), Moment::now().after(WAIT_TIMEOUT));
        ensure!(self.store.has_session(&session.name)?, "the session {} cannot be read", session.name);
        drop(self.live.pop());
        loop {
            let sent = Moment::now();
            if !self.store.has_session(&session.name)? {
                return self.wait_for_balance(last_found);
            }
            ensure!(!deadline.passed(), "the session of a killed sidecar stays");
            last_found = sent;
            thread::sleep(SESSION_POLL_INTERVAL);
        }
    }

    pub(super) fn growth_of_first(&self) -> Result<u64> {
        let first = self.live.first().context("there is no replica")?;
        Ok(held(first.sidecar.pid())?.anonymous.saturating_sub(first.idle_bytes))
    }

    fn start_sidecar(&mut self) -> Result<()> {
        self.started += 1;
        let mut options = SidecarOptions::of(&self.programs.bellwether, &format!("web-{}", self.started), &[]);
        options.arguments = self.store.flags();
        let sidecar = Sidecar::start_in_line(&options.with(self.flags))?;
        let idle_bytes = held(sidecar.pid())?.anonymous;
        self.live.push(Replica { number: self.started, sidecar, idle_bytes, owner: None, shards: Vec::new() });
        Ok(())
    }

    /// Returns when the shares are equal, and no list has changed for a while.
    fn wait_for_balance(&mut self, began: Moment) -> Result<Moved> {
        let (mut balanced, mut shards) = (None::<Moment>, 0);
        loop {
            let Ok(lists) = self.lists.recv_timeout(if balanced.is_some() { self.quiet } else { WAIT_TIMEOUT }) else {
                let balanced = balanced.with_context(|| self.why_unbalanced())?;
                return Ok(Moved { took: balanced.since(began), shards });
            };
            let lists = lists?;
            let Some(replica) = self.live.iter_mut().find(|it| it.number == lists.replica) else { continue };
            shards += lists.shards.iter().filter(|it| replica.shards.binary_search(it).is_err()).count();
            if std::mem::replace(&mut replica.shards, lists.shards) != replica.shards {
                balanced = self.is_balanced().then_some(lists.received);
            }
        }
    }

    fn why_unbalanced(&self) -> String {
        let last_lines: Vec<_> = self.live.iter().filter_map(|it| it.sidecar.log().pop()).collect();
        let counts: Vec<_> = self.counts().collect();
        format!("the shares stay at {counts:?}; the last line of each sidecar's log:\n{}", last_lines.join("\n"))
    }

    fn counts(&self) -> impl Iterator<Item = usize> {
        self.live.iter().map(|it| it.shards.len())
    }

    fn is_balanced(&self) -> bool {
        let (of, replicas) = (usize::from(self.of), self.live.len());
        let fair = of / replicas..=of.div_ceil(replicas);
        self.counts().sum::<usize>() == of && self.counts().all(|count| fair.contains(&count))
    }
}

/// Waits for changes until its sidecar has gone. It has no work, so it says `stopped` at once.
fn own(replica: usize, sidecar: SocketAddr, of: u16, lists: &Sender<Result<NewList>>) -> Result<()> {
    let mut sidecar = HttpClient::new(sidecar, WAIT_TIMEOUT);
    let join = format!("/shards/tenants?owner=worker-{replica}&of={of}");
    let mut path = join.clone();
    while let Ok(response) = sidecar.request("POST", &path, &[]) {
        match response.status {
            200 => {
                let Answer { shards, version } = serde_json::from_slice(&response.body)?;
                let next = format!("{join}&wait=5s&seen={version}&stopped={version}");
                if std::mem::replace(&mut path, next) != path {
                    lists.send(Ok(NewList { replica, received: response.received, shards })).ok();
                }
            }
            503 => thread::sleep(RETRY_INTERVAL),
            status => bail!("POST {path}: {status} {}", response.text()),
        }
    }
    Ok(())
}
