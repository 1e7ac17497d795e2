//! Finds the flags of the sidecar in this container.
//!
//! `kubectl exec` and `docker exec` pass on a container's variables, but not its arguments, and the charts choose the
//! store with an argument. The sidecar's API does not tell all settings, and its address may be an argument itself.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches as _};

use crate::cli::{command, with_subcommand};
use crate::input::{Flags as _, VARIABLE_PREFIX, variable};
use crate::settings::{CheckFlags, CommandFlags, RunFlags};
use crate::stores::contract::{Findings, Topic};

/// A process of `bellwether run` or `exec`.
pub(super) struct RunningSidecar {
    id: u32,
    pub(super) flags: RunFlags,
    pub(super) command: Option<CommandFlags>,
}

/// All that gives a process's flags their meaning. Flags can name a command to run, so those of another user or container
/// must never be taken.
#[derive(PartialEq)]
struct Context {
    /// The program, the working directory and the mount namespace.
    links: Vec<PathBuf>,
    user_ids: String,
    variables: BTreeSet<OsString>,
}

impl RunningSidecar {
    /// `None`: the command line has a sidecar's flag, or not exactly one sidecar shares this process's context.
    pub(super) fn find(flags: &CheckFlags, matches: &ArgMatches, found: &mut Findings) -> Option<Self> {
        let (_, given) = matches.subcommand()?;
        let of_check: Vec<String> = flags.settings().iter().map(|flag| variable(flag.name())).collect();
        let mut typed = given.ids().filter(|id| given.value_source(id.as_str()) == Some(ValueSource::CommandLine));
        if typed.any(|id| !of_check.contains(&variable(id.as_str()))) {
            return None;
        }
        let own = Context::read(Path::new("/proc/self"), &of_check)?;
        let processes = fs::read_dir("/proc").ok()?.flatten().map(|entry| entry.path());
        let alike = processes.filter(|process| Context::read(process, &of_check).as_ref() == Some(&own));
        let mut sidecars = alike.filter_map(|process| Self::read(&process));
        let sidecar = sidecars.next()?;
        if sidecars.next().is_some() {
            found.warn(
                Topic::Settings,
                "several sidecars run here, so only the variables are used; pass the flags of one",
            );
            return None;
        }
        found.pass(Topic::Settings, format!("the flags are those of the running sidecar, process {}", sidecar.id));
        Some(sidecar)
    }

    fn read(process: &Path) -> Option<Self> {
        let id = process.file_name()?.to_str()?.parse().ok()?;
        let matches = command().try_get_matches_from(with_subcommand(words(&process.join("cmdline"))?)).ok()?;
        let (name, given) = matches.subcommand().filter(|(name, _)| ["run", "exec"].contains(name))?;
        let command = (name == "exec").then(|| CommandFlags::from_arg_matches(given)).transpose().ok()?;
        Some(Self { id, flags: RunFlags::from_arg_matches(given).ok()?, command })
    }
}

impl Context {
    fn read(process: &Path, ignored_variables: &[String]) -> Option<Self> {
        let links = ["exe", "cwd", "ns/mnt"].iter().map(|link| process.join(link).read_link().ok());
        let links: Vec<_> = links.collect::<Option<_>>()?;
        // The environment of other programs is none of this command's business.
        (links[0] == std::env::current_exe().ok()?).then_some(())?;
        let status = fs::read_to_string(process.join("status")).ok()?;
        let user_ids = status.lines().find(|line| line.starts_with("Uid:"))?.to_owned();
        let is_setting = |entry: &OsString| {
            let entry = entry.to_string_lossy();
            let name = entry.split('=').next().unwrap_or_default();
            name.starts_with(VARIABLE_PREFIX) && ignored_variables.iter().all(|ignored| ignored != name)
        };
        Some(Self {
            links,
            user_ids,
            variables: words(&process.join("environ"))?.into_iter().filter(is_setting).collect(),
        })
    }
}

/// The kernel ends each word with a zero byte.
fn words(file: &Path) -> Option<Vec<OsString>> {
    let content = fs::read(file).ok()?;
    let words = content.strip_suffix(&[0]).unwrap_or(&content).split(|byte| *byte == 0);
    Some(words.map(|word| OsString::from_vec(word.to_vec())).collect())
}
