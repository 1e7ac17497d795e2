//! Certificates, keys and passwords. They are read once at the start, so that a bad file is refused before it causes a
//! failure.

use bellwether_net::crypto;
use bellwether_net::pem::{PairFault, certified_key, read_certificates, read_key, root_store};
use bellwether_process::input::{
    FaultPhrase, Faults, PASSWORD_VARIABLE, Setting, StoreEnvironment, password_of, redacted_path,
};
use rustls::pki_types::ServerName;

use super::EtcdFlags;
use crate::{AuthConfig, ClientCertificate, PasswordSource, TlsConfig, read_password};

/// Parses the TLS flags. `tls`: whether the endpoints are `https`; `None`: the endpoints are invalid.
pub(super) fn parse_tls(flags: &EtcdFlags, tls: Option<bool>, faults: &mut Faults) -> Option<TlsConfig> {
    let ca_file = flags.etcd_ca_file.path();
    if tls == Some(false) {
        for flag in [&*flags.etcd_ca_file, &flags.etcd_cert_file, &flags.etcd_key_file, &flags.etcd_server_name] {
            let why = format!("is set, but --etcd-endpoints is not https; write https:// there or leave {flag} out");
            faults.refuse_if_set(&[flag, &flags.etcd_endpoints], &why);
        }
    }
    if tls == Some(true) && ca_file.is_none() {
        let hint = "https endpoints need the PEM file of the authority that signed etcd's certificates, which etcdctl \
                    takes as --cacert";
        faults.missing(&flags.etcd_ca_file, hint);
    }
    if let Some(path) = &ca_file {
        let read = read_certificates(path).and_then(|certificates| root_store(&certificates));
        let _checked = faults.file(&flags.etcd_ca_file, path, read);
    }
    let client = parse_client_certificate(flags, faults);
    let server_name = faults.read(&flags.etcd_server_name).unwrap_or_default();
    Some(TlsConfig { ca_file: ca_file?, client, server_name })
}

pub(super) fn check_server_name(name: &str) -> Result<(), FaultPhrase> {
    let why = "is not a host name or IP address; write for example etcd.example.com";
    ServerName::try_from(name).map(drop).map_err(|_why| why.into())
}

fn parse_client_certificate(flags: &EtcdFlags, faults: &mut Faults) -> Option<ClientCertificate> {
    let (cert, key) = (&flags.etcd_cert_file, &flags.etcd_key_file);
    let chain = cert.path().and_then(|path| faults.file(cert, &path, read_certificates(&path)));
    let private_key = key.path().and_then(|path| faults.file(key, &path, read_key(&path)));
    let (cert_file, key_file) = match (cert.path(), key.path()) {
        (None, None) => return None,
        (Some(cert_file), Some(key_file)) => (cert_file, key_file),
        (Some(_), None) => return refuse_alone(cert, key, faults),
        (None, Some(_)) => return refuse_alone(key, cert, faults),
    };
    match certified_key(chain?, &private_key?, &crypto::provider()) {
        Ok(_) => {}
        Err(PairFault::Certificate(fault)) => drop(faults.file::<()>(cert, &cert_file, Err(fault))),
        Err(PairFault::Key(fault)) => drop(faults.file::<()>(key, &key_file, Err(fault))),
        Err(PairFault::Mismatch) => {
            let (cert_file, key_file) = (redacted_path(&cert_file), redacted_path(&key_file));
            let why = format!("{cert_file} does not belong to {key} {key_file}; give the key it was issued for");
            faults.refuse(&[cert, key], &why);
        }
    }
    Some(ClientCertificate { cert_file, key_file })
}

fn refuse_alone<T>(given: &Setting, missing: &Setting, faults: &mut Faults) -> Option<T> {
    faults.refuse(&[given], &format!("is set without {missing}; give both or neither"));
    None
}

/// Parses user and password: both or neither. The password may come from only one source.
pub(super) fn parse_auth(flags: &EtcdFlags, environment: &StoreEnvironment, faults: &mut Faults) -> Option<AuthConfig> {
    let (user, file, variable) = (&flags.etcd_user, &flags.etcd_password_file, &Setting::named(PASSWORD_VARIABLE));
    if user.text() == Some("") {
        faults.missing(user, "its value is empty; name the user, or leave it out");
    }
    if let Some(path) = file.path() {
        let _checked = faults.file(file, &path, read_password(&path));
    }
    let password = match (file.path(), environment.password.as_deref()) {
        (Some(_), Some(_)) => {
            faults.push_conflict(file, variable);
            return None;
        }
        (Some(path), None) => Some((&**file, PasswordSource::File(path))),
        (None, Some(given)) => {
            let Some(text) = given.to_str() else {
                faults.refuse(&[variable], "is not UTF-8; set another password");
                return None;
            };
            Some((variable, PasswordSource::Given(password_of(text).to_owned())))
        }
        (None, None) => None,
    };
    match (user.text(), password) {
        (Some(user), Some((_, password))) => Some(AuthConfig { user: user.to_owned(), password }),
        (Some(_), None) => {
            let why = format!("is set without a password; give {file} or the environment variable {variable}");
            faults.refuse(&[user], &why);
            None
        }
        (None, Some((given, _))) => refuse_alone(given, user, faults),
        (None, None) => None,
    }
}
