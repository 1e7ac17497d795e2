//! Messages between a machine and the store. The shipped [`JobRequest`] decides which ones are sent.

use std::time::Duration;

use bellwether_jobs::{
    JobAnswer, JobRequest, JobStep, JobTask, JobWrite, RefusalReason, RunGrant, RunState, RunnerReply, StartDecision,
    StartReply,
};
use bellwether_types::command::CommandMachine as _;
use bellwether_types::records::Stored;
use bellwether_types::time::ClockReading;

use super::{
    ANSWER_TIMEOUT, JobRun, JobWorld, JobWorldEvent, LATE_MESSAGE_DELAY_MAX, MESSAGE_DELAY_MAX, MESSAGE_DELAY_MIN,
    SLOW_WRITE_TIME, SentWrite, StoreAnswer,
};
use crate::clock::nanos;
use crate::once::judge::lost_writes::Written;
use crate::once::timetable::true_wall;

impl JobWorld {
    pub(super) fn asks(&mut self, run: usize, task: JobTask) {
        let now = self.closes_call(run);
        let it = &mut self.runs[run];
        it.is_ending = matches!(task, JobTask::End { .. });
        if let JobTask::Start { ask, .. } = &task {
            self.processes[it.process].memory.client_waits(&it.job, ask.run);
        }
        let request = it.request.insert(JobRequest::new(it.job.clone(), task));
        let step = request.first_step(&mut self.processes[it.process].memory, now);
        let call = it.call;
        self.at(self.now + nanos(ANSWER_TIMEOUT), JobWorldEvent::TimesOut { run, call });
        self.steps(run, step);
    }

    /// When a message from or to a machine arrives. `None`: it is lost.
    fn arrival(&mut self, run: usize, most: Duration) -> Option<u64> {
        let is_cut = self.cut_until[self.runs[run].machine] > self.now || self.down_until > self.now;
        let arrives = !is_cut && !self.random.once_in(self.plan.loses_one_in);
        arrives.then(|| self.now + self.random.nanos(MESSAGE_DELAY_MIN, most))
    }

    fn sends(&mut self, run: usize, most: Duration, event: JobWorldEvent) {
        let is_slow = self.now < self.slow_until && matches!(event, JobWorldEvent::Writes { .. });
        if let Some(at) = self.arrival(run, most) {
            self.at(at + if is_slow { nanos(SLOW_WRITE_TIME) } else { 0 }, event);
        }
    }

