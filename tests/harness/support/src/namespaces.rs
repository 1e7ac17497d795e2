//! Programs that run as root of namespaces of their own, where they may mount.

use std::process::Command;

use anyhow::{Context as _, Result};
use nix::unistd::geteuid;

use crate::tools;

/// The arguments of `unshare` that start a program as root of a new mount namespace.
///
/// Root gets no user namespace: there it could not enter another user's home, which has the programs under `sudo`.
pub fn for_mounts() -> Result<&'static [&'static str]> {
    if geteuid().is_root() { allowed(&["--mount"]) } else { with_own_users() }
}

/// The same, always with a user namespace. Open the program first, and start it as `/proc/self/fd/N`: its path may be
/// out of reach.
pub fn with_own_users() -> Result<&'static [&'static str]> {
    allowed(&["--user", "--map-root-user", "--mount"])
}

/// `unshare` with the arguments of [`for_mounts`]. Add more of them, and then the program.
pub fn unshare() -> Result<Command> {
    let mut command = Command::new(tools::program("unshare")?);
    command.args(for_mounts()?);
    Ok(command)
}

fn allowed(arguments: &'static [&'static str]) -> Result<&'static [&'static str]> {
    tools::run(&tools::program("unshare")?, &[arguments, &["true"]].concat(), "").context(
        "this test needs namespaces of its own: it takes root with CAP_SYS_ADMIN, or user namespaces (sysctl \
         user.max_user_namespaces above 0; where there is kernel.unprivileged_userns_clone or \
         kernel.apparmor_restrict_unprivileged_userns: 1 and 0)",
    )?;
    Ok(arguments)
}
