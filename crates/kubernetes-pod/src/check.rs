//! Tests whether the sidecar could label its pod and record events. Each write is a dry run.

use bellwether_election::Participation;
use bellwether_kubernetes_client::{ApiFault, ApiOperation};
use bellwether_process::clock;
use bellwether_store::{CheckRequest, Findings, Topic, Verdict};
use serde_json::json;

use super::conflicts::{Conflicts, Standing};
use super::events::{PendingEvent, event};
use super::metadata::{LabelPlan, PodMetadata};
use super::pods::{Pods, Selection};
use super::{LabelConfig, LabelOffReason, Labels, PodLabelConfig};

/// Tries each kind of request that labelling needs.
pub async fn check_label(config: &PodLabelConfig, request: &CheckRequest) -> Findings {
    let mut found = Findings::default();
    match config {
        PodLabelConfig::On(config) => {
            let mut pods = Pods::for_dry_runs((**config).clone());
            if let Err(fault) = try_label(&mut pods, config, request, &mut found).await {
                let weight = if config.asked { Verdict::Failed } else { Verdict::Warning };
                let advice = fault.advice(Some(pods.namespace()));
                found.add(weight, Topic::Label, format!("cannot label the pod {}: {advice}", config.pod.name));
            }
        }
        PodLabelConfig::Off(LabelOffReason::NoToken) => found.warn(
            Topic::Label,
            "the pod is not labelled; mount the service account token into this container, or set --pod-label off",
        ),
        PodLabelConfig::Off(
            LabelOffReason::ByUser | LabelOffReason::OutsideCluster | LabelOffReason::NoElectionLabel,
        ) => {}
    }
    found
}

async fn try_label(
    pods: &mut Pods,
    config: &LabelConfig,
    request: &CheckRequest,
    found: &mut Findings,
) -> Result<(), ApiFault> {
    let Labels { role_key, leader, election_key, election, term_key, store_key, addresses, .. } = &config.labels;
    let own = pods.read_own().await?;
    pods.get(Selection::Own, &own.name).await?;
    let leaders = pods.list_leaders().await?;
    pods.watch_leaders(&leaders.version).await?;
    found.pass(Topic::Label, format!("may get, list and watch the pods in the namespace {}", pods.namespace()));
    if let LabelPlan::Foreign(other) = own.plan_for_lock(&config.labels, true) {
        let why = format!("the pod has the label {election_key}={other} of another election");
        found.fail(Topic::Label, format!("{why}, so it is not labelled; correct that label or --election"));
        return Ok(());
    }
    if request.part == Participation::Observer {
        return Ok(());
    }
    if let Some(conflict) = Conflicts::new(request.epoch, false).find(pods, &own, Standing::Hidden).await? {
        let verdict = if conflict.needs_a_person() { Verdict::Failed } else { Verdict::Warning };
        found.add(verdict, Topic::Label, conflict.sentence());
    }
    // The patch names no version, so it cannot conflict with one of the running sidecar.
    let patch =
        json!({"metadata": {"labels": {role_key: leader, election_key: election}, "annotations": {term_key: "0/1"}}});
    pods.patch_own(ApiOperation::Patch, patch).await?;
    found.pass(Topic::Label, format!("may label the pod {} with {role_key}={leader}", own.name));
    let patch = json!({"metadata": {"labels": {election_key: election}, "annotations": {store_key: addresses}}});
    if addresses.is_some()
        && let Err(fault) = pods.patch_own(ApiOperation::LockLabel, patch).await
    {
        let harm = "so a pod with another store could lead beside it; apply the admission policy of this version";
        found.warn(Topic::Label, format!("the pod cannot show its store ({}), {harm}", fault.message));
    }
    match try_event(pods, &own, request).await {
        Ok(()) => found.pass(Topic::Events, "may create events"),
        Err(fault) => {
            found.warn(Topic::Events, format!("cannot create events: {}", fault.advice(Some(pods.namespace()))));
        }
    }
    Ok(())
}

async fn try_event(pods: &mut Pods, own: &PodMetadata, request: &CheckRequest) -> Result<(), ApiFault> {
    let pending_event = PendingEvent::normal(format!("{} became leader", request.identity), clock::now().wall, None);
    pods.create_event(&event(&pending_event, &request.identity, own)).await
}
