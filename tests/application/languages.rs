//! The programs of docs/application.md, with real sidecars.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use nix::sys::signal::Signal;
use support::sidecar::LockStore;
use support::{Process, Sidecar, skip, wait_for};

use crate::group::NEVER_EXPIRES;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");
const RUNTIMES: [&str; 5] = ["python3", "node", "go", "java", "dotnet"];
/// The first .NET that runs a single file.
const DOTNET_MIN: u32 = 10;
/// `dotnet` would need a package from the network to compile ahead of time.
const NOT_AHEAD_OF_TIME: &str = "--property:PublishAot=false";
/// These make Go compile the standard library without optimization, as for the linters that scripts/tools.sh builds.
/// So it may be in Go's cache already.
const GO_BUILD: [&str; 4] = ["build", "-trimpath", "-gcflags=all=-N -l -dwarf=false", "-o"];
const NO_C: (&str, &str) = ("CGO_ENABLED", "0");
/// A program that ends soon needs no optimized code. This halves its processor time.
const JAVA_STARTS_FAST: [&str; 2] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];
/// The time limit for conditions that must come true. Java compiles its program at the start, and the machine may be busy.
const PATIENCE: Duration = Duration::from_secs(120);
/// Longer than the timeout of a program's request and the pause after it.
const REQUEST_IS_OVER: Duration = Duration::from_secs(2);

const STARTS: &str = "the work starts";
const PIECE: &str = "one piece of work";
const STOPS: &str = "the work stops";
const TOO_BRIEF: &str = "no work: the answer is valid for only 40 ms";

fn is_installed(runtime: &str) -> bool {
    let argument = if runtime == "go" { "version" } else { "--version" };
    Command::new(runtime).arg(argument).stderr(Stdio::null()).output().is_ok_and(|output| {
        let version = String::from_utf8_lossy(&output.stdout);
        let major = version.split('.').next().and_then(|major| major.parse::<u32>().ok());
        output.status.success() && (runtime != "dotnet" || major >= Some(DOTNET_MIN))
    })
}

/// Runs a command to its end and returns its stdout.
fn run(command: &mut Command) -> Result<String> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{command:?}: {stdout}{stderr}");
    Ok(stdout.into_owned())
}

fn address(sidecar: &Sidecar) -> String {
    format!("http://{}", sidecar.http())
}

fn start_sidecar(name: &str, store: &LockStore) -> Result<Sidecar> {
    Sidecar::start(&store.sidecar(env!("CARGO_BIN_EXE_bellwether"), name).with(&NEVER_EXPIRES))
}

/// The command that runs a program of the examples, without the extension of its file. Compiles it first if necessary.
fn command(runtime: &str, example: &str, folder: &Path) -> Result<Command> {
    command_in(&Path::new(EXAMPLES).join(example), runtime, example, folder)
}

fn command_in(sources: &Path, runtime: &str, example: &str, folder: &Path) -> Result<Command> {
    let built = folder.join(format!("{runtime}-{example}"));
    let mut command = Command::new(runtime);
    match runtime {
        "python3" => {
            command.args(["-u", &format!("{example}.py")]);
        }
        "node" => {
            command.arg(format!("{example}.mjs"));
        }
        "java" => {
            command.args(JAVA_STARTS_FAST).arg(format!("{}.java", capitalized(example)));
        }
        // `go run` and `dotnet run` start the program as another process, which would outlive a killed test.
        "go" => {
            command.args(GO_BUILD).arg(&built).arg(format!("{example}.go")).env(NO_C.0, NO_C.1);
            run(command.current_dir(sources))?;
            command = Command::new(&built);
        }
        _ => {
            let program = capitalized(example);
            command.args(["build", &format!("{program}.cs"), NOT_AHEAD_OF_TIME, "--output"]).arg(&built);
            run(command.current_dir(sources))?;
            command = Command::new(runtime);
            command.arg(built.join(format!("{program}.dll")));
        }
    }
    command.current_dir(sources).stdin(Stdio::null());
    Ok(command)
}

fn capitalized(name: &str) -> String {
    name[..1].to_uppercase() + &name[1..]
}

/// A running program of `examples/leader`.
struct Program {
    runtime: &'static str,
    output: PathBuf,
    _process: Process,
}

