//! A run: one trial after another until the time is over, then the report. A run has several acts, each with its own
//! scene. In every other act the etcd members authenticate their clients.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, bail};
use support::Moment;

use super::catalogue::{FaultKind, can_be_combined};
use super::counter::{CounterTotals, IncrementGuard};
use super::judge::LeadershipJudgement;
use super::lane::SidecarLane;
use super::scene::{TestBed, TestHosts};
use super::trial::{FaultTrial, TrialContext, trial};
use super::verdict::{OverlapTime, look_between};
use super::{report, timeline};
use crate::access::Security;
use crate::group::figure;
use support::{Deck, Random};

/// Every third trial is a mixture of faults.
const MIXTURE_INTERVAL: usize = 3;
/// The longest duration of an act. So each scene sees dozens of faults, and a long run has many scenes.
const ACT_DURATION_MAX: Duration = Duration::from_secs(600);
/// The run ends after this many violations. More would show nothing new, and each violation has its own file with logs.
const VIOLATIONS_MAX: usize = 20;

/// What a run does.
#[derive(Clone, Debug)]
pub struct RunPlan {
    /// For how long new trials are started.
    pub duration: Duration,
    /// Decides the order and the parameters of the faults.
    pub seed: u64,
    /// The faults to select from.
    pub kinds: Vec<FaultKind>,
    /// The folder for the report.
    pub folder: PathBuf,
}

/// What a run has seen.
pub struct RunResults {
    pub plan: RunPlan,
    /// Before the first trial.
    pub begin: Moment,
    /// After the last.
    pub end: Moment,
    pub etcd_version: String,
    pub trials: Vec<FaultTrial>,
    /// How long two sidecars led at once outside all trials.
    pub between: OverlapTime,
    /// What every sidecar answered.
    pub lanes: Vec<SidecarLane>,
    /// How many requests were answered with 200.
    pub leading: u64,
    pub guarded: CounterTotals,
    pub unguarded: CounterTotals,
    /// The violations. Each names its trial, if it was found in one.
    pub violations: Vec<String>,
}

/// The faults for one kind of act, from which the trials draw.
struct Decks {
    security: Security,
    /// The faults that only this kind of act has. Each act begins with them.
    own: Vec<FaultKind>,
    alone: Deck<FaultKind>,
    mixed: Deck<FaultKind>,
}

impl Decks {
    fn of(security: Security, kinds: &[FaultKind]) -> Self {
        let (own, common): (Vec<_>, Vec<_>) = kinds.iter().partition(|kind| kind.needs_authentication());
        let own = if security == Security::Secured { own } else { Vec::new() };
        let mixed = [common.as_slice(), &own].concat();
        Self { security, own, alone: Deck::of(&common), mixed: Deck::of(&mixed) }
    }

    fn is_empty(&self) -> bool {
        self.mixed.is_empty()
    }

    /// Two or three faults that can strike together.
    fn mixture(&mut self, random: &mut Random) -> Vec<FaultKind> {
        let size = 2 + random.below(2);
        let mut kinds = Vec::new();
        while kinds.len() < size {
            kinds.push(self.mixed.deal(random));
            if !can_be_combined(&kinds) {
                kinds.pop();
            }
        }
        kinds
    }
}

struct FaultRun<'a> {
    plan: &'a RunPlan,
    random: Random,
    story: RunResults,
}

/// Runs, writes the report, and returns the violations.
///
/// # Errors
/// When the report or a log cannot be written. Other failures end the run early and count as a violation.
pub async fn run(plan: &RunPlan) -> Result<Vec<String>> {
    figure("faults", format_args!("for {:?}, seed {}", plan.duration, plan.seed));
    fs::create_dir_all(&plan.folder)?;
    // Removes the logs of an earlier run.
    for number in 1..=2 * VIOLATIONS_MAX + 1 {
        fs::remove_file(violation_log(plan, number)).ok();
    }
    let mut run = FaultRun { plan, random: Random::seeded(plan.seed), story: RunResults::begin(plan) };
    // The report is written in any case: a run that ends early has results, too.
    if let Err(error) = run.acts().await {
        run.found(&format!("the run ended early: {error:#}"), "")?;
    }
    let mut story = run.story;
    story.end = Moment::now();
    fs::write(plan.folder.join("report.md"), report::markdown(&story))?;
    fs::write(plan.folder.join("timeline.svg"), timeline::svg(&story))?;
    figure("report", plan.folder.join("report.md").display());
    figure("totals", report::totals(&story));
    Ok(story.violations)
}

impl RunResults {
    fn begin(plan: &RunPlan) -> Self {
        Self {
            plan: plan.clone(),
            begin: Moment::now(),
            end: Moment::now(),
            etcd_version: String::new(),
            trials: Vec::new(),
            between: OverlapTime::default(),
            lanes: Vec::new(),
            leading: 0,
            guarded: CounterTotals::default(),
            unguarded: CounterTotals::default(),
            violations: Vec::new(),
        }
    }
}

