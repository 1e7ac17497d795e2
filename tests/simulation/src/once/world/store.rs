//! Messages between a machine and the store. The shipped [`JobRequest`] decides which ones are sent.

use std::time::Duration;

use bellwether_core::election::{ClockReading, Revision};
use bellwether_core::once::{Grant, JobAnswer, JobRequest, JobStep, JobTask, JobWrite, Reply, RunState, StartDecision};
use bellwether_core::protections::Protection;
use bellwether_core::records::{Lookup, Stored, Version};

use super::{ANSWER_TIMEOUT, JobWorld, JobWorldEvent, LATE_MESSAGE_DELAY_MAX, MESSAGE_DELAY_MAX, StoreAnswer};
use crate::clock::nanos;

impl JobWorld {
    pub(super) fn asks(&mut self, run: usize, task: JobTask) {
        let it = &mut self.runs[run];
        it.call += 1;
        it.is_ending = matches!(task, JobTask::End { .. });
        it.request = Some(JobRequest::new(it.job.clone(), task));
        let call = it.call;
        self.at(self.now + nanos(ANSWER_TIMEOUT), JobWorldEvent::TimesOut { run, call });
        self.steps(run, JobStep::Read);
    }

    /// Sends a message from or to a machine. Each one can be lost.
    fn sends(&mut self, run: usize, most: Duration, event: JobWorldEvent) {
        let is_cut = self.cut_until[self.runs[run].machine] > self.now || self.down_until > self.now;
        if !is_cut && !self.random.once_in(self.plan.loses_one_in) {
            self.later(most, event);
        }
    }

    fn steps(&mut self, run: usize, step: JobStep) {
        let call = self.runs[run].call;
        match step {
            JobStep::Read => self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::Reads { run, call }),
            // The store has no other job.
            JobStep::Count => self.is_answered(run, StoreAnswer::Counted),
            JobStep::Write(write) => {
                let most = if self.random.once_in(10) { LATE_MESSAGE_DELAY_MAX } else { MESSAGE_DELAY_MAX };
                self.sends(run, most, JobWorldEvent::Writes { run, call, write });
            }
            JobStep::Done(Some(answer)) if !self.runs[run].is_ending => self.answers(run, &answer),
            JobStep::Done(_) => {
                let now = self.closes_call(run);
                self.runs[run].runner.end_written(now, true);
            }
            JobStep::Stop(_) => self.fails(run),
        }
    }

    pub(super) fn reads(&mut self, run: usize, call: u64) {
        let answer = StoreAnswer::Read(Box::new(Lookup::on_only_server(self.record.clone())));
        self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::IsAnswered { run, call, answer });
    }

    pub(super) fn writes(&mut self, run: usize, call: u64, JobWrite { unchanged, record, .. }: JobWrite) {
        let last = self.record.as_ref().map(|stored| &stored.version);
        let version = Version::numbered(Revision(last.map_or(1, |last| last.number.0 + 1)));
        let is_done = unchanged.version.as_ref() == last || Protection::NoRunCompare.is_off();
        if is_done {
            let last = self.record.replace(Stored { version: version.clone(), content: record.clone() });
            let (last, it) = (last.map(|last| last.content), &mut self.runs[run]);
            it.unread.extend(record.new_report(last.as_ref()));
            if it.start.again
                && record.starts == 1
                && last.is_some_and(|last| last.run != record.run && last.slot == record.slot)
            {
                self.judge.repeats(it.start.time);
            }
        }
        let answer = StoreAnswer::Written(is_done.then_some(version));
        self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::IsAnswered { run, call, answer });
    }

    pub(super) fn is_answered(&mut self, run: usize, answer: StoreAnswer) {
        let now = self.reading(self.runs[run].machine);
        let it = &mut self.runs[run];
        let request = it.request.as_mut().expect("the call is open");
        let step = match answer {
            StoreAnswer::Read(found) => request.on_read(&mut it.memory, *found, now),
            StoreAnswer::Counted => request.on_count(&mut it.memory, 0),
            StoreAnswer::Written(version) => request.on_written(&mut it.memory, version, now),
        };
        self.steps(run, step);
    }

    fn answers(&mut self, run: usize, JobAnswer { decision, record, reports, .. }: &JobAnswer) {
        let now = self.closes_call(run);
        let it = &mut self.runs[run];
        for report in reports {
            self.judge.told(report, it.unread.contains(report));
            it.unread.retain(|other| other != report);
        }
        let reply = match decision {
            StartDecision::Yours => {
                Reply::Yours(Grant { by: record.by.clone(), slot: record.slot, starts: record.starts })
            }
            StartDecision::NotYours(why) => Reply::NotYours { look_again_in: why.look_again_in() },
            StartDecision::Unknown(why) => {
                let watched_ttl = matches!(record.state, RunState::Running { .. }).then_some(self.plan.lease_ttl);
                Reply::Unknown { ask_again_in: why.ask_again_in(), why: String::new(), watched_ttl }
            }
        };
        it.runner.answered(now, reply);
    }

    pub(super) fn times_out(&mut self, run: usize) {
        let now = self.reading(self.runs[run].machine);
        let it = &mut self.runs[run];
        it.memory.note_silence(now);
        it.request.as_mut().expect("the call is open").on_failure(&mut it.memory, true);
        self.fails(run);
    }

    fn fails(&mut self, run: usize) {
        let now = self.closes_call(run);
        let runner = &mut self.runs[run].runner;
        let why = "no answer".into();
        runner.answered(now, Reply::Unknown { ask_again_in: Duration::from_secs(1), why, watched_ttl: None });
        runner.end_written(now, false);
    }

    /// A request has one result: later answers and its time limit have no effect.
    fn closes_call(&mut self, run: usize) -> ClockReading {
        self.runs[run].call += 1;
        self.runs[run].request = None;
        self.reading(self.runs[run].machine)
    }
}
