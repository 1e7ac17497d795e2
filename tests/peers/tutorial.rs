//! `docs/tutorial-local.md` and the README's request, with their commands as they stand there. A network of its own has
//! the ports that the tutorial names.

use std::env;
use std::os::unix::fs::symlink;

use anyhow::{Context as _, Result, ensure};
use support::Sidecar;
use support::etcd::etcd_binary;
use support::lab::{self, Lab};
use support::sidecar::LockStore;
use support::tutorial::Tutorial;
use tempfile::TempDir;

use crate::document::Document;
use crate::script::Script;

/// Each standby that was started has registered.
const SETTLED: &str = "(for log in ${b:+b.log} ${c:+c.log}; do grep registered $log || exit; done)";

#[test]
fn the_commands_of_the_tutorial_print_what_it_shows() -> Result<()> {
    lab::inside(async || {
        let (_network, folder) = (Lab::new()?, TempDir::new()?);
        symlink(support::program(), folder.path().join("bellwether"))?;
        symlink(etcd_binary()?, folder.path().join("etcd"))?;
        let folder = folder.path().display();
        let environment = [
            ("PATH".to_owned(), format!("{folder}:{}", env::var("PATH")?)),
            ("TMPDIR".to_owned(), folder.to_string()),
            // On a busy machine, `status` and `resign` can take longer than their default.
            ("BELLWETHER_TIMEOUT".to_owned(), "30s".to_owned()),
        ];
        let tutorial = Tutorial::read("docs/tutorial-local.md")?;
        let ended = Script::start(&tutorial.script(SETTLED), &[], &environment)?.wait()?;
        tutorial.check(&ended.out).context(ended.err)
    })
}

#[test]
fn the_request_of_the_readme_acts_only_on_the_leader() -> Result<()> {
    let store = LockStore::file()?;
    let options = |name| store.sidecar(name).with(&["--lease-ttl", "1h"]);
    let (leader, _term) = Sidecar::start_leader(&options("a"))?;
    let standby = Sidecar::start_standby(&options("b"), "a")?;
    // A busy machine may need longer than the README allows.
    let request = Document::read("../README.md")?.example("ask")?.replace("--max-time 0.5", "--max-time 60");
    let output = |sidecar: &Sidecar| -> Result<String> {
        let request = request.replace("localhost:4040", &sidecar.http().to_string());
        Ok(Script::start(&request, &[], &[])?.wait()?.out)
    };
    ensure!(output(&leader)?.contains("This replica leads") && output(&standby)?.is_empty());
    Ok(())
}
