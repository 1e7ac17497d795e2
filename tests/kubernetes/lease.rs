//! A lock on a Lease, with the rights that the chart gives the sidecar for it, and under its policy.

use std::process::Command;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::json;
use support::kubernetes::{ApiServer, PodOptions, PodSecurity, TokenMount};
use support::{Sidecar, SidecarOptions, wait_for, wait_for_value};

use crate::admission::{ACCOUNT_FILE, POLICY_FILE, REFUSED, ROLE_FILE, apply_templates};
use crate::fixture::{ELECTION, LOCK, SHORT_VALIDITY, TERM};
use crate::rights::{rule_in, wait_for_complaints};

/// The account, the election and the Lease have the same name.
pub const NAME: &str = "demo-bellwether";
const WITH_A_LEASE: [&str; 2] = ["--set", "lock.kind=lease"];

/// A namespace with some of what the chart installs.
pub struct LeaseFixture<'a> {
    pub server: &'a ApiServer,
    pub namespace: String,
}

impl<'a> LeaseFixture<'a> {
    pub fn with(server: &'a ApiServer, templates: &[&str]) -> Result<Self> {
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
        let mut options = SidecarOptions::new(pod, &[]);
        NAME.clone_into(&mut options.election);
        let options = options.with(&arguments).with(&place).with(&SHORT_VALIDITY).with(more);
        Ok((Sidecar::start(&options)?, mount))
    }

    pub fn path(&self, lease: &str) -> String {
        format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases{lease}", self.namespace)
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
    let mut status = Command::new(support::program());
    let status =
        status.args(["status", "--require-leader", "--api", &format!("http://{}", observer.http())]).output()?;
    ensure!(status.status.success() && String::from_utf8_lossy(&status.stdout).contains("web-1"), "{status:?}");

    let requests = fixture.server.requests(&fixture.namespace)?;
    let refused: Vec<_> = requests.iter().filter(|it| [403, u64::from(REFUSED)].contains(&it.code)).collect();
    ensure!(refused.is_empty(), "{refused:?}");
    let mut asked: Vec<_> = requests.iter().filter(|it| it.resource == "leases").map(|it| it.verb.clone()).collect();
    asked.sort();
    asked.dedup();
    // The sidecar uses `get` only while another request is slow.
    asked.retain(|verb| verb != "get");
    ensure!(asked == ["create", "list", "update", "watch"], "{asked:?}");
    Ok(())
}

/// As in the rollback of a new name for the Lease.
#[test]
fn a_return_to_an_unused_lease_needs_no_higher_epoch_and_its_term_does_not_fall() -> Result<()> {
    let fixture = LeaseFixture::with(ApiServer::shared()?, &[ACCOUNT_FILE, ROLE_FILE, POLICY_FILE])?;
    let (admin, namespace) = (fixture.server.admin(), &fixture.namespace);
    wait_for("the role is in force", || admin.may(namespace, NAME, "create", "coordination.k8s.io", "leases"))?;
    let (mut first, _token) = fixture.sidecar("web-0", &[])?;
    first.wait_until_leading()?;
    first.signal(Signal::SIGTERM)?;
    first.wait_exit()?;

    let renamed = PodOptions::new("renamed", NAME).labelled(ELECTION, NAME).labelled(LOCK, "0123456789abcdef");
    let its_term = admin.create_pod(namespace, &renamed)?.revision;
    admin.merge_patch_pod(
        namespace,
        "renamed",
        &json!({"metadata": {"annotations": {TERM: format!("0/{its_term}")}}}),
    )?;
    let (second, _its_token) = fixture.sidecar("web-1", &[])?;
    second.wait_for_log("this sidecar does not lead: the pod renamed")?;
    admin.delete_pod(namespace, "renamed")?;
    let term = second.wait_until_leading()?;
    ensure!(term > its_term, "the term has fallen from {its_term} to {term}");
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
    let (sidecar, _token) = fixture.sidecar("web-0", &["--pod-label", "off"])?;
    let complaint = wait_for_complaints(&sidecar, "lease", 1)?;
    ensure!(sidecar.status()?["not_leading_reason"] == "api_server_refuses", "{}", sidecar.status()?);
    fixture.server.admin().grant(&fixture.namespace, NAME, &format!("[{}]", rule_in(&complaint)?))?;
    sidecar.wait_for(|status, _| status == 200)?;
    Ok(())
}

mod slow {
    use serde_json::Value;
    use support::ports::free_loopback_address;

