//! Turns signals into events.
//!
//! In the first process of a container, Linux ignores signals without a handler. So every reaction to a signal is
//! defined here. A signal that the caller ignores stays ignored: `nohup` relies on that for SIGHUP, and a script with a
//! background job for SIGINT and SIGQUIT.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bellwether_types::time::Instant;
use futures_util::StreamExt;
use nix::libc::{self, SIGPWR, SIGRTMAX, SIGRTMIN, SIGSTKFLT};
use nix::sys::signal::SigSet;
use signal_hook::consts::{
    SIGALRM, SIGCONT, SIGHUP, SIGINT, SIGIO, SIGPROF, SIGQUIT, SIGTERM, SIGTSTP, SIGURG, SIGUSR1, SIGUSR2, SIGVTALRM,
    SIGWINCH, SIGXCPU, SIGXFSZ,
};
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use signal_hook::low_level::{exit, register, unregister};
use signal_hook::{SigId, iterator::backend::Handle};
use signal_hook_tokio::SignalsInfo;

use crate::clock;

/// Signals that follow the first one within this time are the same stop. `timeout` signals its child and then its
/// whole group, and npm passes on a Ctrl-C that the terminal has sent too. That takes milliseconds, and this leaves room
/// for a busy machine. A person who waits for the end takes longer.
pub const ONE_STOP_WITHIN: Duration = Duration::from_millis(500);

/// SIGHUP gets a handler even then, because reading the certificates again does no harm.
static CALLER_IGNORES_SIGHUP: AtomicBool = AtomicBool::new(false);

/// The signals that the command gets in addition to those that bellwether handles itself. Left out are:
///
/// * signals that cannot be caught
/// * SIGCHLD and SIGPIPE, which are about bellwether's own children and pipes
/// * SIGABRT and the signals for faults, which are about bellwether itself
/// * SIGTTIN and SIGTTOU, which the terminal sends to a background process that uses it
const COMMAND_SIGNALS: [i32; 15] = [
    SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGCONT, SIGTSTP, SIGURG, SIGXCPU, SIGXFSZ, SIGVTALRM, SIGPROF, SIGWINCH,
    SIGIO, SIGPWR, SIGSTKFLT,
];

/// Makes the kernel keep each ended child until it is waited for, in this process and in all that it starts. The
/// process that started bellwether may have set SIGCHLD to be ignored, and `exec` does not change that. Then the end of
/// a command would go unnoticed, and signals could reach another process that got the same process id. Call this before
/// anything listens for SIGCHLD.
///
/// # Errors
/// When the kernel refuses the signal action. No such case is known.
pub fn restore_default_sigchld() -> io::Result<()> {
    // SAFETY: the default action runs no code of this program.
    #[expect(unsafe_code, reason = "a signal action is set; this one runs no code")]
    unsafe {
        nix::sys::signal::signal(nix::sys::signal::Signal::SIGCHLD, nix::sys::signal::SigHandler::SigDfl)?;
    }
    Ok(())
}

/// Whether SIGHUP was ignored before [`Signals::listen`], as below `nohup`.
pub fn caller_ignores_sighup() -> bool {
    CALLER_IGNORES_SIGHUP.load(Ordering::Relaxed)
}

fn is_ignored(signal: i32) -> bool {
    // SAFETY: all zeroes is a valid value of this struct. Without a new action, sigaction(2) only writes to it.
    #[expect(unsafe_code, reason = "nix cannot read an action without setting one")]
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        libc::sigaction(signal, std::ptr::null(), &raw mut action) == 0 && action.sa_sigaction == libc::SIG_IGN
    }
}

/// What the handlers of SIGTERM and SIGINT share with [`Signals`].
#[derive(Default)]
struct Stops {
    /// The boot clock's time of the first one in nanoseconds, or 0.
    first: AtomicU64,
    /// Bit n is set if signal n does not end the process now.
    exempt: AtomicU64,
}

/// Makes this signal end the process if it is a second stop.
fn exit_on_second_stop(signal: i32, stops: Arc<Stops>) -> io::Result<SigId> {
    let action = move || {
        let now = clock::now().boot;
        let first = stops.first.compare_exchange(0, now.nanos(), Ordering::SeqCst, Ordering::SeqCst);
        let is_second = first.is_err_and(|first| now.since(Instant::from_nanos(first)) >= ONE_STOP_WITHIN);
        if is_second && stops.exempt.load(Ordering::SeqCst) & (1 << signal) == 0 {
            exit(128 + signal);
        }
    };
    // SAFETY: the action uses atomics, clock_gettime(2) and _exit(2), which signal-safety(7) allows.
    #[expect(unsafe_code, reason = "a signal action; why it may run at any point is said above")]
    unsafe {
        register(signal, action)
    }
}

