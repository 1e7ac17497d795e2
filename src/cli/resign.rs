//! `bellwether resign`: asks a sidecar to give up its term.

use std::time::Duration;

use clap::Args;
use hyper::{Method, StatusCode};

use super::ask::{HttpAnswer, ask};
use super::client::{ApiFlags, TimeoutFlags};
use super::exit::Exit;
use super::output::{no_answer, print, print_error};
use crate::config::{ApiAddress, COOLDOWN_DEFAULT, ConfigFault, Faults, HumanDuration, Sources, parse_cooldown};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Exit codes:
  0   the sidecar stands down
  1   the sidecar does not lead: there is nothing to resign
  2   no answer, or the sidecar refused
  64  the command line or the environment is wrong

Examples:
  bellwether resign
  kubectl exec web-0 -c bellwether -- bellwether resign --cooldown 5m";

/// The flags.
#[derive(Args, Clone, Debug, Default)]
pub struct ResignFlags {
    /// How long the sidecar does not claim the lock afterwards, at most 1h. It claims the lock sooner if no other
    /// candidate does [default: 30s]
    #[arg(long, value_name = "DURATION", env = "BELLWETHER_COOLDOWN")]
    pub cooldown: Option<String>,

    /// The address of the local API.
    #[command(flatten)]
    pub api: ApiFlags,

    /// How long to wait for an answer.
    #[command(flatten)]
    pub timeout: TimeoutFlags,
}

/// Sends the request and prints the result.
///
/// # Errors
/// The faults of the flags.
pub async fn run(flags: &ResignFlags, sources: &Sources) -> Result<Exit, Vec<ConfigFault>> {
    let mut faults = Faults::new(sources);
    let cooldown = faults.parsed_or("--cooldown", flags.cooldown.as_ref(), COOLDOWN_DEFAULT, parse_cooldown);
    let address = flags.api.parse(&mut faults);
    let timeout = flags.timeout.parse(&mut faults);
    let ((address, cooldown), timeout) = faults.finish(address.zip(cooldown).zip(timeout))?;
    let path = format!("/resign?cooldown={}ms", cooldown.as_millis());
    Ok(match ask(&address, Method::POST, &path, timeout).await {
        Ok(answer) => print_result(&address, &answer, cooldown),
        Err(error) => no_answer(error),
    })
}

fn print_result(address: &ApiAddress, answer: &HttpAnswer, cooldown: Duration) -> Exit {
    let identity = answer.field("identity").unwrap_or_else(|| address.to_string());
    let why = answer.field("error");
    match answer.status {
        StatusCode::ACCEPTED => {
            print(&format!(
                "{identity} stands down: it answers 503 from now on, and releases the lock when its earlier answers \
                 have expired. It then does not claim the lock for {}. If no other candidate takes the lock within a \
                 second, it leads again\n",
                HumanDuration(cooldown)
            ));
            Exit::Done
        }
        StatusCode::CONFLICT => {
            print_error(&format!("{}\n", why.unwrap_or_else(|| format!("{identity} does not lead"))));
            Exit::No
        }
        status => {
            let why = why.map(|why| format!(": {why}")).unwrap_or_default();
            print_error(&format!("{address} refused with {status}{why}\n"));
            Exit::NoAnswer
        }
    }
}
