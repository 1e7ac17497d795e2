//! The faults of the sidecars and of their networks, whatever the store.

use std::time::Duration;

use bellwether_election::{Holder, SharedRecord};
use bellwether_types::timings::{Timings, TimingsRequest};

use super::RecordStore;
use super::facts::holder_of;
use super::wire::Delay;
use crate::clock::nanos;
use crate::random::SeededRandom;
use crate::world::{MachineFault, Node, PausePoint, SHORTEST_LEASE, StoreFault, World, WorldEvent};

/// The first fault comes after this time.
pub(crate) const CALM: Duration = Duration::from_secs(3);
/// From here on nothing goes wrong any more.
pub(crate) const HEAL: Duration = Duration::from_secs(150);
/// Every fault that has an end has ended by then.
pub(crate) const LAST: Duration = Duration::from_secs(140);

/// The machines that a fault hits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MachineTarget {
    /// The machine that holds the lock at that moment.
    Holder,
    /// All but that one.
    Others,
    Machine(usize),
    Everybody,
}

/// What an operator writes as the holder, to move the leader.
#[derive(Clone, Copy, Debug)]
pub(crate) enum HolderEdit {
    Nobody,
    Stranger,
    /// The very name that the process of another machine would write.
    Standby,
}

impl HolderEdit {
    /// Its name in the summary.
    pub(crate) const fn kind(self) -> &'static str {
        match self {
            Self::Nobody => "holder removed by an operator",
            Self::Stranger => "holder replaced by an operator",
            Self::Standby => "holder replaced by a standby's name",
        }
    }
}

/// One fault. Times are nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SidecarFault {
    Machine(MachineTarget, MachineFault),
    IsCut { whom: MachineTarget, to: bool, back: bool, lasts: u64 },
    IsSlow { whom: MachineTarget, most: Duration, lasts: u64 },
    HearsLate { whom: MachineTarget, by: u64, lasts: u64 },
    RestartsBriefly { shorter_lease: bool, lives: u64, is_killed: bool },
}

impl SidecarFault {
    /// Its name in the summary.
    pub(crate) const fn kind(self) -> &'static str {
        match self {
            Self::Machine(_, fault) => fault.kind(),
            Self::IsCut { .. } => "network cut",
            Self::IsSlow { .. } => "requests and answers slow",
            Self::HearsLate { .. } => "answers and changes late",
            Self::RestartsBriefly { .. } => "holder restarted for a moment",
        }
    }
}

/// The kinds of [`SidecarFault`] that are drawn in a fault profile.
#[derive(Clone, Copy, Debug)]
pub(crate) enum SidecarFaultKind {
    Pause,
    StopGuest,
    WallJump,
    Kill,
    Terminate,
    Resign,
    AppIll,
    Cut,
    Slow,
    HearsLate,
    RestartsBriefly,
}

/// Draws the target and the times of one fault.
pub(crate) struct FaultDraw<'a> {
    pub(crate) random: &'a mut SeededRandom,
    pub(crate) whom: MachineTarget,
    /// The time until [`LAST`].
    most: u64,
}

impl<'a> FaultDraw<'a> {
    /// For a fault that begins at `at`.
    pub(crate) fn new(random: &'a mut SeededRandom, machines: usize, at: u64) -> Self {
        let whom = match random.below(8) {
            0..4 => MachineTarget::Holder,
            4..7 => MachineTarget::Machine(random.below(machines)),
            _ => MachineTarget::Everybody,
        };
        Self { random, whom, most: nanos(LAST) - at }
    }

    pub(crate) fn seconds(&mut self, least: u64, longest: u64) -> u64 {
        self.random.nanos(Duration::from_secs(least), Duration::from_secs(longest)).min(self.most)
    }

    pub(crate) fn time(&mut self, longest: u64) -> Duration {
        Duration::from_nanos(self.seconds(0, longest))
    }

