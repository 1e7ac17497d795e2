//! The store of any kind of lock, and the flags with which Bellwether uses it.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use etcd_client::GetOptions;
use serde_json::Value;
use strum::{Display, EnumString};
use tempfile::TempDir;

use super::SidecarOptions;
use crate::etcd::security::LOCK_KEY;
use crate::etcd::{EtcdOptions, EtcdServer};
use crate::kubernetes::{ApiServer, Content, PodSecurity};
use crate::postgres::{self, Postgres};
use crate::{Proxy, program};

/// The record of the election `test` in the folder of a file lock.
const RECORD: &str = "default.test.json";

/// A value of `--lock`.
#[derive(Clone, Copy, Debug, Display, EnumString, PartialEq, Eq)]
#[strum(serialize_all = "lowercase")]
pub enum Lock {
    File,
    /// A row in PostgreSQL.
    Postgres,
    /// A queue of keys in etcd.
    Queue,
    /// One key in etcd.
    Etcd,
    /// A Lease object.
    Lease,
}

impl Lock {
    pub const ALL: [Self; 5] = [Self::File, Self::Postgres, Self::Queue, Self::Etcd, Self::Lease];

    /// Its store, for a sentence.
    #[must_use]
    pub const fn store(self) -> &'static str {
        match self {
            Self::File => "a file",
            Self::Postgres => "PostgreSQL",
            Self::Queue | Self::Etcd => "etcd",
            Self::Lease => "kube-apiserver",
        }
    }
}

enum Server {
    None,
    Postgres(Box<Postgres>),
    Etcd(Box<EtcdServer>),
    Kubernetes(Box<ApiServer>),
}

/// A new, empty store. Dropping it stops its server and removes its data.
pub struct LockStore {
    server: Server,
    arguments: Vec<String>,
    pub(super) folder: TempDir,
}

impl LockStore {
    /// A file lock, with a `--lock-dir` of its own.
    pub fn file() -> Result<Self> {
        let store = Self::without_server(Lock::File)?;
        let folder = store.lock_dir();
        // In a container, a job that has to create its folder prints a warning.
        fs::create_dir(&folder)?;
        Ok(store.with("--lock-dir", folder.display()))
    }

    /// Starts the server that this lock needs.
    pub async fn start(lock: Lock) -> Result<Self> {
        Self::start_with(lock, EtcdOptions::fast()).await
    }

    /// The same with these options for the locks in etcd.
    pub async fn start_with(lock: Lock, etcd: EtcdOptions) -> Result<Self> {
        let store = Self::without_server(lock)?;
        Ok(match lock {
            Lock::File => Self::file()?,
            Lock::Postgres => {
                let (server, password) = (Postgres::start()?, store.path("password"));
                fs::write(&password, postgres::PASSWORD)?;
                let store = store.with("--postgres-url", server.url());
                let store = store.with("--postgres-password-file", password.display());
                Self { server: Server::Postgres(server.into()), ..store }
            }
            Lock::Queue | Lock::Etcd => {
                let server = EtcdServer::start_with(etcd).await?;
                let store = store.with("--etcd-endpoints", server.endpoint());
                Self { server: Server::Etcd(server.into()), ..store }
            }
            Lock::Lease => {
                let server = ApiServer::start()?;
                let store = store.with("--kubeconfig", server.admin_kubeconfig().display());
                let store =
                    store.with("--namespace", server.admin().create_namespace("lock", PodSecurity::Privileged)?);
                Self { server: Server::Kubernetes(server.into()), ..store }
            }
        })
    }

    fn without_server(lock: Lock) -> Result<Self> {
        let folder = TempDir::with_prefix("bellwether-lock-")?;
        Ok(Self { server: Server::None, arguments: Vec::new(), folder }.with("--lock", lock))
    }

    fn with(mut self, flag: &str, value: impl std::fmt::Display) -> Self {
        self.arguments.extend([flag.to_owned(), value.to_string()]);
        self
    }

    /// The folder of a file lock.
    pub fn lock_dir(&self) -> PathBuf {
        self.path("locks")
    }

    /// The flags that name this store, for `run`, `exec`, `once` and `status`. They need no environment.
    #[must_use]
    pub fn arguments(&self) -> Vec<&str> {
        self.arguments.iter().map(String::as_str).collect()
    }

