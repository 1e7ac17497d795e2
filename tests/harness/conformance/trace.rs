//! The trace of a scenario, so that the answers of two etcds can be compared.
//!
//! It leaves out what always differs between two clusters: revisions are relative to a base that the scenario sets, and
//! raft terms are only the same as before, earlier or later.

use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use bellwether_election::Readiness;
use bellwether_election::etcd::{
    Blockers, Body, Call, CallError, CallErrorKind, CandidateKey, CandidateRecord, Header, LockKey, Response,
    WatchTarget, WatchedChange,
};
use bellwether_types::ids::{Address, Epoch, Identity, LeaseId, Nonce, Priority, Protocol, Revision};
use bellwether_types::named::Named as _;
use bellwether_types::time::WallTime;

use crate::tested_etcd::{SentCall, TestedEtcd, WatchReport};

/// Longer than any answer takes.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub struct Trace {
    pub lines: Vec<String>,
    base: i64,
    raft_term: u64,
}

impl Trace {
    /// From here on revisions are relative to the store's current revision.
    pub async fn set_base(&mut self, etcd: &mut impl TestedEtcd, member: usize) -> Result<Revision> {
        let answer = ask(etcd, "web-0", member, Call::Confirm).await?.map_err(|error| anyhow!("{error:?}"))?;
        self.base = answer.header.revision.0;
        self.raft_term = answer.header.raft_term.0;
        Ok(answer.header.revision)
    }

    /// Compares this log of a model with that of a real etcd.
    ///
    /// # Errors
    /// When they differ: both logs.
    pub fn ensure_same(&self, truth: &Self, seed: u64) -> Result<()> {
        let (said, true_words) = (self.lines.join("\n  "), truth.lines.join("\n  "));
        ensure!(said == true_words, "etcd answers\n  {true_words}\nand the model, with seed {seed},\n  {said}");
        Ok(())
    }

    pub fn add_line(&mut self, line: impl Into<String>) {
        self.lines.push(line.into());
    }

    /// Makes a call, and logs the result.
    pub async fn call(
        &mut self,
        etcd: &mut impl TestedEtcd,
        who: &'static str,
        member: usize,
        call: Call,
    ) -> Result<Result<Response, CallError>> {
        let operation = call.operation().as_str();
        let result = ask(etcd, who, member, call).await?;
        let words = self.outcome(&result);
        self.add_line(format!("{who} {operation}: {words}"));
        Ok(result)
    }

    pub async fn log_keep_alive(&mut self, etcd: &mut impl TestedEtcd, member: usize, lease: LeaseId) -> Result<()> {
        let words = match etcd.keep_alive(member, ANSWER_TIMEOUT, lease).await? {
            Ok((header, seconds)) => format!("{seconds} s, {}", self.header(&header)),
            Err(error) => self.error(&error),
        };
        self.add_line(format!("keep-alive of {lease}: {words}"));
        Ok(())
    }

    /// Logs what the watch reports, until it has been quiet for this long or has ended.
    pub async fn log_watch(&mut self, etcd: &mut impl TestedEtcd, watch: SentCall, quiet: Duration) -> Result<()> {
        while let Some(heard) = etcd.heard(watch, quiet).await? {
            let words = self.heard(&heard)?;
            self.add_line(format!("watch: {words}"));
            if matches!(heard, WatchReport::Ended(_)) {
                break;
            }
        }
        Ok(())
    }

    /// Starts a watch, and logs its acknowledgement. Later changes are reported after it.
    pub async fn open_watch(
        &mut self,
        etcd: &mut impl TestedEtcd,
        who: &'static str,
        member: usize,
        target: WatchTarget,
        from: Revision,
    ) -> Result<SentCall> {
        let watch = etcd.watch(who, member, target, from).await?;
        let first = etcd.heard(watch, ANSWER_TIMEOUT).await?.ok_or_else(|| anyhow!("the watch is not acknowledged"))?;
        let words = self.heard(&first)?;
        self.add_line(format!("watch: {words}"));
        Ok(watch)
    }

