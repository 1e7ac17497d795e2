//! A Lease object on an API server of its own. Each sidecar has the token of its pod, and only the rights that it needs.

use anyhow::Result;

use super::{NAMES, with_state_dir};
use crate::Proxy;
use crate::group::SidecarGroup;
use crate::kubernetes::PodOptions;
use crate::replicas::lease::RULES;
use crate::replicas::{ACCOUNT, Replicas};
use crate::rig::fault::{Area, Leaderless, OUTAGE, SHORT_OR_LONG};
use crate::rig::{Fault, Plan, Rig, Scenario, common};

/// The rights for named locks and for shards. They include [`RULES`].
const RULES_OF_LOCKS: &str =
    "[{apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, watch, create, update, delete]}]";

pub(super) struct Lease(Replicas);

impl Lease {
    pub fn start(plan: &Plan) -> Result<Self> {
        // It stays empty: the sidecars join the rig.
        let group = SidecarGroup::new(&[], &[]);
        Replicas::alone(group, if plan.load.is_some() { RULES_OF_LOCKS } else { RULES }).map(Self)
    }
}

impl Scenario for Lease {
    fn faults() -> Vec<Fault<Self>> {
        let outage = |lasts| (Area::Store, lasts, Leaderless::WhileItLasts);
        let own = vec![
            Fault::new("server killed", outage(SHORT_OR_LONG), "SIGKILL of the API server; started again", kill),
            Fault::new("server stopped", outage(OUTAGE), "SIGSTOP of the API server, SIGCONT", freeze),
        ];
        [common::of_processes(), common::of_links(), own].into_iter().flatten().collect()
    }

    fn begin(rig: &mut Rig<Self>) -> Result<()> {
        for name in NAMES {
            rig.scenario.0.create(&PodOptions::new(name, ACCOUNT))?;
            let pods = &rig.scenario.0;
            let proxy = Proxy::start(pods.server().address())?;
            let kubeconfig = pods.mount(name)?.kubeconfig(proxy.address())?.display().to_string();
            let options = rig.options(name).with(&["--lock", "lease", "--pod-label", "off"]);
            let options = options.with(&["--kubeconfig", &kubeconfig, "--namespace", &pods.namespace]);
            rig.join(with_state_dir(rig, options)?, vec![proxy])?;
        }
        Ok(())
    }
}

fn kill(rig: &mut Rig<Lease>) -> Result<()> {
    rig.scenario.0.server_mut()?.kill();
    rig.repair_by(|rig| rig.scenario.0.server_mut()?.restart())
}

fn freeze(rig: &mut Rig<Lease>) -> Result<()> {
    rig.scenario.0.server_mut()?.freeze()?;
    rig.repair_by(|rig| rig.scenario.0.server_mut()?.thaw())
}
