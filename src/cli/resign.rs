//! `bellwether resign`: asks a sidecar to give up its term.

use std::time::Duration;

use bellwether_election::SUCCESSOR_CHECK_TIMEOUT_MAX;
use bellwether_process::input::{ConfigFault, Faults, Flag, HumanDuration, Takes, check_identity, flags};
use hyper::{Method, StatusCode};

use super::ask::{HttpAnswer, ask};
use super::exit::Exit;
use super::output::{no_answer, print, print_error};
use crate::api::{COOLDOWN_DEFAULT, parse_cooldown};
use crate::settings::ApiAddress;
use crate::settings::client::{ApiFlags, TimeoutFlags};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Exit codes:
  0   The leader is stepping down. With --if-leader, a sidecar that is not the leader also gives 0.
  1   The sidecar is not the leader, so nothing has changed.
  2   The sidecar did not respond, or refused, for example because the replica in --to cannot lead.
  64  A flag or an environment variable is invalid.

Examples:
  bellwether resign
  bellwether resign --to web-2
  kubectl exec web-0 -c bellwether -- bellwether resign --cooldown 5m";

flags! {
    pub struct ResignFlags {
        /// The identity of the replica that should lead next. The leader first checks that this replica can lead, which
        /// may add 20s to --timeout, and refuses to step down otherwise. If the replica does not take over within a
        /// second (with --lock queue, within its lease TTL), any other replica may
        to: Flag<String> = Takes::name("IDENTITY", check_identity).for_one_call(),
        /// How long the former leader leaves the leader lock to other replicas, at most 1h. If no other replica takes
        /// over, the former leader leads again sooner [default: 30s]
        cooldown: Flag<Duration> = Takes::value("DURATION", parse_cooldown),
        /// Exit with 0 even if the sidecar is not the leader. Use this in a preStop hook, which runs on standbys too
        if_leader: Flag<bool> = Takes::nothing(),
        api: ApiFlags,
        timeout: TimeoutFlags,
    }
}

/// Sends the request and prints the result.
///
/// # Errors
/// The faults of the flags.
pub async fn run(flags: &ResignFlags) -> Result<Exit, Vec<ConfigFault>> {
    let mut faults = Faults::default();
    let cooldown = faults.read_or(&flags.cooldown, COOLDOWN_DEFAULT);
    let to = faults.read(&flags.to).ok();
    let address = flags.api.parse(&mut faults);
    let timeout = flags.timeout.parse(&mut faults);
    let (((address, cooldown), mut timeout), to) = faults.finish(address.zip(cooldown).zip(timeout).zip(to))?;
    let mut path = format!("/resign?cooldown={}ms", cooldown.as_millis());
    if let Some(to) = &to {
        path.push_str("&to=");
        path.extend(form_urlencoded::byte_serialize(to.as_bytes()));
        timeout += SUCCESSOR_CHECK_TIMEOUT_MAX;
    }
    Ok(match ask(&address, Method::POST, &path, timeout).await {
        Ok(answer) if flags.if_leader.is_set() && answer.status == StatusCode::CONFLICT => {
            print("the sidecar does not lead, so there is nothing to resign\n");
            Exit::Done
        }
        Ok(answer) => print_result(&address, &answer, cooldown, to.as_deref()),
        Err(error) => no_answer(error),
    })
}

fn print_result(address: &ApiAddress, answer: &HttpAnswer, cooldown: Duration, to: Option<&str>) -> Exit {
    let identity = answer.field("identity").unwrap_or_else(|| address.to_string());
    let why = answer.field("error");
    match answer.status {
        StatusCode::ACCEPTED => {
            let next = to.map_or_else(
                || "If no other candidate takes the lock within a second, it leads again".to_owned(),
                |to| format!("{to} leads next. If that replica has died, another standby takes over"),
            );
            print(&format!(
                "{identity} stands down: it responds with 503, and releases the lock when its earlier responses \
                 have expired and its work has stopped. It then lets other replicas go first for {}. {next}\n",
                HumanDuration(cooldown)
            ));
            Exit::Done
        }
        StatusCode::CONFLICT => {
            print_error(&format!("{}\n", why.unwrap_or_else(|| format!("{identity} does not lead"))));
            Exit::No
        }
        status => {
            let why = why.map_or_default(|why| format!(": {why}"));
            print_error(&format!("{address} refused with {status}{why}\n"));
            Exit::NoAnswer
        }
    }
}
