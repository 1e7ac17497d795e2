//! The statement of each operation on named locks.
//!
//! A statement that locks the server row and a claim locks the server row first, so there is no deadlock.

use std::ops::Range;

use bellwether_locks::FailoverOperation::{ReadServer, Rewrite, WriteServer};
use bellwether_locks::PeerOperation::{ListSessions, ReadSession, RenewSession};
use bellwether_locks::{
    Call, Claim, Claimant, LISTED_MAX, Limits, LockName, Operation, SLOTS_MAX, ServerRecord, SessionId, Slot, Space,
};
use bellwether_store::claim_access::WithFailovers;
use bellwether_store::formats::claim::{claim_json, session_json};
use bellwether_types::ids::{Epoch, Server};
use bellwether_types::records::Version;
use serde_json::json;

use super::claim_rows::{SERVER_JOB, job_prefix, server_json, session_job, slot_job};
use super::failure::TABLE;
use super::parts::{EPOCH, LOCKS, SESSIONS};
use super::server_settings::millis;
use super::statement::{BRIEF_WAIT, IS_ROW, IS_SERVER, NEXT_VERSION, RETURNING, Statement};

/// Each transaction that claims waits for the commit of the one before it, so one statement writes many shards.
pub(super) const LIMITS: Limits = Limits { shards_per_write: 32, ..Limits::USUAL };

const IN_ELECTION: &str = "r.namespace = $1 AND r.election = $2";
const COLUMNS: &str = "namespace, election, job, uid, timeline, server_started, version, record, holder, epoch, term";
/// The values of the first six [`COLUMNS`].
const NEW_ROW: &str = "$1, $2, $3, gen_random_uuid(), s.timeline, s.started";
const IF_MISSING: &str = "ON CONFLICT (namespace, election, job) DO NOTHING";
const WRITTEN_HERE: &str = "timeline = s.timeline, server_started = s.started";
/// A condition that always holds. If the mark of a waiter is lost, only a notification is missing. If a release is lost,
/// the slot has had no later claim, whose commit would have saved the release too. The audit of its process repeats it.
const COMMITS_AT_ONCE: &str = "set_config('synchronous_commit', 'off', true) <> ''";
/// A condition that always holds. A session counts only on the server that wrote it, and the commit of its first claim takes it
/// to the replica servers. Each attempt is a new row: while such a server is away, each would keep a connection for its commit.
const COMMITS_HERE: &str = "set_config('synchronous_commit', 'local', true) <> ''";

impl Statement {
    pub(super) fn of(operation: &WithFailovers) -> Self {
        match operation {
            Operation::Claim(slot, by) => claim(slot, by),
            Operation::Release(slot, version) => delete(LOCKS, slot_job(slot), version),
            Operation::Failover(Rewrite(slot, version, claim)) => rewrite(slot, version.as_ref(), claim),
            Operation::Read { name, slots, .. }
                if matches!(name.space(), Space::Members | Space::Waiters) && *slots == (0..SLOTS_MAX) =>
            {
                read_all(name)
            }
            Operation::Read { name, slots, waits, .. } => read(name, slots, *waits),
            Operation::ListOwn(session) => list_own(*session),
            Operation::ListClaims(except) => {
                let except: Vec<_> = except.iter().map(SessionId::to_string).collect();
                let others = "r.holder IS NOT NULL AND r.holder <> ALL (string_to_array($6, ' '))";
                list(others, vec![except.join(" ")])
            }
            Operation::RaiseEpoch(epoch) => raise_epoch(*epoch),
            Operation::ListSpace(space) => {
                let is_in_space = match space {
                    Space::Locks => "r.holder IS NOT NULL AND NOT r.record ?| '{of,member,waiters}'",
                    Space::Members => "r.record ? 'of'",
                    Space::Shards => "r.record ? 'member'",
                    Space::Waiters => "r.record ? 'waiters'",
                };
                list(is_in_space, Vec::new())
            }
            Operation::OpenSession(id, record) => create(SESSIONS, session_job(*id), "$6::jsonb", session_json(record)),
            Operation::Peer(RenewSession(id, version, record)) => {
                let update = format!(
                    "UPDATE {TABLE} r SET version = {NEXT_VERSION}, {WRITTEN_HERE}, record = $8::jsonb
                     FROM s WHERE {IS_ROW} AND {IS_SERVER} AND r.uid::text = $6 AND r.version = $7::bigint {RETURNING}"
                );
                let values = vec![version.uid.0.to_string(), version.number.0.to_string(), session_json(record)];
                Self::new(SESSIONS, session_job(*id), &update, values)
            }
            Operation::EndSession(id, version) => delete(SESSIONS, session_job(*id), version),
            Operation::Peer(ReadSession(id)) => read_sessions(session_job(*id), IS_ROW),
            Operation::Peer(ListSessions) => read_sessions(String::new(), IN_ELECTION),
            Operation::Failover(ReadServer) => read_server(),
            Operation::Failover(WriteServer(version, record)) => write_server(version.as_ref(), record),
            Operation::Expiry(never) => match *never {},
        }
    }

