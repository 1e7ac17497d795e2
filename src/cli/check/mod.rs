//! `bellwether check`: tries what a sidecar with these settings would do, without any effect.

mod election;
mod report;
mod sidecar;
mod start;
mod timings;

use std::time::Duration;

use bellwether_election::Participation;
use bellwether_kubernetes_client::ApiServerAccess;
use bellwether_kubernetes_pod::check_label;
use bellwether_process::input::{ConfigFault, Faults, Flags as _, variable};
use bellwether_store::{CheckRequest, Findings, Store, Topic, Verdict};
use bellwether_types::timings::Timings;
use clap::ArgMatches;
use clap::parser::ValueSource;

use self::sidecar::SidecarAtAddress;
use self::timings::Outlook;
use super::exit::Exit;
use super::output::print;
use super::running_sidecar::RunningSidecar;
use super::variables::misspelt;
use crate::health::check_application;
use crate::settings::environment::ProcessEnvironment;
use crate::settings::{CheckFlags, CommandFlags, RunFlags};
use crate::sidecar::Config;

/// The usage line, with the command that makes it a check of `exec`.
pub const USAGE: &str = "bellwether check [OPTIONS] [-- <COMMAND> [ARGUMENTS]…]";

/// The command line of `bellwether check`.
#[derive(clap::Args, Clone, Debug)]
#[command(mut_arg("command", |it| it.required(false).help("The command of bellwether exec. It is looked for, and not run")))]
pub struct CheckArguments {
    #[command(flatten)]
    flags: CheckFlags,
    #[command(flatten)]
    command: CommandFlags,
}

/// Exit codes and examples, below the flags.
pub const AFTER_HELP: &str = "\
If you pass no flag of a sidecar, the command takes the flags of the sidecar that runs beside it with the same \
user, working directory and BELLWETHER_ variables. So it needs no flags in a sidecar's container. See docs/check.md.

Exit codes:
  0   No check has failed. There may be warnings.
  1   A check has failed.
  64  The configuration is invalid, so nothing else was tried.

Examples:
  bellwether check --election web --etcd-endpoints http://localhost:2379
  bellwether check --election web --lock file --app-health tcp://localhost:8080 -o json
  bellwether check --election mail --lock file --restart always -- /usr/local/bin/send-mail
  kubectl exec web-0 -c bellwether -- /bellwether check";

/// Prints the results. `matches` is the whole command line.
///
/// # Errors
/// The faults of the flags that only this command has.
pub async fn run(
    CheckArguments { flags, command }: &CheckArguments,
    matches: &ArgMatches,
) -> Result<Exit, Vec<ConfigFault>> {
    let (format, timeout) = flags.parse_own()?;
    let mut found = Findings::default();
    let running = find_sidecar(flags, matches, &mut found);
    let (run, command) = match &running {
        Some(sidecar) => (&sidecar.flags, sidecar.command.as_ref()),
        None => (&flags.run, command_if_given(&flags.run, command, &mut found)),
    };
    let Some(mut config) = check_settings(run, command, &mut found) else {
        print(&report::render(format, &found, None));
        return Ok(Exit::Configuration);
    };
    let at_address = SidecarAtAddress::ask(&config).await;
    match at_address
        .as_ref()
        .filter(|it| it.is_of(&config) && config.default_heartbeat().is_some())
        .and_then(|sidecar| sidecar.why_no_deputy.clone())
    {
        Some(why) => config.drop_deputy(why),
        None => config.yield_to_declared_port().await,
    }
    let me = &config.election;
    let request = me.check_request(timeout);
    let no_deputy = config.why_no_deputy.as_deref().or(at_address.as_ref().and_then(|it| it.lack_of_deputy(&config)));
    // Another process may have another PATH, and that one has started already.
    if running.is_none() {
        found.0.extend(start::check(&config, at_address.as_ref()).await.0);
    }
    let ((mut store, in_force), label, advertise, health) = tokio::join!(
        check_store(&*me.store, &request, &config.lock_flags),
        Box::pin(check_label(&config.pod_label, &request)),
        check_advertise(&config, timeout),
        Box::pin(check_application(config.app_health.as_ref())),
    );
    if let Some(own) = at_address.filter(|sidecar| sidecar.is_of(&config)) {
        let sidecars = RunningSidecar::all(&own_variables(flags));
        own.report(sidecars.iter().any(|sidecar| sidecar.has(run, command)), &mut store);
    }
    found.0.extend([store, label, advertise, health].into_iter().flat_map(|part| part.0));
    let outlook = Outlook::of(me.timings.lease_ttl(), &in_force.unwrap_or(me.timings), me.lock(), no_deputy);
    print(&report::render(format, &found, Some(&outlook)));
    Ok(if found.has_failed() { Exit::No } else { Exit::Done })
}

