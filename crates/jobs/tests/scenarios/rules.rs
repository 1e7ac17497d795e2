//! The rules that decide which machine may start a job.

use std::time::Duration;

use bellwether_jobs::rules::{ask, end, schedules_differ};
use bellwether_jobs::{
    Ending, History, JobInterval, JobName, JobRecord, KeepAlive, Neighbours, ObservedJob, RefusalReason, RunId,
    RunState, StartRequest, StartVerdict, Trouble, UnknownStartReason,
};
use bellwether_types::ids::Identity;
use bellwether_types::time::{Instant, WallTime};

const HOUR: i64 = 3600;
const TTL: Duration = Duration::from_secs(15);

fn at(seconds: i64) -> WallTime {
    WallTime::from_unix_nanos((1_800_000_000 + seconds) * 1_000_000_000)
}

fn host(number: u8) -> Identity {
    Identity::new(&format!("host-{number}"))
}

fn plain(run: u128) -> StartRequest {
    StartRequest::every(
        RunId::random(run),
        JobInterval::new(Duration::from_hours(24)).expect("a day is a valid interval"),
    )
}

fn kept(run: u128, take_over: bool) -> StartRequest {
    StartRequest { keep_alive: Some(KeepAlive::new(TTL, take_over).expect("the TTL is valid")), ..plain(run) }
}

fn first_look(record: &JobRecord) -> ObservedJob<'_> {
    ObservedJob { record: Some(record), ..ObservedJob::default() }
}

/// The record that is written if this verdict starts the job.
fn begun(verdict: StartVerdict) -> JobRecord {
    match verdict {
        StartVerdict::Begin(record) => record,
        other => panic!("expected a start, got {other:?}"),
    }
}

/// The record that is written if this verdict refuses the start with a report on this trouble.
fn reported(verdict: StartVerdict, trouble: Trouble) -> JobRecord {
    match verdict {
        StartVerdict::Report(record, _) if record.report.as_ref().is_some_and(|it| it.trouble == Some(trouble)) => {
            record
        }
        other => panic!("expected a report on {trouble:?}, got {other:?}"),
    }
}

/// A start for the second of three scheduled times, in hours.
fn scheduled(run: u128, hours: [i64; 3]) -> StartRequest {
    StartRequest::scheduled(RunId::random(run), hours.map(|hour| at(hour * HOUR)))
}

fn failed(by: &StartRequest) -> JobRecord {
    end(&host(1), by.run, Ending::Exited(3), Some(&taken(by)), at(5)).expect("a host can end its own run")
}

fn silent_for_a_ttl(record: &JobRecord) -> ObservedJob<'_> {
    ObservedJob { unchanged_for: TTL, ..first_look(record) }
}

/// host-1 takes the run of second 0.
fn taken(by: &StartRequest) -> JobRecord {
    begun(ask(&host(1), by, ObservedJob::default(), at(0)))
}

#[test]
fn with_different_clocks_one_host_gets_the_run_each_day() {
    let record = taken(&plain(1));
    for seconds in [-3, 0, 3, 11 * HOUR] {
        let verdict = ask(&host(2), &plain(2), first_look(&record), at(seconds));
        assert_eq!(verdict, StartVerdict::NotYours(RefusalReason::Taken), "{seconds}");
    }
    // With changes of the clocks, days have 23 to 25 hours.
    for seconds in [23 * HOUR, 24 * HOUR, 25 * HOUR] {
        let next = begun(ask(&host(2), &plain(2), first_look(&record), at(seconds)));
        assert_eq!((next.by, next.slot, next.starts), (host(2), at(seconds), 1));
    }
}

#[test]
fn the_same_id_gets_the_same_answer_on_the_same_host_only() {
    let record = taken(&plain(1));
    assert_eq!(ask(&host(1), &plain(1), first_look(&record), at(30)), StartVerdict::Yours);
    assert_eq!(
        ask(&host(2), &plain(1), first_look(&record), at(30)),
        StartVerdict::NotYours(RefusalReason::Taken),
        "another host must not get the run with the same id"
    );
    let next_day = ask(&host(1), &plain(1), first_look(&record), at(24 * HOUR));
    assert!(matches!(next_day, StartVerdict::Begin(_)), "a constant id can take every scheduled time");
}

