//! The examples in C#, with real sidecars. tests/clients has the languages with a package.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::group::NEVER_EXPIRES;
use support::ports::free_loopback_address;
use support::sidecar::LockStore;
use support::{Moment, PATIENCE, Process, Sidecar, Wait, skip, wait_for, wait_until};
use tempfile::{NamedTempFile, TempDir};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");
/// Of an answer. The tests wait for longer than this, and the work survives a stall of half of it.
const VALIDITY: Duration = Duration::from_secs(8);
/// The oldest .NET that still gets fixes.
const DOTNET_MIN: u32 = 8;

/// Other code that uses both examples. It obeys lines on its input: `lead NAME` and `run NAME TTL` begin a call.
/// The work goes on, even when told to stop, until `end NAME` or `fail NAME`. `cancel NAME` cancels the call.
/// It also starts the examples, because a project has only one entry point.
const CSHARP_CALLER: &str = r#"
static class Caller
{
    static async Task Main(string[] arguments)
    {
        if (arguments[0] != "Caller") { await (arguments[0] == "Leader" ? Leader.Main() : Once.Main()); return; }
        var orders = new Dictionary<string, Action<string>>();
        while (Console.ReadLine()?.Split(' ') is [var verb, var name, .. var rest])
        {
            if (verb is not ("lead" or "run")) { orders[name](verb); continue; }
            var (end, cancel) = (new TaskCompletionSource<string>(), new CancellationTokenSource());
            orders[name] = order => { if (order == "cancel") cancel.Cancel(); else end.SetResult(order); };
            _ = Task.Run(async () =>
            {
                try
                {
                    var ran = true;
                    if (verb == "lead") await Leader.Lead((it, stop) => Work(() => it.Valid, stop), cancel.Token);
                    else ran = await Once.Run(name, "0 2 * * *", "UTC", TimeSpan.FromSeconds(int.Parse(rest[0])),
                        (it, stop) => Work(() => it.Valid, stop), cancel.Token);
                    Console.WriteLine(name + (ran ? " returned" : " skipped"));
                }
                catch (Exception error)
                {
                    Console.WriteLine($"{name} threw {error.Message}");
                }
            });

            async Task Work(Func<bool> valid, CancellationToken stop)
            {
                Console.WriteLine($"{name} starts");
                using var told = stop.Register(
                    () => Console.WriteLine($"{name} is told" + (valid() ? ", but valid" : " and not valid")));
                if (await end.Task == "fail") throw new Exception("the work failed");
            }
        }
    }
}
"#;

/// With the settings of `dotnet new console`, for whichever .NET is installed. It needs no package from the network.
const CSHARP_PROJECT: &str = r#"
<Project Sdk="Microsoft.NET.Sdk">
  <PropertyGroup>
    <OutputType>Exe</OutputType>
    <TargetFramework>net$(BundledNETCoreAppTargetFrameworkVersion)</TargetFramework>
    <ImplicitUsings>enable</ImplicitUsings>
    <Nullable>enable</Nullable>
    <StartupObject>Caller</StartupObject>
    <TreatWarningsAsErrors>true</TreatWarningsAsErrors>
    <UseAppHost>false</UseAppHost>
    <RunAnalyzers>false</RunAnalyzers>
    <NuGetAudit>false</NuGetAudit>
  </PropertyGroup>
</Project>
"#;

