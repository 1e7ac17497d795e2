//! What a test of a set-up has found, and the steps that all stores share.

use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bellwether_election::Participation;
use bellwether_net::resolver::{Address, resolve};
use bellwether_process::clock;
use bellwether_process::input::HumanDuration;
use bellwether_types::ids::{Epoch, Identity};
use bellwether_types::response_time::response_limit;
use bellwether_types::timings::Timings;
use serde::Serialize;
use strum::IntoStaticStr;
use tokio::time::timeout;

/// The median of three requests ignores one that is slow by chance.
const LATENCY_SAMPLES: usize = 3;

/// The sidecar whose set-up is tested.
#[derive(Clone, Debug)]
pub struct CheckRequest {
    /// `--identity`
    pub identity: Identity,
    /// `--epoch`
    pub epoch: Epoch,
    /// Whether it may lead.
    pub part: Participation,
    /// Its timings.
    pub timings: Timings,
    /// The time limit of each request.
    pub timeout: Duration,
}

/// What was tried. Scripts rely on these names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, IntoStaticStr)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
#[expect(missing_docs, reason = "docs/check.md explains each name")]
pub enum Topic {
    Settings,
    Start,
    Dns,
    Connection,
    Tls,
    Login,
    Version,
    Alarms,
    Latency,
    Read,
    Watch,
    Write,
    Election,
    Label,
    Events,
    Advertise,
    Health,
}

/// How a try has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// It works.
    Ok,
    /// The sidecar can take its part, but an operator should know this.
    Warning,
    /// The sidecar cannot do what its settings ask for.
    Failed,
}

/// The result of one try.
#[derive(Clone, Debug, Serialize)]
pub struct Finding {
    /// What was tried.
    #[serde(rename = "check")]
    pub topic: Topic,
    /// How it has ended.
    #[serde(rename = "result")]
    pub verdict: Verdict,
    /// What was found, with the fix if one is needed. It can contain a server's text, but no secret.
    pub message: String,
}

/// Results in the order of their tries.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Findings(pub Vec<Finding>);

impl Findings {
    /// Adds a result.
    pub fn add(&mut self, verdict: Verdict, topic: Topic, message: impl Display) {
        self.0.push(Finding { topic, verdict, message: message.to_string() });
    }

    /// Adds a success.
    pub fn pass(&mut self, topic: Topic, message: impl Display) {
        self.add(Verdict::Ok, topic, message);
    }

    /// Adds a warning.
    pub fn warn(&mut self, topic: Topic, message: impl Display) {
        self.add(Verdict::Warning, topic, message);
    }

    /// Adds a failure.
    pub fn fail(&mut self, topic: Topic, message: impl Display) {
        self.add(Verdict::Failed, topic, message);
    }

    /// The value that the next tries depend on; `None`: a failure was added.
    pub fn require<T>(&mut self, topic: Topic, result: Result<T, impl Display>) -> Option<T> {
        result.map_err(|why| self.fail(topic, why)).ok()
    }

    /// Whether any try has failed.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.0.iter().any(|finding| finding.verdict == Verdict::Failed)
    }

    /// The message of the first try that has failed.
    #[must_use]
    pub fn first_failure(self) -> Option<String> {
        self.0.into_iter().find(|finding| finding.verdict == Verdict::Failed).map(|finding| finding.message)
    }

    /// Joins the results of several servers, each with its name. A sidecar needs only one server, so the failures of the
    /// others are warnings.
    pub fn of_servers(servers: Vec<(String, Self)>) -> Self {
        let worst =
            if servers.iter().all(|(_, found)| found.has_failed()) { Verdict::Failed } else { Verdict::Warning };
        let mut all = Self::default();
        for (server, found) in servers {
            for Finding { topic, verdict, message } in found.0 {
                all.add(verdict.min(worst), topic, format!("{server}: {message}"));
            }
        }
        all
    }

    /// Looks up the host of a `setting`. An IP address needs no lookup, and adds no result.
    pub async fn resolve(
        &mut self,
        topic: Topic,
        setting: &str,
        (host, port): (&str, u16),
        limit: Duration,
    ) -> Option<Vec<SocketAddr>> {
        if let Ok(ip) = host.trim_matches(['[', ']']).parse::<IpAddr>() {
            return Some(vec![(ip, port).into()]);
        }
        let found = match timeout(limit, resolve(host, port)).await {
            Ok(found) => found.map_err(|error| error.to_string()),
            Err(_elapsed) => Err(format!("no response within {}", HumanDuration(limit))),
        };
        let advise =
            |why| format!("{host} does not resolve: {why}; check its spelling in {setting}, and the name server");
        let addresses: Vec<_> = self.require(topic, found.map_err(advise))?.iter().map(Address::socket).collect();
        let ips: Vec<_> = addresses.iter().map(|address| address.ip().to_string()).collect();
        self.pass(topic, format!("{host} resolves to {}", ips.join(", ")));
        Some(addresses)
    }

    /// Adds a connection that could not be made.
    pub fn fail_to_connect(&mut self, setting: &str, why: &str) {
        let fix =
            format!("check the host and port in {setting}, that the server runs, and that no firewall is in the way");
        self.fail(Topic::Connection, format!("{why}; {fix}"));
    }

    /// Adds a connection that was made.
    pub fn pass_connection(&mut self, has_tls: bool) {
        if has_tls {
            self.pass(Topic::Tls, "connected with TLS");
        } else {
            self.pass(Topic::Connection, "connected without TLS");
        }
    }

    /// Times a request on an open connection, and compares that with the time that a renewal may take.
    pub async fn measure<T, E: Display, Response: Future<Output = Result<T, E>>>(
        &mut self,
        timings: &Timings,
        request: impl Fn() -> Response,
    ) -> Option<()> {
        let mut samples = [Duration::ZERO; LATENCY_SAMPLES];
        for sample in &mut samples {
            let began = clock::now().boot;
            self.require(Topic::Latency, request().await)?;
            *sample = clock::now().boot.since(began);
        }
        samples.sort_unstable();
        let (median, limit) = (
            samples[LATENCY_SAMPLES / 2],
            timings.right().saturating_sub(timings.keepalive_interval()).min(response_limit(timings.attempt_timeout())),
        );
        let millis = median.as_secs_f64() * 1000.0;
        let found = format!("a request takes {millis:.1}ms, and a renewal may take {}", HumanDuration(limit));
        // A renewal can need two requests, and some take longer than the median.
        if median * 4 <= limit {
            self.pass(Topic::Latency, found);
        } else {
            let verdict = if median * 2 > limit { Verdict::Failed } else { Verdict::Warning };
            self.add(verdict, Topic::Latency, format!("{found}; raise --lease-ttl and --attempt-timeout"));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_name_that_does_not_resolve_fails_with_its_setting() {
        let mut found = Findings::default();
        // The resolver refuses an empty label without asking a name server.
        assert_eq!(found.resolve(Topic::Advertise, "--advertise", ("a..b", 0), Duration::from_mins(1)).await, None);
        assert!(found.has_failed() && found.0[0].message.contains("spelling in --advertise"), "{found:?}");
    }
}
