//! The line of those who have waited long for a lock.

use std::time::Duration;

use bellwether_locks::{Failure, LockEvent, Operation, Reply, RequestKind, Space, Ticket, VALID_FOR_MAX};
use bellwether_types::ids::Identity;
use models::StoreKind;

use super::stage::{LEASE, Life, Route, SECOND, Stage, Watch, lock, rule, take_within};

const TICK: Duration = Duration::from_millis(10);
/// The time after which a waiter joins, and some calls from far away.
const JOINED_AFTER: Duration = Duration::from_millis(2500);

/// Owners that want the lock again and again. Each asks for five seconds at a time, like `bellwether lock`.
struct Contest {
    stage: Stage,
    of: u16,
    turn: Duration,
    workers: Vec<Worker>,
    turns: usize,
    /// The most turns that others have had since a worker was in line.
    most_missed: usize,
}

struct Worker {
    process: usize,
    owner: String,
    state: State,
}

enum State {
    Idle,
    Waits { ticket: Ticket, since: Duration, missed: usize },
    Holds { until: Duration },
}

impl Contest {
    /// One worker in each of these processes.
    fn new(kind: StoreKind, processes: &[usize], turn: Duration) -> Self {
        let mut stage = Stage::new(kind, processes.iter().max().expect("there are workers") + 1);
        stage.round_trip = TICK;
        let workers = processes.iter().map(|&process| Worker { process, owner: String::new(), state: State::Idle });
        Self { stage, of: 1, turn, workers: workers.collect(), turns: 0, most_missed: 0 }
    }

    fn stays_fair_for(mut self, time: Duration) -> bool {
        self.play(time);
        self.most_missed <= 2 * self.workers.len()
    }

    fn play(&mut self, time: Duration) {
        let end = self.stage.now + time;
        while self.stage.now < end {
            for at in 0..self.workers.len() {
                self.act(at);
            }
            self.stage.play(TICK);
        }
    }

    fn act(&mut self, at: usize) {
        let (now, take) =
            (self.stage.now, RequestKind::Take { of: self.of, wait: SECOND * 5, valid_for: VALID_FOR_MAX });
        let Worker { process, owner, state } = &mut self.workers[at];
        match state {
            State::Holds { until } if now < *until => {}
            State::Holds { .. } | State::Idle => {
                if matches!(state, State::Holds { .. }) {
                    self.stage.send_as(*process, owner, "n", RequestKind::Release);
                }
                *owner = format!("{at}-{now:?}");
                *state = State::Waits { ticket: self.stage.send_as(*process, owner, "n", take), since: now, missed: 0 };
            }
            State::Waits { ticket, .. } => match self.stage.reply(*ticket) {
                None => {}
                Some(Reply::Granted(_)) => {
                    *state = State::Holds { until: now + self.turn };
                    self.count_turn();
                }
                Some(Reply::Held(_)) => *ticket = self.stage.send_as(*process, owner, "n", take),
                Some(other) => panic!("{:?}: {other:?}", self.stage.kind),
            },
        }
    }

    fn count_turn(&mut self) {
        self.turns += 1;
        for worker in &mut self.workers {
            if let State::Waits { since, missed, .. } = &mut worker.state {
                *missed += usize::from(self.stage.now >= *since + JOINED_AFTER);
                self.most_missed = self.most_missed.max(*missed);
            }
        }
    }
}

fn places(stage: &Stage) -> usize {
    stage.store.claims().keys().filter(|slot| slot.name.space() == Space::Waiters).count()
}

fn is_for_line(operation: &Operation) -> bool {
    let (Operation::Claim(slot, _) | Operation::Release(slot, _)) = operation else {
        return matches!(operation, Operation::Read { name, .. } if name.space() == Space::Waiters);
    };
    slot.name.space() == Space::Waiters
}

/// Process 0 holds the lock. All others are in line, in the order of their numbers.
fn lined_up(kind: StoreKind, waiters: usize) -> (Stage, Vec<Ticket>) {
    let (mut stage, _) = Stage::held(kind, waiters + 1);
    let join = |process| {
        stage.play(SECOND / 10);
        stage.send(process, "n", take_within(LEASE * 4))
    };
    let tickets = (1..=waiters).map(join).collect();
    stage.play(JOINED_AFTER);
    assert_eq!(places(&stage), waiters, "{kind:?}");
    (stage, tickets)
}

fn is_granted(stage: &Stage, ticket: Ticket) -> bool {
    matches!(stage.reply(ticket), Some(Reply::Granted(_)))
}

fn serves_a_distant_waiter(kind: StoreKind, of: u16, turn: Duration, time: Duration) -> bool {
    let mut contest = Contest { of, ..Contest::new(kind, &[0, 1, 2, 3, 4], turn) };
    contest.stage[4].distance = SECOND / 10;
    contest.stays_fair_for(time)
}

rule!(a_distant_waiter_gets_its_turn_among_long_ones, NoLine, {
    StoreKind::ALL.into_iter().all(|kind| serves_a_distant_waiter(kind, 1, SECOND * 2, SECOND * 60))
});

