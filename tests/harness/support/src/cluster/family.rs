//! The addresses of a cluster: all of IPv4, or all of IPv6.

use std::env;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::Lab;

/// The kind of address that nodes, pods and Services have.
#[derive(Clone, Copy, Debug)]
pub(super) enum Family {
    V4,
    V6,
}

impl Family {
    /// IPv4, unless `BELLWETHER_CLUSTER_IPV6` is set.
    pub(super) fn chosen() -> Self {
        if env::var_os("BELLWETHER_CLUSTER_IPV6").is_some() { Self::V6 } else { Self::V4 }
    }

    /// The address that the cluster uses for the host with this address in the lab.
    pub(super) fn host(self, in_lab: Ipv4Addr) -> IpAddr {
        match self {
            Self::V4 => in_lab.into(),
            Self::V6 => Ipv6Addr::new(0xfd42, 0, 0, 0, 0, 0, 0, in_lab.octets()[3].into()).into(),
        }
    }

    /// The line for `ip -batch` that gives a host this address. The lab has already given it the one of IPv4.
    pub(super) fn add_address(self, in_lab: Ipv4Addr, link: &str) -> String {
        match self {
            Self::V4 => String::new(),
            // With `nodad` the address can be used at once.
            Self::V6 => format!("addr add {}/64 dev {link} nodad\n", self.host(in_lab)),
        }
    }

    /// The address of the API server and of the name server, as nodes and pods see it.
    pub(super) fn server(self) -> IpAddr {
        self.host(Lab::address())
    }

    /// The address range of a node's pods.
    pub(super) fn pods(self, node: u8) -> String {
        match self {
            Self::V4 => format!("10.244.{node}.0/24"),
            Self::V6 => format!("fd44:{node}::/64"),
        }
    }

    /// The address range of Services. The API server's certificate has the first address.
    pub(super) const fn services(self) -> &'static str {
        match self {
            Self::V4 => "10.0.0.0/24",
            Self::V6 => "fd43::/112",
        }
    }

    /// The range of all addresses.
    pub(super) const fn everything(self) -> &'static str {
        match self {
            Self::V4 => "0.0.0.0/0",
            Self::V6 => "::/0",
        }
    }

    /// The file that lets a host forward packets.
    pub(super) const fn forwarding(self) -> &'static str {
        match self {
            Self::V4 => "/proc/sys/net/ipv4/ip_forward",
            Self::V6 => "/proc/sys/net/ipv6/conf/all/forwarding",
        }
    }
}
