//! Finds the flags of the sidecar in this container.
//!
//! `kubectl exec` and `docker exec` pass on a container's variables, but not its arguments, and the charts choose the
//! store with an argument. The sidecar's API does not tell all settings, and its address may be an argument itself.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use bellwether_process::input::{Flags as _, Setting, VARIABLE_PREFIX};
use clap::FromArgMatches as _;

use super::{command, with_subcommand};
use crate::settings::{CommandFlags, RunFlags};
use crate::stores::StoreFlags;

/// A process of `bellwether run` or `exec`.
pub(super) struct RunningSidecar {
    pub(super) id: u32,
    pub(super) flags: RunFlags,
    pub(super) command: Option<CommandFlags>,
    pub(super) store: StoreFlags,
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
    /// The sidecars that share this process's context, apart from these variables.
    pub(super) fn all(ignored_variables: &[String]) -> Vec<Self> {
        let Some(own) = Context::read(Path::new("/proc/self"), ignored_variables) else { return Vec::new() };
        let processes = fs::read_dir("/proc").into_iter().flatten().flatten().map(|entry| entry.path());
        let alike = processes.filter(|process| Context::read(process, ignored_variables).as_ref() == Some(&own));
        alike.filter_map(|process| Self::read(&process)).collect()
    }

    /// The only such sidecar, unless the command line names an election or a store.
    pub(super) fn unless(given: &StoreFlags) -> Option<Self> {
        let mut flags = given.of_stores().into_iter().chain([&*given.lock.election, &*given.lock.namespace]);
        if flags.any(Setting::is_typed) {
            return None;
        }
        <[Self; 1]>::try_from(Self::all(&[])).ok().map(|[sidecar]| sidecar)
    }

    /// Whether it was started with these flags.
    pub(super) fn has(&self, flags: &RunFlags, command: Option<&CommandFlags>) -> bool {
        let words = |flags: &RunFlags, command: Option<&CommandFlags>| {
            let settings = flags.settings().into_iter().chain(command.into_iter().flat_map(CommandFlags::settings));
            let texts: Vec<Vec<String>> = settings.map(|it| it.texts().map(str::to_owned).collect()).collect();
            (texts, command.map(|it| it.command.clone()))
        };
        words(&self.flags, self.command.as_ref()) == words(flags, command)
    }

    fn read(process: &Path) -> Option<Self> {
        let id = process.file_name()?.to_str()?.parse().ok()?;
        let matches = command().try_get_matches_from(with_subcommand(words(&process.join("cmdline"))?)).ok()?;
        let (name, given) = matches.subcommand().filter(|(name, _)| ["run", "exec"].contains(name))?;
        let command = (name == "exec").then(|| CommandFlags::from_arg_matches(given)).transpose().ok()?;
        Some(Self {
            id,
            flags: RunFlags::from_arg_matches(given).ok()?,
            command,
            store: StoreFlags::from_arg_matches(given).ok()?,
        })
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
