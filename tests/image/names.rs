//! The program finds etcd by name. A static glibc resolves names itself, without the libraries that a usual system has
//! for this.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use support::etcd::{ClientTls, EtcdOptions, EtcdServer};
use support::{NameServer, Sidecar, SidecarOptions};

use crate::empty_root::{EmptyRoot, PodFiles, in_own_network};

fn sidecar(root: &EmptyRoot, endpoint: &str, arguments: &[&str]) -> Result<Sidecar> {
    Sidecar::start(&SidecarOptions::of(root.entrypoint()?, "web-0", &[endpoint.to_owned()]).with(arguments))
}

/// The one name that the name server knows.
fn etcd_is_here(name: &str) -> Option<Ipv4Addr> {
    (name == "etcd.default.svc.cluster.local").then_some(Ipv4Addr::LOCALHOST)
}

fn url(scheme: &str, name: &str, etcd: &EtcdServer) -> String {
    let port = etcd.client_address(0).rsplit(':').next().unwrap_or_default().to_owned();
    format!("{scheme}://{name}:{port}")
}

#[test]
fn it_reaches_etcd_by_a_name_that_only_the_hosts_file_knows() -> Result<()> {
    in_own_network(async || {
        let etcd = EtcdServer::start().await?;
        // This server does not know the name, like the name server of a cluster. So the file must be read first.
        let name_server = NameServer::start(Ipv4Addr::LOCALHOST, |_| None)?;
        let root = EmptyRoot::with(&PodFiles { hosts: "127.0.0.1\tetcd.hosts".to_owned(), ..PodFiles::default() })?;
        sidecar(&root, &url("http", "etcd.hosts", &etcd), &[])?.wait_until_leading()?;
        ensure!(name_server.asked().is_empty(), "{:?}", name_server.asked());
        Ok(())
    })
}

#[test]
fn it_reaches_etcd_by_the_short_name_of_a_service() -> Result<()> {
    in_own_network(async || {
        let etcd = EtcdServer::start().await?;
        let name_server = NameServer::start(Ipv4Addr::LOCALHOST, etcd_is_here)?;
        let root = EmptyRoot::with(&PodFiles::default())?;
        sidecar(&root, &url("http", "etcd", &etcd), &[])?.wait_until_leading()?;
        ensure!(
            name_server.asked().contains(&"etcd.default.svc.cluster.local".to_owned()),
            "{:?}",
            name_server.asked()
        );
        Ok(())
    })
}

#[test]
fn an_unknown_host_name_is_reported_and_nobody_leads() -> Result<()> {
    in_own_network(async || {
        let etcd = EtcdServer::start().await?;
        let name_server = NameServer::start(Ipv4Addr::LOCALHOST, etcd_is_here)?;
        let root = EmptyRoot::with(&PodFiles { hosts: "127.0.0.1\tetcd.hosts".to_owned(), ..PodFiles::default() })?;
        let sidecar = sidecar(&root, &url("http", "nobody", &etcd), &[])?;
        sidecar.wait_for_log("Name or service not known")?;
        ensure!(sidecar.leader()?.0 == 503);
        // The sidecar sent the same kind of request as in the two tests above. So those tests would fail if their names
        // were not resolved.
        ensure!(name_server.asked().contains(&"nobody.default.svc.cluster.local".to_owned()));
        Ok(())
    })
}

#[test]
fn it_checks_etcd_s_certificate_against_the_name() -> Result<()> {
    in_own_network(async || {
        let etcd = EtcdServer::start_with(EtcdOptions { tls: ClientTls::Server, ..EtcdOptions::default() }).await?;
        let root = EmptyRoot::with(&PodFiles {
            hosts: "127.0.0.1\tetcd.hosts".to_owned(),
            files: vec![("etc/bellwether/ca.crt", etcd.ca_file())],
            ..PodFiles::default()
        })?;
        let ca = ["--etcd-ca-file", "/etc/bellwether/ca.crt"];
        // The certificate is for localhost.
        sidecar(&root, &url("https", "localhost", &etcd), &ca)?.wait_until_leading()?;
        let sidecar = sidecar(&root, &url("https", "etcd.hosts", &etcd), &ca)?;
        sidecar.wait_for_log("--etcd-server-name")?;
        ensure!(sidecar.leader()?.0 == 503);
        Ok(())
    })
}
