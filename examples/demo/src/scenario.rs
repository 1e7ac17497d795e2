//! The ways to break the election, and what must follow.

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use nix::sys::signal::Signal;
use support::Moment;
use support::sidecar::Lock;

use crate::cluster::{DemoCluster, Leader};

/// How long a sidecar may take to stop: its `--drain-timeout` and some reserve.
const STOP_PATIENCE: Duration = Duration::from_secs(15);
/// How long a resigned sidecar stays away: short, so that a series of trials does not run out of candidates.
const COOLDOWN: &str = "1s";
/// How long the server is down, in addition to its own start time. This is a restart, not an outage.
const STORE_DOWNTIME: Duration = Duration::from_millis(500);
/// How long a sidecar is watched after SIGCONT. A stale answer would come in the first milliseconds.
const WATCH_AFTER_THAW: Duration = Duration::from_secs(1);
/// How long everything is watched before it is broken, so that the answers of the old leader are recorded.
const WATCH_BEFORE: Duration = Duration::from_millis(500);

/// What is broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Scenario {
    /// SIGKILL to the leader: another leads when the lease has run out; with a file, when the answers have expired.
    Kill,
    /// SIGSTOP to the leader for longer than the lease, then SIGCONT: it must not answer 200 again.
    Pause,
    /// POST /resign to the leader.
    Resign,
    /// SIGTERM to the leader.
    Term,
    /// The lock's server, whichever it is, is killed and started again with its data.
    EtcdRestart,
}

impl Scenario {
    /// The scenario of a key, if there is one.
    pub(crate) fn of_key(key: u8) -> Option<Self> {
        match key.to_ascii_lowercase() {
            b'k' => Some(Self::Kill),
            b'p' => Some(Self::Pause),
            b'r' => Some(Self::Resign),
            b't' => Some(Self::Term),
            b'e' => Some(Self::EtcdRestart),
            _ => None,
        }
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Resign => "resign",
            Self::Term => "term",
            Self::EtcdRestart => "etcd-restart",
        }
    }

    /// Fails if this lock has nothing that the scenario could break.
    pub(crate) fn check_possible_with(self, lock: Lock) -> Result<()> {
        ensure!(
            (self, lock) != (Self::EtcdRestart, Lock::File),
            "etcd-restart restarts the lock's server, and a file has none: choose another scenario or another lock"
        );
        Ok(())
    }

    /// What the printed time means.
    pub(crate) const fn measures(self) -> &'static str {
        match self {
            Self::Kill => "from SIGKILL to the next leader's 200",
            Self::Pause => "from SIGSTOP to the next leader's 200",
            Self::Resign => "from POST /resign to the next leader's 200",
            Self::Term => "from SIGTERM to the next leader's 200",
            Self::EtcdRestart => "from the server's death to a leader with a confirmed renewal",
        }
    }
}

/// Plays a scenario, repairs what it broke, and checks what the pollers saw. Returns the time that the scenario
/// measures. An error names the promise that was not kept.
pub(crate) fn play_and_check(cluster: &mut DemoCluster, scenario: Scenario) -> Result<Duration> {
    let began = Moment::now();
    cluster.pause(WATCH_BEFORE)?;
    let old = cluster.wait_for_leader()?;
    let (new, took) = play(cluster, scenario, old)?;
    let resumed = new.place == old.place && new.term == old.term;
    let (name, seconds) = (cluster.name(new.place).to_owned(), took.as_secs_f64());
    if scenario == Scenario::EtcdRestart && resumed {
        cluster.log.add(&format!(
            "{name} continues to lead in term {}: confirmed {seconds:.3} s after the server's death",
            new.term.1
        ));
    } else {
        ensure!(new.term > old.term, "the term did not grow: {:?} after {:?}", new.term, old.term);
        cluster
            .log
            .add(&format!("{name} took over: term {} after {}, takeover time {seconds:.3} s", new.term.1, old.term.1));
    }
    repair(cluster, scenario, old)?;
    let audit = cluster.audit_since(began);
    cluster.log.add(&format!("audit: {audit}"));
    ensure!(audit.keeps_the_promise(), "the guarantee of at most one leader was broken: {audit}");
    ensure!(audit.leading_samples > 0, "no sidecar led");
    Ok(took)
}

