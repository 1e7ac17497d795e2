//! `--compat`: translates the flags and variables of another sidecar into ours, before any setting is parsed.

use bellwether_process::input::{Faults, Setting};

use super::run_flags::CompatFlags;
use super::{RunFlags, default_telemetry};
use crate::api::Compat;
use crate::settings::environment::ProcessEnvironment;

type FlagOf = fn(&mut RunFlags) -> &mut Setting;

/// The variables of nais' elector, and the flags that they set. `ELECTOR_PATH`, `ELECTOR_GET_URL` and `ELECTOR_SSE_URL`
/// are missing, because they are for the application and not for the sidecar.
const NAIS_VARIABLES: [(&str, FlagOf); 7] = [
    ("ELECTOR_ELECTION", |flags| &mut flags.lock.election),
    ("ELECTOR_ELECTION_NAMESPACE", |flags| &mut flags.lock.namespace),
    ("ELECTOR_HTTP", |flags| &mut flags.http.http),
    ("ELECTOR_PROBE_ADDRESS", |flags| &mut flags.compat.probe_address),
    ("ELECTOR_METRICS_ADDRESS", |flags| &mut flags.compat.metrics_address),
    ("ELECTOR_LOG_FORMAT", |flags| &mut flags.log.log_format),
    ("ELECTOR_LOG_LEVEL", |flags| &mut flags.log.log_level),
];

/// The log levels of nais' elector that have another name here. Each becomes the nearest level that omits none of its
/// lines.
const NAIS_LEVELS: [(&str, &str); 4] =
    [("panic", "error"), ("fatal", "error"), ("warning", "warn"), ("trace", "debug")];

/// Writes the settings of the replaced sidecar into our flags, and returns which sidecar that is.
/// `GLOG_v` of instana's fork is not read. `BELLWETHER_LOG_LEVEL` replaces it.
pub(super) fn translate(flags: &mut RunFlags, environment: &ProcessEnvironment, faults: &mut Faults) -> Option<Compat> {
    // While it is unknown which sidecar is replaced, its other flags cannot be checked.
    let compat = faults.read(&flags.compat.compat).ok()?;
    check_flags_of_leader_elector(&flags.compat, compat, faults);
    if compat == Some(Compat::Nais) {
        apply_variables(flags, environment);
        apply_addresses(flags, faults);
        apply_log_level(&mut flags.log.log_level);
    } else {
        let why = "is understood only with --compat nais; write --telemetry";
        faults.refuse_if_set(&[&flags.compat.probe_address], why);
        faults.refuse_if_set(&[&flags.compat.metrics_address], why);
    }
    if compat.is_some() && !flags.timings.answer_validity.is_set() {
        faults.warn(POLL_WARNING.to_owned());
    }
    compat
}

fn check_flags_of_leader_elector(flags: &CompatFlags, compat: Option<Compat>, faults: &mut Faults) {
    let without_effect = [
        (
            &flags.use_cluster_credentials,
            "leave it out: --lock chooses where the election is, and the service account is used by default",
        ),
        (&flags.initial_wait, "leave it out: a lock that is held is never claimed"),
    ];
    for (flag, instead) in without_effect {
        if !matches!(compat, Some(Compat::LeaderElector | Compat::Instana)) {
            let why = format!("is understood only with --compat leader-elector or instana; {instead}");
            faults.refuse_if_set(&[flag], &why);
        } else if flag.is_set() {
            faults.warn(format!("{flag} has no effect here; {instead}"));
        }
    }
}

/// Uses each variable of nais' elector, unless the flag or its `BELLWETHER_…` variable is set.
fn apply_variables(flags: &mut RunFlags, environment: &ProcessEnvironment) {
    for (variable, flag_of) in NAIS_VARIABLES {
        let flag = flag_of(flags);
        if let Some(value) = (environment.elector_variable)(variable)
            && !flag.is_set()
        {
            flag.set_by(variable, &value);
        }
    }
}

/// Both `--probe-address` and `--metrics-address` set `--telemetry`.
fn apply_addresses(flags: &mut RunFlags, faults: &mut Faults) {
    let (CompatFlags { probe_address, metrics_address, .. }, telemetry) = (&flags.compat, &mut flags.http.telemetry);
    let of_probes = probe_address.text().or(telemetry.text()).map(str::to_owned);
    match probe_address.text() {
        Some(_) if telemetry.is_set() => faults.push_conflict(probe_address, telemetry),
        Some(address) => telemetry.set_by(probe_address.name(), address),
        None => {}
    }
    let Some(metrics) = metrics_address.text() else { return };
    match of_probes {
        Some(probes) if probes != metrics => {
            let why = format!(
                "{metrics:?} is not {probes:?}, the address of the probes; metrics and probes share one address here: \
                 leave {metrics_address} out and scrape {probes}"
            );
            faults.refuse(&[metrics_address, probe_address], &why);
        }
        Some(_) => {}
        None if metrics == default_telemetry().to_string() => {}
        None => telemetry.set_by(metrics_address.name(), metrics),
    }
}

fn apply_log_level(level: &mut Setting) {
    if let Some((_, ours)) = NAIS_LEVELS.into_iter().find(|(theirs, _)| level.exact_text() == Some(theirs)) {
        level.set(ours);
    }
}

/// Logged at the start. Clients of those sidecars poll every few seconds, and act on the last answer until the next
/// poll.
const POLL_WARNING: &str = "--compat: if a client polls every P seconds and acts on the last answer until the next \
    poll, set --answer-validity and --safety-margin to at least P, or let the client poll before each action; see \
    docs/migration.md";
