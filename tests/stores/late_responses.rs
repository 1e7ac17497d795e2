//! Every response of the store is late, or every commit. That costs time, but a leader lasts, a new sidecar leads, and
//! commands run.

use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Result, ensure};
use support::process::Process;
use support::proxy::{Direction, Flow};
use support::sidecar::{Lock, LockStore};
use support::{Sidecar, SidecarOptions, Wait};

const WAIT: Wait = Wait::SELDOM.every(Duration::from_millis(500));

/// One delay on one store.
struct Trial<'a> {
    store: &'a LockStore,
    delay: Duration,
    lease_ttl: &'a str,
    /// How long each command runs.
    seconds: &'a str,
}

impl Trial<'_> {
    /// Returns the cases that have failed. They run at the same time, because they mostly wait.
    fn failures(&self) -> Result<Vec<String>> {
        let (mut flags, proxy) = self.store.behind_proxy()?;
        flags.push(format!("--lease-ttl={}", self.lease_ttl));
        let flags: Vec<_> = flags.iter().map(String::as_str).collect();
        let election = |name| format!("{name}-{}", self.delay.as_millis());
        let options = |name| SidecarOptions { election: election(name), ..SidecarOptions::new(name, &[]).with(&flags) };
        let (leader, _) = Sidecar::start_leader(&options("old"))?;
        proxy.set(Direction::ToClient, Flow::Delay(self.delay));
        let (api, own) = (format!("--api=http://{}", leader.http()), election("commands"));
        let alone = [&flags[..], &["--election", &own]].concat();
        let cases: [(&str, &(dyn Fn() -> Result<()> + Sync)); 6] = [
            ("leader", &|| lasts(&leader)),
            ("new sidecar", &|| lasts(&Sidecar::start_leader(&options("new"))?.0)),
            ("once", &|| self.runs(&["once", "job", "--every=1h", "--take-over"], &alone)),
            ("once with a sidecar", &|| self.runs(&["once", "job", "--every=1h"], &[&api])),
            ("lock", &|| self.runs(&["lock", "import"], &alone)),
            ("lock with a sidecar", &|| self.runs(&["lock", "import"], &[&api])),
        ];
        Ok(thread::scope(|scope| {
            let mut failures = Vec::new();
            for (name, case) in cases.map(|(name, case)| (name, scope.spawn(case))) {
                let result = case.join().expect("no case panics");
                println!("{:?} {name}: {}", self.delay, if result.is_ok() { "yes" } else { "no" });
                failures.extend(result.err().map(|error| format!("{:?} {name}: {error:#}", self.delay)));
            }
            failures
        }))
    }

    fn runs(&self, subcommand: &[&str], flags: &[&str]) -> Result<()> {
        let mut command = Command::new(support::program());
        // A skipped job exits with 0.
        let work = format!("sleep {}; exit 42", self.seconds);
        command.env_clear().args(subcommand).args(flags).args(["--", "/bin/sh", "-c", &work]);
        let status = Process::spawn(command)?.wait_exit_within(Duration::from_mins(3))?;
        ensure!(status.code() == Some(42), "{status}");
        Ok(())
    }
}

/// Four renewals take longer than a lease.
fn lasts(leader: &Sidecar) -> Result<()> {
    let renewals = || anyhow::Ok(leader.metric("bellwether_renewal_duration_seconds_count")?.unwrap_or_default());
    let has_stopped = || leader.log().iter().any(|line| line.contains("jeopardy"));
    let before = renewals()?;
    WAIT.until("four renewals", || Ok(has_stopped() || renewals()? >= before + 4.0))?;
    ensure!(!has_stopped() && leader.leader()?.0 == 200, "{}", leader.log_tail());
    Ok(())
}

mod slow {
    use super::*;

