//! Five sidecars of one election, and the three etcd members that they use.

use anyhow::Result;
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::{LeadingAnswer, SidecarGroup};
use support::{Moment, Proxy};

/// In the order of joining, which is also their order in the line.
const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// Three members with etcd's default timings: heartbeats every 100 ms, an election after 1 s without one. They do not
/// wait for the disk, which the members of all other tests keep busy. Killed processes lose no data by this, and the
/// tests do not measure the queue of the disk.
pub fn three_members() -> EtcdOptions {
    EtcdOptions { members: 3, arguments: vec!["--unsafe-no-fsync".to_owned()], ..EtcdOptions::default() }
}

/// A proxy in front of each member, and their URLs.
pub fn proxies(etcd: &EtcdCluster) -> Result<(Vec<Proxy>, Vec<String>)> {
    let to = |member| Proxy::start(etcd.client_address(member).parse()?);
    let proxies: Vec<Proxy> = (0..3).map(to).collect::<Result<_>>()?;
    let urls = proxies.iter().map(|proxy| format!("http://{}", proxy.address())).collect();
    Ok((proxies, urls))
}

/// Starts five sidecars. The first one leads.
pub fn five(endpoints: &[String], arguments: &[&[&str]]) -> Result<(SidecarGroup, LeadingAnswer)> {
    five_with_the_leader_behind(endpoints, endpoints, arguments)
}

/// Starts five sidecars. The first one leads, and reaches etcd through its own endpoints.
pub fn five_with_the_leader_behind(
    its_endpoints: &[String],
    endpoints: &[String],
    arguments: &[&[&str]],
) -> Result<(SidecarGroup, LeadingAnswer)> {
    let mut group = SidecarGroup::new(endpoints, arguments);
    group.join_through(NAMES[0], its_endpoints)?;
    let lead = group.wait_for_lead_of(NAMES[0], Moment::now())?;
    for name in &NAMES[1..] {
        group.join(name)?;
    }
    Ok((group, lead))
}
