//! The Python wheel with the program.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, Result, ensure};
use support::Sidecar;
use support::sidecar::LockStore;
use tempfile::TempDir;

use crate::{VERSION, files_below, path_of, run, unpacked_archive};

/// A Python with pip and twine, from scripts/tools.sh.
pub const PYTHON: &str = "wheel-python";

pub fn wheel() -> Result<String> {
    path_of(&format!("{}.whl", std::env::consts::ARCH))
}

/// A new virtual environment.
pub struct Environment(TempDir);

impl Environment {
    pub fn new() -> Result<Self> {
        let environment = Self(TempDir::new()?);
        // Debian's Python cannot put pip into an environment without a further package.
        run("python3", ["-m", "venv", "--without-pip", &environment.root().to_string_lossy()])?;
        Ok(environment)
    }

    pub fn root(&self) -> &Path {
        self.0.path()
    }

    pub fn pip(&self, arguments: &[&str]) -> Result<String> {
        let root = self.root().to_string_lossy();
        let pip = ["-m", "pip", "--isolated", "--disable-pip-version-check", "--no-cache-dir", "--python", &root];
        run(PYTHON, pip.iter().chain(arguments))
    }
}

#[test]
fn the_wheel_is_for_glibc_and_musl_and_has_valid_metadata() -> Result<()> {
    let (wheel, machine) = (wheel()?, std::env::consts::ARCH);
    let platforms = format!("manylinux2014_{machine}.manylinux_2_17_{machine}.musllinux_1_1_{machine}");
    ensure!(wheel.ends_with(&format!("/bellwether_sidecar-{VERSION}-py3-none-{platforms}.whl")), "{wheel}");
    run(PYTHON, ["-m", "twine", "check", "--strict", &wheel])?;
    Ok(())
}

#[test]
fn pip_installs_a_program_that_elects_a_leader_and_removes_all_of_it() -> Result<()> {
    let environment = Environment::new()?;
    let root = environment.root();
    let before = files_below(root)?;
    environment.pip(&["install", "--no-index", &wheel()?])?;

    let installed = files_below(root)?;
    let (_folder, archive) = unpacked_archive()?;
    for name in ["bellwether", "LICENSE", "THIRD-PARTY-LICENSES"] {
        let path = installed.iter().find(|path| path.ends_with(name)).with_context(|| format!("no {name}"))?;
        ensure!(fs::read(root.join(path))? == fs::read(archive.join(name))?, "{name} differs from the archive's");
    }

    let (store, program) = (LockStore::file()?, root.join("bin/bellwether"));
    let (mut one, term) = Sidecar::start_leader(&store.sidecar_of(&program, "one"))?;
    let two = Sidecar::start_standby(&store.sidecar_of(&program, "two"), "one")?;
    one.kill9()?;
    ensure!(two.wait_until_leading()? > term);
    drop(two);

    environment.pip(&["uninstall", "--yes", "bellwether-sidecar"])?;
    let after = files_below(root)?;
    ensure!(after == before, "{:?}", after.symmetric_difference(&before));
    Ok(())
}
