//! A failover of the store can lose the last writes of a job, and its run would then be given out again.
//!
//! Two rules make that rare. A process that has seen a lost write goes on from that write. And a process that has noticed
//! the failover begins no run for one TTL: in that time a machine whose command still runs writes its run again.

use std::collections::BTreeMap;

use bellwether_types::ids::Server;
use bellwether_types::protections::Sabotage;
use bellwether_types::records::{Lookup, Stored};
use bellwether_types::time::Instant;

use super::history::JOBS_MAX;
use super::job::{JobName, RunId};
use super::record::{JobRecord, RunState};

/// What one process has seen of the store's servers.
#[derive(Debug, Default)]
pub(super) struct Failovers {
    jobs: BTreeMap<JobName, LastAnswer>,
    /// When a call last got no answer, or a write was found to be lost.
    disturbed_at: Option<Instant>,
}

#[derive(Debug)]
struct LastAnswer {
    found: Lookup<JobRecord>,
    /// A version from an earlier timeline, which this server lacks.
    lost: Option<Stored<JobRecord>>,
    /// When the wait began, for a record that the new server has written since. That write does not end the wait: it
    /// can be the end of an earlier run, or a report, while the command of a lost run still runs.
    waits_since: Option<Instant>,
    /// A renewal has replaced this version, or may have.
    is_used: bool,
}

impl LastAnswer {
    /// Whether there was a failover since the last write that this server has.
    fn is_old(&self) -> bool {
        let written_on = self.found.stored.as_ref().map_or(Server::ONLY, |stored| stored.version.written_on);
        written_on.timeline < self.found.server.timeline
    }

    fn newest(&self) -> Option<&JobRecord> {
        self.lost.as_ref().or(self.found.stored.as_ref()).map(|stored| &stored.content)
    }
}

impl Failovers {
    /// Notes an answer, and returns the record to decide by.
    pub(super) fn note(&mut self, job: &JobName, found: Lookup<JobRecord>, now: Instant) -> Option<JobRecord> {
        let mut answer = LastAnswer { found, lost: None, waits_since: None, is_used: false };
        let before = self.jobs.remove(job);
        if let Some(before) = &before {
            let follows_failover = before.is_old() || before.found.server.timeline < answer.found.server.timeline;
            answer.waits_since = if follows_failover { self.disturbed_at } else { before.waits_since };
        }
        if let Some(before) = before.filter(|_| answer.is_old()) {
            let Lookup { server, stored } = &answer.found;
            let is_lost = |Stored { version: seen, .. }: &Stored<JobRecord>| {
                let is_later = |it: &Stored<_>| it.version.uid == seen.uid && it.version.number < seen.number;
                seen.written_on.timeline < server.timeline && stored.as_ref().is_none_or(is_later)
            };
            answer.lost = before.lost.or(before.found.stored).filter(is_lost);
            if answer.lost.is_some() && before.found.server != *server {
                self.disturbed_at = Some(now);
            }
        }
        // A missing record stays missing: someone may have removed it on purpose.
        let lost = answer.lost.as_ref().filter(|_| !Sabotage::NoLostWrites.is_on());
        let record = answer.found.stored.as_ref().map(|stored| lost.unwrap_or(stored).content.clone());
        // The store limits the number of jobs. There can be more here only if some were removed there.
        if self.jobs.len() >= JOBS_MAX {
            self.jobs.pop_first();
        }
        self.jobs.insert(job.clone(), answer);
        record
    }

    /// The last answer, if it shows this run and is probably still true.
    pub(super) fn take_for_renewal(&mut self, job: &JobName, run: RunId) -> Option<&Lookup<JobRecord>> {
        let answer =
            self.jobs.get_mut(job).filter(|it| !it.is_old() && it.newest().is_some_and(|last| last.run == run))?;
        (!std::mem::replace(&mut answer.is_used, true)).then_some(&answer.found)
    }

    pub(super) const fn note_silence(&mut self, now: Instant) {
        self.disturbed_at = Some(now);
    }

    pub(super) fn forget(&mut self, job: &JobName) {
        self.jobs.remove(job);
    }

    /// Whether `new` begins a run too soon after a failover. Nobody renews a run without a TTL, so no wait would help.
    pub(super) fn must_wait(&self, job: &JobName, new: &JobRecord, now: Instant) -> bool {
        let (Some(answer), RunState::Running { keep_alive, .. }) = (self.jobs.get(job), new.state) else {
            return false;
        };
        let goes_on = answer.newest().is_some_and(|last| last.run == new.run);
        let since = if answer.is_old() { self.disturbed_at } else { answer.waits_since };
        !goes_on && since.is_some_and(|at| now.since(at) < keep_alive.ttl()) && !Sabotage::NoFailoverWait.is_on()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bellwether_types::ids::{Identity, Revision};
    use bellwether_types::records::Version;
    use bellwether_types::time::WallTime;

    use super::*;
    use crate::{JobInterval, KeepAlive, StartRequest, StartVerdict, rules};

    const TTL: Duration = Duration::from_secs(15);
    const NOW: Instant = Instant::from_nanos(0);
    const PROMOTED: Server = Server { timeline: 2, ..Server::ONLY };

    /// The start of a run on the first timeline.
    fn start(number: u8) -> Stored<JobRecord> {
        let every = JobInterval::new(Duration::from_hours(24)).expect("the interval is valid");
        let ask = StartRequest {
            keep_alive: KeepAlive::new(TTL, false).ok(),
            ..StartRequest::every(RunId::random(number.into()), every)
        };
        let verdict =
            rules::ask(&Identity::new("a"), &ask, rules::ObservedJob::default(), WallTime::from_unix_nanos(0));
        let StartVerdict::Begin(content) = verdict else { panic!("the first run begins") };
        Stored { version: Version::numbered(Revision(number.into())), content }
    }

    #[test]
    fn after_a_noticed_failover_only_the_lost_run_may_be_written_for_one_ttl() {
        let job = JobName::parse("report").expect("the name is valid");
        for stored in [Some(start(1)), None] {
            let mut seen = Failovers::default();
            let waits = |seen: &Failovers, run, now| seen.must_wait(&job, &start(run).content, now);
            let on_promoted = Lookup { server: PROMOTED, stored: stored.clone() };
            seen.note(&job, on_promoted.clone(), NOW);
            assert!(!waits(&seen, 3, NOW), "a failover of long ago delays nothing");

            seen.note(&job, Lookup::on_only_server(Some(start(2))), NOW);
            assert_eq!(seen.note(&job, on_promoted, NOW), stored.map(|_| start(2).content));
            assert!(waits(&seen, 3, NOW) && !waits(&seen, 2, NOW) && !waits(&seen, 3, NOW.after(TTL)));

            let mut written = start(4);
            written.version.written_on = PROMOTED;
            let found = Lookup { server: PROMOTED, stored: Some(written.clone()) };
            assert_eq!(seen.note(&job, found.clone(), NOW), Some(written.content));
            assert!(waits(&seen, 3, NOW) && !waits(&seen, 4, NOW));

            seen.note_silence(NOW.after(TTL));
            seen.note(&job, found, NOW.after(TTL));
            assert!(!waits(&seen, 3, NOW.after(TTL)), "a later outage is no failover");
        }
    }
}
