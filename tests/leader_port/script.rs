//! Connections on which a test itself is the client or the application.

use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};

use anyhow::{Context as _, Result, ensure};
use support::{PATIENCE, wait_for};

use crate::fixture::Replica;

pub const GET: &str = "GET / HTTP/1.1\r\nhost: web\r\n\r\n";
pub const OK: &str = "HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";

/// The port of a replica's application.
pub struct Application(TcpListener);

impl Application {
    pub fn of(replica: &Replica) -> Result<Self> {
        Self::at(replica.application)
    }

    pub fn at(address: SocketAddr) -> Result<Self> {
        let listener = TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        nix::sys::socket::listen(&listener, nix::sys::socket::Backlog::MAXCONN)?;
        Ok(Self(listener))
    }

    pub fn try_accept(&self) -> Option<End> {
        End::of(self.0.accept().ok()?.0).ok()
    }

    /// The next connection that brings a request, and the head of that request.
    pub fn request(&self) -> Result<(End, String)> {
        loop {
            let mut end = self.try_accept();
            wait_for("a connection to the application", || {
                end = end.take().or_else(|| self.try_accept());
                Ok(end.is_some())
            })?;
            let mut end = end.context("it was waited for")?;
            if let Ok(head) = end.head() {
                return Ok((end, head));
            }
        }
    }

    /// Answers the next request with 200, and closes its connection. Returns the head of the request.
    pub fn answer(&self) -> Result<String> {
        let (mut end, head) = self.request()?;
        end.send("HTTP/1.1 200 OK\r\ncontent-length: 0\r\nconnection: close\r\n\r\n")?;
        Ok(head)
    }
}

/// One end of a connection.
pub struct End(pub BufReader<TcpStream>);

impl End {
    fn of(stream: TcpStream) -> io::Result<Self> {
        stream.set_read_timeout(Some(PATIENCE))?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Connects, and sends this.
    pub fn sending(port: SocketAddr, text: &str) -> Result<Self> {
        let mut end = Self::of(TcpStream::connect(port)?)?;
        end.send(text)?;
        Ok(end)
    }

    pub fn send(&mut self, text: &str) -> Result<()> {
        Ok(self.0.get_mut().write_all(text.as_bytes())?)
    }

    /// Reads up to the empty line, in lower case.
    pub fn head(&mut self) -> Result<String> {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(self.0.read_line(&mut head)? > 0, "the connection has ended after {head:?}");
        }
        Ok(head.to_lowercase())
    }

    /// Reads the head of an answer with this status.
    pub fn expect(&mut self, status: u16) -> Result<String> {
        let head = self.head()?;
        ensure!(head.split(' ').nth(1) == Some(&status.to_string()), "expected {status}: {head}");
        Ok(head)
    }

    pub fn text(&mut self, length: usize) -> Result<String> {
        let mut bytes = vec![0; length];
        self.0.read_exact(&mut bytes)?;
        Ok(String::from_utf8(bytes)?)
    }

    /// Reads to the end, and says whether that was a reset.
    pub fn is_reset(&mut self) -> bool {
        io::copy(&mut self.0, &mut io::sink()).is_err_and(|error| error.kind() == io::ErrorKind::ConnectionReset)
    }
}

/// The value of a header.
pub fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
}
