//! The first of two name servers is silent, so each look-up of the store's name takes 5 s.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use support::sidecar::{Lock, LockStore};
use support::{Direction, Flow, NameServer, Proxy, Sidecar, SidecarOptions, lab, tools, wait_for};
use tempfile::NamedTempFile;

/// The API server's certificate has this name, and the other stores accept any.
const NAME: &str = "kubernetes.default.svc";
const OLD: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const NEW: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 3);
const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 4);

/// Replaces the store's address by its name, in the flags and in a kubeconfig.
fn by_name(arguments: &[String], address: SocketAddr) -> Result<SidecarOptions> {
    let rename = |text: &String| text.replace(&address.to_string(), &format!("{NAME}:{}", address.port()));
    if let Some(kubeconfig) = arguments.iter().skip_while(|flag| *flag != "--kubeconfig").nth(1) {
        fs::write(kubeconfig, rename(&fs::read_to_string(kubeconfig)?))?;
    }
    let options = SidecarOptions::new("one", &[]).with_env("NO_PROXY", "*");
    Ok(SidecarOptions { arguments: arguments.iter().map(rename).collect(), ..options })
}

fn has_connection_to(ip: Ipv4Addr, port: u16) -> Result<bool> {
    // The remote address, and the state ESTABLISHED.
    let columns = format!("{:08X}:{port:04X} 01 ", u32::from_ne_bytes(ip.octets()));
    Ok(fs::read_to_string("/proc/net/tcp")?.contains(&columns))
}

/// A new term shows that the sidecar reaches its store.
fn leads_in_a_new_term(sidecar: &Sidecar) -> Result<()> {
    let term = sidecar.wait_until_leading()?;
    sidecar.resign("1s")?;
    sidecar.wait_for(|status, body| status == 200 && body["term"].as_u64() > Some(term)).map(drop)
}

async fn connects_and_follows_the_name(lock: Lock) -> Result<()> {
    let settings = NamedTempFile::new()?;
    fs::write(&settings, format!("nameserver {SILENT}\nnameserver 127.0.0.1\n"))?;
    let path = settings.path().display().to_string();
    // An API server starts only on a machine with a default route.
    let network = "link set lo up\naddress add 192.0.2.1/32 dev lo\nroute add default dev lo\n";
    tools::run(&tools::program("ip")?, &["-batch", "-"], network)?;
    let store = LockStore::start(lock).await?;
    tools::run(&tools::program("mount")?, &["--bind", &path, "/etc/resolv.conf"], "")?;
    let has_moved = Arc::new(AtomicBool::new(false));
    let is_new = Arc::clone(&has_moved);
    let look_up = move |name: &str| (name == NAME).then(|| if is_new.load(Ordering::Relaxed) { NEW } else { OLD });
    let _name_servers = (UdpSocket::bind((SILENT, 53))?, NameServer::start(Ipv4Addr::LOCALHOST, look_up)?);
    let (arguments, proxy) = store.behind_proxy()?;
    let port = proxy.address().port();
    let listen_on = |ip| Proxy::start_on((ip, port).into(), proxy.address());
    let (old, _new) = (listen_on(OLD)?, listen_on(NEW)?);

    let (sidecar, _) = Sidecar::start_leader(&by_name(&arguments, proxy.address())?)?;
    old.cut();
    leads_in_a_new_term(&sidecar)?;

    // The old address still works, like a former primary. So only the answer can make the sidecar leave it.
    has_moved.store(true, Ordering::Relaxed);
    old.cut();
    wait_for("the sidecar uses only the new address", || {
        Ok(has_connection_to(NEW, port)? && !has_connection_to(OLD, port)?)
    })?;
    leads_in_a_new_term(&sidecar)
}

/// The second address may be a former primary, and must not win only because it is nearer.
async fn keeps_to_the_first_address() -> Result<()> {
    let hosts = NamedTempFile::new()?;
    fs::write(&hosts, format!("{OLD} {NAME}\n{NEW} {NAME}\n"))?;
    tools::run(&tools::program("ip")?, &["link", "set", "lo", "up"], "")?;
    let store = LockStore::start(Lock::Postgres).await?;
    tools::run(&tools::program("mount")?, &["--bind", &hosts.path().display().to_string(), "/etc/hosts"], "")?;
    let (arguments, proxy) = store.behind_proxy()?;
    let listen_on = |ip| Proxy::start_on((ip, proxy.address().port()).into(), proxy.address());
    let (first, second) = (listen_on(OLD)?, listen_on(NEW)?);
    first.set(Direction::ToClient, Flow::Delay(Duration::from_millis(80)));
    Sidecar::start_leader(&by_name(&arguments, proxy.address())?)?;
    assert_eq!(second.accepted(), 0);
    Ok(())
}

/// It fails if a login takes 2.5 s, as it may on a busy machine.
mod soak {
    #[test]
    fn the_addresses_of_postgres_do_not_race() -> anyhow::Result<()> {
        if !nix::unistd::geteuid().is_root() {
            return support::skip("PostgreSQL refuses to run as the root of a user namespace");
        }
        support::lab::inside(async || super::keeps_to_the_first_address().await)
    }
}

mod slow {
    use super::{Lock, Result, connects_and_follows_the_name, lab};

    #[test]
    fn a_slow_name_server_only_delays_etcd() -> Result<()> {
        lab::inside(async || connects_and_follows_the_name(Lock::Etcd).await)
    }

    #[test]
    fn a_slow_name_server_only_delays_a_lease() -> Result<()> {
        lab::inside(async || connects_and_follows_the_name(Lock::Lease).await)
    }

    #[test]
    fn a_slow_name_server_only_delays_postgres() -> Result<()> {
        if !nix::unistd::geteuid().is_root() {
            return support::skip("PostgreSQL refuses to run as the root of a user namespace");
        }
        lab::inside(async || connects_and_follows_the_name(Lock::Postgres).await)
    }
}
