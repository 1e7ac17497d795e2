//! `--app-health` and `--command-health`: how to check the health, and how many answers in a row change the judgement.

use std::path::Path;
use std::time::Duration;

use bellwether_process::input::{
    FaultPhrase, Faults, Flag, Flags as _, HumanDuration, Setting, Takes, clean, flags, parse_duration, whole_number,
};
use bellwether_supervisor::SHELL;

use super::environment::ProcessEnvironment;
use super::listen::check_socket_path;
use super::pod_health::{is_pod, parse_pod};
use super::work::CommandFlags;
use crate::health::{AppHealthConfig, HostPort, PodHealthConfig, PodOptions, ProbeConfig, ProbeTarget, Thresholds};
use hyper::Uri;

/// The most expensive probe starts a shell, which takes some milliseconds. A shorter interval would only waste
/// processor time.
const INTERVAL_MIN: Duration = Duration::from_millis(100);
/// As long as the longest lease. With a longer interval a failed application could stay unnoticed for longer than that.
const INTERVAL_MAX: Duration = Duration::from_hours(1);
/// With a shorter timeout, the probes of a healthy application fail on a loaded machine.
const TIMEOUT_MIN: Duration = Duration::from_millis(10);
/// As long as the longest lease. No application should need more time to start.
const START_GRACE_MAX: Duration = Duration::from_hours(1);
/// No useful threshold is higher.
const COUNT_MAX: u32 = 100;
/// The default port of HTTP.
const HTTP_PORT: u16 = 80;

const NO_PORT: FaultPhrase = FaultPhrase::Borrowed("has no valid port; write for example tcp://localhost:5432");
const NOT_A_URL: FaultPhrase =
    FaultPhrase::Borrowed("is not a URL; write for example http://localhost:8080/healthz or tcp://localhost:5432");

flags! {
    pub struct AppHealthFlags under "Application health check" {
        /// Lead only while the application passes this health check. http://<host>:<port>/<path> and
        /// unix:<socket>?path=/<path> need an HTTP status from 200 to 399. tcp://<host>:<port> must accept a
        /// connection. exec:<command> runs in /bin/sh and must exit with 0, and exec:["program","argument"] needs no
        /// shell. file:<path>?max-age=10s needs a file no
        /// older than max-age. In Kubernetes, pod requires the pod's containers to be running, and prefers ready pods
        /// as the next leader. A leader whose pod has become unready hands over to a ready pod. pod?prefer-ready=false
        /// turns both off, and pod?ready=true requires readiness. pod?containers=app,worker checks only these
        /// containers. The other health check flags do not apply to pod [default: no check]
        app_health: Flag<String> = Takes::text("TARGET"),
        probes: ProbeFlags,
    }
}

flags! {
    pub struct ProbeFlags {
        /// The time between health probes [default: 2s]
        app_health_interval: Flag<Duration> = Takes::duration(),
        /// The timeout of one health probe, at most --app-health-interval [default: 1s]
        app_health_timeout: Flag<Duration> = Takes::duration(),
        /// How many health probes must fail in a row before the application counts as unhealthy [default: 3]
        app_health_failures: Flag<u32> = Takes::value("NUMBER", parse_count),
        /// How many health probes must succeed in a row before the application counts as healthy [default: 1]
        app_health_successes: Flag<u32> = Takes::value("NUMBER", parse_count),
        /// How long the application may take to become healthy at startup. Failed probes do not count during that time
        /// [default: 30s]
        app_health_start_grace: Flag<Duration> = Takes::duration(),
    }
}

