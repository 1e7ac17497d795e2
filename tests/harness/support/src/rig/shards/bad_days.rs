//! Faults that strike alone, and check who has the shards while they last.

use std::mem;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use super::targets::{add_any, choose};
use super::work::{STOPPED_IN_TIME, STOPPED_LATE};
use super::{Conduct, Owner};
use crate::rig::fault::{Area, Leaderless};
use crate::rig::{Fault, Rig, Scenario};
use crate::{Moment, wait_for, wait_until};

/// Their names.
pub const BAD_DAYS: [&str; 5] = [
    "replica crashes in a loop",
    "replicas die apart",
    "applications fall ill",
    "slow work moves",
    "work hangs in a stop",
];

/// How long a replica in a crash loop lives. It is shorter than a lease, so its dead members add up.
const LIFE: Duration = Duration::from_secs(4);
/// Two crashes are a pattern. The others leave time for the default lease to end, twice.
const LIVES_MAX: usize = 12;
/// Longer than any answer is valid.
const BEYOND_VALIDITY: Duration = Duration::from_secs(6);
/// All sidecars have learned of a change by then, also those that poll their store.
const NEWS: Duration = Duration::from_secs(3);

pub(super) fn faults<S: Scenario>() -> Vec<Fault<S>> {
    type Steps<S> = fn(&mut Rig<S>) -> Result<()>;
    let all: [(_, Steps<S>); 5] = [
        ("SIGKILL of a sidecar and its owners every 4 s, until the others have all shards", crash_in_a_loop),
        ("SIGKILL of two sidecars and their owners, two thirds of a lease apart", die_apart),
        ("`--app-health` fails on one replica, then on all, and one recovers", fall_ill),
        ("a new owner joins, and half of the shards need 6 s to stop", move_slow_work),
        ("an owner says `leaving` while half of its shards hang, and another leaves", hang_in_a_stop),
    ];
    let fault = |(name, (means, steps)): (&str, (_, Steps<S>))| {
        Fault::new(name, (Area::Everything, (0, 0), Leaderless::WhileItLasts), means, move |rig: &mut Rig<S>| {
            // An owner that never says `stopped` would hide what the sidecars do.
            behave(rig, Conduct::PROMPT);
            steps(rig)
        })
    };
    BAD_DAYS.into_iter().zip(all).map(fault).collect()
}

fn behave<S>(rig: &Rig<S>, conduct: Conduct) {
    rig.members.alive(|_| true).into_iter().for_each(|number| rig.members.0[number].1.behave(conduct));
}

/// Waits until the new lists of these owners have so many shards.
fn wait_for_total<S: Scenario>(rig: &mut Rig<S>, who: &str, owners: &[usize], count: usize) -> Result<()> {
    let since = Moment::now();
    let has_them =
        |rig: &mut Rig<S>| Ok((rig.members.counts(owners, since).iter().sum::<usize>() == count).then_some(()));
    let waited = rig.wait_for(&format!("{who} have {count} shards"), has_them);
    waited.with_context(|| format!("they have {:?}", rig.members.counts(owners, since)))
}

/// How many shards these owners have together, from now on for so long. Only changes are listed.
fn watch<S: Scenario>(rig: &mut Rig<S>, owners: &[usize], time: Duration) -> Result<Vec<usize>> {
    let (end, mut totals) = (Moment::now().after(time), Vec::new());
    rig.wait_for("the end of the observation", |rig| {
        // On a busy machine an answer can expire before the next one comes. That takes no shard away.
        totals.push(owners.iter().map(|number| rig.members.0[*number].1.listed()).sum());
        totals.dedup();
        Ok(end.passed().then_some(()))
    })?;
    Ok(totals)
}

/// Returns how many owners have died with the sidecar.
fn kill_replica<S: Scenario>(rig: &mut Rig<S>, place: usize) -> Result<usize> {
    rig.sidecar(place).kill9()?;
    let owners = rig.members.alive(|it| it == place);
    for number in &owners {
        rig.members.0[*number].1.behave(Conduct::Killed);
    }
    // Their last requests would make them members of the next sidecar.
    wait_for("the owners end", || Ok(owners.iter().all(|number| rig.members.0[*number].1.has_ended())))?;
    Ok(owners.len())
}

fn start_replica<S: Scenario>(rig: &mut Rig<S>, place: usize, owners: usize) -> Result<()> {
    rig.candidates[place].restart()?;
    (0..owners).try_for_each(|_| rig.add_owner(place))
}

fn hit_any<S: Scenario>(rig: &mut Rig<S>) -> usize {
    let place = rig.random.below(rig.candidates.len());
    rig.hit(place);
    place
}

fn crash_in_a_loop<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let (place, of, began) = (hit_any(rig), rig.group().of, Moment::now());
    let healthy = rig.members.alive(|it| it != place);
    let share = of * healthy.len() / rig.members.alive(|_| true).len();
    let mut lives = Vec::new();
    // Two lives in a row, so that neither a start nor a crash takes a shard from them.
    let have_all = |lives: &[Vec<usize>]| lives.ends_with(&[vec![of], vec![of]]);
    while !have_all(&lives) && lives.len() < LIVES_MAX {
        let owners = kill_replica(rig, place)?;
        start_replica(rig, place, owners)?;
        lives.push(watch(rig, &healthy, LIFE)?);
    }
    let seen = format!("in each life, the healthy replicas had {lives:?} of {of} shards");
    ensure!(lives.iter().flatten().all(|it| *it >= share), "{seen}; their share is {share}");
    ensure!(have_all(&lives), "{seen}, and did not get all");
    rig.measure(
        "shards: from the first crash of a loop until the others have all",
        Moment::now().since(began.after(2 * LIFE)),
    );
    Ok(())
}

