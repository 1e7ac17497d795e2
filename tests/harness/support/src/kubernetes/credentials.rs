//! What a pod's sidecar uses to reach the API server: the projected service account, or a kubeconfig.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::ApiServer;
use crate::process::write_program;
use crate::secrets;

/// Mounts the folder where a container finds its service account, and then runs the program with the same process id.
/// It covers /run with an empty folder, because /var/run leads there and the mount point has to be created.
const IN_CLUSTER: &str = r#"mount -t tmpfs none /run
mkdir -p "$1"
mount --bind "$2" "$1"
shift 2
exec "$@""#;
/// Where a container finds its service account. On Debian and other systems /var/run is a link to /run.
const SERVICE_ACCOUNT: &str = "/run/secrets/kubernetes.io/serviceaccount";

/// A pod's service account as the kubelet projects it (`token`, `ca.crt`, `namespace`), and a kubeconfig that reads the
/// same files. Dropping it deletes them.
#[derive(Debug)]
pub struct TokenMount {
    namespace: String,
    directory: TempDir,
}

impl TokenMount {
    /// The folder with the three files.
    pub fn folder(&self) -> PathBuf {
        self.directory.path().join("serviceaccount")
    }

    /// The file with the token.
    pub fn token_file(&self) -> PathBuf {
        self.folder().join("token")
    }

    /// Replaces the token in one step, as the kubelet does.
    pub fn replace_token(&self, token: &str) -> Result<()> {
        secrets::keep(token);
        let new = self.folder().join(".token");
        fs::write(&new, token)?;
        Ok(fs::rename(new, self.token_file())?)
    }

    /// A kubeconfig that reads the token from the file. The address is that of the server, or of a proxy in front of
    /// it.
    pub fn kubeconfig(&self, server: SocketAddr) -> Result<PathBuf> {
        let file = self.directory.path().join("kubeconfig");
        let user = json!({"tokenFile": self.token_file()});
        let ca_file = self.folder().join("ca.crt");
        write_kubeconfig(&file, &format!("https://{server}"), &ca_file, &self.namespace, &user)?;
        Ok(file)
    }

    /// A program that starts `binary` with its own arguments as if in a container of the pod. The service account is
    /// where the kubelet mounts it, and the environment names the server. Other processes see no difference.
    ///
    /// This needs root, or user namespaces in which the program is root. Not all machines allow them.
    pub fn in_cluster(&self, binary: &Path, server: SocketAddr) -> Result<PathBuf> {
        let script = self.directory.path().join("in-cluster");
        let namespaces = crate::namespaces::for_mounts()?.join(" ");
        let text = format!(
            "#!/bin/sh\n\
             export KUBERNETES_SERVICE_HOST={host} KUBERNETES_SERVICE_PORT={port}\n\
             exec unshare {namespaces} sh -ec '{IN_CLUSTER}' sh {SERVICE_ACCOUNT} {folder} {binary} \"$@\"\n",
            host = server.ip(),
            port = server.port(),
            folder = self.folder().display(),
            binary = binary.display(),
        );
        write_program(&script, &text)?;
        Ok(script)
    }
}

impl ApiServer {
    /// The files that the kubelet would mount into a container of this pod.
    pub fn mount_token(&self, namespace: &str, pod: &str) -> Result<TokenMount> {
        let directory = TempDir::with_prefix("bellwether-pod-")?;
        let mount = TokenMount { namespace: namespace.to_owned(), directory };
        fs::create_dir(mount.folder())?;
        fs::copy(self.ca_file(), mount.folder().join("ca.crt")).context("cannot copy the authority's certificate")?;
        fs::write(mount.folder().join("namespace"), namespace)?;
        mount.replace_token(&self.admin().pod_token(namespace, pod)?)?;
        Ok(mount)
    }
}

/// Writes a kubeconfig with one cluster, one user and one context. It is JSON, which is also YAML.
pub(super) fn write_kubeconfig(file: &Path, url: &str, ca_file: &Path, namespace: &str, user: &Value) -> Result<()> {
    let config = json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": {"server": url, "certificate-authority": ca_file}}],
        "users": [{"name": "test", "user": user}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test", "namespace": namespace}}],
        "current-context": "test",
    });
    fs::write(file, config.to_string())?;
    fs::set_permissions(file, fs::Permissions::from_mode(0o600))?;
    Ok(())
}
