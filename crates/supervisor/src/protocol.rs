//! The messages between bellwether and a guardian: lines of text on a socket.

use std::fmt;
use std::str::{FromStr, SplitAsciiWhitespace};
use std::time::Duration;

#[cfg(test)]
use bellwether_types::time::WallTime;
use bellwether_types::time::{ClockReading, Instant, Until};

/// Twice the length of a [`GuardianOrder::Until`] with four long numbers. A [`LeftoverReport`] has less than 200 bytes.
const LINE_BYTES_MAX: usize = 256;
/// The exit code of a command that has succeeded, but whose work was stopped. A lost lock has the same one.
pub(super) const UNFINISHED: u8 = 75;

/// When a run must end, even without an order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Deadline {
    /// From this time on, the run is being stopped.
    pub(crate) stop_at: Instant,
    /// What is left at this time is killed.
    pub(crate) kill_at: Instant,
    /// How far the wall clock may be ahead of the boot clock, in nanoseconds. If it is further ahead, the boot clock
    /// stood still while the lease did not.
    pub(crate) wall_bound: i128,
    /// If set, a wall clock beyond the bound only counts as time that has passed. That time is the excess plus these
    /// nanoseconds, which the bound had allowed.
    pub(crate) wall_tolerance: Option<u64>,
}

impl Deadline {
    /// The deadline for this right to act. What is left `stop_time` after its end is killed.
    pub(crate) fn of(until: &Until, stop_time: Duration) -> Self {
        Self {
            stop_at: until.boot(),
            kill_at: until.boot().after(stop_time),
            wall_bound: until.wall_bound(),
            wall_tolerance: None,
        }
    }

    /// The same for a run that a jump of the wall clock must not end while it has time left.
    pub(crate) fn counting_jumps(until: &Until, stop_time: Duration) -> Self {
        let tolerance = u64::try_from(until.wall_tolerance().as_nanos()).unwrap_or(u64::MAX);
        Self { wall_tolerance: Some(tolerance), ..Self::of(until, stop_time) }
    }

    /// The deadline as it stands at `now`. One that counts jumps moves as [`Until::corrected_for_jump`] does.
    pub(crate) fn corrected(self, now: ClockReading) -> Self {
        let Some(tolerance) = self.wall_tolerance.filter(|_| now.wall_lead() > self.wall_bound) else { return self };
        let gain = self.true_time(now).after(Duration::from_nanos(tolerance)).since(now.boot);
        Self { stop_at: self.stop_at.before(gain), kill_at: self.kill_at.before(gain), wall_bound: i128::MAX, ..self }
    }

    /// A deadline that is `time` from now and does not depend on the lease.
    pub(crate) fn within(now: Instant, time: Duration, stop_time: Duration) -> Self {
        let stop_at = now.after(time);
        Self { stop_at, kill_at: stop_at.after(stop_time), wall_bound: i128::MAX, wall_tolerance: None }
    }

    /// This deadline, or `bound` if that is earlier.
    pub(crate) fn at_most(self, bound: &Self) -> Self {
        Self { stop_at: self.stop_at.min(bound.stop_at), kill_at: self.kill_at.min(bound.kill_at), ..self }
    }

    /// What the boot clock would show at least, if it had not stood still.
    pub(crate) fn true_time(&self, now: ClockReading) -> Instant {
        let ahead = now.wall_lead().saturating_sub(self.wall_bound).clamp(0, u64::MAX.into());
        now.boot.after(Duration::from_nanos(u64::try_from(ahead).unwrap_or(u64::MAX)))
    }

    /// Whether the deadline has passed, so that the run must be stopped.
    pub(crate) fn passed(&self, now: ClockReading) -> bool {
        now.boot >= self.stop_at || now.wall_lead() > self.wall_bound
    }
}

/// An order from bellwether to a guardian.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GuardianOrder {
    /// The deadline of the run. The first one starts the run, later ones move the deadline.
    Until(Deadline),
    /// Send this signal to the group.
    Signal(i32),
    /// Stop now, with this signal first.
    Stop {
        /// SIGTERM, or the signal that told bellwether to stop.
        first: i32,
        /// What is left at this time is killed.
        kill_at: Instant,
    },
    /// Stop now with SIGTERM, and kill at this time. The deadline still applies, and can still be moved.
    Grace(Instant),
    /// The same for a planned stop, in which only the command gets the `first` signal.
    Drain { first: i32, kill_at: Instant },
}

