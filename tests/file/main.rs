//! `--lock file` with real processes: their death, the folder that they share, and jobs.

mod deaths;
mod fixture;
mod folder;
mod jobs;
mod machine;
mod status;
