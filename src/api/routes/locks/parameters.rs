//! The query parameters of `/locks` and `/shards`.

use std::collections::BTreeSet;
use std::time::Duration;

use axum::http::Uri;
use bellwether_locks::{
    INDEXES_MAX, ListParameters, ListVersion, Process, RequestKind, SHARDS_MAX, SHARDS_VALID_FOR_MIN, SLOTS_MAX,
    VALID_FOR_DEFAULT, VALID_FOR_MAX, VALID_FOR_MIN,
};
use bellwether_types::ids::Revision;
use bellwether_types::owner::Owner;

use crate::api::query::{Parameters, bad_request, query_pairs, read_duration, read_owner, read_switch};
use crate::api::refusal::Refusal;

/// A client that wants to wait longer sends a new request, and so learns whether the sidecar is still alive.
const WAIT_MAX: Duration = Duration::from_hours(1);
const EXAMPLE: &str = "?owner=$(uuidgen)";
const EXAMPLE_OF_A_RELEASE: &str = "?owner=<the id that took the lock>";
const EXAMPLE_OF_A_MEMBER: &str = "?owner=$(uuidgen)&of=256";

/// Reads the query of `POST /locks/<name>`.
pub(super) fn read_request(uri: &Uri) -> Result<(Owner, RequestKind, Option<Process>), Refusal> {
    let query =
        Parameters::of(uri, &["owner", "wait", "valid_for", "term", "of", "pid", "program"], EXAMPLE)?.each_once()?;
    let owner = read_owner(&query)?;
    let wait = query.read("wait", |text| read_duration(text, Duration::ZERO..=WAIT_MAX))?;
    let valid_for = query.read("valid_for", |text| read_duration(text, VALID_FOR_MIN..=VALID_FOR_MAX))?;
    let valid_for = valid_for.unwrap_or(VALID_FOR_DEFAULT);
    // Clients repeat it with `term`, where it has no effect.
    let of = query.read("of", |text| read_of(text, SLOTS_MAX))?;
    let term = query.read("term", |text| {
        let token = text.parse().ok().filter(|token| *token >= 0);
        token.map(Revision).ok_or("is not a term; send the number in the field term of the answer")
    })?;
    let kind = match (term, wait) {
        (None, _) => RequestKind::Take { of: of.unwrap_or(1), wait: wait.unwrap_or_default(), valid_for },
        (Some(token), None) => RequestKind::Keep { token, valid_for },
        (Some(_), Some(_)) => {
            return Err(bad_request("wait: a request with term keeps a lock and never waits; leave wait out".into()));
        }
    };
    Ok((owner, kind, read_process(&query)?))
}

fn read_process(query: &Parameters<'_>) -> Result<Option<Process>, Refusal> {
    // An operator gives this number to `kill`, for which 0 and the negative ones mean many processes.
    let pid = query.read("pid", |text| {
        let pid = text.parse::<i32>().ok().filter(|pid| *pid > 0);
        pid.map(i32::unsigned_abs).ok_or("is not the id of a process; send a number from 1, such as $$")
    })?;
    match (pid, query.read("program", |text| Ok::<_, &str>(text.to_owned()))?) {
        (Some(pid), Some(program)) => Ok(Some(Process::new(pid, &program))),
        (None, None) => Ok(None),
        (Some(_), None) | (None, Some(_)) => {
            Err(bad_request("pid and program name the holder together; send both, or neither".into()))
        }
    }
}

/// Reads the query of `DELETE /locks/<name>`.
pub(super) fn read_release(uri: &Uri) -> Result<Owner, Refusal> {
    read_owner(&Parameters::of(uri, &["owner"], EXAMPLE_OF_A_RELEASE)?.each_once()?)
}

/// Reads the query of `POST /shards/<group>`.
pub(super) fn read_list_request(uri: &Uri) -> Result<(Owner, ListParameters), Refusal> {
    let names = ["owner", "of", "valid_for", "wait", "seen", "stopped", "busy", "stop_within", "leaving", "failing"];
    let query = Parameters::of(uri, &names, EXAMPLE_OF_A_MEMBER)?.each_once()?;
    let owner = read_owner(&query)?;
    let of = query.read("of", |text| read_of(text, SHARDS_MAX))?;
    let valid_for = query.read("valid_for", |text| read_duration(text, SHARDS_VALID_FOR_MIN..=VALID_FOR_MAX))?;
    // A client keeps its last version while the sidecar is updated, so any text is only an unknown version.
    let version = |name| query.read(name, |text| Ok::<_, &str>(ListVersion::parse(text))).map(Option::flatten);
    let of = of.ok_or_else(|| query.missing("of", "how many shards the group has"))?;
    let indexes = |name| query.read(name, |text| read_indexes(text, of));
    let busy = indexes("busy")?;
    if busy.is_some() && query.read("stopped", |_| Ok::<_, &str>(()))?.is_none() {
        return Err(bad_request("busy: names the exceptions to stopped; send both, or neither".into()));
    }
    let parameters = ListParameters {
        of,
        valid_for: valid_for.unwrap_or(VALID_FOR_DEFAULT),
        wait: query.read("wait", |text| read_duration(text, Duration::ZERO..=WAIT_MAX))?.unwrap_or_default(),
        seen: version("seen")?,
        stopped: version("stopped")?,
        busy: busy.unwrap_or_default(),
        stop_within: query.read("stop_within", |text| read_duration(text, Duration::ZERO..=VALID_FOR_MAX))?,
        is_leaving: query.read("leaving", read_switch)?.unwrap_or(false),
        failing: indexes("failing")?.unwrap_or_default(),
    };
    Ok((owner, parameters))
}

/// Reads the query of `DELETE /shards/<group>`.
pub(super) fn read_leave(uri: &Uri) -> Result<Owner, Refusal> {
    read_owner(&Parameters::of(uri, &["owner"], "?owner=<the id of the member>")?.each_once()?)
}

/// Refuses a `GET` with parameters. A client that has forgotten the method would take its 200 for a right to act.
pub(super) fn read_nothing(uri: &Uri, why: &str) -> Result<(), Refusal> {
    query_pairs(uri).next().map_or(Ok(()), |_| Err(bad_request(why.into())))
}

fn read_of(text: &str, max: u16) -> Result<u16, String> {
    text.parse().ok().filter(|of| (1..=max).contains(of)).ok_or_else(|| format!("is not a number from 1 to {max}"))
}

fn read_indexes(text: &str, of: u16) -> Result<BTreeSet<u16>, String> {
    let all = text.split_terminator(',').map(|index| index.parse().ok().filter(|index| *index < of));
    let all: BTreeSet<_> =
        all.collect::<Option<_>>().ok_or_else(|| format!("is not a list of indexes below {of}, such as 0,3"))?;
    Some(all)
        .filter(|all| all.len() <= INDEXES_MAX)
        .ok_or_else(|| format!("has more than {INDEXES_MAX} indexes, the maximum"))
}
