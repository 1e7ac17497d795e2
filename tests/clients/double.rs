//! Turns a row into one for the packages' doubles. Worker A keeps its steps. What other workers and the sidecars do becomes
//! an order to A's double, and what they must do is left out.

use crate::step::Kind;
use crate::step::Step::{self, *};
use crate::step::Worker::A;
use crate::step::{FOUR_SHARDS, TWO_SHARDS};
use crate::trial::Version;

pub const WITH_THE_DOUBLE: Version = |kind, steps| {
    let mut mapped = vec![Double];
    for &step in steps {
        match map(kind, step, &mapped) {
            Mapping::To(step) => mapped.push(step),
            Mapping::Nothing => {}
            Mapping::Impossible => return None,
        }
    }
    has_started(&mapped).then_some(mapped)
};

enum Mapping {
    To(Step),
    /// The step has no effect on A.
    Nothing,
    /// The row is left out.
    Impossible,
}

/// Whether worker A runs after these steps.
fn has_started(steps: &[Step]) -> bool {
    steps.iter().any(|step| matches!(step, Works(A) | Waits(A) | Skips(A) | Raises(A, ..)))
}

fn map(kind: Kind, step: Step, before: &[Step]) -> Mapping {
    let has_lost = before.contains(&TakeAway);
    Mapping::To(match step {
        // The double has no store, address, flags or release. It keeps no times, and does not outlast its process.
        // It gives all shards of a group or none, and only a sidecar knows the time zones.
        InEtcd | LatestSidecar | LatestPackage | NoSidecar | OtherElection | Flag(..) | UnixSocket(_)
        | ProxyVariables | MuchLater | Quit(_) | Double | Refuse | TakeAway | Grant | RunsAre(_) | TWO_SHARDS
        | FOUR_SHARDS | HeedOnce(_) | NotLogged(..) | Advised(_) | OutlastsAnAnswer(_) | MemberIs(..) | Failing(_)
        | IsShownAsHolder(_) | ExitHooks | EndAndStay(_) => return Mapping::Impossible,
        Options(text) if text.contains("timezone") => return Mapping::Impossible,

        // A sidecar that stops lets locks and jobs go on.
        Terminate(A) if matches!(kind, Kind::Lock | Kind::Once) => Refuse,
        Resign(A) | Terminate(A) | Kill(A) | FreezeSidecar(A) | CutOffStore(A) => TakeAway,
        // This warning is about the sidecar, and a rival's run is not in A's double.
        Warned(A) if has_lost => return Mapping::Nothing,
        JobIs(..) if has_lost && !before.contains(&Lost(A)) => return Mapping::Nothing,
        JobIs(_, None) => RunsAre("lost"),
        JobIs(_, Some(0)) => RunsAre("succeeded"),
        JobIs(_, Some(_)) => RunsAre("failed"),
        GoesOnUntilNextRun(A) => IsValid(A),

        Options(_)
        | Freeze(A)
        | Thaw(A)
        | End(A)
        | Fail(A)
        | IgnoreSignal(A)
        | HeedSignal(A)
        | Cancel(A)
        | Waits(A)
        | KeepsWaiting(A)
        | Works(A)
        | WorksOn(A, _)
        | IsValid(A)
        | GoesOn(A)
        | OutlastsARest(A)
        | HasServed(_)
        | Told(A)
        | Warned(A)
        | Logged(A, _)
        | WarnedOnce(A, _)
        | Returns(A)
        | Cancelled(A)
        | Skips(A)
        | Raises(A, ..)
        | Lost(A) => step,

        // From here on, the steps are those of other workers, or change nothing for A.
        Works(_) | WorksOn(..) if has_started(before) => TakeAway,
        Works(_) | WorksOn(..) => Refuse,
        End(_) | Fail(_) | Cancel(_) | Resign(_) | Terminate(_) | Kill(_) | FreezeSidecar(_) | CutOffStore(_)
        | Freeze(_) => Grant,
        Leads(_)
        | SidecarExits(_)
        | Restart(_)
        | ThawSidecar(_)
        | Thaw(_)
        | IgnoreSignal(_)
        | HeedSignal(_)
        | Waits(_)
        | KeepsWaiting(_)
        | IsValid(_)
        | GoesOn(_)
        | GoesOnUntilNextRun(_)
        | OutlastsARest(_)
        | Told(_)
        | Warned(_)
        | Logged(..)
        | WarnedOnce(..)
        | Returns(_)
        | Cancelled(_)
        | Skips(_)
        | Raises(..)
        | Lost(_) => return Mapping::Nothing,
    })
}
