//! Compares the modelled row with the product's adapters for PostgreSQL and for a file. Both get the same calls and the same
//! clock, and must give the same answers, with the same versions.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, SystemTime};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bellwether::stores::parse_store;
use bellwether_election::{
    Effect, Event, Holder, NotedTerm, RecordAnswer, RecordCall, RecordCreation, RecordEffect, RecordErrorKind,
    RecordEvent, RecordRequest, RecordWrite, SharedRecord,
};
use bellwether_store::{LockAdapter, LockReport};
use bellwether_types::ids::{Epoch, Identity, Nonce, OpId, Revision, Server, Uid};
use bellwether_types::time::WallTime;
use bellwether_types::timings::{Timings, TimingsRequest};
use models::RowStore;
use support::Random;
use support::postgres::{Postgres, PostgresOptions, url_of};

use crate::trace::ANSWER_TIMEOUT;

/// How many calls are compared between two faults.
const CALLS: usize = 60;
/// The bits of a version that are the clock.
const CLOCK: i64 = (1 << 42) - 1;

struct Comparison {
    real: Box<dyn LockAdapter>,
    model: RowStore,
    /// The model's uid for each real one.
    uids: HashMap<Uid, Uid>,
    servers: Vec<Server>,
    random: Random,
    /// What was tried, with its outcome.
    seen: BTreeSet<String>,
}

fn millis_now() -> Result<i64> {
    Ok(SystemTime::UNIX_EPOCH.elapsed()?.as_millis().try_into()?)
}

async fn ask(store: &mut dyn LockAdapter, call: RecordCall) -> Result<Result<RecordAnswer, RecordErrorKind>> {
    store.carry_out(Effect::Record(RecordEffect::Request(RecordRequest {
        id: OpId(1),
        timeout: ANSWER_TIMEOUT,
        call,
    })));
    loop {
        if let LockReport::Event(Event::Record(RecordEvent::Answered { result, .. })) = store.next_report().await? {
            return match result {
                Err(error) if error.kind != RecordErrorKind::Conflict => bail!("{error:?}"),
                result => Ok(result.map_err(|error| error.kind)),
            };
        }
    }
}

async fn server_of(store: &mut dyn LockAdapter) -> Result<Server> {
    // The first call after a fault may use the connection to the old server.
    ask(store, RecordCall::Read).await.ok();
    let Ok(RecordAnswer::Read { server, .. }) = ask(store, RecordCall::Read).await? else { bail!("no read") };
    Ok(server)
}

impl Comparison {
    async fn with(flags: &[&str]) -> Result<Self> {
        let store = parse_store(&[&["--election", "web"], flags].concat()).map_err(|faults| anyhow!("{faults:?}"))?;
        let timings = Timings::new(TimingsRequest::default()).expect("the default timings are valid");
        let mut real = store.lock(&Identity::new("web"), Nonce(1), &timings)?;
        let server = server_of(&mut *real).await?;
        let (uids, seen) = Default::default();
        Ok(Self { real, model: RowStore::new(server), uids, servers: vec![server], random: Random::seeded(1), seen })
    }

    /// Another server answers, and lacks this many writes.
    async fn change_server(&mut self, timeline: u32, lost: usize) -> Result<()> {
        let server = server_of(&mut *self.real).await?;
        ensure!(server.timeline == timeline && !self.servers.contains(&server), "{server:?} after {:?}", self.servers);
        self.servers.push(server);
        self.model.change_server(server, lost);
        Ok(())
    }

    /// Compares some calls, and a read after each. Returns how many have changed the row.
    async fn play(&mut self) -> Result<usize> {
        let mut written = 0;
        for _ in 0..CALLS {
            let found = self.compare(RecordCall::Read).await?;
            let (what, call) = self.choose_call(found.as_ref());
            let is_written = self.compare(call).await?.is_some();
            self.seen.insert(format!("{what}: {}", if is_written { "written" } else { "conflict" }));
            written += usize::from(is_written);
        }
        Ok(written)
    }

    /// An operator deletes the row. Neither a write nor a call for another server brings it back.
    async fn delete(&mut self, by_operator: impl FnOnce() -> Result<()>) -> Result<()> {
        let last = self.compare(RecordCall::Read).await?.context("there is no row")?;
        by_operator()?;
        self.model.put(None);
        self.compare(RecordCall::Write(Box::new(RecordWrite::over(&last, self.model.server())))).await?;
        for server in self.servers.clone() {
            self.compare(RecordCall::Create(RecordCreation { server, duration: Duration::from_secs(2) })).await?;
        }
        Ok(())
    }