#[test]
fn the_csharp_examples_work_in_one_process_at_a_time_and_fail_loudly() -> Result<()> {
    if major_version("dotnet") < Some(DOTNET_MIN) {
        return skip(&format!("not installed: a .NET SDK {DOTNET_MIN} or newer"));
    }
    let mut dotnet = Command::new("dotnet");
    // A build server would outlive the test.
    dotnet.args(["build", "--disable-build-servers", "--output", "built"]).env("DOTNET_CLI_TELEMETRY_OPTOUT", "1");
    let folder = compile(dotnet, "cs", &[("Caller.cs", CSHARP_CALLER), ("Caller.csproj", CSHARP_PROJECT)])?;
    check(&Language { runtime: "dotnet", arguments: &["built/Caller.dll"], folder: folder.path() })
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

/// All scenarios share one compilation and few processes, because those are what the test costs.
fn check(language: &Language) -> Result<()> {
    // It waits for a sidecar for 10 s, so it starts first.
    let nowhere = url(free_loopback_address()?);
    let misled = language.call_both(&nowhere)?;

    let store = LockStore::file()?;
    let start = |name| {
        let options = store.sidecar(name).with(&NEVER_EXPIRES);
        Sidecar::start(&options.with(&["--answer-validity", &format!("{}s", VALIDITY.as_secs())]))
    };
    let mut sidecar = start("web-0")?;
    sidecar.wait_until_leading()?;
    let standby = start("web-1")?;
    let mut caller = language.start("Caller", &url(sidecar.http()))?;

    a_call_starts_nothing_else_and_gives_back(&mut caller, &sidecar)?;
    a_job_runs_on_one_replica(language, &mut caller, &standby)?;
    caller.order("run export 20", "export starts")?;
    let example = long_work_keeps_other_processes_out(language, &mut caller, &sidecar)?;
    a_long_job_is_renewed_and_reports_its_failure(&mut caller, &standby)?;
    work_is_told_when_the_sidecar_hangs(&mut caller, &example, &mut sidecar)?;
    work_stops_for_a_handover(&example, &sidecar, &standby)?;
    caller.ends()?;

    misled.both_threw(&format!("no sidecar answers at {nowhere}"))?;
    language.call_both("unix:/run/bellwether.sock")?.both_threw("no unix socket")?;
    an_old_sidecar_is_an_error(language)?;
    the_sidecar_learns_how_the_leaders_work_has_ended(language)
}

fn a_call_starts_nothing_else_and_gives_back(caller: &mut Program, sidecar: &Sidecar) -> Result<()> {
    caller.order("lead brief", "brief starts")?;
    ensure!(!is_free(sidecar)?, "the work runs without being the owner");
    caller.order("end brief", "brief returned")?;
    // The last answer alone would last for longer.
    Wait::OFTEN.within(VALIDITY / 2).until("the leadership is given back", || is_free(sidecar))?;
    ensure!(job(sidecar, "nightly-report")?.is_null(), "the example's own job has run");
    ensure!(caller.count("the work starts")? == 0, "the example's own work has run");
    Ok(())
}

fn a_job_runs_on_one_replica(language: &Language, caller: &mut Program, other: &Sidecar) -> Result<()> {
    let mut example = language.start("Once", &url(other.http()))?;
    example.ends()?;
    ensure!(example.printed()? == "the report runs here\n", "{}", example.printed()?);
    let run = job(other, "nightly-report")?;
    ensure!(run["state"] == "ended" && run["exit_code"] == 0, "{run}");
    caller.order("run nightly-report 30", "nightly-report skipped")
}

/// Returns the example, which leads by then.
fn long_work_keeps_other_processes_out(
    language: &Language,
    caller: &mut Program,
    sidecar: &Sidecar,
) -> Result<Program> {
    caller.order("lead long", "long starts")?;
    let first_answer_is_over = Moment::now().after(VALIDITY);
    let example = language.start("Leader", &url(sidecar.http()))?;
    wait_until(first_answer_is_over);
    ensure!(caller.count("is told")? == 0, "{}", caller.printed()?);
    caller.order("cancel long", "long is told and not valid")?;
    ensure!(!is_free(sidecar)?, "the leadership is given back while the work still runs");
    ensure!(example.count("the work starts")? == 0, "two processes lead");
    caller.order("end long", "long threw")?;
    example.wait_for("one piece of work", 1)?;
    Ok(example)
}

fn a_long_job_is_renewed_and_reports_its_failure(caller: &mut Program, other: &Sidecar) -> Result<()> {
    wait_for("the run is renewed", || {
        let run = job(other, "export")?;
        ensure!(run["state"] == "running", "{run}");
        Ok(run["renewed_at"].as_str() > run["taken_at"].as_str())
    })?;
    let again = "/once/export?schedule=0+2+*+*+*&timezone=UTC&again=true&run=01890a5d-ac96-774b-bcce-b302099a8057";
    let second = other.request("POST", again, &[])?;
    ensure!(second.status == 409, "a second run beside the first: {}", second.text());
    caller.order("fail export", "export threw")?;
    ensure!(caller.count("export: the work has failed")? == 1 && caller.count("the work failed")? == 2, "no warning");
    let run = job(other, "export")?;
    ensure!(run["exit_code"] == 1 && run["trouble"] == "failed", "{run}");
    caller.order("run export 20", "export skipped")?;
    ensure!(caller.count("has not succeeded")? == 1, "{}", caller.printed()?);
    Ok(())
}

fn work_is_told_when_the_sidecar_hangs(caller: &mut Program, example: &Program, sidecar: &mut Sidecar) -> Result<()> {
    caller.order(&format!("run import {}", VALIDITY.as_secs()), "import starts")?;
    let starts = example.count("the work starts")?;
    sidecar.freeze()?;
    caller.wait_for("import is told and not valid", 1)?;
    example.wait_for("the work stops", starts)?;
    example.wait_for("has not renewed the leadership in time", 1)?;
    sidecar.thaw()?;
    example.wait_for("the work starts", starts + 1)?;
    caller.order("fail import", "import threw")?;
    ensure!(caller.count("import has lost its run")? == 2, "an error hides the loss: {}", caller.printed()?);
    let run = job(sidecar, "import")?;
    ensure!(run["state"] == "lost", "{run}");
    Ok(())
}

fn work_stops_for_a_handover(example: &Program, sidecar: &Sidecar, standby: &Sidecar) -> Result<()> {
    ensure!(sidecar.resign("10m")? == 202, "web-0 does not resign");
    standby.wait_until_leading()?;
    ensure!(example.count("the work stops")? == example.count("the work starts")?, "the work outlasts the term");
    Ok(())
}

/// Plays a leader that knows neither `owner` nor `/once`.
fn an_old_sidecar_is_an_error(language: &Language) -> Result<()> {
    const LEADS: &str = r#"{"leading":true,"epoch":0,"term":1,"valid_for_ms":1000,"version":"1"}"#;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let caller = language.call_both(&url(listener.local_addr()?))?;
    wait_for("both calls end", || {
        answer(
            &listener,
            |target| if target.starts_with("GET /leader") { (200, LEADS.into()) } else { (404, "{}".into()) },
        )?;
        ensure!(caller.count(" starts")? == 0, "{}", caller.printed()?);
        Ok(caller.count(" threw ")? == 2)
    })?;
    caller.both_threw("needs Bellwether 0.6.0 or newer")
}

fn the_sidecar_learns_how_the_leaders_work_has_ended(language: &Language) -> Result<()> {
    // In these two terms the answers are short, and then there are none.
    const SHORT: u64 = 3;
    const AWAY: u64 = 4;
    let listener = TcpListener::bind("127.0.0.1:0")?;
    listener.set_nonblocking(true)?;
    let mut caller = language.start("Caller", &url(listener.local_addr()?))?;
    let mut outcomes = Vec::new();
    let mut play = |orders: &str, term: u64, text: &str, times: usize| {
        if !orders.is_empty() {
            caller.send(orders)?;
        }
        wait_for(text, || {
            answer(&listener, |target| {
                let value = |name| target.split(['?', '&', ' ']).find_map(|part| part.strip_prefix(name));
                if target.starts_with("DELETE") {
                    outcomes.push(value("outcome=").unwrap_or("none").to_owned());
                    return (200, "{}".into());
                }
                if term == AWAY {
                    return (503, json!({"error": "away"}).to_string());
                }
                let body = json!({"owner": value("owner="), "epoch": 0, "term": term, "version": "1",
                    "waited_ms": 0, "valid_for_ms": if term == SHORT { 2000 } else { 600_000 }});
                (200, body.to_string())
            })?;
            Ok(caller.count(text)? >= times)
        })
        .with_context(|| caller.printed().unwrap_or_default())
    };
    play("lead a\nend a", 1, "a returned", 1)?;
    play("lead b", 1, "b starts", 1)?;
    play("cancel b\nend b", 1, "b threw", 1)?;
    play("lead c", 1, "c starts", 1)?;
    play("", 2, "c is told", 1)?;
    // The first error comes after the loss. So the work starts again, and its second error ends the call.
    play("fail c", 2, "c threw", 1)?;
    // After an expiry, the first error counts too.
    play("lead d", SHORT, "d starts", 1)?;
    play("", AWAY, "d is told", 1)?;
    play("fail d", 5, "d threw", 1)?;
    ensure!(outcomes.join(" ") == "none cancelled none failed failed failed", "{outcomes:?}");
    for (warning, times) in [("after it had to stop", 2), ("so the call ends", 2)] {
        ensure!(caller.count(warning)? == times, "{warning}: {}", caller.printed()?);
    }
    Ok(())
}

/// Answers one request, if one has come. `reply` gets its first line.
fn answer(listener: &TcpListener, reply: impl FnOnce(&str) -> (u16, String)) -> Result<()> {
    let Ok((mut stream, _)) = listener.accept() else { return Ok(()) };
    stream.set_read_timeout(Some(PATIENCE))?;
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let Some((status, body)) = head.first().map(|target| reply(target)) else { return Ok(()) };
    let length = body.len();
    // On a busy machine the program may have given up.
    write!(stream, "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}").ok();
    Ok(())
}

/// Whether another process could lead on this replica now.
fn is_free(sidecar: &Sidecar) -> Result<bool> {
    let status = sidecar.request("GET", "/leader?owner=test", &[])?.status;
    sidecar.request("DELETE", "/leader?owner=test", &[])?;
    Ok(status == 200)
}

/// The job's last run, or null.
fn job(sidecar: &Sidecar, name: &str) -> Result<Value> {
    let answer = sidecar.request("GET", "/once", &[])?.json();
    let jobs = answer["jobs"].as_array().with_context(|| format!("no jobs in {answer}"))?;
    Ok(jobs.iter().find(|job| job["job"] == name).cloned().unwrap_or_default())
}

fn url(address: SocketAddr) -> String {
    format!("http://{address}")
}

fn major_version(program: &str) -> Option<u32> {
    let mut command = Command::new(program);
    let output = command.arg("--version").output().ok().filter(|output| output.status.success())?;
    String::from_utf8_lossy(&output.stdout).split(['.', '-', '\n']).next()?.parse().ok()
}

/// Runs the compiler in a new folder with both examples and these files.
fn compile(mut compiler: Command, extension: &str, files: &[(&str, &str)]) -> Result<TempDir> {
    let folder = TempDir::new()?;
    for (example, class) in [("leader", "Leader"), ("once", "Once")] {
        let name = format!("{class}.{extension}");
        fs::copy(format!("{EXAMPLES}/{example}/{name}"), folder.path().join(name))?;
    }
    files.iter().try_for_each(|(name, text)| fs::write(folder.path().join(name), text))?;
    let output = compiler.current_dir(&folder).output()?;
    let said = [output.stdout, output.stderr].concat();
    ensure!(output.status.success(), "{compiler:?}: {}", String::from_utf8_lossy(&said));
    Ok(folder)
}

/// How to start a compiled class.
struct Language<'a> {
    runtime: &'a str,
    arguments: &'a [&'a str],
    folder: &'a Path,
}

