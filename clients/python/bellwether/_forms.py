"""The decorators and context managers, and what a loss means for each."""

import asyncio
import functools
import inspect
import threading
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager
from typing import Any, Concatenate, Protocol, cast, overload

from ._blocks import Block
from ._errors import SettingError, Stopped, log
from ._exits import is_failure
from ._hold import EXPIRED, Hold
from ._process import command_hash
from ._rights import Repeat, Right
from ._settings import check_arguments, check_result, check_work
from ._stop import Event


class JobFunction[**P, R](Protocol):
    __name__: str

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R: ...

    def again(self, *args: P.args, **kwargs: P.kwargs) -> R:
        """Repeats the last run, however it has ended. Raises Busy if the sidecar refuses."""

    # A method is bound as usual, but its `again` is not.
    @overload
    def __get__(self, instance: None, owner: type, /) -> JobFunction[P, R]: ...
    @overload
    def __get__[**Q](self: JobFunction[Concatenate[Any, Q], R], instance: object, owner: type, /) -> Callable[Q, R]: ...


class Form:
    def __init__(self, new_right: Callable[[], Right], stop: Event | None) -> None:
        self._new_right, self._stop = new_right, stop

    def _decorate(self, work: Callable[..., Any]) -> Any:
        check_work(work)

        def call(*args: Any, **kwargs: Any) -> Any:
            return self._call(self._bind(work, args, kwargs))

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            return await self._call_async(self._bind(work, args, kwargs))

        decorated = functools.wraps(work)(call_async if inspect.iscoroutinefunction(work) else call)
        # `wraps` has copied it from a job, and it must not get around this decorator.
        if again := vars(decorated).get("again"):
            vars(decorated)["again"] = self._decorate(again)
        return decorated

    def _bind(self, work: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> functools.partial[Any]:
        return functools.partial(work, *args, **kwargs)

    def _call(self, work: functools.partial[Any]) -> Any:
        with Block(self._new_right(), self._stop, is_function=True) as hold:
            return check_result(work.func, work()) if hold else None

    async def _call_async(self, work: Callable[[], Any]) -> Any:
        async with Block(self._new_right(), self._stop, is_function=True) as hold:
            return await work() if hold else None


class RepeatedRun(Form):
    def _bind(self, work: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> functools.partial[Any]:
        check_arguments(work, args, kwargs)
        return super()._bind(work, args, kwargs)


class Job:
    """A decorator. A call that is skipped returns None."""

    def __init__(
        self, new_run: Callable[[Repeat | None, str], Right], repeat: Repeat | None, stop: Event | None
    ) -> None:
        self._new_run, self._repeat, self._stop = new_run, repeat, stop

    @overload
    def __call__[**P, T](
        self, work: Callable[P, Coroutine[Any, Any, T]]
    ) -> JobFunction[P, Coroutine[Any, Any, T | None]]: ...
    @overload
    def __call__[**P, T](self, work: Callable[P, T]) -> JobFunction[P, T | None]: ...
    def __call__(self, work: Callable[..., Any]) -> Any:
        command = command_hash(work)
        job = Form(lambda: self._new_run(self._repeat, command), self._stop)._decorate(work)
        job.again = RepeatedRun(lambda: self._new_run(Repeat.ANY, command), self._stop)._decorate(work)
        return job


class Scope(Form):
    """A decorator for any number of calls, or a context manager for one block."""

    def __init__(self, new_right: Callable[[], Right], stop: Event | None) -> None:
        super().__init__(new_right, stop)
        self._used = threading.Lock()

    def __call__[F: Callable[..., Any]](self, work: F) -> F:
        return cast(F, self._decorate(work))

    def __enter__(self) -> Hold:
        self._use()
        while True:
            self._block = Block(self._new_right(), self._stop)
            if hold := self._block.__enter__():
                return hold
            self._block.__exit__(None, None, None)
            self._raise_stop()

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        self._block.__exit__(kind, error, traceback)

    async def __aenter__(self) -> Hold:
        self._use()
        while True:
            self._block = Block(self._new_right(), self._stop)
            if hold := await self._block.__aenter__():
                return hold
            await self._block.__aexit__(None, None, None)
            self._raise_stop()

    def _raise_stop(self) -> None:
        # Only an error can skip a `with` block.
        if isinstance(self._block.loss, Stopped):
            raise self._block.loss

    def _use(self) -> None:
        # If two threads shared the object, one could give back the other's hold.
        if not self._used.acquire(blocking=False):
            raise SettingError("this object was used in a with block before; call lock() or leadership() for each")


class Lock(Scope):
    # Returns None, so that type checkers know that it swallows no error.
    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        await self._block.__aexit__(kind, error, traceback)


class Leadership(Scope):
    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        return await self._block.__aexit__(kind, error, traceback)

    def _call(self, work: functools.partial[Any]) -> Any:
        last = None
        while True:
            block, result = Block(self._new_right(), self._stop, is_function=True), None
            with block as hold:
                if hold:
                    with _forgiving(block, hold, last):
                        result = check_result(work.func, work())
            if _is_over(block):
                return None if block.loss else result
            last = hold or last

    async def _call_async(self, work: Callable[[], Any]) -> Any:
        last = None
        while True:
            block, result = Block(self._new_right(), self._stop, is_function=True), None
            async with block as hold:
                if hold:
                    with _forgiving(block, hold, last):
                        result = await work()
            if _is_over(block):
                return None if block.loss else result
            last = hold or last


def _is_over(block: Block) -> bool:
    return block.loss is None or block.is_stopped


@contextmanager
def _forgiving(block: Block, hold: Hold, last: Hold | None) -> Iterator[None]:
    """Work that is stopped can fail in any way, and a handover must not keep this process from leading again."""
    try:
        yield
    except BaseException as error:
        is_stopped = block.stop.ends_the_work()
        if block.is_cancelled() or not is_failure(error) or (hold.valid() and not is_stopped):
            raise
        # A lock inside of the work may have the same `stop`.
        if not isinstance(error, asyncio.CancelledError) and not (is_stopped and isinstance(error, Stopped)):
            log.warning("leadership: the work has failed after its hold had ended", exc_info=True)
            block.has_failed_late = hold._why_ended == EXPIRED
    else:
        if not hold.valid() and hold._why_ended == EXPIRED:
            log.warning(
                "leadership: the work has returned after its hold had expired, so it will be called again; "
                "the sidecar was away, this process was paused, or a C function kept the interpreter lock"
            )
    # One short hold is no failure, because the sidecar may have been away.
    if last and last._is_short() and hold._is_short():
        block.has_failed_late = True
