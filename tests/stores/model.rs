//! The model of `tests/lock-proof` passes the same checks as the real stores.

use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Context as _, Result};
use bellwether::election::Instant;
use bellwether::stores::contract::{Claims, Releases};
use bellwether_core::locks::{Answer, Call, Failure, StoreKind, WatchReport};
use bellwether_core::model::ClaimStore;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, stream};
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
    fn kind(&self) -> StoreKind {
        self.kind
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

#[tokio::test]
async fn the_model_of_each_store_keeps_the_contract() -> Result<()> {
    for kind in [StoreKind::Etcd, StoreKind::Lease, StoreKind::File, StoreKind::Postgres] {
        crate::claims::check_model(model(kind), model(kind)).await.with_context(|| format!("{kind:?}"))?;
    }
    Ok(())
}
