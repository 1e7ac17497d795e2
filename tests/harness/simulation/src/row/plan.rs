//! What goes wrong, and when. Most rules for lost writes matter only after several faults in a certain order. So a plan
//! has *episodes* of such faults, and single faults at any time.
//!
//! The plans leave out what these locks do not survive. There could be two leaders if:
//!
//! * there are two primaries at a time, or a process has only ever reached the former one;
//! * a failover loses the creation of the row, and the candidates have different leases;
//! * the `search_path` leads to a second table while the first has no row.
//!
//! A leader could have a lower term than an earlier one if:
//!
//! * a failover loses writes just after a deletion, so that the deleted term continues;
//! * a replica server gets a lower timeline than an earlier primary had;
//! * `pg_upgrade` runs before the first write after a failover;
//! * the first write after `pg_upgrade` is lost, or the row is deleted after the upgrade;
//! * the clock is set back, and the file is lost or replaced by an older copy.

use std::collections::BTreeSet;
use std::time::Duration;

use super::failovers::{Failover, Loss, Replica};
use super::faults::RowFault;
use super::wire::WatchFault;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::record::MachineTarget::{self, Holder, Others};
use crate::record::{CALM, FaultDraw, HolderEdit, LAST, SidecarFault, SidecarFaultKind};
use crate::world::{MachineFault, PlannedFault, SHORTEST_LEASE};
use crate::{FaultProfile, Lock, Scenario};

const MILLISECOND: u64 = 1_000_000;
/// The judge excuses one holder at a time, so an operator waits until its lease and its work have ended.
const OPERATOR_INTERVAL: Duration = Duration::from_secs(30);

/// The kinds of single faults.
#[derive(Clone, Copy)]
enum Single {
    Sidecar(SidecarFaultKind),
    Failover,
    FailoverAfterClaim,
    ServerRestart,
    Upgrade,
    Freeze,
    FullDisk,
    BlockedClaims,
    BrokenWatches,
    WallJump,
    DeathAtRelease,
    OtherLease,
    Edit,
    /// Other faults of the holder's process or its work.
    Process,
}

/// The faults of a seed, in the order of their times.
pub(super) fn plan(
    scenario: &Scenario,
    machines: usize,
    leases: &BTreeSet<Duration>,
    is_mixed: bool,
) -> Vec<PlannedFault<RowFault>> {
    let mut random = SeededRandom::of(scenario.seed, "row faults");
    let lease = leases.last().copied().expect("a run has machines");
    let planner = Planner { lock: scenario.lock, profile: scenario.profile, lease: nanos(lease), is_mixed };
    let (singles, most) = planner.singles();
    let mut plan = Vec::new();
    for _ in 0..=random.below(most) {
        let at = random.nanos(CALM, LAST);
        let mut chance = FaultDraw::new(&mut random, machines, at);
        let single = chance.one_of(&singles);
        plan.push(PlannedFault { at, fault: planner.single(&mut chance, single) });
    }
    let has_operators = matches!(scenario.profile, FaultProfile::Operators | FaultProfile::Copies);
    let pause = if has_operators { OPERATOR_INTERVAL } else { lease + CALM };
    let mut at = random.nanos(CALM, CALM + pause);
    while at + nanos(lease * 2) < nanos(LAST) {
        let episode = planner.episode(&mut FaultDraw::new(&mut random, machines, at + nanos(lease)));
        plan.extend(episode.into_iter().map(|(after, fault)| PlannedFault { at: at + after, fault }));
        at += random.nanos(pause, pause * 2);
    }
    plan.sort_by_key(|planned| planned.at);
    plan
}

struct Planner {
    lock: Lock,
    profile: FaultProfile,
    /// The longest lease.
    lease: u64,
    /// Whether leases may differ.
    is_mixed: bool,
}

fn milliseconds(chance: &mut FaultDraw<'_>, least: u64, most: u64) -> u64 {
    chance.random.number(least * MILLISECOND, most * MILLISECOND)
}

