//! A name server. Like a cluster's, it answers that unknown names do not exist.

use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result};

/// The port that resolvers use. /etc/resolv.conf cannot name another one.
const PORT: u16 = 53;
/// How often the thread checks whether it should end.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// A name server that runs until it is dropped.
pub struct NameServer {
    asked: Arc<Mutex<Vec<String>>>,
    ending: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl NameServer {
    /// Listens on the port of name servers, so it needs a network of the test's own. `look_up` returns the addresses.
    ///
    /// # Errors
    /// When the port is taken or not allowed.
    pub fn start<A: Into<IpAddr>>(address: A, look_up: impl Fn(&str) -> Option<A> + Send + 'static) -> Result<Self> {
        let socket = UdpSocket::bind(SocketAddr::from((address, PORT))).context("cannot listen on port 53")?;
        socket.set_read_timeout(Some(CHECK_INTERVAL))?;
        let asked = Arc::new(Mutex::new(Vec::new()));
        let ending = Arc::new(AtomicBool::new(false));
        let (names, end) = (Arc::clone(&asked), Arc::clone(&ending));
        let serve = move || {
            let mut packet = [0; 512];
            while !end.load(Ordering::Relaxed) {
                if let Ok((length, asker)) = socket.recv_from(&mut packet)
                    && let Some(question) = DnsQuestion::parse(&packet[..length])
                {
                    socket.send_to(&question.answer(look_up(&question.name).map(Into::into)), asker).ok();
                    names.lock().unwrap_or_else(PoisonError::into_inner).push(question.name);
                }
            }
        };
        let thread = thread::Builder::new().name("name server".to_owned()).spawn(serve)?;
        Ok(Self { asked, ending, thread: Some(thread) })
    }

    /// The names that were requested, without a dot at the end.
    #[must_use]
    pub fn asked(&self) -> Vec<String> {
        self.asked.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

impl Drop for NameServer {
    fn drop(&mut self) {
        self.ending.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().ok();
        }
    }
}

struct DnsQuestion {
    id: [u8; 2],
    name: String,
    /// 1: IPv4 address. 28: IPv6 address.
    kind: u16,
    /// The question as it came, which the answer repeats.
    bytes: Vec<u8>,
}

const HEADER_BYTES: usize = 12;
const KIND_IPV4: u16 = 1;
const KIND_IPV6: u16 = 28;

impl DnsQuestion {
    fn parse(packet: &[u8]) -> Option<Self> {
        let mut labels = Vec::new();
        let mut at = HEADER_BYTES;
        loop {
            let length = usize::from(*packet.get(at)?);
            at += 1;
            if length == 0 {
                break;
            }
            labels.push(String::from_utf8_lossy(packet.get(at..at + length)?).to_lowercase());
            at += length;
        }
        let kind = u16::from_be_bytes(packet.get(at..at + 2)?.try_into().ok()?);
        let bytes = packet.get(HEADER_BYTES..at + 4)?.to_vec();
        Some(Self { id: packet.get(..2)?.try_into().ok()?, name: labels.join("."), kind, bytes })
    }

    fn answer(&self, address: Option<IpAddr>) -> Vec<u8> {
        let exists = address.is_some();
        let address = match (address, self.kind) {
            (Some(IpAddr::V4(address)), KIND_IPV4) => Some([&[0, 4], &address.octets()[..]].concat()),
            (Some(IpAddr::V6(address)), KIND_IPV6) => Some([&[0, 16], &address.octets()[..]].concat()),
            _ => None,
        };
        let mut answer = self.id.to_vec();
        // A response, with recursion available. Code 3 means that the name does not exist.
        answer.extend([0x81, if exists { 0x80 } else { 0x83 }]);
        answer.extend([0, 1, 0, u8::from(address.is_some()), 0, 0, 0, 0]);
        answer.extend(&self.bytes);
        if let Some(address) = address {
            // Name and kind of the question, the class Internet, valid for 5 s, and the address after its length.
            answer.extend([0xc0, 0x0c]);
            answer.extend(self.kind.to_be_bytes());
            answer.extend([0, 1, 0, 0, 0, 5]);
            answer.extend(address);
        }
        answer
    }
}
