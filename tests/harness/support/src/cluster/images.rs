//! Images for the nodes, made of programs on this machine: nothing is pulled.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::etcd::etcd_binary;
use crate::kubernetes::node_binary;
use crate::tools;

/// Writes an archive out of a folder.
const ARCHIVER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scripts/image-archive.sh");

/// The image of the container that holds a pod's network.
pub(super) const SANDBOX_IMAGE: &str = "pause:1";

/// The image of the chart's trial etcd.
pub(super) const ETCD_IMAGE: &str = "quay.io/coreos/etcd:v3.5.32";

/// An image in an archive.
#[derive(Clone, Debug)]
pub struct Image(PathBuf);

impl Image {
    /// All images that the chart installs with its default values, under the names that it uses. The sidecar's image has
    /// the files of the folder that `BELLWETHER_IMAGE` names, or else the program that the tests use. `version` is its
    /// tag. `bellwether:released` is the latest release, if `BELLWETHER_RELEASED` names its folder.
    pub fn all(folder: &Path, version: &str) -> Result<Vec<Self>> {
        let tag = format!("bellwether:{version}");
        let sidecar = match env::var_os("BELLWETHER_IMAGE") {
            Some(files) => Self::write(folder, &tag, Path::new(&files), None)?,
            None => Self::of_sidecar(folder, &tag, &built_sidecar()?)?,
        };
        let shell = node_binary("busybox")?;
        // The shell has all its tools built in.
        let mut programs = ["bin/sh", "bin/busybox", "bin/wget"].map(|place| (&*shell, place)).to_vec();
        // `exec.container` runs the sidecar's program in this image, and only a release build is static.
        let libraries = libraries_of(&built_sidecar()?)?;
        programs.extend(libraries.iter().map(|(library, place)| (Path::new(library), place.as_str())));
        let busybox = Self::of_programs(folder, "busybox:1.37", &programs, r#"{"Cmd": ["sh"]}"#)?;
        let forever = r#"{"Entrypoint": ["/busybox", "sleep", "infinity"]}"#;
        let sandbox = Self::of_programs(folder, SANDBOX_IMAGE, &[(&shell, "busybox")], forever)?;
        let etcd = [(&*etcd_binary()?, "usr/local/bin/etcd")];
        let etcd = Self::of_programs(folder, ETCD_IMAGE, &etcd, "{}")?;
        let mut all = vec![sidecar, busybox, sandbox, etcd];
        if let Some(released) = crate::released::program() {
            all.push(Self::of_sidecar(folder, "bellwether:released", &released)?);
        }
        Ok(all)
    }

    pub(super) fn archive(&self) -> &Path {
        &self.0
    }

    fn of_sidecar(folder: &Path, name: &str, program: &Path) -> Result<Self> {
        let root = root_with(folder, name, &[(program, "bellwether")])?;
        // Most of a debug build is information for debuggers.
        tools::run(&tools::program("strip")?, &[root.join("bellwether")], "")?;
        Self::write(folder, name, &root, None)
    }

    fn of_programs(folder: &Path, name: &str, programs: &[(&Path, &str)], config: &str) -> Result<Self> {
        Self::write(folder, name, &root_with(folder, name, programs)?, Some(config))
    }

    /// `config` is a JSON object that says how the image is run. Without it, the image is run like the sidecar's.
    fn write(folder: &Path, name: &str, root: &Path, config: Option<&str>) -> Result<Self> {
        let archive = folder.join(format!("{}.tar", name.replace(['/', ':'], "_")));
        let mut command = Command::new(ARCHIVER);
        command.args([name, env::consts::ARCH]).arg(root).arg(&archive).args(config);
        tools::run_command(command, "")?;
        Ok(Self(archive))
    }
}

/// The sidecar that cargo has built next to this program, which is in `examples/`.
fn built_sidecar() -> Result<PathBuf> {
    let this = env::current_exe()?;
    let folder = this.parent().and_then(Path::parent).context("this program has no folder above its own")?;
    Ok(folder.join("bellwether"))
}

/// Writes the files of an image: each program at its place, and the libraries that it loads.
fn root_with(folder: &Path, name: &str, programs: &[(&Path, &str)]) -> Result<PathBuf> {
    let root = folder.join(name.replace(['/', ':'], "_"));
    let copy = |from: &Path, place: &str| -> Result<()> {
        let place = root.join(place);
        fs::create_dir_all(place.parent().context("the file has no parent folder")?)?;
        fs::copy(from, place).with_context(|| format!("cannot copy {}", from.display()))?;
        Ok(())
    };
    for (program, place) in programs {
        copy(program, place)?;
        for (library, place) in libraries_of(program)? {
            copy(Path::new(&library), &place)?;
        }
    }
    Ok(root)
}

/// The libraries that a program loads when it starts, each with its place in an image. A statically linked program has
/// none, and `ldd` then fails.
fn libraries_of(program: &Path) -> Result<Vec<(String, String)>> {
    let listed = Command::new("ldd").arg(program).output().context("cannot run ldd")?;
    let listed = String::from_utf8(listed.stdout)?;
    let library = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        // An image has no ld.so.cache, so its loader would miss the library of a compiler in /opt.
        [name, "=>", path, _address] if !name.starts_with('/') => Some((path.to_owned(), format!("usr/lib/{name}"))),
        [loader, ..] => Some((loader.to_owned(), loader.strip_prefix('/')?.to_owned())),
        [] => None,
    };
    Ok(listed.lines().filter_map(library).collect())
}