    pub(crate) fn one_of<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.below(choices.len())]
    }

    pub(crate) fn sidecar_fault(&mut self, kind: SidecarFaultKind) -> SidecarFault {
        let whom = self.whom;
        let one = if whom == MachineTarget::Everybody { MachineTarget::Holder } else { whom };
        match kind {
            SidecarFaultKind::Pause => {
                let place = self.one_of(&[None, Some(PausePoint::BeforeAnything), Some(PausePoint::InBetween)]);
                let lasts = self.time(25);
                let in_turn = |place| MachineFault::PauseInTurn { place, lasts };
                SidecarFault::Machine(one, place.map_or(MachineFault::Pause { lasts }, in_turn))
            }
            SidecarFaultKind::StopGuest => SidecarFault::Machine(one, MachineFault::StopGuest { lasts: self.time(25) }),
            SidecarFaultKind::WallJump => {
                let by = self.one_of(&[-3600, -2, 1, 5, 3600]) * 1_000_000_000;
                SidecarFault::Machine(one, MachineFault::WallJump { by })
            }
            SidecarFaultKind::Kill => SidecarFault::Machine(one, MachineFault::Kill { rest: self.time(20) }),
            SidecarFaultKind::Terminate => SidecarFault::Machine(one, MachineFault::Terminate { rest: self.time(20) }),
            SidecarFaultKind::Resign => {
                let cooldown = Duration::from_secs(self.one_of(&[0, 1, 30]));
                SidecarFault::Machine(MachineTarget::Holder, MachineFault::Resign { cooldown })
            }
            SidecarFaultKind::AppIll => SidecarFault::Machine(whom, MachineFault::AppIll { lasts: self.time(30) }),
            SidecarFaultKind::Cut => {
                let (to, back) = self.one_of(&[(true, false), (false, true), (true, true)]);
                SidecarFault::IsCut { whom, to, back, lasts: self.seconds(1, 30) }
            }
            SidecarFaultKind::Slow => {
                let most = Duration::from_secs(self.one_of(&[1, 3, 8]));
                SidecarFault::IsSlow { whom, most, lasts: self.seconds(5, 40) }
            }
            SidecarFaultKind::HearsLate => {
                SidecarFault::HearsLate { whom, by: self.seconds(0, 15), lasts: self.seconds(5, 60) }
            }
            SidecarFaultKind::RestartsBriefly => SidecarFault::RestartsBriefly {
                shorter_lease: self.random.coin(),
                lives: self.seconds(0, 2),
                is_killed: self.random.coin(),
            },
        }
    }
}

impl<S: RecordStore> World<S> {
    pub(crate) fn strike_sidecars(&mut self, fault: SidecarFault) {
        let now = self.now;
        match fault {
            SidecarFault::Machine(whom, MachineFault::StopGuest { lasts }) => {
                self.each(whom, |world, struck| world.guest_stops(struck, lasts));
            }
            SidecarFault::Machine(whom, fault) => self.each(whom, |world, struck| {
                world.strike(struck, fault);
            }),
            SidecarFault::IsCut { whom, to, back, lasts } => self.each(whom, |world, struck| {
                let way = &mut world.store.sidecars().networks[struck];
                way.cut_to_until = way.cut_to_until.max(if to { now + lasts } else { 0 });
                way.cut_back_until = way.cut_back_until.max(if back { now + lasts } else { 0 });
            }),
            SidecarFault::IsSlow { whom, most, lasts } => {
                self.each(whom, |world, struck| world.store.sidecars().networks[struck].slow = (now + lasts, most));
            }
            SidecarFault::HearsLate { whom, by, lasts } => self.each(whom, |world, struck| {
                // A shorter delay would change the order of a watch's events.
                let late = &mut world.store.sidecars().networks[struck].late;
                if late.until <= now {
                    *late = Delay { by, until: now + lasts };
                }
            }),
            SidecarFault::RestartsBriefly { shorter_lease, lives, is_killed } => {
                self.each(MachineTarget::Holder, |world, struck| {
                    world.restarts_briefly(struck, shorter_lease, lives, is_killed);
                });
            }
        }
    }

