//! Finds out whether a job has the right `--lock`. `etcd` and `queue` keep its record under different keys, so it would
//! run once with each. And a record below the lock key blocks a queue, where it counts as a candidate that never leaves.

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_jobs::JobName;
use bellwether_process::clock;
use bellwether_store::formats::job::read_record;
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::Revision;
use etcd_client::{Compare, CompareOp};

use crate::blockers;
use crate::endpoint::Endpoint;
use crate::pool::{ATTEMPT_TIMEOUT, call_at};
use crate::session::Session;

/// Whether a run may begin with this layout.
pub(super) enum LayoutCheck {
    /// Yes, while the job's record in the other layout is unchanged. `None`: this user may not read that record.
    Passed(Option<Compare>),
    /// No, for this reason.
    Failed(String),
}

/// The candidates decide which layout is right. Without any, the job's newer record does. `last` is the version of the
/// one in this layout. As in the election, keys that this user may not read do not count.
pub(super) async fn check_layout(
    endpoint: &Endpoint,
    lock: &LockKeyName,
    job: &JobName,
    last: Option<Revision>,
) -> Result<LayoutCheck, CallError> {
    let other = lock.in_other_layout();
    let (mine, its) = (lock.lock(), other.lock());
    let refuse = |found: &str, more: &str| {
        LayoutCheck::Failed(format!(
            "--lock: is {mine}, but {found} with --lock {its}, so the job would run once with each; set --lock {its}{more}"
        ))
    };
    let key = &format!("{}{job}", other.jobs_prefix());
    let read = call_at(endpoint, |mut client| async move { client.get(key.as_str(), None).await });
    let (has_candidates, found) = tokio::join!(sees_other_candidates(endpoint, lock), read);
    if has_candidates? {
        return Ok(refuse(&format!("{} has candidates", lock.as_str()), ""));
    }
    let found = match found {
        Err(error) if error.kind == CallErrorKind::PermissionDenied => return Ok(LayoutCheck::Passed(None)),
        found => found?.take_kvs().pop(),
    };
    let version = found.as_ref().map(|kv| Revision(kv.mod_revision()));
    if version > last {
        if !sees_other_candidates(endpoint, &other).await? {
            let more = format!(
                ". Only if all machines have changed to --lock {mine}, first --forget the job with --lock {its}"
            );
            return Ok(refuse("this job last ran", &more));
        }
        let record = found.and_then(|kv| read_record(kv.value()).ok());
        if record.is_some_and(|it| clock::now().wall.since(it.taken_at) < it.every.half()) {
            return Ok(LayoutCheck::Failed(format!(
                "this job has just run with --lock {its}, so it is not run again now; set --lock {mine} on all machines"
            )));
        }
    }
    let unchanged = Compare::mod_revision(key.as_str(), CompareOp::Equal, version.map_or(0, |version| version.0));
    Ok(LayoutCheck::Passed(Some(unchanged)))
}

async fn sees_other_candidates(endpoint: &Endpoint, lock: &LockKeyName) -> Result<bool, CallError> {
    endpoint
        .call(ATTEMPT_TIMEOUT, |session: Session| async move { blockers::sees_other_candidates(&session, lock).await })
        .await
}
