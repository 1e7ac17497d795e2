"""The cancellations of asyncio: the package's own, and those of the caller."""

import asyncio
import math
from collections.abc import Callable
from typing import Any

from ._clock import Clock
from ._errors import log
from ._hold import Hold
from ._stop import TICK

# Longer than a usual clean-up, and shorter than the time that a process usually gets to stop.
SLOW_CLEAN_UP = 5
OWN_CANCELLATION = "bellwether: the hold has ended"


def current_task() -> asyncio.Task[Any] | None:
    try:
        return asyncio.current_task()
    except RuntimeError:  # No loop runs.
        return None


class Canceller:
    """Create it when the work begins. `is_watched` says whether somebody else reports work that stops slowly."""

    def __init__(
        self, task: asyncio.Task[Any], hold: Hold, label: str, is_watched: Callable[[], bool] = lambda: False
    ) -> None:
        self.task, self._hold, self._label, self._is_watched = task, hold, label, is_watched
        self.has_cancelled = self._has_left = False
        self._earlier = task.cancelling()
        self._wait_until = math.inf

    def is_requested(self) -> bool:
        """Whether somebody else has cancelled the task."""
        return self.task.cancelling() > self._earlier + self.has_cancelled

    def tell_loss(self) -> None:
        """A task that is being cancelled already may go on for a while, but not beyond its last answer."""
        if self._is_over():
            return
        # The limit also holds in a planned stop, because a task can seem cancelled although it knows nothing.
        self._wait_until = min(self._wait_until, Clock.now() + SLOW_CLEAN_UP)
        left = min(self._wait_until, self._hold._kept_until - self._hold._margin) - Clock.now()
        if left > 0 and self.is_requested():
            # It may be a timeout within the work, which is soon taken back.
            self.task.get_loop().call_later(min(left, TICK), self.tell_loss)
        else:
            if self._is_watched() and self.is_requested():
                log.warning("%s: cancelling the work again; for a longer clean-up, lead in a thread", self._label)
            self.has_cancelled = self.task.cancel(OWN_CANCELLATION)
            self.task.get_loop().call_later(SLOW_CLEAN_UP, self._warn)
            self.task.get_loop().call_later(TICK, self._repeat_if_taken_back)

    def _repeat_if_taken_back(self) -> None:
        """A timeout of aiohttp that comes at the same moment takes back both cancellations."""
        if not self._is_over() and self.task.cancelling() <= self._earlier:
            self.has_cancelled = False
            self.tell_loss()

    def leave(self) -> None:
        self._has_left = True
        if self.has_cancelled:
            self.task.uncancel()

    def _is_over(self) -> bool:
        return self._has_left or self.task.done()

    def _warn(self) -> None:
        if not self._is_over() and not self._is_watched():
            log.warning("%s: the work has not returned %d s after it was cancelled", self._label, SLOW_CLEAN_UP)


async def outlast(future: asyncio.Future[Any], on_cancel: Callable[[], object]) -> None:
    """Waits until the future is done. A cancellation is raised only then.

    anyio repeats one in each round of the loop, so `on_cancel` is called again only after a pause.
    """
    cancellation, pause = None, None
    while not future.done():
        try:
            await asyncio.wait([future], timeout=pause)
            pause = None
        except asyncio.CancelledError as error:
            if pause is None:
                on_cancel()
            cancellation, pause = error, TICK
    if cancellation:
        future.cancel()  # An error of the future is logged already, and this keeps asyncio from logging it.
        raise cancellation
