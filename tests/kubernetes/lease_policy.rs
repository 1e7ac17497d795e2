//! What the policy for Leases lets a sidecar's token write, and what it refuses.

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use serde_json::{Map, Value, json};
use support::kubernetes::{ApiAnswer, ApiClient, ApiServer, Content, PodOptions};
use support::wait_for_value;

use crate::admission::{ACCOUNT_FILE, POLICY_FILE, REFUSED, each_rule_alone};
use crate::fixture::ELECTION;
use crate::lease::{LeaseFixture, NAME};

const LEASE: &str = "bellwether.dev/lease";
const JOB: &str = "bellwether.dev/job";
const HASH: &str = "0123456789abcdef0123456789abcdef";

#[derive(Clone)]
enum Write {
    Create(Value),
    Change(Value),
    /// With a token that is bound to no pod.
    ChangeUnbound(Value),
    Delete,
}

fn job(name: &str) -> String {
    format!("{NAME}.once.{name}")
}

fn claim(index: u16) -> String {
    format!("{NAME}.lock.{HASH}.{index}")
}

fn session() -> String {
    format!("{NAME}.session.{}", &HASH[..16])
}

fn of_job(election: &str) -> Value {
    json!({"metadata": {"labels": {ELECTION: election, JOB: "daily"}}})
}

fn of_claim(lease: &str) -> Value {
    json!({"metadata": {"labels": {LEASE: lease, "bellwether.dev/kind": "member"}}})
}

fn many(prefix: &str, value: &Value) -> Map<String, Value> {
    (0..500).map(|number| (format!("{prefix}example.com/key-{number}"), value.clone())).collect()
}

/// The Leases that exist. Those without labels are the locks of elections.
fn existing() -> Vec<(String, Value)> {
    let locks = [NAME.into(), "other".into(), job("neighbour"), claim(7)].map(|name| (name, json!({})));
    let others = [
        (job("daily"), of_job(NAME)),
        (claim(0), of_claim(NAME)),
        ("other.once.daily".into(), of_job(NAME)),
        (format!("other.lock.{HASH}.0"), of_claim(NAME)),
        (format!("{NAME}.lock.lock.{HASH}.0"), of_claim(NAME)),
    ];
    locks.into_iter().chain(others).collect()
}

/// What the policy must refuse, with a part of its message.
fn forbidden() -> Vec<(String, Write, &'static str)> {
    use Write::{Change, ChangeUnbound, Create, Delete};
    let hold = || json!({"spec": {"holderIdentity": "web-0"}});
    let metadata = |fields: Value| Change(json!({ "metadata": fields }));
    let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "x"});
    let large = "x".repeat(200_000);
    let mut large_job = of_job(NAME);
    large_job["metadata"]["annotations"] = json!({"bellwether.dev/once": large});
    let managed = |fields: Value| {
        let entry = json!({
            "manager": "x", "operation": "Apply", "apiVersion": "coordination.k8s.io/v1", "fieldsType": "FieldsV1",
            "fieldsV1": {"f:metadata": {"f:labels": fields}},
        });
        metadata(json!({"managedFields": [entry]}))
    };
    vec![
        ("more".into(), Create(json!({})), "may be written except"),
        ("other".into(), Change(hold()), "may be written except"),
        ("other.once.daily".into(), Change(hold()), "may be written except"),
        (format!("other.lock.{HASH}.0"), Change(hold()), "may be written except"),
        // These belong to the elections whose Leases are `….once.x` and `….once`.
        (job("x.once.daily"), Create(of_job(NAME)), "may be written except"),
        (job("once.a"), Create(of_job(NAME)), "may be written except"),
        (job(&format!("session.{}", &HASH[..16])), Create(of_job(NAME)), "may be written except"),
        (NAME.into(), ChangeUnbound(hold()), "bound to a pod"),
        (NAME.into(), metadata(json!({"finalizers": ["x.dev/x"]})), "finalizers"),
        (NAME.into(), metadata(json!({"ownerReferences": [owner]})), "owners"),
        (NAME.into(), Delete, "may be deleted"),
        (job("daily"), Delete, "may be deleted"),
        (format!("other.lock.{HASH}.0"), Delete, "may be deleted"),
        (format!("{NAME}.lock.lock.{HASH}.0"), Delete, "may be deleted"),
        (claim(1023), Create(of_claim("other")), "name another election"),
        (session(), Create(of_claim("other")), "name another election"),
        (job("db-dump.4"), Create(of_job("other")), "name another election"),
        (claim(0), Change(of_claim("other")), "name another election"),
        (job("daily"), Change(of_claim("other")), "name another election"),
        (NAME.into(), Change(of_claim("other")), "name another election"),
        (NAME.into(), Change(of_job("other")), "name another election"),
        (claim(1023), Create(json!({})), "lacks the labels"),
        (job("daily"), metadata(json!({"labels": null})), "lacks the labels"),
        (job("neighbour"), Change(of_job(NAME)), "lacks the labels"),
        (claim(7), Change(of_claim(NAME)), "lacks the labels"),
        (claim(7), Delete, "lacks the labels"),
        (job("without-rights"), Create(of_job(NAME)), "rbac.jobs"),
        (claim(9), Create(of_claim(NAME)), "rbac.locks"),
        (job("db-dump.4"), Create(large_job), "record is too large"),
        (NAME.into(), metadata(json!({"annotations": {ELECTION: "𝄞".repeat(4000)}})), "record is too large"),
        (NAME.into(), Change(json!({"spec": {"holderIdentity": large}})), "record is too large"),
        (NAME.into(), metadata(json!({"annotations": {"a": large}})), "allowedKeys"),
        (NAME.into(), metadata(json!({"labels": many("", &json!(""))})), "allowedKeys"),
        (NAME.into(), managed(many("f:", &json!({})).into()), "managedFields"),
        (NAME.into(), managed(json!({"f:a": many("f:", &json!({}))})), "managedFields"),
    ]
}

