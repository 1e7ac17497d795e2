//! `/locks`, with a file as the store.

mod waiting;

use anyhow::Result;
use bellwether::api::{Limits, LocalApi};
use bellwether_election::{NotLeading, View};
use serde_json::{Value, json};
use support::eventually;
use support::sidecar::LockStore;

use crate::client::Answer;
use crate::sidecar::{ME, Options, Sidecar, leading, standby};

async fn start_limited(store: &LockStore, limits: Limits) -> Result<Sidecar> {
    Sidecar::start_with(standby(), Options { limits, locks: Some(store), ..Options::default() }).await
}

async fn start(store: &LockStore) -> Result<Sidecar> {
    start_limited(store, LocalApi::LIMITS).await
}

impl Sidecar {
    /// Sends `METHOD /locks/<rest>`, and fails unless the answer has this status.
    async fn lock(&self, method: &str, rest: &str, status: u16) -> Result<Answer> {
        let answer = self.client().await?.ask(method, &format!("/locks/{rest}")).await?;
        assert_eq!(answer.status, status, "{method} {rest}: {answer:?}");
        Ok(answer)
    }

    /// Takes a lock for longer than any test lasts.
    async fn take(&self, name: &str, owner: &str) -> Result<Value> {
        Ok(self.lock("POST", &format!("{name}?owner={owner}&valid_for=1h"), 200).await?.json())
    }

    async fn held_names(&self) -> Result<Vec<Value>> {
        let listed = self.get("/locks").await?.json();
        Ok(listed["locks"].as_array().into_iter().flatten().map(|lock| lock["name"].clone()).collect())
    }
}

#[tokio::test]
async fn a_lock_is_taken_kept_shown_and_released() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    assert_eq!(sidecar.get("/locks").await?.json(), json!({"locks": [], "is_cut": false}));
    let taken = sidecar.lock("POST", "import?owner=first-owner&valid_for=1h", 200).await?;
    let (body, term) = (taken.json(), taken.json()["term"].to_string());
    assert_eq!((&body["name"], &body["index"], &body["epoch"]), (&json!("import"), &json!(0), &json!(0)));
    assert!((1..=12_000).contains(&body["valid_for_ms"].as_u64().unwrap_or(0)), "the session limits it: {body}");
    let headers = ["bellwether-term", "bellwether-epoch", "cache-control"].map(|name| taken.header(name));
    assert_eq!(headers, [Some(&*term), Some("0"), Some("no-store")]);
    assert_eq!(sidecar.take("import", "first-owner").await?["term"], body["term"]);

    let refused = sidecar.lock("POST", "import?owner=second", 409).await?.json();
    assert_eq!((&refused["name"], &refused["holder"]), (&json!("import"), &json!(ME)));
    sidecar.lock("POST", &format!("import?owner=second&term={term}"), 412).await?;
    sidecar.lock("POST", "import?owner=first-owner&term=1", 412).await?;
    sidecar.lock("DELETE", "import?owner=second", 204).await?;

    let shown = sidecar.lock("GET", "import", 200).await?;
    let holder = &shown.json()["locks"][0];
    assert_eq!((&holder["holder"], &holder["term"]), (&json!(ME), &body["term"]));
    assert!(!shown.body.contains("first-owner"), "an owner's id can release the lock");
    assert_eq!(sidecar.get("/locks").await?.body, shown.body);
    assert_eq!(sidecar.lock("GET", "other", 200).await?.json()["locks"], json!([]));

    let keep = format!("import?owner=first-owner&term={term}&of=1");
    let kept = sidecar.lock("POST", &keep, 200).await?.json();
    assert_eq!([&kept["term"], &kept["waited_ms"], &kept["valid_for_ms"]], [&body["term"], &json!(0), &json!(5000)]);
    for _again in 0..2 {
        assert_eq!(sidecar.lock("DELETE", "import?owner=first-owner", 204).await?.body, "");
    }
    sidecar.lock("POST", &keep, 412).await?;
    assert!(sidecar.take("import", "second").await?["term"].as_i64() > body["term"].as_i64());
    Ok(())
}

