//! `-h`: the flags that most people need and the examples, on one screen.
//!
//! clap's own short help is not used, because with it `--help` would need nearly twice as many lines.

use std::ffi::OsString;

use clap::{Arg, Command};

use crate::stores::lock_words;

/// The field of a flag or argument, and what it is for in one line.
type Line = (&'static str, &'static str);

const ELECTION: &[Line] = &[
    ("election", "The name of the election, the same for all replicas"),
    ("lock", "The store"),
    ("etcd_endpoints", "The client URLs of the etcd members"),
    ("postgres_url", "The PostgreSQL connection URL"),
    ("lock_dir", "The directory of the lock files, with --lock file"),
];

const CANDIDATE: &[Line] = &[
    ("identity", "The name of this replica [default: the host name]"),
    ("lease_ttl", "How long the leader lock lasts without renewal [default: 15s]"),
    ("app_health", "Health check required to lead, such as tcp://localhost:8080"),
];

const ETCD_CREDENTIALS: &[Line] = &[
    ("etcd_ca_file", "The CA certificate that verifies etcd, with https"),
    ("etcd_cert_file", "The client certificate for etcd"),
    ("etcd_key_file", "The private key of that certificate"),
    ("etcd_user", "The user name for etcd"),
    ("etcd_password_file", "The file with that user's password"),
];

const RUN: &[Line] = &[
    ("failover_time", "When a standby replaces a failed leader [default: 4s in a pod]"),
    ("http", "The address that serves /leader [default: localhost:4040]"),
    ("telemetry", "The address of the probes and metrics [default: 0.0.0.0:4041]"),
    ("pod_label", "Label the pod with its role: auto, on or off [default: auto]"),
];

const EXEC: &[Line] = &[
    ("command", "The command to run only while this replica is the leader"),
    ("on_lead", "A hook to run when this replica becomes the leader"),
    ("on_stand_down", "A hook to run when this replica stops leading"),
    ("command_health", "Stop the command if it fails this health check"),
    ("restart", "When to restart the command: never, on-failure or always"),
    ("drain_timeout", "The time limit of a planned stop [default: 10s]"),
];

const ONCE: &[Line] = &[
    ("job", "The name of the job, the same on all machines"),
    ("command", "The command to run, with its arguments"),
    ("schedule", "The job's cron schedule, such as '0 2 * * *' or @daily"),
    ("every", "Instead of --schedule: how often the job runs, such as 90s"),
    ("max_run", "Stop the command after it has run this long"),
    ("take_over", "Rerun the job on another machine if its machine dies"),
    ("retry_failed", "Rerun the job if its run for this scheduled time has failed"),
    ("again", "Rerun the job for the most recent scheduled time"),
    ("forget", "Delete the job's record instead of running a command"),
];

const LOCK: &[Line] = &[
    ("name", "The name of the lock, the same on all machines"),
    ("command", "The command to run, with its arguments"),
    ("wait", "How long to wait for the lock [default: no limit]"),
    ("max_run", "Stop the command after it has run this long"),
    ("of", "How many commands may hold the lock at once [default: 1]"),
    ("conflict_exit_code", "The exit code if the lock is held after --wait [default: 75]"),
];

const CHECK: &[Line] = &[("output", "The output format: table or json [default: table]")];

const STATUS: &[Line] = &[
    ("all", "List all elections in the store, with their leaders and jobs"),
    ("watch", "Refresh the status every 2s"),
    ("output", "The output format: table or json [default: table]"),
    ("require_leader", "Exit with 1 unless a leader is alive and working"),
];

const FORCE_RELEASE: &[Line] =
    &[("leader", "The identity of the dead leader"), ("yes", "Assert that the leader and its work are dead")];

const SIDECAR: &[Line] = &[("api", "The sidecar's address, used unless you specify a store")];

/// The short help, if these arguments ask for help with `-h` and their subcommand has one. The whole help of the other
/// subcommands is short.
pub(super) fn if_asked(arguments: &[OsString]) -> Option<String> {
    arguments.iter().find(|word| *word == "-h" || *word == "--help").filter(|word| *word == "-h")?;
    let name = arguments.get(1)?.to_str()?;
    let lines = match name {
        "run" => [ELECTION, ETCD_CREDENTIALS, CANDIDATE, RUN].concat(),
        "exec" => [ELECTION, CANDIDATE, EXEC].concat(),
        "once" => [ONCE, SIDECAR, ELECTION].concat(),
        "lock" => [LOCK, SIDECAR, ELECTION].concat(),
        "check" => [CHECK, ELECTION, ETCD_CREDENTIALS, CANDIDATE].concat(),
        "status" => [STATUS, SIDECAR, ELECTION].concat(),
        "force-release" => [FORCE_RELEASE, ELECTION].concat(),
        _ => return None,
    };
    Some(render(super::command().find_subcommand(name)?, &lines))
}

fn render(whole: &Command, lines: &[Line]) -> String {
    let name = format!("bellwether {}", whole.get_name());
    let shortened = lines.iter().enumerate().map(|(place, (field, help))| {
        let flag = whole.get_arguments().find(|flag| flag.get_id() == field).expect("the subcommand has this field");
        let help = if *field == "lock" { format!("{help}: {}", lock_words().join(", ")) } else { (*help).to_owned() };
        Arg::clone(flag).help(help).help_heading(None).display_order(place).hide_env(true).visible_alias(None)
    });
    let mut short = Command::new(&name)
        .about(whole.get_about().cloned().unwrap_or_default())
        .override_usage(whole.get_overridden_usage().cloned().unwrap_or_else(|| format!("{name} [OPTIONS]").into()))
        .max_term_width(super::HELP_WIDTH)
        .disable_help_flag(true)
        .args(shortened);
    let after_help = whole.get_after_help().map_or_default(ToString::to_string);
    // clap would break a long example into two commands.
    let (_, examples) = after_help.split_once("Examples:").expect("the help ends with examples");
    format!(
        "{}\nExamples:{examples}\n\nAll flags, environment variables and exit codes: {name} --help\n",
        short.render_help()
    )
}