const fn strike(whom: MachineTarget, fault: MachineFault) -> RowFault {
    RowFault::Sidecar(SidecarFault::Machine(whom, fault))
}

const fn cut(whom: MachineTarget, to: bool, lasts: u64) -> RowFault {
    RowFault::Sidecar(SidecarFault::IsCut { whom, to, back: true, lasts })
}

const RESIGNS: RowFault = strike(Holder, MachineFault::Resign { cooldown: Duration::from_secs(1) });

impl Planner {
    /// The faults that are drawn in the fault profile, and how many at most.
    fn singles(&self) -> (Vec<Single>, usize) {
        use SidecarFaultKind::{
            AppIll, Cut, HearsLate, Kill, Pause, Resign, RestartsBriefly, Slow, StopGuest, Terminate, WallJump,
        };
        use Single::{
            BlockedClaims, BrokenWatches, DeathAtRelease, Edit, Failover, FailoverAfterClaim, Freeze, FullDisk,
            ServerRestart, Upgrade,
        };
        let (of_sidecars, others, most): (&[SidecarFaultKind], &[Single], usize) = match (self.lock, self.profile) {
            (Lock::File, FaultProfile::Restarts) => {
                (&[Kill, Kill, RestartsBriefly, Terminate, Resign, AppIll], &[BrokenWatches, DeathAtRelease], 24)
            }
            (Lock::File, FaultProfile::Handovers) => {
                (&[Resign, Resign, Terminate, Kill, Slow, Slow, Pause], &[BrokenWatches, DeathAtRelease], 30)
            }
            (Lock::File, FaultProfile::Operators) => (
                &[Pause, Pause, Kill, Kill, Terminate, Resign, AppIll, Slow, RestartsBriefly],
                &[Freeze, FullDisk, BrokenWatches, Single::WallJump, Single::Process, Edit, Edit, Edit],
                24,
            ),
            (Lock::File, _) => (
                &[Pause, Pause, Kill, Kill, Terminate, Resign, AppIll, Slow, RestartsBriefly],
                &[Freeze, FullDisk, BrokenWatches, Single::WallJump, Single::Process],
                20,
            ),
            (_, FaultProfile::Storm) => (
                &[
                    Pause,
                    Pause,
                    StopGuest,
                    WallJump,
                    Kill,
                    Terminate,
                    Resign,
                    AppIll,
                    Cut,
                    Cut,
                    Slow,
                    Slow,
                    HearsLate,
                    RestartsBriefly,
                ],
                &[
                    Failover,
                    Failover,
                    Failover,
                    FailoverAfterClaim,
                    ServerRestart,
                    Upgrade,
                    Freeze,
                    FullDisk,
                    BlockedClaims,
                    BrokenWatches,
                    DeathAtRelease,
                    Single::Process,
                ],
                30,
            ),
            (_, FaultProfile::Operators) => (
                &[Pause, Kill, Terminate, Resign, Cut, Slow],
                &[Failover, ServerRestart, Freeze, BrokenWatches, Edit, Edit, Edit],
                16,
            ),
            (_, FaultProfile::Copies) => (&[Pause, Kill, Terminate, Resign, Cut, Slow], &[Freeze, BrokenWatches], 6),
            (_, FaultProfile::Restarts) => {
                (&[Kill, Terminate, RestartsBriefly, AppIll, StopGuest], &[FailoverAfterClaim, DeathAtRelease], 5)
            }
            _ => (&[Resign, Slow, Slow, HearsLate, Pause], &[Failover, Upgrade, BlockedClaims, BrokenWatches], 6),
        };
        let of_sidecars = of_sidecars.iter().copied().map(Single::Sidecar);
        (of_sidecars.chain(others.iter().copied()).chain(self.is_mixed.then_some(Single::OtherLease)).collect(), most)
    }

