//! A party of HTTP/2. A client reads its answers in the order of its requests. Each party sends on its newest stream.

use std::future::poll_fn;
use std::io::Write as _;
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, LazyLock};

use anyhow::{Context as _, Result, bail};
use h2::client::{ResponseFuture, SendRequest};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::body::Bytes;
use hyper::header::{HeaderMap, HeaderName};
use hyper::{Request, Response, StatusCode};
use support::PATIENCE;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::Mutex;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinHandle;

use super::{Part, Wire};

/// It drives the connections while a test blocks. With one thread its tasks run in the order in which they were woken.
static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a thread starts"));

/// A second handle of a connection, for what the library does not do.
type Socket = Arc<TcpStream>;
type Call = (Request<RecvStream>, SendResponse<Bytes>, Socket);
type Calls = Arc<Mutex<UnboundedReceiver<Call>>>;

pub struct Server {
    calls: Calls,
    accepting: JoinHandle<Result<()>>,
}

impl Server {
    pub fn at(address: SocketAddr, streams: u32) -> Result<Self> {
        let listener = RUNTIME.block_on(tokio::net::TcpListener::bind(address))?;
        let (sender, calls) = unbounded_channel();
        let accepting = RUNTIME.spawn(async move {
            loop {
                tokio::spawn(serve(listener.accept().await?.0.into_std()?, streams, sender.clone()));
            }
        });
        Ok(Self { calls: Arc::new(Mutex::new(calls)), accepting })
    }

    pub fn worker(&self) -> Http2 {
        Http2 { role: Role::Application(Arc::clone(&self.calls)), streams: Vec::new() }
    }

    pub fn is_idle(&self) -> bool {
        self.calls.blocking_lock().is_empty()
    }
}

impl Drop for Server {
    /// The port is free afterwards.
    fn drop(&mut self) {
        self.accepting.abort();
        RUNTIME.block_on(&mut self.accepting).ok();
    }
}

fn share(socket: TcpStream) -> Result<(tokio::net::TcpStream, Socket)> {
    socket.set_nodelay(true)?;
    socket.set_nonblocking(true)?;
    Ok((socket.try_clone()?.try_into()?, Arc::new(socket)))
}

async fn serve(socket: TcpStream, streams: u32, calls: UnboundedSender<Call>) -> Result<()> {
    let (io, socket) = share(socket)?;
    let mut connection = h2::server::Builder::new().max_concurrent_streams(streams).handshake(io).await?;
    while let Some((request, respond)) = connection.accept().await.transpose()? {
        calls.send((request, respond, Arc::clone(&socket))).ok();
    }
    Ok(())
}

pub struct Http2 {
    role: Role,
    streams: Vec<Stream>,
}

enum Role {
    Client(SendRequest<Bytes>, Socket),
    Application(Calls),
}

struct Stream {
    socket: Socket,
    sending: Sending,
    has_sent_all: bool,
    reading: Reading,
}

enum Sending {
    Head(SendResponse<Bytes>),
    Body(SendStream<Bytes>),
}

enum Reading {
    Head(ResponseFuture),
    Body(RecvStream),
    End,
    Done,
}

impl Http2 {
    pub fn client(port: SocketAddr) -> Result<Self> {
        RUNTIME.block_on(async {
            let (io, socket) = share(TcpStream::connect(port)?)?;
            let (requests, connection) = h2::client::handshake(io).await?;
            tokio::spawn(connection);
            Ok(Self { role: Role::Client(requests, socket), streams: Vec::new() })
        })
    }

    async fn send_part(&mut self, part: &Part, is_last: bool) -> Result<()> {
        if let (Role::Client(requests, socket), Part::Head(head)) = (&self.role, part) {
            let (first, fields) = head.split_once("; ").unwrap_or((head, ""));
            let (method, target) = first.split_once(' ').context("a request has a target")?;
            let uri = if target.starts_with('/') { format!("http://web{target}") } else { target.into() };
            let mut request = Request::builder().method(method).uri(uri).body(())?;
            *request.headers_mut() = parse(fields)?;
            let (answer, body) = requests.clone().ready().await?.send_request(request, is_last)?;
            let (sending, reading) = (Sending::Body(body), Reading::Head(answer));
            self.streams.push(Stream { socket: Arc::clone(socket), sending, has_sent_all: is_last, reading });
            return Ok(());
        }
        self.streams.last_mut().context("there is a stream")?.send(part, is_last).await
    }

    async fn read(&mut self) -> Result<Part> {
        let unread = self.streams.iter().position(|stream| !matches!(stream.reading, Reading::Done));
        let is_idle = unread.is_none() && self.streams.last().is_none_or(|stream| stream.has_sent_all);
        if let (Role::Application(calls), true) = (&self.role, is_idle) {
            let (request, respond, socket) = calls.lock().await.recv().await.context("the server listens")?;
            let (head, body) = request.into_parts();
            let (sending, reading) = (Sending::Head(respond), Reading::Body(body));
            self.streams.push(Stream { socket, sending, has_sent_all: false, reading });
            let target = head.uri.path_and_query().map_or("", |target| target.as_str());
            let host = head.uri.authority().map_or_default(|host| format!("; host: {host}"));
            return Ok(head_of(format!("{} {target}{host}", head.method), &head.headers));
        }
        let position = unread.or(self.streams.len().checked_sub(1)).context("there is a stream")?;
        let stream = &mut self.streams[position];
        let part = stream.read().await.unwrap_or_else(|error| match error.reason() {
            None => Part::Close,
            Some(_) if !error.is_remote() => Part::Malformed,
            Some(_) if error.is_go_away() => Part::Unserved,
            Some(code) => Part::Reset(Some(code.into())),
        });
        stream.note(&part);
        Ok(part)
    }
}

