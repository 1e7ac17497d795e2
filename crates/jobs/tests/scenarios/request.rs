//! The calls that one request about a job makes to the store.

use std::time::Duration;

use bellwether_jobs::{
    Ending, JOBS_MAX, JobInterval, JobMemory, JobName, JobObstacle, JobRecord, JobRequest, JobStep, JobTask, KeepAlive,
    RunId, StartDecision, StartRequest, TRIES_MAX, Trouble,
};
use bellwether_types::ids::{Identity, Revision, Server};
use bellwether_types::records::{Lookup, Stored, Version};
use bellwether_types::time::{ClockReading, Instant, WallTime};

const TTL_SECONDS: u32 = 15;
const PROMOTED: Server = Server { timeline: 2, ..Server::ONLY };

fn at(seconds: u32) -> ClockReading {
    let nanos = u64::from(seconds) * 1_000_000_000;
    ClockReading { boot: Instant::from_nanos(nanos), wall: WallTime::from_unix_nanos(nanos.cast_signed()) }
}

fn process() -> JobMemory {
    JobMemory::new(Identity::new("host-1"))
}

fn job() -> JobName {
    JobName::parse("nightly").expect("the name is valid")
}

fn request(task: JobTask) -> JobRequest {
    JobRequest::new(job(), task)
}

/// A start with `--take-over`.
fn start(run: u128) -> JobRequest {
    start_with(run, |ask| ask)
}

fn start_with(run: u128, change: fn(StartRequest) -> StartRequest) -> JobRequest {
    let every = JobInterval::new(Duration::from_hours(24)).expect("a day is a valid interval");
    let keep_alive = KeepAlive::new(Duration::from_secs(TTL_SECONDS.into()), true).ok();
    let ask = StartRequest { keep_alive, ..StartRequest::every(RunId::random(run), every) };
    request(JobTask::Start { ask: change(ask), may_begin: true })
}

fn end(run: u128, ending: Ending) -> JobRequest {
    request(JobTask::End { run: RunId::random(run), taken_by: None, ending })
}

fn missing() -> Lookup<JobRecord> {
    Lookup::on_only_server(None)
}

/// What a read finds after the write of this step. The server that the write was meant for has carried it out.
fn written(step: JobStep) -> Lookup<JobRecord> {
    let JobStep::Write(write) = step else { panic!("expected a write, got {step:?}") };
    let (server, last) = (write.unchanged.server, write.unchanged.version.map_or(0, |version| version.number.0));
    let version = Version { written_on: server, ..Version::numbered(Revision(last + 1)) };
    Lookup { server, stored: Some(Stored { version, content: write.record }) }
}

/// Run 1 has begun.
fn running() -> Lookup<JobRecord> {
    let (mut memory, mut first) = (process(), start(1));
    first.on_read(&mut memory, missing(), at(0));
    written(first.on_count(&mut memory, 0))
}

#[test]
fn a_request_that_loses_every_write_stops_when_its_tries_are_used_up() {
    let (mut memory, mut renewal) = (process(), start(1));
    let mut lose = || {
        written(renewal.on_read(&mut memory, running(), at(5)));
        renewal.on_written(&mut memory, None, at(5))
    };
    for _ in 1..TRIES_MAX {
        assert!(matches!(lose(), JobStep::Read));
    }
    assert!(matches!(lose(), JobStep::Stop(JobObstacle::Contended)));
}

#[test]
fn only_a_new_job_can_be_one_too_many() {
    let among = |jobs| {
        let (mut memory, mut first) = (process(), start(1));
        assert!(matches!(first.on_read(&mut memory, missing(), at(0)), JobStep::Count));
        first.on_count(&mut memory, jobs)
    };
    assert!(matches!(among(JOBS_MAX - 1), JobStep::Write(_)));
    assert!(matches!(among(JOBS_MAX), JobStep::Stop(JobObstacle::TooManyJobs)));
    assert!(matches!(start(1).on_read(&mut process(), running(), at(5)), JobStep::Write(_)), "nothing is counted");
}

