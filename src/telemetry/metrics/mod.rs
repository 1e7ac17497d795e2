//! Prometheus metrics. Some count what happens, others are read from the view at each scrape.

mod api_server;
mod deputy;
mod jobs;
mod labels;
mod leader_port;
mod locks;
mod terms;
#[cfg(test)]
mod tests;

use std::sync::OnceLock;
use std::time::Duration;

use axum::http::StatusCode;
use bellwether_election::etcd::{CallErrorKind, Operation};
use bellwether_election::{
    ClaimResult, LeaderEvidence, NotLeading, Notice, PublicState, Reason, RenewalFailure, View, WorkStatus,
};
use bellwether_kubernetes_pod::KubernetesReport;
use bellwether_types::named::Named as _;
use bellwether_types::time::ClockReading;
use bellwether_types::timings::Timings;
use prometheus::process_collector::ProcessCollector;
use prometheus::{
    Encoder, Gauge, GaugeVec, Histogram, HistogramOpts, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts,
    Registry, TextEncoder,
};
use strum::{VariantArray as _, VariantNames as _};

use api_server::ApiServerMetrics;
pub use api_server::ApiServerUse;
use deputy::DeputyMetrics;
pub use deputy::{Refusal, Refusals};
use jobs::JobMetrics;
pub use labels::{PushKind, RequestPath};
use locks::LockMetrics;
use terms::TermMetrics;

/// A confirmed renewal takes half a millisecond on loopback and ends with the attempt timeout, 3 s at most.
const RENEWAL_BUCKETS: [f64; 13] = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.0, 3.0];
/// From a handover to the heir (2 ms), over a claim by a standby that waited for the heir (200 ms), to an outage of
/// etcd.
const FAILOVER_BUCKETS: [f64; 13] = [0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 15.0, 60.0];

/// All metrics of this process. Each label has a fixed set of values, such as the names of [`PublicState`], so that clients and
/// servers cannot add series without limit. Only job names are free: `jobs.rs` says what limits them.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    view_gauges: ViewGauges,
    transitions: IntCounterVec,
    jeopardy_episodes: IntCounter,
    worker_failures: IntCounter,
    renewals: IntCounterVec,
    renewal_duration: Histogram,
    claims: IntCounterVec,
    failover: Histogram,
    terms: TermMetrics,
    etcd_errors: IntCounterVec,
    http_requests: IntCounterVec,
    http_streams: IntGaugeVec,
    jobs: JobMetrics,
    locks: OnceLock<LockMetrics>,
    deputy: Option<DeputyMetrics>,
    /// `None` when this sidecar does not use the API server.
    api_server: Option<ApiServerMetrics>,
}

/// Set from the view and the clock at every scrape. If events updated these gauges, they would be wrong after the
/// process was paused.
#[derive(Debug)]
struct ViewGauges {
    leading: IntGauge,
    without_worker: IntGauge,
    blocked: IntGauge,
    pod_of_job: IntGauge,
    state: IntGaugeVec,
    not_leading: IntGaugeVec,
    term: IntGauge,
    epoch: IntGauge,
    lease_remaining: Gauge,
    alarms: IntGaugeVec,
    master_status: GaugeVec,
    election: String,
}

