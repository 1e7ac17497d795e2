//! A process that follows docs/shards.md, played by a thread.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::Result;

use crate::rig::ledger::{Hold, Ledger, SharedLedger};
use crate::{HttpClient, HttpResponse, Moment};

/// Longer than most freezes of a sidecar, so that owners also get answers that have expired on the way.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
/// After a request without a list, and between two looks of a frozen owner.
const PAUSE: Duration = Duration::from_millis(100);

/// What an owner asks for.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// As a part of a path.
    pub name: &'static str,
    pub of: usize,
    /// Its requests have these values of `valid_for` in turn.
    pub validities: &'static [&'static str],
    pub wait: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conduct {
    /// It works on for so long after an answer has left a shard out, and then says `stopped`.
    StopsAfter(Duration),
    /// It sends nothing. The ledger counts it as working until its answers end.
    Frozen,
    /// The same for ever. It dies during its next request, which closes the connection.
    Killed,
}

impl Conduct {
    pub const PROMPT: Self = Self::StopsAfter(Duration::ZERO);
    pub const NEVER_SAYS_STOPPED: Self = Self::StopsAfter(Duration::MAX);
}

/// An answer whose version the owner has not yet named in `stopped`.
struct Stopping {
    version: String,
    since: Moment,
    left_out: Vec<Hold>,
}

struct State {
    conduct: Conduct,
    has_left: bool,
    /// The shards of the last list, and when it was received.
    listed: Vec<Hold>,
    received: Option<Moment>,
    /// Oldest first.
    stopping: VecDeque<Stopping>,
    /// The last term of each shard that a list has left out.
    ended: BTreeMap<u64, (u64, u64)>,
    seen: Option<String>,
    stopped: Option<String>,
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
            has_left: false,
            listed: Vec::new(),
            received: None,
            stopping: VecDeque::new(),
            ended: BTreeMap::new(),
            seen: None,
            stopped: None,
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
        if state.conduct != Conduct::Killed {
            state.conduct = conduct;
        }
    }

    pub fn is_alive(&self) -> bool {
        let state = self.shared.state();
        !state.has_left && state.conduct != Conduct::Killed
    }

    /// Stops all work, and sends `DELETE` in the network of the calling thread.
    pub fn leave(&self) {
        let Shared { sidecar, ledger, .. } = &*self.shared;
        let mut state = self.shared.state();
        state.has_left = true;
        for hold in state.listed.iter().chain(state.stopping.iter().flat_map(|it| &it.left_out)) {
            ledger.lock().give_up(hold);
        }
        drop(state);
        let path = self.shared.path();
        let answer = HttpClient::new(*sidecar, REQUEST_TIMEOUT).request("DELETE", &path, &[]).ok();
        ledger.lock().record("shards: leaves", &path, answer.as_ref(), &[204]);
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
    let count = |state: &State| state.listed.iter().filter(|it| state.received > Some(since) && it.until > now).count();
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

    fn run(&self) {
        let mut http = HttpClient::new(self.sidecar, REQUEST_TIMEOUT);
        for valid_for in self.group.validities.iter().cycle() {
            let mut state = self.state();
            let wait = match state.conduct {
                _ if state.has_left => return,
                Conduct::StopsAfter(delay) => state.stop_work(delay, &mut self.ledger.lock()).min(self.group.wait),
                Conduct::Frozen => {
                    drop(state);
                    thread::sleep(PAUSE);
                    continue;
                }
                Conduct::Killed => self.group.wait,
            };
            let millis = wait.as_micros().div_ceil(1000);
            let seen = state.seen.as_ref().map(|it| format!("&wait={millis}ms&seen={it}")).unwrap_or_default();
            let stopped = state.stopped.as_ref().map(|it| format!("&stopped={it}")).unwrap_or_default();
            let path = format!("{}&of={}&valid_for={valid_for}{seen}{stopped}", self.path(), self.group.of);
            let is_killed = state.conduct == Conduct::Killed;
            drop(state);
            if is_killed {
                return drop(HttpClient::new(self.sidecar, PAUSE).request("POST", &path, &[]));
            }
            if !self.learn(&path, http.request("POST", &path, &[]).ok().as_ref()) {
                thread::sleep(PAUSE);
            }
        }
    }

    /// Returns whether the answer was a list.
    fn learn(&self, path: &str, answer: Option<&HttpResponse>) -> bool {
        let mut state = self.state();
        if state.has_left {
            return true;
        }
        let mut ledger = self.ledger.lock();
        // An etcd that is full refuses with 403.
        ledger.record("shards: requests", path, answer, &[200, 403, 503]);
        let Some(answer) = answer.filter(|it| it.status == 200) else { return false };
        let Some((version, listed)) = self.read(answer) else {
            ledger.violations.push(format!("a wrong answer to {path}: {}", answer.text()));
            return false;
        };
        state.on_list(version, listed, &mut ledger);
        state.received = Some(answer.received);
        true
    }

    /// The version and the shards. `None`: a field is missing, or the indexes are not in order and below `of`.
    fn read(&self, answer: &HttpResponse) -> Option<(String, Vec<Hold>)> {
        let body = answer.json();
        let hold = |entry| Hold::of_entry(self.group.name, &self.id, answer.sent, &body, entry);
        let listed: Vec<_> = body["shards"].as_array()?.iter().map(hold).collect::<Option<_>>()?;
        let indexes = listed.iter().map(|it| it.slot.1).chain([u64::try_from(self.group.of).ok()?]);
        indexes.is_sorted_by(|a, b| a < b).then_some((body["version"].as_str()?.to_owned(), listed))
    }
}

impl State {
    fn on_list(&mut self, version: String, listed: Vec<Hold>, ledger: &mut Ledger) {
        let is_listed =
            |old: &Hold| listed.binary_search_by_key(&(old.slot.1, old.term), |new| (new.slot.1, new.term)).is_ok();
        let left_out: Vec<_> = self.listed.drain(..).filter(|old| !is_listed(old)).collect();
        self.ended.extend(left_out.iter().map(|hold| (hold.slot.1, hold.term)));
        for hold in &listed {
            if self.ended.get(&hold.slot.1) == Some(&hold.term) {
                ledger.violations.push(format!("a term that was left out has returned: {hold:?}"));
            }
            ledger.enter(hold.clone());
        }
        if self.seen.as_ref() != Some(&version) {
            self.stopping.push_back(Stopping { version: version.clone(), since: Moment::now(), left_out });
        } else if !left_out.is_empty() {
            ledger.violations.push(format!("the same version {version} now leaves out {left_out:?}"));
        }
        (self.listed, self.seen) = (listed, Some(version));
    }

    /// Ends the work that has had this time to stop. Returns how long the next work still needs.
    fn stop_work(&mut self, delay: Duration, ledger: &mut Ledger) -> Duration {
        while let Some(first) = self.stopping.front() {
            let needs = first.since.after(delay).remaining();
            if !needs.is_zero() {
                return needs;
            }
            first.left_out.iter().for_each(|hold| ledger.give_up(hold));
            self.stopped = self.stopping.pop_front().map(|it| it.version);
        }
        Duration::MAX
    }
}
