//! Shells, cron and services on one machine. Each process has a mount namespace, so that `/tmp`, `/var/tmp` and
//! `/var/lib` are the test's own folders, and a user namespace, in which it is root.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::thread;

use anyhow::Result;
use support::{Sidecar, SidecarOptions, released};

use crate::fixture::{Election, LONG_LEASE, run, sidecar};

const UNIT: &str = include_str!("../../packaging/systemd/bellwether.service");
/// The name that systemd gives to the folder of `PrivateTmp=`.
const PRIVATE_TMP: &str = "systemd-private-0a1b-bellwether.service-Xy12/tmp";

/// Writes a script that runs the shell commands `first`, and then the program, with this folder as its `/tmp`.
fn program(election: &Election, name: &str, tmp: &str, first: &str) -> Result<String> {
    version(election, support::program(), name, tmp, first)
}

/// The same for this binary.
fn version(election: &Election, binary: &str, name: &str, tmp: &str, first: &str) -> Result<String> {
    let [script, tmp, var] = [name, tmp, "var"].map(|name| election.path(name));
    for folder in [&tmp, &election.path("var/lib"), &election.path("var/tmp")] {
        fs::create_dir_all(folder)?;
    }
    // The test's folder may be below either of the two, so the shell enters it first.
    let mounts = format!("cd \"{var}\"; mount --bind \"{tmp}\" /tmp; mount --no-canonicalize --bind . /var; cd /");
    write_script(&script, binary, &format!("{mounts}; {first}\nexec /proc/self/fd/3 \"$@\""))?;
    Ok(script)
}

/// The script runs the shell commands `inside` in new namespaces. They find the program in `/proc/self/fd/3`,
/// because its path may be covered there, or lead through the home of another user.
fn write_script(script: &str, binary: &str, inside: &str) -> Result<()> {
    let namespaces = support::namespaces::with_own_users()?.join(" ");
    fs::write(script, format!("#!/bin/sh\nexec unshare {namespaces} sh -ec '{inside}' sh \"$@\" 3<'{binary}'\n"))?;
    Ok(fs::set_permissions(script, Permissions::from_mode(0o755))?)
}

/// The output of a sidecar that must not start.
fn refusal(options: &SidecarOptions) -> Result<String> {
    match Sidecar::start(options) {
        // It listens for a moment before it opens the folder.
        Ok(mut sidecar) => sidecar.wait_exit().map(|_| sidecar.log_tail()),
        Err(error) => Ok(error.to_string()),
    }
}

#[test]
fn the_default_folder_ignores_the_environment_and_is_refused_in_a_private_tmp() -> Result<()> {
    let election = Election::new()?;
    let shell = program(&election, "shell", "tmp", "export TMPDIR=/var/lib XDG_RUNTIME_DIR=/var/lib")?;
    let (one, _) = Sidecar::start_leader(&sidecar(shell, "shell").with(&LONG_LEASE))?;
    one.wait_for_log("/tmp/bellwether-0/default.test.json")?;
    Sidecar::start_standby(&sidecar(program(&election, "cron", "tmp", "unset TMPDIR")?, "cron"), "shell")?;
    let said = refusal(&sidecar(program(&election, "service", PRIVATE_TMP, "")?, "service"))?;
    assert!(said.contains("is visible only to this service"), "{said}");
    Ok(())
}