impl FaultRun<'_> {
    /// Runs the acts one after the other. All have the same length, and they alternate between no security and
    /// security.
    async fn acts(&mut self) -> Result<()> {
        let mut decks: Vec<_> = [Security::Open, Security::Secured].map(|it| Decks::of(it, &self.plan.kinds)).into();
        decks.retain(|decks| !decks.is_empty());
        let round = ACT_DURATION_MAX * u32::try_from(decks.len())?;
        let rounds = self.plan.duration.as_millis().div_ceil(round.as_millis()).max(1);
        let acts = usize::try_from(rounds)? * decks.len();
        let ground = TestHosts::new()?;
        for act in 0..acts {
            let decks_of_act = act % decks.len();
            let over = self.story.begin.after(self.plan.duration * u32::try_from(act + 1)? / u32::try_from(acts)?);
            let mut scene = TestBed::begin(&ground, decks[decks_of_act].security, None).await?;
            let ended = self.trials(&mut scene, &mut decks[decks_of_act], over).await;
            self.look_back(scene).await?;
            ended?;
            if self.story.violations.len() >= VIOLATIONS_MAX {
                bail!("stopped after {VIOLATIONS_MAX} violations");
            }
        }
        Ok(())
    }

    async fn trials(&mut self, scene: &mut TestBed, decks: &mut Decks, over: Moment) -> Result<()> {
        let security = decks.security;
        self.story.etcd_version =
            scene.etcd.ask(async |mut client| Ok(client.status().await?.version().to_owned())).await?;
        let revokes_live_leases = scene.etcd.trusts_a_stalled_leader().await?;
        let mut own = decks.own.clone();
        let mut lost_before = 0;
        while !over.passed() {
            let number = self.story.trials.len() + 1;
            let mixes = number.is_multiple_of(MIXTURE_INTERVAL) && self.plan.kinds.len() == FaultKind::ALL.len();
            let kinds = match own.pop() {
                Some(kind) => vec![kind],
                None if mixes => decks.mixture(&mut self.random),
                None if decks.alone.is_empty() => {
                    own.clone_from(&decks.own);
                    continue;
                }
                None => vec![decks.alone.deal(&mut self.random)],
            };
            let terms = TrialContext { number, security, revokes_live_leases, lost_before };
            let trial = match trial(&kinds, &terms, scene, &mut self.random).await {
                Ok(trial) => trial,
                Err(error) => {
                    let what = format!("trial {number} ({security:?}): {kinds:?} ended the run: {error:#}");
                    self.found(&what, &scene.logs())?;
                    bail!("trial {number} failed");
                }
            };
            lost_before += trial.seen.lost;
            let at = trial.begin.since(self.story.begin);
            figure(&format!("{} s of {}", at.as_secs(), self.plan.duration.as_secs()), trial.summary());
            for violation in &trial.seen.violations {
                self.found(&format!("trial {number} ({}): {violation}", trial.story()), &scene.logs())?;
            }
            self.story.trials.push(trial);
            if self.story.violations.len() >= VIOLATIONS_MAX {
                bail!("stopped after {VIOLATIONS_MAX} violations");
            }
        }
        Ok(())
    }

    /// Records a violation, with all logs of that time.
    fn found(&mut self, what: &str, logs: &str) -> Result<()> {
        let number = self.story.violations.len() + 1;
        let at = Moment::now().since(self.story.begin);
        let now = jiff::Timestamp::now();
        let what = format!("after {at:.1?} of the run ({now:.3}), seed {}: {what}", self.plan.seed);
        let file = violation_log(self.plan, number);
        fs::write(&file, format!("{what}\n\n{logs}"))?;
        figure("VIOLATION", format_args!("{what}; logs: {}", file.display()));
        self.story.violations.push(what);
        Ok(())
    }

    /// Collects the results of an act.
    async fn look_back(&mut self, mut scene: TestBed) -> Result<()> {
        scene.rest();
        let judgement = scene.observers.judge();
        self.look_between(&scene, &judgement)?;
        // After an act that ended early, etcd may not answer. Then there is nothing to count, and this is not a further
        // violation.
        let guarded = scene.counted(IncrementGuard::Term).await.unwrap_or_default();
        let unguarded = scene.counted(IncrementGuard::None).await.unwrap_or_default();
        if !guarded.adds_up() && guarded.applied > 0 {
            self.found(&format!("the guarded counter does not add up: {guarded:?}"), &scene.logs())?;
        }
        if guarded.lost() > 0 && self.story.trials.iter().all(|trial| trial.seen.lost == 0) {
            self.found(&format!("guarded increments were lost: {guarded:?}"), &scene.logs())?;
        }
        let story = &mut self.story;
        story.guarded = story.guarded.and(guarded);
        story.unguarded = story.unguarded.and(unguarded);
        story.lanes.extend(scene.observers.lanes());
        story.leading += judgement.leading;
        Ok(())
    }

    /// Judges what no trial has judged: the time between trials, and pairs of reigns that changed after their trial.
    fn look_between(&mut self, scene: &TestBed, judgement: &LeadershipJudgement) -> Result<()> {
        let held_up = |begin: Moment, end: Moment| scene.observers.held_up(begin, end);
        let between = look_between(&self.story.trials, judgement, |reign| scene.key_end(reign), held_up);
        for (known, violation) in between.violations.into_iter().take(VIOLATIONS_MAX) {
            let at = known.since(self.story.begin);
            self.found(&format!("outside all trials, {at:.3?} after the start: {violation}"), &scene.logs())?;
        }
        self.story.between = self.story.between + between.together;
        Ok(())
    }
}

fn violation_log(plan: &RunPlan, number: usize) -> PathBuf {
    plan.folder.join(format!("violation-{number}.log"))
}
