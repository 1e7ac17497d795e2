//! etcd with mutual TLS and a password, while certificates and tokens change.

use std::fs;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use support::certificates::Authority;
use support::etcd::security::{SIDECAR, Security, authority, renew_the_clients, renew_the_servers};
use support::etcd::{EtcdOptions, EtcdServer};
use support::group::{LeadingAnswer, STEADY, SidecarGroup};
use support::{Moment, Proxy};

/// The sidecars, in the order of joining.
const NAMES: [&str; 2] = ["leader", "standby"];

/// A leader and a standby. They reach etcd through a proxy, so that a test can make them connect again.
struct SecuredElection {
    etcd: EtcdServer,
    proxy: Proxy,
    group: SidecarGroup,
    lead: LeadingAnswer,
}

impl SecuredElection {
    async fn begin() -> Result<Self> {
        let mut etcd = EtcdServer::start_with(Security::Secured.apply(EtcdOptions::fast())).await?;
        Security::Secured.enable(&mut etcd).await?;
        let credentials = Security::Secured.arguments(&etcd)?;
        let credentials: Vec<&str> = credentials.iter().map(String::as_str).collect();
        let proxy = Proxy::start(etcd.client_address(0).parse()?)?;
        let endpoints = vec![format!("https://{}", proxy.address())];
        let mut group = SidecarGroup::new(&endpoints, &[&STEADY, &["--answer-validity", "0s"], &credentials]);
        for name in NAMES {
            group.join(name)?;
        }
        let lead = group.wait_for_lead_of("leader", Moment::now())?;
        Ok(Self { etcd, proxy, group, lead })
    }

    /// Makes both sidecars connect again, and checks that the leader has answered 200 all the time. Then it is stopped:
    /// it can release the lock, and the standby notices that and leads.
    fn goes_on_over_new_connections(self) -> Result<()> {
        let Self { etcd: _etcd, proxy, mut group, lead } = self;
        proxy.cut();
        for name in NAMES {
            // The first renewal may have been answered before.
            group.wait_for_renewals(name, 2)?;
        }
        group.has_led_since(&lead)?;
        group.sidecar("leader")?.signal(Signal::SIGTERM)?;
        ensure!(group.wait_for_next_term(&lead)?.name == "standby");
        group.end()?;
        Ok(())
    }
}

#[tokio::test]
async fn a_leader_keeps_its_term_from_one_authority_to_the_next() -> Result<()> {
    let mut it = SecuredElection::begin().await?;
    let (old, next) = (authority(&it.etcd)?, Authority::new("the next authority")?);
    // First the sidecars trust both authorities. Only then does the server's certificate change.
    fs::write(it.etcd.ca_file(), format!("{}{}", old.cert_pem, next.cert_pem))?;
    renew_the_clients(&it.etcd, old)?;
    for name in NAMES {
        it.group.sidecar(name)?.signal(Signal::SIGHUP)?;
        it.group.wait_for_log(name, "being read again")?;
    }
    renew_the_servers(&it.etcd, &next, 1)?;
    it.goes_on_over_new_connections()
}

#[tokio::test]
async fn a_leader_keeps_its_term_when_etcd_forgets_its_tokens() -> Result<()> {
    let it = SecuredElection::begin().await?;
    let [user, password] = SIDECAR;
    it.etcd.change_password(user, password).await?;
    it.goes_on_over_new_connections()
}

/// The log of each sidecar is searched for the keys in use.
#[tokio::test]
async fn a_key_that_is_damaged_later_is_refused_without_being_repeated() -> Result<()> {
    let mut it = SecuredElection::begin().await?;
    let key = fs::read_to_string(it.etcd.client_key_file())?;
    fs::write(it.etcd.client_key_file(), key.replace('\n', " "))?;
    it.group.sidecar("leader")?.signal(Signal::SIGHUP)?;
    let line = it.group.wait_for_log("leader", "is wrong at line 1")?;
    ensure!(line.contains("--etcd-key-file"), "{line}");
    it.goes_on_over_new_connections()
}
