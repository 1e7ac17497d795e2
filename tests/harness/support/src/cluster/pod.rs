//! The processes and the network of a pod, seen from outside.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;

use crate::lab::NetworkNamespace;

/// A process in a container.
#[derive(Clone, Copy, Debug)]
pub struct RunningProcess(i32);

impl RunningProcess {
    /// The main process of a container, given as the pod's status names it: `containerd://<id>`.
    pub fn of_container(pod: &Value, container: &str) -> Result<Self> {
        let status = &pod["status"];
        let mut all = ["containerStatuses", "initContainerStatuses"]
            .into_iter()
            .filter_map(|list| status[list].as_array())
            .flatten();
        let found =
            all.find(|status| status["name"] == container).with_context(|| format!("no container {container}"))?;
        let id = found["containerID"].as_str().and_then(|id| id.strip_prefix("containerd://"));
        let id = id.with_context(|| format!("container {container} has not started"))?;
        oldest_in(Path::new("/proc"), id).with_context(|| format!("container {container} does not run"))
    }

    /// Sends it a signal from outside the container. So SIGKILL works, although it is the container's first process.
    pub fn signal(self, signal: Signal) -> Result<()> {
        kill(Pid::from_raw(self.0), signal).with_context(|| format!("cannot send {signal}"))
    }

    /// Where a path of its container is outside. The path has no leading slash.
    #[must_use]
    pub fn path(self, inside: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root", self.0)).join(inside)
    }

    /// The network that it is in.
    pub fn network(self) -> Result<NetworkNamespace> {
        NetworkNamespace::open(&PathBuf::from(format!("/proc/{}/ns/net", self.0)))
    }
}

/// The network of a pod, once it has one.
///
/// # Errors
/// When `pod` is not a pod.
pub fn network_of(pod: &Value) -> Result<Option<NetworkNamespace>> {
    let uid = pod["metadata"]["uid"].as_str().context("the pod has no uid")?;
    // The first container is the one that holds the network.
    let network = oldest_in(Path::new("/proc"), &format!("pod{uid}")).and_then(|process| process.network().ok());
    // The process of a new container is in the pod's control group before it is in the pod's network.
    let is_its_own = |network: &NetworkNamespace| pod["spec"]["hostNetwork"] == true || !is_a_nodes(network);
    Ok(network.filter(is_its_own))
}

fn is_a_nodes(network: &NetworkNamespace) -> bool {
    super::NODES
        .iter()
        .any(|node| NetworkNamespace::open(&Path::new("/run/netns").join(node)).is_ok_and(|nodes| nodes.is(network)))
}

/// The oldest process in a control group whose path contains this name. It need not have the lowest id, because ids
/// start again at a low number when they reach their limit.
fn oldest_in(proc: &Path, group: &str) -> Option<RunningProcess> {
    let start_and_id = |entry: fs::DirEntry| {
        let id: i32 = entry.file_name().to_str()?.parse().ok()?;
        let read = |file| fs::read_to_string(entry.path().join(file)).ok();
        read("cgroup").filter(|groups| groups.contains(group))?;
        // The start time is the 20th field after the name, which may contain spaces and brackets.
        let start: u64 = read("stat")?.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
        Some((start, id))
    };
    fs::read_dir(proc).ok()?.flatten().filter_map(start_and_id).min().map(|(_, id)| RunningProcess(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_child_with_a_lower_id_is_not_the_main_process() {
        let proc = tempfile::TempDir::new().unwrap();
        for (id, group, start) in [(1, "init", 5), (32_700, "app", 900), (301, "app", 1000)] {
            let folder = proc.path().join(id.to_string());
            fs::create_dir(&folder).unwrap();
            fs::write(folder.join("cgroup"), format!("0::/{group}\n")).unwrap();
            let stat = format!("{id} (a) b) S 0 1 1 0 -1 4194560 90 0 0 0 0 0 0 0 20 0 1 0 {start} 2473984 200\n");
            fs::write(folder.join("stat"), stat).unwrap();
        }
        assert_eq!(oldest_in(proc.path(), "app").unwrap().0, 32_700);
    }
}
