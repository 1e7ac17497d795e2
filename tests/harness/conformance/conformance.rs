//! Compares the modelled etcd with a real one.
//!
//! Each scenario is a sequence of requests and faults. It is written once and played twice: with the model, and with a
//! real etcd through the product's own adapter. Both must give the same answers.
//!
//! The real one is `BELLWETHER_ETCD`: the model behaves like the version that it finds.
#![expect(clippy::unchecked_time_subtraction, reason = "a test that subtracts too much should panic")]

mod lease;
mod model;
mod real;
mod row;
mod scenarios;
mod schedules;
mod tested_etcd;
mod trace;

use anyhow::{Result, ensure};
use model::{ModelDefect, ModelEtcd};
use real::RealEtcd;
use tested_etcd::{ClusterShape, TestedEtcd as _};
use trace::Trace;

/// The model must give the same answers with any random numbers, so each scenario is played with this many seeds.
const SEEDS: u64 = 20;

/// Plays a scenario with both. If the answers differ, it fails and shows both.
macro_rules! compare {
    ($scenario:path, $shape:expr, $lie:expr) => {
        async {
            let mut real = RealEtcd::start($shape).await?;
            let mut truth = Trace::default();
            $scenario(&mut real, &mut truth).await?;
            ensure!(!truth.lines.is_empty(), "the scenario has no lines");
            for seed in 0..SEEDS {
                let mut model = ModelEtcd::new($shape, real.behaviour(), seed, $lie);
                let mut trace = Trace::default();
                $scenario(&mut model, &mut trace).await?;
                trace.ensure_same(&truth, seed)?;
            }
            anyhow::Ok(())
        }
    };
}

macro_rules! scenarios {
    ($($shape:expr => $($module:ident::$scenario:ident),+;)+) => {$($(
        #[tokio::test]
        async fn $scenario() -> Result<()> {
            compare!(scenarios::$module::$scenario, $shape, None).await
        }
    )+)+};
}

scenarios! {
    ClusterShape::ALONE =>
        keys::a_claim_is_won_once_and_a_repeated_claim_returns_its_lease,
        keys::a_lost_lease_claims_and_registers_nothing,
        keys::registrations_are_kept_guarded_and_counted,
        keys::a_guarded_delete_keeps_a_key_of_another_revision,
        keys::a_key_put_again_without_the_lease_outlives_it,
        resumes::a_resume_under_lock_and_lease_is_won_and_every_confirm_shows_it,
        resumes::a_resume_of_another_term_or_lease_changes_nothing,
        resumes::a_resume_without_the_candidate_key_changes_nothing,
        resumes::a_resume_with_a_lease_that_is_gone_changes_nothing,
        resumes::a_lock_that_was_put_again_with_its_lease_is_resumed_and_without_it_is_not,
        deputies::of_a_dismissal_and_a_release_only_the_first_succeeds,
        announcements::reads_and_claims_show_vetoes_and_an_announcement_replaces_the_reset_mark,
        announcements::only_the_holder_of_the_lock_can_announce,
        announcements::a_successor_is_announced_once_and_the_lock_key_shows_it,
        announcements::the_end_of_an_announcement_is_not_reported,
        held::a_guarded_claim_needs_its_own_key_and_no_held_key,
        held::only_the_leader_writes_the_held_key_again_and_its_release_deletes_that,
        held::only_its_own_term_and_lease_delete_the_held_key,
        moves::a_move_takes_all_keys_or_none_and_creates_none,
        leases::a_repeated_grant_returns_the_first_ttl,
        leases::a_keep_alive_of_a_missing_lease_answers_zero,
        leases::a_lease_lasts_its_lifetime_and_half_a_second_at_most,
        leases::a_keep_alive_after_the_lifetime_finds_nothing,
        leases::a_revoke_takes_all_keys_in_one_revision,
        watches::a_watch_from_an_old_revision_reports_all_changes_in_order,
        watches::a_watch_from_before_a_compaction_ends_with_an_error,
        watches::the_version_decides_whether_a_watch_reports_a_compacted_deletion,
        outages::a_claim_whose_member_was_killed_is_settled_by_repeating_it,
        outages::a_claim_whose_member_was_stopped_is_settled_by_repeating_it,
        outages::a_wiped_store_starts_empty_and_keeps_its_ids;
    ClusterShape::QUEUE =>
        moves::in_a_queue_a_move_keeps_the_place_and_adds_one_second_key,
        queue::the_oldest_key_of_a_queue_is_the_lock_until_it_is_released,
        queue::a_candidate_that_queues_again_is_last_and_a_late_unregister_changes_nothing;
    ClusterShape::SMALL =>
        leases::a_full_store_refuses_only_puts_and_grants;
    ClusterShape::THREE =>
        cluster::a_follower_forwards_keep_alives,
        cluster::a_new_etcd_leader_extends_every_lease,
        cluster::a_member_without_a_majority_answers_nothing,
        cluster::a_stopped_leader_is_replaced_and_learns_of_it,
        cluster::a_claim_through_a_follower_survives_the_kill_of_the_leader,
        stalls::the_version_decides_whether_a_stalled_leader_answers_keep_alives,
        stalls::the_version_decides_whether_a_leader_revokes_a_renewed_lease_after_a_stall;
}

/// A wrong model must not pass a scenario.
macro_rules! lies {
    ($($name:ident: $lie:expr, $module:ident::$scenario:ident;)+) => {$(
        #[tokio::test]
        async fn $name() -> Result<()> {
            let shape = ClusterShape::ALONE;
            let caught = compare!(scenarios::$module::$scenario, shape, Some($lie)).await;
            ensure!(caught.is_err(), "the defect was not detected");
            Ok(())
        }
    )+};
}

lies! {
    a_model_that_renews_missing_leases_is_caught:
        ModelDefect::MissingLeaseLives, leases::a_keep_alive_of_a_missing_lease_answers_zero;
    a_model_whose_leases_do_not_expire_is_caught:
        ModelDefect::NothingExpires, leases::a_lease_lasts_its_lifetime_and_half_a_second_at_most;
    a_model_that_lets_lost_leases_claim_is_caught:
        ModelDefect::LostLeaseClaims, keys::a_lost_lease_claims_and_registers_nothing;
    a_model_that_resumes_whatever_is_there_is_caught:
        ModelDefect::EveryResumeIsWon, resumes::a_resume_without_the_candidate_key_changes_nothing;
    a_model_that_lets_anybody_announce_is_caught:
        ModelDefect::AnybodyAnnounces, announcements::only_the_holder_of_the_lock_can_announce;
    a_model_that_hides_compactions_is_caught:
        ModelDefect::CompactionGoesUnsaid, watches::a_watch_from_before_a_compaction_ends_with_an_error;
}
