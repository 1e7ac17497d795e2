//! The faults of owners.

use std::time::Duration;

use anyhow::Result;

use super::targets::{add_any, choose};
use super::{Conduct, Owner, bad_days};
use crate::rig::common::of_sidecar;
use crate::rig::fault::{Area, Leaderless, OUTAGE, OVER, SHORT_OR_LONG};
use crate::rig::{Fault, Rig, Scenario};

/// Some stop before their answers end, and some after.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);

pub fn faults<S: Scenario>() -> Vec<Fault<S>> {
    let fault = |name, lasts, means, strike: fn(&mut Rig<S>) -> Result<()>| {
        Fault::new(name, (Area::Sidecar, lasts, Leaderless::Unnoticed), means, strike)
    };
    let mut all = vec![
        fault("owner frozen", OUTAGE, "it sends nothing while a new owner joins; it goes on with its id", freeze),
        fault("owner killed", SHORT_OR_LONG, "it dies during a request; a new owner starts", kill),
        fault("owner left", SHORT_OR_LONG, "`DELETE`; it returns with a new id", leave),
        fault("owner leaves slowly", SHORT_OR_LONG, "`leaving`, and half of its shards need up to 5 s", leave_slowly),
        fault("owners never stop", OVER, "a new owner joins, and nobody says `stopped` until balance", never_stop),
        fault("owners stop slowly", OVER, "a new owner joins, and the others need up to 5 s to stop", stop_slowly),
        of_sidecar("application unhealthy", OUTAGE, Leaderless::Handover, "its `--app-health` fails", fall_ill),
    ];
    all.extend(bad_days::faults());
    all
}

fn freeze<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, _)) = choose(rig, |_| true) else { return rig.miss("no owner") };
    rig.members.0[number].1.behave(Conduct::Frozen);
    add_any(rig)?;
    rig.repair_by(move |rig| {
        rig.members.restore(number);
        Ok(())
    })
}

fn kill<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, place)) = choose(rig, |_| true) else { return rig.miss("no owner") };
    rig.members.0[number].1.behave(Conduct::Killed);
    rig.repair_by(move |rig| rig.add_owner(place))
}

fn leave<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, place)) = choose(rig, |_| true) else { return rig.miss("no owner") };
    rig.remove_owner(number)?;
    rig.repair_by(move |rig| rig.add_owner(place))
}

fn leave_slowly<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, place)) = choose(rig, Owner::has_stop_within) else { return rig.miss("no such owner") };
    let owner = &rig.members.0[number].1;
    owner.behave(Conduct::OddOnesStopAfter(rig.random.between(Duration::ZERO, STOP_TIME_MAX)));
    owner.begin_to_leave();
    rig.repair_by(move |rig| rig.add_owner(place))
}

fn fall_ill<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<()> {
    rig.set_health(place, false)?;
    rig.repair_by(move |rig| rig.set_health(place, true))
}

fn never_stop<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    for number in rig.members.alive(|_| true) {
        rig.members.0[number].1.behave(Conduct::NEVER_SAYS_STOPPED);
    }
    add_any(rig)
}

fn stop_slowly<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    for number in rig.members.alive(|_| true) {
        let conduct = rig.random.one_of(&[Conduct::StopsAfter, Conduct::OddOnesStopAfter]);
        rig.members.0[number].1.behave(conduct(rig.random.between(Duration::ZERO, STOP_TIME_MAX)));
    }
    add_any(rig)
}
