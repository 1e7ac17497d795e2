//! `bellwether check`, `status --require-leader` and the alert rules must agree with what really happens.
//!
//! Each row of `flags.rs` and `states.rs` breaks a set-up in one way. No row says what should follow: the test sees whether
//! work is done, and compares each tool with that. `make lint` fails if a flag of `run` or `exec`, or a reason of the
//! diagnosis, has neither a row nor a line in `exempt.txt`.

mod alerts;
mod flags;
mod row;
mod set_up;
mod states;
mod verdict;

use std::sync::Mutex;
use std::thread;

use anyhow::{Result, ensure};
use support::sidecar::Lock;

use self::row::Row;

/// A trial mostly waits. More at once would keep two cores too busy for the sidecars.
const TRIALS_AT_ONCE: usize = 5;

fn agree(is_chosen: impl Fn(&Row, Lock) -> bool) -> Result<()> {
    let rows: Vec<Row> = flags::rows().into_iter().chain(states::rows()).collect();
    let trials = rows.iter().flat_map(|row| row.locks.iter().map(move |lock| (row, *lock)));
    let trials: Vec<_> = trials.filter(|(row, lock)| is_chosen(row, *lock)).collect();
    ensure!(!trials.is_empty(), "no row is chosen");
    let (waiting, failures) = (Mutex::new(trials.iter()), Mutex::new(Vec::new()));
    let next = || waiting.lock().expect("no trial panics with the lock").next();
    thread::scope(|scope| {
        for _ in 0..TRIALS_AT_ONCE {
            scope.spawn(|| {
                while let Some((row, lock)) = next() {
                    if let Err(error) = verdict::judge(row, *lock) {
                        let failure = format!("--lock {lock}, {}: {error:#}", row.name);
                        failures.lock().expect("no trial panics with the lock").push(failure);
                    }
                }
            });
        }
    });
    let failures = failures.into_inner()?;
    ensure!(failures.is_empty(), "{} of {} trials disagree:\n{}", failures.len(), trials.len(), failures.join("\n"));
    Ok(())
}

#[test]
fn the_tools_agree_with_the_work_in_some_set_ups() -> Result<()> {
    agree(|row, lock| row.is_in_ci && lock == row.locks[0])
}

mod soak {
    use super::{Lock, Result, agree};

    macro_rules! all_rows {
        ($($name:ident $lock:ident),+) => {$(
            #[test]
            fn $name() -> Result<()> {
                agree(|_, lock| lock == Lock::$lock)
            }
        )+};
    }

    all_rows!(in_etcd Etcd, in_a_queue Queue, on_a_lease Lease, in_postgres Postgres, in_a_file File);
}