impl Metrics {
    /// Every metric of this process, at zero. `election` is the election's name, a label of every series: several
    /// elections may share a namespace. `api_server` says what this sidecar uses the API server for.
    ///
    /// # Errors
    /// When two metrics have the same name: a bug.
    pub fn new(election: &str, timings: &Timings, api_server: ApiServerUse) -> Result<Self, prometheus::Error> {
        let everywhere = [("election".to_owned(), election.to_owned())].into();
        let registry = Registry::new_custom(None, Some(everywhere))?;
        let factory = MetricFactory(&registry);
        factory.register_build_info()?;
        factory.register_timings(timings)?;
        let metrics = Self {
            view_gauges: ViewGauges::new(&factory, election)?,
            transitions: factory.counters(
                "bellwether_transitions_total",
                "Changes of this candidate's state, by the new state and the reason.",
                &["to", "reason"],
            )?,
            jeopardy_episodes: factory.counter(
                "bellwether_jeopardy_episodes_total",
                "How often this candidate held the lock and could not renew in time.",
            )?,
            worker_failures: factory.counter(
                "bellwether_worker_failures_total",
                "How often an owner has reported that the leader's work failed, or the command or the on-lead hook has failed.",
            )?,
            renewals: factory.counters(
                "bellwether_renewals_total",
                "Attempts to renew the lease, by their result.",
                &["result"],
            )?,
            renewal_duration: factory.histogram(
                "bellwether_renewal_duration_seconds",
                "From the sending of a keep-alive to its confirmation (a standby's: to its answer).",
                &RENEWAL_BUCKETS,
            )?,
            claims: factory.counters("bellwether_claims_total", "Claims of the lock, by their result.", &["result"])?,
            failover: factory.histogram(
                "bellwether_failover_seconds",
                "From the moment when this candidate sees that the lock is free until its own claim is confirmed. \
                 For the time without a leader, see bellwether_leaderless_seconds.",
                &FAILOVER_BUCKETS,
            )?,
            etcd_errors: factory.counters(
                "bellwether_etcd_errors_total",
                "Failed calls, streams and watches, by operation and kind of failure.",
                &["operation", "code"],
            )?,
            http_requests: factory.counters(
                "bellwether_http_requests_total",
                "Requests answered, by path and status code.",
                &["path", "code"],
            )?,
            http_streams: factory.gauges(
                "bellwether_http_open_streams",
                "Event streams and waiting requests, by kind: events, polls, locks.",
                "kind",
            )?,
            terms: TermMetrics::new(&factory)?,
            jobs: JobMetrics::new(&factory)?,
            locks: OnceLock::new(),
            deputy: timings.promise().map(|_| DeputyMetrics::new(&factory, timings.asks_for_deputy())).transpose()?,
            api_server: ApiServerMetrics::new(&factory, api_server)?,
            registry: registry.clone(),
        };
        registry.register(Box::new(ProcessCollector::for_self()))?;
        metrics.start_at_zero();
        Ok(metrics)
    }

    /// Creates series at zero. `rate()` misses the first event of a series that does not exist before it.
    fn start_at_zero(&self) {
        for reason in Reason::VARIANTS {
            for to in states_after(*reason) {
                self.transitions.with_label_values(&[to.as_str(), reason.as_str()]);
            }
        }
        self.renewals.with_label_values(&["ok"]);
        for failure in RenewalFailure::VARIANTS {
            self.renewals.with_label_values(&[failure.as_str()]);
        }
        for result in ClaimResult::VARIANTS {
            self.claims.with_label_values(&[result.as_str()]);
        }
        for operation in Operation::VARIANTS {
            for kind in [CallErrorKind::Unavailable, CallErrorKind::Timeout] {
                self.etcd_errors.with_label_values(&[operation.as_str(), kind.as_str()]);
            }
        }
        for &push in PushKind::VARIANTS {
            self.push_gauge(push);
        }
        for path in RequestPath::VARIANTS {
            for code in path.codes() {
                self.http_requests.with_label_values(&[path.as_str(), code]);
            }
        }
    }

