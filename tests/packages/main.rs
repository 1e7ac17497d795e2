//! Installs and runs what `make dist` writes: the archive, the Debian package, the wheel, the client packages, the
//! charts and the SBOM. The image is tested in tests/image and tests/node.
//!
//! `BELLWETHER_RELEASE` names the folder with the files. scripts/test.sh sets it.

mod clients;
mod jvm;
mod publish;
mod wheel;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use tempfile::TempDir;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn release() -> Result<PathBuf> {
    let folder =
        std::env::var_os("BELLWETHER_RELEASE").context("BELLWETHER_RELEASE must name the folder of `make dist`")?;
    Ok(PathBuf::from(folder))
}

/// The only file of the release with this ending.
fn file(ending: &str) -> Result<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(release()?)? {
        let path = entry?.path();
        if path.to_string_lossy().ends_with(ending) {
            found.push(path);
        }
    }
    ensure!(found.len() == 1, "expected one file that ends with {ending}, found {found:?}");
    Ok(found.remove(0))
}

/// Like [`file`], as an argument for a program.
fn path_of(ending: &str) -> Result<String> {
    Ok(file(ending)?.to_str().context("the path is not UTF-8")?.to_owned())
}

/// Runs a program to its end and returns its output.
fn run<Argument: AsRef<OsStr>>(program: &str, arguments: impl IntoIterator<Item = Argument>) -> Result<String> {
    let output = Command::new(program).args(arguments).output().with_context(|| format!("cannot run {program}"))?;
    let (out, err) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "{program}: {}\n{out}{err}", output.status);
    Ok(out.into_owned())
}

/// Runs a program with `root` as its root folder.
fn run_in(root: &Path, command: &[&str]) -> Result<String> {
    let root = root.to_str().context("the path is not UTF-8")?;
    run("unshare", [support::namespaces::for_mounts()?, &["--root", root], command].concat())
}

/// This machine's architecture, as Debian names it.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    }
}

fn unpacked_archive() -> Result<(TempDir, PathBuf)> {
    let folder = TempDir::new()?;
    run(
        "tar",
        [
            OsStr::new("-xzf"),
            file(&format!("{VERSION}-linux-{}.tar.gz", architecture()))?.as_ref(),
            OsStr::new("-C"),
            folder.path().as_ref(),
        ],
    )?;
    let entries: Vec<PathBuf> = fs::read_dir(folder.path())?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    let [top] = &entries[..] else { anyhow::bail!("expected one folder in the archive, found {entries:?}") };
    let top = top.clone();
    Ok((folder, top))
}

#[test]
fn the_checksums_cover_every_other_file() -> Result<()> {
    let folder = release()?;
    let sums = fs::read_to_string(folder.join("SHA256SUMS"))?;
    let listed: BTreeSet<&str> = sums.lines().filter_map(|line| line.split_whitespace().nth(1)).collect();
    let names: BTreeSet<String> = fs::read_dir(&folder)?
        .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
        .filter(|name: &Result<String>| !matches!(name, Ok(name) if name == "SHA256SUMS"))
        .collect::<Result<_>>()?;
    ensure!(listed.iter().copied().eq(names.iter().map(String::as_str)), "{listed:?} {names:?}");
    run("sh", ["-c", "cd \"$1\" && sha256sum --check --strict SHA256SUMS", "sh", &folder.to_string_lossy()])?;
    Ok(())
}

#[test]
fn the_program_of_the_archive_runs_where_nothing_else_is_installed() -> Result<()> {
    let (_folder, top) = unpacked_archive()?;
    ensure!(run_in(&top, &["/bellwether", "--version"])? == format!("bellwether {VERSION}\n"));
    Ok(())
}

#[test]
fn every_command_has_a_manual_page() -> Result<()> {
    let (_folder, top) = unpacked_archive()?;
    let program = top.join("bellwether");
    let help = run(program.to_str().context("the path is not UTF-8")?, ["--help"])?;
    let commands = help.split_once("Commands:\n").context("the help does not list the commands")?.1;
    let commands = commands.lines().take_while(|line| !line.is_empty()).filter_map(|line| line.split(' ').nth(2));
    let mut pages = 0;
    for command in commands.filter(|command| !matches!(*command, "" | "help")) {
        let page = fs::read_to_string(top.join(format!("man/bellwether-{command}.1"))).context(command.to_owned())?;
        ensure!(page.contains(".SH DESCRIPTION"), "{command}: {page}");
        pages += 1;
    }
    ensure!(pages >= 6, "{help}");
    Ok(())
}

#[test]
fn bash_completes_flags() -> Result<()> {
    let (_folder, top) = unpacked_archive()?;
    let script = "source \"$1\" && COMP_WORDS=(bellwether run --lease-t) COMP_CWORD=2 && \
        _bellwether bellwether --lease-t run && echo \"${COMPREPLY[*]}\"";
    let completed = run("bash", ["-c", script, "bash", &top.join("completions/bellwether.bash").to_string_lossy()])?;
    ensure!(completed == "--lease-ttl\n", "{completed}");
    Ok(())
}

