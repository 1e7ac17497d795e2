//! Faults at random, one after another or two at once: sidecars that are killed, frozen, stopped and started again,
//! connections that are cut, silent, or pass traffic in one direction only, and an API server that is killed or frozen.
//!
//! `BELLWETHER_LEASE_MINUTES=60` sets the duration. `BELLWETHER_LEASE_SEED=<n>` repeats the order of an earlier run,
//! which has printed its seed.

use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::amount::{number, time};
use support::replicas::Replicas;
use support::{Deck, Direction, Flow, Moment, Random};

use crate::fixture::{Election, RULES, WAIT_TIMEOUT, figure};

const NAMES: [&str; 3] = ["web-0", "web-1", "web-2"];
/// The shortest lease that leaves enough time for the delays of a busy machine.
const TTL: Duration = Duration::from_secs(5);
/// The duration in `make test`: a few faults. The simulation tries them by the thousand.
const TIME: Duration = Duration::from_secs(15);
/// The duration in a round of `make soak`.
const SOAK_TIME: Duration = Duration::from_secs(45);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LeaseFault {
    Terminated,
    Killed,
    Frozen,
    Resigned,
    ConnectionsCut,
    Silent,
    RequestsLost,
    AnswersLost,
    ServerKilled,
    ServerFrozen,
}

const FAULTS: [LeaseFault; 10] = [
    LeaseFault::Terminated,
    LeaseFault::Killed,
    LeaseFault::Frozen,
    LeaseFault::Resigned,
    LeaseFault::ConnectionsCut,
    LeaseFault::Silent,
    LeaseFault::RequestsLost,
    LeaseFault::AnswersLost,
    LeaseFault::ServerKilled,
    LeaseFault::ServerFrozen,
];

impl LeaseFault {
    const fn is_of_the_server(self) -> bool {
        matches!(self, Self::ServerKilled | Self::ServerFrozen)
    }

    fn begin(self, election: &mut Election, victim: &str) -> Result<()> {
        match self {
            Self::Terminated => election.sidecar(victim)?.signal(Signal::SIGTERM)?,
            Self::Killed => election.sidecar(victim)?.kill9()?,
            Self::Frozen => election.sidecar(victim)?.freeze()?,
            // A sidecar that does not lead refuses this.
            Self::Resigned => drop(election.sidecar(victim)?.resign("0s")?),
            Self::ConnectionsCut => election.proxy(victim)?.cut_and_refuse(),
            Self::Silent => election.proxy(victim)?.black_hole(),
            Self::RequestsLost => election.proxy(victim)?.set(Direction::ToServer, Flow::Silent),
            Self::AnswersLost => election.proxy(victim)?.set(Direction::ToClient, Flow::Silent),
            Self::ServerKilled => election.server_mut()?.kill(),
            Self::ServerFrozen => election.server_mut()?.freeze()?,
        }
        Ok(())
    }

    fn end(self, election: &mut Election, victim: &str) -> Result<()> {
        match self {
            Self::Terminated => {
                let status = election.sidecar(victim)?.wait_exit(WAIT_TIMEOUT)?;
                ensure!(status.code() == Some(0), "{victim}: {status}");
                election.sidecar(victim)?.restart()
            }
            Self::Killed => election.sidecar(victim)?.restart(),
            Self::Frozen => election.sidecar(victim)?.thaw(),
            Self::Resigned => Ok(()),
            Self::ConnectionsCut | Self::Silent | Self::RequestsLost | Self::AnswersLost => {
                election.proxy(victim)?.heal();
                Ok(())
            }
            Self::ServerKilled => election.server_mut()?.restart(),
            Self::ServerFrozen => election.server_mut()?.thaw(),
        }
    }
}

#[test]
fn under_random_faults_at_most_one_leads_and_the_election_recovers() -> Result<()> {
    let seed = number("BELLWETHER_LEASE_SEED")?.unwrap_or_else(Random::new_seed);
    let minutes = number("BELLWETHER_LEASE_MINUTES")?;
    let time = minutes.map_or(time(TIME, SOAK_TIME)?, |minutes| Duration::from_secs(60 * minutes));
    figure("seed", seed);
    let mut random = Random::seeded(seed);
    let mut election = Election::of(Replicas::alone(RULES)?, &["--lease-ttl", &format!("{}s", TTL.as_secs())]);
    let folders = tempfile::tempdir()?;
    for name in NAMES {
        let folder = folders.path().join(name).display().to_string();
        std::fs::create_dir(&folder)?;
        let all = ["--state-dir", &folder];
        // Two of them resume their term if they restart in time. The third never does.
        election.join(name, if name == NAMES[2] { &[] } else { &all })?;
    }
    let (mut deck, mut trials, mut requests, mut gap) = (Deck::of(&FAULTS), 0, 0, Duration::ZERO);
    let deadline = Moment::now().after(time);
    while !deadline.passed() {
        let leader = election.next_leader(None)?;
        let faults = choose(&leader, &mut deck, &mut random);
        let lasts = random.between(Duration::from_millis(50), TTL + Duration::from_secs(2));
        let scenario = format!("trial {trials}, seed {seed}: {faults:?} for {lasts:?}");
        suffer(&mut election, &faults, lasts).with_context(|| scenario.clone())?;
        thread::sleep(random.between(Duration::ZERO, Duration::from_secs(1)));
        let audit = election.judge().with_context(|| scenario.clone())?;
        trials += 1;
        requests += audit.samples;
        gap = gap.max(audit.longest_without_leader);
    }
    figure("trials", trials);
    figure("requests to /leader", requests);
    figure("longest without a leader", format!("{gap:.3?}"));
    Ok(())
}

/// Chooses a fault for the leader, and sometimes another one for a standby.
fn choose(leader: &str, deck: &mut Deck<LeaseFault>, random: &mut Random) -> Vec<(LeaseFault, String)> {
    let mut faults = vec![(deck.deal(random), leader.to_owned())];
    if random.below(3) == 0 {
        let (second, other) = (deck.deal(random), NAMES.into_iter().find(|name| *name != leader));
        let both_of_the_server = second.is_of_the_server() && faults[0].0.is_of_the_server();
        faults.extend(other.filter(|_| !both_of_the_server).map(|other| (second, other.to_owned())));
    }
    faults
}

/// Applies the faults for this long, ends them, and waits until a sidecar leads again.
fn suffer(election: &mut Election, faults: &[(LeaseFault, String)], lasts: Duration) -> Result<()> {
    for (fault, victim) in faults {
        fault.begin(election, victim)?;
    }
    thread::sleep(lasts);
    for (fault, victim) in faults {
        fault.end(election, victim)?;
    }
    election.next_leader(None).map(drop)
}
