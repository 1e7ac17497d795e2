"""Shards whose work gets nowhere, and the limit for calls at a time."""

import asyncio
import queue
import threading

from member import Member, listing
from scripted import LONG, PATIENCE

import bellwether

FOUR = listing("v1", dict.fromkeys(range(4), 10), {})


class Failing(Member):
    def test_a_shard_that_comes_back_to_a_call_that_hangs_is_failing(self) -> None:
        self.join()
        self.answer(listing("v1", {0: 10}, {}))
        (hold,) = self.started()
        back = listing("v2", {0: 11}, {})
        self.assertEqual((self.answer(back).get("failing"), self.warnings), ("0", []))
        for _ in range(2):
            self.skipped += 10
            self.answer(back)
        self.assert_warned("shard 0 cannot start")
        self.may_return[hold].set()
        self.started()
        self.assertNotIn("failing", self.answer(back))

    def test_so_is_one_whose_call_hangs_after_an_outage_in_the_same_term(self) -> None:
        same = listing("v1", {0: 10}, {})
        self.join()
        self.answer(same)
        self.started()
        self.skipped += LONG * 3 / 4
        self.assertNotIn("failing", self.answer(listing("v1", {0: 10}, {}, valid_for_ms=99)))
        self.assert_warned("not renewed in time.*raise valid_for$")
        self.answer(same)
        self.skipped += 10
        self.assertEqual(self.answer(same).get("failing"), "0")
        self.assert_warned("not renewed in time", "shard 0 cannot start")

    def test_three_failures_in_a_row_count_until_a_return_a_long_run_or_a_move(self) -> None:
        fails: queue.Queue[bool] = queue.Queue()

        def work() -> None:
            self.starts.put(bellwether.current())
            if fails.get(timeout=PATIENCE):
                raise KeyError

        def failing_after(*outcomes: bool) -> list[str | None]:
            reports = []
            for outcome in outcomes:
                fails.put(outcome)
                self.started()
                reports.append(self.answer(listing("v1", {5: 10}, {})).get("failing"))
            return reports

        self.patch("bellwether._schedule.REST", 0.001)
        self.patch("bellwether._schedule.TICK", 0.001)
        self.join(work)
        self.answer(listing("v1", {5: 10}, {}))
        self.started()
        self.assertEqual(failing_after(True, True, True, True, False), [None, None, "5", "5", None])
        self.assertEqual(failing_after(True, True, True), [None, None, "5"])
        self.skipped += 60
        self.assertNotIn("failing", self.answer(listing("v1", {5: 10}, {})))
        self.assertEqual(failing_after(True, True, True), [None, None, "5"])
        self.assertNotIn("failing", self.answer(listing("v2", {}, {5: 10})))
        fails.put(False)

    def test_only_the_lowest_shards_are_listed(self) -> None:
        self.join(of=300)
        self.answer(listing("v1", dict.fromkeys(range(300), 10), {}))
        self.started(300)
        query = self.answer(listing("v2", dict.fromkeys(reversed(range(300)), 11), {}))
        self.assertEqual(query.get("failing"), ",".join(map(str, range(256))))


class Limit(Member):
    def test_shards_take_turns_and_one_that_waits_has_no_thread(self) -> None:
        self.patch("bellwether._clock.Clock.now", lambda: LONG + self.skipped)
        earlier = set(threading.enumerate())
        self.join(max_concurrent=2)
        self.answer(FOUR)
        running, order = self.started(2), []
        self.assertEqual(sum(it.name.startswith("shard ") for it in set(threading.enumerate()) - earlier), 2)
        for _ in range(6):
            self.may_return[running.pop(0)].set()
            running += self.started()
            self.skipped += 2
            self.answer(FOUR)
            self.assertEqual(self.starts.qsize(), 0)
            order.append(running[-1].index)
        self.assertEqual((order, self.warnings), ([2, 3, 0, 1, 2, 3], []))

    def test_a_shard_that_waits_has_no_task(self) -> None:
        tasks: list[int] = []

        async def work() -> None:
            await asyncio.sleep(0)
            tasks.append(sum(task.get_name().startswith("shard ") for task in asyncio.all_tasks()))
            self.starts.put(bellwether.current())

        self.patch("bellwether._schedule.REST", LONG)
        self.patch("bellwether._schedule.LONGEST_REST", LONG)
        self.join(work, of=100, max_concurrent=3)
        self.answer(listing("v1", dict.fromkeys(range(100), 10), {}))
        self.assertEqual([hold.index for hold in self.started(100)], list(range(100)))
        self.assertEqual(max(tasks), 3)

    def test_a_shard_that_waits_moves_at_once_and_a_call_that_hangs_keeps_its_place(self) -> None:
        self.join(max_concurrent=1)
        self.answer(FOUR)
        (hold,) = self.started()
        self.assert_stays_busy(listing("v2", {3: 10}, {0: 10, 1: 10, 2: 10}), "0")
        self.assertEqual(self.starts.qsize(), 0)
        self.may_return[hold].set()
        self.assertEqual(self.started()[0].index, 3)

    def test_shards_that_starve_are_failing_with_one_warning(self) -> None:
        self.patch("bellwether._clock.Clock.now", lambda: LONG + self.skipped)
        self.join(max_concurrent=2)
        self.answer(FOUR)
        first, _ = self.started(2)
        for failing in (None, "2,3", "2,3"):
            self.skipped += 40
            self.assertEqual(self.answer(FOUR).get("failing"), failing)
        self.assert_warned("shard 2 and 1 more.*max_concurrent")
        self.may_return[first].set()
        self.started()
        self.assertNotIn("failing", self.answer(FOUR))

    def test_holds_that_expire_among_many_calls_name_the_limit(self) -> None:
        self.join(of=32)
        self.answer(listing("v1", dict.fromkeys(range(32), 10), {}))
        self.started(32)
        self.skipped += LONG * 3 / 4
        self.assert_warned("not renewed in time.*32 calls.*max_concurrent")

    def test_a_stop_does_not_wait_until_all_shards_have_a_thread(self) -> None:
        # Among threads that compute, each start takes a good part of a second.
        start, names = threading.Thread.start, []

        def start_and_stop(thread: threading.Thread) -> None:
            if thread.name.startswith("shard "):
                names.append(thread.name)
                self.stop.set()
            start(thread)

        self.patch("threading.Thread.start", start_and_stop)
        self.script = [FOUR]
        self.join(lambda: None)
        self.ended.result(PATIENCE)
        self.assertEqual(names, ["shard 0"])