    /// Counts a notice.
    #[expect(clippy::too_many_lines, reason = "it has one line for each notice")]
    pub fn observe(&self, notice: &Notice) {
        match notice {
            Notice::Transition { to, reason, .. } => {
                self.transitions.with_label_values(&[to.as_str(), reason.as_str()]).inc();
                if *to == PublicState::Jeopardy {
                    self.jeopardy_episodes.inc();
                }
            }
            Notice::Renewed(took) => {
                self.renewals.with_label_values(&["ok"]).inc();
                self.renewal_duration.observe(took.as_secs_f64());
            }
            Notice::RenewalFailed(failure) => self.renewals.with_label_values(&[failure.as_str()]).inc(),
            Notice::ClaimFinished(result) => self.claims.with_label_values(&[result.as_str()]).inc(),
            Notice::CommandFailed | Notice::HookFailed { .. } => self.count_worker_failure(),
            Notice::TookOver(took) => self.failover.observe(took.as_secs_f64()),
            Notice::TermEnded { how, .. } => self.terms.count_end(*how),
            Notice::LeaderReplaced { time, is_successor: true, .. } => {
                self.terms.observe_leaderless(time.and_then(|it| it.max));
            }
            Notice::TermContinued { leaderless } => self.terms.observe_leaderless(Some(*leaderless)),
            Notice::EtcdFailed { operation, kind, .. } => {
                self.etcd_errors.with_label_values(&[operation.as_str(), kind.as_str()]).inc();
            }
            Notice::DeputyDismissed { why, .. } => self.deputy.iter().for_each(|deputy| deputy.count_dismissal(*why)),
            Notice::ReleasingForLeader(_) => self.deputy.iter().for_each(DeputyMetrics::count_release),
            Notice::LeaderChanged { .. }
            | Notice::LeaderReplaced { is_successor: false, .. }
            | Notice::DeputyNamed { .. }
            | Notice::DeputyMissing { .. }
            | Notice::StandbySlow { .. }
            | Notice::DeputyWithoutStore(_)
            | Notice::DeputyGivesUp
            | Notice::FailoverSlowed(_)
            | Notice::DeputyDelaysStop(_)
            | Notice::LeaderWithoutHeartbeat(_)
            | Notice::LeaseNotRaisedYet { .. }
            | Notice::LeaseNotLoweredYet { .. }
            | Notice::ClaimHindered(_)
            | Notice::HeartbeatFailed { .. }
            | Notice::HandingOver(_)
            | Notice::NotHandingOver { .. }
            | Notice::PreferenceDelayed { .. }
            | Notice::WorkerMissing { .. }
            | Notice::WorkerBack
            | Notice::DrainCutShort(_)
            | Notice::StoreSilent
            | Notice::StoreRefuses
            | Notice::StoreBack
            | Notice::RecordFailed(_)
            | Notice::WatchFailed(_)
            | Notice::ServerChanged
            | Notice::ServerBehind { .. }
            | Notice::RenewalsTooLate
            | Notice::IdentityTaken { .. }
            | Notice::LockWithoutLease { .. }
            | Notice::StoreReset { .. }
            | Notice::ResetMarkFound { .. }
            | Notice::OtherLayout
            | Notice::EndpointRefused { .. }
            | Notice::EndpointReadmitted { .. }
            | Notice::SeveralClusters { .. }
            | Notice::ServerVersion { .. }
            | Notice::Alarmed { .. }
            | Notice::StreamEnded { .. }
            | Notice::Resuming { .. }
            | Notice::NotResumed { .. }
            | Notice::LeaseMoved { .. }
            | Notice::LockKeyDeleted { .. }
            | Notice::OwnKeyDeleted { .. }
            | Notice::Superseded
            | Notice::Released { .. } => {}
        }
    }

    /// Counts changes of the pod's label and failed calls to the API server.
    pub fn observe_api_server(&self, report: &KubernetesReport) {
        if let Some(api_server) = &self.api_server {
            api_server.observe(report);
        }
    }

    /// Counts an owner's report that its work has failed.
    pub fn count_worker_failure(&self) {
        self.worker_failures.inc();
    }

    /// Counts an answer of a listener.
    pub fn count_request(&self, path: RequestPath, code: StatusCode) {
        self.http_requests.with_label_values(&[path.as_str(), code.as_str()]).inc();
    }

    /// The number of open connections of this kind. The caller changes it when one is opened or closed.
    pub fn push_gauge(&self, push: PushKind) -> IntGauge {
        self.http_streams.with_label_values(&[push.as_str()])
    }

    /// The text of a scrape at `now`.
    ///
    /// # Errors
    /// When a metric cannot be written as text: a bug.
    pub fn render(&self, view: &View, now: ClockReading) -> Result<Vec<u8>, prometheus::Error> {
        self.view_gauges.set(view, now);
        if let Some(deputy) = &self.deputy {
            deputy.set(view, view.leads(now));
        }
        let mut text = Vec::new();
        TextEncoder::new().encode(&self.registry.gather(), &mut text)?;
        Ok(text)
    }
}

