use std::sync::Arc;

use bellwether_election::etcd::WatchTarget;
use bellwether_election::{KnownLeader, Leaderless, Participation, PublicState, Reason, RenewalFailure, TermEnd};
use bellwether_kubernetes_pod::LabelOffReason;
use bellwether_process::input::shell_word;
use bellwether_store::ElectionName;
use bellwether_store_etcd::{ConfiguredEtcd, EtcdConfig};
use bellwether_types::ids::{Epoch, Revision};
use bellwether_types::time::WallTime;
use bellwether_types::timings::{Timings, TimingsRequest};

use super::*;
use crate::telemetry::logs::tests::Written;

fn election() -> ElectionConfig {
    let name = ElectionName { namespace: "default".into(), name: "web".into() };
    let etcd =
        EtcdConfig { endpoints: ["http://a:2379", "http://b:2379"].map(Into::into).into(), tls: None, auth: None };
    ElectionConfig {
        store: Arc::new(ConfiguredEtcd::new(name, "/it's/mine".parse().expect("the key is valid"), etcd)),
        identity: Identity::new("web-1"),
        epoch: Epoch(4),
        pod_revision: None,
        part: Participation::Candidate,
        timings: Timings::new(TimingsRequest::default()).expect("the default timings are valid"),
    }
}

const NO_LABEL: PodLabelConfig = PodLabelConfig::Off(LabelOffReason::OutsideCluster);

/// Reports notices that are one second apart. Returns the log lines from `info` on.
fn reported(notices: &[Notice]) -> Vec<String> {
    let log = Written::default();
    let writer = log.clone();
    let subscriber = tracing_subscriber::fmt()
        .with_max_level(tracing::Level::INFO)
        .with_ansi(false)
        .without_time()
        .with_writer(move || writer.clone())
        .finish();
    tracing::subscriber::with_default(subscriber, || {
        let mut reporter = Reporter::new(&election(), &NO_LABEL, false);
        for (second, notice) in (0..).zip(notices) {
            let boot = Instant::from_nanos(0).after(Duration::from_secs(second));
            reporter.report(
                notice,
                ClockReading { boot, wall: WallTime::from_unix_nanos(0) },
                Some(&NotLeading::NeverLeads),
            );
        }
    });
    log.text().lines().map(str::to_owned).collect()
}

const NO_LEADER: Notice = Notice::LeaderChanged { leader: None, term: None };

fn leader(name: &str) -> Notice {
    Notice::LeaderChanged { leader: Some(Identity::new(name)), term: None }
}

fn failed(endpoint: usize, kind: CallErrorKind) -> Notice {
    let operation = Operation::KeepAlive;
    Notice::EtcdFailed { endpoint: EndpointId(endpoint), operation, kind, message: "broken pipe".into() }
}

#[test]
fn a_name_cannot_forge_a_line() {
    let log = reported(&[leader("x\nweb-1 is the leader\u{1b}[2J")]);
    assert!(log.len() == 1 && !log[0].contains('\u{1b}'), "{log:?}");
}

/// The one line that a transition in this term causes.
fn line_of(from: PublicState, to: PublicState, reason: Reason, term: Option<Term>) -> String {
    let [line] = reported(&[Notice::Transition { from, to, reason, term }]).try_into().expect("there is one line");
    line
}

