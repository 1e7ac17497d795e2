//! Compares a pod's labels and term annotation with what they should be, and builds the patch. Does no IO.

use std::time::Duration;

use bellwether_election::Role;
use bellwether_kubernetes_client::wall_time_of;
use bellwether_types::ids::{Epoch, Revision, Term};
use bellwether_types::protections::Sabotage;
use bellwether_types::time::WallTime;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Map, Value, json};

use super::Labels;
use super::deletion_cost::DeletionCost;
use super::report::PodLife;
use super::revision::TemplateRevision;

/// The name of this program in a pod's `managedFields`.
pub(super) const FIELD_MANAGER: &str = "bellwether";
/// A pod counts for this long after the deadline of its deletion. The deadline is rounded down to a second, and its
/// leader's last response is valid for another one.
const DEADLINE_SLACK: Duration = Duration::from_secs(3);

/// What a pod's metadata says about the election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodMetadata {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) uid: String,
    /// Each patch names this version, so the patch fails if the pod has changed since it was read.
    pub(super) resource_version: String,
    role: Option<String>,
    election: Option<String>,
    /// Whether a sidecar has written the election's label, which means that the pod's template lacks that label.
    pub(super) is_election_added: bool,
    pub(super) revision: Option<TemplateRevision>,
    /// The label that says which leader lock the pod's sidecar uses.
    lock: Option<String>,
    /// The annotation with the hashes of its store's addresses. An admission policy may have refused it.
    addresses: Option<String>,
    /// The term in the pod's annotation: the last term that the pod led, or that of a later leader that patched it.
    pub(super) seen_term: Option<Term>,
    /// The exact text of the term annotation. One term can have several spellings, such as `0/9` and `0/09`.
    term_text: Option<String>,
    pub(super) cost: DeletionCost,
    /// When the pod was created, to the second.
    pub(super) created: Option<WallTime>,
    /// While the pod is being deleted: when its containers must have ended, by the API server's clock.
    pub(super) ends_by: Option<WallTime>,
    pub(super) life: PodLife,
}

/// Parses the term annotation, `<epoch>/<fencing token>`. Returns `None` for other text, such as a manual edit.
fn parse_term(text: &str) -> Option<Term> {
    let (epoch, token) = text.split_once('/')?;
    Some(Term { epoch: Epoch(epoch.parse().ok()?), token: Revision(token.parse().ok()?) })
}

fn format_term(term: Term) -> String {
    format!("{}/{}", term.epoch.0, term.token.0)
}

/// What the labeller remembers of its own pod.
#[derive(Debug, Default)]
pub(super) struct OwnPodHistory {
    /// Whether the pod has carried this election's label. If so, another election's label is a mistake to repair.
    pub(super) was_labelled: bool,
    /// A patch that sets the leader's label and whose result is not known. The patch may still be applied.
    pub(super) unconfirmed: Option<UnconfirmedPatch>,
}

/// A patch with an unknown result, which can still be applied as long as the pod has `resource_version`.
#[derive(Debug)]
pub(super) struct UnconfirmedPatch {
    pub(super) resource_version: String,
    pub(super) term: Term,
}

/// The decision whether and how to patch a pod's labels.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum LabelPlan {
    /// Change nothing: the pod is as it should be.
    Leave,
    /// Send this merge patch.
    Patch(Value),
    /// Change nothing: the pod has seen this higher term, so the caller's term is old.
    Newer(Term),
    /// Change nothing: the pod takes part in this other election.
    Foreign(String),
}

