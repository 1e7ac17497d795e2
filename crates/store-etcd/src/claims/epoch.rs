//! The highest epoch of the election. Its key has no lease, because the candidates' keys end with their processes.

use bellwether_election::etcd::{CallError, CallErrorKind, Layout};
use bellwether_locks::{Answer, Failure};
use bellwether_process::input::shell_word;
use bellwether_store::formats::epoch::{changed_meanwhile, epoch_json, read_epoch};
use bellwether_store::lock_key::LockKeyName;
use bellwether_types::ids::Epoch;
use etcd_client::{Client, Compare, CompareOp, GetOptions, KeyValue, Txn, TxnOp};

use super::Outcome;
use crate::blockers::parse_reset_mark;
use crate::error::from_client_error;
use crate::session::Session;

/// All sidecars are stopped before the epoch is raised. A few are read, in case one was forgotten.
const CANDIDATES_READ_MAX: i64 = 8;

pub(super) async fn raise(link: &Session, lock: &LockKeyName, own: Epoch) -> Result<Outcome, CallError> {
    let (client, key) = (link.client().await?, lock.epoch());
    let (last, mark, candidates) = tokio::try_join!(
        read_if_allowed(client.clone(), key.clone(), None),
        read_if_allowed(client.clone(), lock.reset_mark(), None),
        read_candidates(client.clone(), lock),
    )?;
    let last = last.first();
    let noted = match last.map_or(Ok(Epoch(0)), |kv| read_epoch(kv.value())) {
        Ok(noted) => noted,
        Err(why) => return Ok(Err(Failure::Refused(format!("etcd: the key {} {why}", shell_word(&key)).into()))),
    };
    // In the epoch of a reset, terms would repeat.
    let after_reset = mark.iter().filter_map(|kv| parse_reset_mark(kv.value())).map(|it| Epoch(it.0.saturating_add(1)));
    let of_candidates = candidates.iter().filter_map(|kv| read_epoch(kv.value()).ok());
    let highest = after_reset.chain(of_candidates).fold(own.max(noted), Epoch::max);
    // Only an epoch that is in use is noted. That after a reset must end when the mark is deleted.
    if own == highest && own > noted {
        let unchanged = Compare::mod_revision(key.as_str(), CompareOp::Equal, last.map_or(0, KeyValue::mod_revision));
        let write = Txn::new().when([unchanged]).and_then([TxnOp::put(key.as_str(), epoch_json(own), None)]);
        match client.clone().txn(write).await.map_err(from_client_error) {
            Err(error) if error.kind == CallErrorKind::PermissionDenied => {
                let why = format!("etcd refuses; grant the etcd user read and write on {}", shell_word(&key));
                return Ok(Err(Failure::Refused(why.into())));
            }
            Ok(done) if !done.succeeded() => return Ok(Err(changed_meanwhile())),
            done => drop(done?),
        }
    }
    Ok(Ok(Answer::Epoch(highest)))
}

/// A key in a queue has no epoch.
async fn read_candidates(client: Client, lock: &LockKeyName) -> Result<Vec<KeyValue>, CallError> {
    let options = GetOptions::new().with_prefix().with_limit(CANDIDATES_READ_MAX);
    match lock.layout() {
        Layout::Key => read_if_allowed(client, lock.candidates_prefix(), Some(options)).await,
        Layout::Queue => Ok(Vec::new()),
    }
}

/// Locks need no permission for these keys. A process whose epoch is above 0 is told if it cannot note that.
async fn read_if_allowed(
    mut client: Client,
    key: String,
    options: Option<GetOptions>,
) -> Result<Vec<KeyValue>, CallError> {
    match client.get(key, options).await.map_err(from_client_error) {
        Err(error) if error.kind == CallErrorKind::PermissionDenied => Ok(Vec::new()),
        found => Ok(found?.take_kvs()),
    }
}
