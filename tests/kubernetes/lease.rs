//! A lock on a Lease, with the rights that the chart gives the sidecar for it, and the policy that forbids the rest.

use std::process::Command;

use anyhow::{Result, ensure};
use hyper::Method;
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::kubernetes::{ApiAnswer, ApiClient, ApiServer, Content, PodOptions, PodSecurity, TokenMount};
use support::{Sidecar, SidecarOptions, wait_for, wait_for_value};

use crate::admission::{ACCOUNT_FILE, POLICY_FILE, REFUSED, ROLE_FILE, apply_templates, each_rule_alone};
use crate::fixture::SHORT_VALIDITY;
use crate::rights::{complaints, rule_in};

/// The account, the election and the Lease have the same name.
pub const NAME: &str = "demo-bellwether";
const WITH_A_LEASE: [&str; 2] = ["--set", "lock.kind=lease"];
const HASH: &str = "0123456789abcdef0123456789abcdef";

/// The election's Lease, that of a job, and the claims of the elections `other` and `demo-bellwether.lock`.
fn never_deleted() -> [String; 4] {
    [NAME.into(), format!("{NAME}.once.daily"), format!("other.lock.{HASH}.0"), format!("{NAME}.lock.lock.{HASH}.0")]
}

/// A namespace with some of what the chart installs.
pub struct LeaseFixture<'a> {
    server: &'a ApiServer,
    pub namespace: String,
}

impl<'a> LeaseFixture<'a> {
    fn with(server: &'a ApiServer, templates: &[&str]) -> Result<Self> {
        Self::with_values(server, templates, &[])
    }

    pub fn with_values(server: &'a ApiServer, templates: &[&str], values: &[&str]) -> Result<Self> {
        let namespace = server.admin().create_namespace("lease", PodSecurity::Restricted)?;
        apply_templates(server, &namespace, templates, &[&WITH_A_LEASE, values].concat())?;
        Ok(Self { server, namespace })
    }

    /// Creates a pod and starts its sidecar with the arguments of the chart. Also returns the folder with its token.
    fn sidecar(&self, pod: &str, more: &[&str]) -> Result<(Sidecar, TokenMount)> {
        let labelled = PodOptions::new(pod, NAME).labelled("bellwether.dev/election", NAME);
        self.server.admin().create_pod(&self.namespace, &labelled)?;
        let mount = self.server.mount_token(&self.namespace, pod)?;
        let kubeconfig = mount.kubeconfig(self.server.address())?.display().to_string();
        // tests/manifests checks that the chart renders these.
        let arguments = ["--lock=lease", &format!("--lease-name={NAME}")];
        let place = ["--kubeconfig", &kubeconfig, "--namespace", &self.namespace, "--pod-name", pod];
        let mut options = SidecarOptions::new(env!("CARGO_BIN_EXE_bellwether"), pod, &[]);
        NAME.clone_into(&mut options.election);
        let options = options.with(&arguments).with(&place).with(&SHORT_VALIDITY).with(more);
        Ok((Sidecar::start(&options)?, mount))
    }

