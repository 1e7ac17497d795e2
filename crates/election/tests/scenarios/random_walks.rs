//! Thousands of random process lives, one after another on one etcd. However late a request of a life arrives, it must
//! not remove the lock while an answer is still valid, while the work still runs, or while the next life holds the
//! lock.

use std::ops::Range;
use std::time::Duration;

use bellwether_election::etcd::{CallErrorKind, EtcdEvent};
use bellwether_election::{
    AppHealth, AppHealthCheck, Effect, Event, LockKind, Notice, PublicState, Reason, Recovery, Settings,
};
use bellwether_types::ids::{Identity, Nonce, OpId, Revision};
use bellwether_types::random::Random;
use bellwether_types::time::Instant;
use bellwether_types::timings::{StopTime, Timings, TimingsRequest};

#[cfg(feature = "sabotage")]
use bellwether_types::protections::Sabotage;

use crate::scene::{CandidateTest, ME, Pending, RIVAL, RIVAL_LEASE, V};
use crate::work::G;

/// How many walks are run unless `WALK_COUNT` is set. They take a second or two.
const WALKS: u64 = 60;
/// The steps of one walk. They cover some minutes, in one to ten lives.
const STEPS: usize = 600;

/// The promises that other programs rely on.
#[derive(Default)]
struct Promised {
    /// The lock that the last answer was about, and when that answer expires.
    answer: Option<(Revision, Instant)>,
    work: Option<Working>,
}

struct Working {
    id: OpId,
    token: Revision,
    /// When the work has ended at the latest, even if a process is frozen.
    gone_by: Instant,
    stopping: bool,
    is_draining: bool,
}

struct Walk {
    scene: CandidateTest,
    dice: Random,
    promised: Promised,
    /// Requests in the queue of a stalled member, each with the number of the life that sent it.
    late: Vec<(u64, Pending)>,
    works: bool,
    /// Whether operators, clock jumps and restores take part. If they do, the promises about the lock are not checked.
    wild: bool,
    lives: u64,
    /// How many of the ended lives resumed a term.
    inherited: usize,
}

fn settings(works: bool, nonce: u64, recovery: Recovery) -> Settings {
    let stop_time = if works { StopTime::Default } else { StopTime::NoWork };
    let timings =
        Timings::new(TimingsRequest { stop_time, ..TimingsRequest::default() }).expect("the timings are valid");
    let bare = Settings::bare(Identity::new(ME), timings, LockKind::etcd(2), nonce);
    Settings { works, saves_state: true, nonce: Nonce(nonce), application: AppHealthCheck::Checked, recovery, ..bare }
}

impl Walk {
    fn new(seed: u64) -> Self {
        let works = !seed.is_multiple_of(3);
        let scene = CandidateTest::of(settings(works, seed * 1000 + 1, Recovery::Nothing));
        let dice = Random::from_seed(seed);
        Self {
            scene,
            dice,
            promised: Promised::default(),
            late: Vec::new(),
            works,
            wild: false,
            lives: 1,
            inherited: 0,
        }
    }

    fn step(&mut self) {
        if self.wild && self.dice.below(25) == 0 {
            self.cause_disruption();
        }
        match self.dice.below(100) {
            0..=44 => self.answer_one(),
            45..=47 => self.scene.catch_up(),
            48 | 49 => self.calm(),
            50..=69 => {
                let millis = [1, 20, 100, 300, 500, 1000, 2500][self.index_below(7)];
                self.advance(Duration::from_millis(millis));
            }
            70 => {
                let millis = [100, 2000, 9000, 16_000][self.index_below(4)];
                self.scene.freeze(Duration::from_millis(millis));
            }
            71..=74 => self.fail_one(),
            75..=79 => self.delay_one(),
            80..=83 => self.apply_delayed_one(),
            84..=86 => {
                let health = [AppHealth::Healthy, AppHealth::Healthy, AppHealth::Unhealthy][self.index_below(3)];
                self.scene.event(Event::AppHealth(health));
            }
            87 if self.dice.below(2) == 0 => self.calm(),
            87 => self.scene.event(Event::Resign { cooldown: Duration::from_secs(2) }),
            88..=91 => self.settle(),
            92..=94 => self.work_moves(),
            95 if self.dice.below(4) == 0 => self.scene.event(Event::Stop),
            95 => self.scene.event(EtcdEvent::CredentialsRenewed),
            96 => {
                let boot = self.scene.now().boot.nanos();
                self.scene.etcd.elect_leader(boot);
            }
            97 => self.rival(),
            98 if self.dice.below(4) == 0 => self.scene.silence_watches(),
            98 => self.die(),
            _ => self.scene.etcd.revoke(RIVAL_LEASE),
        }
        if self.scene.has_exited() {
            self.die();
        }
        self.look();
    }

    fn advance(&mut self, by: Duration) {
        let end = self.scene.now().boot.after(by);
        self.scene.wake();
        while self.scene.now().boot < end {
            let next = self.scene.next_deadline().map_or(end, |at| at.min(end));
            self.scene.pass(next.since(self.scene.now().boot));
            self.look();
        }
    }

