//! Tests with real listeners, sockets and files.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use bellwether_election::AppHealth;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, UnixListener};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::probe_failure::ProbeFailure;
use super::prober::Prober;
use super::{
    AppHealthConfig, AppHealthError, AppHealthReport, AppProbes, HostPort, ProbeConfig, ProbeTarget, StopReason,
    Thresholds,
};

const PATIENCE: Duration = Duration::from_secs(20);

fn config(target: ProbeTarget) -> ProbeConfig {
    ProbeConfig {
        target,
        interval: Duration::from_millis(10),
        timeout: Duration::from_secs(5),
        thresholds: Thresholds { failures: 2, successes: 1, start_grace: Duration::from_secs(60) },
    }
}

async fn probe(target: ProbeTarget) -> Result<(), ProbeFailure> {
    Prober::new(&config(target)).probe().await
}

fn local(port: u16) -> HostPort {
    HostPort { host: "localhost".into(), port }
}

async fn listener() -> (TcpListener, u16) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let port = listener.local_addr().expect("a bound listener has an address").port();
    (listener, port)
}

/// Sends this answer on every connection and keeps the connection open. The receiver has the last request.
fn serve(
    listener: TcpListener,
    answer: impl AsRef<[u8]> + Send + 'static,
) -> (JoinSet<()>, tokio::sync::watch::Receiver<String>) {
    let (asked, last) = tokio::sync::watch::channel(String::new());
    let mut tasks = JoinSet::new();
    tasks.spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 1024];
            let read = stream.read(&mut request).await.unwrap_or(0);
            asked.send_replace(String::from_utf8_lossy(&request[..read]).into_owned());
            // The client may close the connection before it has read everything.
            stream.write_all(answer.as_ref()).await.ok();
            open.push(stream);
        }
    });
    (tasks, last)
}

#[tokio::test]
async fn http_status_200_to_399_is_healthy_and_redirects_are_not_followed() {
    for (line, healthy) in [
        ("200 OK", true),
        ("204 No Content", true),
        ("302 Found\r\nlocation: http://127.0.0.1:1/", true),
        ("399 What", true),
        ("400 Bad Request", false),
        ("503 Service Unavailable", false),
    ] {
        let (listener, port) = listener().await;
        let (_server, asked) = serve(listener, format!("HTTP/1.1 {line}\r\ncontent-length: 0\r\n\r\n"));
        let result = probe(ProbeTarget::Http { host: local(port), path: "/healthz?full=1".into() }).await;
        assert_eq!(result.is_ok(), healthy, "{line}: {result:?}");
        assert!(!result.is_err_and(|failure| failure.is_not_running()), "a server answers");
        let asked = asked.borrow().to_ascii_lowercase();
        assert!(asked.starts_with("get /healthz?full=1 http/1.1\r\n"), "{asked}");
        assert!(asked.contains(&format!("\r\nhost: localhost:{port}\r\n")), "{asked}");
    }
}

#[tokio::test]
async fn an_endless_answer_is_read_up_to_the_limit() {
    let (listener, port) = listener().await;
    let body = [b"HTTP/1.1 200 OK\r\n\r\n".to_vec(), vec![b'x'; 1 << 20]].concat();
    let (_server, _asked) = serve(listener, body);
    assert_eq!(
        probe(ProbeTarget::Http { host: local(port), path: "/".into() }).await,
        Ok(()),
        "the body does not matter"
    );

    let (listener, port) = self::listener().await;
    let head = format!("HTTP/1.1 200 OK\r\nx: {}", "y".repeat(1 << 20));
    let (_server, _asked) = serve(listener, head);
    let failure = probe(ProbeTarget::Http { host: local(port), path: "/".into() })
        .await
        .expect_err("the response head never ends");
    assert!(failure.to_string().starts_with("did not answer in HTTP/1.1"), "{failure}");
}

#[tokio::test]
async fn a_refused_connection_means_not_running_and_a_timeout_does_not() {
    let (listener, port) = listener().await;
    let http = ProbeTarget::Http { host: local(port), path: "/".into() };
    let quick = ProbeConfig { timeout: Duration::from_millis(50), ..config(http.clone()) };
    // The kernel accepts the connection, but no process answers.
    let silence = Prober::new(&quick).probe().await;
    assert_eq!(silence, Err(ProbeFailure::TimedOut(Duration::from_millis(50))));
    assert_eq!(probe(ProbeTarget::Tcp(local(port))).await, Ok(()), "a connection is enough");

    drop(listener);
    for target in [http, ProbeTarget::Tcp(local(port))] {
        let failure = probe(target).await.expect_err("no server listens there");
        assert!(failure.is_not_running() && failure.to_string().contains("Connection refused"), "{failure}");
    }
    let nowhere = ProbeTarget::Tcp(HostPort { host: "nobody.invalid".into(), port: 1 });
    let failure = probe(nowhere).await.expect_err("the name does not exist");
    assert!(!failure.is_not_running(), "a failed name lookup does not show that the application has ended: {failure}");
}

