//! The report of a run, in Markdown.

use super::catalogue::FaultKind;
use super::lane::PollingPace;
use super::run::RunResults;
use super::trial::FaultTrial;
use super::verdict::OverlapTime;

const WORDS: &str = "*Certain* overlap: two sidecars led at the same time, no matter when between request and answer each \
    of them decided. *Possible* overlap: the answers do not rule it out. *Theft*: an operator, or an old etcd, deletes \
    the lock of a leader that has not released it. Two leaders may then overlap until the watch event arrives, but not \
    after `until`.";
const TABLE_HEAD: &str = "| fault | what is done | trials | failovers | thefts | overlap: certain / possible | longest \
    without a leader / its bound |\n|---|---|---:|---:|---:|---:|---:|";

/// The totals of the run, in one line.
pub fn totals(story: &RunResults) -> String {
    let RunResults { trials, guarded, unguarded, .. } = story;
    let stolen: OverlapTime = trials.iter().map(|trial| trial.seen.stolen).sum();
    let together = trials.iter().map(|trial| trial.seen.together).sum::<OverlapTime>() + story.between;
    let faults = trials.iter().flat_map(|trial| &trial.parts).filter(|part| part.has_hit).count();
    let failovers: usize = trials.iter().map(|trial| trial.seen.failovers).sum();
    let parts = [
        format!("{} trials in {:.0?}", trials.len(), story.end.since(story.begin)),
        format!("{faults} faults, {failovers} failovers"),
        format!("overlap, certain / possible: {}, by theft {}", millis(together), millis(stolen)),
        format!("{} guarded increments, {} lost", guarded.acknowledged, guarded.lost()),
        format!("{} unguarded, {} lost", unguarded.acknowledged, unguarded.lost()),
        format!("{} violations", story.violations.len()),
    ];
    parts.join("; ")
}

/// The whole report.
pub fn markdown(story: &RunResults) -> String {
    let violation = |(violation, number)| format!("{number}. {violation} ([logs](violation-{number}.log))\n");
    let trial = |trial: &FaultTrial| format!("- {:.0?}: {}\n", trial.begin.since(story.begin), trial.summary());
    let (alone, mixed): (Vec<_>, Vec<_>) = story.trials.iter().partition(|trial| trial.parts.len() == 1);
    let parts = [
        format!("# Mixed faults\n\n**{}**", totals(story)),
        story.violations.iter().zip(1..).map(violation).collect(),
        format!("etcd {}. Picture: [timeline.svg](timeline.svg). To repeat: `{}`", story.etcd_version, command(story)),
        polling(story),
        WORDS.to_owned(),
        format!("## Single faults\n\n{}", table(&alone)),
        format!("## Two or three faults together\n\n{}", table(&mixed)),
        format!("## Every trial\n\n{}", story.trials.iter().map(trial).collect::<String>()),
    ];
    parts.join("\n\n")
}

/// The command that repeats this order of faults.
fn command(story: &RunResults) -> String {
    let plan = &story.plan;
    let command = format!("make faults DURATION={}s SEED={}", plan.duration.as_secs(), plan.seed);
    if plan.kinds == FaultKind::ALL {
        return command;
    }
    format!("{command} ONLY='{}'", plan.kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(","))
}

/// How closely the sidecars were polled.
fn polling(story: &RunResults) -> String {
    let pace = story.lanes.iter().map(|lane| lane.pace).fold(PollingPace::default(), PollingPace::and);
    let PollingPace { requests, intervals, prompt, longest } = pace;
    format!(
        "{requests} requests to `/leader`, {} of them answered 200. Of {intervals} requests that followed an answered \
         one, {prompt} were sent within 5 ms of it. The longest such interval was {longest:.0?}.",
        story.leading
    )
}

/// One row for each fault, also for those that the run was too short for.
fn table(trials: &[&FaultTrial]) -> String {
    let mut rows = vec![TABLE_HEAD.to_owned()];
    for kind in FaultKind::ALL {
        let struck: Vec<_> = trials.iter().copied().filter(|trial| trial.was_struck_by(kind)).collect();
        rows.push(format!("| {} | {} | {} |", kind.name(), kind.means(), cells(&struck)));
    }
    rows.push(format!("| **all** | each trial once | {} |", cells(trials)));
    rows.join("\n")
}

fn cells(trials: &[&FaultTrial]) -> String {
    let share = |trial: &FaultTrial| trial.seen.leaderless.div_duration_f64(trial.bound);
    let closest_to_its_bound = trials.iter().max_by(|a, b| share(a).total_cmp(&share(b)));
    let (longest, bound) = closest_to_its_bound.map(|trial| (trial.seen.leaderless, trial.bound)).unwrap_or_default();
    let failovers: usize = trials.iter().map(|trial| trial.seen.failovers).sum();
    let thefts: usize = trials.iter().map(|trial| trial.seen.thefts).sum();
    let overlap = millis(trials.iter().map(|trial| trial.seen.together + trial.seen.stolen).sum());
    let (longest, bound) = (longest.as_secs_f64(), bound.as_secs_f64());
    format!("{} | {failovers} | {thefts} | {overlap} | {longest:.2} / {bound:.2} s", trials.len())
}

fn millis(overlap: OverlapTime) -> String {
    format!("{} / {} ms", overlap.certain.as_millis(), overlap.possible.as_millis())
}
