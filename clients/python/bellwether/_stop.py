"""Whether a call must end: the caller has set `stop`, or the event loop that has started its thread has ended."""

import math
import threading
import weakref
from enum import Enum, auto
from typing import Protocol

from ._clock import Clock
from ._errors import log
from ._exits import Abandoned

# A thread cannot wait for two events, so the reasons to stop are read this often.
TICK = 0.05
# A free lock is granted within this time, so its work is still done.
LAST_WAIT = 1
# We do not import it, because that would create a lock before gevent has patched those.
EXECUTORS = "concurrent.futures.thread"
# How the loops name the threads of the default executor that they make.
LOOP_THREADS = ("asyncio_", "uvloop_")


class Event(Protocol):
    """Such as a `threading.Event` or an `asyncio.Event`."""

    def is_set(self) -> bool: ...


class Span(Enum):
    """How long a call can last."""

    # A job, or a lock with `wait`.
    BOUNDED = auto()
    ENDLESS_WAIT = auto()
    # Leadership and shards.
    ENDLESS = auto()


class Stop:
    """Create it on the caller's thread.

    Python cannot interrupt the thread of an executor, and waits for it at the end of `asyncio.run`.
    It has no public way to learn of that. If its private names change, only `stop` ends such a call.
    """

    def __init__(self, event: Event | None, label: str, span: Span) -> None:
        self._event, self._label, self._span = event, label, span
        self._began = Clock.now()
        self._is_abandoned = False
        self._executor: weakref.ref[object] | None = None
        thread = threading.current_thread()
        self._is_of_a_loop = thread.name.startswith(LOOP_THREADS)
        is_worker = getattr(getattr(thread, "_target", None), "__module__", "") == EXECUTORS
        if is_worker and span is not Span.BOUNDED:
            first, *_ = getattr(thread, "_args", None) or [None]
            self._executor = first if isinstance(first, weakref.ref) else None
        # How often to call `ends_the_wait` and `ends_the_work`. The end of a loop does not end the work under a lock.
        self.wait_tick = TICK if event is not None or self._executor else math.inf
        self.work_tick = self.wait_tick if event is not None or span is Span.ENDLESS else math.inf

    def ends_the_wait(self) -> bool:
        if self._span is Span.ENDLESS_WAIT and Clock.now() > self._began + LAST_WAIT and self._has_loop_ended():
            self._abandon()
        return self.ends_the_work()

    def ends_the_work(self) -> bool:
        if self._event is not None and self._event.is_set():
            return True
        if self._span is Span.ENDLESS and self._has_loop_ended():
            self._abandon()
        return self._is_abandoned

    def exit_if_abandoned(self) -> None:
        """A result or an Exception would let a loop in the thread call again, for ever."""
        if self._is_abandoned:
            raise Abandoned

    def _has_loop_ended(self) -> bool:
        if not self._executor:
            return False
        executor = self._executor()
        if executor is not None and not getattr(executor, "_shutdown", False):
            return False
        return self._is_of_a_loop or any(_shuts_down(thread, executor) for thread in threading.enumerate())

    def _abandon(self) -> None:
        if not self._is_abandoned:
            self._is_abandoned = True
            log.warning("%s: the call ends, because its event loop has ended", self._label)


def _shuts_down(thread: threading.Thread, executor: object) -> bool:
    """Finds an executor of `set_default_executor`. uvloop does not show which one it has."""
    target = getattr(thread, "_target", None)
    if executor is None or getattr(target, "__name__", "") != "_do_shutdown":
        return False
    return getattr(getattr(target, "__self__", None), "_default_executor", executor) is executor
