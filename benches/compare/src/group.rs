//! The processes of one elector in one election.

use std::fs::File;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail};
use nix::sys::signal::Signal;
use support::{HttpClient, Moment, Poller, PollerOptions, Process, wait_for};

use crate::elector::Elector;
use crate::environment::{Programs, Stores};

/// The deadline for a start, an election or an exit, which take seconds on a busy machine.
pub const WAIT_TIMEOUT: Duration = Duration::from_mins(1);
/// The time between two checks of a condition.
const CHECK_INTERVAL: Duration = Duration::from_millis(2);
/// How long a request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// From the first answer of a new process until it is certainly in line. None of the peers reports when it is.
pub const SETTLE: Duration = Duration::from_millis(500);

/// One process.
pub struct Member {
    elector: Elector,
    election: String,
    pub identity: String,
    http: SocketAddr,
    process: Process,
}

impl Member {
    /// Starts it, with its log in target/bench/log.
    pub fn start(
        elector: Elector,
        programs: &Programs,
        stores: &Stores,
        election: &str,
        identity: &str,
    ) -> Result<Self> {
        let (mut command, http) = elector.command(programs, stores, election, identity)?;
        let log = Path::new("target/bench/log");
        std::fs::create_dir_all(log)?;
        command.stderr(File::create(log.join(identity))?);
        let (election, identity) = (election.to_owned(), identity.to_owned());
        Ok(Self { elector, election, identity, http, process: Process::spawn(command)? })
    }

    /// Waits until it has ended, and starts it again with the same name.
    pub fn restart(&mut self, programs: &Programs, stores: &Stores) -> Result<()> {
        self.process.wait_exit().with_context(|| self.identity.clone())?;
        *self = Self::start(self.elector, programs, stores, &self.election, &self.identity)?;
        Ok(())
    }

    pub fn pid(&self) -> u32 {
        self.process.pid()
    }

    /// Whether it says that it leads; `None` when it does not answer.
    pub fn leads(&self) -> Option<bool> {
        let answer = HttpClient::new(self.http, REQUEST_TIMEOUT).get("/leader").ok()?;
        Some(self.elector.reports_leading(&self.identity, &answer))
    }

    /// Sends a signal.
    ///
    /// # Errors
    /// When it has exited.
    pub fn signal(&mut self, signal: Signal) -> Result<()> {
        self.process.signal(signal)
    }

    /// Polls `/leader`.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn poll(&self, interval: Duration) -> Result<Poller> {
        Poller::start(self.http, PollerOptions { interval, ..PollerOptions::default() })
    }
}

/// An elector's processes. Dropping it kills them.
pub struct Group<'a> {
    pub elector: Elector,
    programs: &'a Programs,
    stores: &'a Stores,
    election: String,
    /// Usually three.
    pub members: Vec<Member>,
}

impl<'a> Group<'a> {
    /// Starts this many processes, and waits until one leads and the others answer.
    ///
    /// # Errors
    /// When this does not happen in time.
    pub fn start(
        elector: Elector,
        programs: &'a Programs,
        stores: &'a Stores,
        election: &str,
        members: usize,
    ) -> Result<Self> {
        let mut group = Self { elector, programs, stores, election: election.to_owned(), members: Vec::new() };
        for _ in 0..members {
            let started = group.next_member()?;
            group.members.push(started);
        }
        group.wait_until_settled()?;
        Ok(group)
    }

    /// Starts this many more processes, one after another: each has its port before the next one looks for a free one.
    ///
    /// # Errors
    /// When one does not start, or does not answer.
    pub fn join(&mut self, members: usize) -> Result<()> {
        for _ in 0..members {
            let started = self.next_member()?;
            let what = format!("{} answers; see target/bench/log", started.identity);
            wait_for(&what, || Ok(started.leads().is_some()))?;
            self.members.push(started);
        }
        self.wait_until_settled()?;
        Ok(())
    }

    fn next_member(&self) -> Result<Member> {
        let identity = self.elector.identity(self.members.len());
        Member::start(self.elector, self.programs, self.stores, &self.election, &identity)
    }

    /// Waits until exactly one process leads and all others answer, and then a little longer.
    ///
    /// # Errors
    /// When this does not happen in time. The error names the logs of the processes.
    pub fn wait_until_settled(&mut self) -> Result<usize> {
        let deadline = Moment::now().after(WAIT_TIMEOUT);
        loop {
            self.restart_ended_peers()?;
            let answers: Vec<Option<bool>> = self.members.iter().map(Member::leads).collect();
            let leaders: Vec<usize> = (0..answers.len()).filter(|&it| answers[it] == Some(true)).collect();
            if let [leader] = leaders[..]
                && answers.iter().all(Option::is_some)
            {
                std::thread::sleep(SETTLE);
                return Ok(leader);
            }
            if deadline.passed() {
                bail!(
                    "{}: not exactly one leader, or no answer: {answers:?}; see target/bench/log",
                    self.elector.name()
                );
            }
            std::thread::sleep(CHECK_INTERVAL);
        }
    }

    /// client-go with a lease of one second exits when a single renewal is late. In a pod it would be restarted, too.
    fn restart_ended_peers(&mut self) -> Result<()> {
        for member in self.members.iter_mut().filter(|it| it.elector.is_busy()) {
            if member.process.exited()?.is_some() {
                eprintln!("{} has ended by itself, and is started again", member.identity);
                member.restart(self.programs, self.stores)?;
            }
        }
        Ok(())
    }

    /// Restarts a process that has ended, with the same name, behind the others.
    ///
    /// # Errors
    /// When it has not ended, or does not start.
    pub fn replace(&mut self, member: usize) -> Result<()> {
        self.members[member].restart(self.programs, self.stores)
    }
}

/// Measures each item in its own thread.
pub fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    measure: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = items.into_iter().map(|item| scope.spawn(|| measure(item))).collect();
        threads.into_iter().map(|thread| thread.join().map_err(|_panic| anyhow!("a measurement has a bug"))?).collect()
    })
}
