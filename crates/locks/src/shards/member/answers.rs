//! When a member's request is answered, and with what.

use std::time::Duration;

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::Member;
use super::membership::Admission;
use crate::ids::Ticket;
use crate::messages::{LockNotice, REPLY_TIMEOUT};
use crate::names::Turn;
use crate::shard_messages::{ListParameters, ListVersion, SHARED_OWNER, ShardList, ShardReply};
use crate::shards::reply;
use crate::unknown_reason::UnknownReason;

/// New shards arrive one by one, and each answer lists all. So an answer waits this long for the rest of them.
const GATHER: Duration = Duration::from_millis(100);
/// The first answer waits longer. It is all that a person sees who tries one request.
const GATHER_FIRST: Duration = Duration::from_secs(1);
/// A late request can meet another one. So many in a row come from several processes, which wake each other without end.
const OVERLAPS_MAX: u8 = 8;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Answers {
    /// The number of the last answer's version.
    version: Option<u64>,
    pub change: ListChange,
    waiting: Option<Waiting>,
    /// How many requests in a row have arrived while another one waited.
    overlaps: u8,
    /// The owner has sent `stopped`. Without that, nothing shows whether its work goes on.
    pub reports_stops: bool,
    /// When half of the last answer's validity has passed.
    half_at: Instant,
    /// When the last valid answer ends.
    pub promised_until: Instant,
    /// When the member ends if its owner stays silent.
    kept_until: Instant,
    first_asked: Instant,
    last_asked: Instant,
}

/// How the list differs from the last answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ListChange {
    Nothing,
    /// The owner must be told at this time, even if more shards follow.
    Gain(Instant),
    Loss,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Waiting {
    ticket: Ticket,
    valid_for: Duration,
    arrived: Instant,
    deadline: Instant,
}

impl Answers {
    pub const fn new(now: Instant) -> Self {
        Self {
            version: None,
            change: ListChange::Nothing,
            waiting: None,
            overlaps: 0,
            reports_stops: false,
            half_at: now,
            promised_until: now,
            kept_until: now,
            first_asked: now,
            last_asked: now,
        }
    }

    pub fn on_gain(&mut self, now: Instant) {
        if self.change == ListChange::Nothing {
            self.change = ListChange::Gain(now.after(GATHER));
        }
    }

    pub const fn on_admitted(&mut self, now: Instant) {
        if self.version.is_none() {
            self.change = ListChange::Gain(now.after(GATHER_FIRST));
        }
    }

    pub fn on_cancel(&mut self, ticket: Ticket) {
        self.waiting.take_if(|waiting| waiting.ticket == ticket);
    }

    /// Gives the request that waits, if there is one, a reply without a list.
    pub fn refuse(&mut self, turn: &mut Turn<'_>, refusal: ShardReply) {
        if let Some(waiting) = self.waiting.take() {
            self.kept_until = self.kept_until.max(turn.now.boot.after(waiting.valid_for));
            reply(turn, waiting.ticket, refusal);
        }
    }

    /// When the member ends. It does not while a request waits.
    pub fn silent_at(&self) -> Option<Instant> {
        let promised_until = (!Sabotage::NoAnswerWait.is_on()).then_some(self.promised_until);
        self.waiting.is_none().then(|| promised_until.map_or(self.kept_until, |until| until.max(self.kept_until)))
    }

    /// For how long its owner has asked.
    pub const fn life(&self) -> Duration {
        self.last_asked.since(self.first_asked)
    }
}

impl Member {
    pub fn on_request(&mut self, turn: &mut Turn<'_>, versions: &mut u64, ticket: Ticket, parameters: ListParameters) {
        let now = turn.now.boot;
        self.answers.overlaps = self.answers.waiting.map_or(0, |_| self.answers.overlaps.saturating_add(1));
        if self.answers.overlaps >= OVERLAPS_MAX {
            turn.cx.tell(LockNotice::OwnerShared(self.group.clone()));
            return reply(turn, ticket, ShardReply::Refused(SHARED_OWNER.into()));
        }
        let number = |version: ListVersion| (version.process == turn.cx.settings.seed).then_some(version.number);
        let (seen, stopped) = (parameters.seen.and_then(number), parameters.stopped.and_then(number));
        if let Some(stopped) = stopped.filter(|stopped| Some(*stopped) <= self.answers.version) {
            self.on_stopped(now, stopped, &parameters.busy);
        }
        let asks_for_longer = std::mem::replace(&mut self.stop_within, parameters.stop_within) < self.stop_within;
        if parameters.is_leaving {
            if asks_for_longer {
                self.restart_deadlines(now);
            }
            self.begin_to_leave(turn);
        }
        self.on_failing(turn, parameters.failing);
        // One of the two requests is late, and its client drops the answer.
        self.answer(turn, versions);
        let answers = &mut self.answers;
        let waits = seen.is_some() && seen == answers.version;
        let deadline = if waits { now.after(parameters.wait).min(answers.half_at).max(now) } else { now };
        answers.waiting = Some(Waiting { ticket, valid_for: parameters.valid_for, arrived: now, deadline });
        (answers.kept_until, answers.last_asked) = (now.after(parameters.valid_for), now);
        answers.reports_stops |= stopped.is_some();
        self.keep_stopping(turn, parameters.valid_for);
    }

