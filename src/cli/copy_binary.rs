//! `bellwether copy-binary`: copies this program into a directory, because its image has no `cp`.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use bellwether_process::input::printable;

use super::exit::Exit;
use super::output::{fail, print};

/// Exit codes and an example, below the flags.
pub const AFTER_HELP: &str = "\
Exit codes:
  0   The binary was copied.
  64  The command line is invalid.
  75  The binary could not be copied. An earlier copy is unchanged.

Examples:
  bellwether copy-binary /shared";

/// Another container runs the copy, as any user.
const MODE: u32 = 0o755;

/// The command line of `bellwether copy-binary`.
#[derive(clap::Args, Clone, Debug)]
pub struct CopyBinaryFlags {
    /// An existing directory, in which the file bellwether is created or replaced
    directory: PathBuf,
}

pub fn run(flags: &CopyBinaryFlags) -> Exit {
    let program = match File::open("/proc/self/exe") {
        Ok(program) => program,
        Err(error) => return fail(Exit::CannotStart, format!("cannot read /proc/self/exe: {error}; mount /proc")),
    };
    let target = flags.directory.join("bellwether");
    let path = target.to_string_lossy();
    let shown = printable(&path);
    if let Err(error) = replace(&target, program) {
        let fix = "name an existing directory that this user can write to, such as an emptyDir volume";
        return fail(Exit::CannotStart, format!("cannot write {shown}: {error}; {fix}"));
    }
    print(&format!("copied bellwether {} to {shown}\n", env!("CARGO_PKG_VERSION")));
    Exit::Done
}

/// A rename never leaves half a program, and also replaces a copy that is running.
fn replace(target: &Path, mut content: File) -> io::Result<()> {
    let partial = target.with_extension(format!("{}.partial", std::process::id()));
    // A killed attempt of the same container had the same process id.
    fs::remove_file(&partial).ok();
    let written = File::create_new(&partial).and_then(|mut file| {
        io::copy(&mut content, &mut file)?;
        file.set_permissions(Permissions::from_mode(MODE))?;
        file.sync_all()
    });
    written.and_then(|()| fs::rename(&partial, target)).inspect_err(|_| drop(fs::remove_file(&partial)))
}
