//! The faults of hosts and of etcd's members, and what operators do to the cluster.

use std::time::Duration;

use anyhow::{Context as _, Result};
use etcd_client::{Compare, CompareOp, DeleteOptions, KeyValue, Txn, TxnOp};
use nix::sys::signal::Signal;

use super::{Etcd, MEMBERS, QUOTA_BYTES, SIDECARS, line, lock_key};
use crate::etcd::security::{SIDECAR, authority, renew_the_clients, renew_the_servers};
use crate::lab::BlockAction::{self, Drop, Reset};
use crate::lab::PacketDirection::{self, In, Out};
use crate::lab::PacketPeer;
use crate::rig::common::{self, of_sidecar};
use crate::rig::fault::Leaderless::{Expiry, Interruption, LateExpiry, Unnoticed, WhileItLasts};
use crate::rig::fault::{
    Area, BEYOND_THE_LEASE, Lasts, MET_BY_ALL, Needs, OUTAGE, OVER, RENEWALS, SHORT_OR_LONG, UNANSWERED,
};
use crate::rig::{Fault, block_on};
use crate::sidecar::Lock;
use crate::{Direction, DiskStall, Flow, Host, Wait};

type Rig = crate::rig::Rig<Etcd>;

/// Longer than any trial. A flush that begins while the disk is stalled ends with the stall.
const STALLED_FOR: Duration = Duration::from_secs(600);
/// Far below the quota, and far above the size of a store that was not filled up.
const SMALL_STORE_BYTES: i64 = QUOTA_BYTES / 4;

pub fn of_hosts() -> Vec<Fault<Etcd>> {
    let wall =
        |ways, action| move |rig: &mut Rig, it| block(rig, &host_of(rig, it), &[PacketPeer::Everybody], ways, action);
    let unplugged = |rig: &mut Rig, it| unplug(rig, host_of(rig, it));
    let dead_watch = "the heir receives no more watch events, and the leader is terminated";
    vec![
        of_sidecar("sidecar cut off", OUTAGE, Expiry, "firewall drops everything both ways", wall(&[In, Out], Drop)),
        of_sidecar("sidecar unheard", OUTAGE, Expiry, "firewall drops what it sends", wall(&[Out], Drop)),
        of_sidecar("sidecar deaf", UNANSWERED, LateExpiry, "firewall drops what is sent to it", wall(&[In], Drop)),
        of_sidecar("sidecar reset", OUTAGE, Expiry, "firewall answers with resets", wall(&[In, Out], Reset)),
        of_sidecar("sidecar unplugged", OUTAGE, Expiry, "the link of its host is taken down", unplugged),
        Fault::new("watch silently dead", (Area::Sidecar, OVER, Interruption), dead_watch, silence_watch),
    ]
}

pub fn of_members() -> Vec<Fault<Etcd>> {
    use Target::{Any, Follower, Leader};
    let one_way = |ways| move |rig: &mut Rig, it| block(rig, &member_host(rig, it), &others(rig, it), ways, Drop);
    let reset = |rig: &mut Rig, it| block(rig, &member_host(rig, it), &[PacketPeer::Everybody], &[In, Out], Reset);
    let unplugged = |rig: &mut Rig, it| unplug(rig, member_host(rig, it));
    let killed = "SIGKILL; started again, in one of three cases at once";
    let walled = "firewall cuts it off, from the other members or from all hosts";
    let quorum = (Area::Store, RENEWALS, WhileItLasts);
    vec![
        Follower.fault("member killed", SHORT_OR_LONG, killed, kill),
        Follower.fault("member stopped", OUTAGE, "SIGSTOP, SIGCONT", freeze),
        Follower.fault("member cut off", OUTAGE, walled, cut_off),
        Any.fault("member unplugged", OUTAGE, "the link of its host is taken down", unplugged),
        Leader.fault("etcd leader killed", SHORT_OR_LONG, killed, kill),
        Leader.fault("etcd leader stopped", OUTAGE, "SIGSTOP, SIGCONT", freeze),
        Leader.fault("etcd leader paused", BEYOND_THE_LEASE, "the same, for longer than a lease", freeze),
        Leader.fault("etcd leader cut off", OUTAGE, walled, cut_off),
        Leader.fault("etcd leader unheard", OUTAGE, "firewall drops what it sends to the members", one_way(&[Out])),
        Leader.fault("etcd leader deaf", OUTAGE, "firewall drops what the members send to it", one_way(&[In])),
        Leader.fault("etcd leader reset", OUTAGE, "firewall answers with resets", reset),
        Leader.fault("etcd leader disk stalled", BEYOND_THE_LEASE, "its fdatasync hangs (strace)", stall),
        Fault::new("quorum lost", quorum, "two members are killed; started again", lose_quorum),
    ]
}

