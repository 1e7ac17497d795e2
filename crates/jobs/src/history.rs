//! Remembers earlier reads of each record. Only two reads together can show whether a run goes on.

use std::collections::BTreeMap;
use std::time::Duration;

use bellwether_types::time::Instant;

use super::job::{JobName, RunId};
use super::record::{JobRecord, RunState};
use super::rules::ObservedJob;
use super::trouble::Report;

/// The maximum number of records in one election. Each takes a few hundred bytes in the store, and its own time series
/// in the metrics.
pub const JOBS_MAX: usize = 1000;
/// How many starts of one job a sidecar remembers: more than a replica has workers. Further watchers wait for a place.
const REMEMBERED_STARTS_MAX: usize = 64;
/// A watcher asks about as often as a run is renewed. One that has missed more changes than this has died.
const MISSED_CHANGES_MAX: u8 = 3;

/// The last read of each record. It takes two reads to see whether a run is still being renewed.
#[derive(Debug, Default)]
pub struct History(BTreeMap<JobName, LastRead>);

#[derive(Debug)]
struct LastRead {
    record: JobRecord,
    /// When this version was first read. It was written before that.
    since: Instant,
    last: Instant,
    renewed: bool,
    outage: Outage,
    /// The reports whose writes got no answer, one for each start. The next run can replace one before its start reads
    /// the record again.
    unanswered: Vec<Report>,
    /// The starts that watch this scheduled time.
    watchers: Vec<Watcher>,
}

#[derive(Debug)]
struct Watcher {
    start: RunId,
    /// How often the run has changed since that start first read it.
    changes: u8,
}

/// While the store is unavailable, a machine can neither renew its run nor write its end. So it gets another TTL
/// afterwards. Without that, a run that ended well during the outage could be taken over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outage {
    No,
    /// The last request has failed.
    Noticed,
    /// The run has had its second TTL. There is no third: on a bad network, no run would ever count as lost.
    AllowedFor,
}

impl LastRead {
    fn read_again(&mut self, now: Instant) {
        self.last = now;
        if let (Outage::Noticed, RunState::Running { keep_alive, .. }) = (self.outage, self.record.state) {
            self.outage = Outage::No;
            if now.since(self.since) >= keep_alive.ttl() {
                (self.since, self.renewed, self.outage) = (now, false, Outage::AllowedFor);
            }
        }
    }
}

impl History {
    /// Whether no record has been read yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Notes that a request about this job has failed, and the report that it may have written.
    pub fn store_failed(&mut self, job: &JobName, unanswered: Option<Report>) {
        let Some(look) = self.0.get_mut(job) else { return };
        let has_room = look.unanswered.len() < REMEMBERED_STARTS_MAX;
        let new = unanswered.filter(|new| has_room && look.unanswered.iter().all(|it| it.to != new.to));
        look.unanswered.extend(new);
        if look.outage == Outage::No {
            look.outage = Outage::Noticed;
        }
    }

    /// What this start must tell a person. If it is unknown whether another start tells the same, both do.
    pub fn reports(&mut self, job: &JobName, record: &JobRecord, start: RunId) -> Vec<Report> {
        let finding = |report: &Report| (report.slot, report.trouble, report.up_to);
        // The starts of a sidecar share this. The one that wrote the report may read only after it was replaced. The
        // record can have it from another try of that start, with another time.
        let is_stored = |report: &Report| record.report.as_ref().is_some_and(|it| it.to == report.to);
        let is_for_another = |report: &Report| report.to != start && is_stored(report);
        let look = self.0.get_mut(job).into_iter();
        let unanswered = look.flat_map(|look| look.unanswered.extract_if(.., |it| !is_for_another(it)));
        let replaced = unanswered.filter(|report| record.report.as_ref().map(finding) != Some(finding(report)));
        replaced.chain(record.report_to(start).cloned()).collect()
    }

