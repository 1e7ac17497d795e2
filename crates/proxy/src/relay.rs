//! Copies bytes between two sockets, in both directions. A connection has a buffer in this process only while a socket
//! does not take what was read for it.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use hyper::body::Bytes;
use tokio::io::{AsyncRead as _, AsyncWrite as _, Interest, ReadBuf};

use super::buffers::LARGE_CHUNK_BYTES;
use super::socket::Socket;

thread_local! {
    static CHUNK: RefCell<Vec<u8>> = RefCell::new(vec![0; LARGE_CHUNK_BYTES]);
}

/// Copies until both directions have ended. If a socket fails or `server` is cut, a direction that has not ended gets a
/// reset.
pub(super) async fn relay(mut client: Socket, mut server: Socket) {
    let (mut request, mut answer) = (Direction::Reading, Direction::Reading);
    // Nothing reads a socket after its end, so nothing else would notice that its peer has gone.
    let failure = |socket: &Socket| {
        let stream = Rc::clone(socket.stream());
        async move { stream.ready(Interest::ERROR).await }
    };
    let (mut client_fails, mut server_fails) = (pin!(failure(&client)), pin!(failure(&server)));
    let mut cut = server.take_cut();
    let mut copy_both = |context: &mut Context<'_>, chunk: &mut [u8]| {
        cut.check(context)?;
        let request_ended = request.poll_copy(context, chunk, &mut client, &mut server)?.is_ready();
        let answer_ended = answer.poll_copy(context, chunk, &mut server, &mut client)?.is_ready();
        let failed = match (request_ended, answer_ended) {
            (true, true) => return Poll::Ready(Ok(())),
            (true, false) => client_fails.as_mut().poll(context),
            (false, true) => server_fails.as_mut().poll(context),
            (false, false) => Poll::Pending,
        };
        failed.map(|_| Err(io::Error::from(io::ErrorKind::ConnectionReset)))
    };
    poll_fn(|context| CHUNK.with_borrow_mut(|chunk| copy_both(context, chunk))).await.ok();
}

enum Direction {
    Reading,
    /// The other socket has not taken these yet.
    Writing(Bytes),
    Ended,
}

impl Direction {
    /// Copies one chunk, and then lets other connections have their turn. It fails only if `from` has failed. If `to`
    /// has failed, its last bytes may still be unread: the other direction copies them, and then ends.
    fn poll_copy(
        &mut self,
        context: &mut Context<'_>,
        chunk: &mut [u8],
        from: &mut Socket,
        to: &mut Socket,
    ) -> Poll<io::Result<()>> {
        let (mut chunk, mut is_last) = (ReadBuf::new(chunk), false);
        let bytes = match &*self {
            Self::Reading => {
                ready!(Pin::new(&mut *from).poll_read(context, &mut chunk))?;
                is_last = chunk.filled().is_empty() || from.is_at_end(context);
                chunk.filled()
            }
            Self::Writing(rest) => &rest[..],
            Self::Ended => return Poll::Ready(Ok(())),
        };
        if is_last {
            to.announce_end();
        }
        let written = if bytes.is_empty() { Poll::Ready(Ok(0)) } else { Pin::new(&mut *to).poll_write(context, bytes) };
        *self = match written {
            Poll::Ready(Err(_)) => Self::Ended,
            Poll::Ready(Ok(length)) if length < bytes.len() => Self::Writing(Bytes::copy_from_slice(&bytes[length..])),
            Poll::Ready(Ok(_)) if is_last => {
                ready!(Pin::new(to).poll_shutdown(context)).ok();
                Self::Ended
            }
            Poll::Ready(Ok(_)) => Self::Reading,
            Poll::Pending if matches!(self, Self::Writing(_)) => return Poll::Pending,
            Poll::Pending => Self::Writing(Bytes::copy_from_slice(bytes)),
        };
        if matches!(self, Self::Ended) {
            return Poll::Ready(Ok(()));
        }
        if !matches!(self, Self::Reading) || !from.read_again.is_empty() || from.poll_readable(context).is_ready() {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use bellwether_net::socket_options::set_reset_on_close;
    use bellwether_types::ids::Protocol;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::buffers::{Buffer, Buffers};

    fn socket(stream: TcpStream) -> Socket {
        // All sockets of the port have this.
        set_reset_on_close(&stream, true);
        Socket::new(stream, Buffer::accepted(&Buffers::of(Protocol::Tcp)))
    }

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let near = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        (near, listener.accept().await.unwrap().0)
    }

    /// Runs `script` with a client and a server between which the relay runs. The relay must end too.
    async fn relayed(script: impl AsyncFnOnce(TcpStream, TcpStream)) {
        let ((client, front), (back, server)) = (pair().await, pair().await);
        let relay = async move { relay(socket(front), socket(back)).await };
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
        let ((mut client, front), (back, mut server)) = (pair().await, pair().await);
        let leave = async {
            client.shutdown().await.unwrap();
            assert_eq!(server.read(&mut [0]).await.unwrap(), 0);
            client.set_zero_linger().unwrap();
            drop(client);
        };
        tokio::join!(relay(socket(front), socket(back)), leave);
    }
}
