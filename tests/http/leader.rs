//! `/leader`, `/` and `/status`: what they answer, and when they stop answering it.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::{KnownLeader, PublicState, StoreContact, View};
use bellwether_types::ids::Identity;

use crate::sidecar::{LEAD, ME, OTHER, Sidecar, advance, jeopardy, leading, standby, starting, term};

#[tokio::test]
async fn a_leader_answers_200_with_its_term_and_for_how_long() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let answer = sidecar.get("/leader").await?;
    assert_eq!(answer.status, 200);
    let version = answer.version();
    let expected = format!(
        "{}{}\"{version}\"}}\n",
        r#"{"name":"web-1","identity":"web-1","election":"default/web","leading":true,"state":"leading","#,
        r#""epoch":0,"term":48300,"valid_for_ms":1000,"since":"2026-11-22T07:00:00Z","etcd":"connected","version":"#,
    );
    assert_eq!(answer.body, expected);
    assert_eq!(answer.header("bellwether-term"), Some("48300"));
    assert_eq!(answer.header("bellwether-epoch"), Some("0"));
    assert_eq!(answer.header("cache-control"), Some("no-store"));
    assert_eq!(answer.header("content-type"), Some("application/json"));
    Ok(())
}

#[tokio::test]
async fn a_standby_answers_503_with_the_leaders_name_and_term() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let answer = sidecar.get("/leader").await?;
    assert_eq!(answer.status, 503);
    let body = answer.json();
    assert_eq!((&body["name"], &body["leading"], &body["state"]), (&OTHER.into(), &false.into(), &"standby".into()));
    assert_eq!((&body["term"], &body["valid_for_ms"]), (&48_213.into(), &0.into()));
    assert_eq!(answer.header("bellwether-term"), Some("48213"));
    Ok(())
}

#[tokio::test]
async fn an_answer_is_valid_until_the_lead_ends_or_the_validity_whichever_is_less() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    advance(LEAD.saturating_sub(Duration::from_micros(400_900)));
    for path in ["/leader", "/check?term=48300"] {
        let answer = client.get(path).await?;
        assert_eq!((answer.status, &answer.json()["valid_for_ms"]), (200, &400.into()), "{path} rounds down");
    }
    Ok(())
}

#[tokio::test]
async fn a_lead_ends_on_time_although_the_view_is_outdated() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    assert_eq!(client.get("/leader").await?.status, 200);
    advance(LEAD);
    let answer = client.get("/leader").await?;
    assert_eq!((answer.status, client.get("/check?term=48300").await?.status), (503, 412));
    let body = answer.json();
    assert_eq!(
        (&body["leading"], &body["state"], &body["valid_for_ms"]),
        (&false.into(), &"jeopardy".into(), &0.into())
    );
    assert_eq!((&body["name"], &body["term"]), (&"".into(), &0.into()), "it does not name itself");
    assert_eq!(body["since"], "2026-11-22T07:00:12Z", "no leader since the lead ended");
    let status = client.get("/status").await?.json();
    assert_eq!((&status["leading"], &status["state"]), (&false.into(), &"jeopardy".into()));
    assert_eq!(status["not_leading"], "it held the lock, but could not renew in time");
    assert_eq!(status["not_leading_reason"], "jeopardy");
    Ok(())
}

#[tokio::test]
async fn a_lead_ends_when_the_boot_clock_stood_still() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut view = leading();
    let mut client = sidecar.client().await?;
    sidecar.publish(view.clone());
    assert_eq!(client.get("/leader").await?.status, 200);
    // This renewal was sent at the same boot time, but when the wall clock was 4 s behind its present time.
    let lead = view.lead.as_mut().expect("the view of a leader has a lead");
    let mut sent = crate::sidecar::clock();
    sent.wall = bellwether_types::time::WallTime::from_unix_nanos(sent.wall.unix_nanos() - 4_000_000_000);
    lead.until = bellwether_types::time::Until::from_renewal(sent, LEAD, Duration::from_secs(3));
    sidecar.publish(view);
    assert_eq!(client.get("/leader").await?.status, 503);
    Ok(())
}

