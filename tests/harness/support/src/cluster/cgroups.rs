//! Control groups, in which the kernel counts what the pods use. They are separate from those of the machine's own
//! programs.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process;
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};

use crate::moment::Moment;
use crate::wait_for;

const ROOT: &str = "/sys/fs/cgroup";
/// The id of the process that has created the group follows.
const PREFIX: &str = "bellwether-";
/// The variable that tells the processes inside the name of the groups.
const NAME: &str = "BELLWETHER_CLUSTER_CGROUPS";
/// The kernel releases a group some milliseconds after its last process has ended.
const REMOVE_DEADLINE: Duration = Duration::from_secs(10);
/// Pods cannot run without these. A kubelet also demands `cpuset` and `hugetlb`, if the top group has them.
const NEEDED_CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];
/// The group to which a container's own processes move. Docker in Docker uses the same name.
const CONTAINER_PROCESSES: &str = "init";

/// One group in every hierarchy of the machine. Dropping the value that has created it removes it, after its processes
/// have ended.
#[derive(Debug)]
pub struct Cgroups {
    name: String,
    is_mine: bool,
}

impl Cgroups {
    /// Creates them, or finds those that the outer process has created.
    ///
    /// # Errors
    /// When they cannot be written: this needs root.
    pub fn new() -> Result<Self> {
        if let Ok(name) = env::var(NAME) {
            return Ok(Self { name, is_mine: false });
        }
        remove_abandoned()?;
        let groups = Self { name: format!("{PREFIX}{}", process::id()), is_mine: true };
        groups.folders()?.iter().try_for_each(fs::create_dir).context("cannot make a control group")?;
        if is_version_2() {
            empty_top_of_container()?;
            hand_controllers_down(Path::new(ROOT))?;
            hand_controllers_down(&Path::new(ROOT).join(&groups.name))?;
        }
        Ok(groups)
    }

    /// The variable with which they are found.
    #[must_use]
    pub fn variable(&self) -> (&'static str, &str) {
        (NAME, &self.name)
    }

    /// The group of one node's pods, as its kubelet names it.
    pub(super) fn of_node(&self, node: &str) -> Result<String> {
        self.folders()?.iter().try_for_each(|folder| fs::create_dir(folder.join(node)))?;
        Ok(format!("/{}/{node}", self.name))
    }

    fn folders(&self) -> Result<Vec<PathBuf>> {
        Ok(hierarchies()?.into_iter().map(|hierarchy| hierarchy.join(&self.name)).collect())
    }
}

impl Drop for Cgroups {
    fn drop(&mut self) {
        let deadline = Moment::now().after(REMOVE_DEADLINE);
        for folder in self.folders().into_iter().flatten().filter(|_| self.is_mine) {
            while remove(&folder).is_err() && !deadline.passed() {
                thread::sleep(Duration::from_millis(10));
            }
        }
    }
}

fn is_version_2() -> bool {
    Path::new(ROOT).join("cgroup.controllers").exists()
}

/// In version 2 a group has only the controllers that its parent hands down. A kubelet checks that its group has them,
/// and hands them further down itself. They stay on in the top group, where others may have begun to use them.
fn hand_controllers_down(group: &Path) -> Result<()> {
    let controllers = fs::read_to_string(group.join("cgroup.controllers"))?;
    let controllers: Vec<&str> = controllers.split_whitespace().collect();
    for needed in NEEDED_CONTROLLERS {
        ensure!(
            controllers.contains(&needed),
            "{} has no controller {needed}: turn it on in the kernel, or delegate it to this container",
            group.display()
        );
    }
    let (file, all) = (group.join("cgroup.subtree_control"), format!("+{}", controllers.join(" +")));
    fs::write(&file, &all).with_context(|| format!("cannot write {all} to {}", file.display()))
}

/// A group with processes cannot hand controllers down, unless it is the machine's top group, which has no type. So the
/// processes of a container move one group down. The container's limits still hold there.
fn empty_top_of_container() -> Result<()> {
    let top = Path::new(ROOT);
    if !top.join("cgroup.type").exists() {
        return Ok(());
    }
    let below = top.join(CONTAINER_PROCESSES);
    wait_for(&format!("the processes of {ROOT} have moved to {}", below.display()), || {
        let processes = fs::read_to_string(top.join("cgroup.procs"))?;
        for process in processes.lines() {
            fs::create_dir_all(&below)?;
            // This fails for a process that has just exited.
            fs::write(below.join("cgroup.procs"), process).ok();
        }
        Ok(processes.is_empty())
    })
}

/// Version 2 has one hierarchy. Version 1 has one for each kind of resource.
fn hierarchies() -> Result<Vec<PathBuf>> {
    if is_version_2() {
        return Ok(vec![ROOT.into()]);
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(ROOT).with_context(|| format!("no control groups in {ROOT}"))? {
        let entry = entry?;
        // Links are second names of the same hierarchies.
        if entry.file_type()?.is_dir() && entry.path().join("cgroup.procs").exists() {
            found.push(entry.path());
        }
    }
    ensure!(!found.is_empty(), "no control groups in {ROOT}");
    Ok(found)
}

/// Removes the groups of processes that were killed before they could do it.
fn remove_abandoned() -> Result<()> {
    for hierarchy in hierarchies()? {
        for entry in fs::read_dir(hierarchy)?.flatten() {
            let name = entry.file_name();
            let owner = name.to_str().and_then(|name| name.strip_prefix(PREFIX));
            if owner.is_some_and(|owner| !Path::new("/proc").join(owner).exists()) {
                // If its processes have not ended yet, a later run removes the group.
                remove(&entry.path()).ok();
            }
        }
    }
    Ok(())
}

/// A group is removed as an empty folder, although it has files.
fn remove(folder: &Path) -> Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove(&entry.path())?;
        }
    }
    Ok(fs::remove_dir(folder)?)
}
