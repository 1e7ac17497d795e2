//! How tests wait: for a condition, or for a given moment.

use std::fmt::Debug;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::Moment;

/// The time limit for whatever must happen. A busy machine needs far less, so only a failing test reaches it. Any other
/// limit states its reason.
pub const PATIENCE: Duration = Duration::from_secs(90);

/// How long and how often a condition is checked. An error of a check ends the wait, except in [`Wait::ok`].
#[derive(Clone, Copy, Debug)]
pub struct Wait {
    limit: Duration,
    pause: Duration,
}

#[expect(clippy::missing_errors_doc, reason = "each wait fails at its limit, with what it has waited for")]
impl Wait {
    /// About as often as a poller asks.
    pub const OFTEN: Self = Self { limit: PATIENCE, pause: Duration::from_millis(5) };
    /// For checks that load a server or start a process.
    pub const SELDOM: Self = Self::OFTEN.every(Duration::from_millis(50));

    #[must_use]
    pub const fn within(self, limit: Duration) -> Self {
        Self { limit, ..self }
    }

    #[must_use]
    pub const fn every(self, pause: Duration) -> Self {
        Self { pause, ..self }
    }

    /// Waits until the condition holds.
    pub fn until(self, what: &str, mut is_so: impl FnMut() -> Result<bool>) -> Result<()> {
        self.some(what, || Ok(is_so()?.then_some(())))
    }

    /// Waits until `look` finds something.
    pub fn some<T>(self, what: &str, mut look: impl FnMut() -> Result<Option<T>>) -> Result<T> {
        let deadline = Moment::now().after(self.limit);
        loop {
            if let Some(found) = look()? {
                return Ok(found);
            }
            ensure!(!deadline.passed(), self.too_late(what));
            thread::sleep(self.pause);
        }
    }

    /// Repeats an attempt until it succeeds. At the limit, the error has that of the last attempt.
    pub fn ok<T>(self, what: &str, mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
        let mut failure = None;
        let found = self.some(what, || Ok(attempt().map_err(|error| failure = Some(error)).ok()));
        found.map_err(|late| failure.expect("only failed attempts reach the limit").context(late))
    }

    /// As [`until`](Self::until), without blocking the runtime. A check that hangs also ends at the limit.
    pub async fn until_async(self, what: &str, mut is_so: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
        let wait = async {
            while !is_so().await? {
                tokio::time::sleep(self.pause).await;
            }
            Ok(())
        };
        tokio::time::timeout(self.limit, wait).await.ok().with_context(|| self.too_late(what))?
    }

    /// As [`ok`](Self::ok), without blocking the runtime.
    pub async fn ok_async<T>(self, what: &str, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
        let deadline = Moment::now().after(self.limit);
        loop {
            match attempt().await {
                Err(_not_yet) if !deadline.passed() => tokio::time::sleep(self.pause).await,
                last => return last.with_context(|| self.too_late(what)),
            }
        }
    }

    /// The pause of a loop that began at `begun`. A future with an async closure is not `Send`, so it needs a loop.
    pub(crate) async fn pause(self, what: &str, begun: Moment) -> Result<()> {
        ensure!(!begun.after(self.limit).passed(), self.too_late(what));
        tokio::time::sleep(self.pause).await;
        Ok(())
    }

    fn too_late(self, what: &str) -> String {
        format!("not within {:?}: {what}", self.limit)
    }
}

/// Waits until the condition holds.
pub fn wait_for(what: &str, is_so: impl FnMut() -> Result<bool>) -> Result<()> {
    Wait::OFTEN.until(what, is_so)
}

/// Waits until `look` finds something.
pub fn wait_for_some<T>(what: &str, look: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    Wait::OFTEN.some(what, look)
}

/// Reads a value from a server until `is_it` accepts it.
pub fn wait_for_value<T: Debug>(what: &str, read: impl Fn() -> Result<T>, is_it: impl Fn(&T) -> bool) -> Result<T> {
    let mut last = None;
    let waited = Wait::SELDOM.until(what, || Ok(is_it(last.insert(read()?))));
    waited.with_context(|| format!("last seen: {last:#?}"))?;
    last.context("a value was accepted")
}

/// As [`wait_for`], in a test whose other tasks must go on.
pub async fn eventually(what: &str, is_so: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    Wait::OFTEN.until_async(what, is_so).await
}

/// Waits until this moment, for example until the planned end of a fault.
pub fn wait_until(moment: Moment) {
    while !moment.passed() {
        thread::sleep(moment.remaining());
    }
}

#[tokio::test]
async fn a_wait_fails_at_its_limit_and_says_for_what() {
    let wait = Wait::OFTEN.within(Duration::from_millis(20));
    let refused = || -> Result<()> { anyhow::bail!("refused") };
    let said = |waited: Result<()>| format!("{:#}", waited.unwrap_err());
    assert_eq!(said(wait.until("rain", || Ok(false))), "not within 20ms: rain");
    assert_eq!(said(wait.until_async("rain", std::future::pending).await), "not within 20ms: rain");
    assert_eq!(said(wait.until("rain", || refused().map(|()| true))), "refused");
    assert_eq!(said(wait.ok("rain", refused)), "not within 20ms: rain: refused");
    assert_eq!(said(wait.ok_async("rain", async || refused()).await), "not within 20ms: rain: refused");
}
