//! One node: a container runtime, a kubelet and a proxy on a host of their own.

use std::env;
use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};
use serde_json::json;

use super::images::SANDBOX_IMAGE;
use super::{Cgroups, Family, Image, NODE_STARTS};
use crate::Host;
use crate::kubernetes::{ApiServer, node_binary};
use crate::process::{Process, logged};
use crate::tools;

pub(super) struct ClusterNode {
    host: Host,
    /// Decides the addresses of its pods.
    number: u8,
    family: Family,
    folder: PathBuf,
}

impl ClusterNode {
    pub(super) fn new(host: Host, number: u8, family: Family, folder: &Path) -> Result<Self> {
        let folder = folder.join(host.name());
        fs::create_dir(&folder)?;
        host.batch(&family.add_address(host.address(), "eth0"))?;
        Ok(Self { host, number, family, folder })
    }

    fn address(&self) -> IpAddr {
        self.family.host(self.host.address())
    }

    fn pods(&self) -> String {
        self.family.pods(self.number)
    }

    /// Starts its programs. Pods run on it once its kubelet has reported that it is ready.
    pub(super) fn start(&self, server: &ApiServer, cgroups: &Cgroups, images: &[Image]) -> Result<Vec<Process>> {
        let runtime = self.start_runtime()?;
        images.iter().try_for_each(|image| self.load(image))?;
        let kubeconfig = self.folder.join("kubeconfig");
        server.write_admin_kubeconfig(&kubeconfig, self.family.server())?;
        Ok(vec![runtime, self.start_kubelet(&kubeconfig, cgroups)?, self.start_proxy(&kubeconfig)?])
    }

    fn socket(&self) -> PathBuf {
        self.folder.join("containerd.sock")
    }

    fn start_runtime(&self) -> Result<Process> {
        let programs = node_binary("containerd")?.parent().context("the program has no parent folder")?.to_owned();
        let config = self.folder.join("containerd.toml");
        fs::write(&config, self.runtime_config(&programs))?;
        let network = self.folder.join("cni");
        fs::create_dir(&network)?;
        fs::write(network.join("pods.conflist"), self.pods_network().to_string())?;
        let mut containerd = self.host.command(programs.join("containerd"))?;
        containerd.arg("--config").arg(&config).env("PATH", path_with(&programs)?);
        let process = self.spawn("containerd", containerd)?;
        let what = format!("containerd answers; see the log in {}", self.folder.display());
        NODE_STARTS.until(&what, || Ok(self.runtime_command(&["version"])?.output()?.status.success()))?;
        Ok(process)
    }

