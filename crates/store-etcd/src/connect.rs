//! Makes connections: TCP, and TLS if the endpoint is `https`. tonic could do this itself, but then an error message
//! would lack its cause. A server that refuses a client certificate does so after the handshake, by closing the
//! connection. The user must then learn that the server asked for a certificate, and only the handshake shows that.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bellwether_election::etcd::{CallError, CallErrorKind};
use bellwether_net::{http_client, resolver};
use bellwether_process::mutex::Mutex;
use hyper::http::uri::InvalidUri;
use hyper::{Method, StatusCode, Uri};
use rustls::client::ResolvesClientCert;
use rustls::pki_types::ServerName;
use rustls::sign::CertifiedKey;
use rustls::{ClientConfig, SignatureScheme};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use super::EtcdConfig;
use super::coalescing_stream::CoalescingStream;
use super::credentials::TlsSetup;
use super::error::{EtcdError, call_error, from_transport_error};

/// The limit for the pages `/version` and `/health`. They are smaller than this in all versions of etcd.
const PAGE_BYTES_MAX: usize = 4 * 1024;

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
struct Tls {
    /// Everything except the client certificate.
    config: Arc<ClientConfig>,
    /// The client certificate, if there is one.
    client: Option<Arc<CertifiedKey>>,
    /// The name to check the server's certificate against.
    server_name: ServerName<'static>,
}

/// The likely cause if a connection ends before its first response.
#[derive(Debug, Default)]
pub(super) struct ConnectionDiagnostics {
    likely_cause: Mutex<Option<LikelyCause>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LikelyCause {
    ServerExpectsTls,
    CertificateMissing,
    CertificateRejected,
}

impl ConnectionDiagnostics {
    pub(super) fn note_response(&self) {
        self.set_likely_cause(None);
    }

    fn set_likely_cause(&self, likely_cause: Option<LikelyCause>) {
        *self.likely_cause.lock() = likely_cause;
    }

    /// Adds the likely cause to an error, if the connection was closed before any data arrived.
    pub(super) fn explain(&self, error: CallError) -> CallError {
        let likely_cause = *self.likely_cause.lock();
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

/// How to connect to one endpoint.
pub(super) struct Dialler {
    pub(super) origin: Uri,
    /// How long a ping may stay without a response before its connection is closed.
    pub(super) silence_limit: Duration,
    host: String,
    port: u16,
    tls: Option<Tls>,
    last_peer: Mutex<Option<SocketAddr>>,
}

impl Dialler {
    pub(super) fn new(
        url: &str,
        config: &EtcdConfig,
        setup: Option<TlsSetup>,
        silence_limit: Duration,
    ) -> Result<Self, EtcdError> {
        let wrong = |reason: &str| EtcdError::Endpoint { endpoint: url.to_owned(), reason: reason.to_owned() };
        let origin: Uri = url.parse().map_err(|error: InvalidUri| wrong(&error.to_string()))?;
        let host = origin.host().ok_or_else(|| wrong("it has no host"))?.to_owned();
        let port = origin.port_u16().unwrap_or(if origin.scheme_str() == Some("https") { 443 } else { 80 });
        let tls = match setup {
            Some(TlsSetup { config: rustls, client }) => {
                let configured = config.tls.as_ref().and_then(|tls| tls.server_name.as_deref());
                let server_name = ServerName::try_from(configured.unwrap_or(host.trim_matches(['[', ']'])).to_owned())
                    .map_err(|error| wrong(&error.to_string()))?;
                Some(Tls { config: rustls, client, server_name })
            }
            None => None,
        };
        Ok(Self { origin, silence_limit, host, port, tls, last_peer: Mutex::default() })
    }

    pub(super) const fn has_tls(&self) -> bool {
        self.tls.is_some()
    }

    pub(super) fn has_client_certificate(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.client.is_some())
    }

    /// A name can stand for several members, and there is a reason why the last one is being left.
    pub(super) async fn connect_to_next_address(&self) -> Result<resolver::Stream, CallError> {
        let after = *self.last_peer.lock();
        let tcp =
            resolver::connect(&self.host, self.port, after).await.map_err(|error| from_transport_error(&error))?;
        *self.last_peer.lock() = Some(tcp.peer());
        Ok(tcp)
    }

    /// The error for a connection that takes too long. It has a `peer` once TCP has connected.
    pub(super) fn unfinished_step(&self, peer: Option<SocketAddr>) -> CallError {
        failure(match peer {
            Some(_) => "no answer to the TLS handshake in time",
            None if resolver::is_resolving(&self.host) => "the name of the endpoint was not resolved in time",
            None => "connection timed out",
        })
    }

    /// Reads one page over a connection of its own: without TLS, the connection for gRPC can serve nothing else.
    pub(super) async fn page(&self, peer: SocketAddr, path: &str) -> Option<(StatusCode, Vec<u8>)> {
        let tcp = resolver::connect(&peer.ip().to_string(), peer.port(), None).await.ok()?;
        let stream = self.start(tcp, Protocol::Http1, &ConnectionDiagnostics::default()).await.ok()?;
        let request = http_client::request(Method::GET, &format!("{}:{}", self.host, self.port), path).ok()?;
        let response = http_client::exchange(stream, request, PAGE_BYTES_MAX).await.ok()?;
        response.is_complete.then_some((response.status, response.body))
    }

    /// Makes the TLS handshake, if the endpoint has TLS.
    pub(super) async fn start(
        &self,
        tcp: resolver::Stream,
        protocol: Protocol,
        diagnostics: &ConnectionDiagnostics,
    ) -> Result<Box<dyn ByteStream>, CallError> {
        let Some(tls) = &self.tls else {
            diagnostics.set_likely_cause(Some(LikelyCause::ServerExpectsTls));
            return Ok(Box::new(CoalescingStream::new(tcp)));
        };
        let certificate_requested = Arc::new(AtomicBool::new(false));
        let has_certificate = tls.client.is_some();
        let handshake = TlsConnector::from(tls.handshake_config(protocol, &certificate_requested))
            .connect(tls.server_name.clone(), tcp);
        let stream = handshake.await.map_err(|error| handshake_failure(&error))?;
        if protocol == Protocol::Http2 && stream.get_ref().1.alpn_protocol() != Some(protocol.alpn()) {
            return Err(failure("the server does not offer HTTP/2: is this etcd's client port?"));
        }
        diagnostics.set_likely_cause(match (certificate_requested.load(Ordering::Relaxed), has_certificate) {
            (false, _) => None,
            (true, false) => Some(LikelyCause::CertificateMissing),
            (true, true) => Some(LikelyCause::CertificateRejected),
        });
        Ok(Box::new(CoalescingStream::new(stream)))
    }
}

/// The error of a TLS handshake. A server that does not understand the handshake closes the connection.
fn handshake_failure(error: &io::Error) -> CallError {
    let error = from_transport_error(error);
    if error.kind == CallErrorKind::Tls {
        return error;
    }
    failure(&format!("{} in the TLS handshake; does the server speak TLS here?", error.message))
}

fn failure(message: &str) -> CallError {
    call_error(CallErrorKind::Unavailable, message)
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
