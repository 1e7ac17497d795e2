//! The settings of TLS, and the files that they name.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bellwether_net::crypto;
use bellwether_net::pem::{PairFault, certified_key, read_certificates, read_key, root_store};
use bellwether_process::files::FileFault;
use bellwether_process::input::{Faults, Setting, printable, redacted_path};
use bellwether_process::mutex::Mutex;
use rustls::ClientConfig;
use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use tracing::{info, warn};

use super::certificate::Verifier;
use super::failure::{PostgresError, Remedy};
use super::host::Host;
use super::parameters::Parameters;

const PLAIN: &str = "the connection to PostgreSQL is not encrypted; set sslmode=require to forbid that";

/// `sslmode`, from the weakest to the strongest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum SslMode {
    Disable,
    Allow,
    Prefer,
    Require,
    VerifyCa,
    VerifyFull,
}

pub(super) struct TlsSettings {
    pub(super) mode: SslMode,
    /// `sslnegotiation=direct`: the handshake begins without asking the server first.
    pub(super) is_direct: bool,
    /// If there are any, the certificate is checked in every mode, as in psql.
    authorities: Option<Authorities>,
    /// The client's certificate and its key.
    client: Option<(NamedFile, NamedFile)>,
    /// The hosts whose last connection fell back to plain text, each with the cause if TLS was expected.
    fallen_back: Mutex<BTreeMap<String, Option<String>>>,
}

/// How a connection that began with TLS was made.
#[derive(Clone, Copy)]
pub(super) enum Outcome<'a> {
    Encrypted,
    /// In plain text, because the server offers no TLS.
    NotOffered,
    /// In plain text, after this failure with TLS.
    Failed(&'a PostgresError),
}

enum Authorities {
    System,
    File(NamedFile),
}

/// A file, and the setting that names it.
struct NamedFile {
    setting: Setting,
    path: PathBuf,
}

type Unusable<'a> = (&'a NamedFile, FileFault);

const NO_SYSTEM_AUTHORITIES: &str = "needs the system's certificate authorities, but this system has none, like \
                                     Bellwether's image; mount a PEM file with the authority, and set \
                                     sslrootcert to it";