/// The variables that only this command has.
fn own_variables(flags: &CheckFlags) -> Vec<String> {
    flags.settings().iter().map(|flag| variable(flag.name())).collect()
}

/// `None`: the command line has a sidecar's flag, or not exactly one sidecar runs beside this process.
fn find_sidecar(flags: &CheckFlags, matches: &ArgMatches, found: &mut Findings) -> Option<RunningSidecar> {
    let (_, given) = matches.subcommand()?;
    let of_check = own_variables(flags);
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

/// `bellwether run` ignores the variables of `exec`, and refuses its flags.
fn command_if_given<'a>(run: &RunFlags, flags: &'a CommandFlags, found: &mut Findings) -> Option<&'a CommandFlags> {
    if !flags.command.is_empty() {
        return Some(flags);
    }
    // The command of `exec` inherits its variables.
    let is_nested = ProcessEnvironment::read().has_term;
    let mut unchecked = flags.settings();
    unchecked.retain(|flag| flag.is_typed() || (flag.is_set() && !is_nested));
    let verdict = if unchecked.iter().any(|flag| flag.is_typed()) { Verdict::Failed } else { Verdict::Warning };
    if run.work.stop_timeout.is_set() && !run.work.on_lead.is_set() && !run.work.on_stand_down.is_set() {
        unchecked.push(&run.work.stop_timeout);
    }
    if !unchecked.is_empty() {
        let names: Vec<_> =
            unchecked.iter().map(|flag| flag.origin().map_or_else(|| flag.to_string(), ToString::to_string)).collect();
        let advice = "only for bellwether exec; to check its settings, add its command after --";
        found.add(verdict, Topic::Settings, format!("{}: {advice}", names.join(", ")));
    }
    None
}

/// `None`: the settings are invalid.
fn check_settings(run: &RunFlags, command: Option<&CommandFlags>, found: &mut Findings) -> Option<Config> {
    let (mut environment, mut faults) = (ProcessEnvironment::read(), Faults::default());
    environment.store.runs_credential_plugin = true;
    let config = Config::parse(run, command, &environment, &mut faults);
    for warning in misspelt(&super::command(), &environment.store.variables) {
        found.warn(Topic::Settings, warning);
    }
    let config = match faults.finish(config) {
        Ok(_) if found.has_failed() => return None,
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
    config.readable_pod().map_or_else(|| config.election.lock().api_server(), |pod| Some(&pod.api_server))
}

/// After a failure, the later steps would only repeat it.
async fn check_store(store: &dyn Store, request: &CheckRequest, lock_flags: &str) -> (Findings, Option<Timings>) {
    let mut found = store.check_servers(request).await;
    if !found.has_failed() {
        found.0.extend(store.check_access(request).await.0);
    }
    let in_force =
        if found.has_failed() { None } else { election::check(store, request, lock_flags, &mut found).await };
    (found, in_force)
}

/// The heartbeat and the leader port advertise the same host.
async fn check_advertise(config: &Config, timeout: Duration) -> Findings {
    let mut found = Findings::default();
    let of_port = || Some(config.leader_port.as_ref()?.advertise.as_ref()?.as_str());
    let asked_for = config.heartbeat.as_ref().filter(|_| config.default_heartbeat().is_none());
    let address = asked_for.map(|heartbeat| &*heartbeat.advertise).or_else(of_port);
    if let Some((host, _port)) = address.and_then(|address| address.rsplit_once(':')) {
        found.resolve(Topic::Advertise, "--advertise", (host, 0), timeout).await;
    }
    found
}
