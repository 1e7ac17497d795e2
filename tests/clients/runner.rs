//! The languages that run the tests, and how their programs are built and started.

use std::env;
use std::fs::{self, File};
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use anyhow::{Result, anyhow, ensure};
use strum::Display;
use support::skip;

use crate::REPOSITORY;
use crate::step::{Kind, Step};

/// The flags of tests/application, so that Go's cache has the standard library only once.
pub const GO_FLAGS: [&str; 2] = ["-trimpath", "-gcflags=all=-N -l -dwarf=false"];
const BUILT: &str = concat!(env!("CARGO_TARGET_TMPDIR"), "/clients");

/// `python3` may be a script of a version manager, which takes as long as the actor itself.
static PYTHON: LazyLock<Option<String>> = LazyLock::new(|| {
    let printed = run(Command::new("python3").args(["-S", "-c", "import sys; print(sys.executable)"])).ok()?;
    printed.lines().next().map(str::to_owned)
});

static HAS_GO: LazyLock<bool> = LazyLock::new(|| run(Command::new("go").arg("version")).is_ok());

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
pub enum Runner {
    #[strum(to_string = "Python with threads")]
    Threads,
    #[strum(to_string = "Python with asyncio")]
    Asyncio,
    #[strum(to_string = "Node.js")]
    Node,
    Go,
    Java,
}

impl Runner {
    pub const ALL: [Self; 5] = [Self::Threads, Self::Asyncio, Self::Node, Self::Go, Self::Java];

    pub fn is_installed(self) -> bool {
        match self {
            Self::Threads | Self::Asyncio => PYTHON.is_some(),
            Self::Node => run(self.command().arg("--version")).is_ok(),
            Self::Go => *HAS_GO,
            Self::Java => env::var_os("BELLWETHER_JVM").is_some(),
        }
    }

    /// The JVM library has no named locks, shards or Unix sockets. Go runs nothing at an exit.
    pub fn plays(self, kind: Kind, steps: &[Step]) -> bool {
        if self == Self::Go {
            return !steps.contains(&Step::ExitHooks);
        }
        self != Self::Java || matches!(kind, Kind::Leadership | Kind::Once) && !steps.contains(&Step::UnixSocket(true))
    }

    /// The interpreter, or the build tool.
    pub fn command(self) -> Command {
        let mut command = Command::new(match self {
            Self::Threads | Self::Asyncio => PYTHON.as_deref().unwrap_or("python3"),
            Self::Node => "node",
            Self::Go => "go",
            Self::Java => "mvn",
        });
        match self {
            // Without `site`, Python starts faster and has only its standard library. It compiles each module once,
            // and not into the checkout.
            Self::Threads | Self::Asyncio => with_python_package(command.arg("-S"))
                .env("PYTHONPYCACHEPREFIX", Path::new(BUILT).join("python"))
                .env_remove("PYTHONDONTWRITEBYTECODE"),
            // Node.js would read these certificates at its start, which doubles the time for that.
            Self::Node => command.env_remove("NODE_EXTRA_CA_CERTS"),
            Self::Go => command.env("CGO_ENABLED", "0"),
            Self::Java => command.arg("--batch-mode"),
        };
        command
    }
}

pub fn with_python_package(python: &mut Command) -> &mut Command {
    python.env("PYTHONPATH", in_repository("clients/python"))
}

pub fn in_repository(path: &str) -> PathBuf {
    Path::new(REPOSITORY).join(path)
}

/// Runs a command to its end, and returns its stdout and then its stderr.
pub fn run(command: &mut Command) -> Result<String> {
    let output = command.output().map_err(|error| anyhow!("{command:?}: {error}"))?;
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{command:?}: {}\n{stdout}{stderr}", output.status);
    Ok(format!("{stdout}{stderr}"))
}

/// Builds a file or package of a folder. A relative one is in the repository.
pub fn build_go(folder: impl AsRef<Path>, what: &str) -> Result<PathBuf> {
    let folder = Path::new(REPOSITORY).join(folder);
    let name = folder.strip_prefix(REPOSITORY).or_else(|_| folder.strip_prefix("/"))?;
    built_once(&name.join(what), |program| {
        let mut go = Runner::Go.command();
        go.arg("build").args(GO_FLAGS).args(["-buildvcs=false", "-o"]).arg(program).arg(what);
        run(go.current_dir(&folder)).map(drop)
    })
}

/// Returns the path that `compile` has filled. The tests of one run of nextest share it, because even a build that has
/// nothing to do takes longer than an actor.
pub fn built_once(name: &Path, compile: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    // `create_dir_all` fails for a path that ends in `/.`.
    let built: PathBuf = Path::new(BUILT).join(name).components().collect();
    fs::create_dir_all(&built)?;
    let (program, note) = (built.join("program"), built.join("built-for"));
    let mut lock = File::options().read(true).append(true).create(true).open(&note)?;
    lock.lock()?;
    let (this_run, mut built_for) =
        (env::var("NEXTEST_RUN_ID").unwrap_or_else(|_| std::process::id().to_string()), String::new());
    lock.read_to_string(&mut built_for)?;
    if this_run != built_for {
        compile(&program)?;
        fs::write(note, this_run)?;
    }
    Ok(program)
}

/// Runs the test with those runners that are installed. It counts as skipped unless all are.
pub fn with_installed(wanted: &[Runner], test: impl FnOnce(&[Runner]) -> Result<()>) -> Result<()> {
    let (installed, missing): (Vec<Runner>, Vec<_>) = wanted.iter().partition(|runner| runner.is_installed());
    if !installed.is_empty() {
        test(&installed)?;
    }
    if missing.is_empty() {
        return Ok(());
    }
    skip(&format!("not installed: {}", missing.iter().map(Runner::to_string).collect::<Vec<_>>().join(", ")))
}
