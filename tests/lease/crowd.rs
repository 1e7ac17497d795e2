//! The load of many standbys on the API server: they watch, and none of them polls.
//!
//! `BELLWETHER_LEASE_CROWD=1000` sets their number.

use std::thread;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use nix::sys::signal::Signal;
use support::amount::{number, time};
use support::kubernetes::LoggedRequest;
use support::replicas::Replicas;
use support::{Wait, figure};

/// More than may write at once.
const STANDBYS: u64 = 16;
/// How many standbys the Lease lists. They try first when the lock is free.
const LISTED: usize = 3;
/// For how long the test does nothing, and expects no request but renewals.
const QUIET: Duration = Duration::from_secs(3);
/// The same in `make soak`.
const SOAK_QUIET: Duration = Duration::from_secs(10);
/// The maximum number of writes for a failover, including those that fail: the release, the claim, and the names of the
/// standbys that try first the next time.
const WRITES_MAX: usize = 10;
/// How many failovers may need more writes. If the machine is so busy that the listed standbys are late, the others try,
/// too.
const EXPENSIVE_FAILOVERS_MAX: usize = 2;

#[test]
fn a_failover_among_many_standbys_causes_few_writes_and_an_idle_time_none() -> Result<()> {
    let mut election = Replicas::on_a_lease_polled_every(Duration::from_millis(100), &["--answer-validity", "0s"])?;
    let crowd = number("BELLWETHER_LEASE_CROWD")?.unwrap_or(STANDBYS);
    for member in 0..crowd {
        election.join_in_pod(&format!("web-{member}"), &[])?;
    }
    wait_until_listed(&election)?;
    let watches = || anyhow::Ok(election.requests()?.iter().filter(|request| request.verb == "watch").count() as u64);
    Wait::SELDOM.until("all sidecars watch", || Ok(watches()? >= crowd))?;
    let leader = election.next_leader(None)?;
    let before = election.requests()?.len();
    thread::sleep(time(QUIET, SOAK_QUIET)?);
    let quiet = election.requests()?.split_off(before);
    // The leader may read its lock if a renewal was not answered in time.
    let is_poll = |request: &&LoggedRequest| request.verb != "update" && request.pod.as_deref() != Some(&leader);
    let polls: Vec<_> = quiet.iter().filter(is_poll).collect();
    ensure!(polls.is_empty(), "a standby polls the API server: {polls:#?}");
    figure("requests without a change", quiet.len());

    for _ in 0..=EXPENSIVE_FAILOVERS_MAX {
        let requests = fail_over(&mut election)?;
        // Meanwhile, the leader renews its lock every 5 s.
        let writes = requests.iter().filter(|request| request.verb == "update" && !is_renewal(request)).count();
        let reads = requests.iter().filter(|request| request.verb == "list").count();
        figure(&format!("writes and reads of a failover among {crowd}"), format_args!("{writes} and {reads}"));
        if writes <= WRITES_MAX && reads <= WRITES_MAX {
            election.judge()?;
            return Ok(());
        }
    }
    bail!("each failover among {crowd} causes more than {WRITES_MAX} writes or reads");
}

/// Stops the leader. Returns the requests until another one leads and enough standbys are listed again.
fn fail_over(election: &mut Replicas) -> Result<Vec<LoggedRequest>> {
    let before = election.requests()?.len();
    let leader = election.next_leader(None)?;
    election.sidecar(&leader)?.signal(Signal::SIGTERM)?;
    election.next_leader(Some(&leader))?;
    wait_until_listed(election)?;
    // Other writes that were sent at the same time arrive, too.
    thread::sleep(Duration::from_secs(1));
    Ok(election.requests()?.split_off(before))
}

fn wait_until_listed(election: &Replicas) -> Result<()> {
    Wait::SELDOM.until("standbys are listed", || Ok(election.listed_standbys()?.len() == LISTED))
}

/// Whether the holder renews the Lease with this request.
fn is_renewal(request: &LoggedRequest) -> bool {
    let spec = &request.body["spec"];
    let is_its_own = spec["holderIdentity"].as_str().zip(request.pod.as_deref());
    is_its_own.is_some_and(|(holder, pod)| holder.starts_with(&format!("{pod}_")))
        && spec["renewTime"] != spec["acquireTime"]
}
