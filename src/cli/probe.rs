//! `bellwether probe`: one question, one exit code, for images without a shell.

use std::fmt::Write;
use std::time::Duration;

use bellwether_process::clock;
use bellwether_process::input::{ConfigFault, Faults, Flag, Setting, Takes, flags, printable};
use clap::{Args, ValueEnum};
use hyper::{Method, StatusCode};
use serde::Deserialize;

use super::ask::{HttpAnswer, ask};
use super::exit::Exit;
use super::output::{no_answer, print, print_error};
use crate::settings::client::{ApiFlags, TimeoutFlags};
use crate::settings::{ApiAddress, default_telemetry};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Exit codes:
  0   The check passed: the sidecar is alive, ready or the leader.
  1   The sidecar responded, but the check failed.
  2   No sidecar responded: the connection failed or timed out, or another program has the address.
  64  A flag or an environment variable is invalid.

Kubernetes treats every exit code except 0 as a failed probe. Likewise, a script may act as the leader only if probe \
leader exits with 0.

Examples:
  bellwether probe livez
  bellwether probe leader --quiet && echo 'this replica leads'
  bellwether probe leader --identity web-0 --api unix:/run/bellwether.sock";

/// The command line of `bellwether probe`.
#[derive(Args, Clone, Debug)]
pub struct ProbeFlags {
    /// What to check
    #[arg(value_enum)]
    question: Question,

    #[command(flatten)]
    flags: QuestionFlags,
}

flags! {
    pub struct QuestionFlags {
        api: ApiFlags,
        /// For probe livez and probe readyz: the sidecar's telemetry address, as <host>:<port> [default:
        /// 127.0.0.1:4041]
        telemetry: Flag<ApiAddress> = Takes::value("ADDRESS", ApiAddress::parse),
        /// For probe leader: succeed only if the sidecar has this identity. Use it with host networking, where another
        /// pod's sidecar may be listening on the port [default: any sidecar]
        identity: Flag<String> = Takes::text("NAME").alias("id"),
        /// For probe leader: how long you need to rely on a positive result. A leader that steps down waits this long
        /// before it releases the leader lock. 0s reports the role without any guarantee [default and maximum: the
        /// sidecar's --answer-validity]
        valid_for: Flag<Duration> = Takes::duration(),
        /// Print only errors, for example so that cron sends no mail. The exit code still gives the result
        quiet: Flag<bool> = Takes::nothing().with(|it| it.short('q')),
        timeout: TimeoutFlags,
    }
}

/// What can be asked about a sidecar.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Question {
    /// Check that the sidecar's main loop is running (uses --telemetry)
    Livez,
    /// Check that the sidecar accepts requests, whether or not it leads (uses --telemetry)
    Readyz,
    /// Check that this replica is the leader now (uses --api)
    Leader,
}

/// Sends the request and prints the answer.
///
/// # Errors
/// The faults of the flags.
pub async fn run(ProbeFlags { question, flags }: &ProbeFlags) -> Result<Exit, Vec<ConfigFault>> {
    let mut faults = Faults::default();
    let timeout = flags.timeout.parse(&mut faults);
    let target = parse_target(*question, flags, &mut faults);
    warn_of_unused_flags(*question, flags);
    let ((address, path), timeout) = faults.finish(target.zip(timeout))?;
    let asked_at = clock::now().boot;
    let answer = match ask(&address, Method::GET, &path, timeout).await {
        Ok(answer) => answer,
        Err(error) => return Ok(no_answer(error)),
    };
    let verdict = match question {
        Question::Livez | Question::Readyz => judge_code(&answer),
        Question::Leader => judge_leader(&answer, clock::now().boot.since(asked_at)),
    };
    Ok(match verdict {
        ProbeVerdict::Yes(why) => print_answer(flags, Exit::Done, "yes", &why),
        ProbeVerdict::No(why) => print_answer(flags, Exit::No, "no", &why),
        ProbeVerdict::NotASidecar(why) => {
            print_error(&format!("no answer from a sidecar: {address} answered {}\n", printable(&why)));
            Exit::NoAnswer
        }
    })
}

fn print_answer(flags: &QuestionFlags, exit: Exit, word: &str, why: &str) -> Exit {
    if !flags.quiet.is_set() {
        print(&format!("{word}: {}\n", printable(why)));
    }
    exit
}

/// These are no faults, because a probe that fails can restart a container.
fn warn_of_unused_flags(question: Question, flags: &QuestionFlags) {
    let (unused, question): (&[&Setting], _) = match question {
        Question::Leader => (&[&flags.telemetry], "leader, which asks --api"),
        Question::Livez | Question::Readyz => {
            (&[&flags.api.api, &flags.identity, &flags.valid_for], "livez and readyz, which ask --telemetry")
        }
    };
    for flag in unused.iter().filter(|flag| flag.is_typed()) {
        print_error(&format!("warning: {flag}: has no effect on {question}; leave it out\n"));
    }
}

/// The address and the path to ask.
fn parse_target(question: Question, flags: &QuestionFlags, faults: &mut Faults) -> Option<(ApiAddress, String)> {
    let api = flags.api.parse(faults);
    let telemetry = faults.read_or(&flags.telemetry, ApiAddress::of(default_telemetry()));
    let valid_for = faults.read(&flags.valid_for).ok()?;
    Some(match question {
        Question::Livez => (telemetry?, "/livez".into()),
        Question::Readyz => (telemetry?, "/readyz".into()),
        Question::Leader => (api?, leader_path(flags.identity.text(), valid_for)),
    })
}

