//! Requests `/leader` from the sidecar of every pod, from inside the pod, as its application would.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use serde_json::Value;
use support::cluster::network_of;
use support::kubernetes::ApiClient;
use support::{Audit, Moment, Poller, PollerOptions, Sample, audit};

/// Where the chart's sidecar answers.
pub const LEADER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 4040);
/// A request whose answer is valid for no time, and so delays no release.
pub const ONLY_LOOKS: &str = "/leader?valid_for=0s";
/// The pause between two looks for new pods. A container takes longer to start.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The answers of one pod's sidecar, with the pod's name and uid. The name is not enough: a pod of a `StatefulSet` has
/// its predecessor's name.
type Answers = (String, Vec<Sample>);

/// Follows the pods of a namespace until it is stopped.
pub struct PodWatcher {
    /// Asks the thread to catch up, and to answer on the channel that is sent. The thread ends when this is dropped.
    requests: Sender<Sender<()>>,
    thread: JoinHandle<Result<Vec<Answers>>>,
}

impl PodWatcher {
    /// Polls every pod that has a sidecar, also pods that are created later. Returns when all existing pods have been
    /// polled.
    pub fn start(client: ApiClient, namespace: String, options: PollerOptions) -> Result<Self> {
        let (requests, requested) = channel::<Sender<()>>();
        let follow = move || {
            let mut pollers = Pollers::new();
            loop {
                let request = requested.recv_timeout(CHECK_INTERVAL);
                if matches!(request, Err(RecvTimeoutError::Disconnected)) {
                    return Ok(pollers.into_iter().map(|(who, poller)| (who, poller.stop())).collect());
                }
                let now = Moment::now();
                let listed = poll_new_pods(&client, &namespace, options, &mut pollers);
                // A test may restart the API server between two requests. No pod starts while that server is down.
                if let Ok(answer) = request {
                    listed?;
                    pollers.values().try_for_each(|poller| poller.catch_up(now))?;
                    answer.send(()).ok();
                }
            }
        };
        let thread = thread::Builder::new().name("watch pods".to_owned()).spawn(follow)?;
        let watcher = Self { requests, thread };
        watcher.catch_up();
        Ok(watcher)
    }

    /// Waits until every pod has been polled once more, so that the pollers see what the test has just seen.
    pub fn catch_up(&self) {
        let (answer, answered) = channel();
        // If the thread has failed, `end` reports the error.
        self.requests.send(answer).ok();
        answered.recv().ok();
    }

    /// Stops the polling. Returns what the answers prove.
    pub fn end(self) -> Result<Audit> {
        self.catch_up();
        drop(self.requests);
        let samples = self.thread.join().map_err(|_panic| anyhow!("the thread that watches the pods panicked"))??;
        let audit = audit(samples.iter().map(|(name, samples)| (name.as_str(), samples.as_slice())));
        ensure!(audit.leading_samples > 0, "no sidecar ever led: {audit}");
        Ok(audit)
    }
}

/// The pollers, by name and uid of the pod.
type Pollers = BTreeMap<String, Poller>;

fn poll_new_pods(client: &ApiClient, namespace: &str, options: PollerOptions, pollers: &mut Pollers) -> Result<()> {
    for pod in pods_with_a_sidecar(client, namespace)? {
        let who = name_of(&pod);
        if !pollers.contains_key(&who)
            && let Some(network) = network_of(&pod)?
        {
            pollers.insert(who, Poller::start_on(Some(network), LEADER, options)?);
        }
    }
    Ok(())
}

/// The name of a pod in the answers.
pub fn name_of(pod: &Value) -> String {
    format!("{} {}", pod["metadata"]["name"], pod["metadata"]["uid"])
}

/// The pods of a namespace that have a sidecar.
pub fn pods_with_a_sidecar(client: &ApiClient, namespace: &str) -> Result<Vec<Value>> {
    let list = client.get(&format!("/api/v1/namespaces/{namespace}/pods"))?.ok()?;
    let has_sidecar = |pod: &&Value| {
        let lists = ["initContainers", "containers"].into_iter().filter_map(|list| pod["spec"][list].as_array());
        lists.flatten().any(|container| container["name"] == "bellwether" || container["args"][0] == "run")
    };
    Ok(list["items"]
        .as_array()
        .context("the answer is not a list of pods")?
        .iter()
        .filter(has_sidecar)
        .cloned()
        .collect())
}

/// The pod whose sidecar answers 200 at this moment, if there is one.
pub fn leader(client: &ApiClient, namespace: &str) -> Result<Option<Value>> {
    for pod in pods_with_a_sidecar(client, namespace)? {
        if look_at(&pod)?.is_some_and(|sample| sample.leading().is_some()) {
            return Ok(Some(pod));
        }
    }
    Ok(None)
}

/// One request to the pod's sidecar, if that runs.
pub fn look_at(pod: &Value) -> Result<Option<Sample>> {
    let Some(network) = network_of(pod)? else { return Ok(None) };
    let began = Moment::now();
    let only_looks = PollerOptions { target: ONLY_LOOKS, ..PollerOptions::default() };
    let poller = Poller::start_on(Some(network), LEADER, only_looks)?;
    Ok(poller.wait_for(began, began.after(Duration::from_secs(2)), |_| true))
}
