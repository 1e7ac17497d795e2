//! What `bellwether once` and `bellwether lock` must do alike, and `bellwether exec` where it can. Each scenario is played
//! with each of them.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use bellwether_process::signals::ONE_STOP_WITHIN;
use nix::sys::signal::Signal::{self, SIGHUP, SIGINT, SIGKILL, SIGQUIT, SIGSTOP, SIGTERM, SIGUSR1};
use nix::unistd::{Pid, geteuid};
use support::process::{Process, write_program};
use support::{Moment, each, wait_for, wait_until};

use crate::fixture::{is_there, send};
use crate::scene::End::{self, Code, DiesOf};
use crate::scene::{EXEC, LOCK, ONCE, Scene};

const RUNS: &str = "touch started; exec sleep 1000";
const CLEANS_UP: &str =
    "trap 'sleep 0.1; exit 0' TERM INT QUIT; trap 'exit 7' HUP USR1; touch started; while :; do sleep 0.01; done";

/// The command's script, the signals for bellwether once it has started, and how bellwether ends.
const WHILE_IT_RUNS: [(&str, &[Signal], End); 9] = [
    ("touch started; exit 3", &[], Code(3)),
    ("touch started; kill -INT $$", &[], Code(130)),
    (RUNS, &[SIGINT], DiesOf(SIGINT as i32)),
    (RUNS, &[SIGTERM], Code(143)),
    (CLEANS_UP, &[SIGINT], Code(0)),
    (CLEANS_UP, &[SIGTERM], Code(0)),
    (CLEANS_UP, &[SIGQUIT], Code(0)),
    (CLEANS_UP, &[SIGHUP], Code(7)),
    (CLEANS_UP, &[SIGUSR1], Code(7)),
];

/// What the caller does first, the signals for a bellwether that waits, and how it ends.
const WHILE_IT_WAITS: [(&str, &[Signal], End); 6] = [
    (":", &[SIGINT], DiesOf(SIGINT as i32)),
    (":", &[SIGTERM], Code(143)),
    (":", &[SIGQUIT], Code(131)),
    (":", &[SIGHUP], Code(129)),
    (":", &[SIGUSR1, SIGTERM], Code(143)),
    ("trap '' HUP", &[SIGHUP, SIGTERM], Code(143)),
];

/// Notes each SIGTERM, and ends when the file `started` is deleted.
const PROGRAM: &str =
    "trap 'echo term >>book' TERM; touch started; while [ -e started ]; do sleep 0.25; done; echo clean >>book";
/// Scripts that die of SIGTERM before their program.
const AROUND_A_PROGRAM: [&str; 6] = [
    "sh program; true",
    "sh program 2>/dev/null | cat",
    "sh program & wait",
    "setsid sh program; true",
    "bash -c 'set -m; sh program; true'; true",
    "trap 'exit 143' TERM; setsid sh program & wait",
];
/// A background job of a script also ignores Ctrl-C.
const LEAVES_DAEMON: &str = "sleep 1000 & echo $! >pid";

/// SIGUSR1 gets its handler after the signals that stop bellwether.
fn handles_signals(process: &Process) -> Result<bool> {
    let status = fs::read_to_string(format!("/proc/{}/status", process.pid()))?;
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:\t")).context("no SigCgt")?;
    Ok(u64::from_str_radix(caught, 16)? & (1 << (SIGUSR1 as i32 - 1)) != 0)
}

fn play(table: &[(&str, &[Signal], End)], begin: impl Fn(&Scene, &str) -> Result<Vec<Process>>) -> Result<()> {
    let mut wrong = Vec::new();
    for command in [LOCK, ONCE] {
        for (script, signals, expected) in table {
            let scene = Scene::new(command)?;
            let mut processes = begin(&scene, script)?;
            signals.iter().try_for_each(|signal| processes[0].signal(*signal))?;
            let end = End::from(processes[0].wait_exit().with_context(|| format!("{command:?}, {signals:?}"))?);
            if end != *expected || scene.store.path("second").exists() {
                wrong.push(format!("{}, {script:?}, {signals:?}: {end:?} instead of {expected:?}", command[0]));
            }
        }
    }
    ensure!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}