    /// When the request that waits is answered. `is_planned`: the member has started all claims that it can start.
    pub fn answer_at(&self, turn: &Turn<'_>, is_planned: bool) -> Option<Instant> {
        let Answers { version, change, waiting, .. } = self.answers;
        let Waiting { arrived, deadline, .. } = waiting?;
        Some(match (change, self.admission) {
            (ListChange::Loss, _) => arrived,
            _ if !turn.cx.is_running() && self.stopping.is_empty() => arrived,
            (ListChange::Gain(_), Admission::Admitted(_)) if self.shards.len() >= self.quota => arrived,
            (ListChange::Gain(at), Admission::Admitted(_)) => match version {
                None if is_planned && self.claiming.is_empty() => arrived,
                None => at.min(deadline.after(REPLY_TIMEOUT)),
                Some(_) => at.min(deadline),
            },
            (_, Admission::Admitted(_) | Admission::Delayed(_)) => deadline,
            (_, Admission::New | Admission::Claiming(_) | Admission::Written(_) | Admission::Checking(_)) => {
                deadline.after(REPLY_TIMEOUT)
            }
        })
    }

    /// Answers the request that waits, if there is one.
    pub fn answer(&mut self, turn: &mut Turn<'_>, versions: &mut u64) {
        let Some(Waiting { ticket, valid_for, arrived, .. }) = self.answers.waiting else { return };
        let promised = match self.right(turn) {
            Ok(right) => right.min(valid_for),
            Err(reason) => return self.answers.refuse(turn, ShardReply::Unknown(reason)),
        };
        self.keep_stopping(turn, promised);
        let (now, answers) = (turn.now.boot, &mut self.answers);
        let number = answers.version.filter(|_| answers.change == ListChange::Nothing).unwrap_or_else(|| {
            *versions += 1;
            *versions
        });
        (answers.version, answers.change, answers.waiting) = (Some(number), ListChange::Nothing, None);
        (answers.half_at, answers.kept_until) = (now.after(promised / 2), now.after(valid_for));
        answers.promised_until = answers.promised_until.max(now.after(promised));
        for stopping in &mut self.stopping {
            stopping.left_out_in.get_or_insert(number);
        }
        for shard in self.shards.values_mut() {
            shard.is_known = true;
        }
        let list = ShardList {
            shards: self.shards.iter().map(|(index, shard)| (*index, shard.token)).collect(),
            stopping: self.list_stopping(turn, promised),
            epoch: turn.cx.settings.epoch,
            waited: now.since(arrived),
            valid_for: promised,
            version: ListVersion { process: turn.cx.settings.seed, number },
        };
        reply(turn, ticket, ShardReply::Listed(list));
    }

    /// For how long its list may be valid.
    fn right(&self, turn: &Turn<'_>) -> Result<Duration, UnknownReason> {
        let of_membership = self.right_of_membership(turn);
        let can_keep_stopping = !self.stopping.is_empty() && of_membership.as_millis() > 0;
        match self.admission {
            // An empty list promises nothing.
            _ if self.shards.is_empty() && self.answers.change == ListChange::Loss && !can_keep_stopping => {
                return Ok(Duration::MAX);
            }
            Admission::Delayed(_) if turn.cx.is_running() => return Ok(Duration::MAX),
            Admission::Admitted(_) => {}
            _ if !turn.cx.is_running() => return Err(UnknownReason::Stopping),
            Admission::Delayed(_)
            | Admission::New
            | Admission::Claiming(_)
            | Admission::Written(_)
            | Admission::Checking(_) => {
                return Err(turn.cx.why_no_claim(turn.now).unwrap_or_else(|| turn.cx.why_no_answer()));
            }
        }
        let shards = self.group.shards();
        let of_shards = self.shards.iter().map(|(index, shard)| turn.right(&shards.slot(*index), shard.token));
        let time_left = if self.shards.is_empty() { Duration::MAX } else { turn.cx.time_left(turn.now.boot) };
        Some(of_shards.fold(of_membership.min(time_left), Duration::min))
            .filter(|it| it.as_millis() > 0)
            .ok_or(UnknownReason::Jeopardy)
    }

    pub fn right_of_membership(&self, turn: &Turn<'_>) -> Duration {
        let Admission::Admitted(membership) = self.admission else { return Duration::ZERO };
        turn.right(&self.group.members().slot(membership.index), membership.token)
    }
}
