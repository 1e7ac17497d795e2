//! `--leader-port`, `--forward`, `--forward-protocol` and `--advertise`.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use bellwether_election::Participation;
use bellwether_process::input::{FaultPhrase, Faults, Flag, Setting, Takes, flags, whole_number};
use bellwether_proxy::LeaderPortConfig;
use bellwether_types::ids::{Address, Protocol};

use super::listen::{loopbacks, parse_leader_port};
use super::related::RelatedFlags;
use crate::api::HttpListen;
use crate::health::HostPort;
use crate::settings::environment::ProcessEnvironment;

/// The longest name that DNS allows.
const NAME_BYTES_MAX: usize = 253;
/// The longest part of a name that DNS allows.
const LABEL_BYTES_MAX: usize = 63;

flags! {
    pub struct LeaderPortFlags under "Proxy to the leader (leader port)" {
        /// Run a proxy on this address, such as 0.0.0.0:4042, that forwards TCP connections to the leader's
        /// application. While there is no leader, connections wait for up to 5s. Set this flag on all replicas
        /// [default: off]
        leader_port: Flag<SocketAddr> = Takes::value("ADDRESS", parse_leader_port),
        /// The localhost port of this replica's application, to which --leader-port forwards while this replica leads
        /// [required with --leader-port, unless --never-lead is set]
        forward: Flag<u16> = Takes::value("PORT", parse_application_port),
        /// How --leader-port forwards traffic. tcp forwards whole connections. http forwards each request, so clients
        /// keep their connections when the leader changes. http supports HTTP/1.1, WebSocket, HTTP/2 and gRPC, all
        /// without TLS [default: tcp]
        forward_protocol: Flag<Protocol> = Takes::word("PROTOCOL", [("tcp", Protocol::Tcp), ("http", Protocol::Http)]),
        /// The host name or IP address at which the other sidecars reach this sidecar. Outside a pod, --leader-port and
        /// --failover-time require it. Add :<port> if --leader-port is mapped to a different external port [default:
        /// the pod's IP address]
        advertise: Flag<(String, Option<u16>)> = Takes::value("HOST", parse_host),
    }
}

