//! The loop of `bellwether once` and `bellwether lock`: one command runs while its state machine has a right.

use std::io::{self, Write as _};
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::signals::{Signal, Signals, caller_ignores_sighup};
use bellwether_types::command::{CommandAction, CommandEnd, CommandMachine, StopTimes};
use futures_util::future::{LocalBoxFuture, OptionFuture};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use super::protocol::ProcessExit;
use super::run::NOT_EXECUTABLE;
use super::standalone::StandaloneCommand;

/// Timers do not run while the machine sleeps, so the loop reads the clock this often. The guardian has its own timer.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// The IO of one state machine.
pub trait CommandAdapter<M: CommandMachine> {
    /// Sends a request. The future is dropped if another request replaces it.
    fn ask<'a>(&'a self, machine: &M, request: M::Request) -> LocalBoxFuture<'a, M::Reply>;

    /// Starts the command.
    ///
    /// # Errors
    /// When the system refuses to start another process.
    fn start(&self, grant: M::Grant, times: &StopTimes) -> io::Result<StandaloneCommand>;

    /// What the machine must know about this end.
    fn ended(&self, end: CommandEnd) -> M::End;

    /// Tells a person.
    fn tell(&self, notice: M::Notice);

    /// Prints a sentence that goes on after "the command".
    fn say(&self, words: &str);
}

/// How many SIGTERMs the command has got.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sigterms {
    None,
    One,
    /// The second one stops the command within its stop time.
    More,
}

impl Sigterms {
    /// The stop signals that are only for the command, however often they come.
    const fn passed_on(self) -> &'static [i32] {
        match self {
            Self::None | Self::One => &[SIGINT, SIGTERM],
            Self::More => &[],
        }
    }

    /// The second one may have cut work short, whatever the command's own process has exited with.
    fn as_caller_sees(self, end: CommandEnd) -> CommandEnd {
        let is_cut = self == Self::More && matches!(end, CommandEnd::Exited(_));
        if is_cut { CommandEnd::Exited(ProcessExit::Signal(SIGTERM).exit_code()) } else { end }
    }
}

/// How the loop has ended.
pub struct Supervised<R> {
    /// What the machine says.
    pub result: R,
    /// The process has got SIGINT.
    pub is_interrupted: bool,
}

/// Does what the machine orders, until it orders the end.
pub async fn supervise<M: CommandMachine>(
    mut machine: M,
    adapter: &impl CommandAdapter<M>,
    signals: &mut Signals,
) -> Supervised<M::Result> {
    let (mut request, mut command, mut is_interrupted) = (None, None::<StandaloneCommand>, false);
    let mut sigterms = Sigterms::None;
    loop {
        while let Some(action) = machine.poll_action() {
            match (action, &mut command) {
                (CommandAction::Ask(next), _) => request = Some(adapter.ask(&machine, next)),
                (CommandAction::Start(grant, times), _) => match adapter.start(grant, &times) {
                    Ok(started) => command = Some(started),
                    Err(error) => {
                        writeln!(io::stderr(), "error: the command cannot be started: {error}").ok();
                        machine.handle_end(clock::now(), adapter.ended(CommandEnd::Exited(NOT_EXECUTABLE)));
                    }
                },
                (CommandAction::Tell(notice), _) => adapter.tell(notice),
                (CommandAction::Exit(result), _) => return Supervised { result, is_interrupted },
                (CommandAction::Extend(times), Some(command)) => command.extend(&times),
                (CommandAction::Signal(SIGTERM), Some(command)) => {
                    command.signal(SIGTERM);
                    sigterms = if sigterms == Sigterms::None { Sigterms::One } else { Sigterms::More };
                    if sigterms == Sigterms::More {
                        command.stop();
                    }
                }
                (CommandAction::Signal(number), Some(command)) => command.signal(number),
                (CommandAction::Stop, Some(command)) => command.stop(),
                (CommandAction::StopWithin(grace), Some(command)) => command.stop_within(grace),
                (_, None) => {}
            }
        }
        signals.exempt(if command.is_some() { sigterms.passed_on() } else { &[] });
        let due_in = machine.poll_timeout().map(|at| at.since(clock::now().boot).min(SLEEP_MAX));
        tokio::select! {
            // A command that has ended in time has not lost its right, whatever a later reply says. And a reply starts
            // no command after a signal.
            biased;
            Some(end) = OptionFuture::from(command.as_mut().map(|it| it.ended(|words| adapter.say(words)))) => {
                command = None;
                machine.handle_end(clock::now(), adapter.ended(sigterms.as_caller_sees(end)));
            }
            signal = signals.next() => match (signal, &mut command) {
                // The command gets these signals as it would without bellwether.
                (Signal::Reload | Signal::Other(_), Some(command)) => command.signal(signal.number()),
                (Signal::Stop(number), _) => {
                    is_interrupted |= number == SIGINT;
                    machine.handle_stop_signal(clock::now(), number);
                }
                // The terminal has gone, so the command must not start later.
                (Signal::Reload, None) if !caller_ignores_sighup() => machine.handle_stop_signal(clock::now(), SIGHUP),
                (Signal::Reload | Signal::Other(_), None) => {}
            },
            Some(reply) = OptionFuture::from(request.as_mut()) => {
                request = None;
                machine.handle_reply(clock::now(), reply);
            }
            Some(()) = OptionFuture::from(due_in.map(tokio::time::sleep)) => machine.handle_timeout(clock::now()),
        }
    }
}
