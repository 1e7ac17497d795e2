//! Confirms a keep-alive, the loss of a named lock or the state of a job with a transaction that is never stale.
//!
//! A linearizable read is not enough. Before 3.4.42, 3.5.28 and 3.6.9, delayed messages of *any* member can make a
//! former leader of etcd serve one from its old state (etcd issue 20418). So the transaction goes through raft, where it
//! adds a log entry but no revision. That costs a write to etcd's disks, so it is left out if all members have the fix.

use bellwether_election::etcd::{CallError, CallErrorKind, Header};
use bellwether_types::protections::Sabotage;
use etcd_client::{Client, GetOptions, GetResponse, Txn, TxnOp, TxnOpResponse};

use super::error::{from_client_error, missing_in_response};
use super::keys::header;
use super::session::Session;

/// How etcd serves a transaction that only reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadPath {
    Raft,
    ReadIndex,
}

impl ReadPath {
    pub(super) fn txn(self, reads: Vec<TxnOp>) -> Txn {
        let txn = Txn::new().and_then(reads);
        match self {
            Self::ReadIndex => txn,
            // etcd takes every operation but a read for a write, also in a branch that never runs. An empty transaction
            // needs neither a permission nor space.
            Self::Raft => txn.or_else([TxnOp::txn(Txn::new())]),
        }
    }

    pub(super) async fn get(
        self,
        client: &mut Client,
        key: Vec<u8>,
        options: GetOptions,
    ) -> Result<(Header, GetResponse), CallError> {
        if self == Self::ReadIndex {
            let found = client.get(key, Some(options)).await.map_err(from_client_error)?;
            return Ok((header(found.header())?, found));
        }
        let done = client.txn(self.txn(vec![TxnOp::get(key, Some(options))])).await;
        let done = done.map_err(from_client_error)?;
        let Some(TxnOpResponse::Get(found)) = done.op_responses().pop() else {
            return Err(missing_in_response("a read"));
        };
        Ok((header(done.header())?, found))
    }
}

/// Runs `read`, which must use the connection of `session`, on a path that is safe for this cluster.
pub(super) async fn confirm<T, Read>(session: &Session, read: impl Fn(ReadPath) -> Read) -> Result<T, CallError>
where
    Read: Future<Output = Result<T, CallError>>,
{
    if !session.members.all_have_fresh_reads() && !Sabotage::ConfirmByRead.is_on() {
        match read(ReadPath::Raft).await {
            // The member refuses the transaction only when it applies the log entry. So its state is now new enough.
            Err(error) if error.kind == CallErrorKind::Corrupt => {}
            result => return result,
        }
    }
    read(ReadPath::ReadIndex).await
}