    /// Notes the record as it is now, and adds what earlier reads show about it.
    pub fn observe<'a>(&mut self, job: &JobName, record: &'a JobRecord, now: Instant) -> ObservedJob<'a> {
        let fresh = |renewed| LastRead {
            record: record.clone(),
            since: now,
            last: now,
            renewed,
            outage: Outage::No,
            unanswered: Vec::new(),
            watchers: Vec::new(),
        };
        let look = match self.0.get_mut(job) {
            // Other machines write the reports, so these are no sign of life.
            Some(look) if (look.record.run, look.record.state) == (record.run, record.state) => {
                look.read_again(now);
                look
            }
            Some(look) => {
                let renewed = is_renewal(&look.record, record, now.since(look.last));
                let stay = look
                    .watchers
                    .iter()
                    .filter(|it| look.record.slot == record.slot && it.changes < MISSED_CHANGES_MAX);
                let watchers = stay.map(|it| Watcher { changes: it.changes + 1, ..*it }).collect();
                *look = LastRead { unanswered: std::mem::take(&mut look.unanswered), watchers, ..fresh(renewed) };
                look
            }
            None => {
                // The store limits the number of jobs. There can be more here only if some were removed there.
                if self.0.len() >= JOBS_MAX {
                    self.0.clear();
                }
                self.0.entry(job.clone()).or_insert(fresh(false))
            }
        };
        ObservedJob {
            record: Some(record),
            unchanged_for: now.since(look.since),
            renewed: look.renewed,
            ..ObservedJob::default()
        }
    }

    /// Notes that this start has read the record. Returns whether the run has changed since its first read. What a
    /// sidecar has seen before that does not show that the run is still alive.
    pub fn watch(&mut self, job: &JobName, start: RunId) -> bool {
        let Some(LastRead { watchers, .. }) = self.0.get_mut(job) else { return false };
        match watchers.iter().position(|it| it.start == start) {
            Some(place) if watchers[place].changes > 0 => {
                watchers.swap_remove(place);
                return true;
            }
            None if watchers.len() < REMEMBERED_STARTS_MAX => watchers.push(Watcher { start, changes: 0 }),
            Some(_) | None => {}
        }
        false
    }
}

/// Whether the same run was renewed between two reads, and so recently that it cannot be lost yet.
fn is_renewal(before: &JobRecord, after: &JobRecord, between: Duration) -> bool {
    match after.state {
        RunState::Running { keep_alive, .. } => before.run == after.run && between < keep_alive.ttl(),
        RunState::Taken | RunState::Ended { .. } | RunState::Lost { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::Identity;
    use bellwether_types::time::WallTime;

    use super::*;
    use crate::{JobInterval, KeepAlive, RunId};

    fn record(run: u128, renewed_at: i64) -> JobRecord {
        let keep_alive = KeepAlive::new(Duration::from_secs(15), false).expect("the TTL is valid");
        JobRecord {
            run: RunId::random(run),
            by: Identity::new("web-0"),
            every: JobInterval::new(Duration::from_hours(24)).expect("a day is a valid interval"),
            slot: WallTime::from_unix_nanos(0),
            taken_at: WallTime::from_unix_nanos(0),
            starts: 1,
            state: RunState::Running { keep_alive, renewed_at: WallTime::from_unix_nanos(renewed_at) },
            last_success: None,
            neighbours: None,
            program: None,
            command_hash: None,
            report: None,
        }
    }

    fn at(seconds: u64) -> Instant {
        Instant::from_nanos(seconds * 1_000_000_000)
    }

    #[test]
    fn time_counts_from_the_first_read_of_an_unchanged_record() {
        let (mut history, job) = (History::default(), JobName::parse("nightly").expect("the job name is valid"));
        let mut look = |record: &JobRecord, seconds| {
            let ObservedJob { unchanged_for, renewed, .. } = history.observe(&job, record, at(seconds));
            (unchanged_for.as_secs(), renewed)
        };
        assert_eq!(look(&record(1, 0), 100), (0, false));
        assert_eq!(look(&record(1, 0), 110), (10, false));
        assert_eq!(look(&record(1, 1), 115), (0, true), "it was renewed within the last 5 s");
        assert_eq!(look(&record(1, 1), 120), (5, true));
        assert_eq!(
            look(&record(1, 2), 140),
            (0, false),
            "the record was renewed at some time in the last 20 s, so the run may have died since"
        );
        assert_eq!(look(&record(2, 2), 141), (0, false), "another run");
    }

    #[test]
    fn after_an_outage_a_run_gets_one_more_ttl() {
        let (mut history, job) = (History::default(), JobName::parse("nightly").expect("the job name is valid"));
        let unchanged = [100, 105, 180, 195].map(|seconds| {
            history.store_failed(&job, None);
            history.observe(&job, &record(1, 0), at(seconds)).unchanged_for.as_secs()
        });
        assert_eq!(unchanged, [0, 5, 0, 15]);
    }
}
