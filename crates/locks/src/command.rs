//! `bellwether lock` as a state machine. It takes the lock, keeps it while the command runs, and releases it. It is an
//! owner like any other, so it works alike with a sidecar and with a session of its own.

use std::collections::VecDeque;
use std::time::Duration;

use bellwether_types::command::{ActionOf, CommandAction, CommandEnd, CommandMachine, MaxRun, StopTimes, TIMED_OUT};
use bellwether_types::ids::Revision;
use bellwether_types::response_time::OVERTAKEN;
use bellwether_types::time::{ClockReading, Instant, Until};

use super::messages::{Grant, REPLY_TIMEOUT, Reply, RequestKind};
use super::unknown_reason::STORE_IS_SLOW;

/// A sidecar keeps the lock of a killed `bellwether lock` for this long. The default lease can promise nearly as much.
const VALID_FOR: Duration = Duration::from_secs(10);
/// A command is not started with less time. Even the shortest lease gives more, unless its renewals fail.
const VALID_FOR_START: Duration = Duration::from_millis(500);
/// In an outage, answers below [`VALID_FOR_START`] end within that time. If they go on for this long, the settings of
/// the sidecar allow no longer ones.
const SHORT_ANSWERS_MAX: Duration = Duration::from_secs(5);
/// The last quarter of the longest answer is the time from SIGTERM to SIGKILL. A session is renewed before half of its
/// right has passed, so a healthy one never gets there.
const STOP_TIMES_PER_ANSWER: u32 = 4;
/// The lock is kept so often in each stop time, so that the command gets a renewal of the session soon.
const KEEPS_PER_STOP_TIME: u32 = 3;
/// The longest wait of one request. Only a reply can say that the store does not answer.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// `--wait` is for a held lock. A store that is slow, but has not failed, gets this much longer: enough for twenty round
/// trips of 3 s.
const SLOW_STORE_MAX: Duration = Duration::from_mins(1);
/// Between two requests to take the lock.
const ASK_INTERVAL: Duration = Duration::from_millis(250);
/// A sidecar that starts with the command may need so long. After that, a person is told why nothing happens.
const WARN_AFTER: Duration = Duration::from_secs(5);
/// The first trouble may pass and leave another. Causes that alternate must not fill the log.
const WARN_AGAIN_AFTER: Duration = Duration::from_mins(1);

/// A reply, from a sidecar or from the own session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandReply {
    /// The lock is held.
    Granted(Grant),
    /// This replica holds it.
    Held(String),
    /// The term is over, or the lock is released.
    Over,
    /// Why nothing is known, and after what time it will be.
    Unknown(String, Option<Duration>),
    /// Why it is useless to ask again.
    Refused(String),
}

impl From<Reply> for CommandReply {
    fn from(reply: Reply) -> Self {
        match reply {
            Reply::Granted(grant) => Self::Granted(grant),
            Reply::Held(holder) => Self::Held(holder.to_string()),
            Reply::Over | Reply::Released => Self::Over,
            Reply::Unknown(reason) => Self::Unknown(reason.to_string(), reason.ends_in()),
            Reply::Refused(why) => Self::Refused(why.to_string()),
        }
    }
}

/// What a person is told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandNotice {
    /// The command has not started yet, because something is wrong.
    Trouble(String),
    /// It waits, and nothing is wrong.
    Waits(String),
    /// The command is being stopped, because it has reached `--max-run`.
    TimedOut,
}

/// The result of `bellwether lock`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandResult {
    /// The command has ended with this exit code.
    Ended(u8),
    /// It was stopped before its end, for this reason.
    Lost(String),
    /// It was stopped, because the answers became too short. A reply may have said why.
    NotRenewed(Option<String>),
    /// It was not started, because this replica holds the lock.
    Held(String),
    /// It was not started, because there was no answer. This is why.
    Unknown(String),
    /// It was not started, because the request was refused. This is why.
    Refused(String),
    /// This signal came before it was started.
    Signal(i32),
}

/// One use of a lock.
#[derive(Debug)]
pub struct LockCommand {
    of: u16,
    max_run: Option<Duration>,
    phase: Phase,
    request: RequestState,
    /// The last trouble that was told, and when.
    warned: Option<(Instant, String)>,
    actions: VecDeque<ActionOf<Self>>,
}

#[derive(Clone, Copy, Debug)]
enum RequestState {
    Sent(ClockReading),
    Due(Instant),
    None,
}

#[derive(Debug)]
enum Phase {
    Taking(Taking),
    Running(Running),
    Releasing(CommandResult),
}

