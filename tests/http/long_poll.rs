//! `/leader?wait=…&seen=…`: a long poll, which is answered when something has changed.

use std::time::Duration;

use anyhow::Result;
use bellwether::api::{Limits, LocalApi};
use bellwether::telemetry::metrics::PushKind;
use bellwether_process::clock;
use support::eventually;

use crate::client::{Client, get};
use crate::sidecar::{LEAD, Sidecar, advance, jeopardy, leading, standby};

/// The query of a long poll that waits for the next change.
async fn next_change_query(sidecar: &Sidecar) -> Result<String> {
    Ok(format!("wait=1m&seen={}", sidecar.get("/leader").await?.version()))
}

#[tokio::test]
async fn a_change_answers_a_waiting_poll() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    for (view, status) in [(leading(), 200), (standby(), 503), (jeopardy(), 503)] {
        client.wait(&sidecar, "GET", &next_change_query(&sidecar).await?).await?;
        sidecar.publish(view);
        let answer = client.answer(false).await?;
        assert_eq!(answer.status, status);
        assert_eq!(
            answer.body,
            sidecar.get("/leader").await?.body,
            "a long poll and a normal request get the same answer"
        );
        assert_eq!(answer.header("connection"), None, "the connection stays open");
    }
    assert_eq!(sidecar.open(PushKind::Polls), 0);
    Ok(())
}

#[tokio::test]
async fn a_head_request_waits_as_well() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    client.wait(&sidecar, "HEAD", &next_change_query(&sidecar).await?).await?;
    sidecar.publish(leading());
    assert_eq!(client.answer(true).await?.status, 200);
    assert_eq!(client.get("/leader").await?.status, 200);
    assert!(!client.has_more());
    Ok(())
}

#[tokio::test]
async fn a_poll_with_another_version_or_none_is_answered_at_once() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let before = sidecar.get("/leader").await?.version();
    sidecar.publish(leading());
    let mut client = sidecar.client().await?;
    let present = sidecar.get("/leader").await?.version();
    // Much longer than the client waits for an answer.
    for query in [
        "wait=5m".to_owned(),
        "wait=5m&seen=".to_owned(),
        format!("wait=5m&seen={before}"),
        format!("wait=5m&seen={present}0"),
        format!("seen={present}"),
        format!("wait=0s&seen={present}"),
    ] {
        assert_eq!(client.get(&format!("/leader?{query}")).await?.status, 200, "{query}");
    }
    Ok(())
}

#[tokio::test]
async fn an_etag_in_quotes_is_accepted_as_a_version() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let answer = sidecar.get("/leader").await?;
    assert_eq!(answer.header("etag"), Some(answer.json()["version"].to_string().as_str()));
    let mut client = sidecar.client().await?;
    client.wait(&sidecar, "GET", &format!("wait=1m&seen=%22{}%22", answer.version())).await?;
    sidecar.publish(leading());
    assert_eq!(client.answer(false).await?.status, 200);
    Ok(())
}

#[tokio::test]
async fn a_leader_never_answers_304() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let seen = format!("If-None-Match: \"{}\"", sidecar.get("/leader").await?.version());
    let answer = sidecar.client().await?.ask_with("GET", "/leader", &["Host: localhost", &seen]).await?;
    assert_eq!(answer.status, 200);
    Ok(())
}

#[tokio::test]
async fn after_its_wait_a_poll_gets_the_current_answer() -> Result<()> {
    let limits = Limits { request: Duration::from_millis(100), ..LocalApi::LIMITS };
    let sidecar = Sidecar::limited(leading(), limits).await?;
    let version = sidecar.get("/leader").await?.version();
    let mut client = sidecar.client().await?;
    let asked = clock::now().boot;
    let answer = client.get(&format!("/leader?wait=400ms&seen={version}")).await?;
    let waited = clock::now().boot.since(asked);
    assert!(waited >= Duration::from_millis(400), "answered after {waited:?}, before the wait was over");
    assert_eq!((answer.status, answer.version()), (200, version));
    Ok(())
}

#[tokio::test]
async fn a_renewal_answers_no_waiting_poll() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    let before = sidecar.get("/leader").await?.version();
    client.wait(&sidecar, "GET", &format!("wait=1m&seen={before}")).await?;
    for _ in 0..5 {
        advance(Duration::from_secs(5));
        sidecar.publish(leading());
        assert_eq!(sidecar.get("/leader").await?.version(), before);
        assert_eq!(sidecar.open(PushKind::Polls), 1);
    }
    sidecar.publish(standby());
    assert_eq!(client.answer(false).await?.status, 503);
    Ok(())
}

#[tokio::test]
async fn the_end_of_a_lead_answers_a_poll_although_the_driver_is_blocked() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    let before = sidecar.get("/leader").await?.version();
    client.wait(&sidecar, "GET", &format!("wait=1m&seen={before}")).await?;
    advance(LEAD);
    let answer = client.answer(false).await?;
    assert_eq!((answer.status, &answer.json()["state"]), (503, &"jeopardy".into()));
    assert_ne!(answer.version(), before);
    // A client that has seen this version does not get it again.
    client.wait(&sidecar, "GET", &format!("wait=1m&seen={}", answer.version())).await
}

