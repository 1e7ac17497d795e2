//! What each loss costs: of the leader, of the store, of the deputy, and of two of them.

use std::fs;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};
use nix::sys::signal::Signal;
use serde_json::{Value, json};
use support::etcd::EtcdOptions;
use support::heartbeat::deputy_of;
use support::sidecar::{Lock, LockStore};
use support::{Moment, Sidecar, figure, wait_for, wait_until};
use tempfile::NamedTempFile;

use super::{Election, FAILOVER_TIME};

/// Longer than a promise and than the reconnect window.
const OUTAGE: Duration = FAILOVER_TIME.saturating_add(Duration::from_secs(2));

/// Three sidecars whose commands each add a line to the file when they start.
async fn three_with_commands(lock: Lock) -> Result<(Election, NamedTempFile)> {
    let (mut election, starts) = (Election::on(lock, None).await?, NamedTempFile::new()?);
    let script = format!("echo started with $BELLWETHER_SESSION_TTL >>{}; exec sleep 600", starts.path().display());
    for name in ["a", "b", "c"] {
        election.join(name, |options| options.executing(&["sh", "-c", &script]))?;
    }
    Ok((election, starts))
}

impl Election {
    fn status_of_store(&self) -> Result<String> {
        let mut status = Command::new(support::program());
        status.args(["status", "--election", "test", "--output", "json"]).args(self.store.arguments());
        Ok(String::from_utf8(status.output()?.stdout)?)
    }

    fn shows_the_deputy_and_never_the_key(&self) -> Result<()> {
        let (lead, deputy) = self.leader_and_deputy()?;
        let leader = &self.group.member(&lead.name)?.sidecar;
        ensure!(leader.metric("bellwether_deputy_state{state=\"same_machine\"}")? == Some(1.0));
        let stored = self.status_of_store()?;
        let shown = serde_json::from_str::<Value>(&stored)?["deputy"].clone();
        ensure!(shown == json!({"identity": deputy, "state": "same_machine"}), "{stored}");
        let outputs = [stored, leader.status()?.to_string(), leader.metrics()?, self.group.logs()].concat();
        let key = outputs.split(|letter: char| !letter.is_ascii_hexdigit()).find(|word| word.len() == 32);
        ensure!(key.is_none() && !outputs.contains("HeartbeatKey("), "{key:?} in {outputs}");
        Ok(())
    }

    /// The former leader must be able to lead again at once, although its lease has not ended.
    fn replaces_a_frozen_leader(&mut self) -> Result<()> {
        let ((lead, deputy), frozen) = (self.leader_and_deputy()?, Moment::now());
        self.group.sidecar(&lead.name)?.freeze()?;
        let next = self.group.wait_for_next_term(&lead)?;
        figure("a frozen leader is replaced after", format_args!("{:?}", next.sample.received.since(frozen)));
        ensure!(self.group.sidecar(&deputy)?.metric("bellwether_deputy_releases_total")? >= Some(1.0));
        self.group.sidecar(&lead.name)?.thaw()?;
        self.group.wait_for_log(&lead.name, "or its deputy has released it")?;
        self.group.elect(&lead.name).map(drop)
    }

    fn replaces_a_killed_leader(&mut self) -> Result<()> {
        let (lead, _) = self.leader_and_deputy()?;
        self.group.sidecar(&lead.name)?.kill9()?;
        self.group.wait_for_next_term(&lead)?;
        self.group.come_back(&lead.name)
    }

    fn replaces_a_killed_leader_whose_deputy_is_told_to_stop(&mut self) -> Result<()> {
        let (lead, deputy) = self.leader_and_deputy()?;
        self.group.sidecar(&lead.name)?.kill9()?;
        self.group.sidecar(&deputy)?.signal(Signal::SIGTERM)?;
        ensure!(self.group.wait_for_next_term(&lead)?.name != deputy);
        [lead.name, deputy].iter().try_for_each(|name| self.group.come_back(name))
    }

    fn leads_on_without_its_deputy(&mut self) -> Result<()> {
        let (lead, _) = self.leader_and_deputy()?;
        for signal in [Signal::SIGKILL, Signal::SIGTERM, Signal::SIGSTOP] {
            let (_, deputy) = self.leader_and_deputy()?;
            self.group.sidecar(&deputy)?.signal(signal)?;
            let leader = &self.group.member(&lead.name)?.sidecar;
            wait_for("another standby is the deputy", || Ok(deputy_of(leader)?.is_some_and(|next| next != deputy)))?;
            self.group.come_back(&deputy)?;
        }
        self.group.has_led_since(&lead)
    }

