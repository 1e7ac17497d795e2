//! An owner that restarts every second does not keep the others busy.

use std::time::Duration;

use anyhow::{Result, ensure};
use support::rig::shards::{Conduct, Group, Owner, SharedLedger, counts_since};
use support::sidecar::LockStore;
use support::{Moment, Sidecar, figure, in_parallel, wait_for, wait_until};

/// The wait is short, because an owner can die only after an answer.
const GROUP: Group =
    Group { name: "tenants", of: 120, validities: &["5s"], wait: Duration::from_millis(200), stop_within: None };
const LIFE: Duration = Duration::from_secs(1);
/// So many lives are enough for the sidecar to see the pattern, and for the shards to return.
const FIRST_LIVES: usize = 25;
/// As long as the longest delay.
const LATER_LIVES: usize = 30;

type Ending = (&'static str, fn(&Owner));
const ENDINGS: [Ending; 2] = [("leaves", Owner::leave), ("is killed", |owner| owner.behave(Conduct::Killed))];

/// Three sidecars have one steady owner each, and the first also has the one that restarts. Returns the later moves.
fn later_moves((how, end): Ending, control: Option<&str>) -> Result<u64> {
    let (store, ledger) = (LockStore::file()?, SharedLedger::default());
    let (mut sidecars, mut steady, mut ended) = (Vec::new(), Vec::new(), Vec::new());
    for name in ["a", "b", "c"] {
        let options = control.iter().fold(store.sidecar(name), |all, it| all.with_env("BELLWETHER_SABOTAGE", it));
        let sidecar = Sidecar::start(&options)?;
        steady.push(Owner::start(sidecar.http(), name, GROUP, &ledger)?);
        sidecars.push(sidecar);
    }
    let balance = || {
        let since = Moment::now();
        wait_for("the steady owners share all shards", || Ok(GROUP.is_balanced(&counts_since(&steady, since))))
    };
    balance()?;
    let mut moves_during = |lives| -> Result<u64> {
        let before = ledger.lock().moves;
        for _ in 0..lives {
            let owner = Owner::start(sidecars[0].http(), &format!("restart-{}", ended.len()), GROUP, &ledger)?;
            wait_until(Moment::now().after(LIFE));
            end(&owner);
            ended.push(owner);
        }
        Ok(ledger.lock().moves - before)
    };
    let (first, later) = (moves_during(FIRST_LIVES)?, moves_during(LATER_LIVES)?);
    figure(
        &format!("an owner {how} every second, control: {}", control.unwrap_or("none")),
        format_args!("{first} moves in the first {FIRST_LIVES} s, {later} in the next {LATER_LIVES} s"),
    );
    balance()?;
    let violations = &ledger.lock().violations;
    ensure!(violations.is_empty(), "{violations:#?}");
    Ok(later)
}

fn later_moves_of_each_ending(control: Option<&str>) -> Result<Vec<u64>> {
    in_parallel(0..ENDINGS.len(), |number| later_moves(ENDINGS[number], control))
}

mod soak {
    use super::{Result, later_moves_of_each_ending};

    #[test]
    fn an_owner_that_restarts_every_second_soon_moves_no_shard() -> Result<()> {
        assert_eq!(later_moves_of_each_ending(None)?, [0, 0]);
        Ok(())
    }

    #[cfg(feature = "sabotage")]
    #[test]
    fn control_without_the_delay_it_keeps_moving_shards() -> Result<()> {
        let moves = later_moves_of_each_ending(Some("no-restart-delay"))?;
        assert!(!moves.contains(&0), "{moves:?}");
        Ok(())
    }
}
