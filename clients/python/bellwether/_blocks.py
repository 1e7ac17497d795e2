"""Ties one hold to one block of code, in a thread or in an asyncio task."""

from __future__ import annotations

import asyncio
import sys
import threading
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar
from typing import Callable, TypeVar

from ._errors import Lost, SettingError
from ._hold import Hold
from ._keeper import Keeper
from ._rights import Right
from ._waits import wait_for

T = TypeVar("T")

_current: ContextVar[Hold | None] = ContextVar("bellwether", default=None)


def current() -> Hold:
    """The hold of the innermost decorated function or `with` block. Pass it on to threads that you start."""
    hold = _current.get()
    if hold is None:
        raise SettingError(
            "current(): there is no hold here; call it inside of leadership(), lock(), once() or shards()"
        )
    return hold


def set_current(hold: Hold) -> None:
    """For a thread or a task that ends with its hold."""
    _current.set(hold)


async def outlast(future: asyncio.Future[T], on_cancel: Callable[[], object]) -> T:
    """Waits until the future is done. A cancellation is raised only then."""
    cancellation = None
    while not future.done():
        try:
            await asyncio.wait([future])
        except asyncio.CancelledError as error:
            cancellation = error
            on_cancel()
    result = future.result()
    if cancellation:
        raise cancellation
    return result


async def join(thread: threading.Thread, finished: Future[None], on_cancel: Callable[[], object]) -> None:
    """Waits for a thread whose last step sets `finished`. A cancellation is raised only then."""
    try:
        await outlast(asyncio.wrap_future(finished), on_cancel)
    finally:
        if finished.done():
            thread.join()


class Block:
    """Entering gives None if the work must not start. The block must be left in that case too."""

    def __init__(self, right: Right) -> None:
        self._keeper = Keeper(right)
        self._outer = _current.get()
        self._task: asyncio.Task[object] | None = None
        self._earlier_cancellations = 0
        self._has_cancelled = False
        self.loss: Lost | None = None

    def __enter__(self) -> Hold | None:
        try:
            self._keeper.thread.start()
            wait_for(self._keeper.decided)
            return self._begin()
        except BaseException as error:
            self.__exit__(None, error, None)
            raise

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._leave(error):
            try:
                wait_for(self._keeper.finished)
            except BaseException:
                self._keeper.right.hurry()
                raise
            self._keeper.thread.join()

    async def __aenter__(self) -> Hold | None:
        loop = asyncio.get_running_loop()
        try:
            self._keeper.thread.start()
            await asyncio.shield(asyncio.wrap_future(self._keeper.decided))
            hold = self._begin()
        except BaseException as error:
            await self.__aexit__(None, error, None)
            raise

        def tell_loop() -> None:
            with suppress(RuntimeError):  # The loop is closed.
                loop.call_soon_threadsafe(self._cancel)

        if hold:
            self._task = asyncio.current_task()
            if sys.version_info >= (3, 11) and self._task:
                self._earlier_cancellations = self._task.cancelling()
            hold.on_lost(tell_loop)
        return hold

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        """Swallows the cancellation that the loss has caused, unless somebody else has cancelled too."""
        task, self._task = self._task, None
        is_ours = self._has_cancelled
        if sys.version_info >= (3, 11) and task and is_ours:
            is_ours = task.uncancel() <= self._earlier_cancellations
        is_ours = is_ours and isinstance(error, asyncio.CancelledError)
        if self._leave(None if is_ours else error):
            await join(self._keeper.thread, self._keeper.finished, self._keeper.right.hurry)
        return is_ours

    def _begin(self) -> Hold | None:
        hold = self._keeper.decision()
        # The process may have been paused since the answer.
        if hold is None or not hold.valid():
            return None
        _current.set(hold)
        return hold

    def _cancel(self) -> None:
        if self._task:
            self._has_cancelled = self._task.cancel()

    def _leave(self, error: BaseException | None) -> bool:
        """Returns whether there is a thread to wait for."""
        self.loss = self._keeper.leave(error)
        # A token's `reset` fails in frameworks that leave a block in another context than they entered it in.
        _current.set(self._outer)
        return not self._keeper.is_inherited() and self._keeper.thread.is_alive()
