//! One suite for all stores: the contract of `crates/store`, `bellwether status`, and `bellwether lock`.
//!
//! A server takes seconds to start, so each store has one test that checks all claims.

mod claims;
mod emptied_holder;
mod epochs;
mod force_release;
mod foreign_records;
mod job_pods;
mod late_responses;
mod migration;
mod model;
mod name_servers;
mod old_etcd;
mod oversized;
mod records;
mod set_up;
mod silence;
mod status;
mod term_ends;
mod waiting;
mod watch;
mod workers;

use std::sync::Arc;

use anyhow::Result;
use support::sidecar::{Lock, LockStore};
use tokio::task::spawn_blocking;

async fn keeps_the_contract(lock: Lock) -> Result<()> {
    let store = Arc::new(LockStore::start(lock).await?);
    model::check_capabilities(&store, lock)?;
    set_up::check_empty_store(&store, lock).await?;
    status::check(&store, lock)?;
    if !matches!(lock, Lock::Etcd | Lock::Queue) {
        emptied_holder::check(&store)?;
    }
    records::check(&store).await?;
    claims::check(&store).await?;
    epochs::check(&store, lock).await?;
    // These checks mostly wait for timers, and each has its own election. So they run at the same time.
    let (for_workers, for_job_pods) = (Arc::clone(&store), Arc::clone(&store));
    let workers = spawn_blocking(move || workers::check(&for_workers, lock));
    let job_pods = spawn_blocking(move || job_pods::check(&for_job_pods));
    let term_ends = [term_ends::check, term_ends::check_with_deputy].map(|check| {
        let store = Arc::clone(&store);
        spawn_blocking(move || check(&store, lock))
    });
    waiting::check(&store, lock).await?;
    workers.await??;
    job_pods.await??;
    for check in term_ends {
        check.await??;
    }
    migration::check(&store)?;
    foreign_records::check(&store, lock).await?;
    set_up::check(&store, lock)
}

#[tokio::test]
async fn etcd_keeps_the_contract() -> Result<()> {
    keeps_the_contract(Lock::Etcd).await
}

#[tokio::test]
async fn a_queue_in_etcd_keeps_the_contract() -> Result<()> {
    keeps_the_contract(Lock::Queue).await
}

#[tokio::test]
async fn leases_keep_the_contract() -> Result<()> {
    keeps_the_contract(Lock::Lease).await
}

#[tokio::test]
async fn postgres_keeps_the_contract() -> Result<()> {
    keeps_the_contract(Lock::Postgres).await
}

#[tokio::test]
async fn files_keep_the_contract() -> Result<()> {
    keeps_the_contract(Lock::File).await
}