#[test]
fn a_shell_and_cron_join_the_packaged_service_or_are_refused() -> Result<()> {
    let election = Election::new()?;
    let mut service = sidecar(program(&election, "service", PRIVATE_TMP, "umask 077")?, "service").with(&LONG_LEASE);
    for (name, value) in UNIT.lines().filter_map(|line| line.strip_prefix("Environment=")?.split_once('=')) {
        service = service.with_env(name, &value.replace("%t", "/tmp").replace("%S", "/var/lib"));
    }
    let (mut service, _) = Sidecar::start_leader(&service)?;
    for file in fs::read_dir(election.path("var/lib/bellwether"))? {
        let mode = file?.metadata().map_or(0o644, |about| about.permissions().mode());
        assert_eq!(mode & 0o777, 0o644, "other users can read it");
    }

    let (shell, advice) = (program(&election, "shell", "tmp", "")?, "set --lock-dir /var/lib/bellwether");
    assert!(refusal(&sidecar(&shell, "shell"))?.contains(advice));
    let job = ["once", "report", "--every", "1d", "--lock", "file", "--namespace", "default", "--election", "test"];
    let cron = |flags: &[&str]| run(&shell, &[&job, flags, &["--", "/bin/true"]].concat());
    let (code, said) = cron(&["--wait", "1s"])?;
    assert!(code == Some(75) && said.contains(advice), "{said}");

    let folder = ["--lock-dir", "/var/lib/bellwether"];
    assert_eq!(cron(&folder)?, (Some(0), String::new()));
    assert_eq!(service.request("GET", "/once", &[])?.json()["jobs"][0]["job"], "report");
    let two = Sidecar::start_standby(&sidecar(&shell, "shell").with(&folder), "service")?;
    service.kill9()?;
    two.wait_until_leading()?;
    Ok(())
}

#[test]
fn without_inotify_a_standby_says_why_it_polls_and_still_notices_a_death() -> Result<()> {
    let election = Election::new()?;
    // This limit belongs to the user namespace of the process.
    let limited = program(&election, "limited", "tmp", "echo 0 >/proc/sys/user/max_inotify_instances")?;
    let (mut one, _) = Sidecar::start_leader(&sidecar(&limited, "one").with(&LONG_LEASE))?;
    let two = Sidecar::start_standby(&sidecar(&limited, "two").with(&LONG_LEASE), "one")?;
    assert!(two.wait_for_log("read the lock every second")?.contains("fs.inotify.max_user_instances"));
    one.kill9()?;
    two.wait_until_leading()?;
    Ok(())
}

#[test]
fn in_a_read_only_container_the_error_asks_for_a_volume() -> Result<()> {
    let election = Election::new()?;
    let said = refusal(&sidecar(program(&election, "container", "tmp", "mount -t tmpfs -o ro none /tmp")?, "one"))?;
    assert!(said.contains("Read-only file system") && said.contains("a volume that all replicas mount"), "{said}");
    Ok(())
}

#[test]
fn a_job_without_its_lock_dir_is_refused_if_only_jobs_use_the_folder_of_the_service() -> Result<()> {
    let election = Election::new()?;
    let shell = program(&election, "shell", "tmp", "")?;
    let cron = |name, flags: &[&str]| {
        let job = ["once", "report", "--every", "1d", "--lock", "file", "--namespace", "default", "--election", name];
        run(&shell, &[&job, flags, &["--", "/bin/true"]].concat())
    };
    assert_eq!(cron("test", &["--lock-dir", "/var/lib/bellwether"])?, (Some(0), String::new()));
    let (code, said) = cron("test", &["--wait", "1s"])?;
    assert!(code == Some(75) && said.contains("set --lock-dir /var/lib/bellwether"), "{said}");
    assert_eq!(cron("other", &[])?, (Some(0), String::new()));
    Ok(())
}

#[test]
fn a_lock_without_its_lock_dir_is_refused_if_only_locks_use_the_folder_of_the_service() -> Result<()> {
    let election = Election::new()?;
    let shell = program(&election, "shell", "tmp", "")?;
    let lock = |name, flags: &[&str]| {
        let lock = ["lock", "migrate", "--lock", "file", "--namespace", "default", "--election", name];
        run(&shell, &[&lock, flags, &["--", "/bin/true"]].concat())
    };
    assert_eq!(lock("test", &["--lock-dir", "/var/lib/bellwether"])?, (Some(0), String::new()));
    let (code, said) = lock("test", &[])?;
    assert!(code == Some(64) && said.contains("set --lock-dir /var/lib/bellwether"), "{said}");
    assert_eq!(lock("other", &[])?, (Some(0), String::new()));
    Ok(())
}

/// The flags of an election in the default folder.
const DEFAULT_FOLDER: [&str; 6] = ["--lock", "file", "--namespace", "default", "--election", "test"];