#[test]
fn a_scheduled_time_is_the_same_instant_for_different_clocks() {
    let record = taken(&StartRequest { slot: Some(at(0)), ..plain(1) });
    let late = StartRequest { slot: Some(at(0)), ..plain(2) };
    assert_eq!(ask(&host(2), &late, first_look(&record), at(20 * HOUR)), StartVerdict::NotYours(RefusalReason::Taken));
    let missed = StartRequest { slot: Some(at(24 * HOUR)), ..plain(2) };
    assert_eq!(begun(ask(&host(2), &missed, first_look(&record), at(40 * HOUR))).slot, at(24 * HOUR));
}

#[test]
fn a_repeated_request_keeps_a_run_alive_and_its_end_is_recorded_once() {
    let record = taken(&kept(1, false));
    let StartVerdict::Continue(renewed) = ask(&host(1), &kept(1, false), first_look(&record), at(5)) else {
        panic!("expected the run to continue")
    };
    assert_ne!(renewed, record, "other hosts must see that the run continues");
    assert_eq!(
        end(&host(2), RunId::random(1), Ending::Exited(0), Some(&renewed), at(9)),
        None,
        "the run of another host"
    );
    assert_eq!(
        end(&host(1), RunId::random(2), Ending::Exited(0), Some(&renewed), at(9)),
        None,
        "another id than that of the run"
    );
    let ended =
        end(&host(1), RunId::random(1), Ending::Exited(0), Some(&renewed), at(9)).expect("a host can end its own run");
    assert_eq!((ended.state, ended.last_success), (RunState::Ended { exit_code: 0, at: at(9) }, Some(at(9))));
    assert_eq!(end(&host(1), RunId::random(1), Ending::Exited(3), Some(&ended), at(10)), None);
    assert_eq!(ask(&host(1), &kept(1, false), first_look(&ended), at(11)), StartVerdict::NotYours(RefusalReason::Over));
}

#[test]
fn the_next_run_is_skipped_while_the_last_one_still_runs() {
    let (record, next_day) = (taken(&kept(1, false)), at(24 * HOUR));
    let look = |unchanged_for: u64, renewed: bool| {
        let seen = ObservedJob { unchanged_for: Duration::from_secs(unchanged_for), renewed, ..first_look(&record) };
        ask(&host(2), &kept(2, false), seen, next_day)
    };
    assert_eq!(look(0, false), StartVerdict::Unknown(UnknownStartReason::MayStillRun(Duration::from_secs(5))));
    assert_eq!(look(12, false), StartVerdict::Unknown(UnknownStartReason::MayStillRun(Duration::from_secs(3))));
    reported(look(0, true), Trouble::Hangs);
    assert!(matches!(look(15, false), StartVerdict::Begin(_)), "the run was not renewed within its TTL");
    assert!(matches!(look(15, true), StartVerdict::Begin(_)), "the run was not renewed again within its TTL");
}

#[test]
fn a_running_command_prevents_another_with_a_shorter_interval_or_a_future_time() {
    let record = taken(&kept(1, false));
    let seen = ObservedJob { unchanged_for: Duration::from_hours(3), ..first_look(&record) };
    let hourly = StartRequest {
        every: JobInterval::new(Duration::from_hours(1)).expect("an hour is a valid interval"),
        ..kept(2, false)
    };
    let early = StartRequest { slot: Some(at(12 * HOUR)), ..kept(2, false) };
    for question in [hourly, early] {
        let verdict = ask(&host(2), &question, seen, at(3 * HOUR));
        assert!(matches!(verdict, StartVerdict::Unknown(UnknownStartReason::MayStillRun(_))), "{verdict:?}");
        assert!(matches!(ask(&host(2), &question, seen, at(12 * HOUR)), StartVerdict::Begin(_)));
    }
}