    fn steps(&mut self, run: usize, step: JobStep) {
        self.judge.tally.digest.note(&(self.now, run, &step));
        let call = self.runs[run].call;
        match step {
            JobStep::Read => self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::Reads { run, call }),
            // The store has no other job.
            JobStep::Count => self.is_answered(run, StoreAnswer::Counted),
            JobStep::Write(write) => self.sends_write(run, *write),
            JobStep::Done(Some(answer)) if !self.runs[run].is_ending => self.answers(run, &answer),
            JobStep::Done(_) => {
                let now = self.closes_call(run);
                self.runs[run].runner.handle_reply(now, RunnerReply::End { is_written: true });
            }
            JobStep::Stop(_) => self.fails(run),
        }
    }

    fn sends_write(&mut self, run: usize, write: JobWrite) {
        let JobRun { machine, process, call, start, .. } = self.runs[run];
        let now = self.reading(machine);
        self.judge.a_process_keeps_to_a_lost_write_that_it_has_seen(process, &write, start.again);
        self.judge.no_run_begins_for_one_ttl_after_a_noticed_failover(process, &write, now.boot);
        let goes_on_from = write.unchanged.version.as_ref().and(self.judge.lost_writes.missed_by(process)).cloned();
        let most = if self.random.once_in(10) { LATE_MESSAGE_DELAY_MAX } else { MESSAGE_DELAY_MAX };
        self.sends(run, most, JobWorldEvent::Writes { run, call, write: Box::new(SentWrite { write, goes_on_from }) });
    }

    fn sends_answer(&mut self, run: usize, call: u64, answer: StoreAnswer) {
        let Some(mut at) = self.arrival(run, MESSAGE_DELAY_MAX) else { return };
        // The calls of a sidecar take turns on one connection to PostgreSQL, so no answer passes an earlier one.
        if self.plan.has_sidecars {
            let process = &mut self.processes[self.runs[run].process];
            at = at.max(process.answered_at);
            process.answered_at = at;
        }
        self.at(at, JobWorldEvent::IsAnswered { run, call, answer });
    }

    pub(super) fn reads(&mut self, run: usize, call: u64) {
        self.sends_answer(run, call, StoreAnswer::Read(Box::new(self.primary.read())));
    }

    pub(super) fn writes(&mut self, run: usize, call: u64, SentWrite { write, goes_on_from }: SentWrite) {
        let JobWrite { unchanged, record, begins_run } = write;
        let Some((number, version)) = self.primary.admit(&unchanged, true_wall(self.now)) else {
            return self.sends_answer(run, call, StoreAnswer::Written(None));
        };
        let (lost_number, missed) = goes_on_from.unzip();
        let (last, it) = (missed.as_ref().or(self.primary.record()), &mut self.runs[run]);
        let report = record.new_report(last);
        it.unread.extend(report.clone());
        if last.is_some_and(|last| {
            last.run != record.run && last.slot == record.slot && !self.judge.inherits(last, &record)
        }) {
            self.judge.repeats(it.start.time, &record, it.start.again);
        }
        let gives_time = record.run == it.runner.ask().run && matches!(record.state, RunState::Running { .. });
        if gives_time {
            self.judge.changed_at = self.now;
        }
        let stored = Stored { version, content: record };
        let written = Written { number, stored, run, time: it.start.time, begins_run, gives_time, report };
        self.judge.written(&written, lost_number, last.is_none());
        if begins_run {
            self.note(format_args!("store: run {run} gets time {}, with write {number}", written.time));
        }
        self.primary.append(written);
        self.sends_answer(run, call, StoreAnswer::Written(Some(Box::new(self.primary.read()))));
    }

    pub(super) fn is_answered(&mut self, run: usize, answer: StoreAnswer) {
        let now = self.reading(self.runs[run].machine);
        let it = &mut self.runs[run];
        let (request, memory) =
            (it.request.as_mut().expect("the call is open"), &mut self.processes[it.process].memory);
        let step = match answer {
            StoreAnswer::Read(shown) => {
                self.judge.lost_writes.shown(it.process, &shown, now.boot);
                let step = request.on_read(memory, shown.found, now);
                if !it.is_ending {
                    self.judge.a_lost_run_is_written_again_by_its_next_renewal(it.process, it.runner.ask().run, &step);
                }
                step
            }
            StoreAnswer::Counted => request.on_count(memory, 0),
            StoreAnswer::Written(None) => request.on_written(memory, None, now),
            StoreAnswer::Written(Some(shown)) => {
                self.judge.lost_writes.shown(it.process, &shown, now.boot);
                request.on_written(memory, shown.found.stored.map(|stored| stored.version), now)
            }
        };
        self.steps(run, step);
    }

    fn answers(&mut self, run: usize, JobAnswer { decision, record, reports, .. }: &JobAnswer) {
        self.processes[self.runs[run].process].memory.note_told(&self.runs[run].job, *decision);
        let now = self.closes_call(run);
        if let StartDecision::NotYours(RefusalReason::Taken | RefusalReason::MayRunUntil(_)) = decision {
            let JobRun { process, start, .. } = self.runs[run];
            let has_left = |it: &JobRun| it.process == process && !it.is_alive && it.runner.ask().run == record.run;
            if !self.judge.granted.contains(&record.run) && self.runs.iter().any(has_left) {
                self.judge.refused_for_ungranted_run(start.time);
            }
        }
        let it = &mut self.runs[run];
        for report in reports {
            self.judge.told(report, it.unread.contains(report));
            it.unread.retain(|other| other != report);
        }
        let reply = match decision {
            StartDecision::Yours => {
                self.judge.granted.insert(record.run);
                StartReply::Yours(RunGrant { by: record.by.clone(), slot: record.slot, starts: record.starts })
            }
            StartDecision::NotYours(why) => {
                if it.runner.ask().taken_by.is_none() {
                    self.judge.refused(*why, record, it.start.at);
                }
                StartReply::NotYours { look_again_in: why.look_again_in() }
            }
            StartDecision::Unknown(why) => {
                let watched_ttl = matches!(record.state, RunState::Running { .. }).then_some(self.plan.lease_ttl);
                StartReply::Unknown { ask_again_in: why.ask_again_in(), why: String::new(), watched_ttl }
            }
        };
        it.runner.handle_reply(now, RunnerReply::Start(reply));
    }

    pub(super) fn times_out(&mut self, run: usize) {
        let now = self.reading(self.runs[run].machine);
        let it = &mut self.runs[run];
        let memory = &mut self.processes[it.process].memory;
        self.judge.lost_writes.silence(it.process, now.boot);
        memory.note_silence(now);
        it.request.as_mut().expect("the call is open").on_failure(memory, true);
        self.fails(run);
    }

    fn fails(&mut self, run: usize) {
        let now = self.closes_call(run);
        let runner = &mut self.runs[run].runner;
        let why = "no answer".into();
        let unknown = StartReply::Unknown { ask_again_in: Duration::from_secs(1), why, watched_ttl: None };
        runner.handle_reply(now, RunnerReply::Start(unknown));
        runner.handle_reply(now, RunnerReply::End { is_written: false });
    }

    /// A request has one result: later answers and its time limit have no effect.
    pub(super) fn closes_call(&mut self, run: usize) -> ClockReading {
        let it = &mut self.runs[run];
        it.call += 1;
        if it.request.take().is_some() && !it.is_ending {
            self.processes[it.process].memory.client_left(&it.job, it.runner.ask().run);
        }
        self.reading(self.runs[run].machine)
    }
}
