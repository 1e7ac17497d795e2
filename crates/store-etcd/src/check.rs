//! Tests a set-up with etcd, and changes no key.

use bellwether_election::Participation;
use bellwether_election::etcd::{Alarms, Body, CallError, CallErrorKind, Layout};
use bellwether_process::input::shell_word;
use bellwether_store::lock_key::LockKeyName;
use bellwether_store::{CheckRequest, Findings, Topic, Verdict};
use bellwether_types::ids::ClusterId;
use etcd_client::{GetOptions, Txn, TxnOp};
use futures_util::FutureExt as _;
use futures_util::future::{join_all, select_ok};
use hyper::Uri;

use super::calls::observe;
use super::cluster::Cluster;
use super::endpoint::Endpoint;
use super::error::{from_client_error, is_no_leader, store_error};
use super::keys::ElectionKeys;
use super::one_store::{Comparison, compare};
use super::probe::probe;
use super::session::Session;
use super::version::known_problem;
use super::{EtcdConfig, advice};

const ENDPOINTS: &str = "--etcd-endpoints";

pub(super) async fn servers(cluster: &Cluster, key: &LockKeyName, request: &CheckRequest) -> Findings {
    let mut found = Findings::default();
    let Some(endpoints) = found.require(Topic::Settings, cluster.endpoints()) else { return found };
    let tries = endpoints.iter().map(|endpoint| async move {
        let mut found = Findings::default();
        let cluster = try_member(endpoint, &cluster.config, key, request, &mut found).await;
        ((endpoint.url().to_owned(), found), cluster.map(|cluster| (endpoint.url(), cluster)))
    });
    let (members, clusters): (Vec<_>, Vec<_>) = join_all(tries).await.into_iter().unzip();
    found = Findings::of_servers(members);
    let clusters: Vec<_> = clusters.into_iter().flatten().collect();
    if let Some((first, cluster)) = clusters.first()
        && let Some((other, _)) = clusters.iter().find(|(_, other)| other != cluster)
    {
        let members = |cluster| clusters.iter().filter(|(_, other)| other == cluster).count();
        let has_majority = clusters.iter().any(|(_, cluster)| members(cluster) * 2 > endpoints.len());
        add_two_clusters([first, other], has_majority, &mut found);
    }
    found
}

/// As in the election, an etcd that has most of the endpoints can be used.
fn add_two_clusters([first, other]: [&str; 2], has_majority: bool, found: &mut Findings) {
    let (verdict, fix) = if has_majority {
        (
            Verdict::Warning,
            format!("the one with most endpoints is used; repair the other member, or correct {ENDPOINTS}"),
        )
    } else {
        (Verdict::Failed, format!("correct {ENDPOINTS}"))
    };
    found.add(verdict, Topic::Connection, format!("{first} and {other} belong to different etcd clusters; {fix}"));
}

async fn try_member(
    endpoint: &Endpoint,
    config: &EtcdConfig,
    key: &LockKeyName,
    request: &CheckRequest,
    found: &mut Findings,
) -> Option<ClusterId> {
    let url: Uri = found.require(Topic::Settings, endpoint.url().parse())?;
    found.resolve(Topic::Dns, ENDPOINTS, (url.host().unwrap_or_default(), 0), request.timeout).await?;
    let probed =
        endpoint.call_within(request.timeout, request.timeout, |session| async move { probe(&session).await }).await;
    let probed = probed.map_err(|error| add_failure(&error, config, found)).ok()?;
    // Unlike the status, a read needs the other members and a login. The permissions are tested later.
    let get = |session: Session| async move {
        match session.client().await?.get(key.as_str(), None).await.map_err(from_client_error) {
            Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(()),
            read => read.map(drop),
        }
    };
    let read = || endpoint.call_within(request.timeout, request.timeout, get);
    read().await.map_err(|error| add_failure(&error, config, found)).ok()?;
    found.pass_connection(config.tls.is_some());
    if let Some(auth) = &config.auth {
        found.pass(Topic::Login, format!("etcd accepts the user {}", auth.user));
    }
    if let Body::Probed { version: Some(version), alarms } = probed.body {
        add_state(&version, alarms, found);
    } else {
        found.warn(Topic::Version, "etcd hides its version and alarms from this user; see etcdctl endpoint status");
    }
    found.measure(&request.timings, || read().map(|read| read.map_err(|error| error.message))).await?;
    Some(probed.header.cluster)
}

