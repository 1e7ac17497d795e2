//! `/events`: the leader and each change of it, for clients that read and for clients that do not.

use std::io::{ErrorKind, Read};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bellwether::api::{Limits, LocalApi};
use bellwether_election::{StoreContact, View};
use bellwether_process::clock;

use crate::client::{Client, Event, Events, get, sent_so_far};
use crate::sidecar::{LEAD, Sidecar, advance, jeopardy, leading, pause_after_readings, standby};
use bellwether::telemetry::metrics::PushKind;
#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;
use support::eventually;

#[tokio::test]
async fn a_stream_begins_with_the_current_state_and_reports_each_change() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut events = Events::open(sidecar.api, &[]).await?;
    let head = events.answer();
    assert_eq!(head.header("content-type"), Some("text/event-stream"));
    assert_eq!(head.header("cache-control"), Some("no-store"));
    assert_eq!(events.next().await?.json()["state"], "standby");
    let mut client = sidecar.client().await?;
    for view in [leading(), standby(), jeopardy(), leading()] {
        sidecar.publish(view);
        let told = events.next().await?;
        let asked = client.get("/leader").await?;
        let mut expected = asked.json();
        expected["valid_for_ms"] = 0.into();
        assert_eq!(told.json(), expected, "the event equals the answer of /leader, except for valid_for_ms");
        assert_eq!((told.kind, told.id), ("leader".to_owned(), asked.version()));
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_returns_with_the_current_version_gets_no_event() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let id = Events::open(sidecar.api, &[]).await?.next().await?.id;
    let mut events = Events::open(sidecar.api, &[&format!("Last-Event-ID: {id}")]).await?;
    assert_eq!(events.next().await?, Event::default(), "a comment is sent with the head");
    sidecar.publish(leading());
    assert_eq!(events.next().await?.json()["leading"], true);
    for past in [format!("Last-Event-ID: {id}"), "Last-Event-ID: 7".to_owned(), "Last-Event-ID:".to_owned()] {
        let mut events = Events::open(sidecar.api, &[&past]).await?;
        assert_eq!(events.next().await?.json()["leading"], true, "{past}");
    }
    Ok(())
}

#[tokio::test]
async fn an_idle_stream_sends_heartbeats() -> Result<()> {
    let limits = Limits { heartbeat: Duration::from_millis(50), ..LocalApi::LIMITS };
    let sidecar = Sidecar::limited(standby(), limits).await?;
    let mut events = Events::open(sidecar.api, &[]).await?;
    assert_eq!(events.next().await?.json()["state"], "standby");
    for _ in 0..3 {
        assert_eq!(events.next().await?, Event::default());
    }
    sidecar.publish(leading());
    assert_eq!(events.next_event().await?.json()["leading"], true);
    Ok(())
}

#[tokio::test]
async fn a_request_for_another_sidecar_is_told_that_this_one_does_not_lead() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    for (identity, leads) in [("web-1", true), ("web-2", false)] {
        let client = sidecar.client().await?;
        let mut events = Events::on(client, &format!("/events?identity={identity}"), &[]).await?;
        assert_eq!(events.next().await?.json()["leading"], leads, "{identity}");
    }
    Ok(())
}

#[tokio::test]
async fn a_stream_begins_after_the_answers_before_it() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = Client::unix(&sidecar.socket).await?;
    // More than a socket holds. So these answers still wait to be written when the stream is requested.
    client.send(get("/status").repeat(500).as_bytes()).await?;
    client.send(get("/events").as_bytes()).await?;
    for _ in 0..500 {
        assert_eq!(client.answer(false).await?.status, 200);
    }
    let head = client.answer(true).await?;
    assert_eq!((head.status, head.header("content-type")), (200, Some("text/event-stream")));
    Ok(())
}

#[tokio::test]
async fn the_release_waits_for_an_event_of_a_leader() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    let mut events = Events::open(sidecar.api, &[]).await?;
    events.next().await?;
    assert!(sidecar.all_expired(), "an event of a standby does not delay a release");
    sidecar.publish(leading());
    assert_eq!(events.next().await?.json()["leading"], true);
    sidecar.assert_release_waits_a_second("the event");
    Ok(())
}

#[tokio::test]
async fn a_client_that_goes_away_frees_its_place_at_once() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut open = Vec::new();
    for talks in [false, true] {
        let mut client = Client::unix(&sidecar.socket).await?;
        client.send(get("/events").as_bytes()).await?;
        if talks {
            client.send(get("/leader").repeat(1000).as_bytes()).await?;
        }
        open.push(client);
    }
    eventually("both streams are open", async || Ok(sidecar.open(PushKind::Events) == 2)).await?;
    drop(open);
    eventually("the places are free", async || Ok(sidecar.open(PushKind::Events) == 0)).await
}

/// A stream whose client does not read. On a Unix socket, the only buffer is the one that the sidecar fills. What is in
/// it has left the sidecar.
struct UnreadStream {
    sidecar: Sidecar,
    socket: UnixStream,
}

/// The view number `n` of a leader. Each one differs from the one before, so it causes an event.
fn nth(n: u32) -> View {
    let etcd = if n.is_multiple_of(2) { StoreContact::Connected } else { StoreContact::Unreachable };
    View { contact: etcd, ..leading() }
}

