//! Graceful restarts. `make test-slow` also runs these tests on etcd 3.6, which waits for open streams before it stops.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use support::etcd::{ClientTls, EtcdCluster, EtcdOptions};
use support::process::stat_of;
use support::{Moment, Sidecar, figure, wait_for};

use crate::program::Program;

/// Returns how long etcd took to stop. It does not wait until etcd is ready.
fn restart_gracefully(etcd: &mut EtcdCluster) -> Result<Duration> {
    let (pid, began) = (Pid::from_raw(etcd.pid(0).context("etcd does not run")?.try_into()?), Moment::now());
    kill(pid, Signal::SIGTERM)?;
    wait_for("etcd stops", || Ok(stat_of(pid).is_none_or(|(state, _)| state == 'Z')))?;
    let took = Moment::now().since(began);
    etcd.kill(0);
    etcd.restart(0)?;
    Ok(took)
}

mod slow {
    use super::*;

    /// etcd waits for streams for 5 s and two election timeouts. A shorter stop shows that they have ended.
    const WAIT_FOR_STREAMS: Duration = Duration::from_secs(5);

    /// etcd has another HTTP/2 server for TLS.
    async fn holders_survive_a_restart(tls: ClientTls) -> Result<()> {
        let (mut etcd, program) = Program::with_users(EtcdOptions { tls, ..EtcdOptions::default() }).await?;
        let (leader, term) = Sidecar::start_leader(&program.sidecar("one"))?;
        let started = etcd.path("started");
        // The command lasts longer than the lease, so it needs a renewal after the restart.
        let script = format!("touch {}; sleep 18", started.display());
        let mut holder = program.start("lock", &["name", "--", "sh", "-c", &script])?;
        wait_for("the command starts", || Ok(started.exists()))?;
        let mut waiter = program.start("lock", &["name", "--", "true"])?;
        let _standby = Sidecar::start_standby(&program.sidecar("two"), "one")?;
        // The worst moment is just before a renewal.
        tokio::time::sleep(Duration::from_secs(4)).await;

        let took = restart_gracefully(&mut etcd)?;
        figure("etcd's stop", format!("{took:.2?}"));
        ensure!(holder.wait_exit()?.success(), "the command was stopped");
        ensure!(waiter.wait_exit()?.success(), "the waiting command has not run");
        assert_eq!(leader.wait_until_leading()?, term);
        ensure!(took < WAIT_FOR_STREAMS, "etcd has waited for a stream: {took:?}");
        Ok(())
    }

    #[tokio::test]
    async fn a_leader_and_a_lock_survive_a_graceful_restart() -> Result<()> {
        holders_survive_a_restart(ClientTls::Off).await
    }

    #[tokio::test]
    async fn a_leader_and_a_lock_survive_a_graceful_restart_with_tls() -> Result<()> {
        holders_survive_a_restart(ClientTls::Server).await
    }
}

mod soak {
    use nix::sys::resource::{Resource, getrlimit, setrlimit};
    use support::{SidecarOptions, amount};

    use super::*;
    use crate::harness::{metrics, sum};
    use crate::program::{logins, with_costly_logins};

    /// While etcd is down, about 150 sidecars of a debug build fill one core. Many more would leave etcd no processor time.
    const ELECTIONS: u64 = 70;
    /// With 300 elections, two cores need most of a minute for the passwords alone.
    const RECOVERY_LIMIT: Duration = Duration::from_secs(600);
    /// A leader may still rely on a renewal from before the restart, so all must lead for a whole lease.
    const STABLE_TIME: Duration = Duration::from_secs(15);

    fn all_lead(sidecars: &[Sidecar]) -> bool {
        let leads = |sidecar: &Sidecar| sidecar.leader().is_ok_and(|(status, _)| status == 200);
        sidecars.chunks(3).all(|election| election.iter().any(leads))
    }

    /// `BELLWETHER_ELECTIONS` sets another size.
    #[tokio::test]
    async fn hundreds_of_sidecars_lead_again_after_a_restart() -> Result<()> {
        let elections = amount::number("BELLWETHER_ELECTIONS")?.unwrap_or(ELECTIONS);
        let (_, files_max) = getrlimit(Resource::RLIMIT_NOFILE)?;
        setrlimit(Resource::RLIMIT_NOFILE, files_max, files_max)?;
        // With its default logger, etcd 3.4.23 crashes when a read times out, which can happen under this load.
        let mut options = with_costly_logins();
        options.arguments.push("--logger=zap".into());
        let (mut etcd, program) = Program::with_users(options).await?;
        let start = |number| {
            let election = format!("election-{}", number / 3);
            Sidecar::start_in_line(&SidecarOptions { election, ..program.sidecar(&format!("replica-{number}")) })
        };
        let sidecars: Vec<_> = (0..elections * 3).map(start).collect::<Result<_>>()?;
        wait_for("all elections have a leader", || Ok(all_lead(&sidecars)))?;

        restart_gracefully(&mut etcd)?;
        let began = Moment::now();
        let (mut lead_since, mut checked, mut sample, mut peak) = (None, began, (began, 0), 0);
        while lead_since.is_none_or(|since| checked.since(since) < STABLE_TIME) {
            ensure!(Moment::now().since(began) < RECOVERY_LIMIT, "no recovery after {:?} logins", logins(&etcd).await);
            checked = Moment::now();
            lead_since = all_lead(&sidecars).then(|| lead_since.unwrap_or(checked));
            tokio::time::sleep(Duration::from_secs(1)).await;
            // A long wait for a busy etcd could hide the whole time without leaders.
            let Ok(Ok(page)) = tokio::time::timeout(Duration::from_secs(2), metrics(&etcd)).await else { continue };
            let (now, requests) = (Moment::now(), sum(&page, "grpc_server_msg_received_total", "")?);
            peak = peak.max(u128::from(requests.saturating_sub(sample.1)) * 1000 / now.since(sample.0).as_millis());
            sample = (now, requests);
        }
        let (took, count) = (lead_since.context("all lead")?.since(began), logins(&etcd).await?);
        figure(
            &format!("{elections} elections of three after a restart"),
            format!("all lead after {took:.1?}, with {count} logins and at most {peak} requests a second"),
        );
        ensure!(count < elections * 3 * 2, "{count} logins");
        Ok(())
    }
}