#[test]
fn a_command_that_runs_gets_the_signals_and_decides_the_end() -> Result<()> {
    play(&WHILE_IT_RUNS, |scene, script| Ok(vec![scene.run(script)?]))
}

#[test]
fn a_stop_or_a_hangup_ends_the_wait_and_the_command_never_starts() -> Result<()> {
    play(&WHILE_IT_WAITS, |scene, caller| {
        let holder = scene.run(RUNS)?;
        let waiter = scene.start(caller, "touch second")?;
        wait_for("its handlers", || handles_signals(&waiter))?;
        Ok(vec![waiter, holder])
    })
}

#[test]
fn the_end_of_a_pipe_finishes_its_work() -> Result<()> {
    each([LOCK, ONCE, EXEC], |command| {
        let scene = Scene::new(command)?;
        let mut process = scene.start(":", "bash -c 'echo data | tee >(sleep 1; cat >book) >/dev/null'")?;
        scene.expect_end(&mut process, Code(0))?;
        ensure!(
            scene.store.book() == ["data"] && !scene.store.read("said").contains("behind"),
            "{}",
            scene.store.read("said")
        );
        Ok(())
    })
}

#[test]
fn a_run_fails_if_a_process_of_its_session_must_be_stopped() -> Result<()> {
    // bash gives a job its own process group with `set -m`, but no session.
    let scripts = [
        ("bash -c 'echo data | tee >(echo $BASHPID >pid; exec tail -f /dev/null) >/dev/null'", 75),
        ("bash -c 'set -m; nohup tail -f /dev/null >/dev/null 2>&1 & echo $! >pid'", 75),
        ("for _ in 1 2 3 4 5; do setsid sleep 1000 & done; tail -f /dev/null & echo $! >pid", 75),
        ("(sleep 1000; touch late) & echo $! >pid", 75),
        ("setsid tail -f /dev/null & echo $! >pid", 0),
        // A watchdog or a heartbeat that the script has ended.
        ("(sleep 1000 & echo $! >pid; wait) & until [ -s pid ]; do sleep 0.05; done; kill $!", 0),
    ];
    let all = [LOCK, ONCE].into_iter().flat_map(|command| scripts.map(|(script, code)| (command, script, code)));
    each(all.chain([(EXEC, LEAVES_DAEMON, 0)]), |(command, script, code)| {
        let scene = Scene::new(command)?;
        scene.expect_end(&mut scene.start(":", script)?, Code(code))?;
        let (said, pid) = (scene.store.read("said"), scene.store.read("pid"));
        let is_named = said.contains("which are stopped now: ") && said.contains(&format!("(pid {})", pid.trim()));
        ensure!(is_named && said.contains("exit code 0 becomes 75") == (code == 75), "{said}");
        if command == ONCE {
            scene.start(":", "true")?.wait_exit()?;
            let said = scene.store.read("said");
            ensure!(said.contains("failed with exit code 75; no success is recorded") == (code == 75), "{said}");
        }
        Ok(())
    })
}

#[test]
fn the_script_in_the_manual_waits_for_its_children_and_keeps_the_exit_code() -> Result<()> {
    let (_, rest) = include_str!("../../docs/exec.md").split_once("```sh name=children\n").context("no example")?;
    let (advice, _) = rest.split_once("```").context("no end of the example")?;
    each([(LOCK, 0), (ONCE, 0), (LOCK, 3)], |(command, code)| {
        let scene = Scene::new(command)?;
        write_program(&scene.store.path("dump"), &format!("#!/bin/sh\necho data; exit {code}"))?;
        // It needs longer than the time of a process that is left behind.
        write_program(&scene.store.path("upload"), "#!/bin/sh\nsleep 8; cat >book")?;
        fs::write(scene.store.path("advice"), advice)?;
        scene.expect_end(&mut scene.start("export PATH=$PATH:.", "exec bash advice")?, Code(code))?;
        ensure!(
            scene.store.book() == ["data"] && !scene.store.read("said").contains("behind"),
            "{}",
            scene.store.read("said")
        );
        Ok(())
    })
}

