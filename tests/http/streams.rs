//! A thousand clients that are notified at once, while others poll.

use std::time::Duration;

use anyhow::Result;
use bellwether::api::{Limits, LocalApi, PUSH_SLOTS_MAX};
use bellwether::telemetry::metrics::PushKind;
use support::eventually;

use crate::client::{Client, Events, get};
use crate::sidecar::{Sidecar, advance, leading, standby};

/// Few connections, and none is closed because it is slow. So a poll that has to wait for other clients gets no answer.
const FEW_CONNECTIONS: Limits =
    Limits { connections: 4, head: HOUR, request: HOUR, idle: HOUR, stall: HOUR, ..LocalApi::LIMITS };
const HOUR: Duration = Duration::from_hours(1);

async fn wait_for_streams(sidecar: &Sidecar, count: usize) -> Result<()> {
    eventually("the number of streams", async || Ok(usize::try_from(sidecar.open(PushKind::Events)) == Ok(count))).await
}

/// Opens as many streams as are allowed. Returns a hundred clients that never read, and the streams of the others.
async fn open_all_streams(sidecar: &Sidecar) -> Result<(Vec<Client>, Vec<Events>)> {
    let mut never_reading = Vec::new();
    for _ in 0..100 {
        let mut client = Client::unix(&sidecar.socket).await?;
        client.send(get("/events").as_bytes()).await?;
        never_reading.push(client);
    }
    let mut reading = Vec::new();
    for _ in 100..PUSH_SLOTS_MAX {
        let mut events = Events::open(sidecar.api, &[]).await?;
        events.next_event().await?;
        reading.push(events);
    }
    wait_for_streams(sidecar, PUSH_SLOTS_MAX).await?;
    Ok((never_reading, reading))
}

/// One test for both claims, because it takes seconds to open the streams.
#[tokio::test]
async fn a_thousand_streams_delay_no_poll_and_one_more_is_refused_until_another_ends() -> Result<()> {
    let sidecar = Sidecar::limited(standby(), FEW_CONNECTIONS).await?;
    let mut polling = sidecar.client().await?;
    polling.assert_answered(503).await?;
    let (_never_reading, mut reading) = open_all_streams(&sidecar).await?;
    for round in 0..10 {
        sidecar.publish(leading());
        polling.assert_answered(200).await?;
        sidecar.publish(standby());
        polling.assert_answered(503).await?;
        sidecar.client().await?.assert_answered(503).await?;
        // A release waits for the promise of one second, and for nothing else.
        advance(Duration::from_secs(1));
        assert!(sidecar.all_expired(), "round {round}");
    }
    for events in &mut reading {
        while events.next_event().await?.json()["state"] != "standby" {}
    }

    sidecar.publish(leading());
    let refused = polling.get("/events").await?;
    assert_eq!((refused.status, refused.header("retry-after")), (503, Some("5")));
    // A long poll for which there is no place gets the current answer at once. A 503 would tell a leader that it does
    // not lead.
    let version = polling.get("/leader").await?.version();
    let at_once = polling.get(&format!("/leader?wait=1m&seen={version}")).await?;
    assert_eq!((at_once.status, at_once.header("retry-after")), (200, Some("1")));
    reading.pop();
    wait_for_streams(&sidecar, PUSH_SLOTS_MAX - 1).await?;
    Events::on(polling, "/events", &[]).await?.next_event().await.map(drop)
}

#[tokio::test]
async fn polls_that_are_answered_at_the_same_time_do_not_delay_others() -> Result<()> {
    let sidecar = Sidecar::limited(standby(), FEW_CONNECTIONS).await?;
    let mut ordinary = Vec::new();
    for _ in 0..3 {
        let mut client = sidecar.client().await?;
        client.assert_answered(503).await?;
        ordinary.push(client);
    }
    let mut waiting = Vec::new();
    let query = format!("wait=1m&seen={}", ordinary[0].get("/leader").await?.version());
    for _ in 0..200 {
        let mut client = sidecar.client().await?;
        client.wait(&sidecar, "GET", &query).await?;
        waiting.push(client);
    }
    sidecar.publish(leading());
    let mut stay = 0;
    for client in &mut waiting {
        let answer = client.answer(false).await?;
        assert_eq!(answer.status, 200);
        stay += usize::from(answer.header("connection").is_none());
    }
    assert_eq!(stay, 1, "one connection stays open, and the others are closed after their answer");
    for client in &mut ordinary {
        client.assert_answered(200).await?;
    }
    eventually("their places are free", async || Ok(sidecar.open(PushKind::Polls) == 0)).await
}
