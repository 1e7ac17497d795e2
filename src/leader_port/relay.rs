//! Copies bytes between two sockets, in both directions. A connection has no buffer in this process: bytes are taken
//! from one socket only when the other one has accepted them.

use std::io;
use std::os::fd::AsRawFd as _;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::socket::{MsgFlags, Shutdown, recv, setsockopt, shutdown, sockopt};
use tokio::io::Interest;
use tokio::net::TcpStream;

/// The most that one connection copies before the others get their turn. It is on the stack.
const CHUNK_BYTES: usize = 16 * 1024;
/// The kernel asks a silent peer after 30 s, then three times every 10 s. So a machine that has vanished frees its
/// connections in a minute.
const KEEPALIVE_IDLE_SECONDS: u32 = 30;
const KEEPALIVE_INTERVAL_SECONDS: u32 = 10;
const KEEPALIVE_PROBES: u32 = 3;

/// Copies until both directions have ended, or a socket has failed. It sets `heard` when bytes go to the client.
pub(super) async fn relay(client: &TcpStream, server: &TcpStream, heard: &AtomicBool) {
    for socket in [client, server] {
        // It fails only on a broken socket, which the first read reports.
        set_options(socket).ok();
    }
    let (mut request, mut answer) = (pin!(copy(client, server, None)), pin!(copy(server, client, Some(heard))));
    let (first, finished, rest) = tokio::select! {
        first = &mut request => (first, client, answer),
        first = &mut answer => (first, server, request),
    };
    let is_complete = first.is_ok()
        && tokio::select! {
            biased;
            rest = rest => rest.is_ok(),
            // Nothing reads this socket any more, so nothing else would notice that its peer has gone.
            _ = finished.ready(Interest::ERROR) => false,
        };
    if !is_complete {
        // A reset is passed on as a reset. Otherwise a part of a message would look like all of it.
        client.set_zero_linger().ok();
        server.set_zero_linger().ok();
    }
}

fn set_options(socket: &TcpStream) -> io::Result<()> {
    // The sender has decided already when to send.
    socket.set_nodelay(true)?;
    setsockopt(socket, sockopt::TcpKeepIdle, &KEEPALIVE_IDLE_SECONDS)?;
    setsockopt(socket, sockopt::TcpKeepInterval, &KEEPALIVE_INTERVAL_SECONDS)?;
    setsockopt(socket, sockopt::TcpKeepCount, &KEEPALIVE_PROBES)?;
    Ok(setsockopt(socket, sockopt::KeepAlive, &true)?)
}

/// Copies one direction to its end, and passes the end on. It fails only if `from` has failed. If `to` has failed, its
/// last bytes may still be unread: the other direction copies them, and then ends.
async fn copy(from: &TcpStream, to: &TcpStream, moved: Option<&AtomicBool>) -> io::Result<()> {
    loop {
        from.readable().await?;
        match copy_chunk(from, to)? {
            Step::Copied => {
                moved.inspect(|moved| moved.store(true, Ordering::Relaxed));
                tokio::task::yield_now().await;
            }
            Step::NothingToRead => {}
            Step::NoRoom => to.writable().await?,
            Step::Ended => {
                shutdown(to.as_raw_fd(), Shutdown::Write).ok();
                return Ok(());
            }
        }
    }
}

enum Step {
    Copied,
    NothingToRead,
    NoRoom,
    /// `from` sends no more, or `to` takes no more.
    Ended,
}

fn copy_chunk(from: &TcpStream, to: &TcpStream) -> io::Result<Step> {
    let mut chunk = [0; CHUNK_BYTES];
    let peek = || Ok(recv(from.as_raw_fd(), &mut chunk, MsgFlags::MSG_PEEK)?);
    let available = match from.try_io(Interest::READABLE, peek) {
        Ok(0) => return Ok(Step::Ended),
        Ok(available) => available,
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Step::NothingToRead),
        Err(error) => return Err(error),
    };
    let written = match to.try_write(&chunk[..available]) {
        Ok(written) => written,
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(Step::NoRoom),
        Err(_) => return Ok(Step::Ended),
    };
    if from.try_read(&mut chunk[..written])? == written { Ok(Step::Copied) } else { Err(io::ErrorKind::Other.into()) }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpListener;

    use super::*;

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (near, listener.accept().await.unwrap().0)
    }

    /// Runs `script` with a client and a server between which the relay runs. The relay must end too.
    async fn relayed(script: impl AsyncFnOnce(TcpStream, TcpStream)) {
        let ((client, front), (back, server)) = (pair().await, pair().await);
        let relay = async move { relay(&front, &back, &AtomicBool::new(false)).await };
        tokio::join!(relay, script(client, server));
    }

    #[tokio::test]
    async fn an_answer_that_is_larger_than_all_buffers_arrives_after_a_half_close() {
        let large: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(80_000);
        relayed(async |mut client, mut server| {
            client.write_all(b"all of it").await.unwrap();
            client.shutdown().await.unwrap();
            let (mut request, mut answer) = (Vec::new(), Vec::new());
            server.read_to_end(&mut request).await.unwrap();
            assert_eq!(request, b"all of it");
            let send = async { server.write_all(&large).await.and(server.shutdown().await) };
            tokio::try_join!(send, client.read_to_end(&mut answer)).unwrap();
            assert!(answer == large);
        })
        .await;
    }

    #[tokio::test]
    async fn a_reset_arrives_as_a_reset() {
        relayed(async |mut client, server| {
            server.set_zero_linger().unwrap();
            drop(server);
            let read = client.read(&mut [0]).await;
            assert_eq!(read.map_err(|error| error.kind()), Err(io::ErrorKind::ConnectionReset));
        })
        .await;
    }

    #[tokio::test]
    async fn it_ends_when_a_half_closed_client_goes_although_the_server_is_silent() {
        let ((mut client, front), (back, mut server), heard) = (pair().await, pair().await, AtomicBool::new(false));
        let leave = async {
            client.shutdown().await.unwrap();
            assert_eq!(server.read(&mut [0]).await.unwrap(), 0);
            client.set_zero_linger().unwrap();
            drop(client);
        };
        tokio::join!(relay(&front, &back, &heard), leave);
    }
}
