//! `--lock file`

use clap::Args;

use crate::record_store::StoreChoice;

/// The settings of `--lock file`.
#[derive(Args, Clone, Debug, Default)]
pub struct FileFlags {}

pub(crate) const CHOICE: StoreChoice = StoreChoice {
    name: "file",
    flags: |_| Vec::new(),
    parse: |_, _, _, faults| {
        faults.push(&["--lock"], "--lock: file is not available in this version");
        None
    },
};