/// Starts a daily job, which prints `ran`.
fn daily_job(program: &str, name: &str, flags: &[&str]) -> Result<(Option<i32>, String)> {
    let job = ["once", name, "--every", "1d", "--lease-ttl", "5m"];
    run(program, &[&job[..], &DEFAULT_FOLDER, flags, &["--", "/bin/echo", "ran"]].concat())
}

/// Whether that start runs the job. It must not fail.
fn runs(program: &str, name: &str) -> Result<bool> {
    let (code, said) = daily_job(program, name, &[])?;
    assert!(code == Some(0) && ["", "ran\n"].contains(&said.as_str()), "{code:?}: {said}");
    Ok(!said.is_empty())
}

fn reboot(election: &Election) -> Result<()> {
    Ok(fs::remove_dir_all(election.path("tmp/bellwether-0"))?)
}

#[test]
fn the_record_of_a_job_in_the_default_folder_survives_a_reboot_until_it_is_forgotten() -> Result<()> {
    let election = Election::new()?;
    let cron = program(&election, "cron", "tmp", "")?;
    let shell = program(&election, "shell", "tmp", "export HOME=/nonexistent TMPDIR=/var/lib")?;
    assert!(runs(&cron, "report")?);
    reboot(&election)?;
    let (_, status) = run(&shell, &[&["status", "--from", "store", "--timeout", "1m"][..], &DEFAULT_FOLDER].concat())?;
    assert!(status.contains("report") && status.contains("exit code 0"), "{status}");
    let (sidecar, _) = Sidecar::start_leader(&sidecar(&shell, "shell").with(&LONG_LEASE))?;
    assert_eq!(sidecar.request("GET", "/once", &[])?.json()["jobs"][0]["exit_code"], 0);
    drop(sidecar);
    assert!(!runs(&shell, "report")?);

    reboot(&election)?;
    assert_eq!(run(&shell, &[&["once", "report", "--forget"][..], &DEFAULT_FOLDER].concat())?.0, Some(0));
    assert!(runs(&cron, "report")?);
    Ok(())
}

const SMALL_DISK: &str = "mount -t tmpfs -o size=64k none /var/tmp";
const FILL_DISK: &str = "cat /dev/zero >/var/tmp/full 2>/dev/null || true";

#[test]
fn a_job_whose_record_can_get_no_copy_is_refused_without_using_up_its_run() -> Result<()> {
    for (fault, cause) in [
        ("mkdir -p -m 777 /var/tmp/bellwether-0".to_owned(), "can be written by other users"),
        (format!("mkdir -p -m 700 /var/tmp/bellwether-0; {FILL_DISK}"), "No space left"),
    ] {
        let election = Election::new()?;
        let cron = program(&election, "cron", "tmp", &format!("{SMALL_DISK}; {fault}"))?;
        let names_cause = |said: &str| said.contains("/var/tmp/bellwether-0") && said.contains(cause);
        let (code, said) = daily_job(&cron, "report", &["--wait", "1s"])?;
        assert!(code == Some(75) && names_cause(&said) && !said.contains("ran\n"), "{said}");
        let (code, said) = run(&cron, &[&["check"][..], &DEFAULT_FOLDER].concat())?;
        assert!(code == Some(0) && names_cause(&said), "{code:?}: {said}");
        assert!(runs(&program(&election, "cron", "tmp", "")?, "report")?, "{cause}");
    }
    Ok(())
}

#[test]
fn a_run_ends_as_usual_if_the_disk_of_the_copies_fills_up_meanwhile() -> Result<()> {
    let election = Election::new()?;
    let cron = program(&election, "cron", "tmp", SMALL_DISK)?;
    let job = [&["once", "report", "--every", "1d"][..], &DEFAULT_FOLDER, &["--", "/bin/sh", "-c", FILL_DISK]];
    let (code, said) = run(&cron, &job.concat())?;
    assert!(code == Some(0) && said.contains("no current copy") && said.contains("No space left"), "{code:?}: {said}");
    let (_, said) = daily_job(&program(&election, "cron", "tmp", "")?, "report", &[])?;
    assert!(said.contains("was not started") && said.contains("with exit code 0"), "{said}");
    Ok(())
}