    /// For several claims by one session, or several releases, of the shards of one group. Its rows are those that it has
    /// written or deleted.
    pub(super) fn of_shards(calls: &[Call<WithFailovers>]) -> Self {
        let item = |Call { operation, .. }: &Call<WithFailovers>| {
            if let Operation::Claim(slot, by) = operation {
                return claim_json(slot, by);
            }
            let Operation::Release(slot, version) = operation else { unreachable!("{operation:?} is no write") };
            json!({"index": slot.index, "uid": &*version.uid.0, "version": version.number.0}).to_string()
        };
        let items = format!("[{}]", calls.iter().map(item).collect::<Vec<_>>().join(","));
        if let Operation::Claim(slot, by) = &calls[0].operation {
            return claim_shards(&slot.name, by, items);
        }
        let Operation::Release(slot, _) = &calls[0].operation else { unreachable!("each item is a write") };
        delete_shards(&slot.name, items)
    }
}

/// The election's own row keeps the epoch of its last leader.
fn raise_epoch(own: Epoch) -> Statement {
    let queries = format!(
        "known AS (SELECT greatest($6::bigint, max(r.epoch)) AS highest,
             coalesce(max(r.epoch) FILTER (WHERE r.election = $2), 0) AS noted
           FROM {TABLE} r WHERE r.namespace = $1 AND (r.election, r.job) IN (($2, $3), (split_part($2, '/', 1), ''))),
         raised AS (INSERT INTO {TABLE} AS r ({COLUMNS})
           SELECT {NEW_ROW}, s.clock, jsonb_build_object('version', 1), NULL, highest, NULL FROM s, known
           WHERE {IS_SERVER} AND highest > noted
           ON CONFLICT (namespace, election, job) DO UPDATE SET epoch = greatest(r.epoch, excluded.epoch))"
    );
    Statement::new(EPOCH, SERVER_JOB.into(), "SELECT to_json(highest) AS row FROM known", vec![own.to_string()])
        .after(&queries)
}

/// A claim from the line gets the mark of a waiter at once, because those behind it may not read it before its release.
fn claim(slot: &Slot, by: &Claimant) -> Statement {
    let is_held = format!("EXISTS (SELECT FROM {TABLE} r WHERE {IS_ROW})");
    let row = if by.from_line { "VALUES ($3, $6::jsonb || '{\"wanted\": true}')" } else { "VALUES ($3, $6::jsonb)" };
    let mut values = claim_values(slot, by);
    let in_line = if by.yields_to_line() {
        values.push(job_prefix(&slot.name.line()));
        is_slot_of("$9")
    } else {
        "false".to_owned()
    };
    claim_rows(slot_job(slot), row, [&is_held, &in_line], values)
}

/// They all get the same token.
fn claim_shards(name: &LockName, by: &Claimant, records: String) -> Statement {
    let rows = "SELECT $3 || (record ->> 'index'), record FROM jsonb_array_elements($6::jsonb) record";
    claim_rows(job_prefix(name), rows, ["false"; 2], vec![records, by.session.to_string(), by.epoch.0.to_string()])
}

