//! Turns notices into log lines. Each transition gets one line with its reason, its term and what comes next. Other
//! lines tell only what an operator must know.

mod deputy;
mod handover;
mod label;
mod lasting_fault;
mod lead_events;
mod leader;
mod locks;
mod record;
mod terms;
mod transition;

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, Operation};
use bellwether_election::{NotLeading, Notice};
use bellwether_kubernetes_pod::{KubernetesReport, PodLabelConfig};
use bellwether_process::input::printable;
use bellwether_store::lock_key::LockKeyName;
use bellwether_store_etcd::{advice, advise_on_version};
use bellwether_types::ids::{EndpointId, Identity, Term};
use bellwether_types::named::Named as _;
use bellwether_types::time::{ClockReading, Instant};
use tracing::{debug, error, info, warn};

use crate::driver::ElectionConfig;
use label::LabelReporter;
pub use label::announce_label;
use lasting_fault::LastingFault;
pub use lead_events::LeadEvents;
use leader::LeaderLog;
pub use locks::LockReporter;
use record::RecordFailure;
pub use terms::warning_event;
use transition::transition;

/// A fault that needs a person is logged again after this time. So the last minutes of a log show it, and still have
/// room for other lines.
const FAULT_LOG_INTERVAL: Duration = Duration::from_mins(1);
/// An outage is logged again after this time. Otherwise the last hour of a log could look healthy.
const OUTAGE_LOG_INTERVAL: Duration = Duration::from_mins(10);
/// A failure that has not happened for this time is over. If it happens again, that is logged. This is longer than the
/// candidate waits before it tries an endpoint again.
const FAILURE_SERIES_TIMEOUT: Duration = Duration::from_mins(1);

/// Writes the log lines of one process.
pub struct Reporter {
    identity: Identity,
    /// `None` when the lock is not in etcd.
    lock_key: Option<LockKeyName>,
    /// The name of the lock's store in log lines.
    store: &'static str,
    epoch: u64,
    /// This candidate wants a deputy when it leads.
    has_deputies: bool,
    deputy: deputy::DeputyLog,
    endpoints: Vec<String>,
    leader: LeaderLog,
    /// Whether the log says that the store does not respond, but not yet that it is back.
    is_store_silent: bool,
    /// Whether the log says that the leader's keep-alive stream ended, but not yet what followed.
    stream_ended: bool,
    /// The failures that go on. The first failure of a series is logged, and later ones at intervals. Has at most one
    /// entry per endpoint and kind.
    failing: HashMap<(EndpointId, CallErrorKind), FailureSeries>,
    /// The same for a file or a row.
    failing_record: HashMap<RecordFailure, FailureSeries>,
    /// When each lasting fault was last logged.
    logged_at: HashMap<LastingFault, Instant>,
    /// The last known version of each endpoint.
    versions: HashMap<EndpointId, String>,
    label: LabelReporter,
}

/// Repeated failures of one kind at one endpoint.
#[derive(Clone, Copy, Debug)]
struct FailureSeries {
    last: Instant,
    logged_at: Instant,
}

/// Returns whether to log this failure: it begins a series, or the last line about its series is old enough.
fn note_failure<Key: Eq + Hash>(
    failing: &mut HashMap<Key, FailureSeries>,
    key: Key,
    over_after: Duration,
    say_again: Duration,
    now: Instant,
) -> bool {
    let known = failing.get(&key).filter(|series| now.since(series.last) < over_after);
    let logged_at = known.map(|series| series.logged_at).filter(|logged_at| now.since(*logged_at) < say_again);
    failing.insert(key, FailureSeries { last: now, logged_at: logged_at.unwrap_or(now) });
    logged_at.is_none()
}

