//! What the connections of one process share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::failure::{TABLE, USER};
use super::settings::Settings;
use crate::contract::ElectionName;
use crate::rotation::Rotation;
use crate::time::Instant;

pub(super) struct Database {
    pub(super) settings: Arc<Settings>,
    pub(super) election: ElectionName,
    /// Then no table is created, and the right to read one is enough.
    pub(super) is_only_read: bool,
    /// Then each transaction is rolled back, also the one that creates the table.
    pub(super) is_dry_run: bool,
    pub(super) rotation: Rotation,
    known: Mutex<Known>,
}

/// What earlier answers have shown.
#[derive(Default)]
pub(super) struct Known {
    /// The table in use, with its schema, quoted for SQL.
    pub(super) table: Option<String>,
    /// The position of the host that the election uses. Only the election can notice a former primary.
    pub(super) host: Option<usize>,
    /// The position of the host that has last answered a call about the session of named locks. The other connections
    /// for locks use that host. They forget it when they fail, because there may be no session that finds the next one.
    pub(super) session_host: Option<usize>,
    /// A primary has no table, and this process creates none.
    pub(super) lacks_table: bool,
    /// While the table is missing: how many tables the other schemas have, and since when.
    pub(super) others_seen: Option<(usize, Instant)>,
    /// What a reader has found wrong with the table. It reports this in its result and not in the log.
    pub(super) warnings: Vec<String>,
    /// Commits can wait for a replica server.
    pub(super) has_synchronous_names: bool,
}

impl Database {
    pub(super) fn new(settings: Settings, election: ElectionName) -> Self {
        Self {
            settings: Arc::new(settings),
            election,
            is_only_read: false,
            is_dry_run: false,
            rotation: Rotation::new(),
            known: Mutex::default(),
        }
    }

    pub(super) fn only_to_read(&self) -> Self {
        let (settings, election) = (Arc::clone(&self.settings), self.election.clone());
        Self {
            settings,
            election,
            is_only_read: true,
            is_dry_run: false,
            rotation: Rotation::new(),
            known: Mutex::default(),
        }
    }

    pub(super) fn for_dry_runs(&self) -> Self {
        Self { is_only_read: false, is_dry_run: true, ..self.only_to_read() }
    }

    /// Puts the names of the user and the table into the message of a failure.
    pub(super) fn with_names(&self, message: &str) -> String {
        let user = &self.settings.user;
        let table = self.known().table.clone().unwrap_or_else(|| "bellwether".to_owned());
        let quoted = format!("\"{}\"", user.replace('"', "\"\""));
        let mut message = message.replace(USER, &quoted).replace(TABLE, &table);
        // The server repeats the name, and a wrong separator may have put the password into it.
        if user.contains([':', ';', '&', '#']) {
            message = message.replace(user, "…");
        }
        message
    }

    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
