//! The core of `bellwether once`, without IO: how it reacts to each answer.

use std::time::Duration;

use bellwether_jobs::{
    CommandOutcome, Ending, JobInterval, KeepAlive, OnceResult, RunGrant, RunId, RunLimits, Runner, RunnerAction,
    RunnerReply, RunnerRequest, RunnerWarning, StartReply, StartRequest,
};
use bellwether_types::command::CommandMachine as _;
use bellwether_types::ids::Identity;
use bellwether_types::time::{ClockReading, Instant, Until, WallTime};
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

const SIGHUP: i32 = 1;
const SIGINT: i32 = 2;
const SIGTERM: i32 = 15;
const ASK: RunnerAction = RunnerAction::Ask(RunnerRequest::Start);

const fn end(ending: Ending) -> RunnerAction {
    RunnerAction::Ask(RunnerRequest::End(ending))
}

fn at(millis: u64) -> ClockReading {
    let boot = Instant::from_nanos((1_000_000 + millis) * 1_000_000);
    let wall = WallTime::from_unix_nanos(
        (1_800_000_000_000 + i64::try_from(millis).expect("the times in a test are short")) * 1_000_000,
    );
    ClockReading { boot, wall }
}

fn timings() -> Timings {
    Timings::new(TimingsRequest { stop_time: StopTime::Default, ..TimingsRequest::default() })
        .expect("the default timings are valid")
}

/// A runner that has sent its request at 0.
fn runner(take_over: bool) -> Runner {
    let keep_alive = KeepAlive::new(Duration::from_secs(15), take_over).expect("15 s is a valid TTL");
    let every = JobInterval::new(Duration::from_hours(24)).expect("a day is a valid interval");
    let limits = RunLimits {
        keep_alive,
        timings: timings(),
        wait: Duration::from_mins(1),
        max_run: Some(Duration::from_hours(2)),
    };
    let mut runner = Runner::new(StartRequest::every(RunId::random(1), every), limits, at(0));
    assert_eq!(acts(&mut runner), [ASK]);
    runner
}

fn acts(runner: &mut Runner) -> Vec<RunnerAction> {
    std::iter::from_fn(|| runner.poll_action()).collect()
}

/// Lets the runner start its command. Returns the instant until which the command may run.
fn started(runner: &mut Runner) -> Until {
    runner.handle_reply(at(10), RunnerReply::Start(yours()));
    match acts(runner).as_slice() {
        [RunnerAction::Start((), times)] => times.until,
        other => panic!("expected a start, got {other:?}"),
    }
}

fn unknown() -> StartReply {
    StartReply::Unknown { ask_again_in: Duration::from_secs(1), why: "no answer".into(), watched_ttl: None }
}

fn yours() -> StartReply {
    StartReply::Yours(RunGrant { by: Identity::new("a"), slot: at(0).wall, starts: 1 })
}

/// Answers the request that is due at this time. Returns what the runner does then.
fn answer(runner: &mut Runner, millis: u64, reply: StartReply) -> Vec<RunnerAction> {
    runner.handle_timeout(at(millis));
    acts(runner);
    runner.handle_reply(at(millis), RunnerReply::Start(reply));
    acts(runner)
}

#[test]
fn a_host_that_does_not_get_the_run_ends_without_output() {
    let mut runner = runner(false);
    runner.handle_reply(at(10), RunnerReply::Start(StartReply::NotYours { look_again_in: None }));
    assert_eq!(acts(&mut runner), [RunnerAction::Exit(OnceResult::Elsewhere)]);
}

#[test]
fn the_run_of_a_command_is_renewed_and_its_end_is_recorded() {
    let mut runner = runner(false);
    started(&mut runner);
    runner.handle_timeout(at(4_999));
    assert_eq!(acts(&mut runner), []);
    runner.handle_timeout(at(5_000));
    assert_eq!(acts(&mut runner), [ASK]);
    runner.handle_reply(at(5_010), RunnerReply::Start(yours()));
    assert!(matches!(acts(&mut runner).as_slice(), [RunnerAction::Extend(_)]));
    runner.handle_end(at(6_000), CommandOutcome::Exited(3));
    assert_eq!(acts(&mut runner), [end(Ending::Exited(3))]);
    runner.handle_reply(at(6_010), RunnerReply::End { is_written: false });
    runner.handle_timeout(at(6_510));
    assert_eq!(acts(&mut runner), [end(Ending::Exited(3))], "the end is sent again until it is recorded");
    runner.handle_reply(at(6_520), RunnerReply::End { is_written: true });
    assert_eq!(acts(&mut runner), [RunnerAction::Exit(OnceResult::Ended(3))]);
}

