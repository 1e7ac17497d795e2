//! The recipe for a floating IP, with the real `ip` and `arping`.

use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, Result};
use nix::sys::signal::{Signal, kill};
use support::etcd::{EtcdOptions, EtcdServer};
use support::lab::inside;
use support::process::{tree_of, write_program};
use support::sidecar::LockStore;
use support::{Host, Lab, PATIENCE, Proxy, Sidecar, SidecarOptions, Wait, tools, wait_for};
use tempfile::TempDir;

use super::{APPLICATION_PORT, SILENCE, connect, machine, recipe};

/// An address in the lab's network that no host has.
fn floating() -> Ipv4Addr {
    let [a, b, c, _] = Lab::address().octets();
    Ipv4Addr::new(a, b, c, 250)
}

fn has_address(host: &Host) -> Result<bool> {
    host.within(|| UdpSocket::bind((floating(), 0)).is_ok())
}

fn wait_for_address(host: &Host) -> Result<()> {
    wait_for(&format!("{} has the address", host.name()), || has_address(host))
}

/// The hardware address in the client's ARP cache.
fn cached(address: Ipv4Addr) -> Result<Option<String>> {
    let (table, address) = (fs::read_to_string("/proc/net/arp")?, format!("{address} "));
    let entry = table.lines().find(|line| line.starts_with(&address));
    Ok(entry.and_then(|entry| entry.split_whitespace().nth(3)).map(str::to_owned))
}

struct Machines {
    old: Host,
    new: Host,
    /// The sidecar of `old`, which leads.
    leader: Sidecar,
    standby: Sidecar,
    /// They stay open. Closing one would send packets, and the client could then ask for the address by itself.
    _connections: [TcpStream; 2],
    _folder: TempDir,
}

impl Machines {
    /// `options` gives the sidecar for an identity.
    fn start(mut lab: Lab, left_out: &[&str], options: impl Fn(&str) -> SidecarOptions) -> Result<Self> {
        let folder = TempDir::new()?;
        write_program(&folder.path().join("floating-ip"), &recipe("floating-ip", left_out)?)?;
        for name in ["ip", "arping"] {
            std::os::unix::fs::symlink(tools::program(name)?, folder.path().join(name))?;
        }
        let path = format!("{}:{}", folder.path().display(), env::var("PATH")?);
        let start = |host: &Host| {
            let options = options(host.name()).on(host).with_env("PATH", &path);
            Sidecar::start(&options.executing(&["floating-ip", &floating().to_string(), "eth0"]))
        };
        let (old, new) = (machine(&mut lab, "old")?, machine(&mut lab, "new")?);
        let leader = start(&old)?;
        wait_for_address(&old).with_context(|| leader.log_tail())?;
        let (name, to_old) = connect(floating(), APPLICATION_PORT)?;
        assert_eq!(name, "old");
        let (_, to_new) = connect(new.address(), APPLICATION_PORT)?;
        let standby = start(&new)?;
        Ok(Self { old, new, leader, standby, _connections: [to_old, to_new], _folder: folder })
    }

    /// With a file lock, and a lease that leaves the script 10 s to stop.
    fn on_a_file(store: &LockStore, left_out: &[&str]) -> Result<Self> {
        let timings = ["--lease-ttl", "2m", "--answer-validity", "100ms"];
        Self::start(Lab::new()?, left_out, |identity| store.sidecar(identity).with(&timings))
    }

    /// Waits until the client, which sends nothing, knows that `new` has the address.
    fn wait_for_announcement(&self, within: Duration) -> Result<()> {
        let new = cached(self.new.address())?.context("the client has talked to this machine")?;
        Wait::OFTEN.within(within).until("the announcement", || Ok(cached(floating())?.as_ref() == Some(&new)))
    }

    fn wait_for_removal(&self) -> Result<()> {
        wait_for("the old leader loses the address", || Ok(!has_address(&self.old)?))
    }
}

#[test]
fn after_kill_9_the_address_is_removed_before_it_moves() -> Result<()> {
    inside(async || {
        let store = LockStore::file()?;
        let mut machines = Machines::on_a_file(&store, &[])?;
        machines.leader.kill9()?;
        wait_for_address(&machines.new)?;
        assert!(!has_address(&machines.old)?);
        machines.wait_for_announcement(PATIENCE)?;
        assert_eq!(connect(floating(), APPLICATION_PORT)?.0, "new");

        machines.standby.signal(Signal::SIGTERM)?;
        wait_for("the lock is released", || Ok(!store.is_held()?))?;
        assert!(!has_address(&machines.new)?);
        Ok(())
    })
}

#[test]
fn a_leader_that_is_cut_off_from_its_lock_gives_up_the_address() -> Result<()> {
    inside(async || {
        let lab = Lab::new()?;
        let etcd = EtcdServer::start_with(EtcdOptions::fast()).await?;
        let server = etcd.endpoint().trim_start_matches("http://").parse()?;
        let link = || Proxy::start_on((Lab::address(), 0).into(), server);
        let (of_old, of_new) = (link()?, link()?);
        let machines = Machines::start(lab, &[], |identity| {
            let link = if identity == "old" { &of_old } else { &of_new };
            SidecarOptions::new(identity, &[format!("http://{}", link.address())]).with(&["--lease-ttl", "3s"])
        })?;
        of_old.black_hole();
        machines.wait_for_removal()?;
        // On a busy machine the script can miss the short stop time of this lease. So the order is not checked here.
        wait_for("clients reach the new leader", || Ok(connect(floating(), APPLICATION_PORT)?.0 == "new"))
    })
}

#[test]
fn the_kernel_removes_the_address_of_a_killed_script() -> Result<()> {
    inside(async || {
        let store = LockStore::file()?;
        let machines = Machines::on_a_file(&store, &["EXIT"])?;
        for process in tree_of(machines.leader.pid()) {
            // A child of the script may have ended already.
            kill(process, Signal::SIGKILL).ok();
        }
        machines.wait_for_removal()
    })
}

#[test]
fn control_without_arping_the_client_keeps_sending_to_the_old_machine() -> Result<()> {
    inside(async || {
        let store = LockStore::file()?;
        let mut machines = Machines::on_a_file(&store, &["arping"])?;
        machines.leader.kill9()?;
        wait_for_address(&machines.new)?;
        let error = machines.wait_for_announcement(SILENCE).err().context("the address was announced")?;
        assert!(error.to_string().contains("the announcement"), "{error:#}");
        Ok(())
    })
}
