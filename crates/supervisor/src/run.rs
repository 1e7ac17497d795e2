//! One run of a command, from bellwether's side: it starts the guardian and reads its messages.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd as _, BorrowedFd, OwnedFd, RawFd};
use std::os::unix::net::UnixStream as StdUnixStream;
use std::process::Stdio;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::signals::caller_ignores_sighup;
use bellwether_types::time::Instant;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::unistd::{Pid, read, write};
use signal_hook::consts::{SIGHUP, SIGKILL};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::time::sleep;
use tracing::{debug, error};

use super::config::KillMode;
use super::environment::Environment;
use super::processes::{
    FAST_KILLS_MAX, descendants, descendants_of, has_children, next_kill_delay, reap, signal, signal_group,
};
use super::protocol::{Deadline, GuardianMessage, GuardianOrder, LeftoverReport, LineBuffer};
use super::sequence::RunEnd;

/// The program of this process, even if its file has been replaced.
pub(super) const THIS_PROGRAM: &str = "/proc/self/exe";
/// How long bellwether waits for the guardian after the time of the kill. The guardian needs a millisecond, so after a
/// second it is frozen or dead. If the machine is so busy that it needs a second, no leader should run there.
const GUARDIAN_TIMEOUT: Duration = Duration::from_secs(1);
/// How often bellwether itself kills the processes during that time. Each kill reads every process of the machine, and
/// one that cannot be killed may live for hours.
const KILL_INTERVAL: Duration = Duration::from_millis(200);
/// The exit code that a shell reports for a command that exists but cannot be executed.
pub(super) const NOT_EXECUTABLE: u8 = 126;
/// The exit code that a shell reports for a command that does not exist.
pub(super) const NOT_FOUND: u8 = 127;

/// What happened to a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RunEvent {
    /// The command has started, with this process id.
    Started(Pid),
    /// A person must know this.
    Left(LeftoverReport),
    /// None of its processes are left.
    Ended(RunEnd),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RunPhase {
    /// The guardian looks after the command.
    Guarded,
    /// Only the guardian is left, and it ends.
    Gone,
    /// The guardian is dead. Bellwether kills what is left of the command.
    Orphaned,
}

/// What a run is for.
#[derive(Clone, Copy, Debug)]
pub(super) enum RunKind<'a> {
    /// The command of `bellwether exec`, or a hook.
    Leader {
        /// Locked files that the guardian holds as well. If bellwether is killed, they are free only when nothing is
        /// left of the old command.
        locks: &'a [OwnedFd],
        /// The time limit of a hook is for its own process. So it has not failed if that limit ends what it has left.
        is_hook: bool,
        kill_mode: KillMode,
    },
    /// The command of `bellwether once` or `bellwether lock`.
    Standalone {
        /// Its standard input. This cannot be descriptor 0, where the guardian has its socket.
        input: BorrowedFd<'a>,
        /// The guardian keeps this file open until all processes of the command have ended.
        sign_of_life: Option<BorrowedFd<'a>>,
    },
}

/// Leaves a descriptor open for the guardian, and adds its number to the arguments.
fn pass_descriptor(guardian: &mut Command, number: RawFd) {
    guardian.arg(number.to_string());
    let keep_open = move || {
        // SAFETY: the descriptor is open in this copy of the process, as it is in the one that was copied.
        #[expect(unsafe_code, reason = "the number of a descriptor is all that may be handed over a fork")]
        let descriptor = unsafe { BorrowedFd::borrow_raw(number) };
        fcntl(descriptor, FcntlArg::F_SETFD(FdFlag::empty()))?;
        Ok(())
    };
    // SAFETY: the closure makes one system call, which is async-signal-safe, and allocates nothing.
    #[expect(unsafe_code, reason = "a descriptor is left open for one child only between fork and exec")]
    unsafe {
        guardian.pre_exec(keep_open);
    }
}

/// One run of a command.
#[derive(Debug)]
pub(super) struct Run {
    guardian: Child,
    socket: UnixStream,
    lines: LineBuffer,
    group: Option<Pid>,
    kill_at: Instant,
    /// No extension moves `kill_at` beyond this.
    grace_end: Option<Instant>,
    /// When bellwether first saw that the end is overdue. This can be later than `kill_at`, because bellwether itself
    /// may have been frozen.
    overdue_since: Option<Instant>,
    phase: RunPhase,
    outcome: RunEnd,
    expired: bool,
    was_killed: bool,
    is_hook: bool,
}