#[tokio::test]
async fn a_poll_delays_the_release_only_by_its_answer() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    client.wait(&sidecar, "GET", &next_change_query(&sidecar).await?).await?;
    assert!(sidecar.all_expired(), "a poll that waits is no answer in progress");
    sidecar.publish(leading());
    assert_eq!(client.answer(false).await?.json()["valid_for_ms"], 1000);
    sidecar.assert_release_waits_a_second("the answer");
    Ok(())
}

#[tokio::test]
async fn a_poll_for_another_sidecar_gets_503_after_its_wait() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    let query = next_change_query(&sidecar).await?;
    client.wait(&sidecar, "GET", &format!("identity=web-2&{query}")).await?;
    sidecar.publish(leading());
    assert_eq!(client.answer(false).await?.status, 503);
    assert_eq!(client.get("/leader").await?.status, 200, "the identity applies to one request only");
    Ok(())
}

#[tokio::test]
async fn a_client_that_goes_away_frees_its_place_at_once() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let query = next_change_query(&sidecar).await?;
    let mut alone = sidecar.client().await?;
    alone.wait(&sidecar, "GET", &query).await?;
    let mut with_more_to_say = Client::unix(&sidecar.socket).await?;
    with_more_to_say.wait(&sidecar, "GET", &query).await?;
    with_more_to_say.send(get("/status").as_bytes()).await?;
    let mut pipelining = sidecar.client().await?;
    pipelining.send([&format!("/leader?{query}"), "/status"].map(get).concat().as_bytes()).await?;
    eventually("all three wait", async || Ok(sidecar.open(PushKind::Polls) == 3)).await?;
    drop((alone, with_more_to_say, pipelining));
    eventually("the places are free", async || Ok(sidecar.open(PushKind::Polls) == 0)).await
}

#[tokio::test]
async fn requests_sent_during_a_wait_are_answered_after_it_in_order() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    let wait = format!("/leader?{}", next_change_query(&sidecar).await?);
    let requests = ["/", &wait, "/status", "/nothing"].map(get).concat();
    client.send(requests.as_bytes()).await?;
    assert_eq!(client.answer(false).await?.json()["name"], "web-0");
    eventually("the poll waits", async || Ok(sidecar.open(PushKind::Polls) == 1)).await?;
    client.send(get("/check?term=48300").as_bytes()).await?;
    sidecar.publish(leading());
    assert_eq!(client.answer(false).await?.status, 200);
    assert_eq!(client.answer(false).await?.json()["candidates_total"], 2);
    assert_eq!(client.answer(false).await?.status, 404);
    assert_eq!(client.answer(false).await?.status, 200);
    Ok(())
}

#[tokio::test]
async fn a_poll_that_is_pipelined_behind_a_200_reports_the_end_of_that_term() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    let wait = format!("/leader?{}", next_change_query(&sidecar).await?);
    client.send(["/leader", &wait].map(get).concat().as_bytes()).await?;
    assert_eq!(client.answer(false).await?.status, 200);
    eventually("the poll waits", async || Ok(sidecar.open(PushKind::Polls) == 1)).await?;
    sidecar.publish(standby());
    assert_eq!(client.answer(false).await?.status, 503);
    Ok(())
}

#[tokio::test]
async fn a_client_that_sends_too_much_during_a_wait_is_answered_at_once() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    client.wait(&sidecar, "GET", &next_change_query(&sidecar).await?).await?;
    client.send(get("/").repeat(400).as_bytes()).await?;
    assert_eq!(client.answer(false).await?.status, 503);
    for _ in 0..400 {
        assert_eq!(client.answer(false).await?.status, 200);
    }
    Ok(())
}

#[tokio::test]
async fn a_connection_with_close_is_closed_after_its_wait() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    for head in ["HTTP/1.1\r\nHost: localhost\r\nConnection: Close", "HTTP/1.0"] {
        sidecar.publish(standby());
        let mut client = sidecar.client().await?;
        client.send(format!("GET /leader?{} {head}\r\n\r\n", next_change_query(&sidecar).await?).as_bytes()).await?;
        eventually("the poll waits", async || Ok(sidecar.open(PushKind::Polls) == 1)).await?;
        sidecar.publish(leading());
        assert_eq!(client.answer(false).await?.status, 200);
        assert!(client.until_closed().await?.is_empty());
    }
    Ok(())
}

#[tokio::test]
async fn a_version_of_an_earlier_process_is_not_current_even_with_the_same_view_and_clock() -> Result<()> {
    let seen = Sidecar::showing(leading()).await?.get("/leader").await?.version();
    let restarted = Sidecar::showing(leading()).await?;
    let answer = restarted.get(&format!("/leader?wait=5m&seen={seen}")).await?;
    assert_ne!(answer.version(), seen);
    Ok(())
}

#[tokio::test]
async fn an_invalid_wait_is_refused_with_a_valid_example() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    for (wait, why) in [
        ("soon", "wait: \"soon\" is not a duration; write for example 15s, 500ms or 1m30s"),
        ("30", "wait: \"30\" has no unit; write 30s for seconds or 30ms for milliseconds"),
        ("", "wait: \"\" is empty; write for example 15s"),
        ("5m1ms", "wait: \"5m1ms\" is longer than 5m"),
    ] {
        let answer = client.get(&format!("/leader?seen=x&wait={wait}")).await?;
        assert_eq!(answer.status, 400);
        assert_eq!(answer.json()["error"], format!("{why}; write it like ?wait=30s&seen=<version>"));
    }
    Ok(())
}
