//! One trial: everything works, faults strike, they are repaired, and everything works again. Then the answers of this
//! time are judged.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::Moment;
use support::audit::ObservedTerm;

use super::catalogue::FaultKind;
use super::counter::IncrementGuard;
use super::heal::{Undo, heal};
use super::limits::{AnswerPromise, bound_of_mixture};
use super::scene::{FIRST_WITH_PROXIES, TestBed};
use super::strike::{InjectedFault, UsedTargets, strike};
use super::theft::had_not_released;
use super::verdict::{TrialFindings, look_back};
use super::witness::KeyEnd;
use crate::access::Security;
use support::Random;

/// In a mixture, each fault strikes at most this long after the one before.
const STAGGER: Duration = Duration::from_millis(1500);
/// How long a trial waits for the next leader before it fails. Above every bound.
const PATIENCE: Duration = Duration::from_secs(60);
/// How often a leader without proxies is asked to resign until one with proxies leads: four times the length of the
/// line.
const RESIGNATIONS: usize = 20;

/// The faults that are in force, each with the steps that end it.
type OpenFaults = Vec<(InjectedFault, Vec<Undo>)>;

/// A trial that is over.
#[derive(Clone, Debug)]
pub struct FaultTrial {
    /// The number of the trial, from 1.
    pub number: usize,
    /// Whether the members authenticated their clients.
    pub security: Security,
    /// The faults.
    pub parts: Vec<InjectedFault>,
    /// Before the first fault.
    pub begin: Moment,
    /// After the last fault was repaired.
    pub healed: Moment,
    /// When everything worked again.
    pub end: Moment,
    /// How long the time without a leader may be.
    pub bound: Duration,
    /// What the answers promise.
    pub promise: AnswerPromise,
    /// What was seen.
    pub seen: TrialFindings,
}

impl FaultTrial {
    /// Whether this moment belongs to the time that the trial judges.
    pub fn covers(&self, moment: Moment) -> bool {
        self.begin < moment && moment <= self.end
    }

    /// Whether a fault removed the lock of this reign from a leader that had not released it. `end` tells how the lock
    /// key ended. The operator's faults record the terms whose lock they removed. An old etcd can remove a
    /// lock after it has been woken up.
    pub fn took(&self, reign: &ObservedTerm, end: Option<KeyEnd>) -> bool {
        let Some(end) = end.filter(|_| self.promise == AnswerPromise::Bounded) else { return false };
        let woken = |part: &InjectedFault| {
            part.kind.wakes_up_late()
                && part.in_force < end.gone
                && self.covers(end.gone)
                && had_not_released(reign, end)
        };
        self.parts.iter().any(|part| part.locks.contains(&reign.term.1) || woken(part))
    }

    /// Whether a fault keeps this sidecar from learning something or acting on it.
    pub fn hits(&self, sidecar: &str) -> bool {
        // After the rotation of a certificate or a token, all sidecars start their watches again.
        self.parts.iter().any(|part| part.kind.needs_authentication() || part.sidecars.contains(&sidecar))
    }

    /// Whether the trial had this fault, and the fault had a target.
    pub fn was_struck_by(&self, kind: FaultKind) -> bool {
        self.parts.iter().any(|part| part.kind == kind && part.has_hit)
    }

    /// The trial in one line: its faults, and their effect.
    pub fn summary(&self) -> String {
        let Self { number, security, bound, seen: TrialFindings { failovers, leaderless, .. }, .. } = self;
        let (leaderless, bound) = (leaderless.as_secs_f64(), bound.as_secs_f64());
        let effect = format!("{failovers} failovers, {leaderless:.2} s without a leader (bound {bound:.1} s)");
        format!("trial {number} ({security:?}): {}; {effect}", self.story())
    }

    /// The names of the faults, with their targets.
    pub fn story(&self) -> String {
        self.parts.iter().map(|part| format!("{}: {}", part.kind.name(), part.whom)).collect::<Vec<_>>().join(" + ")
    }
}

/// What a trial needs to know about its run.
pub struct TrialContext {
    /// Its number.
    pub number: usize,
    /// Whether the members authenticate their clients.
    pub security: Security,
    /// This etcd revokes live leases when its leader wakes up.
    pub revokes_live_leases: bool,
    /// Guarded increments lost before this trial.
    pub lost_before: u64,
}

