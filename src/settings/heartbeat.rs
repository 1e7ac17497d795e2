//! `--heartbeat-port`, and what else `--failover-time` needs.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use bellwether_election::Participation;
use bellwether_process::input::{AlreadyReported, FaultPhrase, Faults, Flag, Takes, flags, parse_duration};
use bellwether_store::StoreDescription;

use super::environment::{FAILOVER_TIME_OFF, ProcessEnvironment};
use super::leader_port::{LeaderPortFlags, is_of_a_service, parse_advertise};
use super::listen::{HEARTBEAT_PORT, parse_heartbeat_port};
use super::related::RelatedFlags;
use crate::health::HostPort;
use crate::heartbeat::HeartbeatConfig;

flags! {
    pub struct DeputyFlags under "Fast failover with a deputy" {
        /// Replace a failed leader after this time instead of after the lease TTL: at least 1s, or off. One standby, the
        /// deputy, watches the leader and releases the leader lock once the leader has been silent this long. If leader
        /// and deputy fail together, nobody leads until the lease TTL has passed. It is not available with --lock queue
        /// or --lock file [default: 4s for bellwether run in a pod of the charts or manifests, otherwise off]
        failover_time: Flag<Option<Duration>> = Takes::value("DURATION|off", parse_failover_time),
        /// The address on which the leader listens for the heartbeat connections of the standbys. With --failover-time,
        /// they connect to this port on the leader's --advertise host [default: port 4043, on the pod's IP address or,
        /// with --failover-time, on all addresses]
        heartbeat_port: Flag<SocketAddr> = Takes::value("ADDRESS", parse_heartbeat_port),
        /// The failure domain of this replica, such as the physical host of its virtual machine. The leader prefers a
        /// deputy (the standby that watches it) in another failure domain [default: the pod's node, or else the
        /// kernel's boot ID]
        machine: Flag<String> = Takes::text("NAME"),
    }
}

impl DeputyFlags {
    /// Whether `--failover-time` is a time. The default deputy does not count.
    #[must_use]
    pub fn asks_for_deputy(&self) -> bool {
        self.failover_time.text().is_some_and(|time| time != FAILOVER_TIME_OFF)
    }

    /// The text of `--heartbeat-port`, unless Kubernetes has set that variable for a Service.
    pub(super) fn given_port(&self, environment: &ProcessEnvironment) -> Option<&str> {
        self.heartbeat_port.text().filter(|text| !is_of_a_service(&self.heartbeat_port, text, environment))
    }
}

fn parse_failover_time(text: &str) -> Result<Option<Duration>, FaultPhrase> {
    (text != FAILOVER_TIME_OFF).then(|| parse_duration(text)).transpose()
}

