//! `bellwether force-release`: releases the leader lock of a dead leader before its lease has expired.

mod store;

use std::io::{BufRead as _, IsTerminal as _, Read as _, stdin, stdout};
use std::time::Duration;

use bellwether_election::{BlockingLock, RenewalWatch, WatchVerdict, watch_time};
use bellwether_process::clock;
use bellwether_process::input::{ConfigFault, Faults, HumanDuration, printable, shell_word};
use bellwether_store::{LockHolder, StoreDescription, StoreError};
use bellwether_types::timings::{LEASE_TTL_DEFAULT, LEASE_TTL_MAX, default_keepalive_interval};

use self::store::{LockAccess, Reading};
use super::exit::Exit;
use super::output::{fail, print};
use super::running_sidecar::RunningSidecar;
use crate::heartbeat::{PortState, probe};
use crate::settings::{ForceReleaseConfig, ForceReleaseFlags, RunFlags};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
In a sidecar's container, the command uses the store of that sidecar. See docs/force-release.md.

Exit codes:
  0   The lock was released, or was free already.
  1   The command refused, for example because the leader is alive or another replica holds the lock.
  2   The store did not respond, or did not confirm the release.
  64  A flag or an environment variable is invalid, or --leader or --yes is missing.

Examples:
  kubectl exec -it web-1 -c bellwether -- bellwether force-release --leader web-0
  bellwether force-release --leader web-0 --election web --etcd-endpoints http://localhost:2379";

/// One step of the countdown. etcd's TTL changes no more often.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// A standby's write can come between the read and the release. With etcd, each endpoint adds one attempt.
const WRITES_MAX: usize = 3;
/// No longer line is a confirmation.
const REPLY_BYTES_MAX: u64 = 64;

/// Why the command ends without a release.
struct Refusal(Exit, String);

impl Refusal {
    fn new(exit: Exit, why: &str) -> Self {
        Self(exit, format!("nothing was released: {why}"))
    }
}

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        Self::new(Exit::NoAnswer, &error.to_string())
    }
}

/// Checks the operator's assertion as far as that is possible, and releases the lock.
///
/// # Errors
/// The faults of the flags.
pub async fn run(flags: &ForceReleaseFlags) -> Result<Exit, Vec<ConfigFault>> {
    let store = RunningSidecar::unless(&flags.store).map_or_else(|| flags.store.clone(), |sidecar| sidecar.store);
    let mut config = ForceReleaseConfig::parse(&ForceReleaseFlags { store, ..flags.clone() })?;
    let of_sidecars = interval_of_sidecars(&config.store.description().election.name, stated_interval);
    config.renewal_interval_min = config.renewal_interval_min.max(of_sidecars);
    Ok(force_release(&config).await.map_or_else(|Refusal(exit, why)| fail(exit, printable(&why)), |()| Exit::Done))
}

/// Replicas usually have the same flags, so the sidecars here show how rarely the holder may renew.
fn interval_of_sidecars(election: &str, interval: fn(&RunFlags) -> Option<Duration>) -> Duration {
    let sidecars = RunningSidecar::all(&[]).into_iter().filter(|it| it.store.lock.election.text() == Some(election));
    sidecars.filter_map(|it| interval(&it.flags)).max().unwrap_or_default()
}

fn stated_interval(flags: &RunFlags) -> Option<Duration> {
    Faults::default().read(&flags.timings.keepalive_interval).ok()?
}

/// For a lock that is missing, and so names no lease from which the default would follow.
fn effective_interval(flags: &RunFlags) -> Option<Duration> {
    let lease_ttl = Faults::default().read(&flags.timings.lease_ttl).ok()?;
    stated_interval(flags).or(lease_ttl.map(|ttl| default_keepalive_interval(ttl, flags.deputy.asks_for_deputy())))
}

fn say(line: &str) {
    print(&format!("{}\n", printable(line)));
}

