//! `/shards` in the whole program, with a file as the store.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use bellwether::locks::{GroupJson, ShardListJson};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};
use support::sidecar::{LockStore, Sidecar};
use support::{PATIENCE, Wait, wait_for};

use crate::sidecars::{start, status};

/// No session and no answer ends during a test, so only `stopped` and `DELETE` can move a shard.
const LONG: [&str; 4] = ["--lease-ttl", "5m", "--drain-timeout", "2m"];

#[track_caller]
fn ask(sidecar: &Sidecar, method: &str, rest: &str, status: u16) -> Result<Value> {
    let answer = sidecar.request(method, &format!("/shards/{rest}"), &[])?;
    assert_eq!(answer.status, status, "{method} {rest}: {}", answer.text());
    Ok(if status == 204 { Value::Null } else { answer.json() })
}

struct Member<'a> {
    sidecar: &'a Sidecar,
    query: String,
    version: String,
    /// The term of each shard.
    shards: BTreeMap<u16, i64>,
    stopping: Vec<u16>,
}

impl<'a> Member<'a> {
    fn join(sidecar: &'a Sidecar, owner: &str, of: u16) -> Result<Self> {
        let query = format!("g?owner={owner}&of={of}&valid_for=2m");
        let mut member = Self { sidecar, query, version: String::new(), shards: BTreeMap::new(), stopping: Vec::new() };
        member.ask("")?;
        Ok(member)
    }

    fn ask(&mut self, more: &str) -> Result<()> {
        let list: ShardListJson =
            serde_json::from_value(ask(self.sidecar, "POST", &format!("{}{more}", self.query), 200)?)?;
        self.stopping = list.stopping.iter().map(|it| it.index).collect();
        (self.version, self.shards) = (list.version, list.shards.iter().map(|it| (it.index, it.term)).collect());
        Ok(())
    }

    fn wait_for(&mut self, count: usize) -> Result<()> {
        wait_for(&format!("{} has {count} shards", self.query), || {
            if self.shards.len() != count {
                self.ask(&format!("&wait=1s&seen={}", self.version))?;
            }
            Ok(self.shards.len() == count)
        })
        .with_context(|| format!("it has {:?}", self.shards))
    }

    fn say_stopped(&mut self) -> Result<()> {
        self.ask(&format!("&stopped={}", self.version))
    }
}

#[test]
fn shards_move_when_their_owner_has_stopped_and_not_before() -> Result<()> {
    let store = LockStore::file()?;
    let (mut first, second) = (start(&store, "first", &LONG)?, start(&store, "second", &LONG)?);
    let mut a = Member::join(&first, "a", 4)?;
    a.wait_for(4)?;
    let (before, old_version) = (a.shards.clone(), a.version.clone());
    let mut b = Member::join(&second, "b", 4)?;
    a.wait_for(2)?;
    ensure!(a.shards.iter().all(|(index, term)| before[index] == *term));
    let (process, number) = a.version.split_once('-').map_or_default(|(one, other)| (one.to_owned(), other.to_owned()));
    for version in [old_version, format!("1-{number}"), format!("{process}-999"), "nonsense".into()] {
        a.ask(&format!("&stopped={version}"))?;
    }
    b.ask(&format!("&wait=300ms&seen={}", b.version))?;
    assert!(b.shards.is_empty(), "{:?}", b.shards);
    a.say_stopped()?;
    b.wait_for(2)?;
    ensure!(b.shards.iter().all(|(index, term)| before[index] < *term && !a.shards.contains_key(index)));

    kill(Pid::from_raw(first.pid().cast_signed()), Signal::SIGTERM)?;
    a.wait_for(0)?;
    ask(&first, "POST", "g?owner=new&of=4", 503)?;
    b.ask(&format!("&wait=300ms&seen={}", b.version))?;
    assert_eq!(b.shards.len(), 2);
    a.say_stopped()?;
    b.wait_for(4)?;
    assert!(first.wait_exit()?.success());
    Ok(())
}