impl Reporter {
    /// Logs through `tracing`.
    #[must_use]
    pub fn new(config: &ElectionConfig, label: &PodLabelConfig, prints_leaders: bool) -> Self {
        Self {
            identity: config.identity.clone(),
            lock_key: config.lock().key().cloned(),
            store: config.lock().title,
            epoch: config.epoch.0,
            has_deputies: config.timings.promise().is_some(),
            deputy: deputy::DeputyLog::new(&config.timings),
            endpoints: config.lock().endpoints().to_vec(),
            leader: LeaderLog::new(prints_leaders),
            is_store_silent: false,
            stream_ended: false,
            failing: HashMap::new(),
            failing_record: HashMap::new(),
            logged_at: HashMap::new(),
            versions: HashMap::new(),
            label: LabelReporter::new(label),
        }
    }

    /// Logs what happened to the pod's label and at the API server, if a person should know it.
    pub fn report_api_server(&mut self, report: &KubernetesReport) {
        self.label.report(report);
    }

    /// Logs `notice`, which happened at `now`. `obstacle` keeps the candidate from leading even if the lock is free.
    #[expect(clippy::too_many_lines, reason = "it has one line for each notice")]
    pub fn report(&mut self, notice: &Notice, now: ClockReading, obstacle: Option<&NotLeading>) {
        match notice {
            Notice::Transition { from, to, reason, term } => {
                self.stream_ended = false;
                transition(*from, *to, *reason, *term, self.has_deputies, obstacle);
                self.label.on_transition(*to);
            }
            Notice::LeaderChanged { leader, term } => self.leader.changed(leader.as_ref(), *term, &self.identity),
            Notice::Renewed(took) => self.renewed(*took),
            // A renewal is tried again well before `until`. If it keeps failing, other log lines report what follows.
            Notice::RenewalFailed(failure) => debug!(result = failure.as_str(), "a renewal failed"),
            Notice::ClaimFinished(result) => debug!(result = result.as_str(), "a claim was answered"),
            Notice::TookOver(took) => debug!(took_ms = millis(*took), "claimed the lock after it became free"),
            Notice::TermEnded { leader, how, is_deputy } => terms::ended(leader, *how, *is_deputy),
            Notice::LeaderReplaced { former, how, time, .. } => terms::replaced(former, *how, *time),
            Notice::HandingOver(to) => handover::handing_over(to),
            Notice::NotHandingOver { to, why } => handover::not_handing_over(to, why),
            Notice::PreferenceDelayed { successor, wait } => handover::preference_delayed(successor, *wait),
            Notice::WorkerMissing { loss, wait } => handover::worker_missing(*loss, *wait),
            Notice::HookFailed { pause } => warn!("{}", handover::hook_failed(*pause)),
            Notice::TermContinued { leaderless } => terms::continued(*leaderless),
            Notice::DrainCutShort(reason) => transition::drain_cut_short(*reason),
            Notice::CommandFailed => debug!("counting a failure of the command"),
            Notice::WorkerBack => info!("the leader's work runs again"),
            Notice::DeputyNamed { deputy, shares_machine } => self.deputy.named(deputy, *shares_machine),
            Notice::DeputyDismissed { deputy, why } => self.deputy.dismissed(deputy, *why),
            Notice::DeputyMissing { after } => self.deputy.missing(*after),
            Notice::StandbySlow { standby, penalty } => self.deputy.slow(standby, *penalty),
            Notice::DeputyWithoutStore(deputy) => self.deputy.without_store(deputy),
            Notice::DeputyGivesUp => self.deputy.gives_up(),
            Notice::FailoverSlowed(time) => deputy::slowed(*time),
            Notice::DeputyDelaysStop(longest) => deputy::delays_stop(*longest),
            Notice::LeaderWithoutHeartbeat(leader) => self.deputy.not_wanted(leader),
            Notice::LeaseNotRaisedYet { lease, remaining } => self.deputy.short_lease(*lease, *remaining),
            Notice::LeaseNotLoweredYet { lease, remaining } => deputy::long_lease(*lease, *remaining),
            Notice::ClaimHindered(why) => warn!("this replica cannot acquire the lock: {}", printable(&why.sentence())),
            Notice::HeartbeatFailed { address, why } => self.deputy.unreachable(address, why),
            Notice::ReleasingForLeader(leader) => deputy::releasing(leader),
            Notice::EtcdFailed { endpoint, operation, kind, message } => {
                self.etcd_failed(*endpoint, *operation, *kind, message, now.boot);
            }
            Notice::StoreSilent => self.store_silent(),
            // The refusal has its own line, with the fix.
            Notice::StoreRefuses => debug!("{} keeps refusing requests", self.store),
            Notice::StoreBack => self.store_back(),
            Notice::RecordFailed(error) => self.record_failed(error, now.boot),
            Notice::WatchFailed(message) => self.watch_failed(message, now.boot),
            Notice::ServerChanged => self.server_changed(),
            Notice::ServerBehind { seen, now } => self.server_behind(*seen, *now),
            Notice::RenewalsTooLate => self.renewals_too_late(),
            Notice::ServerVersion { endpoint, version } => self.server_version(*endpoint, version),
            Notice::IdentityTaken { lease, lasts: None } => self.identity_taken(*lease, now.boot),
            Notice::IdentityTaken { lasts: Some(lasts), .. } => self.predecessor_left(*lasts, now.boot),
            Notice::LockWithoutLease { key, holder } => self.lock_without_lease(key, holder, now.boot),
            Notice::ResetMarkFound { epoch } => self.reset_mark_found(*epoch, now.boot),
            Notice::OtherLayout => self.other_layout(now.boot),
            Notice::Alarmed { endpoint, alarms } => self.alarmed(*endpoint, *alarms, now.boot),
            Notice::EndpointRefused { endpoint, pinned, found } => {
                self.endpoint_refused(*endpoint, *pinned, *found, now.boot);
            }
            Notice::EndpointReadmitted { endpoint } => self.endpoint_readmitted(*endpoint),
            Notice::SeveralClusters { endpoint, pinned, found } => {
                self.several_clusters(*endpoint, *pinned, *found, now.boot);
            }
            Notice::StoreReset { seen, now } if seen == now => self.term_repeated(*now),
            Notice::StoreReset { seen, now } => self.store_reset(*seen, *now),
            Notice::StreamEnded { window } => self.on_stream_ended(*window),
            Notice::Resuming { term } => resuming(*term),
            Notice::NotResumed { term } => not_resumed(*term),
            Notice::LeaseMoved { has_lock: true } => {
                info!("etcd has restarted or has elected a new leader; this replica keeps the lock");
            }
            Notice::LeaseMoved { has_lock: false } => debug!("moved to a new lease, because etcd has a new leader"),
            Notice::LockKeyDeleted { wait } => lock_key_deleted(*wait),
            Notice::OwnKeyDeleted { wait } => own_key_deleted(*wait),
            Notice::Superseded => superseded(),
            Notice::Released { confirmed } => released(*confirmed),
        }
    }

