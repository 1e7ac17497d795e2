//! `--compat`, as in `docs/migration.md`: the pod of each other sidecar with its own arguments, and the clients of its
//! users. The formats of the answers are tested in `tests/http/compat.rs`.

mod client;
mod documented;
mod leader_elector;
mod nais;
mod settings;
