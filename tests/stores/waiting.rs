//! `bellwether lock` waits no longer than it must: behind other waiters, for a dead holder, and for a claim that came back.

use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use bellwether::stores::parse_store;
use bellwether_locks::FailoverOperation::ReadServer;
use bellwether_locks::{Answer, Call, Operation, Space, Subject};
use bellwether_store::ClaimsUser;
use bellwether_types::ids::Server;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use support::etcd::EtcdOptions;
use support::judged::{Trial, until_judged};
use support::sidecar::{Lock, LockStore};
use support::{PATIENCE, Process, Sidecar, Wait, WallClock, wait_for};
use tempfile::TempDir;

const ELECTION: &str = "waiting";
const HOLDER: &str = "touch held; until [ -e go ]; do sleep 0.02; done";
const LEASE: Duration = Duration::from_secs(4);

/// The commands of one lock, in a folder of their own.
struct Commands<'a> {
    store: Vec<&'a str>,
    folder: TempDir,
}

impl<'a> Commands<'a> {
    fn new(store: &[&'a str]) -> Result<Self> {
        Ok(Self { store: [&["--election", ELECTION], store].concat(), folder: TempDir::new()? })
    }

    fn lock(&self, flags: &[&str], script: &str) -> Command {
        let mut command = Command::new(support::program());
        command.args(["lock", "import"]).args(&self.store).args(flags).args(["--", "/bin/sh", "-c", script]);
        command.current_dir(&self.folder).stdin(Stdio::null());
        command
    }

    fn start_holder(&self, command: Command) -> Result<Process> {
        let holder = Process::spawn(command)?;
        wait_for("the holder's command", || Ok(self.folder.path().join("held").exists()))?;
        Ok(holder)
    }

    async fn wait_for_places(&self, count: usize) -> Result<()> {
        let claims = parse_store(&self.store).map_err(|faults| anyhow!("{faults:?}"))?.claims(ClaimsUser::Reader);
        let call = async |server, operation| {
            let call = Call { subject: Subject::Upkeep, server, operation };
            claims.call(call, PATIENCE).await.map_err(|failure| anyhow!("{failure:?}"))
        };
        let mut server = Server::ONLY;
        if claims.capabilities().loses_writes() {
            let Answer::Server(found) = call(server, Operation::Failover(ReadServer)).await? else {
                bail!("no server")
            };
            server = found.server;
        }
        let has_them = async {
            while !matches!(call(server, Operation::ListSpace(Space::Waiters)).await?, Answer::Claims(all) if all.len() == count)
            {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            Ok(())
        };
        tokio::time::timeout(PATIENCE, has_them).await.with_context(|| format!("{count} places"))?
    }
}

pub async fn check(store: &LockStore, lock: Lock) -> Result<()> {
    a_killed_waiter_blocks_nobody_and_the_others_leave_no_place(store).await?;
    if matches!(lock, Lock::Postgres | Lock::Lease) {
        ensure!(takes_the_lock_of_a_dead_holder_whose_clock_was_ahead(store, None)?);
    }
    Ok(())
}

async fn a_killed_waiter_blocks_nobody_and_the_others_leave_no_place(store: &LockStore) -> Result<()> {
    let commands = Commands::new(&store.arguments())?;
    let holder = commands.start_holder(commands.lock(&[], HOLDER))?;
    let mut killed = Process::spawn(commands.lock(&[], "true"))?;
    commands.wait_for_places(1).await?;
    let waiter = Process::spawn(commands.lock(&[], "true"))?;
    commands.wait_for_places(2).await?;
    killed.signal(Signal::SIGKILL)?;
    fs::write(commands.folder.path().join("go"), "")?;
    for mut process in [holder, waiter] {
        ensure!(process.wait_exit()?.success());
    }
    commands.wait_for_places(0).await
}

fn takes_the_lock_of_a_dead_holder_whose_clock_was_ahead(store: &LockStore, control: Option<&str>) -> Result<bool> {
    let (commands, clock) = (Commands::new(&store.arguments())?, WallClock::new()?);
    clock.set_ahead_by(600_000)?;
    let mut holder = commands.lock(&["--lease-ttl", &format!("{LEASE:?}")], HOLDER);
    holder.envs(clock.environment());
    let mut holder = commands.start_holder(holder)?;
    let from_cron = || {
        let mut command = commands.lock(&["--wait", "0s", "--conflict-exit-code", "9"], "true");
        command.envs(control.map(|name| ("BELLWETHER_SABOTAGE", name)));
        anyhow::Ok(Process::spawn(command)?.wait_exit()?.code())
    };
    // On a busy machine the store may not answer in time, which is 75.
    let verdict = || support::wait_for_some("a verdict", || Ok(from_cron()?.filter(|code| *code != 75)));
    ensure!(verdict()? == 9 || holder.exited()?.is_some(), "the lock of a live holder was taken");
    holder.signal(Signal::SIGKILL).ok();
    // The API server gives its times in whole seconds.
    std::thread::sleep(LEASE + Duration::from_secs(2));
    Ok(verdict()? == 0)
}

/// The server writes a release to its disk a moment later. If one of its processes is killed, it recovers as the same server.
async fn lose_a_release(control: Option<&str>) -> Result<Trial> {
    let store = LockStore::start(Lock::Postgres).await?;
    let (server, options) = (store.postgres()?, store.sidecar("a").with(&["--lease-ttl", "9s"]));
    let sidecar =
        Sidecar::start_in_line(&control.iter().fold(options, |it, name| it.with_env("BELLWETHER_SABOTAGE", name)))?;
    let writer =
        Pid::from_raw(server.sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")?.parse()?);
    let ask = |method| anyhow::Ok(sidecar.request(method, "/locks/import?owner=a", &[])?.status);
    wait_for("the lock", || Ok(ask("POST")? == 200))?;
    kill(writer, Signal::SIGSTOP)?;
    ensure!(ask("DELETE")? == 204);
    kill(writer, Signal::SIGKILL)?;
    wait_for("the recovery", || Ok(server.log().contains("automatic recovery") && server.sql("SELECT").is_ok()))?;
    let is_claimed = || anyhow::Ok(server.sql("SELECT count(*) FROM bellwether WHERE job = 'import/0'")? == "1");
    if !is_claimed()? {
        return Ok(Trial::Undecided("another commit has saved the release".into()));
    }
    if control.is_some() {
        std::thread::sleep(Duration::from_secs(18));
        ensure!(is_claimed()?);
    } else {
        Wait::SELDOM.until("the second release", || Ok(!is_claimed()?))?;
    }
    Ok(Trial::Shown)
}

#[tokio::test]
async fn a_release_that_a_crash_of_postgres_has_lost_is_repeated() -> Result<()> {
    until_judged(async || lose_a_release(None).await).await
}

/// Only `make soak` runs these. A waiter that a busy machine stops for a second loses its place, and the controls are slow.
mod soak {
    use std::sync::atomic::{AtomicBool, Ordering};

    use support::{Direction, Flow, Proxy, figure};

    use super::*;

    /// Four workers take the lock again and again. Returns how many turns a waiter has missed that is 100 ms further from etcd.
    async fn turns_before_a_distant_waiter(turn: &str, control: Option<&str>) -> Result<usize> {
        let store = LockStore::start_with(Lock::Etcd, EtcdOptions::default()).await?;
        let proxy = Proxy::start(store.etcd()?.endpoint().trim_start_matches("http://").parse()?)?;
        for direction in [Direction::ToServer, Direction::ToClient] {
            proxy.set(direction, Flow::Delay(Duration::from_millis(50)));
        }
        let (near, is_over) = (Commands::new(&store.arguments())?, AtomicBool::new(false));
        let (endpoint, book) = (format!("http://{}", proxy.address()), near.folder.path().join("book"));
        let far = Commands::new(&["--etcd-endpoints", &endpoint])?;
        let run = |mut command: Command| command.envs(control.map(|name| ("BELLWETHER_SABOTAGE", name))).status();
        let work = || {
            while !is_over.load(Ordering::Relaxed) {
                run(near.lock(&[], &format!("echo near >> book; sleep {turn}"))).expect("the program starts");
            }
        };
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(work);
            }
            std::thread::sleep(Duration::from_secs(3));
            // Its session and its place take some round trips after the two seconds.
            scope.spawn(|| {
                std::thread::sleep(Duration::from_secs(3));
                Command::new("/bin/sh").args(["-c", "echo in line >> book"]).current_dir(&near.folder).status()
            });
            let ended = run(far.lock(&["--wait", "60s"], &format!("echo far >> {}", book.display())));
            is_over.store(true, Ordering::Relaxed);
            ended
        })?;
        let book = fs::read_to_string(book)?;
        let before = book.lines().take_while(|line| *line != "far");
        let missed = before.skip_while(|line| *line != "in line").skip(1).count();
        figure(&format!("turns of {turn} s that a distant waiter has missed, without {control:?}"), missed);
        Ok(missed)
    }

    #[tokio::test]
    async fn a_distant_waiter_misses_at_most_twice_as_many_turns_as_there_are_waiters() -> Result<()> {
        for turn in ["2", "0.05"] {
            ensure!(turns_before_a_distant_waiter(turn, None).await? <= 10);
        }
        Ok(())
    }

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn without_the_line_it_starves() -> Result<()> {
        ensure!(turns_before_a_distant_waiter("2", Some("no-line")).await? > 10);
        Ok(())
    }

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn without_the_idle_audit_a_lost_release_keeps_the_name_taken() -> Result<()> {
        until_judged(async || lose_a_release(Some("no-idle-audit")).await).await
    }

    #[cfg(feature = "sabotage")]
    #[tokio::test]
    async fn by_its_own_clock_a_dead_holder_looks_alive() -> Result<()> {
        let store = LockStore::start(Lock::Postgres).await?;
        ensure!(!takes_the_lock_of_a_dead_holder_whose_clock_was_ahead(&store, Some("no-store-clock"))?);
        Ok(())
    }
}
