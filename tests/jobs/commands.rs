//! The command of `bellwether once`: its input, what it leaves running, and a wall clock that is set forward.

use std::fs::{self, File};
use std::io::{Write as _, pipe};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Stdio};
use std::thread;

use anyhow::{Result, ensure};
use nix::errno::Errno;
use nix::libc;
use nix::pty::openpty;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, close, setsid};
use support::postgres::{PASSWORD, Postgres};
use support::process::{children_of, spawn_bound_in_same_group, stat_of};
use support::sidecar::{Lock, LockStore};
use support::{WallClock, finish, wait_for};

use crate::fixture::{begin, once};

/// Starts two daemons, one in the command's group and one in its own session. Each writes its id to the book, and ends
/// when the book is deleted.
const DAEMONS: &str = r#"
    daemon='echo $$ >>"$BOOK"; while [ -e "$BOOK" ]; do sleep 0.05; done'
    : >>"$BOOK"; sh -c "$daemon" & setsid sh -c "$daemon" &"#;

/// The lease outlasts the test. Its safety margin is two minutes.
fn job(store: &LockStore, name: &str, script: &str) -> Command {
    store.crontab("a", &[name, "--every", "24h", "--lease-ttl", "10m", "--take-over"], script)
}

fn wait_for_pids(store: &LockStore, count: usize) -> Result<Vec<Pid>> {
    store.wait_for_lines(count)?.iter().map(|line| Ok(Pid::from_raw(line.parse()?))).collect()
}

fn is_alive(pid: Pid) -> bool {
    stat_of(pid).is_some_and(|(state, _)| state != 'Z')
}

#[test]
fn a_file_a_pipe_and_a_closed_input_reach_the_command() -> Result<()> {
    let store = LockStore::file()?;
    fs::write(store.path("input"), "file")?;
    let (reader, mut writer) = pipe()?;
    writer.write_all(b"pipe")?;
    drop(writer);
    for (name, input) in [("file", Stdio::from(File::open(store.path("input"))?)), ("pipe", reader.into())] {
        let mut command = job(&store, name, "cat");
        command.stdin(input);
        let outcome = finish(command)?;
        ensure!(outcome == (0, name.to_owned(), String::new()), "{name}: {outcome:?}");
    }
    let mut command = job(&store, "closed", "cat");
    // SAFETY: the closure makes one system call, which is async-signal-safe.
    #[expect(unsafe_code, reason = "a child's input can be closed only between fork and exec")]
    unsafe {
        command.pre_exec(|| Ok(close(0)?));
    }
    ensure!(finish(command)? == (0, String::new(), String::new()));
    Ok(())
}

