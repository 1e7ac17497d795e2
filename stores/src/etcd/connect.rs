//! Makes connections: TCP, and TLS if the endpoint is `https`. tonic could do this itself, but then an error message
//! would lack its cause. A server that refuses a client certificate does so after the handshake, by closing the
//! connection. The user must then learn that the server asked for a certificate, and only the handshake shows that.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::ServerName;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::mpsc;
use tokio_rustls::TlsConnector;
use tonic::codegen::http::Uri;
use tower::Service;

use super::coalescing_stream::CoalescingStream;
use super::error::{ConnectFailure, call_error, from_transport_error};
use super::task_report::{TaskReport, report};
use crate::election::etcd::{CallError, CallErrorKind, EtcdEvent};
use crate::ids::EndpointId;

/// The protocol of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    /// For gRPC.
    Http2,
    /// For etcd's HTTP pages.
    Http1,
}

impl Protocol {
    /// Its name in the TLS handshake.
    const fn alpn(self) -> &'static [u8] {
        match self {
            Self::Http2 => b"h2",
            Self::Http1 => b"http/1.1",
        }
    }
}

/// A byte stream, with or without TLS.
pub(super) trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// The TLS settings for one endpoint.
#[derive(Clone)]
pub(super) struct Tls {
    /// Everything except the client certificate.
    pub(super) config: Arc<ClientConfig>,
    /// The client certificate, if there is one.
    pub(super) client: Option<Arc<CertifiedKey>>,
    /// The name to check the server's certificate against.
    pub(super) server_name: ServerName<'static>,
}

/// What is known about a connection: whether data has arrived, and the likely cause if it ends before that.
#[derive(Debug, Default)]
pub(super) struct ConnectionDiagnostics {
    heard: AtomicU64,
    likely_cause: Mutex<Option<LikelyCause>>,
    /// Whether a probe has shown that the server can hold locks.
    can_hold_locks: AtomicBool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LikelyCause {
    ServerExpectsTls,
    CertificateMissing,
    CertificateRejected,
}

impl ConnectionDiagnostics {
    /// Notes that data has arrived.
    pub(super) fn note_data(&self) {
        self.heard.fetch_add(1, Ordering::Relaxed);
        self.set_likely_cause(None);
    }

    /// How many times data has arrived.
    pub(super) fn count(&self) -> u64 {
        self.heard.load(Ordering::Relaxed)
    }

    pub(super) fn note_can_hold_locks(&self) {
        self.can_hold_locks.store(true, Ordering::Relaxed);
    }

    pub(super) fn can_hold_locks(&self) -> bool {
        self.can_hold_locks.load(Ordering::Relaxed)
    }

    fn set_likely_cause(&self, likely_cause: Option<LikelyCause>) {
        *self.likely_cause.lock().unwrap_or_else(PoisonError::into_inner) = likely_cause;
    }

    /// Adds the likely cause to an error, if the connection was closed before any data arrived.
    pub(super) fn explain(&self, error: CallError) -> CallError {
        let likely_cause = *self.likely_cause.lock().unwrap_or_else(PoisonError::into_inner);
        match (error.kind, likely_cause) {
            (CallErrorKind::Unavailable, Some(likely_cause)) => likely_cause.explain(&error),
            _ => error,
        }
    }
}

impl LikelyCause {
    fn explain(self, error: &CallError) -> CallError {
        let (kind, why) = match self {
            Self::ServerExpectsTls => (
                CallErrorKind::Unavailable,
                "check that this is a client URL of etcd, and whether it must begin with https",
            ),
            Self::CertificateMissing => (
                CallErrorKind::Tls,
                "the server asks for a client certificate: set --etcd-cert-file and --etcd-key-file",
            ),
            Self::CertificateRejected => (
                CallErrorKind::Tls,
                "the server may have refused the client certificate in --etcd-cert-file: check that it is valid, and \
                 signed by an authority that the server trusts",
            ),
        };
        call_error(kind, format!("connection closed before any answer; {why} ({})", error.message))
    }
}

/// Connects to one endpoint, whenever tonic requests it.
#[derive(Clone)]
pub(super) struct EtcdConnector {
    tcp: HttpConnector,
    tls: Option<Tls>,
    timeout: Duration,
    diagnostics: Arc<ConnectionDiagnostics>,
    listener: Option<ConnectionListener>,
}

/// The receiver of a report about each new connection to an endpoint.
#[derive(Clone)]
pub(super) struct ConnectionListener {
    pub(super) endpoint: EndpointId,
    pub(super) reports: mpsc::Sender<TaskReport>,
}

impl EtcdConnector {
    /// TCP and TLS may take `timeout` each. `diagnostics` collects what is learnt about each connection.
    pub(super) fn new(
        tls: Option<Tls>,
        timeout: Duration,
        diagnostics: Arc<ConnectionDiagnostics>,
        listener: Option<ConnectionListener>,
    ) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.set_nodelay(true);
        // The timeout is divided among the addresses of a name, so that an address without an answer does not use up
        // all of it.
        tcp.set_connect_timeout(Some(timeout));
        Self { tcp, tls, timeout, diagnostics, listener }
    }