/// A signal, by what it means for bellwether.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// SIGTERM or SIGINT, and SIGQUIT while there is a command: stand down in order and stop.
    Stop(i32),
    /// SIGHUP: read certificates and password again.
    Reload,
    /// Any other signal: it is for the command only.
    Other(i32),
}

impl Signal {
    /// Its number.
    #[must_use]
    pub const fn number(self) -> i32 {
        match self {
            Self::Stop(number) | Self::Other(number) => number,
            Self::Reload => SIGHUP,
        }
    }
}

/// Listens for signals until it is dropped.
///
/// [`Signals::next`] reports the first SIGTERM or SIGINT. Another one of either kind, [`ONE_STOP_WITHIN`] or more later,
/// ends the process at once with the exit code 128 + its number. The signal handler does that, so it works even when
/// `next` is not called any more. [`Signals::exempt`] turns this off.
pub struct Signals {
    stream: SignalsInfo<WithRawSiginfo>,
    stops: Arc<Stops>,
    handle: Handle,
    actions: Vec<SigId>,
    /// The stop signal that `next` last returned, and when.
    last_stop: Option<(i32, Instant)>,
}

impl Signals {
    /// Starts to listen. `for_a_command` adds the other signals that a command gets. Needs a Tokio runtime.
    ///
    /// # Errors
    /// When the system refuses a signal action or the pipe that wakes the runtime.
    pub fn listen(for_a_command: bool) -> io::Result<Self> {
        CALLER_IGNORES_SIGHUP.fetch_or(is_ignored(SIGHUP), Ordering::Relaxed);
        let mut wanted = vec![SIGTERM, SIGINT];
        wanted.retain(|signal| !is_ignored(*signal));
        let stops = Arc::new(Stops::default());
        let actions = wanted.iter().map(|signal| exit_on_second_stop(*signal, Arc::clone(&stops)));
        let actions = actions.collect::<io::Result<_>>()?;
        wanted.push(SIGHUP);
        if for_a_command {
            let others = COMMAND_SIGNALS.into_iter().chain(SIGRTMIN()..=SIGRTMAX());
            wanted.extend(others.filter(|signal| !is_ignored(*signal)));
        }
        let stream = SignalsInfo::<WithRawSiginfo>::new(wanted)?;
        let handle = stream.handle();
        Ok(Self { stream, stops, handle, actions, last_stop: None })
    }

    /// From now on these stop signals never end the process, and the others do again.
    pub fn exempt(&self, signals: &[i32]) {
        let exempt = signals.iter().fold(0, |bits, signal| bits | (1 << signal));
        // A signal that was meant for a command must not prevent the release that follows its end.
        if self.stops.exempt.load(Ordering::SeqCst) & !exempt != 0 && self.stops.first.load(Ordering::SeqCst) != 0 {
            self.stops.first.store(clock::now().boot.nanos(), Ordering::SeqCst);
        }
        self.stops.exempt.store(exempt, Ordering::SeqCst);
    }

    /// The next signal. Cancel-safe: a signal that was not returned is returned next time. A stop signal that a process
    /// repeats within [`ONE_STOP_WITHIN`] is returned once. Each key on a terminal counts.
    pub async fn next(&mut self) -> Signal {
        loop {
            // Only `drop` closes the handle.
            let Some(info) = self.stream.next().await else { return std::future::pending().await };
            match info.si_signo {
                number @ (SIGTERM | SIGINT | SIGQUIT) => {
                    let now = clock::now().boot;
                    // Another signal is no copy: Java answers SIGQUIT with its stack traces, and ends only on SIGTERM.
                    let is_new = |(last, at)| last != number || now.since(at) >= ONE_STOP_WITHIN;
                    if info.si_code == libc::SI_KERNEL || self.last_stop.is_none_or(is_new) {
                        self.last_stop = Some((number, now));
                        return Signal::Stop(number);
                    }
                }
                SIGHUP => return Signal::Reload,
                number => return Signal::Other(number),
            }
        }
    }
}

impl Drop for Signals {
    fn drop(&mut self) {
        self.handle.close();
        for action in self.actions.drain(..) {
            unregister(action);
        }
    }
}

/// Blocks SIGCONT on this thread. Call this first on every thread except the one that serves. If another thread
/// received SIGCONT, the thread that serves could continue before the handler in `api/stopped_write.rs` has run.
pub fn block_sigcont() {
    SigSet::from(nix::sys::signal::SIGCONT).thread_block().expect("a set with one valid signal can be blocked");
}

#[cfg(test)]
mod tests {
    use std::process::{Command, Output, Stdio};

    use signal_hook::low_level::raise;

    use super::*;

    /// Set in the child process of a test. Signals affect the whole process, so each test sends them in a process of
    /// its own.
    const IN_CHILD: &str = "BELLWETHER_TEST_SIGNALS";

