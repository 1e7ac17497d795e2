//! Work that only the leading replica does. Copy this file, and replace the body of `work`.
//!
//! The work starts from its beginning in each term, and the program exits when the work returns or fails. Dropping the
//! work's future stops it only at an `.await`, so blocking code, spawned tasks and requests already sent go on. On Linux,
//! `Instant` does not count the time for which the machine is suspended.
//!
//! The program sends no `owner`. So run one such process per replica, and give the sidecar a health check, or it keeps
//! leading after the program has exited. The program needs these dependencies:
//!
//! ```toml
//! anyhow = "1"
//! http-body-util = "0.1"
//! hyper-util = { version = "0.1", features = ["client-legacy", "http1", "tokio"] }
//! serde_json = "1"
//! tokio = { version = "1", features = ["macros", "rt", "time"] }
//! ```
//!
//! It cannot use a Unix socket.

use std::future::{Future, poll_fn};
use std::{env, pin::pin, task::Poll, time::Duration};

use anyhow::{Context, Result, ensure};
use http_body_util::BodyExt;
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use tokio::time::{Instant, sleep, sleep_until, timeout};

async fn work(term: u64) -> Result<()> {
    for piece in 1..=u64::MAX {
        println!("term {term}: piece {piece}");
        sleep(Duration::from_millis(500)).await;
    }
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let api = env::var("BELLWETHER_API").unwrap_or_else(|_| "http://127.0.0.1:4040".into());
    let client = Client::builder(TokioExecutor::new()).build_http(); // It ignores `http_proxy`.
    let ask_after = async |pause| {
        sleep(pause).await;
        ask(&client, &api).await.inspect_err(|error| eprintln!("cannot ask the sidecar at {api}: {error:#}"))
    };
    loop {
        let Ok(Some(mut lease)) = ask_after(Duration::from_millis(250)).await else { continue };
        let mut running = Box::pin(work(lease.term));
        loop {
            tokio::select! {
                biased; // The deadline comes first, so that the work is never polled after it.
                () = reach(lease.sent + lease.valid_for * 3 / 4) => break, // The rest is a safety margin.
                response = ask_after(lease.valid_for / 4) => match response {
                    Ok(Some(next)) if (next.epoch, next.term) == (lease.epoch, lease.term) => lease = next,
                    Ok(_) => break,
                    Err(_) => {} // The last 200 counts until its deadline.
                },
                result = &mut running => return result,
            }
        }
        drop(running);
        println!("term {}: stopped", lease.term);
    }
}

struct Lease {
    epoch: u64,
    term: u64,
    sent: Instant,
    valid_for: Duration,
}

/// Returns `None` on a standby.
async fn ask(client: &Client<HttpConnector, String>, api: &str) -> Result<Option<Lease>> {
    let sent = Instant::now();
    let request = async {
        let response = client.get(format!("{api}/leader").parse()?).await?;
        anyhow::Ok((response.status(), response.collect().await?.to_bytes()))
    };
    let (status, body) = timeout(Duration::from_secs(1), request).await.context("no response")??;
    if status == 503 {
        return Ok(None);
    }
    ensure!(status == 200, "status {status}");
    let body: serde_json::Value = serde_json::from_slice(&body)?;
    let number = |field| body[field].as_u64().with_context(|| format!("the response has no {field}"));
    let valid_for = Duration::from_millis(number("valid_for_ms")?);
    Ok(Some(Lease { epoch: number("epoch")?, term: number("term")?, sent, valid_for }))
}

/// Also reads the clock, because after a pause of the process tokio may poll a task before it fires the timers.
async fn reach(deadline: Instant) {
    let mut timer = pin!(sleep_until(deadline));
    poll_fn(|context| if Instant::now() < deadline { timer.as_mut().poll(context) } else { Poll::Ready(()) }).await;
}
