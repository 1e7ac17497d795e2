//! The server's settings that the statements rely on. One statement sets them all. Their values are SQL, and `NULL` is the
//! default of the role, not what another client of a pooler has set.

use std::time::Duration;

use bellwether_types::response_time::response_limit;

/// The settings that would change a response or a stored text. A schema before `pg_catalog` could replace functions and
/// operators. The rest of the path stays, because triggers may need it.
const COMMON: [(&str, &str); 4] = [
    ("quote_all_identifiers", "'off'"),
    ("TimeZone", "'UTC'"),
    ("row_security", "'on'"),
    (
        "search_path",
        "pg_catalog.rtrim(pg_catalog.concat('pg_catalog,', pg_catalog.set_config('search_path', NULL, true)), ', ')",
    ),
];

/// Each statement is planned once. That plan must use the index, also if the table is still empty.
const DIRECT: [(&str, &str); 4] = [
    ("default_transaction_isolation", "'read committed'"),
    ("plan_cache_mode", "'force_generic_plan'"),
    ("enable_seqscan", "'off'"),
    ("jit", "'off'"),
];

/// A shorter limit for an idle transaction would close the connections of a busy pooler.
const IDLE_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// How long a notification may hold up the requests behind it.
const NOTIFY_LOCK_TIMEOUT_MAX: Duration = Duration::from_millis(500);

/// Stands for one of the next two values of `synchronous_commit` in a statement. Each statement sets that itself, because
/// a reload of the server's configuration must take effect on open connections.
pub(super) const COMMIT: &str = "{commit}";
pub(super) const ALWAYS_REPLICATED: &str = "'on'";
/// An election is safe if a failover loses its writes. So it waits for a replica server only if the application does.
pub(super) const AS_APPLICATION: &str = "CASE WHEN current_setting('synchronous_standby_names') <> '' \
    AND current_setting('synchronous_commit') IN ('off', 'local') THEN 'local' ELSE 'on' END";

/// Stands for the time that a statement waits for a locked row.
pub(super) const LOCK_WAIT: &str = "{lock_wait}";

/// For a connection without a pooler.
pub(super) fn for_connection(attempt_timeout: Duration) -> String {
    with_common(&DIRECT, attempt_timeout, false)
}

/// These end with the transaction, so a pooler can share the connection. A client that freezes inside the transaction
/// loses its locks after the attempt timeout.
pub(super) fn for_transaction(attempt_timeout: Duration, is_read_only: bool) -> String {
    let own = [
        ("role", "NULL"),
        ("default_transaction_read_only", if is_read_only { "'off'" } else { "NULL" }),
        ("idle_in_transaction_session_timeout", &millis(attempt_timeout.max(IDLE_TIMEOUT_MIN))),
    ];
    with_common(&own, attempt_timeout, true)
}

/// A transaction that notifies holds a lock of the whole cluster until its commit is answered, so it must wait for no
/// replica server.
pub(super) fn for_notification(attempt_timeout: Duration) -> String {
    let lock_timeout = millis(NOTIFY_LOCK_TIMEOUT_MAX.min(attempt_timeout / 2));
    set(&[("lock_timeout", &lock_timeout), ("synchronous_commit", "'off'")], true)
}

/// A slow statement may run for as long as its client waits. One that meets a locked table fails before it is overdue, so
/// the error names the cause. For a locked row, a statement sets its own [`LOCK_WAIT`].
fn with_common(own: &[(&str, &str)], attempt_timeout: Duration, is_local: bool) -> String {
    let [statement, lock] = [response_limit(attempt_timeout), attempt_timeout / 2].map(millis);
    set(&[own, &COMMON, &[("statement_timeout", &statement), ("lock_timeout", &lock)]].concat(), is_local)
}

fn set(settings: &[(&str, &str)], is_local: bool) -> String {
    let calls = settings.iter().map(|(name, value)| format!("pg_catalog.set_config('{name}', {value}, {is_local})"));
    format!("SELECT {}", calls.collect::<Vec<_>>().join(", "))
}

/// The server takes 0 for no limit, and refuses more than 31 bits.
pub(super) fn millis(limit: Duration) -> String {
    format!("'{}'", i32::try_from(limit.as_millis()).unwrap_or(i32::MAX).max(1))
}