/// The token is the next version of the server row. That row stays locked until the commit, so claims have an order.
/// No indexed column of it changes. The answer is `false` if there is no such row, and `true` if the session has none.
/// It is the uid of that row if the update should have changed it and has not. It is a number if a row is `in_line`,
/// and missing if the slot `is_held`.
fn claim_rows(job: String, jobs_and_records: &str, [is_held, in_line]: [&str; 2], values: Vec<String>) -> Statement {
    let is_counter = format!("{IN_ELECTION} AND r.job = '{SERVER_JOB}'");
    // The server sets up each scan for each claim, so no condition appears twice.
    let queries = format!(
        "obstacle AS (SELECT CASE
           WHEN NOT EXISTS (SELECT FROM {TABLE} r
             WHERE r.namespace = $1 AND r.election = left($2, -length('{LOCKS}')) || '{SESSIONS}' AND r.job = '/' || $7)
             THEN 'true'::json
           WHEN EXISTS (SELECT FROM {TABLE} r WHERE {IN_ELECTION} AND {in_line}) THEN '1'
           WHEN {is_held} THEN 'null' END AS row),
         counter AS (UPDATE {TABLE} r SET version = {NEXT_VERSION}, {WRITTEN_HERE} FROM s
           WHERE {is_counter} AND {IS_SERVER} AND (SELECT row IS NULL FROM obstacle) RETURNING r.version, s.timeline, s.started),
         claimed AS (INSERT INTO {TABLE} AS r ({COLUMNS})
           SELECT $1, $2, c.job, gen_random_uuid(), s.timeline, s.started, s.version, c.record, $7, $8::bigint, s.version
           FROM counter s, ({jobs_and_records}) c (job, record) {IF_MISSING} {RETURNING})"
    );
    let found = format!(
        "SELECT row FROM claimed UNION ALL
         SELECT coalesce((SELECT coalesce(obstacle.row, to_json(r.uid::text)) FROM {TABLE} r WHERE {is_counter}), 'false')
         FROM obstacle WHERE NOT EXISTS (SELECT FROM counter)"
    );
    Statement::new(LOCKS, job, &found, values).after(&queries)
}

fn claim_values(slot: &Slot, by: &Claimant) -> Vec<String> {
    vec![claim_json(slot, by), by.session.to_string(), by.epoch.0.to_string()]
}

/// It locks the server row, so nobody can allow claims before the commit. The lock is shared unless that row has lost the
/// token. With the same term, it changes no key of the claim, and so waits for no application.
fn rewrite(slot: &Slot, version: Option<&Version>, claim: &Claim) -> Statement {
    let is_closed = format!(
        "{IN_ELECTION} AND r.job = '{SERVER_JOB}' AND {IS_SERVER}
           AND ((r.record ->> 'timeline')::bigint, replace(r.record ->> 'started', 'Z', '+00')::timestamptz)
             <> (s.timeline, s.started)"
    );
    let lock_server_row = format!(
        "shared AS (SELECT FROM {TABLE} r, s WHERE {is_closed} AND r.version >= $9::bigint FOR SHARE OF r),
         raised AS (UPDATE {TABLE} r SET version = $9::bigint FROM s WHERE {is_closed} AND r.version < $9::bigint RETURNING 1)"
    );
    // Only the claim's own row gets the brief wait, because other holders lock the server row until their commits end.
    let condition = format!(
        "(SELECT count(*) FROM shared) + (SELECT count(*) FROM raised) > 0 AND set_config('lock_timeout', {}, true) <> ''",
        millis(BRIEF_WAIT)
    );
    let write = if version.is_some() {
        format!(
            "UPDATE {TABLE} r SET uid = gen_random_uuid(), version = r.version + 1, {WRITTEN_HERE}, record = $6::jsonb,
               holder = $7, epoch = $8::bigint, term = $9::bigint
             FROM s WHERE {IS_ROW} AND r.uid::text = $10 AND {condition} {RETURNING}"
        )
    } else {
        format!(
            "INSERT INTO {TABLE} AS r ({COLUMNS}) SELECT {NEW_ROW}, $9::bigint, $6::jsonb, $7, $8::bigint, $9::bigint
             FROM s WHERE {condition} {IF_MISSING} {RETURNING}"
        )
    };
    let mut values = claim_values(slot, &claim.by);
    values.push(claim.token.0.to_string());
    values.extend(version.map(|version| version.uid.0.to_string()));
    Statement::new(LOCKS, slot_job(slot), &write, values).after(&lock_server_row)
}

