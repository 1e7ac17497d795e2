//! `/leader?owner=`: one process of the leading replica gets 200.

use std::time::Duration;

use anyhow::Result;
use bellwether_election::{OwnerDrain, View};
use futures_util::FutureExt as _;
use serde_json::json;

use crate::client::{Answer, Client};
use crate::sidecar::{ME, Options, Sidecar, advance, clock, leading, standby};

const VALIDITY: Duration = Duration::from_secs(1);
const MILLISECOND: Duration = Duration::from_millis(1);

impl Sidecar {
    async fn status_of(&self, owner: &str) -> Result<u16> {
        Ok(self.get(&format!("/leader?owner={owner}")).await?.status)
    }

    async fn give_back(&self, owner: &str) -> Result<()> {
        assert_eq!(self.client().await?.ask("DELETE", &format!("/leader?owner={owner}")).await?.status, 204);
        Ok(())
    }

    /// Asks as this owner, and then waits for the next change.
    async fn waiting(&self, owner: &str, status: u16) -> Result<Client> {
        let mut client = self.client().await?;
        let answer = client.get(&format!("/leader?owner={owner}")).await?;
        assert_eq!(answer.status, status, "{owner}");
        client.wait(self, "GET", &format!("owner={owner}&wait=5m&seen={}", answer.version())).await?;
        Ok(client)
    }
}

fn fields(answer: &Answer, names: &[&str]) -> serde_json::Value {
    names.iter().map(|name| answer.json()[name].clone()).collect()
}

#[tokio::test]
async fn another_owner_is_refused_until_the_last_answer_has_expired_and_then_gets_the_same_term() -> Result<()> {
    let names = ["owner", "leading", "valid_for_ms", "name", "state", "term"];
    let sidecar = Sidecar::showing(leading()).await?;
    assert_eq!(fields(&sidecar.get("/leader?owner=a").await?, &names), json!(["a", true, 1000, ME, "leading", 48_300]));
    advance(VALIDITY / 2);
    assert_eq!(sidecar.status_of("a").await?, 200);
    assert_eq!(sidecar.status_of("a&valid_for=0s").await?, 200);
    advance(VALIDITY.saturating_sub(MILLISECOND));
    let refused = sidecar.get("/leader?owner=%22b").await?;
    assert_eq!((refused.status, fields(&refused, &names)), (503, json!(["\"b", false, 0, ME, "leading", 48_300])));
    assert_eq!(sidecar.get("/leader").await?.status, 200, "a client without an owner asks about the replica");
    advance(MILLISECOND);
    assert_eq!(fields(&sidecar.get("/leader?owner=b").await?, &names), json!(["b", true, 1000, ME, "leading", 48_300]));
    assert_eq!(sidecar.status_of("a").await?, 503);
    Ok(())
}

#[tokio::test]
async fn a_refusal_keeps_no_other_owner_out() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    assert_eq!(sidecar.status_of("a").await?, 503);
    sidecar.publish(leading());
    assert_eq!(sidecar.status_of("b&identity=web-2").await?, 503);
    assert_eq!(sidecar.status_of("c").await?, 200);
    Ok(())
}

#[tokio::test]
async fn the_release_waits_for_the_answer_of_an_owner_until_that_owner_gives_it_back() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    assert_eq!(sidecar.status_of("a").await?, 200);
    sidecar.assert_release_waits_a_second("the answer of an owner");

    sidecar.publish(leading());
    assert_eq!(sidecar.status_of("a").await?, 200);
    sidecar.publish(standby());
    let mut expired = std::pin::pin!(sidecar.shared.valid_responses().all_expired());
    sidecar.give_back("b").await?;
    assert!(expired.as_mut().now_or_never().is_none(), "a still relies on its answer");
    sidecar.give_back("a").await?;
    assert!(expired.now_or_never().is_some());
    Ok(())
}