struct PolicyFixture<'a> {
    leases: LeaseFixture<'a>,
    sidecar: ApiClient,
    unbound: ApiClient,
}

impl<'a> PolicyFixture<'a> {
    /// Creates a pod, some Leases, and rights with which only the policy can refuse a write. Waits until writes are
    /// refused, or accepted if `in_force` is `false`.
    fn new(leases: LeaseFixture<'a>, in_force: bool) -> Result<Self> {
        let (server, namespace) = (leases.server, &leases.namespace);
        let admin = server.admin();
        admin.create_pod(namespace, &PodOptions::new("web-0", NAME))?;
        let mut names = vec![claim(1023), session(), job("db-dump.4")];
        for (name, mut lease) in existing() {
            lease["metadata"]["name"] = json!(name);
            admin.post(&leases.path(""), &lease)?.ok()?;
            names.push(name);
        }
        let rules = json!([
            {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create"]},
            {
                "apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "resourceNames": names,
                "verbs": ["update", "patch", "delete"],
            },
        ]);
        admin.grant(namespace, NAME, &rules.to_string())?;
        let sidecar = server.client(&admin.pod_token(namespace, "web-0")?)?;
        let unbound = server.client(&admin.unbound_token(namespace, NAME)?)?;
        let fixture = Self { leases, sidecar, unbound };
        let look = || Ok(fixture.try_one("more", Write::Create(json!({})), "test")?.status);
        wait_for_value("the policy is in force", look, |status| *status == if in_force { REFUSED } else { 201 })?;
        Ok(fixture)
    }

    /// The write is not carried out.
    fn try_one(&self, name: &str, write: Write, manager: &str) -> Result<ApiAnswer> {
        let query = format!("?dryRun=All&fieldManager={manager}");
        let path = self.leases.path(&format!("/{name}"));
        match write {
            Write::Create(mut lease) => {
                lease["metadata"]["name"] = json!(name);
                self.sidecar.post(&self.leases.path(&query), &lease)
            }
            Write::Change(body) => self.sidecar.patch(&(path + &query), Content::MergePatch, &body),
            Write::ChangeUnbound(body) => self.unbound.patch(&(path + &query), Content::MergePatch, &body),
            Write::Delete => {
                let mark = json!({"metadata": {"annotations": {"manager": manager}}});
                self.leases.server.admin().patch(&path, Content::MergePatch, &mark)?.ok()?;
                self.sidecar.request(Method::DELETE, &path, Content::Json, json!({"dryRun": ["All"]}).to_string())
            }
        }
    }

    /// Checks that the policy refuses each forbidden write for the right reason, and allows those of a sidecar.
    fn is_guarded(&self) -> Result<()> {
        let mut wrong = Vec::new();
        for (name, write, reason) in forbidden() {
            let answer = self.try_one(&name, write, "test")?;
            if answer.status != REFUSED || !answer.message().contains(reason) {
                wrong.push(format!("{name}, {reason}: {} {}", answer.status, answer.message()));
            }
        }
        ensure!(wrong.is_empty(), "{wrong:#?}");
        let added = json!({"metadata": {"labels": {"team": "shop"}, "annotations": {"a": "b".repeat(3000)}}});
        for (name, write) in [
            (NAME.into(), Write::Change(added)),
            (job("db-dump.4"), Write::Create(of_job(NAME))),
            (job("daily"), Write::Change(json!({"spec": {"holderIdentity": "web-0"}}))),
            (claim(1023), Write::Create(of_claim(NAME))),
            (session(), Write::Create(of_claim(NAME))),
            (claim(0), Write::Delete),
        ] {
            self.try_one(&name, write, "bellwether")?.ok().context(name)?;
        }
        self.a_lease_that_another_tool_made_large_stays_usable()
    }

    fn a_lease_that_another_tool_made_large_stays_usable(&self) -> Result<()> {
        let (admin, path) = (self.leases.server.admin(), self.leases.path(&format!("/{NAME}")));
        admin.delete(&path)?.ok()?;
        self.try_one(NAME, Write::Create(json!({})), "bellwether")?.ok()?;
        let annotations = json!({"kubectl.kubernetes.io/last-applied-configuration": "x".repeat(100_000)});
        let large = json!({
            "metadata": {"name": NAME, "labels": many("", &json!("x")), "annotations": annotations},
            "spec": {"holderIdentity": "h".repeat(5000)},
        });
        admin.post(&self.leases.path(""), &large)?.ok()?;
        let note = json!({"metadata": {"annotations": {ELECTION: "x".repeat(4000)}}});
        for patch in [note, json!({"spec": {"holderIdentity": "web-0_1", "leaseTransitions": 1}})] {
            self.sidecar.patch(&format!("{path}?fieldManager=bellwether"), Content::MergePatch, &patch)?.ok()?;
        }
        let more = Write::Change(json!({"metadata": {"labels": {"one": "more"}}}));
        ensure!(self.try_one(NAME, more, "bellwether")?.status == REFUSED, "the token has made it larger");
        admin.delete(&path)?.ok()?;
        admin.post(&self.leases.path(""), &json!({"metadata": {"name": NAME}}))?.ok().map(drop)
    }
}

#[test]
fn the_policy_of_the_chart_refuses_every_other_lease_and_nothing_else_does() -> Result<()> {
    let server = ApiServer::shared()?;
    let allowed = ["--set", "admissionPolicy.allowedKeys={example.com/large}"];
    let guarded = PolicyFixture::new(LeaseFixture::with_values(server, &[ACCOUNT_FILE, POLICY_FILE], &allowed)?, true)?;
    guarded.is_guarded()?;
    let large = json!({"metadata": {"annotations": {"example.com/large": "x".repeat(10_000)}}});
    guarded.try_one(NAME, Write::Change(large), "bellwether")?.ok()?;
    let name = format!("lease.{NAME}.{}.bellwether.dev", guarded.leases.namespace);
    each_rule_alone(server.admin(), &name, &forbidden(), |(lease, write, _), manager| {
        guarded.try_one(lease, write.clone(), manager)
    })?;

    let unguarded = PolicyFixture::new(LeaseFixture::with(server, &[ACCOUNT_FILE])?, false)?;
    for (lease, write, _) in forbidden() {
        let answer = unguarded.try_one(&lease, write, "test")?;
        ensure!((200..300).contains(&answer.status), "is refused without the policy: {answer}");
    }
    Ok(())
}

/// Checks the policy of manifests/ on a server that has it already.
pub fn the_policy_of_the_manifests_guards_leases(server: &ApiServer) -> Result<()> {
    for labels in [json!({LEASE: NAME}), json!({LEASE: NAME, ELECTION: NAME})] {
        let guarded = LeaseFixture::with(server, &[ACCOUNT_FILE])?;
        let account =
            json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": NAME, "labels": labels}});
        server.admin().apply_object(&guarded.namespace, &account)?.ok()?;
        PolicyFixture::new(guarded, true)?.is_guarded()?;
    }
    // Here the account has no label.
    PolicyFixture::new(LeaseFixture::with(server, &[ACCOUNT_FILE])?, false).map(drop)
}