/// The answer is the holder if a waiter has marked the row or if it belongs to a group, and otherwise `true`.
fn delete(part: &'static str, job: String, version: &Version) -> Statement {
    let commit = if part == LOCKS { COMMITS_AT_ONCE } else { "true" };
    let delete = format!(
        "DELETE FROM {TABLE} r USING s WHERE {IS_ROW} AND {IS_SERVER} AND r.uid::text = $6 AND r.version = $7::bigint
           AND {commit}
         RETURNING CASE WHEN r.record ?| '{{wanted,of,member}}' THEN to_json(coalesce(r.holder, '')) ELSE 'true' END AS row"
    );
    Statement::new(part, job, &delete, vec![version.uid.0.to_string(), version.number.0.to_string()]).waiting_briefly()
}

/// It finds each row by its key first. With a join, a table without statistics would be read whole.
/// PostgreSQL does not check the `ctid` of a row that was rewritten meanwhile, so the uid is compared again.
fn delete_shards(name: &LockName, versions: String) -> Statement {
    let delete = format!(
        "DELETE FROM ONLY {TABLE} r WHERE r.ctid = ANY (ARRAY(
           SELECT own.ctid FROM s, jsonb_to_recordset($6::jsonb) v (index int, uid text, version bigint),
             LATERAL (SELECT r.ctid FROM ONLY {TABLE} r WHERE {IN_ELECTION} AND r.job = $3 || v.index
               AND r.uid::text = v.uid AND r.version = v.version LIMIT 1) own
           WHERE {IS_SERVER} AND {COMMITS_AT_ONCE}))
           AND strpos($6, r.uid::text) > 0
         RETURNING json_build_object('job', r.job, 'holder', coalesce(r.holder, '')) AS row"
    );
    Statement::new(LOCKS, job_prefix(name), &delete, vec![versions]).waiting_briefly()
}

/// A waiter gets only claims that have the mark. One that is released before it can be marked is left out, because no
/// notification would follow. All waiters lock the rows in the same order.
fn read(name: &LockName, slots: &Range<u16>, waits: bool) -> Statement {
    // One lookup for each slot. With `= ANY`, a table without statistics compares each of its rows with each slot.
    let rows = format!(
        "generate_series($6::int, $7::int - 1) slot,
         LATERAL (SELECT * FROM {TABLE} r WHERE {IN_ELECTION} AND r.job = $3 || slot LIMIT 1) r"
    );
    let with = |found: &str| {
        Statement::new(LOCKS, job_prefix(name), found, vec![slots.start.to_string(), slots.end.to_string()])
    };
    if !waits {
        return with(&format!("SELECT to_json(r) AS row FROM {rows}"));
    }
    with("SELECT to_json(seen) AS row FROM seen WHERE record ? 'wanted' UNION ALL SELECT row FROM marked").after(
        &format!(
            "seen AS (SELECT r.* FROM {rows}),
         marked AS (UPDATE {TABLE} r SET record = r.record || '{{\"wanted\": true}}' FROM s
           WHERE {IN_ELECTION} AND {IS_SERVER} AND {COMMITS_AT_ONCE} AND r.job = ANY (ARRAY(
             SELECT job FROM {TABLE} r
             WHERE {IN_ELECTION} AND r.job = ANY (ARRAY(SELECT job FROM seen WHERE NOT record ? 'wanted'))
             ORDER BY job FOR NO KEY UPDATE))
           {RETURNING})"
        ),
    )
}