    fn leads_on_without_its_store(&mut self) -> Result<()> {
        let (lead, _) = self.leader_and_deputy()?;
        self.store.set_frozen(true)?;
        wait_until(Moment::now().after(OUTAGE));
        self.store.set_frozen(false)?;
        self.group.has_led_since(&lead)
    }

    async fn leads_on_while_its_store_restarts(&mut self) -> Result<()> {
        let (lead, _) = self.leader_and_deputy()?;
        self.store.kill()?;
        wait_until(Moment::now().after(OUTAGE));
        self.store.restart().await?;
        self.group.wait_for_renewals(&lead.name, 1)?;
        self.group.has_led_since(&lead)
    }

    /// The leader cannot dismiss a deputy that may be waiting to release the lock.
    fn stops_without_deputy_and_store(&mut self) -> Result<()> {
        let (lead, deputy) = self.leader_and_deputy()?;
        self.store.set_frozen(true)?;
        self.group.sidecar(&deputy)?.kill9()?;
        self.group.wait_for_log(&lead.name, "in jeopardy, because it could reach neither its deputy nor the store")?;
        self.group.nobody_led_since(Moment::now())?;
        self.store.set_frozen(false)?;
        ensure!(self.group.wait_for_lead_since(Moment::now())?.term == lead.term, "the term has ended");
        self.group.come_back(&deputy)
    }

    fn replaces_a_leader_that_was_lost_in_an_outage(&mut self) -> Result<()> {
        let (lead, _) = self.leader_and_deputy()?;
        self.store.set_frozen(true)?;
        self.group.sidecar(&lead.name)?.kill9()?;
        wait_until(Moment::now().after(OUTAGE));
        self.store.set_frozen(false)?;
        self.group.wait_for_next_term(&lead)?;
        self.group.come_back(&lead.name)
    }

    fn waits_for_the_lease_without_leader_and_deputy(&mut self) -> Result<()> {
        let (lead, deputy) = self.leader_and_deputy()?;
        self.group.sidecar(&lead.name)?.freeze()?;
        self.group.sidecar(&deputy)?.kill9()?;
        let lost = Moment::now();
        self.group.come_back(&deputy)?;
        wait_until(lost.after(OUTAGE));
        self.group.sidecar(&lead.name)?.kill9()?;
        self.group.nobody_led_since(lost)
    }
}

async fn a_lost_leader_is_replaced(lock: Lock) -> Result<()> {
    let (mut election, _starts) = three_with_commands(lock).await?;
    election.shows_the_deputy_and_never_the_key()?;
    election.replaces_a_frozen_leader()?;
    election.replaces_a_killed_leader()?;
    election.replaces_a_killed_leader_whose_deputy_is_told_to_stop()?;
    election.stops_without_deputy_and_store()?;
    election.replaces_a_leader_that_was_lost_in_an_outage()?;
    election.waits_for_the_lease_without_leader_and_deputy()?;
    election.group.end().map(drop)
}

async fn the_command_outlasts_deputies_and_outages(lock: Lock) -> Result<()> {
    let (mut election, starts) = three_with_commands(lock).await?;
    election.leads_on_without_its_deputy()?;
    election.leads_on_without_its_store()?;
    election.leads_on_while_its_store_restarts().await?;
    ensure!(fs::read_to_string(starts.path())? == "started with 15s\n", "{}", election.group.logs());
    election.group.end().map(drop)
}

#[tokio::test]
async fn in_etcd_the_deputy_releases_the_lock_of_a_killed_leader() -> Result<()> {
    let (mut election, _starts) = three_with_commands(Lock::Etcd).await?;
    election.replaces_a_killed_leader()?;
    election.group.end().map(drop)
}

#[tokio::test]
async fn a_standby_that_names_another_machine_replaces_a_deputy_on_the_leaders() -> Result<()> {
    let mut election = Election::on(Lock::Etcd, None).await?;
    for (name, machine) in [("a", "rack-1"), ("b", "rack-1"), ("c", "rack-2")] {
        election.join(name, |options| options.with(&["--machine", machine]))?;
        election.group.elect("a")?;
    }
    let leader = &election.group.member("a")?.sidecar;
    wait_for("c is the deputy", || Ok(deputy_of(leader)?.is_some_and(|deputy| deputy == "c")))
}

mod slow {
    use anyhow::Context as _;
    use etcd_client::Permission;
    use support::etcd::security::LOCK_KEY;
    use support::{Direction, Flow};