rule!(a_distant_waiter_gets_its_turn_among_short_ones, NoLine, {
    StoreKind::ALL
        .into_iter()
        .all(|kind| [1, 2].iter().all(|of| serves_a_distant_waiter(kind, *of, TICK * 3, SECOND * 12)))
});

#[test]
fn no_waiter_starves_however_the_waiters_are_spread_and_whether_or_not_they_have_a_watch() {
    let spreads: [&[usize]; 3] = [&[0, 0, 0, 0, 0], &[0, 1, 2, 3, 3, 3, 3, 3], &[0, 0, 0, 1, 1, 1]];
    for (spread, watch) in spreads.into_iter().flat_map(|it| [(it, Watch::Works), (it, Watch::NeverBegins)]) {
        let mut contest = Contest::new(StoreKind::Postgres, spread, SECOND * 2);
        contest.stage.watch = watch;
        assert!(contest.stays_fair_for(SECOND * 70), "{spread:?}");
    }
}

#[test]
fn a_line_keeps_the_lock_busy() {
    for kind in StoreKind::ALL {
        let mut contest = Contest::new(kind, &(0..20).collect::<Vec<_>>(), SECOND / 5);
        contest.play(SECOND * 20);
        assert!(places(&contest.stage) > 5 && contest.turns >= 75, "{kind:?}: {} turns", contest.turns);
    }
}

#[test]
fn a_name_that_nobody_waits_long_for_has_no_line() {
    // The reports of a folder name no session, so turns need the line there if one process wins each race.
    for kind in [StoreKind::Etcd, StoreKind::Lease, StoreKind::Postgres] {
        let mut contest = Contest::new(kind, &[0, 1], TICK * 10);
        contest.stage.round_trip = TICK / 10;
        // Each process must have had the lock before the others know of it.
        contest.play(SECOND * 5);
        contest.stage.calls.clear();
        contest.play(SECOND * 10);
        assert_eq!(contest.stage.count(is_for_line), 0, "{kind:?}");
    }
}

#[test]
fn a_new_process_does_not_pass_the_line_and_is_told_who_has_the_lock() {
    for kind in StoreKind::ALL {
        let (mut stage, tickets) = lined_up(kind, 1);
        stage[1].distance = SECOND / 5;
        stage.ask(0, "n", RequestKind::Release);
        let new = stage.start(LEASE);
        assert_eq!(stage.ask(new, "n", take_within(Duration::ZERO)), Reply::Held(Identity::new("p1")), "{kind:?}");
        assert!(matches!(stage.wait_for(tickets[0]), Reply::Granted(_)));
    }
}

#[test]
fn the_lock_goes_through_the_line_in_order_and_leaves_no_record() {
    for kind in StoreKind::ALL {
        let (mut stage, tickets) = lined_up(kind, 5);
        for (holder, next) in tickets.into_iter().enumerate() {
            stage.send(holder, "n", RequestKind::Release);
            stage.play(SECOND / 50);
            assert!(is_granted(&stage, next), "{kind:?}: after {holder}");
        }
        stage.ask(5, "n", RequestKind::Release);
        assert!(stage.store.claims().is_empty(), "{kind:?}");
    }
}

rule!(dead_waiters_do_not_keep_a_request_without_a_wait_from_a_free_lock, NoLineTimeout, {
    StoreKind::ALL.into_iter().all(|kind| {
        let (mut stage, _) = lined_up(kind, 8);
        (1..=8).for_each(|process| stage.kill(process));
        stage.ask(0, "n", RequestKind::Release);
        matches!(stage.ask(0, "n", take_within(Duration::ZERO)), Reply::Granted(_)) && places(&stage) == 0
    })
});

#[test]
fn far_from_the_store_a_request_without_a_wait_is_told_to_ask_again_until_the_dead_waiters_are_gone() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = lined_up(kind, 8);
        (1..=8).for_each(|process| stage.kill(process));
        stage.ask(0, "n", RequestKind::Release);
        stage[0].distance = SECOND / 6;
        let first = stage.ask(0, "n", take_within(Duration::ZERO));
        assert!(matches!(&first, Reply::Unknown(why) if why.ends_in().is_some()), "{kind:?}: {first:?}");
        stage.play(SECOND / 10);
        let second = stage.ask(0, "n", take_within(Duration::ZERO));
        assert!(matches!(second, Reply::Granted(_)), "{kind:?}: {second:?}");
    }
}

/// `bellwether lock` gives up without an error if a replica that lives has the lock.
#[test]
fn a_process_that_has_lost_its_place_does_not_take_a_dead_waiter_behind_it_for_a_new_one() {
    for kind in StoreKind::ALL {
        let (mut stage, _) = lined_up(kind, 3);
        stage.kill(1);
        stage.kill(3);
        let place = stage.store.claims().iter().find(|(_, claim)| claim.content.by.identity == Identity::new("p2"));
        let place = place.expect("it is in line").0.clone();
        stage.store.delete_claim(&place);
        stage.ask(0, "n", RequestKind::Release);
        let ticket = stage.send_as(2, "other", "n", take_within(Duration::ZERO));
        // The earlier request of p2 is the only one in line that lives, so it gets the lock.
        assert_eq!(stage.wait_for(ticket), Reply::Held(Identity::new("p2")), "{kind:?}");
    }
}

