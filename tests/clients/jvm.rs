//! Compiles and starts the programs that use the JVM library.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, Result};

use crate::REPOSITORY;
use crate::runner::{built_once, run};

/// A program that ends soon needs no optimized code. This halves its cost.
pub const STARTS_FAST: [&str; 3] = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"];
const SOURCES: [&str; 5] =
    ["clients/jvm/src/main", "examples/leader", "examples/once", "tests/clients/actors", "tests/clients/spring"];

/// The folder of the tool `jvm` of scripts/tools.sh.
pub fn tools() -> Result<PathBuf> {
    env::var_os("BELLWETHER_JVM").map(PathBuf::from).context("BELLWETHER_JVM is not set")
}

fn spring_boot(major: u8) -> Result<PathBuf> {
    Ok(tools()?.join(format!("spring-boot-{major}/*")))
}

/// Like the released jar, the classes are compiled against the oldest Spring Boot.
fn classes(tree: &Path) -> Result<PathBuf> {
    built_once(&Path::new("jvm").join(tree.file_name().unwrap_or_default()), |classes| {
        fs::remove_dir_all(classes).ok();
        // The folder of a release has only the library and the actors.
        let sources = SOURCES.into_iter().filter(|it| tree.join(it).exists());
        let files = run(Command::new("find").args(sources).args(["-name", "*.java"]).current_dir(tree))?;
        let mut javac = Command::new("javac");
        javac.args(STARTS_FAST.map(|flag| format!("-J{flag}"))).args(["-parameters", "-proc:none", "-cp"]);
        run(javac.arg(spring_boot(3)?).arg("-d").arg(classes).args(files.lines()).current_dir(tree)).map(drop)
    })
}

/// Runs a class with nothing but the library, or also with this major version of Spring Boot.
pub fn java(class: &str, with_spring_boot: Option<u8>) -> Result<Command> {
    java_of(REPOSITORY.as_ref(), class, with_spring_boot)
}

/// The same with the sources in `tree`, which is the repository or the folder of a release.
pub fn java_of(tree: &Path, class: &str, with_spring_boot: Option<u8>) -> Result<Command> {
    let mut paths = vec![classes(tree)?, tree.join("clients/jvm/src/main/resources")];
    paths.extend(with_spring_boot.map(spring_boot).transpose()?);
    let mut java = Command::new("java");
    java.args(STARTS_FAST).arg("-cp").arg(env::join_paths(paths)?).arg(class);
    // The JVM announces this variable on stderr, where it would count as a warning.
    java.env_remove("JAVA_TOOL_OPTIONS");
    Ok(java)
}
