//! What the connections of one process share.

use std::sync::{Arc, MutexGuard};

use bellwether_net::rotation::Rotation;
use bellwether_process::clock;
use bellwether_process::mutex::Mutex;
use bellwether_store::ElectionName;
use bellwether_types::time::Instant;

use super::failure::{NOT_PRIMARY, PostgresError, Remedy, TABLE, USER};
use super::settings::Settings;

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
    pub(super) fn new(settings: Arc<Settings>, election: ElectionName) -> Self {
        Self {
            settings,
            election,
            is_only_read: false,
            is_dry_run: false,
            rotation: Rotation::default(),
            known: Mutex::default(),
        }
    }

    pub(super) fn only_to_read(&self) -> Self {
        Self { is_only_read: true, ..Self::new(Arc::clone(&self.settings), self.election.clone()) }
    }

    pub(super) fn for_dry_runs(&self) -> Self {
        Self { is_dry_run: true, ..Self::new(Arc::clone(&self.settings), self.election.clone()) }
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

    /// One failure that names each host. Refusals come last, because they may end with SQL to copy.
    pub(super) fn summary(&self, failures: &[(usize, PostgresError)]) -> PostgresError {
        let with = |is_refused| failures.iter().filter(move |(_, failure)| failure.is_refused() == is_refused);
        let named =
            |(host, failure): &(usize, PostgresError)| format!("{}: {}", self.settings.hosts[*host], failure.message);
        let all: Vec<_> = with(false).chain(with(true)).map(named).collect();
        PostgresError::new(self.remedy(failures), self.with_names(&all.join("; ")))
    }

    /// The refusal of one host is not final while another one, which may be the primary, is away.
    fn remedy(&self, failures: &[(usize, PostgresError)]) -> Remedy {
        let is_one_away = failures.iter().any(|(_, it)| !it.is_refused() && it.message != NOT_PRIMARY);
        let remedy = |it: &PostgresError| {
            if is_one_away && it.may_differ_on_other_host() { Remedy::TimeOrPerson } else { it.remedy }
        };
        let worst = failures.iter().map(|(_, failure)| remedy(failure)).max().unwrap_or(Remedy::Time);
        let may_pass = worst == Remedy::PersonIfItLasts && self.rotation.on_refused(clock::now().boot);
        if may_pass { Remedy::TimeOrPerson } else { worst }
    }

    pub(super) fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }
}
