//! `--advertise` is a name, which can have addresses of both families.

use std::fs;

use anyhow::Result;
use support::lab::{Lab, inside};
use support::ports::free_loopback_address;
use support::sidecar::Lock;
use support::tools::{program, run};
use tempfile::NamedTempFile;

use super::Election;

const DROP_IPV6: &str =
    "add table ip6 test\nadd chain ip6 test in { type filter hook input priority 0; policy drop; }\n";

async fn has_a_deputy(hosts: &str, firewall: &str) -> Result<()> {
    let (_lab, file) = (Lab::new()?, NamedTempFile::new()?);
    fs::write(&file, hosts)?;
    run(&program("mount")?, &["--bind", &file.path().to_string_lossy(), "/etc/hosts"], "")?;
    run(&program("nft")?, &["-f", "-"], firewall)?;
    let mut election = Election::on(Lock::Etcd, None).await?;
    for name in ["a", "b"] {
        let port = format!(":{}", free_loopback_address()?.port());
        let options = election.group.options(name).with(&["--advertise", "web.test", "--heartbeat-port", &port]);
        election.group.join_as(name, &options)?;
    }
    election.leader_and_deputy().map(drop)
}

#[test]
fn a_leader_whose_name_has_only_ipv6_gets_a_deputy() -> Result<()> {
    inside(async || has_a_deputy("::1 web.test\n", "").await)
}

#[test]
fn a_leader_whose_ipv6_is_dropped_gets_a_deputy() -> Result<()> {
    inside(async || has_a_deputy("::1 web.test\n127.0.0.1 web.test\n", DROP_IPV6).await)
}