/// Breaks the election, and waits for the next leader.
fn play(cluster: &mut DemoCluster, scenario: Scenario, old: Leader) -> Result<(Leader, Duration)> {
    let (name, pid) = (cluster.name(old.place).to_owned(), cluster.sidecar(old.place).pid());
    let ttl = cluster.ttl();
    cluster.log.add(&match scenario {
        Scenario::Kill if cluster.lock() == Lock::File => {
            format!("kill -9 of {name}, pid {pid}: only its last answers must expire")
        }
        Scenario::Kill => format!("kill -9 of {name}, pid {pid}: the lease of {ttl:?} must expire"),
        Scenario::Pause => format!("SIGSTOP to {name}, pid {pid}, for longer than the lease of {ttl:?}"),
        Scenario::Resign => format!("POST /resign to {name}"),
        Scenario::Term => format!("SIGTERM to {name}, pid {pid}"),
        Scenario::EtcdRestart => format!("kill -9 of {}, and a start with its data", cluster.lock().store()),
    });
    let broken = Moment::now();
    let sidecar = cluster.sidecar(old.place);
    match scenario {
        Scenario::Kill => sidecar.signal(Signal::SIGKILL)?,
        Scenario::Pause => sidecar.freeze()?,
        Scenario::Term => sidecar.signal(Signal::SIGTERM)?,
        Scenario::Resign => {
            let status = sidecar.resign(COOLDOWN)?;
            ensure!(status == 202, "POST /resign was answered with {status}");
        }
        Scenario::EtcdRestart => return restart_store(cluster, broken),
    }
    let new = cluster.wait_for_leading(broken, Some(old.place), ttl)?;
    if scenario == Scenario::Pause {
        // Until long after the end of its lease: what it believed before the freeze must not matter.
        cluster.pause(broken.after(ttl + ttl / 2).remaining())?;
    }
    Ok((new, new.received.since(broken)))
}

fn restart_store(cluster: &mut DemoCluster, broken: Moment) -> Result<(Leader, Duration)> {
    cluster.kill_store()?;
    let renewals: Vec<_> = (0..cluster.watched().len()).map(|place| cluster.renewals(place)).collect();
    cluster.pause(STORE_DOWNTIME)?;
    cluster.restart_store()?;
    let back = Moment::now();
    let seconds = back.since(broken).as_secs_f64();
    cluster.log.add(&format!("{} answers again, {seconds:.3} s after its death", cluster.lock().store()));
    loop {
        // A leader may still answer 200 because of its old lease, so wait for one that has renewed since.
        let leader = cluster.wait_for_leading(Moment::now(), None, cluster.ttl())?;
        if cluster.renewals(leader.place) > renewals[leader.place] {
            return Ok((leader, Moment::now().since(broken)));
        }
    }
}

/// Repairs what was broken, and waits until all sidecars take part again.
fn repair(cluster: &mut DemoCluster, scenario: Scenario, old: Leader) -> Result<()> {
    let name = cluster.name(old.place).to_owned();
    match scenario {
        Scenario::Kill => {
            cluster.sidecar(old.place).wait_exit(STOP_PATIENCE)?;
            cluster.restart_sidecar(old.place)?;
        }
        Scenario::Term => {
            let status = cluster.sidecar(old.place).wait_exit(STOP_PATIENCE)?;
            ensure!(status.success(), "{name} ended with {status} after SIGTERM");
            cluster.restart_sidecar(old.place)?;
        }
        Scenario::Pause => thaw(cluster, old.place)?,
        Scenario::Resign | Scenario::EtcdRestart => {}
    }
    cluster.wait_until_all_take_part()
}

fn thaw(cluster: &mut DemoCluster, place: usize) -> Result<()> {
    let thawed = Moment::now();
    cluster.sidecar(place).thaw()?;
    cluster.log.add(&format!("SIGCONT to {}", cluster.name(place)));
    cluster.pause(WATCH_AFTER_THAW)?;
    // A request that was sent during the freeze is answered after it.
    let answers = cluster.watched()[place].poller.samples_received_since(thawed);
    let wrong = answers.iter().filter(|sample| sample.leading().is_some()).count();
    cluster.log.add(&format!(
        "{} answered {} times after the thaw, {wrong} of them 200",
        cluster.name(place),
        answers.len()
    ));
    ensure!(wrong == 0, "{} answered 200 after its lease had expired", cluster.name(place));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_has_a_key_and_the_name_that_the_command_line_takes() {
        for scenario in Scenario::value_variants() {
            assert_eq!(Scenario::of_key(scenario.name().as_bytes()[0]), Some(*scenario));
            assert_eq!(Scenario::from_str(scenario.name(), false), Ok(*scenario));
        }
        assert_eq!(Scenario::of_key(b'x'), None);
    }

    #[test]
    fn only_the_restart_of_a_file_is_refused() {
        for scenario in Scenario::value_variants() {
            let refused: Vec<_> =
                Lock::ALL.into_iter().filter(|lock| scenario.check_possible_with(*lock).is_err()).collect();
            assert_eq!(refused, Vec::from_iter((*scenario == Scenario::EtcdRestart).then_some(Lock::File)));
        }
    }
}