    /// Runs `script` in a child process, which runs only the test with this name.
    fn in_a_child(test: &str, script: impl AsyncFnOnce(Signals)) -> Option<Output> {
        if std::env::var_os(IN_CHILD).is_none() {
            let program = std::env::current_exe().expect("a running program has a path");
            let test = format!("signals::tests::{test}");
            let mut child = Command::new(program);
            child.args(["--exact", &test, "--nocapture", "--test-threads=1"]).env(IN_CHILD, "1").stdout(Stdio::piped());
            let child = support::process::spawn_bound(child).expect("the test program can be started");
            return Some(child.wait_with_output().expect("this process started the child"));
        }
        tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime starts").block_on(async {
            script(Signals::listen(true).expect("signals can be listened for")).await;
        });
        None
    }

    fn ran_to_its_end(child: &Output) -> bool {
        child.status.success() && String::from_utf8_lossy(&child.stdout).contains("1 passed")
    }

    fn send(signal: i32) {
        raise(signal).expect("a process can signal itself");
    }

    #[test]
    fn a_child_that_has_ended_is_kept_although_sigchld_was_ignored() {
        let child = in_a_child("a_child_that_has_ended_is_kept_although_sigchld_was_ignored", async |_signals| {
            // SAFETY: ignoring a signal runs no code.
            #[expect(unsafe_code, reason = "a process is set up as its caller may have done it")]
            unsafe {
                use nix::sys::signal::{SigHandler, Signal, signal};
                signal(Signal::SIGCHLD, SigHandler::SigIgn).expect("SIGCHLD can be ignored");
            }
            let run = || Command::new("sh").args(["-c", "exit 3"]).status().map(|status| status.code());
            assert!(run().is_err(), "without this failure, the test proves nothing");
            restore_default_sigchld().expect("the default action can be restored");
            assert_eq!(run().ok(), Some(Some(3)));
        });
        assert!(child.is_none_or(|child| ran_to_its_end(&child)));
    }

    #[test]
    fn signals_are_distinguished_and_the_first_stop_does_not_end_the_process() {
        let child =
            in_a_child("signals_are_distinguished_and_the_first_stop_does_not_end_the_process", async |mut signals| {
                send(SIGHUP);
                assert_eq!(signals.next().await, Signal::Reload);
                send(SIGHUP);
                assert_eq!(signals.next().await, Signal::Reload);
                send(SIGTERM);
                assert_eq!(signals.next().await, Signal::Stop(SIGTERM));
            });
        assert!(child.is_none_or(|child| ran_to_its_end(&child)));
    }

    #[test]
    fn a_second_sigterm_ends_the_process_at_once_with_143() {
        let child = in_a_child("a_second_sigterm_ends_the_process_at_once_with_143", async |mut signals| {
            send(SIGTERM);
            assert_eq!(signals.next().await, Signal::Stop(SIGTERM));
            std::thread::sleep(ONE_STOP_WITHIN);
            send(SIGTERM);
            panic!("still alive after the second SIGTERM");
        });
        assert!(child.is_none_or(|child| child.status.code() == Some(143)));
    }

    #[test]
    fn a_stop_signal_that_repeats_at_once_is_returned_once() {
        let child = in_a_child("a_stop_signal_that_repeats_at_once_is_returned_once", async |mut signals| {
            for stop in [SIGQUIT, SIGTERM, SIGINT] {
                send(stop);
                assert_eq!(signals.next().await, Signal::Stop(stop));
                send(stop);
                send(SIGWINCH);
                assert_eq!(signals.next().await, Signal::Other(SIGWINCH));
            }
        });
        assert!(child.is_none_or(|child| ran_to_its_end(&child)));
    }

    #[test]
    fn a_sigint_after_an_unread_sigterm_ends_the_process_with_130() {
        let child = in_a_child("a_sigint_after_an_unread_sigterm_ends_the_process_with_130", async |_signals| {
            send(SIGTERM);
            std::thread::sleep(ONE_STOP_WITHIN);
            send(SIGINT);
            panic!("still alive after SIGTERM and SIGINT");
        });
        assert!(child.is_none_or(|child| child.status.code() == Some(130)));
    }

    #[test]
    fn a_signal_that_was_not_read_is_returned_by_the_next_call() {
        let child = in_a_child("a_signal_that_was_not_read_is_returned_by_the_next_call", async |mut signals| {
            tokio::select! {
                biased;
                signal = signals.next() => panic!("{signal:?} before any was sent"),
                () = std::future::ready(()) => {}
            }
            send(SIGINT);
            assert_eq!(signals.next().await, Signal::Stop(SIGINT));
        });
        assert!(child.is_none_or(|child| ran_to_its_end(&child)));
    }
}
