//! `--compat`: the answers that the clients of other sidecars expect. Their promises are tested with all others.

use std::time::Duration;

use anyhow::Result;
use bellwether::api::Compat;
use bellwether_election::View;

use crate::client::Events;
use crate::sidecar::{ME, OTHER, Options, Sidecar, jeopardy, leading, standby};

async fn start(view: View, compat: Compat) -> Result<Sidecar> {
    Sidecar::start_with(view, Options { compat: Some(compat), ..Options::default() }).await
}

#[tokio::test]
async fn every_unknown_path_names_the_leader_and_our_own_paths_keep_their_meaning() -> Result<()> {
    for (compat, body) in [
        (Compat::LeaderElector, r#"{"name":"web-0"}"#),
        (Compat::Instana, r#"{"name":"web-0"}"#),
        (Compat::Nais, r#"{"name":"web-0","last_update":"2026-11-22T07:00:00Z"}"#),
    ] {
        let sidecar = start(standby(), compat).await?;
        let mut client = sidecar.client().await?;
        for path in ["/", "/anything", "/deep/er?x=y", "/leader/"] {
            let answer = client.get(path).await?;
            assert_eq!((answer.status, answer.body.trim()), (200, body), "{compat:?} {path}");
            assert_eq!(answer.header("content-type"), Some("application/json"), "{compat:?} {path}");
            let refused = client.ask("DELETE", path).await?;
            assert_eq!((refused.status, refused.header("allow")), (405, Some("GET,HEAD")), "{compat:?} {path}");
        }
        assert_eq!(client.get("/leader").await?.status, 503, "{compat:?}");
    }
    Ok(())
}

#[tokio::test]
async fn instanas_health_is_200_while_a_leader_is_known() -> Result<()> {
    let sidecar = start(standby(), Compat::Instana).await?;
    let mut client = sidecar.client().await?;
    for (view, expected) in [(standby(), (200, "Valid leader set: &{web-0}")), (jeopardy(), (500, "Invalid leader"))] {
        sidecar.publish(view);
        let answer = client.get("/health").await?;
        assert_eq!((answer.status, answer.body.as_str()), expected);
        assert_eq!(answer.header("content-type"), Some("text/plain; charset=utf-8"));
    }
    assert_eq!(client.ask("POST", "/health").await?.status, 405);
    Ok(())
}

#[tokio::test]
async fn the_nais_stream_names_each_leader_and_delays_the_release() -> Result<()> {
    let sidecar = start(leading(), Compat::Nais).await?;
    let mut stream = Events::on(sidecar.client().await?, "/sse", &[]).await?;
    let own = stream.next().await?;
    assert_eq!(
        (own.kind.as_str(), own.data.as_str()),
        ("", r#"{"name":"web-1","last_update":"2026-11-22T07:00:00Z"}"#)
    );
    sidecar.assert_release_waits_a_second("the event");
    assert_eq!(stream.next().await?.json()["name"], OTHER);
    sidecar.publish(jeopardy());
    assert_eq!(stream.next().await?.json()["name"], "");
    Ok(())
}

/// Clients of nais' elector do not expect comments. Some would read an empty line after a comment as an event without
/// data.
#[tokio::test]
async fn a_heartbeat_of_nais_stream_ends_no_event() -> Result<()> {
    let mut limits = bellwether::api::LocalApi::LIMITS;
    limits.heartbeat = Duration::from_millis(20);
    let options = Options { compat: Some(Compat::Nais), limits, ..Options::default() };
    let sidecar = Sidecar::start_with(standby(), options).await?;
    let mut stream = Events::on(sidecar.client().await?, "/sse", &[]).await?;
    assert_eq!(stream.next().await?.json()["name"], OTHER);
    // Enough time for several heartbeats. The test does not depend on their number.
    tokio::time::sleep(Duration::from_millis(200)).await;
    sidecar.publish(leading());
    assert_eq!(stream.next().await?.json()["name"], ME, "the next block is the next event");
    assert!(stream.answer().body.contains("\n\n:\n"), "there were heartbeats: {:?}", stream.answer().body);
    Ok(())
}
