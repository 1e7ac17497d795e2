//! The steps that end a fault.

use std::time::Duration;

use anyhow::{Context as _, Result};
use support::{DiskStall, Host, Moment, Starvation};

use super::scene::{QUOTA_BYTES, TestBed};

/// How long a sidecar may take to exit after SIGTERM while etcd is unreachable: the drain and the release. The sidecar
/// limits the duration of both.
const EXIT_TIMEOUT: Duration = Duration::from_secs(30);
/// How long an operator's step is repeated. The cluster may be in an election.
const OPERATOR_TIMEOUT: Duration = Duration::from_secs(30);

/// Far below the quota, and far above the size of a store that was not filled up.
const SMALL_STORE_BYTES: i64 = QUOTA_BYTES / 4;

/// A step that ends a fault or a part of it.
#[derive(Debug)]
pub enum Undo {
    /// The sidecar was killed or got SIGTERM.
    StartSidecar(usize),
    /// The sidecar was stopped (SIGSTOP).
    ThawSidecar(usize),
    /// The firewall of the host has rules.
    Open(Host),
    /// The link of the host is down.
    PlugIn(Host),
    /// The proxies of this sidecar do more than forward.
    HealProxies(usize),
    /// The member was killed.
    StartMember(usize),
    /// The member was stopped (SIGSTOP).
    ThawMember(usize),
    /// The member was added.
    RemoveMember(usize),
    /// The store is full.
    MakeRoom,
    /// The sidecar gets too little processor time.
    Feed(Starvation),
    /// The wall clock of the sidecar is wrong.
    SetClock(usize),
    /// A member's disk is stalled.
    EndStall(DiskStall),
}

impl Undo {
    /// Whether the step needs a working cluster. Such steps come after those that repair the cluster.
    pub const fn needs_a_quorum(&self) -> bool {
        match self {
            Self::RemoveMember(_) | Self::MakeRoom => true,
            Self::StartSidecar(_)
            | Self::ThawSidecar(_)
            | Self::Open(_)
            | Self::PlugIn(_)
            | Self::HealProxies(_)
            | Self::StartMember(_)
            | Self::ThawMember(_)
            | Self::Feed(_)
            | Self::SetClock(_)
            | Self::EndStall(_) => false,
        }
    }

    async fn carry_out(self, scene: &mut TestBed) -> Result<()> {
        match self {
            Self::StartSidecar(place) => start_sidecar(scene, place),
            Self::ThawSidecar(place) => scene.stations[place].sidecar.thaw(),
            Self::Open(host) => host.open(),
            Self::PlugIn(host) => host.plug_in(),
            Self::HealProxies(place) => {
                scene.stations[place].proxies.iter().for_each(support::Proxy::heal);
                Ok(())
            }
            Self::StartMember(member) => scene.etcd.restart(member),
            Self::ThawMember(member) => scene.etcd.thaw(member),
            Self::RemoveMember(member) => scene.etcd.remove_member(member).await,
            Self::MakeRoom => make_room(scene).await,
            Self::Feed(starved) => starved.end(),
            Self::SetClock(place) => scene.stations[place].clock.set_ahead_by(0),
            Self::EndStall(stall) => stall.end(),
        }
    }
}

fn start_sidecar(scene: &mut TestBed, place: usize) -> Result<()> {
    let station = &mut scene.stations[place];
    station.sidecar.wait_exit(EXIT_TIMEOUT).with_context(|| station.log().join("\n"))?;
    station.restart()
}

async fn make_room(scene: &TestBed) -> Result<()> {
    let deadline = Moment::now().after(OPERATOR_TIMEOUT);
    loop {
        match scene.etcd.make_room().await {
            Ok(()) => return Ok(()),
            Err(error) if deadline.passed() => return Err(error),
            Err(_not_yet) => {}
        }
    }
}

/// Makes room again after a member has joined, if its store is large. A new member applies the history from its
/// beginning. If the store was full at some time, the store of the new member is full now, and the member raises the
/// alarm again.
///
/// # Errors
/// When the member does not answer, or no room can be made.
pub async fn make_room_after_joining(member: usize, scene: &TestBed) -> Result<()> {
    let size = scene.etcd.client(member).await?.status().await?.db_size();
    if size > SMALL_STORE_BYTES { make_room(scene).await } else { Ok(()) }
}

/// Carries out all steps. Stops at the first failure.
///
/// # Errors
/// When a step fails, with the name of the step.
pub async fn heal(undo: Vec<Undo>, scene: &mut TestBed) -> Result<()> {
    for step in undo {
        let what = format!("{step:?}");
        step.carry_out(scene).await.with_context(|| format!("cannot end the fault: {what}"))?;
    }
    Ok(())
}
