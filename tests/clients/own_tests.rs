//! The tests that each package has in its own language.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use support::skip;
use tempfile::TempDir;

use crate::jvm::{STARTS_FAST, tools};
use crate::recipes::{NO_LIBRARIES, has_libraries, python};
use crate::runner::{GO_FLAGS, Runner, in_repository, run, with_installed};

/// All three tools succeed if they find no test, and then print `without_tests`.
fn pass(runner: Runner, folder: &str, arguments: &[&str], without_tests: &str) -> Result<()> {
    with_installed(&[runner], |_| {
        let printed = run(runner.command().args(arguments).current_dir(in_repository(folder)))?;
        ensure!(!printed.contains(without_tests), "{printed}");
        Ok(())
    })
}

#[test]
fn the_tests_of_the_python_package_pass() -> Result<()> {
    pass(Runner::Threads, "clients/python", &["-m", "unittest", "discover", "-s", "tests"], "Ran 0 tests")
}

#[test]
fn the_python_package_works_with_gevent_eventlet_and_anyio() -> Result<()> {
    if !has_libraries() {
        return skip(NO_LIBRARIES);
    }
    // Python finds the tests' own modules in the current folder.
    let printed = run(python("-m unittest discover -s libraries").current_dir(in_repository("clients/python/tests")))?;
    ensure!(!printed.contains("Ran 0 tests"), "{printed}");
    Ok(())
}

#[test]
fn the_tests_of_the_node_package_pass() -> Result<()> {
    pass(Runner::Node, "clients/node", &["--test", "--test-reporter=tap", "--test-timeout=300000"], "# pass 0")
}

#[test]
fn the_tests_of_the_go_package_pass() -> Result<()> {
    // `make lint` runs vet. The timeout comes before nextest's, so that a test that hangs is named.
    let arguments = [&["test", "-count=1", "-vet=off", "-timeout=5m"][..], &GO_FLAGS, &["./..."]].concat();
    pass(Runner::Go, "clients/go", &arguments, "clients/go\t[no test")
}

/// Runs Maven once for each list of arguments, in a copy of the library, because Maven writes into its project.
fn maven(runs: &[&[&str]]) -> Result<()> {
    let copy = TempDir::new()?;
    run(Command::new("cp").args(["-r", "pom.xml", "src"]).arg(copy.path()).current_dir(in_repository("clients/jvm")))?;
    let options = STARTS_FAST.join(" ");
    for arguments in runs {
        let mut maven = Runner::Java.command();
        maven.args(*arguments).arg(format!("-DargLine={options}")).env("MAVEN_OPTS", &options).current_dir(&copy);
        // Maven prints into the test's own output, so that a timeout shows how far it came.
        let status = maven.status()?;
        ensure!(status.success(), "{maven:?}: {status}");
    }
    Ok(())
}

#[test]
fn the_tests_of_the_jvm_library_pass_with_the_oldest_spring_boot() -> Result<()> {
    with_installed(&[Runner::Java], |_| maven(&[&["test"]]))
}

/// Like the released jar, the classes are compiled against the oldest version.
#[test]
fn the_tests_of_the_jvm_library_pass_with_the_newest_spring_boot() -> Result<()> {
    with_installed(&[Runner::Java], |_| {
        let newest = fs::read_to_string(tools()?.join("newest-spring-boot"))?;
        maven(&[&["test-compile"], &["surefire:test", &format!("-Dspring-boot.version={}", newest.trim())]])
    })
}
