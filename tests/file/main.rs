//! `--lock file` with real processes: their death, and the folder that they share.

mod deaths;
mod fixture;
mod folder;
mod machine;
mod status;
