//! The guardian: a small process that runs one command, and makes sure that no process of the command lives longer than
//! it may. This does not depend on bellwether: if bellwether is frozen, the guardian stops the command at the deadline.
//! If bellwether is dead, it stops the command at once.
//!
//! It has one thread and no runtime. It waits for orders from bellwether, for its children, and for the clock. It is
//! the subreaper of the command's orphans, so when its last child has ended, nothing is left of the command.

use std::ffi::OsString;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;

use bellwether_process::clock;
use bellwether_types::time::{ClockReading, Instant};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::prctl;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, sigprocmask};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::socket::{AddressFamily, SockaddrLike as _, SockaddrStorage, getsockname};
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::unistd::{Pid, getpid};
use signal_hook::consts::{SIGCONT, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGTERM};
use thiserror::Error;

use super::config::KillMode;
use super::drain::Drain;
use super::launch::{in_own_session, launch};
use super::leftovers::{LeftoverAction, LeftoverPlan};
use super::plan::{StopAction, StopPlan};
use super::processes::{
    FAST_KILLS_MAX, GUARDIAN_NAME, ProcessStat, any_ended, descendants, exit_of, has_children, live_descendants,
    names_of, next_kill_delay, reap, signal, signal_group, unguarded_descendants,
};
use super::protocol::{
    GuardianMessage, GuardianOrder, LeftoverFate, LeftoverReport, LineBuffer, ProcessExit, UNFINISHED,
};

/// Why a guardian cannot do its work.
#[derive(Debug, Error)]
pub enum GuardianError {
    /// It was not started by bellwether.
    #[error("bellwether guard: standard input is not a socket; only bellwether itself starts this command")]
    NoSocket,
    /// The system refused something.
    #[error("bellwether guard: {0}")]
    System(#[from] io::Error),
    /// The other side of the socket sent an unknown order, so it is another program.
    #[error("bellwether guard: {0}")]
    Order(String),
}

impl From<Errno> for GuardianError {
    fn from(errno: Errno) -> Self {
        Self::System(errno.into())
    }
}

/// Runs the command by the orders on stdin, until none of its processes are left.
///
/// With `input` it is a standalone command, which reads that descriptor and has its own session.
///
/// # Errors
/// When the guardian cannot work. Then the command does not run.
pub fn guard(
    command: &[OsString],
    locks: &[RawFd],
    input: Option<RawFd>,
    kill_mode: KillMode,
) -> Result<(), GuardianError> {
    let bellwether = stdin_socket()?;
    let _held_until_the_end = locks.iter().copied().map(keep_open).collect::<Result<Vec<_>, _>>()?;
    let input = input.map(keep_open).transpose()?;
    // All signals are blocked, because orders come only from bellwether's socket.
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::all()), None)?;
    prctl::set_child_subreaper(true)?;
    prctl::set_name(GUARDIAN_NAME)?;
    Guardian::new(bellwether, command, input, kill_mode)?.run()
}

