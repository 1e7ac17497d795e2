//! Metrics of the API server and the pod's label. They exist only when this sidecar uses the API server.

use bellwether_kubernetes_client::{ApiCode, ApiOperation};
use bellwether_kubernetes_pod::KubernetesReport;
use bellwether_types::named::Named as _;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Opts};
use strum::VariantArray as _;

use super::MetricFactory;

/// What this sidecar uses the API server for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApiServerUse {
    /// The sidecar never calls it.
    Nothing,
    /// The state of the pod, or the Lease that is the lock, but not the label.
    Calls,
    /// The pod's label, and perhaps more.
    Label,
}

/// The results of calls.
#[derive(Debug)]
pub(super) struct ApiServerMetrics {
    errors: IntCounterVec,
    /// It has one series while the readiness is known, and else none.
    pod_ready: IntGaugeVec,
    /// `None` when the pod is not labelled.
    label: Option<LabelMetrics>,
}

/// The results of patches, and whether the label is right.
#[derive(Debug)]
struct LabelMetrics {
    synced: IntGauge,
    patches: IntCounterVec,
}

/// The codes that alerts use. Their series start at zero: `rate()` misses the first event of a series that does not
/// exist before it.
const INITIAL_CODES: [ApiCode; 5] =
    [ApiCode::Forbidden, ApiCode::Unauthorized, ApiCode::Rejected, ApiCode::Unavailable, ApiCode::Timeout];

impl ApiServerMetrics {
    /// `None` for [`ApiServerUse::Nothing`].
    pub(super) fn new(factory: &MetricFactory<'_>, used: ApiServerUse) -> Result<Option<Self>, prometheus::Error> {
        let label = match used {
            ApiServerUse::Nothing => return Ok(None),
            ApiServerUse::Calls => None,
            ApiServerUse::Label => Some(LabelMetrics::new(factory)?),
        };
        let errors = factory.counters(
            "bellwether_kubernetes_errors_total",
            "Failed calls to the Kubernetes API server, by operation and kind of failure.",
            &["operation", "code"],
        )?;
        for operation in ApiOperation::VARIANTS {
            for code in INITIAL_CODES {
                errors.with_label_values(&[operation.as_str(), code.as_str()]);
            }
        }
        let help = "1 while this sidecar's pod is ready, 0 while Services leave it out. Missing if that is not known.";
        let pod_ready = factory.registered(IntGaugeVec::new(Opts::new("bellwether_pod_ready", help), &[])?)?;
        Ok(Some(Self { errors, pod_ready, label }))
    }

    pub(super) fn observe(&self, report: &KubernetesReport) {
        if let Some(label) = &self.label {
            label.observe(report);
        }
        if let KubernetesReport::Failed(fault) = report {
            self.errors.with_label_values(&[fault.operation.as_str(), fault.code.as_str()]).inc();
        }
        if let KubernetesReport::PodReady(is_ready) = report {
            self.pod_ready.reset();
            if let Some(is_ready) = is_ready {
                self.pod_ready.with_label_values::<&str>(&[]).set(i64::from(*is_ready));
            }
        }
    }
}

impl LabelMetrics {
    fn new(factory: &MetricFactory<'_>) -> Result<Self, prometheus::Error> {
        let metrics = Self {
            synced: factory.gauge(
                "bellwether_label_synced",
                "1 while the pod's label has the value that this sidecar wants, else 0.",
            )?,
            patches: factory.counters(
                "bellwether_label_patches_total",
                "Patches of this pod, and of other pods with the leader's label, by result.",
                &["result"],
            )?,
        };
        metrics.patches.with_label_values(&["ok"]);
        for code in [ApiCode::Conflict].into_iter().chain(INITIAL_CODES) {
            metrics.patches.with_label_values(&[code.as_str()]);
        }
        Ok(metrics)
    }

    fn observe(&self, report: &KubernetesReport) {
        match report {
            KubernetesReport::Patched(result) => {
                self.patches.with_label_values(&[result.map_or("ok", |code| code.as_str())]).inc();
            }
            KubernetesReport::Synced(role) => self.synced.set(i64::from(role.is_some())),
            KubernetesReport::Failed(_)
            | KubernetesReport::LabelSet(_)
            | KubernetesReport::LockChecked(_)
            | KubernetesReport::LeaderUnlabelled(_)
            | KubernetesReport::PodReady(_)
            | KubernetesReport::Life(_)
            | KubernetesReport::Recovered(_)
            | KubernetesReport::LabelRemoved { .. }
            | KubernetesReport::Repaired
            | KubernetesReport::Contended
            | KubernetesReport::Replaced
            | KubernetesReport::Newer { .. }
            | KubernetesReport::Foreign { .. } => {}
        }
    }
}