/// The checks of the application and of the command. `None`: there is no such check, or a fault was added. `of_pod`
/// returns the configuration for this sidecar's pod.
pub(super) fn parse_health(
    flags: &AppHealthFlags,
    command: Option<&CommandFlags>,
    environment: &ProcessEnvironment,
    of_pod: impl FnOnce(PodOptions, &mut Faults) -> Option<PodHealthConfig>,
    faults: &mut Faults,
) -> (Option<AppHealthConfig>, Option<ProbeConfig>) {
    let pod = target_text(&flags.app_health).filter(|text| is_pod(text));
    let pod_options = pod.map(|text| faults.parsed(&flags.app_health, text, parse_pod).unwrap_or_default());
    let probed = [pod.is_none().then_some(&*flags.app_health), command.map(|it| &*it.health.command_health)];
    let targets = probed.map(|flag| {
        let (flag, text) = flag.zip(flag.and_then(target_text))?;
        // The fault does not repeat the text, because a command or a query can contain a secret.
        Some(parse_target(text, Path::new(SHELL).exists()).map_err(|why| faults.refuse(&[flag], &why)).ok())
    });
    if command.is_none() && environment.has_command_health && !environment.has_term {
        faults.warn("BELLWETHER_COMMAND_HEALTH: has an effect only on bellwether exec".into());
    }
    let [of_app, of_command] = if targets.iter().any(Option::is_some) {
        let probe = parse_probe_settings(&flags.probes, faults);
        targets.map(|target| target.flatten().zip(probe.as_ref()).map(|(target, probe)| probe(target)))
    } else {
        let why = match (pod, command) {
            (Some(_), _) => "is for probes, but --app-health pod reads the pod's status instead; leave it out",
            (None, None) => "is set without --app-health; set --app-health too, or leave it out",
            (None, Some(_)) => "is set without --command-health or --app-health; set one of them too, or leave it out",
        };
        refuse_probe_settings(&flags.probes, why, environment, faults);
        [None, None]
    };
    let of_pod = pod_options.and_then(|options| of_pod(options, faults)).map(AppHealthConfig::Pod);
    (of_pod.or(of_app.map(AppHealthConfig::Probed)), of_command)
}

pub(super) fn parse_command_health_delay(command: &CommandFlags, faults: &mut Faults) -> Option<Duration> {
    let flag = &command.health.command_health_delay;
    if !command.health.command_health.is_set() {
        faults.refuse_if_set(&[flag], "has no effect without --command-health; set that too, or leave it out");
    }
    let delay = faults.read_or(flag, Duration::ZERO)?;
    if delay > START_GRACE_MAX {
        faults.refuse(&[flag], &format!("is too long; choose at most {}", HumanDuration(START_GRACE_MAX)));
    }
    Some(delay)
}

/// The text of a command is used unchanged.
fn target_text(flag: &Setting) -> Option<&str> {
    flag.exact_text().map(|text| if text.starts_with("exec:") { text } else { clean(text) })
}

/// Returns a function that adds these settings to a target.
fn parse_probe_settings(
    flags: &ProbeFlags,
    faults: &mut Faults,
) -> Option<impl Fn(ProbeTarget) -> ProbeConfig + use<>> {
    let mut duration = |flag: &Flag<Duration>, default, least, most| {
        let value = faults.read_or(flag, default)?;
        if !(least..=most).contains(&value) {
            let (value, least, most) = (HumanDuration(value), HumanDuration(least), HumanDuration(most));
            faults.refuse(&[flag], &format!("{value} is out of range; choose {least} to {most}"));
            return None;
        }
        Some(value)
    };
    let second = Duration::from_secs(1);
    let interval = duration(&flags.app_health_interval, 2 * second, INTERVAL_MIN, INTERVAL_MAX);
    let timeout = duration(&flags.app_health_timeout, second, TIMEOUT_MIN, INTERVAL_MAX);
    let start_grace = duration(&flags.app_health_start_grace, 30 * second, Duration::ZERO, START_GRACE_MAX);
    let failures = faults.read_or(&flags.app_health_failures, 3);
    let successes = faults.read_or(&flags.app_health_successes, 1);
    let (interval, timeout) = (interval?, timeout?);
    if timeout > interval {
        let (timeout, interval) = (HumanDuration(timeout), HumanDuration(interval));
        let why = format!(
            "{timeout} > --app-health-interval {interval}: a probe must end before the next begins; lower \
             --app-health-timeout or raise --app-health-interval"
        );
        faults.refuse(&[&flags.app_health_timeout, &flags.app_health_interval], &why);
    }
    let thresholds = Thresholds { failures: failures?, successes: successes?, start_grace: start_grace? };
    Some(move |target| ProbeConfig { target, interval, timeout, thresholds })
}

