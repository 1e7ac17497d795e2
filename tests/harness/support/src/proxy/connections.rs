//! Moves the bytes of each connection, according to the proxy's current state.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{ReadHalf, WriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::{Direction, Flow, ProxyState};
use crate::moment::Moment;

/// The largest chunk that is read at once.
const CHUNK_BYTES: usize = 16 * 1024;
/// How many chunks wait in a delayed or silent direction. Then the sender's kernel holds data back, as on a real path.
const CHUNKS_WAITING: usize = 64;

/// Bytes that have arrived and wait to be passed on.
struct Chunk {
    arrived: Moment,
    bytes: Vec<u8>,
}

/// Accepts connections until it is dropped.
pub(super) async fn serve(listener: TcpListener, state: &watch::Receiver<ProxyState>, accepted: &AtomicUsize) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            incoming = listener.accept() => {
                // If an accept fails (no free descriptors), the client sees a connection that does not work.
                let Ok((client, _)) = incoming else { continue };
                accepted.fetch_add(1, Ordering::Relaxed);
                connections.spawn(connection(client, state.clone()));
            }
        }
    }
}

/// Serves one connection until both sides have closed it, or it is cut. Errors end it, and are not reported.
async fn connection(mut client: TcpStream, mut state: watch::Receiver<ProxyState>) -> io::Result<()> {
    let now = *state.borrow_and_update();
    if now.refusing {
        return client.set_zero_linger();
    }
    let mut upstream = TcpStream::connect(now.server).await?;
    client.set_nodelay(true)?;
    upstream.set_nodelay(true)?;
    {
        let (from_client, to_client) = client.split();
        let (from_server, to_server) = upstream.split();
        let cut = state.clone();
        tokio::select! {
            () = until_cut(cut, now.generation) => {}
            // An error of one side, like a reset, is passed on as a reset of the other.
            result = async { tokio::try_join!(
                pump(from_client, to_server, Direction::ToServer, state.clone()),
                pump(from_server, to_client, Direction::ToClient, state.clone()),
            ) } => if result.is_ok() {
                return Ok(());
            }
        }
    }
    // This turns the close that follows into a reset.
    client.set_zero_linger()?;
    upstream.set_zero_linger()
}

async fn until_cut(mut state: watch::Receiver<ProxyState>, generation: u64) {
    // This fails when the proxy is dropped, which is a cut as well.
    state.wait_for(|later| later.generation != generation).await.ok();
}

/// Moves bytes in one direction until the sender closes, and passes the close on.
async fn pump(
    from: ReadHalf<'_>,
    to: WriteHalf<'_>,
    direction: Direction,
    state: watch::Receiver<ProxyState>,
) -> io::Result<()> {
    let (arrived, waiting) = mpsc::channel(CHUNKS_WAITING);
    tokio::try_join!(read_all(from, arrived), deliver(waiting, to, direction, state))?;
    Ok(())
}

async fn read_all(mut from: ReadHalf<'_>, arrived: mpsc::Sender<Chunk>) -> io::Result<()> {
    let mut buffer = vec![0; CHUNK_BYTES];
    loop {
        let length = from.read(&mut buffer).await?;
        // If this fails, the other side is gone, and its own error follows.
        if length == 0
            || arrived.send(Chunk { arrived: Moment::now(), bytes: buffer[..length].to_vec() }).await.is_err()
        {
            return Ok(());
        }
    }
}

async fn deliver(
    mut waiting: mpsc::Receiver<Chunk>,
    mut to: WriteHalf<'_>,
    direction: Direction,
    mut state: watch::Receiver<ProxyState>,
) -> io::Result<()> {
    while let Some(chunk) = waiting.recv().await {
        pass(chunk.arrived, direction, &mut state).await;
        to.write_all(&chunk.bytes).await?;
    }
    pass(Moment::now(), direction, &mut state).await;
    to.shutdown().await
}

/// Waits until bytes that arrived at this moment may pass.
async fn pass(arrived: Moment, direction: Direction, state: &mut watch::Receiver<ProxyState>) {
    loop {
        let flow = state.borrow_and_update().flow(direction);
        let left = match flow {
            Flow::Forward => return,
            Flow::Delay(by) => arrived.after(by).remaining(),
            Flow::Silent => Duration::MAX,
        };
        if left.is_zero() {
            return;
        }
        tokio::select! {
            () = tokio::time::sleep(left) => {}
            // Without a sender the proxy is being dropped, and this task with it.
            changed = state.changed() => if changed.is_err() { return },
        }
    }
}