/// A group has few of its possible members, and a line few places. So one scan costs less than a lookup for each slot.
fn read_all(name: &LockName) -> Statement {
    let select = format!("SELECT to_json(r) AS row FROM {TABLE} r WHERE {IN_ELECTION} AND {}", is_slot_of("$3"));
    Statement::new(LOCKS, job_prefix(name), &select, Vec::new())
}

/// The range has the rows of a name in any collation, also in one that sorts numbers by value. It can have others too.
fn is_slot_of(prefix: &str) -> String {
    format!(
        "r.job BETWEEN {prefix} || '0' AND {prefix} || '9999'
           AND starts_with(r.job, {prefix}) AND substr(r.job, length({prefix}) + 1) ~ '^[0-9]+$'"
    )
}

/// Only the keys, because there can be many. Claims that the core has given up can come on top of those that it holds.
fn list_own(session: SessionId) -> Statement {
    let most = 2 * (LIMITS.held_max + usize::from(LIMITS.shards_max));
    let select = format!(
        "SELECT to_json(ARRAY(SELECT job FROM {TABLE} r WHERE {IN_ELECTION} AND r.holder = $6 LIMIT {most})) AS row"
    );
    Statement::new(LOCKS, String::new(), &select, vec![session.to_string()])
}

fn list(condition: &str, values: Vec<String>) -> Statement {
    let select =
        format!("SELECT to_json(r) AS row FROM {TABLE} r WHERE {IN_ELECTION} AND {condition} LIMIT {LISTED_MAX}");
    Statement::new(LOCKS, String::new(), &select, values)
}

/// The version of a session has the server's clock at its last write, whichever release has written it. After that clock was
/// set back, the age is negative, and counts as unknown.
fn read_sessions(job: String, condition: &str) -> Statement {
    let age =
        format!("jsonb_build_object('age_ms', s.clock - (r.version & ((1::bigint << {}) - 1)))", Server::CLOCK_BITS);
    let select = format!(
        "SELECT jsonb_set(to_jsonb(r), '{{record}}', r.record || {age})::json AS row
         FROM {TABLE} r, s WHERE {condition} LIMIT {LISTED_MAX}"
    );
    Statement::new(SESSIONS, job, &select, Vec::new())
}

/// An earlier row may have been lost, so the version counts each earlier timeline as a failover.
fn create(part: &'static str, job: String, expression: &str, record: String) -> Statement {
    let commit = if part == SESSIONS { COMMITS_HERE } else { "true" };
    let insert = format!(
        "INSERT INTO {TABLE} AS r ({COLUMNS}) SELECT {NEW_ROW}, ((s.timeline - 1) << 42) + s.clock, {expression}, NULL, NULL, NULL
         FROM s WHERE {IS_SERVER} AND {commit} {IF_MISSING} {RETURNING}"
    );
    Statement::new(part, job, &insert, vec![record])
}

/// The answer also has the server's clock, by which a raise ends.
fn read_server() -> Statement {
    let select = format!(
        "SELECT jsonb_set(to_jsonb(r), '{{record}}', r.record || jsonb_build_object('read_ms', s.clock))::json AS row
         FROM {TABLE} r, s WHERE {IS_ROW}"
    );
    Statement::new(LOCKS, SERVER_JOB.to_owned(), &select, Vec::new())
}

fn write_server(version: Option<&Version>, record: &ServerRecord) -> Statement {
    let (job, record) = (SERVER_JOB.to_owned(), server_json(record));
    let stamped = "$6::jsonb || jsonb_build_object('written_ms', s.clock)";
    let Some(version) = version else {
        return create(LOCKS, job, &format!("{stamped} || jsonb_build_object('created_ms', s.clock)"), record);
    };
    let update = format!(
        "UPDATE {TABLE} r SET uid = gen_random_uuid(), version = {NEXT_VERSION}, {WRITTEN_HERE}, record = {stamped}
           || jsonb_strip_nulls(jsonb_build_object('created_ms', r.record -> 'created_ms'))
         FROM s WHERE {IS_ROW} AND {IS_SERVER} AND r.uid::text = $7 {RETURNING}"
    );
    Statement::new(LOCKS, job, &update, vec![record, version.uid.0.to_string()])
}