    /// Causes events that can break the promises: operators, clock jumps, restores.
    fn cause_disruption(&mut self) {
        let me = Identity::new(ME);
        match self.dice.below(9) {
            0 | 1 => self.scene.etcd.delete_lock(),
            2 => self.scene.etcd.operator_deletes_candidate(&me),
            3 => self.scene.etcd.overwrite_lock(ME, self.scene.etcd.candidate(&me).and_then(|key| key.lease)),
            4 => self.scene.etcd.overwrite_lock(RIVAL, None),
            5 => self.scene.wall_jumps(Duration::from_secs(1 + self.dice.below(20))),
            6 => {
                if let Some(watch) = self.scene.watches().first().map(|watch| watch.target.clone()) {
                    self.scene.end_watch(&watch, CallErrorKind::Unavailable);
                }
            }
            7 => {
                let stream = self.scene.pending().iter().find_map(|pending| match pending {
                    Pending::KeepAlive { stream, .. } => Some(*stream),
                    Pending::Call(_) => None,
                });
                if let Some(stream) = stream {
                    self.scene.end_stream(stream);
                }
            }
            _ if self.dice.below(6) == 0 => self.scene.etcd.wipe(),
            _ => self.scene.etcd.write_other_key(),
        }
    }

    fn index_below(&mut self, bound: usize) -> usize {
        usize::try_from(self.dice.below(bound as u64)).expect("the number is less than a usize")
    }

    /// For a moment everything works.
    fn calm(&mut self) {
        self.scene.answer_all();
        self.look();
        self.advance(Duration::from_millis(300));
        self.scene.answer_all();
    }

    fn take_one(&mut self) -> Option<Pending> {
        let count = self.scene.pending().len();
        if count == 0 {
            return None;
        }
        let place = self.index_below(count);
        Some(self.scene.take_at(place))
    }

    fn answer_one(&mut self) {
        if let Some(pending) = self.take_one() {
            let event = self.scene.apply(&pending);
            self.look();
            self.scene.event(event);
        }
    }

    /// One request fails. etcd may have applied it or not.
    fn fail_one(&mut self) {
        if let Some(pending) = self.take_one() {
            if self.dice.below(2) == 0 {
                self.scene.apply(&pending);
            }
            self.scene.event(crate::scene::failed(&pending, CallErrorKind::Unavailable));
        }
    }

    fn delay_one(&mut self) {
        if let Some(pending) = self.take_one() {
            self.late.push((self.lives, pending));
        }
    }

    fn apply_delayed_one(&mut self) {
        if self.late.is_empty() {
            return;
        }
        let place = self.index_below(self.late.len());
        let (life, pending) = self.late.swap_remove(place);
        let event = self.scene.apply(&pending);
        self.look();
        if life == self.lives && self.dice.below(2) == 0 {
            self.scene.event(event);
        }
    }

    fn settle(&mut self) {
        let over = self.promised.answer.is_none_or(|(_, until)| self.scene.now().boot >= until);
        if self.scene.is_settling() && over {
            self.scene.settle_answers();
        }
    }

    fn work_moves(&mut self) {
        let Some(working) = &self.promised.work else { return };
        let (id, stopping) = (working.id, working.stopping || working.is_draining);
        if stopping {
            self.promised.work = None;
            self.scene.event(Event::WorkStopped { id });
        } else if self.dice.below(4) == 0 {
            let event = if self.dice.below(3) == 0 { Event::WorkFinished { id } } else { Event::WorkFailed { id } };
            self.scene.event(event);
        }
    }

    fn rival(&mut self) {
        if self.scene.etcd.has_lease(RIVAL_LEASE) {
            self.scene.etcd.revoke(RIVAL_LEASE);
        } else {
            self.scene.rival_registers(RIVAL, RIVAL_LEASE);
            self.scene.rival_claims(RIVAL, RIVAL_LEASE);
        }
    }

    /// Ends the process with kill -9. Some of its requests are still on their way. Its work is killed before the next
    /// process starts.
    fn die(&mut self) {
        while let Some(pending) = self.take_one() {
            if self.dice.below(2) == 0 {
                self.late.push((self.lives, pending));
            }
        }
        self.late.truncate(12);
        self.inherited +=
            self.scene.told(|notice| matches!(notice, Notice::Transition { reason: Reason::Inherited, .. }));
        self.lives += 1;
        let after = Duration::from_millis([1, 50, 300, 2000, 8000, 20_000][self.index_below(6)]);
        let saved = self.scene.saved.clone();
        let now = self.scene.now().boot.after(after);
        let recovery = match saved.clone() {
            Some(saved) if self.dice.below(4) == 0 => {
                Recovery::Release { not_before: now.after(saved.validity), saved }
            }
            Some(saved) => Recovery::Resume(saved),
            None => Recovery::Nothing,
        };
        let scene = std::mem::replace(&mut self.scene, CandidateTest::new());
        let nonce = scene.now().boot.nanos() + self.lives;
        self.scene = scene.restarted(after, settings(self.works, nonce, recovery));
        self.scene.saved = saved;
        self.promised.work = None;
        self.look();
        if self.dice.below(4) > 0 {
            self.scene.event(Event::AppHealth(AppHealth::Healthy));
        }
    }

