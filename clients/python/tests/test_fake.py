"""The double, as a user's test drives it."""

import asyncio
import queue
import threading
from concurrent.futures import ThreadPoolExecutor

from scripted import PATIENCE, Case

import bellwether
from bellwether.testing import LEADERSHIP, FakeSidecar


@bellwether.once("report", every=60)
def report(divisor: int = 1) -> float:
    return bellwether.current().term / divisor


class Fake(Case):
    def setUp(self) -> None:
        super().setUp()
        self.patch("bellwether._http.Connection.request", lambda *_: self.fail())
        self.fake = FakeSidecar()

    def test_it_serves_the_module_s_calls_only_within_its_block(self) -> None:
        with self.fake:
            with FakeSidecar() as inner:
                report()
            self.assertLess(report() or 0, report.again() or 0)
            self.assertRaises(ZeroDivisionError, report, 0)
            self.fake.refuse("report")
            self.assertIsNone(report())
            self.assertRaises(bellwether.Busy, report.again)
        self.assertEqual(self.fake.runs("report"), ["succeeded", "succeeded", "failed"])
        self.assertEqual((inner.runs("report"), len(self.warnings)), (["succeeded"], 1))
        self.assertRaises(AssertionError, report)

    def test_a_job_skips_while_it_runs_outlasts_a_pause_and_can_be_lost(self) -> None:
        @self.fake.once("report", every=60)
        def job() -> None:
            self.skipped += 3600
            seen.extend([report(), self.fake.runs("report"), bellwether.current().valid()])
            self.fake.take_away()
            seen.append(bellwether.current().valid())

        seen: list[object] = []
        with self.fake:
            self.assertRaises(bellwether.Lost, job)
        self.assertEqual((seen, self.fake.runs("report")), ([None, ["running"], True, False], ["lost"]))

    def test_a_lock_has_one_holder_for_each_place(self) -> None:
        with self.fake.lock("a/b", of=2) as first, self.fake.lock("a/b", of=2) as second:
            self.assertEqual((first.index, second.index, first.term < second.term), (0, 1, True))
            self.assertRaises(bellwether.Busy, self.fake.lock("a/b", wait=0.01, of=2).__enter__)
            self.fake.refuse()
            self.assertTrue(first.valid())
        self.assertRaises(bellwether.Busy, self.fake.lock("a/b", wait=0).__enter__)
        self.fake.grant("a/b")
        with self.assertRaises(bellwether.Lost), self.fake.lock("a/b") as hold:
            self.fake.take_away("a/b")
            was_valid = hold.valid()
        self.assertFalse(was_valid)

    def test_leadership_and_shards_come_back_in_a_higher_term(self) -> None:
        def work() -> None:
            holds.put(bellwether.current())
            bellwether.current().wait()

        holds: queue.Queue[bellwether.Hold] = queue.Queue()
        stop = threading.Event()
        for name, decorate in (
            (LEADERSHIP, self.fake.leadership(stop=stop)),
            ("a", self.fake.shards("a", 1, stop=stop)),
        ):
            stop.clear()
            with ThreadPoolExecutor() as executor:
                try:
                    executor.submit(decorate(work))
                    first = holds.get(timeout=PATIENCE)
                    self.fake.take_away("other")
                    self.assertTrue(first.valid())
                    self.fake.take_away(name)
                    self.assertEqual((first.valid(), holds.qsize()), (False, 0))
                    self.fake.grant()
                    self.assertGreater(holds.get(timeout=PATIENCE).term, first.term)
                finally:
                    stop.set()
        self.assertEqual(self.warnings, [])

    def test_shards_take_turns_and_a_slow_stop_ends_the_call(self) -> None:
        stop, served = threading.Event(), []

        @self.fake.shards("a", 3, stop_within=60, max_concurrent=1, stop=stop)
        def serve() -> None:
            served.append(bellwether.current().index)
            if len(served) == 3:
                stop.set()
                bellwether.current().wait()
                threading.Event().wait(0.05)

        serve()
        self.assertEqual((served, self.warnings), ([0, 1, 2], []))

    def test_a_wait_ends_although_the_test_has_frozen_the_clock(self) -> None:
        self.patch("time.monotonic", lambda: 0)
        self.fake.refuse()
        stop = threading.Event()
        timer = threading.Timer(PATIENCE / 10, stop.set)
        timer.start()
        self.addCleanup(timer.cancel)
        self.assertRaises(bellwether.Busy, self.fake.lock("a", wait=0.01, stop=stop).__enter__)

    def test_it_cancels_a_task(self) -> None:
        async def lead() -> None:
            async with self.fake.leadership():
                self.fake.take_away(LEADERSHIP)
                await asyncio.sleep(PATIENCE)
                self.fail()

        asyncio.run(lead())
