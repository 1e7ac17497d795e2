//! The IO of one connection. A caller that stops waiting does the connection no harm.
//!
//! A pooler takes its server back when a transaction ends, and may drop what has been sent after that transaction. So each
//! transaction waits for the end of the one before it, unless the connection is known to be direct.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use bellwether_process::mutex::Mutex;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_postgres::{AsyncMessage, Client, Connection, Error};

use super::failure::PostgresError;
use super::wire::Wire;

/// How many notifications are kept until somebody asks, in less than a megabyte. Each sidecar can release 128 shards at once.
pub(super) const NOTIFICATIONS_MAX: usize = 2048;

pub(super) struct Pipeline {
    /// `None` only while the pipeline is dropped.
    client: Option<Client>,
    io: Arc<Mutex<Io>>,
    /// See [`Wire::idle`]. It is closed when no transaction needs to wait any more.
    idle: Arc<Semaphore>,
    _task: JoinSet<()>,
}

struct Io {
    /// The error says why the connection has ended.
    connection: Result<Connection<Wire, Wire>, PostgresError>,
    payloads: Vec<String>,
    /// The task that waits for a notification.
    listener: Waker,
}

impl Pipeline {
    pub(super) fn new(client: Client, connection: Connection<Wire, Wire>, idle: Arc<Semaphore>) -> Self {
        let io = Io { connection: Ok(connection), payloads: Vec::new(), listener: Waker::noop().clone() };
        let (io, mut task) = (Arc::new(Mutex::new(io)), JoinSet::new());
        let (io_of_task, idle_of_task) = (Arc::clone(&io), Arc::clone(&idle));
        task.spawn(poll_fn(move |context| io_of_task.lock().poll(context).map(|()| idle_of_task.close())));
        Self { client: Some(client), io, idle, _task: task }
    }

    /// From now on, transactions are sent without waiting for earlier ones.
    pub(super) fn use_directly(&self) {
        self.idle.close();
    }

    pub(super) const fn client(&self) -> &Client {
        self.client.as_ref().expect("the pipeline is not being dropped")
    }

    /// What the server has reported about itself.
    pub(super) fn parameter(&self, name: &str) -> Option<String> {
        self.io.lock().connection.as_ref().ok()?.parameter(name).map(str::to_owned)
    }

    /// Whether the connection has not ended, as far as is known without waiting.
    pub(super) fn is_open(&self) -> bool {
        self.io.lock().connection.is_ok()
    }

    /// Sends one transaction. The library queues a request when its future is first polled. That happens under the lock, so
    /// the parts of a transaction leave together, and no other request comes between them.
    pub(super) async fn send<T>(&self, mut requests: BoxFuture<'_, Result<T, Error>>) -> Result<T, PostgresError> {
        if let Ok(turn) = self.idle.acquire().await {
            turn.forget();
        }
        let responses = poll_fn(|context| {
            let _io = self.io.lock();
            requests.poll_unpin(context)
        });
        responses.await.map_err(|error| self.explain(error))
    }

    /// The library does not tell a request why its connection has ended.
    pub(super) fn explain(&self, error: Error) -> PostgresError {
        match &self.io.lock().connection {
            Err(cause) if error.is_closed() => cause.clone(),
            Ok(_) | Err(_) => error.into(),
        }
    }

    /// Waits until at least one notification has arrived since the last call. Returns the payloads of the first
    /// [`NOTIFICATIONS_MAX`]. Only one caller may wait at a time.
    pub(super) async fn notified(&self) -> Result<Vec<String>, PostgresError> {
        poll_fn(|context| {
            let mut io = self.io.lock();
            io.connection.as_ref().map_err(PostgresError::clone)?;
            io.listener.clone_from(context.waker());
            if io.payloads.is_empty() { Poll::Pending } else { Poll::Ready(Ok(std::mem::take(&mut io.payloads))) }
        })
        .await
    }
}

/// Says goodbye if that needs no waiting. Otherwise the server logs an error.
impl Drop for Pipeline {
    fn drop(&mut self) {
        self.client = None;
        let _is_closed = self.io.lock().poll(&mut Context::from_waker(Waker::noop()));
    }
}

impl Io {
    /// Sends and receives what it can. It is ready when the connection has ended.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        while let Ok(connection) = &mut self.connection {
            match ready!(connection.poll_message(context)) {
                Some(Ok(AsyncMessage::Notification(it))) if self.payloads.len() < NOTIFICATIONS_MAX => {
                    self.payloads.push(it.payload().to_owned());
                }
                Some(Ok(_)) => continue,
                Some(Err(error)) => self.connection = Err(error.into()),
                None => self.connection = Err(PostgresError::passing("connection closed")),
            }
            self.listener.wake_by_ref();
        }
        Poll::Ready(())
    }
}
