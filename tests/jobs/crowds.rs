//! As many jobs as an election may have, all due at the same moment.

mod slow {

    use anyhow::{Context as _, Result, ensure};
    use support::crowd::{Crowd, until_answered};
    use support::sidecar::memory::{Memory, status_bytes};
    use support::sidecar::{Lock, LockStore};
    use support::{Direction, Flow, HttpClient, HttpResponse, Moment, PATIENCE, Sidecar, SidecarOptions, figure};

    use crate::fixture::IDS;

    const JOBS: usize = 990;
    /// Without the program's own pages. A debug build needs about 40 MiB with Leases, where each call has a connection.
    const MEMORY_MAX: u64 = 52 << 20;

    fn leader(flags: &[&str]) -> Result<Sidecar> {
        bellwether::api::raise_open_file_limit(4096)?;
        let options = SidecarOptions::new("a", &[]).with(flags).with(&["--lease-ttl", "10m"]);
        Ok(Sidecar::start_leader(&options)?.0)
    }

    fn start(job: usize, run: usize) -> String {
        format!("/once/job-{job}?every=24h&ttl=10m&run={}", IDS[run])
    }

    fn count(responses: &[HttpResponse], status: u16) -> usize {
        responses.iter().filter(|it| it.status == status).count()
    }

    /// The sum of etcd's counters whose lines start like this.
    fn counted_by_etcd(store: &LockStore, start: &str) -> Result<f64> {
        let page = HttpClient::new(store.etcd()?.client_address(0).parse()?, PATIENCE).get("/metrics")?.text();
        let lines = page.lines().filter(|line| line.starts_with(start));
        lines.map(|line| Ok(line.rsplit(' ').next().context("the line has no value")?.parse::<f64>()?)).sum()
    }

    async fn all_jobs_run_in_little_memory_and_no_more_are_added(lock: Lock) -> Result<()> {
        let store = LockStore::start(lock).await?;
        let sidecar = leader(&store.arguments())?;
        let (mut crowd, mut most) = (Crowd::connect(sidecar.http(), JOBS)?, 0);
        let end = |job, run: usize| format!("/once/job-{job}/end?exit_code=0&run={}", IDS[run]);
        let steps: [(&str, &(dyn Fn(usize) -> String + Sync)); 4] = [
            ("first starts", &|job| start(job, 0)),
            ("renewals", &|job| start(job, 0) + "&by=a"),
            ("ends", &|job| end(job, 0)),
            ("later starts", &|job| start(job, 1) + "&again=true"),
        ];
        for (step, target) in steps {
            let began = Moment::now();
            let (peak, responses) = Memory::peak(&sidecar, || crowd.post(target))?;
            let took = Moment::now().since(began);
            figure(&format!("{lock}, {JOBS} {step}"), format!("{} KiB, {took:.1?}", peak.bytes() >> 10));
            // A repeated end gets 409. The later starts show that each end was written.
            let done = count(&responses, 200) + if step == "ends" { count(&responses, 409) } else { 0 };
            ensure!(done == JOBS, "{step}: {:?}", responses.iter().find(|it| it.status != 200).map(HttpResponse::text));
            most = most.max(peak.bytes());
        }
        figure(
            &format!("{lock}, resident with the program"),
            format!("{} KiB", status_bytes(&sidecar, "VmHWM")? >> 10),
        );
        drop(crowd);

        let responses = Crowd::connect(sidecar.http(), 100)?.post(|job| start(JOBS + job, 0))?;
        let refused = responses.iter().filter(|it| it.status == 403 && it.text().contains("1000 jobs")).count();
        figure(&format!("{lock}, jobs after 100 more"), JOBS + count(&responses, 200));
        assert_eq!((count(&responses, 200), refused), (10, 90));
        assert!(most < MEMORY_MAX, "{} KiB", most >> 10);

        // In Kubernetes, the Lease of a removed job stays.
        let mut client = HttpClient::new(sidecar.http(), PATIENCE);
        until_answered(&mut client, "DELETE", "/once/job-0")?;
        let mut add = |job| Ok::<_, anyhow::Error>(until_answered(&mut client, "POST", &start(job, 0))?.status);
        assert_eq!([add(2000)?, add(2001)?], [200, 403]);
        if lock == Lock::Etcd {
            let sent = || counted_by_etcd(&store, "etcd_network_client_grpc_sent_bytes_total");
            let (before, _, after) = (sent()?, add(2002)?, sent()?);
            figure("bytes from etcd for one count", after - before);
            assert!(after - before < 100_000.0, "a record alone has more than 200 bytes");
        }
        Ok(())
    }

