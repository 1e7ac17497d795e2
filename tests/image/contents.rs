//! What is in the image.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::dockerfile::{Dockerfile, image, repository};

#[test]
fn the_image_has_the_program_and_the_licences_and_nothing_else() -> Result<()> {
    let mut found = Vec::new();
    let mut folders = vec![image()?];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                folders.push(entry.path());
            } else {
                found.push(format!("/{}", entry.path().strip_prefix(image()?)?.display()));
            }
        }
    }
    found.sort();
    ensure!(found == ["/bellwether", "/licenses/LICENSE", "/licenses/THIRD-PARTY-LICENSES"], "{found:?}");
    ensure!(Dockerfile::read()?.entrypoint()? == "/bellwether");
    let mode = fs::metadata(image()?.join("bellwether"))?.permissions().mode();
    ensure!(mode & 0o111 == 0o111, "every user must be allowed to run it: {mode:o}");
    Ok(())
}

#[test]
fn the_licences_of_what_is_linked_in_are_there() -> Result<()> {
    let licences = fs::read_to_string(image()?.join("licenses/THIRD-PARTY-LICENSES"))?;
    // One of each kind: dual licence, MIT only, ISC, a crate without its own licence text, and what is not a crate.
    for name in ["tokio ", "tonic ", "ring ", "tonic-prost ", "The GNU C library", "The Rust standard library"] {
        ensure!(licences.contains(name), "{name}");
    }
    // These are used only by tests and build scripts.
    for name in ["\nproptest ", "\nprost-build "] {
        ensure!(!licences.contains(name), "{name}");
    }
    Ok(())
}

/// The licences name the crates that `cargo tree` has found, so they are an independent list.
#[test]
fn a_scanner_finds_each_linked_crate_with_its_version_in_the_program() -> Result<()> {
    let output = Command::new("rust-audit-info").arg(image()?.join("bellwether")).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let list: Value = serde_json::from_slice(&output.stdout)?;
    let packages = list["packages"].as_array().context("the list has no packages")?;
    let is_listed =
        |name: &str, version: &str| packages.iter().any(|it| it["name"] == name && it["version"] == version);
    let licences = fs::read_to_string(image()?.join("licenses/THIRD-PARTY-LICENSES"))?;
    let crates = licences.lines().filter_map(|line| line.trim_start().split_once(" (")?.0.split_once(' '));
    let is_version = |text: &str| text.starts_with(|it: char| it.is_ascii_digit()) && text.matches('.').count() >= 2;
    let (found, missing): (BTreeSet<_>, _) =
        crates.filter(|(_, version)| is_version(version)).partition(|(name, version)| is_listed(name, version));
    ensure!(found.len() > 100 && missing.is_empty(), "{} found, and missing: {missing:?}", found.len());
    ensure!(is_listed("bellwether", env!("CARGO_PKG_VERSION")));
    Ok(())
}

#[test]
fn the_image_is_small_and_its_contents_are_listed() -> Result<()> {
    let list = |folder: &Path| {
        Command::new(repository().join("scripts/image-contents.sh")).env("BELLWETHER_IMAGE", folder).output()
    };
    let output = list(&image()?)?;
    let listed = String::from_utf8_lossy(&output.stdout);
    ensure!(output.status.success(), "{output:?}");
    for file in ["/bellwether", "/licenses/LICENSE", "/licenses/THIRD-PARTY-LICENSES"] {
        let bytes = fs::metadata(image()?.join(&file[1..]))?.len();
        let is_it = |line: &str| {
            let words: Vec<&str> = line.split_whitespace().collect();
            words.first() == Some(&bytes.to_string().as_str()) && words.last() == Some(&file)
        };
        ensure!(listed.lines().any(is_it), "no {file} of {bytes} in\n{listed}");
    }
    // The script refuses an image that is one byte too large, and an empty one.
    let folder = TempDir::new()?;
    ensure!(!list(folder.path())?.status.success(), "an empty image passes");
    for (bytes, passes) in [(16_000_000, true), (16_000_001, false)] {
        fs::File::create(folder.path().join("large"))?.set_len(bytes)?;
        ensure!(list(folder.path())?.status.success() == passes, "{bytes}");
    }
    Ok(())
}