impl Stream {
    /// Notes a part that ends both directions.
    fn note(&mut self, part: &Part) {
        if matches!(part, Part::Reset(_) | Part::Close | Part::Malformed | Part::Unserved | Part::GoAway(0)) {
            (self.reading, self.has_sent_all) = (Reading::Done, true);
        }
    }

    async fn send(&mut self, part: &Part, is_last: bool) -> Result<()> {
        if matches!(part, Part::Reset(_) | Part::Close | Part::GoAway(_)) {
            // These would overtake or discard what the connection has not written yet.
            tokio::spawn(tokio::task::yield_now()).await?;
        }
        let had_sent_all = self.has_sent_all;
        self.has_sent_all |= is_last || *part == Part::End;
        match (&mut self.sending, part) {
            (Sending::Head(respond), Part::Head(head)) => {
                let (status, fields) = head.split_once("; ").unwrap_or((head, ""));
                let mut answer = Response::new(());
                (*answer.status_mut(), *answer.headers_mut()) = (status.parse::<StatusCode>()?, parse(fields)?);
                if answer.status().is_informational() {
                    respond.send_informational(answer)?;
                } else {
                    self.sending = Sending::Body(respond.send_response(answer, is_last)?);
                }
            }
            (Sending::Body(body), Part::Data(data)) => body.send_data(data.clone().into(), is_last)?,
            (Sending::Body(body), Part::Trailers(fields)) => body.send_trailers(parse(fields)?)?,
            (_, Part::End) if had_sent_all => {}
            (Sending::Body(body), Part::End) => body.send_data(Bytes::new(), true)?,
            (Sending::Head(respond), Part::Reset(code)) => {
                respond.send_reset(code.map_or(Reason::CANCEL, Reason::from));
            }
            (Sending::Body(body), Part::Reset(code)) => body.send_reset(code.map_or(Reason::CANCEL, Reason::from)),
            (_, Part::Close) => self.socket.shutdown(Shutdown::Both)?,
            (_, Part::GoAway(last)) => {
                let frame = [&[0, 0, 8, 7, 0, 0, 0, 0, 0][..], &last.to_be_bytes(), &[0; 4]].concat();
                (&*self.socket).write_all(&frame)?;
            }
            (_, other) => bail!("HTTP/2 cannot send {other} here"),
        }
        self.note(part);
        Ok(())
    }

    async fn read(&mut self) -> Result<Part, h2::Error> {
        match &mut self.reading {
            Reading::Head(answer) => {
                if let Some(interim) = poll_fn(|context| answer.poll_informational(context)).await.transpose()? {
                    return Ok(head_of(interim.status().as_str().into(), interim.headers()));
                }
                let (head, body) = answer.await?.into_parts();
                self.reading = Reading::Body(body);
                return Ok(head_of(head.status.as_str().into(), &head.headers));
            }
            Reading::Body(body) => {
                if let Some(data) = body.data().await.transpose()? {
                    body.flow_control().release_capacity(data.len())?;
                    return Ok(Part::Data(String::from_utf8_lossy(&data).into()));
                }
                if let Some(trailers) = body.trailers().await? {
                    self.reading = Reading::End;
                    return Ok(Part::Trailers(lines(&trailers).join("; ")));
                }
            }
            Reading::End => {}
            Reading::Done => {
                let reset = poll_fn(|context| match &mut self.sending {
                    Sending::Head(respond) => respond.poll_reset(context),
                    Sending::Body(body) => body.poll_reset(context),
                });
                return Ok(Part::Reset(Some(reset.await?.into())));
            }
        }
        self.reading = Reading::Done;
        Ok(Part::End)
    }
}

impl Wire for Http2 {
    fn send(&mut self, parts: &[Part]) -> Result<()> {
        RUNTIME.block_on(async {
            for (position, part) in parts.iter().enumerate() {
                self.send_part(part, parts.get(position + 1) == Some(&Part::End)).await?;
            }
            Ok(())
        })
    }

    fn next(&mut self) -> Result<Part> {
        RUNTIME.block_on(async { tokio::time::timeout(PATIENCE, self.read()).await? })
    }

    fn peer(&self) -> Result<SocketAddr> {
        Ok(self.streams.last().context("there is a stream")?.socket.peer_addr()?)
    }
}

fn parse(fields: &str) -> Result<HeaderMap> {
    let fields = fields.split("; ").filter_map(|line| line.split_once(':'));
    fields.map(|(name, value)| Ok((name.parse::<HeaderName>()?, value.trim().as_bytes().try_into()?))).collect()
}

/// The library keeps only the order of the headers with the same name.
fn lines(headers: &HeaderMap) -> Vec<String> {
    let mut fields: Vec<_> = headers.iter().collect();
    fields.sort_by_key(|(name, _)| name.as_str());
    fields.iter().map(|(name, value)| format!("{name}: {}", String::from_utf8_lossy(value.as_bytes()))).collect()
}

fn head_of(first: String, headers: &HeaderMap) -> Part {
    Part::Head([vec![first], lines(headers)].concat().join("; "))
}