#[test]
fn a_frozen_waiter_loses_its_place_to_the_next_one_and_joins_again() {
    for kind in StoreKind::ALL {
        let (mut stage, tickets) = lined_up(kind, 3);
        (stage[1].life, stage[2].distance) = (Life::Frozen, SECOND / 25);
        stage.send(0, "n", RequestKind::Release);
        stage.play(SECOND * 3);
        assert!(is_granted(&stage, tickets[1]) && places(&stage) == 1, "{kind:?}");
        stage[1].life = Life::Runs;
        stage.play(SECOND * 6);
        assert_eq!(places(&stage), 2, "{kind:?}");
    }
}

#[test]
fn a_waiter_that_gives_up_or_stops_leaves_the_line() {
    for kind in StoreKind::ALL {
        let (mut stage, tickets) = lined_up(kind, 3);
        stage.send(1, "n", RequestKind::Release);
        stage.tell(2, LockEvent::Cancel(tickets[1], lock("n")));
        stage.tell(3, LockEvent::Stop);
        stage.play(SECOND / 10);
        assert!(places(&stage) == 0 && stage[3].life == Life::Exited, "{kind:?}");
        stage.ask(1, "n", take_within(SECOND * 3));
        assert_eq!(places(&stage), 1, "{kind:?}: it may ask again");
        stage.play(SECOND);
        assert_eq!(places(&stage), 0, "{kind:?}");
    }
}

#[test]
fn several_free_slots_go_to_the_line_at_once() {
    let (mut stage, take) =
        (Stage::new(StoreKind::File, 7), RequestKind::Take { of: 6, wait: LEASE, valid_for: LEASE });
    let owners = ["a", "b", "c", "d", "e", "f"];
    for owner in owners {
        stage.send_as(0, owner, "n", take);
    }
    stage.play(SECOND);
    let tickets: Vec<_> = (1..7).map(|process| stage.send(process, "n", take)).collect();
    stage.play(JOINED_AFTER);
    for owner in owners {
        stage.send_as(0, owner, "n", RequestKind::Release);
    }
    stage.play(SECOND / 10);
    assert!(tickets.into_iter().all(|ticket| is_granted(&stage, ticket)));
}

#[test]
fn a_line_that_cannot_be_written_or_read_keeps_nobody_from_the_lock() {
    let (mut stage, _) = lined_up(StoreKind::Lease, 1);
    stage.kill(1);
    let new = stage.start(LEASE);
    for refuses_reads in [false, true] {
        let (holder, waiter) = if refuses_reads { (new, 0) } else { (0, new) };
        let ticket = stage.send(waiter, "n", take_within(LEASE));
        stage.send(holder, "n", RequestKind::Release);
        stage.play_with(SECOND * 4, |_, _, call| {
            let is_refused =
                is_for_line(&call.operation) && (refuses_reads || !matches!(call.operation, Operation::Read { .. }));
            if is_refused { Route::Ends(Err(Failure::Refused("no right".into()))) } else { Route::Arrives }
        });
        assert!(is_granted(&stage, ticket), "{refuses_reads}");
    }
}

#[test]
fn waiters_keep_one_place_each_through_audits_and_changes_of_the_server() {
    for kind in [StoreKind::Etcd, StoreKind::Postgres] {
        let (mut stage, _) = lined_up(kind, 2);
        let before = stage.store.claims().clone();
        stage.play(LEASE);
        assert_eq!(*stage.store.claims(), before);
        if kind == StoreKind::Etcd {
            stage.store.elect(stage.boot());
        } else {
            stage.store.restart();
        }
        stage.play(LEASE * 2);
        let is_new = |claim| before.values().all(|old| old != claim);
        assert!(places(&stage) == 2 && stage.store.claims().values().all(is_new), "{kind:?}");
    }
}

#[test]
fn a_distant_request_without_a_wait_gets_a_free_slot_while_the_others_change_hands() {
    let mut contest = Contest { of: 3, ..Contest::new(StoreKind::Etcd, &[0], TICK * 3) };
    let distant = contest.stage.start(LEASE);
    // The wait for another name opens its watch.
    contest.stage.take(0, "other");
    contest.stage.ask(distant, "other", take_within(SECOND));
    contest.stage[distant].distance = SECOND / 10;
    for round in 0..10 {
        contest.play(TICK * (20 + round));
        let ticket =
            contest.stage.send(distant, "n", RequestKind::Take { of: 3, wait: Duration::ZERO, valid_for: SECOND });
        contest.play(SECOND);
        assert!(is_granted(&contest.stage, ticket), "{round}");
        contest.stage.send(distant, "n", RequestKind::Release);
    }
}
