//! `POST /resign`: what it does, and which clients may use it.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::Event;

use crate::client::Client;
use crate::sidecar::{LEAD, Options, Sidecar, advance, leading, standby};

#[tokio::test]
async fn a_leader_resigns_on_request() -> Result<()> {
    let mut sidecar = Sidecar::showing(leading()).await?;
    let answer = sidecar.client().await?.ask("POST", "/resign?cooldown=45s").await?;
    assert_eq!(answer.status, 202);
    assert_eq!(answer.body, "{\"resigning\":true,\"identity\":\"web-1\",\"term\":48300,\"cooldown_ms\":45000}\n");
    assert_eq!(sidecar.commands.try_recv()?, Event::Resign { cooldown: Duration::from_secs(45) });
    sidecar.client().await?.ask("POST", "/resign").await?;
    assert_eq!(sidecar.commands.try_recv()?, Event::Resign { cooldown: Duration::from_secs(30) }, "the default");
    Ok(())
}

#[tokio::test]
async fn a_standby_cannot_resign() -> Result<()> {
    let mut sidecar = Sidecar::showing(standby()).await?;
    let mut client = sidecar.client().await?;
    let answer = client.ask("POST", "/resign").await?;
    assert_eq!((answer.status, &answer.json()["error"]), (409, &"web-1 does not lead: web-0 holds the lock".into()));
    sidecar.publish(leading());
    advance(LEAD);
    assert_eq!(client.ask("POST", "/resign").await?.status, 409, "its lease has expired");
    assert!(sidecar.commands.try_recv().is_err());
    Ok(())
}

#[tokio::test]
async fn an_invalid_cooldown_is_refused_with_a_valid_example() -> Result<()> {
    let mut sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    for query in ["cooldown=soon", "cooldown=30", "cooldown=-1s", "cooldown=2h", "cooldown=", "cooldow=5s"] {
        let answer = client.ask("POST", &format!("/resign?{query}")).await?;
        assert_eq!(answer.status, 400, "{query}");
        let error = answer.json()["error"].to_string();
        let (name, value) = query.split_once('=').expect("every query in this test has a value");
        assert!(error.contains(name) && error.contains("30s"), "{error}");
        assert!(name != "cooldown" || error.contains(&format!("\\\"{value}\\\"")), "{error}");
    }
    assert!(sidecar.commands.try_recv().is_err());
    Ok(())
}

#[tokio::test]
async fn a_web_page_cannot_make_a_leader_resign() -> Result<()> {
    let mut sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    let foreign: [&[&str]; 4] = [
        &["Host: evil.example"],
        &["Host: localhost", "Host: evil.example"],
        &[],
        &["Host: localhost:4040", "Origin: https://evil.example"],
    ];
    for headers in foreign {
        assert_eq!(client.ask_with("POST", "/resign", headers).await?.status, 403, "{headers:?}");
    }
    let answer = client.ask_with("POST", "http://evil.example/resign", &["Host: localhost"]).await?;
    assert_eq!(answer.status, 403, "the host can also be in the target");
    assert!(sidecar.commands.try_recv().is_err());
    for host in ["localhost:4040", "127.0.0.1", "[::1]:4040"] {
        let (header, origin) = (format!("Host: {host}"), format!("Origin: http://{host}"));
        assert_eq!(client.ask_with("POST", "/resign", &[&header, &origin]).await?.status, 202, "{host}");
    }
    Ok(())
}

#[tokio::test]
async fn a_request_that_a_local_proxy_has_forwarded_is_refused() -> Result<()> {
    let mut sidecar = Sidecar::showing(leading()).await?;
    let headers = ["X-Forwarded-For: 192.0.2.7", "X-Forwarded-Proto: https", "Forwarded: for=_a", "Via: 1.1 Caddy"];
    for mut client in [sidecar.client().await?, Client::unix(&sidecar.socket).await?] {
        for header in headers.into_iter().chain(["X-Real-IP: 192.0.2.7"]) {
            for (method, path) in [("POST", "/resign"), ("POST", "/once/a?every=1h"), ("DELETE", "/once/a")] {
                let answer = client.ask_with(method, path, &["Host: 127.0.0.1:4040", header]).await?;
                assert_eq!(answer.status, 403, "{path} with {header}");
                let name = header.split(':').next().unwrap_or_default().to_lowercase();
                assert!(
                    answer.body.contains(&name) && answer.body.contains("--allow-remote-resign"),
                    "{}",
                    answer.body
                );
            }
            assert_eq!(client.ask_with("GET", "/leader", &["Host: web.example", header]).await?.status, 200);
        }
    }
    assert!(sidecar.commands.try_recv().is_err());
    Ok(())
}

#[tokio::test]
async fn the_unix_socket_needs_no_host() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = Client::unix(&sidecar.socket).await?;
    assert_eq!(client.ask_with("POST", "/resign", &[]).await?.status, 202);
    assert_eq!(client.ask_with("POST", "/resign", &["Host: evil.example"]).await?.status, 403);
    Ok(())
}

#[tokio::test]
async fn a_busy_or_stopped_driver_is_503_with_retry_after() -> Result<()> {
    let mut sidecar = Sidecar::start_with(leading(), Options { commands: 1, ..Options::default() }).await?;
    let mut client = sidecar.client().await?;
    assert_eq!(client.ask("POST", "/resign").await?.status, 202);
    let busy = client.ask("POST", "/resign").await?;
    assert_eq!((busy.status, busy.header("retry-after")), (503, Some("1")));
    sidecar.commands.close();
    while sidecar.commands.try_recv().is_ok() {}
    assert_eq!(client.ask("POST", "/resign").await?.status, 503);
    Ok(())
}

#[tokio::test]
async fn a_request_with_a_body_is_refused_and_its_connection_closed() -> Result<()> {
    let mut sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    let answer = client.ask_with("POST", "/resign", &["Host: localhost", "Content-Length: 12"]).await?;
    assert_eq!(answer.status, 413);
    assert!(answer.json()["error"].is_string());
    client.until_closed().await?;
    assert!(sidecar.commands.try_recv().is_err());
    let mut client = sidecar.client().await?;
    let answer = client.ask_with("POST", "/resign", &["Host: localhost", "Content-Length: 0"]).await?;
    assert_eq!(answer.status, 202, "an empty body is allowed");
    Ok(())
}