#[derive(Debug)]
struct Running {
    token: Revision,
    times: StopTimes,
    /// Why the last request has not kept the lock.
    trouble: Option<String>,
    /// The time has run out once, so a late renewal must not make it forget why.
    has_lapsed: bool,
    max_run: MaxRun,
    /// The command was told to stop. Its exit code does not say that its work is done, even if it is 0.
    is_lost: bool,
}

#[derive(Clone, Copy, Debug)]
struct Taking {
    /// The end of `--wait`.
    deadline: Option<Instant>,
    /// A result that will be known is awaited until then, even beyond `--wait`. Otherwise no short start would ever see
    /// a dead holder for a whole lease.
    settled_by: Option<Instant>,
    /// Since when nothing has been known.
    unknown_since: Option<Instant>,
    /// Since when each reply has been a grant that is too short.
    short_since: Option<Instant>,
    has_told_wait: bool,
}

impl LockCommand {
    /// Begins with a request. Without `wait` it waits without a limit.
    pub fn new(now: ClockReading, of: u16, wait: Option<Duration>, max_run: Option<Duration>) -> Self {
        let deadline = wait.map(|wait| now.boot.after(wait));
        let phase = Phase::Taking(Taking {
            deadline,
            settled_by: None,
            unknown_since: None,
            short_since: None,
            has_told_wait: false,
        });
        let mut command =
            Self { of, max_run, phase, request: RequestState::Due(now.boot), warned: None, actions: VecDeque::new() };
        command.handle_timeout(now);
        command
    }

    fn on_reply_to_take(&mut self, now: ClockReading, sent: ClockReading, mut taking: Taking, reply: CommandReply) {
        let is_over = taking.deadline.is_some_and(|at| now.boot >= at);
        let has_patience = taking.deadline.is_some_and(|at| now.boot < at.after(SLOW_STORE_MAX));
        let awaits_store = has_patience && matches!(&reply, CommandReply::Unknown(why, _) if is_only_slow(why));
        let short_since = taking.short_since.take().unwrap_or(now.boot);
        let (why, ends_in) = match reply {
            CommandReply::Granted(grant) if grant.valid_for < VALID_FOR_START => {
                let why = why_too_short(grant.valid_for);
                if now.boot.since(short_since) >= SHORT_ANSWERS_MAX {
                    return self.release(now, CommandResult::Refused(why));
                }
                taking.short_since = Some(short_since);
                (why, Some(Duration::ZERO))
            }
            CommandReply::Granted(grant) => {
                let times = stop_times(sent, &grant, Duration::ZERO);
                if !times.until.passed(now) {
                    return self.start(now, grant, times);
                }
                ("the answer came too late to start the command".into(), Some(Duration::ZERO))
            }
            CommandReply::Held(holder) if is_over => {
                return self.actions.push_back(CommandAction::Exit(CommandResult::Held(holder)));
            }
            CommandReply::Refused(why) => {
                return self.actions.push_back(CommandAction::Exit(CommandResult::Refused(why)));
            }
            CommandReply::Held(holder) => {
                self.tell_wait(&mut taking, format!("{holder} holds the lock"));
                return self.ask_again(sent, Taking { unknown_since: None, ..taking });
            }
            CommandReply::Over => return self.ask_again(sent, taking),
            CommandReply::Unknown(why, ends_in) => (why, ends_in),
        };
        if let Some(time) = ends_in.filter(|_| is_over) {
            taking.settled_by.get_or_insert(now.boot.after(time + REPLY_TIMEOUT));
        }
        if is_over && !awaits_store && taking.settled_by.is_none_or(|at| now.boot >= at) {
            return self.release(now, CommandResult::Unknown(why));
        }
        let unknown_for = now.boot.since(*taking.unknown_since.get_or_insert(sent.boot));
        // A slow start that succeeds is not worth a mail from cron.
        let warn_after = if is_only_slow(&why) { SLOW_STORE_MAX / 2 } else { WARN_AFTER };
        if ends_in.is_some() {
            self.tell_wait(&mut taking, why);
        } else if unknown_for >= warn_after && self.is_news(now.boot, &why) {
            self.warned = Some((now.boot, why.clone()));
            self.actions.push_back(CommandAction::Tell(CommandNotice::Trouble(why)));
        }
        self.ask_again(sent, taking);
    }