    pub fn path(&self, lease: &str) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases{lease}", self.namespace)
    }

    /// Tries each write and deletion that the policy must refuse, with this manager name. None is carried out.
    fn try_all(&self, manager: &str) -> Result<Vec<ApiAnswer>> {
        let admin = self.server.admin();
        let sidecar = self.server.client(&admin.pod_token(&self.namespace, "web-0")?)?;
        let unbound = self.server.client(&admin.unbound_token(&self.namespace, NAME)?)?;
        let query = format!("?dryRun=All&fieldManager={manager}");
        let patch = |client: &ApiClient, name: &str, patch: &Value| {
            client.patch(&self.path(&format!("/{name}{query}")), Content::MergePatch, patch)
        };
        let owner = json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "x"});
        let hold = json!({"spec": {"holderIdentity": "web-0"}});
        let mut answers = vec![
            sidecar.post(&self.path(&query), &json!({"metadata": {"name": "more"}, "spec": {}}))?,
            patch(&sidecar, "other", &hold)?,
            // The name of a job's Lease must begin with the whole name of the lock.
            patch(&sidecar, "other.once.nightly", &hold)?,
            patch(&sidecar, &format!("other.lock.{HASH}.0"), &hold)?,
            patch(&unbound, NAME, &hold)?,
            patch(&sidecar, NAME, &json!({"metadata": {"finalizers": ["x.dev/x"]}}))?,
            patch(&sidecar, NAME, &json!({"metadata": {"ownerReferences": [owner]}}))?,
        ];
        for name in never_deleted() {
            let (lease, mark) =
                (self.path(&format!("/{name}")), json!({"metadata": {"annotations": {"manager": manager}}}));
            admin.patch(&lease, Content::MergePatch, &mark)?.ok()?;
            answers.push(sidecar.request(
                Method::DELETE,
                &lease,
                Content::Json,
                json!({"dryRun": ["All"]}).to_string(),
            )?);
        }
        Ok(answers)
    }

    /// Creates a pod, some Leases, and rights with which only the policy can refuse a write. Waits until writes are
    /// refused, or accepted if `in_force` is `false`.
    fn prepare(&self, in_force: bool) -> Result<()> {
        let admin = self.server.admin();
        admin.create_pod(&self.namespace, &PodOptions::new("web-0", NAME))?;
        for name in never_deleted().into_iter().chain(["other".into(), "other.once.nightly".into()]) {
            admin.post(&self.path(""), &json!({"metadata": {"name": name}, "spec": {}}))?.ok()?;
        }
        let rules = "[{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create, update, patch, delete]}]";
        admin.grant(&self.namespace, NAME, rules)?;
        let look = || Ok(self.try_all("test")?.swap_remove(0).status);
        wait_for_value("the policy is in force", look, |status| (*status == REFUSED) == in_force)?;
        Ok(())
    }

    /// Checks that the policy refuses each forbidden write for the right reason, and that the lock itself can be
    /// written.
    fn is_guarded(&self) -> Result<()> {
        let others = ["no Lease may be written except"; 4];
        let reasons = others.into_iter().chain(["bound to a pod", "finalizers", "owners"]).chain(["may be deleted"; 4]);
        for (answer, reason) in self.try_all("test")?.iter().zip(reasons) {
            ensure!(answer.status == REFUSED && answer.message().contains(reason), "{reason}: {answer}");
        }
        let admin = self.server.admin();
        let sidecar = self.server.client(&admin.pod_token(&self.namespace, "web-0")?)?;
        admin.delete(&self.path(&format!("/{NAME}")))?.ok()?;
        sidecar.post(&self.path(""), &json!({"metadata": {"name": NAME}, "spec": {}}))?.ok()?;
        let hold = json!({"metadata": {"annotations": {"a": "b"}}, "spec": {"holderIdentity": "web-0_1"}});
        sidecar.patch(&self.path(&format!("/{NAME}")), Content::MergePatch, &hold)?.ok()?;
        let job = json!({"metadata": {"name": format!("{NAME}.once.nightly")}, "spec": {}});
        sidecar.post(&self.path(""), &job)?.ok()?;
        for name in [format!("{NAME}.lock.{HASH}.1023"), format!("{NAME}.session.{}", &HASH[..16])] {
            sidecar.post(&self.path(""), &json!({"metadata": {"name": name}, "spec": {}}))?.ok()?;
            sidecar.delete(&self.path(&format!("/{name}")))?.ok()?;
        }
        Ok(())
    }
}

#[test]
fn with_the_rights_and_the_policy_of_the_chart_sidecars_lead_and_hand_over() -> Result<()> {
    let fixture = LeaseFixture::with(ApiServer::shared()?, &[ACCOUNT_FILE, ROLE_FILE, POLICY_FILE])?;
    let admin = fixture.server.admin();
    let may_create = || admin.may(&fixture.namespace, NAME, "create", "coordination.k8s.io", "leases");
    wait_for_value("the role is in force", may_create, |may| *may)?;
    let (mut first, _token) = fixture.sidecar("web-0", &[])?;
    first.wait_for(|status, _| status == 200)?;
    let (second, _its_token) = fixture.sidecar("web-1", &[])?;
    second.wait_for(|_, body| body["name"] == "web-0")?;
    first.signal(Signal::SIGTERM)?;
    ensure!(first.wait_exit()?.code() == Some(0), "{}", first.log_tail());
    second.wait_for(|status, _| status == 200)?;

    // The pod of `helm test` does the same.
    let (observer, _a_third_token) = fixture.sidecar("observer", &["--never-lead"])?;
    observer.wait_for(|_, body| body["name"] == "web-1")?;
    let mut status = Command::new(env!("CARGO_BIN_EXE_bellwether"));
    let status =
        status.args(["status", "--require-leader", "--api", &format!("http://{}", observer.http())]).output()?;
    ensure!(status.status.success() && String::from_utf8_lossy(&status.stdout).contains("web-1"), "{status:?}");

    let requests = fixture.server.requests(&fixture.namespace)?;
    let refused: Vec<_> = requests.iter().filter(|it| [403, u64::from(REFUSED)].contains(&it.code)).collect();
    ensure!(refused.is_empty(), "{refused:?}");
    let mut asked: Vec<_> = requests.iter().filter(|it| it.resource == "leases").map(|it| it.verb.clone()).collect();
    asked.sort();
    asked.dedup();
    // The sidecar does not use `get`. It is for people who read the Lease with the sidecar's account.
    ensure!(asked == ["create", "list", "update", "watch"], "{asked:?}");
    Ok(())
}

