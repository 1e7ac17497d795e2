//! The faults of a sidecar's process, and of its link to the store.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use nix::sys::signal::Signal;

use super::fault::Leaderless::{Expiry, Handover, Interruption, LateExpiry, Unnoticed};
use super::fault::{Area, Lasts, Leaderless, MET_BY_ALL, Needs, OUTAGE, OVER, RENEWALS, SHORT_OR_LONG, UNANSWERED};
use super::{Fault, Rig, Scenario};
use crate::Direction::{ToClient, ToServer};
use crate::{Flow, Proxy, Starvation};

/// The pause between two resets. The sidecar has hardly recovered when the next one comes.
const RESETS_APART: Duration = Duration::from_millis(150);
/// The delay of a slow link in one direction, in milliseconds. A keep-alive and its confirm need two round trips, and an
/// attempt (833 ms) still has time for them.
const SLOW: (u64, u64) = (20, 80);
/// The delay of a link that is too slow for that.
const TOO_SLOW: (u64, u64) = (400, 900);
/// How far a wall clock jumps, in milliseconds: below and far above the margin of 1 s.
const JUMPS: [i64; 4] = [400, 3_000, 60_000, 3_600_000];

/// The faults that every store has.
pub(super) fn of_processes<S: Scenario>() -> Vec<Fault<S>> {
    // When a clock that was set back is corrected, it jumps forward. So both have the same bound.
    let clock = |name, sign| {
        let means = "its wall clock jumps (preloaded), by seconds to an hour, and is corrected";
        of_sidecar(name, MET_BY_ALL, Interruption, means, move |rig, it| set_clock(rig, it, sign))
            .needing(Needs::Clocks)
    };
    vec![
        of_sidecar("sidecar killed", SHORT_OR_LONG, Expiry, "SIGKILL; started again", kill),
        of_sidecar("sidecar stopped", OUTAGE, Expiry, "SIGSTOP, SIGCONT", freeze),
        of_sidecar("sidecar terminated", OVER, Handover, "SIGTERM; started again", terminate),
        Fault::new("sidecar resigned", (Area::Sidecar, OVER, Handover), "`POST /resign`", resign),
        of_sidecar("sidecar starved", RENEWALS, Expiry, "5 % of a processor, by cgroup", starve),
        clock("wall clock forward", 1),
        clock("wall clock back", -1),
    ]
}

/// The faults that every store with a server has.
pub(super) fn of_links<S: Scenario>() -> Vec<Fault<S>> {
    let silent = |way| move |rig: &mut Rig<S>, it| disturb(rig, it, |proxy| proxy.set(way, Flow::Silent));
    let slow = |delay| move |rig: &mut Rig<S>, it| slow_down(rig, it, delay);
    vec![
        of_link("connections reset", OVER, Unnoticed, "its proxies reset every connection, three times", reset),
        of_link("connections refused", OUTAGE, Expiry, "its proxies also reset every new connection", refuse),
        of_link("proxy silent", OUTAGE, Expiry, "its proxies hold everything back", silence),
        of_link("requests lost", OUTAGE, Expiry, "its proxies hold back what it sends", silent(ToServer)),
        of_link("answers lost", UNANSWERED, LateExpiry, "its proxies hold back what is sent to it", silent(ToClient)),
        of_link("slow link", RENEWALS, Unnoticed, "its proxies delay by 20 to 80 ms each way", slow(SLOW)),
        of_link("link too slow", RENEWALS, LateExpiry, "its proxies delay by 400 to 900 ms each way", slow(TOO_SLOW)),
    ]
}

/// A fault for a sidecar that no other fault has hit. In three of four cases this is the leader.
pub(super) fn of_sidecar<S: Scenario>(
    name: &str,
    lasts: Lasts,
    leaderless: Leaderless,
    means: &'static str,
    strike: impl Fn(&mut Rig<S>, usize) -> Result<()> + 'static,
) -> Fault<S> {
    Fault::new(name, (Area::Sidecar, lasts, leaderless), means, move |rig: &mut Rig<S>| {
        let free: Vec<_> = (0..rig.candidates.len()).filter(|place| rig.is_free(*place)).collect();
        if free.is_empty() {
            return rig.miss("other faults have hit all sidecars");
        }
        let (any, prefers_leader) = (rig.random.one_of(&free), rig.random.below(4) > 0);
        let place = rig.leader().filter(|leader| prefers_leader && free.contains(leader)).unwrap_or(any);
        rig.hit(place);
        strike(rig, place)
    })
}

