//! Metrics of scheduled jobs. Job names are the only label values that clients choose. A job has metrics only after its
//! record is in the store, which limits the number of records.

use std::collections::HashMap;
use std::time::Duration;

use bellwether_jobs::{JobName, JobRecord, RunState, Trouble};
use bellwether_types::time::WallTime;
use prometheus::GaugeVec;
use prometheus::core::Collector as _;
use prometheus::proto::MetricFamily;

use super::{MetricFactory, Metrics};

/// The label with the job's name. Prometheus already uses the label `job` for the scrape job.
const JOB_NAME: &str = "job_name";

/// The last record that this sidecar saw of each job.
#[derive(Debug)]
pub(super) struct JobMetrics {
    last_run: GaugeVec,
    last_success: GaugeVec,
    interval: GaugeVec,
    trouble: GaugeVec,
}

impl JobMetrics {
    pub(super) fn new(factory: &MetricFactory<'_>) -> Result<Self, prometheus::Error> {
        Ok(Self {
            last_run: factory.float_gauges(
                "bellwether_job_last_run_timestamp_seconds",
                "When a replica last took a run of this job.",
                JOB_NAME,
            )?,
            last_success: factory.float_gauges(
                "bellwether_job_last_success_timestamp_seconds",
                "When a run of this job last ended with exit code 0; 0 when none has.",
                JOB_NAME,
            )?,
            interval: factory.float_gauges(
                "bellwether_job_interval_seconds",
                "The usual time from one run of this job to the next.",
                JOB_NAME,
            )?,
            trouble: factory.float_gauges(
                "bellwether_job_in_trouble",
                "1 if the last run of this job failed, was lost or hangs.",
                JOB_NAME,
            )?,
        })
    }

    /// The jobs that have metrics.
    fn names(&self) -> Vec<String> {
        let families = self.interval.collect();
        let metrics = families.iter().flat_map(MetricFamily::get_metric);
        let labels = metrics.flat_map(|metric| metric.get_label().iter().filter(|label| label.name() == JOB_NAME));
        labels.map(|label| label.value().to_owned()).collect()
    }

    fn forget(&self, job: &str) {
        for metric in [&self.last_run, &self.last_success, &self.interval, &self.trouble] {
            // It fails when the job does not have this metric: then nothing has to be removed.
            metric.remove_label_values(&[job]).ok();
        }
    }
}

impl Metrics {
    /// Updates the metrics of a job from its record, which was just read or written.
    pub fn observe_job(&self, job: &JobName, record: &JobRecord, trouble: Option<Trouble>) {
        let job = [job.as_str()];
        self.jobs.last_run.with_label_values(&job).set(unix_seconds(record.taken_at));
        self.jobs.interval.with_label_values(&job).set(record.longest_gap().as_secs_f64());
        self.jobs.trouble.with_label_values(&job).set(f64::from(trouble.is_some()));
        let is_told = match record.state {
            RunState::Taken | RunState::Running { .. } => record.last_success.is_some(),
            RunState::Ended { .. } | RunState::Lost { .. } => true,
        };
        if is_told {
            self.jobs.last_success.with_label_values(&job).set(record.last_success.map_or(0.0, unix_seconds));
        }
    }

    /// Whether any job has metrics.
    pub fn has_jobs(&self) -> bool {
        !self.jobs.names().is_empty()
    }

    /// Updates the existing metrics from the list of all jobs. Another replica may have ended a run, or removed a job.
    pub fn update_jobs(&self, jobs: &[(JobName, JobRecord)], now: WallTime) {
        let by_name: HashMap<_, _> = jobs.iter().map(|(job, record)| (job.as_str(), (job, record))).collect();
        for name in self.jobs.names() {
            match by_name.get(name.as_str()) {
                Some((job, record)) => self.observe_job(job, record, record.trouble_at(now)),
                None => self.jobs.forget(&name),
            }
        }
    }

    /// Removes the metrics of a job that was removed.
    pub fn forget_job(&self, job: &JobName) {
        self.jobs.forget(job.as_str());
    }
}

fn unix_seconds(at: WallTime) -> f64 {
    Duration::from_nanos(u64::try_from(at.unix_nanos()).unwrap_or(0)).as_secs_f64()
}
