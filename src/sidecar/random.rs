//! Random values from the operating system.

use ring::error::Unspecified;
use ring::rand::{SecureRandom as _, SystemRandom};

use super::SidecarError;

pub(super) fn random() -> Result<u64, SidecarError> {
    random_bytes().map(u64::from_ne_bytes)
}

pub(super) fn random_bytes<const COUNT: usize>() -> Result<[u8; COUNT], SidecarError> {
    let mut bytes = [0; COUNT];
    SystemRandom::new().fill(&mut bytes).map_err(|Unspecified| SidecarError::NoRandomness)?;
    Ok(bytes)
}
