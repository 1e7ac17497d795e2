//! Another program writes far more into the store than Bellwether ever does.

use std::fs;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use support::kubernetes::Content;
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, figure, wait_for};

/// Near the most that etcd and the API server accept.
const HUGE: usize = 1_100_000;
/// No output needs more in these tests. A single value that is not shortened has more.
const SHOWN_BYTES_MAX: usize = 40_000;
const KEY: &str = "/bellwether/default/test";

/// The longest name of a candidate. The other program's values begin with it.
fn name() -> String {
    "x".repeat(253)
}

fn start(store: &LockStore) -> Result<Sidecar> {
    Sidecar::start(&store.sidecar(&name()).with(&["--lease-ttl", "1h"]))
}

fn output(arguments: &[&[&str]]) -> Result<String> {
    let output = support::bellwether().args(arguments.concat()).output()?;
    Ok(String::from_utf8([output.stdout, output.stderr].concat())?)
}

/// Checks the size of everything that shows the election, and returns it all.
fn shown(store: &LockStore, sidecar: &Sidecar) -> Result<String> {
    let (api, election) = (format!("http://{}", sidecar.http()), ["--election", "test"]);
    let mut all = vec![
        ("status", output(&[&["status", "--timeout", "1m", "--api", &api]])?),
        (
            "status --from store",
            output(&[&["status", "--from", "store", "-o", "json"], &election, &store.arguments()])?,
        ),
        ("status --all", output(&[&["status", "--all", "-o", "json"], &store.arguments()])?),
        ("check", output(&[&["check"], &election, &store.arguments()])?),
        ("/metrics", sidecar.metrics()?.lines().max_by_key(|line| line.len()).unwrap_or_default().into()),
    ];
    for path in ["/leader", "/", "/status", "/status/store", "/once", "/locks"] {
        all.push((path, sidecar.request("GET", path, &[])?.text()));
    }
    all.extend([("the log", sidecar.log().concat()), ("stdout", sidecar.stdout().concat())]);
    let sizes: Vec<_> = all.iter().map(|(what, text)| (what, text.len())).collect();
    figure("bytes", format!("{sizes:?}"));
    ensure!(sizes.iter().all(|(_, bytes)| *bytes < SHOWN_BYTES_MAX), "{sizes:?}");
    Ok(all.into_iter().map(|(_, text)| text).collect())
}

/// The value counts as the lock of somebody else, whose shortened name is shown.
fn another_holds_the_lock(store: &LockStore) -> Result<()> {
    let sidecar = start(store)?;
    wait_for("the sidecar has read the lock", || {
        let (status, body) = sidecar.leader()?;
        ensure!(status == 503 && body["name"] != name(), "the sidecar takes the lock for its own");
        Ok(body["name"].as_str().is_some_and(|shown| shown.starts_with(&name())))
    })?;
    let shown = shown(store, &sidecar)?;
    ensure!(shown.contains("x...(shortened:") && !shown.contains("is that a sidecar?"), "{shown}");
    Ok(())
}

/// Lets a sidecar write the record, and leave its lock held.
fn write_record(store: &LockStore) -> Result<()> {
    let mut first = start(store)?;
    first.wait_until_leading()?;
    first.kill9()
}

fn job(text: &str) -> Value {
    let at = "2026-12-20T05:00:00Z";
    json!({
        "version": 1, "run": "3f29b1a2-44c8-4cbd-9f7e-0c1d2e3f4a5b", "by": text, "program": text, "every_ms": 60_000,
        "slot": at, "taken_at": at, "starts": 1, "state": "taken",
    })
}

#[tokio::test]
async fn in_etcd_huge_keys_and_values_are_shortened() -> Result<()> {
    let store = LockStore::start(Lock::Etcd).await?;
    let (etcd, text) = (store.etcd()?, "x".repeat(HUGE / 10));
    let lease = etcd.any_client().await?.lease_grant(3600, None).await?.id();
    let candidate = json!({
        "version": 1, "epoch": 0, "registered_at": "2026-12-20T05:00:00Z", "pod_revision": text, "address": text,
        "peer": {"address": text, "key": "1", "machine": "1"}, "deputy": {"id": "1", "identity": text, "machine": "1"},
    });
    etcd.put(KEY, &"x".repeat(HUGE), lease).await?;
    etcd.put(&format!("{KEY}/candidates/{text}"), &candidate.to_string(), lease).await?;
    etcd.put(&format!("{KEY}/once/report"), &job(&text).to_string(), 0).await?;
    etcd.put(&format!("{KEY}/locks/names/{text}"), "", 0).await?;
    another_holds_the_lock(&store)
}

