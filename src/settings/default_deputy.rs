//! Whether a sidecar gets a deputy without asking for one. The default gives way to every setting that it would harm, so
//! that it never keeps a sidecar from starting.

use std::net::{IpAddr, SocketAddr};

use bellwether_election::Participation;
use bellwether_process::input::Faults;

use super::environment::{POD_IP_VARIABLE, ProcessEnvironment};
use super::heartbeat::parse_machine;
use super::listen::HEARTBEAT_PORT;
use super::run_flags::RunFlags;
use crate::heartbeat::HeartbeatConfig;
use crate::sidecar::Config;

/// Gives `config` the default deputy, or the reason why it has none. Outside a pod there is no such default.
pub(super) fn add_default_deputy(
    config: &mut Config,
    flags: &RunFlags,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<()> {
    let Some((pod_ip, node_ip)) = environment.pod_and_node_ip.as_ref().filter(|_| !flags.deputy.asks_for_deputy())
    else {
        return Some(());
    };
    let given = flags.deputy.given_port(environment);
    let address = given.map_or(Some(None), |it| faults.read_item(&flags.deputy.heartbeat_port, it).map(Some))?;
    let port = address.map_or(HEARTBEAT_PORT, |address| address.port());
    let machine = parse_machine(&flags.deputy, environment, faults).ok()?;
    if flags.deputy.failover_time.is_set() || config.election.part == Participation::Observer {
        return Some(());
    }
    let obstacles = [
        (config.work.is_some(), "a command or a hook would have less time to stop"),
        (config.compat.is_some(), "the clients of --compat do not know how long a response is valid"),
        (config.election.lock().folder().is_some(), "--lock file needs none"),
        (flags.related().queue().is_some(), "--lock queue cannot name one"),
        (pod_ip == node_ip, "the pod uses the node's network"),
        (
            config.leader_port.as_ref().is_some_and(|it| it.forward == Some(port)),
            "the application has the heartbeat port",
        ),
    ];
    let decide = || {
        obstacles.iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, why)| Err(*why))?;
        let timings = config.election.timings.with_default_deputy()?;
        let ip: IpAddr = pod_ip.parse().map_err(|_| format!("{POD_IP_VARIABLE} is not an IP address"))?;
        Ok::<_, String>((timings, SocketAddr::new(ip, port)))
    };
    match decide() {
        Ok((timings, of_pod)) => {
            let listen = address.filter(|_| given.is_some_and(|text| !text.starts_with(':'))).unwrap_or(of_pod);
            config.election.timings = timings;
            config.heartbeat = Some(HeartbeatConfig { listen, advertise: of_pod.to_string().into(), machine });
        }
        Err(why) => config.why_no_deputy = Some(why),
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::settings::testing::{in_a_pod, parse_in};

    fn in_pod(ip: &str, flags: &str) -> Config {
        let environment = ProcessEnvironment { pod_and_node_ip: Some((ip.into(), "10.0.0.2".into())), ..in_a_pod() };
        parse_in(&environment, flags).expect("the default refuses no setting")
    }

    #[test]
    fn a_pod_has_a_deputy_whose_margin_is_one_answer_validity() {
        for (ip, flags, address, machine) in [
            ("10.1.0.7", "", "10.1.0.7:4043", "10.0.0.2"),
            ("10.1.0.7", "--advertise 10.1.0.7", "10.1.0.7:4043", "10.0.0.2"),
            ("fd00::7", "--lock lease --lease-ttl 10s", "[fd00::7]:4043", "10.0.0.2"),
            ("10.1.0.7", "--heartbeat-port :5000 --machine rack-1", "10.1.0.7:5000", "rack-1"),
        ] {
            let config = in_pod(ip, flags);
            let (port, promise) = (config.heartbeat.expect("it is on"), config.election.timings.promise());
            assert_eq!((port.listen.to_string().as_str(), &*port.advertise), (address, address));
            assert_eq!(port.machine.as_deref(), Some(machine));
            let times = promise.map(|it| (it.failover_time, it.margin));
            assert_eq!(times, Some((Duration::from_secs(4), Duration::from_secs(1))));
        }
    }

    #[test]
    fn the_default_gives_way_and_says_to_what() {
        for (ip, flags, why) in [
            ("10.1.0.7", "-- true", "a command or a hook"),
            ("10.1.0.7", "--on-lead true", "a command or a hook"),
            ("10.1.0.7", "--compat nais", "--compat"),
            ("10.1.0.7", "--lock file --lock-dir /tmp", "--lock file"),
            ("10.1.0.7", "--lock queue", "--lock queue"),
            ("10.1.0.7", "--lease-ttl 4s", "--lease-ttl"),
            ("10.1.0.7", "--lease-ttl 1m", "--lease-ttl"),
            ("10.1.0.7", "--answer-validity 2s", "--answer-validity"),
            ("10.1.0.7", "--safety-margin 3s", "--safety-margin"),
            ("10.1.0.7", "--leader-port :4042 --forward 4043", "the application has the heartbeat port"),
            ("10.0.0.2", "", "the node's network"),
            ("$(POD_IP)", "", "BELLWETHER_POD_IP"),
        ] {
            let config = in_pod(ip, flags);
            assert_eq!((&config.heartbeat, config.election.timings.promise()), (&None, None), "{flags}");
            assert!(config.why_no_deputy.as_ref().is_some_and(|said| said.contains(why)), "{:?}", config.why_no_deputy);
        }
    }

    #[test]
    fn off_and_an_observer_need_no_reason_and_a_given_time_is_not_the_default() {
        for flags in ["--failover-time off", "--failover-time off --heartbeat-port :5000", "--never-lead"] {
            let config = in_pod("10.1.0.7", flags);
            assert_eq!((config.heartbeat, config.election.timings.promise(), config.why_no_deputy), (None, None, None));
        }
        assert!(in_pod("10.1.0.7", "--failover-time 4s -- true").election.timings.asks_for_deputy());
    }
}
