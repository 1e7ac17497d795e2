"""When the work of a shard starts and stops, and what the sidecar is told."""

import asyncio
import functools
import sys
import threading
import time
from typing import Any

from member import Member, listing
from scripted import AWAY, LONG, OVER, PATIENCE, Case, Reply, yes

import bellwether
from bellwether import SettingError

CONFLICT: Reply = 409, {"error": "others use of=128", "of": 128}


class Threads(Member):
    def test_a_shard_that_is_left_out_is_busy_until_its_work_has_returned(self) -> None:
        self.join()
        query = self.answer(listing("v1", {0: 10, 1: 11, 2: 2**64 - 1}))
        self.assertEqual(
            [query[name] for name in ("of", "valid_for", "seen", "wait")], ["8", "5000ms", "v1", "30000ms"]
        )
        first, second, kept = self.started(3)
        self.assertEqual((kept.index, kept.term, kept.epoch), (2, 2**64 - 1, 1))
        self.assert_stays_busy(listing("v2", {1: 11, 2: kept.term}), "0")
        self.assertEqual([first.valid(), second.valid()], [False, True])
        last = listing("v3", {2: kept.term})
        self.assert_stays_busy(last, "0,1")
        self.may_return[second].set()
        self.until(lambda: self.answer(last)["busy"] == "0")
        self.assertTrue(kept.valid())
        self.may_return[first].set()
        self.until(lambda: "busy" not in self.answer(last))
        self.assertEqual(self.requests[-1].query["stopped"], "v3")
        self.assertEqual((self.requests[0].path, self.starts.qsize(), self.warnings), ("/shards/a%2Fb", 0, []))

    def test_the_return_of_the_work_ends_the_wait_for_it(self) -> None:
        def work() -> None:
            self.starts.put(bellwether.current())
            bellwether.current().wait()

        self.patch("bellwether._worker_pool.PROMPT_STOP", LONG)
        self.join(work)
        self.answer(listing("v1", {0: 10}))
        self.started()
        query = self.answer(listing("v2", {}))
        self.assertEqual((query["stopped"], query.get("busy")), ("v2", None))

    def test_a_new_term_or_epoch_starts_when_the_old_work_has_returned(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10}))
        (hold,) = self.started()
        for epoch in (1, 2):
            self.assert_stays_busy(listing("v2", {0: 11}, epoch=epoch), "0")
            self.assertEqual((hold.valid(), self.starts.qsize()), (False, 0))
            self.may_return[hold].set()
            (hold,) = self.started()
            self.assertEqual((hold.term, hold.epoch, hold.valid()), (11, epoch, True))

    def test_a_hold_expires_during_an_outage_and_its_term_can_come_back(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10, 1: 11}))
        back, gone = self.started(2)
        self.assertNotIn("wait", self.answer(AWAY))
        self.assertTrue(back.valid())
        self.skipped += LONG * 3 / 4
        self.answer(AWAY)
        self.assert_stays_busy(listing("v2", {0: 10}), "1")
        self.assertEqual((back.valid(), gone.valid(), self.starts.qsize()), (False, False, 0))
        self.may_return[back].set()
        self.assertEqual([(hold.term, hold.valid()) for hold in self.started()], [(10, True)])
        self.assertEqual(sum("not renewed in time" in warning for warning in self.warnings), 1)

    def test_after_an_expiry_no_shard_starts_until_a_renewal_or_a_new_term(self) -> None:
        self.join(max_concurrent=1)
        self.answer(listing("v1", {0: 10, 1: 11}))
        (hold,) = self.started()
        for news in (listing("v1", {0: 10, 1: 11}), listing("v2", {0: 12, 1: 13}, valid_for_ms=LONG * 200)):
            self.skipped += hold.remaining() - LONG / 4
            self.answer(AWAY)
            self.may_return[hold].set()
            for _ in range(20):
                self.answer(listing("v1", {0: 10, 1: 11}, valid_for_ms=LONG * 250))
            self.assertEqual(self.starts.qsize(), 0)
            self.answer(news)
            (hold,) = self.started()

    def test_the_loss_is_signalled_while_the_first_renewal_hangs(self) -> None:
        def work() -> None:
            bellwether.current().on_lost(self.stop.set)
            self.stubborn()

        self.join(work)
        # A stall can use up a short answer before the work starts.
        short = listing("v1", {0: 10}, valid_for_ms=200)
        self.until(lambda: self.answer(short) and self.may_return)
        self.assertTrue(self.stop.wait(PATIENCE))

    def test_a_slow_callback_keeps_its_shard_busy_and_delays_no_other_shard(self) -> None:
        may_end = threading.Event()
        self.addCleanup(may_end.set)
        self.join()
        self.answer(listing("v1", {0: 10}))
        (hold,) = self.started()
        hold.on_lost(lambda: may_end.wait(2 * PATIENCE))
        self.answer(listing("v2", {}))
        self.may_return[hold].set()
        self.assert_stays_busy(listing("v3", {1: 11}), "0")
        self.started()
        may_end.set()
        self.until(lambda: "busy" not in self.answer(listing("v3", {1: 11})))

    def test_no_work_starts_on_a_late_or_short_answer(self) -> None:
        self.join()
        for _ in range(5):
            self.answer(listing("v1", {0: 10}, valid_for_ms=99))
        self.assertEqual(self.warnings, [])
        self.skipped += LONG
        self.answer(listing("v2", {0: 11}))
        self.answer(listing("v3", {0: 12}))
        self.assertEqual(self.started()[0].term, 12)
        self.assertEqual(["raise valid_for" in warning for warning in self.warnings], [True])

    def test_a_conflict_is_reported_each_minute_and_outlasted(self) -> None:
        self.script = [CONFLICT, CONFLICT, CONFLICT, self.after(60, CONFLICT), listing("v1", {0: 10})]
        self.join()
        self.started()
        self.assertEqual(["others use of=128" in warning for warning in self.warnings], [True, True])

    def test_an_id_that_has_left_loses_its_holds_and_is_replaced(self) -> None:
        self.join()
        owner = self.answer(listing("v1", {0: 10}))["owner"]
        (hold,) = self.started()
        self.assertNotEqual(self.answer(OVER)["owner"], owner)
        self.assertFalse(hold.valid())

    def test_work_rests_after_a_return_and_longer_after_each_failure(self) -> None:
        self.patch("bellwether._schedule.TICK", 0.001)
        self.patch("bellwether._clock.Clock.now", lambda: LONG + self.skipped)
        fails = [True] * 7 + [False, True, False]
        outcomes = iter(fails)

        def work() -> None:
            self.starts.put(bellwether.current())
            if next(outcomes):
                raise KeyError

        self.join(work)
        self.answer(listing("v1", {0: 10}))
        for rest in (1, 2, 4, 8, 16, 30, 30, 1, 1):
            self.assertTrue(self.started()[0].wait(PATIENCE))
            self.answer(listing("v1", {0: 10}))
            self.skipped += rest - 0.1
            time.sleep(0.005)
            self.assertEqual(self.starts.qsize(), 0)
            self.skipped += 0.2
            self.until(self.starts.qsize)
        self.assertEqual(self.warnings, ["shards 'a/b': the work for shard 0 has failed"] * sum(fails))

    def test_a_refusal_ends_the_call_after_the_work(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10}))
        (hold,) = self.started()
        self.answer((403, {"error": "no right"}))
        self.assertEqual((hold.valid(), self.given_back(), self.ended.done()), (False, [], False))
        self.may_return[hold].set()
        self.assertRaisesRegex(SettingError, "no right", self.ended.result, PATIENCE)
        self.assertEqual(len(self.given_back()), 1)

    def test_an_exit_of_the_work_ends_the_call(self) -> None:
        self.script = [listing("v1", {0: 10})]
        self.join(sys.exit)
        self.assertRaises(SystemExit, self.ended.result, PATIENCE)
        self.assertEqual(len(self.given_back()), 1)