    fn start(&mut self, now: ClockReading, grant: Grant, times: StopTimes) {
        let (token, max_run) = (grant.term.token, MaxRun::starting(now.boot, self.max_run));
        self.phase =
            Phase::Running(Running { token, times, trouble: None, has_lapsed: false, max_run, is_lost: false });
        self.request = RequestState::Due(now.boot.after(times.stop_time / KEEPS_PER_STOP_TIME));
        self.actions.push_back(CommandAction::Start(grant, times));
    }

    fn is_news(&self, now: Instant, trouble: &str) -> bool {
        self.warned.as_ref().is_none_or(|(at, last)| last != trouble && now.since(*at) >= WARN_AGAIN_AFTER)
    }

    fn tell_wait(&mut self, taking: &mut Taking, why: String) {
        if !std::mem::replace(&mut taking.has_told_wait, true) {
            self.actions.push_back(CommandAction::Tell(CommandNotice::Waits(why)));
        }
    }

    fn ask_again(&mut self, sent: ClockReading, taking: Taking) {
        let at = sent.boot.after(ASK_INTERVAL);
        let deadline = taking.deadline.filter(|deadline| *deadline > sent.boot);
        (self.phase, self.request) = (Phase::Taking(taking), RequestState::Due(deadline.map_or(at, |it| it.min(at))));
    }

    fn release(&mut self, now: ClockReading, result: CommandResult) {
        (self.phase, self.request) = (Phase::Releasing(result), RequestState::Due(now.boot));
        self.handle_timeout(now);
    }
}

impl CommandMachine for LockCommand {
    type Request = RequestKind;
    type Reply = CommandReply;
    type Grant = Grant;
    type End = CommandEnd;
    type Notice = CommandNotice;
    type Result = CommandResult;

    fn poll_action(&mut self) -> Option<ActionOf<Self>> {
        self.actions.pop_front()
    }

    fn poll_timeout(&self) -> Option<Instant> {
        let request = if let RequestState::Due(at) = self.request { Some(at) } else { None };
        if let Phase::Running(running) = &self.phase { running.max_run.timeout_or(request) } else { request }
    }

    fn handle_timeout(&mut self, now: ClockReading) {
        if let Phase::Running(running) = &mut self.phase {
            self.actions.extend(running.max_run.handle_timeout(now.boot, CommandNotice::TimedOut));
        }
        if !matches!(self.request, RequestState::Due(at) if at <= now.boot) {
            return;
        }
        self.request = RequestState::Sent(now);
        self.actions.push_back(CommandAction::Ask(match self.phase {
            Phase::Taking(Taking { deadline, .. }) => {
                let wait = deadline.map_or(WAIT_MAX, |at| at.since(now.boot).min(WAIT_MAX));
                RequestKind::Take { of: self.of, wait, valid_for: VALID_FOR }
            }
            Phase::Running(Running { token, .. }) => RequestKind::Keep { token, valid_for: VALID_FOR },
            Phase::Releasing(_) => RequestKind::Release,
        }));
    }

    fn handle_reply(&mut self, now: ClockReading, reply: CommandReply) {
        let RequestState::Sent(sent) = std::mem::replace(&mut self.request, RequestState::None) else { return };
        match &mut self.phase {
            Phase::Taking(taking) => {
                let taking = *taking;
                self.on_reply_to_take(now, sent, taking, reply);
            }
            Phase::Running(running) => {
                match reply {
                    CommandReply::Granted(grant) => {
                        running.has_lapsed |= now.boot >= running.times.until.corrected_for_jump(now);
                        running.times = stop_times(sent, &grant, running.times.stop_time);
                        // An answer that leaves no time to work must not hide why.
                        running.trouble.take_if(|_| !running.has_lapsed && !running.times.until.passed(now));
                        self.actions.push_back(CommandAction::Extend(running.times));
                    }
                    CommandReply::Held(_) | CommandReply::Over => {
                        running.is_lost = true;
                        return self.actions.push_back(CommandAction::Stop);
                    }
                    CommandReply::Unknown(why, _) | CommandReply::Refused(why) => running.trouble = Some(why),
                }
                self.request = RequestState::Due(sent.boot.after(running.times.stop_time / KEEPS_PER_STOP_TIME));
            }
            // If the release has failed, the lock expires.
            Phase::Releasing(result) => self.actions.push_back(CommandAction::Exit(result.clone())),
        }
        self.handle_timeout(now);
    }

