//! Reads a kubeconfig. Refuses what this program does not support.

use std::fs::Metadata;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use bellwether_net::crypto;
use bellwether_net::pem::{self, PairFault};
use bellwether_process::files::{self, FileFault, FilePosition};
use hyper::Uri;
use kube::Config;
use kube::config::{AuthInfo, Context, Kubeconfig, KubeconfigError};
use secrecy::ExposeSecret;

use super::plugin;
use super::proxy::is_behind_proxy;
use super::token::{Token, inline_token};

/// A cluster with its certificates takes about 6 KiB, and an administrator's file can have hundreds.
const KUBECONFIG_BYTES_MAX: u64 = 16 << 20;

const CERTIFICATE: &str = "client-certificate";
const KEY: &str = "client-key";

/// A kubeconfig, and the cluster that it named at the start.
///
/// The file is read again for new credentials, never for another cluster: the other replicas stay where they are, so
/// each cluster would have a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KubeconfigFile {
    path: PathBuf,
    context: String,
    namespace: Option<String>,
    server: Box<Server>,
    clusters: usize,
    has_plugin: bool,
}

/// What tells two clusters apart. The certificate authority does not, because a cluster can replace it.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Server {
    url: Uri,
    /// A gateway can serve several clusters at one URL, each under its own name.
    tls_name: Option<String>,
}

impl Server {
    fn of(config: &Config) -> Self {
        Self { url: config.cluster_url.clone(), tls_name: config.tls_server_name.clone() }
    }
}

impl KubeconfigFile {
    /// Reads the file, checks its current context, and stays with that context.
    ///
    /// # Errors
    /// When the file cannot be used. A message has the file's name first, then this error.
    pub fn open(path: &Path, allows_plugin: bool) -> Result<Self, FileFault> {
        if is_list(path) {
            return Err(FileFault::whole(
                "is a list of files, but only one file is read; merge them: KUBECONFIG=<this list> kubectl config view \
                 --minify --flatten > <new file>",
            ));
        }
        let parsed = parse(path)?;
        let context = parsed.current_context.clone().unwrap_or_default();
        let namespace = find_context(&parsed, &context).and_then(|context| context.namespace.clone());
        let clusters = parsed.clusters.len();
        let mut config = current_config(parsed, allows_plugin)?;
        inline_token(&config.auth_info)?;
        // The files of the user may arrive while the sidecar runs. Until then it logs which one is missing.
        if let Err(fault) = load_client_certificate(&mut config.auth_info)
            && !fault.is_temporary()
        {
            return Err(fault);
        }
        let namespace = namespace.filter(|namespace| !namespace.is_empty());
        let (server, has_plugin) = (Box::new(Server::of(&config)), config.auth_info.exec.is_some());
        Ok(Self { path: path.to_owned(), context, namespace, server, clusters, has_plugin })
    }

    /// Why a sidecar would refuse this file, which an operator's command has accepted.
    pub fn refusal_of_sidecar(&self) -> Option<FileFault> {
        self.has_plugin.then_some(HAS_PLUGIN)
    }

    /// Waits for the credential plugin, if there is one. A login can take far longer than a request may.
    pub fn run_plugin(&self) -> Result<(), String> {
        if self.has_plugin { self.log_in().map(drop) } else { Ok(()) }
    }

    /// Where the file is.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The name of the context that was current at the start.
    pub fn context(&self) -> &str {
        &self.context
    }

    /// The namespace that this context had at the start.
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    /// Whether another context of the file could name another cluster.
    pub const fn has_several_clusters(&self) -> bool {
        self.clusters > 1
    }

    /// The file's present settings for the cluster of the start, and the token. Reading files can block, and so can a
    /// plugin. A message has the file's name first, then this error.
    pub(super) fn log_in(&self) -> Result<(Config, Token), String> {
        let mut config = self.read().map_err(|fault| fault.to_string())?;
        let (user, describe) = (&mut config.auth_info, |fault: FileFault| fault.to_string());
        let expires_at = plugin::log_in(user)?;
        load_client_certificate(user).map_err(describe)?;
        let token = Token::take_from(user, expires_at).map_err(describe)?;
        Ok((config, token))
    }

