//! The watch of the record, which is replaced when it ends or falls silent.

use std::time::Duration;

use bellwether_types::backoff::Backoff;
use bellwether_types::ids::{Revision, WatchId};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use crate::effect::Effect;
use crate::notice::Notice;
use crate::outbox::Outbox;
use crate::record::{RecordEffect, RecordError, RecordKind};

/// A watch that has lasted this long is replaced without a pause. Shorter ones are tried about this often in the end.
const USEFUL_DURATION: Duration = Duration::from_secs(10);
/// The times between the starts of short watches. The first is short, because most failures are one broken connection.
const WATCH_BACKOFF: Backoff = Backoff::new(Duration::from_millis(500), USEFUL_DURATION);
/// A watch that has reported nothing for this long is replaced, because its connection may have been dropped silently.
/// This is also the longest `Retry-After` that delays a watch.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(60);

#[derive(Clone, Debug)]
pub struct RecordWatch {
    kind: RecordKind,
    state: State,
    backoff: Backoff,
}

#[derive(Clone, Copy, Debug)]
enum State {
    /// A read must come first, because the known version may be too old for a watch, or from before a restore.
    NeedsRead {
        open_at: Instant,
    },
    Closed {
        open_at: Instant,
    },
    Open {
        id: WatchId,
        opened: Instant,
        /// The watch is replaced if it reports nothing until then.
        report_by: Instant,
        /// A watch of a file or a row says when it has begun to work. Behind a pooler it never does.
        works: bool,
    },
}

impl RecordWatch {
    pub const fn new(now: Instant, kind: RecordKind) -> Self {
        Self { kind, state: State::NeedsRead { open_at: now }, backoff: WATCH_BACKOFF }
    }

    /// Opens the watch at the known version, or closes a silent one, if that is due.
    pub fn advance(&mut self, now: Instant, version: Option<Revision>, out: &mut Outbox) {
        match (self.state, version) {
            (State::Closed { open_at }, Some(from)) if now >= open_at => {
                let id = out.next_watch();
                self.state =
                    State::Open { id, opened: now, report_by: now.after(SILENCE_MAX), works: self.kind.is_lease() };
                out.push(Effect::Record(RecordEffect::Watch { watch: id, from }));
            }
            (State::Open { report_by, .. }, _) if now >= report_by => self.replace(now, out),
            (State::NeedsRead { .. } | State::Closed { .. } | State::Open { .. }, _) => {}
        }
    }

    pub const fn on_event(&mut self, now: Instant) {
        if let State::Open { report_by, works, .. } = &mut self.state {
            (*report_by, *works) = (now.after(SILENCE_MAX), true);
        }
    }

    /// A response has shown a change, which a watch that works reports by this instant.
    pub fn expect_event_by(&mut self, at: Instant) {
        if let State::Open { report_by, .. } = &mut self.state
            && !Sabotage::NoWatchCheck.is_on()
        {
            *report_by = at.min(*report_by);
        }
    }

    pub const fn on_read(&mut self) {
        if let State::NeedsRead { open_at } = self.state {
            self.state = State::Closed { open_at };
        }
    }

    /// Delays only the next watch: reads and writes may work although watches do not.
    pub fn on_ended(&mut self, now: Instant, error: Option<RecordError>, out: &mut Outbox) {
        let asked = error.as_ref().and_then(|error| error.retry_after).unwrap_or_default().min(SILENCE_MAX);
        let open_at = self.next_open_at(now, out).max(now.after(asked));
        self.state = if error.is_some() { State::NeedsRead { open_at } } else { State::Closed { open_at } };
        if let Some(error) = error.filter(|_| !self.kind.is_lease()) {
            out.report(Notice::WatchFailed(error.message));
        }
    }

    pub fn replace(&mut self, now: Instant, out: &mut Outbox) {
        if let State::Open { id, .. } = self.state {
            out.push(Effect::Record(RecordEffect::Unwatch(id)));
            self.state = State::NeedsRead { open_at: self.next_open_at(now, out) };
        }
    }

    fn next_open_at(&mut self, now: Instant, out: &mut Outbox) -> Instant {
        if let State::Open { opened, .. } = self.state
            && now.since(opened) < USEFUL_DURATION
            && !Sabotage::NoWatchPause.is_on()
        {
            return opened.after(self.backoff.next_random(&mut out.random));
        }
        self.backoff.reset();
        now
    }

    pub fn is_current(&self, watch: WatchId) -> bool {
        matches!(self.state, State::Open { id, .. } if id == watch)
    }

    pub const fn works(&self) -> bool {
        matches!(self.state, State::Open { works: true, .. })
    }

    pub const fn needs_read_at(&self) -> Option<Instant> {
        if let State::NeedsRead { open_at } = self.state { Some(open_at) } else { None }
    }

    pub const fn deadline(&self) -> Option<Instant> {
        match self.state {
            State::NeedsRead { .. } => None,
            State::Closed { open_at: due } | State::Open { report_by: due, .. } => Some(due),
        }
    }
}