impl Run {
    /// Starts a guardian, which starts the command.
    pub(super) fn start(
        command: &[OsString],
        environment: &Environment,
        kind: RunKind<'_>,
        deadline: Deadline,
    ) -> io::Result<Self> {
        let (ours, theirs) = StdUnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let socket = UnixStream::from_std(ours)?;
        let mut guardian = Command::new(THIS_PROGRAM);
        environment.apply(guardian.as_std_mut());
        guardian.arg0("bellwether").arg("guard");
        match kind {
            RunKind::Leader { locks, kill_mode, .. } => {
                guardian.args((kill_mode == KillMode::Mixed).then_some("--mixed"));
                for lock in locks {
                    pass_descriptor(&mut guardian, lock.as_raw_fd());
                }
            }
            RunKind::Standalone { input, sign_of_life } => {
                pass_descriptor(guardian.arg("--standalone"), input.as_raw_fd());
                if let Some(file) = sign_of_life {
                    pass_descriptor(&mut guardian, file.as_raw_fd());
                }
            }
        }
        guardian.arg("--").args(command).stdin(Stdio::from(OwnedFd::from(theirs))).process_group(0);
        let mut run = Self {
            guardian: guardian.spawn()?,
            socket,
            lines: LineBuffer::default(),
            group: None,
            kill_at: deadline.kill_at,
            grace_end: None,
            overdue_since: None,
            phase: RunPhase::Guarded,
            outcome: RunEnd::GuardianDied,
            expired: false,
            was_killed: false,
            is_hook: matches!(kind, RunKind::Leader { is_hook: true, .. }),
        };
        run.send_order(GuardianOrder::Until(deadline));
        Ok(run)
    }

    /// Moves the deadline.
    pub(super) fn extend(&mut self, deadline: Deadline) {
        self.kill_at = self.within_grace(deadline.kill_at);
        if self.grace_end != Some(self.kill_at) {
            self.overdue_since = None;
        }
        self.send_order(GuardianOrder::Until(deadline));
    }

    /// Sends a signal to the command's group.
    pub(super) fn signal(&mut self, number: i32) {
        // Some programs, such as Node.js, set an ignored signal back to its default, and would die.
        if number != SIGHUP || !caller_ignores_sighup() {
            self.send_order(GuardianOrder::Signal(number));
        }
    }

    /// Stops the run, with this signal first.
    pub(super) fn stop(&mut self, first: i32, kill_at: Instant) {
        self.end_by(kill_at, GuardianOrder::Stop { first, kill_at });
    }

    /// Stops the run with SIGTERM. It has until `kill_at`, if the deadline is moved in time.
    pub(super) fn stop_with_grace(&mut self, kill_at: Instant) {
        self.end_by(kill_at, GuardianOrder::Grace(kill_at));
    }

    /// The same for a planned stop.
    pub(super) fn drain(&mut self, first: i32, kill_at: Instant) {
        self.end_by(kill_at, GuardianOrder::Drain { first, kill_at });
    }

    fn end_by(&mut self, kill_at: Instant, order: GuardianOrder) {
        self.kill_at = self.kill_at.min(kill_at);
        // Renewals go on during the stop. They must not put off the kill, or nobody would notice a frozen guardian.
        self.grace_end = Some(self.within_grace(kill_at));
        self.send_order(order);
    }

    /// Whether a process was still alive when the time of the stop was over.
    pub(super) const fn was_killed(&self) -> bool {
        self.was_killed
    }

    /// Whether the guardian has seen the deadline pass.
    pub(super) const fn has_expired(&self) -> bool {
        self.expired
    }

    /// Whether the command's own process has exited, or is being stopped at its deadline.
    pub(super) const fn is_ending(&self) -> bool {
        self.expired || matches!(self.outcome, RunEnd::Exited(_))
    }

    fn within_grace(&self, at: Instant) -> Instant {
        self.grace_end.map_or(at, |end| end.min(at))
    }

    fn send_order(&mut self, order: GuardianOrder) {
        if self.phase != RunPhase::Guarded {
            return;
        }
        let line = order.to_string();
        // This bypasses Tokio, which does not know yet that a new socket can be written to. A line fits unless the
        // guardian has left hundreds of lines unread.
        match write(&self.socket, line.as_bytes()) {
            Ok(count) if count == line.len() => {}
            // The guardian has closed its end. Its last messages are still in the socket and are read from there.
            Err(Errno::EPIPE | Errno::ECONNRESET) => {}
            Ok(_) | Err(_) => {
                error!("the guardian of the command no longer accepts orders, and is killed");
                self.kill_guardian();
            }
        }
    }

    /// Kills the guardian. The kernel then kills the command's own process, and `kill_leftovers` kills the rest.
    fn kill_guardian(&mut self) {
        // This fails only if the guardian is already dead.
        self.guardian.start_kill().ok();
        self.phase = RunPhase::Orphaned;
    }

    /// Waits for the next thing that happens to the run. Cancel-safe.
    pub(super) async fn next(&mut self) -> RunEvent {
        loop {
            match self.phase {
                RunPhase::Guarded => {
                    if let Some(event) = self.listen().await {
                        return event;
                    }
                }
                RunPhase::Gone => {
                    self.guardian_ends().await;
                    return RunEvent::Ended(self.outcome);
                }
                RunPhase::Orphaned => {
                    self.guardian_ends().await;
                    self.kill_leftovers().await;
                    return RunEvent::Ended(RunEnd::GuardianDied);
                }
            }
        }
    }

    async fn guardian_ends(&mut self) {
        if let Err(error) = self.guardian.wait().await {
            debug!(%error, "the exit status of the guardian is not known");
        }
    }