    /// A renewal in etcd and each start take several attempt timeouts. The lease leaves room for a busy machine.
    async fn check(lock: Lock) -> Result<()> {
        let store = LockStore::start(lock).await?;
        let trial = Trial { store: &store, delay: Duration::from_millis(2600), lease_ttl: "45s", seconds: "0" };
        let failures = trial.failures()?;
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    /// The check of the successor takes longer than an ordinary HTTP request may.
    #[tokio::test]
    async fn a_leader_hands_over_through_a_slow_store() -> Result<()> {
        let store = LockStore::start(Lock::Postgres).await?;
        let (flags, proxy) = store.behind_proxy()?;
        let flags: Vec<_> = flags.iter().map(String::as_str).chain(["--lease-ttl=60s"]).collect();
        let options = |name| SidecarOptions::new(name, &[]).with(&flags);
        let (leader, _) = Sidecar::start_leader(&options("one"))?;
        let standby = Sidecar::start_standby(&options("two"), "one")?;
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(1500)));
        WAIT.until("a slow renewal", || Ok(leader.metric("bellwether_renewal_duration_seconds_sum")? >= Some(1.5)))?;
        let api = format!("--api={}", leader.http());
        ensure!(Command::new(support::program()).args(["resign", "--to=two", &api]).status()?.success());
        standby.wait_until_leading().map(drop)
    }

    #[tokio::test]
    async fn no_run_begins_whose_client_would_not_learn_of_it() -> Result<()> {
        let store = LockStore::start(Lock::Etcd).await?;
        let (flags, proxy) = store.behind_proxy()?;
        let flags: Vec<_> = flags.iter().map(String::as_str).collect();
        let (sidecar, _) = Sidecar::start_leader(&SidecarOptions::new("one", &[]).with(&flags))?;
        let post = |path: &str| anyhow::Ok(sidecar.request("POST", path, &[("content-length", "0")])?.status);
        let run = "11111111-1111-4111-8111-111111111111";
        // With the first delay, the client leaves before the write. With the second, no repeated request could succeed.
        for (millis, requests) in [(2000, 1), (3700, 4)] {
            proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(millis)));
            for _ in 0..requests {
                assert_eq!(post(&format!("/once/job?every=1h&run={run}"))?, 503);
            }
            proxy.heal();
            // This request waits for the end of the earlier ones, because it has the same id.
            WAIT.until("the end of the request", || Ok(post(&format!("/once/job/end?run={run}"))? != 503))?;
        }
        assert_eq!(post(&format!("/once/job?every=1h&run={}", run.replace('1', "2")))?, 200);

        // The claim is sent after one read, and confirmed only after the end of `--wait`.
        proxy.set(Direction::ToClient, Flow::Delay(Duration::from_millis(1800)));
        let trial = Trial { store: &store, delay: Duration::ZERO, lease_ttl: "15s", seconds: "0" };
        trial.runs(&["once", "job", "--every=1h", "--again", "--wait=0s"], &[&format!("--api={}", sidecar.http())])?;
        Ok(())
    }

    /// The two create the table, and claim, at the same moment. So each also waits for commits of the other.
    #[tokio::test]
    async fn free_locks_are_taken_without_a_wait_although_each_commit_is_overdue() -> Result<()> {
        let store = LockStore::start(Lock::Postgres).await?;
        let _replica = store.postgres()?.slow_replica(Duration::from_secs(3))?;
        let trial = Trial { store: &store, delay: Duration::ZERO, lease_ttl: "15s", seconds: "0" };
        let run = |name| trial.runs(&["lock", name, "--wait=0s", "--election=two"], &store.arguments());
        thread::scope(|scope| {
            let other = scope.spawn(|| run("export"));
            run("import").and(other.join().expect("it does not panic"))
        })
    }

    #[tokio::test]
    async fn a_slow_etcd_stops_no_work() -> Result<()> {
        check(Lock::Etcd).await
    }

    #[tokio::test]
    async fn a_slow_api_server_stops_no_work() -> Result<()> {
        check(Lock::Lease).await
    }

    #[tokio::test]
    async fn a_slow_postgres_stops_no_work() -> Result<()> {
        check(Lock::Postgres).await
    }
}

/// The table in benches/README.md, with the default timings.
mod soak {
    use super::*;

    async fn check(lock: Lock) -> Result<()> {
        let store = &LockStore::start(lock).await?;
        let play =
            |millis| Trial { store, delay: Duration::from_millis(millis), lease_ttl: "15s", seconds: "20" }.failures();
        let trials = thread::scope(|scope| {
            [500, 1000, 2000, 3000]
                .map(|millis| scope.spawn(move || play(millis)))
                .map(|it| it.join().expect("no trial panics"))
        });
        let mut failures = trials.into_iter().collect::<Result<Vec<_>>>()?.concat();
        // Two renewals of a session take 12 s then, which is its whole right.
        failures.retain(|failure| !(lock == Lock::Etcd && failure.starts_with("3s lock")));
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    #[tokio::test]
    async fn the_delays_of_etcd() -> Result<()> {
        check(Lock::Etcd).await
    }

    #[tokio::test]
    async fn the_delays_of_an_api_server() -> Result<()> {
        check(Lock::Lease).await
    }

    #[tokio::test]
    async fn the_commits_of_postgres() -> Result<()> {
        let store = LockStore::start(Lock::Postgres).await?;
        let _replica = store.postgres()?.slow_replica(Duration::from_secs(3))?;
        let failures = Trial { store: &store, delay: Duration::ZERO, lease_ttl: "15s", seconds: "20" }.failures()?;
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    #[tokio::test]
    async fn the_delays_of_postgres() -> Result<()> {
        check(Lock::Postgres).await
    }
}