#[test]
fn a_run_is_taken_over_once_after_its_ttl_without_a_renewal() {
    let record = taken(&kept(1, true));
    let look = |record: &JobRecord, by: u8, question: &StartRequest, unchanged_for: u64| {
        let seen = ObservedJob { unchanged_for: Duration::from_secs(unchanged_for), ..first_look(record) };
        ask(&host(by), question, seen, at(60))
    };
    let wait = StartVerdict::NotYours(RefusalReason::TakenForNow(Duration::from_secs(5)));
    assert_eq!(look(&record, 2, &kept(2, true), 0), wait);
    // The new host must also allow a takeover.
    reported(look(&record, 2, &kept(2, false), 60), Trouble::Lost);
    let second = begun(look(&record, 2, &kept(2, true), 15));
    assert_eq!((&second.by, second.slot, second.starts), (&host(2), record.slot, 2));
    // A run starts at most twice.
    reported(look(&second, 3, &kept(3, true), 60), Trouble::Lost);
}

#[test]
fn a_run_that_was_stopped_gracefully_is_taken_over_at_once() {
    let stopped = |take_over| {
        let record = taken(&kept(1, take_over));
        end(&host(1), RunId::random(1), Ending::Stopped, Some(&record), at(5)).expect("a host can end its own run")
    };
    assert_eq!(begun(ask(&host(2), &kept(2, true), first_look(&stopped(true)), at(6))).starts, 2);
    reported(ask(&host(2), &kept(2, true), first_look(&stopped(false)), at(6)), Trouble::Lost);
}

#[test]
fn a_host_that_waited_until_the_next_scheduled_time_does_not_get_the_old_run() {
    let record = taken(&kept(1, true));
    let old = StartRequest { slot: Some(at(-24 * HOUR)), ..kept(2, true) };
    let seen = ObservedJob { unchanged_for: Duration::from_mins(1), ..first_look(&record) };
    assert_eq!(ask(&host(2), &old, seen, at(60)), StartVerdict::NotYours(RefusalReason::Passed));
}

#[test]
fn a_record_from_the_far_future_is_reported_at_once() {
    let record = begun(ask(&host(1), &plain(1), ObservedJob::default(), at(365 * 24 * HOUR)));
    let verdict = ask(&host(2), &plain(2), first_look(&record), at(24 * HOUR));
    assert_eq!(verdict, StartVerdict::Unknown(UnknownStartReason::InFuture));
}

#[test]
fn with_a_schedule_a_late_start_does_not_run_and_uneven_gaps_do() {
    let record = taken(&scheduled(1, [-19, 0, 5]));
    let late = ask(&host(2), &scheduled(2, [-19, 0, 5]), first_look(&record), at(4 * HOUR));
    assert_eq!(late, StartVerdict::NotYours(RefusalReason::Taken));
    let next = begun(ask(&host(2), &scheduled(2, [0, 5, 24]), first_look(&record), at(5 * HOUR)));
    assert_eq!((next.longest_gap(), next.report), (Duration::from_hours(19), None));
}

#[test]
fn a_missed_time_is_reported_and_a_changed_schedule_is_not() {
    let record = taken(&scheduled(1, [-24, 0, 24]));
    let report =
        |hours: [i64; 3]| begun(ask(&host(2), &scheduled(2, hours), first_look(&record), at(hours[1] * HOUR))).report;
    assert_eq!(report([24, 48, 72]).map(|it| (it.missed_after, it.up_to)), Some((Some(at(0)), at(48 * HOUR))));
    for changed in [[-6, 18, 42], [5, 6, 7], [0, 168, 336]] {
        assert_eq!(report(changed), None, "{changed:?}");
    }
}

