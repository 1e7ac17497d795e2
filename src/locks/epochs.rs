//! Keeps the pair (epoch, term) of locks by name and shards from falling unnoticed.
//!
//! Each process has its own `--epoch`, and a released lock leaves no record. So before a process claims, it notes its
//! epoch in the store, and learns the highest one.

use std::os::fd::BorrowedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::{Answer, Call, Claim, Failure, Operation, StoreKind};
use crate::election::Epoch;
use crate::protections::Protection;
use crate::stores::clock;
use crate::stores::contract::{Answers, Claims, Releases, alone};
use crate::stores::timestamps::millis;

/// What a process does if the election has had a higher epoch than its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfBehind {
    /// A sidecar. Its election needs the same epoch, so it keeps that. It checks before its first claim.
    Warn,
    /// A command with `--epoch`. It checks before each claim, because it may have waited for long.
    Refuse,
    /// A command without `--epoch`. It checks as often.
    Follow,
}

/// Passes all calls on to the store, and checks the epoch before a claim.
#[derive(Debug)]
pub struct EpochGuard {
    claims: Arc<dyn Claims>,
    if_behind: IfBehind,
    epoch: AtomicU64,
    has_claimed: AtomicBool,
    warn: fn(&str),
}

impl EpochGuard {
    /// `warn` is called at most once.
    pub fn new(claims: Arc<dyn Claims>, epoch: Epoch, if_behind: IfBehind, warn: fn(&str)) -> Arc<Self> {
        Arc::new(Self { claims, if_behind, epoch: AtomicU64::new(epoch.0), has_claimed: AtomicBool::new(false), warn })
    }

    /// The epoch that the claims have. With [`IfBehind::Follow`] it can be above the one that the core knows.
    pub fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(Ordering::Relaxed))
    }

    fn must_check(&self, call: &Call) -> bool {
        let is_checked = self.if_behind == IfBehind::Warn && self.has_claimed.load(Ordering::Relaxed);
        matches!(call.operation, Operation::Claim(..)) && !is_checked && !Protection::NoEpochCheck.is_off()
    }

    /// Returns what a person must know if the claim is carried out.
    async fn check(&self, claim: &Call, timeout: Duration) -> Result<Option<String>, Failure> {
        let own = self.epoch();
        let call = Call { operation: Operation::RaiseEpoch(own), ..claim.clone() };
        let highest = match self.claims.call(call, timeout).await {
            Ok(Answer::Epoch(highest)) => highest,
            Ok(other) => unreachable!("{other:?} is no epoch"),
            // Rights that cover only claims and sessions are enough for a lock.
            Err(Failure::Refused(why)) => {
                return Ok(Some(format!("--epoch: {own} cannot be compared with that of other users of locks: {why}")));
            }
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
            IfBehind::Warn => Ok(Some(format!("{behind} or more on all sidecars"))),
            IfBehind::Refuse => Err(Failure::Refused(format!("{behind}, or leave it out").into())),
            IfBehind::Follow => {
                self.epoch.fetch_max(highest.0, Ordering::Relaxed);
                Ok(None)
            }
        }
    }

    fn with_epoch(&self, mut call: Call) -> Call {
        if let Operation::Claim(_, by) | Operation::Move(_, _, by) | Operation::Rewrite(_, _, Claim { by, .. }) =
            &mut call.operation
        {
            by.epoch = self.epoch();
        }
        call
    }

    async fn check_and_claim(&self, call: Call, timeout: Duration) -> Result<Answer, Failure> {
        let began = clock::now().boot;
        let warning = self.check(&call, timeout).await?;
        // Whole milliseconds, because a message may name the limit.
        let passed = Duration::from_millis(millis(clock::now().boot.since(began)));
        let answer = self.claims.call(self.with_epoch(call), timeout.saturating_sub(passed)).await?;
        // A refusal of the claim itself has said what is wrong.
        if let (false, Some(warning)) = (self.has_claimed.swap(true, Ordering::Relaxed), warning) {
            (self.warn)(&warning);
        }
        Ok(answer)
    }
}

impl Claims for EpochGuard {
    fn kind(&self) -> StoreKind {
        self.claims.kind()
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
