//! Follows the terms that the lock shows, and reports the end of each one. The `term_ends.rs` of each lock judges how a
//! term ended. In etcd that takes some requests, so the verdict can come after the next term has begun.
//!
//! The verdict is inferred. It can be unknown if this candidate was frozen, partitioned or far back in the line, or if
//! the lock was edited. A leader's own release can count as the deputy's if the leader had trouble reaching the store.

use std::time::Duration;

use bellwether_types::time::Instant;
use bellwether_types::timings::default_keepalive_interval;

use super::force_release::watch_time;
use super::heartbeat::HeartbeatEvent;
use super::notice::Notice;
use super::term_end::{Leaderless, TermEnd};
use super::view::{KnownLeader, RECENT_TERMS_MAX, RecentTerm};

/// The driver gives the candidate a turn every second. After a longer pause, the process must have been frozen.
const TURN_PAUSE_MAX: Duration = Duration::from_secs(2);
/// For this long after a freeze or an outage, the events that arrive may have been waiting.
const CATCH_UP_TIME: Duration = Duration::from_secs(1);
/// A heartbeat port counts as dead after this many failures since the leader's last sign of life. A standby retries that
/// often within a second after a crash, but only every few seconds if a firewall has always blocked the port.
const PORT_FAILURES_MIN: u32 = 4;
/// The failures must also have lasted this long. That is less than the shortest failover time, and more than the news of a
/// release needs after the leader's exit.
const PORT_FAILURE_TIME_MIN: Duration = Duration::from_millis(1500);

/// The shortest silence of a holder after which `bellwether force-release` releases a lock with this lease.
pub(super) fn forced_silence_min(lease: Duration, has_heartbeat: bool) -> Duration {
    watch_time(default_keepalive_interval(lease, has_heartbeat))
}

/// What a lock has found out about the end of a term.
#[derive(Clone, Copy, Debug)]
pub(super) struct Verdict {
    pub(super) how: TermEnd,
    /// When the store last showed that the leader was alive.
    pub(super) alive_at: Option<Instant>,
}

/// How this candidate saw a term begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Beginning {
    /// It acquired the lock itself.
    Own,
    /// A watch reported the change at once.
    Watched,
    /// The term may have begun earlier, or others may have come before it.
    Late,
}

#[derive(Clone, Debug)]
struct CurrentTerm {
    leader: KnownLeader,
    /// When the leader last pinged this candidate, or when this candidate last led.
    alive_at: Option<Instant>,
    /// When the connections to its heartbeat port began to fail, and how many have failed.
    port_failures: Option<(Instant, u32)>,
}

/// A term about which something remains to be reported.
#[derive(Clone, Debug)]
struct EndedTerm {
    term: CurrentTerm,
    over_at: Instant,
    is_released_here: bool,
    verdict: Option<Verdict>,
    is_verdict_reported: bool,
    next: Option<(Instant, Beginning)>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct TermLog {
    current: Option<CurrentTerm>,
    /// The oldest comes first.
    ended: Vec<EndedTerm>,
    last_turn: Option<Instant>,
    /// When this candidate was last frozen, or without its store.
    absent_at: Option<Instant>,
}

impl TermLog {
    /// Must be called before the candidate handles an input.
    pub(super) fn on_input(&mut self, now: Instant, lacks_store: bool, leads: bool) {
        let was_frozen = self.last_turn.replace(now).is_some_and(|last| now.since(last) > TURN_PAUSE_MAX);
        if was_frozen || lacks_store {
            self.absent_at = Some(now);
        }
        if let Some(term) = self.current.as_mut().filter(|_| leads) {
            term.alive_at = Some(now);
        }
    }

    /// Whether this candidate has been running and connected from this instant on, so that events reached it in time.
    pub(super) fn is_present_since(&self, since: Instant) -> bool {
        self.absent_at.is_none_or(|at| at.after(CATCH_UP_TIME) < since)
    }

