//! States an old-fashioned certificate in the form that rustls reads.
//!
//! The commands in PostgreSQL's manual make certificates of X.509 version 1, or with the host only in the common name.
//! rustls reads neither. So it gets a copy of version 3, with the common name as `subjectAltName`, and makes all its
//! checks on that copy. Only the authority's signature is checked against the original, from which the copy follows.

use std::net::IpAddr;

use rustls::pki_types::{AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm};

use super::der::{SEQUENCE, content, element, inside};

/// The tags and object identifiers of RFC 5280.
const VERSION: u8 = 0xa0;
const VERSION_3: &[u8] = &[VERSION, 3, 2, 1, 2];
const EXTENSIONS: u8 = 0xa3;
const SET: u8 = 0x31;
const OCTETS: u8 = 0x04;
const DNS_NAME: u8 = 0x82;
const IP_ADDRESS: u8 = 0x87;
const COMMON_NAME: &[u8] = &[6, 3, 0x55, 4, 3];
const SUBJECT_ALT_NAME: &[u8] = &[6, 3, 0x55, 0x1d, 0x11];

/// The parts of a certificate, each with its header.
pub(super) struct Parts<'a> {
    /// What the authority has signed. The next three are inside it.
    signed: &'a [u8],
    version: &'a [u8],
    /// Serial number, algorithm, issuer, dates, subject and key.
    fields: [&'a [u8]; 6],
    /// The extensions, if there are any.
    rest: Vec<&'a [u8]>,
    pub(super) algorithm: &'a [u8],
    signature: &'a [u8],
}

/// A copy of a certificate.
#[derive(Debug)]
pub(super) struct Restated<'a> {
    pub(super) certificate: CertificateDer<'static>,
    /// The signed part of the copy, and that of the original.
    signed: Vec<u8>,
    original: &'a [u8],
}

impl<'a> Parts<'a> {
    pub(super) fn of(certificate: &'a [u8]) -> Option<Self> {
        let [signed, algorithm, signature] = inside(SEQUENCE, certificate)?[..] else { return None };
        let mut all = inside(SEQUENCE, signed)?;
        // Version 1 leaves the version out.
        let version = if all.first()?.starts_with(&[VERSION]) { all.remove(0) } else { VERSION_3 };
        let (fields, rest) = all.split_first_chunk()?;
        Some(Self { signed, version, fields: *fields, rest: rest.to_vec(), algorithm, signature })
    }

    /// A copy without extensions, for checks that need only the key.
    pub(super) fn with_key_only(&self) -> CertificateDer<'static> {
        self.copy(VERSION_3, &[]).certificate
    }

    /// A copy that says the same. With `adds_name`, the common name counts unless there is a `subjectAltName`.
    pub(super) fn restated(&self, adds_name: bool) -> Restated<'a> {
        match self.extensions_with_common_name().filter(|_| adds_name) {
            Some(extensions) => self.copy(self.version, &extensions),
            None => self.copy(self.version, &self.rest.concat()),
        }
    }

    fn copy(&self, version: &[u8], rest: &[u8]) -> Restated<'a> {
        let signed = element(SEQUENCE, &[version, &self.fields.concat(), rest]);
        let certificate = element(SEQUENCE, &[&signed, self.algorithm, self.signature]).into();
        Restated { certificate, signed, original: self.signed }
    }

    /// `None`: there is a `subjectAltName` already, or no common name.
    fn extensions_with_common_name(&self) -> Option<Vec<u8>> {
        let extensions = match self.rest[..] {
            [] => Vec::new(),
            [extensions] => inside(SEQUENCE, content(extensions).filter(|_| extensions.starts_with(&[EXTENSIONS]))?)?,
            _ => return None,
        };
        if extensions.iter().any(|extension| content(extension).is_none_or(|it| it.starts_with(SUBJECT_ALT_NAME))) {
            return None;
        }
        let [.., subject, _key] = self.fields;
        let mut attributes = inside(SEQUENCE, subject)?.into_iter().filter_map(|set| inside(SET, set)).flatten();
        let name = content(attributes.find_map(|attribute| content(attribute)?.strip_prefix(COMMON_NAME))?)?;
        let name = match str::from_utf8(name).ok()?.parse() {
            Ok(IpAddr::V4(address)) => element(IP_ADDRESS, &[&address.octets()]),
            Ok(IpAddr::V6(address)) => element(IP_ADDRESS, &[&address.octets()]),
            Err(_) => element(DNS_NAME, &[name]),
        };
        let added = element(SEQUENCE, &[SUBJECT_ALT_NAME, &element(OCTETS, &[&element(SEQUENCE, &[&name])])]);
        Some(element(EXTENSIONS, &[&element(SEQUENCE, &[&extensions.concat(), &added])]))
    }
}

/// An algorithm that checks the signature of the original when it is asked about the copy.
#[derive(Debug)]
pub(super) struct OnOriginal<'a>(pub(super) &'a dyn SignatureVerificationAlgorithm, pub(super) &'a Restated<'a>);

impl SignatureVerificationAlgorithm for OnOriginal<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let Self(algorithm, copy) = self;
        algorithm.verify_signature(key, if message == copy.signed { copy.original } else { message }, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.0.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.0.signature_alg_id()
    }
}
