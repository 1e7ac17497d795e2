//! Turns flags and environment into a [`Config`], or reports every fault in them.

use std::net::SocketAddr;

use bellwether_kubernetes_pod::PodLabelConfig;
use bellwether_process::input::{Faults, Setting};
use bellwether_proxy::LeaderPortConfig;
use bellwether_store::Store;
use bellwether_store_lease::LeaseByKubeconfig;
use bellwether_types::timings::StopTime;

use super::app_health::{parse_command_health_delay, parse_health};
use super::candidate::parse_candidate;
use super::compat::translate;
use super::default_deputy::add_default_deputy;
use super::environment::ProcessEnvironment;
use super::heartbeat::parse_heartbeat;
use super::labels::parse_pod_label;
use super::leader_port::parse_port;
use super::listen::{find_collisions, parse_listeners};
use super::log::parse_log;
use super::own_pod::PodSettings;
use super::part::{observe_without_election_label, parse_part};
use super::preference::parse_preference;
use super::run_flags::RunFlags;
use super::state_dir::parse_state_dir;
use super::timings::{check_timings, parse_timings};
use super::work::{CommandFlags, check_kill_mode, parse_work};
use crate::api::{HttpConfig, HttpListen};
use crate::driver::ElectionConfig;
use crate::health::PodHealthConfig;
use crate::heartbeat::HeartbeatConfig;
use crate::sidecar::Config;
use crate::stores::StoreFlags;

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
        let store = flags.lock.parse(&flags.label.pod.cluster.kubeconfig, &environment.store, faults);
        let lock = store.as_deref().map(Store::description);
        let candidate = parse_candidate(&flags.candidate, environment, faults);
        let work = parse_work(&flags.work, command, faults);
        let stop_time = work.as_ref().map_or(StopTime::NoWork, |(_, stop_time)| *stop_time);
        let limiting_flags = Some((&*flags.work.stop_timeout, &flags.deputy.failover_time));
        let timings = parse_timings(&flags.timings, stop_time, limiting_flags, faults);
        if let (Some(lock), Some(timings)) = (lock, &timings) {
            check_timings(&flags.timings, lock, timings, faults);
        }
        if let (Some(command), Some((Some(work), _)), Some(timings)) = (command, &work, &timings) {
            check_kill_mode(command, work, timings, faults);
        }
        let related = flags.related();
        let part = parse_part(&flags.part, &flags.app_health, &flags.work, command, faults);
        let preference = parse_preference(&flags.preference, &related, part, faults);
        let (listen, allow_remote_resign, telemetry) = parse_listeners(&flags.http, faults);
        let leader_port = parse_port(&flags.leader_port, &related, part, &listen, environment, faults);
        let heartbeat = parse_heartbeat(&flags.deputy, &flags.leader_port, &related, lock, part, environment, faults);
        let ports = ports(&flags, telemetry, leader_port.as_ref(), heartbeat.as_ref());
        find_collisions(&flags.http, &listen, ports, faults);
        let pod_settings = PodSettings {
            flags: &flags.label.pod,
            identity: candidate.as_ref().map(|candidate| candidate.identity.as_str()),
            lease: lock.and_then(LeaseByKubeconfig::of),
            environment,
        };
        let pod_label = parse_pod_label(&flags.label, pod_settings, lock, faults);
        let of_pod = |options, faults: &mut Faults| {
            let pod = pod_settings.pod_for_health(&flags.app_health.app_health, pod_label.as_ref()?, faults)?;
            let local_api_is_loopback_only = listen.iter().all(HttpListen::is_loopback);
            Some(PodHealthConfig { pod, options, local_api_is_loopback_only, runs_command: command.is_some() })
        };
        let (app_health, command_health) = parse_health(&flags.app_health, command, environment, of_pod, faults);
        let command_health = command_health.zip(command.and_then(|flags| parse_command_health_delay(flags, faults)));
        let log = parse_log(&flags.log, faults);
        let state_dir = parse_state_dir(&flags.state, &related, lock, faults);

        let candidate = candidate?;
        let store_flags = StoreFlags { lock: flags.lock.clone(), cluster: flags.label.pod.cluster.clone() };
        let config = Self {
            lock_flags: store_flags.of_lock(&lock?.election),
            election: ElectionConfig {
                store: store?,
                identity: candidate.identity,
                epoch: candidate.epoch,
                pod_revision: candidate.pod_revision,
                part: part?,
                timings: timings?,
            },
            preference: preference?,
            pod_is_of_job: environment.pod_is_of_job,
            trial_etcd: environment.trial_etcd.clone(),
            app_health,
            command_health,
            http: HttpConfig { listen, allow_remote_resign: allow_remote_resign? },
            telemetry: telemetry?,
            leader_port,
            heartbeat,
            why_no_deputy: None,
            work: work?.0,
            compat,
            pod_label: pod_label?,
            state_dir,
            log: log?,
            warnings: faults.take_warnings(),
        };
        config.completed(&flags, environment, faults)
    }

    /// Adds what depends on all other settings.
    fn completed(mut self, flags: &RunFlags, environment: &ProcessEnvironment, faults: &mut Faults) -> Option<Self> {
        observe_without_election_label(&mut self, environment);
        add_default_deputy(&mut self, flags, environment, faults)?;
        self.warnings.extend(warnings(&self));
        Some(self)
    }
}

/// Pairs each address besides those of the local API with the flag that sets it.
fn ports<'a>(
    flags: &'a RunFlags,
    telemetry: Option<SocketAddr>,
    leader_port: Option<&LeaderPortConfig>,
    heartbeat: Option<&HeartbeatConfig>,
) -> [(&'a Setting, Option<SocketAddr>); 3] {
    [
        (&*flags.http.telemetry, telemetry),
        (&*flags.leader_port.leader_port, leader_port.map(|it| it.listen)),
        (&*flags.deputy.heartbeat_port, heartbeat.map(|it| it.listen)),
    ]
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
    use std::time::Duration;

    use bellwether_types::ids::{Epoch, Identity, PodRevision};
    use bellwether_types::timings::{Timings, TimingsRequest};

    use super::*;
    use crate::settings::testing::{config, fault, in_a_pod, outside_a_cluster, parse_in};
    use crate::settings::{default_http, default_telemetry};
    use crate::telemetry::logs::{LogConfig, LogFormat, LogLevel};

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
        assert_eq!(
            lock.key().map(|key| (key.layout(), key.as_str())),
            Some((bellwether_election::etcd::Layout::Queue, "/jobs"))
        );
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

    #[test]
    fn the_variable_of_a_service_does_not_turn_the_port_on() {
        let mut flags = RunFlags::default();
        flags.lock.election.set("web");
        flags.lock.lock.set("lease");
        flags.leader_port.leader_port.set_by("BELLWETHER_LEADER_PORT", "tcp://10.96.0.7:80");
        let mut faults = Faults::default();
        let config = Config::parse(&flags, None, &in_a_pod(), &mut faults);
        assert_eq!(faults.finish(config).map(|config| config.leader_port), Ok(None));
    }
}