#[test]
fn a_member_that_leaves_keeps_only_its_busy_shard_and_another_replica_shows_that_it_fails() -> Result<()> {
    let store = LockStore::file()?;
    let (first, second) = (start(&store, "first", &LONG)?, start(&store, "second", &LONG)?);
    let mut a = Member::join(&first, "a", 4)?;
    a.wait_for(4)?;
    a.query += "&stop_within=1h&failing=2";
    a.ask("&leaving=true")?;
    assert_eq!((a.shards.len(), &a.stopping[..]), (0, &[0, 1, 2, 3][..]));
    let mut b = Member::join(&second, "b", 4)?;
    a.ask(&format!("&stopped={}&busy=2", a.version))?;
    b.wait_for(3)?;
    assert_eq!(a.stopping, [2]);
    first.wait_for_log("fails again and again")?;
    assert_eq!(first.metric("bellwether_shards_failing{group=\"g\"}")?, Some(1.0));
    let api = format!("http://{}", second.http());
    Wait::SELDOM.until("status shows it", || {
        let text = status(&["--api", &api, "--timeout", "1m"])?;
        Ok(text.contains("first is leaving the group g") && text.contains("for 1 of the shards of the group g: 2;"))
    })?;
    a.say_stopped()?;
    b.wait_for(4)
}

#[test]
fn an_unhealthy_replica_gets_no_shard_beside_a_healthy_one() -> Result<()> {
    let (store, folder) = (LockStore::file()?, tempfile::tempdir()?);
    let alive = folder.path().join("alive");
    let target = format!("file:{}", alive.display());
    let probes = ["--app-health", &target, "--app-health-interval", "200ms", "--app-health-timeout", "200ms"];
    let (first, second) = (start(&store, "first", &LONG)?, start(&store, "second", &[&LONG[..], &probes].concat())?);
    let mut a = Member::join(&first, "a", 4)?;
    a.wait_for(4)?;
    let mut b = Member::join(&second, "b", 4)?;
    second.wait_for_log("healthy replicas get its shards")?;
    assert_eq!(ask(&first, "GET", "g", 200)?["members"].as_array().map(Vec::len), Some(1));
    std::fs::write(&alive, "")?;
    a.wait_for(2)?;
    a.say_stopped()?;
    b.wait_for(2)
}

#[test]
fn a_copy_of_a_pod_takes_no_shard_and_no_lock_but_another_observer_does() -> Result<()> {
    let store = LockStore::file()?;
    let options = store.sidecar("copy").with_env("BELLWETHER_POD_ELECTION", "");
    let (copy, observer) = (Sidecar::start(&options)?, start(&store, "observer", &["--never-lead"])?);
    for path in ["/shards/g?owner=a&of=4", "/locks/n?owner=a"] {
        let refusal = copy.request("POST", path, &[])?;
        assert!(refusal.status == 503 && refusal.text().contains("kubectl debug"), "{}", refusal.text());
        wait_for("the observer gets it", || Ok(observer.request("POST", path, &[])?.status == 200))?;
    }
    Ok(())
}

#[test]
fn one_shard_serves_many_members_and_another_of_waits_until_all_have_left() -> Result<()> {
    let store = LockStore::file()?;
    let (first, second) = (start(&store, "first", &LONG)?, start(&store, "second", &LONG)?);
    let mut a = Member::join(&first, "a", 1)?;
    a.wait_for(1)?;
    let (mut b, c) = (Member::join(&second, "b", 1)?, Member::join(&first, "c", 1)?);
    assert!(b.shards.is_empty() && c.shards.is_empty());
    for (sidecar, owner) in [(&first, "a"), (&first, "c")] {
        assert_eq!(ask(&second, "POST", "g?owner=new&of=2", 409)?["of"], 1);
        ask(sidecar, "DELETE", &format!("g?owner={owner}"), 204)?;
    }
    b.wait_for(1)?;
    ask(&second, "POST", "g?owner=new&of=2", 409)?;
    ask(&second, "DELETE", "g?owner=b", 204)?;
    wait_for("the old value goes", || Ok(second.request("POST", "/shards/g?owner=new&of=2", &[])?.status == 200))?;
    Member::join(&second, "new", 2)?.wait_for(2)
}

