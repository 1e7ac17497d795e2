"""The decorators and context managers, and what a loss means for each."""

from __future__ import annotations

import asyncio
import functools
import inspect
import threading
from collections.abc import Coroutine, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, Callable, TypeVar, cast, overload

from ._blocks import Block, outlast
from ._errors import SettingError, log
from ._hold import Hold
from ._rights import Right
from ._settings import check_result, check_work

if TYPE_CHECKING:
    from typing_extensions import ParamSpec

    P = ParamSpec("P")
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])


class Form:
    def __init__(self, new_right: Callable[[], Right]) -> None:
        self._new_right = new_right

    def _starts_again(self, block: Block) -> bool:
        """Decides after a block that raised no error of its own."""
        if block.loss:
            raise block.loss
        return False

    @contextmanager
    def _around_work(self, hold: Hold | None) -> Iterator[None]:
        yield

    def _decorate(self, work: Callable[..., Any]) -> Callable[..., Any]:
        check_work(work)

        def call(*args: Any, **kwargs: Any) -> Any:
            while True:
                block = Block(self._new_right())
                with block as hold, self._around_work(hold):
                    result = work(*args, **kwargs) if hold else None
                    check_result(work, result)
                if not self._starts_again(block):
                    return result

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            while True:
                block = Block(self._new_right())
                result = await self._attempt(block, functools.partial(work, *args, **kwargs))
                if not self._starts_again(block):
                    return result

        return functools.wraps(work)(call_async if inspect.iscoroutinefunction(work) else call)

    async def _attempt(self, block: Block, work: Callable[[], Any]) -> Any:
        async with block as hold:
            with self._around_work(hold):
                return await work() if hold else None


class Job(Form):
    """A decorator. A call that is skipped returns None."""

    @overload
    def __call__(self, work: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, Coroutine[Any, Any, T | None]]: ...
    @overload
    def __call__(self, work: Callable[P, T]) -> Callable[P, T | None]: ...
    def __call__(self, work: Callable[..., Any]) -> Callable[..., Any]:
        return self._decorate(work)


class Scope(Form):
    """A decorator for any number of calls, or a context manager for one block."""

    def __init__(self, new_right: Callable[[], Right]) -> None:
        super().__init__(new_right)
        self._used = threading.Lock()

    def __call__(self, work: F) -> F:
        return cast(F, self._decorate(work))

    def __enter__(self) -> Hold:
        self._use()
        while True:
            self._block = Block(self._new_right())
            if hold := self._block.__enter__():
                return hold
            self.__exit__(None, None, None)

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._block.__exit__(kind, error, traceback)
        if error is None:
            self._starts_again(self._block)

    async def __aenter__(self) -> Hold:
        self._use()
        while True:
            self._block = Block(self._new_right())
            if hold := await self._block.__aenter__():
                return hold
            await self._leave_async(None)

    async def _leave_async(self, error: BaseException | None) -> bool:
        is_swallowed = await self._block.__aexit__(None, error, None)
        if error is None or is_swallowed:
            self._starts_again(self._block)
        return is_swallowed

    def _use(self) -> None:
        # If two threads shared the object, one could give back the other's hold.
        if not self._used.acquire(blocking=False):
            raise SettingError("this object was used in a with block before; call lock() or leadership() for each")


class Lock(Scope):
    # Returns None, so that type checkers know that it swallows no error.
    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._leave_async(error)


class Leadership(Scope):
    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return await self._leave_async(error)

    def _starts_again(self, block: Block) -> bool:
        return block.loss is not None

    @contextmanager
    def _around_work(self, hold: Hold | None) -> Iterator[None]:
        # Work that is stopped can fail in any way, and a handover must not keep this process from leading again.
        try:
            yield
        except Exception:
            if hold is None or hold.valid():
                raise
            log.warning("leadership: the work has failed after its hold had ended", exc_info=True)

    async def _attempt(self, block: Block, work: Callable[[], Any]) -> Any:
        # In one task, Python before 3.11 takes the caller's cancellation during a loss for part of that loss.
        # The call would then never end.
        task = asyncio.create_task(super()._attempt(block, work))
        return await outlast(task, task.cancel)
