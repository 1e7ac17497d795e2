//! Turns flags and environment into a [`Config`], or reports every fault in them.

use std::net::SocketAddr;
use std::time::Duration;

use super::app_health::parse_app_health;
use super::candidate::parse_candidate;
use super::compat::TranslatedFlags;
use super::duration::HumanDuration;
use super::fault::{AlreadyReported, ConfigFault, Faults};
use super::kubeconfig::LeaseByKubeconfig;
use super::labels::parse_pod_label;
use super::listen::{default_http, default_telemetry, parse_http_item, parse_telemetry};
use super::lock::{check_timings, parse_lock};
use super::own_pod::parse_own_pod;
use super::part::parse_part;
use super::sources::{ProcessEnvironment, Sources};
use super::state_dir::parse_state_dir;
use super::text::clean;
use super::work::parse_work;
use super::{
    Config, ElectionConfig, HttpConfig, HttpListen, LockConfig, LogConfig, LogFormat, LogLevel, PodHealthConfig,
    PodLabelConfig,
};
use crate::cli::flags::{CommandFlags, HttpFlags, LogFlags, RunFlags, TimingFlags};
use crate::election::{ETCD_ELECTION_SAFE_TTL, Participation, StopTime, TimingFault, Timings, TimingsRequest};

impl Config {
    /// Parses everything `bellwether run` was given.
    ///
    /// # Errors
    /// All faults, not only the first.
    pub fn parse(
        flags: &RunFlags,
        sources: &Sources,
        environment: &ProcessEnvironment,
    ) -> Result<Self, Vec<ConfigFault>> {
        Self::parse_with(flags, None, sources, environment)
    }

    /// Parses everything `bellwether exec` was given, or `bellwether run` without a command.
    ///
    /// # Errors
    /// All faults, not only the first.
    pub fn parse_with(
        flags: &RunFlags,
        command: Option<&CommandFlags>,
        sources: &Sources,
        environment: &ProcessEnvironment,
    ) -> Result<Self, Vec<ConfigFault>> {
        let TranslatedFlags { flags, sources, compat, faults: found, warnings: told } =
            TranslatedFlags::of(flags, sources, environment);
        let mut faults = Faults::new(&sources);
        for (flags, sentence) in found {
            faults.push(&flags, sentence);
        }
        let lock = parse_lock(&flags, environment, &mut faults);
        let candidate = parse_candidate(&flags.candidate, environment, &mut faults);
        let work = parse_work(&flags.work, command, &mut faults);
        let stop_time = work.as_ref().map_or(StopTime::NoWork, |(_, stop_time)| *stop_time);
        let timings = parse_timings(&flags.timings, stop_time, &mut faults);
        if let (Some((_, lock)), Some(timings)) = (&lock, &timings) {
            check_timings(lock, timings, &mut faults);
        }
        let part = parse_part(&flags.part, &flags.app_health, &flags.work, &mut faults);
        if command.is_some() && part == Some(Participation::Observer) {
            let why = "is set, and the command of bellwether exec would never run; leave it out, or use bellwether run";
            faults.push(&["--never-lead"], format!("--never-lead: {why}"));
        }
        let listeners = parse_listeners(&flags.http, &mut faults);
        let election = lock.as_ref().map(|(election, _)| election.name.as_str());
        let identity = candidate.as_ref().map(|candidate| candidate.identity.as_str());
        let lease = lock.as_ref().and_then(|(_, lock)| LeaseByKubeconfig::of(lock));
        let pod_label = parse_pod_label(&flags.kubernetes, election, identity, lease, environment, &mut faults);
        let of_pod = |ready, faults: &mut Faults<'_>| {
            let pod = parse_own_pod(&flags.kubernetes, pod_label.as_ref(), identity, lease, environment, faults)?;
            let local_api_is_loopback_only = listeners.as_ref()?.0.listen.iter().all(HttpListen::is_loopback);
            Some(PodHealthConfig { pod, ready, local_api_is_loopback_only })
        };
        let app_health = parse_app_health(&flags.app_health, of_pod, &mut faults).ok();
        let log = parse_log(&flags.log, &mut faults);
        let timings = timings.zip(work);
        let state_dir = parse_state_dir(&flags, &mut faults);
        let told = [told, faults.take_warnings()].concat();
        let all = match (lock, candidate, timings, listeners, pod_label, log) {
            (Some(lock), Some(candidate), Some(timings), Some(listeners), Some(pod_label), Some(log)) => {
                Some((lock, candidate, timings, listeners, pod_label, log))
            }
            (Some(_) | None, _, _, _, _, _) => None,
        };
        let all = all.zip(part.zip(app_health)).zip(state_dir.ok());
        let ((((name, lock), candidate, timings, (http, telemetry), pod_label, log), (part, app_health)), state_dir) =
            faults.finish(all)?;
        let (timings, (work, _)) = timings;
        let mut config = Self {
            election: ElectionConfig {
                name: name.name,
                namespace: name.namespace,
                identity: candidate.identity,
                epoch: candidate.epoch,
                pod_revision: candidate.pod_revision,
            },
            lock,
            timings,
            part,
            app_health,
            http,
            telemetry,
            work,
            compat,
            pod_label,
            state_dir,
            log,
            warnings: told,
        };
        config.warnings.extend(warnings(&config));
        Ok(config)
    }
}