#[test]
fn an_outage_stops_a_command_that_can_be_taken_over_and_no_other() {
    let lasts = |take_over| started(&mut runner(take_over)).boot().since(at(0).boot).as_secs();
    assert_eq!(lasts(true), 10, "15 s, less 3 s for clocks and 2 s to stop");
    assert_eq!(lasts(false), 24 * 3600 * 3 / 16 - 2, "well before another run could begin");
}

#[test]
fn the_time_for_an_outage_counts_from_the_scheduled_time_in_the_record() {
    let mut runner = runner(false);
    let slot = at(0).wall.before(Duration::from_hours(11));
    runner.handle_reply(
        at(10),
        RunnerReply::Start(StartReply::Yours(RunGrant { by: Identity::new("a"), slot, starts: 1 })),
    );
    let [RunnerAction::Start((), times)] = acts(&mut runner)[..] else { panic!("expected a start") };
    assert_eq!(times.until.boot(), at(10_000).boot, "the next run can begin in an hour");
}

#[test]
fn a_run_that_was_taken_over_is_stopped_at_once() {
    let mut runner = runner(true);
    started(&mut runner);
    runner.handle_timeout(at(5_000));
    assert_eq!(acts(&mut runner), [ASK]);
    runner.handle_reply(at(5_010), RunnerReply::Start(StartReply::NotYours { look_again_in: None }));
    assert_eq!(acts(&mut runner), [RunnerAction::Stop]);
    runner.handle_end(at(6_000), CommandOutcome::Exited(143));
    assert_eq!(
        acts(&mut runner),
        [RunnerAction::Tell(RunnerWarning::TakenOver), RunnerAction::Exit(OnceResult::CutShort)]
    );
}

#[test]
fn a_runner_without_an_answer_fails_after_its_wait_with_the_reason() {
    let mut runner = runner(false);
    let (mut now, mut asked) = (10, 1);
    loop {
        runner.handle_reply(at(now), RunnerReply::Start(unknown()));
        match acts(&mut runner).as_slice() {
            [] => {}
            [RunnerAction::Exit(OnceResult::Unknown(why))] => break assert_eq!(why, "no answer"),
            other => panic!("{other:?}"),
        }
        now = runner.poll_timeout().expect("a runner without an answer retries").nanos() / 1_000_000 - 1_000_000;
        runner.handle_timeout(at(now));
        assert_eq!(acts(&mut runner), [ASK]);
        asked += 1;
    }
    assert_eq!((now, asked), (60_000, 61));
}

#[test]
fn a_runner_that_may_take_over_waits_until_the_next_scheduled_time() {
    let mut runner = runner(true);
    let again = StartReply::NotYours { look_again_in: Some(Duration::from_secs(5)) };
    runner.handle_reply(at(10), RunnerReply::Start(again.clone()));
    assert_eq!(runner.poll_timeout(), Some(at(5_010).boot));
    runner.handle_timeout(at(24 * 3_600_000));
    assert_eq!(acts(&mut runner), [ASK]);
    runner.handle_reply(at(24 * 3_600_000), RunnerReply::Start(again));
    assert_eq!(acts(&mut runner), [RunnerAction::Exit(OnceResult::Elsewhere)]);
}

#[test]
fn a_shutdown_leaves_the_run_to_others_unless_it_ends_well_and_ctrl_c_ends_it() {
    for (signal, code, ending) in
        [(SIGTERM, 143, Ending::Stopped), (SIGTERM, 0, Ending::Exited(0)), (SIGINT, 130, Ending::Exited(130))]
    {
        let mut runner = runner(true);
        started(&mut runner);
        runner.handle_stop_signal(at(1_000), signal);
        assert_eq!(acts(&mut runner), [RunnerAction::Signal(signal)], "the command is not killed at once");
        runner.handle_end(at(3_000), CommandOutcome::Exited(code));
        assert_eq!(acts(&mut runner), [end(ending)]);
        runner.handle_reply(at(3_010), RunnerReply::End { is_written: true });
        assert_eq!(acts(&mut runner), [RunnerAction::Exit(OnceResult::Ended(code))]);
    }
}