    /// Checks what must hold at every moment.
    fn look(&mut self) {
        self.read_orders();
        if self.wild {
            return;
        }
        let now = self.scene.now();
        let lock = self.scene.my_lock().map(|lock| lock.create_revision);
        if self.scene.leads() {
            let token = self.scene.token();
            assert_eq!(lock, Some(token), "leads without the lock");
            let until = now.boot.after(V.min(self.scene.remaining()));
            self.promised.answer = Some((token, until));
        }
        if let Some((token, until)) = self.promised.answer {
            assert!(lock == Some(token) || now.boot >= until, "the lock was released while an answer was still valid");
        }
        if let Some(working) = &self.promised.work {
            let there = now.boot < working.gone_by;
            assert!(!there || lock == Some(working.token), "the lock was let go of under work");
        }
    }

    fn read_orders(&mut self) {
        let now = self.scene.now().boot;
        for order in std::mem::take(&mut self.scene.orders) {
            match (order, &mut self.promised.work) {
                (Effect::StartWork { id, term, until }, none @ None) => {
                    *none = Some(Working {
                        id,
                        token: term.token,
                        gone_by: until.boot().after(G),
                        stopping: false,
                        is_draining: false,
                    });
                }
                (Effect::ExtendWork { id, until }, Some(working)) if id == working.id && !working.stopping => {
                    working.gone_by = until.boot().after(G);
                }
                (Effect::StopWork { id, kill_at }, Some(working)) if id == working.id && !working.stopping => {
                    assert!(kill_at <= working.gone_by && kill_at <= now.after(G));
                    working.gone_by = kill_at;
                    working.stopping = true;
                }
                (Effect::DrainWork { id, .. }, Some(working)) if id == working.id && !working.stopping => {
                    working.is_draining = true;
                }
                (order, _) => panic!("{order:?} out of order"),
            }
        }
    }

    /// Everything works again. The candidate must then become leader.
    fn heal(&mut self) {
        self.late.clear();
        if self.wild {
            self.scene.etcd.delete_lock();
            // A barred candidate can lead only after a restart, and without its mark.
            self.scene.etcd.blockers.reset_in = None;
            self.die();
        }
        self.scene.etcd.revoke(RIVAL_LEASE);
        if self.scene.state() == PublicState::StandingDown {
            self.die();
        }
        self.scene.lose_all();
        self.scene.wake();
        self.scene.event(Event::AppHealth(AppHealth::Healthy));
        for _ in 0..120 {
            self.scene.live(Duration::from_secs(1));
            self.settle();
            if self.promised.work.as_ref().is_some_and(|working| working.stopping || working.is_draining) {
                self.work_moves();
            }
            self.look();
            if self.scene.has_exited() {
                self.die();
                self.scene.event(Event::AppHealth(AppHealth::Healthy));
            }
        }
        assert!(self.scene.leads(), "{:?}", self.scene.view());
    }
}

/// Runs a walk for each of these seeds. Returns the seeds that broke a promise, each with the error message.
fn broken(seeds: Range<u64>, wild: bool) -> Vec<(u64, String)> {
    let walk = |seed| {
        std::panic::catch_unwind(|| {
            let mut walk = Walk::new(seed);
            walk.wild = wild;
            for _ in 0..STEPS {
                walk.step();
            }
            walk.heal();
        })
    };
    seeds.filter_map(|seed| walk(seed).err().map(|panic| (seed, words(&*panic)))).collect()
}

/// `WALK_FIRST` and `WALK_COUNT` choose other seeds, for longer runs by hand.
fn seeds() -> Range<u64> {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let first = number("WALK_FIRST").unwrap_or(1);
    first..first + number("WALK_COUNT").unwrap_or(WALKS)
}

fn words(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no panic message").to_owned()
}

#[test]
fn no_process_releases_the_lock_during_valid_answers_or_work_and_one_leads_in_the_end() {
    let broken = broken(seeds(), false);
    assert!(broken.is_empty(), "{broken:#?}");
}

#[test]
fn operators_clocks_and_restores_leave_nobody_stuck_or_in_a_hot_loop() {
    let broken = broken(seeds(), true);
    assert!(broken.is_empty(), "{broken:#?}");
}

#[cfg(feature = "sabotage")]
#[test]
fn without_waiting_for_the_work_some_process_releases_the_lock_while_it_runs() {
    Sabotage::turn_on(Some(Sabotage::NoWorkWait));
    let broken = broken(1..WALKS, false);
    Sabotage::turn_on(None);
    assert!(broken.iter().any(|(_, words)| words.contains("under work")), "{broken:#?}");
}

#[test]
fn many_processes_resume_the_term_of_the_previous_one() {
    // The walks are of no use if they do not reach this case.
    let inherited = (1..70).map(|seed| {
        let mut walk = Walk::new(seed);
        (0..STEPS).for_each(|_| walk.step());
        walk.inherited
    });
    let inherited = inherited.sum::<usize>();
    assert!(inherited > 20, "{inherited} in 69 walks");
}