impl ViewGauges {
    fn new(factory: &MetricFactory<'_>, election: &str) -> Result<Self, prometheus::Error> {
        Ok(Self {
            leading: factory.gauge("bellwether_leading", "1 while this candidate leads, else 0.")?,
            without_worker: factory.gauge(
                "bellwether_leader_without_worker",
                "1 while this candidate leads and its last worker has failed, was cancelled or has vanished, or its \
                 command or on-lead hook keeps failing, else 0.",
            )?,
            blocked: factory
                .gauge("bellwether_blocked", "1 while this candidate cannot lead until a person acts, else 0.")?,
            pod_of_job: factory.gauge("bellwether_pod_of_job", "1 if this candidate's pod is a Job's, else 0.")?,
            state: factory.gauges(
                "bellwether_state",
                "1 for the state of this candidate, 0 for the others.",
                "state",
            )?,
            not_leading: factory.gauges(
                "bellwether_not_leading",
                "1 for the reason why this candidate does not lead, 0 for the others.",
                "reason",
            )?,
            term: factory
                .gauge("bellwether_term", "The token of the known leader's term; 0 when no leader is known.")?,
            epoch: factory.gauge("bellwether_epoch", "The epoch of this sidecar; terms compare by epoch first.")?,
            lease_remaining: factory.seconds(
                "bellwether_lease_remaining_seconds",
                "How long this candidate may continue to lead without another renewal; 0 when it does not lead.",
            )?,
            alarms: factory.gauges("bellwether_etcd_alarm", "1 while etcd has raised this alarm, else 0.", "alarm")?,
            master_status: factory.float_gauges(
                "leader_election_master_status",
                "Gauge of if the reporting system is master of the relevant lease, 0 indicates backup, 1 indicates \
                 master. 'name' is the string used to identify the lease. Please make sure to group by name.",
                "name",
            )?,
            election: election.to_owned(),
        })
    }

    fn set(&self, view: &View, now: ClockReading) {
        let leads = view.leads(now);
        let expired = view.lead.is_some() && !leads;
        self.leading.set(i64::from(leads));
        // The faults of the leader's pod have their own gauges and alerts.
        let of_worker = WorkStatus::of(LeaderEvidence::Itself(view.worker, None));
        self.without_worker.set(i64::from(leads && of_worker != WorkStatus::Running));
        self.blocked.set(i64::from(view.ability.blocked().is_some()));
        self.pod_of_job.set(i64::from(view.is_of_job));
        self.master_status.with_label_values(&[&self.election]).set(if leads { 1.0 } else { 0.0 });
        let state = if expired { PublicState::Jeopardy } else { view.state };
        for &each in PublicState::VARIANTS {
            self.state.with_label_values(&[each.as_str()]).set(i64::from(each == state));
        }
        let reason = if expired { Some("jeopardy") } else { view.not_leading.as_ref().map(NotLeading::as_str) };
        for &each in NotLeading::VARIANTS {
            self.not_leading.with_label_values(&[each]).set(i64::from(reason == Some(each)));
        }
        let leader = view.leader.as_ref().filter(|_| !expired);
        self.term.set(leader.map_or(0, |leader| leader.term.token.0));
        self.epoch.set(i64::try_from(view.epoch.0).unwrap_or(i64::MAX));
        for (alarm, is_raised) in [("no_space", view.alarms.no_space), ("corrupt", view.alarms.corrupt)] {
            self.alarms.with_label_values(&[alarm]).set(i64::from(is_raised));
        }
        self.lease_remaining.set(view.valid_for(now, Duration::MAX).as_secs_f64());
    }
}