async fn force_release(config: &ForceReleaseConfig) -> Result<(), Refusal> {
    let (mut access, store) = (LockAccess::new(&*config.store, config.timeout), config.store.description());
    let first = access.read().await?;
    if first.is_missing && first.blocking.is_none() {
        let why = format!(
            "{} has no lock of the election {}; check --election and --namespace with bellwether status --all",
            store.title, store.election
        );
        return Err(Refusal::new(Exit::No, &why));
    }
    let Some(lock) = &first.blocking else { return end_without_release(&first) };
    let assertion = assertion(config, lock, first.holder.as_ref())?;
    if let Some(holder) = &first.holder {
        refuse_running_process(store, lock, holder).await?;
    }
    say(&format!("You assert that {assertion}."));
    say(
        "If that leader is only partitioned or paused, two leaders will act at once (split brain) until its lease expires.",
    );
    confirm(config)?;
    let watch = RenewalWatch::new(lock.clone(), renewal_interval(config, lock, first.holder.as_ref()));
    watch_and_release(&mut access, watch, WRITES_MAX + store.endpoints().len()).await
}

/// What the operator must know to be true.
fn assertion(config: &ForceReleaseConfig, lock: &BlockingLock, holder: Option<&LockHolder>) -> Result<String, Refusal> {
    let (election, is_old) = (&config.store.description().election, lock.is_old());
    match (holder.map(|holder| &holder.identity), &config.leader) {
        (Some(holder), Some(named)) if holder != named => {
            Err(Refusal::new(Exit::No, &format!("{holder} holds the lock, not {named}; see bellwether status")))
        }
        (Some(holder), None) if !is_old => {
            let name = shell_word(holder.as_str());
            let why = format!("{holder} holds the lock; if it and its work are dead, add --leader {name}");
            Err(Refusal::new(Exit::Configuration, &why))
        }
        (Some(holder), Some(_)) if !is_old => {
            say(&format!("{holder} holds the leader lock of {election}."));
            Ok(format!("{holder} and its work are dead"))
        }
        (_, Some(named)) if config.is_confirmed => {
            let why = format!(
                "PostgreSQL has restarted or failed over, so another replica than {named} may lead without a record; \
                 if no replica leads, leave out --leader"
            );
            Err(Refusal::new(Exit::No, &why))
        }
        (Some(_) | None, _) => {
            say(&format!(
                "PostgreSQL has restarted or failed over, and may have lost the record of a leader of {election}."
            ));
            if let BlockingLock::Missing(_) = lock {
                say(
                    "It has no record of this election at all, so the release creates one. Make sure that its name is right.",
                );
            }
            Ok("no replica leads, and that the work of the last leader has ended".into())
        }
    }
}

async fn refuse_running_process(
    store: &StoreDescription,
    lock: &BlockingLock,
    holder: &LockHolder,
) -> Result<(), Refusal> {
    let name = &holder.identity;
    let why = match &holder.peer {
        Some(peer) => match (probe(peer).await, &peer.address) {
            // The assertion is then about all replicas, and this one is known not to lead.
            (PortState::Idle, at) if lock.is_old() => {
                say(&format!(
                    "The sidecar of {name} responds at {at} that it is a standby, and that its work has ended."
                ));
                return Ok(());
            }
            (PortState::Responds | PortState::Idle, at) => format!(
                "the sidecar of {name} is alive, and responds at {at}. If it leads, use bellwether resign. If it does \
                 not, stop it first"
            ),
            (PortState::Hangs, at) => format!(
                "{at} accepts connections but does not respond, so the sidecar of {name} may only be paused. Kill it first"
            ),
            (PortState::Unreachable(why), at) => {
                say(&format!("The sidecar of {name} cannot be reached at {at}: {why}."));
                return Ok(());
            }
        },
        None if store.folder().is_some() && !holder.has_gone => format!(
            "the lock directory does not show that {name} and its work have ended. Stop them, and a standby takes over \
             by itself"
        ),
        None => return Ok(()),
    };
    Err(Refusal::new(Exit::No, &why))
}

fn confirm(config: &ForceReleaseConfig) -> Result<(), Refusal> {
    if config.is_confirmed {
        return Ok(());
    }
    if !(stdin().is_terminal() && stdout().is_terminal()) {
        return Err(Refusal::new(Exit::Configuration, "there is no terminal to ask on; to assert this, add --yes"));
    }
    print("Type yes to release the lock: ");
    let mut reply = String::new();
    let is_yes = stdin().lock().take(REPLY_BYTES_MAX).read_line(&mut reply).is_ok() && reply.trim() == "yes";
    if is_yes { Ok(()) } else { Err(Refusal::new(Exit::No, "the reply was not yes")) }
}

