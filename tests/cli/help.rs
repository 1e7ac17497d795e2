//! The help. The short texts have snapshots, and `reference.rs` compares the long ones with docs/cli.md.

use crate::program::{run_with, say};

fn help(arguments: &[&str]) -> String {
    let said = say(arguments);
    assert_eq!((said.code, said.err.as_str()), (Some(0), ""));
    said.out
}

#[test]
fn the_help_of_the_program() {
    insta::assert_snapshot!(help(&["--help"]));
}

/// A variable can hold a password.
#[test]
fn no_help_shows_the_value_of_a_variable() {
    for command in bellwether::cli::command().get_subcommands() {
        let names = command.get_arguments().filter_map(|flag| flag.get_env()?.to_str());
        let variables: Vec<_> = names.map(|name| (name, "a-value-of-the-user")).collect();
        for flag in ["-h", "--help"] {
            let arguments = [command.get_name(), flag];
            assert_eq!(run_with(&arguments, &variables).out, help(&arguments));
        }
    }
}

#[test]
fn the_help_of_exec_has_all_options_of_run_except_the_one_that_it_refuses() {
    let (run, exec) = (help(&["run", "--help"]), help(&["exec", "--help"]));
    let (before, rest) = run.split_once("      --never-lead").expect("run has the flag");
    let run = format!("{before}{}", rest.split_once("BELLWETHER_NEVER_LEAD]\n").expect("the flag has a variable").1);
    assert!(!exec.contains("BELLWETHER_NEVER_LEAD"), "{exec}");
    let options: Vec<_> = run.lines().skip_while(|it| *it != "Options:").take_while(|it| *it != "Signals:").collect();
    assert!(options.iter().any(|line| line.contains("--lease-ttl")), "{run}");
    let mut of_exec = exec.lines();
    for line in options {
        assert!(of_exec.any(|it| it == line), "the help of exec lacks this line of the help of run: {line}");
    }
}

#[test]
fn the_short_help_fits_on_one_screen() {
    for subcommand in ["run", "exec", "once", "lock", "check", "status", "force-release"] {
        let short = help(&[subcommand, "-h"]);
        let rows: usize = short.lines().map(|line| line.chars().count().div_ceil(100).max(1)).sum();
        assert!(rows <= 40, "{subcommand}: {rows} rows");
        insta::assert_snapshot!(format!("the_short_help_of_{subcommand}"), short);
    }
}

#[test]
fn the_first_request_for_help_counts() {
    assert_eq!(help(&["run", "--election", "web", "-h", "--help"]), help(&["run", "-h"]));
    assert_eq!(help(&["once", "job", "--help", "--", "df", "-h"]), help(&["help", "once"]));
}

#[test]
fn the_version_is_that_of_the_package() {
    let said = say(&["--version"]);
    assert_eq!((said.code, said.out), (Some(0), format!("bellwether {}\n", env!("CARGO_PKG_VERSION"))));
}

#[test]
fn wrong_usage_has_exit_code_64_like_an_invalid_configuration() {
    for arguments in
        [&[][..], &["runn"], &["run", "--nonsense"], &["probe"], &["probe", "health"], &["run", "--election"]]
    {
        let said = say(arguments);
        assert_eq!((said.code, said.out.as_str()), (Some(64), ""), "{arguments:?}");
        assert!(said.err.contains("Usage: bellwether") || said.err.contains("--help"), "{}", said.err);
    }
}

#[test]
fn a_wrong_word_gets_advice_that_works() {
    for (line, advice) in [
        ("lock name --http localhost:1 -- true", "'--http' is not a flag of bellwether lock; use --api\n"),
        ("once job --http=localhost:1 -- true", "use --api\n"),
        ("status --http localhost:1", "use --api\n"),
        ("probe leader --http localhost:1", "use --api\n"),
        ("exec --api localhost:1 -- true", "use --http\n"),
        ("lock name --ttl 5s -- true", "use --lease-ttl\n"),
        ("lock -n name -- true", "use --wait 0s\n"),
        ("once job --conflict-exit-code 0 -- true", "use --skipped-exit-code\n"),
        ("lock name --keepalive-interval 1s -- true", "only of: run, exec, check, force-release\n"),
        ("run --restart always", "only of: exec, check\n"),
        ("lock name --wiat 1s -- true", "did you mean --wait?\n"),
        ("lock name --standalone 1 -- true", "is not a flag of bellwether lock\n"),
        ("once job echo hi", "write the command after --\n"),
        ("exec echo hi", "write the command after --\n"),
        ("run -- echo hi", "use bellwether exec\n"),
        ("shards", "see docs/shards.md\n"),
        ("help shards", "see docs/shards.md\n"),
        ("leader", "bellwether status shows the leader\n"),
        ("cron", "bellwether once runs"),
        ("stauts", "did you mean status?\n"),
        ("gaurd", "choose one of run, exec, once, lock, check, status, resign, force-release, probe, copy-binary\n"),
        ("postgres://app:secret@db", "is not shown"),
    ] {
        let said = say(&line.split(' ').collect::<Vec<_>>());
        let misleads = ["guard", "'-- -", "secret"].iter().any(|word| said.err.contains(word));
        assert!(said.code == Some(64) && said.err.contains(advice) && !misleads, "{line}: {said:?}");
    }
}