#[test]
fn a_job_does_not_count_as_forgotten_while_an_outdated_copy_remains() -> Result<()> {
    let election = Election::new()?;
    let cron = program(&election, "cron", "tmp", "")?;
    assert!(runs(&cron, "report")?);
    let outdate = "for copy in /var/tmp/bellwether-0/*report*; do echo >>$copy; done";
    let without_space = program(&election, "shell", "tmp", &format!("{outdate}; trap \"\" XFSZ; ulimit -f 0"))?;
    let forget = [&["once", "report", "--forget", "--wait", "1s"][..], &DEFAULT_FOLDER].concat();
    let (code, said) = run(&without_space, &forget)?;
    assert!(code != Some(0) && said.contains("/var/tmp/bellwether-0"), "{code:?}: {said}");
    assert_eq!(run(&cron, &forget)?.0, Some(0));
    assert!(runs(&cron, "report")?);
    Ok(())
}

mod slow {
    use super::*;

    #[test]
    fn the_released_program_shares_the_jobs_of_the_default_folder() -> Result<()> {
        let Some(released) = released::program() else { return support::skip(released::MISSING) };
        let election = Election::new()?;
        let old = version(&election, &released.to_string_lossy(), "old", "tmp", "")?;
        let new = program(&election, "new", "tmp", "")?;
        assert!(runs(&old, "update")? && !runs(&new, "update")?);
        assert!(runs(&new, "rollback")? && !runs(&old, "rollback")?);
        let ran = thread::scope(|threads| {
            let starts: Vec<_> =
                [&old, &new].repeat(4).into_iter().map(|it| threads.spawn(|| runs(it, "race"))).collect();
            starts.into_iter().map(|start| start.join().expect("a start does not panic")).collect::<Result<Vec<_>>>()
        })?;
        assert_eq!(ran.into_iter().filter(|ran| *ran).count(), 1);

        reboot(&election)?;
        for job in ["update", "rollback"] {
            assert!(!runs(&new, job)? && !runs(&old, job)?, "{job}");
        }
        Ok(())
    }
}

/// Writes a script that runs the program with a root folder of its own, and with a volume at `/volume`.
fn container(election: &Election) -> Result<String> {
    let (script, root) = (election.path("container"), election.path("root"));
    for folder in ["tmp", "volume"] {
        fs::create_dir_all(format!("{root}/{folder}"))?;
    }
    let inside = format!(
        "mount --bind \"{root}\" \"{root}\"; cd \"{root}\"; mount --bind volume volume
         for name in bin dev lib lib64 proc usr; do
           if [ -e /$name ]; then mkdir -p $name; mount --rbind /$name $name; fi
         done
         exec /usr/sbin/chroot . /proc/self/fd/3 \"$@\""
    );
    write_script(&script, support::program(), &inside)?;
    Ok(script)
}

#[test]
fn in_a_container_a_folder_that_is_on_no_volume_gets_a_warning() -> Result<()> {
    const WARNING: &str = "is on no volume";
    let election = Election::new()?;
    let container = container(&election)?;
    let job = ["once", "report", "--every", "1d", "--again", "--lock", "file", "--election", "test"];
    for (flags, warnings) in [
        (&[][..], [true, true]),
        (&["--lock-dir", "/locks"], [true, false]),
        (&["--lock-dir", "/volume/locks"], [false, false]),
    ] {
        for is_warned in warnings {
            let (code, said) = run(&container, &[&job, flags, &["--", "/bin/true"]].concat())?;
            assert_eq!((code, said.contains(WARNING)), (Some(0), is_warned), "{flags:?}: {said}");
        }
        let (one, _) = Sidecar::start_leader(&sidecar(&container, "one").with(flags))?;
        one.wait_for_log("/leader responds with 200")?;
        assert_eq!(one.log_tail().contains(WARNING), warnings[0], "{flags:?}: {}", one.log_tail());
    }
    Ok(())
}
