//! `?valid_for=`: a client asks for a shorter promise, and a release waits only for the promises that were made.

use std::time::Duration;

use anyhow::Result;
use bellwether::api::Compat;

use crate::client::Events;
use crate::promises::{REQUESTS, answered};
use crate::sidecar::{LEAD, Options, Sidecar, advance, leading, standby};

const SHORT: Duration = Duration::from_millis(100);

fn with_validity(target: &str, validity: &str) -> String {
    format!("{target}{}valid_for={validity}", if target.contains('?') { '&' } else { '?' })
}

/// The control is `the_release_waits_for_every_answer_of_a_leader_and_for_none_of_a_standby`.
#[tokio::test]
async fn the_release_waits_only_as_long_as_a_client_has_asked_on_every_route() -> Result<()> {
    for (compat, target) in REQUESTS {
        let (sidecar, _client) = answered(compat, &with_validity(target, "100ms")).await?;
        sidecar.assert_release_waits(SHORT, &format!("{compat:?} {target}"));
        let (sidecar, _client) = answered(compat, &with_validity(target, "0s")).await?;
        assert!(sidecar.all_expired(), "{compat:?} {target}");
    }
    for (compat, path) in [(None, "/events"), (Some(Compat::Nais), "/sse")] {
        let sidecar = Sidecar::start_with(leading(), Options { compat, ..Options::default() }).await?;
        Events::on(sidecar.client().await?, &with_validity(path, "100ms"), &[]).await?.next_event().await?;
        sidecar.assert_release_waits(SHORT, path);
    }
    Ok(())
}

#[tokio::test]
async fn an_answer_is_valid_for_the_shortest_of_the_query_the_flag_and_the_time_left() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let expect = async |asked: &str, valid_for_ms: u64| -> Result<()> {
        for target in ["/leader", "/leader?identity=web-1", "/check?term=48300", "/status"] {
            let answer = sidecar.get(&with_validity(target, asked)).await?;
            assert_eq!(
                (answer.status, &answer.json()["valid_for_ms"]),
                (200, &valid_for_ms.into()),
                "{target} {asked}"
            );
        }
        Ok(())
    };
    for (asked, valid_for_ms) in [("100ms", 100), ("0s", 0), ("99999d", 1000), ("%31ms", 1), ("5ms&valid_for=7ms", 5)] {
        expect(asked, valid_for_ms).await?;
    }
    advance(LEAD.saturating_sub(Duration::from_millis(40)));
    expect("100ms", 40).await
}

#[tokio::test]
async fn a_short_answer_does_not_shorten_an_earlier_long_one() -> Result<()> {
    let (sidecar, _client) = answered(None, "/leader").await?;
    assert_eq!(sidecar.get("/leader?valid_for=100ms").await?.json()["valid_for_ms"], 100);
    sidecar.assert_release_waits_a_second("the first answer");
    Ok(())
}

#[tokio::test]
async fn after_a_wait_the_validity_counts_from_the_answer_and_concerns_no_later_request() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    let seen = client.get("/leader").await?.version();
    client.wait(&sidecar, "GET", &format!("valid_for=100ms&wait=1m&seen={seen}")).await?;
    advance(Duration::from_secs(5));
    sidecar.publish(leading());
    assert_eq!(client.answer(false).await?.json()["valid_for_ms"], 100);
    sidecar.assert_release_waits(SHORT, "the answer after the wait");
    sidecar.publish(leading());
    assert_eq!(client.get("/leader").await?.json()["valid_for_ms"], 1000);
    Ok(())
}

#[tokio::test]
async fn a_wrong_value_is_refused_with_the_reason_and_promises_nothing() -> Result<()> {
    for (compat, target) in REQUESTS.into_iter().chain([(None, "/events"), (Some(Compat::Nais), "/sse")]) {
        let sidecar = Sidecar::start_with(leading(), Options { compat, ..Options::default() }).await?;
        for (value, why) in [
            ("100", "has no unit"),
            ("", "is empty"),
            ("-1s", "is not a duration"),
            ("0.1s", "has a fraction"),
            ("100us", "has the unknown unit"),
            ("99999999999999999999s", "is too long"),
        ] {
            let answer = sidecar.get(&with_validity(target, value)).await?;
            let error = answer.json()["error"].as_str().unwrap_or_default().to_owned();
            let is_explained = error.starts_with(&format!("valid_for: {value:?} {why}"));
            assert!(answer.status == 400 && is_explained, "{compat:?} {target}: {answer:?}");
        }
        assert!(sidecar.all_expired(), "{compat:?} {target}");
    }
    Ok(())
}
