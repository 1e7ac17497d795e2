//! An application that speaks HTTP/1.1, HTTP/2 and gRPC.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use hyper::server::conn::{http1, http2};
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::net::{TcpListener, TcpStream};

const WORK_TIME: Duration = Duration::from_millis(20);

/// How often the applications have seen each body.
pub type Seen = Arc<Mutex<HashMap<Bytes, usize>>>;

/// Answers each request with its body, until the runtime ends.
pub async fn start(address: SocketAddr, seen: &Seen) -> Result<()> {
    let (listener, seen) = (TcpListener::bind(address).await?, Arc::clone(seen));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, Arc::clone(&seen)));
        }
    });
    Ok(())
}

async fn serve(stream: TcpStream, seen: Seen) -> Result<()> {
    let service = service_fn(move |request: Request<Incoming>| {
        let seen = Arc::clone(&seen);
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            *seen.lock().expect("no holder panics").entry(body.clone()).or_default() += 1;
            tokio::time::sleep(WORK_TIME).await;
            let mut trailers = HeaderMap::new();
            trailers.insert("grpc-status", HeaderValue::from(0));
            trailers.extend(head.headers.get("bellwether-term").map(|term| (hyper::header::ETAG, term.clone())));
            let body = Full::new(body).with_trailers(std::future::ready(Some(Ok(trailers))));
            anyhow::Ok(Response::builder().header(CONTENT_TYPE, "application/grpc").body(body)?)
        }
    });
    let mut start = [0; 2];
    stream.set_nodelay(true)?;
    stream.peek(&mut start).await?;
    if &start == b"PR" {
        let mut server = http2::Builder::new(TokioExecutor::new());
        // The port passes on a burst of cancelled streams, and hyper would end the connection after 20.
        server.max_pending_accept_reset_streams(1024);
        Ok(server.serve_connection(TokioIo::new(stream), service).await?)
    } else {
        Ok(http1::Builder::new().serve_connection(TokioIo::new(stream), service).await?)
    }
}
