//! Turns flags and environment into a [`Config`], or reports every fault in them.

use std::net::SocketAddr;
use std::time::Duration;

use super::app_health::parse_app_health;
use super::candidate::parse_candidate;
use super::compat::translate;
use super::labels::parse_pod_label;
use super::leader_port::parse_port;
use super::listen::{default_http, default_telemetry, parse_http_item, parse_telemetry};
use super::own_pod::PodSettings;
use super::part::{observe_without_election_label, parse_part};
use super::preference::parse_preference;
use super::state_dir::parse_state_dir;
use super::work::parse_work;
use crate::api::{HttpConfig, HttpListen};
use crate::driver::ElectionConfig;
use crate::election::{Participation, StopTime, TimingFault, Timings, TimingsRequest};
use crate::health::PodHealthConfig;
use crate::pod::PodLabelConfig;
use crate::settings::environment::ProcessEnvironment;
use crate::settings::flags::{CommandFlags, HttpFlags, LogFlags, RunFlags, TimingFlags};
use crate::sidecar::Config;
use crate::stores::contract::Store;
use crate::stores::input::{AlreadyReported, Faults, clean};
use crate::stores::settings::{LeaseByKubeconfig, check_timings, parse_lock};
use crate::telemetry::logs::{LogConfig, LogFormat, LogLevel};

impl Config {
    /// Parses everything `bellwether run` was given, or with a command `bellwether exec`. It adds all faults, not only
    /// the first. So no `?` may come before the last setting is read.
    pub(crate) fn parse(
        flags: &RunFlags,
        command: Option<&CommandFlags>,
        environment: &ProcessEnvironment,
        faults: &mut Faults,
    ) -> Option<Self> {
        let mut flags = flags.clone();
        let compat = translate(&mut flags, environment, faults);
        let kubeconfig = flags.kubernetes.kubeconfig.as_ref();
        let store = parse_lock(&flags.lock, &flags.kind, &flags.etcd, kubeconfig, &environment.store, faults);
        let lock = store.as_deref().map(Store::description);
        let candidate = parse_candidate(&flags.candidate, environment, faults);
        let work = parse_work(&flags.work, command, faults);
        let stop_time = work.as_ref().map_or(StopTime::NoWork, |(_, stop_time)| *stop_time);
        let timings = parse_timings(&flags.timings, stop_time, faults);
        if let (Some(lock), Some(timings)) = (lock, &timings) {
            check_timings(lock, timings, faults);
        }
        let part = parse_part(&flags.part, &flags.app_health, &flags.work, faults);
        if command.is_some() && part == Some(Participation::Observer) {
            let why = "is set, and the command of bellwether exec would never run; leave it out, or use bellwether run";
            faults.push(&["--never-lead"], format!("--never-lead: {why}"));
        }
        let preference = parse_preference(&flags, part, faults);
        let (listen, allow_remote_resign, telemetry) = parse_listeners(&flags.http, faults);
        let leader_port = parse_port(&flags, part, &listen, environment, faults);
        find_collisions(&listen, telemetry, leader_port.as_ref().map(|port| port.listen), faults);
        let pod_settings = PodSettings {
            flags: &flags.kubernetes,
            identity: candidate.as_ref().map(|candidate| candidate.identity.as_str()),
            lease: lock.and_then(LeaseByKubeconfig::of),
            environment,
        };
        let pod_label = parse_pod_label(pod_settings, lock, faults);
        let of_pod = |options, faults: &mut Faults| {
            let pod = pod_settings.pod_for_health(pod_label.as_ref()?, faults)?;
            let local_api_is_loopback_only = listen.iter().all(HttpListen::is_loopback);
            Some(PodHealthConfig { pod, options, local_api_is_loopback_only })
        };
        let app_health = parse_app_health(&flags.app_health, of_pod, faults);
        let log = parse_log(&flags.log, faults);
        let state_dir = parse_state_dir(&flags, lock, faults);

        let candidate = candidate?;
        let mut config = Self {
            election: ElectionConfig {
                store: store?,
                identity: candidate.identity,
                epoch: candidate.epoch,
                pod_revision: candidate.pod_revision,
                part: part?,
                timings: timings?,
            },
            preference: preference?,
            app_health,
            http: HttpConfig { listen, allow_remote_resign: allow_remote_resign? },
            telemetry: telemetry?,
            leader_port,
            work: work?.0,
            compat,
            pod_label: pod_label?,
            state_dir,
            log: log?,
            warnings: faults.take_warnings(),
        };
        observe_without_election_label(&mut config, environment);
        config.warnings.extend(warnings(&config));
        Some(config)
    }
}