    /// Carries out a fault of the way to the store. An outage cuts the way of all.
    pub(crate) fn strike_network(&mut self, node: usize, fault: StoreFault) {
        let whom = MachineTarget::Machine(node);
        self.strike_sidecars(match fault {
            StoreFault::Cut { loses_requests, lasts } => {
                SidecarFault::IsCut { whom, to: loses_requests, back: true, lasts: nanos(lasts) }
            }
            StoreFault::Slow { most, lasts } => SidecarFault::IsSlow { whom, most, lasts: nanos(lasts) },
            StoreFault::Late { by, lasts } => SidecarFault::HearsLate { whom, by: nanos(by), lasts: nanos(lasts) },
            StoreFault::Outage { lasts, .. } => {
                SidecarFault::IsCut { whom: MachineTarget::Everybody, to: true, back: true, lasts: nanos(lasts) }
            }
            StoreFault::FailsOver { .. } | StoreFault::LosesNextClaim { .. } => {
                unreachable!("{fault:?} is no fault of a network")
            }
        });
    }

    /// The record after this edit. `None` if that would change nothing.
    pub(crate) fn edited_record(&mut self, edit: HolderEdit) -> Option<SharedRecord> {
        let mut record = self.store.record()?.clone();
        let holder = match edit {
            HolderEdit::Nobody => None,
            // A holder never writes the same spec twice: a reader could not tell the two writes apart.
            HolderEdit::Stranger => Some(Holder::new(&format!("operator-{}", self.now))),
            HolderEdit::Standby => {
                let mut standbys = self.targets_of(MachineTarget::Others);
                standbys.retain(|node| self.nodes[*node].process.is_some());
                // The name of the edited leader would bring back its last spec.
                standbys.retain(|node| record.term().is_none_or(|term| term.holder != holder_of(&self.nodes[*node])));
                let chosen = standbys.get(self.random.below(standbys.len().max(1)))?;
                Some(holder_of(&self.nodes[*chosen]))
            }
        };
        (std::mem::replace(&mut record.spec.holder, holder) != record.spec.holder).then_some(record)
    }

    pub(crate) fn targets_of(&self, whom: MachineTarget) -> Vec<usize> {
        let holder = self.store.record().and_then(|record| record.spec.holder.as_ref());
        let holds = |machine: &Node| machine.process.is_some() && Some(&holder_of(machine)) == holder;
        let is_struck = |node: &usize| match whom {
            MachineTarget::Holder => holds(&self.nodes[*node]),
            MachineTarget::Others => !holds(&self.nodes[*node]),
            MachineTarget::Machine(one) => one == *node,
            MachineTarget::Everybody => true,
        };
        (0..self.nodes.len()).filter(is_struck).collect()
    }

    pub(crate) fn each(&mut self, whom: MachineTarget, strike: impl Fn(&mut Self, usize)) {
        for node in self.targets_of(whom) {
            strike(self, node);
        }
    }

    /// The candidate cannot notice a stop of up to a quarter of its margin. Work and its guardian would stop together
    /// with the guest, and no rule of the lock can help then. So on a machine with work only the process is stopped.
    fn guest_stops(&mut self, node: usize, lasts: Duration) {
        let margin = self.nodes[node].timings.safety_margin();
        let lasts = if lasts > margin * 5 / 4 { lasts } else { lasts.min(margin / 4) };
        if self.nodes[node].features.works || !self.strike(node, MachineFault::StopGuest { lasts }) {
            self.strike(node, MachineFault::Pause { lasts });
        }
    }

    /// The next process of this machine has another lease, unless the time to stop its work is to be kept.
    pub(crate) fn set_lease(&mut self, node: usize, lease: Duration) {
        if !self.nodes[node].features.works {
            let request = TimingsRequest { lease_ttl: Some(lease), ..TimingsRequest::default() };
            self.nodes[node].timings = Timings::new(request).expect("the default timings fit every lease");
        }
    }

    /// The process is killed. The next one starts at once, and ends soon.
    fn restarts_briefly(&mut self, node: usize, shorter_lease: bool, lives: u64, is_killed: bool) {
        self.ends(node);
        if shorter_lease {
            self.set_lease(node, SHORTEST_LEASE);
        }
        self.starts(node);
        let rest = self.random.between(Duration::ZERO, Duration::from_secs(8));
        let end = if is_killed { MachineFault::Kill { rest } } else { MachineFault::Terminate { rest } };
        self.after(lives, WorldEvent::Strikes { node, fault: end });
    }
}