impl UnreadStream {
    /// Returns when the socket is full. The newest event says "I lead" and has not left the sidecar.
    async fn start(limits: Limits) -> Result<Self> {
        let sidecar = Sidecar::limited(nth(0), limits).await?;
        let socket = UnixStream::connect(&sidecar.socket)?;
        socket.set_nonblocking(true)?;
        let mut client = Client::unix_of(socket.try_clone()?)?;
        client.send(get("/events").as_bytes()).await?;
        eventually("it is open", async || Ok(sidecar.open(PushKind::Events) == 1)).await?;
        let unread = Self { sidecar, socket };
        for n in 1..200 {
            unread.publish(nth(n)).await?;
        }
        Ok(unread)
    }

    /// Publishes a view, and gives the stream time to react.
    async fn publish(&self, view: View) -> Result<()> {
        self.sidecar.publish(view);
        self.sidecar.get("/").await.map(drop)
    }

    /// What leaves the sidecar from now on, until the stream ends or has sent `newest`.
    async fn leaves(&self, newest: &str) -> Result<String> {
        let mut text = String::new();
        let mut bytes = [0; 4096];
        for _ in 0..1000 {
            match (&self.socket).read(&mut bytes) {
                Ok(0) => return Ok(text),
                Ok(length) => text.push_str(std::str::from_utf8(&bytes[..length])?),
                Err(error) if error.kind() == ErrorKind::WouldBlock && text.contains(newest) => return Ok(text),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    tokio::time::sleep(Duration::from_millis(5)).await;
                }
                Err(error) if error.kind() == ErrorKind::ConnectionReset => return Ok(text),
                Err(error) => return Err(error.into()),
            }
        }
        anyhow::bail!("the stream never sent {newest}: {text}")
    }
}

#[tokio::test]
async fn a_slow_reader_gets_the_newest_event_when_it_reads_again() -> Result<()> {
    let unread = UnreadStream::start(LocalApi::LIMITS).await?;
    let before = sent_so_far(&unread.socket)?;
    let old = before.matches("event: leader").count();
    assert!((1..50).contains(&old), "{old} of 200 events were sent before the socket was full");
    unread.publish(standby()).await?;
    let after = unread.leaves(r#""state":"standby""#).await?;
    let missed = after.matches("event: leader").count();
    assert!(missed <= 2, "{missed} events were queued for the client: {after}");
    Ok(())
}

/// What leaves the sidecar after the release, if an event that says "I lead" has waited for its client until then.
async fn sent_after_the_release() -> Result<String> {
    let unread = UnreadStream::start(LocalApi::LIMITS).await?;
    advance(Duration::from_secs(1));
    unread.sidecar.publish(standby());
    ensure!(unread.sidecar.all_expired(), "the lock can be released");
    ensure!(
        sent_so_far(&unread.socket)?.contains(r#""leading":true"#),
        "the leader's event was sent before the release"
    );
    unread.leaves(r#""state":"standby""#).await
}

#[tokio::test]
async fn no_event_of_a_leader_is_sent_after_the_release() -> Result<()> {
    let left = sent_after_the_release().await?;
    assert!(!left.contains(r#""leading":true"#), "{left}");
    Ok(())
}

/// The control of the test above.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_an_event_composed_too_early_is_sent_after_the_release() -> Result<()> {
    Sabotage::turn_on(Some(Sabotage::StaleEvents));
    let left = sent_after_the_release().await;
    Sabotage::turn_on(None);
    let left = left?;
    assert!(left.contains(r#""leading":true"#), "{left}");
    Ok(())
}

/// The first event of a stream whose process is stopped after this many readings of the clock. The stop is longer than
/// the lead.
async fn first_event_after_a_pause(readings: u32) -> Result<Event> {
    let sidecar = Sidecar::showing(leading()).await?;
    // After this answer, the task that watches for changes has read the clock.
    assert_eq!(sidecar.get("/leader").await?.status, 200);
    let mut client = sidecar.client().await?;
    pause_after_readings(readings, LEAD);
    client.send(get("/events").as_bytes()).await?;
    ensure!(client.answer(true).await?.status == 200);
    let text = client.until_quiet().await?;
    let data = text.lines().rev().find_map(|line| line.strip_prefix("data: ")).context("no event")?;
    Ok(Event { data: data.to_owned(), ..Event::default() })
}

/// The clock is read once to check `Last-Event-ID`, once to compose the event, and once to write it.
#[tokio::test]
async fn an_event_that_expired_before_it_was_written_is_composed_anew() -> Result<()> {
    for readings in [1, 2] {
        assert_eq!(first_event_after_a_pause(readings).await?.json()["leading"], false, "{readings}");
    }
    Ok(())
}

/// The control of the test above.
#[cfg(feature = "sabotage")]
#[tokio::test]
async fn control_without_the_check_an_expired_event_would_be_written() -> Result<()> {
    Sabotage::turn_on(Some(Sabotage::NoRequestCheck));
    let told = first_event_after_a_pause(2).await;
    Sabotage::turn_on(None);
    assert_eq!(told?.json()["leading"], true);
    Ok(())
}

#[tokio::test]
async fn a_client_that_never_reads_is_closed() -> Result<()> {
    let limits = Limits { stall: Duration::from_millis(300), ..LocalApi::LIMITS };
    let began = clock::now().boot;
    let unread = UnreadStream::start(limits).await?;
    eventually("it is closed", async || Ok(unread.sidecar.open(PushKind::Events) == 0)).await?;
    let lasted = clock::now().boot.since(began);
    assert!(lasted >= limits.stall, "closed after {lasted:?}, before the stall timeout");
    // Whatever is published now, the client receives only what had already left the sidecar.
    unread.sidecar.publish(standby());
    let left = unread.leaves("nothing more").await?;
    assert!(left.contains("event: leader") && !left.contains("standby"), "{left}");
    Ok(())
}