impl Language<'_> {
    fn start(&self, class: &str, api: &str) -> Result<Program> {
        let output = NamedTempFile::new()?;
        let file = File::options().append(true).open(&output)?;
        let mut command = Command::new(self.runtime);
        command.args(self.arguments).arg(class).current_dir(self.folder).env("BELLWETHER_API", api);
        // Nothing listens there, so a program that obeys the variable reaches no sidecar.
        command.env("http_proxy", url(free_loopback_address()?)).env_remove("no_proxy").env_remove("NO_PROXY");
        command.stdin(Stdio::piped()).stderr(file.try_clone()?).stdout(file);
        Ok(Program { process: Process::spawn(command)?, output })
    }

    fn call_both(&self, api: &str) -> Result<Program> {
        let mut caller = self.start("Caller", api)?;
        caller.send("lead leader\nrun job 30")?;
        Ok(caller)
    }
}

struct Program {
    process: Process,
    output: NamedTempFile,
}

impl Program {
    fn printed(&self) -> Result<String> {
        Ok(fs::read_to_string(&self.output)?)
    }

    fn count(&self, text: &str) -> Result<usize> {
        Ok(self.printed()?.matches(text).count())
    }

    fn wait_for(&self, text: &str, times: usize) -> Result<()> {
        wait_for(&format!("{text:?} is printed {times} times"), || Ok(self.count(text)? >= times))
            .with_context(|| self.printed().unwrap_or_default())
    }

    fn send(&mut self, line: &str) -> Result<()> {
        Ok(writeln!(self.process.child_mut().stdin.as_ref().context("the input is closed")?, "{line}")?)
    }

    fn order(&mut self, line: &str, reply: &str) -> Result<()> {
        self.send(line)?;
        self.wait_for(reply, 1)
    }

    fn both_threw(&self, text: &str) -> Result<()> {
        self.wait_for(" threw ", 2)?;
        let printed = self.printed()?;
        let mut errors = printed.lines().filter(|line| line.contains(" threw "));
        ensure!(errors.all(|error| error.contains(text) && error.contains("BELLWETHER_API")), "{printed}");
        ensure!(self.count("the call gives up")? == 2, "{printed}");
        Ok(())
    }

    /// A thread that a call has left behind would keep the program running.
    fn ends(&mut self) -> Result<()> {
        drop(self.process.child_mut().stdin.take());
        ensure!(self.process.wait_exit()?.success(), "{}", self.printed()?);
        Ok(())
    }
}
