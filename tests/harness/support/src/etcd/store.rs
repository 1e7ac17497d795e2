//! What a test itself does with the data in a cluster.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use etcd_client::{Certificate, Client, ConnectOptions, Identity, Permission, PermissionType, TlsOptions};
use tokio::time::timeout;

use super::{EtcdCluster, ON_ETCD};
use crate::secrets;

/// How long a connection to a member may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a member may take to say who leads. A frozen one says nothing, and the caller asks again in any case.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a request may take. etcd itself gives up most requests after 5 s and two election timeouts. To compact or
/// defragment on a slow disk takes longer. A request to a frozen member, which would never answer, ends here.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

impl EtcdCluster {
    /// The member that leads the cluster, if the running ones agree on one.
    pub async fn leader(&self) -> Result<Option<usize>> {
        let mut leaders = Vec::new();
        let mut ids = Vec::new();
        for member in 0..self.members.len() {
            if self.members[member].process.is_none() {
                continue;
            }
            let status = async { anyhow::Ok(self.client(member).await?.status().await?) };
            if let Ok(Ok(status)) = timeout(STATUS_TIMEOUT, status).await {
                ids.push((member, status.header().map(etcd_client::ResponseHeader::member_id)));
                leaders.push(status.leader());
            }
        }
        ensure!(!leaders.is_empty(), "no member answers");
        if leaders.iter().any(|leader| *leader != leaders[0]) {
            return Ok(None);
        }
        Ok(ids.into_iter().find(|(_, id)| *id == Some(leaders[0])).map(|(member, _)| member))
    }

    /// Waits until the running members agree on a leader.
    pub async fn wait_for_leader(&self) -> Result<usize> {
        ON_ETCD.ok_async("the members agree on a leader", async || self.leader().await?.context("they do not")).await
    }

    pub async fn version(&self) -> Result<String> {
        self.ask(async |mut client| Ok(client.status().await?.version().to_owned())).await
    }

    /// Whether, in this etcd, a leader that was replaced while its disk stalled renews and revokes leases as if
    /// it still led. Fixed in 3.4.31 and 3.5.13.
    pub async fn trusts_a_stalled_leader(&self) -> Result<bool> {
        self.is_before([31, 13, 0]).await
    }

    /// Whether a former leader of this etcd can serve a linearizable read. Fixed in 3.4.42, 3.5.28 and 3.6.9.
    pub async fn serves_stale_reads(&self) -> Result<bool> {
        self.is_before([42, 28, 9]).await
    }

    /// Takes the patch numbers of a fix in 3.4, 3.5 and 3.6.
    async fn is_before(&self, patches: [usize; 3]) -> Result<bool> {
        let version = self.version().await?;
        let mut numbers = version.split('.').skip(1).map(str::parse::<usize>);
        let (Some(Ok(minor)), Some(Ok(patch))) = (numbers.next(), numbers.next()) else {
            bail!("not a version: {version}")
        };
        Ok(patches.get(minor.saturating_sub(4)).is_some_and(|fixed| patch < *fixed))
    }

    /// A client of one member, as root if authentication is enabled. Its requests fail after half a minute.
    pub async fn client(&self, member: usize) -> Result<Client> {
        let mut options = ConnectOptions::new().with_connect_timeout(CONNECT_TIMEOUT).with_timeout(REQUEST_TIMEOUT);
        if let Some(authority) = &self.authority {
            let identity = Identity::from_pem(fs::read(self.client_cert_file())?, fs::read(self.client_key_file())?);
            options = options.with_tls(
                TlsOptions::new()
                    .ca_certificate(Certificate::from_pem(&authority.cert_pem))
                    .identity(identity)
                    .domain_name("localhost"),
            );
        }
        if let Some((user, password)) = &self.root {
            options = options.with_user(user, password);
        }
        Ok(Client::connect([self.endpoint(member)], Some(options)).await?)
    }

    /// A client of the first member that answers a linearizable read. A member that is frozen or cut off does not, nor
    /// does a learner. A write through this client is sent only once, so it cannot be carried out twice.
    ///
    /// # Errors
    /// When none does, with the last error.
    pub async fn any_client(&self) -> Result<Client> {
        self.ask(async |mut client| {
            client.get("ready", None).await?;
            Ok(client)
        })
        .await
    }