/// Refuses the settings of probes, because nothing is probed.
fn refuse_probe_settings(flags: &ProbeFlags, why: &str, environment: &ProcessEnvironment, faults: &mut Faults) {
    // Below or beside `bellwether exec`, the variables may be meant for its --command-health.
    let may_be_inherited = environment.has_term || environment.has_command_health;
    for flag in flags.settings().into_iter().filter(|flag| flag.is_typed() || !may_be_inherited) {
        faults.refuse_if_set(&[flag], why);
    }
}

fn parse_count(text: &str) -> Result<u32, FaultPhrase> {
    let count = whole_number(text).filter(|count| (1..=COUNT_MAX).contains(count));
    count.ok_or_else(|| format!("is not a whole number from 1 to {COUNT_MAX}; write for example 3").into())
}

fn parse_target(text: &str, shell: bool) -> Result<ProbeTarget, FaultPhrase> {
    if let Some(command) = text.strip_prefix("exec:") {
        return parse_exec(command, shell);
    }
    if is_pod(text) {
        return Err("is only for --app-health; probe the command with http://, tcp://, unix:, exec: or file:".into());
    }
    if let Some(rest) = text.strip_prefix("file:") {
        return parse_file(rest);
    }
    if let Some(rest) = text.strip_prefix("unix:") {
        return parse_unix(rest);
    }
    match text.split_once("://") {
        Some(("http", rest)) => {
            let (host, port, uri) = parse_url(text, rest)?;
            let path = uri.path_and_query().map_or("/", hyper::http::uri::PathAndQuery::as_str).to_owned();
            Ok(ProbeTarget::Http { host: HostPort { host, port: port.unwrap_or(HTTP_PORT) }, path })
        }
        Some(("tcp", rest)) => {
            let (host, port, uri) = parse_url(text, rest)?;
            if !matches!(uri.path(), "" | "/") || uri.query().is_some() {
                return Err("has a path, but tcp:// only connects; end it with the port".into());
            }
            Ok(ProbeTarget::Tcp(HostPort { host, port: port.ok_or(NO_PORT)? }))
        }
        Some(("https", _)) => {
            Err("is https, which is not supported; serve the application's health without TLS on a loopback \
                              port, or use tcp://"
                .into())
        }
        Some(_) | None => Err("is none of http://, tcp://, unix:, exec:, file: and pod; write for example \
                                 http://localhost:8080/healthz"
            .into()),
    }
}

/// A line for the shell can begin with `[` too, but then a space follows.
fn parse_exec(command: &str, shell: bool) -> Result<ProbeTarget, FaultPhrase> {
    match serde_json::from_str::<Vec<String>>(command).as_deref() {
        Ok([program, arguments @ ..]) if !program.is_empty() => {
            Ok(ProbeTarget::Program { program: program.clone(), arguments: arguments.to_vec() })
        }
        Ok(_) => Err(r#"has no program; write for example exec:["pg_isready","-q"]"#.into()),
        Err(_) if command.trim().is_empty() => Err("has no command; write for example exec:pg_isready".into()),
        Err(_) if ["[\"", "['"].iter().any(|start| command.trim_start().starts_with(start)) => {
            Err(r#"is not a JSON array of strings; write for example exec:["pg_isready","-q"]"#.into())
        }
        Err(_) if shell => Ok(ProbeTarget::Exec(command.to_owned())),
        Err(_) => Err(format!(
            "needs {SHELL}, which does not exist where bellwether runs; name a program of this container in a JSON \
             array, as in exec:[\"pg_isready\",\"-q\"], or use http://, tcp://, unix: or file:"
        )
        .into()),
    }
}

/// The host, the port if there is one, and the whole URL.
fn parse_url(text: &str, rest: &str) -> Result<(String, Option<u16>, Uri), FaultPhrase> {
    if rest.split('/').next().is_some_and(|authority| authority.contains('@')) {
        return Err("contains credentials, which would appear in logs; serve the application's health without \
                    credentials"
            .into());
    }
    if text.contains('#') {
        return Err(NOT_A_URL);
    }
    let uri: Uri = text.parse().map_err(|_why| NOT_A_URL)?;
    let host = uri.host().unwrap_or_default();
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host).to_owned();
    let authority = uri.authority().map_or("", hyper::http::uri::Authority::as_str);
    // Whether a colon follows the host. Then a missing port is a mistake.
    let named = authority.rsplit_once(':').is_some_and(|(_, port)| !port.contains(']'));
    match uri.port_u16() {
        _ if host.is_empty() => Err(NOT_A_URL),
        Some(0) => Err(NO_PORT),
        None if named => Err(NO_PORT),
        port @ (Some(_) | None) => Ok((host, port, uri)),
    }
}

/// Splits the text at the first `?` into the part before it and the value of `name`, the only option that is allowed.
fn parse_option<'a>(rest: &'a str, name: &'static str) -> Result<(&'a str, Option<&'a str>), FaultPhrase> {
    let Some((path, option)) = rest.split_once('?') else { return Ok((rest, None)) };
    match option.split_once('=') {
        Some((given, value)) if given == name => Ok((path, Some(value))),
        Some(_) | None => Err(format!("has an unknown option; the only one is {name}").into()),
    }
}