/// `None`: the port is off, or a fault was added. `http` are the addresses of the local API.
pub(super) fn parse_port(
    flags: &LeaderPortFlags,
    related: &RelatedFlags<'_>,
    part: Option<Participation>,
    http: &[HttpListen],
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<LeaderPortConfig> {
    // The default deputy advertises the pod's address, so the component for a deputy may stay without a failover time.
    let is_pod_ip = environment.pod_and_node_ip.as_ref().is_some_and(|(ip, _)| flags.advertise.text() == Some(ip));
    let only_for_port = (!related.asks_for_deputy && !is_pod_ip).then_some(&*flags.advertise);
    let of_candidates = [&*flags.forward].into_iter().chain(only_for_port);
    let Some(given) = flags.leader_port.text().filter(|it| !is_of_a_service(&flags.leader_port, it, environment))
    else {
        for flag in of_candidates.chain([&*flags.forward_protocol]) {
            let why =
                "has no effect without --leader-port; add for example --leader-port 0.0.0.0:4042, or leave it out";
            faults.refuse_if_set(&[flag], why);
        }
        return None;
    };
    if let Some(lock) = related.queue() {
        let why = "which cannot store the leader's address; leave it out, or use --lock etcd on all replicas";
        faults.refuse(&[&flags.leader_port, lock], &format!("cannot be used with --lock queue, {why}"));
        return None;
    }
    let listen = faults.read_item(&flags.leader_port, given);
    let protocol = faults.read_or(&flags.forward_protocol, Protocol::Tcp);
    if part == Some(Participation::Observer) {
        for flag in of_candidates {
            let why = "has no effect with --never-lead, which needs only --leader-port; leave it out";
            faults.refuse_if_set(&[flag, &related.part.never_lead], why);
        }
        return Some(LeaderPortConfig { listen: listen?, protocol: protocol?, forward: None, advertise: None });
    }
    let forward = parse_forward(flags, related, listen, http, faults);
    let advertise = parse_advertise(flags, (&flags.leader_port, &flags.leader_port), listen, environment, faults);
    let (listen, protocol, forward, (host, given_port)) = (listen?, protocol?, forward?, advertise?);
    let advertise = HostPort { host, port: given_port.unwrap_or(listen.port()) };
    // It is no fault, because a container's leader port can be published under that number.
    if advertise.port == forward && forward != listen.port() {
        faults.warn(format!(
            "{}: has the application's port {forward}, so other sidecars would reach this application also \
             while it does not lead. Leave the port out, unless it is mapped to --leader-port {}",
            flags.advertise,
            listen.port()
        ));
    }
    let advertise = Address::new(&advertise.to_string(), protocol);
    Some(LeaderPortConfig { listen, protocol, forward: Some(forward), advertise: Some(advertise) })
}

/// If a namespace has a Service `bellwether-leader`, Kubernetes sets `BELLWETHER_LEADER_PORT=tcp://10.0.0.1:80` in all
/// its containers. The same holds for `bellwether-heartbeat`.
pub(super) fn is_of_a_service(flag: &Setting, value: &str, environment: &ProcessEnvironment) -> bool {
    let is_variable_of_pod = flag.origin().is_some() && environment.store.in_cluster;
    let Some((protocol, address)) = value.split_once("://").filter(|_| is_variable_of_pod) else { return false };
    matches!(protocol, "tcp" | "udp" | "sctp")
        && address.parse::<SocketAddr>().is_ok_and(|address| !address.ip().is_unspecified())
}

fn parse_application_port(text: &str) -> Result<u16, FaultPhrase> {
    let why = "is not a port; write only the number of the application's port on localhost, for example 8080";
    port_number(text).ok_or(why.into())
}

fn parse_forward(
    flags: &LeaderPortFlags,
    related: &RelatedFlags<'_>,
    listen: Option<SocketAddr>,
    http: &[HttpListen],
    faults: &mut Faults,
) -> Option<u16> {
    let flag = &flags.forward;
    let Some(port) = faults.read(flag).ok()? else {
        faults.missing(flag, "--leader-port needs the port of the application, for example --forward 8080");
        return None;
    };
    let is_reached = |listener: &HttpListen| loopbacks(port).iter().any(|target| target.collides_with(listener));
    let (other, what) = if listen.is_some_and(|listen| is_reached(&HttpListen::Tcp(listen))) {
        (&*flags.leader_port, "the leader port itself")
    } else if http.iter().any(is_reached) {
        (related.http, "the local API, which would then accept POST /resign from other machines")
    } else {
        return Some(port);
    };
    faults.refuse(&[flag, other], &format!("{port} is {what}; give the port of the application"));
    None
}

/// The host of `--advertise`, and its port if it has one. `wanted_by` needs it, and `port_flag` sets `listen`.
pub(super) fn parse_advertise(
    flags: &LeaderPortFlags,
    (wanted_by, port_flag): (&Setting, &Setting),
    listen: Option<SocketAddr>,
    environment: &ProcessEnvironment,
    faults: &mut Faults,
) -> Option<(String, Option<u16>)> {
    let (host, port) = match faults.read(&flags.advertise).ok()? {
        Some(given) => given,
        None if environment.store.in_cluster => {
            let ip = pod_ip(listen?.ip(), &(environment.own_ips)());
            if ip.is_none() {
                let hint = format!(
                    "this pod has several IP addresses, or none that {port_flag} listens on; set BELLWETHER_ADVERTISE \
                     from the pod's field status.podIP"
                );
                faults.missing(&flags.advertise, &hint);
            }
            (ip?.to_string(), None)
        }
        None => {
            let hint = format!(
                "{wanted_by} needs the name or IP address at which the other sidecars reach this one, for example \
                 --advertise 192.0.2.7"
            );
            faults.missing(&flags.advertise, &hint);
            return None;
        }
    };
    let listen = listen?;
    if listen.is_ipv4() && port.is_none() && host.parse::<Ipv6Addr>().is_ok() {
        let why = format!("but {port_flag} accepts only IPv4; write {port_flag} [::]:{}", listen.port());
        faults.refuse(&[&flags.advertise, port_flag], &format!("{host} is an IPv6 address, {why}"));
        return None;
    }
    Some((host, port))
}

/// The only address at which other pods can reach the listener. IPv4 comes first. With several, as on the node's
/// network, nothing tells which one is the pod's.
fn pod_ip(listener: IpAddr, own: &[IpAddr]) -> Option<IpAddr> {
    let is_reachable = |ip: &IpAddr| match ip {
        IpAddr::V4(ip) => !ip.is_loopback() && !ip.is_link_local(),
        IpAddr::V6(ip) => !ip.is_loopback() && !ip.is_unicast_link_local(),
    };
    let is_served = |ip: &IpAddr| *ip == listener || listener.is_unspecified() && (listener.is_ipv6() || ip.is_ipv4());
    let (v4, v6): (Vec<_>, Vec<_>) =
        own.iter().copied().filter(is_reachable).filter(is_served).partition(IpAddr::is_ipv4);
    match (v4.as_slice(), v6.as_slice()) {
        ([only], _) | ([], [only]) => Some(*only),
        _ => None,
    }
}

/// A name or an IP address, and the port if there is one.
fn parse_host(text: &str) -> Result<(String, Option<u16>), FaultPhrase> {
    const MALFORMED: FaultPhrase = FaultPhrase::Borrowed(
        "is not a name or an IP address; write for example web-1, 192.0.2.7, 2001:db8::7 or, with a port, web-1:14042",
    );
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port)),
        Some(_) | None => (text, None),
    };
    let ip = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(inside) => Some(IpAddr::V6(inside.parse().map_err(|_why| MALFORMED)?)),
        None => host.parse::<IpAddr>().ok(),
    };
    let host = match ip.map(|ip| ip.to_canonical()) {
        Some(ip) if ip.is_unspecified() || ip.is_multicast() || ip == Ipv4Addr::BROADCAST => {
            return Err("is not the address of one machine; write the one that the other sidecars connect to".into());
        }
        Some(ip) => ip.to_string(),
        None if is_host_name(host) && !text.contains('/') => host.to_ascii_lowercase(),
        None => return Err(MALFORMED),
    };
    let port = port.map(|port| port_number(port).ok_or("has no valid port; a port is a number from 1 to 65535"));
    Ok((host, port.transpose()?))
}