    /// Puts a key, attached to `lease` when that is not 0. Returns the store's revision.
    pub async fn put(&self, key: &str, value: &str, lease: i64) -> Result<i64> {
        let options = etcd_client::PutOptions::new().with_lease(lease);
        let response = self.any_client().await?.put(key, value, Some(options)).await?;
        revision(response.header())
    }

    /// A key's value.
    pub async fn get(&self, key: &str) -> Result<Option<String>> {
        Ok(self.get_kv(key).await?.map(|kv| String::from_utf8_lossy(kv.value()).into_owned()))
    }

    /// Raises or disarms the CORRUPT alarm.
    pub async fn set_corrupt(&self, is_corrupt: bool) -> Result<()> {
        let mut operator = self.client(0).await?;
        let mut of_member = etcd_client::AlarmOptions::new();
        of_member.with_member(operator.status().await?.header().context("an answer without a header")?.member_id());
        let action = if is_corrupt { etcd_client::AlarmAction::Activate } else { etcd_client::AlarmAction::Deactivate };
        Ok(operator.alarm(action, etcd_client::AlarmType::Corrupt, Some(of_member)).await.map(drop)?)
    }

    /// A key with its revisions and lease.
    pub async fn get_kv(&self, key: &str) -> Result<Option<etcd_client::KeyValue>> {
        Ok(self.any_client().await?.get(key, None).await?.take_kvs().into_iter().next())
    }

    /// The keys that begin with this text.
    pub async fn keys_below(&self, prefix: &str) -> Result<Vec<etcd_client::KeyValue>> {
        let options = etcd_client::GetOptions::new().with_prefix();
        self.ask(async |mut client| Ok(client.get(prefix, Some(options.clone())).await?.take_kvs())).await
    }

    /// Waits until this key has another lease.
    ///
    /// # Errors
    /// When it keeps its lease, or is deleted.
    pub async fn wait_for_move(&self, key: &etcd_client::KeyValue) -> Result<()> {
        let name = key.key_str()?;
        let has_moved = async || {
            let now = self.ask(async |mut client| Ok(client.get(name, None).await?.take_kvs().pop())).await?;
            let same = now.filter(|now| now.create_revision() == key.create_revision());
            Ok(same.with_context(|| format!("{name} was deleted"))?.lease() != key.lease())
        };
        ON_ETCD.until_async(&format!("{name} has another lease"), has_moved).await
    }

    /// Deletes a key. Returns the store's revision.
    pub async fn delete(&self, key: &str) -> Result<i64> {
        revision(self.any_client().await?.delete(key, None).await?.header())
    }

    pub async fn revoke(&self, lease: i64) -> Result<()> {
        self.any_client().await?.lease_revoke(lease).await?;
        Ok(())
    }

    /// Removes the history before this revision.
    pub async fn compact(&self, revision: i64) -> Result<()> {
        let options = etcd_client::CompactionOptions::new().with_physical();
        self.any_client().await?.compact(revision, Some(options)).await?;
        Ok(())
    }

    /// The store's revision now.
    pub async fn revision(&self) -> Result<i64> {
        revision(self.any_client().await?.get("revision", None).await?.header())
    }

    /// Switches authentication on, with a root user that this cluster's own clients use from now on.
    pub async fn enable_auth(&mut self) -> Result<()> {
        let root = ("root".to_owned(), "root-password".to_owned());
        let mut client = self.any_client().await?;
        client.user_add(root.0.as_str(), root.1.as_str(), None).await?;
        client.role_add("root").await?;
        client.user_grant_role("root", "root").await?;
        client.auth_enable().await?;
        self.root = Some(root);
        Ok(())
    }

    /// Adds a user that may read and write the keys that start with `prefix`.
    pub async fn add_user(&self, user: &str, password: &str, prefix: &str) -> Result<()> {
        secrets::keep(password);
        let mut client = self.any_client().await?;
        client.user_add(user, password, None).await?;
        client.role_add(user).await?;
        let permission = Permission::new(PermissionType::Readwrite, prefix).with_prefix();
        client.role_grant_permission(user, permission).await?;
        client.user_grant_role(user, user).await?;
        Ok(())
    }

    /// Sets a user's password, and makes etcd forget the user's tokens.
    pub async fn change_password(&self, user: &str, password: &str) -> Result<()> {
        secrets::keep(password);
        self.any_client().await?.user_change_password(user, password).await?;
        Ok(())
    }
}

fn revision(header: Option<&etcd_client::ResponseHeader>) -> Result<i64> {
    Ok(header.context("an answer without a header")?.revision())
}
