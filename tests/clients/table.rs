//! The scenarios. Every runner plays each row, for each kind that its library has. [`Step`] explains the words.
//! After each trial, [`crate::audit`] checks that no two holds of one right were valid at once.
//!
//! Each scenario is played with today's sidecar and packages, and then with the packages' doubles ([`crate::double`]).
//! `make soak` also plays it with the sidecar of the latest release, and with its packages.
//!
//! A hash decides who of two members gets a single shard. So in a row with one shard, the second member joins after the
//! fault, or while the first one's work ignores the signal.

use anyhow::{Context as _, Result, ensure};

use crate::double::WITH_THE_DOUBLE;
use crate::runner::{Runner, with_installed};
use crate::step::Kind::{Leadership, Lock, Once, Shards};
use crate::step::Step::{self, *};
use crate::step::Timing::{Default, Long, Short};
use crate::step::Worker::{A, A2, B, RivalA, RivalB};
use crate::step::{FOUR_SHARDS, TWO_SHARDS};
use crate::trial::{AS_WRITTEN, Row, Trial, WITH_THE_LATEST_PACKAGE, WITH_THE_LATEST_SIDECAR, cases, play};

const FAILED: &str = "the work failed";
const RETRY_FAILED: Step = Options(r#"{"retry_failed": true}"#);
const LATE: &str = "has not returned in time";
const ONE_AT_A_TIME: Step = Options(r#"{"max_concurrent": 1}"#);
/// Shorter than an answer, so the last answer decides.
const STOP_AT_ONCE: Step = Options(r#"{"stop_within_ms": 0}"#);
/// No stall of the machine uses these times up.
const STOP_SLOWLY: Step = Options(r#"{"stop_within_ms": 600000}"#);
const DRAIN_SLOWLY: Step = Flag("--drain-timeout", "10m");
/// All warnings about slow work have these words.
const SLOW: &str = "has not returned";
const AGAIN: Step = Options(r#"{"again": true}"#);

macro_rules! scenarios {
    ($($name:ident { $($($kind:ident)|+, $timing:ident: $steps:expr;)+ })+) => {
        const SCENARIOS: &[(&str, &[Row])] = &[$(
            (stringify!($name), &[$(Row { kinds: &[$($kind),+], timing: $timing, steps: &$steps }),+])
        ),+];

        $(
            #[test]
            fn $name() -> Result<()> {
                play_today(SCENARIOS, stringify!($name))
            }
        )+
    };
}

/// One after the other, so that fewer processes run at once.
fn play_today(scenarios: &[(&str, &[Row])], scenario: &str) -> Result<()> {
    let (_, rows) = scenarios.iter().find(|(name, _)| *name == scenario).context("there is no such scenario")?;
    play(scenario, rows, AS_WRITTEN)?;
    play(scenario, rows, WITH_THE_DOUBLE)
}

scenarios! {
    work_that_returns_makes_way_for_the_next_worker {
        Leadership, Long: [Works(A), Waits(A2), End(A), Returns(A), Works(A2)];
        Lock, Long: [Works(A), Waits(RivalB), Options(r#"{"wait_ms": 0}"#), Raises(A2, "busy", ""),
            End(A), Returns(A), Works(RivalB)];
        Once, Long: [Works(A), Skips(B), End(A), Returns(A), JobIs("ended", Some(0))];
    }
    a_lock_names_its_process {
        Lock, Long: [Works(A), IsShownAsHolder(A)];
    }
    an_error_of_the_work_is_passed_on_and_the_right_is_given_back {
        Leadership | Lock, Long: [Works(A), Waits(RivalA), Fail(A), Raises(A, "work", FAILED), Works(RivalA)];
        Once, Long: [Works(A), Fail(A), Raises(A, "work", FAILED), JobIs("ended", Some(1))];
    }
    a_call_waits_or_skips_while_another_process_has_the_right {
        Leadership | Lock, Long: [Works(RivalA), Waits(A), End(RivalA), Works(A)];
        Shards, Long: [Works(RivalB), IgnoreSignal(RivalB), Waits(A), Cancel(RivalB), HeedSignal(RivalB), Works(A)];
        Lock, Long: [Works(RivalB), Options(r#"{"wait_ms": 0}"#), Raises(A, "busy", "")];
        Once, Long: [Works(RivalB), Skips(A)];
    }
    another_replica_takes_over_unless_the_leaders_work_may_begin_again {
        Leadership, Long: [Works(A), Waits(B), Fail(A), Raises(A, "work", FAILED),
            Logged(A, FAILED), Works(B)];
        Leadership, Long: [Works(A), Waits(B), Cancel(A), Told(A), Cancelled(A), Works(B)];
        Leadership, Short: [Works(A), Waits(RivalB), Quit(A), Works(RivalB)];
        // The sidecar waits for 5 s before it hands over.
        Leadership, Long: [ExitHooks, Works(A), Waits(RivalB), EndAndStay(A),
            KeepsWaiting(RivalB), KeepsWaiting(RivalB), Quit(A), Works(RivalB)];
        Leadership, Long: [ExitHooks, Works(A), Waits(RivalB), End(A), Returns(A),
            Works(RivalB)];
    }
    a_job_that_is_stopped_is_no_success {
        Once, Short: [Works(A), Quit(A), JobIs("lost", None)];
        Once, Long: [Works(A), Cancel(A), Told(A), Cancelled(A), JobIs("lost", None)];
    }
    a_start_that_comes_long_after_the_run_is_skipped_with_a_warning {
        Once, Long: [Options(r#"{"every_ms": 900000}"#), Works(RivalB), End(RivalB), Returns(RivalB),
            MuchLater, Skips(A), WarnedOnce(A, "long after")];
    }
    a_failed_run_is_repeated_on_request {
        Once, Long: [RETRY_FAILED, Works(A), Fail(A), Raises(A, "work", FAILED),
            Works(B), End(B), Returns(B), JobIs("ended", Some(0)), Skips(RivalA)];
        // The text names `again`, which Go spells with a capital.
        Once, Long: [RETRY_FAILED, Works(RivalB), Cancel(RivalB), Told(RivalB), Cancelled(RivalB),
            Raises(A2, "lost", "gain")];
        Once, Long: [Works(RivalB), Fail(RivalB), Raises(RivalB, "work", FAILED), Skips(RivalA), AGAIN,
            Works(A), End(A), Returns(A), JobIs("ended", Some(0))];
        Once, Long: [Works(RivalA), AGAIN, Raises(A, "busy", "")];
    }
    the_caller_learns_of_a_loss_whatever_error_the_work_then_has {
        Lock | Once, Short: [Works(A), IgnoreSignal(A), FreezeSidecar(A), Told(A), ThawSidecar(A),
            Fail(A), Lost(A), Logged(A, FAILED)];
    }
    a_call_that_waits_can_be_stopped {
        Leadership | Lock, Long: [Works(RivalA), Waits(A), Cancel(A), Cancelled(A)];
        Shards, Long: [Works(RivalA), IgnoreSignal(RivalA), Waits(A), Cancel(A), Cancelled(A)];
        Once, Long: [NoSidecar, Options(r#"{"start_timeout_ms": 600000}"#), Waits(A), Cancel(A),
            Cancelled(A)];
    }
    a_cancelled_call_keeps_its_right_until_the_work_has_cleaned_up {
        Leadership | Lock, Long: [Works(A), IgnoreSignal(A), Waits(RivalA), Cancel(A), Told(A),
            Waits(RivalA), HeedSignal(A), Cancelled(A), Works(RivalA)];
    }
    a_resignation_hands_the_work_over {
        Leadership, Long: [Works(A), Waits(B), Resign(A), Told(A), Works(B)];
    }
    a_planned_stop_waits_for_work_that_outlasts_its_answer {
        Leadership, Short: [DRAIN_SLOWLY, Works(A), IgnoreSignal(A), Waits(RivalB), Resign(A),
            Told(A), KeepsWaiting(RivalB), HeedSignal(A), Works(RivalB), NotLogged(A, SLOW)];
        Leadership, Short: [DRAIN_SLOWLY, STOP_SLOWLY, Works(A), IgnoreSignal(A), Waits(RivalB),
            Cancel(A), Told(A), Terminate(A), OutlastsAnAnswer(RivalB), HeedSignal(A),
            Cancelled(A), Works(RivalB), SidecarExits(A), NotLogged(A, SLOW)];
        // A process that no longer asks is not waited for.
        Leadership, Short: [DRAIN_SLOWLY, STOP_SLOWLY, Works(A), IgnoreSignal(A), Terminate(A), Told(A),
            Freeze(A), Works(RivalB)];
        Leadership, Long: [STOP_SLOWLY, Works(A), Waits(RivalB), Resign(A), Told(A), Works(RivalB)];
    }
    work_that_outlasts_a_planned_stop_is_logged_once_with_what_to_raise {
        Leadership, Short: [DRAIN_SLOWLY, Options(r#"{"stop_within_ms": 3000}"#), Works(A),
            IgnoreSignal(A), Terminate(A), Told(A), Works(RivalB), GoesOn(RivalB), WarnedOnce(A, SLOW), Advised(A)];
        Leadership, Short: [Flag("--drain-timeout", "5s"), STOP_SLOWLY, Works(A),
            IgnoreSignal(A), Terminate(A), Told(A), Works(RivalB), WarnedOnce(A, LATE), Advised(A)];
        Leadership, Short: [DRAIN_SLOWLY, STOP_AT_ONCE, Works(A), IgnoreSignal(A), Terminate(A), Told(A),
            Works(RivalB), WarnedOnce(A, LATE), Advised(A)];
    }
    work_that_outlasts_a_loss_is_logged_once {
        Leadership, Short: [Works(A), IgnoreSignal(A), Kill(A), Told(A), Works(RivalB), GoesOn(RivalB),
            WarnedOnce(A, SLOW), NotLogged(A, "--drain-timeout")];
    }
    a_planned_stop_waits_for_the_work_with_a_sidecar_or_package_of_the_latest_release {
        Leadership, Short: [LatestSidecar, DRAIN_SLOWLY, STOP_SLOWLY, Works(A), IgnoreSignal(A), Waits(RivalB), Terminate(A),
            Told(A), OutlastsAnAnswer(RivalB), HeedSignal(A), Works(RivalB)];
        Leadership, Short: [LatestPackage, DRAIN_SLOWLY, STOP_SLOWLY, Works(A), IgnoreSignal(A), Waits(RivalB), Terminate(A),
            Told(A), OutlastsAnAnswer(RivalB), HeedSignal(A), Works(RivalB)];
    }
    sigterm_hands_the_work_over_and_the_sidecar_may_return {
        Leadership, Long: [Works(A), Waits(RivalB), Terminate(A), Told(A), Works(RivalB),
            Restart(A), Terminate(RivalB), Told(RivalB), Works(A)];
        Shards, Long: [Works(A), Terminate(A), Told(A), Works(RivalB), Restart(A), Terminate(RivalB), Told(RivalB),
            Works(A)];
        Lock, Long: [Works(A), Terminate(A), Waits(RivalB), End(A), Returns(A), Works(RivalB)];
    }
    a_job_ends_and_is_recorded_after_its_sidecar_has_got_sigterm {
        Once, Long: [Leads(A), Works(B), Terminate(B), IsValid(B), End(B), Returns(B),
            JobIs("ended", Some(0)), SidecarExits(B)];
        Once, Long: [Works(A), Terminate(A), IsValid(A), End(A), Returns(A), Restart(A),
            JobIs("ended", Some(0))];
    }
    a_killed_sidecar_ends_the_work {
        Leadership | Lock, Short: [Works(A), Waits(B), Kill(A), Told(A), Lost(A), Works(B), Warned(A)];
        Shards, Short: [Works(A), Kill(A), Works(B), Told(A), Warned(A)];
        Once, Short: [Works(A), GoesOnUntilNextRun(A), Kill(A), Works(B), Told(A), Lost(A), Warned(A)];
    }
    a_frozen_sidecar_ends_the_work {
        Leadership | Lock, Short: [Works(A), Waits(RivalB), FreezeSidecar(A), Told(A), Works(RivalB),
            ThawSidecar(A), Lost(A)];
        Shards, Short: [Works(A), GoesOn(A), FreezeSidecar(A), Works(RivalB), Told(A)];
        Once, Short: [Works(A), GoesOnUntilNextRun(A), FreezeSidecar(A), Works(RivalB), Told(A),
            ThawSidecar(A), Lost(A)];
    }
    // The work ignores the signal, so it still calls `valid` after the thaw.
    a_frozen_application_is_replaced_and_its_hold_is_not_valid_after_the_thaw {
        Leadership | Lock, Short: [Works(A), IgnoreSignal(A), Waits(RivalA), Freeze(A), Works(RivalA),
            Thaw(A), Told(A), Waits(A), End(A), Lost(A)];
        Shards, Short: [Works(A), IgnoreSignal(A), Freeze(A), Works(RivalA), Thaw(A), Told(A), Waits(A)];
        // Its own sidecar has just seen a renewal, and would skip the next run.
        Once, Short: [Works(A), IgnoreSignal(A), GoesOnUntilNextRun(A), Freeze(A), Works(RivalB),
            Thaw(A), Told(A), Waits(A), End(A), Lost(A)];
    }
    a_store_that_is_away_ends_the_work {
        Leadership | Lock, Short: [InEtcd, Works(A), Waits(RivalB), CutOffStore(A), Told(A), Lost(A), Works(RivalB)];
        Shards, Short: [InEtcd, Works(A), CutOffStore(A), Works(RivalB), Told(A)];
        Once, Short: [InEtcd, Works(A), GoesOnUntilNextRun(A), CutOffStore(A), Works(RivalB), Told(A), Lost(A)];
    }
    work_outlasts_several_validities {
        Leadership, Short: [Works(A), Waits(RivalA), GoesOn(A), Waits(RivalA)];
        Shards, Short: [TWO_SHARDS, WorksOn(A, 2), Works(RivalA), Told(A), GoesOn(A), IsValid(RivalA)];
        Lock, Short: [Works(A), Waits(RivalA), GoesOn(A), End(A), Returns(A), Works(RivalA)];
        Once, Short: [Works(A), GoesOn(A), Skips(RivalA), End(A), Returns(A), JobIs("ended", Some(0))];
    }
    work_that_ignores_the_signal_delays_a_handover_and_stays_lost {
        Leadership, Long: [Works(A), IgnoreSignal(A), Waits(RivalB), Resign(A), Told(A), Waits(RivalB),
            End(A), Works(RivalB)];
        Lock, Short: [Works(A), IgnoreSignal(A), FreezeSidecar(A), Told(A), ThawSidecar(A), Waits(A),
            End(A), Lost(A), Works(RivalA)];
        Once, Short: [Works(A), IgnoreSignal(A), FreezeSidecar(A), Told(A), ThawSidecar(A), Waits(A),
            End(A), Lost(A), JobIs("lost", None)];
    }
    a_unix_socket_works_and_proxy_variables_are_ignored {
        Leadership, Long: [ProxyVariables, UnixSocket(true), Works(A), End(A), Returns(A), UnixSocket(false), Works(A2)];
        Lock, Long: [ProxyVariables, UnixSocket(true), Works(A), End(A), Returns(A), Works(RivalA)];
        Shards, Long: [ProxyVariables, UnixSocket(true), Works(A), Cancel(A), Told(A), Cancelled(A), UnixSocket(false),
            Works(A2)];
        Once, Long: [ProxyVariables, UnixSocket(true), Works(A), End(A), Returns(A), JobIs("ended", Some(0))];
    }
    a_missing_sidecar_is_an_error {
        Leadership | Lock | Once | Shards, Long: [NoSidecar, Options(r#"{"start_timeout_ms": 200}"#),
            Raises(A, "unavailable", "BELLWETHER_API")];
    }
    a_call_that_gives_up_logs_that {
        Leadership | Lock | Once | Shards, Long: [NoSidecar, Options(r#"{"start_timeout_ms": 200}"#),
            Raises(A, "unavailable", ""), Logged(A, "BELLWETHER_API")];
    }
    a_package_of_the_latest_release_works_with_this_sidecar {
        Leadership | Lock, Long: [LatestPackage, Works(A), Waits(RivalA), Fail(A), Raises(A, "work", FAILED), Works(RivalA)];
        Leadership | Shards, Long: [LatestPackage, Works(A), Terminate(A), Told(A), Works(RivalB)];
        Once, Long: [LatestPackage, Works(A), End(A), Returns(A), JobIs("ended", Some(0))];
    }
    // Each language spells an option in its own way, so a text has only the end of its name.
    a_setting_that_can_never_work_is_an_error {
        Leadership, Default: [Flag("--answer-validity", "50ms"), Raises(A, "setting", "--answer-validity")];
        Lock, Long: [Options(r#"{"of": 2000}"#), Raises(A, "setting", "2000")];
        Once, Long: [Options(r#"{"every_ms": null, "schedule": "0 2 * * *", "timezone": "Mars/Olympus"}"#),
            Raises(A, "setting", "Mars/Olympus")];
        Shards, Long: [Options(r#"{"of": 20000}"#), Raises(A, "setting", "20000")];
        Leadership | Shards, Long: [Options(r#"{"stop_within_ms": 7200000}"#),
            Raises(A, "setting", "ithin")];
        Shards, Long: [Options(r#"{"max_concurrent": 0}"#), Raises(A, "setting", "oncurrent")];
    }
    the_work_of_a_shard_is_called_again_after_a_return_and_after_an_error {
        Shards, Long: [Works(A), End(A), Works(A), Fail(A), Works(A), Warned(A)];
        Shards, Long: [TWO_SHARDS, WorksOn(A, 2), Works(RivalB), Told(A), End(A), Works(A), Fail(A), Works(A),
            IsValid(RivalB)];
    }
    a_shard_moves_when_its_work_has_returned_or_its_time_to_stop_is_over_and_the_other_goes_on {
        Shards, Long: [TWO_SHARDS, WorksOn(A, 2), IgnoreSignal(A), Waits(RivalB), Told(A), Waits(RivalB),
            HeedSignal(A), Works(RivalB), IsValid(A)];
        Shards, Short: [TWO_SHARDS, Options(r#"{"stop_within_ms": 3000}"#), WorksOn(A, 2), IgnoreSignal(A),
            Works(RivalB), Told(A), OutlastsARest(A), WarnedOnce(A, LATE)];
    }
    a_move_waits_for_work_that_outlasts_its_answer {
        Shards, Short: [TWO_SHARDS, WorksOn(A, 2), IgnoreSignal(A), Waits(RivalB), Told(A),
            KeepsWaiting(RivalB), HeedSignal(A), Works(RivalB), IsValid(A), NotLogged(A, LATE)];
    }
    a_slow_shard_delays_no_other_and_is_never_reported_as_stopped {
        Shards, Long: [FOUR_SHARDS, WorksOn(A, 4), IgnoreSignal(A), Waits(RivalB), Told(A),
            Told(A), HeedOnce(A), Works(RivalB), OutlastsARest(RivalB), HeedOnce(A), Works(RivalB)];
    }
    a_cancelled_member_hands_over_each_finished_shard_and_keeps_only_the_one_that_hangs {
        Shards, Short: [Options(r#"{"of": 3}"#), STOP_AT_ONCE, WorksOn(A, 3), IgnoreSignal(A),
            Cancel(A), Told(A), Told(A), Told(A), HeedOnce(A), Works(RivalB), HeedOnce(A), Works(RivalB),
            GoesOn(RivalB), Failing(1), WarnedOnce(A, "ithin"), NotLogged(A, LATE),
            Cancel(RivalB), Told(RivalB), Told(RivalB), Cancelled(RivalB), Waits(A), MemberIs("leaving", 1),
            HeedOnce(A), Cancelled(A)];
    }
    a_shard_that_comes_back_to_a_call_that_hangs_is_failing_until_it_starts {
        Shards, Short: [TWO_SHARDS, STOP_AT_ONCE, WorksOn(A, 2), IgnoreSignal(A), Works(RivalB),
            Told(A), Cancel(RivalB), Told(RivalB), Cancelled(RivalB), Failing(1), MemberIs("working", 2),
            WarnedOnce(A, "cannot start"), IsValid(A), HeedSignal(A), Works(A), Failing(0)];
    }
    work_that_keeps_failing_is_failing_until_it_returns {
        Shards, Short: [Works(A), Fail(A), Works(A), Fail(A), Works(A), Failing(0), Fail(A),
            Failing(1), Works(A), End(A), Failing(0)];
    }
    shards_take_turns_under_a_limit {
        Shards, Long: [Options(r#"{"of": 3, "max_concurrent": 2}"#), WorksOn(A, 2), IsValid(A), End(A),
            Works(A), OutlastsARest(A), HasServed(3)];
        // The first shard is due again, and the third has waited longer.
        Shards, Long: [Options(r#"{"of": 3}"#), ONE_AT_A_TIME, Works(A), End(A), Works(A), OutlastsARest(A),
            End(A), Works(A), HasServed(3)];
        // Two shards move, and at least one of them only waits for its turn.
        Shards, Long: [FOUR_SHARDS, ONE_AT_A_TIME, Works(A), IgnoreSignal(A), Works(RivalB)];
    }
    a_cancelled_member_keeps_its_shards_until_the_work_has_returned_and_starts_no_other {
        Shards, Short: [Works(A), IgnoreSignal(A), Cancel(A), Told(A), KeepsWaiting(RivalB),
            HeedSignal(A), Cancelled(A), Works(RivalB)];
        Shards, Long: [TWO_SHARDS, WorksOn(A, 2), Works(RivalB), Told(A), IgnoreSignal(A), Cancel(A), Told(A),
            Cancel(RivalB), Told(RivalB), Cancelled(RivalB), KeepsWaiting(A), HeedSignal(A), Cancelled(A),
            WorksOn(B, 2)];
    }
    a_member_with_another_number_of_shards_warns_and_waits_until_the_others_are_gone {
        Shards, Long: [Works(RivalA), TWO_SHARDS, KeepsWaiting(B), WarnedOnce(B, "of=1"),
            Cancel(RivalA), WorksOn(B, 2)];
    }
}

#[test]
fn each_kind_has_rows_for_each_order_of_the_double_and_for_both_sides_of_the_release() {
    let played = |version, kind, step| {
        let all = SCENARIOS.iter().flat_map(|(_, rows)| cases(rows, version));
        all.filter(|(its_kind, _, steps)| *its_kind == kind && steps.contains(&step)).count()
    };
    for kind in [Leadership, Lock, Once, Shards] {
        for order in [Refuse, TakeAway, Grant] {
            assert!(played(WITH_THE_DOUBLE, kind, order) > 0, "{kind}, {order:?}");
        }
        // A rule that leaves out too much would pass all other tests.
        assert!(played(WITH_THE_DOUBLE, kind, Double) >= 5, "{kind}");
        assert!(played(WITH_THE_LATEST_SIDECAR, kind, LatestSidecar) >= 5, "{kind}");
        assert!(played(WITH_THE_LATEST_PACKAGE, kind, LatestPackage) >= 5, "{kind}");
    }
}

/// In Python, `stop` ends the hold, so a loop around `valid` ends by itself.
#[test]
fn work_that_goes_on_after_a_stop_learns_what_to_check_besides_valid() -> Result<()> {
    with_installed(&[Runner::Node, Runner::Go], |runners| {
        let settings = [(Leadership, None), (Lock, None), (Once, None), (Leadership, Some(Double))];
        let trials: Vec<_> = runners.iter().flat_map(|&runner| settings.map(|it| (runner, it))).collect();
        support::each(&trials, |&(runner, (kind, double))| {
            let warned = WarnedOnce(A, if runner == Runner::Go { "ctx.Err()" } else { "hold.signal.aborted" });
            let steps = [Works(A), IgnoreSignal(A), Cancel(A), Told(A), warned, HeedSignal(A), Cancelled(A)];
            let steps = [double.as_slice(), &steps].concat();
            let mut trial = Trial::new(runner, kind, Long, None)?;
            trial.take(&steps).with_context(|| format!("{runner}, {kind}\n{}", trial.output()))
        })
    })
}

#[test]
fn control_the_audit_finds_the_two_leaders_of_two_elections() -> Result<()> {
    const STEPS: [Step; 4] = [Works(A), OtherElection, Works(RivalB), IsValid(A)];
    with_installed(&Runner::ALL, |runners| {
        support::each(runners, |&runner| {
            let mut trial = Trial::new(runner, Leadership, Long, None)?;
            trial.take(&STEPS)?;
            let found = trial.audit().err().map(|error| format!("{error:#}"));
            ensure!(found.as_ref().is_some_and(|it| it.contains("overlap")), "{runner}: {found:?}\n{}", trial.output());
            Ok(())
        })
    })
}

mod soak {
    use anyhow::{Result, ensure};

    use super::SCENARIOS;
    use crate::trial::{Version, WITH_THE_LATEST_PACKAGE, WITH_THE_LATEST_SIDECAR, play};

    fn play_all(version: Version) -> Result<()> {
        let errors = SCENARIOS.iter().filter_map(|(name, rows)| play(name, rows, version).err());
        let failures: Vec<_> = errors.map(|error| format!("{error:#}")).collect();
        ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
        Ok(())
    }

    #[test]
    fn the_packages_pass_the_table_with_the_sidecar_of_the_latest_release() -> Result<()> {
        play_all(WITH_THE_LATEST_SIDECAR)
    }

    #[test]
    fn the_packages_of_the_latest_release_pass_the_table() -> Result<()> {
        play_all(WITH_THE_LATEST_PACKAGE)
    }
}
