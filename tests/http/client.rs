//! An HTTP/1.1 client that shows exactly what was sent over the connection.

use std::io::{ErrorKind, Read as _};
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use support::PATIENCE;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream};
use tokio::time::timeout;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A connection that is kept alive.
pub struct Client {
    socket: Box<dyn Socket>,
    received: Vec<u8>,
}

/// An answer as it came.
#[derive(Clone, Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    pub body: String,
}

impl Answer {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(each, _)| each == name).map(|(_, value)| value.as_str())
    }

    /// The version that a long poll sends as `seen` after this answer.
    pub fn version(&self) -> String {
        self.header("etag").unwrap_or_else(|| panic!("no version: {self:?}")).trim_matches('"').to_owned()
    }

    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {:?}", self.body))
    }
}

impl Client {
    pub async fn tcp(address: SocketAddr) -> Result<Self> {
        Ok(Self { socket: Box::new(TcpStream::connect(address).await?), received: Vec::new() })
    }

    pub async fn unix(path: &Path) -> Result<Self> {
        Ok(Self { socket: Box::new(UnixStream::connect(path).await?), received: Vec::new() })
    }

    /// Uses a socket that is already connected and does not block.
    pub fn unix_of(socket: std::os::unix::net::UnixStream) -> Result<Self> {
        Ok(Self { socket: Box::new(UnixStream::from_std(socket)?), received: Vec::new() })
    }

    pub async fn get(&mut self, target: &str) -> Result<Answer> {
        self.ask("GET", target).await
    }

    /// Fails unless `/leader` is answered with this status.
    pub async fn assert_answered(&mut self, status: u16) -> Result<()> {
        assert_eq!(self.get("/leader").await?.status, status);
        Ok(())
    }

    /// Sends a request with `Host: localhost` and no other header.
    pub async fn ask(&mut self, method: &str, target: &str) -> Result<Answer> {
        self.ask_with(method, target, &["Host: localhost"]).await
    }

    pub async fn ask_with(&mut self, method: &str, target: &str, headers: &[&str]) -> Result<Answer> {
        self.send(request(method, target, headers).as_bytes()).await?;
        self.answer(method == "HEAD").await
    }

    pub async fn send(&mut self, bytes: &[u8]) -> Result<()> {
        timeout(PATIENCE, self.socket.write_all(bytes)).await.context("sending took too long")??;
        Ok(())
    }

    /// Reads one answer. The answer to a HEAD has no body, whatever its Content-Length says.
    pub async fn answer(&mut self, to_head: bool) -> Result<Answer> {
        timeout(PATIENCE, self.read_answer(to_head)).await.context("no answer in time")?
    }

    async fn read_answer(&mut self, to_head: bool) -> Result<Answer> {
        let head = self.read_to(b"\r\n\r\n").await?;
        let mut lines = head.trim_end().split("\r\n");
        let status = lines.next().and_then(|line| line.split(' ').nth(1)).context("no status line")?.parse()?;
        let mut headers = Vec::new();
        for line in lines {
            let Some((name, value)) = line.split_once(": ") else { bail!("not a header: {line}") };
            headers.push((name.to_ascii_lowercase(), value.to_owned()));
        }
        let mut answer = Answer { status, headers, body: String::new() };
        let length = if to_head { 0 } else { answer.header("content-length").unwrap_or("0").parse()? };
        while self.received.len() < length {
            ensure!(self.read_more().await? > 0, "closed in the middle of a body");
        }
        answer.body = String::from_utf8(self.received.drain(..length).collect())?;
        Ok(answer)
    }

    /// Reads up to and including `end`.
    async fn read_to(&mut self, end: &[u8]) -> Result<String> {
        loop {
            if let Some(at) = self.received.windows(end.len()).position(|bytes| bytes == end) {
                return Ok(String::from_utf8(self.received.drain(..at + end.len()).collect())?);
            }
            ensure!(self.read_more().await? > 0, "closed after {:?}", String::from_utf8_lossy(&self.received));
        }
    }

