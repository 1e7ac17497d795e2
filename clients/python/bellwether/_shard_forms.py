"""The decorator for shards, which gives each call of the work a thread or an asyncio task."""

import asyncio
import contextvars
import functools
import inspect
import threading
from collections.abc import Callable, Coroutine
from typing import Any, overload

from ._blocks import join, set_current
from ._exits import is_failure
from ._membership import Membership
from ._schedule import Turn
from ._settings import check_result, check_work
from ._stop import Event
from ._tasks import Canceller
from ._waits import wait_for
from ._worker_pool import Dispatch, WorkerPool

type NewPool = Callable[[Dispatch], WorkerPool]


class Shards:
    """A decorator. Each call of the work gets the arguments of the decorated function's call."""

    def __init__(self, new_membership: Callable[[], Membership], max_concurrent: float, stop: Event | None) -> None:
        self._new_pool: NewPool = lambda dispatch: WorkerPool(new_membership(), max_concurrent, stop, dispatch)

    @overload
    def __call__[**P](  # type: ignore[overload-overlap]
        self, work: Callable[P, Coroutine[Any, Any, object]]
    ) -> Callable[P, Coroutine[Any, Any, None]]: ...
    @overload
    def __call__[**P](self, work: Callable[P, object]) -> Callable[P, None]: ...
    def __call__(self, work: Callable[..., Any]) -> Callable[..., Any]:
        check_work(work)

        def call(*args: Any, **kwargs: Any) -> None:
            Threads(self._new_pool, functools.partial(work, *args, **kwargs)).run()

        async def call_async(*args: Any, **kwargs: Any) -> None:
            await Tasks(self._new_pool, functools.partial(work, *args, **kwargs)).run()

        return functools.wraps(work)(call_async if inspect.iscoroutinefunction(work) else call)


class Threads:
    def __init__(self, new_pool: NewPool, work: functools.partial[Any]) -> None:
        self._pool, self._work = new_pool(self._dispatch), work
        self._context = contextvars.copy_context()

    def run(self) -> None:
        pool = self._pool
        try:
            pool.thread.start()
            wait_for(pool.finished)
        finally:
            pool.leave()
            # A second Ctrl-C ends this wait too.
            if pool.thread.is_alive():
                wait_for(pool.finished)
                pool.thread.join()
        if pool.error:
            raise pool.error
        pool.stop.exit_if_abandoned()

    def _dispatch(self, new: list[Turn], lost: list[Turn]) -> None:
        for turn in new:
            # Among threads that compute, these starts can take a minute, and the pool waits for them.
            self._pool.leave_if_stopped()
            if not turn.hold.valid():
                self._pool.returned(turn, None)
                continue
            name = f"shard {turn.hold.index}"
            try:
                threading.Thread(
                    target=self._context.copy().run, args=(self._call, turn), name=name, daemon=True
                ).start()
            except RuntimeError as error:  # The process has too many threads.
                self._pool.returned(turn, error)

    def _call(self, turn: Turn) -> None:
        set_current(turn.hold)
        result = failure = None
        try:
            try:
                result = self._work() if turn.hold.valid() else None
            except BaseException as error:
                if not is_failure(error):
                    raise
                failure = error
            check_result(self._work.func, result)
        except BaseException as error:
            # In a thread, `sys.exit` would end nothing else.
            self._pool.leave(error)
        self._pool.returned(turn, failure)


class Tasks:
    def __init__(self, new_pool: NewPool, work: Callable[[], Any]) -> None:
        self._pool, self._work = new_pool(self._dispatch), work
        self._context = contextvars.copy_context()
        self._loop = asyncio.get_running_loop()
        self._tasks: dict[Turn, Canceller] = {}
        self._is_cancelled = False

    async def run(self) -> None:
        pool = self._pool
        pool.thread.start()
        await join(pool.thread, pool.finished, self._on_cancel)
        if pool.error:
            raise pool.error
        pool.stop.exit_if_abandoned()

    def _on_cancel(self) -> None:
        """The first one ends the holds, and so cancels the work. A later one also ends its clean-up."""
        if self._is_cancelled:
            for canceller in self._tasks.values():
                canceller.task.cancel()
        self._is_cancelled = True
        self._pool.leave()

    def _dispatch(self, new: list[Turn], lost: list[Turn]) -> None:
        # One call for all turns: thousands would fill the pipe through which the loop also gets its signals.
        self._loop.call_soon_threadsafe(self._start_and_cancel, new, lost, context=self._context)

    def _start_and_cancel(self, new: list[Turn], lost: list[Turn]) -> None:
        for turn in lost:
            if canceller := self._tasks.get(turn):
                canceller.tell_loss()
        for turn in new:
            task = asyncio.create_task(self._call(turn), name=f"shard {turn.hold.index}")
            self._tasks[turn] = Canceller(task, turn.hold, f"{self._pool.label}, shard {turn.hold.index}")
            # A task that is cancelled before its first step runs no `finally`.
            task.add_done_callback(functools.partial(self._done, turn))

    async def _call(self, turn: Turn) -> None:
        set_current(turn.hold)
        if turn.hold.valid():
            await self._work()

    def _done(self, turn: Turn, task: asyncio.Task[None]) -> None:
        del self._tasks[turn]
        failure: BaseException | None = None
        try:
            task.result()
        except asyncio.CancelledError as error:
            failure = error if turn.hold.valid() else None
        except BaseException as error:
            if is_failure(error):
                failure = error
            else:
                self._pool.leave(error)
        self._pool.returned(turn, failure)