    /// Watches the lock key as `web-0`.
    pub async fn open_lock_watch(
        &mut self,
        etcd: &mut impl TestedEtcd,
        member: usize,
        from: Revision,
    ) -> Result<SentCall> {
        self.open_watch(etcd, "web-0", member, WatchTarget::Lock, from).await
    }

    pub fn heard(&mut self, heard: &WatchReport) -> Result<String> {
        Ok(match heard {
            WatchReport::Created(header) => format!("created, {}", self.header(header)),
            WatchReport::Changed(header, change) => {
                ensure!(
                    header.revision >= change.revision(),
                    "the change is newer than the header's revision: {heard:?}"
                );
                self.change(change)
            }
            WatchReport::Ended(error) => format!("over: {}", self.error(error)),
        })
    }

    pub fn revision(&self, revision: Revision) -> String {
        format!("r{:+}", revision.0 - self.base)
    }

    fn header(&mut self, header: &Header) -> String {
        let term = match header.raft_term.0.cmp(&self.raft_term) {
            std::cmp::Ordering::Less => "an earlier raft term",
            std::cmp::Ordering::Equal => "same raft term",
            std::cmp::Ordering::Greater => "a later raft term",
        };
        self.raft_term = header.raft_term.0;
        format!("at {}, {term}", self.revision(header.revision))
    }

    pub fn outcome(&mut self, result: &Result<Response, CallError>) -> String {
        match result {
            Ok(answer) => {
                let body = self.body(&answer.body);
                format!("{body}, {}", self.header(&answer.header))
            }
            Err(error) => self.error(error),
        }
    }

    fn error(&self, error: &CallError) -> String {
        match error.kind {
            // The message contains a revision.
            CallErrorKind::Compacted => {
                let number = error.message.split(' ').find_map(|word| word.parse::<i64>().ok());
                let revision = number.map(|number| self.revision(Revision(number)));
                format!("compacted up to {}", revision.unwrap_or_default())
            }
            kind => kind.as_str().to_owned(),
        }
    }

    fn body(&self, body: &Body) -> String {
        match body {
            Body::Probed { version: _, alarms } => format!("here, out of space {}", alarms.no_space),
            Body::Granted { ttl } => format!("granted {ttl:?}"),
            Body::Observed { lock, candidates, candidates_total, around, blockers } => {
                let list = |keys: &[CandidateKey]| keys.iter().map(|key| self.candidate(key)).collect::<Vec<_>>();
                let lock = lock.as_ref().map(|lock| self.lock(lock));
                let (candidates, around) = (list(candidates), list(around));
                format!("{lock:?}, {candidates_total}: {candidates:?}, around {around:?}, {}", self.blockers(*blockers))
            }
            Body::PlaceKept { lock, blockers } => {
                format!("kept: {:?}, {}", lock.as_ref().map(|lock| self.lock(lock)), self.blockers(*blockers))
            }
            Body::Registered(key) => format!("registered {}", self.candidate(key)),
            Body::Amended(key) => format!("amended {:?}", key.as_ref().map(|key| self.candidate(key))),
            Body::Claimed { won, lock, blockers } => {
                format!("won {won}: {:?}, {}", lock.as_ref().map(|lock| self.lock(lock)), self.blockers(*blockers))
            }
            Body::Moved { lock, candidate } | Body::Appointed { lock, candidate } => {
                let candidate = candidate.as_ref().map(|key| self.candidate(key));
                format!("{:?}, {candidate:?}", lock.as_ref().map(|lock| self.lock(lock)))
            }
            Body::Resumed { candidate, lock } => {
                let candidate = candidate.as_ref().map(|key| self.candidate(key));
                format!("resumed {candidate:?}: {:?}", lock.as_ref().map(|lock| self.lock(lock)))
            }
            Body::Confirmed { lock, candidate, blockers } => {
                let lock = lock.as_ref().map_or_else(|| "free".to_owned(), |lock| self.lock(lock));
                format!("{lock}, {:?}, {}", candidate.as_ref().map(|key| self.candidate(key)), self.blockers(*blockers))
            }
            Body::Announced => "announced".to_owned(),
            Body::Successor(successor) => format!("successor {successor:?}"),
            Body::Found(keys) => format!("found {:?}", keys.iter().map(|key| self.candidate(key)).collect::<Vec<_>>()),
            Body::Holding { is_permitted } => format!("permitted {is_permitted}"),
            Body::Marked => "marked".to_owned(),
            Body::Gone => "gone".to_owned(),
        }
    }