class Tasks(Member):
    def test_the_longest_list_starts_and_cancels_a_task_for_each_shard(self) -> None:
        async def work() -> None:
            self.starts.put(bellwether.current())
            await asyncio.Event().wait()

        self.join(work, of=10_240)
        terms = {index: 2**64 - 1 - index for index in range(10_240)}
        self.answer(listing("v1", terms))
        self.assertEqual({hold.index: hold.term for hold in self.started(10_240)}, terms)
        self.until(lambda: self.answer(listing("v2", {})).keys() & {"stopped", "busy"} == {"stopped"})
        self.assertEqual(self.warnings, [])

    def test_a_cancellation_leaves_only_after_the_work_has_returned(self) -> None:
        async def work() -> None:
            try:
                self.starts.put(bellwether.current())
                await asyncio.Event().wait()
            finally:
                await asyncio.to_thread(self.stubborn)

        async def cancel() -> None:
            task = asyncio.create_task(self.sidecar.shards("a", 8)(work)())
            await asyncio.to_thread(self.answer, listing("v1", {0: 10}))
            await asyncio.to_thread(self.started)
            task.cancel()
            (hold,) = await asyncio.to_thread(self.started)
            await asyncio.to_thread(self.answer, listing("v1", {0: 10}))
            self.assertEqual((self.given_back(), task.done()), ([], False))
            self.may_return[hold].set()
            await asyncio.wait([task], timeout=PATIENCE)
            self.assertEqual((task.cancelled(), len(self.given_back()), self.warnings), (True, 1, []))

        self.delay_the_end_of_threads()
        self.ended.set_result(None)
        asyncio.run(cancel())
        self.assertEqual([thread for thread in threading.enumerate() if "bellwether" in thread.name], [])

    def test_an_error_and_a_cancellation_of_its_own_are_failures(self) -> None:
        self.patch("bellwether._schedule.REST", 0.001)
        errors = [KeyError(), asyncio.CancelledError()]

        async def work() -> None:
            if errors:
                raise errors.pop()
            self.stop.set()

        self.script = [listing("v1", {0: 10})]
        self.join(work)
        self.ended.result(PATIENCE)
        self.assertEqual(["has failed" in warning for warning in self.warnings], [True, True])


