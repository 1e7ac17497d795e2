"""The cancellations of asyncio: the package's own, and those of the caller."""

from __future__ import annotations

import asyncio
import math
import sys
import traceback
from typing import Any, Callable

from ._clock import Clock
from ._errors import log
from ._exits import cancellations_behind, chain
from ._hold import Hold
from ._stop import TICK

# Longer than a usual clean-up, and shorter than the time that a process usually gets to stop.
SLOW_CLEAN_UP = 5
# Before 3.13, a TaskGroup whose child fails cancels its parent, and may never take that back.
COUNTS_TOO_MANY = (3, 11) <= sys.version_info < (3, 13)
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
        self._earlier = self._with_own = self._count()
        self._wait_until = math.inf

    def is_requested(self) -> bool:
        """Whether somebody else has cancelled the task. Before Python 3.11 it says no."""
        return self._count() > self._earlier + self.has_cancelled

    def has_stopped(self, error: BaseException | None) -> bool:
        """Whether somebody else has stopped the work, which ends with this error or none.

        If the count can be too high, the error must show the stop too. A wrong yes would end a leader's call for good.
        """
        if not (COUNTS_TOO_MANY and self.is_requested()):
            return self.is_requested()
        if self.has_cancelled and self._count() > self._with_own:
            if not _has_group_cancelled(error):
                return True
            self._with_own = self._count()  # A task group of the clean-up has counted too.
        cancellations = cancellations_behind(error, None)
        own = [it for it in cancellations if it.args == (OWN_CANCELLATION,)]
        # `gather` can drop the message.
        own = own or (cancellations[:1] if self.has_cancelled else [])
        # The package's own may have cut the clean-up after another one.
        return isinstance(own[-1].__context__, asyncio.CancelledError) if own else _shows_cancellation(error)

    def may_have_stopped(self, error: BaseException) -> bool:
        """Whether the error follows a cancellation that was not the package's own."""
        if self.has_cancelled or not self.is_requested():
            return False
        if hasattr(error, "exceptions") and error.__context__ is None:
            return not _has_group_cancelled(error)
        of_timeouts = [link.__cause__ for link in chain(error, None) if isinstance(link, asyncio.TimeoutError)]
        return any(it not in of_timeouts for it in cancellations_behind(error, None))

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
            self._with_own = self._count()
            self.task.get_loop().call_later(SLOW_CLEAN_UP, self._warn)
            self.task.get_loop().call_later(TICK, self._repeat_if_taken_back)

    def _repeat_if_taken_back(self) -> None:
        """A timeout of aiohttp that comes at the same moment takes back both cancellations."""
        if sys.version_info >= (3, 11) and not self._is_over() and self._count() <= self._earlier:
            self.has_cancelled = False
            self.tell_loss()

    def leave(self) -> None:
        self._has_left = True
        if sys.version_info >= (3, 11) and self.has_cancelled:
            self.task.uncancel()

    def _count(self) -> int:
        return self.task.cancelling() if sys.version_info >= (3, 11) else 0

    def _is_over(self) -> bool:
        return self._has_left or self.task.done()

    def _warn(self) -> None:
        if not self._is_over() and not self._is_watched():
            log.warning("%s: the work has not returned %d s after it was cancelled", self._label, SLOW_CLEAN_UP)


def _has_group_cancelled(error: BaseException | None) -> bool:
    """Whether a TaskGroup that has raised this error has cancelled its parent. Only a private field tells that."""
    frames = (frame for link in chain(error, None) for frame, _ in traceback.walk_tb(link.__traceback__))
    groups = (it.f_locals.get("self") for it in frames if it.f_globals.get("__name__") == "asyncio.taskgroups")
    return any(getattr(group, "_parent_cancel_requested", True) for group in groups)


def _shows_cancellation(error: BaseException | None) -> bool:
    # A timeout and a task group cancel the work too, and raise their errors while they handle that.
    for link in chain(error, None):
        if isinstance(link, (asyncio.CancelledError, asyncio.TimeoutError)) or hasattr(link, "exceptions"):
            return isinstance(link, asyncio.CancelledError)
    return False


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
