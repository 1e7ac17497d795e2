//! The query parameters of `/once`.

use std::borrow::Cow;

use axum::http::Uri;
use bellwether_jobs::{CommandHash, Ending, JobInterval, KeepAlive, Neighbours, RunId, StartRequest};
use bellwether_process::input::{HumanDuration, parse_duration};
use bellwether_process::timestamps::parse_time;
use bellwether_types::ids::Identity;
use bellwether_types::time::WallTime;

use crate::api::query::{Parameters, bad_request, read_switch};
use crate::api::refusal::Refusal;
use crate::jobs::schedule::{Schedule, Zone};

const EXAMPLE: &str = "?every=24h&run=$(uuidgen)";
const EXAMPLE_OF_AN_END: &str = "/end?run=<the id>&exit_code=0";
const NAMES: [&str; 14] = [
    "run",
    "schedule",
    "timezone",
    "every",
    "slot",
    "previous_slot",
    "next_slot",
    "again",
    "retry_failed",
    "ttl",
    "take_over",
    "program",
    "command_hash",
    "by",
];
/// The longest file name. Identities are shorter.
const NAME_CHARS_MAX: usize = 255;

/// Reads the query of `POST /once/<job>`.
pub(super) fn read_ask(uri: &Uri, now: WallTime) -> Result<StartRequest, Refusal> {
    let query = Parameters::of(uri, &NAMES, EXAMPLE)?;
    let run = query.read("run", RunId::parse)?.ok_or_else(|| query.missing("run", "a new UUID for each start"))?;
    let ask = read_times(&query, run, now)?;
    // The runs before such a time could no longer start.
    if ask.slot.is_some_and(|slot| slot.since(now) > ask.every.half()) {
        let interval = if query.has("every") { "every" } else { "the schedule's interval" };
        return Err(bad_request(format!(
            "slot: is ahead of this machine's clock by more than half of {interval} ({}); ask when that time has come, \
             or correct slot or {interval}",
            HumanDuration(ask.every.interval())
        )));
    }
    let take_over = query.read("take_over", read_switch)?.unwrap_or(false);
    let keep_alive =
        query.read("ttl", |text| KeepAlive::new(parse_duration(text)?, take_over).map_err(Cow::Borrowed))?;
    if take_over && keep_alive.is_none() {
        return Err(query.missing("ttl", "only a run that is kept alive can be taken over"));
    }
    Ok(StartRequest {
        keep_alive,
        again: query.read("again", read_switch)?.unwrap_or(false),
        retry_failed: query.read("retry_failed", read_switch)?.unwrap_or(false),
        named_time: query.read("slot", read_time)?,
        program: query.read("program", |text| read_name(text).map(Into::into))?,
        command_hash: query.read("command_hash", CommandHash::parse)?,
        taken_by: read_taken_by(&query)?,
        ..ask
    })
}

/// Reads the parameters that say which scheduled time the start is for.
fn read_times(query: &Parameters<'_>, run: RunId, now: WallTime) -> Result<StartRequest, Refusal> {
    let every = query.read("every", |text| JobInterval::new(parse_duration(text)?).map_err(Cow::Borrowed))?;
    let slot = query.read("slot", read_time)?;
    let neighbours = match (query.read("previous_slot", read_time)?, slot, query.read("next_slot", read_time)?) {
        (None, _, None) => None,
        (Some(previous), Some(slot), Some(next)) if Neighbours { previous, next }.are_around(slot) => {
            Some(Neighbours { previous, next })
        }
        _other => {
            let why = "previous_slot, slot and next_slot: send all three, each at least a minute after the one before";
            return Err(bad_request(why.into()));
        }
    };
    let mut zone = query.read("timezone", Zone::parse)?;
    let schedule = query.read("schedule", |text| {
        let of_machine = || Zone::of_machine().map_err(|why| format!("needs the parameter timezone: {why}"));
        let schedule =
            Schedule::parse(text, zone.take().map_or_else(of_machine, Ok)?).map_err(|why| why.to_string())?;
        schedule.around(slot.unwrap_or(now)).ok_or_else(|| "has no time near this one; correct slot".to_owned())
    })?;
    match (schedule, every) {
        (Some(times), None) if neighbours.is_none() => Ok(StartRequest::scheduled(run, times)),
        (Some(_), _) => {
            Err(bad_request("schedule: replaces every, previous_slot and next_slot; leave those out".into()))
        }
        (None, _) if zone.is_some() => {
            Err(bad_request("timezone: has no effect without schedule; leave it out".into()))
        }
        (None, Some(every)) => Ok(StartRequest { slot, neighbours, ..StartRequest::every(run, every) }),
        (None, None) => Err(query.missing("schedule or every", "when the job runs")),
    }
}

fn read_taken_by(query: &Parameters<'_>) -> Result<Option<Identity>, Refusal> {
    query.read("by", |text| read_name(text).map(Identity::new))
}

fn read_time(text: &str) -> Result<WallTime, &'static str> {
    // In a query, a plus stands for a space.
    parse_time(&text.replace(' ', "+")).ok_or("is not a time; write it like 2026-12-20T02:00:00Z")
}

fn read_name(text: &str) -> Result<&str, &'static str> {
    if (1..=NAME_CHARS_MAX).contains(&text.chars().count()) { Ok(text) } else { Err("must have 1 to 255 characters") }
}

/// Reads the query of `POST /once/<job>/end`: the run, the replica that took it, and how it ended.
pub(super) fn read_end(uri: &Uri) -> Result<(RunId, Option<Identity>, Ending), Refusal> {
    let query = Parameters::of(uri, &["run", "exit_code", "by"], EXAMPLE_OF_AN_END)?;
    let run =
        query.read("run", RunId::parse)?.ok_or_else(|| query.missing("run", "the id with which the run was taken"))?;
    let exit_code = query.read("exit_code", |text| text.parse().map_err(|_why| "is not a number from 0 to 255"))?;
    Ok((run, read_taken_by(&query)?, exit_code.map_or(Ending::Stopped, Ending::Exited)))
}