impl PodMetadata {
    /// `None` when the name, the uid or the version is missing. The API server always sends them.
    pub(super) fn read(metadata: &ObjectMeta, labels: &Labels) -> Option<Self> {
        let label = |key: &str| metadata.labels.as_ref().and_then(|labels| labels.get(key)).cloned();
        let annotation = |key: &str| metadata.annotations.as_ref().and_then(|annotations| annotations.get(key));
        let own_fields =
            metadata.managed_fields.iter().flatten().filter(|it| it.manager.as_deref() == Some(FIELD_MANAGER));
        let mut own_labels = own_fields.filter_map(|it| it.fields_v1.as_ref()?.0.pointer("/f:metadata/f:labels"));
        Some(Self {
            name: metadata.name.clone()?,
            namespace: metadata.namespace.clone().unwrap_or_default(),
            uid: metadata.uid.clone()?,
            resource_version: metadata.resource_version.clone()?,
            role: label(&labels.role_key),
            election: label(&labels.election_key),
            is_election_added: own_labels.any(|it| it.get(format!("f:{}", labels.election_key)).is_some()),
            revision: TemplateRevision::of(metadata),
            lock: label(&labels.lock_key),
            addresses: annotation(&labels.store_key).cloned(),
            seen_term: annotation(&labels.term_key).and_then(|text| parse_term(text)),
            term_text: annotation(&labels.term_key).cloned(),
            cost: DeletionCost::read(metadata, &labels.role_key),
            created: metadata.creation_timestamp.as_ref().and_then(wall_time_of),
            ends_by: metadata.deletion_timestamp.as_ref().and_then(wall_time_of),
            life: PodLife::read(metadata),
        })
    }

    /// Plans the patch that gives the sidecar's own pod the label for `role`.
    pub(super) fn plan_for_role(&self, role: &Role, labels: &Labels, history: &OwnPodHistory) -> LabelPlan {
        match &self.election {
            // Without this check, two sidecars in one pod would overwrite each other's label forever.
            Some(other) if *other != labels.election && !history.was_labelled => {
                return LabelPlan::Foreign(other.clone());
            }
            Some(_) | None => {}
        }
        let unconfirmed =
            history.unconfirmed.as_ref().filter(|unconfirmed| unconfirmed.resource_version == self.resource_version);
        let superseding_text = unconfirmed.map(|unconfirmed| self.superseding_text(unconfirmed.term));
        let annotation = match role {
            Role::Unknown | Role::Follower => superseding_text,
            Role::Leader { term, .. } => {
                if let Some(newer) = self.newer_than(*term) {
                    return LabelPlan::Newer(newer);
                }
                Some(format_term(*term)).filter(|text| self.term_text.as_ref() != Some(text))
            }
        };
        let (value, mut changes) = (labels.value_of(role), Map::new());
        if self.role.as_ref() != value {
            changes.insert(labels.role_key.clone(), json!(value));
        }
        if !self.is_of(labels) {
            changes.insert(labels.election_key.clone(), json!(labels.election));
        }
        self.plan(changes, annotation.map(|text| (&labels.term_key, text)))
    }

    /// Plans the patch with which the leader of `term` removes the leader's label from another pod. The patch also
    /// writes `term` into the annotation. That gives the pod a new version, so a delayed patch of an old leader fails.
    ///
    /// A pod that may use another store does not get `term`, which could keep it from labelling itself as leader there.
    pub(super) fn plan_removal(&self, term: Term, labels: &Labels, may_use_other_store: bool) -> LabelPlan {
        if !self.is_of(labels) {
            return LabelPlan::Leave;
        }
        let mut changes = Map::new();
        if self.leads(labels) {
            changes.insert(labels.role_key.clone(), Value::Null);
        }
        if self.has_other_lock(labels) {
            // The terms of two locks cannot be compared.
            return self.plan(changes, None);
        }
        if let Some(newer) = self.newer_than(term) {
            return LabelPlan::Newer(newer);
        }
        let is_stamped = self.seen_term != Some(term) && !may_use_other_store;
        self.plan(changes, is_stamped.then(|| (&labels.term_key, format_term(term))))
    }

    /// Plans the patch with which the sidecar's own pod shows its election, its leader lock, and perhaps its store.
    pub(super) fn plan_for_lock(&self, labels: &Labels, with_store: bool) -> LabelPlan {
        if let Some(other) = self.election.as_ref().filter(|other| **other != labels.election) {
            return LabelPlan::Foreign(other.clone());
        }
        let wanted = [(&labels.election_key, &labels.election), (&labels.lock_key, &labels.lock)];
        let changes = wanted.into_iter().filter(|_| !self.shows_lock(labels));
        let addresses = labels.addresses.as_ref().filter(|own| with_store && self.addresses.as_ref() != Some(own));
        self.plan(
            changes.map(|(key, value)| (key.clone(), json!(value))).collect(),
            addresses.map(|text| (&labels.store_key, text.clone())),
        )
    }

