//! One gRPC stream of lease keep-alives.
//!
//! `lease_keep_alive` of etcd-client does not return the first response, and turns a missing lease into an error. The
//! core needs the response to every keep-alive, so this module calls the gRPC method directly, with its own messages.

use std::convert::Infallible;
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind, EtcdEvent, Header};
use bellwether_types::ids::{ClusterId, LeaseId, MemberId, RaftTerm, Revision, StreamId};
use futures_util::{Stream, StreamExt as _, stream};
use tokio::sync::{mpsc, watch};
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Streaming};
use tonic_prost::ProstCodec;

use super::connection::Service;
use super::endpoint::Endpoint;
use super::error::{call_error, from_status, from_transport_error, missing_in_response};
use super::session::Session;
use super::task_report::{TaskReport, report};

/// How many keep-alives may be queued while a stream opens. The core has at most one in flight on a stream.
pub(super) const QUEUED_MAX: usize = 16;

const METHOD: &str = "/etcdserverpb.Lease/LeaseKeepAlive";

/// etcdserverpb.LeaseKeepAliveRequest
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct KeepAliveRequest {
    #[prost(int64, tag = "1")]
    id: i64,
}

impl KeepAliveRequest {
    pub(super) fn of(lease: LeaseId) -> Self {
        Self { id: lease.0 }
    }
}

/// etcdserverpb.LeaseKeepAliveResponse
#[derive(Clone, PartialEq, prost::Message)]
struct KeepAliveResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(int64, tag = "2")]
    id: i64,
    #[prost(int64, tag = "3")]
    ttl: i64,
}

/// etcdserverpb.ResponseHeader
#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    cluster_id: u64,
    #[prost(uint64, tag = "2")]
    member_id: u64,
    #[prost(int64, tag = "3")]
    revision: i64,
    #[prost(uint64, tag = "4")]
    raft_term: u64,
}

/// The channels between a keep-alive stream's task and the adapter: keep-alives to send come in, and reports go out.
pub(super) struct StreamChannels {
    pub(super) sends: mpsc::Receiver<KeepAliveRequest>,
    pub(super) reports: mpsc::Sender<TaskReport>,
}

/// Sends keep-alives and reports their responses until the stream ends, and then reports `EtcdEvent::StreamEnded`.
pub(super) async fn run(endpoint: &Endpoint, attempt_timeout: Duration, id: StreamId, channels: StreamChannels) {
    let reports = channels.reports.clone();
    let error = match endpoint.session(attempt_timeout).await {
        Ok(session) => {
            // A stream is opened only to send a keep-alive, so it waits for a response from the start.
            let is_waiting = watch::Sender::new(true);
            let error = tokio::select! {
                biased;
                Err(error) = serve(&session, id, channels, &is_waiting) => error,
                error = session.end_of_streams() => error,
                Err(error) = supervise(&session, &is_waiting) => error,
            };
            session.on_failure(error)
        }
        Err(error) => error,
    };
    report(&reports, EtcdEvent::StreamEnded { stream: id, error }).await;
}

/// Renews a lease over a stream of its own. Returns the seconds that the lease has left.
pub(super) async fn renew_once(session: &Session, lease: LeaseId) -> Result<(Header, i64), CallError> {
    let (sends, mut to_send) = mpsc::channel(1);
    sends.try_send(KeepAliveRequest::of(lease)).expect("an empty channel takes one");
    let to_send = stream::poll_fn(move |context| to_send.poll_recv(context));
    let mut responses = open(session.service(), to_send).await?;
    let response = receive(&mut responses).await?;
    let header = response.header.ok_or_else(|| missing_in_response("its header"))?;
    Ok((header.into(), response.ttl))
}

/// Fails if the connection is replaced for being silent while a keep-alive waits. At other times, silence is normal.
async fn supervise(session: &Session, is_waiting: &watch::Sender<bool>) -> Result<Infallible, CallError> {
    let becomes = |wanted: bool| async move {
        is_waiting.subscribe().wait_for(|it| *it == wanted).await.expect("the sender is borrowed");
        Ok(())
    };
    loop {
        session.supervise(becomes(false)).await?;
        becomes(true).await?;
    }
}

/// Opens the stream, sends the queued keep-alives and reports each response. Returns why the stream ended.
async fn serve(
    session: &Session,
    id: StreamId,
    mut channels: StreamChannels,
    is_waiting: &watch::Sender<bool>,
) -> Result<Infallible, CallError> {
    let on_send = is_waiting.clone();
    let sends = stream::poll_fn(move |context| channels.sends.poll_recv(context)).map(move |request| {
        on_send.send_replace(true);
        request
    });
    let mut responses = open(session.service(), sends).await?;
    loop {
        let response = receive(&mut responses).await?;
        session.connection.note_message();
        is_waiting.send_replace(false);
        let header = response.header.ok_or_else(|| missing_in_response("its header"))?;
        report(
            &channels.reports,
            EtcdEvent::KeepAliveResponded { stream: id, header: header.into(), ttl_seconds: response.ttl },
        )
        .await;
    }
}

async fn receive(responses: &mut Streaming<KeepAliveResponse>) -> Result<KeepAliveResponse, CallError> {
    let response = responses.message().await.map_err(|status| from_status(&status))?;
    response.ok_or_else(|| call_error(CallErrorKind::Unavailable, "etcd closed the keep-alive stream"))
}

/// Opens the gRPC stream. This returns only after the first keep-alive, because etcd sends headers with its response.
async fn open(
    service: Service,
    sends: impl Stream<Item = KeepAliveRequest> + Send + 'static,
) -> Result<Streaming<KeepAliveResponse>, CallError> {
    let mut grpc = Grpc::new(service);
    grpc.ready().await.map_err(|error| from_transport_error(&error))?;
    let codec = ProstCodec::<KeepAliveRequest, KeepAliveResponse>::default();
    let path = PathAndQuery::from_static(METHOD);
    let response = grpc.streaming(Request::new(sends), path, codec).await.map_err(|status| from_status(&status))?;
    Ok(response.into_inner())
}

impl From<ResponseHeader> for Header {
    fn from(header: ResponseHeader) -> Self {
        Self {
            cluster: ClusterId(header.cluster_id),
            member: MemberId(header.member_id),
            revision: Revision(header.revision),
            raft_term: RaftTerm(header.raft_term),
        }
    }
}