    /// A new proxy to the server, and the flags that name the store behind it.
    ///
    /// # Errors
    /// When there is no server.
    pub fn behind_proxy(&self) -> Result<(Vec<String>, Proxy)> {
        let server = match &self.server {
            Server::None => bail!("a file has no server"),
            Server::Postgres(server) => server.address(),
            Server::Etcd(server) => server.client_address(0).parse()?,
            Server::Kubernetes(server) => server.address(),
        };
        let proxy = Proxy::start(server)?;
        let redirect = |text: &str| text.replace(&server.to_string(), &proxy.address().to_string());
        let mut arguments: Vec<String> = self.arguments.iter().map(|argument| redirect(argument)).collect();
        if let Some(kubeconfig) = arguments.iter_mut().skip_while(|flag| *flag != "--kubeconfig").nth(1) {
            let copy = self.path(&format!("kubeconfig-{}", proxy.address().port()));
            fs::write(&copy, redirect(&fs::read_to_string(&kubeconfig)?))?;
            *kubeconfig = copy.display().to_string();
        }
        Ok((arguments, proxy))
    }

    /// A sidecar of the election `test` in this store.
    #[must_use]
    pub fn sidecar(&self, identity: &str) -> SidecarOptions {
        self.sidecar_of(program(), identity)
    }

    /// The same with another program than the one under test.
    #[must_use]
    pub fn sidecar_of(&self, binary: impl AsRef<Path>, identity: &str) -> SidecarOptions {
        SidecarOptions::of(binary, identity, &[]).with(&self.arguments())
    }

    /// The file lock's record of the election `test`. `None`: no candidate has written it yet.
    pub fn record(&self) -> Result<Option<Value>> {
        match fs::read(self.lock_dir().join(RECORD)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            read => Ok(Some(serde_json::from_slice(&read?)?)),
        }
    }

    /// Whether that record names a holder. It still names one that has died without a release.
    ///
    /// # Errors
    /// When there is no record.
    pub fn is_held(&self) -> Result<bool> {
        Ok(self.record()?.context("the lock has no file")?["holder"].is_string())
    }

    /// Empties the holder in the record of this election and changes nothing else, as an operator would.
    ///
    /// # Errors
    /// When the lock is in etcd, or the store refuses.
    pub fn empty_holder(&self, election: &str) -> Result<()> {
        match &self.server {
            Server::None => {
                let (path, new) = (self.lock_dir().join(format!("default.{election}.json")), self.path("record.new"));
                let mut record: Value = serde_json::from_slice(&fs::read(&path)?)?;
                record["holder"] = Value::Null;
                fs::write(&new, record.to_string())?;
                Ok(fs::rename(new, path)?)
            }
            Server::Postgres(server) => {
                server.sql(&format!("UPDATE bellwether SET holder = NULL WHERE election = '{election}'")).map(drop)
            }
            Server::Etcd(_) => bail!("a lock in etcd has no record"),
            Server::Kubernetes(server) => {
                let namespace = self.arguments.last().context("the last argument is the namespace")?;
                let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases/{election}");
                let change = serde_json::json!({"spec": {"holderIdentity": null}});
                server.admin().patch(&path, Content::MergePatch, &change)?.ok().map(drop)
            }
        }
    }

    /// The sorted names of all records of named locks in the election `test`, without those that stay for ever.
    pub async fn records_of_locks(&self) -> Result<Vec<String>> {
        let mut names: Vec<String> = match &self.server {
            Server::None => {
                let folder = self.lock_dir().join("default.test.locks");
                let entries = fs::read_dir(&folder)?.chain(fs::read_dir(folder.join("waiters")).into_iter().flatten());
                let names = entries.map(|entry| Ok(entry?.file_name().display().to_string()));
                names
                    .collect::<Result<Vec<_>>>()?
                    .into_iter()
                    .filter(|name| !["keep", "term", "waiters"].contains(&name.as_str()))
                    .collect()
            }
            Server::Postgres(server) => {
                let rows = server.sql("SELECT job FROM bellwether WHERE election <> 'test' AND job <> '/'")?;
                rows.lines().map(str::to_owned).collect()
            }
            Server::Etcd(server) => {
                let options = Some(GetOptions::new().with_prefix().with_keys_only());
                let found = server.any_client().await?.get(format!("{LOCK_KEY}/locks/"), options).await?;
                found.kvs().iter().map(|it| String::from_utf8_lossy(it.key()).into_owned()).collect()
            }
            Server::Kubernetes(server) => {
                let path = "/apis/coordination.k8s.io/v1/leases?labelSelector=bellwether.dev/kind";
                let list = server.admin().get(path)?.ok()?;
                let items = list["items"].as_array().into_iter().flatten();
                items.filter_map(|it| it["metadata"]["name"].as_str().map(str::to_owned)).collect()
            }
        };
        names.sort();
        Ok(names)
    }