impl Program {
    fn start(runtime: &'static str, folder: &Path, sidecar: &Sidecar) -> Result<Self> {
        let mut command = command(runtime, "leader", folder)?;
        let output = folder.join(format!("{runtime}.out"));
        let file = File::create(&output)?;
        command.env("SIDECAR", address(sidecar)).stderr(file.try_clone()?).stdout(file);
        Ok(Self { runtime, output, _process: Process::spawn(command)? })
    }

    /// How often the program has printed this line.
    fn count(&self, line: &str) -> Result<usize> {
        Ok(fs::read_to_string(&self.output)?.lines().filter(|&printed| printed == line).count())
    }

    /// Waits until the program has printed this line so many times.
    fn wait_for(&self, line: &str, times: usize) -> Result<()> {
        let what = format!("{} prints {line:?} {times} times", self.runtime);
        wait_for(&what, PATIENCE, || Ok(self.count(line)? >= times))
    }

    fn wait_for_another_piece(&self) -> Result<()> {
        self.wait_for(PIECE, self.count(PIECE)? + 1)
    }
}

/// One test for both kinds of programs, so that each compiler compiles its standard library only once.
#[test]
fn every_program_works_only_while_its_replica_leads_and_every_job_runs_on_one_replica() -> Result<()> {
    let (runtimes, missing): (Vec<_>, Vec<_>) = RUNTIMES.into_iter().partition(|runtime| is_installed(runtime));
    ensure!(!runtimes.is_empty(), "none of {RUNTIMES:?} is installed");
    let folder = tempfile::TempDir::new()?;
    every_program_works_only_while_its_replica_leads(&runtimes, folder.path())?;
    every_program_refuses_a_piece_that_is_too_long(&runtimes)?;
    every_job_runs_on_one_replica(&runtimes, folder.path())?;
    if !missing.is_empty() {
        return skip(&format!("not installed or too old: {}; passed with {}", missing.join(", "), runtimes.join(", ")));
    }
    Ok(())
}

