//! Polls `/leader` of one sidecar, and records every answer with its moments.

use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result};
use bellwether_election::PublicState;
use bellwether_types::named::Named as _;
use strum::VariantArray as _;

use crate::PATIENCE;
use crate::http::{HttpClient, HttpResponse};
use crate::lab::NetworkNamespace;
use crate::moment::Moment;

/// The time limit for one more sample. It is longer than any request may take, so only a poller that hangs reaches it.
const CATCH_UP_TIMEOUT: Duration = PATIENCE.saturating_add(Duration::from_secs(30));

/// One request to `/leader`, and its result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Before the request left.
    pub sent: Moment,
    /// After the answer, or the failure, arrived. The sidecar answered at some moment in between.
    pub received: Moment,
    pub outcome: PollOutcome,
}

impl Sample {
    /// The answer, if it was a 200.
    #[must_use]
    pub const fn leading(&self) -> Option<LeaderAnswer> {
        match self.outcome {
            PollOutcome::Answered(answer) if answer.status == 200 => Some(answer),
            PollOutcome::Answered(_) | PollOutcome::Refused | PollOutcome::TimedOut | PollOutcome::Broken => None,
        }
    }
}

/// The result of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PollOutcome {
    Answered(LeaderAnswer),
    /// Nothing listens: not the leader.
    Refused,
    /// No answer in time.
    TimedOut,
    /// The connection broke, or what came was not HTTP.
    Broken,
}

/// An answer of `/leader`. Numbers that the body does not have are 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderAnswer {
    /// 200 for the leader, else 503.
    pub status: u16,
    /// The epoch of the term.
    pub epoch: u64,
    /// The known leader's term; the sidecar's own with a 200.
    pub term: u64,
    /// How long the answer is valid.
    pub valid_for: Duration,
    /// `Starting` if the answer has no state, or an unknown one.
    pub state: PublicState,
}

/// How to poll.
#[derive(Clone, Copy, Debug)]
pub struct PollerOptions {
    /// `/leader`, with or without a query.
    pub target: &'static str,
    /// The time from one request to the next. A slower answer delays the next request.
    pub interval: Duration,
    /// After this time a request counts as unanswered, and its connection is closed. It must be longer than a freeze if
    /// the test needs the answer that comes afterwards on the old connection.
    pub timeout: Duration,
    /// Opens a new connection for every request instead of keeping one.
    pub fresh_connections: bool,
    /// How many requests are sent at once, in one write.
    pub pipelined: usize,
}

impl Default for PollerOptions {
    /// Every 4 ms over a kept connection, which can prove "5 ms or faster".
    fn default() -> Self {
        Self {
            target: "/leader",
            interval: Duration::from_millis(4),
            timeout: Duration::from_secs(1),
            fresh_connections: false,
            pipelined: 1,
        }
    }
}

