//! The programs and servers that are measured, and where they are.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use support::etcd::{ClientTls, EtcdCluster, EtcdOptions};
use support::kubernetes::ApiServer;
use tokio::runtime::Runtime;

/// The programs, as `scripts/tools.sh` has found or built them.
#[derive(Clone, Debug)]
pub struct Programs {
    /// The program that is released.
    pub bellwether: PathBuf,
    /// A folder with the Go electors of `benches/electors/go`.
    pub go: PathBuf,
    pub node: PathBuf,
    /// A folder with `sidecar.js` and its `node_modules`.
    pub javascript: PathBuf,
    /// A folder with the jars of `benches/electors/java`.
    pub shedlock: PathBuf,
    /// An existing sidecar, `nais/elector`, if it was built.
    pub nais: Option<PathBuf>,
}

impl Programs {
    /// Reads the paths from the environment. Without `with_peers`, those of the peers stay empty.
    ///
    /// # Errors
    /// When a program is missing. The error names its variable.
    pub fn find(with_peers: bool) -> Result<Self> {
        let peer = |variable| if with_peers { named(variable) } else { Ok(PathBuf::new()) };
        Ok(Self {
            bellwether: named("BELLWETHER_BIN")?,
            go: peer("BELLWETHER_ELECTORS_GO")?,
            node: peer("BELLWETHER_NODE")?,
            javascript: peer("BELLWETHER_ELECTORS_JAVASCRIPT")?,
            shedlock: peer("BELLWETHER_SHEDLOCK")?,
            nais: std::env::var_os("BELLWETHER_ELECTOR").map(PathBuf::from),
        })
    }
}

fn named(variable: &str) -> Result<PathBuf> {
    let path =
        PathBuf::from(std::env::var_os(variable).with_context(|| format!("{variable} is not set: use make bench"))?);
    ensure!(path.exists(), "{variable}: {} does not exist: use make bench", path.display());
    Ok(path.canonicalize()?)
}

/// Where a store keeps its data. On a disk, each committed write waits for the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Storage {
    /// The disk under the working directory.
    Disk,
    /// The same disk, but every flush is delayed.
    SlowDisk,
    /// A file system in memory.
    Memory,
}

impl Storage {
    /// The name in tables.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Disk => "on disk",
            Self::SlowDisk => "on a slower disk",
            Self::Memory => "in memory",
        }
    }

    /// A folder on this storage.
    ///
    /// # Errors
    /// When the folder cannot be created.
    pub fn folder(self) -> Result<PathBuf> {
        let folder = match self {
            Self::Disk | Self::SlowDisk => Path::new("target/bench").to_owned(),
            Self::Memory => Path::new("/dev/shm").to_owned(),
        };
        std::fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
        Ok(folder.canonicalize()?)
    }
}

/// An etcd of one member.
///
/// # Errors
/// When it does not start.
pub fn start_etcd(storage: Storage, tls: ClientTls) -> Result<EtcdCluster> {
    let options = EtcdOptions { tls, folder: Some(storage.folder()?), ..EtcdOptions::default() };
    runtime()?.block_on(EtcdCluster::start(options))
}

/// A runtime for etcd's client, on the calling thread.
pub fn runtime() -> Result<Runtime> {
    Ok(tokio::runtime::Builder::new_current_thread().enable_all().build()?)
}

/// How to reach the stores.
#[derive(Clone, Debug)]
pub struct Stores {
    /// etcd's client URL.
    pub etcd: String,
    /// Authority, certificate and key, if etcd requires them.
    pub tls: Option<TlsFiles>,
    /// The kubeconfig for the API server.
    pub kubeconfig: Option<PathBuf>,
    /// The address of PostgreSQL.
    pub postgres: Option<SocketAddr>,
    /// The folder for `--lock file`.
    pub lock_dir: Option<PathBuf>,
}

/// What a client of etcd needs for TLS.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The authority's certificate.
    pub ca: PathBuf,
    /// The client's certificate.
    pub certificate: PathBuf,
    /// The client's key.
    pub key: PathBuf,
}

impl Stores {
    /// Describes this etcd and this API server.
    #[must_use]
    pub fn of(etcd: &EtcdCluster, api_server: Option<&ApiServer>) -> Self {
        let tls = etcd.authority.as_ref().map(|_| TlsFiles {
            ca: etcd.ca_file(),
            certificate: etcd.client_cert_file(),
            key: etcd.client_key_file(),
        });
        let kubeconfig = api_server.map(ApiServer::admin_kubeconfig);
        Self { etcd: etcd.endpoint(0), tls, kubeconfig, postgres: None, lock_dir: None }
    }
}