/// `None`: nobody asks for a deputy, this sidecar only observes, or a fault was added.
pub(super) fn parse_heartbeat(
    flags: &DeputyFlags,
    port_flags: &LeaderPortFlags,
    related: &RelatedFlags<'_>,
    lock: Option<&StoreDescription>,
    part: Option<Participation>,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<HeartbeatConfig> {
    let DeputyFlags { failover_time, heartbeat_port, machine } = flags;
    let given = flags.given_port(environment);
    if !flags.asks_for_deputy() {
        // In a pod they are for the default deputy, and may stay when a user turns that off.
        if environment.pod_and_node_ip.is_none() {
            let why = "has no effect without --failover-time; add for example --failover-time 4s, or leave it out";
            if given.is_some() {
                faults.refuse(&[heartbeat_port], why);
            }
            faults.refuse_if_set(&[machine], why);
        }
        return None;
    }
    if let Some(why) = why_no_deputy(related, lock) {
        faults.refuse(&[failover_time, &related.lock.lock], why);
        return None;
    }
    let listen =
        given.map_or(Some((Ipv6Addr::UNSPECIFIED, HEARTBEAT_PORT).into()), |it| faults.read_item(heartbeat_port, it));
    // The replicas of an observer's election have the same settings.
    if part == Some(Participation::Observer) {
        return None;
    }
    let (host, given_port) = parse_advertise(port_flags, (failover_time, heartbeat_port), listen, environment, faults)?;
    if given_port.is_some() && !port_flags.leader_port.is_set() {
        let why = "has a port, which is only for --leader-port; leave the port out, and use --heartbeat-port";
        faults.refuse(&[&port_flags.advertise], why);
    }
    let mut listen = listen?;
    if given.is_none_or(|text| text.starts_with(':')) {
        // A name can have addresses of either family, and each standby chooses among them.
        let is_ipv4 = host.parse::<Ipv4Addr>().is_ok();
        listen.set_ip(if is_ipv4 { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() });
    }
    let advertise = HostPort { host, port: listen.port() }.to_string().into();
    Some(HeartbeatConfig { listen, advertise, machine: parse_machine(flags, environment, faults).ok()? })
}

/// Pods in a sandbox, such as Kata or gVisor, have their own boot ids, but are lost with their node.
pub(super) fn parse_machine(
    flags: &DeputyFlags,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Result<Option<String>, AlreadyReported> {
    Ok(faults.read(&flags.machine)?.or_else(|| environment.pod_and_node_ip.clone().map(|(_, node)| node)))
}

fn why_no_deputy(related: &RelatedFlags<'_>, lock: Option<&StoreDescription>) -> Option<&'static str> {
    if related.queue().is_some() {
        return Some("cannot be used with --lock queue, whose keys cannot name a deputy; leave it out");
    }
    lock?.folder().is_some().then_some(
        "cannot be used with --lock file, where the standbys see at once that the leader's process has ended; leave it out",
    )
}

#[cfg(test)]
mod tests {
    use crate::settings::testing::{config, fault, outside_a_cluster, parse_in};

    const ON: &str = "--failover-time 3s --lease-ttl 5m";

    #[test]
    fn the_port_is_advertised_at_the_host_of_the_sidecar() {
        for (flags, listen, advertise) in [
            ("", "0.0.0.0:4043", "10.1.0.7:4043"),
            ("--advertise web-1 --heartbeat-port :5000", "[::]:5000", "web-1:5000"),
            ("--advertise web-1 --heartbeat-port 0.0.0.0:5000", "0.0.0.0:5000", "web-1:5000"),
            ("--advertise fd00::7", "[::]:4043", "[fd00::7]:4043"),
            ("--advertise web-1:14042 --leader-port :4042 --forward 8080", "[::]:4043", "web-1:4043"),
        ] {
            let port = config(&format!("{ON} {flags}")).heartbeat.expect("it is on");
            assert_eq!((port.listen.to_string().as_str(), &*port.advertise), (listen, advertise), "{flags}");
        }
    }

    #[test]
    fn it_is_off_without_the_addresses_of_a_pod_and_for_an_observer() {
        assert_eq!(config("").heartbeat, None);
        assert_eq!(config(&format!("{ON} --never-lead --advertise web-1")).heartbeat, None);
    }

    #[test]
    fn a_deputy_that_cannot_work_is_refused_for_its_reason() {
        assert!(fault("--heartbeat-port :4043").contains("has no effect without --failover-time"));
        assert!(fault("--machine rack-1").contains("has no effect without --failover-time"));
        for (more, why) in [
            ("--lock queue", "--failover-time: cannot be used with --lock queue"),
            ("--lock file --lock-dir /tmp", "--failover-time: cannot be used with --lock file"),
            ("--failover-time 999ms", "choose at least 1s"),
            ("--failover-time 3", "--failover-time: "),
            ("--lease-ttl 3s", "lower --failover-time or raise --lease-ttl"),
            ("--stop-timeout 10s -- true", "choose at most 1s400ms, or raise --failover-time"),
            ("--session-ttl 1s", "--session-ttl: 1s is not possible"),
            ("--heartbeat-port 4043", "write for example 0.0.0.0:4043"),
            ("--heartbeat-port :0", "has port 0"),
            ("--heartbeat-port :4041", "collides with --telemetry"),
            ("--leader-port :4043 --forward 8080", "collides with --leader-port"),
            ("--heartbeat-port :4043 --advertise fd00::7", "write --heartbeat-port [::]:4043"),
            ("--advertise web-1:14043", "leave the port out"),
            ("--advertise web-1:0 --leader-port :4042 --forward 8080", "has no valid port"),
        ] {
            let fault = fault(&format!("{ON} {more}"));
            assert!(fault.contains(why), "{more}: {fault}");
        }
        let elsewhere = parse_in(&outside_a_cluster(), ON).expect_err("there is no default");
        assert!(elsewhere[0].contains("--failover-time needs the name or IP address"), "{elsewhere:?}");
    }
}
