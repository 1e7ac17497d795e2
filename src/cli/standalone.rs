//! The start of a process that runs one command: `bellwether once` and `bellwether lock`.

use std::io;

use rustls::crypto::GetRandomFailed;
use rustls::crypto::ring::default_provider;
use thiserror::Error;

use crate::signals::{Signals, restore_default_sigchld};
use crate::telemetry::logs;
use crate::work::{self, WorkError};

/// Why this machine cannot ask whether to start.
#[derive(Debug, Error)]
pub(super) enum StartError {
    #[error("the clock is wrong by centuries; correct it")]
    Clock,
    #[error("the system gives no random numbers")]
    NoRandomness,
    #[error(transparent)]
    Signals(io::Error),
    #[error(transparent)]
    Work(WorkError),
}

pub(super) fn random() -> Result<u128, StartError> {
    let mut bytes = [0; 16];
    let filled = default_provider().secure_random.fill(&mut bytes);
    filled.map_err(|GetRandomFailed| StartError::NoRandomness)?;
    Ok(u128::from_ne_bytes(bytes))
}

pub(super) fn prepare() -> Result<Signals, StartError> {
    logs::init_for_job();
    restore_default_sigchld().map_err(StartError::Signals)?;
    work::prepare().map_err(StartError::Work)?;
    Signals::listen(true).map_err(StartError::Signals)
}
