//! The packages for Python, Node.js and Go. Each is installed from its file, outside the checkout and without a registry.
//! Then the first example of the README in that file runs against the program of the release.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use support::sidecar::LockStore;
use support::tools::run_command;
use support::{Process, Sidecar, wait_for};
use tempfile::TempDir;

use crate::wheel::{Environment, PYTHON, wheel};
use crate::{VERSION, files_below, path_of, run, unpacked_archive};

pub const LICENCE: &str = include_str!("../../LICENSE");

/// What the examples print under a lock, as the leader, and in a scheduled job.
const LOCKED: &str = "importing in term";
pub const LEADING: &str = "one piece of work";
pub const SCHEDULED: &str = "the report runs here";

const GO_MODULE: &str = "bellwether.dev/clients/go";
/// The Go example has only statements. This is the application around them.
const GO_APPLICATION: &str = r#"package main

import ("context"; "fmt"; "time")
@IMPORT@

func consume(context.Context, uint64) error { fmt.Println("one piece of work"); return nil }
func importOrders(_ context.Context, h *bellwether.Hold) error { fmt.Println("importing in term", h.Term); return nil }
func writeReport(context.Context, *bellwether.Hold) error { fmt.Println("the report runs here"); return nil }

func main() {
    ctx, customer := context.Background(), "7"
    @STATEMENTS@
    fmt.Println(ran, err)
}
"#;

pub fn command(folder: &Path, program: impl AsRef<Path>, arguments: &[&str]) -> Command {
    let mut command = Command::new(program.as_ref());
    command.current_dir(folder).args(arguments);
    command
}

pub fn first_example(readme: &Path, language: &str) -> Result<String> {
    let text = fs::read_to_string(readme)?;
    let block = text.split_once(&format!("```{language}\n")).and_then(|(_, rest)| rest.split_once("```"));
    Ok(block.with_context(|| format!("{} has no example", readme.display()))?.0.to_owned())
}

/// Runs the example beside a new sidecar, until it has printed all these texts.
pub fn prints(mut example: Command, program: &Path, texts: &[&str]) -> Result<()> {
    let (store, folder) = (LockStore::file()?, TempDir::new()?);
    let sidecar = Sidecar::start(&store.sidecar_of(program, "one"))?;
    let output = folder.path().join("output");
    let file = File::create(&output)?;
    example.env("BELLWETHER_API", format!("http://{}", sidecar.http())).stderr(file.try_clone()?).stdout(file);
    let mut example = Process::spawn(example)?;
    wait_for(&format!("the example prints {texts:?}"), || {
        let (exited, printed) = (example.exited()?, fs::read_to_string(&output)?);
        // A traceback can quote the source, so only the start of a line counts.
        let has_all = texts.iter().all(|text| printed.lines().any(|line| line.starts_with(text)));
        ensure!(has_all || exited.is_none(), "the example has ended");
        Ok(has_all)
    })
    .with_context(|| fs::read_to_string(&output).unwrap_or_default())
}

fn python_example_runs_beside_the_wheel_of_the_program(package: &str) -> Result<()> {
    run(PYTHON, ["-m", "twine", "check", "--strict", package])?;
    let environment = Environment::new()?;
    let root = environment.root();
    // Without isolation, an sdist is built with the flit_core of scripts/tools.sh.
    environment.pip(&["install", "--no-index", "--no-build-isolation", package, &wheel()?])?;
    let installed = files_below(root)?;
    let find = |name: &str| {
        let path = installed.iter().find(|path| path.ends_with(name));
        path.map(|path| root.join(path)).with_context(|| format!("no {name} in {installed:?}"))
    };
    let info = format!("bellwether_client-{VERSION}.dist-info");
    find("bellwether/py.typed")?;
    ensure!(fs::read_to_string(find(&format!("{info}/licenses/LICENSE"))?)? == LICENCE);

    let example = first_example(&find(&format!("{info}/METADATA"))?, "python")?;
    // -I: only what the environment has can be imported.
    let python = command(root, root.join("bin/python"), &["-I", "-u", "-c", &example]);
    prints(python, &root.join("bin/bellwether"), &[LOCKED, LEADING])
}

#[test]
fn the_pure_wheel_runs_its_example() -> Result<()> {
    python_example_runs_beside_the_wheel_of_the_program(&path_of(&format!("_client-{VERSION}-py3-none-any.whl"))?)
}