/// The hours at which a job runs within five days, if each machine starts it at these hours of each day.
fn runs_of(machines: &[&[i64]]) -> Vec<i64> {
    let mut starts = Vec::new();
    for hours in machines {
        let times: Vec<i64> = (-1..6).flat_map(|day| hours.iter().map(move |hour| day * 24 + hour)).collect();
        starts.extend(times.windows(3).map(|it| [it[0], it[1], it[2]]).filter(|it| (0..5 * 24).contains(&it[1])));
    }
    starts.sort_by_key(|times| times[1]);
    let (mut record, mut runs) = (None, Vec::new());
    for (run, times) in (1..).zip(starts) {
        let seen = ObservedJob { record: record.as_ref(), ..ObservedJob::default() };
        if let StartVerdict::Begin(next) = ask(&host(1), &scheduled(run, times), seen, at(times[1] * HOUR)) {
            assert_eq!(next.report, None, "no time is missed");
            record = Some(next);
            runs.push(times[1]);
        }
    }
    runs
}

#[test]
fn a_daily_job_runs_once_a_day_whatever_the_zones_of_its_machines() {
    for other in 0..24 {
        let runs = runs_of(&[&[0], &[other]]);
        // A machine that is more than half a day behind is nearer to the next day, whose run it then has.
        let first_regular = usize::from(other > 12);
        assert!(runs[first_regular..].windows(2).all(|pair| pair[1] - pair[0] == 24), "{other}: {runs:?}");
        assert_eq!(runs.len(), 5 + first_regular, "{other}: {runs:?}");
    }
    assert_eq!(runs_of(&[&[8, 13], &[9, 14]])[..4], [8, 13, 32, 37]);
    assert_eq!(runs_of(&[&[2, 3], &[2, 3]])[..4], [2, 3, 26, 27], "one schedule keeps all its times");
}

#[cfg(feature = "sabotage")]
#[test]
fn control_without_comparing_schedules_a_daily_job_runs_once_in_each_zone() {
    use bellwether_types::protections::Sabotage;
    Sabotage::turn_on(Some(Sabotage::NoScheduleCheck));
    let runs = runs_of(&[&[2], &[3]]);
    Sabotage::turn_on(None);
    assert_eq!(runs[..4], [2, 3, 26, 27]);
}

#[test]
fn another_schedule_gets_no_run_within_half_the_shorter_interval_unless_it_asks_again() {
    let record = taken(&scheduled(1, [-24, 0, 24]));
    for (hours, is_refused) in [
        ([-23, 1, 25], true),
        ([-12, 12, 36], true),
        ([-11, 13, 37], false),
        // The clocks of only one zone change.
        ([-22, 1, 25], true),
        ([0, 23, 47], false),
        // The job becomes hourly, or weekly.
        ([0, 1, 2], false),
        ([-156, 12, 180], true),
        ([-155, 13, 181], false),
        // The machine of the last run has gone.
        ([1, 25, 49], false),
    ] {
        let (start, now) = (scheduled(2, hours), at(hours[1] * HOUR));
        let verdict = ask(&host(2), &start, first_look(&record), now);
        if is_refused {
            assert_eq!(verdict, StartVerdict::NotYours(RefusalReason::OtherSchedule), "{hours:?}");
        } else {
            assert_eq!(begun(verdict).slot, now, "{hours:?}");
        }
        assert_eq!(begun(ask(&host(2), &StartRequest { again: true, ..start }, first_look(&record), now)).slot, now);
    }
}

#[test]
fn a_take_over_from_another_schedule_counts_as_the_second_start() {
    let start = |run, hours| StartRequest { keep_alive: kept(run, true).keep_alive, ..scheduled(run, hours) };
    let first = taken(&start(1, [-24, 0, 24]));
    let second = begun(ask(&host(2), &start(2, [-23, 1, 25]), silent_for_a_ttl(&first), at(HOUR)));
    assert_eq!((second.slot, second.starts, &second.report), (at(HOUR), 2, &None));
    let third = ask(&host(3), &start(3, [-22, 2, 26]), silent_for_a_ttl(&second), at(2 * HOUR));
    assert_eq!(third, StartVerdict::NotYours(RefusalReason::OtherSchedule));
}

#[test]
fn a_repeated_run_never_uses_up_the_next_one() {
    let record = failed(&plain(1));
    for seen in [first_look(&record), ObservedJob::default()] {
        let repeated = begun(ask(&host(2), &StartRequest { again: true, ..plain(2) }, seen, at(23 * HOUR)));
        assert_eq!(begun(ask(&host(3), &plain(3), first_look(&repeated), at(24 * HOUR))).report, None);
    }
}

