//! The calls that name a deputy, and its release.

use std::time::Duration;

use anyhow::{Result, bail};
use bellwether_election::NamedDeputy;
use bellwether_election::etcd::{Body, Call, CandidateRecord, ClaimGuard};
use bellwether_types::ids::{DeputyId, Identity, LeaseId, MachineId, Revision};

use super::{LEASE, LONG, OTHER};
use crate::tested_etcd::TestedEtcd;
use crate::trace::{Trace, expect_answer, grant, record, register};

fn appoint(token: Revision, replaces: Revision, names: bool) -> Call {
    let deputy = names.then(|| NamedDeputy {
        id: DeputyId(9),
        identity: Identity::new("web-1"),
        machine: MachineId(1),
        lacks_store: true,
    });
    Call::Appoint { lease: LEASE, token, replaces, record: CandidateRecord { deputy, ..record(true) } }
}

fn release(lease: LeaseId, token: Revision, version: Revision) -> Call {
    Call::ReleaseFor { leader: Identity::new("web-0"), lease, token, version }
}

pub async fn of_a_dismissal_and_a_release_only_the_first_succeeds(
    etcd: &mut impl TestedEtcd,
    trace: &mut Trace,
) -> Result<()> {
    trace.set_base(etcd, 0).await?;
    expect_answer(etcd, "web-0", 0, grant(LEASE, LONG)).await?;
    let place = expect_answer(etcd, "web-0", 0, register(LEASE)).await?.header.revision;
    let guard = Some(ClaimGuard { place, ttl: Duration::from_secs(LONG) });
    let won = expect_answer(etcd, "web-0", 0, Call::Claim { lease: LEASE, record: record(true), guard }).await?;
    let Body::Claimed { won: true, .. } = won.body else { bail!("{won:?}") };
    let at = |writes: i64| Revision(won.header.revision.0 + writes);
    let token = at(0);
    for (who, call) in [
        ("web-0", appoint(at(-1), at(0), true)),
        ("web-0", appoint(token, at(0), true)),
        ("web-0", appoint(token, at(0), false)),
        ("web-1", Call::ReadLeader(Identity::new("web-0"))),
        ("web-0", appoint(token, at(1), false)),
        ("web-1", release(LEASE, token, at(1))),
        ("web-0", appoint(token, at(2), true)),
        ("web-1", release(OTHER, token, at(3))),
        ("web-1", release(LEASE, at(1), at(3))),
        ("web-1", release(LEASE, token, at(3))),
        ("web-0", appoint(token, at(3), false)),
        // The leader's key exists again, but its term is over.
        ("web-0", register(LEASE)),
        ("web-0", appoint(token, at(5), false)),
        // The next leader releases by itself. Its candidate key goes only with its lock key.
        ("web-0", Call::Claim { lease: LEASE, record: record(true), guard: None }),
        ("web-0", Call::DeleteLock { create_revision: token, lease: LEASE, leaves_line: true }),
        ("web-0", Call::DeleteLock { create_revision: at(6), lease: LEASE, leaves_line: true }),
    ] {
        trace.call(etcd, who, 0, call).await?.ok();
        trace.call(etcd, "web-0", 0, Call::Confirm).await?.ok();
    }
    Ok(())
}