#[test]
fn with_rbac_jobs_a_scheduled_run_starts_once_under_the_policy() -> Result<()> {
    let fixture = LeaseFixture::with_values(
        ApiServer::shared()?,
        &[ACCOUNT_FILE, ROLE_FILE, POLICY_FILE],
        &["--set", "rbac.jobs=true"],
    )?;
    let may_list = || fixture.server.admin().may(&fixture.namespace, NAME, "list", "coordination.k8s.io", "leases");
    wait_for_value("the role is in force", may_list, |may| *may)?;
    let (first, _token) = fixture.sidecar("web-0", &[])?;
    let (second, _its_token) = fixture.sidecar("web-1", &[])?;
    for sidecar in [&first, &second] {
        sidecar.wait_until_in_line()?;
    }
    let run = |digit: u8| format!("/once/nightly?every=24h&run=0b0b6f0e-1111-4111-8111-00000000000{digit}");
    let given = first.request("POST", &run(1), &[])?;
    ensure!(given.status == 200, "{given:?}");
    let refused = second.request("POST", &run(2), &[])?;
    ensure!(refused.status == 409 && refused.json()["by"] == "web-0", "{refused:?}");
    Ok(())
}

#[test]
fn without_the_rights_on_the_lease_nobody_leads_and_the_log_names_the_rule() -> Result<()> {
    let fixture = LeaseFixture::with(ApiServer::shared()?, &[ACCOUNT_FILE])?;
    let (mut sidecar, _token) = fixture.sidecar("web-0", &["--pod-label", "off"])?;
    wait_for("the missing right is logged", || Ok(!complaints(&mut sidecar, "lease")?.is_empty()))?;
    ensure!(sidecar.status()?["not_leading_reason"] == "api_server_refuses", "{}", sidecar.status()?);
    let complaints = complaints(&mut sidecar, "lease")?;
    let [complaint] = complaints.as_slice() else { anyhow::bail!("{complaints:#?}") };
    fixture.server.admin().grant(&fixture.namespace, NAME, &format!("[{}]", rule_in(complaint)?))?;
    sidecar.wait_for(|status, _| status == 200)?;
    Ok(())
}

#[test]
fn the_policy_of_the_chart_refuses_every_other_lease_and_nothing_else_does() -> Result<()> {
    let server = ApiServer::shared()?;
    let guarded = LeaseFixture::with(server, &[ACCOUNT_FILE, POLICY_FILE])?;
    guarded.prepare(true)?;
    guarded.is_guarded()?;
    let name = format!("lease.{NAME}.{}.bellwether.dev", guarded.namespace);
    each_rule_alone(server.admin(), &name, |manager| guarded.try_all(manager))?;

    let unguarded = LeaseFixture::with(server, &[ACCOUNT_FILE])?;
    unguarded.prepare(false)?;
    for answer in unguarded.try_all("test")? {
        ensure!((200..300).contains(&answer.status), "is refused without the policy: {answer}");
    }
    Ok(())
}

/// Checks the policy of manifests/ on a server that has it already.
pub fn the_policy_of_the_manifests_guards_leases(server: &ApiServer) -> Result<()> {
    let guarded = LeaseFixture::with(server, &[ACCOUNT_FILE])?;
    let label = json!({
        "apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": NAME, "labels": {"bellwether.dev/lease": NAME}},
    });
    server.admin().apply_object(&guarded.namespace, &label)?.ok()?;
    guarded.prepare(true)?;
    guarded.is_guarded()?;
    // Here the account has no label.
    LeaseFixture::with(server, &[ACCOUNT_FILE])?.prepare(false)
}