    pub(super) fn on_heartbeat(&mut self, now: Instant, event: &HeartbeatEvent) {
        let is_present = self.is_present_since(now);
        let Some(term) = self.current.as_mut().filter(|_| is_present) else { return };
        match event {
            HeartbeatEvent::Pinged(..) => (term.alive_at, term.port_failures) = (Some(now), None),
            HeartbeatEvent::Closed(..) => {
                let (_, count) = term.port_failures.get_or_insert((now, 0));
                *count = count.saturating_add(1);
            }
            HeartbeatEvent::Heard(..) | HeartbeatEvent::CallerGone(_) => {}
        }
    }

    pub(super) const fn on_renewal(&mut self) {
        if let Some(term) = &mut self.current {
            term.port_failures = None;
        }
    }

    /// Whether the leader's heartbeat port suggests that its process ended some time ago.
    pub(super) fn is_port_dead(&self, now: Instant) -> bool {
        let failures = self.current.as_ref().and_then(|term| term.port_failures);
        failures.is_some_and(|(first, count)| count >= PORT_FAILURES_MIN && now.since(first) >= PORT_FAILURE_TIME_MIN)
    }

    pub(super) fn awaits_next_term(&self) -> bool {
        self.ended.last().is_some_and(|ended| ended.next.is_none())
    }

    pub(super) fn begin(&mut self, now: Instant, leader: KnownLeader, beginning: Beginning) {
        if let Some(last) = self.ended.last_mut() {
            last.next.get_or_insert((now, beginning));
        }
        self.current = Some(CurrentTerm { leader, alive_at: None, port_failures: None });
    }

    /// The current term was over at `over_at` at the latest. `is_released_here`: this candidate ended it as the deputy.
    pub(super) fn end(&mut self, over_at: Instant, is_released_here: bool) {
        let Some(term) = self.current.take() else { return };
        if self.ended.len() == RECENT_TERMS_MAX {
            self.ended.remove(0);
        }
        self.ended.push(EndedTerm {
            term,
            over_at,
            is_released_here,
            verdict: None,
            is_verdict_reported: false,
            next: None,
        });
    }

    pub(super) fn judge(&mut self, leader: &KnownLeader, verdict: Verdict) {
        if let Some(ended) = self.ended.iter_mut().rfind(|ended| ended.term.leader == *leader) {
            ended.verdict.get_or_insert(verdict);
        }
    }

    /// Writes the new facts into `recent`, and returns their notices.
    pub(super) fn report(&mut self, recent: &mut [RecentTerm]) -> Vec<Notice> {
        let mut notices = Vec::new();
        self.ended.retain_mut(|ended| {
            let Some(Verdict { how, .. }) = ended.verdict else { return true };
            let (leader, time, is_deputy) = (&ended.term.leader, ended.leaderless(), ended.is_released_here);
            if let Some(shown) = recent.iter_mut().find(|shown| shown.leader == *leader) {
                (shown.ended, shown.leaderless, shown.is_released_here) = (Some(how), time, is_deputy);
            }
            if !std::mem::replace(&mut ended.is_verdict_reported, true) {
                notices.push(Notice::TermEnded { leader: leader.clone(), how, is_deputy });
            }
            let Some((_, beginning)) = ended.next else { return true };
            let is_successor = beginning == Beginning::Own;
            notices.push(Notice::LeaderReplaced { former: leader.clone(), how, time, is_successor, is_deputy });
            false
        });
        notices
    }
}

impl EndedTerm {
    fn leaderless(&self) -> Option<Leaderless> {
        let (verdict, (next_at, beginning)) = self.verdict.zip(self.next)?;
        // The leader of a deleted lock may have led on.
        let is_certain = beginning != Beginning::Late && verdict.how != TermEnd::Unknown;
        let min = if is_certain { next_at.since(self.over_at) } else { Duration::ZERO };
        let max = verdict.alive_at.max(self.term.alive_at).map(|at| next_at.since(at).max(min));
        (max.is_some() || !min.is_zero()).then_some(Leaderless { min, max })
    }
}