#[test]
fn a_runner_stopped_during_its_request_reports_the_run_as_stopped_but_does_not_wait_for_the_store() {
    for (signal, is_written) in [(SIGTERM, true), (SIGINT, false)] {
        let mut runner = runner(false);
        runner.handle_stop_signal(at(5), signal);
        assert_eq!(acts(&mut runner), [end(Ending::Stopped)]);
        runner.handle_reply(at(10), RunnerReply::End { is_written });
        assert_eq!(acts(&mut runner), [RunnerAction::Exit(OnceResult::Signal(signal))]);
    }
}

#[test]
fn a_request_without_a_timely_answer_is_repeated() {
    let mut runner = runner(true);
    runner.handle_reply(at(11_000), RunnerReply::Start(yours()));
    assert_eq!(acts(&mut runner), []);
    runner.handle_timeout(at(11_000));
    assert_eq!(acts(&mut runner), [ASK]);
}

#[test]
fn a_runner_watches_a_run_for_its_whole_ttl_even_with_a_shorter_wait() {
    let mut runner = runner(false);
    let watched_ttl = Some(Duration::from_mins(2));
    assert_eq!(
        answer(&mut runner, 10, StartReply::Unknown { ask_again_in: Duration::ZERO, why: String::new(), watched_ttl }),
        []
    );
    assert_eq!(answer(&mut runner, 121_000, unknown()), []);
    assert!(matches!(answer(&mut runner, 300_000, unknown())[..], [RunnerAction::Exit(OnceResult::Unknown(_))]));
}

#[test]
fn a_runner_that_stands_by_waits_an_hour_for_the_store() {
    let mut runner = runner(true);
    answer(&mut runner, 10, StartReply::NotYours { look_again_in: Some(Duration::from_secs(5)) });
    for millis in [6_000, 81_000] {
        assert_eq!(answer(&mut runner, millis, unknown()), []);
    }
    assert!(matches!(answer(&mut runner, 3_606_000, unknown())[..], [RunnerAction::Exit(OnceResult::Unknown(_))]));
}

#[test]
fn after_an_outage_a_command_starts_again_only_with_its_whole_input() {
    for (can_repeat, then) in [(true, ASK), (false, RunnerAction::Exit(OnceResult::CutShort))] {
        let mut runner = runner(true);
        started(&mut runner);
        runner.handle_end(at(11_000), CommandOutcome::CutShort { can_repeat });
        runner.handle_reply(at(80_000), RunnerReply::End { is_written: false });
        assert_eq!(acts(&mut runner), [RunnerAction::Tell(RunnerWarning::NotRenewed), end(Ending::Stopped)]);
        runner.handle_timeout(at(81_000));
        runner.handle_reply(at(81_010), RunnerReply::End { is_written: true });
        assert_eq!(acts(&mut runner), [end(Ending::Stopped), then]);
    }
}

#[test]
fn a_jump_of_the_clock_causes_a_renewal_and_is_named_if_that_comes_too_late() {
    let mut runner = runner(true);
    started(&mut runner);
    let jumped = ClockReading { wall: at(61_000).wall, ..at(1_000) };
    runner.handle_timeout(jumped);
    assert_eq!(acts(&mut runner), [ASK]);
    runner.handle_reply(jumped, RunnerReply::Start(yours()));
    runner.handle_end(jumped, CommandOutcome::CutShort { can_repeat: true });
    assert!(acts(&mut runner).contains(&RunnerAction::Tell(RunnerWarning::ClockJumped(Duration::from_mins(1)))));
}

#[test]
fn max_run_does_not_wait_for_a_request_and_leaves_nothing_to_take_over() {
    let mut runner = runner(true);
    started(&mut runner);
    runner.handle_timeout(at(7_200_000));
    assert_eq!(runner.poll_timeout(), Some(at(7_200_010).boot));
    runner.handle_timeout(at(7_200_010));
    runner.handle_end(at(7_200_020), CommandOutcome::Exited(0));
    assert_eq!(
        acts(&mut runner),
        [
            ASK,
            RunnerAction::StopWithin(Duration::from_secs(10)),
            RunnerAction::Tell(RunnerWarning::TimedOut),
            end(Ending::Exited(124))
        ]
    );
}

