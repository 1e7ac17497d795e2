//! The cryptography behind every TLS connection.

use rustls::crypto::CryptoProvider;

/// The algorithms of ring.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but deny.toml says why aws-lc-rs is not used")]
pub fn provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}
