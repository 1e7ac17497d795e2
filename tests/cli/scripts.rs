//! The check of a command before the start, compared with what Linux does.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;

use anyhow::Result;
use tempfile::TempDir;

#[test]
fn a_script_is_refused_only_if_it_cannot_start() -> Result<()> {
    const WINDOWS: &str = "save the script with Unix line endings";
    let folder = TempDir::new()?;
    symlink("/bin/true", folder.path().join(OsStr::from_bytes(b"d\xe4mon")))?;
    let long = [&b"#!/bin/true "[..], &[b'x'; 243], b"\r\n"].concat();
    // The first line of each script with this name on the PATH, and a part of the refusal.
    let cases: [(&[&[u8]], &str); 14] = [
        (&[b"#!/bin/sh\t-e\n"], ""),
        (&[b"#!\t /bin/sh \t\n"], ""),
        (&[b"#!/bin/true\0more\n"], ""),
        (&[b"#!./d\xe4mon\n"], ""),
        (&[b"#!/bin/true -w\r\n"], ""),
        (&[b"#!/usr/bin/env -S true\r\n"], ""),
        (&[&long], ""),
        (&[b"#!/nothing\n", b"#!/bin/sh\n"], ""),
        (&[b"#!/nothing\t-x\n"], "the interpreter /nothing, which does not exist"),
        (&[b"#!/nothing -x\r\n"], "the interpreter /nothing, which does not exist"),
        (&[b"#!/bin/true\r\n"], WINDOWS),
        (&[b"#!/bin/sh -e\r\n"], WINDOWS),
        (&[b"#!/bin/bash \r\n"], WINDOWS),
        (&[b"#!/usr/bin/env true\r\n"], WINDOWS),
    ];
    let mut wrong = Vec::new();
    for (number, (scripts, refusal)) in cases.into_iter().enumerate() {
        let name = format!("script-{number}");
        for (place, script) in ["first", "second"].map(|place| folder.path().join(place)).iter().zip(scripts) {
            fs::create_dir_all(place)?;
            fs::write(place.join("text"), script)?;
            // Another process writes the program, for the reason that `write_program` gives.
            assert!(Command::new("cp").args(["text", &name]).current_dir(place).status()?.success());
            fs::set_permissions(place.join(&name), Permissions::from_mode(0o755))?;
        }
        let run = |program: &str, arguments: &[&str]| {
            let mut command = Command::new(program);
            command.args(arguments).arg(&name).env_clear().env("PATH", "first:second:/usr/bin:/bin");
            command.current_dir(folder.path()).output()
        };
        assert_eq!(run("/usr/bin/env", &[])?.status.success(), refusal.is_empty(), "{name} without bellwether");
        let locks = folder.path().join("locks").display().to_string();
        let once = ["once", &name, "--every", "1h", "--election", "test", "--lock", "file", "--lock-dir", &locks, "--"];
        let output = run(support::program(), &once)?;
        let said = String::from_utf8_lossy(&output.stderr);
        if output.status.code() != Some(if refusal.is_empty() { 0 } else { 126 }) || !said.contains(refusal) {
            wrong.push(format!("{name}: {}: {said}", output.status));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    Ok(())
}