    fn read(&self) -> Result<Config, FileFault> {
        let mut parsed = parse(&self.path)?;
        // A context that is gone may have been renamed. Then the current one is used, if it has the same server.
        if find_context(&parsed, &self.context).is_some() {
            parsed.current_context = Some(self.context.clone());
        }
        let mut config = current_config(parsed, self.has_plugin)?;
        if Server::of(&config) != *self.server {
            return Err(FileFault::whole(
                "names another API server than at the start, and a sidecar that followed could become a second leader; \
                 restore the file, or stop all sidecars of the election and start them with the new server",
            ));
        }
        self.namespace().unwrap_or("default").clone_into(&mut config.default_namespace);
        Ok(config)
    }
}

/// Whether this is `a:b`, as in the variable `KUBECONFIG`. The name of one file may contain a colon, too.
fn is_list(path: &Path) -> bool {
    !path.exists() && std::env::split_paths(path).any(|part| part != path && part.is_file())
}

fn parse(path: &Path) -> Result<Kubeconfig, FileFault> {
    let size = path.metadata().ok().filter(Metadata::is_file).map_or(0, |file| file.len());
    if size > KUBECONFIG_BYTES_MAX {
        return Err(FileFault::whole("is larger than 16 MiB; give a file with only the context that is needed"));
    }
    // The library resolves relative paths and decodes UTF-16. But it would read a pipe twice, and a device for ever.
    let parsed = if size > 0 {
        Kubeconfig::read_from(path)
    } else {
        Kubeconfig::from_yaml(&String::from_utf8_lossy(&files::read(path)?))
    };
    parsed.map_err(|error| of_kubeconfig(&error))
}

fn find_context<'a>(parsed: &'a Kubeconfig, name: &str) -> Option<&'a Context> {
    parsed.contexts.iter().find(|context| context.name == name)?.context.as_ref()
}

/// The settings of the current context.
fn current_config(mut parsed: Kubeconfig, allows_plugin: bool) -> Result<Config, FileFault> {
    let context = parsed.current_context.as_ref().and_then(|name| find_context(&parsed, name));
    let name = context.map(|context| context.cluster.clone());
    let entry = parsed.clusters.iter_mut().find(|cluster| Some(&cluster.name) == name.as_ref());
    if let Some(cluster) = entry.and_then(|entry| entry.cluster.as_mut()) {
        if cluster.proxy_url.as_ref().is_some_and(|url| !url.is_empty()) {
            return Err(FileFault::whole(
                "is for an API server behind a proxy, which is not supported; remove proxy-url",
            ));
        }
        let authority = load_pem(cluster.certificate_authority_data.as_deref(), cluster.certificate_authority.take())
            .map_err(|fault| fault.of("certificate-authority"))?;
        cluster.certificate_authority_data = authority.map(|text| BASE64_STANDARD.encode(text));
    }
    let mut config = Config::try_from(parsed).map_err(|error| of_kubeconfig(&error))?;
    let user = &mut config.auth_info;
    if user.auth_provider.is_some() {
        return Err(FileFault::whole(
            "has an auth-provider, which is not supported; use a token, a tokenFile or a client certificate",
        ));
    }
    // The library would prefer the token too.
    user.exec.take_if(|_| user.token.is_some() || user.token_file.is_some());
    if user.exec.is_some() && !allows_plugin {
        return Err(HAS_PLUGIN);
    }
    let scheme = config.cluster_url.scheme_str();
    if !matches!(scheme, Some("http" | "https")) || config.cluster_url.authority().is_none() {
        return Err(NO_SERVER);
    }
    if is_behind_proxy(&config.cluster_url) {
        return Err(FileFault::whole(
            "is for an API server behind the proxy of HTTPS_PROXY, which is not supported; add the server to NO_PROXY, or \
             unset HTTPS_PROXY",
        ));
    }
    // The library has copied HTTPS_PROXY, whatever NO_PROXY says.
    config.proxy_url = None;
    Ok(config)
}