    fn single(&self, chance: &mut FaultDraw<'_>, single: Single) -> RowFault {
        match single {
            Single::Sidecar(kind) => RowFault::Sidecar(match chance.sidecar_fault(kind) {
                SidecarFault::RestartsBriefly { shorter_lease, lives, is_killed } => {
                    SidecarFault::RestartsBriefly { shorter_lease: shorter_lease && self.is_mixed, lives, is_killed }
                }
                // The stops that a margin covers are too long for the margin of a shortened lease.
                SidecarFault::Machine(whom, MachineFault::StopGuest { lasts }) if self.is_mixed => {
                    SidecarFault::Machine(whom, MachineFault::Pause { lasts })
                }
                fault => fault,
            }),
            Single::Failover => RowFault::FailsOver(self.any_failover(chance)),
            Single::FailoverAfterClaim => {
                RowFault::FailsOverAfterClaim { delay: chance.seconds(0, 2), failover: self.any_failover(chance) }
            }
            Single::ServerRestart => RowFault::ServerRestarts { down: chance.seconds(0, 10) },
            Single::Upgrade => RowFault::Upgrades { down: chance.seconds(0, 20) },
            Single::Freeze => RowFault::Freezes { lasts: chance.seconds(1, 20) },
            Single::FullDisk => RowFault::WritesFail { lasts: chance.seconds(1, 20) },
            Single::BlockedClaims => RowFault::ClaimsWait { lasts: chance.seconds(1, 30) },
            Single::BrokenWatches => {
                // The profile `restarts` of a file limits the time until a claim, and a silent watch has no such limit.
                let is_silent =
                    chance.random.coin() && (self.lock, self.profile) != (Lock::File, FaultProfile::Restarts);
                let how = if is_silent { WatchFault::IsSilent } else { WatchFault::Fails };
                RowFault::WatchesBreak { how, lasts: chance.seconds(0, 100) }
            }
            Single::WallJump => {
                // A limit: if the clock goes back and the file is lost, terms may repeat.
                let seconds: &[i64] =
                    if self.profile == FaultProfile::Operators { &[1, 5, 3600] } else { &[-3600, -2, 5, 3600] };
                RowFault::WallJumps { by: chance.one_of(seconds) * 1_000_000_000 }
            }
            Single::OtherLease => {
                let lease = Duration::from_secs(chance.one_of(&[3, 5, 15]));
                RowFault::ChangesLease { whom: chance.whom, lease, rest: chance.seconds(0, 3) }
            }
            Single::Edit => {
                use HolderEdit::{Nobody, Standby, Stranger};
                RowFault::Edits(chance.one_of(&[Nobody, Nobody, Stranger, Standby]))
            }
            Single::Process => {
                let (after, rest, lasts) = (chance.time(3), chance.time(10), chance.time(30));
                let faults = [
                    MachineFault::StopsHard { after, rest },
                    MachineFault::WorkEnds { fails: chance.random.coin() },
                    MachineFault::Starve { most: Duration::from_millis(500), lasts },
                    MachineFault::CrashLoop { times: 3, lives: after / 3 },
                ];
                strike(Holder, chance.one_of(&faults))
            }
            Single::DeathAtRelease => strike(Holder, MachineFault::DiesAtRelease { rest: chance.time(1) }),
        }
    }

    fn any_failover(&self, chance: &mut FaultDraw<'_>) -> Failover {
        let down = if chance.random.coin() { milliseconds(chance, 0, 300) } else { chance.seconds(0, 10) };
        if self.profile == FaultProfile::Operators {
            // A limit: a deletion hides the holder, and a failover must not hide the next one as well.
            return Failover { replica: Replica::Follower, loses: Loss::Writes(0), down, isolates_holder: None };
        }
        let (sibling, few, many) = (
            Replica::Sibling { knows_timeline: chance.random.once_in(3) },
            chance.random.below(4),
            chance.random.below(40),
        );
        Failover {
            replica: chance.one_of(&[Replica::Follower, Replica::Follower, sibling]),
            loses: chance.one_of(&[
                Loss::Writes(few),
                Loss::Writes(many),
                Loss::LastClaimAnd(few),
                Loss::AllOfPrimary,
                Loss::Everything,
            ]),
            down,
            isolates_holder: chance.random.coin().then(|| chance.seconds(1, 25)),
        }
    }

