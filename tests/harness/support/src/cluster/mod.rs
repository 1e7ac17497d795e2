//! A whole Kubernetes on this machine: a control plane and two nodes with real kubelets, on which containers run.
//!
//! Each node is a host of a [`Lab`], so that it can be cut off. The whole cluster lives in namespaces of its own. They
//! end with the process that has started them, together with every container: see
//! [`lab::program_inside`](crate::lab::program_inside).
//!
//! `examples/cluster.rs` starts a cluster and runs a command next to it. Tests that the command starts find the cluster
//! with [`Cluster::shared`]. With `BELLWETHER_CLUSTER_IPV6=1` its pods and Services have IPv6 only.

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result};

use crate::kubernetes::{ApiServer, ControllerManager};
use crate::lab::{BRIDGE, Host, cover};
use crate::{Lab, NameServer, Process, Wait};

mod cgroups;
mod control_plane;
mod family;
mod images;
mod node;
mod pod;
mod possible;

pub use cgroups::Cgroups;
use family::Family;
pub use images::Image;
pub use pod::{RunningProcess, network_of};
pub use possible::possible;

/// The variable with which a process finds the cluster that another process has started.
const FOLDER: &str = "BELLWETHER_CLUSTER";
/// The file in that folder for what tests have measured.
const RESULTS: &str = "results";
/// While this file is in that folder, the API server is down.
const SERVER_DOWN: &str = "server-down";
/// How often the cluster looks for that file.
const SERVE_INTERVAL: Duration = Duration::from_millis(50);
/// Folders of this machine to which a kubelet, a container runtime and their plugins write under fixed names.
const COVERED: [&str; 3] = ["/var/lib/kubelet", "/var/lib/cni", "/var/log"];
/// How long a node may take until pods can run on it: 10 s on an idle machine, but the nodes start beside all other tests.
const NODE_STARTS: Wait = Wait::OFTEN.within(Duration::from_secs(120)).every(Duration::from_millis(100));
/// Two, so that one can be drained or cut off while the other continues.
const NODES: [&str; 2] = ["node-1", "node-2"];

/// The cluster, for the process that has started it. Dropping it does not end the containers: they end with the
/// namespaces.
pub struct Cluster {
    server: ApiServer,
    folder: PathBuf,
    _controllers: ControllerManager,
    _processes: Vec<Process>,
    _name_server: NameServer,
    _lab: Lab,
}

impl Cluster {
    /// Starts it in `folder`, and waits until its nodes are ready and have the images.
    pub fn start(folder: &Path, cgroups: &Cgroups, images: &[Image]) -> Result<Self> {
        for covered in COVERED {
            fs::create_dir_all(covered)?;
            cover(covered)?;
        }
        let mut lab = Lab::new()?;
        let family = Family::chosen();
        lab.batch(&family.add_address(Lab::address(), BRIDGE))?;
        let server = control_plane::start_server(family)?;
        let (controllers, scheduler) = control_plane::start_others(&server, folder)?;
        let mut processes = vec![scheduler];
        let admin = server.admin().clone();
        let name_server = NameServer::start(family.server(), move |name| control_plane::service_address(&admin, name))?;
        let mut nodes = Vec::new();
        for (index, name) in (1..).zip(NODES) {
            let node = node::ClusterNode::new(lab.host(name)?, index, family, folder)?;
            processes.extend(node.start(&server, cgroups, images)?);
            nodes.push(node);
        }
        node::connect(&nodes)?;
        let what = format!("the nodes are ready; see the logs in {}", folder.display());
        NODE_STARTS.until(&what, || control_plane::nodes_are_ready(server.admin(), nodes.len()))?;
        fs::write(folder.join("server"), server.path("").as_os_str().as_encoded_bytes())?;
        let folder = folder.to_owned();
        Ok(Self {
            server,
            folder,
            _controllers: controllers,
            _processes: processes,
            _name_server: name_server,
            _lab: lab,
        })
    }

    /// The variable for a command, so that it finds the cluster.
    #[must_use]
    pub fn variable(&self) -> (&'static str, &Path) {
        (FOLDER, &self.folder)
    }

    /// Waits for the end of the command, and meanwhile serves its calls of [`restart_server`](Self::restart_server).
    pub fn serve(&mut self, mut command: Child) -> Result<ExitStatus> {
        let mut was_down = false;
        loop {
            if let Some(status) = command.try_wait()? {
                return Ok(status);
            }
            let is_down = self.folder.join(SERVER_DOWN).exists();
            if is_down {
                self.server.kill();
            } else if was_down {
                self.server.restart()?;
            }
            was_down = is_down;
            thread::sleep(SERVE_INTERVAL);
        }
    }

    /// Kills the API server of the shared cluster, starts it after the pause, and waits until it is ready.
    ///
    /// # Errors
    /// When there is no cluster, or the server does not come up again.
    pub fn restart_server(pause: Duration) -> Result<()> {
        let (server, file) = (Self::shared()?, shared_folder()?.join(SERVER_DOWN));
        let readiness = || server.admin().get("/readyz");
        fs::write(&file, "")?;
        Wait::OFTEN.until("the API server is down", || Ok(readiness().is_err()))?;
        thread::sleep(pause);
        fs::remove_file(file)?;
        Wait::SELDOM.until("the API server is ready", || Ok(readiness().is_ok_and(|it| it.status == 200)))
    }

    /// The lines that tests have written, sorted.
    pub fn results(&self) -> String {
        let text = fs::read_to_string(self.folder.join(RESULTS)).unwrap_or_default();
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        lines.join("\n")
    }

    /// The API server of the cluster next to which this process was started.
    pub fn shared() -> Result<ApiServer> {
        let server = fs::read_to_string(shared_folder()?.join("server")).context("the cluster is not running")?;
        ApiServer::in_folder(Path::new(&server))
    }

    /// The file in which tests write what they have measured, one result a line. The process that has started the
    /// cluster prints it.
    ///
    /// # Errors
    /// When there is no cluster.
    pub fn list_of_results() -> Result<PathBuf> {
        Ok(shared_folder()?.join(RESULTS))
    }

    /// A node of the shared cluster.
    pub fn node(name: &str) -> Result<Host> {
        let index = NODES.iter().position(|node| *node == name).with_context(|| format!("no node {name}"))?;
        Lab::existing_host(name, index)
    }
}

fn shared_folder() -> Result<PathBuf> {
    env::var_os(FOLDER).map(PathBuf::from).context("there is no cluster: run `make test ARGS='--test node'`")
}