    fn blockers(&self, blockers: Blockers) -> String {
        let held = blockers.held.map(|held| (self.revision(held.create_revision), held.lease, held.ttl));
        format!("{:?}, held {held:?}", Blockers { held: None, ..blockers })
    }

    fn lock(&self, lock: &LockKey) -> String {
        let (created, put) = (self.revision(lock.create_revision), self.revision(lock.mod_revision));
        format!("lock of {} with {:?} from {created}/{put}", lock.holder, lock.lease.map(|lease| lease.0))
    }

    fn candidate(&self, key: &CandidateKey) -> String {
        let record = key.record.as_ref().map(|it| (it.epoch.0, it.leading_since.is_some(), it.readiness, it.invited));
        let (created, put) = (self.revision(key.create_revision), self.revision(key.mod_revision));
        let (lease, deputy) = (key.lease.map(|lease| lease.0), key.deputy());
        format!("{} with {lease:?} from {created}/{put} {record:?} {deputy:?}", key.identity)
    }

    fn change(&self, change: &WatchedChange) -> String {
        match change {
            WatchedChange::LockPut(lock) => format!("put: {}", self.lock(lock)),
            WatchedChange::Announced(at, lock, successor) => {
                format!("announced at {}: {}, {successor:?}", self.revision(*at), self.lock(lock))
            }
            WatchedChange::CandidatePut(key) => format!("put: {}", self.candidate(key)),
            WatchedChange::Deleted(revision) => format!("deleted at {}", self.revision(*revision)),
        }
    }
}

pub async fn ask(
    etcd: &mut impl TestedEtcd,
    who: &'static str,
    member: usize,
    call: Call,
) -> Result<Result<Response, CallError>> {
    let sent = etcd.send(who, member, ANSWER_TIMEOUT, call).await?;
    etcd.outcome(sent).await
}

/// Makes a call that must succeed.
pub async fn expect_answer(
    etcd: &mut impl TestedEtcd,
    who: &'static str,
    member: usize,
    call: Call,
) -> Result<Response> {
    let operation = call.operation().as_str();
    ask(etcd, who, member, call).await?.map_err(|error| anyhow!("{operation}: {error:?}"))
}

pub fn grant(lease: LeaseId, seconds: u64) -> Call {
    Call::Grant { lease, ttl: Duration::from_secs(seconds) }
}

pub fn claim(lease: LeaseId) -> Call {
    Call::Claim { lease, record: record(true), guard: None }
}

/// A resume by another process of the candidate.
pub fn resume(lease: LeaseId, token: Revision) -> Call {
    Call::Resume { lease, token, record: CandidateRecord { nonce: Some(Nonce(7)), ..record(true) } }
}

pub fn register(lease: LeaseId) -> Call {
    Call::Register { lease, record: record(false) }
}

/// The candidate has become ready.
pub fn amend(lease: LeaseId, replaces: Revision) -> Call {
    Call::Amend { lease, replaces, record: CandidateRecord { readiness: Readiness::Ready, ..record(false) } }
}

pub fn invite(to: &str, lease: LeaseId, replaces: Revision) -> Call {
    let record = CandidateRecord { invited: Some(true), ..record(false) };
    Call::Invite { to: Identity::new(to), lease, replaces, record }
}

pub fn record(leads: bool) -> CandidateRecord {
    let at = WallTime::from_unix_nanos(1_000_000_000);
    CandidateRecord {
        epoch: Epoch(2),
        registered_at: at,
        leading_since: leads.then_some(at),
        nonce: Some(Nonce(6)),
        pod_revision: None,
        priority: Priority(3),
        readiness: Readiness::NotReady,
        has_worker: false,
        address: Some(Address::new("10.0.0.7:4042", Protocol::Http)),
        peer: None,
        deputy: None,
        keepalive_interval: None,
        invited: Some(false),
    }
}
