//! Keeps the pair (epoch, term) of named locks and shards from falling unnoticed.
//!
//! Each process has its own `--epoch`, and a released lock leaves no record. So before a process claims, it notes its
//! epoch in the store, and learns the highest one.

use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bellwether_locks::ExpiryOperation::Move;
use bellwether_locks::FailoverOperation::Rewrite;
use bellwether_locks::{Answer, Call, Capabilities, Claim, Failure, Operation, Subject};
use bellwether_store::{Answers, Claims, Releases, alone};
use bellwether_types::ids::{Epoch, Server};
use bellwether_types::protections::Sabotage;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio::time::sleep;

/// A sidecar's later claims are checked this long after them, so that none waits and many share one check.
const CHECK_DELAY: Duration = Duration::from_secs(1);
/// Between a sidecar's attempts that the store fails or refuses. Somebody may grant the right later, but etcd logs each refusal.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// What a process does if the election has had a higher epoch than its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfBehind {
    /// A sidecar. Its election needs the same epoch, so it keeps that. It checks before its first claim, and after the others.
    Warn,
    /// A command with `--epoch`. It checks before each claim, because it may have waited for long.
    Refuse,
    /// A command without `--epoch`. It checks as often.
    Follow,
}

/// What a person must know if a claim is carried out.
enum Warning {
    NotCompared(String),
    Behind(String),
}

/// Passes all calls on to the store, and checks the epoch before a claim.
#[derive(Debug)]
pub struct EpochGuard {
    claims: Arc<dyn Claims>,
    if_behind: IfBehind,
    epoch: AtomicU64,
    has_claimed: AtomicBool,
    /// It changes with each claim that was not checked, and names its server.
    unchecked: watch::Sender<Server>,
    has_warned_not_compared: AtomicBool,
    has_warned_behind: AtomicBool,
    warn: fn(&str),
}

impl EpochGuard {
    /// `warn` is called at most once for the start, and once for each kind of warning about claims.
    pub fn new(claims: Arc<dyn Claims>, epoch: Epoch, if_behind: IfBehind, warn: fn(&str)) -> Arc<Self> {
        let (epoch, unchecked) = (AtomicU64::new(epoch.0), watch::Sender::new(Server::ONLY));
        Arc::new(Self {
            claims,
            if_behind,
            epoch,
            has_claimed: false.into(),
            unchecked,
            has_warned_not_compared: false.into(),
            has_warned_behind: false.into(),
            warn,
        })
    }

