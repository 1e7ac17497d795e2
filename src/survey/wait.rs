//! What the candidates wait for while nobody renews the lock.

use std::time::Duration;

use bellwether_election::{LeaderEvidence, watch_time};
use bellwether_process::input::{HumanDuration, shell_word};
use bellwether_process::timestamps::{millis, seconds};
use bellwether_store::{LockHolder, LockState, RenewalSign};
use bellwether_types::time::WallTime;
use serde::{Deserialize, Serialize};

/// A shorter wait is over before a person could end it.
pub(super) const LONG_WAIT_MIN: Duration = Duration::from_secs(30);

/// A wait for a lock that nobody renews.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct LockWait {
    /// Why the lock is not free.
    #[serde(flatten)]
    pub reason: WaitReason,
    /// The length of the whole wait.
    pub lease_s: u64,
    /// What is left of it. Outside etcd each standby counts for itself, so only a sidecar knows this.
    pub remaining_s: Option<u64>,
}

/// Why a lock is not free.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum WaitReason {
    /// The holder has stopped renewing.
    SilentHolder(Silence),
    /// An earlier PostgreSQL server wrote the row, so a later claim may have been lost.
    ServerChanged,
}

/// A holder that has stopped renewing.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Silence {
    /// Its identity.
    pub holder: String,
    /// `None` if another program holds a Lease.
    pub term: Option<i64>,
    /// Its last renewal was at this time or earlier.
    pub silent_since: String,
    /// The same as an age, by the store's clock.
    pub silent_for_s: u64,
    /// How often it should renew.
    pub renewal_interval_ms: u64,
    /// The lock does not state that interval.
    pub interval_is_assumed: bool,
}

impl LockWait {
    /// `None` if the lock is free or its `holder` renews it, and if the store frees the lock of a dead process.
    #[must_use]
    pub fn of(lock: &LockState, holder: Option<&LockHolder>, now: WallTime) -> Option<Self> {
        if holder.is_some_and(|holder| holder.has_gone || !holder.is_silent()) {
            return None;
        }
        Self::for_old_record(lock).or_else(|| Self::for_silent(holder?, now))
    }

    pub(super) fn for_old_record(lock: &LockState) -> Option<Self> {
        let LockState::Record { record, server, .. } = lock else { return None };
        let lease = record.longest_lease().filter(|_| record.written_on != *server)?;
        Some(Self::after_server_change(lease))
    }

    /// The wait of this length for a claim that a change of server may have lost.
    #[must_use]
    pub const fn after_server_change(lease: Duration) -> Self {
        Self { reason: WaitReason::ServerChanged, lease_s: lease.as_secs(), remaining_s: None }
    }

    /// What this wait says about the leader.
    #[must_use]
    pub const fn evidence(&self) -> LeaderEvidence {
        match self.reason {
            WaitReason::SilentHolder(_) => LeaderEvidence::Silent,
            WaitReason::ServerChanged => LeaderEvidence::Nobody,
        }
    }

    pub(super) fn for_silent(holder: &LockHolder, now: WallTime) -> Option<Self> {
        let silent_for = holder.unrenewed_for?;
        let silence = Silence {
            holder: holder.identity.to_string(),
            term: holder.term.map(|term| term.0),
            silent_since: seconds(now.before(silent_for)),
            silent_for_s: silent_for.as_secs(),
            renewal_interval_ms: millis(holder.renewal_interval()?),
            interval_is_assumed: holder.stated_interval.is_none(),
        };
        let remaining_s = match holder.renewal {
            Some(RenewalSign::RemainingTtl(ttl)) => Some(ttl.as_secs()),
            Some(RenewalSign::RenewedAt(_)) | None => None,
        };
        Some(Self { reason: WaitReason::SilentHolder(silence), lease_s: holder.lease?.as_secs(), remaining_s })
    }

    /// The silent holder, if the wait is for one.
    #[must_use]
    pub const fn silence(&self) -> Option<&Silence> {
        match &self.reason {
            WaitReason::SilentHolder(silence) => Some(silence),
            WaitReason::ServerChanged => None,
        }
    }

    /// The cause, the length of the wait, and the way to end it if that would be faster. That command ends with
    /// `lock_flags`, so that it cannot take the lock of a sidecar that runs beside it.
    #[must_use]
    pub fn sentences(&self, lock_flags: &str) -> Vec<String> {
        self.sentences_with(self.cause(), "bellwether", lock_flags)
    }

    /// `program` is the start of the command that ends the wait.
    pub(super) fn sentences_with(&self, cause: String, program: &str, lock_flags: &str) -> Vec<String> {
        let interval = Duration::from_millis(self.silence().map_or(0, |silence| silence.renewal_interval_ms));
        let left = Duration::from_secs(self.remaining_s.unwrap_or(self.lease_s));
        let remedy = (left >= LONG_WAIT_MIN.max(watch_time(interval)))
            .then(|| format!("{} {lock_flags}", self.remedy(program)).trim_end().to_owned());
        [cause, self.length()].into_iter().chain(remedy).collect()
    }

    pub(super) fn cause(&self) -> String {
        let Some(Silence { holder, silent_for_s, renewal_interval_ms, interval_is_assumed, .. }) = self.silence()
        else {
            return "PostgreSQL has restarted or failed over since the lock was last written, and may have lost the record of a leader".into();
        };
        format!(
            "{holder} holds the lock, but has not renewed it for at least {} ({} renewal interval: {}); it is dead or \
             frozen, or cannot reach the store{}",
            human(*silent_for_s),
            if *interval_is_assumed { "assumed" } else { "configured" },
            HumanDuration(Duration::from_millis(*renewal_interval_ms)),
            if *silent_for_s < self.lease_s { " and may still lead" } else { "" },
        )
    }

    fn remedy(&self, program: &str) -> String {
        let (condition, flag) = match self.silence() {
            Some(Silence { holder, .. }) => {
                (format!("{holder} and its work are dead"), format!(" --leader {}", shell_word(holder)))
            }
            None => ("no replica leads and no leader's work still runs".into(), String::new()),
        };
        format!("only if {condition}, end the wait with: {program} force-release{flag}")
    }

    fn length(&self) -> String {
        let lease = human(self.lease_s);
        match (self.remaining_s, self.silence().map(|silence| self.lease_s.saturating_sub(silence.silent_for_s))) {
            (Some(0), _) => "the wait is over, so a standby that may lead can acquire the lock".into(),
            (Some(remaining), _) => format!("the wait for the lock ends in {}", human(remaining)),
            (None, None) => format!("each standby waits {lease} from its first contact with the new server"),
            (None, Some(0)) => {
                format!("the lease has ended, but a standby that started later waits {lease} from its start")
            }
            (None, Some(left)) => format!(
                "the lease ends in {}, and a standby that started after the last renewal waits {lease} from its start",
                human(left)
            ),
        }
    }
}

const fn human(seconds: u64) -> HumanDuration {
    HumanDuration(Duration::from_secs(seconds))
}