/// Names in Compose may have `_`. A name that ends with a number is a mistyped IP address.
fn is_host_name(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label = |label: &str| {
        (1..=LABEL_BYTES_MAX).contains(&label.len())
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
    };
    let ends_with_number = name.rsplit('.').next().is_some_and(|last| last.bytes().all(|byte| byte.is_ascii_digit()));
    name.len() <= NAME_BYTES_MAX && name.split('.').all(is_label) && !ends_with_number
}

fn port_number(text: &str) -> Option<u16> {
    whole_number(text).filter(|port| *port != 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::testing::{config, fault, outside_a_cluster, parse_in};

    const ON: &str = "--leader-port [::]:4042 --forward 8080";

    #[test]
    fn every_form_of_a_host_is_advertised_with_a_port() {
        for (host, address) in [
            ("Web_1.example.", "web_1.example.:4042"),
            ("web-1:14042", "web-1:14042"),
            ("192.0.2.7", "192.0.2.7:4042"),
            ("192.0.2.7:1", "192.0.2.7:1"),
            ("2001:db8::7", "[2001:db8::7]:4042"),
            ("[2001:db8::7]", "[2001:db8::7]:4042"),
            ("[2001:db8::7]:1", "[2001:db8::7]:1"),
        ] {
            let port = config(&format!("{ON} --advertise {host}")).leader_port.expect("it is on");
            assert_eq!((port.forward, port.advertise), (Some(8080), Some(Address::new(address, Protocol::Tcp))));
        }
    }

    #[test]
    fn advertising_the_port_of_the_application_gets_a_warning() {
        let warnings = |host| config(&format!("{ON} --advertise {host}")).warnings.concat();
        assert!(warnings("web-1:8080").contains("--advertise: has the application's port 8080"));
        assert!(!warnings("web-1:14042").contains("--advertise"));
    }

    #[test]
    fn an_observer_needs_only_the_leader_port() {
        let port = config("--never-lead --leader-port :4042").leader_port.expect("it is on");
        assert_eq!((port.listen.to_string().as_str(), port.forward, port.advertise), ("0.0.0.0:4042", None, None));
    }

    #[test]
    fn a_pod_advertises_its_address_if_it_has_only_one() {
        let port = config(ON).leader_port.expect("it is on");
        assert_eq!(port.advertise, Some(Address::new("10.1.0.7:4042", Protocol::Tcp)));
        let ip = |text: &str| text.parse::<IpAddr>().expect("the test passes a valid address");
        for (listener, own, found) in [
            ("::", "127.0.0.1 ::1 fe80::1 169.254.0.1 fd00::7", Some("fd00::7")),
            ("::", "fd00::7 10.1.0.7", Some("10.1.0.7")),
            ("10.2.0.7", "10.1.0.7 10.2.0.7", Some("10.2.0.7")),
            ("::", "10.1.0.7 10.2.0.7 fd00::7", None),
            ("0.0.0.0", "fd00::7", None),
            ("127.0.0.1", "127.0.0.1 10.1.0.7", None),
        ] {
            let own: Vec<IpAddr> = own.split(' ').map(ip).collect();
            assert_eq!(pod_ip(ip(listener), &own), found.map(ip), "{listener} {own:?}");
        }
        let elsewhere = parse_in(&outside_a_cluster(), ON).expect_err("there is no default");
        assert!(elsewhere[0].starts_with("--advertise: is missing"), "{elsewhere:?}");
    }

    #[test]
    fn a_port_that_cannot_work_is_refused_for_its_reason() {
        let refused = |flags: &str, why: &str| assert!(fault(flags).contains(why), "{flags}: {}", fault(flags));
        refused("--forward 8080", "--forward: has no effect without --leader-port");
        refused("--advertise web-1", "--advertise: has no effect without --leader-port");
        refused("--forward-protocol http", "--forward-protocol: has no effect without --leader-port");
        refused("--leader-port :4042", "--forward: is missing");
        for (more, why) in [
            ("--lock queue", "cannot store the leader's address"),
            ("--never-lead", "--forward: has no effect with --never-lead"),
            ("--leader-port 4042", "write for example 0.0.0.0:4042"),
            ("--leader-port 0.0.0.0", "write for example 0.0.0.0:4042"),
            ("--leader-port :0", "has port 0"),
            ("--leader-port :4041", "collides with --telemetry"),
            ("--leader-port 127.0.0.1:4042", "status.podIP"),
            ("--leader-port :4042 --advertise fd00::7", "write --leader-port [::]:4042"),
            ("--forward 4042", "is the leader port itself"),
            ("--forward 4040", "is the local API"),
            ("--forward-protocol grpc", "choose one of tcp, http"),
            ("--forward 0", "is not a port"),
            ("--forward localhost:8080", "write only the number"),
            ("--advertise 0.0.0.0", "is not the address of one machine"),
            ("--advertise web-1:0", "has no valid port"),
            ("--advertise http://web-1", "is not a name"),
            ("--advertise 192.0.2.256", "is not a name"),
            ("--advertise $(POD_IP)", "is not a name"),
            ("--advertise [web-1]", "is not a name"),
            ("--advertise :4042", "is not a name"),
        ] {
            refused(&format!("{ON} {more}"), why);
        }
    }
}