    /// A quick failover that the holder does not learn of.
    fn hidden_failover(&self, chance: &mut FaultDraw<'_>, replica: Replica, loses: Loss) -> Failover {
        let isolates_holder = Some(chance.random.number(self.lease / 2, self.lease * 2));
        Failover { replica, loses, down: milliseconds(chance, 0, 50), isolates_holder }
    }

    /// Such a failover, just after the next claim has been answered.
    fn loses_next_claim(&self, chance: &mut FaultDraw<'_>, replica: Replica, loses: Loss) -> RowFault {
        RowFault::FailsOverAfterClaim {
            delay: milliseconds(chance, 0, 100),
            failover: self.hidden_failover(chance, replica, loses),
        }
    }

    /// The faults of one episode, each with its time from the start of the episode.
    fn episode(&self, chance: &mut FaultDraw<'_>) -> Vec<(u64, RowFault)> {
        let claim_is_lost =
            |chance: &mut FaultDraw<'_>, loses| (0, self.loses_next_claim(chance, Replica::Follower, loses));
        match (self.lock, self.profile) {
            (_, FaultProfile::Operators) => self.operator(chance),
            (Lock::File, _) | (_, FaultProfile::Storm) => Vec::new(),
            (_, FaultProfile::Failovers) => self.two_failovers(chance),
            (_, FaultProfile::Copies) => self.other_row(chance),
            (_, FaultProfile::Fading) => {
                let to = chance.random.coin();
                vec![(0, cut(Holder, to, self.lease * 2)), claim_is_lost(chance, Loss::LastClaimAnd(0))]
            }
            (_, FaultProfile::Restarts) => {
                let mut faults = self.restart(chance);
                faults.push(claim_is_lost(chance, Loss::LastClaimAnd(0)));
                faults
            }
            _ => {
                let loses = chance.one_of(&[
                    Loss::LastClaimAnd(0),
                    Loss::LastClaimAnd(1),
                    Loss::LastClaimAnd(1),
                    Loss::Everything,
                ]);
                let mut faults = vec![claim_is_lost(chance, loses), (0, RESIGNS)];
                match chance.random.below(3) {
                    // The holder does not learn that its release was carried out.
                    0 => faults.push((0, cut(Holder, false, self.lease))),
                    // Claims are still on their way when the server changes.
                    1 => faults.push((
                        0,
                        RowFault::Sidecar(SidecarFault::IsSlow {
                            whom: Others,
                            most: Duration::from_millis(500),
                            lasts: self.lease,
                        }),
                    )),
                    _ => {}
                }
                faults
            }
        }
    }

    /// The holder is killed, and its next process learns nothing until another candidate has claimed the lock.
    fn restart(&self, chance: &mut FaultDraw<'_>) -> Vec<(u64, RowFault)> {
        let kill = |rest| strike(Holder, MachineFault::Kill { rest: Duration::from_nanos(rest) });
        let cut = cut(Holder, true, self.lease * 2);
        let later = milliseconds(chance, 500, 2_000);
        match chance.random.below(4) {
            0 => vec![(0, kill(self.lease * 2))],
            1 => vec![(0, cut), (0, kill(later))],
            // The margin of the next process is too small for the lease of this one.
            2 if self.is_mixed => {
                vec![(0, RowFault::ChangesLease { whom: Holder, lease: SHORTEST_LEASE, rest: self.lease * 2 })]
            }
            // The next process cannot know that the clock has stood still.
            2 => {
                let lasts = self.lease + later;
                vec![
                    (0, strike(Holder, MachineFault::StopGuest { lasts: Duration::from_nanos(lasts) })),
                    (lasts + 1, kill(0)),
                ]
            }
            // A process that has lived only briefly leaves a lock to release, and no term to resume.
            _ => vec![(0, kill(0)), (later, cut), (later, kill(0))],
        }
    }