fn every_program_works_only_while_its_replica_leads(runtimes: &[&'static str], folder: &Path) -> Result<()> {
    let store = LockStore::file()?;
    let mut sidecar = start_sidecar("web-0", &store)?;
    sidecar.wait_until_leading(PATIENCE)?;
    let start = |runtime: &&'static str| Program::start(runtime, folder, &sidecar);
    let programs = runtimes.iter().map(start).collect::<Result<Vec<_>>>()?;
    let each = |check: &dyn Fn(&Program) -> Result<()>| programs.iter().try_for_each(check);
    let pieces = || programs.iter().map(|program| program.count(PIECE)).collect::<Result<Vec<_>>>();
    each(&|program| program.wait_for(STARTS, 1))?;
    each(&Program::wait_for_another_piece)?;

    // The sidecar does not answer. The long poll cannot notice this yet, but the request before each piece does.
    sidecar.freeze()?;
    wait_for("the work stops while the sidecar does not answer", PATIENCE, || {
        let before = pieces()?;
        thread::sleep(REQUEST_IS_OVER);
        Ok(pieces()? == before)
    })?;
    sidecar.thaw()?;
    each(&Program::wait_for_another_piece)?;

    // Another replica leads. At first nothing listens at the address of the programs.
    let other = start_sidecar("web-1", &store)?;
    other.wait_for(PATIENCE, |_, body| body["name"] == "web-0")?;
    sidecar.signal(Signal::SIGTERM)?;
    sidecar.wait_exit(PATIENCE)?;
    each(&|program| program.wait_for(STOPS, 1))?;
    let before = pieces()?;
    sidecar.restart()?;
    sidecar.wait_for(PATIENCE, |_, body| body["name"] == "web-1")?;
    thread::sleep(REQUEST_IS_OVER);
    let after = pieces()?;
    ensure!(after == before, "pieces of work while another replica leads: {before:?}, then {after:?}");

    ensure!(other.resign("10m")? == 202, "web-1 resigns");
    each(&|program| program.wait_for(STARTS, 2))?;
    each(&Program::wait_for_another_piece)?;

    // The answers are valid for less than the programs ask for, and for less than a piece takes.
    sidecar.kill9()?;
    each(&|program| program.wait_for(STOPS, 2))?;
    let (before, listener) = (pieces()?, TcpListener::bind(sidecar.http())?);
    listener.set_nonblocking(true)?;
    wait_for("the work starts again", PATIENCE, || {
        answer_too_briefly(&listener)?;
        programs.iter().try_fold(true, |all, program| Ok(all && program.count(STARTS)? >= 3))
    })?;
    let mut answered = 0;
    wait_for("the programs ask before their pieces, and say why they do no work", PATIENCE, || {
        answered += answer_too_briefly(&listener)?;
        let enough = answered >= 5 * programs.len();
        programs.iter().try_fold(enough, |all, program| Ok(all && program.count(TOO_BRIEF)? >= 1))
    })?;
    let after = pieces()?;
    ensure!(after == before, "pieces of work without enough time: {before:?}, then {after:?}");
    Ok(())
}

/// Runs copies of the programs whose longest piece, which is their first `50`, takes 2 s.
fn every_program_refuses_a_piece_that_is_too_long(runtimes: &[&str]) -> Result<()> {
    let copies = tempfile::TempDir::new()?;
    let folder = copies.path();
    for entry in fs::read_dir(format!("{EXAMPLES}/leader"))? {
        let entry = entry?;
        fs::write(folder.join(entry.file_name()), fs::read_to_string(entry.path())?.replacen("50", "2000", 1))?;
    }
    for runtime in runtimes {
        let stderr = tempfile::NamedTempFile::new()?;
        let mut program = command_in(folder, runtime, "leader", folder)?;
        program.stderr(stderr.reopen()?);
        let mut process = Process::spawn(program)?;
        let (exit, said) = (process.wait_exit(PATIENCE)?, fs::read_to_string(stderr.path())?);
        ensure!(!exit.success() && said.contains("too long for an answer"), "{runtime}: {exit}: {said}");
    }
    Ok(())
}

/// Answers the pending requests as a leader whose answers are valid for 40 ms. Each request must limit its validity.
/// Returns how many of them were for a piece of work.
fn answer_too_briefly(listener: &TcpListener) -> Result<usize> {
    const BODY: &str = r#"{"leading":true,"term":1,"valid_for_ms":40,"version":"1"}"#;
    let mut for_pieces = 0;
    while let Ok((mut stream, _)) = listener.accept() {
        stream.set_read_timeout(Some(REQUEST_IS_OVER))?;
        let Some(request) = read_request(&stream) else { continue };
        let is_for_piece = request.starts_with("GET /leader?valid_for=100ms ");
        ensure!(is_for_piece || request.starts_with("GET /leader?valid_for=0s&wait="), "{request}");
        let sent =
            write!(stream, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{BODY}", BODY.len());
        // On a busy machine the program may have given up.
        for_pieces += usize::from(is_for_piece && sent.is_ok());
    }
    Ok(for_pieces)
}

/// Reads the head of a request, and returns its first line.
fn read_request(stream: &TcpStream) -> Option<String> {
    let lines = BufReader::new(stream).lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    head.into_iter().next()
}

fn every_job_runs_on_one_replica(runtimes: &[&'static str], folder: &Path) -> Result<()> {
    let store = LockStore::file()?;
    let sidecars = [start_sidecar("web-0", &store)?, start_sidecar("web-1", &store)?];
    let mut programs = Vec::new();
    for runtime in runtimes {
        let mut program = command(runtime, "once", folder)?;
        let mut printed = String::new();
        for sidecar in &sidecars {
            printed += &run(program.env("SIDECAR", address(sidecar)))?;
        }
        ensure!(printed == "the report runs here\n", "{runtime}: {printed:?}");
        ensure!(sidecars[0].request("DELETE", "/once/nightly-report", &[])?.status == 200, "the run is forgotten");
        programs.push(program);
    }
    // In parallel, because the programs pause between their requests.
    thread::scope(|scope| {
        let retry = |program| scope.spawn(|| fails_after(program, &[None, Some(503), Some(400)]));
        let retries: Vec<_> = programs.into_iter().map(retry).collect();
        every_job_gives_up_with_the_reason(runtimes)?;
        retries.into_iter().try_for_each(|retry| retry.join().expect("the thread does not panic"))
    })
}

/// Runs copies of the programs with no time for retries, because the originals try for a minute.
fn every_job_gives_up_with_the_reason(runtimes: &[&str]) -> Result<()> {
    let copies = tempfile::TempDir::new()?;
    let folder = copies.path();
    for entry in fs::read_dir(format!("{EXAMPLES}/once"))? {
        let entry = entry?;
        fs::write(folder.join(entry.file_name()), fs::read_to_string(entry.path())?.replace("60", "0"))?;
    }
    runtimes.iter().try_for_each(|runtime| fails_after(command_in(folder, runtime, "once", folder)?, &[Some(503)]))
}

/// The program must repeat one request until it has got these statuses, and then fail with the last message. `None`
/// closes the connection without an answer.
fn fails_after(mut program: Command, statuses: &[Option<u16>]) -> Result<()> {
    let sidecar = TcpListener::bind("127.0.0.1:0")?;
    sidecar.set_nonblocking(true)?;
    let (address, stderr) = (sidecar.local_addr()?, tempfile::NamedTempFile::new()?);
    // Go uses no proxy for `localhost` in lower case. A request to a proxy has a whole URL in its first line.
    program.env("SIDECAR", format!("http://LOCALHOST:{}", address.port())).stderr(stderr.reopen()?);
    program.envs(["http_proxy", "HTTP_PROXY"].map(|name| (name, format!("http://{address}"))));
    program.env("NODE_USE_ENV_PROXY", "1").env_remove("no_proxy").env_remove("NO_PROXY");
    let name = format!("{program:?}");
    let (mut process, mut requests) = (Process::spawn(program)?, Vec::new());
    wait_for(&format!("{name} ends"), PATIENCE, || {
        let Ok((mut stream, _)) = sidecar.accept() else { return Ok(process.exited()?.is_some()) };
        let request = read_request(&stream);
        if let Some(status) = statuses.get(requests.len()).with_context(|| format!("{name} asks too often"))? {
            let body = format!(r#"{{"error":"reason {}"}}"#, requests.len() + 1);
            write!(
                stream,
                "HTTP/1.1 {status} No\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            )?;
        }
        requests.extend(request);
        Ok(false)
    })?;
    let (exit, said) = (process.wait_exit(PATIENCE)?, fs::read_to_string(stderr.path())?);
    ensure!(!exit.success() && said.contains(&format!("reason {}", statuses.len())), "{name}: {exit}: {said}");
    ensure!(requests.iter().all(|it| it.starts_with("POST /once/") && *it == requests[0]), "{name}: {requests:?}");
    Ok(())
}

#[test]
fn the_long_job_runs_on_one_replica_and_reports_its_end() -> Result<()> {
    if !is_installed("python3") {
        return skip("not installed: python3");
    }
    let store = LockStore::file()?;
    let sidecars = [start_sidecar("web-0", &store)?, start_sidecar("web-1", &store)?];
    let mut program = Command::new("python3");
    program.arg(format!("{EXAMPLES}/once/long_job.py"));
    let mut printed = String::new();
    for sidecar in &sidecars {
        printed += &run(program.env("SIDECAR", address(sidecar)))?;
    }
    ensure!(printed == "one step of the export\n".repeat(3), "{printed:?}");
    let jobs = sidecars[1].request("GET", "/once", &[])?.json();
    ensure!(jobs["jobs"][0]["state"] == "ended" && jobs["jobs"][0]["exit_code"] == 0, "{jobs}");
    Ok(())
}

#[test]
fn an_import_of_the_node_files_gives_their_functions_and_starts_nothing() -> Result<()> {
    const IMPORT: &str = "import { follow, leadsForMs, work } from './leader/leader.mjs'; \
                          import { isMine } from './once/once.mjs';";
    if !is_installed("node") {
        return skip("not installed: node");
    }
    let store = LockStore::file()?;
    let sidecar = start_sidecar("web-0", &store)?;
    sidecar.wait_until_leading(PATIENCE)?;
    let mut node = Command::new("node");
    node.args(["--input-type=module", "--eval", IMPORT]).current_dir(EXAMPLES).env("SIDECAR", address(&sidecar));
    let mut process = Process::spawn(node)?;
    ensure!(process.wait_exit(PATIENCE)?.success(), "the import fails");
    ensure!(sidecar.request("DELETE", "/once/nightly-report", &[])?.status == 404, "the import has taken a run");
    Ok(())
}

#[test]
fn the_page_links_to_every_program() -> Result<()> {
    let page = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/application.md"))?;
    for folder in ["leader", "once"] {
        for entry in fs::read_dir(format!("{EXAMPLES}/{folder}"))? {
            let file = entry?.file_name();
            let name = file.to_str().context("a file's name is not UTF-8")?;
            let link = format!("[{name}](../examples/{folder}/{name})");
            ensure!(page.contains(&link), "docs/application.md has no link to examples/{folder}/{name}");
        }
    }
    Ok(())
}