#[test]
fn a_run_is_not_repeated_while_its_command_can_be_alive() {
    let (record, again) = (taken(&kept(1, false)), StartRequest { again: true, ..kept(2, false) });
    let verdict = |seen, seconds| ask(&host(2), &again, seen, at(seconds));
    assert_eq!(verdict(first_look(&record), 5), StartVerdict::NotYours(RefusalReason::StillRunning));
    assert_eq!(
        verdict(silent_for_a_ttl(&record), HOUR),
        StartVerdict::NotYours(RefusalReason::MayRunUntil(at(12 * HOUR)))
    );
    assert!(matches!(verdict(first_look(&record), 12 * HOUR), StartVerdict::Unknown(_)));
    assert_eq!(begun(verdict(silent_for_a_ttl(&record), 12 * HOUR)).slot, at(0));
}

#[test]
fn a_failure_goes_to_one_start_even_if_that_one_runs_the_next_time() {
    let record = failed(&plain(1));
    let next_night = |record| begun(ask(&host(3), &plain(3), first_look(record), at(24 * HOUR)));
    assert_eq!(next_night(&record).report_to(RunId::random(3)).and_then(|it| it.trouble), Some(Trouble::Failed(3)));
    let told = reported(ask(&host(2), &plain(2), first_look(&record), at(9)), Trouble::Failed(3));
    assert_eq!(next_night(&told).report, None);
}

#[test]
fn a_run_that_hangs_is_reported_once_for_each_time_that_it_prevents() {
    let mut record = taken(&kept(1, false));
    for day in [1, 2] {
        let verdict = |record: &JobRecord, run| {
            ask(&host(2), &plain(run), ObservedJob { renewed: true, ..first_look(record) }, at(day * 24 * HOUR))
        };
        record = reported(verdict(&record, 2), Trouble::Hangs);
        assert_eq!(verdict(&record, 3), StartVerdict::NotYours(RefusalReason::StillRunning));
    }
}

#[test]
fn a_machine_that_was_only_cut_off_keeps_the_run_that_was_reported_as_lost() {
    let lost = reported(ask(&host(2), &plain(2), silent_for_a_ttl(&taken(&kept(1, false))), at(60)), Trouble::Lost);
    let verdict = ask(&host(1), &kept(1, false), first_look(&lost), at(90));
    assert!(matches!(&verdict, StartVerdict::Continue(record) if record.trouble().is_none()), "{verdict:?}");
}

#[test]
fn a_start_looks_again_only_while_the_run_may_be_lost_or_taken_over() {
    for (take_over, renewed, looks_again) in [(false, true, false), (false, false, true), (true, true, true)] {
        let record = taken(&kept(1, take_over));
        let seen = ObservedJob { renewed, ..first_look(&record) };
        let StartVerdict::NotYours(why) = ask(&host(2), &kept(2, true), seen, at(HOUR)) else { panic!("it is taken") };
        assert_eq!(why.look_again_in().is_some_and(|after| !after.is_zero()), looks_again, "{take_over}, {renewed}");
    }
}

#[test]
fn the_id_of_a_run_that_has_ended_can_take_the_next_one() {
    let record = failed(&plain(1));
    assert_eq!(begun(ask(&host(1), &plain(1), first_look(&record), at(24 * HOUR))).slot, at(24 * HOUR));
}

#[test]
fn a_start_whose_command_still_runs_gets_no_second_run() {
    let record =
        end(&host(1), kept(1, true).run, Ending::Stopped, Some(&taken(&kept(1, true))), at(5)).expect("its own");
    let renewal = StartRequest { taken_by: Some(host(2)), ..kept(2, true) };
    assert_eq!(ask(&host(2), &renewal, first_look(&record), at(6)), StartVerdict::NotYours(RefusalReason::Taken));
}

#[test]
fn a_reader_that_looks_once_takes_an_overdue_run_for_lost() {
    let record = taken(&kept(1, false));
    assert_eq!([15, 16].map(|seconds| record.trouble_at(at(seconds))), [None, Some(Trouble::Lost)]);
}

