//! `bellwether once` on one machine, with and without a sidecar.

use anyhow::Result;
use support::group::NEVER_EXPIRES;
use support::sidecar::LockStore;
use support::{Sidecar, each, finish};

use crate::fixture::once;

#[test]
fn one_of_many_racing_starts_runs_the_job() -> Result<()> {
    let store = LockStore::file()?;
    let (sidecar, _) = Sidecar::start_leader(&store.sidecar("one").with(&NEVER_EXPIRES))?;
    let direct = [&store.arguments()[..], &["--election", "test"]].concat();
    let through_api = ["--api", &format!("http://{}", sidecar.http())];
    let start = |target: &[&str]| {
        let mut command = once(&["report", "--every", "1d", "--lease-ttl", "5m"]);
        command.args(target).args(["--", "/bin/sh", "-c", "echo >>book"]).current_dir(store.folder());
        assert_eq!(finish(command)?, (0, String::new(), String::new()));
        Ok(())
    };
    each([&direct[..], &through_api].repeat(6), start)?;
    assert_eq!(store.book().len(), 1);
    assert_eq!(sidecar.request("GET", "/once", &[])?.json()["jobs"][0]["state"], "ended");

    assert_eq!(finish(once(&[&["report", "--forget"], &direct[..]].concat()))?.0, 0);
    start(&direct)?;
    assert_eq!(store.book().len(), 2);
    Ok(())
}
