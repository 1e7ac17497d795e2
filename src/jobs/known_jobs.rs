//! Counts the jobs of an election before a new one is added.
//!
//! No store makes a write depend on the number of records. So the count includes the jobs that this process is adding,
//! which a list may not show yet. Only several processes together can exceed the limit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bellwether_jobs::{JOBS_MAX, JobName};
use bellwether_types::time::Instant;

/// How long a write without a response may still add its job. The stores give a write up after about ten seconds, and
/// an API server after a minute.
const WRITE_TIME_MAX: Duration = Duration::from_secs(75);

/// The jobs that count towards the limit.
#[derive(Debug, Default)]
pub(super) struct KnownJobs {
    /// Those of the last list, and those in `added`.
    names: BTreeSet<JobName>,
    /// The jobs that this process adds, and from when on a list shows whether each was added.
    added: BTreeMap<JobName, Instant>,
}

impl KnownJobs {
    /// The store has responded with these names to a request from `sent`.
    pub(super) fn note_list(&mut self, names: Vec<JobName>, sent: Instant) {
        self.added.retain(|_, shown_from| sent <= *shown_from);
        self.names = names.into_iter().chain(self.added.keys().cloned()).collect();
    }

    /// Reserves a place for the job. `false`: the election is full. A job that another replica has just added has a place.
    pub(super) fn admit(&mut self, job: &JobName, now: Instant) -> bool {
        let has_place = self.names.len() < JOBS_MAX || self.names.contains(job);
        if has_place {
            self.names.insert(job.clone());
            self.added.insert(job.clone(), now.after(WRITE_TIME_MAX));
        }
        has_place
    }

    /// The store has responded to a write or a deletion of this job, so later lists are right about it.
    pub(super) fn note_response(&mut self, job: &JobName, now: Instant) {
        if let Some(shown_from) = self.added.get_mut(job) {
            *shown_from = now;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(number: usize) -> JobName {
        JobName::parse(&number.to_string()).expect("the name is valid")
    }

    #[test]
    fn a_job_has_its_place_until_a_list_shows_whether_it_was_added() {
        let at = |seconds| Instant::from_nanos(0).after(Duration::from_secs(seconds));
        // The response to the write, when the next list was sent, and whether the place is then free.
        for (response, sent, is_free) in [(Some(2), 1, false), (Some(2), 3, true), (None, 3, false), (None, 99, true)] {
            let (mut known, stored) = (KnownJobs::default(), || (1..JOBS_MAX).map(job).collect());
            known.note_list(stored(), at(0));
            assert!(known.admit(&job(0), at(0)) && !known.admit(&job(JOBS_MAX), at(0)) && known.admit(&job(1), at(0)));
            if let Some(seconds) = response {
                known.note_response(&job(0), at(seconds));
            }
            known.note_list(stored(), at(sent));
            assert_eq!(known.admit(&job(JOBS_MAX), at(sent)), is_free, "{response:?}, {sent}");
        }
    }
}