pub fn of_operators() -> Vec<Fault<Etcd>> {
    let [brief, quiet] = [Interruption, Unnoticed].map(|leaderless| (Area::Store, OVER, leaderless));
    let [long, long_quiet] = [Interruption, Unnoticed].map(|leaderless| (Area::Store, MET_BY_ALL, leaderless));
    let blocking = (Area::Store, OVER, WhileItLasts);
    let of_clients = (Area::Sidecar, OVER, Unnoticed);
    let secured = [
        Fault::new("client certificate rotated", of_clients, "a new one, SIGHUP to every sidecar", rotate_clients),
        Fault::new("server certificate rotated", brief, "a new one, each member restarts in turn", rotate_servers),
        Fault::new("tokens forgotten", long_quiet, "the sidecars' password is set again", forget_tokens),
    ];
    let open = [
        Fault::new("member wiped", brief, "a member loses its data, is removed and added again", wipe_member),
        Fault::new("member added", long, "a fourth member joins, and is removed again", add_member),
        Fault::new("compacted", quiet, "compaction to the newest revision, defragmentation of each member", compact),
        Fault::new("no space", long_quiet, "the quota is filled up; room is made and the alarm disarmed", fill_up),
        Fault::new("key deleted", brief, "an operator deletes the lock key", delete_key),
        Fault::new(
            "key overwritten",
            blocking,
            "an operator writes the lock key without a lease; deleted",
            overwrite_key,
        ),
        Fault::new("lease revoked", brief, "an operator revokes the leader's lease", revoke_lease),
    ];
    open.into_iter().chain(secured.map(|fault| fault.needing(Needs::Authentication))).collect()
}

/// The member that a fault prefers. It takes another one if a fault has hit that one, or there is no leader.
#[derive(Clone, Copy)]
enum Target {
    Leader,
    Follower,
    Any,
}

impl Target {
    fn fault(
        self,
        name: &str,
        lasts: Lasts,
        means: &'static str,
        strike: impl Fn(&mut Rig, usize) -> Result<()> + 'static,
    ) -> Fault<Etcd> {
        Fault::new(name, (Area::Member, lasts, Interruption), means, move |rig: &mut Rig| {
            let leader = block_on(rig.scenario.cluster.leader()).ok().flatten();
            let free: Vec<_> = (0..MEMBERS).filter(|member| !rig.scenario.hit.contains(member)).collect();
            let is_preferred = |member: &usize| match self {
                Self::Leader => Some(*member) == leader,
                Self::Follower => Some(*member) != leader,
                Self::Any => true,
            };
            let preferred: Vec<_> = free.iter().copied().filter(is_preferred).collect();
            let member = rig.random.one_of(if preferred.is_empty() { &free } else { &preferred });
            rig.scenario.hit.push(member);
            rig.note(format_args!("etcd-{member}"));
            strike(rig, member)
        })
    }
}

fn host_of(rig: &Rig, sidecar: usize) -> Host {
    rig.scenario.hosts.sidecars[sidecar].clone()
}

fn member_host(rig: &Rig, member: usize) -> Host {
    rig.scenario.hosts.members[member].clone()
}

fn others(rig: &Rig, member: usize) -> Vec<PacketPeer> {
    (0..MEMBERS).filter(|other| *other != member).map(|other| PacketPeer::Host(member_host(rig, other))).collect()
}

fn block(rig: &mut Rig, host: &Host, peers: &[PacketPeer], ways: &[PacketDirection], how: BlockAction) -> Result<()> {
    peers.iter().try_for_each(|peer| ways.iter().try_for_each(|way| host.block(peer, *way, how)))?;
    let host = host.clone();
    rig.repair_by(move |_| host.open())
}