    /// Makes a connection for gRPC, and reports it before any data can arrive over it.
    async fn connect(self, uri: Uri) -> Result<TokioIo<Box<dyn ByteStream>>, ConnectFailure> {
        self.diagnostics.can_hold_locks.store(false, Ordering::Relaxed);
        let listener = self.listener.clone();
        let stream = self.dial(uri, Protocol::Http2).await?;
        if let Some(ConnectionListener { endpoint, reports }) = listener {
            report(&reports, EtcdEvent::Connected(endpoint)).await;
        }
        Ok(TokioIo::new(stream))
    }

    pub(super) async fn dial(mut self, uri: Uri, protocol: Protocol) -> Result<Box<dyn ByteStream>, ConnectFailure> {
        self.diagnostics.set_likely_cause(None);
        // Without this timeout, tonic would wait for ever for a name server that does not answer.
        let tcp = tokio::time::timeout(self.timeout * 2, self.tcp.call(uri))
            .await
            .map_err(|_elapsed| failure("the name of the endpoint was not resolved in time"))?
            .map_err(|error| ConnectFailure(from_transport_error(&error)))?
            .into_inner();
        let Some(tls) = self.tls else {
            self.diagnostics.set_likely_cause(Some(LikelyCause::ServerExpectsTls));
            return Ok(Box::new(CoalescingStream::new(tcp)));
        };
        let certificate_requested = Arc::new(AtomicBool::new(false));
        let has_certificate = tls.client.is_some();
        let handshake =
            TlsConnector::from(tls.handshake_config(protocol, &certificate_requested)).connect(tls.server_name, tcp);
        let stream = tokio::time::timeout(self.timeout, handshake)
            .await
            .map_err(|_elapsed| failure("no answer to the TLS handshake in time"))?
            .map_err(|error| handshake_failure(&error))?;
        if protocol == Protocol::Http2 && stream.get_ref().1.alpn_protocol() != Some(protocol.alpn()) {
            return Err(failure("the server does not offer HTTP/2: is this etcd's client port?"));
        }
        self.diagnostics.set_likely_cause(match (certificate_requested.load(Ordering::Relaxed), has_certificate) {
            (false, _) => None,
            (true, false) => Some(LikelyCause::CertificateMissing),
            (true, true) => Some(LikelyCause::CertificateRejected),
        });
        Ok(Box::new(CoalescingStream::new(stream)))
    }
}

/// The error of a TLS handshake. A server that does not understand the handshake closes the connection.
fn handshake_failure(error: &io::Error) -> ConnectFailure {
    let error = from_transport_error(error);
    if error.kind == CallErrorKind::Tls {
        return ConnectFailure(error);
    }
    failure(&format!("{} in the TLS handshake; does the server speak TLS here?", error.message))
}

fn failure(message: &str) -> ConnectFailure {
    ConnectFailure(call_error(CallErrorKind::Unavailable, message))
}

impl Tls {
    /// The configuration for one handshake. `certificate_requested` becomes true if the server asks for a certificate.
    fn handshake_config(&self, protocol: Protocol, certificate_requested: &Arc<AtomicBool>) -> Arc<ClientConfig> {
        let mut config = ClientConfig::clone(&self.config);
        config.alpn_protocols = vec![protocol.alpn().to_vec()];
        config.client_auth_cert_resolver = Arc::new(CertificateRequestDetector {
            client: self.client.clone(),
            certificate_requested: Arc::clone(certificate_requested),
        });
        Arc::new(config)
    }
}

#[derive(Debug)]
struct CertificateRequestDetector {
    client: Option<Arc<CertifiedKey>>,
    certificate_requested: Arc<AtomicBool>,
}

impl ResolvesClientCert for CertificateRequestDetector {
    fn resolve(&self, _authorities: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.certificate_requested.store(true, Ordering::Relaxed);
        self.client.clone()
    }

    /// True even without a certificate: otherwise rustls does not call `resolve`. If `resolve` returns `None`, rustls
    /// sends an empty list.
    fn has_certs(&self) -> bool {
        true
    }
}

impl Service<Uri> for EtcdConnector {
    type Response = TokioIo<Box<dyn ByteStream>>;
    type Error = ConnectFailure;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.tcp.poll_ready(context).map_err(|error| ConnectFailure(from_transport_error(&error)))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        Box::pin(self.clone().connect(uri))
    }
}
