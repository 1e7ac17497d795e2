//! How each fault strikes, and which target it hits.

use std::time::Duration;

use anyhow::{Result, bail};
use etcd_client::{Client, GetOptions, SortOrder, SortTarget};
use nix::sys::signal::Signal;
use support::lab::{BlockAction, PacketDirection, PacketPeer};
use support::{Direction, Flow, Moment, Starvation};

use super::catalogue::FaultKind;
use super::heal::Undo;
use super::scene::{FIRST_WITH_PROXIES, SIDECARS, TestBed};
use crate::certificates::{authority, renew_the_clients};
use crate::group::LOCK_KEY;
use support::Random;

mod members;

/// How often the connections are reset, and the pause between two resets. The sidecar has hardly recovered when the
/// next reset comes.
const RESETS: usize = 3;
const RESETS_APART: Duration = Duration::from_millis(150);
/// The delay of a slow link in one direction. A keep-alive and its confirm need two round trips, and an attempt (833
/// ms) still has time for them.
const SLOW: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(80));
/// The delay of a link that is too slow for that.
const TOO_SLOW: (Duration, Duration) = (Duration::from_millis(400), Duration::from_millis(900));
/// The share of a processor, in percent, that a starved sidecar gets.
const STARVED_PERCENT: u32 = 5;
/// How far the wall clock of a sidecar jumps, in milliseconds: below and far above the margin of 1 s.
const JUMPS_MS: [i64; 4] = [400, 3_000, 60_000, 3_600_000];
/// What the faults of this trial have hit, so that the next fault hits something else.
#[derive(Debug, Default)]
pub struct UsedTargets {
    sidecars: Vec<usize>,
    members: Vec<usize>,
    /// The terms whose lock was removed.
    locks: Vec<u64>,
}

/// A fault that has struck.
#[derive(Clone, Debug)]
pub struct InjectedFault {
    /// Its kind.
    pub kind: FaultKind,
    /// Its target and its parameters.
    pub whom: String,
    /// The sidecars whose process, host or connection to etcd it hit.
    pub sidecars: Vec<&'static str>,
    /// Whether there was a target.
    pub has_hit: bool,
    /// The terms whose lock it removed from the holder.
    pub locks: Vec<u64>,
    /// The last moment at which it is known to have been in force: after it struck, and later before it was healed.
    pub in_force: Moment,
}

/// Causes a fault of this kind. Also returns the steps that end it.
///
/// # Errors
/// When the fault cannot be caused. This says nothing about the product.
pub async fn strike(
    kind: FaultKind,
    scene: &mut TestBed,
    random: &mut Random,
    taken: &mut UsedTargets,
) -> Result<(InjectedFault, Vec<Undo>)> {
    let (sidecars_before, locks_before) = (taken.sidecars.len(), taken.locks.len());
    let mut strike = FaultInjector { scene, random, taken, has_hit: true };
    let (whom, undo) = strike.hit(kind).await?;
    let has_hit = strike.has_hit;
    let sidecars = taken.sidecars[sidecars_before..].iter().map(|place| SIDECARS[*place]).collect();
    let locks = taken.locks[locks_before..].to_vec();
    Ok((InjectedFault { kind, whom, sidecars, has_hit, locks, in_force: Moment::now() }, undo))
}

/// The target of the fault, and what ends the fault.
type InjectionResult = Result<(String, Vec<Undo>)>;

struct FaultInjector<'a> {
    scene: &'a mut TestBed,
    random: &'a mut Random,
    taken: &'a mut UsedTargets,
    /// True until it turns out that there is no target.
    has_hit: bool,
}