pub(super) fn parse_timings(flags: &TimingFlags, stop_time: StopTime, faults: &mut Faults<'_>) -> Option<Timings> {
    let mut unread: Vec<&'static str> = Vec::new();
    let mut duration = |flag: &'static str, given: &Option<String>| -> Option<Duration> {
        let read = faults.duration_if_set(flag, given.as_ref())?;
        read.inspect_err(|AlreadyReported| unread.push(flag)).ok()
    };
    let request = TimingsRequest {
        lease_ttl: duration("--lease-ttl", &flags.lease_ttl),
        keepalive_interval: duration("--keepalive-interval", &flags.keepalive_interval),
        attempt_timeout: duration("--attempt-timeout", &flags.attempt_timeout),
        safety_margin: duration("--safety-margin", &flags.safety_margin),
        reconnect_window: duration("--reconnect-window", &flags.reconnect_window),
        answer_validity: duration("--answer-validity", &flags.answer_validity),
        drain_timeout: duration("--drain-timeout", &flags.drain_timeout),
        stop_time,
    };
    match Timings::new(request) {
        Ok(timings) => unread.is_empty().then_some(timings),
        Err(found) => {
            // If one of the compared timings could not be read, the result of the comparison means nothing to the user.
            for fault in found {
                let flags = flags_of(&fault);
                if !flags.iter().any(|flag| unread.contains(flag)) {
                    faults.push(&flags, fault.to_string());
                }
            }
            None
        }
    }
}

/// The flags whose values were compared.
fn flags_of(fault: &TimingFault) -> Vec<&'static str> {
    match fault {
        TimingFault::LeaseTtlRange(_) | TimingFault::LeaseTtlFraction(..) => vec!["--lease-ttl"],
        TimingFault::TooShort { flag, .. } => vec![flag],
        TimingFault::RenewalDoesNotFit { .. } => {
            vec!["--lease-ttl", "--keepalive-interval", "--attempt-timeout", "--safety-margin"]
        }
        TimingFault::StopDoesNotFit { .. } => {
            vec!["--stop-timeout", "--lease-ttl", "--keepalive-interval", "--attempt-timeout", "--safety-margin"]
        }
        TimingFault::ValidityOutlastsDrain { .. } => vec!["--answer-validity", "--drain-timeout"],
    }
}

fn parse_listeners(flags: &HttpFlags, faults: &mut Faults<'_>) -> Option<(HttpConfig, SocketAddr)> {
    let lists = faults.values("--http", &flags.http);
    let mut listen = if lists.is_empty() { default_http() } else { Vec::new() };
    for item in lists.iter().flat_map(|list| list.split(',')).map(clean) {
        listen.extend(faults.parsed("--http", item, parse_http_item).unwrap_or_default());
    }
    let telemetry = match faults.value("--telemetry", flags.telemetry.as_ref()) {
        Some(text) => faults.parsed("--telemetry", text, parse_telemetry),
        None => Some(default_telemetry()),
    };
    find_collisions(&listen, telemetry, faults);
    let allow_remote_resign = faults.switch("--allow-remote-resign", flags.allow_remote_resign.as_ref());
    Some((HttpConfig { listen, allow_remote_resign: allow_remote_resign? }, telemetry?))
}