/// Keeps a descriptor that bellwether left open. The command does not inherit it.
fn keep_open(descriptor: RawFd) -> Result<OwnedFd, GuardianError> {
    // SAFETY: bellwether passes an open descriptor that nothing else in this process owns. If it were closed, `fcntl`
    // would fail.
    #[expect(unsafe_code, reason = "an inherited descriptor is a number")]
    let descriptor = unsafe { OwnedFd::from_raw_fd(descriptor) };
    fcntl(&descriptor, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    Ok(descriptor)
}

fn stdin_socket() -> Result<UnixStream, GuardianError> {
    let stdin = io::stdin().as_fd().try_clone_to_owned()?;
    let address: SockaddrStorage = getsockname(stdin.as_raw_fd()).map_err(|_not_a_socket| GuardianError::NoSocket)?;
    if address.family() != Some(AddressFamily::Unix) {
        return Err(GuardianError::NoSocket);
    }
    let socket = UnixStream::from(stdin);
    socket.set_nonblocking(true)?;
    Ok(socket)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommandPhase {
    /// The command has not started, because there is no deadline yet.
    Waiting,
    /// The command runs. It leads its own process group.
    Running(Pid),
    /// The command has ended, but processes that it started may be left. It stays a zombie, so that no other group gets
    /// its number.
    Leftovers(Pid),
    /// The command is reaped. The processes that are left are not in its group.
    Strays,
    /// It was never started, or nothing is left.
    Over,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CommandKind {
    /// Bellwether stops it with an order, and other signals mean nothing to the guardian.
    OfLeader,
    /// A signal asks it to end, and it has no time limit for that.
    Standalone,
}

struct Guardian {
    bellwether: UnixStream,
    lines: LineBuffer,
    /// Bellwether's end of the socket is closed.
    is_disconnected: bool,
    children: SignalFd,
    timer: TimerFd,
    command: Command,
    kind: CommandKind,
    kill_mode: KillMode,
    plan: Option<StopPlan>,
    /// Present from the first signal of a planned stop on.
    drain: Option<Drain>,
    leftovers: LeftoverPlan,
    /// The live processes at the last look after the end of the command.
    left: Vec<ProcessStat>,
    /// Bellwether knows which processes are stopped.
    has_named_leftovers: bool,
    /// All processes have got SIGTERM. A second one could end their clean-up.
    has_terminated_all: bool,
    /// How often it has sent SIGKILL.
    kills: u32,
    phase: CommandPhase,
}

impl Guardian {
    fn new(
        bellwether: UnixStream,
        argv: &[OsString],
        input: Option<OwnedFd>,
        kill_mode: KillMode,
    ) -> Result<Self, GuardianError> {
        let flags = SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC;
        let Some((program, arguments)) = argv.split_first() else { return Err(GuardianError::NoSocket) };
        let mut command = Command::new(program);
        command.args(arguments);
        let kind = if input.is_some() { CommandKind::Standalone } else { CommandKind::OfLeader };
        match input {
            Some(input) => in_own_session(command.stdin(input)),
            None => command.stdin(Stdio::null()).process_group(0),
        };
        Ok(Self {
            bellwether,
            lines: LineBuffer::default(),
            is_disconnected: false,
            children: SignalFd::with_flags(&SigSet::from(Signal::SIGCHLD), flags)?,
            timer: TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC)?,
            command,
            kind,
            kill_mode,
            plan: None,
            drain: None,
            leftovers: LeftoverPlan::default(),
            left: Vec::new(),
            has_named_leftovers: false,
            has_terminated_all: false,
            kills: 0,
            phase: CommandPhase::Waiting,
        })
    }

    fn run(mut self) -> Result<(), GuardianError> {
        while self.phase != CommandPhase::Over {
            self.wait()?;
            self.listen()?;
            self.start_if_due();
            self.reap_children();
            self.tend_leftovers();
            self.act();
            self.arm()?;
        }
        Ok(())
    }

    /// Waits until bellwether sends an order, a child changes its state, or the timer fires.
    fn wait(&self) -> Result<(), GuardianError> {
        let mut sources = [
            PollFd::new(self.children.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.timer.as_fd(), PollFlags::POLLIN),
            PollFd::new(self.bellwether.as_fd(), PollFlags::POLLIN),
        ];
        // A closed socket is always ready, so it is left out.
        let count = if self.is_disconnected { 2 } else { 3 };
        match poll(&mut sources[..count], PollTimeout::NONE) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(errno) => return Err(errno.into()),
        }
        while self.children.read_signal()?.is_some() {}
        Ok(())
    }

    fn listen(&mut self) -> Result<(), GuardianError> {
        let mut bytes = [0; 512];
        while !self.is_disconnected {
            match self.bellwether.read(&mut bytes) {
                Ok(0) => self.is_disconnected = true,
                Ok(count) => self.lines.push(&bytes[..count]),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                // The connection was reset: bellwether died before it had read everything.
                Err(_gone) => self.is_disconnected = true,
            }
        }
        while let Some(order) = self.lines.next::<GuardianOrder>() {
            self.handle_order(order.map_err(|error| GuardianError::Order(error.to_string()))?);
        }
        if self.is_disconnected {
            let now = clock::now();
            match (&mut self.plan, self.phase) {
                (_, CommandPhase::Waiting) | (None, _) => self.phase = CommandPhase::Over,
                (
                    Some(plan),
                    CommandPhase::Running(_) | CommandPhase::Leftovers(_) | CommandPhase::Strays | CommandPhase::Over,
                ) => {
                    plan.abandon(now);
                }
            }
        }
        Ok(())
    }

    fn handle_order(&mut self, order: GuardianOrder) {
        let now = clock::now();
        match (order, &mut self.plan) {
            (GuardianOrder::Until(deadline), None) => self.plan = Some(StopPlan::new(deadline)),
            (GuardianOrder::Until(deadline), Some(plan)) => plan.extend(deadline),
            (GuardianOrder::Signal(number), _) => self.pass_on(number),
            (GuardianOrder::Stop { first, kill_at }, Some(plan)) => plan.stop(now, first, kill_at),
            (GuardianOrder::Grace(kill_at), Some(plan)) => plan.stop_with_grace(kill_at),
            (GuardianOrder::Drain { first, kill_at }, Some(plan)) => plan.drain(now, first, kill_at),
            (GuardianOrder::Stop { .. } | GuardianOrder::Grace(_) | GuardianOrder::Drain { .. }, None) => {
                self.phase = CommandPhase::Over;
            }
        }
    }

    fn pass_on(&mut self, number: i32) {
        // The command may have ended just now, and the signal must not hit what it has left without a word.
        self.reap_children();
        self.tend_leftovers();
        self.act();
        let (CommandPhase::Running(leader) | CommandPhase::Leftovers(leader)) = self.phase else { return };
        if self.kind == CommandKind::Standalone
            && [SIGTERM, SIGINT, SIGQUIT, SIGHUP].contains(&number)
            && !self.leftovers.on_request(clock::now().boot, number, leader, &live_descendants())
        {
            return self.cut_leftovers_short(number);
        }
        if !self.leftovers.is_tolerating() && self.drain.as_mut().is_none_or(|drain| drain.passes_on(number)) {
            self.send_to([leader], number);
        }
    }

    fn send_to(&self, targets: impl IntoIterator<Item = Pid>, number: i32) {
        for target in targets {
            match self.kill_mode {
                KillMode::Group => signal_group(target, number),
                KillMode::Mixed => signal(target, number),
            }
        }
    }

    /// They may have had work to finish, so the run is no success.
    fn cut_leftovers_short(&mut self, number: i32) {
        if self.leftovers.has_succeeded() {
            self.send_message(&GuardianMessage::Exited(ProcessExit::Signal(number)));
        }
        self.abandon();
    }

    /// Their time is over. If that cuts work short, the run is no success. What `/proc` does not show may be such work.
    fn stop_leftovers(&mut self) {
        let loses_work = self.left.is_empty() || self.left.iter().any(|it| self.leftovers.is_unfinished(it));
        if self.kind == CommandKind::Standalone && self.leftovers.has_succeeded() && loses_work {
            // The message names only the first processes.
            self.left.sort_by_key(|it| !self.leftovers.is_unfinished(it));
            self.has_named_leftovers = true;
            self.report(LeftoverFate::Unfinished, names_of(&self.left));
            self.send_message(&GuardianMessage::Exited(ProcessExit::Code(UNFINISHED)));
        }
        self.abandon();
    }

    fn abandon(&mut self) {
        if let Some(plan) = &mut self.plan {
            plan.abandon(clock::now());
        }
    }

    fn report(&mut self, fate: LeftoverFate, names: String) {
        self.send_message(&GuardianMessage::Left(LeftoverReport { fate, names }));
    }

    fn send_message(&mut self, message: &GuardianMessage) {
        // If this fails, bellwether is dead or frozen. The guardian does not wait for it.
        let _dead_or_frozen = self.bellwether.write_all(message.to_string().as_bytes());
    }

    fn start_if_due(&mut self) {
        let (CommandPhase::Waiting, Some(plan)) = (self.phase, &self.plan) else { return };
        if plan.is_stopping() || plan.has_expired(clock::now()) {
            self.never_started(&GuardianMessage::Late);
            return;
        }
        let (last_moment, socket) = (plan.start_before(clock::now()), self.bellwether.as_raw_fd());
        match launch(&mut self.command, last_moment, socket) {
            Ok(leader) => self.phase = CommandPhase::Running(leader),
            Err(error) if error.raw_os_error() == Some(Errno::ETIME as i32) => {
                self.never_started(&GuardianMessage::Late);
            }
            Err(error) => self.never_started(&GuardianMessage::Refused(error.raw_os_error().unwrap_or(0))),
        }
    }

    fn never_started(&mut self, why: &GuardianMessage) {
        self.send_message(why);
        self.send_message(&GuardianMessage::Gone);
        self.phase = CommandPhase::Over;
    }

    /// Reaps the children that have ended. If `/proc` cannot be read, for lack of descriptors or memory, it is unknown
    /// which processes are left, and the next round looks again.
    fn reap_children(&mut self) {
        if let CommandPhase::Running(leader) = self.phase {
            while let Some(ended) = any_ended() {
                if ended == leader {
                    self.command_ended(leader);
                    break;
                }
                reap(ended);
            }
        }
        if let CommandPhase::Leftovers(leader) = self.phase
            && let Ok(family) = descendants()
        {
            for dead in family.iter().filter(|process| process.zombie && process.pid != leader) {
                reap(dead.pid);
            }
            self.left = family.into_iter().filter(|process| !process.zombie).collect();
            if self.left.is_empty() {
                reap(leader);
                self.phase = CommandPhase::Strays;
            }
        }
        if self.phase == CommandPhase::Strays {
            while let Some(ended) = any_ended() {
                reap(ended);
            }
            if has_children() {
                self.left = live_descendants();
            } else {
                self.send_message(&GuardianMessage::Gone);
                self.phase = CommandPhase::Over;
            }
        }
    }

    fn command_ended(&mut self, leader: Pid) {
        let ending = exit_of(leader);
        if let Some(ending) = ending {
            self.send_message(&GuardianMessage::Exited(ending));
        }
        self.phase = CommandPhase::Leftovers(leader);
        self.leftovers.on_end(clock::now().boot, leader, ending);
    }

    const fn has_leftovers(&self) -> bool {
        matches!(self.phase, CommandPhase::Leftovers(_) | CommandPhase::Strays)
    }

    fn tend_leftovers(&mut self) {
        if self.has_leftovers()
            && let Some(drain) = &mut self.drain
        {
            let orphans = drain.orphans(getpid(), &self.left);
            return self.send_to(orphans, SIGTERM);
        }
        // Any other stop is for all processes, and has its own times.
        if !self.has_leftovers() || self.plan.as_ref().is_none_or(StopPlan::is_stopping) {
            return;
        }
        let now = clock::now();
        // The deadline comes first, so that bellwether learns of it.
        if self.plan.as_ref().is_some_and(|plan| plan.has_expired(now)) {
            return;
        }
        for action in self.leftovers.actions(now.boot, getpid(), &self.left) {
            match action {
                LeftoverAction::Signal(group, number) => signal_group(group, number),
                LeftoverAction::TellWait => self.report(LeftoverFate::Awaited, names_of(&self.left)),
                LeftoverAction::Stop => self.stop_leftovers(),
            }
        }
    }

    fn name_leftovers(&mut self) {
        if self.has_leftovers() && !std::mem::replace(&mut self.has_named_leftovers, true) {
            self.report(LeftoverFate::Stopped, names_of(&self.left));
        }
    }

    fn act(&mut self) {
        while let Some(act) = self.next_action(clock::now()) {
            match act {
                StopAction::Expire => self.send_message(&GuardianMessage::Stopping),
                StopAction::Drain(number) => self.begin_drain(number),
                StopAction::Signal(number) => self.ask_all_to_end(number),
                StopAction::Kill => {
                    if self.kills == 0 {
                        self.send_message(&GuardianMessage::Killing);
                    }
                    self.kills = self.kills.saturating_add(1);
                    self.send_to_all(SIGKILL);
                    // After the first kill, the command's own process can die before the others.
                    if self.kills == 1 {
                        self.name_leftovers();
                    } else if self.kills == FAST_KILLS_MAX {
                        self.report(LeftoverFate::Unkillable, names_of(&live_descendants()));
                    }
                    break;
                }
            }
        }
    }

    fn begin_drain(&mut self, number: i32) {
        let CommandPhase::Running(leader) = self.phase else { return self.ask_all_to_end(number) };
        // A parent in system(3) ignores Ctrl-C only so that its child handles it.
        let is_ignored = || descendants().is_ok_and(|family| family.iter().all(|it| it.zombie || it.ignores(number)));
        let number = if number != SIGTERM && is_ignored() { SIGTERM } else { number };
        self.drain = Some(Drain::begin(self.kill_mode, leader, number));
        self.send_to([leader], number);
        self.send_to_all(SIGCONT);
    }

    fn ask_all_to_end(&mut self, number: i32) {
        if let Some(drain) = &mut self.drain {
            let spared = drain.spared(unguarded_descendants().unwrap_or_default());
            let targets = drain.terminate(&spared);
            if !spared.is_empty() {
                self.report(LeftoverFate::Interrupted, names_of(&spared));
            }
            self.send_to(targets, number);
        } else if !self.has_terminated_all {
            self.has_terminated_all = number == SIGTERM;
            self.send_to_all(number);
            self.name_leftovers();
        }
        // A process that was stopped (SIGSTOP, SIGTSTP) handles the signal only after it continues.
        self.send_to_all(SIGCONT);
    }

    fn next_action(&mut self, now: ClockReading) -> Option<StopAction> {
        match self.phase {
            CommandPhase::Running(_) | CommandPhase::Leftovers(_) | CommandPhase::Strays => {
                self.plan.as_mut()?.next_action(now)
            }
            CommandPhase::Waiting | CommandPhase::Over => None,
        }
    }

    /// Sends a signal to the group. SIGTERM, SIGKILL and SIGCONT also go to the processes that have left the group, as
    /// far as `/proc` shows them. A process that is missed is killed later, because the search is repeated until none
    /// is left. No process gets SIGTERM if one was already passed on to it.
    fn send_to_all(&self, number: i32) {
        let group = match self.phase {
            CommandPhase::Running(leader) | CommandPhase::Leftovers(leader) => Some(leader),
            CommandPhase::Waiting | CommandPhase::Strays | CommandPhase::Over => None,
        };
        let group = group.filter(|_| number != SIGTERM || !self.leftovers.has_sent_sigterm());
        if let Some(group) = group {
            signal_group(group, number);
        }
        if [SIGTERM, SIGKILL, SIGCONT].contains(&number) {
            let has_left = |process: &ProcessStat| !process.zombie && Some(process.group) != group;
            // A nested bellwether passes SIGTERM on to its own command. A second one could end that command's clean-up.
            let family = if number == SIGTERM { unguarded_descendants() } else { descendants() };
            for stray in family.unwrap_or_default().into_iter().filter(has_left) {
                if number != SIGTERM || !self.leftovers.has_got_sigterm(stray.pid) {
                    signal(stray.pid, number);
                }
            }
        }
    }

    fn arm(&self) -> Result<(), GuardianError> {
        let Some(plan) = &self.plan else { return Ok(()) };
        let now = clock::now();
        let at = if self.kills > 0 { now.boot.after(next_kill_delay(self.kills)) } else { plan.wake_at(now) };
        let at = self.leftovers.wake_at().filter(|_| !plan.is_stopping()).map_or(at, |due| due.min(at));
        // 0 would disarm the timer.
        let at = TimeSpec::from_duration(at.since(Instant::from_nanos(0)).max(Duration::from_nanos(1)));
        Ok(self.timer.set(Expiration::OneShot(at), TimerSetTimeFlags::TFD_TIMER_ABSTIME)?)
    }
}