    fn handle_end(&mut self, now: ClockReading, end: CommandEnd) {
        let Phase::Running(running) = &mut self.phase else { return };
        let result = match (end, running.trouble.take()) {
            _ if running.is_lost => CommandResult::Lost("its lock was lost".into()),
            _ if running.max_run == MaxRun::Reached => CommandResult::Ended(TIMED_OUT),
            (CommandEnd::Exited(code), _) => CommandResult::Ended(code),
            (CommandEnd::GuardianDied, _) if !running.times.until.passed(now) => {
                CommandResult::Lost("its guardian has died".into())
            }
            (CommandEnd::CutShort | CommandEnd::GuardianDied, why) => CommandResult::NotRenewed(why),
        };
        self.release(now, result);
    }

    fn handle_stop_signal(&mut self, now: ClockReading, number: i32) {
        match self.phase {
            // The reply that is on its way may give it the lock.
            Phase::Taking(_) => self.release(now, CommandResult::Signal(number)),
            Phase::Running(_) => self.actions.push_back(CommandAction::Signal(number)),
            Phase::Releasing(_) => {}
        }
    }
}

/// A second try needs no commit, so it can overtake a claim that only waits for one.
fn is_only_slow(why: &str) -> bool {
    why.contains(STORE_IS_SLOW) || why.contains(OVERTAKEN)
}

fn why_too_short(valid_for: Duration) -> String {
    format!(
        "the answer was valid for only {}ms, and a command needs {}ms; unless the store is slow, raise the sidecar's \
         --session-ttl or lower its --safety-margin",
        valid_for.as_millis(),
        VALID_FOR_START.as_millis()
    )
}

