//! The version of the answer of `/leader`. Long polls send the version that they have seen, and it is the id of events.

use std::fmt;
use std::hash::{BuildHasher as _, Hasher as _, RandomState};

use axum::http::HeaderValue;
use bellwether_election::View;
use bellwether_types::time::ClockReading;

/// A random number per process. A restarted sidecar counts its versions from the beginning again. So without this
/// number, a client could show a version of the earlier process that looks like one of this process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ProcessNonce(u64);

impl ProcessNonce {
    pub(super) fn random() -> Self {
        // The hasher's keys are random numbers from the system, so its hash of no input is random too.
        Self(RandomState::new().build_hasher().finish())
    }
}

/// Answers with the same version differ only in how long they are valid. Clients may only compare versions for
/// equality.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ResponseVersion {
    nonce: ProcessNonce,
    changes: u64,
    /// `until` has passed, and the driver has not published that yet.
    expired: bool,
    /// The answer is for an owner, and another one acts.
    is_refused: bool,
}

impl ResponseVersion {
    pub(super) fn of(nonce: ProcessNonce, view: &View, now: ClockReading) -> Self {
        let expired = view.lead.is_some() && !view.leads(now);
        Self { nonce, changes: view.response_version, expired, is_refused: false }
    }

    /// The version of an owner's answer. `is_refused`: whether another owner acts.
    pub(super) fn for_owner(self, is_refused: bool) -> Self {
        Self { is_refused, ..self }
    }

    /// The value of the header `ETag`.
    pub(super) fn entity_tag(self) -> HeaderValue {
        HeaderValue::try_from(format!("\"{self}\"")).expect("a version is made of hexadecimal digits and hyphens")
    }

    /// Whether `text`, which a client has sent, is this version. The quotes of an `ETag` are allowed, but not needed.
    pub(super) fn matches(self, text: &str) -> bool {
        let text = text.strip_prefix('"').and_then(|text| text.strip_suffix('"')).unwrap_or(text);
        text == self.to_string()
    }
}

impl fmt::Display for ResponseVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let flags = u8::from(self.expired) + 2 * u8::from(self.is_refused);
        write!(f, "{:016x}-{}-{flags}", self.nonce.0, self.changes)
    }
}
