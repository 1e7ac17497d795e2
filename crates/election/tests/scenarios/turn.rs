//! The order of steps in one turn, as the effects show it.

use bellwether_election::etcd::{Call, EtcdEffect};
use bellwether_election::{Effect, Event, Settings};

use crate::scene::{CandidateTest, K, MILLI};
use crate::work::{G, settings};

/// Which part of a turn an effect comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TurnPart {
    Lock,
    Work,
    SavedState,
    Label,
}

fn part(effect: &Effect) -> Option<TurnPart> {
    match effect {
        Effect::Etcd(EtcdEffect::Request(_) | EtcdEffect::KeepAlive { .. } | EtcdEffect::Watch { .. }) => {
            Some(TurnPart::Lock)
        }
        Effect::StartWork { .. } | Effect::ExtendWork { .. } | Effect::DrainWork { .. } | Effect::StopWork { .. } => {
            Some(TurnPart::Work)
        }
        Effect::SaveState(_) => Some(TurnPart::SavedState),
        Effect::SetLabel(_) => Some(TurnPart::Label),
        _ => None,
    }
}

/// A leader that runs a command and has a state folder.
fn leader() -> CandidateTest {
    CandidateTest::of(Settings { saves_state: true, labels_pod: true, ..settings() }).leader()
}

/// The effects of the last turn that has a wanted effect.
fn turn_with(scene: &CandidateTest, wanted: impl Fn(&Effect) -> bool) -> &[Effect] {
    scene.turns.iter().rfind(|turn| turn.iter().any(&wanted)).expect("a turn with this effect has taken place")
}

#[test]
fn the_lock_is_served_before_the_work_the_memory_and_the_label() {
    let mut scene = leader();
    let won = turn_with(&scene, |effect| matches!(effect, Effect::StartWork { .. }));
    let parts: Vec<TurnPart> = won.iter().filter_map(part).collect();
    assert_eq!(parts, [TurnPart::Lock, TurnPart::Work, TurnPart::SavedState, TurnPart::Label]);

    scene.until_next_keep_alive();
    scene.event(Event::Resign { cooldown: MILLI });
    scene.live(K * 2);
    for turn in &scene.turns {
        let parts: Vec<TurnPart> = turn.iter().filter_map(part).collect();
        assert!(parts.is_sorted(), "{turn:?}");
    }
}

#[test]
fn the_term_is_forgotten_before_the_release_is_sent() {
    let mut scene = leader();
    scene.event(Event::Stop);
    scene.pass(G);
    let Some(Effect::StartWork { id, .. }) = scene.orders.first() else { panic!("{:?}", scene.orders) };
    scene.event(Event::WorkStopped { id: *id });
    scene.settle_answers();
    let is_release = |effect: &Effect| matches!(effect, Effect::Etcd(EtcdEffect::Request(request)) if matches!(request.call, Call::DeleteLock { .. } | Call::Revoke { .. }));
    let turn = turn_with(&scene, is_release);
    let forget = turn.iter().position(|effect| *effect == Effect::DeleteState);
    assert!(forget.is_some_and(|forget| forget < turn.iter().position(is_release).unwrap_or_default()), "{turn:?}");
}
