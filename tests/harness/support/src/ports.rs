//! Free ports.

use std::collections::VecDeque;
use std::collections::hash_map::RandomState;
use std::fs;
use std::hash::{BuildHasher, Hasher};
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr as UnixAddr, UnixDatagram};
use std::sync::{Mutex, PoisonError};

use anyhow::{Result, bail};

/// The lowest port handed out: below are ports of well-known services.
const LOWEST: u16 = 15_000;
/// Where the kernel's own range begins if the kernel does not report it: Linux's default.
const KERNEL_RANGE_BEGINS: u16 = 32_768;
/// How many ports to try. With a hundred tests in parallel, a few thousand of the 17,000 ports are reserved.
const ATTEMPTS: usize = 200;
/// How many ports one process keeps reserved: more than any test uses, and fewer than the 1,024 files that a process
/// may usually have open.
const RESERVED_MAX: usize = 500;

/// The reservations of this process, the latest last. The kernel ends them with the process.
static RESERVED: Mutex<VecDeque<UnixDatagram>> = Mutex::new(VecDeque::new());

/// A loopback address whose port is free. No other test gets it while this process lives.
///
/// The port is outside the range that the kernel uses for outgoing connections, so it is still free when a server is
/// stopped and started again. A program that is not one of our tests can still take it first, so the caller must be
/// ready to request another port.
pub fn free_loopback_address() -> Result<SocketAddr> {
    let end = kernel_range_begins().max(LOWEST + 1000);
    for _ in 0..ATTEMPTS {
        let offset = RandomState::new().build_hasher().finish() % u64::from(end - LOWEST);
        let port = LOWEST + u16::try_from(offset).expect("the offset is the remainder of a u16");
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        if reserve(port) && TcpListener::bind(address).is_ok() {
            return Ok(address);
        }
    }
    bail!("no free port between {LOWEST} and {end} on loopback in {ATTEMPTS} attempts")
}

/// Reserves this port for this process. Returns false if it was reserved already.
///
/// A reservation is a socket with an abstract name. Only one process can have a name, no name outlives its process, and
/// names belong to a network namespace, like ports.
fn reserve(port: u16) -> bool {
    let name = format!("bellwether-test-port-{port}");
    let Ok(reservation) = UnixAddr::from_abstract_name(name).and_then(|name| UnixDatagram::bind_addr(&name)) else {
        return false;
    };
    // Another thread's panic leaves the queue intact: it is changed in single steps.
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    if reserved.len() == RESERVED_MAX {
        reserved.pop_front();
    }
    reserved.push_back(reservation);
    true
}

fn kernel_range_begins() -> u16 {
    fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range")
        .ok()
        .and_then(|range| range.split_whitespace().next()?.parse().ok())
        .unwrap_or(KERNEL_RANGE_BEGINS)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn a_handed_out_port_can_be_bound_and_is_not_one_for_outgoing_connections() {
        let address = free_loopback_address().unwrap();
        assert!(address.port() >= LOWEST);
        assert!(address.port() < kernel_range_begins());
        TcpListener::bind(address).unwrap();
    }

    #[test]
    fn a_port_is_not_handed_out_again_while_it_is_reserved() {
        // Without reservations, 400 random ports of 17,000 would all be different only once in a hundred times.
        let ports: HashSet<u16> = (0..400).map(|_| free_loopback_address().unwrap().port()).collect();
        assert_eq!(ports.len(), 400);
    }
}
