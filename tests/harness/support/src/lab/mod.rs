//! A network for tests: hosts, each of which is a network namespace, on one bridge. Links and firewall rules can cut
//! them off.
//!
//! It exists in namespaces of its own, which the kernel removes with the last process in them. So it is invisible from
//! outside, and leaves nothing behind. [`inside`] runs a test in such a network.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};

use crate::tools;

mod firewall;
mod host;
mod inside;
mod network;

pub use firewall::{BlockAction, PacketDirection, PacketPeer};
pub use host::Host;
pub(crate) use inside::cover;
pub use inside::{inside, outsider, possible, program_inside};
pub use network::NetworkNamespace;

/// The bridge, which is also the test's own interface.
pub(crate) const BRIDGE: &str = "lab0";
/// The first three bytes of the network's addresses. No other machine is on this network.
const NETWORK: [u8; 3] = [10, 42, 0];
/// The last byte of an address is the host's number. 1 is the test itself.
const HOSTS_MAX: u8 = 200;

/// The network. There is one in each process that runs [`inside`].
#[derive(Debug)]
pub struct Lab {
    ip: PathBuf,
    /// How many hosts it has.
    hosts: usize,
}

impl Lab {
    /// Sets up the bridge.
    ///
    /// # Errors
    /// When this process is not inside, or `ip` fails.
    pub fn new() -> Result<Self> {
        ensure!(inside::is_inside(), "a lab network needs its own namespace: see lab::inside");
        let lab = Self { ip: tools::program("ip")?, hosts: 0 };
        let address = Self::address();
        lab.batch(&format!(
            "link set lo up\nlink add {BRIDGE} type bridge\naddr add {address}/24 dev {BRIDGE}\nlink set {BRIDGE} up\n"
        ))?;
        Ok(lab)
    }

    /// Adds a default route that leads nowhere. An API server does not start without one.
    ///
    /// # Errors
    /// When `ip` fails.
    pub fn add_default_route(&self) -> Result<()> {
        self.batch(&format!("route add default dev {BRIDGE}\n"))
    }

    /// The test's own address in the lab. A [`Proxy`](crate::Proxy) for hosts listens there. For the firewalls of hosts
    /// it is no host's address.
    #[must_use]
    pub fn address() -> Ipv4Addr {
        let [a, b, c] = NETWORK;
        Ipv4Addr::new(a, b, c, 1)
    }

    /// Adds a host to the network. Its processes are started with [`Host::command`].
    ///
    /// # Errors
    /// When the name is taken or too long, or the kernel refuses.
    pub fn host(&mut self, name: &str) -> Result<Host> {
        let host = Self::existing_host(name, self.hosts)?;
        let (port, address) = (host.port(), host.address());
        self.batch(&format!(
            "netns add {name}\nlink add {port} type veth peer name eth0 netns {name}\n\
             link set {port} master {BRIDGE} up\n"
        ))?;
        host.batch(&format!("link set lo up\naddr add {address}/24 dev eth0\nlink set eth0 up\n"))?;
        self.hosts += 1;
        Ok(host)
    }

    /// A host that another process in these namespaces has created, by its number. The first host is 0.
    ///
    /// # Errors
    /// When no lab has so many hosts, or there is no `ip`.
    pub fn existing_host(name: &str, number: usize) -> Result<Host> {
        let number = u8::try_from(number).ok().filter(|number| *number < HOSTS_MAX);
        let number = number.with_context(|| format!("a lab has at most {HOSTS_MAX} hosts"))?;
        let [a, b, c] = NETWORK;
        let address = Ipv4Addr::new(a, b, c, number + 2);
        Ok(Host::new(name, address, format!("lab-{number}"), tools::program("ip")?))
    }