#[tokio::test]
async fn a_planned_stop_waits_for_the_acting_owner_while_it_keeps_asking() -> Result<()> {
    for ending in ["gives back", "dies", "takes too long"] {
        let sidecar = Sidecar::showing(leading()).await?;
        let time_of = async |query: &str| {
            let answer = sidecar.get(&format!("/leader?owner={query}")).await?;
            assert_eq!(answer.status, 503);
            anyhow::Ok(answer.json()["stopping_for_ms"].as_u64())
        };
        assert_eq!(sidecar.status_of("a").await?, 200);
        let owner_drain = leading().lead.map(|lead| OwnerDrain { began: clock().boot, until: lead.until });
        sidecar.publish(View { owner_drain, ..standby() });
        let mut expired = std::pin::pin!(sidecar.shared.valid_responses().all_expired());
        assert_eq!((time_of("a").await?, time_of("b&stop_within=1m").await?), (None, None));
        for _ in 0..4 {
            assert_eq!(time_of("a&stop_within=1m").await?, Some(1000));
            advance(VALIDITY / 2);
            assert!(expired.as_mut().now_or_never().is_none());
        }
        match ending {
            "gives back" => sidecar.give_back("a").await?,
            "dies" => advance(VALIDITY / 2),
            _ => {
                assert_eq!(time_of("a&stop_within=2700ms").await?, Some(700));
                advance(MILLISECOND * 700);
            }
        }
        assert_eq!(time_of("a&stop_within=1m").await?, None, "{ending}");
        expired.await;
    }
    Ok(())
}

#[tokio::test]
async fn the_parameters_of_an_owner_are_refused_without_one_or_out_of_range() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    for query in
        ["stop_within=5s", "stop_within=2h&owner=a", "stop_within=soon&owner=a", "failing=true", "failing=1&owner=a"]
    {
        let answer = sidecar.get(&format!("/leader?{query}")).await?;
        assert_eq!(answer.status, 400, "{query}");
        assert!(answer.json()["error"].as_str().is_some_and(|error| error.starts_with(&query[..7])), "{query}");
    }
    Ok(())
}

#[tokio::test]
async fn an_owner_cannot_give_back_the_answer_of_a_client_without_one() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    assert_eq!((sidecar.get("/leader").await?.status, sidecar.status_of("a").await?), (200, 200));
    sidecar.give_back("a").await?;
    sidecar.assert_release_waits_a_second("the answer without an owner");
    Ok(())
}

#[tokio::test]
async fn an_owner_that_waits_is_answered_when_the_other_one_gives_back_or_expires() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    assert_eq!(sidecar.status_of("a").await?, 200);
    let mut second = sidecar.waiting("b", 503).await?;
    advance(VALIDITY / 4);
    sidecar.give_back("a").await?;
    assert_eq!(fields(&second.answer(false).await?, &["owner", "leading", "waited_ms"]), json!(["b", true, 250]));

    // The poll of an owner that acts renews nothing before it is answered.
    let mut second = sidecar.waiting("b", 200).await?;
    advance(VALIDITY.saturating_sub(MILLISECOND));
    let mut third = sidecar.waiting("c", 503).await?;
    advance(MILLISECOND);
    assert_eq!((third.answer(false).await?.status, second.answer(false).await?.status), (200, 503));
    Ok(())
}

#[tokio::test]
async fn an_owner_hears_at_once_when_its_replica_begins_or_ends_to_lead() -> Result<()> {
    let sidecar = Sidecar::showing(standby()).await?;
    for (before, view, after) in [(503, leading(), 200), (200, standby(), 503)] {
        let mut client = sidecar.waiting("a", before).await?;
        sidecar.publish(view);
        assert_eq!(client.answer(false).await?.status, after);
    }
    Ok(())
}

#[tokio::test]
async fn a_request_that_would_not_exclude_other_owners_is_refused_with_the_reason() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    for (target, reason) in [
        ("/leader?owner=", "must have 1 to 128 bytes"),
        ("/leader?owner=%ff", "is not UTF-8"),
        ("/leader?owner=a&owner=b", "more than once"),
        ("/leader?owner=a&term=48300", "is not a parameter"),
        ("/check?term=48300&owner=a", "only /leader"),
        ("/events?owner=a", "only /leader"),
    ] {
        let answer = sidecar.get(target).await?;
        assert!(answer.status == 400 && answer.body.contains(reason), "{target}: {answer:?}");
    }
    assert_eq!(sidecar.status_of("c").await?, 200);

    let options = Options { answer_validity: Duration::ZERO, ..Options::default() };
    let answer = Sidecar::start_with(standby(), options).await?.get("/leader?owner=a").await?;
    assert!(answer.status == 403 && answer.body.contains("--answer-validity is 0s"), "{answer:?}");
    Ok(())
}