#[test]
fn a_report_whose_write_got_no_answer_is_told_once_although_the_next_run_has_replaced_it() {
    let failed = written(end(1, Ending::Exited(3)).on_read(&mut process(), running(), at(5)));
    for (may_be_written, told) in [(true, vec![Some(Trouble::Failed(3))]), (false, vec![])] {
        let (mut memory, mut late) = (process(), start(2));
        let reported = written(late.on_read(&mut memory, failed.clone(), at(10)));
        late.on_failure(&mut memory, may_be_written);
        // Another start asks the same sidecar.
        start(4).on_read(&mut memory, reported.clone(), at(11));
        let next_day = at(86_400);
        let next_run = written(start(3).on_read(&mut process(), reported, next_day));
        let mut ask_again = || match start(2).on_read(&mut memory, next_run.clone(), next_day) {
            JobStep::Done(Some(answer)) => answer.reports.iter().map(|report| report.trouble).collect::<Vec<_>>(),
            other => panic!("expected an answer, got {other:?}"),
        };
        assert_eq!((ask_again(), ask_again()), (told, vec![]));
    }
}

fn begins(step: &JobStep) -> bool {
    matches!(step, JobStep::Write(write) if write.begins_run)
}

#[test]
fn a_run_goes_to_the_next_start_only_if_its_own_start_cannot_have_learnt_of_it() {
    let (failed, day) = (written(end(1, Ending::Exited(3)).on_read(&mut process(), running(), at(5))), 86_400);
    let mut memory = process();
    let taken = written(start(2).on_read(&mut memory, failed, at(day)));
    let taken = written(start(2).on_read(&mut memory, taken, at(day + 1)));
    let next = |memory: &mut JobMemory, found: &Lookup<JobRecord>| start(3).on_read(memory, found.clone(), at(day + 3));

    memory.client_waits(&job(), RunId::random(2));
    assert!(!begins(&next(&mut memory, &taken)), "the answer may be on its way");
    memory.client_left(&job(), RunId::random(2));
    let by_twin = written(start(2).on_read(&mut process(), taken.clone(), at(day + 2)));
    assert!(!begins(&next(&mut memory, &by_twin)), "a process with the same identity may have granted it");

    let inherited = written(next(&mut memory, &taken)).stored.expect("it is written").content;
    let trouble = inherited.report_to(RunId::random(3)).and_then(|report| report.trouble);
    assert_eq!((inherited.run, inherited.starts, trouble), (RunId::random(3), 1, Some(Trouble::Failed(3))));
    memory.note_told(&job(), StartDecision::Yours);
    assert!(!begins(&next(&mut memory, &taken)));
}

#[test]
fn a_repeat_that_was_never_granted_goes_only_to_a_start_that_asks_for_one() {
    type Change = fn(StartRequest) -> StartRequest;
    let repeats: [(Ending, Change); 3] = [
        (Ending::Exited(0), |ask| StartRequest { again: true, ..ask }),
        (Ending::Exited(3), |ask| StartRequest { retry_failed: true, ..ask }),
        (Ending::Stopped, |ask| ask),
    ];
    for (ending, repeat) in repeats {
        let (mut memory, ended) = (process(), written(end(1, ending).on_read(&mut process(), running(), at(5))));
        let taken = written(start_with(2, repeat).on_read(&mut memory, ended, at(6)));
        let mut plain = start_with(3, |ask| StartRequest { keep_alive: None, ..ask });
        assert!(!begins(&plain.on_read(&mut memory, taken.clone(), at(7))), "{ending:?}");
        assert!(begins(&start_with(4, repeat).on_read(&mut memory, taken, at(8))), "{ending:?}");
    }
}

/// Another machine may have taken the run over while this one was cut off, and the failover may have lost that.
#[test]
fn the_end_of_an_earlier_run_does_not_end_the_wait_after_a_failover() {
    let mut memory = process();
    memory.note_silence(at(30));
    let old = Lookup { server: PROMOTED, ..running() };
    let stopped = written(end(1, Ending::Stopped).on_read(&mut memory, old, at(31)));
    let mut resume = |seconds| start(2).on_read(&mut memory, stopped.clone(), at(seconds));
    assert!(matches!(resume(31), JobStep::Stop(JobObstacle::Failover)));
    assert!(matches!(resume(30 + TTL_SECONDS), JobStep::Write(_)));
}

#[test]
fn a_start_waits_after_a_failover_although_the_new_server_has_written_the_record_before_its_read() {
    let mut memory = process();
    start(2).on_read(&mut memory, running(), at(5));
    memory.note_silence(at(30));
    let old = Lookup { server: PROMOTED, ..running() };
    let stopped = written(end(1, Ending::Stopped).on_read(&mut process(), old, at(31)));
    let mut take_over = |seconds| start(2).on_read(&mut memory, stopped.clone(), at(seconds));
    assert!(matches!(take_over(31), JobStep::Stop(JobObstacle::Failover)));
    assert!(matches!(take_over(30 + TTL_SECONDS), JobStep::Write(_)));
}
