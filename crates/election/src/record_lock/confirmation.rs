//! When a write with this process as the holder counts: as soon as the record shows it. It does not matter whether the
//! write's answer, the watch or a read brings that record, so a write also counts after its request has timed out.

use bellwether_types::protections::Sabotage;
use bellwether_types::time::ClockReading;

use super::RecordLock;
use super::parts::{UnconfirmedWrite, WriteKind};
use crate::notice::Notice;
use crate::reason::Reason;

impl RecordLock {
    /// Accepts the write of this process that a changed record shows, if any.
    pub(super) fn confirm(&mut self, now: ClockReading) {
        let is_held = self.is_held() && !self.history.is_barred() && !self.observed.is_old();
        let held = self.observed.record().filter(|_| is_held).cloned();
        let confirmed = self.writes.on_record_changed(held.as_ref());
        let Some(record) = held else { return self.hold.forget_slow_confirmations() };
        let Some(UnconfirmedWrite { sent, kind: write_kind, write }) = confirmed else { return };
        self.contact.on_success(now.boot);
        self.response_time.note(now.boot.since(sent.boot));
        let is_waiting = self.link.is_in_jeopardy() || self.link.is_standing_by();
        if is_waiting && now.boot.since(sent.boot) > self.attempt_timeout() && !Sabotage::NoGivingUp.is_on() {
            self.hold.on_slow_confirmation(now.boot, sent.boot, self.lease_ttl());
        } else {
            self.hold.forget_slow_confirmations();
        }
        if self.hold.is_too_late() {
            self.out.report(Notice::RenewalsTooLate);
            return self.give_up(now);
        }
        let Ok(timings) = self.kind.timings_in_force(&record, self.settings.timings) else { return self.give_up(now) };
        self.report_lease_change(write_kind, timings, &record);
        // More frequent renewals would move `renewTime` into the future.
        let interval_min = self.kind.timestamp_step().min(timings.keepalive_interval());
        self.hold.use_timings(timings, self.response_time.renewal_interval(&timings).max(interval_min));
        let sent = if Sabotage::LatestSend.is_on() { now } else { sent };
        match write_kind {
            WriteKind::Acquire => self.on_acquired(now, sent, &write, &record),
            WriteKind::Renew => {
                self.on_renewed(now, sent);
                self.report_deputy(write.note.term.as_ref());
            }
            WriteKind::Resume => self.on_resumed(now, sent, &record),
            WriteKind::Create | WriteKind::Release | WriteKind::UpdateStandbys => {
                unreachable!("{write_kind:?} holds no lock")
            }
        }
    }

    fn give_up(&mut self, now: ClockReading) {
        self.hold.give_up_claim(now.boot);
        self.lose_term(Reason::LeaseLost);
    }
}
