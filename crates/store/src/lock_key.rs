//! The names of an election's keys in etcd.

use std::str::FromStr;

use bellwether_election::LockKind;
use bellwether_election::etcd::{EtcdKeys, Layout, WatchTarget};
use bellwether_process::input::{FaultPhrase, check_lock_key};
use bellwether_types::ids::Identity;

/// What every default of `--lock-key` starts with.
pub const DEFAULT_PREFIX: &str = "/bellwether/";

/// The etcd key that is the lock. Not empty, does not end in a slash.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockKeyName {
    key: String,
    layout: Layout,
}

impl FromStr for LockKeyName {
    type Err = FaultPhrase;

    fn from_str(text: &str) -> Result<Self, FaultPhrase> {
        check_lock_key(text).map(|()| Self::new(text.to_owned()))
    }
}

impl LockKeyName {
    /// A lock key with the default layout.
    pub const fn new(key: String) -> Self {
        Self { key, layout: Layout::Key }
    }

    /// The default of `--lock-key`.
    #[must_use]
    pub fn default_of(namespace: &str, election: &str) -> Self {
        Self::new(format!("{DEFAULT_PREFIX}{namespace}/{election}"))
    }

    /// The value of `--lock`.
    #[must_use]
    pub const fn lock(&self) -> &'static str {
        match self.layout {
            Layout::Key => "etcd",
            Layout::Queue => "queue",
        }
    }

    /// The same name for an election with this layout.
    #[must_use]
    pub fn with(self, layout: Layout) -> Self {
        Self { layout, ..self }
    }

    /// The same name with the other value of `--lock`.
    #[must_use]
    pub fn in_other_layout(&self) -> Self {
        self.clone().with(match self.layout {
            Layout::Key => Layout::Queue,
            Layout::Queue => Layout::Key,
        })
    }

    /// Which keys the election has.
    #[must_use]
    pub const fn layout(&self) -> Layout {
        self.layout
    }

    /// The key itself.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.key
    }

    /// The kind of lock, for a candidate with this number of endpoints.
    #[must_use]
    pub const fn kind(&self, endpoints: usize) -> LockKind {
        LockKind::Etcd(EtcdKeys { layout: self.layout, ..EtcdKeys::new(endpoints) })
    }

    /// What every candidate key starts with: `<lock key>/candidates/`, in a queue `<lock key>/`.
    #[must_use]
    pub fn candidates_prefix(&self) -> String {
        match self.layout {
            Layout::Key => format!("{}/candidates/", self.key),
            Layout::Queue => format!("{}/", self.key),
        }
    }

    /// The key with which a leader announces itself to the back of a long line: `<lock key>/announced`.
    #[must_use]
    pub fn announcement(&self) -> String {
        format!("{}/announced", self.key)
    }

    /// The key that a claim creates with the lock key, and that stays if somebody deletes that: `<lock key>/held`.
    #[must_use]
    pub fn held(&self) -> String {
        format!("{}/held", self.key)
    }

    /// The key that marks a store as wiped or restored. It is the key of the announcement, which the user of an election
    /// may write, and in which sidecars ignore values that they do not know. In a queue, every key below the lock key is
    /// a candidate, so it is `<lock key>:reset`.
    #[must_use]
    pub fn reset_mark(&self) -> String {
        match self.layout {
            Layout::Key => self.announcement(),
            Layout::Queue => format!("{}:reset", self.key),
        }
    }

    /// What the key of every job's record starts with: `<lock key>/once/`. In a queue, every key below the lock key is
    /// a candidate, so the prefix is `<lock key>:once/`. No default lock key contains a colon.
    #[must_use]
    pub fn jobs_prefix(&self) -> String {
        match self.layout {
            Layout::Key => format!("{}/once/", self.key),
            Layout::Queue => format!("{}:once/", self.key),
        }
    }

    /// What the keys of named locks start with: `<lock key>/locks/`, in a queue `<lock key>:locks/`.
    #[must_use]
    pub fn locks_prefix(&self) -> String {
        match self.layout {
            Layout::Key => format!("{}/locks/", self.key),
            Layout::Queue => format!("{}:locks/", self.key),
        }
    }

    /// The key of the highest epoch: `<lock key>:locks/epoch`. It has no lease, so below the lock key it would block a queue.
    #[must_use]
    pub fn epoch(&self) -> String {
        format!("{}epoch", self.clone().with(Layout::Queue).locks_prefix())
    }

    /// Why a key without a lease is in a queue, if it is the record of a job.
    #[must_use]
    pub fn job_in_queue(&self, key: &str) -> Option<String> {
        let job = key.strip_prefix(&self.clone().with(Layout::Key).jobs_prefix())?;
        Some(format!(
            "the job {job} has run without --lock queue, and its record blocks the queue; add that flag to the job on \
             all machines, then remove the record: etcdctl del {}",
            bellwether_process::input::shell_word(key)
        ))
    }

    /// The name of this key. For all candidate keys, this is their prefix.
    #[must_use]
    pub fn of(&self, key: &WatchTarget) -> String {
        match key {
            WatchTarget::Lock => self.as_str().to_owned(),
            WatchTarget::Held => self.held(),
            WatchTarget::Announcement => self.announcement(),
            WatchTarget::Candidate(identity) => self.candidate(identity),
            WatchTarget::Line => self.candidates_prefix(),
        }
    }

    /// The key that a candidate registers.
    #[must_use]
    pub fn candidate(&self, identity: &Identity) -> String {
        format!("{}{identity}", self.candidates_prefix())
    }
}