    /// Copies one of [`records_of_locks`](Self::records_of_locks). In etcd the copy has no lease.
    pub async fn copy_record_of_locks(&self, name: &str, copy: &str) -> Result<()> {
        match &self.server {
            Server::None => {
                let folder = self.lock_dir().join("default.test.locks");
                fs::create_dir(folder.join(copy))?;
                for file in fs::read_dir(folder.join(name))? {
                    let file = file?;
                    // A renewal renames the file of a session.
                    fs::copy(file.path(), folder.join(copy).join(file.file_name())).ok();
                }
            }
            Server::Postgres(server) => {
                server.sql(&format!(
                    "INSERT INTO bellwether SELECT (jsonb_populate_record(r, '{{\"job\": \"{copy}\"}}')).*
                     FROM bellwether r WHERE job = '{name}'"
                ))?;
            }
            Server::Etcd(server) => {
                let mut client = server.any_client().await?;
                let found = client.get(name, None).await?;
                client.put(copy, found.kvs().first().context("there is no such key")?.value(), None).await?;
            }
            Server::Kubernetes(server) => {
                let namespace = self.arguments.last().context("the last argument is the namespace")?;
                let path = format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases");
                let old = &server.admin().get(&format!("{path}/{name}"))?.ok()?["metadata"];
                let new = serde_json::json!({"name": copy, "labels": old["labels"], "annotations": old["annotations"]});
                server.admin().post(&path, &serde_json::json!({"metadata": new}))?.ok()?;
            }
        }
        Ok(())
    }

    pub fn etcd(&self) -> Result<&EtcdServer> {
        let Server::Etcd(etcd) = &self.server else { bail!("the lock is not in etcd") };
        Ok(etcd)
    }

    pub fn postgres(&self) -> Result<&Postgres> {
        let Server::Postgres(server) = &self.server else { bail!("the lock is not in PostgreSQL") };
        Ok(server)
    }

    /// The API server, and the namespace of the lock.
    pub fn api_server(&self) -> Result<(&ApiServer, &str)> {
        let Server::Kubernetes(server) = &self.server else { bail!("the lock is not a Lease") };
        Ok((server, self.arguments.last().context("the last argument is the namespace")?))
    }

    /// The etcd, to break it.
    pub fn etcd_mut(&mut self) -> Result<&mut EtcdServer> {
        let Server::Etcd(etcd) = &mut self.server else { bail!("the lock is not in etcd") };
        Ok(etcd)
    }

    /// SIGKILL to the server. Returns when it has ended.
    ///
    /// # Errors
    /// When there is no server.
    pub fn kill(&mut self) -> Result<()> {
        match &mut self.server {
            Server::None => bail!("a file has no server"),
            Server::Postgres(server) => server.kill9()?,
            Server::Etcd(server) => server.kill(),
            Server::Kubernetes(server) => server.kill(),
        }
        Ok(())
    }

    /// SIGSTOP to the server, or with `false` SIGCONT.
    ///
    /// # Errors
    /// When there is no server.
    pub fn set_frozen(&mut self, is_frozen: bool) -> Result<()> {
        match (&mut self.server, is_frozen) {
            (Server::None, _) => bail!("a file has no server"),
            (Server::Postgres(server), true) => server.freeze(),
            (Server::Postgres(server), false) => server.thaw(),
            (Server::Etcd(server), true) => server.freeze(),
            (Server::Etcd(server), false) => server.thaw(),
            (Server::Kubernetes(server), true) => server.freeze(),
            (Server::Kubernetes(server), false) => server.thaw(),
        }
    }

    /// Starts the server again after [`kill`](Self::kill), with its port and data, and waits until it answers.
    ///
    /// # Errors
    /// When there is no server, or it does not come up.
    pub async fn restart(&mut self) -> Result<()> {
        match &mut self.server {
            Server::None => bail!("a file has no server"),
            Server::Postgres(server) => server.restart(),
            Server::Etcd(server) => server.restart().await,
            Server::Kubernetes(server) => server.restart(),
        }
    }
}
