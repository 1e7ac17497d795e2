//! Messages between a machine and the store.

use std::time::Duration;

use bellwether_core::election::ClockReading;
use bellwether_core::once::{Grant, JobRecord, Reply, RunState, StartVerdict, rules};
use bellwether_core::protections::Protection;

use super::{ANSWER_TIMEOUT, JobWorld, JobWorldEvent, LATE_MESSAGE_DELAY_MAX, MESSAGE_DELAY_MAX, StoreRequest};
use crate::clock::nanos;

impl JobWorld {
    pub(super) fn asks(&mut self, run: usize, request: StoreRequest) {
        self.runs[run].call += 1;
        let call = self.runs[run].call;
        self.at(self.now + nanos(ANSWER_TIMEOUT), JobWorldEvent::TimesOut { run, call });
        self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::Reads { run, call, request, tries: 0 });
    }

    /// Sends a message from or to a machine. Each one can be lost.
    pub(super) fn sends(&mut self, run: usize, most: Duration, event: JobWorldEvent) {
        let is_cut = self.cut_until[self.runs[run].machine] > self.now || self.down_until > self.now;
        if !is_cut && !self.random.once_in(self.plan.loses_one_in) {
            self.later(most, event);
        }
    }

    pub(super) fn reads(&mut self, run: usize, call: u64, request: StoreRequest, tries: u8) {
        let (found, version) = (self.record.clone(), self.version);
        self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::IsRead { run, call, request, tries, found, version });
    }

    pub(super) fn judges(
        &mut self,
        run: usize,
        request: StoreRequest,
        tries: u8,
        found: Option<&JobRecord>,
        version: u64,
    ) {
        let now = self.reading(self.runs[run].machine);
        let it = &mut self.runs[run];
        let record = match request {
            StoreRequest::End(id, ending) => match rules::end(&it.me, id, ending, found, now.wall) {
                Some(record) => record,
                None => return self.end_is_written(run),
            },
            StoreRequest::Ask => {
                let seen = found.map(|record| it.history.observe(&it.job, record, now.boot)).unwrap_or_default();
                let last = || found.expect("without a record, a run begins");
                match rules::ask(&it.me, it.runner.ask(), seen, now.wall) {
                    StartVerdict::Begin(record) | StartVerdict::Continue(record) | StartVerdict::Report(record, _) => {
                        record
                    }
                    StartVerdict::Yours => unreachable!("every run here is kept alive"),
                    StartVerdict::NotYours(why) => {
                        return self.answers(run, last(), Reply::NotYours { look_again_in: why.look_again_in() });
                    }
                    StartVerdict::Unknown(why) => {
                        let watched_ttl =
                            matches!(last().state, RunState::Running { .. }).then_some(self.plan.lease_ttl);
                        let reply =
                            Reply::Unknown { ask_again_in: why.ask_again_in(), why: String::new(), watched_ttl };
                        return self.answers(run, last(), reply);
                    }
                }
            }
        };
        it.unanswered = record.new_report(found);
        let call = it.call;
        let most = if self.random.once_in(10) { LATE_MESSAGE_DELAY_MAX } else { MESSAGE_DELAY_MAX };
        self.sends(run, most, JobWorldEvent::Writes { run, call, request, tries, version, record });
    }

    pub(super) fn writes(
        &mut self,
        (run, call, request, tries): (usize, u64, StoreRequest, u8),
        version: u64,
        record: JobRecord,
    ) {
        let is_done = version == self.version || Protection::NoRunCompare.is_off();
        if is_done {
            let (last, it) = (self.record.replace(record.clone()), &mut self.runs[run]);
            it.unread.extend(record.new_report(last.as_ref()));
            if it.start.again
                && record.starts == 1
                && last.is_some_and(|last| last.run != record.run && last.slot == record.slot)
            {
                self.judge.repeats(it.start.time);
            }
            self.version += 1;
        }
        self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::IsWritten { run, call, request, tries, record, is_done });
    }

    pub(super) fn is_written(
        &mut self,
        run: usize,
        request: StoreRequest,
        tries: u8,
        record: &JobRecord,
        is_done: bool,
    ) {
        let now = self.reading(self.runs[run].machine);
        let it = &mut self.runs[run];
        it.unanswered = None;
        match request {
            _ if !is_done && tries < 8 => {
                let call = it.call;
                self.sends(run, MESSAGE_DELAY_MAX, JobWorldEvent::Reads { run, call, request, tries: tries + 1 });
            }
            _ if !is_done => self.fails(run),
            StoreRequest::Ask => {
                it.history.observe(&it.job, record, now.boot);
                let grant = Grant { by: record.by.clone(), slot: record.slot, starts: record.starts };
                let is_mine = record.run == it.runner.ask().run;
                self.answers(
                    run,
                    record,
                    if is_mine { Reply::Yours(grant) } else { Reply::NotYours { look_again_in: None } },
                );
            }
            StoreRequest::End(..) => self.end_is_written(run),
        }
    }

    fn answers(&mut self, run: usize, record: &JobRecord, reply: Reply) {
        let now = self.closes_call(run);
        let it = &mut self.runs[run];
        for report in it.history.reports(&it.job, record, it.runner.ask().run) {
            self.judge.told(&report, it.unread.contains(&report));
            it.unread.retain(|other| *other != report);
        }
        it.runner.answered(now, reply);
    }

    fn end_is_written(&mut self, run: usize) {
        let now = self.closes_call(run);
        self.runs[run].runner.end_written(now, true);
    }

    pub(super) fn fails(&mut self, run: usize) {
        let now = self.closes_call(run);
        let it = &mut self.runs[run];
        it.history.store_failed(&it.job, it.unanswered.take());
        it.runner.answered(
            now,
            Reply::Unknown { ask_again_in: Duration::from_secs(1), why: "no answer".into(), watched_ttl: None },
        );
        it.runner.end_written(now, false);
    }

    /// A request has one result: later answers and its time limit have no effect.
    fn closes_call(&mut self, run: usize) -> ClockReading {
        self.runs[run].call += 1;
        self.reading(self.runs[run].machine)
    }
}
