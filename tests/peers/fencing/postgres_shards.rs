//! The fence for shards, while `of` changes.

use std::fmt::Write as _;

use anyhow::{Context as _, Result, ensure};
use support::postgres::{DATABASE, Postgres};
use support::{Sidecar, Wait};

use super::fencing;
use super::postgres::{application, server};
use super::postgres_lock::{PAUSE, join, paused_in_the_middle};
use crate::script::{Script, ScriptResult};

const FENCE: &str = include_str!("../../../examples/fencing/shards.sql");
/// The hash of the item that owners book. Its shard is 31 of 32, and 15 of 16.
const ITEM: u64 = 31;
const REFUSAL: &str = "the fence of tenants refuses";

/// The right to one shard.
#[derive(Clone, Copy, Debug)]
struct Hold {
    of: u64,
    index: u64,
    epoch: u64,
    term: u64,
}

const fn hold(index: u64, of: u64, term: u64) -> Hold {
    Hold { of, index, epoch: 0, term }
}

fn fenced_server() -> Result<Postgres> {
    let (postgres, document) = (server()?, fencing()?);
    postgres.sql(&[document.example("pg-table")?, FENCE].concat())?;
    postgres.sql("CREATE TABLE booking (fence text, term bigint); GRANT ALL ON booking TO reports")?;
    Ok(postgres)
}

/// The document's transaction, with a booking as its write. No booking waits for another.
fn booking(example: &str, fence: &str) -> Result<String> {
    let document = fencing()?;
    let (check, _) = document.example(example)?.split_once("INSERT").context("the example writes nothing")?;
    Ok(format!("{check}INSERT INTO booking VALUES ('{fence}', :term);\nCOMMIT;\n"))
}

fn fenced_booking() -> Result<String> {
    booking("pg-shard-write", "shards")
}

fn start(postgres: &Postgres, Hold { of, index, epoch, term }: Hold, sql: &str) -> Result<Script> {
    let psql =
        format!("exec psql -X -v ON_ERROR_STOP=1 -v of={of} -v index={index} -v epoch={epoch} -v term={term} -f sql");
    Script::start(&psql, &[("sql", sql)], &application(postgres, DATABASE))
}

fn start_until_paused(postgres: &Postgres, hold: Hold, sql: &str) -> Result<Script> {
    let mut script = start(postgres, hold, sql)?;
    script.wait_until_paused()?;
    Ok(script)
}

fn passed(ended: &ScriptResult) -> Result<()> {
    ensure!(ended.code == Some(0), "{ended:?}");
    Ok(())
}

fn refused(ended: &ScriptResult) -> Result<()> {
    ensure!(ended.err.contains(REFUSAL), "{ended:?}");
    Ok(())
}

fn book(postgres: &Postgres, hold: Hold) -> Result<ScriptResult> {
    start(postgres, hold, &fenced_booking()?)?.wait()
}

fn wait_for_waiters(postgres: &Postgres, count: usize) -> Result<()> {
    postgres.wait_until(&format!("SELECT count(*) = {count} FROM pg_stat_activity WHERE wait_event_type = 'Lock'"))
}

/// A new replica, whose only owner gets all shards. Returns its hold for [`ITEM`], and all its terms.
fn own_all(postgres: &Postgres, identity: &str, of: u64) -> Result<(Sidecar, Hold, Vec<u64>)> {
    let sidecar = join(postgres, identity)?;
    let terms = Wait::SELDOM.some("the owner has all shards", || {
        let body = sidecar.request("POST", &format!("/shards/tenants?owner={identity}&of={of}"), &[])?.json();
        let terms: Vec<_> =
            body["shards"].as_array().into_iter().flatten().filter_map(|it| it["term"].as_u64()).collect();
        Ok((u64::try_from(terms.len())? == of).then_some(terms))
    })?;
    Ok((sidecar, hold(ITEM % of, of, terms[usize::try_from(ITEM % of)?]), terms))
}

