//! Reads certificates and keys from PEM files, also from files with a byte-order mark, indentation or missing newlines.

use std::path::Path;
use std::sync::Arc;

use bellwether_process::files::{self, FileFault, FilePosition};
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{Error as PemError, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;

/// The object identifier of the curve P-521, 1.3.132.0.35, as it is in a key or certificate.
const P521: [u8; 7] = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x23];

/// Why a certificate and a key cannot be used together.
pub enum PairFault {
    /// The certificate cannot be used.
    Certificate(FileFault),
    /// The key cannot be used.
    Key(FileFault),
    /// The key does not belong to the certificate.
    Mismatch,
}

/// The certificates in a file, at least one.
pub fn read_certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileFault> {
    certificates_in(&files::read(path)?)
}

/// The certificates in the content of a file, at least one.
pub fn certificates_in(content: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileFault> {
    let text = normalised(content);
    let certificates: Vec<_> =
        CertificateDer::pem_slice_iter(&text).collect::<Result<_, _>>().map_err(|error| parse_fault(&text, &error))?;
    if certificates.is_empty() {
        return Err(FileFault::whole(
            "holds no PEM certificate; give a file with a block \"-----BEGIN CERTIFICATE-----\"",
        ));
    }
    Ok(certificates)
}

/// The first private key in a file.
pub fn read_key(path: &Path) -> Result<PrivateKeyDer<'static>, FileFault> {
    key_in(&files::read(path)?)
}

/// The first private key in the content of a file.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum, which grows")]
pub fn key_in(content: &[u8]) -> Result<PrivateKeyDer<'static>, FileFault> {
    let text = normalised(content);
    PrivateKeyDer::from_pem_slice(&text).map_err(|error| match error {
        PemError::NoItemsFound if contains(&text, b"ENCRYPTED") => FileFault::whole(
            "holds an encrypted private key, which is not supported; decrypt it: openssl pkey -in <this file> -out \
             <new file>",
        ),
        PemError::NoItemsFound => {
            FileFault::whole("holds no PEM private key; give a file with a block \"-----BEGIN PRIVATE KEY-----\"")
        }
        error => parse_fault(&text, &error),
    })
}

/// The certificate authorities to trust.
pub fn root_store(certificates: &[CertificateDer<'static>]) -> Result<RootCertStore, FileFault> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates {
        roots.add(certificate.clone()).map_err(|_why| NO_CERTIFICATE)?;
    }
    Ok(roots)
}

const NO_CERTIFICATE: FileFault =
    FileFault::whole("holds a certificate that cannot be used; is it complete, and X.509 version 3?");
const VERSION_1: FileFault = FileFault::whole(
    "holds a certificate of X.509 version 1, which is not supported; have it issued as version 3, for example with the \
     extension extendedKeyUsage=clientAuth",
);

