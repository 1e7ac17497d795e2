//! The version of a stored format. It is read first, because a newer format can have any other fields.

use serde::Deserialize;

/// The field `version` of a JSON object.
pub fn format_version(json: &[u8]) -> serde_json::Result<u32> {
    #[derive(Deserialize)]
    struct VersionOnly {
        version: u32,
    }
    serde_json::from_slice(json).map(|VersionOnly { version }| version)
}