    async fn listen(&mut self) -> Option<RunEvent> {
        while let Some(message) = self.lines.next::<GuardianMessage>() {
            let Ok(message) = message else {
                self.kill_guardian();
                return None;
            };
            let event = self.handle_message(message);
            if event.is_some() || self.phase != RunPhase::Guarded {
                return event;
            }
        }
        tokio::select! {
            biased;
            ready = self.socket.readable() => match ready {
                Ok(()) => self.read(),
                Err(_broken) => self.kill_guardian(),
            },
            () = sleep(self.time_until_check(clock::now().boot)) => self.kill_if_overdue(clock::now().boot),
        }
        None
    }

    fn read(&mut self) {
        let mut bytes = [0; 256];
        match self.socket.try_read(&mut bytes) {
            Ok(0) => self.kill_guardian(),
            Ok(count) => self.lines.push(&bytes[..count]),
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(_broken) => self.kill_guardian(),
        }
    }

    fn handle_message(&mut self, message: GuardianMessage) -> Option<RunEvent> {
        match message {
            GuardianMessage::Started(pid) => {
                self.group = Some(Pid::from_raw(pid));
                return Some(RunEvent::Started(Pid::from_raw(pid)));
            }
            GuardianMessage::Refused(errno) => {
                let code = if errno == Errno::ENOENT as i32 { NOT_FOUND } else { NOT_EXECUTABLE };
                error!(error = %io::Error::from_raw_os_error(errno), "the command cannot be executed");
                self.outcome = RunEnd::Refused(code);
            }
            GuardianMessage::Stopping => {
                self.expired = true;
                // The processes that a command has left may have had work to finish.
                if !self.is_hook {
                    self.outcome = RunEnd::CutShort;
                }
            }
            GuardianMessage::Left(report) => return Some(RunEvent::Left(report)),
            GuardianMessage::Killing => self.was_killed = true,
            GuardianMessage::Late => self.outcome = RunEnd::CutShort,
            GuardianMessage::Exited(_) if self.expired => self.outcome = RunEnd::CutShort,
            GuardianMessage::Exited(ending) => self.outcome = RunEnd::Exited(ending),
            GuardianMessage::Gone => self.phase = RunPhase::Gone,
        }
        None
    }

    fn time_until_check(&self, now: Instant) -> Duration {
        if now < self.kill_at { self.kill_at.since(now) } else { KILL_INTERVAL }
    }

    /// Kills the run if the guardian has not reported its end by the time of the kill. Until that report, no other
    /// group has the same number.
    fn kill_if_overdue(&mut self, now: Instant) {
        if now < self.kill_at || self.has_more_messages() {
            return;
        }
        self.was_killed = true;
        if let Some(group) = self.group {
            signal_group(group, SIGKILL);
        }
        // The guardian has no end to report while a process lives, and another user's may outlive every kill.
        if self.kill_strays() {
            self.overdue_since = None;
        }
        let overdue_since = *self.overdue_since.get_or_insert(now);
        if now.since(overdue_since) >= GUARDIAN_TIMEOUT {
            error!("the guardian of the command does not respond, and is killed");
            self.kill_guardian();
        }
    }

    /// Reads the socket directly, because Tokio may not know yet that there is more. If bellwether was frozen, the
    /// guardian may have reported the end, and the number of the group may belong to other processes.
    fn has_more_messages(&mut self) -> bool {
        let mut bytes = [0; 256];
        match read(&self.socket, &mut bytes) {
            Ok(count) if count > 0 => {
                self.lines.push(&bytes[..count]);
                true
            }
            Ok(_) | Err(_) => false,
        }
    }

    /// Kills the processes that have left the group. Returns whether any process was alive.
    fn kill_strays(&self) -> bool {
        // Without an id the guardian has ended.
        let Some(guardian) = self.guardian.id().and_then(|id| i32::try_from(id).ok()) else { return false };
        // If `/proc` cannot be read now, `kill_leftovers` finds these processes later.
        let family = descendants_of(Pid::from_raw(guardian)).unwrap_or_default();
        for stray in &family {
            signal(stray.pid, SIGKILL);
        }
        family.iter().any(|process| !process.zombie)
    }

    /// Kills what a dead guardian has left behind, until nothing is left. Bellwether has adopted these processes. It
    /// cannot tell its other children from them and kills those as well: it is about to end, or runs no other command.
    async fn kill_leftovers(&mut self) {
        if let Some(group) = self.group.take() {
            signal_group(group, SIGKILL);
        }
        let mut tries = 0;
        while has_children() {
            match descendants() {
                Ok(family) => {
                    for process in family {
                        if tries == FAST_KILLS_MAX && !process.zombie {
                            error!(
                                pid = process.pid.as_raw(),
                                program = ?process.name,
                                "a process of the command cannot be killed; waiting for its end"
                            );
                        }
                        if process.zombie { reap(process.pid) } else { signal(process.pid, SIGKILL) }
                    }
                }
                Err(error) if tries == 0 => error!(%error, "cannot list the processes that the dead guardian left"),
                Err(error) => debug!(%error, "cannot list the processes that the dead guardian left"),
            }
            sleep(next_kill_delay(tries)).await;
            tries = tries.saturating_add(1);
        }
    }
}