/// Checks the user's certificate and key, and puts their content into the settings. So the library uses exactly what
/// was checked.
fn load_client_certificate(user: &mut AuthInfo) -> Result<(), FileFault> {
    let certificate = load_pem(user.client_certificate_data.take().as_deref(), user.client_certificate.take());
    let key = load_pem(user.client_key_data.take().as_ref().map(ExposeSecret::expose_secret), user.client_key.take());
    let (of_certificate, of_key) = (|fault: FileFault| fault.of(CERTIFICATE), |fault: FileFault| fault.of(KEY));
    let (certificate, key) = match (certificate.map_err(of_certificate)?, key.map_err(of_key)?) {
        (None, None) => return Ok(()),
        (Some(certificate), Some(key)) => (certificate, key),
        (Some(_), None) | (None, Some(_)) => {
            return Err(FileFault::whole("has only one of client-certificate and client-key; give both or neither"));
        }
    };
    let chain = pem::certificates_in(&certificate).map_err(of_certificate)?;
    let private = pem::key_in(&key).map_err(of_key)?;
    pem::certified_key(chain, &private, &crypto::provider()).map_err(|fault| match fault {
        PairFault::Certificate(fault) => of_certificate(fault),
        PairFault::Key(fault) => of_key(fault),
        PairFault::Mismatch => {
            of_certificate(FileFault::whole("does not belong to the client-key; give the key it was issued for"))
        }
    })?;
    user.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
    user.client_key_data = Some(BASE64_STANDARD.encode(key).into());
    Ok(())
}

/// The text of a field `…-data`, or else of the file. The data may have line breaks, as `base64` writes them.
fn load_pem(data: Option<&str>, file: Option<String>) -> Result<Option<Vec<u8>>, FileFault> {
    let data: String = data.unwrap_or_default().split_whitespace().collect();
    let content = if data.is_empty() {
        file.map(|file| files::read(file.as_ref())).transpose()?
    } else {
        let decoded = BASE64_STANDARD.decode(data);
        Some(decoded.map_err(|_why| FileFault::whole("is not base64 text; encode the whole PEM file with base64"))?)
    };
    Ok(content.as_deref().map(pem::normalised))
}

const HAS_PLUGIN: FileFault = FileFault::whole(
    "runs a program to get a token, which bellwether run, exec, once and lock refuse, because the program could block a \
     renewal; use a token, a tokenFile or a client certificate",
);

const NO_SERVER: FileFault =
    FileFault::whole("has a cluster whose server is no URL; write for example https://10.0.0.1:6443");

/// What the library found. Its own message is not used, because it repeats the file's text.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum, which grows")]
fn of_kubeconfig(error: &KubeconfigError) -> FileFault {
    match error {
        KubeconfigError::ReadConfig(error, _) if error.kind() == ErrorKind::InvalidData => {
            FileFault::whole("is not UTF-8 text; save it as UTF-8")
        }
        KubeconfigError::ReadConfig(error, _) => FileFault::of_system(error),
        KubeconfigError::Parse(error) => {
            let what = "the text there is not YAML, or not valid in a kubeconfig; check that no tabs indent it";
            let number = |number: u64| usize::try_from(number).unwrap_or(usize::MAX);
            error.location().map_or(FileFault::whole("is not a kubeconfig in YAML"), |at| {
                FileFault::at(FilePosition { line: number(at.line()), column: Some(number(at.column())) }, what)
            })
        }
        KubeconfigError::CurrentContextNotSet => FileFault::whole("has no current-context; name one"),
        KubeconfigError::LoadContext(_) => FileFault::whole("has a current-context that is not among its contexts"),
        KubeconfigError::LoadClusterOfContext(_) => {
            FileFault::whole("has a context whose cluster is not among its clusters")
        }
        KubeconfigError::MissingClusterUrl | KubeconfigError::ParseClusterUrl(_) => NO_SERVER,
        KubeconfigError::ParseCertificates(_) => {
            FileFault::whole("has a certificate-authority that is not PEM; copy it again")
        }
        KubeconfigError::ParseProxyUrl(_) => {
            FileFault::whole("cannot be used, because the variable HTTPS_PROXY is no URL; correct or unset it")
        }
        _ => FileFault::whole("cannot be used; kubectl --kubeconfig <this file> get pods says why"),
    }
}