    fn on_stream_ended(&mut self, window: Duration) {
        self.stream_ended = true;
        warn!("the keep-alive stream ended; this leader steps down unless it can renew its lock within {window:.1?}");
    }

    fn endpoint_readmitted(&self, endpoint: EndpointId) {
        info!(endpoint = self.url(endpoint), "this endpoint leads to the same etcd as the others again, and is used");
    }

    fn renewed(&mut self, took: Duration) {
        debug!(took_ms = millis(took), "lease renewed");
        if std::mem::take(&mut self.stream_ended) {
            info!("the lock was renewed in time, so this replica keeps leading");
        }
    }

    fn etcd_failed(
        &mut self,
        endpoint: EndpointId,
        operation: Operation,
        kind: CallErrorKind,
        message: &str,
        now: Instant,
    ) {
        let say_again = if kind.is_refusal() { FAULT_LOG_INTERVAL } else { OUTAGE_LOG_INTERVAL };
        let should_log_failure =
            note_failure(&mut self.failing, (endpoint, kind), FAILURE_SERIES_TIMEOUT, say_again, now);
        let (url, operation, code) = (self.url(endpoint), operation.as_str(), kind.as_str());
        if !should_log_failure {
            debug!(endpoint = url, operation, code, error = message, "etcd failed again");
            return;
        }
        let next = match kind {
            CallErrorKind::Unavailable | CallErrorKind::Timeout | CallErrorKind::Other => {
                if self.endpoints.len() > 1 {
                    "trying again, also with the other endpoints"
                } else {
                    "trying again; it is the only endpoint"
                }
            }
            CallErrorKind::LeaseNotFound => "the lease is gone; getting a new one",
            CallErrorKind::Compacted => "reading the key again",
            CallErrorKind::Unauthenticated => {
                "authenticating again; if this continues, check --etcd-user and its password"
            }
            CallErrorKind::PermissionDenied => {
                &format!("trying again; {}", self.lock_key.as_ref().map_or_default(advice::permissions))
            }
            CallErrorKind::NoSpace => "trying again; nobody can acquire the lock until an operator makes space",
            CallErrorKind::Corrupt => "trying again; nobody can acquire the lock until an operator has repaired etcd",
            CallErrorKind::Unsupported(_) => "not using this endpoint",
            CallErrorKind::Tls => "trying again",
        };
        warn!(endpoint = url, operation, code, error = message, "a request to etcd failed; {next}");
    }