#[tokio::test]
async fn the_list_has_the_process_that_has_taken_a_lock() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    let term = sidecar.take("a", "a&pid=4242&program=manage%1B.py").await?["term"].take();
    sidecar.lock("POST", &format!("a?owner=a&valid_for=1h&term={term}&pid=7&program=other"), 200).await?;
    sidecar.take("b", "b").await?;
    let listed = sidecar.get("/locks").await?.json();
    let process = |index: usize| ["pid", "program"].map(|name| listed["locks"][index].get(name).cloned());
    assert_eq!(process(0), [Some(json!(4242)), Some(json!("manage?.py"))]);
    assert_eq!(process(1), [Some(Value::Null), Some(Value::Null)]);
    Ok(())
}

#[tokio::test]
async fn each_owner_gets_another_of_several_slots() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    let take = async |owner, status| sidecar.lock("POST", &format!("id?of=2&valid_for=1h&owner={owner}"), status).await;
    let (a, b) = (take("a", 200).await?.json()["index"].take(), take("b", 200).await?.json()["index"].take());
    assert_eq!([a.as_u64().min(b.as_u64()), a.as_u64().max(b.as_u64())], [Some(0), Some(1)]);
    take("c", 409).await?;
    assert_eq!(sidecar.lock("GET", "id", 200).await?.json()["locks"][1]["index"], 1);
    sidecar.lock("DELETE", "id?owner=b", 204).await?;
    assert_eq!(take("c", 200).await?.json()["index"], b);
    Ok(())
}

#[tokio::test]
async fn the_name_is_the_decoded_rest_of_the_path() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    let longest = "x".repeat(200);
    let mut names = [
        ("a/b", "a/b"),
        ("a/b/", "a/b/"),
        ("/a", "/a"),
        ("A/b", "A/b"),
        ("..", ".."),
        ("a+b", "a+b"),
        ("a%20%22b%22%3F", "a \"b\"?"),
        ("a%252Fb", "a%2Fb"),
        ("%E9%8D%B5", "鍵"),
        (&longest, &longest),
    ];
    for (index, (path, name)) in names.iter().enumerate() {
        assert_eq!(sidecar.take(path, &index.to_string()).await?["name"], *name);
    }
    sidecar.lock("POST", "a%2Fb?owner=other", 409).await?;
    names.sort_by_key(|(_, name)| *name);
    assert_eq!(sidecar.held_names().await?, names.map(|(_, name)| name));
    Ok(())
}

#[tokio::test]
async fn bad_input_gets_a_400_that_names_the_fault_and_takes_nothing() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    for (method, rest, words) in [
        ("POST", "?owner=a", "1 to 200 bytes"),
        ("POST", &format!("{}?owner=a", "x".repeat(201)), "1 to 200 bytes"),
        ("POST", "a%0Ab?owner=a", "control characters"),
        ("POST", "a%FF?owner=a", "not UTF-8"),
        ("POST", "a", "owner is missing"),
        ("POST", "a?owner=", "1 to 128 bytes"),
        ("POST", &format!("a?owner={}", "x".repeat(129)), "1 to 128 bytes"),
        ("POST", "a?owner=%FF", "not UTF-8"),
        ("POST", "a?owner=a&owner=b", "more than once"),
        ("POST", "a?owner=a&ttl=5s", "the parameters are owner, wait, valid_for, term, of"),
        ("POST", "a?owner=a&wait=10", "write 10s"),
        ("POST", "a?owner=a&wait=1h1ms", "from 0s to 1h"),
        ("POST", "a?owner=a&valid_for=9ms", "from 10ms to 1h"),
        ("POST", "a?owner=a&valid_for=1h1ms", "from 10ms to 1h"),
        ("POST", "a?owner=a&of=0", "from 1 to 1024"),
        ("POST", "a?owner=a&of=1025", "from 1 to 1024"),
        ("POST", "a?owner=a&term=", "is not a term"),
        ("POST", "a?owner=a&term=0.7", "is not a term"),
        ("POST", "a?owner=a&term=7&wait=1s", "leave wait out"),
        ("POST", "a?owner=a&pid=7", "both, or neither"),
        ("POST", "a?owner=a&program=sh", "both, or neither"),
        ("POST", "a?owner=a&pid=0&program=sh", "not the id of a process"),
        ("POST", "a?owner=a&pid=4294967295&program=sh", "not the id of a process"),
        ("DELETE", "a", "owner is missing"),
        ("DELETE", "a?owner=a&term=7", "the parameters are owner"),
        ("GET", "", "1 to 200 bytes"),
        ("GET", "a?owner=a", "use POST"),
    ] {
        let answer = sidecar.lock(method, rest, 400).await?;
        assert!(answer.body.contains(words), "{method} {rest}: {}", answer.body);
    }
    assert_eq!(sidecar.locks.counts(), None);
    Ok(())
}

