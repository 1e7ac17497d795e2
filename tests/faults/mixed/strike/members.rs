//! How faults strike etcd members, and what operators do to the cluster.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Client, DeleteOptions};
use support::lab::{BlockAction, PacketDirection, PacketPeer};
use support::{DiskStall, Host};

use super::super::heal::{Undo, make_room_after_joining};
use super::super::scene::MEMBERS;
use super::{FaultInjector, InjectionResult};
use crate::access::SIDECAR;
use crate::certificates::{authority, renew_the_servers};
use crate::group::LOCK_KEY;

/// Longer than any trial. A flush that begins while the disk is stalled ends with the stall.
const STALLED_FOR: Duration = Duration::from_secs(600);

impl FaultInjector<'_> {
    /// A member that no fault has hit. It is not the etcd leader, if there is another choice.
    pub(super) async fn follower(&mut self) -> Result<usize> {
        let leader = self.scene.etcd.leader().await.ok().flatten();
        let free: Vec<_> = (0..MEMBERS).filter(|member| !self.taken.members.contains(member)).collect();
        let followers: Vec<_> = free.iter().copied().filter(|member| Some(*member) != leader).collect();
        let member = self.random.one_of(if followers.is_empty() { &free } else { &followers });
        self.taken.members.push(member);
        Ok(member)
    }

    /// The etcd leader. If it was hit already, or if there is no leader to be seen after another fault, this is any
    /// member that no fault has hit.
    pub(super) async fn etcd_leader(&mut self) -> Result<usize> {
        match self.scene.etcd.leader().await.ok().flatten() {
            Some(leader) if !self.taken.members.contains(&leader) => {
                self.taken.members.push(leader);
                Ok(leader)
            }
            Some(_) | None => self.follower().await,
        }
    }

    pub(super) fn member_host(&self, member: usize) -> Result<Host> {
        Ok(self.scene.etcd.host(member).context("every member has a host")?.clone())
    }

    pub(super) fn member_killed(&mut self, member: usize) -> InjectionResult {
        self.scene.etcd.kill(member);
        if self.random.below(3) == 0 {
            self.scene.etcd.restart(member)?;
            return Ok((format!("etcd-{member}, started again at once"), Vec::new()));
        }
        Ok((format!("etcd-{member}"), vec![Undo::StartMember(member)]))
    }

    pub(super) fn member_stopped(&mut self, member: usize) -> InjectionResult {
        self.scene.etcd.freeze(member)?;
        Ok((format!("etcd-{member}"), vec![Undo::ThawMember(member)]))
    }

    pub(super) fn member_cut_off(&mut self, member: usize) -> InjectionResult {
        let host = self.member_host(member)?;
        if self.random.below(2) == 0 {
            host.isolate(BlockAction::Drop)?;
            return Ok((format!("etcd-{member}, from everybody"), vec![Undo::Open(host)]));
        }
        for other in (0..MEMBERS).filter(|other| *other != member) {
            host.cut_off_from(&self.member_host(other)?, BlockAction::Drop)?;
        }
        Ok((format!("etcd-{member}, from the members"), vec![Undo::Open(host)]))
    }

    pub(super) fn member_unplugged(&mut self) -> InjectionResult {
        let free: Vec<_> = (0..MEMBERS).filter(|member| !self.taken.members.contains(member)).collect();
        let member = self.random.one_of(&free);
        self.taken.members.push(member);
        let host = self.member_host(member)?;
        host.unplug()?;
        Ok((format!("etcd-{member}"), vec![Undo::PlugIn(host)]))
    }

    pub(super) async fn etcd_leader_one_way(&mut self, way: PacketDirection) -> InjectionResult {
        let member = self.etcd_leader().await?;
        let host = self.member_host(member)?;
        for other in (0..MEMBERS).filter(|other| *other != member) {
            host.block(&PacketPeer::Host(self.member_host(other)?), way, BlockAction::Drop)?;
        }
        Ok((format!("etcd-{member}"), vec![Undo::Open(host)]))
    }

    pub(super) async fn etcd_leader_reset(&mut self) -> InjectionResult {
        let member = self.etcd_leader().await?;
        let host = self.member_host(member)?;
        host.isolate(BlockAction::Reset)?;
        Ok((format!("etcd-{member}"), vec![Undo::Open(host)]))
    }

    pub(super) async fn etcd_leader_stalled(&mut self) -> InjectionResult {
        let member = self.etcd_leader().await?;
        let pid = self.scene.etcd.pid(member).context("the etcd leader is not running")?;
        let stall = DiskStall::begin(pid, STALLED_FOR)?;
        Ok((format!("etcd-{member}"), vec![Undo::EndStall(stall)]))
    }

    pub(super) fn quorum_lost(&mut self) -> (String, Vec<Undo>) {
        let alive = self.random.below(MEMBERS);
        let dead: Vec<_> = (0..MEMBERS).filter(|member| *member != alive).collect();
        let undo = dead
            .iter()
            .filter(|member| !self.taken.members.contains(member))
            .map(|member| {
                self.scene.etcd.kill(*member);
                Undo::StartMember(*member)
            })
            .collect();
        self.taken.members.extend(&dead);
        (format!("etcd-{} and etcd-{}", dead[0], dead[1]), undo)
    }

    pub(super) async fn member_wiped(&mut self) -> InjectionResult {
        let member = self.random.below(MEMBERS);
        self.scene.etcd.wipe_member(member).await?;
        make_room_after_joining(member, self.scene).await?;
        Ok((format!("etcd-{member}"), Vec::new()))
    }

    pub(super) async fn member_added(&mut self) -> InjectionResult {
        let spare = self.scene.spare.clone();
        let (member, id) = self.scene.etcd.add_learner(Some(&spare)).await?;
        self.scene.etcd.promote(id).await?;
        make_room_after_joining(member, self.scene).await?;
        Ok((format!("etcd-{member}"), vec![Undo::RemoveMember(member)]))
    }

    pub(super) async fn server_certificate_rotated(&mut self) -> InjectionResult {
        let etcd = &mut self.scene.etcd;
        renew_the_servers(etcd, authority(etcd)?, MEMBERS)?;
        for member in 0..MEMBERS {
            etcd.kill(member);
            etcd.restart(member)?;
            etcd.wait_until_ready().await?;
        }
        Ok(("all members".to_owned(), Vec::new()))
    }

    pub(super) async fn tokens_forgotten(&mut self) -> InjectionResult {
        let [user, password] = SIDECAR;
        self.scene.etcd.ask(async |mut client| Ok(client.user_change_password(user, password).await?)).await?;
        Ok(("of every sidecar".to_owned(), Vec::new()))
    }

    pub(super) async fn compacted(&mut self) -> InjectionResult {
        let etcd = &self.scene.etcd;
        let read = etcd.ask(async |mut client| Ok(client.get("revision", None).await?)).await?;
        let revision = read.header().context("an answer without a header")?.revision();
        etcd.ask(async |mut client| Ok(client.compact(revision, None).await?)).await?;
        for member in 0..MEMBERS {
            etcd.defragment(member).await?;
        }
        Ok((format!("revision {revision}"), Vec::new()))
    }

    pub(super) async fn no_space(&mut self) -> InjectionResult {
        self.scene.etcd.fill_up().await?;
        Ok(("all members".to_owned(), vec![Undo::MakeRoom]))
    }

    pub(super) async fn key_deleted(&mut self) -> InjectionResult {
        let whom = self.scene.leader().map_or("nobody".to_owned(), |leader| self.described(leader));
        let options = DeleteOptions::new().with_prev_key();
        let delete = async |mut client: Client| Ok(client.delete(LOCK_KEY, Some(options.clone())).await?);
        let deleted = self.scene.etcd.ask(delete).await?;
        let Some(lock) = deleted.prev_kvs().first() else { return Ok(self.missed("the lock is free")) };
        self.taken.locks.push(lock.create_revision().try_into()?);
        Ok((format!("of {whom}"), Vec::new()))
    }

    pub(super) async fn lease_revoked(&mut self) -> InjectionResult {
        let whom = self.scene.leader().map_or("nobody".to_owned(), |leader| self.described(leader));
        let held = self.scene.etcd.ask(async |mut client| Ok(client.get(LOCK_KEY, None).await?)).await?;
        let Some(lock) = held.kvs().first() else { return Ok(self.missed("the lock is free")) };
        let lease = lock.lease();
        self.scene.etcd.ask(async |mut client| Ok(client.lease_revoke(lease).await?)).await?;
        self.taken.locks.push(lock.create_revision().try_into()?);
        Ok((format!("of {whom}"), Vec::new()))
    }
}
