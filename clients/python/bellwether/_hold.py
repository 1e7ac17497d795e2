"""Whether a right still lasts."""

import math
import os
from collections.abc import Callable
from typing import NamedTuple

from ._clock import Clock
from ._errors import log
from ._settings import Duration, seconds
from ._threads import Flag, real_lock
from ._waits import longest_sleep

# A hold ends this part of an answer's validity early, so that the work has time to stop.
MARGIN = 1 / 4
# The sidecar counts work that has lasted so long as healthy.
SHORT_HOLD = 5

EXPIRED = "it was not renewed in time: the sidecar or its store is away, or this process was paused"
FORKED = "it belongs to the process that forked this one"
NOT_LEADING = "this process no longer leads"
RETURNED = "the work has returned"
STOPPED = "the call ends"


class Grant(NamedTuple):
    """A yes of the sidecar."""

    term: int
    epoch: int
    slot: int
    # On the monotonic clock, and never later than the moment of the sidecar's answer.
    given: float
    validity: float
    # The work must stop, and the sidecar keeps others out for this validity.
    is_stopping: bool = False

    def is_fresh(self) -> bool:
        return Clock.now() < self.ends()

    def ends(self) -> float:
        return self.given + self.validity * (1 - MARGIN)


class Hold:
    """The right to do the work. Once it has ended, it never becomes valid again."""

    term: int
    """Send it with each write, so that the resource can refuse a lower one. For a job: its time in Unix seconds."""
    epoch: int
    """Compare it before the term."""
    index: int
    """Which shard this is, or which of a lock's `of` places, from 0."""

    def __init__(self, grant: Grant) -> None:
        self.term, self.epoch, self.index = grant.term, grant.epoch, grant.slot
        self._pid = os.getpid()
        self._began, self._deadline = Clock.now(), grant.given + grant.validity
        self._margin = grant.validity * MARGIN
        # Nobody else gets the right before this time. Unlike the deadline, it still grows after the hold has ended.
        self._kept_until = self._deadline
        self._why_ended = ""
        self._wake = Flag()
        self._callbacks: list[Callable[[], object]] | None = []
        self._registering = real_lock()

    def valid(self) -> bool:
        """Whether the work may go on. It reads the clock, so it is right even straight after a pause."""
        # Takes no lock, because a signal handler or a forked child could find that taken.
        if not self._why_ended:
            if os.getpid() != self._pid:
                self._why_ended = FORKED
            elif Clock.now() >= self._ends():
                self._why_ended = EXPIRED
        return not self._why_ended

    def remaining(self) -> float:
        """The seconds for which nobody else can get this right, or 0 if the hold has ended."""
        return max(self._deadline - Clock.now(), 0) if self.valid() else 0

    def wait(self, timeout: Duration | None = None) -> bool:
        """Sleeps until the hold ends (True) or the timeout is over (False). In asyncio use `asyncio.sleep`."""
        until = math.inf if timeout is None else Clock.now() + seconds("timeout", timeout, -math.inf)
        while self.valid():
            now = Clock.now()
            if now >= until:
                return False
            self._wake.wait(min(until - now, self._ends() - now, longest_sleep()))
        return True

    def on_lost(self, callback: Callable[[], object]) -> None:
        """Calls `callback` on another thread if the hold ends before the work does, or at once if it has been lost.

        The block is not left before the callback has returned.
        """
        if os.getpid() == self._pid:
            with self._registering:
                if self._callbacks is not None:
                    self._callbacks.append(callback)
                    return
        callback()

    def _ends(self) -> float:
        return self._deadline - self._margin

    def _is_short(self) -> bool:
        return self._why_ended == EXPIRED and self._ends() - self._began < SHORT_HOLD

    def _is_remainder(self, grant: Grant) -> bool:
        """Whether the hold has expired, and the grant is only what is left of its validity.

        A sidecar that cannot renew with its store goes on granting that. Comparing the two deadlines would mistake a
        faster request for a renewal, so a new hold must outlast the old deadline.
        """
        return self._why_ended == EXPIRED and grant.ends() <= self._deadline

    def _extend(self, grant: Grant) -> None:
        self._kept_until = max(self._kept_until, grant.given + grant.validity)
        if grant.is_stopping:
            self._end(NOT_LEADING)
        elif self.valid():
            self._deadline = max(self._deadline, grant.given + grant.validity)
            self._margin = max(self._margin, grant.validity * MARGIN)

    def _end(self, why: str) -> None:
        if self.valid():
            self._why_ended = why
        self._wake.set()

    def _take_callbacks(self) -> list[Callable[[], object]]:
        with self._registering:
            callbacks, self._callbacks = self._callbacks or [], None
        return callbacks


def call_back(callbacks: list[Callable[[], object]]) -> None:
    for callback in callbacks:
        try:
            callback()
        except BaseException:
            log.exception("a callback of on_lost has failed")
