//! What users give: settings, names, durations and other texts. All faults are collected, and none shows a secret.

mod declaration;
mod duration;
mod environment;
mod fault;
mod flag;
mod names;
mod text;
mod variable_names;

pub use bellwether_types::time::HumanDuration;

pub use self::declaration::{Flags, Takes};
pub use self::duration::parse_duration;
pub use self::environment::{
    ElectionVariables, LOCK_OWNER_VARIABLE, PASSWORD_VARIABLE, StoreEnvironment, VARIABLE_PREFIX, text_of, variable,
};
pub use self::fault::{AlreadyReported, ConfigFault, Faults, NameCheck};
pub use self::flag::{Flag, Setting};
pub use self::names::*;
pub use self::text::{
    FaultPhrase, clean, is_unprintable, password_of, printable, redacted, redacted_path, redacted_program, shell_word,
    whole_number,
};
pub use self::variable_names::VariableNames;
pub use crate::flags;
