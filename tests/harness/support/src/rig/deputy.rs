//! The faults of an election with a deputy: `make faults WHAT=deputy`.

use std::time::Duration;

use anyhow::Result;

use super::fault::Leaderless::Expiry;
use super::fault::{Area, Lasts, Needs, OUTAGE, OVER, RENEWALS, SHORT_OR_LONG};
use super::lane::ObservedState::Leading;
use super::{Fault, Rig, Scenario, common};
use crate::Direction::{ToClient, ToServer};
use crate::heartbeat::deputy_of;
use crate::{Flow, Proxy};

/// The lease is longer than most faults, so most failovers are the deputy's. It is still short, because some failovers of
/// PostgreSQL cost all of it.
pub(super) const FLAGS: &[&str] =
    &["--failover-time", "2s", "--lease-ttl", "15s", "--session-ttl", "5s", "--keepalive-interval", "2s"];
/// The delay of a slow heartbeat in one direction. It ranges from harmless to longer than a promise.
const DELAYS: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(1200));

pub(super) fn faults<S: Scenario>() -> Vec<Fault<S>> {
    let lose = |way| move |rig: &mut Rig<S>, leader, _| disturb(rig, leader, |proxy| proxy.set(way, Flow::Silent));
    let all = |change: fn(&Proxy)| move |rig: &mut Rig<S>, leader, _| disturb(rig, leader, change);
    let both = "SIGKILL to the leader and its deputy; started again";
    vec![
        of_pair("deputy killed", SHORT_OR_LONG, "SIGKILL; started again", |rig, _, it| common::kill(rig, it)),
        of_pair("deputy stopped", OUTAGE, "SIGSTOP, SIGCONT", |rig, _, it| common::freeze(rig, it)),
        of_pair("leader and deputy killed", SHORT_OR_LONG, both, kill_both),
        of_pair("heartbeat silent", OUTAGE, "the leader's port holds everything back", all(Proxy::black_hole)),
        of_pair("heartbeat reset", OVER, "the leader's port resets its connections", all(Proxy::cut)),
        of_pair("heartbeat refused", OUTAGE, "it also resets every new connection", all(Proxy::cut_and_refuse)),
        of_pair("pings lost", OUTAGE, "the leader's port holds back what it sends", lose(ToClient)),
        of_pair("promises lost", OUTAGE, "it holds back what is sent to it", lose(ToServer)),
        of_pair("heartbeat slow", RENEWALS, "it delays by 50 ms to 1.2 s each way", slow_down),
        of_pair("leader isolated", OUTAGE, "its port and its proxies hold everything back", isolate(Proxy::black_hole))
            .needing(Needs::Proxies),
        of_pair("leader isolated and reset", OUTAGE, "the same, but its port resets", isolate(Proxy::cut_and_refuse))
            .needing(Needs::Proxies),
    ]
}

/// A fault that gets the places of the leader and of its deputy.
fn of_pair<S: Scenario>(
    name: &str,
    lasts: Lasts,
    means: &'static str,
    strike: impl Fn(&mut Rig<S>, usize, usize) -> Result<()> + 'static,
) -> Fault<S> {
    Fault::new(name, (Area::Sidecar, lasts, Expiry), means, move |rig: &mut Rig<S>| {
        let Some((leader, deputy)) = rig.leader_and_deputy().filter(|(_, deputy)| rig.is_free(*deputy)) else {
            return rig.miss("no leader with a deputy");
        };
        rig.hit(leader);
        rig.hit(deputy);
        strike(rig, leader, deputy)
    })
}

impl<S: Scenario> Rig<S> {
    /// Whether the leader has a deputy, or the plan has none.
    pub(super) fn has_wanted_deputy(&self) -> bool {
        let has_deputy = |leader: usize| deputy_of(&self.candidates[leader].sidecar).is_ok_and(|it| it.is_some());
        !self.plan.has_deputy() || self.lanes.iter().position(|it| it.state() == Some(Leading)).is_some_and(has_deputy)
    }

    /// `None` also if a fault has hit the leader, which may then not answer.
    fn leader_and_deputy(&mut self) -> Option<(usize, usize)> {
        let leader = self.leader().filter(|leader| self.is_free(*leader))?;
        let deputy = deputy_of(&self.candidates[leader].sidecar).ok()??;
        Some((leader, self.candidates.iter().position(|candidate| candidate.name == deputy)?))
    }
}

fn disturb<S: Scenario>(rig: &mut Rig<S>, leader: usize, change: impl Fn(&Proxy)) -> Result<()> {
    change(&rig.heartbeats[leader]);
    rig.repair_by(move |rig| {
        rig.heartbeats[leader].heal();
        Ok(())
    })
}

fn kill_both<S: Scenario>(rig: &mut Rig<S>, leader: usize, deputy: usize) -> Result<()> {
    common::kill(rig, deputy)?;
    common::kill(rig, leader)
}

fn slow_down<S: Scenario>(rig: &mut Rig<S>, leader: usize, _: usize) -> Result<()> {
    [ToServer, ToClient].into_iter().try_for_each(|way| {
        let delay = rig.random.between(DELAYS.0, DELAYS.1);
        rig.note(format_args!("{delay:?}"));
        disturb(rig, leader, |proxy| proxy.set(way, Flow::Delay(delay)))
    })
}

fn isolate<S: Scenario>(at_port: fn(&Proxy)) -> impl Fn(&mut Rig<S>, usize, usize) -> Result<()> {
    move |rig, leader, _| {
        common::silence(rig, leader)?;
        disturb(rig, leader, at_port)
    }
}
