//! Which keys count as those of the other layout, and what a user with few permissions sees.

use anyhow::{Result, bail};
use bellwether_election::etcd::{Blockers, Body, Call, Layout, MovedKeys};
use bellwether_store_etcd::{AuthConfig, EtcdConfig, PasswordSource};
use bellwether_types::ids::{Epoch, LeaseId};
use etcd_client::{LeaseGrantOptions, Permission};

use crate::harness::{Adapter, CALL_TIMEOUT, LEASE, LOCK, ME, TTL, lock_key, plain, read_election, server};

async fn blockers(adapter: &mut Adapter) -> Result<Blockers> {
    match adapter.call(Call::Confirm).await?.body {
        Body::Confirmed { blockers, .. } => Ok(blockers),
        other => bail!("{other:?}"),
    }
}

#[tokio::test]
async fn only_a_key_that_is_named_after_its_lease_belongs_to_a_queue() -> Result<()> {
    let server = server().await?;
    let (mut adapter, mut client) = (Adapter::of(&server)?, server.any_client().await?);
    adapter.claim(LEASE).await?;
    for name in ["db", "db/candidates/web-0", "10", "once/report"] {
        server.put(&format!("{LOCK}/{name}"), "", LEASE.0).await?;
    }
    for lease in [0x1, i64::MAX, 0xaff, 0xb, 0xcaff, 0xcb, 0xfff] {
        assert_eq!(blockers(&mut adapter).await?, Blockers::default());
        client.lease_grant(600, Some(LeaseGrantOptions::new().with_id(lease))).await?;
        server.put(&format!("{LOCK}/{lease:x}"), "", lease).await?;
        assert!(blockers(&mut adapter).await?.other_layout, "{lease:x}");
        server.revoke(lease).await?;
    }
    Ok(())
}

#[tokio::test]
async fn permissions_for_the_keys_of_the_election_are_enough() -> Result<()> {
    const PASSWORD: &str = "correct horse";
    let mut server = server().await?;
    server.add_user("queue", PASSWORD, &format!("{LOCK}/")).await?;
    server.add_user("key", PASSWORD, &format!("{LOCK}/candidates/")).await?;
    for key in [LOCK.to_owned(), format!("{LOCK}/announced")] {
        server.any_client().await?.role_grant_permission("key", Permission::read_write(key)).await?;
    }
    server.enable_auth().await?;
    let config = |user: &str| {
        let auth = AuthConfig { user: user.to_owned(), password: PasswordSource::Given(PASSWORD.to_owned()) };
        EtcdConfig { auth: Some(auth), ..plain(server.endpoints()) }
    };
    let mut adapter = Adapter::new(&config("key"), ME)?;
    read_election(&config("queue"), &lock_key().with(Layout::Queue), CALL_TIMEOUT).await?;
    assert_eq!(adapter.guarded_claim(LEASE).await?, (true, None));
    adapter.call(Call::MarkReset { epoch: Epoch(3) }).await?;
    assert_eq!(blockers(&mut adapter).await?.reset_in, Some(Epoch(3)));
    Ok(())
}

/// Claims, moves and releases the lock, although the key `held` cannot be written.
async fn leads_without_held(adapter: &mut Adapter) -> Result<()> {
    assert_eq!(adapter.guarded_claim(LEASE).await?, (true, None));
    let Body::Confirmed { lock: Some(lock), .. } = adapter.call(Call::Confirm).await?.body else { bail!("no lock") };
    let (token, to) = (lock.create_revision, LeaseId(4712));
    adapter.call(Call::Hold { lease: LEASE, token, ttl: TTL }).await?;
    adapter.grant(to, TTL).await?;
    let keys = MovedKeys { lock: Some((token, token)), candidate: Some(token) };
    adapter.call(Call::Move { from: LEASE, to, ttl: TTL, keys }).await?;
    adapter.call(Call::DeleteLock { create_revision: token, lease: to, leaves_line: false }).await?;
    let after = adapter.call(Call::Confirm).await?.body;
    assert!(matches!(after, Body::Confirmed { lock: None, .. }), "{after:?}");
    Ok(())
}

#[tokio::test]
async fn a_user_who_may_only_read_the_held_key_leads_without_it() -> Result<()> {
    const PASSWORD: &str = "correct horse";
    let mut server = server().await?;
    server.add_user("key", PASSWORD, &format!("{LOCK}/candidates/")).await?;
    for permission in [Permission::read_write(LOCK), Permission::read(format!("{LOCK}/")).with_prefix()] {
        server.any_client().await?.role_grant_permission("key", permission).await?;
    }
    server.enable_auth().await?;
    let auth = AuthConfig { user: "key".to_owned(), password: PasswordSource::Given(PASSWORD.to_owned()) };
    leads_without_held(&mut Adapter::new(&EtcdConfig { auth: Some(auth), ..plain(server.endpoints()) }, ME)?).await
}

#[tokio::test]
async fn another_programs_key_named_held_blocks_nothing_and_stays() -> Result<()> {
    let (server, key) = (server().await?, format!("{LOCK}/held"));
    server.put(&key, "web-7", 0).await?;
    leads_without_held(&mut Adapter::of(&server)?).await?;
    assert_eq!(server.any_client().await?.get(key, None).await?.kvs()[0].value(), b"web-7");
    Ok(())
}
