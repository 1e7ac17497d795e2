//! Decides whether the sidecar's own pod needs a deletion cost, and makes the patch. No IO.
//!
//! A `ReplicaSet` that shrinks removes pods that are not ready first, and then those with the lowest cost.

use bellwether_types::ids::Term;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

const COST_KEY: &str = "controller.kubernetes.io/pod-deletion-cost";
/// Says which cost a sidecar has set, as `<cost>,<key of its role label>`. With any other text the cost is another
/// writer's. The key differs between two sidecars in one pod. It is stored in the pod, so it outlasts a restart.
const RECEIPT_KEY: &str = "bellwether.dev/deletion-cost";
/// The lowest cost of a leader, and the number of costs. They are above what users usually set, and all fit the 32 bits
/// that Kubernetes allows. The admission policies allow exactly these.
const COST_BASE: i64 = 1_000_000_000;

/// What a pod's metadata says about its deletion cost.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct DeletionCost {
    value: CostValue,
    kind: PodKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum CostValue {
    Absent,
    /// This sidecar has set it, in this process or an earlier one.
    Own(String),
    /// A user or another program has set it.
    Foreign(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PodKind {
    InReplicaSet,
    /// Other controllers, such as that of a `StatefulSet`, ignore the cost.
    Elsewhere,
    /// The cost has no effect any more.
    Terminating,
}

/// What is to be done with the cost.
#[derive(Debug, PartialEq)]
pub(super) enum CostPlan<'a> {
    /// Change nothing: it is as it should be.
    Leave,
    /// Send this merge patch.
    Patch(Value),
    /// Change nothing: the leader's pod has this cost of another writer.
    Foreign(&'a str),
}

/// The cost grows with the term, so a leader outranks a former one that could not remove its cost. That fails only if
/// the term passes a multiple of [`COST_BASE`] between the two, or falls in a new epoch.
fn cost_of(term: Term) -> String {
    (COST_BASE + term.token.0.rem_euclid(COST_BASE)).to_string()
}

fn receipt(cost: &str, role_key: &str) -> String {
    format!("{cost},{role_key}")
}

impl DeletionCost {
    pub(super) fn read(metadata: &ObjectMeta, role_key: &str) -> Self {
        let annotation = |key: &str| metadata.annotations.as_ref().and_then(|annotations| annotations.get(key));
        let value = match annotation(COST_KEY) {
            None => CostValue::Absent,
            Some(cost) if annotation(RECEIPT_KEY) == Some(&receipt(cost, role_key)) => CostValue::Own(cost.clone()),
            Some(cost) => CostValue::Foreign(cost.clone()),
        };
        let mut owners = metadata.owner_references.iter().flatten();
        let kind = if metadata.deletion_timestamp.is_some() {
            PodKind::Terminating
        } else if owners.any(|owner| owner.controller == Some(true) && owner.kind == "ReplicaSet") {
            PodKind::InReplicaSet
        } else {
            PodKind::Elsewhere
        };
        Self { value, kind }
    }

    /// What to change while the candidate leads this term, or none. The patch is only for this version of the pod, so
    /// it cannot replace a value that another writer has set since.
    pub(super) fn plan(&self, led: Option<Term>, resource_version: &str, role_key: &str) -> CostPlan<'_> {
        let wanted = match self.kind {
            PodKind::InReplicaSet => led.map(cost_of),
            PodKind::Elsewhere => None,
            PodKind::Terminating => return CostPlan::Leave,
        };
        match (&self.value, &wanted) {
            (CostValue::Absent | CostValue::Foreign(_), None) => CostPlan::Leave,
            (CostValue::Foreign(cost), Some(_)) => CostPlan::Foreign(cost),
            (CostValue::Own(cost), Some(wanted)) if cost == wanted => CostPlan::Leave,
            (CostValue::Own(_), _) | (CostValue::Absent, Some(_)) => {
                let receipt = wanted.as_ref().map(|cost| receipt(cost, role_key));
                let annotations = json!({ COST_KEY: wanted, RECEIPT_KEY: receipt });
                CostPlan::Patch(json!({"metadata": {"resourceVersion": resource_version, "annotations": annotations}}))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bellwether_types::ids::{Epoch, Revision};

    use super::*;

    const fn term(token: i64) -> Term {
        Term { epoch: Epoch(0), token: Revision(token) }
    }

    fn metadata(owner: &str, cost: Option<&str>, receipt: Option<&str>) -> Value {
        let mut annotations = annotations(cost, receipt);
        annotations.as_object_mut().expect("an object").retain(|_, value| !value.is_null());
        let owner = json!({"apiVersion": "apps/v1", "kind": owner, "name": "web", "uid": "u", "controller": true});
        json!({"annotations": annotations, "ownerReferences": [owner]})
    }

    /// Pins the stored format.
    fn annotations(cost: Option<&str>, receipt: Option<&str>) -> Value {
        json!({"controller.kubernetes.io/pod-deletion-cost": cost, "bellwether.dev/deletion-cost": receipt})
    }

    fn patch(cost: Option<&str>, receipt: Option<&str>) -> CostPlan<'static> {
        CostPlan::Patch(json!({"metadata": {"resourceVersion": "7", "annotations": annotations(cost, receipt)}}))
    }

    #[track_caller]
    fn check(metadata: &Value, led: Option<i64>, expected: &CostPlan<'_>) {
        let read = DeletionCost::read(&serde_json::from_value(metadata.clone()).expect("metadata"), "role");
        assert_eq!(read.plan(led.map(term), "7", "role"), *expected, "{metadata}");
    }

    #[test]
    fn only_a_leader_has_a_cost_and_it_is_that_of_its_term() {
        let (cost, receipt) = (Some("1000000009"), Some("1000000009,role"));
        let (bare, own) = (metadata("ReplicaSet", None, None), metadata("ReplicaSet", cost, receipt));
        check(&bare, None, &CostPlan::Leave);
        check(&bare, Some(9), &patch(cost, receipt));
        check(&own, Some(9), &CostPlan::Leave);
        check(&own, Some(12), &patch(Some("1000000012"), Some("1000000012,role")));
        check(&own, None, &patch(None, None));
        check(&metadata("ReplicaSet", None, receipt), Some(9), &patch(cost, receipt));
    }

    #[test]
    fn the_cost_of_another_writer_is_never_changed() {
        for (cost, receipt) in [
            ("0", None),
            ("1000000009", None),
            ("5", Some("1000000009,role")),
            ("1000000009", Some("1000000009,other-role")),
            ("1000000009", Some("1000000009,role,a later format")),
        ] {
            let pod = metadata("ReplicaSet", Some(cost), receipt);
            check(&pod, Some(9), &CostPlan::Foreign(cost));
            check(&pod, None, &CostPlan::Leave);
        }
    }

    #[test]
    fn a_pod_gets_no_cost_that_would_have_no_effect() {
        check(&json!({}), Some(9), &CostPlan::Leave);
        check(&metadata("StatefulSet", None, None), Some(9), &CostPlan::Leave);
        let mut pod = metadata("ReplicaSet", Some("1000000009"), Some("1000000009,role"));
        pod["ownerReferences"][0]["controller"] = json!(false);
        check(&pod, Some(9), &patch(None, None));
        pod["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        check(&pod, None, &CostPlan::Leave);
    }

    #[test]
    fn every_term_has_a_cost_that_kubernetes_and_the_policies_accept() {
        for token in [i64::MIN, 0, COST_BASE - 1, COST_BASE, i64::MAX] {
            let cost: i32 = cost_of(term(token)).parse().expect("32 bits");
            assert!((1_000_000_000..2_000_000_000).contains(&cost), "{token}: {cost}");
        }
    }
}