/// The stop time never shrinks, or the command would get less and less of it while the store is away.
fn stop_times(sent: ClockReading, grant: &Grant, before: Duration) -> StopTimes {
    let stop_time = before.max(grant.valid_for / STOP_TIMES_PER_ANSWER);
    StopTimes { until: Until::from_renewal(sent, grant.waited + grant.valid_for, stop_time), stop_time }
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::{Epoch, Term};
    use bellwether_types::time::WallTime;

    use super::*;

    fn at(millis: u64) -> ClockReading {
        let boot = Instant::from_nanos(millis * 1_000_000);
        ClockReading { boot, wall: WallTime::from_unix_nanos(boot.nanos().cast_signed()) }
    }

    fn granted(waited: u64, valid_for: u64) -> CommandReply {
        let (waited, valid_for) = (Duration::from_millis(waited), Duration::from_millis(valid_for));
        CommandReply::Granted(Grant { index: 0, term: Term { epoch: Epoch(0), token: Revision(7) }, waited, valid_for })
    }

    /// Sends the request that is due, and returns the last action after its reply.
    fn answer(command: &mut LockCommand, millis: u64, reply: CommandReply) -> Option<ActionOf<LockCommand>> {
        command.handle_timeout(at(millis));
        command.actions.clear();
        command.handle_reply(at(millis), reply);
        command.actions.drain(..).next_back()
    }

    fn kill_time(command: &mut LockCommand, millis: u64, reply: CommandReply) -> (Instant, Duration) {
        let action = answer(command, millis, reply);
        let Some(CommandAction::Start(_, times) | CommandAction::Extend(times)) = action else { panic!("{action:?}") };
        (times.until.boot().after(times.stop_time), times.stop_time)
    }

    #[test]
    fn the_command_is_killed_when_the_answer_ends_and_its_stop_time_never_shrinks() {
        let mut command = LockCommand::new(at(0), 1, None, None);
        assert_eq!(kill_time(&mut command, 3500, granted(3000, 8000)), (at(11_000).boot, Duration::from_secs(2)));
        assert_eq!(kill_time(&mut command, 7000, granted(0, 4000)), (at(11_000).boot, Duration::from_secs(2)));
    }

    #[test]
    fn an_answer_that_is_short_or_late_starts_no_command() {
        for (millis, reply) in [(0, granted(0, 400)), (9000, granted(0, 10_000))] {
            let action = answer(&mut LockCommand::new(at(0), 1, None, None), millis, reply);
            assert!(!matches!(action, Some(CommandAction::Start(..))), "{action:?}");
        }
    }

    #[test]
    fn a_slow_store_is_awaited_beyond_the_wait_until_it_fails_or_a_minute_has_passed() {
        for (first, millis, why) in [(OVERTAKEN, 11_000, "connection refused"), (STORE_IS_SLOW, 60_000, STORE_IS_SLOW)]
        {
            let mut command = LockCommand::new(at(0), 1, Some(Duration::ZERO), None);
            let again = answer(&mut command, 3000, CommandReply::Unknown(first.into(), None));
            assert!(matches!(again, Some(CommandAction::Ask(RequestKind::Take { .. }))), "{again:?}");
            let last = answer(&mut command, millis, CommandReply::Unknown(why.into(), None));
            assert_eq!(last, Some(CommandAction::Ask(RequestKind::Release)));
        }
    }

    #[test]
    fn a_lost_lock_is_the_result_whatever_the_command_exits_with() {
        let mut command = LockCommand::new(at(0), 1, None, None);
        answer(&mut command, 0, granted(0, 10_000));
        assert_eq!(answer(&mut command, 1000, CommandReply::Over), Some(CommandAction::Stop));
        command.handle_end(at(1001), CommandEnd::Exited(0));
        let lost = CommandResult::Lost("its lock was lost".into());
        assert_eq!(answer(&mut command, 1002, CommandReply::Over), Some(CommandAction::Exit(lost)));
    }

    #[test]
    fn a_waiter_names_a_new_trouble_but_at_most_once_a_minute() {
        let mut command = LockCommand::new(at(0), 1, None, None);
        let troubles = [(0, "down"), (5, "down"), (10, "full"), (65, "full"), (200, "full")];
        let is_told = troubles.map(|(seconds, why)| {
            let told = CommandAction::Tell(CommandNotice::Trouble(why.into()));
            answer(&mut command, seconds * 1000, CommandReply::Unknown(why.into(), None)) == Some(told)
        });
        assert_eq!(is_told, [false, true, false, true, false]);
    }

    #[test]
    fn without_a_wait_it_still_awaits_a_result_that_will_be_known_but_not_for_ever() {
        let mut command = LockCommand::new(at(0), 1, Some(Duration::ZERO), None);
        let unknown = || CommandReply::Unknown("silent".into(), Some(Duration::from_secs(15)));
        assert_eq!(
            answer(&mut command, 0, unknown()),
            Some(CommandAction::Tell(CommandNotice::Waits("silent".into())))
        );
        assert_eq!(answer(&mut command, 15_000, unknown()), None);
        assert_eq!(answer(&mut command, 18_000, unknown()), Some(CommandAction::Ask(RequestKind::Release)));
    }

    #[test]
    fn a_late_renewal_does_not_hide_why_the_command_was_stopped() {
        let mut command = LockCommand::new(at(0), 1, None, None);
        answer(&mut command, 0, granted(0, 5000));
        answer(&mut command, 3000, CommandReply::Unknown("no answer".into(), None));
        for millis in [4000, 4500] {
            answer(&mut command, millis, granted(0, 5000));
        }
        command.handle_end(at(4600), CommandEnd::CutShort);
        let result = CommandResult::NotRenewed(Some("no answer".into()));
        assert_eq!(answer(&mut command, 4600, CommandReply::Over), Some(CommandAction::Exit(result)));
    }

    #[test]
    fn max_run_counts_from_the_start_and_the_lock_is_kept_until_the_command_is_dead() {
        let mut command = LockCommand::new(at(0), 1, None, Some(Duration::from_secs(1)));
        answer(&mut command, 3000, granted(3000, 10_000));
        command.handle_timeout(at(3999));
        assert_eq!(command.poll_timeout(), Some(at(4000).boot), "the open request does not delay it");
        command.actions.clear();
        command.handle_timeout(at(4000));
        let stop = [CommandAction::StopWithin(Duration::from_secs(10)), CommandAction::Tell(CommandNotice::TimedOut)];
        assert_eq!(command.actions, stop);
        assert!(matches!(answer(&mut command, 4001, granted(0, 10_000)), Some(CommandAction::Extend(_))));
        command.handle_end(at(4002), CommandEnd::Exited(0));
        assert_eq!(
            answer(&mut command, 4002, CommandReply::Over),
            Some(CommandAction::Exit(CommandResult::Ended(124)))
        );
    }

    #[test]
    fn a_late_renewal_does_not_put_the_blame_on_the_guardian() {
        let died = CommandResult::Lost("its guardian has died".into());
        for (end, result) in [(CommandEnd::CutShort, CommandResult::NotRenewed(None)), (CommandEnd::GuardianDied, died)]
        {
            let mut command = LockCommand::new(at(0), 1, None, None);
            answer(&mut command, 0, granted(0, 5000));
            answer(&mut command, 4000, granted(0, 5000));
            command.handle_end(at(4500), end);
            assert_eq!(answer(&mut command, 4500, CommandReply::Over), Some(CommandAction::Exit(result)));
        }
    }
}
