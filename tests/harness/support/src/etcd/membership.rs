//! Members that join, leave, lose their data or transfer the leadership, and the maintenance of their stores.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, Client, DeleteOptions, MemberAddOptions};
use tokio::time::timeout;

use super::{EtcdCluster, MemberProcess};
use crate::Wait;
use crate::lab::Host;

/// How long one member may take for a request before the next one gets it. If no member answers in time, all get more
/// time: a machine that is busy for some seconds is no fault.
const ASK_NEXT_AFTER: [Duration; 3] = [Duration::from_secs(1), Duration::from_secs(5), Duration::from_secs(25)];
/// The prefix of the keys that fill a store.
const STUFFING: &str = "/stuffing/";
/// The size of one value: etcd accepts no request above 1.5 MiB.
const STUFFING_BYTES: usize = 512 * 1024;
/// More values than fit into any quota that a test sets.
const STUFFING_KEYS_MAX: usize = 256;

impl EtcdCluster {
    /// How many members there have ever been. The number of each is below this.
    pub fn size(&self) -> usize {
        self.members.len()
    }

    /// The host of a member, in a lab.
    #[must_use]
    pub fn host(&self, member: usize) -> Option<&Host> {
        self.members[member].host.as_ref()
    }

    /// Sends a request to the running members, one after the other, until one answers it. A member may carry out a
    /// request whose answer is late, so the request must be safe to repeat.
    ///
    /// # Errors
    /// When none does, with the last error.
    pub async fn ask<T>(&self, question: impl AsyncFn(Client) -> Result<T>) -> Result<T> {
        let mut failure = anyhow!("no member is running");
        for ask_next_after in ASK_NEXT_AFTER {
            let mut is_any_late = false;
            for member in (0..self.members.len()).filter(|member| self.members[*member].process.is_some()) {
                let answer = async { question(self.client(member).await?).await };
                match timeout(ask_next_after, answer).await {
                    Ok(Ok(answer)) => return Ok(answer),
                    Ok(Err(error)) => failure = error.context(format!("etcd-{member}")),
                    Err(_elapsed) => {
                        is_any_late = true;
                        failure = anyhow!("etcd-{member} does not answer within {ask_next_after:?}");
                    }
                }
            }
            if !is_any_late {
                break;
            }
        }
        Err(failure)
    }

    /// The id that the cluster knows a member by.
    async fn id_of(&self, member: usize) -> Result<u64> {
        let url = self.members[member].peer_url();
        let known = self.ask(async |mut client| Ok(client.member_list().await?)).await?;
        let found = known.members().iter().find(|known| known.peer_urls().contains(&url));
        Ok(found.with_context(|| format!("the cluster has no member at {url}"))?.id())
    }

    /// Adds a member without a vote, and starts it. Returns its number and its id.
    ///
    /// # Errors
    /// When the cluster has no quorum, or the new member does not start.
    pub async fn add_learner(&mut self, host: Option<&Host>) -> Result<(usize, u64)> {
        ensure!(
            host.is_some() != self.options.hosts.is_empty(),
            "either all members or none must be on hosts of a lab"
        );
        self.members.push(MemberProcess::new(host.cloned())?);
        let member = self.members.len() - 1;
        let id = self.join(member, None).await?;
        Ok((member, id))
    }

    /// Gives a learner a vote, and waits until all members answer.
    pub async fn promote(&mut self, id: u64) -> Result<()> {
        // etcd refuses this until the member has caught up.
        until_accepted(|| self.give_vote(id)).await?;
        self.wait_until_ready().await
    }

    /// Removes a member from the cluster, ends it and deletes its data. Its number stays unused.
    ///
    /// # Errors
    /// When the cluster has no quorum.
    pub async fn remove_member(&mut self, member: usize) -> Result<()> {
        let id = self.id_of(member).await?;
        until_accepted(|| self.take_out(id)).await?;
        self.kill(member);
        Ok(fs::remove_dir_all(self.data_directory(member))?)
    }

    /// A member loses its disk: it is killed, and its data is deleted. Then the operator removes it from the cluster
    /// and adds it again, with the same name and address.
    ///
    /// # Errors
    /// When the others have no quorum, or it does not catch up in time.
    pub async fn wipe_member(&mut self, member: usize) -> Result<()> {
        let id = self.id_of(member).await?;
        self.kill(member);
        fs::remove_dir_all(self.data_directory(member))?;
        // etcd refuses this while the members that are left are not well connected.
        until_accepted(|| self.take_out(id)).await?;
        let new_id = self.join(member, Some(id)).await?;
        self.promote(new_id).await
    }

    /// Starts a member as a learner, and returns its id. `gone` is the id that it had before.
    async fn join(&mut self, member: usize, gone: Option<u64>) -> Result<u64> {
        let url = self.members[member].peer_url();
        let known = until_accepted(|| self.announce(&url, gone)).await?;
        let is_new = |known: &&etcd_client::Member| known.peer_urls().contains(&url) && Some(known.id()) != gone;
        let id = known.iter().find(is_new).context("the added member is not in the list")?.id();
        // The new member has no name yet: it brings its name when it starts.
        let cluster = known.iter().flat_map(|known| {
            let name = if known.id() == id { format!("etcd-{member}") } else { known.name().to_owned() };
            known.peer_urls().iter().map(move |url| format!("{name}={url}"))
        });
        self.members[member].joined = Some(cluster.collect::<Vec<_>>().join(","));
        self.restart(member)?;
        Ok(id)
    }

