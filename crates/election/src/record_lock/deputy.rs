//! The deputy in a record. The leader's term names it, and each write of the leader states it anew. The deputy's release
//! is the write that the leader would have sent, so it replaces exactly one version.

use bellwether_types::protections::Sabotage;
use bellwether_types::time::Instant;

use super::RecordLock;
use crate::contract::{LeaderDeadlines, LockUpdate, Naming, SeenHolder, SeenLeader, StandbyLockTask};
use crate::heartbeat::NamedDeputy;
use crate::record::{NotedTerm, RecordNote, SharedRecord};

impl RecordLock {
    /// The right of the last renewal, limited by the deputy's promise. While it lasts, no other candidate has claimed.
    pub(super) fn limited_deadlines(&self) -> Option<LeaderDeadlines> {
        self.hold.deadlines().map(|deadlines| {
            if Sabotage::RewriteWithoutPromise.is_on() { deadlines } else { self.link.limit_by_promise(deadlines) }
        })
    }

    /// The deputy that a write of this holder over `record` names. A failover may have brought back one that it has
    /// dismissed, so the record's own does not count.
    fn deputy_to_write(&self, record: &SharedRecord) -> Option<NamedDeputy> {
        let naming = &self.link.desired.deputy.naming;
        let is_inherited = Sabotage::ResumeKeepsDeputy.is_on() && self.settings.recovery.saved_state().is_some();
        if *naming == Naming::Nobody && (is_inherited || Sabotage::CopiedDeputy.is_on()) {
            return record.term()?.deputy.clone();
        }
        naming.deputy().cloned()
    }

    pub(super) fn state_deputy(&self, record: &SharedRecord, note: &mut RecordNote) {
        if let Some(term) = note.term.as_mut().filter(|term| term.holder == self.me) {
            (term.peer, term.deputy) = (self.settings.peer().cloned(), self.deputy_to_write(record));
        }
    }

    /// Whether this holder must write at once, because of its deputy.
    pub(super) fn has_outdated_deputy(&self) -> bool {
        let Some((record, term)) = self.observed.record().and_then(|record| Some((record, record.term()?))) else {
            return self.link.desired.deputy.naming == Naming::Dismiss;
        };
        self.link.desired.deputy.naming == Naming::Dismiss
            || term.deputy != self.deputy_to_write(record)
            || term.peer.as_ref() != self.settings.peer()
    }

    /// The record shows a write of this holder, with this term. All its other writes replace a version that is gone.
    pub(super) fn report_deputy(&mut self, written: Option<&NotedTerm>) {
        if self.settings.peer().is_some() {
            self.link.notify(LockUpdate::DeputyNamed(written.and_then(|term| term.deputy.as_ref()).map(|it| it.id)));
        }
    }

    /// Only for a control: any record without a deputy frees the leader.
    pub(super) fn report_deputy_on_sight(&mut self) {
        let term = self.observed.record().and_then(SharedRecord::term);
        let is_dismissing = self.link.desired.deputy.naming == Naming::Dismiss;
        if Sabotage::FreeOnSight.is_on() && is_dismissing && term.is_none_or(|term| term.deputy.is_none()) {
            self.report_deputy(None);
        }
    }

    /// An old record may lack the dismissal of the deputy that it names.
    pub(crate) fn seen_holder(&self) -> SeenHolder {
        if !self.observed.is_known() || (self.observed.is_old() && !Sabotage::ReleaseOfOldRecord.is_on()) {
            return SeenHolder::Unknown;
        }
        let term = self.observed.record().and_then(SharedRecord::term).filter(|_| !self.history.is_barred());
        let Some((identity, term)) = term.map(|term| (term.holder.identity(), term)) else {
            return SeenHolder::NoOtherLeader;
        };
        if identity == self.settings.identity {
            return SeenHolder::NoOtherLeader;
        }
        let (peer, deputy) = (term.peer.clone(), term.deputy.clone());
        let (read_sent, is_at_front) = (self.reads.last_sent(), self.is_listed());
        SeenHolder::Leader(SeenLeader { identity, token: term.token, peer, deputy, read_sent, is_at_front })
    }

    /// When to read, because a promise of this standby ends, or because this leader tests the store.
    pub(super) fn deputy_read_at(&self) -> Option<Instant> {
        let desired = &self.link.desired.deputy;
        let check = match desired.task {
            StandbyLockTask::Check { from } => Some(from).filter(|from| self.reads.last_sent() < *from),
            StandbyLockTask::None | StandbyLockTask::Find { .. } | StandbyLockTask::Release(_) => None,
        };
        check.or(desired.tests_store_at.filter(|at| self.last_round_trip() < Some(*at)))
    }

    /// Whether this standby must release the record as it is.
    pub(super) fn releases_as_deputy(&self) -> bool {
        let StandbyLockTask::Release(id) = self.link.desired.deputy.task else { return false };
        matches!(self.seen_holder(), SeenHolder::Leader(leader) if id.is_named_by(leader.deputy.as_ref().map(|it| it.id)))
    }
}