impl fmt::Display for GuardianOrder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Until(Deadline { stop_at, kill_at, wall_bound, wall_tolerance }) => {
                let tolerance = wall_tolerance.map_or_default(|nanos| format!(" {nanos}"));
                writeln!(f, "until {} {} {wall_bound}{tolerance}", stop_at.nanos(), kill_at.nanos())
            }
            Self::Signal(number) => writeln!(f, "signal {number}"),
            Self::Stop { first, kill_at } => writeln!(f, "stop {first} {}", kill_at.nanos()),
            Self::Drain { first, kill_at } => writeln!(f, "drain {first} {}", kill_at.nanos()),
            Self::Grace(kill_at) => writeln!(f, "grace {}", kill_at.nanos()),
        }
    }
}

impl FromStr for GuardianOrder {
    type Err = InvalidLine;

    fn from_str(line: &str) -> Result<Self, InvalidLine> {
        let mut words = Words::of(line);
        let order = match words.word()? {
            "until" => Self::Until(Deadline {
                stop_at: Instant::from_nanos(words.number()?),
                kill_at: Instant::from_nanos(words.number()?),
                wall_bound: words.number()?,
                wall_tolerance: words.optional_number()?,
            }),
            "signal" => Self::Signal(words.number()?),
            "grace" => Self::Grace(Instant::from_nanos(words.number()?)),
            "drain" => Self::Drain { first: words.number()?, kill_at: Instant::from_nanos(words.number()?) },
            "stop" => Self::Stop { first: words.number()?, kill_at: Instant::from_nanos(words.number()?) },
            _ => return Err(words.invalid_line()),
        };
        words.end().map(|()| order)
    }
}

/// How a process ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessExit {
    /// It exited with this code.
    Code(u8),
    /// This signal ended it.
    Signal(i32),
}

impl ProcessExit {
    /// The exit code that a shell would report: 128 + n for a signal.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            Self::Code(code) => code,
            Self::Signal(number) => u8::try_from(number).unwrap_or(0).saturating_add(128),
        }
    }
}

impl fmt::Display for ProcessExit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Code(code) => write!(f, "exit code {code}"),
            Self::Signal(number) => write!(f, "signal {number}"),
        }
    }
}

/// What happens to the other processes of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LeftoverFate {
    /// They were asked to end, and take long.
    Awaited,
    /// They are stopped.
    Stopped,
    /// They are stopped, and the run counts as failed for that.
    Unfinished,
    /// A planned stop has spared them so far, but its time runs out.
    Interrupted,
    /// SIGKILL has not ended them.
    Unkillable,
}

impl LeftoverFate {
    const ALL: [Self; 5] = [Self::Awaited, Self::Stopped, Self::Unfinished, Self::Interrupted, Self::Unkillable];

    const fn word(self) -> &'static str {
        match self {
            Self::Awaited => "awaited",
            Self::Stopped => "stopped",
            Self::Unfinished => "unfinished",
            Self::Interrupted => "interrupted",
            Self::Unkillable => "unkillable",
        }
    }
}

/// What a person must know about the processes of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LeftoverReport {
    pub(crate) fate: LeftoverFate,
    /// Their programs and ids, in one line.
    pub(crate) names: String,
}

impl LeftoverReport {
    /// A sentence about a command or a hook, without its subject.
    pub(crate) fn words(&self) -> String {
        let names = &self.names;
        match self.fate {
            LeftoverFate::Awaited => format!("has ended after a signal; waiting for its processes to end too: {names}"),
            LeftoverFate::Stopped => format!("has left processes behind, which are stopped now: {names}"),
            LeftoverFate::Unfinished => format!(
                "has left processes behind, which are stopped now: {names}; their work may be unfinished, so exit code 0 \
                 becomes {UNFINISHED}; make the command wait for them or end them; see docs/exec.md"
            ),
            LeftoverFate::Interrupted => {
                format!("is running out of time to stop, so these processes now get their first SIGTERM: {names}")
            }
            LeftoverFate::Unkillable => format!(
                "has processes that cannot be killed, because they belong to another user or hang in the kernel; \
                 waiting until they end, or until their user or root kills them: {names}"
            ),
        }
    }
}

/// A message from a guardian to bellwether.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum GuardianMessage {
    /// The process with this id is about to become the command. It leads its own process group.
    Started(i32),
    /// The system refused to start the command, with this error number.
    Refused(i32),
    /// The deadline had passed before the command could be started.
    Late,
    /// The deadline has passed, and the run is being stopped without an order.
    Stopping,
    /// The time of the stop is over, and what is left gets SIGKILL.
    Killing,
    /// The command itself has ended. A second one replaces the first.
    Exited(ProcessExit),
    /// Some of its processes are left.
    Left(LeftoverReport),
    /// None of its processes are left, or those that are left may stay.
    Gone,
}

