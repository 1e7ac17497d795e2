//! Answers are promises. A voluntary release waits until they have expired.

use std::io::{ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::Result;
use bellwether::api::{Compat, Limits, LocalApi};

use crate::client::{Client, get, request, sent_so_far};
use crate::sidecar::{LEAD, OTHER, Options, Sidecar, advance, leading, pause_after_readings, standby};

#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;

/// Every kind of request whose answer can say that this replica leads.
pub const REQUESTS: [(Option<Compat>, &str); 11] = [
    (None, "/leader"),
    (None, "/leader?owner=a"),
    (None, "/leader?identity=web-1"),
    (None, "/check?term=48300"),
    (None, "/status"),
    (None, "/"),
    (Some(Compat::LeaderElector), "/any/path"),
    (Some(Compat::Instana), "/health"),
    (Some(Compat::Instana), "/any/path"),
    (Some(Compat::Nais), "/"),
    (Some(Compat::Nais), "/any/path"),
];

fn names_this_replica(answer: &str) -> bool {
    answer.contains(r#""name":"web-1""#) || answer.contains("&{web-1}")
}

/// A leader, and a client that has got one answer of it.
pub async fn answered(compat: Option<Compat>, path: &str) -> Result<(Sidecar, Client)> {
    let sidecar = Sidecar::start_with(leading(), Options { compat, ..Options::default() }).await?;
    let mut client = sidecar.client().await?;
    let answer = client.get(path).await?;
    assert!(answer.status == 200 && names_this_replica(&answer.body), "{compat:?} {path}: {answer:?}");
    Ok((sidecar, client))
}

#[tokio::test]
async fn the_release_waits_for_every_answer_of_a_leader_and_for_none_of_a_standby() -> Result<()> {
    for (compat, path) in REQUESTS {
        let (sidecar, mut client) = answered(compat, path).await?;
        sidecar.assert_release_waits_a_second(&format!("{compat:?} {path}"));
        assert!(client.get(path).await?.body.contains(OTHER), "{compat:?} {path}");
        assert!(sidecar.all_expired(), "{compat:?} {path}");
    }
    Ok(())
}

#[tokio::test]
async fn the_release_does_not_wait_for_answers_that_promise_nothing() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    for (path, status) in [("/leader?identity=web-2", 503), ("/check?term=48299", 412), ("/nothing", 404)] {
        assert_eq!(client.get(path).await?.status, status);
    }
    assert_eq!(Client::tcp(sidecar.telemetry).await?.get("/metrics").await?.status, 200);
    assert!(sidecar.all_expired());
    Ok(())
}

#[tokio::test]
async fn without_validity_there_is_nothing_to_wait_for_once_an_answer_has_left() -> Result<()> {
    let sidecar =
        Sidecar::start_with(leading(), Options { answer_validity: Duration::ZERO, ..Options::default() }).await?;
    let answer = sidecar.get("/leader").await?;
    assert_eq!((answer.status, &answer.json()["valid_for_ms"]), (200, &0.into()));
    assert!(sidecar.all_expired());
    Ok(())
}

/// Sends requests without reading answers, until the socket is full and an answer waits to be written.
async fn fill(socket: &UnixStream) -> Result<()> {
    let requests = get("/status").repeat(16);
    let mut idle = 0;
    while idle < 10 {
        match (&mut &*socket).write(requests.as_bytes()) {
            Ok(_) => idle = 0,
            Err(error) if error.kind() == ErrorKind::WouldBlock => idle += 1,
            Err(error) => return Err(error.into()),
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}

/// The release waits for a client that does not read, but only until the drain timeout. What the client reads later
/// does not say that this sidecar leads.
#[tokio::test]
async fn an_answer_that_waits_for_a_slow_client_is_not_sent_after_the_lead() -> Result<()> {
    // With these limits the server soon closes a connection on which it has nothing more to send.
    let soon = Duration::from_millis(500);
    let limits = Limits { head: soon, idle: soon, ..LocalApi::LIMITS };
    let sidecar = Sidecar::limited(leading(), limits).await?;
    let socket = UnixStream::connect(&sidecar.socket)?;
    socket.set_nonblocking(true)?;
    fill(&socket).await?;
    advance(Duration::from_secs(1));
    assert!(!sidecar.all_expired(), "an answer waits to be written");
    sidecar.publish(standby());
    let before = sent_so_far(&socket)?;
    assert!(before.contains(r#""leading":true"#));
    let after = Client::unix_of(socket)?.until_closed().await?;
    assert!(!String::from_utf8_lossy(&after).contains(r#""leading":true"#));
    Ok(())
}

/// What `path` answers after `until` has passed, without a new view: the driver may have been stopped, too.
async fn answer_after_the_lead(compat: Option<Compat>, path: &str) -> Result<String> {
    let (_sidecar, mut client) = answered(compat, path).await?;
    advance(LEAD);
    Ok(client.get(path).await?.body)
}

#[tokio::test]
async fn once_until_has_passed_no_answer_names_this_replica() -> Result<()> {
    for (compat, path) in REQUESTS {
        let told = answer_after_the_lead(compat, path).await?;
        assert!(!names_this_replica(&told), "{compat:?} {path}: {told}");
    }
    Ok(())
}

/// The control of the test above.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_per_request_a_lead_would_not_end() -> Result<()> {
    Sabotage::turn_on(Some(Sabotage::NoRequestCheck));
    for (compat, path) in REQUESTS {
        assert!(names_this_replica(&answer_after_the_lead(compat, path).await?), "{compat:?} {path}");
    }
    Sabotage::turn_on(None);
    Ok(())
}

/// What a client receives if the process is stopped between reading the clock and writing the answer. The stop is
/// longer than the lead.
async fn received_after_a_pause(compat: Option<Compat>, path: &str) -> Result<String> {
    let (_sidecar, mut client) = answered(compat, path).await?;
    // For an owner, the first reading is that of the request's arrival.
    pause_after_readings(1 + u32::from(path.contains("owner")), LEAD);
    client.send(request("GET", path, &["Host: localhost", "Connection: close"]).as_bytes()).await?;
    Ok(String::from_utf8(client.until_closed().await?)?)
}

#[tokio::test]
async fn an_answer_that_expired_before_it_was_written_is_not_written() -> Result<()> {
    for (compat, path) in REQUESTS {
        assert_eq!(received_after_a_pause(compat, path).await?, "", "{compat:?} {path}");
    }
    Ok(())
}

/// The control of the test above.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_an_expired_answer_would_be_written() -> Result<()> {
    Sabotage::turn_on(Some(Sabotage::NoRequestCheck));
    for (compat, path) in REQUESTS {
        let heard = received_after_a_pause(compat, path).await?;
        assert!(heard.starts_with("HTTP/1.1 200") && names_this_replica(&heard), "{compat:?} {path}: {heard}");
    }
    Sabotage::turn_on(None);
    Ok(())
}