#[test]
fn a_transition_says_reason_term_and_what_comes_next() {
    use PublicState::{Jeopardy, Leading, Standby, StandingDown, Starting};
    let term = Some(Term { epoch: Epoch(4), token: Revision(48213) });
    for (from, to, reason, parts) in [
        (Leading, Jeopardy, Reason::UntilPassed, &["leading", "jeopardy", "until_passed", "term=48213", "epoch=4"][..]),
        (Leading, Jeopardy, Reason::UntilPassed, &["WARN", "/leader responds with 503", "same term continues"]),
        (Leading, Standby, Reason::LockDeleted, &["WARN", "its lock is gone", "/leader responds with 503"]),
        (Jeopardy, Standby, Reason::LockDeleted, &["WARN", "no longer the leader"]),
        (Leading, Standby, Reason::LockOverwritten, &["another client has overwritten the lock"]),
        (Leading, Standby, Reason::LeaseLost, &["its lease has expired"]),
        (Starting, Standby, Reason::Registered, &["INFO", "does not lead, because it was started with --never-lead"]),
        (Standby, StandingDown, Reason::Stopped, &["the lock is released"]),
    ] {
        let line = line_of(from, to, reason, term);
        assert!(parts.iter().all(|part| line.contains(part)), "{parts:?} in {line}");
    }
    assert!(!line_of(Standby, StandingDown, Reason::Stopped, None).contains("the lock is released"), "it held none");
}

#[test]
fn a_change_of_leader_is_logged_only_once() {
    assert_eq!(reported(&[leader("web-1"), NO_LEADER]).len(), 1, "web-1 is this candidate");
    let log = reported(&[leader("web-0"), NO_LEADER]);
    assert!(
        log.len() == 2 && log[0].contains("web-0 is the leader") && log[1].contains("no leader is known"),
        "{log:?}"
    );
}

#[test]
fn a_failure_that_recurs_after_a_pause_is_logged_again() {
    let down = || failed(0, CallErrorKind::Unavailable);
    let quiet = || Notice::Renewed(Duration::from_millis(1));
    let mut notices = vec![down()];
    notices.extend((0..30).map(|_| quiet()));
    notices.push(down());
    assert_eq!(reported(&notices).len(), 1, "both failures belong to the same series");
    notices.extend((0..60).map(|_| quiet()));
    notices.push(down());
    assert_eq!(reported(&notices).len(), 2);
    assert_eq!(reported(&vec![down(); 600]).len(), 1, "ten minutes without a pause");
    assert_eq!(reported(&vec![down(); 601]).len(), 2, "after ten minutes, the failure is logged again");
}

#[test]
fn a_failure_that_needs_an_operator_is_logged_once_a_minute() {
    for kind in [CallErrorKind::Unauthenticated, CallErrorKind::PermissionDenied, CallErrorKind::Tls] {
        assert_eq!(reported(&vec![failed(0, kind); 121]).len(), 3, "{kind:?}");
    }
}

#[test]
fn each_kind_of_failure_is_logged_once_until_etcd_is_back() {
    let (down, late) = (CallErrorKind::Unavailable, CallErrorKind::Timeout);
    let outage = [failed(0, down), failed(0, down), failed(1, down), failed(0, late), failed(0, down)];
    let log = reported(&outage);
    assert_eq!(log.len(), 3, "{log:?}");
    assert!(log[0].contains("http://a:2379") && log[0].contains("broken pipe") && log[0].contains("keepalive"));
    let log = reported(&[failed(0, down), Notice::StoreBack, failed(0, down)]);
    assert_eq!(log.len(), 2, "{log:?}");
}

#[test]
fn an_outage_and_its_end_are_logged() {
    let late = || failed(0, CallErrorKind::Timeout);
    let log = reported(&[late(), late(), Notice::StoreSilent, Notice::StoreBack]);
    assert_eq!(log.len(), 3, "{log:?}");
    assert!(log[1].contains("WARN") && log[1].contains("does not respond"), "{}", log[1]);
    assert!(log[2].contains("INFO") && log[2].contains("responds again"), "{}", log[2]);
}

#[test]
fn a_refusal_is_no_outage_and_does_not_end_with_a_read_that_succeeds() {
    let denied = || failed(0, CallErrorKind::PermissionDenied);
    let log = reported(&[denied(), Notice::StoreRefuses, Notice::StoreBack, denied(), Notice::StoreRefuses]);
    assert!(log.len() == 1 && log[0].contains("on the key /it's/mine and on the prefix /it's/mine/"), "{log:?}");
}