fn leader_path(identity: Option<&str>, valid_for: Option<Duration>) -> String {
    let mut path = "/leader".to_owned();
    if let Some(identity) = identity {
        path.push_str("?identity=");
        for byte in identity.bytes() {
            if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~') {
                path.push(char::from(byte));
            } else {
                let _infallible = write!(path, "%{byte:02X}");
            }
        }
    }
    if let Some(valid_for) = valid_for {
        let separator = if identity.is_some() { '&' } else { '?' };
        let _infallible = write!(path, "{separator}valid_for={}ms", valid_for.as_millis());
    }
    path
}

/// What an answer means, with the reason in words.
#[derive(Debug, PartialEq, Eq)]
enum ProbeVerdict {
    Yes(String),
    No(String),
    NotASidecar(String),
}

fn judge_code(answer: &HttpAnswer) -> ProbeVerdict {
    let why = match answer.body.lines().next().map(str::trim) {
        Some(line) if !line.is_empty() && line.len() <= LINE_BYTES_MAX => format!("{}, {line}", answer.status),
        Some(_) | None => answer.status.to_string(),
    };
    match answer.status {
        StatusCode::OK => ProbeVerdict::Yes(why),
        StatusCode::SERVICE_UNAVAILABLE => ProbeVerdict::No(why),
        _ => ProbeVerdict::NotASidecar(why),
    }
}

/// A probe prints one line. A longer text from the sidecar is left out.
const LINE_BYTES_MAX: usize = 200;

/// The fields of `/leader` that are used here.
#[derive(Deserialize)]
struct ReceivedLeader {
    leading: bool,
    #[serde(default)]
    identity: String,
    #[serde(default)]
    name: String,
    #[serde(default)]
    election: String,
    #[serde(default)]
    term: Option<i64>,
    #[serde(default)]
    valid_for_ms: u64,
}

/// The status code and the body must both say that the sidecar leads, because another program on this port may answer
/// 200 to everything.
fn judge_leader(answer: &HttpAnswer, took: Duration) -> ProbeVerdict {
    let Ok(body) = serde_json::from_str::<ReceivedLeader>(&answer.body) else {
        return ProbeVerdict::NotASidecar(format!("{} without the body of /leader", answer.status));
    };
    let ReceivedLeader { leading, identity, name, election, term, valid_for_ms } = body;
    let valid_for = Duration::from_millis(valid_for_ms);
    match (answer.status, leading) {
        // The promise began after the request was sent. So if the answer took longer than the promise lasts, it may
        // have expired. With a validity of 0s there is no promise that can expire.
        (StatusCode::OK, true) if valid_for_ms > 0 && took >= valid_for => ProbeVerdict::No(format!(
            "{identity} led, but its answer was valid for {valid_for:?} and took {took:?} to arrive"
        )),
        (StatusCode::OK, true) => {
            let term = term.map_or_default(|term| format!(", term {term}"));
            ProbeVerdict::Yes(format!("{identity} leads {election}{term}, valid for {valid_for_ms} ms"))
        }
        (StatusCode::SERVICE_UNAVAILABLE, false) if name == identity => {
            ProbeVerdict::No(format!("the sidecar is {identity}, not the one that --identity names"))
        }
        (StatusCode::SERVICE_UNAVAILABLE, false) if name.is_empty() => {
            ProbeVerdict::No(format!("{identity} does not lead {election}, and knows no leader"))
        }
        (StatusCode::SERVICE_UNAVAILABLE, false) => {
            ProbeVerdict::No(format!("{identity} does not lead {election}, {name} does"))
        }
        (status, _) => ProbeVerdict::NotASidecar(format!("{status}, which contradicts its body")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn leader(status: StatusCode, body: &str) -> ProbeVerdict {
        judge_leader(&HttpAnswer { status, body: body.into() }, Duration::from_millis(5))
    }

    #[test]
    fn a_200_counts_only_with_its_body() {
        let leading = r#"{"name":"web-0","identity":"web-0","election":"default/web","leading":true,"term":7,"valid_for_ms":1000}"#;
        let yes = ProbeVerdict::Yes("web-0 leads default/web, term 7, valid for 1000 ms".into());
        assert_eq!(leader(StatusCode::OK, leading), yes);
        for body in ["", "ok", "{}", r#"{"leading":false}"#, "[]"] {
            assert!(matches!(leader(StatusCode::OK, body), ProbeVerdict::NotASidecar(_)), "{body}");
        }
        assert!(matches!(leader(StatusCode::NOT_FOUND, leading), ProbeVerdict::NotASidecar(_)));
    }

    #[test]
    fn an_answer_that_expired_before_it_arrived_means_no() {
        let short = r#"{"identity":"web-0","leading":true,"valid_for_ms":5}"#;
        assert!(matches!(leader(StatusCode::OK, short), ProbeVerdict::No(_)));
        let without_promise = r#"{"identity":"web-0","leading":true,"valid_for_ms":0}"#;
        assert!(matches!(leader(StatusCode::OK, without_promise), ProbeVerdict::Yes(_)));
    }

    #[test]
    fn an_identity_is_encoded_for_the_query() {
        assert_eq!(leader_path(None, None), "/leader");
        assert_eq!(leader_path(Some("a b&c=é"), None), "/leader?identity=a%20b%26c%3D%C3%A9");
    }
}
