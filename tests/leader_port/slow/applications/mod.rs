//! Real applications that fail, reload or reach their limits: through the leader, and through a standby.

use std::cell::Cell;
use std::fs::{self, File};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use futures_util::future::try_join_all;
use hyper::body::Bytes;
use hyper::{Method, Version};
use nix::sys::signal::{Signal, kill};
use support::process::{children_of, tree_of};
use support::sidecar::LockStore;
use support::{Process, eventually, skip, tools, wait_for};
use tempfile::TempDir;

use super::clients::{build_go, missing_program};
use crate::fixture::{HTTP, Replica};
use crate::kept::{self, Kept, VERSIONS};
use crate::script::End;

const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/leader_port/slow/applications");

/// The leader with a real application, and a standby.
struct Site {
    application: Process,
    program: PathBuf,
    output: PathBuf,
    replicas: [Replica; 2],
    /// Where the clients connect.
    port: SocketAddr,
    _files: (LockStore, TempDir),
}

impl Site {
    /// Runs `test` through the leader and through the standby, each time with new processes. `command` gets the address
    /// of the application and a folder.
    async fn both_ways(
        command: impl Fn(&str, &Path) -> Result<Command>,
        test: impl AsyncFn(&mut Self) -> Result<()>,
    ) -> Result<()> {
        if let Some(name) = missing_program() {
            return skip(&format!("it needs the program {name}"));
        }
        for (at, way) in ["through the leader", "through a standby"].into_iter().enumerate() {
            let (store, folder) = (LockStore::file()?, TempDir::new()?);
            let replicas: [_; 2] = Replica::bare_pair(|name| store.sidecar(name).with(&HTTP))?.into();
            let (address, port, output) = (replicas[0].application, replicas[at].port, folder.path().join("output"));
            let mut command = command(&address.to_string(), folder.path())?;
            command.stdout(File::create(&output)?);
            let program = command.get_program().into();
            let mut site = Self {
                application: Process::spawn(command)?,
                program,
                output,
                replicas,
                port,
                _files: (store, folder),
            };
            wait_for("the application listens", || Ok(TcpStream::connect(address).is_ok()))?;
            test(&mut site).await.with_context(|| format!("{way}: {:#?}", site.warnings()))?;
        }
        Ok(())
    }

    /// The lines that the application has printed.
    fn printed(&self) -> Result<Vec<String>> {
        Ok(fs::read_to_string(&self.output)?.lines().map(str::to_owned).collect())
    }

    fn runs_of(&self, path: &str) -> Result<usize> {
        Ok(self.printed()?.iter().filter(|line| *line == path).count())
    }

    /// What the ports have warned of.
    fn warnings(&self) -> Vec<String> {
        let log = self.replicas.iter().flat_map(|replica| replica.sidecar.log());
        log.filter(|line| line.contains("WARN") && line.contains("leader port")).collect()
    }
}

impl Drop for Site {
    /// Workers outlive a master that is killed.
    fn drop(&mut self) {
        for process in tree_of(self.application.pid()) {
            kill(process, Signal::SIGKILL).ok();
        }
    }
}

fn go(program: &str, arguments: &[&str], folder: &Path) -> Result<Command> {
    let mut command = Command::new(build_go(&Path::new(PROGRAMS).join(format!("go/{program}/main.go")), folder)?);
    command.args(arguments);
    Ok(command)
}

