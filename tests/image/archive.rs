//! The archive that `make image-archive` writes.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};
use support::tools::run_command;
use tempfile::TempDir;

use crate::dockerfile::{Dockerfile, image, repository};

const NAME: &str = "bellwether:test";
const CREATED: &str = "2026-12-19T02:15:47+01:00";

fn write_archive(name: &str, folder: &Path, archive: &Path, variables: &[(&str, &str)]) -> Result<String> {
    let mut command = Command::new(repository().join("scripts/image-archive.sh"));
    command.args([name, "amd64"]).arg(folder).arg(archive).envs(variables.iter().copied());
    run_command(command, "")
}

/// Returns the mode, the owner and the name of each entry.
fn unpack(archive: &Path, folder: &Path) -> Result<Vec<String>> {
    fs::create_dir_all(folder)?;
    let mut tar = Command::new("tar");
    tar.arg("-xvvf").arg(archive).arg("-C").arg(folder);
    let without_size_and_time = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        [words[0], words[1], words[5]].join(" ")
    };
    Ok(run_command(tar, "")?.lines().map(without_size_and_time).collect())
}

fn read_json(path: &Path) -> Result<Value> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

#[test]
fn the_archive_has_the_files_of_the_image_and_what_the_dockerfile_says_of_them() -> Result<()> {
    let work = TempDir::new()?;
    let (archive, unpacked, root) = (work.path().join("a.tar"), work.path().join("a"), work.path().join("root"));
    // Characters that mean something in JSON or to a shell are plain text in a value.
    let source = r#"https://example.com/a "b" $c ${VERSION} & \n"#;
    let variables = [("VERSION", "7.8.9"), ("REVISION", ""), ("CREATED", CREATED), ("SOURCE", source)];
    write_archive(NAME, &image()?, &archive, &variables)?;
    let digests = Command::new("crane").args(["validate", "--tarball"]).arg(&archive).output()?;
    ensure!(digests.status.success(), "{digests:?}");

    unpack(&archive, &unpacked)?;
    let manifest = &read_json(&unpacked.join("manifest.json"))?[0];
    assert_eq!(manifest["RepoTags"], json!(["docker.io/library/bellwether:test"]));
    let file = |name: &Value| name.as_str().map(|name| unpacked.join(name)).context("the manifest lacks a file");
    let described = read_json(&file(&manifest["Config"])?)?;
    let mut config = Dockerfile::read()?.config()?;
    for (variable, value) in variables {
        config["Labels"][format!("org.opencontainers.image.{}", variable.to_lowercase())] = value.into();
    }
    assert_eq!(described["config"], config);
    assert_eq!([&described["os"], &described["architecture"], &described["created"]], ["linux", "amd64", CREATED]);

    assert_eq!(
        unpack(&file(&manifest["Layers"][0])?, &root)?,
        [
            "-rwxr-xr-x 0/0 bellwether",
            "drwxr-xr-x 0/0 licenses/",
            "-rw-r--r-- 0/0 licenses/LICENSE",
            "-rw-r--r-- 0/0 licenses/THIRD-PARTY-LICENSES"
        ]
    );
    let difference = Command::new("diff").arg("-r").arg(image()?).arg(&root).output()?;
    ensure!(difference.status.success(), "{difference:?}");
    Ok(())
}

#[test]
fn the_archive_does_not_depend_on_the_umask_or_on_the_time_of_the_build() -> Result<()> {
    let build = |mode: u32, seconds: u64| -> Result<Vec<u8>> {
        let (folder, output) = (TempDir::new()?, TempDir::new()?);
        let program = File::create(folder.path().join("bellwether"))?;
        program.set_permissions(Permissions::from_mode(mode))?;
        program.set_modified(UNIX_EPOCH + Duration::from_secs(seconds))?;
        let archive = output.path().join("a.tar");
        write_archive(NAME, folder.path(), &archive, &[("CREATED", CREATED)])?;
        Ok(fs::read(archive)?)
    };
    ensure!(build(0o700, 1)? == build(0o775, 2)?);
    Ok(())
}

#[test]
fn an_invalid_image_is_refused_and_leaves_no_file() -> Result<()> {
    let (empty, output) = (TempDir::new()?, TempDir::new()?);
    let files = image()?.join("licenses");
    for (name, folder, created, said) in [
        (NAME, empty.path(), CREATED, "is empty"),
        ("localhost:5000/bellwether", &files, CREATED, "is not NAME:TAG"),
        ("Bellwether:test", &files, CREATED, "could not parse reference"),
        (NAME, &files, "yesterday", r#"cannot parse "yesterday""#),
    ] {
        let written = write_archive(name, folder, &output.path().join("a.tar"), &[("CREATED", created)]);
        let error = written.err().with_context(|| format!("no error says: {said}"))?;
        ensure!(error.to_string().contains(said), "{error}");
        ensure!(fs::read_dir(output.path())?.count() == 0, "{said}");
    }
    Ok(())
}
