//! Finds environment variables that begin with `BELLWETHER_` but are no setting. They are probably misspelt, and then a
//! setting that a user relies on has no effect.

use std::collections::BTreeSet;

use bellwether_process::input::{LOCK_OWNER_VARIABLE, PASSWORD_VARIABLE, VARIABLE_PREFIX as PREFIX, VariableNames};

use crate::settings::environment::{
    NODE_IP_VARIABLE, POD_ELECTION_VARIABLE, POD_IP_VARIABLE, POD_JOB_VARIABLE, TRIAL_ETCD_VARIABLE,
};

/// The known variables without a flag. Commands and hooks get those about terms and jobs, and may start another
/// bellwether.
const VARIABLES_WITHOUT_FLAG: [&str; 14] = [
    LOCK_OWNER_VARIABLE,
    NODE_IP_VARIABLE,
    POD_IP_VARIABLE,
    PASSWORD_VARIABLE,
    POD_ELECTION_VARIABLE,
    POD_JOB_VARIABLE,
    TRIAL_ETCD_VARIABLE,
    "BELLWETHER_SABOTAGE",
    "BELLWETHER_TERM",
    "BELLWETHER_INDEX",
    "BELLWETHER_JOB",
    "BELLWETHER_RUN",
    "BELLWETHER_SLOT",
    "BELLWETHER_START",
];

/// How similar two names must be, from 0 to 1, to suggest one instead of the other.
const SIMILARITY_MIN: f64 = 0.85;

/// One sentence for each variable that is set but unknown.
pub fn misspelt(command: &clap::Command, set: &VariableNames) -> Vec<String> {
    let known = known(command);
    let strangers = set.all().filter(|name| name.starts_with(PREFIX) && !known.contains(*name));
    strangers
        .map(|name| match nearest(name, &known) {
            Some(meant) => format!("{name}: is set, and there is no such setting; did you mean {meant}?"),
            None => format!("{name}: is set, and there is no such setting; --help names the variable of each flag"),
        })
        .collect()
}

fn known(command: &clap::Command) -> BTreeSet<String> {
    let arguments = command.get_subcommands().flat_map(clap::Command::get_arguments);
    let of_flags = arguments.filter_map(clap::Arg::get_env).map(|name| name.to_string_lossy().into_owned());
    of_flags.chain(VARIABLES_WITHOUT_FLAG.map(str::to_owned)).collect()
}

fn nearest<'a>(name: &str, known: &'a BTreeSet<String>) -> Option<&'a String> {
    let likeness = |other: &str| strsim::jaro_winkler(&name[PREFIX.len()..], &other[PREFIX.len()..]);
    let rated = known.iter().map(|other| (likeness(other), other)).filter(|(likeness, _)| *likeness >= SIMILARITY_MIN);
    rated.max_by(|one, other| one.0.total_cmp(&other.0)).map(|(_, other)| other)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn told(names: &[&str]) -> Vec<String> {
        misspelt(&crate::cli::command(), &VariableNames::of(names.iter().map(|name| (*name).to_owned())))
    }

    #[test]
    fn a_misspelt_variable_is_reported_with_a_suggestion() {
        for (name, meant) in [
            ("BELLWETHER_NEVERLEAD", "BELLWETHER_NEVER_LEAD"),
            ("BELLWETHER_ETCD_ENDPOINT", "BELLWETHER_ETCD_ENDPOINTS"),
            ("BELLWETHER_LOCKKEY", "BELLWETHER_LOCK_KEY"),
            ("BELLWETHER_ETCD_PASSWORDS", "BELLWETHER_ETCD_PASSWORD"),
        ] {
            assert!(told(&[name])[0].ends_with(&format!("did you mean {meant}?")), "{:?}", told(&[name]));
        }
        assert!(told(&["BELLWETHER_XYZ"])[0].ends_with("--help names the variable of each flag"));
    }

    #[test]
    fn no_known_variable_is_a_near_miss_of_one_that_decides_the_lock() {
        let all = VariableNames::of(known(&crate::cli::command()));
        let deciding = "election namespace lock lock-key lease-name lock-dir etcd-endpoints postgres-url kubeconfig from api epoch";
        for flag in deciding.split(' ') {
            assert_eq!(all.like(PREFIX, flag).collect::<Vec<_>>(), [bellwether_process::input::variable(flag)]);
        }
    }

    #[test]
    fn known_variables_and_those_of_kubernetes_are_not_reported() {
        let names = [
            "PATH",
            "BELLWETHER_ELECTION",
            "BELLWETHER_TIMEOUT",
            "BELLWETHER_ETCD_PASSWORD",
            "BELLWETHER_TERM",
            "BELLWETHER_SERVICE_HOST",
            "BELLWETHER_SERVICE_PORT",
            "BELLWETHER_SERVICE_PORT_HTTP",
            "BELLWETHER_PORT",
            "BELLWETHER_PORT_80_TCP",
            "BELLWETHER_PORT_80_TCP_PROTO",
            "BELLWETHER_ETCD_PORT_2379_TCP_ADDR",
        ];
        assert_eq!(told(&names), [""; 0]);
    }
}
