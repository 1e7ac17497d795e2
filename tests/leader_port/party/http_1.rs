//! A party of HTTP/1. It uses no library, so it can send what is wrong, and shows exactly what has arrived.

use std::collections::VecDeque;
use std::io::{self, BufRead as _, BufReader, ErrorKind, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::{Arc, Weak};

use anyhow::{Context as _, Result, bail};
use hyper::StatusCode;
use nix::libc::linger;
use nix::sys::socket::{setsockopt, sockopt};
use support::wait_for_some;

use super::{Part, Wire, field};
use crate::script::{Application, End};

#[derive(Default)]
pub struct Http1 {
    /// Only an application has one.
    listener: Option<Weak<Application>>,
    socket: Option<BufReader<TcpStream>>,
    reading: Reading,
    sends_chunks: bool,
    /// For each request that has no answer yet, whether it is a HEAD.
    unanswered: VecDeque<bool>,
    /// An application has a request, and has not ended its answer.
    is_busy: bool,
}

#[derive(Clone, Copy, Default)]
enum Reading {
    #[default]
    Head,
    Bytes(usize),
    Chunks,
    UntilClose,
}

impl Http1 {
    pub fn client(port: SocketAddr) -> Result<Self> {
        let mut client = Self::default();
        client.take(End::sending(port, "")?)?;
        Ok(client)
    }

    pub fn application(listener: &Arc<Application>) -> Self {
        Self { listener: Some(Arc::downgrade(listener)), ..Self::default() }
    }

    fn take(&mut self, End(socket): End) -> io::Result<()> {
        socket.get_ref().set_nodelay(true)?;
        self.socket = Some(socket);
        Ok(())
    }

    fn socket(&mut self) -> io::Result<&mut BufReader<TcpStream>> {
        self.socket.as_mut().ok_or(ErrorKind::NotConnected.into())
    }

    /// Adds what the notation leaves out. A first line that names its version gets nothing.
    fn encode_head(&mut self, head: &str, is_all: bool) -> String {
        let mut lines: Vec<_> = head.split("; ").map(str::to_owned).collect();
        let is_answer = self.listener.is_some();
        let is_bare = lines[0].contains("HTTP/");
        if !is_answer {
            self.unanswered.push_back(head.starts_with("HEAD "));
        } else if head.starts_with("101") {
            self.reading = Reading::UntilClose;
        }
        let has_length = is_bare || has_no_body(head) || field(head, "content-length").is_some();
        self.sends_chunks = !has_length && !is_all;
        if !is_bare && is_answer {
            lines[0] = format!("HTTP/1.1 {}{}", lines[0], usual_reason(&lines[0]));
        } else if !is_bare {
            lines[0].push_str(" HTTP/1.1\r\nhost: web");
        }
        if self.sends_chunks {
            lines.push("transfer-encoding: chunked".into());
        } else if is_answer && !has_length {
            lines.push("content-length: 0".into());
        }
        lines.join("\r\n") + "\r\n\r\n"
    }

    fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.socket()?.read_line(&mut line)?;
        Ok(line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?.into())
    }

    /// Reads up to the empty line.
    fn lines(&mut self) -> io::Result<Vec<String>> {
        let lines = std::iter::repeat_with(|| self.line());
        lines.take_while(|line| !line.as_ref().is_ok_and(String::is_empty)).collect()
    }

    fn read_head(&mut self) -> io::Result<Part> {
        let mut lines = self.lines()?;
        let first = lines.first_mut().ok_or(ErrorKind::InvalidData)?;
        let short = first.trim_start_matches("HTTP/1.1 ").trim_end_matches(" HTTP/1.1");
        *first =
            short.strip_suffix(&usual_reason(short.get(..3).unwrap_or_default())).unwrap_or(short).trim_end().into();
        let (head, is_request) = (lines.join("; "), self.listener.is_some());
        self.is_busy = is_request;
        self.reading = match field(&head, "content-length").and_then(|length| length.parse().ok()) {
            _ if head.starts_with("101") => Reading::UntilClose,
            _ if head.starts_with('1') => Reading::Head,
            _ if self.unanswered.pop_front() == Some(true) || has_no_body(&head) => Reading::Bytes(0),
            _ if field(&head, "transfer-encoding").is_some_and(|it| it.ends_with("chunked")) => Reading::Chunks,
            Some(length) => Reading::Bytes(length),
            None if is_request => Reading::Bytes(0),
            None => Reading::UntilClose,
        };
        Ok(Part::Head(head))
    }

    fn read_chunk(&mut self) -> io::Result<Part> {
        let line = self.line()?;
        let (size, extension) = line.split_at(line.find(';').unwrap_or(line.len()));
        let size = usize::from_str_radix(size, 16).map_err(io::Error::other)?;
        if size == 0 {
            let trailers = self.lines()?;
            self.reading = Reading::Bytes(0);
            return if trailers.is_empty() { self.read() } else { Ok(Part::Trailers(trailers.join("; "))) };
        }
        let mut chunk = vec![0; size + 2];
        self.socket()?.read_exact(&mut chunk)?;
        Ok(Part::Chunk(format!("{}{extension}", String::from_utf8_lossy(&chunk[..size]))))
    }

    fn read_data(&mut self, most: usize) -> io::Result<String> {
        let mut data = vec![0; most.min(1 << 16)];
        match self.socket()?.read(&mut data)? {
            0 => Err(ErrorKind::UnexpectedEof.into()),
            length => Ok(String::from_utf8_lossy(&data[..length]).into()),
        }
    }

    fn read(&mut self) -> io::Result<Part> {
        match self.reading {
            Reading::Head => self.read_head(),
            Reading::Chunks => self.read_chunk(),
            Reading::UntilClose => self.read_data(usize::MAX).map(Part::Data),
            Reading::Bytes(0) => {
                self.reading = Reading::Head;
                Ok(Part::End)
            }
            Reading::Bytes(left) => {
                let data = self.read_data(left)?;
                self.reading = Reading::Bytes(left - data.len());
                Ok(Part::Data(data))
            }
        }
    }

    fn forget_connection(&mut self) {
        *self = Self { listener: self.listener.take(), ..Self::default() };
    }
}