#[tokio::test]
async fn a_missing_or_closed_unix_socket_means_not_running() {
    let folder = TempDir::new().expect("a temporary folder");
    let socket = folder.path().join("app.sock");
    let target = || ProbeTarget::Unix { socket: socket.clone(), path: "/healthz".into() };
    assert!(probe(target()).await.expect_err("the socket does not exist").is_not_running());

    let listener = UnixListener::bind(&socket).expect("a socket can be created");
    let mut server = JoinSet::new();
    server.spawn(async move {
        let (mut stream, _) = listener.accept().await.expect("the probe connects");
        let mut request = [0; 14];
        stream.read_exact(&mut request).await.expect("the probe sends a request");
        assert_eq!(&request, b"GET /healthz H");
        stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await.expect("the server can answer");
    });
    assert_eq!(probe(target()).await, Ok(()));
    server.join_next().await.expect("the server was started").expect("the server task does not panic");
    assert!(socket.exists());
    assert!(probe(target()).await.expect_err("no server listens there").is_not_running());
}

struct App {
    _folder: TempDir,
    file: PathBuf,
    probes: AppProbes,
}

impl App {
    fn new() -> Self {
        let folder = TempDir::new().expect("a temporary folder");
        let file = folder.path().join("alive");
        let target = ProbeTarget::File { path: file.clone(), max_age: None };
        Self { _folder: folder, file, probes: AppProbes::start(Some(&AppHealthConfig::Probed(config(target))), None) }
    }

    fn appears(&self) {
        fs::write(&self.file, "").expect("the file can be written");
    }

    fn goes(&self) {
        fs::remove_file(&self.file).expect("the file exists");
    }

    async fn report(&mut self) -> AppHealthReport {
        timeout(PATIENCE, self.probes.next_report())
            .await
            .expect("a report arrives in time")
            .expect("the task is running")
    }

    async fn says_nothing(&mut self) {
        let report = timeout(Duration::from_millis(200), self.probes.next_report()).await;
        assert!(report.is_err(), "{report:?}");
    }
}

#[tokio::test]
async fn only_changes_are_reported() {
    let mut app = App::new();
    assert!(matches!(app.report().await, AppHealthReport::Cause(Some(cause)) if cause.contains("No such file")));
    app.says_nothing().await;
    app.appears();
    assert_eq!(app.report().await, AppHealthReport::Health(AppHealth::Healthy));
    app.says_nothing().await;
    app.goes();
    assert_eq!(app.report().await, AppHealthReport::Health(AppHealth::Unhealthy));
    app.says_nothing().await;
    app.appears();
    assert_eq!(app.report().await, AppHealthReport::Health(AppHealth::Healthy));
}

#[tokio::test]
async fn while_stopping_only_the_end_is_reported() {
    let mut app = App::new();
    app.appears();
    assert_eq!(app.report().await, AppHealthReport::Health(AppHealth::Healthy));
    app.probes.stopping(StopReason::Signal);
    app.says_nothing().await;
    app.goes();
    assert_eq!(app.report().await, AppHealthReport::Gone);
    app.says_nothing().await;
}

#[tokio::test]
async fn the_end_is_reported_at_once_even_during_a_slow_probe() {
    let (listener, port) = listener().await;
    let target = ProbeTarget::Http { host: local(port), path: "/".into() };
    let slow = ProbeConfig { interval: PATIENCE, timeout: PATIENCE, ..config(target) };
    let mut probes = AppProbes::start(Some(&AppHealthConfig::Probed(slow)), None);
    let asked = tokio::select! {
        report = probes.next_report() => panic!("a report arrived before any answer: {report:?}"),
        asked = listener.accept() => asked,
    };
    asked.expect("the probe connects");
    drop(listener);
    probes.stopping(StopReason::Signal);
    let told = timeout(PATIENCE / 4, probes.next_report()).await.expect("the pending probe is cancelled");
    assert_eq!(told.expect("the task is running"), AppHealthReport::Gone);
}

#[tokio::test]
async fn the_end_of_its_task_is_an_error() {
    let mut app = App::new();
    app.probes.0.as_mut().expect("it has a target").tasks.abort_all();
    let ended = timeout(PATIENCE, app.probes.next_report()).await.expect("the report arrives in time");
    assert!(matches!(ended, Err(AppHealthError::TaskDied(_))), "{ended:?}");
}

#[tokio::test]
async fn without_a_target_nothing_is_reported() {
    let mut probes = AppProbes::start(None, None);
    probes.stopping(StopReason::Signal);
    assert!(timeout(Duration::from_millis(50), probes.next_report()).await.is_err());
}
