//! Certificates, keys and passwords. They are read once at the start, so that a bad file is refused before it causes a
//! failure.

use std::path::PathBuf;

use rustls::crypto::ring;
use rustls::pki_types::ServerName;

use crate::etcd::{AuthConfig, ClientCertificate, PasswordSource, TlsConfig, read_password};
use crate::input::StoreEnvironment;
use crate::input::{Faults, PASSWORD_VARIABLE, password_of, redacted_path};
use crate::pem::{PairFault, certified_key, read_certificates, read_key, root_store};
use crate::settings::EtcdFlags;

const CA: &str = "--etcd-ca-file";
const CERT: &str = "--etcd-cert-file";
const KEY: &str = "--etcd-key-file";
const SERVER_NAME: &str = "--etcd-server-name";

/// Parses the TLS flags. `tls`: whether the endpoints are `https`; `None`: the endpoints are invalid.
pub(super) fn parse_tls(flags: &EtcdFlags, tls: Option<bool>, faults: &mut Faults) -> Option<TlsConfig> {
    let ca_file = faults.path(CA, flags.etcd_ca_file.as_ref());
    let cert_file = faults.path(CERT, flags.etcd_cert_file.as_ref());
    let key_file = faults.path(KEY, flags.etcd_key_file.as_ref());
    let server_name = faults.value(SERVER_NAME, flags.etcd_server_name.as_ref());
    if tls == Some(false) {
        for (flag, given) in [
            (CA, &flags.etcd_ca_file),
            (CERT, &flags.etcd_cert_file),
            (KEY, &flags.etcd_key_file),
            (SERVER_NAME, &flags.etcd_server_name),
        ] {
            let why = format!("is set, but --etcd-endpoints is not https; write https:// there or leave {flag} out");
            faults.refuse_if_set(&[flag, "--etcd-endpoints"], given.as_ref(), &why);
        }
    }
    if tls == Some(true) && ca_file.is_none() {
        let hint = "https endpoints need the PEM file of the authority that signed etcd's certificates (kubeadm keeps it in \
                    /etc/kubernetes/pki/etcd/ca.crt)";
        faults.missing(CA, hint);
    }
    if let Some(path) = &ca_file {
        let read = read_certificates(path).and_then(|certificates| root_store(&certificates));
        let _checked = faults.file(CA, path, read);
    }
    let client = parse_client_certificate(cert_file, key_file, faults);
    if let Some(name) = server_name
        && ServerName::try_from(name).is_err()
    {
        faults.refuse(SERVER_NAME, name, "is not a host name or IP address; write for example etcd.example.com");
    }
    Some(TlsConfig { ca_file: ca_file?, client, server_name: server_name.map(str::to_owned) })
}

fn parse_client_certificate(
    cert_file: Option<PathBuf>,
    key_file: Option<PathBuf>,
    faults: &mut Faults,
) -> Option<ClientCertificate> {
    let chain = cert_file.as_ref().and_then(|path| faults.file(CERT, path, read_certificates(path)));
    let key = key_file.as_ref().and_then(|path| faults.file(KEY, path, read_key(path)));
    let (cert_file, key_file) = match (cert_file, key_file) {
        (None, None) => return None,
        (Some(cert_file), Some(key_file)) => (cert_file, key_file),
        (cert_file, _) => {
            let (given, missing) = if cert_file.is_some() { (CERT, KEY) } else { (KEY, CERT) };
            faults.push(&[given], format!("{given}: is set without {missing}; give both or neither"));
            return None;
        }
    };
    match certified_key(chain?, &key?, &ring::default_provider()) {
        Ok(_) => {}
        Err(PairFault::Certificate(fault)) => drop(faults.file::<()>(CERT, &cert_file, Err(fault))),
        Err(PairFault::Key(fault)) => drop(faults.file::<()>(KEY, &key_file, Err(fault))),
        Err(PairFault::Mismatch) => faults.push(
            &[CERT, KEY],
            format!(
                "{CERT}: {} does not belong to {KEY} {}; give the key it was issued for",
                redacted_path(&cert_file),
                redacted_path(&key_file)
            ),
        ),
    }
    Some(ClientCertificate { cert_file, key_file })
}

/// Parses user and password: both or neither. The password may come from only one source.
pub(super) fn parse_auth(flags: &EtcdFlags, environment: &StoreEnvironment, faults: &mut Faults) -> Option<AuthConfig> {
    const USER: &str = "--etcd-user";
    const FILE: &str = "--etcd-password-file";
    let user = faults.value(USER, flags.etcd_user.as_ref());
    if user == Some("") {
        faults.missing(USER, "its value is empty; name the user, or leave it out");
    }
    let file = faults.path(FILE, flags.etcd_password_file.as_ref());
    if let Some(path) = &file {
        let _checked = faults.file(FILE, path, read_password(path));
    }
    let password = match (file, environment.password.as_deref()) {
        (Some(_), Some(_)) => {
            faults.push(&[FILE], format!("{FILE}: is set, and so is {PASSWORD_VARIABLE}; keep one of them"));
            return None;
        }
        (Some(path), None) => Some((FILE, PasswordSource::File(path))),
        (None, Some(given)) => {
            let Some(text) = given.to_str() else {
                faults.push(&[], format!("{PASSWORD_VARIABLE}: is not UTF-8; set another password"));
                return None;
            };
            Some((PASSWORD_VARIABLE, PasswordSource::Given(password_of(text).to_owned())))
        }
        (None, None) => None,
    };
    match (user, password) {
        (Some(user), Some((_, password))) => Some(AuthConfig { user: user.to_owned(), password }),
        (Some(_), None) => {
            let remedy = format!("give {FILE} or the environment variable {PASSWORD_VARIABLE}");
            faults.push(&[USER], format!("{USER}: is set without a password; {remedy}"));
            None
        }
        (None, Some((given, _))) => {
            faults.push(&[given], format!("{given}: is set without {USER}; give both or neither"));
            None
        }
        (None, None) => None,
    }
}