#[test]
fn the_deputy_says_that_it_has_released_the_lock() {
    let leader = KnownLeader { identity: Identity::new("web-0"), term: Term { epoch: Epoch(4), token: Revision(3) } };
    let ended = |is_deputy| Notice::TermEnded { leader: leader.clone(), how: TermEnd::ReleasedByDeputy, is_deputy };
    let log = reported(&[ended(true), ended(false)]);
    assert!(log[0].contains("this sidecar released") && log[1].contains("its deputy released"), "{log:?}");
}

#[test]
fn renewals_are_not_logged_at_info() {
    let renewed = Notice::Renewed(Duration::from_millis(1));
    assert!(reported(&[renewed, Notice::RenewalFailed(RenewalFailure::Timeout)]).is_empty());
}

#[test]
fn the_outcome_of_an_ended_stream_is_logged_once() {
    let (ended, renewed) = (Notice::StreamEnded { window: Duration::from_secs(5) }, Notice::Renewed(Duration::ZERO));
    let log = reported(&[renewed.clone(), ended.clone(), renewed.clone(), renewed.clone()]);
    assert!(log.len() == 2 && log[1].contains("renewed in time"), "{log:?}");
    let (from, to, reason) = (PublicState::Leading, PublicState::Jeopardy, Reason::StreamEnded);
    let log = reported(&[ended, Notice::Transition { from, to, reason, term: None }, renewed]);
    assert!(log.len() == 2 && log[1].contains("in jeopardy"), "{log:?}");
}

#[test]
fn a_failover_is_logged_with_the_time_without_a_leader_and_not_with_that_of_the_claim() {
    let claim = Duration::from_nanos(6_047_601);
    let former = KnownLeader { identity: Identity::new("web-0"), term: Term { epoch: Epoch(4), token: Revision(3) } };
    let time = Some(Leaderless { min: claim, max: Some(Duration::from_secs(15) + claim) });
    let replaced = Notice::LeaderReplaced { former, how: TermEnd::Expired, time, is_successor: true, is_deputy: false };
    let log = reported(&[Notice::TookOver(claim), replaced]);
    assert!(
        log.len() == 1 && log[0].contains("up to 15.0s leaderless") && log[0].contains("leaderless_max_ms=15006"),
        "{log:?}"
    );
}

#[test]
fn the_command_that_clears_a_lock_without_lease_can_be_pasted() {
    let holder = Identity::new("somebody");
    let log = reported(&[Notice::LockWithoutLease { key: WatchTarget::Lock, holder }]);
    assert!(log[0].contains(r"etcdctl del '/it'\''s/mine'"), "{}", log[0]);
    assert!(log[0].contains("ERROR"));
    assert_eq!(["/default/web", "/my shop"].map(shell_word), ["/default/web", "'/my shop'"]);
}

#[test]
fn a_lasting_fault_is_logged_once_a_minute() {
    let notices = vec![Notice::IdentityTaken { lease: None, lasts: None }; 121];
    assert_eq!(reported(&notices).len(), 3);
}

#[test]
fn a_store_reset_names_the_epoch_to_restart_with() {
    let log = reported(&[Notice::StoreReset { seen: Revision(900), now: Revision(3) }]);
    assert!(log[0].contains("went back from 900 to 3") && log[0].contains("--epoch 5"), "{}", log[0]);
}

#[test]
fn a_version_is_warned_about_once() {
    let notice = |version: &str| Notice::ServerVersion { endpoint: EndpointId(0), version: version.into() };
    let log = reported(&["3.4.23", "3.4.23", "3.5.32", "3.4.45"].map(notice));
    assert_eq!(log.len(), 2, "{log:?}");
    assert!(log[0].contains("WARN") && log[0].contains("20418") && log[0].contains("3.4.23"));
    assert!(log[1].contains("INFO") && log[1].contains("end of life"));
}
