//! Checks the server's certificate as far as `sslmode` asks.

use std::sync::Arc;

use ring::digest::{SHA256, SHA384, SHA512, digest};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, CryptoProvider};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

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
        let parsed = ParsedCertificate::try_from(certificate)?;
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted.iter().cloned());
        let algorithms = self.provider.signature_verification_algorithms.all;
        match verify_server_cert_signed_by_trust_anchor(&parsed, &roots, intermediates, now, algorithms) {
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
        crypto::verify_tls12_signature(message, certificate, signed, &self.provider.signature_verification_algorithms)
    }

    /// Uses only the key. rustls does not parse X.509 version 1, and many servers have such a certificate.
    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        if self.trusted.is_some() {
            return crypto::verify_tls13_signature(message, certificate, signed, algorithms);
        }
        let key = public_key(certificate).ok_or(CertificateError::BadEncoding)?;
        crypto::verify_tls13_signature_with_raw_key(message, &key.into(), signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// The elements of a DER sequence, each with its header.
fn elements(sequence: &[u8]) -> Option<Vec<&[u8]>> {
    /// The lengths of the first element's header and content.
    fn lengths(der: &[u8]) -> Option<(usize, usize)> {
        match usize::from(*der.get(1)?) {
            length @ ..=0x7f => Some((2, length)),
            count @ 0x81..=0x83 => {
                let bytes = der.get(2..count - 0x7e)?;
                Some((2 + bytes.len(), bytes.iter().fold(0, |length, byte| length << 8 | usize::from(*byte))))
            }
            _ => None,
        }
    }
    let mut rest = sequence.get(lengths(sequence)?.0..)?;
    let mut all = Vec::new();
    while let Some((header, content)) = lengths(rest) {
        let (element, after) = rest.split_at_checked(header + content)?;
        all.push(element);
        rest = after;
    }
    Some(all)
}

/// The key follows serial number, algorithm, issuer, dates and subject. The version before them is optional (RFC 5280).
fn public_key(certificate: &[u8]) -> Option<&[u8]> {
    const VERSION: u8 = 0xa0;
    let fields = elements(elements(certificate)?.first()?)?;
    fields.get(5 + usize::from(fields.first()?.starts_with(&[VERSION]))).copied()
}

/// The hash that ties a SCRAM login to this certificate (RFC 5929, 4.1). `None`: its signature has no known hash.
pub(super) fn channel_binding(certificate: &[u8]) -> Option<Vec<u8>> {
    // The object identifiers 1.2.840.113549.1.1.n (RSA) and 1.2.840.10045.4.… (ECDSA).
    let hash = match elements(elements(certificate)?.get(1)?)?.first()?.get(2..)? {
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4 | 5 | 11] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1] => &SHA256,
        [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2] => &SHA256,
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 12] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 3] => &SHA384,
        [0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 13] | [0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 4] => &SHA512,
        _ => return None,
    };
    Some(digest(hash, certificate).as_ref().to_vec())
}