/// Runs one trial with these faults.
///
/// # Errors
/// When a fault cannot be caused or repaired, or not everything works again in time.
pub async fn trial(
    kinds: &[FaultKind],
    terms: &TrialContext,
    scene: &mut TestBed,
    random: &mut Random,
) -> Result<FaultTrial> {
    scene.wait_until_well().await?;
    if kinds.iter().any(|kind| kind.needs_proxies()) {
        let steered = elect_leader_with_proxies(scene).await?;
        ensure!(steered, "no sidecar with proxies leads after {RESIGNATIONS} resignations");
    }
    let begin = Moment::now();
    let struck = strike_all(kinds, scene, random).await?;
    let parts = heal_in_time(struck, scene, random).await?;
    let healed = Moment::now();
    let has_led = scene.observers.wait_for(healed.after(PATIENCE), |seen| seen.has_led_since(healed));
    ensure!(has_led, "no sidecar leads within {PATIENCE:?} after the repair");
    scene.wait_until_well().await?;
    let lasted = healed.since(begin);
    let bound = match kinds {
        [kind] => kind.bound(lasted),
        kinds => bound_of_mixture(kinds, lasted),
    };
    let promises = kinds.iter().map(|kind| kind.promise(terms.revokes_live_leases));
    let promise = if promises.into_iter().any(|it| it == AnswerPromise::Bounded) {
        AnswerPromise::Bounded
    } else {
        AnswerPromise::Whole
    };
    let seen = TrialFindings::default();
    let (number, security, end) = (terms.number, terms.security, Moment::now());
    let mut trial = FaultTrial { number, security, parts, begin, healed, end, bound, promise, seen };
    let key_end = |reign: &ObservedTerm| scene.key_end(reign);
    trial.seen = look_back(&trial, &scene.observers.judge(), key_end, scene.observers.held_up(begin, Moment::now()));
    count_losses(&mut trial, terms, scene).await?;
    Ok(trial)
}

/// Asks leaders to resign until one with proxies leads. Returns whether one does.
///
/// # Errors
/// When not everything works, or a leader does not answer.
pub async fn elect_leader_with_proxies(scene: &TestBed) -> Result<bool> {
    for _ in 0..RESIGNATIONS {
        scene.wait_until_well().await?;
        let leader = scene.leader().context("no sidecar leads, although everything works")?;
        if leader >= FIRST_WITH_PROXIES {
            return Ok(true);
        }
        // The cool-down is short, so that the sidecar is in line again before the trial begins.
        let status = scene.stations[leader].sidecar.resign("1s")?;
        ensure!(matches!(status, 202 | 409), "resign: {status}");
    }
    Ok(false)
}

async fn strike_all(kinds: &[FaultKind], scene: &mut TestBed, random: &mut Random) -> Result<OpenFaults> {
    let mut taken = UsedTargets::default();
    let mut struck = Vec::new();
    for kind in kinds {
        if !struck.is_empty() {
            tokio::time::sleep(random.between(Duration::ZERO, STAGGER)).await;
        }
        let one = strike(*kind, scene, random, &mut taken).await;
        struck.push(one.with_context(|| format!("cannot cause the fault: {}", kind.name()))?);
    }
    Ok(struck)
}

/// Repairs each fault when its time is over, in the order in which they end.
async fn heal_in_time(struck: OpenFaults, scene: &mut TestBed, random: &mut Random) -> Result<Vec<InjectedFault>> {
    let mut due = Vec::new();
    for (fault, undo) in struck {
        let (least, most) = fault.kind.lasts();
        due.push((fault.in_force.after(random.between(least, most)), fault, undo));
    }
    due.sort_by_key(|(end, ..)| *end);
    let mut parts = Vec::new();
    let mut later = Vec::new();
    for (end, fault, undo) in due {
        tokio::time::sleep(end.remaining()).await;
        let (for_the_end, now): (Vec<_>, Vec<_>) = undo.into_iter().partition(Undo::needs_a_quorum);
        later.extend(for_the_end);
        parts.push(InjectedFault { in_force: Moment::now(), ..fault });
        heal(now, scene).await?;
    }
    heal(later, scene).await?;
    Ok(parts)
}

async fn count_losses(trial: &mut FaultTrial, terms: &TrialContext, scene: &TestBed) -> Result<()> {
    let counted = scene.counted(IncrementGuard::Term).await?;
    trial.seen.lost = counted.lost().saturating_sub(terms.lost_before);
    if trial.seen.lost > 0 {
        trial.seen.violations.push(format!("{} guarded increments were lost: {counted:?}", trial.seen.lost));
    }
    if counted.acknowledged > counted.applied {
        trial.seen.violations.push(format!("acknowledged increments were not applied: {counted:?}"));
    }
    Ok(())
}
