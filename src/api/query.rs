//! The query of requests.

use std::borrow::Cow;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;

use axum::http::{StatusCode, Uri};
use bellwether_process::input::{FaultPhrase, HumanDuration, parse_duration};
use bellwether_types::owner::Owner;

use super::refusal::Refusal;

/// A name and its value.
pub(super) type Pair<'a> = (Cow<'a, str>, Cow<'a, str>);

/// The parameters of a request, all with known names.
pub(super) struct Parameters<'a> {
    pairs: Vec<Pair<'a>>,
    example: &'static str,
}

impl<'a> Parameters<'a> {
    pub(super) fn of(uri: &'a Uri, names: &[&str], example: &'static str) -> Result<Self, Refusal> {
        Self::of_pairs(query_pairs(uri).collect(), names, example)
    }

    pub(super) fn of_pairs(pairs: Vec<Pair<'a>>, names: &[&str], example: &'static str) -> Result<Self, Refusal> {
        if let Some((name, _)) = pairs.iter().find(|(name, _)| !names.contains(&name.as_ref())) {
            let (name, names) = (truncated(name), names.join(", "));
            return Err(bad_request(format!("{name:?} is not a parameter of this call; the parameters are {names}")));
        }
        Ok(Self { pairs, example })
    }

    /// Refuses a name that is given more than once.
    pub(super) fn each_once(self) -> Result<Self, Refusal> {
        for (index, (name, _)) in self.pairs.iter().enumerate() {
            if self.pairs[..index].iter().any(|(earlier, _)| earlier == name) {
                return Err(bad_request(format!("{name}: is given more than once; send it once")));
            }
        }
        Ok(self)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.pairs.iter().any(|(its, _)| its == name)
    }

    /// Reads the last value with this name.
    pub(super) fn read<T, E: Display>(
        &self,
        name: &str,
        read: impl FnOnce(&str) -> Result<T, E>,
    ) -> Result<Option<T>, Refusal> {
        let Some((_, value)) = self.pairs.iter().rfind(|(its, _)| its == name) else { return Ok(None) };
        read(value).map(Some).map_err(|why| bad_request(format!("{name}: {:?} {why}", truncated(value))))
    }

    pub(super) fn missing(&self, name: &str, what: &str) -> Refusal {
        bad_request(format!("{name} is missing: {what}; write it like {}", self.example))
    }
}

/// Reads the parameter `owner`, which is required.
pub(super) fn read_owner(query: &Parameters<'_>) -> Result<Owner, Refusal> {
    // All bytes that are not UTF-8 arrive as the same character, so two owners could look like one.
    let read = |text: &str| {
        if text.contains(char::REPLACEMENT_CHARACTER) { Err("is not UTF-8; use a UUID") } else { Owner::parse(text) }
    };
    query.read("owner", read)?.ok_or_else(|| query.missing("owner", "a random id for one use"))
}

/// Whether every `identity` in the query names this sidecar. True if there is none.
pub(super) fn is_addressed_to(uri: &Uri, identity: &str) -> bool {
    query_pairs(uri).filter(|(name, _)| name == "identity").all(|(_, value)| value == identity)
}

/// Every name and value, in order. Every query can be read: bytes that are not UTF-8 are replaced.
pub(super) fn query_pairs(uri: &Uri) -> impl Iterator<Item = Pair<'_>> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

/// A 400 with one sentence.
pub(super) fn bad_request(error: String) -> Refusal {
    Refusal::new(StatusCode::BAD_REQUEST, error)
}

/// Text from a client, cut to 40 characters for an error message.
pub(super) fn truncated(text: &str) -> String {
    text.chars().take(40).collect()
}

pub(super) fn read_duration(text: &str, allowed: RangeInclusive<Duration>) -> Result<Duration, FaultPhrase> {
    Some(parse_duration(text)?).filter(|duration| allowed.contains(duration)).ok_or_else(|| {
        format!("must be from {} to {}", HumanDuration(*allowed.start()), HumanDuration(*allowed.end())).into()
    })
}

pub(super) fn read_duration_up_to(text: &str, max: Duration) -> Result<Duration, FaultPhrase> {
    let duration = parse_duration(text)?;
    if duration > max { Err(format!("is longer than {}", HumanDuration(max)).into()) } else { Ok(duration) }
}

pub(super) fn read_switch(text: &str) -> Result<bool, &'static str> {
    text.parse().map_err(|_other| "is neither true nor false")
}
