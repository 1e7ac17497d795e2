//! Remembers what explains a lock that was lost or not released.

use std::time::Duration;

use bellwether_process::input::HumanDuration;
use bellwether_types::time::Instant;

#[derive(Default)]
pub(super) struct Causes {
    phase: Phase,
    of_renewal: Cause,
    /// The shorter lease that the own session keeps to, and until when.
    limit: Option<(Duration, Instant)>,
    /// The same at the grant. A later session says nothing about the lock.
    limit_of_lock: Option<(Duration, Instant)>,
}

#[derive(Default)]
enum Phase {
    #[default]
    BeforeRelease,
    /// With the last failure since the release was sent.
    Releasing(Option<String>),
}

/// The last thing that went wrong before the release.
#[derive(Default, PartialEq, Eq)]
enum Cause {
    #[default]
    Unknown,
    Failure(String),
    /// A lock can outlast a deletion if that comes with a failover, so a later failure of the store replaces this.
    Deletion,
}

impl Causes {
    /// A call to the store has failed.
    pub(super) fn on_failure(&mut self, why: String) {
        match &mut self.phase {
            Phase::BeforeRelease => self.of_renewal = Cause::Failure(why),
            Phase::Releasing(failure) => *failure = Some(why),
        }
    }

    /// Requests also fail because of a deletion.
    pub(super) fn on_failed_request(&mut self, why: String) {
        if self.of_renewal != Cause::Deletion || matches!(self.phase, Phase::Releasing(_)) {
            self.on_failure(why);
        }
    }

    pub(super) fn on_deletion(&mut self) {
        self.of_renewal = Cause::Deletion;
    }

    pub(super) const fn on_limit(&mut self, lease: Duration, until: Instant) {
        self.limit = Some((lease, until));
    }

    pub(super) fn on_grant(&mut self) {
        (self.of_renewal, self.limit_of_lock) = (Cause::Unknown, self.limit);
    }

    pub(super) fn on_release(&mut self) {
        self.phase = Phase::Releasing(None);
    }

    /// Why the release may have had no effect.
    pub(super) fn of_release(&self) -> Option<String> {
        if let Phase::Releasing(failure) = &self.phase { failure.clone() } else { None }
    }

    /// Why the own session was not renewed.
    pub(super) fn of_renewal(&self) -> String {
        match &self.of_renewal {
            Cause::Unknown => {
                "the store was slow, or this process was paused; a longer --lease-ttl allows for both".into()
            }
            Cause::Failure(why) => format!("the last failure was: {why}"),
            Cause::Deletion => "its session was deleted".into(),
        }
    }

    /// What a message about a lock that was not renewed must add if the lease was shorter than `--lease-ttl`.
    pub(super) fn note_of_limit(&self, now: Instant) -> String {
        let limit = self.limit_of_lock.filter(|(_, until)| now < *until && self.of_renewal != Cause::Deletion);
        limit.map_or_else(String::new, |(lease, until)| {
            format!(
                "; its lease was only {}, because a longer --lease-ttl counts on PostgreSQL an hour after its first use, \
                 which is in {} min",
                HumanDuration(lease),
                until.since(now).as_secs().div_ceil(60)
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_is_the_cause_until_the_store_fails_and_the_release_has_its_own() {
        let mut causes = Causes::default();
        causes.on_failure("before the grant".into());
        causes.on_grant();
        assert!(causes.of_renewal().contains("slow"));
        causes.on_deletion();
        causes.on_failed_request("no session".into());
        assert_eq!(causes.of_renewal(), "its session was deleted");
        causes.on_failure("outage".into());
        causes.on_release();
        assert_eq!(causes.of_release(), None);
        causes.on_failed_request("refused".into());
        assert!(causes.of_renewal().ends_with("outage") && causes.of_release() == Some("refused".into()));
    }
}
