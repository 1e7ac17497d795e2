//! `--compat`: translates the flags and variables of another sidecar into ours, before any setting is parsed.

use super::default_telemetry;
use crate::api::Compat;
use crate::settings::environment::ProcessEnvironment;
use crate::settings::flags::{CompatFlags, RunFlags};
use crate::stores::input::Faults;

/// The variables of nais' elector, and the flags that they set. `ELECTOR_PATH`, `ELECTOR_GET_URL` and `ELECTOR_SSE_URL`
/// are missing, because they are for the application and not for the sidecar.
pub(super) const NAIS_VARIABLES: [(&str, &str); 7] = [
    ("ELECTOR_ELECTION", "--election"),
    ("ELECTOR_ELECTION_NAMESPACE", "--namespace"),
    ("ELECTOR_HTTP", "--http"),
    ("ELECTOR_PROBE_ADDRESS", "--probe-address"),
    ("ELECTOR_METRICS_ADDRESS", "--metrics-address"),
    ("ELECTOR_LOG_FORMAT", "--log-format"),
    ("ELECTOR_LOG_LEVEL", "--log-level"),
];

/// The log levels of nais' elector that have another name here. Each becomes the nearest level that omits none of its
/// lines.
const NAIS_LEVELS: [(&str, &str); 4] =
    [("panic", "error"), ("fatal", "error"), ("warning", "warn"), ("trace", "debug")];

/// Writes the settings of the replaced sidecar into our flags, and returns which sidecar that is.
pub(super) fn translate(flags: &mut RunFlags, environment: &ProcessEnvironment, faults: &mut Faults) -> Option<Compat> {
    let known = [
        ("leader-elector", Some(Compat::LeaderElector)),
        ("instana", Some(Compat::Instana)),
        ("nais", Some(Compat::Nais)),
    ];
    // While it is unknown which sidecar is replaced, its other flags cannot be checked.
    let compat = faults.choice("--compat", flags.compat.compat.as_ref(), &known, None)?;
    check_flags_of_leader_elector(&flags.compat, compat, faults);
    if compat == Some(Compat::Nais) {
        apply_variables(flags, environment, faults);
        apply_addresses(flags, faults);
        apply_log_level(flags);
    } else {
        let why = "is understood only with --compat nais; write --telemetry";
        faults.refuse_if_set(&["--probe-address"], flags.compat.probe_address.as_ref(), why);
        faults.refuse_if_set(&["--metrics-address"], flags.compat.metrics_address.as_ref(), why);
    }
    if compat.is_some() && faults.value("--answer-validity", flags.timings.answer_validity.as_ref()).is_none() {
        faults.warn(POLL_WARNING.to_owned());
    }
    compat
}

fn check_flags_of_leader_elector(flags: &CompatFlags, compat: Option<Compat>, faults: &mut Faults) {
    let without_effect = [
        (
            "--use-cluster-credentials",
            flags.use_cluster_credentials.as_ref(),
            "leave it out: --lock chooses where the election is, and the service account is used by default",
        ),
        ("--initial-wait", flags.initial_wait.as_ref(), "leave it out: a lock that is held is never claimed"),
    ];
    for (flag, given, instead) in without_effect {
        if !matches!(compat, Some(Compat::LeaderElector | Compat::Instana)) {
            let why = format!("is understood only with --compat leader-elector or instana; {instead}");
            faults.refuse_if_set(&[flag], given, &why);
        } else if faults.value(flag, given).is_some() {
            faults.warn(format!("{flag} has no effect here; {instead}"));
        }
    }
}

/// Uses each variable of nais' elector, unless the flag or its `BELLWETHER_…` variable is set.
fn apply_variables(flags: &mut RunFlags, environment: &ProcessEnvironment, faults: &mut Faults) {
    for (variable, value) in &environment.elector {
        let Some((_, flag)) = NAIS_VARIABLES.into_iter().find(|(name, _)| name == variable) else { continue };
        if flag == "--http" {
            if !faults.values(flag, &flags.http.http).is_empty() {
                continue;
            }
            flags.http.http = vec![value.clone()];
        } else {
            let Some(place) = field_of(flag, flags) else { continue };
            if faults.value(flag, place.as_ref()).is_some() {
                continue;
            }
            *place = Some(value.clone());
        }
        faults.set_by(flag, variable);
    }
}

/// Both `--probe-address` and `--metrics-address` set `--telemetry`.
fn apply_addresses(flags: &mut RunFlags, faults: &mut Faults) {
    let probes = faults.value("--probe-address", flags.compat.probe_address.as_ref());
    let metrics = faults.value("--metrics-address", flags.compat.metrics_address.as_ref());
    let ours = faults.value("--telemetry", flags.http.telemetry.as_ref()).map(str::to_owned);
    match (probes, &ours) {
        (Some(_), Some(_)) => faults.push_conflict("--probe-address", "--telemetry"),
        (Some(probes), None) => {
            faults.set_by("--telemetry", "--probe-address");
            flags.http.telemetry = Some(probes.to_owned());
        }
        (None, _) => {}
    }
    let Some(metrics) = metrics else { return };
    match probes.or(ours.as_deref()) {
        Some(telemetry) if telemetry != metrics => faults.push(
            &["--metrics-address", "--probe-address"],
            format!(
                "--metrics-address: {metrics:?} is not {telemetry:?}, the address of the probes; metrics and probes \
                 share one address here: leave --metrics-address out and scrape {telemetry}"
            ),
        ),
        Some(_) => {}
        None if metrics == default_telemetry().to_string() => {}
        None => {
            faults.set_by("--telemetry", "--metrics-address");
            flags.http.telemetry = Some(metrics.to_owned());
        }
    }
}

fn apply_log_level(flags: &mut RunFlags) {
    if let Some(level) = &mut flags.log.log_level
        && let Some((_, ours)) = NAIS_LEVELS.into_iter().find(|(theirs, _)| theirs == level)
    {
        ours.clone_into(level);
    }
}

/// The field for a flag that a variable of nais' elector can set. `--http` is not here, because it takes several
/// values.
fn field_of<'a>(flag: &str, flags: &'a mut RunFlags) -> Option<&'a mut Option<String>> {
    match flag {
        "--election" => Some(&mut flags.lock.election),
        "--namespace" => Some(&mut flags.lock.namespace),
        "--probe-address" => Some(&mut flags.compat.probe_address),
        "--metrics-address" => Some(&mut flags.compat.metrics_address),
        "--log-format" => Some(&mut flags.log.log_format),
        "--log-level" => Some(&mut flags.log.log_level),
        _ => None,
    }
}

/// Logged at the start. Clients of those sidecars poll every few seconds, and act on the last answer until the next
/// poll.
const POLL_WARNING: &str = "--compat: if a client polls every P seconds and acts on the last answer until the next \
    poll, set --answer-validity and --safety-margin to at least P, or let the client poll before each action; see \
    docs/migration.md";
