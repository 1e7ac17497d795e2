//! Tests of the program from outside.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Output, Stdio};

fn simulate(arguments: &str) -> Output {
    Command::new(env!("CARGO_BIN_EXE_simulate"))
        .args(arguments.split_whitespace())
        .output()
        .expect("the program starts")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).expect("the program writes UTF-8")
}

#[test]
fn bad_input_to_simulate_is_reported_with_a_hint() {
    for (arguments, says) in [
        ("--seeds ten", "'ten' is not a number: write 10000"),
        ("--seeds 9..3", "9..3 contains no seed"),
        ("--seeds 1 --profile rain", "possible values: storm, operators, old-revokes, fading"),
        ("--seeds 1 --lock lease --profile old-revokes", "--lock lease has no fault profile 'old-revokes'"),
        ("--seeds 1 --control no-luck", "'no-luck' is not a control: choose one of no-request-check, no-margin"),
        ("--seed 1 --leave-out 3", "--profile <NAME>"),
        ("--seed 1 --profile storm --leave-out a", "'a' is not the number of a fault: write 3 or 3,7-9"),
        ("votes --seeds 1", "possible values: election, once, locks, shards"),
        ("locks --seeds 1 --lock queue", "locks has no --lock queue: choose one of file, postgres, lease, etcd"),
        ("shards --seeds 1 --profile fading", "shards has no fault profile 'fading': choose one of storm, operators"),
        ("once --seeds 1 --bare", "only an election can be --bare"),
        ("once --seeds 1 --control no-margin", "'no-margin' is not a control: choose one of no-run-compare, "),
        ("--seeds 1 --seed 1", "cannot be used with"),
        ("", "<--seeds <NUMBER|FROM..TO>|--seed <NUMBER>>"),
    ] {
        let output = simulate(arguments);
        let error = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{arguments}: {error}");
        assert!(error.contains(says), "{arguments} should say {says}\n{error}");
    }
}

#[test]
fn a_batch_prints_its_figures_and_a_single_seed_its_trace() {
    for (arguments, says) in [
        ("--seeds 1", ["1 seeds in 13 fault profiles", "Edges", "violations: 0 in 13 runs"]),
        ("--seeds 1 --lock lease", ["digest", "Faults by kind", "violations: 0 in 11 runs"]),
        ("--seed 3 --profile storm --whole-trace", ["Seed 3 in storm:\n    ", "0 starts", "violations: 0 in 1 runs"]),
        ("once --seeds 2", ["digest", "times that ended well", "violations: 0 in 6 runs"]),
        ("locks --seeds 1", ["LOCK=file\n1 seeds in 2 fault profiles", "LOCK=etcd\n", "locks taken"]),
        ("shards --seed 0 --lock file --profile storm", ["Seed 0 in storm:\n    ", "PHASE Over", "0 in 1 runs"]),
        ("locks --seed 0 --lock etcd --profile storm --whole-trace", ["p0 starts", "p0 > Call(", "0 in 1 runs"]),
        ("--seed 3 --profile storm --whole-story", ["Seed 3 in storm:\n    ", "0 starts", "violations: 0 in 1 runs"]),
    ] {
        let output = simulate(arguments);
        let told = text(&output.stdout);
        assert!(output.status.success() && says.iter().all(|words| told.contains(words)), "{says:?}:\n{told}");
    }
}

#[test]
fn an_interrupted_batch_prints_its_figures_so_far() {
    let mut child = Command::new(env!("CARGO_BIN_EXE_simulate"));
    child.args(["--seeds", "1000000000"]).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = child.spawn().expect("the program starts");
    // After the first line of progress there are figures to print.
    let mut line = String::new();
    let mut errors = BufReader::new(child.stderr.take().expect("stderr is piped"));
    errors.read_line(&mut line).expect("the program reports its progress");
    assert!(line.contains("runs, "), "{line}");
    let interrupted = Command::new("kill").args(["-INT", &child.id().to_string()]).status();
    assert!(interrupted.expect("the kill program exists").success());
    let output = child.wait_with_output().expect("the program exits");
    let told = text(&output.stdout);
    assert_eq!(output.status.code(), Some(130), "{told}");
    assert!(told.contains("not all played") && told.contains("violations: 0"), "{told}");
}

#[test]
fn a_failing_seed_is_shrunk_and_fails_again_with_the_printed_command() {
    assert_shrunk("--seeds 200 --lock lease", "no-version-guard");
}

#[test]
fn a_failing_seed_of_locks_is_shrunk_too() {
    assert_shrunk("locks --seeds 39..2000", "no-jump-after-stop");
}

#[cfg(feature = "sabotage")]
#[test]
fn a_failing_seed_of_jobs_is_shrunk_too() {
    assert_shrunk("once --seeds 200", "no-lost-writes");
}

fn assert_shrunk(arguments: &str, control: &str) {
    let output = simulate(&format!("{arguments} --control {control}"));
    let told = text(&output.stdout);
    assert!(output.status.success() && told.contains("Shrunk in "), "{told}");
    let commands: Vec<&str> = told.lines().filter_map(|line| line.strip_prefix("To repeat: make simulate ")).collect();
    let [whole, shrunk] = commands.as_slice() else { panic!("expected two commands: {commands:?}") };
    assert!(!whole.contains("LEAVE_OUT") && shrunk.contains("LEAVE_OUT"), "{commands:?}");
    for command in commands {
        // `make simulate` passes its variables on as flags.
        let variables = command.replace("FAULT_PROFILE", "PROFILE");
        let flags =
            format!("--{}", variables.to_lowercase().replace('_', "-").replace(' ', " --")).replace("--what=", "");
        let again = text(&simulate(&format!("{flags} --no-shrink")).stdout);
        assert!(again.contains(" broke ") && again.contains(command), "{command}\n{again}");
        let held = simulate(&flags.replace(&format!("--control={control}"), ""));
        assert!(held.status.success(), "the run also fails with the protection: {}", text(&held.stdout));
    }
}