fn parse_file(rest: &str) -> Result<ProbeTarget, FaultPhrase> {
    let (path, max_age) = parse_option(rest, "max-age")?;
    if !path.starts_with('/') {
        return Err("has no absolute path; write for example file:/run/app/alive".into());
    }
    let max_age = max_age.map(parse_duration).transpose().map_err(|why| format!("has a max-age that {why}"))?;
    if max_age == Some(Duration::ZERO) {
        return Err("has a max-age of 0s, so every file would be too old; write for example ?max-age=10s".into());
    }
    Ok(ProbeTarget::File { path: path.into(), max_age })
}

fn parse_unix(rest: &str) -> Result<ProbeTarget, FaultPhrase> {
    let (socket, path) = parse_option(rest, "path")?;
    if !socket.starts_with('/') {
        return Err("has no absolute path; write for example unix:/run/app.sock?path=/healthz".into());
    }
    check_socket_path(socket)?;
    let path = path.unwrap_or("/");
    if !path.starts_with('/') || path.contains('#') || path.parse::<Uri>().is_err() {
        return Err("has a path that does not start with '/', or that is not valid in HTTP; write for example \
                    ?path=/healthz"
            .into());
    }
    Ok(ProbeTarget::Unix { socket: socket.into(), path: path.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{config, fault};

    #[test]
    fn every_kind_of_target_is_understood_and_shown_without_secrets() {
        for (text, as_shown) in [
            ("http://localhost:8080/healthz?full=1", "http://localhost:8080/healthz?…"),
            ("http://localhost:8080", "http://localhost:8080/"),
            ("http://app/healthz", "http://app:80/healthz"),
            ("http://[::1]:8080/", "http://[::1]:8080/"),
            ("http://[::1]/", "http://[::1]:80/"),
            // The chart cannot know the family of a pod's address.
            ("http://[10.1.2.3]:8080/", "http://10.1.2.3:8080/"),
            ("tcp://127.0.0.1:5432", "tcp://127.0.0.1:5432"),
            ("tcp://[::1]:5432/", "tcp://[::1]:5432"),
            ("exec:test -e /tmp/a && true", "exec:…"),
            ("file:/run/alive", "file:/run/alive"),
            ("file:/run/alive?max-age=1m30s", "file:/run/alive?max-age=1m30s"),
            ("unix:/run/app.sock", "unix:/run/app.sock?path=/"),
            ("unix:/run/app.sock?path=/healthz?a=b", "unix:/run/app.sock?path=/healthz?…"),
        ] {
            let parsed = parse_target(text, true).map(|target| target.to_string());
            assert_eq!(parsed, Ok(as_shown.to_owned()), "{text}");
        }
    }

    #[test]
    fn every_other_target_is_refused_for_its_reason() {
        for (text, fault) in [
            ("", "is none of"),
            ("localhost:8080", "is none of"),
            ("ftp://localhost:21", "is none of"),
            ("https://localhost:8443/healthz", "is https"),
            ("http://root:secret@localhost:8080/", "credentials"),
            ("http://", "is not a URL"),
            ("http://a b/", "is not a URL"),
            ("http://localhost:8080/#top", "is not a URL"),
            ("http://localhost:0/", "no valid port"),
            ("http://localhost:/", "no valid port"),
            ("http://localhost:65536/", "no valid port"),
            ("tcp://localhost", "no valid port"),
            ("tcp://localhost:5432/db", "has a path, but"),
            ("exec:  ", "has no command"),
            ("exec:['true']", "is not a JSON array"),
            (r#"exec:["sleep",1]"#, "is not a JSON array"),
            ("exec:[]", "has no program"),
            (r#"exec:["","a"]"#, "has no program"),
            ("file:alive", "write for example file:/run/app/alive"),
            ("file:/alive?age=1s", "unknown option; the only one is max-age"),
            ("file:/alive?max-age=10", "has a max-age that has no unit"),
            ("file:/alive?max-age=0s", "max-age of 0s"),
            ("unix:app.sock", "write for example unix:/run/app.sock"),
            ("unix:/run/app.sock?url=/", "unknown option; the only one is path"),
            ("unix:/run/app.sock?path=healthz", "?path=/healthz"),
            ("unix:/run/app.sock?path=/a b", "?path=/healthz"),
        ] {
            let why = parse_target(text, true).expect_err(text);
            assert!(why.contains(fault), "{text}: {why}");
        }
        assert!(parse_target("exec:true", false).is_err_and(|why| why.contains("/bin/sh")));
        let long = format!("unix:/{}", "x".repeat(107));
        assert!(parse_target(&long, true).is_err_and(|why| why.contains("108 bytes")));
    }

    #[test]
    fn only_a_json_array_of_strings_needs_no_shell() {
        let program = ProbeTarget::Program { program: "test".into(), arguments: vec![r#"$a "b""#.into()] };
        assert_eq!(parse_target(r#"exec:["test", "$a \"b\""]"#, false), Ok(program));
        for line in ["[ -e /a ]", r#"[ "$a" = b ]"#] {
            assert_eq!(parse_exec(line, true), Ok(ProbeTarget::Exec(line.to_owned())));
        }
    }

    #[test]
    fn the_probe_of_a_command_takes_the_same_settings_beside_any_check_of_the_application() {
        for other in ["", "--app-health pod", "--app-health tcp://b:1"] {
            let with = |failures| format!("{other} --command-health tcp://a:1 --app-health-failures {failures} -- x");
            let config = config(&with(7));
            assert_eq!(config.command_health.map(|(it, _delay)| it.thresholds.failures), Some(7));
            assert_eq!(config.app_health.is_none(), other.is_empty());
            assert!(fault(&with(0)).starts_with("--app-health-failures:"));
        }
        assert!(fault("--command-health pod -- x").starts_with("--command-health: is only for --app-health"));
        assert!(fault("--app-health-failures 2 -- x").contains("without --command-health or --app-health"));
    }

    #[test]
    fn the_defaults_are_those_of_the_help() {
        let Some(AppHealthConfig::Probed(config)) = config("--app-health tcp://localhost:1").app_health else {
            panic!("expected a configuration with probes")
        };
        assert_eq!((config.interval, config.timeout), (Duration::from_secs(2), Duration::from_secs(1)));
        let thresholds = Thresholds { failures: 3, successes: 1, start_grace: Duration::from_secs(30) };
        assert_eq!(config.thresholds, thresholds);
    }

    #[test]
    fn a_probe_may_take_as_long_as_the_interval_and_no_longer() {
        let with =
            |timeout| format!("--app-health tcp://a:1 --app-health-interval 500ms --app-health-timeout {timeout}");
        assert!(config(&with("500ms")).app_health.is_some());
        assert_eq!(
            fault(&with("501ms")),
            "--app-health-timeout: 501ms > --app-health-interval 500ms: a probe must end before the next begins; lower \
             --app-health-timeout or raise --app-health-interval"
        );
    }
}