/// How often a live holder would renew. It tells the operator, who may know better.
fn renewal_interval(config: &ForceReleaseConfig, lock: &BlockingLock, holder: Option<&LockHolder>) -> Duration {
    if let BlockingLock::Record { record, .. } = lock
        && holder.is_some_and(|holder| holder.has_gone)
        && let Some(validity) = record.term().and_then(|term| term.answer_validity)
    {
        say("The process has ended. Waiting until its last response has expired.");
        return validity.min(LEASE_TTL_MAX);
    }
    let without_holder = || {
        let BlockingLock::Record { record, .. } = lock else {
            let of_sidecars = interval_of_sidecars(&config.store.description().election.name, effective_interval);
            return Some(of_sidecars.max(LEASE_TTL_DEFAULT));
        };
        let term = record.note.term.as_ref();
        let default = default_keepalive_interval(
            record.duration().filter(|it| !it.is_zero())?,
            term.is_some_and(|term| term.peer.is_some()),
        );
        Some(term.and_then(|term| term.keepalive_interval).unwrap_or(default))
    };
    let interval = holder.and_then(LockHolder::renewal_interval).or_else(without_holder).unwrap_or(LEASE_TTL_DEFAULT);
    let interval = whole_seconds(interval.max(config.renewal_interval_min).min(LEASE_TTL_MAX));
    let time = whole_seconds(watch_time(interval.0));
    say(&format!("Watching the lock for {time}, assuming that a live leader renews at least every {interval}."));
    interval.0
}

fn whole_seconds(time: Duration) -> HumanDuration {
    HumanDuration(Duration::from_secs(time.as_secs() + u64::from(time.subsec_nanos() > 0)))
}

async fn watch_and_release(
    access: &mut LockAccess<'_>,
    mut watch: RenewalWatch,
    writes_max: usize,
) -> Result<(), Refusal> {
    let unconfirmed = |why: &str| {
        Refusal(Exit::NoAnswer, format!("the store has not confirmed the release: {why}. See bellwether status"))
    };
    let (mut writes, mut last_write) = (0, None::<Result<(), String>>);
    loop {
        let sent = clock::now().boot;
        let read =
            access.read().await.map_err(|it| if writes == 0 { it.into() } else { unconfirmed(&it.to_string()) })?;
        match (watch.judge(sent, clock::now(), read.blocking.as_ref()), &last_write) {
            (WatchVerdict::Wait(left), _) => count_down(left).await,
            (WatchVerdict::Renewed, _) => {
                let why = "the lock was renewed, so its holder is alive. Use bellwether resign to make it step down";
                return Err(Refusal::new(Exit::No, why));
            }
            (WatchVerdict::Changed, None) => return end_without_release(&read),
            (WatchVerdict::Changed, Some(Err(why))) if read.blocking.is_some() => return Err(unconfirmed(why)),
            (WatchVerdict::Changed, Some(_)) => {
                say("The lock was released. A standby can acquire it now.");
                return Ok(());
            }
            (WatchVerdict::Release(_), Some(result)) if writes == writes_max => {
                return Err(unconfirmed(result.as_ref().err().map_or("the lock is still held", String::as_str)));
            }
            (WatchVerdict::Release(write), _) => {
                last_write = Some(access.write(write, &read, writes).await);
                writes += 1;
            }
        }
    }
}

async fn count_down(left: Duration) {
    let show = |text: &str| stdout().is_terminal().then(|| print(&format!("{text:20}\r")));
    show(&format!("{} left", whole_seconds(left)));
    tokio::time::sleep(left.min(READ_INTERVAL)).await;
    show("");
}

fn end_without_release(read: &Reading) -> Result<(), Refusal> {
    let why = match (&read.blocking, &read.holder) {
        (None, None) => {
            say("The lock is free, so there is nothing to release. If nobody leads, see bellwether status.");
            return Ok(());
        }
        (None, Some(_)) => "the lock key has no lease, so no sidecar has written it; see bellwether status",
        (Some(_), _) => "the lock has another term or another server now; see bellwether status",
    };
    Err(Refusal::new(Exit::No, why))
}
