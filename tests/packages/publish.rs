//! `make publish`, with a registry on this machine.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use support::kubernetes::helm::TRIAL_ETCD;
use support::process::write_program;
use support::{Process, ports, tools, wait_for};
use tempfile::TempDir;

use crate::{VERSION, architecture, file, release, run};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
/// Each architecture builds a file of this name.
const NPM_TARBALL: &str = concat!("bellwether-client-", env!("CARGO_PKG_VERSION"), ".tgz");

struct Registry {
    host: String,
    output: TempDir,
    _server: Process,
}

impl Registry {
    fn start() -> Result<Self> {
        let address = ports::free_loopback_address()?;
        let mut command = Command::new("crane");
        command.args(["registry", "serve", "--address", &address.to_string()]);
        let server = Process::spawn(command)?;
        wait_for("the registry listens", || Ok(TcpStream::connect(address).is_ok()))?;
        Ok(Self { host: format!("localhost:{}", address.port()), output: TempDir::new()?, _server: server })
    }

    /// The account has a capital, as many on GitHub do.
    fn publish(&self, folders: &[&Path]) -> Result<String> {
        let registry = format!("{}/Team", self.host);
        let arguments = [Path::new(&registry), self.output.path()].into_iter().chain(folders.iter().copied());
        run(&format!("{ROOT}/scripts/publish.sh"), arguments)
    }

    fn image(&self) -> String {
        format!("{}/team/bellwether:{VERSION}", self.host)
    }
}

/// A folder like that of `make dist`, with only an image of one text file, and a client package.
fn built_for(architecture: &str) -> Result<TempDir> {
    let (contents, folder) = (TempDir::new()?, TempDir::new()?);
    fs::write(contents.path().join("bellwether"), "another program")?;
    fs::write(folder.path().join(NPM_TARBALL), "compressed in another way")?;
    let archive = folder.path().join(format!("bellwether-{VERSION}-image-{architecture}.tar"));
    let arguments = [Path::new("bellwether:test"), Path::new(architecture), contents.path(), &archive];
    run(&format!("{ROOT}/scripts/image-archive.sh"), arguments)?;
    run("sh", ["-c", "cd \"$1\" && sha256sum -- * >SHA256SUMS", "sh", &folder.path().to_string_lossy()])?;
    Ok(folder)
}

#[test]
fn the_published_chart_names_an_image_for_both_architectures() -> Result<()> {
    let registry = Registry::start()?;
    let other = if architecture() == "amd64" { "arm64" } else { "amd64" };
    registry.publish(&[&release()?, built_for(other)?.path()])?;

    let image = registry.image();
    for architecture in [architecture(), other] {
        let config = run("crane", ["config", "--platform", &format!("linux/{architecture}"), &image])?;
        ensure!(config.contains(&format!(r#""architecture":"{architecture}""#)), "{config}");
    }
    let chart = format!("oci://{}/team/charts/bellwether", registry.host);
    let render = |values: &str| {
        run("helm-4", ["template", "demo", &chart, "--version", VERSION, "--plain-http", "--set", values])
    };
    ensure!(render("lock.kind=lease")?.contains(&format!("image: \"{image}\"")));
    let notes = run(
        "helm-4",
        ["install", "demo", &chart, "--version", VERSION, "--plain-http", "--dry-run=client", TRIAL_ETCD],
    )?;
    ensure!(notes.contains(&format!("upgrade demo {chart} --version {VERSION} ")), "{notes}");
    for value in ["image.registry", "global.imageRegistry"] {
        let mirrored = render(&format!("lock.kind=lease,{value}=mirror.example.com"))?;
        ensure!(mirrored.contains(&format!("mirror.example.com/bellwether:{VERSION}")), "{value}");
        ensure!(!mirrored.contains(&registry.host), "{value}");
    }

    let files = registry.output.path().join("files");
    let checked =
        run("sh", ["-c", "cd \"$1\" && sha256sum --check --strict SHA256SUMS", "sh", &files.to_string_lossy()])?;
    for entry in fs::read_dir(release()?)? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        ensure!(name == "SHA256SUMS" || checked.contains(&format!("{name}: OK")), "no {name} in {checked}");
    }
    ensure!(fs::read(files.join(NPM_TARBALL))? == fs::read(file(NPM_TARBALL)?)?, "the first folder's file is kept");
    ensure!(checked.lines().count() + 1 == fs::read_dir(&files)?.count(), "{checked}");
    let subjects = fs::read_to_string(registry.output.path().join("subjects"))?;
    let digest = run("crane", ["digest", &image])?.trim().replace("sha256:", "");
    ensure!(subjects.contains(&format!("{digest}  {}/team/bellwether\n", registry.host)), "{subjects}");
    Ok(())
}

#[test]
fn a_version_can_be_published_again_but_not_with_another_image() -> Result<()> {
    let registry = Registry::start()?;
    registry.publish(&[&release()?])?;
    let digest = run("crane", ["digest", &registry.image()])?;
    registry.publish(&[&release()?])?;

    let refusal = registry.publish(&[built_for(architecture())?.path()]).err().context("it was published")?;
    ensure!(refusal.to_string().contains("exists with other contents"), "{refusal}");
    ensure!(run("crane", ["digest", &registry.image()])? == digest);
    Ok(())
}

#[test]
fn a_registry_that_is_slow_to_find_what_it_has_accepted_gets_the_whole_release() -> Result<()> {
    let (registry, programs) = (Registry::start()?, TempDir::new()?);
    // Each command that reads back what was just pushed fails the first time.
    for (name, commands) in [("helm-4", "push,*"), ("crane", "index,* | digest,localhost:*")] {
        let real = tools::program(name)?;
        let script = format!(
            "#!/bin/sh\ncase $1,$2 in {commands}) if mkdir \"$0.$1\" 2>/dev/null; then exit 1; fi ;; esac\n\
             exec '{}' \"$@\"\n",
            real.display()
        );
        write_program(&programs.path().join(name), &script)?;
    }
    let mut publish = Command::new(format!("{ROOT}/scripts/publish.sh"));
    publish.arg(format!("{}/team", registry.host)).arg(registry.output.path()).arg(release()?);
    publish.env("PATH", format!("{}:{}", programs.path().display(), std::env::var("PATH")?));
    tools::run_command(publish, "")?;
    let subjects = fs::read_to_string(registry.output.path().join("subjects"))?;
    ensure!(subjects.contains("/team/charts/bellwether-lib\n"), "{subjects}");
    Ok(())
}
