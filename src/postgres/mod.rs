//! `--lock postgres`

use clap::Args;

use crate::record_store::StoreChoice;

/// The settings of `--lock postgres`.
#[derive(Args, Clone, Debug, Default)]
pub struct PostgresFlags {}

pub(crate) const CHOICE: StoreChoice = StoreChoice {
    name: "postgres",
    flags: |_| Vec::new(),
    parse: |_, _, _, faults| {
        faults.push(&["--lock"], "--lock: postgres is not available in this version");
        None
    },
};