fn find_collisions(listen: &[HttpListen], telemetry: Option<SocketAddr>, faults: &mut Faults<'_>) {
    let mut seen: Vec<(&'static str, HttpListen)> = Vec::new();
    let http = listen.iter().cloned().map(|address| ("--http", address));
    let telemetry = telemetry.map(|address| ("--telemetry", HttpListen::Tcp(address)));
    for (flag, address) in http.chain(telemetry) {
        match seen.iter().find(|(_, other)| address.collides_with(other)) {
            Some((other_flag, other)) => {
                let flags = [flag, other_flag];
                let remedy = "choose another address or port for one of them";
                faults.push(
                    if flag == *other_flag { &flags[..1] } else { &flags },
                    format!("{flag}: {address} collides with {other_flag} {other}; {remedy}"),
                );
            }
            None => seen.push((flag, address)),
        }
    }
}

fn parse_log(flags: &LogFlags, faults: &mut Faults<'_>) -> Option<LogConfig> {
    let formats = [("auto", LogFormat::Auto), ("text", LogFormat::Text), ("json", LogFormat::Json)];
    let format = faults.choice("--log-format", flags.log_format.as_ref(), &formats, LogFormat::Auto);
    let levels =
        [("error", LogLevel::Error), ("warn", LogLevel::Warn), ("info", LogLevel::Info), ("debug", LogLevel::Debug)];
    let level = faults.choice("--log-level", flags.log_level.as_ref(), &levels, LogLevel::Info);
    Some(LogConfig { format: format?, level: level? })
}

/// Warnings about settings that are allowed but may cause trouble, one sentence each.
fn warnings(config: &Config) -> Vec<String> {
    let mut warnings = Vec::new();
    if !config.timings.survives_etcd_election() {
        warnings.push(format!(
            "--lease-ttl {}: below {} a leader cannot keep its lease through {}, which takes 2 to 3 s",
            HumanDuration(config.timings.lease_ttl()),
            HumanDuration(ETCD_ELECTION_SAFE_TTL),
            match config.lock {
                LockConfig::Etcd { .. } => "an election inside etcd",
                LockConfig::Lease(_) => "a change of leader in the API server's store",
            },
        ));
    }
    if config.lock.etcd().is_some_and(|etcd| etcd.auth.is_some() && etcd.tls.is_none()) {
        warnings
            .push("--etcd-user: the password goes to etcd in clear text, because --etcd-endpoints is not https".into());
    }
    if let PodLabelConfig::On(label) = &config.pod_label
        && label.pod.name != config.election.identity.as_str()
    {
        warnings.push(format!(
            "--identity {} is not the name of the pod, {}: a new leader can find the previous leader's pod only by its \
             label",
            config.election.identity, label.pod.name,
        ));
    }
    for address in config.http.listen.iter().filter_map(HttpListen::tcp) {
        if !address.ip().to_canonical().is_loopback() {
            warnings.push(format!("--http {address}: other machines can ask this sidecar who leads"));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::election::{Epoch, Identity, PodRevision};

    fn strings(given: &[&str]) -> Vec<String> {
        given.iter().map(|text| (*text).to_owned()).collect()
    }

    fn minimal() -> RunFlags {
        let mut flags = RunFlags::default();
        flags.lock.election = Some("web".into());
        flags.etcd.etcd_endpoints = strings(&["http://localhost:2379"]);
        flags
    }

    fn environment() -> ProcessEnvironment {
        ProcessEnvironment::outside_a_cluster()
    }

    fn parsed(flags: &RunFlags) -> Config {
        Config::parse(flags, &Sources::default(), &environment()).expect("the configuration is valid")
    }

    fn refused(flags: &RunFlags, environment: &ProcessEnvironment) -> Vec<String> {
        let faults = Config::parse(flags, &Sources::default(), environment).expect_err("the configuration is invalid");
        faults.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn two_flags_are_enough_and_everything_else_has_its_documented_default() {
        let config = parsed(&minimal());
        assert_eq!(config.election.name, "web");
        assert_eq!(config.election.namespace, "default");
        assert_eq!(config.election.identity, Identity::new("web-0"));
        assert_eq!(config.lock.name(), "/bellwether/default/web");
        assert_eq!(config.election.epoch, Epoch(0));
        assert_eq!(config.election.pod_revision, None);
        assert_eq!(config.lock.endpoints(), ["http://localhost:2379"]);
        assert!(config.lock.etcd().is_some_and(|etcd| etcd.tls.is_none() && etcd.auth.is_none()));
        assert_eq!(Ok(config.timings), Timings::new(TimingsRequest::default()));
        assert_eq!(config.http.listen, default_http());
        assert!(!config.http.allow_remote_resign);
        assert_eq!(config.telemetry, default_telemetry());
        assert_eq!(config.log, LogConfig { format: LogFormat::Auto, level: LogLevel::Info });
        assert_eq!(config.warnings, Vec::<String>::new());
    }

    #[test]
    fn each_flag_sets_its_field() {
        let mut flags = minimal();
        flags.lock.namespace = Some("shop".into());
        flags.lock.lock_key = Some("/locks/web".into());
        flags.candidate.identity = Some("blue".into());
        flags.candidate.epoch = Some("3".into());
        flags.candidate.pod_revision = Some("web-6c5b9d4f8d".into());
        flags.timings.lease_ttl = Some("20s".into());
        flags.timings.keepalive_interval = Some("4s".into());
        flags.timings.attempt_timeout = Some("2s".into());
        flags.timings.safety_margin = Some("1s".into());
        flags.timings.reconnect_window = Some("0s".into());
        flags.timings.answer_validity = Some("200ms".into());
        flags.timings.drain_timeout = Some("1m".into());
        flags.http.http = strings(&["127.0.0.1:1, unix:/run/b.sock", "[::1]:2"]);
        flags.http.allow_remote_resign = Some("true".into());
        flags.http.telemetry = Some("127.0.0.1:3".into());
        flags.log.log_format = Some("json".into());
        flags.log.log_level = Some("debug".into());
        let config = parsed(&flags);
        assert_eq!(config.election.namespace, "shop");
        assert_eq!(config.lock.name(), "/locks/web");
        assert_eq!(config.election.identity, Identity::new("blue"));
        assert_eq!(config.election.epoch, Epoch(3));
        assert_eq!(config.election.pod_revision, Some(PodRevision::new("web-6c5b9d4f8d")));
        let seconds = Duration::from_secs;
        assert_eq!(config.timings.lease_ttl(), seconds(20));
        assert_eq!(config.timings.keepalive_interval(), seconds(4));
        assert_eq!(config.timings.attempt_timeout(), seconds(2));
        assert_eq!(config.timings.safety_margin(), seconds(1));
        assert_eq!(config.timings.reconnect_window(), seconds(0));
        assert_eq!(config.timings.answer_validity(), Duration::from_millis(200));
        assert_eq!(config.timings.drain_timeout(), seconds(60));
        let listen: Vec<String> = config.http.listen.iter().map(ToString::to_string).collect();
        assert_eq!(listen, ["127.0.0.1:1", "unix:/run/b.sock", "[::1]:2"]);
        assert!(config.http.allow_remote_resign);
        assert_eq!(config.telemetry.to_string(), "127.0.0.1:3");
        assert_eq!(config.log, LogConfig { format: LogFormat::Json, level: LogLevel::Debug });
    }

    #[test]
    fn in_a_pod_the_namespace_is_the_pods() {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(file.path(), "shop\n").expect("the file can be written");
        let in_a_pod = ProcessEnvironment { namespace_file: file.path().to_owned(), ..environment() };
        let config = Config::parse(&minimal(), &Sources::default(), &in_a_pod).expect("the configuration is valid");
        assert_eq!(config.lock.name(), "/bellwether/shop/web");

        let mut explicit = minimal();
        explicit.lock.namespace = Some("other".into());
        let config = Config::parse(&explicit, &Sources::default(), &in_a_pod).expect("the configuration is valid");
        assert_eq!(config.election.namespace, "other");
    }

    #[test]
    fn an_unusable_namespace_file_is_a_fault() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let unreadable = ProcessEnvironment { namespace_file: folder.path().to_owned(), ..environment() };
        let fault = &refused(&minimal(), &unreadable)[0];
        assert!(fault.contains("cannot be read") && fault.ends_with("set --namespace"), "{fault}");

        let file = folder.path().join("namespace");
        std::fs::write(&file, "").expect("the file can be written");
        let fault = &refused(&minimal(), &ProcessEnvironment { namespace_file: file, ..environment() })[0];
        assert_eq!(
            fault,
            "--namespace: is missing, and \"\", its default from the service account, is empty; set --namespace"
        );
    }

    #[test]
    fn a_host_without_a_name_needs_an_identity() {
        let nameless = ProcessEnvironment { host_name: String::new(), ..environment() };
        assert_eq!(
            refused(&minimal(), &nameless),
            ["--identity: is missing, and the host name \"\", its default, is empty; set --identity"]
        );
    }

    #[test]
    fn dangerous_settings_cause_warnings() {
        let mut flags = minimal();
        flags.timings.lease_ttl = Some("5s".into());
        flags.etcd.etcd_user = Some("web".into());
        flags.http.http = strings(&[":4040"]);
        let with_password = ProcessEnvironment { password: Some("secret".into()), ..environment() };
        let config = Config::parse(&flags, &Sources::default(), &with_password).expect("the configuration is valid");
        assert_eq!(
            config.warnings,
            [
                "--lease-ttl 5s: below 8s a leader cannot keep its lease through an election inside etcd, which takes 2 to 3 s",
                "--etcd-user: the password goes to etcd in clear text, because --etcd-endpoints is not https",
                "--http 0.0.0.0:4040: other machines can ask this sidecar who leads",
            ]
        );
        assert!(
            !format!("{config:?}").contains("secret"),
            "the debug output of a configuration must not contain the password"
        );
    }

    #[test]
    fn a_timing_that_cannot_be_parsed_is_not_compared() {
        let mut flags = minimal();
        flags.timings.lease_ttl = Some("4".into());
        flags.timings.safety_margin = Some("14s".into());
        let faults = refused(&flags, &environment());
        assert_eq!(faults, ["--lease-ttl: \"4\" has no unit; write 4s for seconds or 4ms for milliseconds"]);
    }
}
