//! A process that follows docs/shards.md, played by a thread.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Result;
use serde_json::Value;

use super::work::{List, Work};
use crate::rig::ledger::{Hold, SharedLedger};
use crate::{HttpClient, HttpResponse, Moment};

/// Longer than most freezes of a sidecar, so that owners also get answers that have expired on the way.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// After a request without a list, and between two looks of a frozen owner.
const PAUSE: Duration = Duration::from_millis(100);
/// What the packages send while they leave: a shard is kept until its work has stopped.
const STOP_WITHIN_OF_A_LEAVE: Duration = Duration::from_hours(1);
const LEAVING: &str = "&leaving=true";

/// What an owner asks for.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// As a part of a path.
    pub name: &'static str,
    pub of: usize,
    /// Its requests have these values of `valid_for` in turn.
    pub validities: &'static [&'static str],
    pub wait: Duration,
    /// With it, the owner also uses `busy` and `leaving`, unless the answers of its sidecar have no `stopping`.
    pub stop_within: Option<Duration>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conduct {
    /// It works on for so long after an answer has left a shard out, and then says `stopped`.
    StopsAfter(Duration),
    /// The same for shards with an odd index. The others stop at once.
    OddOnesStopAfter(Duration),
    /// It sends nothing. The ledger counts it as working until its answers end.
    Frozen,
    /// The same for ever. It dies during its next request, which closes the connection.
    Killed,
}

impl Conduct {
    pub const PROMPT: Self = Self::StopsAfter(Duration::ZERO);
    pub const NEVER_SAYS_STOPPED: Self = Self::StopsAfter(Duration::MAX);
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Membership {
    Stays,
    /// It asks until all its work has stopped.
    Leaves,
    HasLeft,
}

struct State {
    conduct: Conduct,
    membership: Membership,
    work: Work,
    /// When the last list was received.
    received: Option<Moment>,
    /// Whether that list had the field `stopping`.
    sidecar_waits: bool,
}

struct Shared {
    sidecar: SocketAddr,
    id: String,
    group: Group,
    ledger: SharedLedger,
    /// Locked before the ledger.
    state: Mutex<State>,
}

/// Dropping it kills it, and waits for the end of its open request.
pub struct Owner {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Owner {
    /// Joins the group through this local API, in the network of the calling thread. No two owners may have one id.
    pub fn start(sidecar: SocketAddr, id: &str, group: Group, ledger: &SharedLedger) -> Result<Self> {
        let state = Mutex::new(State {
            conduct: Conduct::PROMPT,
            membership: Membership::Stays,
            work: Work::new(group.stop_within.is_some()),
            received: None,
            sidecar_waits: false,
        });
        let shared = Arc::new(Shared { sidecar, id: id.to_owned(), group, ledger: ledger.clone(), state });
        let of_thread = Arc::clone(&shared);
        Ok(Self { shared, thread: Some(thread::Builder::new().spawn(move || of_thread.run())?) })
    }

    pub fn id(&self) -> &str {
        &self.shared.id
    }

    /// A killed owner stays dead.
    pub fn behave(&self, conduct: Conduct) {
        let mut state = self.shared.state();
        if state.conduct == Conduct::Killed {
            return;
        }
        state.conduct = conduct;
        let idle = &mut self.shared.ledger.lock().idle;
        match conduct {
            Conduct::Frozen | Conduct::Killed => drop(idle.entry(self.id().to_owned()).or_insert_with(Moment::now)),
            Conduct::StopsAfter(_) | Conduct::OddOnesStopAfter(_) => drop(idle.remove(self.id())),
        }
    }

    /// One that leaves does not count.
    pub fn is_alive(&self) -> bool {
        let state = self.shared.state();
        state.membership == Membership::Stays && state.conduct != Conduct::Killed
    }

    /// Whether it has sent its last request.
    pub(super) fn has_ended(&self) -> bool {
        self.thread.as_ref().is_none_or(JoinHandle::is_finished)
    }

    pub(super) fn has_stop_within(&self) -> bool {
        self.shared.group.stop_within.is_some()
    }

    /// How many shards its last list has.
    pub(super) fn listed(&self) -> usize {
        self.shared.state().work.listed.len()
    }

    /// How many shards of its last list have an odd index.
    pub(super) fn odd_ones(&self) -> usize {
        self.shared.state().work.listed.iter().filter(|it| it.slot.1 % 2 == 1).count()
    }

    /// Stops all work, and sends `DELETE` in the network of the calling thread.
    pub fn leave(&self) {
        self.shared.leave();
    }

    /// It says `leaving`, and sends `DELETE` when its work has stopped. It needs `stop_within` for that.
    pub(super) fn begin_to_leave(&self) {
        self.shared.state().membership = Membership::Leaves;
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.behave(Conduct::Killed);
        // The thread's own panic has been printed already.
        self.thread.take().map(JoinHandle::join);
    }
}

/// How many shards each of these owners may work on, by a list that it has received after this moment.
pub fn counts_since<'a>(owners: impl IntoIterator<Item = &'a Owner>, since: Moment) -> Vec<usize> {
    // One list of each at the same time. Otherwise a shard that moves could count twice.
    let states: Vec<_> = owners.into_iter().map(|owner| owner.shared.state()).collect();
    let now = Moment::now();
    let count =
        |state: &State| state.work.listed.iter().filter(|it| state.received > Some(since) && it.until > now).count();
    states.iter().map(|state| count(state)).collect()
}

impl Group {
    /// Whether all shards have an owner, and these counts differ by one at most.
    pub fn is_balanced(&self, counts: &[usize]) -> bool {
        let is_fair = |count: &usize| (self.of / counts.len()..=self.of.div_ceil(counts.len())).contains(count);
        counts.iter().sum::<usize>() == self.of && counts.iter().all(is_fair)
    }
}

impl Shared {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn path(&self) -> String {
        format!("/shards/{}?owner={}", self.group.name, self.id)
    }