fn unplug(rig: &mut Rig, host: Host) -> Result<()> {
    host.unplug()?;
    rig.repair_by(move |_| host.plug_in())
}

/// The heir's watch reports nothing any more, and the heir is not notified. Then the leader stops, so the heir should
/// take over.
fn silence_watch(rig: &mut Rig) -> Result<()> {
    let Some(leader) = rig.leader().filter(|it| rig.is_free(*it)) else { return rig.miss("no leader that answers") };
    // Without a quorum, etcd cannot answer who is in line.
    let line = rig.scenario.ask(async |client| line(&mut client.kv_client(), rig.plan.lock).await).unwrap_or_default();
    // A key is named after its candidate. In a queue the name is the value.
    let is_of = |key: &KeyValue, name: &str| {
        key.value() == name.as_bytes() || key.key().ends_with(format!("/candidates/{name}").as_bytes())
    };
    let mut places = line.iter().filter_map(|key| SIDECARS.iter().position(|name| is_of(key, name)));
    let Some(heir) = places.find(|it| *it != leader).filter(|it| rig.is_free(*it)) else { return rig.miss("no heir") };
    rig.hit(heir);
    rig.hit(leader);
    if rig.candidates[heir].proxies.is_empty() {
        block(rig, &host_of(rig, heir), &[PacketPeer::Everybody], &[In], Drop)?;
    } else {
        common::disturb(rig, heir, |proxy| proxy.set(Direction::ToClient, Flow::Silent))?;
    }
    common::terminate(rig, leader)
}

fn kill(rig: &mut Rig, member: usize) -> Result<()> {
    rig.scenario.cluster.kill(member);
    if rig.random.below(3) == 0 {
        rig.note("started again at once");
        return rig.scenario.cluster.restart(member);
    }
    rig.repair_by(move |rig| rig.scenario.cluster.restart(member))
}

fn freeze(rig: &mut Rig, member: usize) -> Result<()> {
    rig.scenario.cluster.freeze(member)?;
    rig.repair_by(move |rig| rig.scenario.cluster.thaw(member))
}

fn cut_off(rig: &mut Rig, member: usize) -> Result<()> {
    let is_total = rig.random.below(2) == 0;
    rig.note(if is_total { "from everybody" } else { "from the members" });
    let peers = if is_total { vec![PacketPeer::Everybody] } else { others(rig, member) };
    block(rig, &member_host(rig, member), &peers, &[In, Out], Drop)
}

fn stall(rig: &mut Rig, member: usize) -> Result<()> {
    let stall = DiskStall::begin(rig.scenario.cluster.pid(member).context("the member is not running")?, STALLED_FOR)?;
    rig.repair_by(|_| stall.end())
}

fn lose_quorum(rig: &mut Rig) -> Result<()> {
    let alive = rig.random.below(MEMBERS);
    (0..MEMBERS).filter(|member| *member != alive).try_for_each(|member| {
        rig.note(format_args!("etcd-{member}"));
        rig.scenario.cluster.kill(member);
        rig.repair_by(move |rig| rig.scenario.cluster.restart(member))
    })
}

fn wipe_member(rig: &mut Rig) -> Result<()> {
    let member = rig.random.below(MEMBERS);
    block_on(rig.scenario.cluster.wipe_member(member))?;
    welcome(rig, member)
}

fn add_member(rig: &mut Rig) -> Result<()> {
    let Etcd { cluster, hosts, .. } = &mut rig.scenario;
    let (member, id) = block_on(cluster.add_learner(Some(&hosts.spare)))?;
    block_on(cluster.promote(id))?;
    welcome(rig, member)?;
    rig.repair_by(move |rig| block_on(rig.scenario.cluster.remove_member(member)))
}

/// A new member applies the history from its beginning. If the store was full at some time, the store of the new member
/// is full now, and the member raises the alarm again. So this makes room if its store is large.
fn welcome(rig: &mut Rig, member: usize) -> Result<()> {
    rig.note(format_args!("etcd-{member}"));
    let size = block_on(block_on(rig.scenario.cluster.client(member))?.status())?.db_size();
    if size > SMALL_STORE_BYTES { make_room(rig) } else { Ok(()) }
}

fn fill_up(rig: &mut Rig) -> Result<()> {
    block_on(rig.scenario.cluster.fill_up())?;
    rig.repair_by(make_room)
}