class Settings(Case):
    def test_a_key_has_the_same_shard_in_each_language(self) -> None:
        known = {"": 0, "123456789": 2342, "tenant-7": 5322, "größe": 393, "租户": 4243, "🐑": 10174}
        self.assertEqual({key: bellwether.shard_of(key, 10_240) for key in known}, known)

    def test_wrong_arguments_are_named(self) -> None:
        shards = functools.partial(bellwether.shards, group="a", of=8)
        shard_of = functools.partial(bellwether.shard_of, key="a", of=8)
        wrong: list[tuple[Any, str, list[Any]]] = [
            (shards, "group", ["", "é" * 101, "a\n", print]),
            (shards, "of", [0, 10_241, 1.5, True]),
            (shards, "valid_for", [0.9, 5000]),
            (shards, "stop", [True]),
            (shards, "stop_within", [-1, 3601, None, "30s"]),
            (shards, "max_concurrent", [0, -1, 1.5, True]),
            (shard_of, "key", [7, b"a", "\ud800"]),
            (shard_of, "of", [0, 10_241]),
        ]
        for call, setting, values in wrong:
            for value in values:
                with self.subTest(setting=setting, value=value), self.assertRaisesRegex(SettingError, f"^{setting}:"):
                    call(**{setting: value})

    def test_no_request_follows_an_error_that_ends_the_call(self) -> None:
        # The sidecar could grant it shards, and no DELETE would follow.
        abort = bellwether._http.Connection.abort

        def abort_late(connection: Any) -> None:
            time.sleep(0.1)
            abort(connection)

        self.patch("bellwether._http.Connection.abort", abort_late)
        self.script = [(403, {"error": "no right"})]
        self.assertRaisesRegex(SettingError, "no right", self.sidecar.shards("a", 8)(self.fail))
        self.assertEqual(len(self.requests), 1)

    def test_what_can_never_work_ends_the_call(self) -> None:
        call: Any = self.sidecar.shards("a", 8)(self.fail)
        for reply in (yes(), yes(shards=[1]), yes(shards=[{"index": 1}]), listing("v1", {8: 1}), (404, {})):
            self.script = [reply, (400, {"error": "the reply was accepted"})]
            self.assertRaisesRegex(SettingError, "no sidecar", call)
        self.assertEqual(self.given_back(), [])
        self.script = [listing("v1", {0: 10})]

        def late() -> object:
            return asyncio.sleep(0)

        self.assertRaisesRegex(SettingError, "async def", self.sidecar.shards("a", 8)(late))