#[test]
fn on_a_terminal_the_command_reads_what_is_typed_and_ctrl_c_ends_it() -> Result<()> {
    let store = LockStore::file()?;
    let terminal = openpty(None, None)?;
    let mut command = job(&store, "typed", r#"exec cat >>"$BOOK""#);
    command.stdin(terminal.slave);
    // SAFETY: the closure makes two system calls, which are async-signal-safe and touch no memory.
    #[expect(unsafe_code, reason = "a child gets a controlling terminal only between fork and exec")]
    unsafe {
        command.pre_exec(|| {
            setsid()?;
            Errno::result(libc::ioctl(0, libc::TIOCSCTTY, 0))?;
            Ok(())
        });
    }
    let mut once = spawn_bound_in_same_group(command)?;
    let mut keyboard = File::from(terminal.master);
    keyboard.write_all(b"yes\n")?;
    wait_for("the typed line", || Ok(store.book() == ["yes"] || once.try_wait()?.is_some()))?;
    ensure!(store.book() == ["yes"]);
    keyboard.write_all(b"\x03")?;
    wait_for("the end after Ctrl-C", || Ok(once.try_wait()?.is_some()))?;
    ensure!(once.wait()?.signal() == Some(Signal::SIGINT as i32));
    Ok(())
}

#[test]
fn the_next_run_does_not_start_beside_the_daemons_of_a_command_that_has_exited() -> Result<()> {
    let store = LockStore::file()?;
    let mut first = begin(job(&store, "report", &format!("{DAEMONS} exit 0")))?;
    wait_for_pids(&store, 2)?;
    let look = r#"for pid in $(cat "$BOOK"); do kill -0 $pid 2>/dev/null && echo overlap; done; echo ran"#;
    let again = || store.crontab("b", &["report", "--every", "24h", "--again"], look);
    wait_for("the next run", || {
        let (_, output, _) = finish(again())?;
        ensure!(!output.contains("overlap"));
        Ok(output.contains("ran"))
    })?;
    ensure!(first.wait_exit()?.code() == Some(75), "one of them was still in the session of the command");
    Ok(())
}

#[test]
fn the_command_inherits_no_descriptor_of_bellwether() -> Result<()> {
    let store = LockStore::file()?;
    // One shell makes both lists, because a test in another thread may open a terminal that children inherit.
    let line = job(&store, "list", "ls /proc/self/fd");
    let mut both = Command::new("/bin/sh");
    both.args(["-c", r#"ls /proc/self/fd >&2; exec "$@""#, "sh"]).arg(line.get_program()).args(line.get_args());
    both.env_clear();
    let (code, of_command, of_shell) = finish(both)?;
    ensure!(code == 0 && !of_shell.is_empty() && of_command == of_shell, "{code}: {of_command:?}, {of_shell:?}");
    Ok(())
}

#[test]
fn daemons_end_with_a_command_that_is_stopped_or_killed() -> Result<()> {
    // Below bellwether is the guardian, and below that the command.
    let play = |depth: usize, signal: Signal| -> Result<()> {
        let store = LockStore::file()?;
        let name = format!("{signal}-{depth}").to_lowercase();
        let script = format!("trap 'exit 0' TERM INT QUIT; {DAEMONS} wait");
        // Without `--take-over`, so that no second start writes to the book.
        let once = begin(store.crontab("a", &[&name, "--every", "24h"], &script))?;
        let daemons = wait_for_pids(&store, 2)?;
        let mut target = Pid::from_raw(once.pid().try_into()?);
        for _ in 0..depth {
            target = children_of(target.as_raw().try_into()?).next().expect("the command runs");
        }
        kill(target, signal)?;
        let are_dead = || Ok(!daemons.iter().copied().any(is_alive));
        wait_for(&format!("the end of the daemons of {name}"), are_dead)
    };
    let stops = [Signal::SIGTERM, Signal::SIGINT, Signal::SIGQUIT].map(|signal| (0, signal));
    let kills = [0, 1, 2].map(|depth| (depth, Signal::SIGKILL));
    // Several cases wait for seconds, so all run at the same time.
    thread::scope(|scope| {
        let cases: Vec<_> =
            stops.into_iter().chain(kills).map(|(depth, signal)| scope.spawn(move || play(depth, signal))).collect();
        cases.into_iter().try_for_each(|case| case.join().expect("no case panics"))
    })
}

#[tokio::test]
async fn a_wall_clock_set_forward_ends_the_command_only_if_the_step_uses_up_the_lease() -> Result<()> {
    const MINUTE: i64 = 60_000;
    let (store, clock) = (LockStore::start(Lock::Etcd).await?, WallClock::new()?);
    let script = r#"note() { echo $$ >>"$BOOK"; }; trap note WINCH; note; while :; do sleep 0.01; done"#;
    let mut command = job(&store, "step", script);
    command.envs(clock.environment());
    let mut once = begin(command)?;
    let shell = wait_for_pids(&store, 1)?[0];
    // No renewal can hide the effect.
    store.etcd()?.freeze()?;
    clock.set_ahead_by(3 * MINUTE)?;
    // The guardian reads the clocks after it has passed a signal on. So the second answer comes after its decision.
    for lines in [2, 3] {
        once.signal(Signal::SIGWINCH)?;
        store.wait_for_book("no answer", |book| book.len() == lines || !is_alive(shell))?;
        ensure!(is_alive(shell), "the command was stopped with minutes of its lease left");
    }
    clock.set_ahead_by(10 * MINUTE)?;
    wait_for("the end of the command", || Ok(!is_alive(shell)))
}

#[test]
fn a_signal_that_is_ignored_at_the_start_stays_ignored() -> Result<()> {
    use Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1};
    let store = LockStore::file()?;
    // Like Node.js, the command sets its signals back. So it dies if one is passed on.
    let script = r#"grep SigIgn /proc/$$/status >>"$BOOK"
        exec env --default-signal sh -c 'trap "exit 0" WINCH; echo ready >>"$BOOK"; while :; do sleep 0.01; done'"#;
    let line = job(&store, "nohup", script);
    let mut nohup = Command::new("/bin/sh");
    nohup.args(["-c", r#"trap '' HUP INT QUIT TERM USR1; exec "$@""#, "sh"]).arg(line.get_program());
    nohup.args(line.get_args()).env_clear().env("BOOK", store.path("book"));
    let mut once = begin(nohup)?;
    let ignored = u64::from_str_radix(store.wait_for_lines(2)?[0].trim_start_matches("SigIgn:\t"), 16)?;
    let is_ignored = |signal: Signal| ignored & (1 << (signal as i32 - 1)) != 0;
    for signal in [SIGHUP, SIGINT, SIGQUIT, SIGUSR1, SIGTERM] {
        once.signal(signal)?;
    }
    // This one is passed on last.
    once.signal(Signal::SIGWINCH)?;
    let exit = once.wait_exit()?;
    ensure!(exit.success(), "{exit}");
    ensure!([SIGHUP, SIGINT, SIGQUIT, SIGUSR1].into_iter().all(is_ignored), "{ignored:x}");
    ensure!(!is_ignored(SIGTERM) && !is_ignored(Signal::SIGPIPE), "{ignored:x}");
    Ok(())
}

#[test]
fn one_stop_that_arrives_as_two_signals_lets_the_command_clean_up() -> Result<()> {
    let store = LockStore::file()?;
    let script = r#"trap 'stopped=yes' TERM INT; echo ready >>"$BOOK"
        until [ "$stopped" ]; do sleep 0.01; done; sleep 0.2; echo clean >>"$BOOK""#;
    let mut once = begin(job(&store, "twice", script))?;
    store.wait_for_lines(1)?;
    // A stopped process gets both together when it continues, however busy the machine is.
    once.signal(Signal::SIGSTOP)?;
    let pid = Pid::from_raw(once.pid().try_into()?);
    wait_for("it is stopped", || Ok(stat_of(pid).is_some_and(|(state, _)| state == 'T')))?;
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGCONT] {
        once.signal(signal)?;
    }
    let exit = once.wait_exit()?;
    ensure!(exit.success() && store.book().contains(&"clean".to_owned()), "{exit}: {:?}", store.book());
    Ok(())
}

#[test]
fn below_exec_a_job_gets_its_sigterm_only_from_its_own_bellwether() -> Result<()> {
    let store = LockStore::file()?;
    let script = r#"trap 'echo term >>"$BOOK"' TERM; trap 'echo end >>"$BOOK"; exit 0' WINCH
        echo $$ >>"$BOOK"; while :; do sleep 0.01; done"#;
    let line = job(&store, "nested", script);
    let mut exec = support::bellwether();
    exec.env("BOOK", store.path("book")).args(["exec", "--election", "outer", "--lease-ttl", "10m"]);
    exec.args(["--stop-timeout", "2m", "--telemetry", "127.0.0.1:0", "--lock-dir"]).arg(store.path("outer"));
    exec.arg(format!("--http=unix:{}", store.path("socket").display()));
    // The inner bellwether ignores SIGTERM, so it passes none on. The shell notes that the guardian has sent its signals.
    let wrapper = r#"trap 'echo continued >>"$BOOK"' CONT; trap '' TERM; "$@" & while ! wait $!; do :; done"#;
    exec.args(["--", "sh", "-c", wrapper, "sh"]).arg(line.get_program()).args(line.get_args());
    let mut exec = begin(exec)?;
    let job = wait_for_pids(&store, 1)?[0];
    exec.signal(Signal::SIGTERM)?;
    store.wait_for_book("the guardian has sent nothing", |book| book.iter().any(|line| line == "continued"))?;
    // A shell runs the traps of signals that arrive together in the order of their numbers.
    kill(job, Signal::SIGWINCH)?;
    exec.wait_exit()?;
    ensure!(store.book()[1..] == ["continued", "end"], "{:?}", store.book());
    Ok(())
}

#[test]
fn a_nested_job_finds_the_database_but_needs_a_password_of_its_own() -> Result<()> {
    let server = Postgres::start()?;
    let url = server.url().replace('@', &format!(":{PASSWORD}@"));
    let script = r#"echo "$BELLWETHER_POSTGRES_URL"; "$0" once inner --every 24h --wait 1s -- true || echo refused
        PGPASSWORD=$1 "$0" once inner --every 24h -- echo ran"#;
    let mut outer = once(&["outer", "--every", "24h", "--", "sh", "-c", script, support::program(), PASSWORD]);
    outer.envs([("BELLWETHER_FROM", "store"), ("BELLWETHER_LOCK", "postgres"), ("BELLWETHER_ELECTION", "test")]);
    outer.env("BELLWETHER_POSTGRES_URL", url);
    let (code, printed, said) = finish(outer)?;
    ensure!(code == 0 && printed == format!("{}\nrefused\nran\n", server.url()), "{code}: {printed}{said}");
    Ok(())
}