fn add_failure(error @ CallError { kind, message }: &CallError, config: &EtcdConfig, found: &mut Findings) {
    match kind {
        CallErrorKind::Tls => found.fail(Topic::Tls, message),
        CallErrorKind::Unauthenticated | CallErrorKind::PermissionDenied => {
            found.pass_connection(config.tls.is_some());
            let fix = if config.auth.is_some() { "; correct --etcd-user or its password" } else { "" };
            found.fail(Topic::Login, format!("{message}{fix}"));
        }
        CallErrorKind::Unsupported(_) => found.fail(Topic::Version, message),
        CallErrorKind::NoSpace => found.fail(Topic::Alarms, advice::NO_SPACE),
        CallErrorKind::Corrupt => found.fail(Topic::Alarms, advice::CORRUPT),
        CallErrorKind::Unavailable if is_no_leader(error) => {
            found.fail(Topic::Connection, format!("{message}; most of etcd's members must run and reach each other"));
        }
        CallErrorKind::Unavailable
        | CallErrorKind::Timeout
        | CallErrorKind::LeaseNotFound
        | CallErrorKind::Compacted
        | CallErrorKind::Other => found.fail_to_connect(ENDPOINTS, message),
    }
}

fn add_state(version: &str, alarms: Alarms, found: &mut Findings) {
    match known_problem(version) {
        Some(problem) => found.warn(Topic::Version, format!("etcd {version}: {problem}")),
        None => found.pass(Topic::Version, format!("etcd {version}")),
    }
    match alarms {
        Alarms { corrupt: true, .. } => found.fail(Topic::Alarms, advice::CORRUPT),
        Alarms { no_space: true, .. } => found.fail(Topic::Alarms, advice::NO_SPACE),
        Alarms { .. } => found.pass(Topic::Alarms, "etcd has raised no alarm"),
    }
}

pub(super) async fn access(cluster: &Cluster, key: &LockKeyName, request: &CheckRequest) -> Findings {
    let mut found = Findings::default();
    try_access(cluster, key, request, &mut found).await;
    found
}

