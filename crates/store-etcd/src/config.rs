//! How to reach etcd.

use std::fmt;
use std::path::{Path, PathBuf};

use bellwether_process::files::{self, FileFault};
use bellwether_process::input::password_of;

/// How to reach etcd.
#[derive(Clone, Debug)]
pub struct EtcdConfig {
    /// `--etcd-endpoints`, for example `https://etcd-0:2379`: at least one, no duplicates, all `http` or all `https`.
    pub endpoints: Vec<String>,
    /// Present when the endpoints are `https`.
    pub tls: Option<TlsConfig>,
    /// Present when `--etcd-user` is set.
    pub auth: Option<AuthConfig>,
}

/// TLS settings for etcd. The files are read again when they change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// `--etcd-ca-file`: PEM. Required for `https`, because no public authority signs etcd's certificates.
    pub ca_file: PathBuf,
    /// `--etcd-cert-file` and `--etcd-key-file`: both or neither.
    pub client: Option<ClientCertificate>,
    /// `--etcd-server-name`: the name to check the server's certificate against.
    pub server_name: Option<String>,
}

/// A client certificate for mutual TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// PEM chain.
    pub cert_file: PathBuf,
    /// PEM key.
    pub key_file: PathBuf,
}

/// User and password for etcd.
#[derive(Clone)]
pub struct AuthConfig {
    /// `--etcd-user`
    pub user: String,
    /// `--etcd-password-file` or `BELLWETHER_ETCD_PASSWORD`. Not a flag: every user of the machine can read command
    /// lines.
    pub password: PasswordSource,
}

impl fmt::Debug for AuthConfig {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthConfig").field("user", &self.user).finish_non_exhaustive()
    }
}

/// Where the password comes from.
#[derive(Clone)]
pub enum PasswordSource {
    /// Read at every authentication, without a trailing newline.
    File(PathBuf),
    /// From the environment.
    Given(String),
}

/// Reads a password from a file: all of its text, except a byte-order mark and the line endings at its end.
///
/// # Errors
/// When the file is unreadable, larger than 1 MiB, not UTF-8 or empty.
pub fn read_password(path: &Path) -> Result<String, FileFault> {
    let text = String::from_utf8(files::read(path)?)
        .map_err(|_why| FileFault::whole("is not UTF-8; a password for etcd is text"))?;
    match password_of(text.trim_start_matches('\u{feff}')) {
        "" => Err(FileFault::whole("is empty; write the password into it")),
        password => Ok(password.to_owned()),
    }
}