#[tokio::test]
async fn web_pages_and_proxies_can_neither_take_nor_release() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    sidecar.take("held", "a").await?;
    for headers in [
        &["Host: web.example"][..],
        &["Host: localhost", "Origin: http://web.example"],
        &["Host: localhost", "X-Forwarded-For: 192.0.2.7"],
    ] {
        for (method, target) in [("POST", "/locks/free?owner=a"), ("DELETE", "/locks/held?owner=a")] {
            assert_eq!(sidecar.client().await?.ask_with(method, target, headers).await?.status, 403, "{headers:?}");
        }
    }
    assert_eq!(sidecar.held_names().await?, ["held"]);
    Ok(())
}

#[tokio::test]
async fn a_second_lock_forbids_a_take_also_while_the_sidecar_has_another_reason_not_to_lead() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    let second = NotLeading::OtherLock("web-2".into());
    for why in [NotLeading::StandingDown, NotLeading::AppStarting(None)] {
        sidecar.publish(View { not_leading: Some(why), second_lock: Some(second.clone()), ..standby() });
        assert!(sidecar.lock("POST", "free?owner=a", 503).await?.body.contains(&second.sentence()));
    }
    Ok(())
}

#[tokio::test]
async fn only_a_doubt_about_the_store_forbids_a_take_and_nothing_forbids_a_keep_or_a_release() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    for (why, status) in [
        (NotLeading::StoreReset { is_replicated: false }, 503),
        (NotLeading::OtherLock("web-2".into()), 503),
        (NotLeading::SeveralClusters, 503),
        (NotLeading::AppStarting(None), 200),
        (NotLeading::AppUnhealthy(None), 200),
        (NotLeading::StandingDown, 200),
        (NotLeading::NeverLeads, 200),
    ] {
        sidecar.publish(leading());
        let term = sidecar.take("held", "a").await?["term"].take();
        sidecar.publish(View { not_leading: Some(why.clone()), ..standby() });
        for rest in ["free?owner=a", "free?owner=a&wait=1m"] {
            let answer = sidecar.lock("POST", rest, status).await?;
            let says_why = answer.body.contains(&why.sentence()) && answer.header("retry-after") == Some("1");
            assert_eq!(says_why, status == 503, "{answer:?}");
        }
        sidecar.lock("POST", &format!("held?owner=a&term={term}"), 200).await?;
        sidecar.lock("DELETE", "held?owner=a", 204).await?;
    }
    assert!(sidecar.all_expired(), "no release of the election's lock waits for these answers");
    Ok(())
}

#[tokio::test]
async fn a_silent_owner_loses_its_lock() -> Result<()> {
    let store = LockStore::file()?;
    let sidecar = start(&store).await?;
    let term = sidecar.lock("POST", "a?owner=a&valid_for=10ms", 200).await?.json()["term"].take();
    eventually("the lock ends without a request", async || Ok(sidecar.locks.counts().is_some_and(|it| it.held == 0)))
        .await?;
    sidecar.lock("POST", &format!("a?owner=a&term={term}"), 412).await?;
    sidecar.take("a", "b").await.map(drop)
}