#[test]
fn a_report_whose_write_got_no_answer_is_told_once_also_if_the_next_run_has_replaced_it() {
    let (job, last) = (JobName::parse("nightly").expect("the name is valid"), failed(&plain(1)));
    let written = reported(ask(&host(2), &plain(2), first_look(&last), at(10)), Trouble::Failed(3));
    assert_eq!((written.new_report(Some(&last)), written.new_report(Some(&written))), (written.report.clone(), None));
    for now_stored in [&written, &taken(&plain(3))] {
        let mut history = History::default();
        history.observe(&job, &last, Instant::from_nanos(0));
        history.store_failed(&job, written.report.clone());
        assert_eq!(history.reports(&job, now_stored, plain(2).run), Vec::from_iter(written.report.clone()));
    }
}

#[test]
fn a_sidecar_keeps_the_unanswered_report_of_each_start() {
    let (job, last) = (JobName::parse("nightly").expect("the name is valid"), taken(&scheduled(1, [-24, 0, 24])));
    let mut history = History::default();
    history.observe(&job, &last, Instant::from_nanos(0));
    let [_, _, stored] = [(2, 48, 0), (3, 72, 0), (3, 72, 4)].map(|(run, hour, later)| {
        let start = scheduled(run, [hour - 24, hour, hour + 24]);
        let written = begun(ask(&host(2), &start, first_look(&last), at(hour * HOUR + later)));
        history.store_failed(&job, written.report.clone());
        written
    });
    let next = taken(&plain(4));
    let mut told = |record, run| history.reports(&job, record, plain(run).run).into_iter().map(|it| it.up_to);
    assert!(told(&stored, 2).eq([at(48 * HOUR)]));
    assert!(told(&next, 3).eq([at(72 * HOUR)]), "the next run has replaced the report");
}

#[test]
fn scheduled_times_are_in_order_and_a_minute_apart() {
    let around = |previous, next| Neighbours { previous: at(previous), next: at(next) }.are_around(at(0));
    assert!(around(-60, 60) && !around(-59, 60) && !around(-60, 59) && !around(60, -60));
}

#[test]
fn the_history_of_a_job_outlasts_the_reads_of_others() {
    let (mut history, record) = (History::default(), taken(&kept(1, false)));
    let mut observe = |job, nanos| {
        history
            .observe(&JobName::parse(job).expect("the name is valid"), &record, Instant::from_nanos(nanos))
            .unchanged_for
    };
    assert_eq!([observe("a", 0), observe("b", 5), observe("a", 7)], [0, 0, 7].map(Duration::from_nanos));
}

#[test]
fn schedules_differ_if_one_has_a_time_in_a_gap_of_the_other() {
    let weekdays = [0, 24, 96].map(|hour| at(hour * HOUR));
    for (hours, differs) in [
        ([0, 24, 96], false),
        ([24, 96, 120], false),
        ([200, 224, 248], false),
        ([5, 29, 101], true),
        ([0, 24, 48], true),
        ([0, 96, 168], true),
    ] {
        let other = hours.map(|hour| at(hour * HOUR + 3));
        assert_eq!([schedules_differ(weekdays, other), schedules_differ(other, weekdays)], [differs; 2], "{hours:?}");
    }
}

fn retry(run: u128, take_over: bool) -> StartRequest {
    StartRequest { retry_failed: true, ..kept(run, take_over) }
}