    pub(crate) fn batch(&self, orders: &str) -> Result<()> {
        tools::run(&self.ip, &["-batch", "-"], orders)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{ErrorKind, Read as _, Write as _};
    use std::net::{TcpListener, TcpStream};
    use std::time::Duration;

    use super::*;
    use crate::PATIENCE;

    /// How long nothing may get through a cut. A shorter time could only make a test pass wrongly.
    const SILENCE: Duration = Duration::from_millis(300);

    /// Opens a connection from one host to another, and returns both ends.
    fn connect(from: &Host, to: &Host) -> Result<(TcpStream, TcpStream)> {
        let listener = to.within(|| TcpListener::bind((to.address(), 0)))??;
        let server = listener.local_addr()?;
        let near = from.within(|| TcpStream::connect_timeout(&server, PATIENCE))??;
        let (far, _) = listener.accept()?;
        for stream in [&near, &far] {
            stream.set_nodelay(true)?;
        }
        Ok((near, far))
    }

    /// Whether a byte gets from one end to the other.
    fn says(from: &mut TcpStream, to: &mut TcpStream, within: Duration) -> std::io::Result<()> {
        to.set_read_timeout(Some(within))?;
        from.write_all(b"x")?;
        to.read_exact(&mut [0])
    }

    fn is_silent(from: &mut TcpStream, to: &mut TcpStream) -> Result<()> {
        let kind = says(from, to, SILENCE).err().map(|error| error.kind());
        ensure!(kind == Some(ErrorKind::WouldBlock), "expected no answer: {kind:?}");
        Ok(())
    }

    fn two_hosts() -> Result<(Lab, Host, Host)> {
        let mut lab = Lab::new()?;
        let (a, b) = (lab.host("a")?, lab.host("b")?);
        Ok((lab, a, b))
    }

    #[test]
    fn hosts_talk_until_a_link_is_pulled_and_again_when_it_is_back() -> Result<()> {
        inside(async || {
            let (_lab, a, b) = two_hosts()?;
            let (mut near, mut far) = connect(&a, &b)?;
            says(&mut near, &mut far, PATIENCE)?;
            b.unplug()?;
            is_silent(&mut near, &mut far)?;
            b.plug_in()?;
            // TCP sends the lost byte again.
            far.set_read_timeout(Some(PATIENCE))?;
            far.read_exact(&mut [0])?;
            says(&mut far, &mut near, PATIENCE)?;
            Ok(())
        })
    }

    #[test]
    fn a_rule_drops_one_way_only_and_only_between_two() -> Result<()> {
        inside(async || {
            let (mut lab, a, b) = two_hosts()?;
            let c = lab.host("c")?;
            let (mut near, mut far) = connect(&a, &b)?;
            let (mut other_near, mut other_far) = connect(&c, &b)?;
            b.block(&PacketPeer::Host(a.clone()), PacketDirection::In, BlockAction::Drop)?;
            is_silent(&mut near, &mut far)?;
            says(&mut other_near, &mut other_far, PATIENCE)?;
            // What b sends arrives, although a's acknowledgement does not.
            says(&mut far, &mut near, PATIENCE)?;
            b.open()?;
            far.set_read_timeout(Some(PATIENCE))?;
            far.read_exact(&mut [0])?;
            b.block(&PacketPeer::Host(a.clone()), PacketDirection::Out, BlockAction::Drop)?;
            is_silent(&mut far, &mut near)?;
            Ok(())
        })
    }

    #[test]
    fn an_isolated_host_hears_nobody_and_is_heard_by_nobody_until_it_is_opened() -> Result<()> {
        inside(async || {
            let (_lab, a, b) = two_hosts()?;
            let (mut near, mut far) = connect(&a, &b)?;
            b.isolate(BlockAction::Drop)?;
            is_silent(&mut near, &mut far)?;
            is_silent(&mut far, &mut near)?;
            // Connections within the host are not affected.
            let (mut inner, mut inner_far) = connect(&b, &b)?;
            says(&mut inner, &mut inner_far, PATIENCE)?;
            b.open()?;
            far.set_read_timeout(Some(PATIENCE))?;
            far.read_exact(&mut [0])?;
            Ok(())
        })
    }

    #[test]
    fn a_rejected_connection_is_reset_not_silent() -> Result<()> {
        inside(async || {
            let (_lab, a, b) = two_hosts()?;
            let (mut near, _far) = connect(&a, &b)?;
            let (mut other_near, mut other_far) = connect(&b, &a)?;
            b.isolate(BlockAction::Reset)?;
            near.write_all(b"x")?;
            near.set_read_timeout(Some(PATIENCE))?;
            let kind = near.read(&mut [0]).map_err(|error| error.kind());
            ensure!(kind == Err(ErrorKind::ConnectionReset), "{kind:?}");
            // The sender behind the rule gets a reset as well.
            let kind = says(&mut other_near, &mut other_far, SILENCE).map_err(|error| error.kind());
            ensure!(kind.is_err());
            other_near.set_read_timeout(Some(PATIENCE))?;
            let kind = other_near.read(&mut [0]).map_err(|error| error.kind());
            ensure!(kind == Err(ErrorKind::ConnectionReset), "{kind:?}");
            Ok(())
        })
    }

    #[test]
    fn a_test_of_a_name_that_is_not_there_fails_instead_of_running_nothing() {
        if !inside::is_inside() {
            let other = std::thread::Builder::new().name("lab::tests::no_such_test".to_owned());
            let error = other.spawn(|| inside(async || Ok(()))).unwrap().join().unwrap().unwrap_err();
            assert!(format!("{error:#}").contains("no_such_test"), "{error:#}");
        }
    }

    #[test]
    fn outside_there_is_no_lab() {
        if !inside::is_inside() {
            Lab::new().unwrap_err();
        }
    }
}