    /// Notes the epoch of a candidate for later commands. A store that keeps the epoch of the last
    /// leader does not need that. The connection of `claims` ends with this call.
    pub async fn note_candidate(&self, claims: Arc<dyn Claims>, timeout: Duration) {
        let own = self.epoch();
        if claims.keeps_epoch_of_leader() || own == Epoch(0) || Sabotage::NoEpochCheck.is_on() {
            return;
        }
        loop {
            match claims.call(raise(Server::ONLY, own), timeout).await {
                Ok(_) => return,
                Err(Failure::Refused(why)) => return (self.warn)(&not_compared(own, &why)),
                Err(Failure::Unavailable(_) | Failure::OtherServer) => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    /// Checks a sidecar's epoch after its claims, until it is behind. It sends nothing while there are none, and never ends.
    pub async fn check_after_claims(&self, timeout: Duration) {
        let mut unchecked = self.unchecked.subscribe();
        while unchecked.changed().await.is_ok() && !self.has_warned_behind.load(Ordering::Relaxed) {
            let server = *unchecked.borrow_and_update();
            sleep(CHECK_DELAY).await;
            match self.check(server, timeout).await {
                Ok(Some(warning)) => {
                    self.warn_once(&warning);
                    sleep(RETRY_INTERVAL).await;
                }
                Err(Failure::Unavailable(_)) => unchecked.mark_changed(),
                Ok(None) | Err(Failure::OtherServer | Failure::Refused(_)) => {}
            }
        }
        std::future::pending::<()>().await;
    }

    fn warn_once(&self, warning: &Warning) {
        let (has_warned, text) = match warning {
            Warning::NotCompared(text) => (&self.has_warned_not_compared, text),
            Warning::Behind(text) => (&self.has_warned_behind, text),
        };
        if !has_warned.swap(true, Ordering::Relaxed) {
            (self.warn)(text);
        }
    }

    /// The epoch that the claims have. With [`IfBehind::Follow`] it can be above the one that the core knows.
    pub fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(Ordering::Relaxed))
    }

    /// Whether the check must come before this call. Otherwise it orders a later one, if the call needs any.
    fn must_check(&self, call: &Call) -> bool {
        if !matches!(call.operation, Operation::Claim(..)) || Sabotage::NoEpochCheck.is_on() {
            return false;
        }
        let is_later = self.if_behind == IfBehind::Warn && self.has_claimed.load(Ordering::Relaxed);
        if is_later {
            self.unchecked.send_replace(call.server);
        }
        !is_later
    }

    async fn check(&self, server: Server, timeout: Duration) -> Result<Option<Warning>, Failure> {
        let own = self.epoch();
        let highest = match self.claims.call(raise(server, own), timeout).await {
            Ok(Answer::Epoch(highest)) => highest,
            Ok(other) => unreachable!("{other:?} is no epoch"),
            // Rights that cover only claims and sessions are enough for a lock.
            Err(Failure::Refused(why)) => return Ok(Some(Warning::NotCompared(not_compared(own, &why)))),
            Err(failure @ (Failure::Unavailable(_) | Failure::OtherServer)) => return Err(failure),
        };
        if highest <= own {
            return Ok(None);
        }
        let behind = format!(
            "--epoch: is {own}, but this election has reached the epoch {highest}, so the pair (epoch, term) of a lock \
             falls; set --epoch {highest}"
        );
        match self.if_behind {
            IfBehind::Warn => Ok(Some(Warning::Behind(format!("{behind} or more on all sidecars")))),
            IfBehind::Refuse => Err(Failure::Refused(format!("{behind}, or leave it out").into())),
            IfBehind::Follow => {
                self.epoch.fetch_max(highest.0, Ordering::Relaxed);
                Ok(None)
            }
        }
    }

    fn with_epoch(&self, mut call: Call) -> Call {
        if let Operation::Claim(_, by)
        | Operation::Expiry(Move(_, _, by))
        | Operation::Failover(Rewrite(_, _, Claim { by, .. })) = &mut call.operation
        {
            by.epoch = self.epoch();
        }
        call
    }

    async fn check_and_claim(&self, call: Call, timeout: Duration) -> Result<Answer, Failure> {
        let before = self.epoch();
        let mut warning = self.check(call.server, timeout).await?;
        // Such a store notes only an epoch that a process has.
        if self.epoch() != before && !self.keeps_epoch_of_leader() {
            warning = self.check(call.server, timeout).await?;
        }
        let answer = self.claims.call(self.with_epoch(call), timeout).await?;
        self.has_claimed.store(true, Ordering::Relaxed);
        // A refusal of the claim itself has said what is wrong.
        if let Some(warning) = warning {
            self.warn_once(&warning);
        }
        Ok(answer)
    }
}

const fn raise(server: Server, own: Epoch) -> Call {
    Call { subject: Subject::Upkeep, server, operation: Operation::RaiseEpoch(own) }
}

fn not_compared(own: Epoch, why: &str) -> String {
    format!("--epoch: {own} cannot be compared with that of other users of locks: {why}")
}

impl Claims for EpochGuard {
    fn capabilities(&self) -> Capabilities {
        self.claims.capabilities()
    }

    fn keeps_epoch_of_leader(&self) -> bool {
        self.claims.keeps_epoch_of_leader()
    }

    fn call(&self, call: Call, timeout: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        if self.must_check(&call) {
            Box::pin(self.check_and_claim(call, timeout))
        } else {
            self.claims.call(self.with_epoch(call), timeout)
        }
    }

    fn call_all(&self, mut calls: Vec<Call>, timeout: Duration) -> Vec<Answers<'_>> {
        let unchecked = calls.extract_if(.., |call| self.must_check(call));
        let mut requests: Vec<_> = unchecked.map(|call| alone(self, call, timeout)).collect();
        requests.extend(self.claims.call_all(calls.into_iter().map(|call| self.with_epoch(call)).collect(), timeout));
        requests
    }

    fn watch(&self) -> Releases<'_> {
        self.claims.watch()
    }

    fn sign_of_life(&self) -> Option<BorrowedFd<'_>> {
        self.claims.sign_of_life()
    }
}
