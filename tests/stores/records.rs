//! Records by name.

use anyhow::{Context as _, Result, anyhow, ensure};
use bellwether::stores::parse_store;
use bellwether_election::RecordSpec;
use bellwether_jobs::JobName;
use bellwether_store::{ConditionalWrite, Records, StoreCall, StoreError, WritePurpose};
use bellwether_types::records::{Unchanged, Version};
use bellwether_types::time::WallTime;
use futures_util::future::try_join_all;
use serde_json::{Value, json};
use support::PATIENCE;
use support::sidecar::LockStore;
use tokio::time::timeout;

/// The records of one election, as one process has them.
struct Client(Box<dyn Records>);

fn name(text: &str) -> JobName {
    JobName::parse(text).expect("the name is valid")
}

/// Repeats a call that changes nothing while a busy machine misses its time limit.
async fn patiently<'a, T>(call: impl Fn() -> StoreCall<'a, T>) -> Result<T> {
    let repeat = async {
        loop {
            match call().await {
                Err(StoreError::Unavailable(_)) => tokio::task::yield_now().await,
                result => return result,
            }
        }
    };
    Ok(timeout(PATIENCE, repeat).await??)
}

impl Client {
    fn new(store: &LockStore, election: &str) -> Result<Self> {
        let arguments = [&["--election", election], &store.arguments()[..]].concat();
        Ok(Self(parse_store(&arguments).map_err(|faults| anyhow!("{faults:?}"))?.records()))
    }

    /// The condition for the next write, and the value.
    async fn read(&self, record: &str) -> Result<(Unchanged, Option<u64>)> {
        let record = name(record);
        let found = patiently(|| self.0.read(&record)).await?;
        let content = found.stored.as_ref().map(|stored| serde_json::from_slice::<Value>(&stored.content));
        Ok((found.unchanged(), content.transpose()?.and_then(|content| content["value"].as_u64())))
    }

    /// No two writes of a record may have the same value. So a read shows what has become of one without an answer.
    async fn replace(&self, record: &str, unchanged: &Unchanged, value: u64) -> Result<Option<Version>> {
        let at = Some(WallTime::from_unix_nanos(0));
        let write = ConditionalWrite {
            unchanged: unchanged.clone(),
            content: json!({ "value": value }).to_string(),
            shown: RecordSpec { acquired: at, renewed: at, ..RecordSpec::default() },
            purpose: WritePurpose::Claim,
        };
        let named = name(record);
        match self.0.replace(&named, &write).await {
            Err(StoreError::Unavailable(_)) => patiently(|| self.0.replace(&named, &write)).await?,
            answered => return Ok(answered?),
        };
        let (now, found) = self.read(record).await?;
        Ok(now.version.filter(|_| found == Some(value)))
    }

    async fn set(&self, record: &str, value: u64) -> Result<Version> {
        self.replace(record, &self.read(record).await?.0, value).await?.context("nobody else writes")
    }

    async fn delete(&self, record: &str, version: &Version) -> Result<bool> {
        let named = name(record);
        let before = self.read(record).await?.1;
        match self.0.delete(&named, version).await {
            Err(StoreError::Unavailable(_)) => patiently(|| self.0.delete(&named, version)).await?,
            answered => return Ok(answered?),
        };
        Ok(self.read(record).await?.1 != before)
    }

    async fn names(&self) -> Result<Vec<String>> {
        let mut names: Vec<_> = patiently(|| self.0.list()).await?.iter().map(|(name, _)| name.to_string()).collect();
        let mut only_names: Vec<_> = patiently(|| self.0.names()).await?.iter().map(JobName::to_string).collect();
        names.sort();
        only_names.sort();
        assert_eq!(names, only_names);
        Ok(names)
    }
}

pub async fn check(store: &LockStore) -> Result<()> {
    let (one, other) = (Client::new(store, "records")?, Client::new(store, "records")?);
    a_write_replaces_only_the_version_that_it_names(&one, &other).await.context("replace")?;
    a_deletion_removes_only_its_version_and_no_version_returns(&one, &other).await.context("delete")?;
    of_writers_at_the_same_time_one_succeeds(store).await.context("racing writers")?;
    a_list_has_the_records_of_its_election_only(store).await.context("list")
}

async fn a_write_replaces_only_the_version_that_it_names(one: &Client, other: &Client) -> Result<()> {
    let (absent, value) = one.read("write").await?;
    assert_eq!((&absent.version, value), (&None, None));
    let created = other.replace("write", &absent, 1).await?;
    assert!(created.is_some() && one.replace("write", &absent, 2).await?.is_none());
    let (first, value) = one.read("write").await?;
    assert_eq!((&first.version, value), (&created, Some(1)));
    let replaced = other.replace("write", &first, 3).await?;
    assert!(replaced.is_some() && one.replace("write", &first, 4).await?.is_none());
    // This client has never read that version.
    assert!(one.replace("write", &Unchanged { version: replaced, ..first }, 5).await?.is_some());
    assert_eq!(other.read("write").await?.1, Some(5));
    Ok(())
}

async fn a_deletion_removes_only_its_version_and_no_version_returns(one: &Client, other: &Client) -> Result<()> {
    let (old, current) = (one.set("delete", 1).await?, other.set("delete", 2).await?);
    assert!(!one.delete("delete", &old).await?);
    let (before, value) = one.read("delete").await?;
    assert_eq!(value, Some(2));
    assert!(other.delete("delete", &current).await? && !other.delete("delete", &current).await?);
    assert!(one.replace("delete", &before, 3).await?.is_none(), "a deleted record stays deleted");
    assert_eq!(one.read("delete").await?.0.version, None);
    let again = one.set("delete", 4).await?;
    assert!(again != old && again != current);
    assert!(other.replace("delete", &before, 5).await?.is_none() && !other.delete("delete", &current).await?);
    assert_eq!(other.read("delete").await?.1, Some(4));
    Ok(())
}

/// They create the record, replace it, and create it again after its deletion.
async fn of_writers_at_the_same_time_one_succeeds(store: &LockStore) -> Result<()> {
    let clients = (0..4).map(|_| Client::new(store, "records")).collect::<Result<Vec<_>>>()?;
    for round in 0..3 {
        let (unchanged, _) = clients[0].read("race").await?;
        let writes = clients.iter().zip(10 * round..).map(|(client, value)| client.replace("race", &unchanged, value));
        let written: Vec<_> = try_join_all(writes).await?.into_iter().flatten().collect();
        assert_eq!(written.len(), 1, "round {round}");
        assert_eq!(clients[0].read("race").await?.0.version.as_ref(), written.first());
        ensure!(round != 1 || clients[0].delete("race", &written[0]).await?);
    }
    Ok(())
}

async fn a_list_has_the_records_of_its_election_only(store: &LockStore) -> Result<()> {
    let (ours, theirs) = (Client::new(store, "list")?, Client::new(store, "list.b")?);
    assert_eq!(ours.names().await?, [""; 0]);
    let longest = "x".repeat(63);
    for record in ["a_b", "a-b", &longest] {
        ours.set(record, 1).await?;
    }
    assert!(ours.delete("gone", &ours.set("gone", 1).await?).await?);
    theirs.set("c", 1).await?;
    assert_eq!(ours.names().await?, ["a-b", "a_b", &longest]);
    assert_eq!(theirs.names().await?, ["c"]);
    Ok(())
}
