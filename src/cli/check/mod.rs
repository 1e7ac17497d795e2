//! `bellwether check`: tries what a sidecar with these settings would do, without any effect.

mod election;
mod report;
mod timings;

use std::time::Duration;

use clap::ArgMatches;
use clap::parser::ValueSource;

use self::timings::Outlook;
use super::exit::Exit;
use super::output::print;
use super::running_sidecar::RunningSidecar;
use super::variables::misspelt;
use crate::election::Participation;
use crate::health::{AppHealthConfig, check_application};
use crate::input::{ConfigFault, Faults, Flags as _, variable};
use crate::pod::{PodLabelConfig, check_label};
use crate::settings::CheckFlags;
use crate::settings::environment::ProcessEnvironment;
use crate::sidecar::Config;
use crate::stores::contract::{CheckRequest, Findings, Store, Topic};
use crate::stores::kubernetes::ApiServerAccess;

/// Exit codes and examples, below the flags.
pub const AFTER_HELP: &str = "\
If you pass no flag of bellwether run, the command takes the flags of the sidecar that runs beside it with the same \
user, working directory and BELLWETHER_ variables. So it needs no flags in a sidecar's container. See docs/check.md.

Exit codes:
  0   No check has failed. There may be warnings.
  1   A check has failed.
  64  The configuration is invalid, so nothing else was tried.

Examples:
  bellwether check --election web --etcd-endpoints http://localhost:2379
  bellwether check --election web --lock file --app-health tcp://localhost:8080 -o json
  kubectl exec web-0 -c bellwether -- /bellwether check";

/// Prints the results. `matches` is the whole command line.
///
/// # Errors
/// The faults of the flags that only this command has.
pub async fn run(flags: &CheckFlags, matches: &ArgMatches) -> Result<Exit, Vec<ConfigFault>> {
    let (format, timeout) = flags.parse_own()?;
    let mut found = Findings::default();
    let Some(config) = check_settings(flags, matches, &mut found) else {
        print(&report::render(format, &found, None));
        return Ok(Exit::Configuration);
    };
    let me = &config.election;
    let request = me.check_request(timeout);
    let (store, label, advertise, health) = tokio::join!(
        check_store(&*me.store, &request),
        Box::pin(check_label(&config.pod_label, &request)),
        check_advertise(&config, timeout),
        Box::pin(check_application(config.app_health.as_ref())),
    );
    found.0.extend([store, label, advertise, health].into_iter().flat_map(|part| part.0));
    print(&report::render(format, &found, Some(&Outlook::of(&me.timings, me.lock().kind()))));
    Ok(if found.has_failed() { Exit::No } else { Exit::Done })
}

/// `None`: the command line has a sidecar's flag, or not exactly one sidecar runs beside this process.
fn find_sidecar(flags: &CheckFlags, matches: &ArgMatches, found: &mut Findings) -> Option<RunningSidecar> {
    let (_, given) = matches.subcommand()?;
    let of_check: Vec<String> = flags.settings().iter().map(|flag| variable(flag.name())).collect();
    let mut typed = given.ids().filter(|id| given.value_source(id.as_str()) == Some(ValueSource::CommandLine));
    if typed.any(|id| !of_check.contains(&variable(id.as_str()))) {
        return None;
    }
    let mut sidecars = RunningSidecar::all(&of_check);
    let sidecar = sidecars.pop()?;
    if !sidecars.is_empty() {
        found.warn(Topic::Settings, "several sidecars run here, so only the variables are used; pass the flags of one");
        return None;
    }
    found.pass(Topic::Settings, format!("the flags are those of the running sidecar, process {}", sidecar.id));
    Some(sidecar)
}

fn check_settings(flags: &CheckFlags, matches: &ArgMatches, found: &mut Findings) -> Option<Config> {
    let running = find_sidecar(flags, matches, found);
    let (run, command) = running.as_ref().map_or((&flags.run, None), |it| (&it.flags, it.command.as_ref()));
    let (mut environment, mut faults) = (ProcessEnvironment::read(), Faults::default());
    environment.store.runs_credential_plugin = true;
    let config = Config::parse(run, command, &environment, &mut faults);
    for warning in misspelt(&super::command(), std::env::vars_os().filter_map(|(name, _)| name.into_string().ok())) {
        found.warn(Topic::Settings, warning);
    }
    let config = match faults.finish(config) {
        Ok(config) => config,
        Err(faults) => {
            for fault in faults {
                found.fail(Topic::Settings, fault);
            }
            return None;
        }
    };
    let (me, lock) = (&config.election, config.election.lock());
    let part = match me.part {
        Participation::Candidate => "is a candidate in",
        Participation::Observer => "never leads, and only observes",
    };
    found.pass(
        Topic::Settings,
        format!("{} {part} the election {}, with --lock {}", me.identity, lock.election, lock.lock),
    );
    for warning in &config.warnings {
        found.warn(Topic::Settings, warning);
    }
    if let Some(ApiServerAccess::Kubeconfig(file)) = api_server(&config)
        && let Some(refusal) = file.refusal_of_sidecar()
    {
        found.fail(Topic::Settings, format!("--kubeconfig: {refusal}. The checks below are for the program's user"));
    }
    Some(config)
}

/// The Lease, the label and the pod's health all use the same API server.
fn api_server(config: &Config) -> Option<&ApiServerAccess> {
    match (&config.pod_label, &config.app_health) {
        (PodLabelConfig::On(label), _) => Some(&label.pod.api_server),
        (_, Some(AppHealthConfig::Pod(health))) => Some(&health.pod.api_server),
        (PodLabelConfig::Off(_), Some(AppHealthConfig::Probed(_)) | None) => config.election.lock().api_server(),
    }
}

/// After a failure, the later steps would only repeat it.
async fn check_store(store: &dyn Store, request: &CheckRequest) -> Findings {
    let mut found = store.check_servers(request).await;
    if !found.has_failed() {
        found.0.extend(store.check_access(request).await.0);
    }
    if !found.has_failed() {
        election::check(store, request, &mut found).await;
    }
    found
}

/// The heartbeat and the leader port advertise the same host.
async fn check_advertise(config: &Config, timeout: Duration) -> Findings {
    let mut found = Findings::default();
    let of_port = || Some(config.leader_port.as_ref()?.advertise.as_ref()?.as_str());
    let address = config.heartbeat.as_ref().map(|heartbeat| &*heartbeat.advertise).or_else(of_port);
    if let Some((host, _port)) = address.and_then(|address| address.rsplit_once(':')) {
        found.resolve(Topic::Advertise, "--advertise", (host, 0), timeout).await;
    }
    found
}