/// A fault for the proxies of the leader, or else of another sidecar. Proxies can be hit twice if none is free.
fn of_link<S: Scenario>(
    name: &str,
    lasts: Lasts,
    leaderless: Leaderless,
    means: &'static str,
    strike: impl Fn(&mut Rig<S>, usize) -> Result<()> + 'static,
) -> Fault<S> {
    let choose = move |rig: &mut Rig<S>| {
        let leader = rig.leader();
        let places = (0..rig.candidates.len()).filter(|place| !rig.candidates[*place].proxies.is_empty());
        let place = places.max_by_key(|place| (rig.is_free(*place), Some(*place) == leader));
        let place = place.context("no sidecar has proxies")?;
        rig.hit(place);
        strike(rig, place)
    };
    Fault::new(name, (Area::Sidecar, lasts, leaderless), means, choose).needing(Needs::Proxies)
}

pub fn kill<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    rig.sidecar(place).kill9()?;
    rig.repair_by(move |rig| rig.candidates[place].restart())
}

pub fn freeze<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    rig.sidecar(place).freeze()?;
    rig.repair_by(move |rig| rig.sidecar(place).thaw())
}

/// The sidecar must exit with 0, whatever else is broken.
pub fn terminate<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    rig.sidecar(place).signal(Signal::SIGTERM)?;
    // A leader waits until its application is gone.
    rig.set_health(place, false)?;
    rig.repair_by(move |rig| {
        let status = rig.sidecar(place).wait_exit()?;
        ensure!(status.success(), "after SIGTERM: {status}");
        rig.set_health(place, true)?;
        rig.candidates[place].restart()
    })
}

fn resign<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some(leader) = rig.leader().filter(|it| rig.is_free(*it)) else { return rig.miss("no leader that answers") };
    let (sidecar, cooldown) = (&rig.candidates[leader].sidecar, rig.random.one_of(&["0s", "1s"]));
    let (status, name) = (sidecar.resign(cooldown)?, sidecar.identity().to_owned());
    // It is not recorded as hit: it still learns everything, and another fault may strike it.
    rig.note(format_args!("{name}, cool-down {cooldown}"));
    match status {
        202 => Ok(()),
        409 => rig.miss("it no longer leads"),
        status => bail!("resign: {status}"),
    }
}

fn starve<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    let starvation = Starvation::to_percent(5)?;
    starvation.starve(rig.sidecar(place).pid())?;
    rig.repair_by(|_| starvation.end())
}

fn set_clock<S: Scenario>(rig: &mut Rig<S>, place: usize, sign: i64) -> Result<()> {
    let set = move |rig: &Rig<S>, by| rig.clocks.get(place).context("it has no clock")?.set_ahead_by(by);
    let by = sign * rig.random.one_of(&JUMPS);
    rig.note(format_args!("by {by:+} ms"));
    set(rig, by)?;
    rig.repair_by(move |rig| set(rig, 0))
}

/// Changes all proxies of this sidecar until the repair.
pub(super) fn disturb<S: Scenario>(rig: &mut Rig<S>, place: usize, change: impl Fn(&Proxy)) -> Result<()> {
    rig.candidates[place].proxies.iter().for_each(change);
    rig.repair_by(move |rig| {
        rig.candidates[place].proxies.iter().for_each(Proxy::heal);
        Ok(())
    })
}

pub fn silence<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    disturb(rig, place, Proxy::black_hole)
}

fn refuse<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    disturb(rig, place, Proxy::cut_and_refuse)
}

fn reset<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    (0..3).try_for_each(|_| disturb(rig, place, Proxy::cut).map(|()| thread::sleep(RESETS_APART)))
}

fn slow_down<S: Scenario>(rig: &mut Rig<S>, place: usize, (least, most): (u64, u64)) -> Result<()> {
    [ToServer, ToClient].into_iter().try_for_each(|way| {
        let delay = rig.random.between(Duration::from_millis(least), Duration::from_millis(most));
        rig.note(format_args!("{delay:?}"));
        disturb(rig, place, |proxy| proxy.set(way, Flow::Delay(delay)))
    })
}