    fn two_failovers(&self, chance: &mut FaultDraw<'_>) -> Vec<(u64, RowFault)> {
        let sibling = Replica::Sibling { knows_timeline: false };
        let first = Failover {
            replica: Replica::Follower,
            loses: Loss::Writes(chance.random.below(3)),
            down: 0,
            isolates_holder: None,
        };
        let second = match chance.random.below(3) {
            // The standbys see the old row, but not that the leader writes over it.
            0 => {
                let replica = chance.one_of(&[Replica::Follower, sibling]);
                let failover = self.hidden_failover(chance, replica, Loss::AllOfPrimary);
                let (blind, later) =
                    (milliseconds(chance, 300, 1_000), chance.random.number(self.lease / 2, self.lease));
                return vec![
                    (0, cut(Holder, true, blind)),
                    (0, RowFault::FailsOver(first)),
                    (blind, cut(Others, true, later)),
                    (later, RowFault::FailsOver(failover)),
                ];
            }
            1 => self.loses_next_claim(chance, sibling, Loss::Writes(0)),
            // The new leader writes its lost claim again, and resigns at once.
            _ => {
                let failover = Failover { replica: sibling, ..first };
                let resigns = self.lease / 2 + milliseconds(chance, 1_000, 3_000);
                let after_claim = RowFault::FailsOverAfterClaim { delay: milliseconds(chance, 10, 100), failover };
                return vec![
                    (0, RowFault::FailsOver(first)),
                    (self.lease / 2, after_claim),
                    (self.lease / 2, RESIGNS),
                    (resigns, RESIGNS),
                ];
            }
        };
        vec![(0, RowFault::FailsOver(first)), (self.lease / 2, second), (self.lease / 2, RESIGNS)]
    }

    /// Some or all candidates get another row than before.
    fn other_row(&self, chance: &mut FaultDraw<'_>) -> Vec<(u64, RowFault)> {
        let (whom, lasts) =
            (chance.one_of(&[Holder, Others, Others]), chance.random.number(self.lease / 2, self.lease * 2));
        match chance.random.below(3) {
            0 => {
                let changes =
                    RowFault::SearchPathChanges { whom, has_table: chance.random.coin(), lasts: lasts.min(self.lease) };
                let restart =
                    chance.random.coin().then_some((1, strike(whom, MachineFault::Kill { rest: Duration::ZERO })));
                [(0, changes)].into_iter().chain(restart).collect()
            }
            1 => vec![(0, RowFault::StartsAnew { behind: chance.seconds(1, 3600) })],
            _ => {
                let failover =
                    Failover { replica: Replica::Follower, loses: Loss::Writes(0), down: 0, isolates_holder: None };
                let misleads = RowFault::Misleads { whom, is_new_cluster: chance.random.coin(), lasts };
                vec![
                    (0, RowFault::FailsOver(failover)),
                    (milliseconds(chance, 1_000, 3_000), RESIGNS),
                    (6_000 * MILLISECOND, misleads),
                ]
            }
        }
    }

    fn operator(&self, chance: &mut FaultDraw<'_>) -> Vec<(u64, RowFault)> {
        let deletes = RowFault::Deletes { restarts_others: chance.random.coin() };
        match (self.lock, chance.random.below(5)) {
            (Lock::File, 0) => vec![(0, RowFault::PutsBack { age: 1 + chance.random.below(20) })],
            (Lock::Postgres, 0) => {
                let failover = self.any_failover(chance);
                vec![
                    (0, cut(Holder, true, milliseconds(chance, 500, 3_000))),
                    (0, deletes),
                    (milliseconds(chance, 0, 1_000), RowFault::FailsOver(failover)),
                ]
            }
            // The next claim comes just before the deletion, so not every candidate has seen it.
            (_, 1) => {
                let deletes = RowFault::Deletes { restarts_others: false };
                let slow = SidecarFault::IsSlow { whom: Others, most: Duration::from_secs(1), lasts: self.lease };
                vec![(0, RowFault::Sidecar(slow)), (0, RESIGNS), (milliseconds(chance, 500, 3_000), deletes)]
            }
            _ => vec![(0, deletes)],
        }
    }
}
