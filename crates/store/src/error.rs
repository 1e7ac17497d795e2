//! A store says once whether a failure is final. The election and named locks learn that from here.

use bellwether_election::{RecordError, RecordErrorKind};
use bellwether_locks::Failure;
use bellwether_net::rotation::Rotation;
use bellwether_process::clock;
use thiserror::Error;

/// Why a call to a store failed. Each text names the store, the cause and, if there is one, the fix.
///
/// A write may have been done nevertheless, except after `OtherLock`. Only a condition that did not hold proves that nothing
/// has changed, and that is an answer and no error.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StoreError {
    /// A later call may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// Calls fail until a person corrects a right, a file or a setting.
    #[error("{0}")]
    Refused(String),
    /// A claim was not written, because others use the same name with another `--lock`.
    #[error("{0}")]
    OtherLock(String),
    /// A task of the adapter has panicked. That must end the process.
    #[error("{0}")]
    Bug(String),
}

impl StoreError {
    /// For a failure of the credentials or of their files. A refusal is not final while they may be changing.
    #[must_use]
    pub fn during(self, rotation: &Rotation) -> Self {
        match self {
            Self::Refused(why) if rotation.on_refused(clock::now().boot) => Self::Unavailable(why),
            Self::Refused(_) | Self::Unavailable(_) | Self::OtherLock(_) | Self::Bug(_) => self,
        }
    }
}

impl From<StoreError> for Failure {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(why) | StoreError::Bug(why) => Self::Unavailable(why.into()),
            StoreError::Refused(why) | StoreError::OtherLock(why) => Self::Refused(why.into()),
        }
    }
}

impl From<StoreError> for RecordError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Unavailable(why) | StoreError::Bug(why) => Self::new(RecordErrorKind::Unknown, why),
            StoreError::Refused(why) | StoreError::OtherLock(why) => Self::new(RecordErrorKind::Refused, why),
        }
    }
}
