//! The Python wheel.

use std::fs;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use support::Sidecar;
use support::sidecar::LockStore;
use tempfile::TempDir;

use crate::{VERSION, file, files_below, run, unpacked_archive};

/// A Python with pip and twine, from scripts/tools.sh.
const PYTHON: &str = "wheel-python";
/// Long enough for a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);

fn wheel() -> Result<String> {
    Ok(file(".whl")?.to_str().context("the path is not UTF-8")?.to_owned())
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
    let folder = TempDir::new()?;
    let (root, venv) = (folder.path(), folder.path().to_str().context("the path is not UTF-8")?);
    // Debian's Python cannot put pip into an environment without a further package.
    run("python3", ["-m", "venv", "--without-pip", venv])?;
    let pip = |arguments: &[&str]| {
        run(
            PYTHON,
            ["-m", "pip", "--isolated", "--disable-pip-version-check", "--python", venv].iter().chain(arguments),
        )
    };
    let before = files_below(root)?;
    pip(&["install", "--no-index", &wheel()?])?;

    let installed = files_below(root)?;
    let (_folder, archive) = unpacked_archive()?;
    for name in ["bellwether", "LICENSE", "THIRD-PARTY-LICENSES"] {
        let path = installed.iter().find(|path| path.ends_with(name)).with_context(|| format!("no {name}"))?;
        ensure!(fs::read(root.join(path))? == fs::read(archive.join(name))?, "{name} differs from the archive's");
    }

    let (store, program) = (LockStore::file()?, root.join("bin/bellwether"));
    let mut one = Sidecar::start(&store.sidecar(&program, "one"))?;
    let term = one.wait_until_leading(PATIENCE)?;
    let two = Sidecar::start(&store.sidecar(&program, "two"))?;
    two.wait_for(PATIENCE, |status, body| status == 503 && body["name"] == "one")?;
    one.kill9()?;
    ensure!(two.wait_until_leading(PATIENCE)? > term);
    drop(two);

    pip(&["uninstall", "--yes", "bellwether-sidecar"])?;
    let after = files_below(root)?;
    ensure!(after == before, "{:?}", after.symmetric_difference(&before));
    Ok(())
}
