//! A rolling update from the latest release, and back. Both versions share the lock, the records of jobs and the state
//! folder.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use hyper::Method;
use hyper::body::Bytes;
use support::sidecar::{Lock, LockStore};
use support::state_dir::{backdate, state};
use support::{Sidecar, SidecarOptions, released, skip, wait_for};
use tempfile::TempDir;

use crate::fixture::{HTTP, Replica, start_application};
use crate::kept::{self, Kept, VERSIONS};
use crate::script::{Application, End, GET};
use crate::web::{self, Seen};

/// If both replicas were in their cooldown, the same one could win each race for the lock.
const COOLDOWN: &str = "1s";

async fn update(lock: Lock) -> Result<()> {
    let Some(released) = released::program() else { return skip(released::MISSING) };
    let store = LockStore::start(lock).await?;
    the_lead_and_the_connections_go_to_the_new_version_and_back(&store, &released)?;
    a_kept_connection_of_http_reaches_both_versions(&store, &released)?;
    the_second_version_resumes_the_term_of_the_first(&store, "forward", [&released, Path::new(support::program())])?;
    the_second_version_resumes_the_term_of_the_first(&store, "back", [Path::new(support::program()), &released])?;
    neither_version_repeats_a_run_of_the_other(&store, &released)
}

fn the_lead_and_the_connections_go_to_the_new_version_and_back(store: &LockStore, released: &Path) -> Result<()> {
    let old = Replica::without_application(store.sidecar_of(released, "old"))?;
    start_application("old", old.application)?;
    let mut term = old.sidecar.wait_until_leading()?;
    let new = Replica::start(store, "new", &[])?;
    for (from, to) in [(&old, &new), (&new, &old)] {
        let leader = from.sidecar.identity();
        to.sidecar.wait_for(|status, answer| status == 503 && answer["name"] == leader)?;
        ensure!(to.ask()? == leader);
        // On a busy machine the lock can be free for so long that the former leader takes it again.
        wait_for(&format!("{leader} hands over"), || {
            if from.is("leading")? {
                from.sidecar.resign(COOLDOWN)?;
            }
            to.is("leading")
        })?;
        let next = to.sidecar.wait_until_leading()?;
        ensure!(next > term, "term {next} after {term}");
        term = next;
    }
    Ok(())
}

fn a_kept_connection_of_http_reaches_both_versions(store: &LockStore, released: &Path) -> Result<()> {
    let (old, new) = Replica::bare_pair(|name| {
        let options = if name == "web-0" { store.sidecar_of(released, name) } else { store.sidecar(name).with(&HTTP) };
        SidecarOptions { election: "http".into(), ..options }
    })?;
    let mut kept = End::sending(new.port, "")?;
    for (leader, other, has_term) in [(&old, &new, false), (&new, &old, true), (&old, &new, false)] {
        wait_for("the handover", || {
            if other.is("leading")? {
                other.sidecar.resign(COOLDOWN)?;
            }
            leader.is("leading")
        })?;
        let application = Application::of(leader)?;
        let ask = |client: &mut End| {
            client.send(GET)?;
            let head = application.answer()?;
            ensure!(head.contains("bellwether-term") == has_term && !head.contains("bellwether-election"), "{head}");
            client.expect(200)
        };
        ask(&mut kept)?;
        ask(&mut End::sending(old.port, "")?)?;
    }
    Ok(())
}

fn the_second_version_resumes_the_term_of_the_first(
    store: &LockStore,
    election: &str,
    programs: [&Path; 2],
) -> Result<()> {
    let folder = TempDir::new()?;
    let flags = ["--lease-ttl", "60s", "--state-dir", &folder.path().display().to_string()];
    let mut terms = Vec::new();
    for program in programs {
        let last = state(folder.path()).map(|state| state["sent_ns"].clone());
        let options = SidecarOptions { election: election.into(), ..store.sidecar_of(program, "one") };
        let mut sidecar = Sidecar::start(&options.with(&flags))?;
        terms.push(sidecar.wait_until_leading()?);
        let is_new = |sent: &serde_json::Value| sent.is_u64() && Some(sent) != last.as_ref();
        wait_for("the state is saved", || Ok(state(folder.path()).is_some_and(|it| is_new(&it["sent_ns"]))))?;
        sidecar.kill9()?;
        backdate(folder.path())?;
    }
    ensure!(terms[0] == terms[1], "{terms:?}");
    Ok(())
}