impl fmt::Display for GuardianMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started(pid) => writeln!(f, "started {pid}"),
            Self::Refused(errno) => writeln!(f, "refused {errno}"),
            Self::Late => writeln!(f, "late"),
            Self::Killing => writeln!(f, "killing"),
            Self::Stopping => writeln!(f, "stopping"),
            Self::Exited(ProcessExit::Code(code)) => writeln!(f, "exited code {code}"),
            Self::Exited(ProcessExit::Signal(number)) => writeln!(f, "exited signal {number}"),
            Self::Left(LeftoverReport { fate, names }) => writeln!(f, "{} {names}", fate.word()),
            Self::Gone => writeln!(f, "gone"),
        }
    }
}

impl FromStr for GuardianMessage {
    type Err = InvalidLine;

    fn from_str(line: &str) -> Result<Self, InvalidLine> {
        if let Some((word, names)) = line.split_once(' ')
            && let Some(fate) = LeftoverFate::ALL.into_iter().find(|fate| fate.word() == word)
        {
            return Ok(Self::Left(LeftoverReport { fate, names: names.to_owned() }));
        }
        let mut words = Words::of(line);
        let message = match words.word()? {
            "started" => Self::Started(words.number()?),
            "refused" => Self::Refused(words.number()?),
            "late" => Self::Late,
            "killing" => Self::Killing,
            "stopping" => Self::Stopping,
            "exited" => Self::Exited(match words.word()? {
                "code" => ProcessExit::Code(words.number()?),
                "signal" => ProcessExit::Signal(words.number()?),
                _ => return Err(words.invalid_line()),
            }),
            "gone" => Self::Gone,
            _ => return Err(words.invalid_line()),
        };
        words.end().map(|()| message)
    }
}

/// A line that is not part of the protocol.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not understood")]
pub(crate) struct InvalidLine(String);

/// The words of one line, read from the left.
struct Words<'a> {
    line: &'a str,
    left: SplitAsciiWhitespace<'a>,
}

impl<'a> Words<'a> {
    fn of(line: &'a str) -> Self {
        Self { line, left: line.split_ascii_whitespace() }
    }

    fn invalid_line(&self) -> InvalidLine {
        InvalidLine(self.line.to_owned())
    }

    fn word(&mut self) -> Result<&'a str, InvalidLine> {
        self.left.next().ok_or_else(|| self.invalid_line())
    }

    fn number<T: FromStr>(&mut self) -> Result<T, InvalidLine> {
        self.word()?.parse().map_err(|_not_a_number| self.invalid_line())
    }

    fn optional_number<T: FromStr>(&mut self) -> Result<Option<T>, InvalidLine> {
        self.left.next().map(str::parse).transpose().map_err(|_not_a_number| self.invalid_line())
    }

    fn end(mut self) -> Result<(), InvalidLine> {
        if self.left.next().is_none() { Ok(()) } else { Err(self.invalid_line()) }
    }
}

/// Joins bytes that arrive in pieces, and splits them into lines.
#[derive(Debug, Default)]
pub(crate) struct LineBuffer {
    bytes: Vec<u8>,
}