#[test]
fn the_pipe_in_the_manual_outlives_a_stop_and_keeps_the_exit_code() -> Result<()> {
    let (_, rest) = include_str!("../../docs/exec.md").split_once("```sh name=pipe\n").context("no example")?;
    let (advice, _) = rest.split_once("```").context("no end of the example")?;
    let worker = "#!/bin/sh\ntrap 'sleep 0.3; echo finished; exit 3' INT QUIT TERM HUP USR1
        touch started; while :; do sleep 0.05; done";
    let commands = [(LOCK, ""), (ONCE, ""), (EXEC, "group"), (EXEC, "mixed")];
    each(commands.into_iter().flat_map(|it| [(it, "dash"), (it, "bash")]), |((command, mode), shell)| {
        for signal in [SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1] {
            let scene = Scene::new(command)?;
            write_program(&scene.store.path("worker"), worker)?;
            fs::write(scene.store.path("advice"), advice)?;
            let caller = format!("export PATH=$PATH:. BELLWETHER_DRAIN_TIMEOUT=5m BELLWETHER_KILL_MODE={mode}");
            let mut process = scene.start(&caller, &format!("exec {shell} advice >/dev/null"))?;
            wait_for("the worker", || Ok(scene.store.path("started").exists()))?;
            process.signal(signal)?;
            let is_planned = command == EXEC && [SIGTERM, SIGINT, SIGQUIT].contains(&signal);
            let end = End::from(process.wait_exit()?);
            let (log, expected) = (scene.store.read("log"), Code(if is_planned { 0 } else { 3 }));
            ensure!(log == "finished\n" && end == expected, "{signal}: {end:?}, with the log {log:?}");
        }
        Ok(())
    })
}

#[test]
fn a_daemon_is_stopped_and_named_without_its_arguments() -> Result<()> {
    let by_itself = [LOCK, ONCE, EXEC].map(|command| (command, "exit 3", None, Code(3)));
    // Dash loses a SIGINT that comes while it starts a program, so the script starts no second one.
    let by_ctrl_c = [LOCK, ONCE].map(|command| (command, "wait", Some(SIGINT), DiesOf(SIGINT as i32)));
    each(by_itself.into_iter().chain(by_ctrl_c), |(command, then, signal, end)| {
        let scene = Scene::new(command)?;
        let mut process = scene.start(":", &format!("{LEAVES_DAEMON}; {then}"))?;
        let daemon = scene.wait_for_sleep()?;
        signal.map_or(Ok(()), |signal| process.signal(signal))?;
        scene.expect_end(&mut process, end)?;
        ensure!(!is_there(daemon) && !scene.store.read("said").contains("sleep 1000"));
        scene.wait_until_said(&format!("has left processes behind, which are stopped now: sleep (pid {daemon})"))
    })
}

#[test]
fn a_program_below_a_script_gets_one_sigterm_and_all_its_time() -> Result<()> {
    let all = [LOCK, ONCE, EXEC].into_iter().flat_map(|command| AROUND_A_PROGRAM.map(|script| (command, script)));
    each(all, |(command, script)| {
        let scene = Scene::new(command)?;
        fs::write(scene.store.path("program"), PROGRAM)?;
        let mut process = scene.run(script)?;
        process.signal(SIGTERM)?;
        scene.wait_for_book(&["term"])?;
        if command != EXEC {
            // This comes when the time of a daemon would be over.
            scene.wait_until_said("waiting for its processes to end too: ")?;
        }
        ensure!(process.exited()?.is_none());
        fs::remove_file(scene.store.path("started"))?;
        scene.expect_end(&mut process, Code(if command == EXEC { 0 } else { 143 }))?;
        ensure!(scene.store.book() == ["term", "clean"], "{:?}", scene.store.book());
        Ok(())
    })
}

