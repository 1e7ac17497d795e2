//! The flags that choose a lock and say how to reach its store.

#![expect(clippy::doc_markdown, reason = "these comments are shown on a terminal, where backticks are noise")]

use clap::Args;

/// Which lock.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Election")]
pub struct LockFlags {
    /// The name of the election, the same for all replicas. It must be a Kubernetes label value: up to 63 letters,
    /// digits, '-', '_' and '.' [required]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_ELECTION")]
    pub election: Option<String>,

    /// The namespace of the election [default: the pod's, from its service account; else "default"]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_NAMESPACE", visible_alias = "election-namespace")]
    pub namespace: Option<String>,

    /// The etcd key that is the lock. Candidates register below <KEY>/candidates/ [default:
    /// /bellwether/<namespace>/<election>]
    #[arg(long, value_name = "KEY", env = "BELLWETHER_LOCK_KEY")]
    pub lock_key: Option<String>,
}

/// Which kind of lock.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "Election")]
pub struct KindFlags {
    /// The kind of lock, the same for all replicas. etcd: a key in etcd (--etcd-endpoints). lease: a Lease object in
    /// Kubernetes. postgres: a row in PostgreSQL (--postgres-url). file: a file, for replicas on one machine. queue: the
    /// oldest key in etcd below --lock-key, as with Go's concurrency package and etcdctl elect [default: file if
    /// --lock-dir is on the command line, postgres if --postgres-url is, else etcd]
    #[arg(long, value_name = "KIND", env = "BELLWETHER_LOCK")]
    pub lock: Option<String>,

    /// With --lock lease: the name of the Lease object, which is in the election's namespace [default: the election's
    /// name]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_LEASE_NAME")]
    pub lease_name: Option<String>,

    /// With --lock file.
    #[command(flatten)]
    pub file: crate::file::FileFlags,

    /// With --lock postgres.
    #[command(flatten)]
    pub postgres: crate::postgres::PostgresFlags,
}

/// How to reach etcd.
#[derive(Args, Clone, Debug, Default)]
#[command(next_help_heading = "etcd")]
pub struct EtcdFlags {
    /// The URLs of the members of one etcd cluster, at most 16, all http or all https. Separate them with commas, or
    /// repeat the flag [required for a lock in etcd]
    #[arg(long, value_name = "URL,…", env = "BELLWETHER_ETCD_ENDPOINTS")]
    pub etcd_endpoints: Vec<String>,

    /// PEM file with the certificate of the authority (CA) that signed etcd's certificates. Required with https
    #[arg(long, value_name = "FILE", env = "BELLWETHER_ETCD_CA_FILE")]
    pub etcd_ca_file: Option<String>,

    /// PEM file with the client certificate, for mutual TLS. Needs --etcd-key-file too
    #[arg(long, value_name = "FILE", env = "BELLWETHER_ETCD_CERT_FILE")]
    pub etcd_cert_file: Option<String>,

    /// PEM file with the private key of the client certificate
    #[arg(long, value_name = "FILE", env = "BELLWETHER_ETCD_KEY_FILE")]
    pub etcd_key_file: Option<String>,

    /// The name that etcd's certificate must contain [default: the host in the URL]
    #[arg(long, value_name = "NAME", env = "BELLWETHER_ETCD_SERVER_NAME")]
    pub etcd_server_name: Option<String>,

    /// The etcd user. The password comes from --etcd-password-file or from the environment variable
    /// BELLWETHER_ETCD_PASSWORD. There is no flag for it, because every user of the machine can read command lines
    #[arg(long, value_name = "NAME", env = "BELLWETHER_ETCD_USER")]
    pub etcd_user: Option<String>,

    /// File with the password. One newline at its end is ignored
    #[arg(long, value_name = "FILE", env = "BELLWETHER_ETCD_PASSWORD_FILE")]
    pub etcd_password_file: Option<String>,
}