impl TlsSettings {
    pub(super) fn parse(given: &Parameters, home: Option<&Path>, faults: &mut Faults) -> Option<Self> {
        use SslMode::{Allow, Disable, Prefer, Require, VerifyCa, VerifyFull};
        let system = given.get("sslrootcert").filter(|roots| roots.value == "system");
        let default = if system.is_some() { VerifyFull } else { Prefer };
        let words = ["disable", "allow", "prefer", "require", "verify-ca", "verify-full"];
        let mode = [Disable, Allow, Prefer, Require, VerifyCa, VerifyFull]
            [given.choice("sslmode", &words, default as usize, faults)?];
        let is_direct = given.choice("sslnegotiation", &["postgres", "direct"], 0, faults)? == 1;
        if is_direct && mode < Require {
            return given.get("sslnegotiation")?.refuse("direct needs sslmode=require or a stronger mode", faults);
        }
        let file = |name: &str, default: &str| match given.get(name) {
            Some(named) => Some(NamedFile { setting: Setting::named(&named.source), path: named.value.clone().into() }),
            None => Some(NamedFile { setting: Setting::named(name), path: home?.join(".postgresql").join(default) })
                .filter(|file| file.path.exists()),
        };
        let authorities = match system {
            Some(system) if mode != VerifyFull => {
                return system.refuse("system needs sslmode=verify-full: anyone can get such a certificate", faults);
            }
            Some(system) if system_authorities().is_empty() => return system.refuse(NO_SYSTEM_AUTHORITIES, faults),
            Some(_) => Some(Authorities::System),
            None if mode == Disable => {
                return Some(Self { mode, is_direct, authorities: None, client: None, fallen_back: Mutex::default() });
            }
            None => file("sslrootcert", "root.crt").map(Authorities::File),
        };
        if authorities.is_none() && mode >= VerifyCa {
            let why = "needs the authority that signed the server's certificate; set sslrootcert or PGSSLROOTCERT to \
                       its PEM file, or to system";
            return given.get("sslmode")?.refuse(why, faults);
        }
        if let Some(list) = file("", "root.crl").filter(|_| authorities.is_some()) {
            let why = "is a list of revoked certificates, which is not supported; move it, or set another HOME";
            return faults.file(&Setting::named("sslcrl"), &list.path, Err(FileFault::whole(why)));
        }
        let client = match (file("sslcert", "postgresql.crt"), file("sslkey", "postgresql.key")) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (Some(alone), None) => {
                let why = FileFault::whole(
                    "has no key; set sslkey or PGSSLKEY too. If it is the server's authority, as in Prisma, \
                     name it sslrootcert",
                );
                return faults.file(&alone.setting, &alone.path, Err(why));
            }
            (None, _) => match given.get("sslkey") {
                Some(key) => return key.refuse("is set without a certificate; set sslcert or PGSSLCERT too", faults),
                None => None,
            },
        };
        let settings = Self { mode, is_direct, authorities, client, fallen_back: Mutex::default() };
        if let Err((file, fault)) = settings.read() {
            return faults.file(&file.setting, &file.path, Err(fault));
        }
        Some(settings)
    }

    /// The configuration for one connection. It reads files, so it blocks.
    pub(super) fn config(&self) -> Result<Arc<ClientConfig>, PostgresError> {
        self.read().map_err(|(file, fault)| {
            PostgresError::new(
                Remedy::PersonIfItLasts,
                format!("{}: {} {fault}", file.setting, redacted_path(&file.path)),
            )
        })
    }

    /// Logs that `sslmode=prefer` has fallen back to plain text, once until the host has TLS again.
    pub(super) fn report(&self, host: &Host, outcome: Outcome<'_>) {
        let mut fallen_back = self.fallen_back.lock();
        let cause = match outcome {
            Outcome::Encrypted => {
                fallen_back.remove(&host.to_string());
                return;
            }
            Outcome::NotOffered => "the server offers no TLS",
            Outcome::Failed(failure) => &failure.message,
        };
        // If neither side has a certificate, nobody expects TLS.
        let is_normal = matches!(outcome, Outcome::NotOffered) && self.authorities.is_none() && self.client.is_none();
        if fallen_back.insert(host.to_string(), (!is_normal).then(|| cause.to_owned())).is_some() {
            return;
        }
        if is_normal {
            info!(%host, %cause, "{PLAIN}");
        } else {
            warn!(%host, cause = %printable(cause), "{PLAIN}");
        }
    }

    /// The warning that [`report`](Self::report) has for the last connection to this host.
    pub(super) fn warning(&self, host: &Host) -> Option<String> {
        let fallen_back = self.fallen_back.lock();
        Some(format!("{PLAIN}: {}", fallen_back.get(&host.to_string())?.as_ref()?))
    }

    fn read(&self) -> Result<Arc<ClientConfig>, Unusable<'_>> {
        let trusted = match &self.authorities {
            None => None,
            Some(Authorities::System) => Some(system_authorities()),
            Some(Authorities::File(file)) => {
                let read = read_certificates(&file.path).and_then(|all| root_store(&all).map(|_| all));
                Some(read.map_err(|fault| (file, fault))?)
            }
        };
        let provider = Arc::new(crypto::provider());
        let verifier =
            Verifier { trusted, checks_name: self.mode == SslMode::VerifyFull, provider: Arc::clone(&provider) };
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring has the suites of TLS 1.2 and 1.3")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        config.alpn_protocols = vec![b"postgresql".to_vec()];
        if let Some((certificate, key)) = &self.client {
            config.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(read_pair(certificate, key)?));
        }
        Ok(Arc::new(config))
    }
}

fn system_authorities() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

fn read_pair<'a>(certificate: &'a NamedFile, key: &'a NamedFile) -> Result<Arc<CertifiedKey>, Unusable<'a>> {
    let chain = read_certificates(&certificate.path).map_err(|fault| (certificate, fault))?;
    let private = read_key(&key.path).map_err(|fault| (key, fault))?;
    certified_key(chain, &private, &crypto::provider()).map_err(|fault| match fault {
        PairFault::Certificate(fault) => (certificate, fault),
        PairFault::Key(fault) => (key, fault),
        PairFault::Mismatch => (key, FileFault::whole("is not the key of sslcert; give the key it was issued for")),
    })
}
