"""Shards whose work is slow to stop: in a move, and at the end of the call."""

import asyncio

from member import Member, listing
from scripted import LONG, PATIENCE

import bellwether

REPORTS = ["stop_within", "busy", "leaving", "failing"]
LATE = "work for shard 0 has not returned in time.*raise stop_within"


class Moves(Member):
    def test_a_move_waits_and_the_warning_comes_when_the_last_validity_has_run_out(self) -> None:
        self.join()
        self.assertEqual(self.answer(listing("v1", {0: 10, 1: 11}, {}))["stop_within"], "30000ms")
        self.started(2)
        for _ in range(4):
            self.skipped += LONG / 4
            self.assert_stays_busy(listing("v2", {1: 11}, {0: 10}), "0")
        self.assertEqual(self.warnings, [])
        for _ in range(4):
            self.skipped += LONG / 4
            self.answer(listing("v2", {1: 11}, {}))
        self.assert_warned(LATE)

    def test_the_warning_needs_no_answer_and_another_term_does_not_put_it_off(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10}, {}))
        self.started()
        self.answer(listing("v2", {}, {0: 11}, stopping_for=5 * LONG, valid_for_ms=5000 * LONG))
        self.skipped += LONG
        self.assert_warned(LATE)

    def test_work_that_returns_just_too_late_is_reported(self) -> None:
        self.patch("bellwether._worker_pool.REVIEW_INTERVAL", 10 * LONG)
        self.join()
        self.answer(listing("v1", {0: 10}, {}))
        (hold,) = self.started()
        self.answer(listing("v2", {}, {0: 10}))
        self.skipped += LONG
        self.may_return[hold].set()
        self.assert_warned(LATE)

    def test_a_stopping_shard_is_renewed_within_its_own_validity(self) -> None:
        self.patch("bellwether._clock.Clock.now", lambda: LONG)
        self.join()
        self.answer(listing("v1", {0: 10}, {}))
        self.started()
        self.assertEqual(self.answer(listing("v2", {}, {0: 10}, stopping_for=8))["wait"], "2000ms")

    def test_a_call_that_hangs_causes_no_fast_polling_and_delays_no_later_move(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10}, {}))
        self.started()
        self.assertIn("wait", self.answer(listing("v2", {}, {0: 10})))
        self.skipped += LONG
        self.answer(listing("v2", {}, {}))
        self.answer(listing("v3", {1: 12}, {}))
        (hold,) = self.started()
        self.may_return[hold].set()
        self.until(lambda: "busy" not in self.answer(listing("v4", {}, {1: 12})))
        query = self.answer(listing("v4", {}, {}))
        self.assertEqual((query["stopped"], query.get("busy"), "wait" in query), ("v4", None, True))

    def test_a_shard_that_has_come_back_moves_again_only_when_its_old_call_has_returned(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10}, {}))
        (hold,) = self.started()
        self.answer(listing("v2", {}, {0: 10}))
        self.skipped += LONG
        for _ in range(2):
            self.answer(listing("v3", {0: 12}, {}))
        self.assert_stays_busy(listing("v4", {}, {0: 12}), "0")
        self.may_return[hold].set()
        self.until(lambda: "busy" not in self.answer(listing("v4", {}, {0: 12})))

    def test_with_too_many_busy_shards_nothing_is_said_to_have_stopped(self) -> None:
        terms = dict.fromkeys(range(257), 10)
        self.join(of=257)
        self.answer(listing("v1", terms, {}))
        holds = self.started(257)
        self.assertFalse(self.answer(listing("v2", {}, terms)).keys() & {"stopped", "busy"})
        self.may_return[holds[256]].set()
        self.until(lambda: "stopped" in self.answer(listing("v2", {}, terms)))
        self.assertEqual(self.requests[-1].query["busy"], ",".join(map(str, range(256))))

    def test_a_call_that_ends_keeps_a_shard_whose_work_hangs_and_reports_it(self) -> None:
        self.join(stop_within=LONG / 2)
        self.answer(listing("v1", {0: 10, 1: 11}, {}))
        hangs, returns = self.started(2)
        self.stop.set()
        self.assertTrue(hangs.wait(PATIENCE) and returns.wait(PATIENCE))
        query = self.answer(listing("v1", {0: 10, 1: 11}, {}))
        self.assertEqual([query.get(name) for name in REPORTS], ["3600000ms", None, "true", None])
        self.may_return[returns].set()
        kept = listing("v2", {}, {0: 10, 1: 11})
        self.until(lambda: self.answer(kept)["busy"] == "0")
        self.assertEqual(self.warnings, [])
        self.skipped += LONG / 2
        self.assertEqual([self.answer(kept).get(name) for name in REPORTS], ["3600000ms", "0", "true", "0"])
        self.assert_warned("work for shard 0 has not returned within stop_within")
        self.assertEqual(self.given_back(), [])


class News(Member):
    """No request that waits gets an answer."""

    INTERRUPTS = True

    def is_told(self, **expected: str | None) -> bool:
        return all(self.requests[-1].query.get(name) == value for name, value in expected.items())

    def test_each_return_is_reported_at_once_by_a_request_that_does_not_wait(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10, 1: 11}, {}))
        first, second = self.started(2)
        self.answer(listing("v2", {}, {0: 10, 1: 11}))
        for hold, busy in ((second, "0"), (first, None)):
            self.may_return[hold].set()
            self.open = self.silence()
            self.assertTrue(self.is_told(stopped="v2", busy=busy, wait=None), self.requests[-1])
            self.assertIn("wait", self.answer(listing("v2", {}, {0: 10})))
        self.assertEqual(self.warnings, [])

    def test_the_end_of_the_call_is_reported_at_once(self) -> None:
        async def work() -> None:
            try:
                self.starts.put(bellwether.current())
                await asyncio.Event().wait()
            finally:
                await asyncio.to_thread(self.stubborn)

        self.join(work)
        self.answer(listing("v1", {0: 10}, {}))
        self.started()
        self.stop.set()
        self.started()
        self.until(lambda: self.is_told(leaving="true"))

    def test_a_failing_shard_is_reported_before_the_next_renewal(self) -> None:
        self.patch("bellwether._schedule.REST", 0.001)
        self.patch("bellwether._worker_pool.REVIEW_INTERVAL", 0.01)
        self.script = [listing("v1", {3: 10}, {})]
        self.join(lambda: 1 / 0)
        self.until(lambda: self.requests and self.is_told(failing="3"))
