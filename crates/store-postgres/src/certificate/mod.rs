//! Checks the server's certificate as far as `sslmode` asks.

mod der;
mod restated;

use std::sync::Arc;

use ring::digest::{SHA256, SHA384, SHA512, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, CryptoProvider};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

use self::restated::{OnOriginal, Parts};

#[derive(Debug)]
pub(super) struct Verifier {
    /// The trusted certificates; `None`: any certificate is accepted.
    pub(super) trusted: Option<Vec<CertificateDer<'static>>>,
    pub(super) checks_name: bool,
    pub(super) provider: Arc<CryptoProvider>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ServerCertVerified::assertion()) };
        let copy = parts_of(certificate)?.restated(self.checks_name);
        let parsed = ParsedCertificate::try_from(&copy.certificate)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let all = self.provider.signature_verification_algorithms.all;
        let all: Vec<_> = all.iter().map(|algorithm| OnOriginal(*algorithm, &copy)).collect();
        let algorithms: Vec<_> = all.iter().map(|it| it as &dyn SignatureVerificationAlgorithm).collect();
        match verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, now, &algorithms) {
            // `openssl req -x509` marks a self-signed certificate as an authority. Its dates were checked before this.
            Err(Error::InvalidCertificate(CertificateError::Other(why)))
                if trusted.contains(certificate) && format!("{why:?}").contains("CaUsedAsEndEntity") => {}
            result => result?,
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parts_of(certificate)?.with_key_only();
        crypto::verify_tls12_signature(message, &key, signed, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parts_of(certificate)?.with_key_only();
        crypto::verify_tls13_signature(message, &key, signed, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn parts_of(certificate: &[u8]) -> Result<Parts<'_>, CertificateError> {
    Parts::of(certificate).ok_or(CertificateError::BadEncoding)
}

/// The hash that ties a SCRAM login to this certificate (RFC 5929, 4.1). `None`: its signature has no known hash.
pub(super) fn channel_binding(certificate: &[u8]) -> Option<Vec<u8>> {
    // The object identifiers 1.2.840.113549.1.1.n (RSA) and 1.2.840.10045.4.… (ECDSA).
    let hash = match der::content(der::inside(der::SEQUENCE, Parts::of(certificate)?.algorithm)?.first()?)? {
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4 | 5 | 11] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1] => &SHA256,
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2] => &SHA256,
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 12] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3] => &SHA384,
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 13] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 4] => &SHA512,
        _ => return None,
    };
    Some(digest(hash, certificate).as_ref().to_vec())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bellwether_net::pem::certificates_in;
    use support::certificates::Authority;

    use super::*;

    const YEAR_2033: u64 = 2_000_000_000;

    fn certificates(pem: &str) -> Vec<CertificateDer<'static>> {
        certificates_in(pem.as_bytes()).expect("the text is PEM")
    }

    /// Without a host, the name is not checked.
    fn verify(chain: &[CertificateDer<'_>], root: &Authority, host: Option<&str>, now: u64) -> Result<(), Error> {
        let provider = Arc::new(bellwether_net::crypto::provider());
        let verifier = Verifier { trusted: Some(certificates(&root.cert_pem)), checks_name: host.is_some(), provider };
        let name = ServerName::try_from(host.unwrap_or("other")).expect("the name is valid");
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
        verifier.verify_server_cert(&chain[0], &chain[1..], &name, &[], now).map(drop)
    }

    #[test]
    fn version_1_and_a_common_name_get_every_check_that_other_certificates_get() -> anyhow::Result<()> {
        let (root, namesake) = (Authority::new("db.shop.test")?, Authority::new("db.shop.test")?);
        let middle = root.intermediate("shop.test")?;
        let below = |name| anyhow::Ok(middle.version_1(name)?.cert_pem + &middle.cert_pem);
        let old = root.version_1("db.shop.test")?.cert_pem;
        for (chain, host, expected) in [
            (old.clone(), None, "Ok"),
            (old.clone(), Some("DB.shop.test"), "Ok"),
            (old.clone(), Some("other.shop.test"), "NotValidForName"),
            (root.version_1("Our server")?.cert_pem, None, "Ok"),
            (root.version_1("Our server")?.cert_pem, Some("db"), "NotValidForName"),
            (root.version_1("db\0.shop.test")?.cert_pem, Some("db"), "NotValidForName"),
            (root.version_1("10.0.0.1")?.cert_pem, Some("10.0.0.1"), "Ok"),
            (root.version_1("10.0.0.1")?.cert_pem, Some("10.0.0.2"), "NotValidForName"),
            (root.version_1("*.shop.test")?.cert_pem, Some("db.shop.test"), "Ok"),
            (root.version_1("*.shop.test")?.cert_pem, Some("a.db.shop.test"), "NotValidForName"),
            (namesake.version_1("db")?.cert_pem, None, "BadSignature"),
            (namesake.cert_pem.clone(), None, "CaUsedAsEndEntity"),
            (below("db.shop.test")?, Some("db.shop.test"), "Ok"),
            (below("db.bank.test")?, Some("db.bank.test"), "NameConstraintViolation"),
            (middle.version_1("db.shop.test")?.cert_pem, None, "UnknownIssuer"),
            (root.cert_pem.clone(), Some("db.shop.test"), "Ok"),
            (root.cert_pem.clone(), Some("other.shop.test"), "NotValidForName"),
            (root.client("db")?.cert_pem, Some("db"), "Ok"),
            // Its common name is "server".
            (root.server(&["db"])?.cert_pem, Some("server"), "NotValidForName"),
        ] {
            let result = format!("{:?}", verify(&certificates(&chain), &root, host, YEAR_2033));
            anyhow::ensure!(result.contains(expected), "{host:?}: expected {expected}, got {result}");
        }
        for (now, expected) in [(0, "NotValidYet"), (100 * YEAR_2033, "Expired")] {
            let result = format!("{:?}", verify(&certificates(&old), &root, None, now));
            anyhow::ensure!(result.contains(expected), "expected {expected}, got {result}");
        }
        Ok(())
    }

    #[test]
    fn no_byte_of_a_certificate_can_be_changed_or_cut_off() -> anyhow::Result<()> {
        let root = Authority::new("root")?;
        for issued in [root.version_1("db")?, root.client("db")?] {
            let good = certificates(&issued.cert_pem)[0].to_vec();
            let passes = |bytes: &[u8]| verify(&[bytes.into()], &root, Some("db"), YEAR_2033).is_ok();
            anyhow::ensure!(passes(&good));
            for at in 0..good.len() {
                let mut changed = good.clone();
                changed[at] ^= 1;
                anyhow::ensure!(!passes(&changed) && !passes(&good[..at]), "byte {at}");
            }
        }
        Ok(())
    }
}