/// The first owner has found the item open, and is frozen with its sidecar before its first write. The second owner
/// books the item, and a third one books nothing. Then the first goes on. Returns how often each fence let it be booked.
fn freeze_while_of_changes(values: &[u64]) -> Result<String> {
    let (postgres, document) = (fenced_server()?, fencing()?);
    let (mut sidecar, old, mut terms) = own_all(&postgres, "web-0", values[0])?;
    postgres.sql(document.example("pg-fence")?)?;
    postgres.sql("INSERT INTO fence SELECT generate_series(0, 31), 0, 0")?;
    let fences = [fenced_booking()?, booking("pg-transaction", "index")?.replace("'default/web'", ":'index'")];
    let freeze = |sql: &String| start_until_paused(&postgres, old, &format!("{PAUSE}{sql}"));
    let frozen = fences.iter().map(freeze).collect::<Result<Vec<_>>>()?;
    for (number, of) in values.iter().enumerate().skip(1) {
        sidecar.freeze()?;
        let (next, new, new_terms) = own_all(&postgres, &format!("web-{number}"), *of)?;
        ensure!(new_terms.iter().min() > terms.iter().max(), "{new_terms:?} after {terms:?}");
        if number == 1 {
            fences.iter().try_for_each(|sql| passed(&start(&postgres, new, sql)?.wait()?))?;
        } else {
            // Its write to another shard brings the first `of` back to the fence.
            let sql = fences[0].replace("'shards'", "'another item'");
            passed(&start(&postgres, hold(0, *of, new_terms[0]), &sql)?.wait()?)?;
        }
        (sidecar, terms) = (next, new_terms);
    }
    let ended = frozen.into_iter().map(Script::resume).collect::<Result<Vec<_>>>()?;
    refused(&ended[0])?;
    postgres.sql("SELECT fence, count(*) FROM booking WHERE fence <> 'another item' GROUP BY 1 ORDER BY 1")
}

/// `index` is the control: one row for each index.
#[test]
fn a_frozen_owner_books_nothing_twice_when_of_changes() -> Result<()> {
    for values in [&[32, 16][..], &[16, 32], &[32, 16, 32]] {
        let bookings = freeze_while_of_changes(values).with_context(|| format!("{values:?}"))?;
        ensure!(bookings == "index|2\nshards|1", "{values:?}: {bookings}");
    }
    Ok(())
}

/// With `--lock postgres`, and the check for a named lock.
#[test]
fn control_the_row_of_a_shard_lets_a_new_owner_write_beside_an_open_transaction() -> Result<()> {
    let postgres = fenced_server()?;
    let (mut sidecar, old, _) = own_all(&postgres, "web-0", 32)?;
    postgres.sql("GRANT SELECT, UPDATE (job) ON bellwether TO reports")?;
    let sql = booking("pg-named-write", "lock")?.replace(":'name' || '/0'", "'tenants/shard-' || :index");
    let open = start_until_paused(&postgres, old, &paused_in_the_middle(&sql))?;
    sidecar.freeze()?;
    let (_sidecar, new, _) = own_all(&postgres, "web-1", 16)?;
    passed(&start(&postgres, new, &sql)?.wait()?)?;
    passed(&open.resume()?)
}

#[test]
fn shards_wait_only_for_the_open_transactions_of_their_old_owners() -> Result<()> {
    let (postgres, sql) = (fenced_server()?, fenced_booking()?);
    passed(&book(&postgres, hold(0, 32, 10))?)?;
    for (old, new) in [
        (hold(31, 32, 10), [hold(15, 16, 21), hold(3, 16, 20), hold(4, 16, 20)]),
        (hold(15, 16, 21), [hold(31, 32, 31), hold(15, 32, 30), hold(4, 32, 30)]),
    ] {
        let open = start_until_paused(&postgres, old, &paused_in_the_middle(&sql))?;
        // Neither another shard nor a late owner waits for it.
        passed(&book(&postgres, Hold { index: 0, ..old })?)?;
        refused(&book(&postgres, hold(0, 8, 5))?)?;
        let waiting = new.iter().map(|new| start(&postgres, *new, &sql)).collect::<Result<Vec<_>>>()?;
        wait_for_waiters(&postgres, new.len())?;
        passed(&open.resume()?)?;
        waiting.into_iter().try_for_each(|it| passed(&it.wait()?))?;
        refused(&book(&postgres, old)?)?;
    }
    Ok(())
}

