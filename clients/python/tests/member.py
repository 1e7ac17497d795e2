"""A member of a group of shards, next to the scripted sidecar."""

import asyncio
import inspect
import queue
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from scripted import LONG, PATIENCE, Case, Reply, yes

import bellwether
from bellwether import Hold


def listing(version: str, terms: dict[int, int], stopping: dict[int, int] | None = None, **fields: Any) -> Reply:
    validity = fields.pop("stopping_for", LONG) * 1000
    fields["stopping"] = [{"index": at, "term": it, "valid_for_ms": validity} for at, it in (stopping or {}).items()]
    return yes(version=version, shards=[{"index": index, "term": term} for index, term in terms.items()], **fields)


class Member(Case):
    """The test answers each request. Work ignores the end of its hold, and returns when the test lets it."""

    # A request that the package may end at any time cannot be answered step by step.
    INTERRUPTS = False

    def setUp(self) -> None:
        super().setUp()
        if not self.INTERRUPTS:
            self.patch("bellwether._membership.Membership.hurry", lambda _: None)
        self.patch("bellwether._membership.CONFLICT_PAUSE", 0.001)
        self.stop = threading.Event()
        self.starts: queue.Queue[Hold] = queue.Queue()
        self.may_return: dict[Hold, threading.Event] = {}
        self.ended: Future[None] = Future()
        self.open: Callable[[Reply], None] | None = None

    def stubborn(self) -> None:
        hold = bellwether.current()
        self.may_return[hold] = threading.Event()
        self.starts.put(hold)
        self.may_return[hold].wait(PATIENCE)

    def join(self, work: Callable[[], Any] | None = None, of: int = 8, **settings: Any) -> None:
        call: Any = self.sidecar.shards("a/b", of, stop=self.stop, **settings)(work or self.stubborn)

        def run() -> None:
            try:
                self.ended.set_result(asyncio.run(call()) if inspect.iscoroutinefunction(call) else call())
            except BaseException as error:
                self.ended.set_exception(error)

        threading.Thread(target=run, daemon=True).start()

    def tearDown(self) -> None:
        self.stop.set()
        for event in self.may_return.values():
            event.set()
        self.ended.exception(PATIENCE)
        self.until(lambda: not any("bellwether" in thread.name for thread in threading.enumerate()))

    def answer(self, reply: Reply) -> dict[str, str]:
        """Returns the query of the next request. So the answer has taken effect."""
        (self.open or self.silence())(reply)
        self.open = self.silence()
        return self.requests[-1].query

    def started(self, count: int = 1) -> list[Hold]:
        return sorted((self.starts.get(timeout=PATIENCE) for _ in range(count)), key=lambda hold: hold.index)

    def until(self, is_true: Callable[[], object]) -> None:
        give_up = time.perf_counter() + PATIENCE
        while not is_true():
            self.assertLess(time.perf_counter(), give_up)
            time.sleep(0.001)

    def assert_stays_busy(self, reply: Reply, busy: str) -> None:
        for _ in range(5):
            self.assertEqual(self.answer(reply).get("busy"), busy)

    def assert_warned(self, *patterns: str) -> None:
        self.until(lambda: len(self.warnings) >= len(patterns))
        self.assertEqual(len(self.warnings), len(patterns), self.warnings)
        for warning, pattern in zip(self.warnings, patterns, strict=True):
            self.assertRegex(warning, pattern)
