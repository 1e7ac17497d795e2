//! Runs a command next to a Kubernetes cluster of two nodes: `cluster VERSION COMMAND ARGUMENT…`. VERSION is that of
//! the sidecar's image.
//!
//! `scripts/test.sh` runs the tests of `tests/node` with it. The cluster ends with the command, and also when this
//! program is killed. Without arguments it says whether this machine can run a cluster.

use std::env;
use std::process::ExitCode;

use anyhow::{Context as _, Result, anyhow};
use support::cluster::{Cgroups, Cluster, Image, possible};
use support::lab::{outsider, program_inside};
use tempfile::TempDir;

fn main() -> Result<ExitCode> {
    if env::args_os().len() == 1 {
        // One line with all causes, which scripts/test.sh gives as the reason for a skip.
        possible().map_err(|error| anyhow!("{error:#}"))?;
        return Ok(ExitCode::SUCCESS);
    }
    let cgroups = Cgroups::new()?;
    program_inside(cgroups.variable(), || serve(&cgroups))
}

fn serve(cgroups: &Cgroups) -> Result<ExitCode> {
    let mut words = env::args().skip(1);
    let usage = "usage: cluster VERSION COMMAND ARGUMENT…";
    let (version, program) = (words.next().context(usage)?, words.next().context(usage)?);
    let folder = TempDir::with_prefix("bellwether-cluster-")?;
    // crane packs the images through a registry on loopback, which is down in a new network namespace.
    support::tools::run(&support::tools::program("ip")?, &["link", "set", "lo", "up"], "")?;
    let mut cluster = Cluster::start(folder.path(), cgroups, &Image::all(folder.path(), &version)?)?;
    let (name, value) = cluster.variable();
    let command =
        outsider(&program).args(words).env(name, value).spawn().with_context(|| format!("cannot start {program}"))?;
    let status = cluster.serve(command)?;
    println!("{}", cluster.results());
    // A command that was killed has no exit code.
    Ok(ExitCode::from(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(1)))
}
