//! The disk with the state folder becomes full while the sidecar leads.

use anyhow::{Context as _, Result, ensure};
use nix::mount::{MsFlags, mount};
use support::Lab;
use support::lab::inside;

use super::{StateFolder, leader_in};
use crate::fixture::VALID_UNTIL_LEASE_END;

/// The log line for a state that cannot be written.
const LINE: &str = "the state cannot be written";

/// The old state file must stay as it was, so that the next process reads nothing wrong.
#[test]
fn a_leader_whose_state_folder_is_full_leads_on_and_says_so_once() -> Result<()> {
    inside(async || {
        let _loopback = Lab::new()?;
        let root = tempfile::tempdir()?;
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount(Some("tmpfs"), root.path(), Some("tmpfs"), flags, Some("size=1m,mode=0700"))
            .context("cannot mount a small disk")?;
        let folder = StateFolder { root };
        let (_etcd, mut group, folder, before) = leader_in(folder, &VALID_UNTIL_LEASE_END).await?;
        let mut filler = std::fs::File::create(folder.path().join("filler"))?;
        // Writes until no room is left. So this error is expected.
        std::io::copy(&mut std::io::repeat(0), &mut filler).err().context("the disk did not become full")?;
        let written = folder.state();
        group.wait_for_log("leader", LINE)?;
        group.wait_for_renewals("leader", 4)?;
        let lines = group.sidecar("leader")?.log().iter().filter(|line| line.contains(LINE)).count();
        ensure!(lines == 1, "the failure was logged {lines} times");
        group.has_led_since(&before)?;
        ensure!(folder.state() == written, "the state file has changed");
        group.end()?;
        Ok(())
    })
}