/// The states a reason can lead to.
const fn states_after(reason: Reason) -> &'static [PublicState] {
    match reason {
        Reason::Claimed | Reason::Adopted | Reason::Resumed | Reason::Inherited => &[PublicState::Leading],
        Reason::UntilPassed | Reason::PromiseEnded | Reason::ClockJumped | Reason::StreamEnded => {
            &[PublicState::Jeopardy]
        }
        Reason::Registered
        | Reason::NotEligible
        | Reason::Superseded
        | Reason::LeaseLost
        | Reason::LockDeleted
        | Reason::LockOverwritten => &[PublicState::Standby],
        Reason::StoreReset
        | Reason::SeveralClusters
        | Reason::OtherLayout
        | Reason::Resigned
        | Reason::Outranked
        | Reason::KubeletSilent
        | Reason::PodNotReady
        | Reason::PodUnread
        | Reason::JobPod
        | Reason::NoWorker
        | Reason::PodDeleted
        | Reason::OtherLock
        | Reason::WorkFailed
        | Reason::AppUnhealthy => &[PublicState::StandingDown, PublicState::Standby],
        Reason::WorkFinished => &[PublicState::StandingDown],
        Reason::Stopped => &[PublicState::StandingDown, PublicState::Stopped],
    }
}

/// Creates metrics and registers them.
struct MetricFactory<'a>(&'a Registry);

impl MetricFactory<'_> {
    fn registered<T: prometheus::core::Collector + Clone + 'static>(&self, metric: T) -> Result<T, prometheus::Error> {
        self.0.register(Box::new(metric.clone()))?;
        Ok(metric)
    }

    fn counter(&self, name: &str, help: &str) -> Result<IntCounter, prometheus::Error> {
        self.registered(IntCounter::new(name, help)?)
    }

    fn counters(&self, name: &str, help: &str, labels: &[&str]) -> Result<IntCounterVec, prometheus::Error> {
        self.registered(IntCounterVec::new(Opts::new(name, help), labels)?)
    }

    fn gauge(&self, name: &str, help: &str) -> Result<IntGauge, prometheus::Error> {
        self.registered(IntGauge::new(name, help)?)
    }

    fn gauges(&self, name: &str, help: &str, label: &str) -> Result<IntGaugeVec, prometheus::Error> {
        self.registered(IntGaugeVec::new(Opts::new(name, help), &[label])?)
    }

    fn float_gauges(&self, name: &str, help: &str, label: &str) -> Result<GaugeVec, prometheus::Error> {
        self.registered(GaugeVec::new(Opts::new(name, help), &[label])?)
    }

    fn seconds(&self, name: &str, help: &str) -> Result<Gauge, prometheus::Error> {
        self.registered(Gauge::new(name, help)?)
    }

    fn histogram(&self, name: &str, help: &str, buckets: &[f64]) -> Result<Histogram, prometheus::Error> {
        let opts = HistogramOpts::new(name, help).buckets(buckets.to_vec());
        self.registered(Histogram::with_opts(opts)?)
    }

    fn register_build_info(&self) -> Result<(), prometheus::Error> {
        let opts = Opts::new("bellwether_build_info", "1, with the version of this sidecar.");
        let info = self.registered(IntGaugeVec::new(opts, &["version"])?)?;
        info.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        Ok(())
    }

    /// The timings, because alerts compare other metrics with them.
    fn register_timings(&self, timings: &Timings) -> Result<(), prometheus::Error> {
        let seconds = self.float_gauges("bellwether_timing_seconds", "The timings of this sidecar.", "timing")?;
        let each = [
            ("lease_ttl", timings.lease_ttl()),
            ("keepalive_interval", timings.keepalive_interval()),
            ("attempt_timeout", timings.attempt_timeout()),
            ("safety_margin", timings.safety_margin()),
            ("reconnect_window", timings.reconnect_window()),
            ("answer_validity", timings.answer_validity()),
            ("drain_timeout", timings.drain_timeout()),
            ("session_ttl", timings.of_sessions().lease_ttl()),
        ];
        let failover_time = timings.promise().map(|promise| ("failover_time", promise.failover_time));
        for (timing, lasts) in each.into_iter().chain(failover_time) {
            seconds.with_label_values(&[timing]).set(lasts.as_secs_f64());
        }
        Ok(())
    }
}
