use std::cell::Cell;
use std::time::Duration;

use bellwether_types::time::{ClockReading, WallTime};
use futures_util::FutureExt;

use super::*;

thread_local! {
    static BOOT: Cell<u64> = const { Cell::new(0) };
}

fn clock() -> ClockReading {
    let nanos = BOOT.get();
    ClockReading { boot: Instant::from_nanos(nanos), wall: WallTime::from_unix_nanos(0) }
}

fn set_clock(at: Duration) {
    BOOT.set(u64::try_from(at.as_nanos()).expect("a test's clock stays below 584 years"));
}

fn at(millis: u64) -> Instant {
    Instant::from_nanos(0).after(Duration::from_millis(millis))
}

#[test]
fn nothing_promised_is_settled_at_once() {
    let responses = ValidResponses::new(clock);
    assert!(responses.all_expired().now_or_never().is_some());
}

/// An answer was computed from a view that leads, and is not sent yet. The driver publishes a view that does not
/// lead and calls `all_expired`. Returns whether the lock would be released before the 200 is sent.
fn lock_is_released_before_the_answer_is_sent(counted: bool) -> bool {
    let responses = ValidResponses::new(clock);
    let guard = counted.then(|| responses.guard());
    let mut expired = std::pin::pin!(responses.all_expired());
    let overtaken = expired.as_mut().now_or_never().is_some();
    drop(guard);
    overtaken
}

#[test]
fn an_answer_in_flight_is_waited_for() {
    assert!(!lock_is_released_before_the_answer_is_sent(true));
}

#[test]
fn control_the_lock_is_released_before_an_uncounted_answer_is_sent() {
    assert!(lock_is_released_before_the_answer_is_sent(false));
}

#[test]
fn dropping_the_last_guard_ends_the_wait() {
    let responses = ValidResponses::new(clock);
    let (first, second) = (responses.guard(), responses.guard());
    let mut expired = std::pin::pin!(responses.all_expired());
    drop(first);
    assert!(expired.as_mut().now_or_never().is_none());
    drop(second);
    assert!(expired.now_or_never().is_some());
}

#[test]
fn a_promise_made_by_an_answer_in_flight_is_waited_for_too() {
    let responses = ValidResponses::new(clock);
    set_clock(Duration::ZERO);
    let guard = responses.guard();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime starts");
    runtime.block_on(async {
        let mut expired = std::pin::pin!(responses.all_expired());
        assert!(expired.as_mut().now_or_never().is_none());
        guard.record_expiry(at(1000));
        drop(guard);
        assert!(expired.as_mut().now_or_never().is_none(), "the promise of 1 s has not expired yet");
        set_clock(Duration::from_millis(999));
        let early = tokio::time::timeout(CLOCK_CHECK_INTERVAL * 2, expired.as_mut()).await;
        assert!(early.is_err(), "1 ms is left");
        set_clock(Duration::from_secs(1));
        expired.await;
    });
}

#[test]
fn answers_that_begin_later_are_not_waited_for() {
    let responses = ValidResponses::new(clock);
    let before = responses.guard();
    let mut expired = std::pin::pin!(responses.all_expired());
    assert!(expired.as_mut().now_or_never().is_none());
    let _after = responses.guard();
    drop(before);
    assert!(expired.now_or_never().is_some());
}

#[test]
fn the_longest_promise_counts_not_the_last() {
    let responses = ValidResponses::new(clock);
    set_clock(Duration::from_millis(500));
    responses.guard().record_expiry(at(800));
    responses.guard().record_expiry(at(300));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime starts");
    runtime.block_on(async {
        let expired = responses.all_expired();
        assert!(tokio::time::timeout(CLOCK_CHECK_INTERVAL * 2, expired).await.is_err());
        set_clock(Duration::from_millis(800));
        responses.all_expired().await;
    });
}

#[test]
fn generations_without_guards_are_removed() {
    let responses = ValidResponses::new(clock);
    for _ in 0..100 {
        drop(responses.guard());
        assert!(responses.all_expired().now_or_never().is_some());
    }
    assert!(responses.state.lock().in_flight.is_empty());
}

#[tokio::test]
async fn a_release_waits_until_the_last_hold_is_dropped() {
    let responses = ValidResponses::new(clock);
    let [first, second] = [(); 2].map(|()| responses.guard().hold(Duration::from_secs(1)));
    let mut expired = std::pin::pin!(responses.all_expired());
    drop(first);
    assert!(expired.as_mut().now_or_never().is_none());
    drop(second);
    assert!(expired.now_or_never().is_some());
}

#[tokio::test]
async fn the_limit_of_a_hold_counts_from_the_first_wait_of_each_term() {
    let responses = ValidResponses::new(clock);
    for start in [10_000, 20_000] {
        let _hold = responses.guard().hold(Duration::from_secs(1));
        for (after, is_expired) in [(0, false), (999, false), (1000, true)] {
            set_clock(Duration::from_millis(start + after));
            assert_eq!(responses.all_expired().now_or_never().is_some(), is_expired, "{after} ms after {start}");
        }
    }
}