async fn try_access(cluster: &Cluster, key: &LockKeyName, request: &CheckRequest, found: &mut Findings) -> Option<()> {
    let endpoints = found.require(Topic::Settings, cluster.endpoints())?;
    let (keys, lock) = (&ElectionKeys::new(key, &request.identity), key.as_str());
    let read = |session: Session| async move { observe(session.client().await?, keys, None).await };
    let reads = endpoints.iter().map(|endpoint| {
        async move {
            match endpoint.call_within(request.timeout, request.timeout, read).await {
                // A refusal is the response of the whole cluster, and a member that is down must not hide it.
                Err(error) if error.kind != CallErrorKind::PermissionDenied => Err(store_error(&error, lock)),
                observed => Ok((&**endpoint, observed)),
            }
        }
        .boxed()
    });
    let ((mut endpoint, mut observed), _) = found.require(Topic::Read, select_ok(reads.collect::<Vec<_>>()).await)?;
    // A candidate finds a second cluster only when it joins, and the ids of two clusters are often equal.
    if request.part == Participation::Candidate
        && let Comparison { member, differing: Some(differing) } = compare(&endpoints, endpoint).await
    {
        add_two_clusters(differing.map(Endpoint::url), member.is_some(), found);
        endpoint = member.unwrap_or(endpoint);
        observed = endpoint.call_within(request.timeout, request.timeout, read).await;
    }
    // This comes first, because a user of named locks may lack the election's permissions.
    let other = key.in_other_layout().locks_prefix();
    let read = dry_run(endpoint, &TxnOp::get(other.as_str(), Some(GetOptions::new().with_prefix())), request).await;
    if read.is_err_and(|error| error.kind == CallErrorKind::PermissionDenied) {
        let harm = "a named lock could have a holder with --lock etcd and another with --lock queue";
        found.warn(Topic::Read, format!("may not read the prefix {other}, so {harm}; grant that to the user's role"));
    }
    let advise = |error| format!("{}; or correct --election and --namespace", store_error(&error, lock));
    let observed = found.require(Topic::Read, observed.map_err(advise))?;
    found.pass(Topic::Read, format!("may read {lock} and its candidates"));
    if request.part == Participation::Observer {
        return Some(());
    }
    if let Body::Observed { blockers, candidates, .. } = observed.body {
        let without_lease = candidates.iter().filter(|it| it.lease.is_none());
        for why in without_lease.filter_map(|it| key.job_in_queue(&key.candidate(&it.identity))) {
            found.fail(Topic::Election, why);
        }
        if let Some(marked) = blockers.reset_in.filter(|marked| *marked >= request.epoch) {
            found.fail(Topic::Election, advice::reset_mark(marked));
        }
        if blockers.other_layout {
            found.fail(Topic::Election, advice::OTHER_LAYOUT);
        }
    }
    for (name, verdict, harm) in written_keys(key, keys, request) {
        let name = name.as_str();
        match dry_run(endpoint, &TxnOp::put(name, "", None), request).await {
            Err(error) if error.kind == CallErrorKind::PermissionDenied => {
                found.add(verdict, Topic::Write, format!("may not write {name}, so {harm}; {}", grant(lock, name)));
            }
            written => {
                found.require(Topic::Write, written.map_err(|error| store_error(&error, lock)))?;
                found.pass(Topic::Write, format!("may write {name}"));
            }
        }
    }
    Some(())
}

/// etcd checks the permissions and its quota for both branches of a transaction, and without a condition it never runs
/// the second.
async fn dry_run(endpoint: &Endpoint, operation: &TxnOp, request: &CheckRequest) -> Result<(), CallError> {
    let send = |session: Session| async move {
        let txn = Txn::new().or_else([operation.clone()]);
        session.client().await?.txn(txn).await.map(drop).map_err(from_client_error)
    };
    endpoint.call_within(request.timeout, request.timeout, send).await
}

/// Each key that a candidate writes, with the weight and the effect of a missing permission.
fn written_keys(
    key: &LockKeyName,
    keys: &ElectionKeys,
    request: &CheckRequest,
) -> Vec<(String, Verdict, &'static str)> {
    let mut all = vec![(keys.my_candidate(None), Verdict::Failed, "this sidecar cannot join the election")];
    if key.layout() == Layout::Key {
        all.push((key.as_str().to_owned(), Verdict::Failed, "this sidecar cannot lead"));
        all.push((key.held(), Verdict::Warning, "two replicas can lead if somebody deletes the lock key"));
    }
    all.push((key.reset_mark(), Verdict::Warning, "this sidecar cannot tell the others that etcd has lost data"));
    all.push((key.epoch(), Verdict::Warning, "named locks cannot notice a process with an old --epoch"));
    if request.timings.promise().is_some() {
        all.push((key.candidates_prefix(), Verdict::Warning, "as the deputy it cannot release a lost leader's lock"));
    }
    all
}

/// The permission of docs/etcd.md that covers the key `name`.
fn grant(lock: &str, name: &str) -> String {
    let prefix = format!("{lock}/");
    let keys =
        if name.starts_with(&prefix) { format!("--prefix=true {}", shell_word(&prefix)) } else { shell_word(name) };
    format!("grant that to the user's role: etcdctl role grant-permission ROLE readwrite {keys}")
}