fn neither_version_repeats_a_run_of_the_other(store: &LockStore, released: &Path) -> Result<()> {
    let new = Path::new(support::program());
    for (job, first, second) in [("forward", released, new), ("back", new, released)] {
        for (program, printed) in [(first, "ran\n"), (second, "")] {
            let mut once = Command::new(program);
            once.args(["once", job, "--every", "24h", "--election", "test"]).args(store.arguments());
            let output = once.args(["--", "/bin/echo", "ran"]).env_clear().output()?;
            ensure!(output.status.success() && output.stdout == printed.as_bytes(), "{job}: {output:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_latest_release_and_this_one_share_etcd() -> Result<()> {
    update(Lock::Etcd).await
}

#[tokio::test]
async fn the_latest_release_and_this_one_share_postgres() -> Result<()> {
    update(Lock::Postgres).await
}

#[tokio::test]
async fn the_latest_release_and_this_one_share_a_file() -> Result<()> {
    update(Lock::File).await
}

/// Sends each kind of body, and checks that it comes back. A standby asks the leader before some of them.
async fn bodies_come_back(client: &mut Kept, name: &str) -> Result<usize> {
    let answer = client.get().await?;
    ensure!(answer.status == 200, "{answer:?}");
    let kinds = [(1, true), (1, false), (20_000, true), (20_000, false)];
    for (repeats, has_length) in kinds {
        let text = Bytes::from(format!("{name}, {has_length}. ").repeat(repeats));
        let body = if has_length { kept::whole(text.clone()) } else { kept::later(text.clone(), async {}) };
        let answer = client.ask(Method::POST, body).await?;
        ensure!(answer.status == 200 && answer.body == text, "{} for {} bytes", answer.status, text.len());
    }
    Ok(kinds.len())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_latest_release_and_this_one_pass_http_on_to_each_other() -> Result<()> {
    let Some(released) = released::program() else { return skip(released::MISSING) };
    let (store, seen) = (LockStore::file()?, Seen::default());
    let (old, new) = Replica::bare_pair(|name| {
        let program = if name == "web-0" { &released } else { Path::new(support::program()) };
        // A request ends in this time on a busy machine too.
        store.sidecar_of(program, name).with(&HTTP).with(&["--answer-validity", "3s"])
    })?;
    let (mut clients, mut sent) = (Vec::new(), 0);
    for replica in [&old, &new] {
        web::start(replica.application, &seen).await?;
        for version in VERSIONS {
            let name = format!("{version:?} to {}", replica.sidecar.identity());
            clients.push((Kept::connect(replica.port, version).await?, name));
        }
    }
    // The requests go on before, during and after each handover.
    let mut round = 0;
    let mut all_send = async || {
        round += 1;
        let each = clients.iter_mut().map(async |(client, name)| {
            bodies_come_back(client, &format!("{name}, round {round}")).await.with_context(|| name.clone())
        });
        sent += futures_util::future::try_join_all(each).await?.into_iter().sum::<usize>();
        anyhow::Ok(())
    };
    for (from, to) in [(&old, &new), (&new, &old)] {
        all_send().await?;
        support::eventually("the handover", async || {
            let resign = async { from.is("leading")?.then(|| from.sidecar.resign("1h")).transpose() };
            tokio::try_join!(biased; all_send(), resign)?;
            to.is("leading")
        })
        .await?;
        all_send().await?;
    }
    let seen = seen.lock().expect("no holder panics");
    let runs: usize = seen.iter().filter(|(body, _)| !body.is_empty()).map(|(_, runs)| runs).sum();
    ensure!(runs == sent, "{runs} runs for {sent} requests");
    Ok(())
}
