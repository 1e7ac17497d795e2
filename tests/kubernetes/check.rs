//! `bellwether check` with the token of a pod.

use anyhow::Result;
use support::check::Checked;
use support::kubernetes::{ApiServer, PodOptions};
use support::wait_for;

use crate::admission::{ACCOUNT_FILE, POLICY_FILE, ROLE_FILE, apply_templates};
use crate::lease::{LeaseFixture, NAME};

const READER: &str = "[{apiGroups: [coordination.k8s.io, ''], resources: [leases, pods], verbs: [get, list, watch]}]";

#[test]
fn check_fails_for_a_reader_and_changes_nothing_with_the_permissions_of_the_chart() -> Result<()> {
    let fixture = LeaseFixture::with(ApiServer::shared()?, &[ACCOUNT_FILE, POLICY_FILE])?;
    let (server, admin, namespace) = (fixture.server, fixture.server.admin(), fixture.namespace.as_str());
    admin.create_pod(namespace, &PodOptions::new("web-0", NAME).labelled("bellwether.dev/election", NAME))?;
    let mount = server.mount_token(namespace, "web-0")?;
    let kubeconfig = mount.kubeconfig(server.address())?.display().to_string();
    let place = ["--kubeconfig", &kubeconfig, "--namespace", namespace, "--election", NAME];
    let flags = ["--lock=lease", "--identity=web-0", "--pod-label=on", "--app-health=pod"];
    let check = |code| Checked::run(&[&place, &flags], code);

    admin.grant(namespace, NAME, READER)?;
    wait_for("the role is in force", || admin.may(namespace, NAME, "list", "", "pods"))?;
    check(1)?
        .has("ok", "read", "may read the Lease")?
        .has("failed", "write", r#"cannot update resource "leases""#)?
        .has("failed", "label", r#"verbs: ["get", "list", "watch", "patch"]"#)?
        .has("failed", "health", "its state is not known yet")?;

    apply_templates(server, namespace, &[ROLE_FILE], &["--set", "lock.kind=lease"])?;
    wait_for("the chart's role is in force", || admin.may(namespace, NAME, "patch", "", "pods"))?;
    admin.write_container_state(namespace, "web-0", &serde_json::json!({"running": {}}), 0)?;
    let before = admin.pod_object(namespace, "web-0")?;
    check(0)?.has("ok", "write", "may update")?.has("ok", "label", "may label")?.has("ok", "events", "")?;
    assert_eq!(admin.pod_object(namespace, "web-0")?, before);
    assert_eq!(admin.events(namespace)?.len(), 0);
    assert_eq!(admin.get(&fixture.path(""))?.ok()?["items"], serde_json::json!([]));
    Ok(())
}