    use super::*;

    macro_rules! on_each_store {
        ($($story:ident),+) => {$(
            mod $story {
                on_each_store!($story: in_etcd Etcd, on_a_lease Lease, in_postgres Postgres);
            }
        )+};
        ($story:ident: $($name:ident $lock:ident),+) => {$(
            #[tokio::test]
            async fn $name() -> anyhow::Result<()> {
                super::$story(super::Lock::$lock).await
            }
        )+};
    }

    on_each_store!(
        a_lost_leader_is_replaced,
        a_leader_that_receives_nothing_is_replaced,
        the_command_outlasts_deputies_and_outages,
        a_stopping_deputy_releases_for_a_leader_without_the_store
    );

    async fn a_leader_that_receives_nothing_is_replaced(lock: Lock) -> Result<()> {
        let (mut election, to_store) = Election::of_three_with_a_proxy(lock).await?;
        let (lead, _) = election.leader_and_deputy()?;
        // A request that is still under way would hold back the dismissal.
        wait_until(Moment::now().after(Duration::from_secs(2)));
        to_store.set(Direction::ToClient, Flow::Silent);
        election.ports["a"].set(Direction::ToServer, Flow::Silent);
        election.group.wait_for_next_term(&lead)?;
        election.group.judge().map(drop)
    }

    async fn a_stopping_deputy_releases_for_a_leader_without_the_store(lock: Lock) -> Result<()> {
        let (mut election, to_store) = Election::of_three_with_a_proxy(lock).await?;
        let (lead, deputy) = election.leader_and_deputy()?;
        to_store.cut_and_refuse();
        election.group.sidecar(&deputy)?.signal(Signal::SIGTERM)?;
        ensure!(election.group.wait_for_next_term(&lead)?.name != deputy);
        election.group.judge().map(drop)
    }

    async fn three_in_a_full_etcd() -> Result<Election> {
        let etcd = EtcdOptions { quota_bytes: Some(4 << 20), ..EtcdOptions::fast() };
        let mut election = Election::in_store(LockStore::start_with(Lock::Etcd, etcd).await?, None);
        ["a", "b", "c"].into_iter().try_for_each(|name| election.join(name, |options| options))?;
        election.leader_and_deputy()?;
        election.store.etcd()?.fill_up().await?;
        Ok(election)
    }

    #[tokio::test]
    async fn in_a_full_etcd_the_leader_outlasts_its_deputy() -> Result<()> {
        let mut election = three_in_a_full_etcd().await?;
        let (lead, deputy) = election.leader_and_deputy()?;
        election.group.sidecar(&deputy)?.kill9()?;
        wait_until(Moment::now().after(OUTAGE));
        election.group.has_led_since(&lead)?;
        election.store.etcd()?.make_room().await?;
        election.leader_and_deputy()?;
        election.group.has_led_since(&lead)
    }

    /// Nobody could claim the lock after a release.
    #[tokio::test]
    async fn in_a_full_etcd_the_deputy_does_not_release_for_a_paused_leader() -> Result<()> {
        let mut election = three_in_a_full_etcd().await?;
        let (lead, _) = election.leader_and_deputy()?;
        election.group.sidecar(&lead.name)?.freeze()?;
        wait_until(Moment::now().after(OUTAGE));
        election.group.sidecar(&lead.name)?.thaw()?;
        ensure!(election.group.wait_for_lead_since(Moment::now())?.term == lead.term, "the term has ended");
        Ok(())
    }

    /// The kernel of a frozen leader still accepts connections.
    #[tokio::test]
    async fn a_standby_warns_of_a_frozen_leader_whose_deputy_is_lost() -> Result<()> {
        let mut election = Election::on(Lock::Etcd, None).await?;
        ["a", "b", "c"].into_iter().try_for_each(|name| election.join(name, |options| options))?;
        let (lead, deputy) = election.leader_and_deputy()?;
        let third =
            ["a", "b", "c"].into_iter().find(|name| *name != lead.name && *name != deputy).context("no third")?;
        election.group.sidecar(&lead.name)?.freeze()?;
        election.group.sidecar(&deputy)?.kill9()?;
        election.group.wait_for_log(third, "the other side does not answer").map(drop)
    }