pub(super) fn parse_timings(flags: &TimingFlags, stop_time: StopTime, faults: &mut Faults) -> Option<Timings> {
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

/// The valid addresses of `--http`, `--allow-remote-resign` and `--telemetry`.
fn parse_listeners(flags: &HttpFlags, faults: &mut Faults) -> (Vec<HttpListen>, Option<bool>, Option<SocketAddr>) {
    let lists = faults.values("--http", &flags.http);
    let mut listen = if lists.is_empty() { default_http() } else { Vec::new() };
    for item in lists.iter().flat_map(|list| list.split(',')).map(clean) {
        listen.extend(faults.parsed("--http", item, parse_http_item).unwrap_or_default());
    }
    let telemetry = faults.parsed_or("--telemetry", flags.telemetry.as_ref(), default_telemetry(), parse_telemetry);
    let allow_remote_resign = faults.switch("--allow-remote-resign", flags.allow_remote_resign.as_ref());
    (listen, allow_remote_resign, telemetry)
}

fn find_collisions(
    listen: &[HttpListen],
    telemetry: Option<SocketAddr>,
    leader_port: Option<SocketAddr>,
    faults: &mut Faults,
) {
    let mut seen: Vec<(&'static str, HttpListen)> = Vec::new();
    let http = listen.iter().cloned().map(|address| ("--http", address));
    let telemetry = telemetry.map(|address| ("--telemetry", HttpListen::Tcp(address)));
    let leader_port = leader_port.map(|address| ("--leader-port", HttpListen::Tcp(address)));
    for (flag, address) in http.chain(telemetry).chain(leader_port) {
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

fn parse_log(flags: &LogFlags, faults: &mut Faults) -> Option<LogConfig> {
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
    use crate::settings::testing::{config, fault, outside_a_cluster, parse_in};

    #[test]
    fn two_flags_are_enough_and_everything_else_has_its_documented_default() {
        let config = config("");
        assert_eq!(config.election.name().name, "web");
        assert_eq!(config.election.name().namespace, "default");
        assert_eq!(config.election.identity, Identity::new("web-0"));
        assert_eq!(config.election.lock().name(), "/bellwether/default/web");
        assert_eq!(config.election.epoch, Epoch(0));
        assert_eq!(config.election.pod_revision, None);
        assert_eq!(config.election.lock().endpoints(), ["http://a:2379"]);
        assert_eq!(Ok(config.election.timings), Timings::new(TimingsRequest::default()));
        assert_eq!((config.app_health, config.work), (None, None));
        assert_eq!(config.http.listen, default_http());
        assert!(!config.http.allow_remote_resign);
        assert_eq!(config.telemetry, default_telemetry());
        assert_eq!(config.log, LogConfig { format: LogFormat::Auto, level: LogLevel::Info });
        assert_eq!(config.warnings, Vec::<String>::new());
    }

    #[test]
    fn each_flag_sets_its_field() {
        let config = config(
            "--namespace shop --lock-key /locks/web --identity blue --epoch 3 --pod-revision web-6c5b9d4f8d
             --lease-ttl 20s --keepalive-interval 4s --attempt-timeout 2s --safety-margin 1s --reconnect-window 0s
             --answer-validity 200ms --drain-timeout 1m
             --http 127.0.0.1:1,'unix:/run/b.sock' --http [::1]:2 --allow-remote-resign --telemetry 127.0.0.1:3
             --log-format json --log-level debug",
        );
        assert_eq!(config.election.name().namespace, "shop");
        assert_eq!(config.election.lock().name(), "/locks/web");
        assert_eq!(config.election.identity, Identity::new("blue"));
        assert_eq!(config.election.epoch, Epoch(3));
        assert_eq!(config.election.pod_revision, Some(PodRevision::new("web-6c5b9d4f8d")));
        let seconds = Duration::from_secs;
        assert_eq!(config.election.timings.lease_ttl(), seconds(20));
        assert_eq!(config.election.timings.keepalive_interval(), seconds(4));
        assert_eq!(config.election.timings.attempt_timeout(), seconds(2));
        assert_eq!(config.election.timings.safety_margin(), seconds(1));
        assert_eq!(config.election.timings.reconnect_window(), seconds(0));
        assert_eq!(config.election.timings.answer_validity(), Duration::from_millis(200));
        assert_eq!(config.election.timings.drain_timeout(), seconds(60));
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
        let in_a_pod = crate::settings::testing::outside_with(|it| it.namespace_file = file.path().to_owned());
        let key =
            |flags| parse_in(&in_a_pod, flags).expect("the configuration is valid").election.lock().name().to_owned();
        assert_eq!(key(""), "/bellwether/shop/web");
        assert_eq!(key("--namespace other"), "/bellwether/other/web");
    }

    #[test]
    fn a_default_from_the_machine_that_cannot_be_used_is_a_fault() {
        let faults = |environment| parse_in(&environment, "").expect_err("the default cannot be used");
        let of_folder = &faults(crate::settings::testing::outside_with(|it| it.namespace_file = "/".into()))[0];
        assert!(of_folder.contains("cannot be read") && of_folder.ends_with("set --namespace"), "{of_folder}");
        assert_eq!(
            faults(crate::settings::testing::outside_with(|it| it.namespace_file = "/dev/null".into())),
            ["--namespace: is missing, and \"\", its default from the service account, is empty; set --namespace"]
        );
        assert_eq!(
            faults(ProcessEnvironment { host_name: String::new(), ..outside_a_cluster() }),
            ["--identity: is missing, and the host name \"\", its default, is empty; set --identity"]
        );
    }

    #[test]
    fn dangerous_settings_cause_warnings() {
        let with_password = crate::settings::testing::outside_with(|it| it.password = Some("secret".into()));
        let config = parse_in(&with_password, "--lease-ttl 5s --etcd-user web --http :4040").expect("they are allowed");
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
        let fault = fault("--lease-ttl 4 --safety-margin 14s");
        assert_eq!(fault, "--lease-ttl: \"4\" has no unit; write 4s for seconds or 4ms for milliseconds");
    }

    #[test]
    fn the_lease_name_defaults_to_the_name_of_the_election() {
        assert_eq!(config("--lock lease").election.lock().identifying_parts(), ["lease", "default", "web"]);
        assert_eq!(config("--lock lease --election Web_1 --lease-name web-1").election.lock().name(), "web-1");
    }

    #[test]
    fn a_queue_is_another_layout_of_keys_in_etcd() {
        let lock = config("--lock queue --lock-key /jobs").election.lock().clone();
        assert_eq!(lock.key().map(|key| (key.layout(), key.as_str())), Some((crate::election::Layout::Queue, "/jobs")));
    }

    #[test]
    fn a_setting_that_does_not_suit_the_kind_of_lock_is_one_fault() {
        for (flags, why) in [
            ("--lock lease --election Web_1", "--lease-name: is missing, and \"Web_1\", the election's name, cannot"),
            ("--lock lease --etcd-endpoints http://a:2379", "--etcd-endpoints: is for a lock in etcd, and --lock is"),
            ("--lock lease --lock-key /web", "is for a lock in etcd, and --lock is lease; leave one of them out"),
            ("--lock lease --kubeconfig /nonexistent", "--kubeconfig: \"/nonexistent\" cannot be read"),
            ("--lock lease --lease-ttl 2s", "at least 1s apart"),
            ("--lock etcd --lease-name web", "leave it out, or set --lock lease"),
            ("--lock queue --state-dir /run/state", "--state-dir: cannot be used with --lock queue"),
        ] {
            assert!(fault(flags).contains(why), "{flags}: {}", fault(flags));
        }
        assert_eq!(config("--lock lease --lease-ttl 3s").election.timings.keepalive_interval(), Duration::from_secs(1));
    }
}
