//! The Kubernetes events `became leader` and `stopped leading`, with their causes. They outlast the log of a pod that a
//! rollout deletes. Programs search for their first words.

use std::sync::Arc;
use std::time::Duration;

use bellwether_election::etcd::REVOKE_WAIT;
use bellwether_election::{Notice, PublicState, Reason, RecentTerm, TermEnd, View};
use bellwether_kubernetes_pod::PendingEvent;
use bellwether_types::ids::{Identity, Term};
use bellwether_types::time::{ClockReading, Instant};

use super::terms::{end_sentence, leaderless_sentence, rounded};
use super::transition::why_ended;

/// How long the event of a new leader waits to learn how the last term ended. In etcd that takes a few requests,
/// and after a release by a deputy also a wait between two of them.
const VERDICT_TIMEOUT: Duration = REVOKE_WAIT.saturating_add(Duration::from_secs(3));

/// Turns the notices of a candidate into these events.
#[derive(Debug)]
pub struct LeadEvents {
    identity: Identity,
    /// Why the application was last unhealthy.
    health_cause: Option<Arc<str>>,
    /// The start of a term that has no event yet.
    start: Option<Start>,
}

#[derive(Clone, Copy, Debug)]
struct Start {
    term: Term,
    reason: Reason,
    at: ClockReading,
    /// For how long nobody led, if the term continues after jeopardy.
    pause: Option<Duration>,
}

impl LeadEvents {
    /// For the candidate with this identity.
    #[must_use]
    pub const fn new(identity: Identity) -> Self {
        Self { identity, health_cause: None, start: None }
    }

    /// Remembers the cause for the step-down that may follow.
    pub fn on_health_cause(&mut self, cause: Option<Arc<str>>) {
        self.health_cause = cause;
    }

    /// Returns the events that are complete with this notice. `now` must be a new reading for each notice.
    pub fn on_notice(&mut self, notice: &Notice, now: ClockReading, view: &View) -> Vec<PendingEvent> {
        if let (Notice::TermContinued { leaderless }, Some(start)) = (notice, &mut self.start) {
            start.pause = Some(*leaderless);
        }
        let Notice::Transition { from, to, reason, term: Some(term) } = *notice else { return Vec::new() };
        if to == PublicState::Leading {
            self.start = Some(Start { term, reason, at: now, pause: None });
        }
        if from != PublicState::Leading {
            return Vec::new();
        }
        let note = format!("{} stopped leading because {}", self.identity, self.cause(reason, view));
        let began = self.start.take().map(|start| self.became_leader(start, view));
        began.into_iter().chain([PendingEvent::normal(note, now.wall, None)]).collect()
    }

    /// The event of a new leader, once the end of the term before is known or has been awaited for long enough.
    pub fn poll(&mut self, now: Instant, view: &View) -> Option<PendingEvent> {
        let start = self.start.take_if(|start| {
            term_before(start.term, view).is_none_or(|before| before.ended.is_some())
                || now.since(start.at.boot) >= VERDICT_TIMEOUT
        })?;
        Some(self.became_leader(start, view))
    }

    fn became_leader(&self, start: Start, view: &View) -> PendingEvent {
        let Start { term, reason, at, pause } = start;
        let (how, predecessor) = match (pause, term_before(term, view)) {
            (Some(pause), _) => (format!(" again; nobody led for {}", rounded(pause)), None),
            _ if reason == Reason::Inherited => (" again, after a restart of its sidecar".to_owned(), None),
            (None, None) => (", and has seen no earlier leader".to_owned(), None),
            (None, Some(RecentTerm { leader, ended, leaderless, is_released_here, .. })) => {
                let end = end_sentence(leader, ended.unwrap_or(TermEnd::Unknown), *is_released_here);
                let how = format!(": {end}; {}", leaderless_sentence(*leaderless));
                (how, Some(leader.identity.clone()).filter(|former| *former != self.identity))
            }
        };
        let epoch = if term.epoch.0 == 0 { String::new() } else { format!(" of epoch {}", term.epoch) };
        let note = format!("{} became leader in term {}{epoch}{how}", self.identity, term.token);
        PendingEvent::normal(note, at.wall, predecessor)
    }

    fn cause(&self, reason: Reason, view: &View) -> String {
        // In a deleted pod, a preStop hook may resign, and the application may end before its sidecar gets SIGTERM.
        let follows_deletion =
            matches!(reason, Reason::Stopped | Reason::Resigned | Reason::AppUnhealthy | Reason::WorkFinished);
        match &self.health_cause {
            _ if follows_deletion && view.ends_by.is_some() => {
                "its pod is being deleted, as in a rollout, a scale-down or a node drain".to_owned()
            }
            Some(cause) if reason == Reason::AppUnhealthy => format!("{}: {cause}", why_ended(reason)),
            Some(_) | None => why_ended(reason).to_owned(),
        }
    }
}

/// The term that this sidecar saw before this one.
fn term_before(term: Term, view: &View) -> Option<&RecentTerm> {
    view.recent_terms.iter().skip_while(|recent| recent.leader.term != term).find(|recent| recent.leader.term != term)
}