#[test]
fn a_second_sigterm_stops_a_command_that_outlives_the_first() -> Result<()> {
    each([LOCK, ONCE], |command| {
        let scene = Scene::new(command)?;
        let mut process = scene.run(&format!("echo $$ >pid; {PROGRAM}"))?;
        process.signal(SIGTERM)?;
        scene.wait_for_book(&["term"])?;
        wait_until(Moment::now().after(ONE_STOP_WITHIN));
        process.signal(SIGTERM)?;
        scene.expect_end(&mut process, Code(143))?;
        ensure!(
            !is_there(scene.store.read("pid").trim().parse()?) && scene.store.book() == ["term", "term"],
            "{:?}",
            scene.store.book()
        );
        Ok(())
    })
}

#[test]
fn a_second_sigterm_stops_a_command_whose_guardian_is_frozen() -> Result<()> {
    let scene = Scene::new(LOCK)?;
    let mut process = scene.run(&format!("echo $$ >pid; echo $PPID >guardian; {PROGRAM}"))?;
    process.signal(SIGTERM)?;
    scene.wait_for_book(&["term"])?;
    send(Pid::from_raw(scene.store.read("guardian").trim().parse()?), SIGSTOP)?;
    wait_until(Moment::now().after(ONE_STOP_WITHIN));
    process.signal(SIGTERM)?;
    scene.expect_end(&mut process, Code(75))?;
    ensure!(!is_there(scene.store.read("pid").trim().parse()?));
    scene.wait_until_said("the guardian of the command does not respond")
}

#[test]
fn max_run_stops_a_script_and_waits_for_its_program() -> Result<()> {
    each([LOCK, ONCE], |command| {
        let scene = Scene::new(command)?;
        let script = r#"sh -c 'trap "sleep 0.3; echo clean >book; exit" TERM; sleep 1000 & wait'; true"#;
        let mut process = scene.start("export BELLWETHER_MAX_RUN=3s", script)?;
        scene.expect_end(&mut process, Code(124))?;
        ensure!(scene.store.book() == ["clean"]);
        scene.wait_until_said("the command has reached --max-run 3s, and is stopped")
    })
}

/// A guardian reads all of `/proc` hundreds of times before it reports a process that it cannot kill.
mod slow {
    use super::*;

    #[test]
    fn a_process_of_another_user_is_named_and_awaited() -> Result<()> {
        if !geteuid().is_root() {
            return support::skip("only root can start a process of another user");
        }
        // `exec` has a time limit for its stop, which must not be blamed on the guardian.
        each([(LOCK, "exit 3", 3), (ONCE, "kill -KILL $$", 137), (EXEC, "wait", 0)], |(command, then, code)| {
            let scene = Scene::new(command)?;
            let caller =
                r#"export BELLWETHER_STOP_TIMEOUT=100ms; set -- setpriv --bounding-set -kill --inh-caps -kill "$@""#;
            let mut process =
                scene.start(caller, &format!("setpriv --reuid 65534 sleep 200 & echo $! >pid; {then}"))?;
            let daemon = scene.wait_for_sleep()?;
            if command == EXEC {
                process.signal(SIGTERM)?;
            }
            let said = scene.wait_until_said(&format!("or until their user or root kills them: sleep (pid {daemon})"));
            wait_until(Moment::now().after(ONE_STOP_WITHIN));
            let has_waited = process.exited()?.is_none();
            send(Pid::from_raw(daemon.try_into()?), SIGKILL)?;
            said?;
            ensure!(has_waited);
            scene.expect_end(&mut process, Code(code))
        })
    }
}
