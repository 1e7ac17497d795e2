//! An owner of shards for each pod. It is a thread in the pod's network, so that all owners can write into one ledger.
//! It lives as long as the container of `shards-values.yaml`.

use std::collections::BTreeSet;
use std::time::Duration;
use std::{fs, thread};

use anyhow::{Result, anyhow, ensure};
use serde_json::Value;
use support::Moment;
use support::cluster::RunningProcess;
use support::lab::NetworkNamespace;
use support::rig::shards::{Conduct, Group, Owner, SharedLedger, counts_since};

use crate::watching::LEADER;

/// The pod's annotation with the number of shards. Without it, the application does not ask.
pub const OF: &str = "of";
/// The container writes this file on SIGTERM.
const SIGTERM_FILE: &str = "dev/shm/sigterm";
/// The container does not end while this file exists.
const OWNER_FILE: &str = "dev/shm/owner";
/// The default of the packages.
const STOP_WITHIN: Duration = Duration::from_secs(30);

struct Application {
    owner: Owner,
    group: Group,
    container: RunningProcess,
    network: NetworkNamespace,
}

#[derive(Default)]
pub struct Owners {
    pub ledger: SharedLedger,
    living: Vec<Application>,
    /// The pods that have had an owner.
    known: BTreeSet<String>,
}

impl Owners {
    /// Starts the owners of new containers, and lets those leave whose container has got SIGTERM.
    pub fn follow(&mut self, pods: &[Value]) -> Result<()> {
        for pod in pods {
            self.start(pod)?;
        }
        // Owners keep their shards until one leaves, so no overlap can pass between two of these checks.
        let counts = counts_since(self.living.iter().map(|it| &it.owner), Moment::from_nanos(0));
        let working = self.living.iter().zip(counts).filter(|(_, count)| *count > 0);
        let values: BTreeSet<_> = working.map(|(it, _)| it.group.of).collect();
        ensure!(values.len() <= 1, "owners have valid shards of {values:?} at once");
        let ends = |it: &mut Application| it.container.path(SIGTERM_FILE).exists();
        self.living.extract_if(.., ends).try_for_each(|it| it.leave())
    }

    /// All owners leave, and their pods stay.
    pub fn dismiss(&mut self) -> Result<()> {
        self.living.drain(..).try_for_each(|it| it.leave())
    }

    /// Changes the conduct of the owners of these pods.
    pub fn behave(&self, pods: &[Value], conduct: Conduct) {
        self.of(pods).for_each(|it| it.owner.behave(conduct));
    }

    fn of(&self, pods: &[Value]) -> impl Iterator<Item = &Application> {
        self.living.iter().filter(|it| pods.iter().any(|pod| pod["metadata"]["name"] == it.owner.id()))
    }

    /// Whether exactly these pods share all shards evenly, by lists that they have received after this moment.
    pub fn are_balanced(&self, pods: &[Value], since: Moment) -> bool {
        let named: Vec<_> = self.of(pods).collect();
        let counts = counts_since(named.iter().map(|it| &it.owner), since);
        named.len() == pods.len() && named.iter().all(|it| it.group.is_balanced(&counts))
    }

    fn start(&mut self, pod: &Value) -> Result<()> {
        let metadata = &pod["metadata"];
        let (Some(of), Some(id)) = (metadata["annotations"][OF].as_str(), metadata["name"].as_str()) else {
            return Ok(());
        };
        if self.known.contains(id) {
            return Ok(());
        }
        let Ok(container) = RunningProcess::of_container(pod, "app") else { return Ok(()) };
        let network = container.network()?;
        fs::write(container.path(OWNER_FILE), "")?;
        let group = Group {
            name: "tenants",
            of: of.parse()?,
            validities: &["5s"],
            wait: Duration::from_secs(1),
            stop_within: Some(STOP_WITHIN),
        };
        let owner = within(&network, || Owner::start(LEADER, id, group, &self.ledger))??;
        self.known.insert(id.to_owned());
        self.living.push(Application { owner, group, container, network });
        Ok(())
    }
}

impl Application {
    fn leave(&self) -> Result<()> {
        within(&self.network, || self.owner.leave())?;
        Ok(fs::remove_file(self.container.path(OWNER_FILE))?)
    }
}

fn within<T: Send>(network: &NetworkNamespace, work: impl FnOnce() -> T + Send) -> Result<T> {
    let entered = thread::scope(|scope| scope.spawn(|| network.enter().map(|()| work())).join());
    entered.map_err(|_panic| anyhow!("a thread in a pod's network panicked"))?
}
