//! What users give: settings, names, durations and other texts. All faults are collected, and none shows a secret.

mod duration;
mod fault;
mod names;
mod sources;
mod text;

pub use self::duration::{HumanDuration, parse_duration};
pub use self::fault::{AlreadyReported, ConfigFault, FaultPhrase, Faults, GivenFlag, NameCheck};
pub use self::names::*;
pub use self::sources::{
    ElectionVariables, LOCK_OWNER_VARIABLE, PASSWORD_VARIABLE, Sources, StoreEnvironment, VARIABLE_PREFIX, text_of,
    variable,
};
pub use self::text::{clean, password_of, printable, redacted, redacted_path, shell_word, whole_number};
