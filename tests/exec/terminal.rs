//! Keys on a real pseudo-terminal.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command};

use anyhow::{Result, ensure};
use bellwether_process::signals::ONE_STOP_WITHIN;
use nix::errno::Errno;
use nix::libc;
use nix::pty::openpty;
use nix::unistd::setsid;
use support::postgres::{DATABASE, Postgres};
use support::process::spawn_bound_in_same_group;
use support::{Moment, each, wait_for, wait_for_some, wait_until};

use crate::scene::{EXEC, End, LOCK, ONCE, Scene};

const CTRL_C: &str = "\x03";
const CTRL_BACKSLASH: &str = "\x1c";

struct Terminal {
    keyboard: File,
    foreground: Child,
}

impl Terminal {
    fn open(mut command: Command) -> Result<Self> {
        let terminal = openpty(None, None)?;
        command.stdin(terminal.slave.try_clone()?).stdout(terminal.slave);
        // SAFETY: the closure makes two system calls, which are async-signal-safe and touch no memory.
        #[expect(unsafe_code, reason = "a child gets a controlling terminal only between fork and exec")]
        unsafe {
            command
                .pre_exec(|| Ok(setsid().and_then(|_| Errno::result(libc::ioctl(0, libc::TIOCSCTTY, 0))).map(drop)?));
        }
        Ok(Self { keyboard: terminal.master.into(), foreground: spawn_bound_in_same_group(command)? })
    }

    fn press(&mut self, keys: &str) -> Result<()> {
        ensure!(self.foreground.try_wait()?.is_none(), "bellwether has ended before {keys:?}");
        Ok(self.keyboard.write_all(keys.as_bytes())?)
    }

    fn expect_success(&mut self, scene: &Scene) -> Result<()> {
        let end = End::from(wait_for_some("the end", || Ok(self.foreground.try_wait()?))?);
        ensure!(end == End::Code(0), "{end:?}: {}", scene.store.read("said"));
        Ok(())
    }
}

#[test]
fn each_key_reaches_the_command_however_soon_it_follows_the_last() -> Result<()> {
    let script = "trap 'echo key >>book' INT QUIT; touch started; while [ -e started ]; do sleep 0.02; done; exit 0";
    let all = [LOCK, ONCE, EXEC].into_iter().flat_map(|command| [(command, CTRL_C), (command, CTRL_BACKSLASH)]);
    each(all, |(command, key)| {
        let scene = Scene::new(command)?;
        let mut terminal = Terminal::open(scene.command("ulimit -c 0", script)?)?;
        wait_for("the command", || Ok(scene.store.path("started").exists()))?;
        for count in 1..=3 {
            if count == 3 {
                wait_until(Moment::now().after(ONE_STOP_WITHIN));
            }
            terminal.press(key)?;
            scene.wait_for_book(&vec!["key"; count])?;
        }
        fs::remove_file(scene.store.path("started"))?;
        terminal.expect_success(&scene)
    })
}

#[test]
fn ctrl_c_cancels_one_query_of_psql_after_another() -> Result<()> {
    let server = Postgres::start()?;
    let psql = server.psql(DATABASE).get_program().display().to_string();
    for command in [LOCK, ONCE] {
        let scene = Scene::new(command)?;
        let mut line = scene.command(":", &format!("exec {psql} -qX"))?;
        line.envs(server.environment(DATABASE));
        let mut terminal = Terminal::open(line)?;
        for count in 1..=2 {
            terminal.press("SELECT pg_sleep(1000);\n")?;
            server.wait_until("SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")?;
            wait_until(Moment::now().after(ONE_STOP_WITHIN));
            terminal.press(CTRL_C)?;
            wait_for("the cancellation", || {
                Ok(scene.store.read("said").matches("canceling statement").count() == count)
            })?;
        }
        terminal.press("\\q\n")?;
        terminal.expect_success(&scene)?;
    }
    Ok(())
}