    /// Adds a learner with this address, unless an earlier attempt has done it and its answer was lost. Returns all
    /// members.
    async fn announce(&self, url: &str, gone: Option<u64>) -> Result<Vec<etcd_client::Member>> {
        self.ask(async |mut client| {
            let known = client.member_list().await?;
            let here = |known: &etcd_client::Member| known.peer_urls().iter().any(|it| it == url);
            if known.members().iter().any(|known| here(known) && Some(known.id()) != gone) {
                return Ok(known.members().to_vec());
            }
            let learner = MemberAddOptions::new().with_is_learner();
            Ok(client.member_add([url], Some(learner)).await?.member_list().to_vec())
        })
        .await
    }

    async fn give_vote(&self, id: u64) -> Result<()> {
        self.ask(async |mut client| {
            let known = client.member_list().await?;
            if known.members().iter().any(|known| known.id() == id && !known.is_learner()) {
                return Ok(());
            }
            client.member_promote(id).await?;
            Ok(())
        })
        .await
    }

    /// Removes a member, unless an earlier attempt has done it and its answer was lost.
    async fn take_out(&self, id: u64) -> Result<()> {
        self.ask(async |mut client| {
            let known = client.member_list().await?;
            if known.members().iter().any(|known| known.id() == id) {
                client.member_remove(id).await?;
            }
            Ok(())
        })
        .await
    }

    /// Makes the cluster's leader transfer the leadership to another member.
    ///
    /// # Errors
    /// When there is no leader, or the transfer fails.
    pub async fn move_leader(&self, to: usize) -> Result<()> {
        let id = self.id_of(to).await?;
        let leader = self.wait_for_leader().await?;
        if leader != to {
            self.client(leader).await?.move_leader(id).await?;
        }
        Ok(())
    }

    /// Transfers the leadership to the next member, which begins a new raft term.
    pub async fn move_leader_on(&self) -> Result<()> {
        self.move_leader((self.wait_for_leader().await? + 1) % self.members.len()).await
    }

    /// Restarts the leader, so that a new raft term begins also in a cluster of one member.
    pub async fn hold_election(&mut self) -> Result<()> {
        let leader = self.wait_for_leader().await?;
        self.kill(leader);
        self.restart(leader)?;
        self.wait_until_ready().await
    }

    /// Makes a member rewrite its store without the space that compaction has freed. It answers no requests meanwhile.
    pub async fn defragment(&self, member: usize) -> Result<()> {
        self.client(member).await?.defragment().await?;
        Ok(())
    }

    /// Fills the store until it accepts no more and raises the NOSPACE alarm. Needs a quota.
    ///
    /// # Errors
    /// When it accepts everything, or refuses for another reason.
    pub async fn fill_up(&self) -> Result<()> {
        ensure!(self.options.quota_bytes.is_some(), "a store without a quota cannot be filled");
        let piece = vec![b'x'; STUFFING_BYTES];
        for number in 0..STUFFING_KEYS_MAX {
            let key = format!("{STUFFING}{number}");
            let put = self.ask(async |mut client| Ok(client.put(key.as_str(), piece.clone(), None).await?)).await;
            match put {
                Ok(_) => {}
                Err(error) if format!("{error:#}").contains("space exceeded") => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        Err(anyhow!("{STUFFING_KEYS_MAX} values of {STUFFING_BYTES} bytes have not filled the store"))
    }

    /// What an operator does about NOSPACE: deletes the filling, compacts, defragments each member, disarms the alarm.
    pub async fn make_room(&self) -> Result<()> {
        let all = DeleteOptions::new().with_prefix();
        let deleted = self.ask(async |mut client| Ok(client.delete(STUFFING, Some(all.clone())).await?)).await?;
        let revision = deleted.header().context("an answer without a header")?.revision();
        self.compact(revision).await?;
        for member in (0..self.members.len()).filter(|member| self.members[*member].process.is_some()) {
            self.defragment(member).await?;
        }
        // Another member may raise the alarm once more before it knows about the free space.
        let accepts = async || {
            self.disarm().await?;
            Ok(self.ask(async |mut client| Ok(client.put(STUFFING, "", None).await?)).await.is_ok())
        };
        Wait::SELDOM.until_async("the store accepts writes when there is space", accepts).await
    }

    /// Disarms the alarms. Each member has one of its own.
    async fn disarm(&self) -> Result<()> {
        self.ask(async |mut client| {
            let raised = client.alarm(AlarmAction::Get, AlarmType::Nospace, None).await?;
            for alarm in raised.alarms() {
                let mut whose = AlarmOptions::new();
                whose.with_member(alarm.member_id());
                client.alarm(AlarmAction::Deactivate, alarm.alarm(), Some(whose)).await?;
            }
            Ok(())
        })
        .await
    }
}

/// Repeats a request until it is accepted.
async fn until_accepted<T>(ask: impl AsyncFn() -> Result<T>) -> Result<T> {
    Wait::SELDOM.ok_async("etcd accepts the request", ask).await
}