/// `of` is 32 again, and nobody has written while it was 16. So the fence cannot know which of two first writes is late.
#[test]
fn a_late_first_write_never_passes_beside_or_after_a_newer_one() -> Result<()> {
    let (postgres, sql) = (fenced_server()?, fenced_booking()?);
    passed(&book(&postgres, hold(0, 32, 10))?)?;
    for (isolation, refusal, term) in [("READ COMMITTED", REFUSAL, 20), ("REPEATABLE READ", "could not serialize", 40)]
    {
        let open = start_until_paused(&postgres, hold(31, 32, term + 10), &paused_in_the_middle(&sql))?;
        let late =
            start(&postgres, hold(15, 16, term), &sql.replace("BEGIN", &format!("BEGIN ISOLATION LEVEL {isolation}")))?;
        wait_for_waiters(&postgres, 1)?;
        passed(&open.resume()?)?;
        let ended = late.wait()?;
        ensure!(ended.err.contains(refusal), "{ended:?}");
    }

    let late = start_until_paused(&postgres, hold(15, 16, 60), &paused_in_the_middle(&sql))?;
    let new = [hold(31, 32, 70), hold(15, 32, 70)];
    let waiting = new.iter().map(|new| start(&postgres, *new, &sql)).collect::<Result<Vec<_>>>()?;
    wait_for_waiters(&postgres, new.len())?;
    passed(&late.resume()?)?;
    waiting.into_iter().try_for_each(|it| refused(&it.wait()?))?;
    new.into_iter().try_for_each(|new| passed(&book(&postgres, new)?))?;
    refused(&book(&postgres, hold(15, 16, 60))?)
}

/// The owners under each value of `of`, oldest first. Some share a term, one follows another, and the last has a new epoch.
const HISTORY: [&[Hold]; 4] = [
    &[hold(1, 4, 10), hold(3, 4, 10), hold(3, 4, 11)],
    &[hold(0, 2, 21), hold(1, 2, 20)],
    &[hold(0, 4, 31), hold(3, 4, 30)],
    &[Hold { epoch: 1, ..hold(2, 3, 5) }],
];
/// Each value of `of` above divides it, so these keys stand for all.
const KEYS: u64 = 12;
const PASSES: &str = "DELETE FROM shard_fence WHERE shard >= 4;
VACUUM FULL shard_fence;
CREATE FUNCTION passes(int, int, bigint, bigint) RETURNS bool LANGUAGE plpgsql AS $$
BEGIN
  PERFORM fenced_shard('tenants', $1, $2, $3, $4);
  RETURN true;
EXCEPTION WHEN SQLSTATE 'BW001' THEN
  RETURN false;
END $$;\n";

#[test]
fn in_any_order_of_four_writes_the_terms_of_a_key_never_fall_and_the_newest_owners_pass() -> Result<()> {
    let owners: Vec<_> =
        HISTORY.iter().enumerate().flat_map(|(age, all)| all.iter().map(move |it| (age, *it))).collect();
    let order = |number: usize| [0, 1, 2, 3].map(|place| owners[number / owners.len().pow(place) % owners.len()]);
    let orders: Vec<_> = (0..owners.len().pow(4)).map(order).collect();
    let mut sql = PASSES.to_owned();
    for order in &orders {
        let calls = order.map(|(_, it)| format!("passes({}, {}, {}, {})", it.of, it.index, it.epoch, it.term));
        writeln!(sql, "BEGIN; SELECT {}; ROLLBACK;", calls.join(", "))?;
    }
    let results = fenced_server()?.sql(&sql)?;
    assert_eq!(results.lines().count(), orders.len());
    for (order, line) in orders.iter().zip(results.lines()) {
        for (place, ((age, write), result)) in order.iter().zip(line.split('|')).enumerate() {
            let before = || order[..place].iter().zip(line.split('|')).filter(|it| it.1 == "t").map(|it| it.0);
            let shares_a_key =
                |it: &Hold| (0..KEYS).any(|key| key % it.of == it.index && key % write.of == write.index);
            if before().any(|(_, it)| shares_a_key(it) && (it.epoch, it.term) > (write.epoch, write.term)) {
                assert_eq!(result, "f", "write {place} of {order:?}");
            } else if before().all(|(its_age, _)| its_age <= age) {
                assert_eq!(result, "t", "write {place} of {order:?}");
            }
        }
    }
    Ok(())
}