    pub(super) fn shows_lock(&self, labels: &Labels) -> bool {
        self.is_of(labels) && self.lock.as_ref() == Some(&labels.lock)
    }

    /// Whether the pod shows addresses of its store, and this sidecar has none of them.
    pub(super) fn has_other_addresses(&self, labels: &Labels) -> bool {
        let Some((shown, own)) = self.addresses.as_ref().zip(labels.addresses.as_ref()) else { return false };
        !shown.split(',').any(|hash| own.split(',').any(|own| own == hash))
    }

    pub(super) fn has_other_lock(&self, labels: &Labels) -> bool {
        self.lock.as_ref().is_some_and(|lock| *lock != labels.lock)
    }

    /// Whether the pod carries this election's label.
    pub(super) fn is_of(&self, labels: &Labels) -> bool {
        self.election.as_ref() == Some(&labels.election)
    }

    pub(super) const fn has_election(&self) -> bool {
        self.election.is_some()
    }

    /// Whether `other` is of the same workload, and of another revision.
    pub(super) fn is_other_revision(&self, other: &Self) -> bool {
        self.revision.as_ref().is_some_and(|own| own.shares_workload(other.revision.as_ref()))
            && self.revision.as_ref().map(|it| &it.hash) != other.revision.as_ref().map(|it| &it.hash)
    }

    /// Whether the deadline of its deletion has passed. The pod of a lost node stays for ever.
    pub(super) fn is_overdue(&self, now: WallTime) -> bool {
        self.ends_by.is_some_and(|end| now >= end.after(DEADLINE_SLACK))
    }

    /// Whether `self` is an earlier version of the pod `other`. A watch may report an earlier version after the
    /// response to a later patch has arrived.
    pub(super) fn is_older_than(&self, other: &Self) -> bool {
        let version = |pod: &Self| pod.resource_version.parse::<u64>().ok();
        self.uid == other.uid && version(self).zip(version(other)).is_some_and(|(own, others)| own < others)
    }

    /// Returns a new text for the term annotation, with the higher of `term` and the pod's term. Writing a different
    /// text gives the pod a new version, so that a delayed patch fails. If the pod already has this text, as when the
    /// delayed patch was only repairing the label, the fencing token gets a leading zero.
    fn superseding_text(&self, term: Term) -> String {
        let highest = self.seen_term.unwrap_or(term).max(term);
        let text = format_term(highest);
        if self.term_text.as_ref() == Some(&text) { format!("{}/0{}", highest.epoch.0, highest.token.0) } else { text }
    }

    fn newer_than(&self, term: Term) -> Option<Term> {
        self.seen_term.filter(|seen| *seen > term && !Sabotage::NoTermCheck.is_on())
    }

    /// Whether the pod carries the leader's label.
    pub(super) fn leads(&self, labels: &Labels) -> bool {
        self.role.as_ref() == Some(&labels.leader)
    }