    fn choose_call(&mut self, found: Option<&SharedRecord>) -> (&'static str, RecordCall) {
        let (server, duration) = (self.model.server(), Duration::from_secs(2 + self.random.number_below(3)));
        let earlier_server = self.servers.iter().copied().rev().nth(1);
        let create = |server| RecordCall::Create(RecordCreation { server, duration });
        let Some(found) = found else { return ("create", create(server)) };
        let mut write = RecordWrite::over(found, server);
        let holder = Holder::new(&format!("web-{}", self.random.below(3)));
        let what = match (self.random.below(9), earlier_server) {
            (0, _) => return ("create", create(server)),
            (2, Some(earlier)) => {
                write.server = earlier;
                "write for another server"
            }
            (3, _) => {
                write.version = Revision(write.version.0 - 1);
                "write to an old version"
            }
            (4, _) => {
                write.uid = Uid("00000000-0000-4000-8000-000000000000".into());
                "write to another row"
            }
            (5, _) => {
                write.spec.holder = None;
                "release"
            }
            (6, _) => "write of the same",
            _ => {
                let epoch = Epoch(self.random.number_below(2));
                write.note.term = Some(NotedTerm::new(holder.clone(), epoch, write.version));
                (write.spec.holder, write.spec.duration, write.begins_term) = (Some(holder), Some(duration), true);
                "claim"
            }
        };
        (what, RecordCall::Write(Box::new(write)))
    }

    /// Returns the real record in the answer.
    async fn compare(&mut self, mut call: RecordCall) -> Result<Option<SharedRecord>> {
        let before = millis_now()?;
        let mut truth = ask(&mut *self.real, call.clone()).await?;
        let record = record_in(&mut truth).cloned();
        // The store has read its clock during the call. A version can show when.
        let millis = record.as_ref().map_or(before, |record| record.version.0 & CLOCK).clamp(before, millis_now()?);
        if let RecordCall::Write(write) = &mut call {
            write.uid = self.uids.get(&write.uid).unwrap_or(&write.uid).clone();
        }
        let mut said = self.model.call(&call, WallTime::from_unix_nanos(millis * 1_000_000));
        if let (Some(real), Some(modelled)) = (record_in(&mut truth), record_in(&mut said)) {
            real.uid = self.uids.entry(real.uid.clone()).or_insert_with(|| modelled.uid.clone()).clone();
        }
        ensure!(truth == said, "to {call:#?}\nthe store says {truth:#?}\nand the model {said:#?}");
        Ok(record)
    }

    /// Otherwise the comparison proves little.
    fn ensure_tried(&self, more: &[&str]) -> Result<()> {
        let written = ["create", "claim", "release", "write of the same"].map(|what| format!("{what}: written"));
        let refused = ["create", "write to an old version", "write to another row"];
        let refused = refused.iter().chain(more).map(|what| format!("{what}: conflict"));
        written
            .into_iter()
            .chain(refused)
            .try_for_each(|it| self.seen.get(&it).map(drop).context(format!("never seen: {it}")))
    }
}

fn record_in(answer: &mut Result<RecordAnswer, RecordErrorKind>) -> Option<&mut SharedRecord> {
    match answer.as_mut().ok()? {
        RecordAnswer::Read { record, .. } => record.as_mut(),
        RecordAnswer::Written(record) => Some(record),
    }
}

#[tokio::test]
async fn the_modelled_row_answers_like_postgresql_through_a_restart_and_a_promotion() -> Result<()> {
    let mut first =
        Postgres::start_with(&PostgresOptions { access: &["host all app all trust"], ..Default::default() })?;
    let mut second = first.replica()?;
    let flags = ["--postgres-url", &url_of(&[first.address(), second.address()])];
    let mut both = Comparison::with(&flags).await?;
    both.play().await?;

    first.restart()?;
    both.change_server(1, 0).await?;
    both.play().await?;

    second.catch_up_with(&first)?;
    second.cut_replication()?;
    let lost = both.play().await?;
    ensure!(lost > 0, "no write was lost");
    first.kill9()?;
    second.promote()?;
    both.change_server(2, lost).await?;
    both.play().await?;

    // A leader writes its lost claim again, and the clock of the old server was an hour ahead.
    let found = both.compare(RecordCall::Read).await?.context("there is no row")?;
    let mut write = RecordWrite::over(&found, both.model.server());
    write.note.term.as_mut().context("there was no claim")?.token.0 += 3_600_000;
    both.compare(RecordCall::Write(Box::new(write))).await?;

    both.delete(|| second.sql("DELETE FROM bellwether").map(drop)).await?;
    both.play().await?;
    both.ensure_tried(&["write for another server"])
}

#[tokio::test]
async fn the_modelled_row_answers_like_a_file() -> Result<()> {
    let folder = tempfile::TempDir::new()?;
    let flags = ["--lock-dir", &folder.path().join("lock").display().to_string()];
    let mut both = Comparison::with(&flags).await?;
    both.play().await?;

    both.delete(|| Ok(std::fs::remove_dir_all(folder.path().join("lock"))?)).await?;
    both.play().await?;
    both.ensure_tried(&[])
}
