//! A small HTTP/1.1 client that keeps its connection, and reports when it sent a request and when it received the
//! response.
//!
//! It is small on purpose: between the reported moments and the socket there is nothing that could queue or retry.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use serde_json::Value;

use crate::moment::Moment;

/// The largest body that is read: ten times the `/metrics` of a sidecar.
const BODY_BYTES_MAX: u64 = 1 << 20;

/// A client of one server, with at most one connection, which stays open between requests.
#[derive(Debug)]
pub struct HttpClient {
    server: SocketAddr,
    timeout: Duration,
    connection: Option<BufReader<TcpStream>>,
}

/// A response, with the moments before and after it.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// Before the request was handed to the kernel.
    pub sent: Moment,
    /// After the last byte of the response was read.
    pub received: Moment,
    pub status: u16,
    /// The headers, names in lower case.
    pub headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// A header's value, by its name in lower case.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(header, _)| header == name).map(|(_, value)| value.as_str())
    }

    /// The body as JSON; `Null` if it is not JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }
}

impl HttpClient {
    /// A client whose requests may take this long, including the time to connect.
    #[must_use]
    pub const fn new(server: SocketAddr, timeout: Duration) -> Self {
        Self { server, timeout, connection: None }
    }

    /// Opens the connection if there is none.
    pub fn connect(&mut self) -> io::Result<()> {
        if self.connection.is_none() {
            let stream = TcpStream::connect_timeout(&self.server, self.timeout)?;
            stream.set_nodelay(true)?;
            self.connection = Some(BufReader::new(stream));
        }
        Ok(())
    }

    /// `GET path`.
    ///
    /// # Errors
    /// As [`request`](Self::request).
    pub fn get(&mut self, path: &str) -> io::Result<HttpResponse> {
        self.request("GET", path, &[])
    }

    /// One request without a body. After an error the connection is closed; the next request opens another.
    ///
    /// # Errors
    /// `ConnectionRefused` when nothing listens, `TimedOut` when nothing came in time, others when the connection
    /// broke.
    pub fn request(&mut self, method: &str, path: &str, headers: &[(&str, &str)]) -> io::Result<HttpResponse> {
        self.exchange(1, method, path, headers).pop().unwrap_or_else(|| Err(io::ErrorKind::NotConnected.into()))
    }

    /// Sends `count` requests `GET path` in one write. The server answers them one after the other. The results end
    /// with the first error.
    pub fn pipeline(&mut self, count: usize, path: &str) -> Vec<io::Result<HttpResponse>> {
        self.exchange(count, "GET", path, &[])
    }

    fn exchange(
        &mut self,
        count: usize,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
    ) -> Vec<io::Result<HttpResponse>> {
        let deadline = Moment::now().after(self.timeout);
        let text = request_text(self.server, method, path, headers).repeat(count);
        let sent = match self.send(&text) {
            Ok(sent) => sent,
            Err(error) => {
                self.connection = None;
                return vec![Err(error)];
            }
        };
        let mut results = Vec::with_capacity(count);
        while results.len() < count
            && let Some(connection) = &mut self.connection
        {
            let result = receive(connection, sent, deadline, method);
            match &result {
                Ok(response) if response.header("connection") != Some("close") => {}
                Ok(_) | Err(_) => self.connection = None,
            }
            results.push(result);
        }
        results
    }

    fn send(&mut self, text: &str) -> io::Result<Moment> {
        self.connect()?;
        let connection = self.connection.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let sent = Moment::now();
        connection.get_mut().write_all(text.as_bytes())?;
        Ok(sent)
    }
}

fn request_text(server: SocketAddr, method: &str, path: &str, headers: &[(&str, &str)]) -> String {
    let mut request = vec![format!("{method} {path} HTTP/1.1")];
    if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("host")) {
        request.push(format!("host: {server}"));
    }
    request.extend(headers.iter().map(|(name, value)| format!("{name}: {value}")));
    request.join("\r\n") + "\r\n\r\n"
}

fn receive(
    connection: &mut BufReader<TcpStream>,
    sent: Moment,
    deadline: Moment,
    method: &str,
) -> io::Result<HttpResponse> {
    let status_line = read_line(connection, deadline)?;
    let status = status_line
        .strip_prefix("HTTP/1.1 ")
        .and_then(|rest| rest.get(..3)?.parse().ok())
        .ok_or_else(|| bad(&format!("not a status line: {status_line:?}")))?;
    let mut received_headers = Vec::new();
    loop {
        let line = read_line(connection, deadline)?;
        if line.is_empty() {
            break;
        }
        let (name, value) = line.split_once(':').ok_or_else(|| bad(&format!("not a header: {line:?}")))?;
        received_headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
    }
    let mut response = HttpResponse { sent, received: sent, status, headers: received_headers, body: Vec::new() };
    if method != "HEAD" && status != 204 {
        response.body = read_body(connection, deadline, &response)?;
    }
    response.received = Moment::now();
    Ok(response)
}

fn read_body(connection: &mut BufReader<TcpStream>, deadline: Moment, response: &HttpResponse) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    if response.header("transfer-encoding") == Some("chunked") {
        loop {
            let line = read_line(connection, deadline)?;
            let length = u64::from_str_radix(&line, 16).map_err(|error| bad(&error.to_string()))?;
            read_exactly(connection, deadline, length, &mut body)?;
            read_line(connection, deadline)?;
            if length == 0 {
                return Ok(body);
            }
        }
    }
    let length = match response.header("content-length").map(str::parse) {
        Some(Ok(length)) => length,
        Some(Err(_)) => return Err(bad("content-length is not a number")),
        None => return Err(bad("neither content-length nor chunked")),
    };
    read_exactly(connection, deadline, length, &mut body)?;
    Ok(body)
}

fn read_exactly(
    connection: &mut BufReader<TcpStream>,
    deadline: Moment,
    length: u64,
    body: &mut Vec<u8>,
) -> io::Result<()> {
    let end = usize::try_from(length.min(BODY_BYTES_MAX)).map_err(io::Error::other)?.saturating_add(body.len());
    if length > BODY_BYTES_MAX {
        return Err(bad("the body is too large"));
    }
    while body.len() < end {
        arm(connection, deadline)?;
        let missing = u64::try_from(end - body.len()).map_err(io::Error::other)?;
        let mut chunk = Vec::new();
        if connection.fill_buf().map_err(timed_out)?.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let buffered = u64::try_from(connection.buffer().len()).map_err(io::Error::other)?;
        connection.take(missing.min(buffered)).read_to_end(&mut chunk)?;
        body.append(&mut chunk);
    }
    Ok(())
}

fn read_line(connection: &mut BufReader<TcpStream>, deadline: Moment) -> io::Result<String> {
    arm(connection, deadline)?;
    let mut line = String::new();
    if connection.read_line(&mut line).map_err(timed_out)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}

/// Limits the next read to the time that is left.
fn arm(connection: &BufReader<TcpStream>, deadline: Moment) -> io::Result<()> {
    let left = deadline.remaining();
    if left.is_zero() {
        return Err(io::ErrorKind::TimedOut.into());
    }
    connection.get_ref().set_read_timeout(Some(left))
}

/// The kernel reports a socket's timeout as `WouldBlock`.
fn timed_out(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::WouldBlock { io::ErrorKind::TimedOut.into() } else { error }
}

fn bad(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what)
}