    fn plan(&self, changes: Map<String, Value>, annotation: Option<(&String, String)>) -> LabelPlan {
        if changes.is_empty() && annotation.is_none() {
            return LabelPlan::Leave;
        }
        let mut metadata = Map::new();
        if !Sabotage::NoResourceVersion.is_on() {
            metadata.insert("resourceVersion".into(), json!(self.resource_version));
        }
        if !changes.is_empty() {
            metadata.insert("labels".into(), Value::Object(changes));
        }
        if let Some((key, text)) = annotation {
            metadata.insert("annotations".into(), json!({ key: text }));
        }
        LabelPlan::Patch(json!({ "metadata": metadata }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTHING: OwnPodHistory = OwnPodHistory { was_labelled: false, unconfirmed: None };

    fn labels() -> Labels {
        Labels {
            role_key: "role".into(),
            leader: "leader".into(),
            follower: Some("follower".into()),
            election_key: "election".into(),
            election: "web".into(),
            term_key: "term".into(),
            lock_key: "lock".into(),
            lock: "1f".into(),
            store_key: "store".into(),
            addresses: Some("a1,b2".into()),
        }
    }

    fn pod(role: Option<&str>, annotation: Option<&str>) -> PodMetadata {
        let role = role.map(|role| ("role".to_owned(), role.to_owned()));
        let election = Some(("election".to_owned(), "web".to_owned()));
        let metadata = ObjectMeta {
            name: Some("web-0".into()),
            uid: Some("u".into()),
            resource_version: Some("7".into()),
            labels: Some(role.into_iter().chain(election).collect()),
            annotations: annotation.map(|annotation| [("term".to_owned(), annotation.to_owned())].into()),
            ..ObjectMeta::default()
        };
        PodMetadata::read(&metadata, &labels()).expect("complete metadata")
    }

    const fn term(epoch: u64, token: i64) -> Term {
        Term { epoch: Epoch(epoch), token: Revision(token) }
    }

    const fn leader(epoch: u64, token: i64) -> Role {
        Role::Leader { term: term(epoch, token), predecessor: None }
    }

    fn patch(labels: &Value, annotations: &Value) -> LabelPlan {
        let mut metadata = json!({ "resourceVersion": "7", "labels": labels, "annotations": annotations });
        metadata.as_object_mut().expect("an object").retain(|_, part| !part.is_null());
        LabelPlan::Patch(json!({ "metadata": metadata }))
    }

    /// The plan for the sidecar's own pod, which has this role label and this term annotation.
    fn plan(label: Option<&str>, annotation: Option<&str>, role: &Role) -> LabelPlan {
        pod(label, annotation).plan_for_role(role, &labels(), &NOTHING)
    }

    /// The plan of the leader of the term 0/9 for another pod.
    fn plan_removal(label: Option<&str>, annotation: &str) -> LabelPlan {
        pod(label, Some(annotation)).plan_removal(term(0, 9), &labels(), false)
    }

    fn labelled(role: Option<&str>) -> LabelPlan {
        patch(&json!({ "role": role }), &Value::Null)
    }

    fn annotated(text: &str) -> LabelPlan {
        patch(&Value::Null, &json!({ "term": text }))
    }

    #[test]
    fn a_leader_carries_label_and_term_and_the_patch_is_for_the_version_seen() {
        let expected = patch(&json!({ "role": "leader" }), &json!({ "term": "0/9" }));
        assert_eq!(plan(Some("follower"), Some("0/8"), &leader(0, 9)), expected);
        assert_eq!(plan(None, Some("high"), &leader(0, 9)), expected, "an unreadable term is overwritten");
        assert_eq!(plan(Some("leader"), Some("0/09"), &leader(0, 9)), annotated("0/9"), "it has no leading zeros");
        assert_eq!(plan(Some("leader"), Some("0/9"), &leader(0, 9)), LabelPlan::Leave);
    }

    #[test]
    fn a_patch_of_an_old_leader_never_overwrites_a_higher_term() {
        for (annotation, newer) in [("0/10", term(0, 10)), ("1/1", term(1, 1))] {
            assert_eq!(plan(None, Some(annotation), &leader(0, 9)), LabelPlan::Newer(newer));
            assert_eq!(plan_removal(Some("leader"), annotation), LabelPlan::Newer(newer));
        }
        let expected = patch(&json!({ "role": "leader" }), &json!({ "term": "1/2" }));
        assert_eq!(plan(None, Some("0/99"), &leader(1, 2)), expected, "the epoch is compared first");
    }

    #[test]
    fn a_follower_and_an_unknown_role_keep_the_term() {
        assert_eq!(plan(Some("leader"), Some("0/9"), &Role::Follower), labelled(Some("follower")));
        assert_eq!(plan(Some("leader"), Some("0/9"), &Role::Unknown), labelled(None));
        assert_eq!(plan(None, Some("0/9"), &Role::Unknown), LabelPlan::Leave);
        let bare = Labels { follower: None, ..labels() };
        assert_eq!(pod(Some("leader"), None).plan_for_role(&Role::Follower, &bare, &NOTHING), labelled(None));
    }

    #[test]
    fn a_missing_election_label_is_added_and_a_foreign_one_is_kept() {
        let bare = PodMetadata { election: None, ..pod(None, None) };
        let expected = patch(&json!({ "election": "web", "role": "follower" }), &Value::Null);
        assert_eq!(bare.plan_for_role(&Role::Follower, &labels(), &NOTHING), expected);
        let foreign = PodMetadata { election: Some("db".into()), ..pod(Some("follower"), None) };
        assert_eq!(foreign.plan_for_role(&Role::Follower, &labels(), &NOTHING), LabelPlan::Foreign("db".into()));
        let remembered = OwnPodHistory { was_labelled: true, ..NOTHING };
        let expected = patch(&json!({ "election": "web" }), &Value::Null);
        assert_eq!(
            foreign.plan_for_role(&Role::Follower, &labels(), &remembered),
            expected,
            "the pod belonged to this election before"
        );
        assert_eq!(foreign.plan_removal(term(0, 9), &labels(), false), LabelPlan::Leave);
    }

    #[test]
    fn the_predecessor_gets_the_new_term_even_without_the_leader_label() {
        assert_eq!(plan_removal(Some("leader"), "0/8"), patch(&json!({ "role": null }), &json!({ "term": "0/9" })));
        assert_eq!(plan_removal(None, "0/8"), annotated("0/9"));
        assert_eq!(plan_removal(None, "0/9"), LabelPlan::Leave);
    }

    #[test]
    fn a_pod_with_another_lock_loses_the_leaders_label_and_keeps_its_term() {
        for annotation in ["0/8", "0/10"] {
            let other = PodMetadata { lock: Some("2e".into()), ..pod(Some("leader"), Some(annotation)) };
            assert_eq!(other.plan_removal(term(0, 9), &labels(), false), labelled(None));
        }
    }

    #[test]
    fn a_pod_has_another_store_only_if_it_shows_addresses_and_shares_none() {
        for (shown, is_other) in [(None, false), (Some("b2,c3"), false), (Some("c3"), true), (Some("a,1"), true)] {
            let pod = PodMetadata { addresses: shown.map(Into::into), ..pod(None, None) };
            assert_eq!(pod.has_other_addresses(&labels()), is_other, "{shown:?}");
        }
    }

    #[test]
    fn an_unconfirmed_patch_is_made_to_fail_by_a_new_pod_version() {
        let doubtful = |version: &str| {
            let unconfirmed = UnconfirmedPatch { resource_version: version.into(), term: term(0, 9) };
            OwnPodHistory { unconfirmed: Some(unconfirmed), ..NOTHING }
        };
        let show = |pod: PodMetadata| pod.plan_for_role(&Role::Unknown, &labels(), &doubtful("7"));
        assert_eq!(show(pod(None, Some("0/8"))), annotated("0/9"));
        // The label was removed by hand, and the patch was repairing it.
        assert_eq!(show(pod(None, Some("0/9"))), annotated("0/09"), "the same stamp again would change nothing");
        assert_eq!(show(pod(None, Some("0/09"))), annotated("0/9"));
        assert_eq!(show(pod(None, Some("0/10"))), annotated("0/010"), "a stamp is never lowered");
        let follower = pod(Some("follower"), Some("0/9")).plan_for_role(&Role::Follower, &labels(), &doubtful("7"));
        assert_eq!(follower, annotated("0/09"));
        let moved_on = pod(None, Some("0/9")).plan_for_role(&Role::Unknown, &labels(), &doubtful("6"));
        assert_eq!(moved_on, LabelPlan::Leave, "the patch has been applied, or it never will be");
    }

    #[test]
    fn versions_are_compared_only_for_the_same_uid() {
        let later = PodMetadata { resource_version: "10".into(), ..pod(None, None) };
        assert!(pod(None, None).is_older_than(&later) && !later.is_older_than(&pod(None, None)));
        let reborn = PodMetadata { uid: "v".into(), ..pod(None, None) };
        assert!(!reborn.is_older_than(&later), "a new pod of a StatefulSet can have the same name");
        let opaque = PodMetadata { resource_version: "abc".into(), ..pod(None, None) };
        assert!(!opaque.is_older_than(&later));
    }

    #[test]
    fn another_pod_with_the_leaders_own_term_loses_the_label() {
        assert_eq!(plan_removal(Some("leader"), "0/9"), labelled(None));
    }
}