/// A thread that polls. Dropping it stops it.
#[derive(Debug)]
pub struct Poller {
    shared: Arc<SharedPollerData>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct SharedPollerData {
    book: Mutex<PollerData>,
    written: Condvar,
}

#[derive(Debug)]
struct PollerData {
    samples: Vec<Sample>,
    interval: Duration,
    stop: bool,
}

impl SharedPollerData {
    fn book(&self) -> MutexGuard<'_, PollerData> {
        // Another thread's panic leaves the book intact: samples are added in one step.
        self.book.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Poller {
    /// Starts polling `http://<sidecar>/leader`.
    pub fn start(sidecar: SocketAddr, options: PollerOptions) -> Result<Self> {
        Self::start_on(None, sidecar, options)
    }

    /// Like [`start`](Self::start), from another network.
    pub fn start_on(network: Option<NetworkNamespace>, sidecar: SocketAddr, options: PollerOptions) -> Result<Self> {
        let book = PollerData { samples: Vec::new(), interval: options.interval, stop: false };
        let shared = Arc::new(SharedPollerData { book: Mutex::new(book), written: Condvar::new() });
        let theirs = Arc::clone(&shared);
        let (entering, entered) = sync_channel(1);
        let work = move || {
            let at_home = network.map_or(Ok(()), |network| network.enter());
            let is_at_home = at_home.is_ok();
            // The thread that has started this one waits for it.
            entering.send(at_home).ok();
            if is_at_home {
                poll(&theirs, sidecar, options);
            }
        };
        let thread = thread::Builder::new()
            .name(format!("poll {sidecar}"))
            .spawn(work)
            .context("cannot start a poller's thread")?;
        entered.recv().context("a poller's thread has ended")??;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// Changes the time from one request to the next. This also applies to the request that waits now.
    pub fn set_interval(&self, interval: Duration) {
        self.shared.book().interval = interval;
        self.shared.written.notify_all();
    }

    /// Every sample so far, in order.
    #[must_use]
    pub fn samples(&self) -> Vec<Sample> {
        self.shared.book().samples.clone()
    }

    /// The samples of requests sent at or after this moment.
    #[must_use]
    pub fn samples_since(&self, since: Moment) -> Vec<Sample> {
        let book = self.shared.book();
        let first = book.samples.partition_point(|sample| sample.sent < since);
        book.samples[first..].to_vec()
    }

    /// The samples whose answers arrived at or after this moment, whenever their requests were sent.
    #[must_use]
    pub fn samples_received_since(&self, since: Moment) -> Vec<Sample> {
        let book = self.shared.book();
        let first = book.samples.partition_point(|sample| sample.received < since);
        book.samples[first..].to_vec()
    }

    /// Drops the samples of requests sent before this moment, for tests that poll for hours.
    pub fn forget_before(&self, moment: Moment) {
        let mut book = self.shared.book();
        let first = book.samples.partition_point(|sample| sample.sent < moment);
        book.samples.drain(..first);
    }

    /// Removes the samples and returns them, for tests that summarize them as they come. `wait_for` then waits for
    /// later ones.
    #[must_use]
    pub fn take(&self) -> Vec<Sample> {
        std::mem::take(&mut self.shared.book().samples)
    }

    /// The newest sample.
    #[must_use]
    pub fn last(&self) -> Option<Sample> {
        self.shared.book().samples.last().copied()
    }

    /// Waits for the first sample received at or after `since` that `is_it`; `None` at the deadline.
    pub fn wait_for(&self, since: Moment, deadline: Moment, is_it: impl Fn(&Sample) -> bool) -> Option<Sample> {
        let mut book = self.shared.book();
        loop {
            // Search from the start each time: old samples may be dropped in between.
            let first = book.samples.partition_point(|sample| sample.received < since);
            if let Some(found) = book.samples[first..].iter().find(|sample| is_it(sample)) {
                return Some(*found);
            }
            let left = deadline.remaining();
            if left.is_zero() {
                return None;
            }
            book = self.shared.written.wait_timeout(book, left).unwrap_or_else(PoisonError::into_inner).0;
        }
    }

    /// Waits for the result of a request that was sent at or after this moment. On a busy machine, a poller can lag
    /// behind the test by many intervals.
    ///
    /// # Errors
    /// When the poller hangs.
    pub fn catch_up(&self, moment: Moment) -> Result<()> {
        let sample = self.wait_for(moment, Moment::now().after(CATCH_UP_TIMEOUT), |sample| sample.sent >= moment);
        sample.map(drop).with_context(|| format!("a poller has completed no request in {CATCH_UP_TIMEOUT:?}"))
    }

    /// Stops polling and returns every sample.
    #[must_use]
    pub fn stop(mut self) -> Vec<Sample> {
        self.join();
        std::mem::take(&mut self.shared.book().samples)
    }

    fn join(&mut self) {
        self.shared.book().stop = true;
        self.shared.written.notify_all();
        if let Some(thread) = self.thread.take() {
            // The thread's own panic has been printed already.
            thread.join().ok();
        }
    }
}

impl Drop for Poller {
    fn drop(&mut self) {
        self.join();
    }
}

fn poll(shared: &SharedPollerData, sidecar: SocketAddr, options: PollerOptions) {
    let mut client = HttpClient::new(sidecar, options.timeout);
    loop {
        let sent = Moment::now();
        let results = client.pipeline(options.pipelined, options.target);
        if options.fresh_connections {
            client = HttpClient::new(sidecar, options.timeout);
        }
        let mut book = shared.book();
        book.samples.extend(results.into_iter().map(|result| sample_of(sent, result)));
        shared.written.notify_all();
        while !book.stop && !sent.after(book.interval).passed() {
            let left = sent.after(book.interval).remaining();
            book = shared.written.wait_timeout(book, left).unwrap_or_else(PoisonError::into_inner).0;
        }
        if book.stop {
            return;
        }
    }
}

fn sample_of(sent: Moment, result: io::Result<HttpResponse>) -> Sample {
    match result {
        Ok(response) => {
            Sample { sent, received: response.received, outcome: PollOutcome::Answered(answer_of(&response)) }
        }
        Err(error) => {
            let outcome = if error.kind() == io::ErrorKind::ConnectionRefused {
                PollOutcome::Refused
            } else if error.kind() == io::ErrorKind::TimedOut {
                PollOutcome::TimedOut
            } else {
                PollOutcome::Broken
            };
            Sample { sent, received: Moment::now(), outcome }
        }
    }
}

fn answer_of(response: &HttpResponse) -> LeaderAnswer {
    let body = response.json();
    let number = |name: &str| body[name].as_u64().unwrap_or(0);
    LeaderAnswer {
        status: response.status,
        epoch: number("epoch"),
        term: number("term"),
        valid_for: Duration::from_millis(number("valid_for_ms")),
        state: PublicState::VARIANTS
            .iter()
            .copied()
            .find(|state| body["state"] == state.as_str())
            .unwrap_or(PublicState::Starting),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn every_answer_is_written_down_with_its_term_and_validity() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::Builder::new()
            .spawn(move || {
                let (stream, _) = listener.accept().unwrap();
                let mut lines = BufReader::new(stream);
                let mut line = String::new();
                while lines.read_line(&mut line).unwrap_or(0) > 0 {
                    if line == "\r\n" {
                        let body = r#"{"epoch":2,"term":48,"valid_for_ms":900,"state":"leading"}"#;
                        write!(lines.get_mut(), "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len())
                            .unwrap();
                    }
                    line.clear();
                }
            })
            .unwrap();
        let begin = Moment::now();
        let poller = Poller::start(address, PollerOptions::default()).unwrap();
        let deadline = begin.after(PATIENCE);
        let sample = poller.wait_for(begin, deadline, |sample| sample.leading().is_some()).unwrap();
        let valid_for = Duration::from_millis(900);
        let expected = LeaderAnswer { status: 200, epoch: 2, term: 48, valid_for, state: PublicState::Leading };
        assert_eq!(sample.leading(), Some(expected));
        poller.wait_for(sample.received, deadline, |later| later.sent > sample.received).unwrap();
        let samples = poller.stop();
        assert!(samples.len() >= 2);
        assert!(samples.iter().all(|sample| begin < sample.sent && sample.sent < sample.received));
    }
}
