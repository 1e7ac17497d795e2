//! Which standby claims first.

use std::time::Duration;

use bellwether_election::{Event, NotedStandby, Settings};
use bellwether_types::ids::{Identity, Nonce, PodRevision};

use super::api_server::ApiServerModel;
use super::stage::{CLAIM_DELAY_MAX, LeaseCandidateTest, ME, MILLI, QUEUED_CLAIM_DELAY_MAX, RIVAL, T, settings};

fn standby(name: &str) -> NotedStandby {
    NotedStandby { nonce: Some(Nonce(7)), ..NotedStandby::new(Identity::new(name), None) }
}

fn of(name: &str, revision: &str) -> NotedStandby {
    NotedStandby { pod_revision: Some(PodRevision::new(revision)), ..standby(name) }
}

#[test]
fn a_standby_enters_its_name_without_touching_the_holders_time() {
    let mut stage = LeaseCandidateTest::standby();
    let spec = stage.api.object().spec.clone();
    stage.live(Duration::from_secs(1));
    assert_eq!(stage.api.object().note.standbys, [standby(ME)]);
    assert_eq!(stage.api.object().spec, spec);
}

fn others() -> Vec<NotedStandby> {
    ["a", "b", "c"].map(standby).to_vec()
}

#[test]
fn the_first_in_line_tries_at_once_and_the_others_wait() {
    for (line, least, most) in [
        (vec![standby(ME)], Duration::ZERO, MILLI),
        (vec![], CLAIM_DELAY_MAX / 2, CLAIM_DELAY_MAX),
        (others(), Duration::from_secs(1), QUEUED_CLAIM_DELAY_MAX),
    ] {
        let mut stage = LeaseCandidateTest::standby();
        stage.api.edit(|object| object.note.standbys.clone_from(&line));
        stage.catch_up();
        stage.api.edit(|object| object.spec.holder = None);
        if least > Duration::ZERO {
            stage.live(least - MILLI);
            assert!(!stage.leads(), "it claims after the others: {line:?}");
        }
        stage.live(most);
        assert!(stage.leads(), "no other candidate has taken the lock: {line:?}");
    }
}

#[test]
fn one_of_many_standbys_takes_its_time_to_ask_for_a_free_place() {
    // The delay is random, up to the TTL, so the test tries 20 seeds.
    let entered_soon = (0..20)
        .filter(|seed| {
            let mut api = ApiServerModel::new();
            api.rival_writes(RIVAL, T, 1);
            api.edit(|object| object.note.standbys = others());
            let mut stage = LeaseCandidateTest::of(api, Settings { seed: *seed, ..settings() });
            stage.live(Duration::from_secs(2));
            stage.api.edit(|object| object.note.standbys.truncate(2));
            stage.live(Duration::from_secs(1));
            stage.api.object().note.standbys.len() == 3
        })
        .count();
    assert!(entered_soon < 10, "{entered_soon} of 20 registered within a second");
}

#[test]
fn who_never_had_a_place_is_no_newer_than_the_pods_of_a_later_update() {
    let mut api = ApiServerModel::new();
    api.rival_writes(RIVAL, T, 1);
    api.edit(|object| object.note.standbys = ["a", "b", "c"].map(|name| of(name, "old")).to_vec());
    let mut stage = LeaseCandidateTest::of(api, Settings { pod_revision: Some(PodRevision::new("old")), ..settings() });
    stage.live(Duration::from_secs(1));
    stage.api.edit(|object| object.note.standbys = vec![of("d", "new")]);
    // It can take up to two TTLs to get the second place.
    for renewal in 2..5 {
        stage.api.rival_writes(RIVAL, T, renewal);
        stage.live(T - MILLI);
    }
    assert_eq!(stage.api.object().note.standbys, [of("d", "new"), of(ME, "old")]);
}

#[test]
fn a_former_leader_enters_the_list_as_soon_as_its_cool_down_is_over() {
    let mut stage = LeaseCandidateTest::leader();
    stage.event(Event::Resign { cooldown: MILLI });
    stage.settle_answers();
    stage.catch_up();
    stage.api.rival_writes(RIVAL, T, 1);
    stage.live(Duration::from_millis(101));
    assert_eq!(stage.api.object().note.standbys, [standby(ME)]);
}

#[test]
fn a_standby_that_stops_takes_only_its_own_name_from_the_list() {
    let mut stage = LeaseCandidateTest::standby();
    stage.api.edit(|object| object.note.standbys = ["a", ME, "b"].map(standby).to_vec());
    stage.deliver_changes();
    stage.event(Event::Stop);
    stage.catch_up();
    assert!(stage.exited);
    assert_eq!(stage.api.object().note.standbys, ["a", "b"].map(standby));
}

#[test]
fn a_new_leader_keeps_only_the_standbys_after_it() {
    let mut stage = LeaseCandidateTest::standby();
    stage
        .api
        .edit(|object| (object.spec.holder, object.note.standbys) = (None, ["dead", ME, "b"].map(standby).to_vec()));
    stage.live(CLAIM_DELAY_MAX);
    assert_eq!(stage.api.object().note.standbys, [standby("b")]);
}

#[test]
fn a_new_pod_enters_the_list_after_the_pods_of_its_revision_and_before_older_ones() {
    for (before, place) in [(["old", "old"], 0), (["new", "old"], 1), (["new", "new"], 2)] {
        let mut api = ApiServerModel::new();
        api.rival_writes(RIVAL, T, 1);
        api.edit(|object| object.note.standbys = vec![of("a", before[0]), of("b", before[1])]);
        let settings = Settings { pod_revision: Some(PodRevision::new("new")), ..settings() };
        let mut stage = LeaseCandidateTest::of(api, settings);
        stage.live(Duration::from_secs(1));
        assert_eq!(stage.api.object().note.standbys[place], of(ME, "new"));
    }
}