    #[tokio::test]
    async fn a_standby_warns_if_its_role_in_etcd_could_not_release() -> Result<()> {
        let mut election = Election::on(Lock::Etcd, None).await?;
        let etcd = election.store.etcd_mut()?;
        etcd.add_user("a", "secret", LOCK_KEY).await?;
        etcd.add_user("b", "secret", &format!("{LOCK_KEY}/candidates/b")).await?;
        for permission in [Permission::read_write(LOCK_KEY), Permission::read(LOCK_KEY).with_prefix()] {
            etcd.any_client().await?.role_grant_permission("b", permission).await?;
        }
        etcd.enable_auth().await?;
        for name in ["a", "b"] {
            let user = ["--etcd-user", name, "--keepalive-interval", "500ms"];
            election.join(name, |options| options.with(&user).with_env("BELLWETHER_ETCD_PASSWORD", "secret"))?;
            election.group.wait_for_lead_since(Moment::now())?;
        }
        election.group.wait_for_log("b", "may not write all keys below")?;
        election.leader_and_deputy()?;
        let log = election.group.sidecar("a")?.log();
        ensure!(!log.iter().any(|line| line.contains("may not write")), "{log:#?}");
        let read_only = Permission::read(LOCK_KEY).with_prefix();
        election.store.etcd()?.any_client().await?.role_grant_permission("a", read_only).await?;
        election.group.wait_for_log("a", "may not write all keys below").map(drop)
    }

    /// The pause is longer than a promise and a standby's wait for a receipt together. The deputy must keep its connection.
    #[tokio::test]
    async fn a_paused_leader_goes_on_while_the_store_is_down() -> Result<()> {
        let mut election = Election::on(Lock::Etcd, None).await?;
        ["a", "b"].into_iter().try_for_each(|name| election.join(name, |options| options))?;
        let (lead, _) = election.leader_and_deputy()?;
        election.store.kill()?;
        election.group.sidecar(&lead.name)?.freeze()?;
        wait_until(Moment::now().after(FAILOVER_TIME * 4));
        election.group.sidecar(&lead.name)?.thaw()?;
        ensure!(election.group.wait_for_lead_since(Moment::now())?.term == lead.term, "the term has ended");
        Ok(())
    }

    /// The proxy still takes all bytes, so the kernel sees no fault.
    #[tokio::test]
    async fn a_dismissed_deputy_replaces_a_connection_that_a_proxy_has_stalled() -> Result<()> {
        let mut election = Election::on(Lock::Postgres, None).await?;
        ["a", "b"].into_iter().try_for_each(|name| election.join(name, |options| options))?;
        let (lead, deputy) = election.leader_and_deputy()?;
        let standby = &election.group.member(&deputy)?.sidecar;
        wait_for("the deputy has read its name", || {
            Ok(standby.request("GET", "/status", &[])?.json()["deputy"]["identity"].is_string())
        })?;
        let port = &election.ports[&lead.name];
        let before = port.accepted();
        port.black_hole();
        wait_for("the standby connects again", || Ok(port.accepted() > before))
    }

    #[tokio::test]
    async fn a_rollout_that_turns_the_deputy_on_says_what_does_not_count_yet() -> Result<()> {
        let mut election = Election::on(Lock::Postgres, None).await?;
        let (mut old, _) = Sidecar::start_leader(&election.store.sidecar("old").with(&["--lease-ttl", "1m"]))?;
        election.join("a", |options| options)?;
        election.group.wait_for_log("a", "the leader old has no --failover-time")?;
        old.signal(Signal::SIGTERM)?;
        old.wait_exit()?;
        election.group.wait_for_log("a", "this leader keeps to 1m for")?;
        old.restart()?;
        election.group.sidecar("a")?.signal(Signal::SIGTERM)?;
        old.wait_for_log("a slow restart of PostgreSQL costs 10m").map(drop)
    }

    #[tokio::test]
    async fn a_blocked_port_is_reported_on_both_sides_and_costs_no_leader() -> Result<()> {
        let mut election = Election::on(Lock::Etcd, None).await?;
        election.join("a", |options| options)?;
        let lead = election.group.elect("a")?;
        election.ports["a"].cut_and_refuse();
        election.join("b", |options| options)?;
        election.group.wait_for_log("a", "this leader has had no deputy")?;
        election.group.wait_for_log("b", "cannot reach its heartbeat port")?;
        ensure!(election.group.sidecar("a")?.metric("bellwether_deputy_state{state=\"missing\"}")? == Some(1.0));
        ensure!(election.status_of_store()?.contains("\"missing\""));
        election.ports["a"].heal();
        election.leader_and_deputy()?;
        election.group.has_led_since(&lead)
    }
}
