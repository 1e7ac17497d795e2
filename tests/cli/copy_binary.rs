//! `bellwether copy-binary`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use anyhow::Result;
use tempfile::TempDir;

use crate::program::say;

#[test]
fn every_user_may_run_the_copy_and_it_can_be_replaced_while_it_runs() -> Result<()> {
    let folder = TempDir::new()?;
    let script = r#"umask 077 && "$0" copy-binary . && ./bellwether copy-binary . && ./bellwether --version"#;
    let output = Command::new("sh").args(["-c", script, support::program()]).current_dir(&folder).output()?;
    assert!(output.status.success(), "{output:?}");
    assert_eq!(folder.path().join("bellwether").metadata()?.permissions().mode() & 0o7777, 0o755);
    assert_eq!(fs::read_dir(&folder)?.count(), 1);
    Ok(())
}

#[test]
fn a_failed_copy_names_its_cause_and_leaves_nothing() -> Result<()> {
    let folder = TempDir::new()?;
    fs::create_dir(folder.path().join("bellwether"))?;
    for (directory, cause) in [("missing", "No such file"), (".", "Is a directory")] {
        let said = say(&["copy-binary", &folder.path().join(directory).to_string_lossy()]);
        assert!(said.code == Some(75) && said.err.contains(cause), "{said:?}");
    }
    assert_eq!(fs::read_dir(&folder)?.count(), 1);
    Ok(())
}