    fn runtime_config(&self, programs: &Path) -> String {
        let (folder, programs) = (self.folder.display(), programs.display());
        format!(
            r#"version = 2
root = "{folder}/containerd"
state = "{folder}/containerd-state"
[grpc]
  address = "{folder}/containerd.sock"
[plugins.'io.containerd.internal.v1.opt']
  path = "{folder}/opt"
[plugins.'io.containerd.grpc.v1.cri']
  sandbox_image = "docker.io/library/{SANDBOX_IMAGE}"
  # Lowering a score takes CAP_SYS_RESOURCE, which root in a container may lack.
  restrict_oom_score_adj = true
  # It would load a profile into the machine's kernel. On some kernels of Ubuntu that blocks signals within a container.
  disable_apparmor = true
[plugins.'io.containerd.grpc.v1.cri'.cni]
  bin_dir = "{programs}"
  conf_dir = "{folder}/cni"
[plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  [plugins.'io.containerd.grpc.v1.cri'.containerd.runtimes.runc.options]
    SystemdCgroup = false
    BinaryName = "{programs}/runc"
"#
        )
    }

    /// Each pod has a network link of its own to the node, which forwards its packets. So no addresses need to be
    /// translated.
    fn pods_network(&self) -> serde_json::Value {
        json!({
            "cniVersion": "1.0.0",
            "name": self.host.name(),
            "plugins": [{
                "type": "ptp",
                "ipMasq": false,
                "ipam": {
                    "type": "host-local",
                    "ranges": [[{"subnet": self.pods()}]],
                    "routes": [{"dst": self.family.everything()}],
                },
            }],
        })
    }

    fn runtime_command(&self, arguments: &[&str]) -> Result<Command> {
        let mut command = Command::new(node_binary("ctr")?);
        command.arg("--address").arg(self.socket()).args(["--namespace", "k8s.io"]).args(arguments);
        Ok(command)
    }

    fn load(&self, image: &Image) -> Result<()> {
        let mut command = self.runtime_command(&["images", "import"])?;
        command.arg(image.archive());
        tools::run_command(command, "")?;
        Ok(())
    }

    fn start_kubelet(&self, kubeconfig: &Path, cgroups: &Cgroups) -> Result<Process> {
        let config = self.folder.join("kubelet.yaml");
        fs::write(&config, self.kubelet_config(cgroups)?.to_string())?;
        let mut kubelet = self.host.command(node_binary("kubelet")?)?;
        kubelet
            .arg("--config")
            .arg(config)
            .arg("--kubeconfig")
            .arg(kubeconfig)
            .arg("--root-dir")
            .arg(self.folder.join("kubelet"))
            .args(["--hostname-override", self.host.name()])
            .args(["--node-ip", &self.address().to_string()]);
        self.spawn("kubelet", kubelet)
    }

    fn kubelet_config(&self, cgroups: &Cgroups) -> Result<serde_json::Value> {
        Ok(json!({
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": format!("unix://{}", self.socket().display()),
            "cgroupDriver": "cgroupfs",
            "cgroupRoot": cgroups.of_node(self.host.name())?,
            "failCgroupV1": false,
            "failSwapOn": false,
            "clusterDNS": [self.family.server().to_string()],
            "clusterDomain": "cluster.local",
            // Not the name servers of this machine: the cluster has only its own.
            "resolvConf": "",
            // Only the cluster can reach it.
            "authentication": {"anonymous": {"enabled": true}, "webhook": {"enabled": false}},
            "authorization": {"mode": "AlwaysAllow"},
            "podLogsDir": self.folder.join("pods"),
            "volumePluginDir": self.folder.join("volume-plugins"),
            // A full disk on this machine is no reason to stop the tests' pods.
            "evictionHard": {"memory.available": "50Mi", "nodefs.available": "1%", "imagefs.available": "1%"},
            "imageGCHighThresholdPercent": 100,
            "shutdownGracePeriod": "0s",
        }))
    }

    fn start_proxy(&self, kubeconfig: &Path) -> Result<Process> {
        let nft = tools::program("nft")?;
        let mut proxy = self.host.command(node_binary("kube-proxy")?)?;
        proxy
            .arg("--kubeconfig")
            .arg(kubeconfig)
            .args(["--proxy-mode=nftables", "--hostname-override", self.host.name()])
            // The limits of this machine stay as they are.
            .args(["--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0s"])
            .arg("--conntrack-tcp-timeout-close-wait=0s")
            .env("PATH", path_with(nft.parent().context("the program has no parent folder")?)?);
        self.spawn("kube-proxy", proxy)
    }

    fn spawn(&self, name: &str, command: Command) -> Result<Process> {
        Process::spawn(logged(command, &self.folder.join(format!("{name}.log")))?)
    }
}

/// Lets the pods of all nodes reach each other and this process.
pub(super) fn connect(nodes: &[ClusterNode]) -> Result<()> {
    for node in nodes {
        let others = nodes.iter().filter(|other| other.number != node.number);
        let routes = others.map(|other| format!("route add {} via {}\n", other.pods(), other.address()));
        // The addresses of Services are on no network. Packets to them reach the proxy's rules only if there is a
        // route.
        let elsewhere = format!("route add default via {}\n", node.family.server());
        node.host.batch(&(routes.collect::<String>() + &elsewhere))?;
        node.host.within(|| fs::write(node.family.forwarding(), "1"))??;
        let route = ["route", "add", &node.pods(), "via", &node.address().to_string()];
        tools::run(&tools::program("ip")?, &route, "")?;
    }
    Ok(())
}

fn path_with(folder: &Path) -> Result<std::ffi::OsString> {
    let path = env::var_os("PATH").unwrap_or_default();
    Ok(env::join_paths([folder.to_owned()].into_iter().chain(env::split_paths(&path)))?)
}