#[test]
fn a_run_that_was_cut_short_does_not_start_again_after_a_signal_or_without_its_end() {
    for (is_signalled, is_written) in [(true, true), (false, false)] {
        let mut runner = runner(true);
        started(&mut runner);
        runner.handle_end(at(1_000), CommandOutcome::CutShort { can_repeat: true });
        if is_signalled {
            runner.handle_stop_signal(at(1_001), SIGTERM);
        }
        runner.handle_reply(at(10 * 3_600_000), RunnerReply::End { is_written });
        assert_eq!(acts(&mut runner).last(), Some(&RunnerAction::Exit(OnceResult::CutShort)), "{is_signalled}");
    }
}

#[test]
fn the_end_of_a_run_is_retried_beyond_the_wait_only_if_others_may_take_it_over() {
    for take_over in [false, true] {
        let mut runner = runner(take_over);
        started(&mut runner);
        runner.handle_end(at(1_000), CommandOutcome::Exited(0));
        runner.handle_reply(at(62_000), RunnerReply::End { is_written: false });
        assert_eq!(acts(&mut runner).contains(&RunnerAction::Exit(OnceResult::Ended(0))), !take_over);
    }
}

#[test]
fn a_hangup_does_not_shorten_the_report_of_the_end_and_does_not_undo_a_stop() {
    for (signals, gives_up) in [(&[SIGHUP][..], false), (&[SIGTERM, SIGHUP], true)] {
        let mut runner = runner(true);
        started(&mut runner);
        runner.handle_end(at(1_000), CommandOutcome::Exited(0));
        for signal in signals {
            runner.handle_stop_signal(at(2_000), *signal);
        }
        runner.handle_reply(at(62_000), RunnerReply::End { is_written: false });
        assert_eq!(acts(&mut runner).contains(&RunnerAction::Exit(OnceResult::Ended(0))), gives_up);
    }
}

#[test]
fn only_a_guardian_that_has_died_is_blamed() {
    for (outcome, warning) in [
        (CommandOutcome::CutShort { can_repeat: false }, RunnerWarning::NotRenewed),
        (CommandOutcome::GuardianDied { can_repeat: false }, RunnerWarning::GuardianDied),
    ] {
        let mut runner = runner(true);
        started(&mut runner);
        // The guardian reads the new end a millisecond later.
        answer(&mut runner, 9_999, yours());
        runner.handle_end(at(10_500), outcome);
        assert_eq!(acts(&mut runner)[0], RunnerAction::Tell(warning));
    }
}

/// The timings of a sidecar play no part in a run.
#[test]
fn with_each_lease_a_renewal_that_takes_a_whole_attempt_is_in_time() {
    let every = JobInterval::new(Duration::from_secs(10)).expect("it is the shortest interval");
    for lease in (2..=3600).map(Duration::from_secs) {
        let request =
            TimingsRequest { lease_ttl: Some(lease), stop_time: StopTime::Default, ..TimingsRequest::default() };
        let timings = Timings::new(request).expect("each lease has defaults");
        let keep_alive = KeepAlive::new(lease, true).expect("a run has the limits of a lease");
        let limits = RunLimits { keep_alive, timings, wait: Duration::ZERO, max_run: None };
        let mut runner = Runner::new(StartRequest::every(RunId::random(1), every), limits, at(0));
        acts(&mut runner);
        let until = started(&mut runner);
        let renewal = runner.poll_timeout().expect("a run is renewed");
        assert!(renewal.after(timings.attempt_timeout()) < until.boot(), "{lease:?}");
    }
}

#[test]
fn a_run_whose_renewals_all_come_too_late_is_given_up_after_the_wait() {
    let mut runner = runner(true);
    for (millis, next) in [(30_000, ASK), (50_000, ASK), (70_000, end(Ending::Stopped))] {
        runner.handle_reply(at(millis), RunnerReply::Start(yours()));
        runner.handle_timeout(at(millis));
        assert_eq!(acts(&mut runner), [next]);
    }
}