impl FaultInjector<'_> {
    async fn hit(&mut self, kind: FaultKind) -> InjectionResult {
        match kind {
            FaultKind::SidecarKilled => self.sidecar_killed(),
            FaultKind::SidecarStopped => self.sidecar_stopped(),
            FaultKind::SidecarTerminated => self.sidecar_terminated(),
            FaultKind::SidecarResigned => self.sidecar_resigned(),
            FaultKind::SidecarCutOff => {
                self.sidecar_behind(&[PacketDirection::In, PacketDirection::Out], BlockAction::Drop)
            }
            FaultKind::SidecarUnheard => self.sidecar_behind(&[PacketDirection::Out], BlockAction::Drop),
            FaultKind::SidecarDeaf => self.sidecar_behind(&[PacketDirection::In], BlockAction::Drop),
            FaultKind::SidecarReset => {
                self.sidecar_behind(&[PacketDirection::In, PacketDirection::Out], BlockAction::Reset)
            }
            FaultKind::SidecarUnplugged => self.sidecar_unplugged(),
            FaultKind::SidecarStarved => self.sidecar_starved(),
            FaultKind::WallClockForward => self.clock_jumps(1),
            FaultKind::WallClockBack => self.clock_jumps(-1),
            FaultKind::ConnectionsReset => Ok(self.connections_reset()),
            FaultKind::ProxySilent => {
                Ok(self.proxies("", |_| Flow::Silent, &[Direction::ToServer, Direction::ToClient]))
            }
            FaultKind::ProxySilentToEtcd => Ok(self.proxies("", |_| Flow::Silent, &[Direction::ToServer])),
            FaultKind::ProxySilentFromEtcd => Ok(self.proxies("", |_| Flow::Silent, &[Direction::ToClient])),
            FaultKind::SlowLink => Ok(self.slow_link(SLOW)),
            FaultKind::LinkTooSlow => Ok(self.slow_link(TOO_SLOW)),
            FaultKind::WatchSilentlyDead => self.watch_dead().await,
            FaultKind::MemberKilled => self.follower().await.and_then(|it| self.member_killed(it)),
            FaultKind::MemberStopped => self.follower().await.and_then(|it| self.member_stopped(it)),
            FaultKind::MemberCutOff => self.follower().await.and_then(|it| self.member_cut_off(it)),
            FaultKind::MemberUnplugged => self.member_unplugged(),
            FaultKind::MemberWiped => self.member_wiped().await,
            FaultKind::MemberAdded => self.member_added().await,
            FaultKind::EtcdLeaderKilled => self.etcd_leader().await.and_then(|it| self.member_killed(it)),
            FaultKind::EtcdLeaderStopped => self.etcd_leader().await.and_then(|it| self.member_stopped(it)),
            FaultKind::EtcdLeaderCutOff => self.etcd_leader().await.and_then(|it| self.member_cut_off(it)),
            FaultKind::EtcdLeaderUnheard => self.etcd_leader_one_way(PacketDirection::Out).await,
            FaultKind::EtcdLeaderDeaf => self.etcd_leader_one_way(PacketDirection::In).await,
            FaultKind::EtcdLeaderReset => self.etcd_leader_reset().await,
            FaultKind::EtcdLeaderDiskStalled => self.etcd_leader_stalled().await,
            FaultKind::QuorumLost => Ok(self.quorum_lost()),
            FaultKind::Compacted => self.compacted().await,
            FaultKind::NoSpace => self.no_space().await,
            FaultKind::KeyDeleted => self.key_deleted().await,
            FaultKind::LeaseRevoked => self.lease_revoked().await,
            FaultKind::ClientCertificateRotated => self.client_certificate_rotated(),
            FaultKind::ServerCertificateRotated => self.server_certificate_rotated().await,
            FaultKind::TokensForgotten => self.tokens_forgotten().await,
        }
    }

    /// Chooses the leader in three of four cases, unless a fault has hit it already. Otherwise chooses any sidecar that
    /// no fault has hit.
    fn victim(&mut self) -> (usize, String) {
        let free: Vec<_> = (0..SIDECARS.len()).filter(|place| !self.taken.sidecars.contains(place)).collect();
        let place = match self.scene.leader().filter(|leader| free.contains(leader)) {
            Some(leader) if self.random.below(4) > 0 => leader,
            Some(_) | None => self.random.one_of(&free),
        };
        self.taken.sidecars.push(place);
        (place, self.described(place))
    }

    /// In a mixture there may be no target at the moment. The report says so, and the fault does not count.
    fn missed(&mut self, why: &str) -> (String, Vec<Undo>) {
        self.has_hit = false;
        (format!("nobody: {why}"), Vec::new())
    }

    fn described(&self, place: usize) -> String {
        let role = if self.scene.leader() == Some(place) { "leader" } else { "standby" };
        format!("{} ({role})", SIDECARS[place])
    }

    fn sidecar_killed(&mut self) -> InjectionResult {
        let (place, whom) = self.victim();
        self.scene.stations[place].sidecar.kill9()?;
        Ok((whom, vec![Undo::StartSidecar(place)]))
    }

    fn sidecar_stopped(&mut self) -> InjectionResult {
        let (place, whom) = self.victim();
        self.scene.stations[place].sidecar.freeze()?;
        Ok((whom, vec![Undo::ThawSidecar(place)]))
    }

    fn sidecar_terminated(&mut self) -> InjectionResult {
        let (place, whom) = self.victim();
        self.scene.stations[place].sidecar.signal(Signal::SIGTERM)?;
        Ok((whom, vec![Undo::StartSidecar(place)]))
    }

    fn sidecar_resigned(&mut self) -> InjectionResult {
        // Only a leader can resign. In a mixture there may be no leader at the moment, or it may be stopped.
        let Some(place) = self.scene.leader().filter(|leader| !self.taken.sidecars.contains(leader)) else {
            return Ok(self.missed("no leader that answers"));
        };
        let whom = self.described(place);
        match self.scene.stations[place].sidecar.resign("1s")? {
            202 => Ok((whom, Vec::new())),
            409 => Ok(self.missed(&format!("{whom} no longer leads"))),
            status => bail!("resign: {status}"),
        }
    }

    fn sidecar_behind(&mut self, ways: &[PacketDirection], verdict: BlockAction) -> InjectionResult {
        let (place, whom) = self.victim();
        let host = self.scene.stations[place].host.clone();
        for way in ways {
            host.block(&PacketPeer::Everybody, *way, verdict)?;
        }
        Ok((whom, vec![Undo::Open(host)]))
    }

    fn sidecar_unplugged(&mut self) -> InjectionResult {
        let (place, whom) = self.victim();
        let host = self.scene.stations[place].host.clone();
        host.unplug()?;
        Ok((whom, vec![Undo::PlugIn(host)]))
    }

    fn sidecar_starved(&mut self) -> InjectionResult {
        let (place, whom) = self.victim();
        let starvation = Starvation::to_percent(STARVED_PERCENT)?;
        starvation.starve(self.scene.stations[place].sidecar.pid())?;
        Ok((whom, vec![Undo::Feed(starvation)]))
    }

    fn clock_jumps(&mut self, sign: i64) -> InjectionResult {
        let (place, whom) = self.victim();
        let by = sign * self.random.one_of(&JUMPS_MS);
        self.scene.stations[place].clock.set_ahead_by(by)?;
        Ok((format!("{whom}, by {by:+} ms"), vec![Undo::SetClock(place)]))
    }

    /// Chooses one of the sidecars with proxies. This is the leader, if it has proxies and no fault has hit it.
    fn victim_with_proxies(&mut self) -> (usize, String) {
        let free = |place: &usize| !self.taken.sidecars.contains(place);
        let leader = self.scene.leader().filter(|leader| *leader >= FIRST_WITH_PROXIES).filter(free);
        let any: Vec<_> = (FIRST_WITH_PROXIES..SIDECARS.len()).filter(free).collect();
        // If both have been hit already, the first is hit again. Proxies allow this.
        let place = leader.or(any.first().copied()).unwrap_or(FIRST_WITH_PROXIES);
        self.taken.sidecars.push(place);
        (place, self.described(place))
    }

    fn connections_reset(&mut self) -> (String, Vec<Undo>) {
        let (place, whom) = self.victim_with_proxies();
        for _ in 0..RESETS {
            self.scene.stations[place].proxies.iter().for_each(support::Proxy::cut);
            std::thread::sleep(RESETS_APART);
        }
        (format!("{whom}, {RESETS} times"), Vec::new())
    }

    fn proxies(&mut self, how: &str, flow: impl Fn(Direction) -> Flow, ways: &[Direction]) -> (String, Vec<Undo>) {
        let (place, whom) = self.victim_with_proxies();
        for proxy in &self.scene.stations[place].proxies {
            for way in ways {
                proxy.set(*way, flow(*way));
            }
        }
        (format!("{whom}{how}"), vec![Undo::HealProxies(place)])
    }

    fn slow_link(&mut self, (least, most): (Duration, Duration)) -> (String, Vec<Undo>) {
        let (there, back) = (self.random.between(least, most), self.random.between(least, most));
        let delay = |way| match way {
            Direction::ToServer => Flow::Delay(there),
            Direction::ToClient => Flow::Delay(back),
        };
        let how = format!(", {there:?} and {back:?}");
        self.proxies(&how, delay, &[Direction::ToServer, Direction::ToClient])
    }

    /// Sends SIGHUP to all sidecars except those that a fault has hit: these may not be running.
    fn client_certificate_rotated(&mut self) -> InjectionResult {
        renew_the_clients(&self.scene.etcd, authority(&self.scene.etcd)?)?;
        let free: Vec<_> = (0..SIDECARS.len()).filter(|place| !self.taken.sidecars.contains(place)).collect();
        for place in &free {
            self.scene.stations[*place].sidecar.signal(Signal::SIGHUP)?;
        }
        Ok((free.iter().map(|place| SIDECARS[*place]).collect::<Vec<_>>().join(", "), Vec::new()))
    }

    /// The candidates in the order of the line, according to etcd.
    async fn line(&self) -> Result<Vec<usize>> {
        let prefix = format!("{LOCK_KEY}/candidates/");
        let options = GetOptions::new().with_prefix().with_sort(SortTarget::Create, SortOrder::Ascend);
        let ask = async |mut client: Client| Ok(client.get(prefix.as_str(), Some(options.clone())).await?);
        let line = self.scene.etcd.ask(ask).await?;
        let names = line.kvs().iter().filter_map(|kv| kv.key_str().ok()?.strip_prefix(&prefix));
        Ok(names.filter_map(|name| SIDECARS.iter().position(|it| *it == name)).collect())
    }

    /// The heir's watch reports nothing any more, and the heir is not notified. Then the leader stops, so the heir
    /// should take over.
    async fn watch_dead(&mut self) -> InjectionResult {
        let free = |place: &usize| !self.taken.sidecars.contains(place);
        // In a mixture there may be no leader at the moment, or it may be stopped.
        let Some(leader) = self.scene.leader().filter(free) else {
            return Ok(self.missed("no leader that answers"));
        };
        // Without a quorum, etcd cannot answer who is in line.
        let line = self.line().await.unwrap_or_default();
        let Some(heir) = line.into_iter().find(|place| *place != leader).filter(free) else {
            return Ok(self.missed("no heir found"));
        };
        self.taken.sidecars.extend([leader, heir]);
        let whom = format!("{}'s, then SIGTERM to {}", SIDECARS[heir], self.described(leader));
        let station = &self.scene.stations[heir];
        let undo = if station.proxies.is_empty() {
            station.host.block(&PacketPeer::Everybody, PacketDirection::In, BlockAction::Drop)?;
            Undo::Open(station.host.clone())
        } else {
            station.proxies.iter().for_each(|proxy| proxy.set(Direction::ToClient, Flow::Silent));
            Undo::HealProxies(heir)
        };
        self.scene.stations[leader].sidecar.signal(Signal::SIGTERM)?;
        Ok((whom, vec![undo, Undo::StartSidecar(leader)]))
    }
}
