//! The status of an election, from a sidecar or from its store. It is also the JSON for programs.

use bellwether_election::{LeaderEvidence, WorkStatus};
use bellwether_types::named::Named as _;
use serde::{Serialize, Serializer};
use strum::IntoStaticStr;

use crate::api::{DeputyBody, TermBody};
use crate::jobs::RunJson;
use crate::locks::{GroupJson, HolderJson};
use crate::survey::{LockWait, Silence};

/// An election at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct StatusReport {
    /// `<namespace>/<election>`
    pub election: String,
    /// The store has nothing of this election. Left out if it has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub missing: bool,
    /// `--lock`. This and `record` are left out if the lock is in etcd or is a Lease.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lock: Option<String>,
    /// Where the record of the lock is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub record: Option<String>,
    /// The leader. `None` if there is none, if it is not known, or if the holder is silent.
    pub leader: Option<ReportedLeader>,
    /// The source cannot read the lock, so there may be a leader. Left out if it can.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leader_is_unknown: bool,
    /// Whether the work is being done, as far as the source knows.
    #[serde(serialize_with = "by_name")]
    pub work: WorkStatus,
    /// What the candidates wait for. Left out if the lock is free or is being renewed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait: Option<LockWait>,
    /// The leader's deputy. Left out if the leader wants none, or if the source does not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deputy: Option<DeputyBody>,
    /// Since when this is so, in RFC 3339, as far as the source knows.
    pub since: Option<String>,
    /// The source of the report.
    pub told_by: ReportSource,
    /// Notes for people, one sentence each.
    pub notes: Vec<String>,
    /// Lasting conditions that do not keep anybody from leading. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The candidates, in the order of their registration.
    pub candidates: Vec<ListedCandidate>,
    /// The number of all candidates: `candidates` lists only the oldest. Left out if only those that claim first are
    /// known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidates_total: Option<u64>,
    /// The terms that a sidecar has seen, the newest first. A store keeps none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recent_terms: Vec<TermBody>,
    /// The last run of each scheduled job. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<RunJson>,
    /// The named locks that are held. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub locks: Vec<HolderJson>,
    /// More locks may be held than `locks` lists. Left out if it lists all.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub locks_are_cut: bool,
    /// The groups of shards. Left out if there is none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<GroupJson>,
}

fn by_name<S: Serializer>(work: &WorkStatus, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(work.as_str())
}

/// The leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReportedLeader {
    /// Its identity.
    pub identity: String,
    /// Its epoch, if it is known.
    pub epoch: Option<u64>,
    /// Its term.
    pub term: i64,
    /// How long the lock stays without another renewal, in seconds, if that is known.
    pub lease_remaining_s: Option<u64>,
}

/// Where a report comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum ReportSource {
    /// A running sidecar.
    Sidecar {
        /// Its address.
        address: String,
        /// Its identity.
        identity: String,
        /// `candidate` or `observer`, if it is known.
        part: Option<String>,
        /// Its state.
        state: String,
        /// Its contact with etcd, if the lock is in etcd.
        #[serde(skip_serializing_if = "Option::is_none")]
        etcd: Option<String>,
        /// Its contact with any other store.
        #[serde(skip_serializing_if = "Option::is_none")]
        store: Option<String>,
        /// Why it does not lead; `None` while it does.
        not_leading: Option<String>,
    },
    /// etcd itself.
    Etcd {
        /// The lock key.
        lock_key: String,
        /// The store's revision.
        revision: i64,
    },
    /// Any other store.
    Store {
        /// The value of `--lock`.
        lock: &'static str,
        /// The Lease, the file or the database.
        place: String,
    },
}

/// A candidate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ListedCandidate {
    /// Its identity.
    pub identity: String,
    /// Its role.
    pub role: CandidateRole,
    /// When it registered, in RFC 3339, if that is known.
    pub registered_at: Option<String>,
    /// The priority that counts for it now, unless that is 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u16>,
    /// Whether its pod is ready, if it says so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<bool>,
    /// Its pod is a Job's.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub job: bool,
    /// It is a standby, and says that it has a worker.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub worker: bool,
}

/// The role of a candidate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, IntoStaticStr)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum CandidateRole {
    /// It holds the lock.
    Leader,
    /// It holds the lock, but has stopped renewing it.
    Silent,
    /// It claims the lock first when the lock is free.
    Heir,
    /// It claims the lock after the heir.
    Standby,
    /// It is listed, but may have died or left since.
    Unknown,
    /// It is the sidecar that sent this report, and it does not want to lead now. It was registered when it last read
    /// the list of candidates.
    Left,
}

impl StatusReport {
    /// Replaces the leader with the wait for its lock. Whatever has stopped it may have stopped the other candidates too.
    pub fn add_wait(&mut self, wait: LockWait, lock_flags: &str) {
        let me = if let ReportSource::Sidecar { identity, .. } = &self.told_by { Some(identity) } else { None };
        let mut holder = wait.silence().map(|silence| &silence.holder);
        for candidate in &mut self.candidates {
            if holder.take_if(|holder| **holder == candidate.identity).is_some() {
                candidate.role = CandidateRole::Silent;
            } else if me != Some(&candidate.identity) {
                candidate.role = CandidateRole::Unknown;
            }
        }
        self.since = wait.silence().map(|silence| silence.silent_since.clone());
        self.notes.splice(..0, wait.sentences(lock_flags));
        self.work = WorkStatus::of(wait.evidence());
        (self.leader, self.deputy, self.wait) = (None, None, Some(wait));
    }

    pub fn silence(&self) -> Option<&Silence> {
        self.wait.as_ref()?.silence()
    }

    /// The leader's name, or what stands in its place.
    pub fn leader_name(&self) -> String {
        match (&self.leader, self.silence()) {
            (Some(leader), _) => leader.identity.clone(),
            (None, Some(silence)) => format!("{} (silent)", silence.holder),
            (None, None) => if self.leader_is_unknown { "unknown" } else { "none" }.into(),
        }
    }

    /// The term of the leader or of the silent holder. Another program that holds a Lease has none.
    pub fn term(&self) -> Option<i64> {
        self.leader.as_ref().map(|leader| leader.term).or_else(|| self.silence()?.term).filter(|term| *term != 0)
    }

    /// A report that names no leader, candidate or job.
    pub const fn empty(election: String, told_by: ReportSource) -> Self {
        Self {
            election,
            missing: false,
            lock: None,
            record: None,
            leader: None,
            leader_is_unknown: false,
            work: WorkStatus::of(LeaderEvidence::Unseen),
            wait: None,
            warnings: Vec::new(),
            recent_terms: Vec::new(),
            deputy: None,
            since: None,
            told_by,
            notes: Vec::new(),
            candidates: Vec::new(),
            candidates_total: None,
            jobs: Vec::new(),
            locks: Vec::new(),
            locks_are_cut: false,
            shards: Vec::new(),
        }
    }
}
