//! Advice for a word that the command line does not know. clap's own would make a wrong flag the command, and name
//! hidden subcommands.

use std::ffi::OsString;

use bellwether_process::input::{PASSWORD_VARIABLE, printable};
use clap::Command;
use clap::error::{ContextKind, ContextValue, ErrorKind};

/// How similar a word must be to a subcommand, from 0 to 1, to be taken for a slip of the finger.
const SIMILARITY_MIN: f64 = 0.75;

/// Flags of other subcommands and of flock(1), and those that do their job. The first that the subcommand has is meant.
const SAME_JOB: [(&[&str], &[&str]); 7] = [
    (&["--http"], &["api"]),
    (&["--api"], &["http"]),
    (&["--ttl"], &["lease-ttl"]),
    (&["--timeout", "-w"], &["wait"]),
    (&["--nonblock", "-n"], &["wait 0s"]),
    (&["--wait"], &["timeout"]),
    (&["--skipped-exit-code", "--conflict-exit-code", "-E"], &["conflict-exit-code", "skipped-exit-code"]),
];

/// Names of features that are no subcommands, in the singular, and where to find each.
const FEATURES: [(&[&str], &str); 7] = [
    (&["shard", "sharding"], "an application asks the sidecar of bellwether run for its shards; see docs/shards.md"),
    (
        &["leader", "election", "elect"],
        "bellwether run takes part in an election, and bellwether status shows the leader",
    ),
    (&["job", "cron", "schedule"], "bellwether once runs a scheduled job, and bellwether status lists the jobs"),
    (&["lock", "mutex", "semaphore"], "bellwether lock takes a lock, and bellwether status lists the holders"),
    (&["unlock", "release"], "a lock is released when its command has ended; see docs/named-locks.md"),
    (&["hook"], "bellwether run and exec have --on-lead and --on-stand-down; see docs/exec.md"),
    (&["health", "metric"], "a sidecar serves probes and metrics; see bellwether probe --help and docs/metrics.md"),
];

/// The whole message for this error of usage. `None`: clap's is good.
pub(super) fn for_error(error: &clap::Error, arguments: &[OsString]) -> Option<String> {
    let word = |kind| if let Some(ContextValue::String(word)) = error.get(kind) { Some(word.as_str()) } else { None };
    let program = super::command();
    if error.kind() == ErrorKind::InvalidSubcommand {
        return Some(for_subcommand(&program, word(ContextKind::InvalidSubcommand)?));
    }
    let unknown = word(ContextKind::InvalidArg).filter(|_| error.kind() == ErrorKind::UnknownArgument)?;
    if let Some(refusal) = for_secret(unknown) {
        return Some(refusal);
    }
    let subcommand = program.find_subcommand(arguments.get(1)?)?;
    let advice = if unknown.starts_with('-') {
        for_flag(&program, subcommand, unknown, word(ContextKind::SuggestedArg))
    } else if subcommand.get_arguments().any(clap::Arg::is_last_set) {
        // flock and etcdctl need no `--`.
        "is not expected here; write the command after --".into()
    } else if subcommand.get_name() == "run" {
        "is not expected here; to run a command while leading, use bellwether exec".into()
    } else {
        return None;
    };
    Some(format!("error: '{}' {advice}\nSee bellwether {} --help.\n", printable(unknown), subcommand.get_name()))
}

fn for_secret(unknown: &str) -> Option<String> {
    if unknown.contains(['=', '@']) {
        return Some(
            "error: an argument belongs to no flag, and is not shown because it may contain a password; put each value \
             behind its flag, in quotes if it has spaces\n"
                .into(),
        );
    }
    (unknown == "--etcd-password").then(|| {
        format!(
            "error: --etcd-password: does not exist, because everyone on the machine can read command lines; put the \
             password into a file and give --etcd-password-file, or set the environment variable {PASSWORD_VARIABLE}\n"
        )
    })
}

fn for_flag(program: &Command, subcommand: &Command, flag: &str, similar: Option<&str>) -> String {
    let instead = SAME_JOB.iter().filter(|(flags, _)| flags.contains(&flag)).flat_map(|(_, meant)| *meant);
    let meant = instead.copied().find(|meant| meant.split(' ').next().is_some_and(|long| has_flag(subcommand, long)));
    let has_it = |other: &&Command| flag.strip_prefix("--").is_some_and(|long| has_flag(other, long));
    let others: Vec<_> = visible(program).filter(has_it).map(Command::get_name).collect();
    let advice = match (meant, similar) {
        (Some(meant), _) => format!("; use --{meant}"),
        (None, _) if !others.is_empty() => format!(", only of: {}", others.join(", ")),
        (None, Some(similar)) => format!("; did you mean {similar}?"),
        (None, None) => String::new(),
    };
    format!("is not a flag of bellwether {}{advice}", subcommand.get_name())
}

fn for_subcommand(program: &Command, word: &str) -> String {
    if let Some(refusal) = for_secret(word) {
        return refusal;
    }
    let names: Vec<_> = visible(program).map(Command::get_name).collect();
    let feature = FEATURES.iter().find(|(words, _)| words.contains(&word.strip_suffix('s').unwrap_or(word)));
    let rated = names.iter().map(|name| (strsim::jaro(word, name), name));
    let similar =
        rated.filter(|(likeness, _)| *likeness >= SIMILARITY_MIN).max_by(|one, other| one.0.total_cmp(&other.0));
    let advice = match (feature, similar) {
        (Some((_, advice)), _) => (*advice).to_owned(),
        (None, Some((_, name))) => format!("did you mean {name}?"),
        (None, None) => format!("choose one of {}", names.join(", ")),
    };
    format!("error: '{}' is not a command; {advice}\nSee bellwether --help.\n", printable(word))
}

fn visible(program: &Command) -> impl Iterator<Item = &Command> {
    program.get_subcommands().filter(|subcommand| !subcommand.is_hide_set())
}

fn has_flag(subcommand: &Command, long: &str) -> bool {
    subcommand.get_arguments().any(|flag| flag.get_long() == Some(long))
}
