//! The faults of owners.

use std::time::Duration;

use anyhow::Result;

use super::Conduct;
use crate::rig::fault::{Area, Leaderless, OUTAGE, OVER, SHORT_OR_LONG};
use crate::rig::{Fault, Rig, Scenario};

/// Some stop before their answers end, and some after.
const STOP_TIME_MAX: Duration = Duration::from_secs(5);

pub fn faults<S: Scenario>() -> Vec<Fault<S>> {
    let fault = |name, lasts, means, strike: fn(&mut Rig<S>) -> Result<()>| {
        Fault::new(name, (Area::Sidecar, lasts, Leaderless::Unnoticed), means, strike)
    };
    vec![
        fault("owner frozen", OUTAGE, "it sends nothing while a new owner joins; it goes on with its id", freeze),
        fault("owner killed", SHORT_OR_LONG, "it dies during a request; a new owner starts", kill),
        fault("owner left", SHORT_OR_LONG, "`DELETE`; it returns with a new id", leave),
        fault("owners never stop", OVER, "a new owner joins, and nobody says `stopped` until balance", never_stop),
        fault("owners stop slowly", OVER, "a new owner joins, and the others need up to 5 s to stop", stop_slowly),
    ]
}

/// The number of an owner whose sidecar no fault has hit, and the place of that sidecar.
fn choose<S: Scenario>(rig: &mut Rig<S>) -> Option<(usize, usize)> {
    let free = Some(rig.members.alive(|place| rig.is_free(place))).filter(|it| !it.is_empty())?;
    let number = rig.random.one_of(&free);
    let (place, owner) = &rig.members.0[number];
    let (place, id) = (*place, owner.id().to_owned());
    rig.note(id);
    Some((number, place))
}

/// Makes every owner give up shards.
fn add_any<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let place = rig.random.below(rig.candidates.len());
    rig.note(format!("a new owner on {}", rig.candidates[place].name));
    rig.add_owner(place)
}

fn freeze<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, _)) = choose(rig) else { return rig.miss("no owner") };
    rig.members.0[number].1.behave(Conduct::Frozen);
    add_any(rig)?;
    rig.repair_by(move |rig| {
        rig.members.restore(number);
        Ok(())
    })
}

fn kill<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, place)) = choose(rig) else { return rig.miss("no owner") };
    rig.members.0[number].1.behave(Conduct::Killed);
    rig.repair_by(move |rig| rig.add_owner(place))
}

fn leave<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, place)) = choose(rig) else { return rig.miss("no owner") };
    rig.remove_owner(number)?;
    rig.repair_by(move |rig| rig.add_owner(place))
}

fn never_stop<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    for (_, owner) in &rig.members.0 {
        owner.behave(Conduct::NEVER_SAYS_STOPPED);
    }
    add_any(rig)
}

fn stop_slowly<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    for number in rig.members.alive(|_| true) {
        rig.members.0[number].1.behave(Conduct::StopsAfter(rig.random.between(Duration::ZERO, STOP_TIME_MAX)));
    }
    add_any(rig)
}