/// The cluster may be in an election, so the operator repeats this step.
fn make_room(rig: &mut Rig) -> Result<()> {
    Wait::OFTEN.ok("there is room in etcd", || block_on(rig.scenario.cluster.make_room()))
}

fn compact(rig: &mut Rig) -> Result<()> {
    let read = rig.scenario.ask(async |mut client| Ok(client.get("revision", None).await?))?;
    let revision = read.header().context("an answer without a header")?.revision();
    rig.note(format_args!("revision {revision}"));
    rig.scenario.ask(async |mut client| Ok(client.compact(revision, None).await?))?;
    (0..MEMBERS).try_for_each(|member| block_on(rig.scenario.cluster.defragment(member)))
}

fn held_lock(rig: &Rig) -> Result<Option<KeyValue>> {
    rig.scenario.ask(async |client| lock_key(&mut client.kv_client(), rig.plan.lock).await)
}

/// `is_excused`: whether the guarantee excludes what the operator has done.
fn record_theft(rig: &mut Rig, lock: Option<&KeyValue>, is_excused: bool) -> Result<()> {
    let Some(lock) = lock else { return rig.miss("the lock is free") };
    rig.note(format_args!("of {}", lock.value_str()?));
    if is_excused {
        rig.strike.locks.push(lock.create_revision().try_into()?);
    }
    Ok(())
}

fn delete_key(rig: &mut Rig) -> Result<()> {
    let Some(lock) = held_lock(rig)? else { return rig.miss("the lock is free") };
    // Another candidate may have claimed the key in between.
    let options = Some(DeleteOptions::new().with_prev_key());
    let deleted = rig.scenario.ask(async |mut client| Ok(client.delete(lock.key(), options.clone()).await?))?;
    record_theft(rig, deleted.prev_kvs().first(), rig.plan.lock == Lock::Queue)
}

fn overwrite_key(rig: &mut Rig) -> Result<()> {
    let Some(lock) = held_lock(rig)? else { return rig.miss("the lock is free") };
    let is_same = Compare::create_revision(lock.key(), CompareOp::Equal, lock.create_revision());
    let [put, delete] = [TxnOp::put(lock.key(), "operator", None), TxnOp::delete(lock.key(), None)]
        .map(|change| Txn::new().when([is_same.clone()]).and_then([change]));
    let send = |rig: &Rig, change: &Txn| rig.scenario.ask(async |mut client| Ok(client.txn(change.clone()).await?));
    let is_written = send(rig, &put)?.succeeded();
    record_theft(rig, is_written.then_some(&lock), rig.plan.lock == Lock::Queue)?;
    rig.repair_by(move |rig| send(rig, &delete).map(drop))
}

fn revoke_lease(rig: &mut Rig) -> Result<()> {
    let Some(lock) = held_lock(rig)? else { return rig.miss("the lock is free") };
    // The leader may have moved in between, or a repeated request finds the lease revoked.
    rig.scenario.ask(async |mut client| match client.lease_revoke(lock.lease()).await {
        Err(error) if !error.to_string().contains("lease not found") => Err(error.into()),
        Ok(_) | Err(_) => Ok(()),
    })?;
    record_theft(rig, Some(&lock), true)
}

/// Sidecars that a fault has hit get no SIGHUP: they may not be running.
fn rotate_clients(rig: &mut Rig) -> Result<()> {
    renew_the_clients(&rig.scenario.cluster, authority(&rig.scenario.cluster)?)?;
    let free: Vec<_> = (0..SIDECARS.len()).filter(|place| rig.is_free(*place)).collect();
    free.into_iter().try_for_each(|place| rig.sidecar(place).signal(Signal::SIGHUP))
}

fn rotate_servers(rig: &mut Rig) -> Result<()> {
    let cluster = &mut rig.scenario.cluster;
    renew_the_servers(cluster, authority(cluster)?, MEMBERS)?;
    (0..MEMBERS).try_for_each(|member| {
        cluster.kill(member);
        cluster.restart(member)?;
        block_on(cluster.wait_until_ready())
    })
}

fn forget_tokens(rig: &mut Rig) -> Result<()> {
    rig.scenario.ask(async |mut client| Ok(client.user_change_password(SIDECAR[0], SIDECAR[1]).await?)).map(drop)
}