impl LineBuffer {
    /// Adds bytes that have arrived.
    pub(crate) fn push(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// The next complete line as a message; `None`: no line is complete yet.
    pub(crate) fn next<T: FromStr<Err = InvalidLine>>(&mut self) -> Option<Result<T, InvalidLine>> {
        let Some(end) = self.bytes.iter().position(|byte| *byte == b'\n') else {
            let endless = self.bytes.len() > LINE_BYTES_MAX;
            return endless.then(|| Err(InvalidLine(String::from_utf8_lossy(&self.bytes).into_owned())));
        };
        let line: Vec<u8> = self.bytes.drain(..=end).collect();
        Some(String::from_utf8_lossy(&line).trim_end().parse())
    }
}

/// Both clocks at this point on the boot clock, with the wall clock ahead by `wall_lead` nanoseconds.
#[cfg(test)]
pub(crate) fn reading(boot: Instant, wall_lead: i64) -> ClockReading {
    let boot_nanos = i64::try_from(boot.nanos()).expect("a test's time");
    ClockReading { boot, wall: WallTime::from_unix_nanos(boot_nanos + wall_lead) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn instants() -> impl Strategy<Value = Instant> {
        any::<u64>().prop_map(Instant::from_nanos)
    }

    fn orders() -> impl Strategy<Value = GuardianOrder> {
        let until = (instants(), instants(), any::<i128>(), any::<Option<u64>>()).prop_map(
            |(stop_at, kill_at, wall_bound, wall_tolerance)| {
                GuardianOrder::Until(Deadline { stop_at, kill_at, wall_bound, wall_tolerance })
            },
        );
        let stop = (any::<i32>(), instants()).prop_map(|(first, kill_at)| GuardianOrder::Stop { first, kill_at });
        prop_oneof![
            until,
            any::<i32>().prop_map(GuardianOrder::Signal),
            stop,
            (any::<i32>(), instants()).prop_map(|(first, kill_at)| GuardianOrder::Drain { first, kill_at }),
            instants().prop_map(GuardianOrder::Grace)
        ]
    }

    fn messages() -> impl Strategy<Value = GuardianMessage> {
        prop_oneof![
            any::<i32>().prop_map(GuardianMessage::Started),
            any::<i32>().prop_map(GuardianMessage::Refused),
            Just(GuardianMessage::Late),
            Just(GuardianMessage::Stopping),
            Just(GuardianMessage::Killing),
            any::<u8>().prop_map(|code| GuardianMessage::Exited(ProcessExit::Code(code))),
            any::<i32>().prop_map(|number| GuardianMessage::Exited(ProcessExit::Signal(number))),
            prop::sample::select(LeftoverFate::ALL.to_vec())
                .prop_map(|fate| GuardianMessage::Left(LeftoverReport { fate, names: "a b (pid 7)".into() })),
            Just(GuardianMessage::Gone),
        ]
    }

    proptest! {
        #[test]
        fn orders_are_parsed_from_pieces_of_any_size(
            orders in prop::collection::vec(orders(), 0..8), piece in 1_usize..64,
        ) {
            let said: String = orders.iter().map(ToString::to_string).collect();
            let (mut lines, mut heard) = (LineBuffer::default(), Vec::new());
            for bytes in said.as_bytes().chunks(piece) {
                lines.push(bytes);
                while let Some(order) = lines.next::<GuardianOrder>() {
                    heard.push(order.expect("each line is a valid order"));
                }
            }
            prop_assert_eq!(heard, orders);
        }

        #[test]
        fn guardian_messages_are_parsed(message in messages()) {
            let mut lines = LineBuffer::default();
            lines.push(message.to_string().as_bytes());
            prop_assert_eq!(lines.next::<GuardianMessage>(), Some(Ok(message)));
            prop_assert_eq!(lines.next::<GuardianMessage>(), None);
        }

        #[test]
        fn no_line_is_longer_than_the_longest_allowed(order in orders()) {
            prop_assert!(order.to_string().len() <= LINE_BYTES_MAX / 2 + 1);
        }
    }

    #[test]
    fn invalid_lines_are_refused() {
        for line in ["", "until 1 2", "until 1 2 x", "until 1 2 3 4 5", "signal", "signal x", "stop 15 1 1", "begin"] {
            assert!(line.parse::<GuardianOrder>().is_err(), "{line}");
        }
        for line in ["", "started", "exited code 256", "exited 0", "gone fishing"] {
            assert!(line.parse::<GuardianMessage>().is_err(), "{line}");
        }
        let mut endless = LineBuffer::default();
        endless.push(&[b'x'; LINE_BYTES_MAX + 1]);
        assert!(matches!(endless.next::<GuardianOrder>(), Some(Err(_))));
    }

    #[test]
    fn a_signal_has_the_exit_code_of_a_shell() {
        assert_eq!(ProcessExit::Code(7).exit_code(), 7);
        assert_eq!(ProcessExit::Signal(9).exit_code(), 137);
    }

    #[test]
    fn a_deadline_passes_when_the_right_to_act_does() {
        let (sent, ttl, margin) = (Instant::from_nanos(5_000_000_000), Duration::from_secs(15), Duration::from_secs(3));
        let until = Until::from_renewal(reading(sent, 7_000), ttl, margin);
        let deadline = Deadline::of(&until, Duration::from_secs(2));
        assert_eq!(deadline.kill_at.since(deadline.stop_at), Duration::from_secs(2));
        let margin_nanos = i64::try_from(margin.as_nanos()).expect("3 s fit into an i64");
        for after in [Duration::ZERO, Duration::from_nanos(11_999_999_999), Duration::from_secs(12)] {
            for ahead in [i64::MIN / 2, 0, 7_000 + margin_nanos, 7_001 + margin_nanos] {
                let now = reading(sent.after(after), ahead);
                assert_eq!(deadline.passed(now), until.passed(now), "{after:?} {ahead}");
            }
        }
    }

    #[test]
    fn the_true_time_includes_a_pause_of_the_boot_clock() {
        let begin = Instant::from_nanos(1_000_000_000);
        let until = Until::from_renewal(reading(begin, 0), Duration::from_secs(10), Duration::from_secs(2));
        let deadline = Deadline::of(&until, Duration::from_secs(1));
        assert_eq!(
            deadline.true_time(reading(begin, 2_000_000_000)),
            begin,
            "a difference within the safety margin is ignored"
        );
        assert_eq!(deadline.true_time(reading(begin, 5_000_000_000)), begin.after(Duration::from_secs(3)));
        let whatever = Deadline::within(begin, Duration::from_secs(1), Duration::ZERO);
        assert_eq!(whatever.true_time(reading(begin, i64::MAX / 2)), begin);
    }
}