#[test]
fn a_retry_repeats_a_failed_run_until_it_succeeds_also_after_a_report() {
    let mut record = reported(ask(&host(2), &plain(2), first_look(&failed(&plain(1))), at(9)), Trouble::Failed(3));
    for (run, exit_code) in [(3, 1), (4, 124), (5, 0)] {
        let tried = begun(ask(&host(2), &retry(run, false), first_look(&record), at(HOUR)));
        assert_eq!((tried.slot, tried.starts, tried.trouble()), (at(0), 1, None));
        let after_a_lost_answer = ask(&host(2), &retry(run, false), first_look(&tried), at(HOUR));
        assert!(matches!(after_a_lost_answer, StartVerdict::Continue(_)), "{after_a_lost_answer:?}");
        record = end(&host(2), tried.run, Ending::Exited(exit_code), Some(&tried), at(HOUR)).expect("its own");
        let same_id = ask(&host(2), &retry(run, false), first_look(&record), at(HOUR));
        assert_eq!(same_id, StartVerdict::NotYours(RefusalReason::Over));
    }
    let verdict = ask(&host(3), &retry(6, false), first_look(&record), at(HOUR));
    assert_eq!(verdict, StartVerdict::NotYours(RefusalReason::Taken));
    assert_eq!(begun(ask(&host(3), &plain(7), first_look(&record), at(24 * HOUR))).report, None);
}

#[test]
fn a_retry_after_the_next_scheduled_time_has_that_time_and_reports_the_failure() {
    let next = begun(ask(&host(2), &retry(2, false), first_look(&failed(&plain(1))), at(24 * HOUR)));
    assert_eq!((next.slot, next.report.and_then(|it| it.trouble)), (at(24 * HOUR), Some(Trouble::Failed(3))));
}

#[test]
fn a_renewal_is_no_retry() {
    let renewal = StartRequest { taken_by: Some(host(2)), ..retry(2, false) };
    let verdict = ask(&host(2), &renewal, first_look(&failed(&plain(1))), at(9));
    assert_eq!(verdict, StartVerdict::NotYours(RefusalReason::Taken));
}

#[test]
fn a_retry_repeats_a_lost_run_only_with_take_over() {
    let lost = |take_over| {
        let tried = begun(ask(&host(1), &retry(2, take_over), first_look(&failed(&plain(1))), at(9)));
        ask(&host(2), &retry(3, take_over), silent_for_a_ttl(&tried), at(60))
    };
    assert_eq!(begun(lost(true)).starts, 2);
    let told = reported(lost(false), Trouble::Lost);
    assert_eq!(
        ask(&host(3), &retry(4, false), first_look(&told), at(70)),
        StartVerdict::NotYours(RefusalReason::Taken)
    );
}

#[test]
fn a_retry_watches_a_run_until_it_has_itself_seen_a_renewal() {
    let (job, mut history) = (JobName::parse("nightly").expect("the name is valid"), History::default());
    let mut is_final = |record: &JobRecord, start: u128| {
        let seen = history.observe(&job, record, Instant::from_nanos(0));
        let seen = ObservedJob { changed_while_watched: history.watch(&job, RunId::random(start)), ..seen };
        let StartVerdict::NotYours(why) = ask(&host(2), &retry(start, false), seen, at(6)) else {
            panic!("it is taken")
        };
        why.look_again_in().is_none()
    };
    let record = taken(&kept(1, false));
    let StartVerdict::Continue(renewed) = ask(&host(1), &kept(1, false), first_look(&record), at(5)) else {
        panic!("expected the run to continue")
    };
    assert_eq!([is_final(&record, 2), is_final(&record, 2), is_final(&renewed, 2)], [false, false, true]);
    assert!(!is_final(&renewed, 3), "the sidecar saw that renewal before this start began");
}

#[test]
fn more_watchers_than_a_sidecar_remembers_finish_in_turn_also_beside_dead_ones() {
    let (job, mut history) = (JobName::parse("nightly").expect("the name is valid"), History::default());
    let (mut record, mut watching) = (taken(&kept(1, false)), (0..300).collect::<Vec<u128>>());
    for renewal in 1..16 {
        history.observe(&job, &record, Instant::from_nanos(0));
        watching.retain(|start| !history.watch(&job, RunId::random(*start)));
        // The first hundred are killed after one request.
        watching.retain(|start| *start >= 100);
        let verdict = ask(&host(1), &kept(1, false), first_look(&record), at(renewal));
        let StartVerdict::Continue(renewed) = verdict else { panic!("expected the run to continue") };
        record = renewed;
    }
    assert_eq!(watching.len(), 0);
}