/// A certificate with its chain and its private key. The chain may begin with the certificate or with the authority.
pub fn certified_key(
    mut chain: Vec<CertificateDer<'static>>,
    key: &PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<Arc<CertifiedKey>, PairFault> {
    let signing = provider.key_provider.load_private_key(key.clone_key()).map_err(|_why| {
        PairFault::Key(if contains(key.secret_der(), &P521) {
            FileFault::whole("is for the curve P-521, which is not supported; use P-256, P-384, Ed25519 or RSA")
        } else {
            FileFault::whole(
                "holds a private key that is not supported; use P-256, P-384, Ed25519 or RSA with 2048 bits or more",
            )
        })
    })?;
    for _ in 0..chain.len() {
        let certified = CertifiedKey::new(chain.clone(), Arc::clone(&signing));
        match certified.keys_match() {
            Ok(()) | Err(rustls::Error::InconsistentKeys(rustls::InconsistentKeys::Unknown)) => {
                return Ok(Arc::new(certified));
            }
            Err(rustls::Error::InconsistentKeys(_)) => chain.rotate_left(1),
            Err(_) if is_version_1(&chain[0]) => return Err(PairFault::Certificate(VERSION_1)),
            Err(_) => return Err(PairFault::Certificate(NO_CERTIFICATE)),
        }
    }
    Err(PairFault::Mismatch)
}

/// A certificate begins with two nested sequences. Then comes its version, but version 1 leaves that out and continues
/// with the serial number (RFC 5280, 4.1).
fn is_version_1(certificate: &[u8]) -> bool {
    const SEQUENCE: u8 = 0x30;
    const INTEGER: u8 = 0x02;
    fn enter(der: &[u8]) -> Option<&[u8]> {
        let [SEQUENCE, length, rest @ ..] = der else { return None };
        // Above 0x80, this byte counts the bytes that hold the length.
        rest.get(usize::from(length.saturating_sub(0x80))..)
    }
    matches!(enter(certificate).and_then(enter), Some([INTEGER, ..]))
}

fn contains(content: &[u8], part: &[u8]) -> bool {
    content.windows(part.len()).any(|window| window == part)
}

/// The text with each BEGIN and END at the start of a line, because the parser finds them only there. They are
/// elsewhere after a byte-order mark or an indentation, and where files were joined without a newline between them.
pub fn normalised(content: &[u8]) -> Vec<u8> {
    const MARKS: [&[u8]; 2] = [b"-----BEGIN ", b"-----END "];
    let content = content.strip_prefix("\u{feff}".as_bytes()).unwrap_or(content);
    let mut text = Vec::with_capacity(content.len() + 64);
    for (at, byte) in content.iter().enumerate() {
        let is_late = !matches!(text.last(), None | Some(b'\n' | b'\r'));
        // An END and a BEGIN on one line have ten dashes between them. The last five belong to BEGIN.
        if *byte == b'-' && is_late && MARKS.iter().any(|mark| content[at..].starts_with(mark)) {
            text.push(b'\n');
        }
        text.push(*byte);
    }
    text
}

/// What the parser found. Its own message is not used, because it repeats the file's text.
#[expect(clippy::wildcard_enum_match_arm, reason = "the library's enum, which grows")]
fn parse_fault(text: &[u8], error: &PemError) -> FileFault {
    let lines = || text.split(|byte| *byte == b'\n').enumerate();
    let begin = |line: &[u8]| line.starts_with(b"-----BEGIN ");
    let is_cut = |line: &[u8]| begin(line) && !line.trim_ascii_end().ends_with(b"-----");
    let place =
        |found: Option<(usize, &[u8])>| FilePosition { line: found.map_or(1, |(line, _)| line + 1), column: None };
    match error {
        PemError::IllegalSectionStart { .. } => FileFault::at(
            place(lines().find(|(_, line)| is_cut(line))),
            "text follows \"-----BEGIN …-----\" on its line; the file has lost its line breaks, copy it again",
        ),
        PemError::MissingSectionEnd { .. } => FileFault::at(
            place(lines().filter(|(_, line)| begin(line)).last()),
            "the block that begins there has no end; the file was cut off, copy it again",
        ),
        _ => FileFault::at(
            place(lines().find(|(_, line)| begin(line))),
            "this block, or one after it, is not base64 text; the file is damaged, copy it again",
        ),
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

    use super::*;

    const BOM: &str = "\u{feff}";

    fn file(content: impl AsRef<[u8]>) -> tempfile::NamedTempFile {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(file.path(), content).expect("the file can be written");
        file
    }

    fn key_pair() -> KeyPair {
        KeyPair::generate().expect("a key can be generated")
    }

    fn certificate(name: &str) -> String {
        let params = CertificateParams::new(vec![name.to_owned()]).expect("the name is valid");
        params.self_signed(&key_pair()).expect("the certificate can be self-signed").pem()
    }

    fn count(content: &str) -> usize {
        read_certificates(file(content).path()).map_or(0, |found| found.len())
    }

    #[test]
    fn certificates_are_read_however_they_were_saved() {
        let (one, other) = (certificate("one"), certificate("other"));
        for content in [
            format!("{one}{other}"),
            format!("{BOM}{one}\n\n{other}"),
            format!("{}{other}", one.trim_end()),
            format!("{one}{BOM}{other}"),
            format!("{one}{other}").replace('\n', "\r\n"),
            format!("# ours\n{one}some text\n{other}"),
            format!("    {}", format!("{one}{other}").replace('\n', "\n    ")),
        ] {
            assert_eq!(count(&content), 2, "{content}");
        }
    }

    /// The error for a broken key. Also checks that it repeats nothing of the key.
    fn fault_of_key(content: &str) -> String {
        let fault = read_key(file(content).path()).expect_err("the content is not a valid key").to_string();
        for secret in content.lines().filter(|line| !line.starts_with('-') && line.len() > 8) {
            assert!(!fault.contains(&secret[..8]), "{fault}");
        }
        fault
    }

    #[test]
    fn a_broken_key_is_reported_by_line_without_its_content() {
        let key = key_pair().serialize_pem();
        assert!(read_key(file(format!("{BOM}{key}")).path()).is_ok());
        let one_line = key.replace('\n', " ");
        assert!(fault_of_key(&one_line).starts_with("is wrong at line 1: text follows"));
        assert!(fault_of_key(format!("\n\n{}", key.replace("-----END", "")).trim_end()).contains("line 3"));
        assert!(fault_of_key(&key.replace("\nM", "\n%")).starts_with("is wrong at line 1: this block"));
        assert!(fault_of_key(&key.replace("PRIVATE", "ENCRYPTED PRIVATE")).contains("openssl pkey"));
        assert!(fault_of_key("nothing").starts_with("holds no PEM private key"));
        let utf16: Vec<u8> = format!("{BOM}{key}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(read_key(file(utf16).path()).is_err_and(|fault| fault.to_string().starts_with("is UTF-16 text")));
    }

    #[test]
    fn a_chain_may_begin_at_either_end() {
        let mut params = CertificateParams::new(vec![]).expect("a certificate needs no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, key_pair()).expect("the CA certificate can be created");
        let key = key_pair();
        let params = CertificateParams::new(vec!["web".into()]).expect("the name is valid");
        let leaf = params.signed_by(&key, &issuer).expect("the CA can sign the certificate");
        let chain = vec![issuer.der().clone(), leaf.der().clone()];
        let private = PrivateKeyDer::from_pem_slice(key.serialize_pem().as_bytes()).expect("the key can be parsed");
        let pair_of = |chain| certified_key(chain, &private, &crate::crypto::provider());
        let certified = pair_of(chain.clone()).unwrap_or_else(|_| panic!("the leaf certificate was not found"));
        assert_eq!(certified.cert[0], *leaf.der());
        assert!(matches!(pair_of(chain[..1].to_vec()), Err(PairFault::Mismatch)));
    }
}