impl Wire for Http1 {
    /// One write has all bytes, so that they arrive together with what follows them.
    fn send(&mut self, parts: &[Part]) -> Result<()> {
        let (mut bytes, mut trailers) = (Vec::new(), String::new());
        for (position, part) in parts.iter().enumerate() {
            bytes.push(match part {
                Part::Head(head) => self.encode_head(head, parts.get(position + 1) == Some(&Part::End)),
                Part::Data(data) if self.sends_chunks => format!("{:x}\r\n{data}\r\n", data.len()),
                Part::Data(text) | Part::Raw(text) => text.clone(),
                Part::Trailers(fields) => {
                    trailers = fields.replace("; ", "\r\n") + "\r\n";
                    continue;
                }
                Part::End => {
                    self.is_busy = false;
                    if std::mem::take(&mut self.sends_chunks) { format!("0\r\n{trailers}\r\n") } else { continue }
                }
                Part::HalfClose | Part::Close | Part::Reset(None) if position + 1 == parts.len() => continue,
                other => bail!("HTTP/1 cannot send {other} here"),
            });
        }
        let socket = self.socket()?.get_mut();
        socket.write_all(bytes.concat().as_bytes())?;
        match parts.last() {
            Some(Part::HalfClose) => socket.shutdown(Shutdown::Write)?,
            Some(Part::Close) => self.forget_connection(),
            Some(Part::Reset(_)) => {
                setsockopt(socket, sockopt::Linger, &linger { l_onoff: 1, l_linger: 0 })?;
                self.forget_connection();
            }
            _ => {}
        }
        Ok(())
    }

    fn next(&mut self) -> Result<Part> {
        loop {
            if let (None, Some(listener)) = (&self.socket, &self.listener) {
                let listener = listener.upgrade().context("the server listens")?;
                self.take(wait_for_some("a connection", || Ok(listener.try_accept()))?)?;
            }
            let is_idle = self.listener.is_some() && !self.is_busy && matches!(self.reading, Reading::Head);
            match self.read().map_err(|error| error.kind()) {
                Ok(part) => return Ok(part),
                Err(ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset) if is_idle => self.forget_connection(),
                Err(ErrorKind::UnexpectedEof) => return Ok(Part::Close),
                // The kernel gives the second error for a reset that follows a half-close.
                Err(ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => return Ok(Part::Reset(None)),
                Err(other) => bail!(other),
            }
        }
    }

    fn peer(&self) -> Result<SocketAddr> {
        Ok(self.socket.as_ref().context("it has a connection")?.get_ref().peer_addr()?)
    }
}

fn has_no_body(head: &str) -> bool {
    ["1", "204", "304"].iter().any(|status| head.starts_with(status))
}

/// With a space before it. It is empty for anything but a known status.
fn usual_reason(status: &str) -> String {
    let reason = status.parse().ok().and_then(|status: StatusCode| status.canonical_reason());
    reason.map_or_default(|reason| format!(" {reason}"))
}