fn go_server(address: &str, folder: &Path) -> Result<Command> {
    go("web", &[address], folder)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_under_gunicorn_gets_an_error_if_a_resignation_cuts_its_upload() -> Result<()> {
    let gunicorn = |address: &str, _: &Path| {
        let mut python = Command::new("clients-python");
        python
            .args(["-B", "-m", "gunicorn", "--no-control-socket", "--bind", address, "upload:view"])
            .current_dir(PROGRAMS);
        Ok(python)
    };
    Site::both_ways(gunicorn, async |site| {
        let mut client = End::sending(site.port, "POST / HTTP/1.1\r\nhost: web\r\ncontent-length: 1000000\r\n\r\n")?;
        client.send(&"x".repeat(400_000))?;
        wait_for("the view reads", || Ok(!site.printed()?.is_empty()))?;
        site.replicas[0].resign()?;
        wait_for("the view has read", || Ok(site.printed()?.len() > 1))?;
        ensure!(site.printed()? == ["reading", "ConnectionResetError"], "{:?}", site.printed()?);
        Ok(())
    })
    .await
}

/// curl repeats any request if a connection that it has used before ends without a byte.
#[tokio::test(flavor = "multi_thread")]
async fn curl_repeats_no_post_whose_application_fails_after_its_head() -> Result<()> {
    const POSTS: usize = 30;
    Site::both_ways(go_server, async |site| {
        let (mut curl, url) = (Command::new("curl"), format!("http://{}/", site.port));
        curl.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default()).args(["--disable", "--silent"]);
        for _ in 0..POSTS {
            curl.args([&url, "--next", "--data", "order", "--write-out", "%{num_connects} %{http_code} %{exitcode}\n"]);
            curl.args([&format!("{url}fail"), "--next"]);
        }
        curl.arg(&url);
        let outcomes = tools::run_command(curl, "")?;
        ensure!(site.runs_of("/fail")? == POSTS, "{} runs for {POSTS} requests", site.runs_of("/fail")?);
        // Each has used a kept connection, and has got the head and then an error of receiving.
        ensure!(outcomes == "0 200 56\n".repeat(POSTS), "{outcomes}");
        Ok(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_is_served_when_the_server_of_go_has_its_most_streams() -> Result<()> {
    const STREAMS_MAX: usize = 250;
    Site::both_ways(go_server, async |site| {
        let mut client = Kept::connect(site.port, Version::HTTP_2).await?;
        let _open: Vec<_> =
            (0..STREAMS_MAX).map(|_| client.begin(Method::GET, "/hold", kept::whole(Bytes::new()))).collect();
        wait_for("all streams are open", || Ok(site.runs_of("/hold")? == STREAMS_MAX))?;
        let answer = client.get().await.context("the next request")?;
        ensure!(answer.status == 200, "{answer:?}");
        Ok(())
    })
    .await
}

/// Each answer names the worker that gives it.
async fn reload_under_gets(site: &mut Site, version: Version) -> Result<()> {
    let (port, last_worker, is_over) = (site.port, Cell::new(0), Cell::new(false));
    let get = async |_| {
        let mut client = Kept::connect(port, version).await?;
        while !is_over.get() {
            let answer = client.get().await?;
            ensure!(answer.status == 200, "{version:?}: {answer:?}");
            last_worker.set(str::from_utf8(&answer.body)?.parse()?);
        }
        Ok(())
    };
    let reload = async {
        eventually("nginx answers", async || Ok(last_worker.get() != 0)).await?;
        for _ in 0..10 {
            let old = last_worker.get();
            site.application.signal(Signal::SIGHUP)?;
            let is_alone = |worker| children_of(site.application.pid()).map(nix::unistd::Pid::as_raw).eq([worker]);
            eventually("a new worker", async || Ok(last_worker.get() != old && is_alone(last_worker.get()))).await?;
        }
        is_over.set(true);
        Ok(())
    };
    tokio::try_join!(try_join_all((0..8).map(get)), reload).map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_get_fails_while_nginx_reloads() -> Result<()> {
    for (version, option) in VERSIONS.into_iter().zip(["", "http2"]) {
        let nginx = |address: &str, folder: &Path| {
            support::nginx::with_a_worker(folder, &format!("server {{ listen {address} {option}; return 200 $pid; }}"))
        };
        Site::both_ways(nginx, async |site| reload_under_gets(site, version).await).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn calls_of_grpc_whose_deadline_expires_say_so_and_the_log_blames_nobody() -> Result<()> {
    let server = |address: &str, folder: &Path| go("deadlines", &["serve", address], folder);
    Site::both_ways(server, async |site| {
        let mut client = Command::new(&site.program);
        client.args(["call", &site.port.to_string()]);
        let codes = tools::run_command(client, "")?;
        let (right, wrong): (Vec<_>, Vec<_>) = codes.lines().partition(|code| *code == "DeadlineExceeded");
        ensure!(
            !right.is_empty() && wrong.is_empty(),
            "{} have another status, such as {:?}",
            wrong.len(),
            wrong.first()
        );
        ensure!(site.warnings().is_empty());
        Ok(())
    })
    .await
}
