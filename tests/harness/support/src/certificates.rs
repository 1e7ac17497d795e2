//! Certificates for servers and clients, generated for each test.

use anyhow::{Context as _, Result};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, NameConstraints, SigningKey as _,
};

use crate::secrets;

pub struct Authority {
    /// Its certificate, PEM.
    pub cert_pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A certificate and its key, PEM.
pub struct Issued {
    pub cert_pem: String,
    pub key_pem: String,
}

impl Authority {
    /// A new one, which no program trusts yet.
    pub fn new(name: &str) -> Result<Self> {
        let (params, key) = (authority_named(name), new_key()?);
        let cert_pem = params.self_signed(&key)?.pem();
        Ok(Self { cert_pem, issuer: Issuer::new(params, key) })
    }

    /// An authority below this one, which may sign only for this DNS name and the names below it.
    pub fn intermediate(&self, domain: &str) -> Result<Self> {
        let (mut params, key) = (authority_named("intermediate"), new_key()?);
        let permitted_subtrees = vec![GeneralSubtree::DnsName(domain.into())];
        params.name_constraints = Some(NameConstraints { permitted_subtrees, excluded_subtrees: Vec::new() });
        let cert_pem = params.signed_by(&key, &self.issuer)?.pem();
        Ok(Self { cert_pem, issuer: Issuer::new(params, key) })
    }

    /// Its own certificate and key. A server has such a pair after `openssl req -x509`.
    #[must_use]
    pub fn itself(&self) -> Issued {
        Issued { cert_pem: self.cert_pem.clone(), key_pem: self.issuer.key().serialize_pem() }
    }

    /// A certificate of X.509 version 1, as `openssl x509 -req` of OpenSSL 3.0 makes it.
    pub fn version_1(&self, common_name: &str) -> Result<Issued> {
        const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
        const ECDSA_WITH_SHA_256: [u8; 12] = [0x30, 10, 6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 3, 2];
        let (mut params, key) = (CertificateParams::default(), new_key()?);
        params.distinguished_name.push(DnType::CommonName, common_name);
        let model = params.signed_by(&key, &self.issuer)?;
        // Without extensions, the signed fields end with the key.
        let (model, public) = (model.der(), key.public_key_raw());
        let find = |part: &[u8]| model.windows(part.len()).position(|it| it == part).map(|at| at + part.len());
        let (begin, end) = find(&VERSION_3).zip(find(public)).context("the certificate lacks its version or key")?;
        let signed = der(0x30, &model[begin..end]);
        let signature = der(0x03, &[&[0], self.issuer.key().sign(&signed)?.as_slice()].concat());
        let text = BASE64_STANDARD.encode(der(0x30, &[&signed, &ECDSA_WITH_SHA_256[..], &signature].concat()));
        let lines: Vec<_> = text.as_bytes().chunks(64).map(String::from_utf8_lossy).collect();
        let cert_pem = format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"));
        Ok(Issued { cert_pem, key_pem: key.serialize_pem() })
    }

    /// A server's certificate for these DNS names or IP addresses. It is also valid for clients, because etcd's own
    /// gateway uses it as a client.
    ///
    /// # Errors
    /// When a name is neither.
    pub fn server(&self, names: &[&str]) -> Result<Issued> {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        self.issue(CertificateParams::new(names)?, "server")
    }

    /// A client's certificate.
    pub fn client(&self, common_name: &str) -> Result<Issued> {
        self.issue(CertificateParams::new(Vec::new())?, common_name)
    }

    fn issue(&self, mut params: CertificateParams, common_name: &str) -> Result<Issued> {
        params.distinguished_name.push(DnType::CommonName, common_name);
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        let key = new_key()?;
        let cert_pem = params.signed_by(&key, &self.issuer)?.pem();
        let key_pem = key.serialize_pem();
        secrets::keep(&key_pem);
        Ok(Issued { cert_pem, key_pem })
    }
}

/// `version_1` spells out the algorithm of this curve, so the curve must not follow rcgen's default.
fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}

fn authority_named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature, KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}

/// One element of DER with less than 64 KiB.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let header = match content.len().to_be_bytes() {
        [.., 0, low @ ..0x80] => vec![tag, low],
        [.., 0, low] => vec![tag, 0x81, low],
        [.., high, low] => vec![tag, 0x82, high, low],
    };
    [&header, content].concat()
}