#[tokio::test]
async fn in_a_queue_a_huge_name_is_shortened() -> Result<()> {
    let store = LockStore::start(Lock::Queue).await?;
    let lease = store.etcd()?.any_client().await?.lease_grant(3600, None).await?.id();
    store.etcd()?.put(&format!("{KEY}/{lease:x}"), &"x".repeat(HUGE), lease).await?;
    another_holds_the_lock(&store)
}

#[tokio::test]
async fn in_a_lease_a_huge_holder_is_shortened_but_stays_in_the_store() -> Result<()> {
    let store = LockStore::start(Lock::Lease).await?;
    write_record(&store)?;
    let (server, namespace) = store.api_server()?;
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/test");
    let note =
        json!({"version": 1, "standbys": [{"identity": "y".repeat(100_000), "podRevision": "y".repeat(100_000)}]});
    let change = json!({
        "metadata": {"annotations": {"bellwether.dev/election": note.to_string()}},
        "spec": {"holderIdentity": "x".repeat(HUGE)},
    });
    server.admin().patch(&path, Content::MergePatch, &change)?.ok()?;
    another_holds_the_lock(&store)?;
    ensure!(server.admin().get(&path)?.ok()?["spec"]["holderIdentity"] == change["spec"]["holderIdentity"]);
    Ok(())
}

#[tokio::test]
async fn in_postgres_a_huge_holder_is_shortened_and_a_huge_record_is_refused() -> Result<()> {
    let store = LockStore::start(Lock::Postgres).await?;
    write_record(&store)?;
    let postgres = store.postgres()?;
    postgres.sql(&format!(
        "INSERT INTO bellwether SELECT (jsonb_populate_record(r, jsonb_build_object('job', 'report', 'term', NULL,
           'record', '{}'::jsonb || jsonb_build_object('by', repeat('x', {HUGE}))))).* FROM bellwether r;
         UPDATE bellwether SET holder = repeat('x', {HUGE}) WHERE job = ''",
        job("a")
    ))?;
    another_holds_the_lock(&store)?;
    for (bytes, cause) in [(60_000, "cannot be read"), (HUGE, "is larger than 64 KiB")] {
        postgres.sql(&format!("UPDATE bellwether SET record = to_jsonb(repeat('x', {bytes})) WHERE job = ''"))?;
        let sidecar = start(&store)?;
        sidecar.wait_for_log(cause)?;
        shown(&store, &sidecar)?;
        ensure!(sidecar.leader()?.0 == 503);
    }
    Ok(())
}

#[test]
fn in_a_file_a_long_holder_is_shortened_and_a_huge_file_is_refused() -> Result<()> {
    let store = LockStore::file()?;
    write_record(&store)?;
    let (path, mut record) = (store.lock_dir().join("default.test.json"), store.record()?.unwrap_or_default());
    record["holder"] = "x".repeat(60_000).into();
    fs::write(&path, record.to_string())?;
    another_holds_the_lock(&store)?;
    fs::write(&path, "x".repeat(HUGE))?;
    ensure!(output(&[&["check", "--election", "test"], &store.arguments()])?.contains("is larger than 64 KiB"));
    Ok(())
}

#[test]
fn a_huge_kubeconfig_is_refused() -> Result<()> {
    let file = tempfile::NamedTempFile::new()?;
    file.as_file().set_len(17 << 20)?;
    let flags = ["check", "--election", "test", "--lock", "lease", "--kubeconfig", &file.path().display().to_string()];
    let said = output(&[&flags])?;
    ensure!(said.contains("is larger than 16 MiB"), "{said}");
    Ok(())
}
