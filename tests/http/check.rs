//! `/check`: whether a term is the one held now.

use anyhow::Result;

use crate::sidecar::{Sidecar, jeopardy, leading, standby};

#[tokio::test]
async fn only_the_current_term_of_the_leader_is_200() -> Result<()> {
    let sidecar = Sidecar::start().await?;
    let mut client = sidecar.client().await?;
    for (query, while_leading) in [
        ("term=48300", 200),
        ("term=48300&epoch=0", 200),
        ("term=48300&identity=web-1", 200),
        ("term=48300&other=x", 200),
        ("term=48300&term=48300", 200),
        ("term=48299", 412),
        ("term=48301", 412),
        // The term of the other sidecar, when that one leads.
        ("term=48213", 412),
        ("term=0", 412),
        ("term=48300&term=48299", 412),
        ("term=48300&epoch=1", 412),
        ("term=48300&identity=web-2", 412),
    ] {
        sidecar.publish(leading());
        let target = format!("/check?{query}");
        let answer = client.get(&target).await?;
        assert_eq!(answer.status, while_leading, "{query}");
        let body = answer.json();
        assert_eq!((&body["leading"], &body["name"]), (&(while_leading == 200).into(), &"web-1".into()), "{query}");
        assert_eq!(body["valid_for_ms"], if while_leading == 200 { 1000 } else { 0 }, "{query}");
        assert_eq!(client.ask("HEAD", &target).await?.status, while_leading, "{query}");
        for view in [standby(), jeopardy()] {
            sidecar.publish(view);
            assert_eq!(client.get(&target).await?.status, 412, "{query}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn an_invalid_term_is_refused_with_an_example() -> Result<()> {
    let sidecar = Sidecar::showing(leading()).await?;
    let mut client = sidecar.client().await?;
    for (query, why) in [
        ("", "term is missing"),
        ("?epoch=0", "term is missing"),
        ("?term=", "term: \"\" is not a valid number"),
        ("?term=web-1", "term: \"web-1\" is not a valid number"),
        ("?term=-1", "term: \"-1\" is not a valid number"),
        ("?term=48300.0", "term: \"48300.0\" is not a valid number"),
        ("?term=%2B48300", "term: \"+48300\" is not a valid number"),
        ("?term=9223372036854775808", "term: \"9223372036854775808\" is not a valid number"),
        ("?term=48300&epoch=x", "epoch: \"x\" is not a valid number"),
    ] {
        let answer = client.get(&format!("/check{query}")).await?;
        assert_eq!(answer.status, 400, "{query}");
        let expected = format!("{why}; write it like ?term=48213, with the term from /leader");
        assert_eq!(answer.json()["error"], expected, "{query}");
    }
    Ok(())
}