fn die_apart<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let first = hit_any(rig);
    let second = (first + 1 + rig.random.below(rig.candidates.len() - 1)) % rig.candidates.len();
    rig.hit(second);
    let (lease, earlier_gap) = (rig.plan.lease()?, mem::take(&mut rig.ledger.lock().longest_gap));
    let owners = kill_replica(rig, first)?;
    wait_until(Moment::now().after(lease * 2 / 3));
    kill_replica(rig, second)?;
    wait_for_total(rig, "the living", &rig.members.alive(|_| true), rig.group().of)?;
    let gap = rig.ledger.lock().longest_gap;
    rig.ledger.lock().longest_gap = gap.max(earlier_gap);
    rig.note(format_args!("{gap:.1?} without an owner"));
    rig.measure(&format!("shards: without an owner when replicas die apart, with a lease of {lease:?}"), gap);
    [first, second].into_iter().try_for_each(|place| start_replica(rig, place, owners))
}

fn fall_ill<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let (first, of, began) = (hit_any(rig), rig.group().of, Moment::now());
    let others: Vec<_> = (0..rig.candidates.len()).filter(|it| *it != first).collect();
    rig.set_health(first, false)?;
    wait_for_total(rig, "the healthy replicas", &rig.members.alive(|it| it != first), of)?;
    rig.measure("shards: from a failing application until the others have all", Moment::now().since(began));

    for place in &others {
        rig.hit(*place);
        rig.set_health(*place, false)?;
    }
    rig.wait_for("all sidecars know that their application is unhealthy", |rig| {
        let states = rig.candidates.sidecars().iter().map(|it| it.status()).collect::<Result<Vec<_>>>()?;
        Ok(states.iter().all(|it| it["not_leading_reason"] == "app_unhealthy").then_some(()))
    })?;
    // They learn it one after the other, and shards may move until then.
    wait_until(Moment::now().after(NEWS));
    let all = rig.members.alive(|_| true);
    wait_for_total(rig, "the unhealthy replicas", &all, of)?;
    let before = rig.ledger.lock().moves;
    let totals = watch(rig, &all, BEYOND_VALIDITY)?;
    let moved = rig.ledger.lock().moves - before;
    ensure!(totals == [of] && moved == 0, "with no healthy replica, {totals:?} shards had an owner, and {moved} moved");

    rig.set_health(first, true)?;
    wait_for_total(rig, "the owners of the only healthy replica", &rig.members.alive(|it| it == first), of)?;
    others.into_iter().try_for_each(|place| rig.set_health(place, true))
}

/// Plays the steps, and fails if slow work has lost its shard although its owner has `stop_within`.
fn keeping_slow_shards<S: Scenario>(rig: &mut Rig<S>, steps: impl FnOnce(&mut Rig<S>) -> Result<()>) -> Result<()> {
    let counts =
        |rig: &Rig<S>| [STOPPED_IN_TIME, STOPPED_LATE].map(|it| rig.ledger.lock().counts.get(it).map_or(0, |it| *it));
    // Slow work of the last trial has ended when each owner has asked again.
    rig.wait_for_balance("a calm election")?;
    let before = counts(rig);
    steps(rig)?;
    rig.wait_for_balance("a slow stop")?;
    // Work that has lost its shard can outlast the balance.
    behave(rig, Conduct::PROMPT);
    rig.wait_for_balance("a calm election")?;
    let after = counts(rig);
    let (in_time, late) = (after[0] - before[0], after[1] - before[1]);
    ensure!(late == 0, "{late} of {} slow shards were no longer their owner's when their work ended", in_time + late);
    if in_time == 0 { rig.miss("no slow shard had to move") } else { Ok(()) }
}

fn move_slow_work<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    keeping_slow_shards(rig, |rig| {
        behave(rig, Conduct::OddOnesStopAfter(BEYOND_VALIDITY));
        add_any(rig)
    })
}

fn hang_in_a_stop<S: Scenario>(rig: &mut Rig<S>) -> Result<()> {
    let Some((number, place)) = choose(rig, Owner::has_stop_within) else { return rig.miss("no such owner") };
    keeping_slow_shards(rig, |rig| {
        let owner = &rig.members.0[number].1;
        let free = rig.group().of - owner.odd_ones();
        owner.behave(Conduct::OddOnesStopAfter(Duration::MAX));
        owner.begin_to_leave();
        let mut others = rig.members.alive(|_| true);
        wait_for_total(rig, "the other owners", &others, free)?;
        // None of these shards may go to the one that leaves.
        rig.remove_owner(others.remove(0))?;
        wait_for_total(rig, "the remaining owners", &others, free)?;
        let totals = watch(rig, &others, BEYOND_VALIDITY)?;
        ensure!(totals.iter().all(|it| *it <= free), "the others had {totals:?} shards, but only {free} have stopped");
        rig.members.0[number].1.behave(Conduct::PROMPT);
        rig.add_owner(place)
    })
}
