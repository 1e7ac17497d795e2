//! Lets h2 read one frame after another, and records what its streams receive.

use std::collections::BTreeMap;
use std::task::{Context, Poll};
use std::time::Duration;

use bellwether_proxy_framing::headers::RELAYED_HEAD_BYTES_MAX;
use bellwether_proxy_framing::http_2::heads::limit_for_h2;
use futures_util::FutureExt as _;
use h2::{RecvStream, client, server};
use hyper::body::Bytes;
use hyper::{HeaderMap, Method, Request, StatusCode, Uri};
use tokio::io::{AsyncWriteExt as _, DuplexStream};

use super::frame::PREFACE;
use crate::in_memory::{at_once, connection, run_until_stalled};

/// h2 forgets a reset stream by the real clock, which must not happen during a check.
const RESET_STREAM_TIME: Duration = Duration::from_hours(1);

#[derive(Debug, PartialEq, Eq)]
pub enum Event {
    Request(Method, Uri, HeaderMap),
    Response(StatusCode, HeaderMap),
    Data(Bytes),
    /// The message is complete, and may have trailers.
    End(Option<HeaderMap>),
    Error(String),
}

enum Role {
    Server(server::Connection<DuplexStream, Bytes>),
    Client(client::Connection<DuplexStream>, Vec<client::ResponseFuture>),
}

pub struct Judge {
    role: Role,
    peer: DuplexStream,
    bodies: BTreeMap<u32, RecvStream>,
    pub has_ended: bool,
    /// Each event comes with the identifier of its stream.
    pub events: Vec<(u32, Event)>,
}

impl Judge {
    /// As a client, h2 waits for responses on the streams 1 and 3.
    pub fn new(is_client: bool) -> Self {
        let ((io, mut peer), limit) = (connection(), limit_for_h2(RELAYED_HEAD_BYTES_MAX));
        let role = if is_client {
            let mut builder = client::Builder::new();
            builder.enable_push(false).max_header_list_size(limit).reset_stream_duration(RESET_STREAM_TIME);
            let (sender, client) = at_once(builder.handshake(io));
            let get = || Request::get("http://web/").body(()).expect("the request is valid");
            let responses = (0..2).map(|_| sender.clone().send_request(get(), true).expect("no limit is known").0);
            Role::Client(client, responses.collect())
        } else {
            at_once(peer.write_all(PREFACE));
            let mut builder = server::Builder::new();
            builder.max_header_list_size(limit).reset_stream_duration(RESET_STREAM_TIME);
            Role::Server(at_once(builder.handshake(io)))
        };
        let mut judge = Self { role, peer, bodies: BTreeMap::new(), has_ended: false, events: Vec::new() };
        judge.read(&[]);
        judge
    }

    pub fn expects_data_on(&self, stream: u32) -> bool {
        self.bodies.contains_key(&stream)
    }

    pub fn read(&mut self, frame: &[u8]) {
        at_once(self.peer.write_all(frame));
        run_until_stalled(|context| {
            if !self.has_ended {
                self.poll_heads(context);
                self.poll_bodies(context);
            }
        });
    }

    fn poll_heads(&mut self, context: &mut Context<'_>) {
        match &mut self.role {
            Role::Server(server) => {
                while let Poll::Ready(accepted) = server.poll_accept(context) {
                    let Some(Ok((request, _))) = accepted else {
                        self.has_ended = true;
                        break;
                    };
                    let (head, body) = request.into_parts();
                    self.events.push((body.stream_id().into(), Event::Request(head.method, head.uri, head.headers)));
                    self.bodies.insert(body.stream_id().into(), body);
                }
            }
            Role::Client(client, responses) => {
                self.has_ended = client.poll_unpin(context).is_ready();
                responses.retain_mut(|response| {
                    let stream = response.stream_id().into();
                    let event = match response.poll_unpin(context).map_ok(hyper::Response::into_parts) {
                        Poll::Pending => return true,
                        Poll::Ready(Ok((head, body))) => {
                            self.bodies.insert(stream, body);
                            Event::Response(head.status, head.headers)
                        }
                        Poll::Ready(Err(error)) => Event::Error(error.to_string()),
                    };
                    self.events.push((stream, event));
                    false
                });
            }
        }
    }

    fn poll_bodies(&mut self, context: &mut Context<'_>) {
        self.bodies.retain(|stream, body| {
            let end = loop {
                match body.poll_data(context) {
                    Poll::Pending => return true,
                    Poll::Ready(Some(Ok(data))) => self.events.push((*stream, Event::Data(data))),
                    Poll::Ready(Some(Err(error))) => break Poll::Ready(Err(error)),
                    Poll::Ready(None) => break body.poll_trailers(context),
                }
            };
            let Poll::Ready(end) = end else { return true };
            self.events.push((*stream, end.map_or_else(|error| Event::Error(error.to_string()), Event::End)));
            false
        });
    }
}