    fn leave(&self) {
        let mut state = self.state();
        state.membership = Membership::HasLeft;
        state.work.give_up_all(&mut self.ledger.lock());
        drop(state);
        let path = self.path();
        let answer = HttpClient::new(self.sidecar, REQUEST_TIMEOUT).request("DELETE", &path, &[]).ok();
        self.ledger.lock().record("shards: leaves", &path, answer.as_ref(), &[204]);
    }

    fn run(&self) {
        let mut http = HttpClient::new(self.sidecar, REQUEST_TIMEOUT);
        for valid_for in self.group.validities.iter().cycle() {
            let mut state = self.state();
            let needs = match state.conduct {
                _ if state.membership == Membership::HasLeft => return,
                Conduct::StopsAfter(delay) => state.work.stop(delay, Duration::ZERO, &mut self.ledger.lock()),
                Conduct::OddOnesStopAfter(delay) => state.work.stop(Duration::ZERO, delay, &mut self.ledger.lock()),
                Conduct::Frozen => {
                    drop(state);
                    thread::sleep(PAUSE);
                    continue;
                }
                Conduct::Killed => Duration::MAX,
            };
            let parameters = state.parameters(&self.group, needs.min(self.group.wait));
            let path = format!("{}&of={}&valid_for={valid_for}{parameters}", self.path(), self.group.of);
            let is_killed = state.conduct == Conduct::Killed;
            let is_done = state.membership == Membership::Leaves && state.work.is_over();
            drop(state);
            if is_killed {
                return drop(HttpClient::new(self.sidecar, PAUSE).request("POST", &path, &[]));
            }
            if is_done {
                return self.leave();
            }
            if !self.learn(&path, http.request("POST", &path, &[]).ok().as_ref()) {
                thread::sleep(PAUSE);
            }
        }
    }

    /// Returns whether the answer was a list.
    fn learn(&self, path: &str, answer: Option<&HttpResponse>) -> bool {
        let mut state = self.state();
        if state.membership == Membership::HasLeft {
            return true;
        }
        let mut ledger = self.ledger.lock();
        // A released sidecar answers 403 if etcd is full.
        ledger.record("shards: requests", path, answer, &[200, 403, 503]);
        let Some(answer) = answer.filter(|it| it.status == 200) else { return false };
        let body = answer.json();
        let is_right = |list: &List| list.shards.is_empty() || !path.contains(LEAVING);
        let Some(list) = self.read(answer.sent, &body).filter(is_right) else {
            ledger.violations.push(format!("a wrong answer to {path}: {}", answer.text()));
            return false;
        };
        state.work.on_list(list, &mut ledger);
        (state.received, state.sidecar_waits) = (Some(answer.received), body["stopping"].is_array());
        true
    }

    /// `None`: a field is missing, the indexes are not in order and below `of`, or a stopping shard is also listed or
    /// outlasts the list.
    fn read(&self, sent: Moment, body: &Value) -> Option<List> {
        let holds = |entries: &[Value]| -> Option<Vec<_>> {
            entries.iter().map(|entry| Hold::of_entry(self.group.name, &self.id, sent, body, entry)).collect()
        };
        let entries = body["stopping"].as_array().map_or(&[][..], Vec::as_slice);
        let (shards, stopping) = (holds(body["shards"].as_array()?)?, holds(entries)?);
        let indexes = shards.iter().map(|it| it.slot.1).chain([u64::try_from(self.group.of).ok()?]);
        let validity = |it: &Value| it["valid_for_ms"].as_u64();
        let is_right = indexes.is_sorted_by(|a, b| a < b)
            && entries.iter().all(|it| validity(it).is_some() && validity(it) <= validity(body))
            && stopping.iter().all(|it| shards.iter().all(|listed| listed.slot != it.slot));
        is_right.then_some(List { version: body["version"].as_str()?.to_owned(), shards, stopping })
    }
}

impl State {
    /// Those that depend on earlier answers.
    fn parameters(&self, group: &Group, wait: Duration) -> String {
        let Work { seen, stopped, .. } = &self.work;
        let (stop_within, busy) = (group.stop_within.filter(|_| self.sidecar_waits), self.work.busy());
        let seen = seen.as_ref().map(|it| format!("&wait={}ms&seen={it}", wait.as_micros().div_ceil(1000)));
        let stopped = stopped.as_ref().and_then(|version| match stop_within {
            _ if busy.is_empty() => Some(format!("&stopped={version}")),
            Some(_) => Some(format!("&stopped={version}&busy={busy}")),
            None => None,
        });
        let stop_within = stop_within.map(|usual| match self.membership {
            Membership::Stays => format!("&stop_within={}ms", usual.as_millis()),
            Membership::Leaves | Membership::HasLeft => {
                format!("&stop_within={}ms{LEAVING}", STOP_WITHIN_OF_A_LEAVE.as_millis())
            }
        });
        [seen, stopped, stop_within].into_iter().flatten().collect()
    }
}
