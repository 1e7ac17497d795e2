//! What an idle election of three costs the server.

use anyhow::Result;
use support::postgres::{PgBouncer, PoolMode, Postgres, PostgresOptions, USER};
use support::sidecar::on_postgres::sidecar;
use support::{Sidecar, Wait, figure};

/// With the default timings.
const RENEWALS_PER_MINUTE: u32 = 12;
/// The time is counted in renewals, so a busy machine hardly changes the result.
const RENEWALS_COUNTED: u32 = 4;

fn statements_per_minute(mode: Option<PoolMode>) -> Result<u32> {
    let settings = &["shared_preload_libraries = 'pg_stat_statements'"];
    let server = Postgres::start_with(&PostgresOptions { settings, ..PostgresOptions::default() })?;
    server.sql("CREATE EXTENSION pg_stat_statements")?;
    let pooler = mode.map(|mode| PgBouncer::start(&server, mode)).transpose()?;
    let url = pooler.as_ref().map_or_else(|| server.url(), PgBouncer::url);
    let _leader = Sidecar::start_leader(&sidecar("a", &url))?;
    let _standbys =
        [Sidecar::start_standby(&sidecar("b", &url), "a")?, Sidecar::start_standby(&sidecar("c", &url), "a")?];
    let count_after_renewals = || -> Result<u32> {
        let renewed_at = || server.sql("SELECT record->'renewed_at' FROM bellwether");
        for _ in 0..RENEWALS_COUNTED {
            let before = renewed_at()?;
            Wait::SELDOM.until("the leader renews", || Ok(renewed_at()? != before))?;
        }
        Ok(server
            .sql(&format!("SELECT sum(calls) FROM pg_stat_statements WHERE userid = '{USER}'::regrole"))?
            .parse()?)
    };
    // By then the standbys have listed themselves, and have tested whether notifications arrive.
    let before = count_after_renewals()?;
    Ok((count_after_renewals()? - before) * RENEWALS_PER_MINUTE / RENEWALS_COUNTED)
}

#[test]
fn an_idle_election_sends_at_most_100_statements_a_minute() -> Result<()> {
    let statements = statements_per_minute(None)?;
    figure("statements a minute", statements);
    assert!(statements <= 100, "{statements}");
    Ok(())
}

#[test]
fn an_idle_election_sends_at_most_700_statements_a_minute_through_a_pooler() -> Result<()> {
    let statements = statements_per_minute(Some(PoolMode::Transaction))?;
    figure("statements a minute through a pooler in transaction mode", statements);
    assert!(statements <= 700, "{statements}");
    Ok(())
}
