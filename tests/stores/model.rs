//! The model of `tests/harness/search` passes the same checks as the real stores.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};
use bellwether::stores::parse_store;
use bellwether_election::{LockKind, RecordKind};
use bellwether_locks::{Answer, Call, Capabilities, Failure, WatchReport};
use bellwether_store::{Claims, ClaimsUser, Releases};
use bellwether_types::time::Instant;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
use models::{ClaimStore, StoreKind};
use support::sidecar::{Lock, LockStore};
use tokio::sync::broadcast;

#[derive(Debug)]
struct Model {
    kind: StoreKind,
    store: Mutex<ClaimStore>,
    reports: broadcast::Sender<WatchReport>,
}

fn model(kind: StoreKind) -> Arc<dyn Claims> {
    Arc::new(Model { kind, store: Mutex::new(ClaimStore::new(kind)), reports: broadcast::Sender::new(64) })
}

impl Claims for Model {
    fn capabilities(&self) -> Capabilities {
        self.kind.capabilities()
    }

    fn call(&self, call: Call, _: Duration) -> BoxFuture<'_, Result<Answer, Failure>> {
        let mut store = self.store.lock().expect("no call panics");
        let outcome = store.apply(Instant::from_nanos(0), &call);
        for report in store.take_reports() {
            self.reports.send(report).ok();
        }
        Box::pin(ready(outcome))
    }

    fn watch(&self) -> Releases<'_> {
        let reports = stream::unfold(self.reports.subscribe(), |mut all| async { Some((all.recv().await.ok()?, all)) });
        stream::iter([WatchReport::Began]).chain(reports).boxed()
    }
}

/// What the models assume is what the real store says. Its election and its locks agree on whether it loses writes.
pub fn check_capabilities(store: &LockStore, lock: Lock) -> Result<()> {
    let arguments = store.arguments();
    let arguments: Vec<_> = arguments.iter().map(AsRef::as_ref).chain(["--election", "capabilities"]).collect();
    let store = parse_store(&arguments).map_err(|faults| anyhow!("{faults:?}"))?;
    let modelled = match lock {
        Lock::Etcd | Lock::Queue => StoreKind::Etcd,
        Lock::Lease => StoreKind::Lease,
        Lock::File => StoreKind::File,
        Lock::Postgres => StoreKind::Postgres,
    };
    let stated = store.claims(ClaimsUser::Reader).capabilities();
    assert_eq!(stated, modelled.capabilities());
    assert_eq!(stated.loses_writes(), matches!(store.description().kind(), LockKind::Record(RecordKind::Replicated)));
    Ok(())
}

#[tokio::test]
async fn the_model_of_each_store_keeps_the_contract() -> Result<()> {
    for kind in StoreKind::ALL {
        crate::claims::check_model(model(kind), model(kind)).await.with_context(|| format!("{kind:?}"))?;
    }
    Ok(())
}