#[test]
fn the_sdist_runs_its_example() -> Result<()> {
    python_example_runs_beside_the_wheel_of_the_program(&path_of(&format!("_client-{VERSION}.tar.gz"))?)
}

#[test]
fn the_npm_tarball_has_types_and_runs_its_example() -> Result<()> {
    let folder = TempDir::new()?;
    let root = folder.path();
    fs::write(root.join("package.json"), "{}")?;
    let tarball = path_of(&format!("-client-{VERSION}.tgz"))?;
    let install = ["install", "--offline", "--no-audit", "--no-update-notifier", "--cache", "cache", &tarball];
    run_command(command(root, "npm", &install), "")?;
    let package = root.join("node_modules/bellwether-client");
    ensure!(fs::read_to_string(package.join("LICENSE"))? == LICENCE);
    let manifest: serde_json::Value = serde_json::from_slice(&fs::read(package.join("package.json"))?)?;
    let types = manifest["exports"]["."]["types"].as_str().context("package.json names no types")?;
    ensure!(fs::read_to_string(package.join(types)).context(types.to_owned())?.contains("leadership"));
    let required = run_command(command(root, "node", &["-p", "typeof require('bellwether-client').lock"]), "")?;
    ensure!(required == "function\n", "{required}");

    fs::write(root.join("example.mjs"), first_example(&package.join("README.md"), "js")?)?;
    let (_folder, archive) = unpacked_archive()?;
    prints(command(root, "node", &["example.mjs"]), &archive.join("bellwether"), &[SCHEDULED, LOCKED, LEADING])
}

/// `proxy` is the value of `GOPROXY`, and `edit` has flags for `go mod edit`. In both, `ZIP` stands for the unpacked zip.
fn go_example_runs(proxy: &str, edit: &[&str]) -> Result<()> {
    let folder = TempDir::new()?;
    let (root, application) = (folder.path(), folder.path().join("application"));
    run_command(command(root, "python3", &["-m", "zipfile", "--extract", &path_of("-go.zip")?, "."]), "")?;
    let unpacked = root.join(format!("bellwether-client-{VERSION}-go")).display().to_string();
    fs::create_dir(&application)?;
    let go = |arguments: &[&str]| {
        let mut go = command(&application, "go", &[]);
        go.args(arguments.iter().map(|argument| argument.replace("ZIP", &unpacked)));
        // A module cache of its own, which can be removed. With these flags, the standard library is compiled already.
        go.env("GOMODCACHE", root.join("cache"))
            .env("GOFLAGS", "-modcacherw -trimpath -buildvcs=false '-gcflags=all=-N -l -dwarf=false'")
            .env("GOPROXY", proxy.replace("ZIP", &unpacked))
            .envs([("GONOSUMDB", "bellwether.dev"), ("GOWORK", "off"), ("CGO_ENABLED", "0")]);
        run_command(go, "")
    };
    go(&["mod", "init", "example.com/application"])?;
    go(&[&["mod", "edit", "-fmt"], edit].concat())?;
    go(&["get", &format!("{GO_MODULE}@v{VERSION}")])?;
    go(&["mod", "verify"])?;
    let module = go(&["list", "-m", "-f", "{{.Dir}}", GO_MODULE])?;
    let module = Path::new(module.trim_end());
    ensure!(fs::read_to_string(module.join("LICENSE"))? == LICENCE);

    let example = first_example(&module.join("README.md"), "go")?;
    let (import, statements) = example.split_once('\n').context("the example is empty")?;
    let source = GO_APPLICATION.replace("@IMPORT@", import).replace("@STATEMENTS@", statements);
    fs::write(application.join("main.go"), source)?;
    go(&["build", "-o", "example"])?;
    let (_folder, archive) = unpacked_archive()?;
    let example = command(root, application.join("example"), &[]);
    prints(example, &archive.join("bellwether"), &[LEADING, LOCKED, SCHEDULED])
}

#[test]
fn the_go_module_runs_its_example_from_a_file_proxy() -> Result<()> {
    go_example_runs("file://ZIP/proxy", &[])
}

#[test]
fn the_go_module_runs_its_example_with_replace() -> Result<()> {
    go_example_runs("off", &["-replace", &format!("{GO_MODULE}=ZIP/module")])
}