    #[tokio::test]
    async fn in_etcd() -> Result<()> {
        all_jobs_run_in_little_memory_and_no_more_are_added(Lock::Etcd).await
    }

    #[tokio::test]
    async fn in_leases() -> Result<()> {
        all_jobs_run_in_little_memory_and_no_more_are_added(Lock::Lease).await
    }

    #[tokio::test]
    async fn in_postgres() -> Result<()> {
        all_jobs_run_in_little_memory_and_no_more_are_added(Lock::Postgres).await
    }

    #[tokio::test]
    async fn in_files() -> Result<()> {
        all_jobs_run_in_little_memory_and_no_more_are_added(Lock::File).await
    }

    #[tokio::test]
    async fn few_starts_call_the_store_at_a_time_and_a_renewal_passes_the_others() -> Result<()> {
        const STARTS: usize = 300;
        let store = LockStore::start(Lock::Etcd).await?;
        let (flags, proxy) = store.behind_proxy()?;
        let sidecar = leader(&flags.iter().map(String::as_str).collect::<Vec<_>>())?;
        let running = STARTS;
        assert_eq!(count(&Crowd::connect(sidecar.http(), 1)?.post(|_| start(running, 0))?, 200), 1);
        let key = format!("{}/once/job-{running}", support::etcd::security::LOCK_KEY);
        let record = store.etcd()?.get(&key).await?.context("the job has a record")?;
        let calls = || -> Result<f64> {
            let of = |method| counted_by_etcd(&store, &format!("grpc_server_started_total{{grpc_method=\"{method}\""));
            Ok(of("Range")? + of("Txn")?)
        };
        let (mut crowd, before) = (Crowd::connect(sidecar.http(), STARTS + 1)?, calls()?);

        // Calls now end only at their time limit, so etcd counts little more than those that are made at the same time.
        proxy.set(Direction::ToClient, Flow::Silent);
        let responses = crowd.each(|job, client| {
            if job == running {
                support::wait_for("the starts have all turns", || Ok(calls()? - before >= 32.0))?;
            }
            Ok(client.request("POST", &start(job, 0), &[])?)
        })?;
        let at_a_time = calls()? - before;
        figure(&format!("calls at a time for {STARTS} starts"), at_a_time);
        assert!(at_a_time < 150.0 && count(&responses, 503) == STARTS + 1);
        assert_ne!(store.etcd()?.get(&key).await?, Some(record), "the renewal has reached etcd");

        proxy.heal();
        assert_eq!(count(&crowd.post(|job| start(job, 0))?, 200), STARTS + 1);
        Ok(())
    }

    #[tokio::test]
    async fn the_end_of_a_run_passes_more_renewals_than_the_store_can_serve() -> Result<()> {
        const RUNS: usize = 200;
        let store = LockStore::start(Lock::Etcd).await?;
        let (flags, proxy) = store.behind_proxy()?;
        let sidecar = leader(&flags.iter().map(String::as_str).collect::<Vec<_>>())?;
        let mut crowd = Crowd::connect(sidecar.http(), RUNS)?;
        assert_eq!(count(&crowd.post(|job| start(job, 0))?, 200), RUNS);
        let transactions = || counted_by_etcd(&store, "grpc_server_started_total{grpc_method=\"Txn\"");
        let before = transactions()?;

        proxy.set(Direction::ToClient, Flow::Silent);
        crowd.each(|job, client| {
            let mut target = start(job, 0) + "&by=a";
            if job == 0 {
                support::wait_for("the renewals have all turns", || Ok(transactions()? - before >= 128.0))?;
                target = format!("/once/job-0/end?exit_code=0&run={}", IDS[0]);
            }
            Ok(client.request("POST", &target, &[])?)
        })?;
        ensure!(transactions()? - before > 128.0, "the end's read has not reached etcd");
        Ok(())
    }

    #[tokio::test]
    async fn each_of_many_lists_gets_a_response_while_the_store_is_silent() -> Result<()> {
        let store = LockStore::start(Lock::Etcd).await?;
        let (flags, proxy) = store.behind_proxy()?;
        let sidecar = leader(&flags.iter().map(String::as_str).collect::<Vec<_>>())?;
        proxy.set(Direction::ToClient, Flow::Silent);
        let responses = Crowd::connect(sidecar.http(), 20)?.each(|_, client| Ok(client.get("/once")?))?;
        assert_eq!(count(&responses, 503), 20);
        Ok(())
    }
}
