//! The folder is removed, or its record is damaged.

use std::fs;
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;
use support::{Moment, Sidecar, wait_for};

use crate::fixture::{Election, LONG_LEASE, run};

#[test]
fn the_election_goes_on_with_higher_terms_when_its_folder_is_removed() -> Result<()> {
    let election = Election::new()?;
    let (one, mut term) = Sidecar::start_leader(&election.candidate("one").with(&LONG_LEASE))?;
    let two = Sidecar::start_standby(&election.candidate("two").with(&LONG_LEASE), "one")?;
    for round in 0..2 {
        if round == 0 {
            fs::rename(election.path("locks"), election.path("moved"))?;
            fs::remove_dir_all(election.path("moved"))?;
        } else {
            // The leader may be faster, and create its record before the folder is gone.
            fs::remove_dir_all(election.path("locks")).ok();
        }
        let body = one.wait_for(|status, body| status == 200 && body["term"].as_u64() > Some(term))?;
        term = body["term"].as_u64().unwrap_or_default();
        two.wait_for(|status, body| status == 503 && body["name"] == "one" && body["term"] == term)?;
    }
    one.wait_for_log("the others wait for its lease")?;
    assert!(!two.log().concat().contains("two is the leader"));
    Ok(())
}

/// A term that is ahead of the clock is what a clock leaves that was set back.
#[test]
fn a_term_grows_although_the_file_is_lost_and_the_clock_is_behind() -> Result<()> {
    let election = Election::new()?;
    let (mut one, term) = Sidecar::start_leader(&election.candidate("one"))?;
    one.kill9()?;
    let ahead = term + 86_400_000;
    let mut record: Value = serde_json::from_slice(&fs::read(election.record())?)?;
    (record["revision"], record["term"]["term"]) = (ahead.into(), ahead.into());
    fs::write(election.record(), record.to_string())?;
    let (two, before) = Sidecar::start_leader(&election.candidate("two"))?;
    assert!(before > ahead);
    fs::remove_file(election.record())?;
    let next = two.wait_for(|status, body| status == 200 && body["term"] != before)?;
    assert!(next["term"].as_u64() > Some(before), "{next} after {before}");
    Ok(())
}

#[test]
fn a_newer_record_stays_and_an_empty_one_is_replaced_after_one_lease() -> Result<()> {
    let election = Election::new()?;
    fs::create_dir(election.path("locks"))?;
    fs::write(election.record(), r#"{"version":2}"#)?;
    let one = Sidecar::start(&election.candidate("one").with(&["--lease-ttl", "3s"]))?;
    let advice = "has the format 2 of a newer Bellwether; update this one";
    one.wait_for_log(advice)?;
    let says_why = || Ok(one.status()?["not_leading"].as_str().is_some_and(|why| why.ends_with(advice)));
    wait_for("/status says why", says_why)?;
    assert_eq!(fs::read_to_string(election.record())?, r#"{"version":2}"#);

    let emptied = Moment::now();
    fs::write(election.record(), "")?;
    one.wait_until_leading()?;
    assert!(emptied.after(Duration::from_secs(3)).passed());
    Ok(())
}

#[test]
fn a_waiter_outlasts_a_full_disk_and_says_why() -> Result<()> {
    let election = Election::new()?;
    let script = r#"mkdir "$1"; mount -t tmpfs -o size=64k none "$1"; ! cat /dev/zero >"$1/filler" 2>/dev/null
        "$0" lock migrate --election test --lock file --lock-dir "$1/locks" -- echo ran 2>"$1.said" &
        until test -s "$1.said"; do sleep 0.1; done
        rm "$1/filler"; wait $! || echo "exit $?"; cat "$1.said""#;
    let namespaces = support::namespaces::for_mounts()?;
    let (_, said) =
        run("unshare", &[namespaces, &["sh", "-ec", script, support::program(), &election.path("disk")]].concat())?;
    assert!(said.starts_with("ran\n") && said.contains("free some space"), "{said}");
    Ok(())
}

#[test]
fn failed_starts_on_a_full_disk_leave_no_file() -> Result<()> {
    let election = Election::new()?;
    let script = r#"mkdir "$1"; mount -t tmpfs -o size=4k none "$1"; cd "$1"; ! cat /dev/zero >filler 2>/dev/null
        lock="--election test --lock file --lock-dir $1/locks"
        "$0" run $lock --state-dir "$1/state" --http "unix:$1/socket" --telemetry 127.0.0.1:0 || echo "exit $?"
        "$0" once report --every 1h --wait 1s $lock -- true || echo "exit $?"
        echo "left:" $(find . ! -type d | sort)"#;
    let namespaces = support::namespaces::for_mounts()?;
    let (_, said) =
        run("unshare", &[namespaces, &["sh", "-ec", script, support::program(), &election.path("disk")]].concat())?;
    assert!(said.starts_with("exit 75\nexit 75\nleft: ./filler ./state/lock\n"), "{said}");
    assert!(said.contains("free some space"), "{said}");
    Ok(())
}
