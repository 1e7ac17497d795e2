//! The state of the lock. Each part has private fields, and knows nothing of `RecordLock`.

mod campaign;
mod contact;
mod history;
mod hold;
mod inheritance;
mod list_entry;
mod observed;
mod reads;
mod watch;
mod writes;

pub(super) use campaign::Campaign;
pub(super) use contact::Contact;
pub(super) use history::{Floor, History};
pub(super) use hold::Hold;
pub(super) use inheritance::Inheritance;
pub(super) use list_entry::{ListEntry, Seniority};
pub(super) use observed::{ObservedRecord, Source};
pub(super) use reads::{ReadInFlight, Reads};
pub(super) use watch::RecordWatch;
pub(super) use writes::{UnconfirmedWrite, WriteInFlight, WriteKind, Writes};