#[test]
fn the_debian_package_installs_upgrades_and_leaves_nothing_behind() -> Result<()> {
    let folder = TempDir::new()?;
    let root = folder.path();
    for part in ["var/lib/dpkg/info", "var/lib/dpkg/updates", "var/log", "etc"] {
        fs::create_dir_all(root.join(part))?;
    }
    for part in ["var/lib/dpkg/status", "var/lib/dpkg/available"] {
        fs::write(root.join(part), "")?;
    }
    let before = files_below(root)?;
    // The package's scripts run outside of the new root, which has no shell. With an empty /run they leave this machine's
    // systemd alone.
    let script = r#"mount -t tmpfs none /run && PATH=$PATH:/usr/sbin:/sbin exec dpkg "$@""#;
    let apart = [support::namespaces::for_mounts()?, &["sh", "-c", script, "sh"]].concat();
    let dpkg = |arguments: &[&str]| {
        let options = [&format!("--root={}", root.display()), "--force-script-chrootless"];
        run("unshare", apart.iter().chain(&options).chain(arguments))
    };
    let package = file(".deb")?;
    let package = package.to_str().context("the path is not UTF-8")?;
    dpkg(&["--install", package])?;

    ensure!(run_in(root, &["/usr/bin/bellwether", "--version"])? == format!("bellwether {VERSION}\n"));
    let users = fs::read_to_string(root.join("etc/passwd")).context("the service's user was created")?;
    ensure!(users.contains("bellwether:"), "{users}");
    let settings = root.join("etc/bellwether/bellwether.env");
    fs::write(&settings, "BELLWETHER_ELECTION=web\n")?;
    dpkg(&["--install", package])?;
    ensure!(fs::read_to_string(&settings)? == "BELLWETHER_ELECTION=web\n", "an upgrade keeps the settings");

    fs::create_dir(root.join("var/lib/bellwether"))?;
    fs::write(root.join("var/lib/bellwether/default.web.json"), "")?;
    dpkg(&["--purge", "bellwether"])?;
    // Debian's packages leave the system's users, so that a file of theirs never belongs to another user later.
    let users = [".pwd.lock", "group", "gshadow", "passwd", "shadow"].map(|name| Path::new("etc").join(name));
    let stays =
        |path: &PathBuf| path.starts_with("var/lib/dpkg") || path.starts_with("var/log") || users.contains(path);
    let left: Vec<_> = files_below(root)?.difference(&before).filter(|path| !stays(path)).cloned().collect();
    ensure!(left.is_empty(), "{left:?}");
    Ok(())
}

fn files_below(root: &Path) -> Result<BTreeSet<PathBuf>> {
    let listed = run(
        "find",
        [root.as_os_str(), OsStr::new("-type"), OsStr::new("f"), OsStr::new("-printf"), OsStr::new("%P\\n")],
    )?;
    Ok(listed.lines().map(PathBuf::from).collect())
}

#[test]
fn the_packed_chart_renders_like_the_chart_in_the_repository() -> Result<()> {
    let helm = PathBuf::from(
        std::env::var_os("BELLWETHER_HELM_BIN").context("BELLWETHER_HELM_BIN must name the folder of helm-4")?,
    );
    let helm = helm.join("helm-4");
    let helm = helm.to_str().context("the path is not UTF-8")?;
    let render = |chart: &OsStr| {
        run(helm, ["template".as_ref(), "demo".as_ref(), chart, "--set".as_ref(), "lock.kind=lease".as_ref()])
    };
    let packed = render(file(&format!("bellwether-{VERSION}.tgz"))?.as_ref())?;
    ensure!(packed == render(concat!(env!("CARGO_MANIFEST_DIR"), "/charts/bellwether").as_ref())?);
    ensure!(packed.contains(&format!("bellwether:{VERSION}")), "{packed}");
    Ok(())
}

#[test]
fn the_sbom_lists_every_crate_in_the_program() -> Result<()> {
    let sbom: serde_json::Value = serde_json::from_slice(&fs::read(file(".cdx.json")?)?)?;
    ensure!(sbom["bomFormat"] == "CycloneDX", "{sbom}");
    let components = sbom["components"].as_array().context("the SBOM has no components")?;
    let text = |value: &serde_json::Value| value.as_str().unwrap_or_default().to_owned();
    let listed: BTreeSet<_> = components.iter().map(|each| (text(&each["name"]), text(&each["version"]))).collect();
    let tree = run(
        env!("CARGO"),
        [
            "tree",
            "--locked",
            "--offline",
            "--package",
            "bellwether",
            "--edges",
            "normal",
            "--prefix",
            "none",
            "--format",
            "{p}",
        ],
    )?;
    let crates: BTreeSet<_> = tree
        .lines()
        .filter_map(|line| line.split_once(" v"))
        .filter(|(name, _)| *name != "bellwether")
        .map(|(name, rest)| (name.to_owned(), rest.split(' ').next().unwrap_or_default().to_owned()))
        .collect();
    let missing: Vec<_> = crates.difference(&listed).collect();
    ensure!(crates.len() > 100 && missing.is_empty(), "{missing:?}");
    Ok(())
}