    fn store_silent(&mut self) {
        self.is_store_silent = true;
        warn!(
            "{} does not respond, so this sidecar can neither acquire nor renew the lock; it keeps trying",
            self.store
        );
    }

    /// A refusal can go on although other requests succeed, so only a silence is known to be over.
    fn store_back(&mut self) {
        self.failing.retain(|(_, kind), _| kind.is_refusal());
        self.failing_record.remove(&RecordFailure::Unanswered);
        if std::mem::take(&mut self.is_store_silent) {
            info!("{} responds again", self.store);
        }
    }

    fn server_version(&mut self, endpoint: EndpointId, version: &str) {
        if self.versions.insert(endpoint, version.to_owned()).as_deref() == Some(version) {
            return;
        }
        let url = self.url(endpoint);
        advise_on_version(url, version);
    }

    fn url(&self, endpoint: EndpointId) -> &str {
        self.endpoints.get(endpoint.0).map_or("?", String::as_str)
    }
}

/// In milliseconds with three decimals. It is a number, so that logs can be sorted by it.
fn millis(took: Duration) -> f64 {
    (took.as_secs_f64() * 1e6).round() / 1e3
}

fn resuming(Term { token, epoch }: Term) {
    info!(term = token.0, epoch = epoch.0, "an earlier process led this term; resuming it if the lock is still held");
}

fn not_resumed(Term { token, epoch }: Term) {
    info!(
        term = token.0,
        epoch = epoch.0,
        "the term that an earlier process led has ended, or its lock is in another store; not resuming it"
    );
}

fn lock_key_deleted(wait: Duration) {
    warn!(
        "somebody has deleted the lock key, and its leader may still act; waiting until it has stopped, for {wait:?} at \
         most. To move the leader, use bellwether resign"
    );
}

fn own_key_deleted(wait: Duration) {
    warn!(
        "somebody has deleted this candidate's key in etcd, and maybe the lock key of a leader that still acts; not \
         acquiring the lock for up to {wait:?}"
    );
}

fn released(is_confirmed: bool) {
    if is_confirmed {
        info!("released the lock; another replica can take over now");
    } else {
        // An inherited lease can be longer than this process's.
        warn!("could not release the lock; it may stay held until its lease ends");
    }
}

fn superseded() {
    error!(
        "another process with this identity has taken over this sidecar's lease, because it uses a copy of \
         this sidecar's --state-dir; stop one of the two, and give each sidecar its own --identity and \
         --state-dir"
    );
}

#[cfg(test)]
mod tests;
