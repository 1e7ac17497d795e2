//! Slow, greedy or broken clients cannot delay other clients.

use std::time::Duration;

use anyhow::Result;
use bellwether::api::{Limits, LocalApi, REQUEST_HEAD_BYTES_MAX};
use bellwether_process::clock;
use bellwether_types::time::Instant;
use support::PATIENCE;

use crate::client::{Client, get, request};
use crate::sidecar::{Options, Sidecar, leading};

fn elapsed(since: Instant) -> Duration {
    clock::now().boot.since(since)
}

#[tokio::test]
async fn a_client_that_sends_its_request_byte_by_byte_is_disconnected() -> Result<()> {
    let limits = Limits { head: Duration::from_millis(300), ..LocalApi::LIMITS };
    let sidecar = Sidecar::limited(leading(), limits).await?;
    let mut polling = sidecar.client().await?;
    let mut slow = sidecar.client().await?;
    let began = clock::now().boot;
    for byte in request("GET", "/leader", &["Host: localhost", "X: never ending"]).as_bytes() {
        if slow.send(&[*byte]).await.is_err() {
            break;
        }
        polling.assert_answered(200).await?;
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    assert!(slow.until_closed().await?.is_empty(), "it gets no answer");
    assert!(elapsed(began) >= limits.head);
    polling.assert_answered(200).await
}

#[tokio::test]
async fn a_client_that_sends_nothing_is_disconnected() -> Result<()> {
    let sidecar = Sidecar::limited(leading(), Limits { head: Duration::from_millis(100), ..LocalApi::LIMITS }).await?;
    assert!(sidecar.client().await?.until_closed().await?.is_empty());
    Ok(())
}

#[tokio::test]
async fn an_idle_connection_is_closed_after_a_while_and_not_sooner() -> Result<()> {
    let limits = Limits { head: Duration::from_millis(50), idle: Duration::from_millis(400), ..LocalApi::LIMITS };
    let sidecar = Sidecar::limited(leading(), limits).await?;
    let mut client = sidecar.client().await?;
    // Read before the request: the server may be idle long before this task receives the answer.
    let idle = clock::now().boot;
    client.get("/leader").await?;
    client.until_closed().await?;
    assert!(elapsed(idle) >= limits.idle, "closed after {:?}, before the idle timeout", elapsed(idle));
    Ok(())
}

#[tokio::test]
async fn each_request_gets_its_response_however_its_bytes_arrive() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut others = [sidecar.client().await?, sidecar.client().await?];
    let long = get(&format!("/leader?pad={}", "x".repeat(3000)));
    let bytes = format!("{}{long}{long}{long}{}", get("/leader").repeat(40), get("/nothing"));
    let mut client = Client::tcp(sidecar.api).await?;
    for cut in [1, get("/leader").len() + 5, bytes.len() - 1] {
        client.send(&bytes.as_bytes()[..cut]).await?;
        others[0].assert_answered(200).await?;
        client.send(&bytes.as_bytes()[cut..]).await?;
        for status in [200; 43].into_iter().chain([404]) {
            assert_eq!(client.answer(false).await?.status, status, "cut at {cut}");
        }
    }
    // Neither a body nor what follows the last request may pass for a request.
    let resign = request("POST", "/resign", &["Host: localhost"]);
    for (mut client, header) in
        others.into_iter().zip([&format!("Content-Length: {}", resign.len()), "Connection: close"])
    {
        client.send((request("GET", "/leader", &["Host: localhost", header]) + &resign).as_bytes()).await?;
        assert_eq!(String::from_utf8(client.until_closed().await?)?.matches("HTTP/1.1 ").count(), 1, "{header}");
    }
    Ok(())
}

#[tokio::test]
async fn a_head_that_is_too_large_is_refused() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let fits = format!("X: {}", "x".repeat(REQUEST_HEAD_BYTES_MAX / 2));
    assert_eq!(sidecar.client().await?.ask_with("GET", "/leader", &["Host: localhost", &fits]).await?.status, 200);
    let large = format!("X: {}", "x".repeat(REQUEST_HEAD_BYTES_MAX));
    let many: Vec<String> = (0..100).map(|n| format!("X-{n}: x")).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    for headers in [vec![large.as_str()], many] {
        let mut client = sidecar.client().await?;
        assert_eq!(client.ask_with("GET", "/leader", &headers).await?.status, 431);
        client.until_closed().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_thousand_idle_connections_do_not_block_other_clients() -> Result<()> {
    let sidecar = Sidecar::limited(leading(), Limits { head: Duration::from_millis(100), ..LocalApi::LIMITS }).await?;
    let mut hoard = Vec::new();
    for _ in 0..1000 {
        hoard.push(sidecar.client().await?);
    }
    // The kernel holds them back for a second, and then hands them over all at once.
    let all_closed = async {
        for client in &mut hoard {
            client.until_closed().await?;
        }
        Ok(())
    };
    let asking = async {
        loop {
            if let Err(error) = sidecar.client().await?.assert_answered(200).await {
                break Err(error);
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        closed = all_closed => closed,
        refused = asking => refused,
    }
}

#[tokio::test]
async fn only_complete_requests_keep_a_connection_open() -> Result<()> {
    let sidecar =
        Sidecar::limited(leading(), Limits { connections: 4, head: Duration::from_hours(1), ..LocalApi::LIMITS })
            .await?;
    let mut hoard = Vec::new();
    for _ in 0..3 {
        let mut client = sidecar.client().await?;
        // Before the first byte, the kernel does not hand the connection to the server.
        client.send(b"G").await?;
        hoard.push(client);
    }
    let mut polling = sidecar.client().await?;
    polling.assert_answered(200).await?;
    for client in &mut hoard {
        client.send(b"ET /leader HTTP/1.1\r\n").await?;
    }
    for _ in 0..3 {
        sidecar.client().await?.assert_answered(200).await?;
    }
    // Dropped clients free their places. So this round keeps its connections open.
    let mut staying = Vec::new();
    for _ in 0..3 {
        let mut client = sidecar.client().await?;
        client.assert_answered(200).await?;
        staying.push(client);
    }
    polling.assert_answered(200).await?;
    for client in &mut hoard {
        client.until_closed().await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_does_not_read_is_disconnected_and_stops_delaying_a_release() -> Result<()> {
    // Long enough for the checks before this time is over, also on a busy machine.
    let limits = Limits { request: Duration::from_secs(4), ..LocalApi::LIMITS };
    let options = Options { limits, answer_validity: Duration::ZERO, ..Options::default() };
    let sidecar = Sidecar::start_with(leading(), options).await?;
    let mut greedy = Client::unix(&sidecar.socket).await?;
    let asked = clock::now().boot;
    greedy.send(get("/status").repeat(1000).as_bytes()).await?;
    let mut polling = sidecar.client().await?;
    polling.assert_answered(200).await?;
    let responses = sidecar.shared.valid_responses();
    let at_once = tokio::time::timeout(Duration::from_millis(100), responses.all_expired()).await;
    assert!(at_once.is_err(), "some answers have not been sent yet");
    polling.assert_answered(200).await?;
    tokio::time::timeout(PATIENCE, responses.all_expired()).await?;
    assert!(elapsed(asked) >= limits.request, "released after {:?}, before the request timeout", elapsed(asked));
    polling.assert_answered(200).await
}
