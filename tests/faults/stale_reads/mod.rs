//! A former leader of etcd that serves a linearizable read (etcd issue 20418), and the price of the protection.
//!
//! The etcd of the run decides what the tests expect. Debian's has the bug, and `ETCD=etcd-3.6` has not.

mod peer_links;
mod price;

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::etcd::{EtcdCluster, EtcdOptions};
use support::group::SidecarGroup;
use support::judged::{Trial, until_judged};
use support::{Moment, figure, skip};
use tokio::time::{sleep, timeout};

use self::peer_links::{Message, PeerLinks};

const CONTROL: &str = "confirm-by-read";

const fn millis(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Makes `leader` serve the reads that it receives in the next 12 s, long after the followers have replaced it.
async fn serve_stale_reads(etcd: &EtcdCluster, links: &PeerLinks, leader: usize, followers: [usize; 2]) -> Result<()> {
    let (from_leader, to_leader) =
        (followers.map(|it| links.link(leader, it)), followers.map(|it| links.link(it, leader)));
    // A follower gets no response to its request for the read index, so it repeats the request with the same id.
    let mut reader = etcd.client(followers[0]).await?;
    reader.get("any", None).await?;
    links.hold(&from_leader);
    ensure!(timeout(millis(50), reader.get("any", None)).await.is_err(), "the links are not held");
    // Both followers acknowledge heartbeats with that id, but none of this arrives yet.
    links.hold(&to_leader);
    links.release(&from_leader);
    sleep(millis(350)).await;
    links.hold(&from_leader);
    // The leader counts time in ticks, so it misses its replacement. In between, it acknowledges keep-alives.
    for _ in 0..3 {
        etcd.freeze(leader)?;
        sleep(millis(4000)).await;
        links.deliver_one_byte(&to_leader);
        etcd.thaw(leader)?;
        sleep(millis(40)).await;
    }
    // A repeated request queues up behind the new reads, and an old acknowledgement releases them all.
    for _ in 0..3 {
        links.deliver_up_to(to_leader[0], Message::ReadIndex);
        sleep(millis(20)).await;
        links.deliver_up_to(to_leader[1], Message::HeartbeatResponse);
        sleep(millis(70)).await;
    }
    etcd.freeze(leader)
}

/// Two elections with the default timings share the fault. The control shows whether etcd has served a stale read.
async fn trial() -> Result<Trial> {
    let links = PeerLinks::start(3)?;
    let options = EtcdOptions { members: 3, proxied_peers: links.peers.clone(), ..EtcdOptions::default() };
    let etcd = EtcdCluster::start(options).await?;
    let leader = etcd.wait_for_leader().await?;
    let followers = [1, 2].map(|step| (leader + step) % 3);
    let mut groups = Vec::new();
    for control in [None, Some(CONTROL)] {
        let group = SidecarGroup::new(&[], &[]).polled_every(millis(20));
        let mut group = group.in_election(control.unwrap_or("protected")).without(control);
        group.join_through("old", &[etcd.endpoint(leader)])?;
        group.join_through("heir", &[etcd.endpoint(followers[1])])?;
        group.elect("old")?;
        groups.push(group);
    }
    // No read of a sidecar is under way when the fault begins.
    sleep(millis(1000)).await;
    let began = Moment::now();
    serve_stale_reads(&etcd, &links, leader, followers).await?;
    for group in &groups {
        let lead = group.wait_for_lead_of("heir", began)?;
        group.wait_for_not_leading("old", lead.sample.received)?;
    }
    let control = groups.pop().context("the control is last")?.end_without_judgement();
    figure("a former leader of etcd serves reads, with the control", &control);
    for group in groups {
        figure("a former leader of etcd serves reads, every protection", group.end()?);
    }
    let undecided = || Trial::Undecided("the stale read has confirmed no renewal".to_owned());
    Ok(if control.overlaps.is_empty() { undecided() } else { Trial::Shown })
}

mod soak {
    use super::*;

    #[tokio::test]
    async fn a_stale_read_makes_two_leaders_only_if_it_may_confirm_a_renewal() -> Result<()> {
        if !cfg!(feature = "sabotage") || !crate::fixture::one_member().await?.serves_stale_reads().await? {
            return skip("this needs the controls, and an etcd that serves stale reads");
        }
        until_judged(trial).await
    }
}