    use super::*;

    /// JSON needs two bytes for each of these characters, and the identities have 253 of them. At the end a deputy
    /// releases a Lease that it does not hold.
    #[test]
    fn the_largest_records_of_sidecars_pass_the_policy() -> Result<()> {
        // The label has only the hash of so long a name.
        let lease = "x".repeat(200);
        let values = ["--set", &format!("rbac.locks=true,lock.leaseName={lease}")];
        let fixture =
            LeaseFixture::with_values(ApiServer::shared()?, &[ACCOUNT_FILE, ROLE_FILE, POLICY_FILE], &values)?;
        let (admin, namespace) = (fixture.server.admin(), &fixture.namespace);
        admin.create_pod(namespace, &PodOptions::new("web-0", NAME))?;
        let client = fixture.server.client(&admin.pod_token(namespace, "web-0")?)?;
        let other = serde_json::json!({"metadata": {"name": "other"}});
        let look = || Ok(client.post(&fixture.path("?dryRun=All"), &other)?.status);
        wait_for_value("the role and the policy are in force", look, |status| *status == REFUSED)?;

        let mount = fixture.server.mount_token(namespace, "web-0")?;
        let kubeconfig = mount.kubeconfig(fixture.server.address())?.display().to_string();
        let start = |number: u8| {
            let identity = format!("{}{number}", "\"".repeat(252));
            let mut options = SidecarOptions::new(&identity, &[]);
            NAME.clone_into(&mut options.election);
            let place = ["--lock=lease", "--lease-name", &lease, "--kubeconfig", &kubeconfig, "--namespace", namespace];
            let port = format!("--heartbeat-port={}", free_loopback_address()?);
            let options = options.with(&["--failover-time=5s", "--lease-ttl=5m", "--advertise=127.0.0.1", &port]);
            Sidecar::start(&options.with(&place).with(&["--pod-revision", &"\"".repeat(63), "--priority=100"]))
        };
        let mut leader = start(0)?;
        leader.wait_until_leading()?;
        let standbys = (1..4).map(start).collect::<Result<Vec<_>>>()?;
        wait_for("a note with three standbys and a deputy", || {
            let object = admin.get(&fixture.path(&format!("/{lease}")))?.body;
            let note = object["metadata"]["annotations"]["bellwether.dev/election"].as_str().unwrap_or("{}");
            let is_full = serde_json::from_str::<Value>(note)?["standbys"].as_array().is_some_and(|all| all.len() == 3);
            // The names of a successor and of two hosts can add 1 kB.
            ensure!(note.len() <= 8192 - 1024, "{} bytes: {note}", note.len());
            Ok(is_full && note.contains(r#""deputy""#))
        })?;
        let (job, run) = (format!("{}_j", "j".repeat(30)), "0b0b6f0e-1111-4111-8111-000000000001");
        for target in [
            format!("/once/{job}?every=24h&run={run}&program={}", "%01".repeat(255)),
            format!("/locks/{}?owner=a&wait=60s&pid=4194304&program={}", "%22".repeat(200), "%22".repeat(64)),
        ] {
            let answer = wait_for_value("an answer", || leader.request("POST", &target, &[]), |it| it.status != 503)?;
            ensure!(answer.status == 200, "{}", answer.text());
        }
        leader.kill9()?;
        wait_for("a standby leads long before the lease ends", || {
            Ok(standbys.iter().any(|standby| standby.leader().is_ok_and(|(status, _)| status == 200)))
        })?;
        let requests = fixture.server.requests(namespace)?;
        let refused = requests.iter().filter(|it| it.code == u64::from(REFUSED) && it.verb == "update");
        ensure!(refused.count() == 0, "{requests:?}");
        Ok(())
    }
}