    async fn read_more(&mut self) -> Result<usize> {
        Ok(self.socket.read_buf(&mut self.received).await?)
    }

    /// Whether anything has arrived that is not part of an answer read so far.
    pub fn has_more(&self) -> bool {
        !self.received.is_empty()
    }

    /// Waits until something has arrived. Returns that and everything that arrives until nothing more comes for 300 ms.
    pub async fn until_quiet(&mut self) -> Result<String> {
        if self.received.is_empty() {
            timeout(PATIENCE, self.read_more()).await.context("nothing arrives")??;
        }
        while let Ok(read) = timeout(Duration::from_millis(300), self.read_more()).await {
            if read? == 0 {
                break;
            }
        }
        Ok(String::from_utf8(std::mem::take(&mut self.received))?)
    }

    /// Waits until the other side closes, and returns what it sent before.
    pub async fn until_closed(&mut self) -> Result<Vec<u8>> {
        let reading = async {
            // A reset closes the connection, too.
            while self.read_more().await.unwrap_or(0) > 0 {}
        };
        timeout(PATIENCE, reading).await.context("the connection stays open")?;
        Ok(std::mem::take(&mut self.received))
    }
}

/// A stream of events, read as they arrive.
pub struct Events {
    client: Client,
    head: Answer,
    told: String,
}

/// One event. If it is only a comment, all fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Event {
    pub kind: String,
    pub id: String,
    pub data: String,
}

impl Event {
    pub fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.data).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }
}

impl Events {
    pub async fn open(address: SocketAddr, headers: &[&str]) -> Result<Self> {
        Self::on(Client::tcp(address).await?, "/events", headers).await
    }

    /// On a connection that may have been used before.
    pub async fn on(mut client: Client, target: &str, headers: &[&str]) -> Result<Self> {
        let headers: Vec<_> = ["Host: localhost"].iter().chain(headers).copied().collect();
        client.send(request("GET", target, &headers).as_bytes()).await?;
        let head = client.answer(true).await?;
        ensure!(head.status == 200, "{head:?}");
        Ok(Self { client, head, told: String::new() })
    }

    /// The next event. Comments are skipped.
    pub async fn next_event(&mut self) -> Result<Event> {
        loop {
            let event = self.next().await?;
            if event != Event::default() {
                return Ok(event);
            }
        }
    }

    /// The next event or comment.
    pub async fn next(&mut self) -> Result<Event> {
        let block = timeout(PATIENCE, self.client.read_to(b"\n\n")).await.context("no event in time")??;
        self.told.push_str(&block);
        let mut event = Event::default();
        for line in block.lines() {
            match line.split_once(": ") {
                Some(("event", value)) => value.clone_into(&mut event.kind),
                Some(("id", value)) => value.clone_into(&mut event.id),
                Some(("data", value)) => value.clone_into(&mut event.data),
                _ => ensure!(line.is_empty() || line.starts_with(':'), "not of an event: {line}"),
            }
        }
        Ok(event)
    }

    /// The head and everything received so far, as one answer.
    pub fn answer(&self) -> Answer {
        Answer { body: self.told.clone(), ..self.head.clone() }
    }
}

/// `GET target` with `Host: localhost` and no other header.
pub fn get(target: &str) -> String {
    request("GET", target, &["Host: localhost"])
}

pub fn request(method: &str, target: &str, headers: &[&str]) -> String {
    let first_line = format!("{method} {target} HTTP/1.1");
    [&[first_line.as_str()], headers].concat().join("\r\n") + "\r\n\r\n"
}

/// What has left the sidecar so far. The sidecar cannot write more meanwhile, because it runs on this thread.
pub fn sent_so_far(mut socket: &std::os::unix::net::UnixStream) -> Result<String> {
    let mut sent = Vec::new();
    match socket.read_to_end(&mut sent) {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(String::from_utf8(sent)?),
        ended => bail!("the connection is closed already: {ended:?}"),
    }
}