#[tokio::test]
async fn no_leader_and_no_etcd_are_distinguished() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut client = sidecar.client().await?;
    for (etcd, word) in [
        (StoreContact::Connecting, "connecting"),
        (StoreContact::Connected, "connected"),
        (StoreContact::Unreachable, "unreachable"),
    ] {
        sidecar.publish(View { contact: etcd, leader: None, ..standby() });
        let answer = client.get("/leader").await?;
        let body = answer.json();
        assert_eq!((answer.status, &body["name"], &body["etcd"]), (503, &"".into(), &word.into()));
        assert_eq!(answer.header("bellwether-term"), None);
    }
    Ok(())
}

#[tokio::test]
async fn a_candidate_that_answers_503_is_not_named_as_the_leader() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut client = sidecar.client().await?;
    // It holds the lock but has not confirmed a renewal, it stands down, or another candidate has its identity.
    let itself = KnownLeader { identity: Identity::new(ME), term: term(7) };
    for state in [PublicState::Starting, PublicState::Standby, PublicState::Jeopardy, PublicState::StandingDown] {
        sidecar.publish(View { state, leader: Some(itself.clone()), ..standby() });
        let answer = client.get("/leader").await?;
        assert_eq!((answer.status, &answer.json()["name"]), (503, &"".into()));
        assert_eq!(client.get("/").await?.json()["name"], "");
        assert_eq!(client.get("/status").await?.json()["name"], "");
    }
    Ok(())
}

#[tokio::test]
async fn a_request_for_another_sidecar_gets_503() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    for (query, status) in [
        ("identity=web-1", 200),
        ("identity=web%2D1", 200),
        ("other=x", 200),
        ("identity=web-2", 503),
        ("identity=", 503),
        ("identity", 503),
        ("identity=web-1&identity=web-2", 503),
        ("identity=WEB-1", 503),
    ] {
        let answer = client.get(&format!("/leader?{query}")).await?;
        assert_eq!(answer.status, status, "{query}");
        let body = answer.json();
        assert_eq!(body["leading"], status == 200, "{query}");
        assert_eq!(body["valid_for_ms"].as_u64() > Some(0), status == 200, "{query}");
    }
    Ok(())
}

#[tokio::test]
async fn the_root_names_the_leader_and_is_never_503() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut client = sidecar.client().await?;
    for (view, name) in [(starting(), ""), (standby(), OTHER), (leading(), ME), (jeopardy(), "")] {
        sidecar.publish(view);
        let answer = client.get("/").await?;
        assert_eq!((answer.status, answer.body), (200, format!("{{\"name\":\"{name}\"}}\n")));
    }
    Ok(())
}

/// `GET /leader` is answered without the router, and `HEAD /leader` with it.
#[tokio::test]
async fn head_is_get_without_the_body() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut client = sidecar.client().await?;
    for view in [leading(), standby()] {
        sidecar.publish(view);
        for path in ["/leader", "/", "/status"] {
            let get = client.get(path).await?;
            let head = client.ask("HEAD", path).await?;
            assert_eq!(head.status, get.status);
            let without_date = |headers: &[(String, String)]| {
                let mut kept: Vec<_> = headers.iter().filter(|(name, _)| name != "date").cloned().collect();
                kept.sort();
                kept
            };
            assert_eq!(without_date(&head.headers), without_date(&get.headers));
            assert_eq!(head.header("content-length"), Some(get.body.len().to_string().as_str()));
            assert!(!client.has_more(), "HEAD has no body");
        }
    }
    Ok(())
}

#[tokio::test]
async fn unknown_paths_and_wrong_methods_are_refused_in_json() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut client = sidecar.client().await?;
    let answer = client.get("/not-leader").await?;
    assert_eq!((answer.status, &answer.json()["error"]), (404, &"there is nothing at /not-leader".into()));
    let answer = client.ask("POST", "/leader").await?;
    assert_eq!((answer.status, answer.header("allow")), (405, Some("GET,HEAD,DELETE")));
    assert!(answer.json()["error"].as_str().is_some_and(|error| error.contains("POST")), "{}", answer.body);
    Ok(())
}