#[test]
fn two_processes_with_one_owner_id_are_told_so() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store, "first", &LONG)?;
    let mut member = Member::join(&sidecar, "twin", 2)?;
    member.wait_for(2)?;
    let (path, began) = (format!("/shards/{}&wait=2s&seen={}", member.query, member.version), Instant::now());
    let is_over = AtomicBool::new(false);
    let process = || {
        while !is_over.load(Relaxed) {
            let answer = sidecar.request("POST", &path, &[])?;
            ensure!(began.elapsed() < PATIENCE, "both go on with all shards");
            if answer.status != 200 {
                is_over.store(true, Relaxed);
                ensure!(answer.status == 403 && answer.text().contains("several processes"), "{}", answer.text());
            }
        }
        Ok(())
    };
    std::thread::scope(|scope| [scope.spawn(process), scope.spawn(process)].map(|it| it.join().expect("no panic")))
        .into_iter()
        .collect::<Result<()>>()?;
    sidecar.wait_for_log("several processes")?;
    member.ask("")?;
    assert_eq!(member.shards.len(), 2);
    Ok(())
}

#[test]
fn status_metrics_and_log_show_a_group_whose_owners_have_gone() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store, "first", &["--keepalive-interval", "500ms"])?;
    Member::join(&sidecar, "secret-owner", 4)?.wait_for(4)?;
    let api = format!("http://{}", sidecar.http());
    for source in [vec!["--api", &api], [&["--election", "test"], &store.arguments()[..]].concat()] {
        let text = status(&[&source, &["--timeout", "1m"][..]].concat())?;
        assert!(text.contains("\ng      first    1       4 of 4  0-3\n") && !text.contains("LOCK"), "{text}");
    }
    assert!(!ask(&sidecar, "GET", "g", 200)?.to_string().contains("secret"), "an owner's id can release its shards");
    assert_eq!(sidecar.request("GET", "/locks", &[])?.json()["locks"], json!([]));
    let gauge = |name: &str| sidecar.metric(&format!("bellwether_{name}{{group=\"g\"}}"));
    assert_eq!((gauge("shards")?, gauge("shards_held")?), (Some(4.0), Some(4.0)));

    ask(&sidecar, "DELETE", "g?owner=secret-owner", 204)?;
    ask(&sidecar, "POST", "h?owner=a&of=3&valid_for=1s", 200)?;
    sidecar.wait_for_log("neither asked nor left")?;
    Wait::SELDOM
        .until("four shards have no owner", || Ok(gauge("shards_unowned")? == Some(4.0)))
        .with_context(|| sidecar.metrics().unwrap_or_default())?;
    let group: GroupJson = serde_json::from_value(ask(&sidecar, "GET", "g", 200)?)?;
    assert_eq!((group.members.len(), group.unowned), (0, vec![0, 1, 2, 3]));
    Ok(())
}

#[test]
fn bad_input_and_limits_get_a_refusal_that_names_the_fault() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store, "first", &LONG)?;
    for group in 0..64 {
        ask(&sidecar, "POST", &format!("g{group}?owner=a&of=1&valid_for=2m"), 200)?;
    }
    let too_many = (0..257).map(|index| index.to_string()).collect::<Vec<_>>().join(",");
    for (rest, status, words) in [
        ("?owner=a&of=1", 400, "not a group's name"),
        ("a%FF?owner=a&of=1", 400, "not UTF-8"),
        ("g?of=1", 400, "owner is missing"),
        ("g?owner=a", 400, "of is missing"),
        ("g?owner=a&of=0", 400, "from 1 to 10240"),
        ("g?owner=a&of=10241", 400, "from 1 to 10240"),
        ("g?owner=a&of=1&valid_for=999ms", 400, "from 1s to 1h"),
        ("g?owner=a&of=1&stop_within=2h", 400, "from 0s to 1h"),
        ("g?owner=a&of=1&leaving=yes", 400, "neither true nor false"),
        ("g?owner=a&of=1&busy=0", 400, "send both"),
        ("g?owner=a&of=4&failing=1,4", 400, "indexes below 4"),
        (&format!("g?owner=a&of=999&failing={too_many}"), 400, "more than 256"),
        ("g?owner=a&of=1&term=7", 400, "the parameters are owner, of"),
        ("g?owner=a&of=10240", 403, "would have 10304 shards"),
        ("g?owner=a&of=1", 403, "64 groups"),
        ("g0?owner=a&of=2", 409, "of=1"),
    ] {
        let error = ask(&sidecar, "POST", rest, status)?["error"].to_string();
        assert!(error.contains(words), "{rest}: {error}");
    }
    Ok(())
}
