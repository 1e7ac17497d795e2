//! `bellwether status`: shows the leader, since when it leads, the other candidates, the jobs, the locks and the shards.

mod etcd;
mod jobs;
mod list;
mod locks;
mod record;
mod report;
mod shards;
mod sidecar;
mod store;

use anyhow::anyhow;

use self::list::ElectionList;
use self::report::StatusReport;
use super::exit::Exit;
use super::output::{no_answer, print};
use crate::clock;
use crate::input::ConfigFault;
use crate::settings::{StatusConfig, StatusFlags, StatusFormat, StatusSource};

/// Examples and exit codes, below the flags.
pub const AFTER_HELP: &str = "\
Roles: the leader holds the lock. The heir claims it first when it is free. The others are standbys. During a \
rolling update, the heir is the first pod of the newest --pod-revision. Observers (--never-lead), and candidates whose \
application is not healthy, do not wait for the lock.

With a lock in etcd, candidates are listed in the order of their registration. A sidecar shows them as it last read \
them, at most one lease TTL ago for every 32 candidates. etcd shows the current ones.

A Lease, a file and PostgreSQL name only the leader and up to three standbys.

Exit codes:
  0   the status is on stdout, even if there is no leader, or the election is missing
  1   the same, but there is no leader: only with --require-leader
  2   no answer from the store, or from a sidecar of the election
  64  the command line or the environment is wrong

Examples:
  bellwether status
  bellwether status --api http://localhost:5040
  kubectl exec web-0 -c bellwether -- bellwether status --output json
  bellwether status --election web --etcd-endpoints http://localhost:2379
  bellwether status --election web --postgres-url postgresql://app@db/shop
  bellwether status --all --lock lease --kubeconfig ~/.kube/config";

/// What was read.
enum Status {
    One(Box<StatusReport>),
    All(ElectionList),
}

/// Reads the status and prints it.
///
/// # Errors
/// The faults of the flags.
pub async fn run(flags: &StatusFlags) -> Result<Exit, Vec<ConfigFault>> {
    let StatusConfig { source, format, requires_leader } = StatusConfig::parse(flags)?;
    let status = match read(source).await {
        Ok(status) => status,
        Err(error) => return Ok(no_answer(format!("{error:#}"))),
    };
    print(&match (&status, format) {
        (Status::One(report), StatusFormat::Table) => report.table(clock::now().wall),
        (Status::All(list), StatusFormat::Table) => list.table(clock::now().wall),
        (Status::One(report), StatusFormat::Json) => report::json(report),
        (Status::All(list), StatusFormat::Json) => report::json(list),
    });
    let has_leader = match status {
        Status::One(report) => report.leader.is_some(),
        Status::All(list) => list.has_all_leaders(),
    };
    Ok(if requires_leader && !has_leader { Exit::No } else { Exit::Done })
}

async fn read(source: StatusSource) -> anyhow::Result<Status> {
    let query = match source {
        StatusSource::Store(query) => return Ok(store::read_status(&query).await?),
        StatusSource::Sidecar(query) => query,
    };
    match (sidecar::read_status(&query).await, &query.otherwise) {
        (Ok(report), _) => Ok(Status::One(Box::new(report))),
        (Err(error), Some(Ok(query))) => match store::read_status(query).await {
            // The sidecar may have other settings for the store than the defaults here.
            Ok(Status::One(report)) if report.missing => Err(anyhow!(
                "{error:#}. And the election {} is missing at {}",
                report.election,
                query.store.description().name()
            )),
            Ok(status) => Ok(status),
            Err(of_store) => Err(anyhow!("{error:#}. The store cannot be read either: {of_store}")),
        },
        (Err(error), Some(Err(faults))) => Err(anyhow!("{error:#}. The store cannot be read either: {}", faults[0])),
        (Err(error), None) => Err(error),
    }
}
