"""Ties one hold to one block of code, in a thread or in an asyncio task."""

import asyncio
import sys
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from contextvars import ContextVar

from ._errors import Error, SettingError, Stopped, log, log_giving_up
from ._exits import cancellations_behind, follows_interruption, is_interruption, is_success
from ._hold import Hold
from ._keeper import Keeper
from ._rights import Ending, Right
from ._stop import Event, Span, Stop
from ._tasks import Canceller, current_task, outlast
from ._waits import wait_for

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


async def join(thread: threading.Thread, finished: Future[None], on_cancel: Callable[[], object]) -> None:
    """Waits for a thread whose last step sets `finished`. A cancellation is raised only then."""
    try:
        await outlast(asyncio.wrap_future(finished), on_cancel)
    finally:
        if finished.done():
            thread.join()


class Block:
    """Entering gives None if the work must not start. The block must be left in that case too.

    `is_function` says that the work is a decorated function, and not the caller's own code.
    """

    def __init__(self, right: Right, stop: Event | None, is_function: bool = False) -> None:
        self.stop = Stop(stop, right.label, right.span)
        self._keeper = Keeper(right, self.stop)
        self._is_function = is_function
        self._outer = _current.get()
        self._earlier_error = sys.exc_info()[1]
        self._canceller: Canceller | None = None
        self._has_begun = False
        self._is_cancelled = self.is_stopped = False
        # Whether the end of a leader's hold counts as a failure, although the call goes on.
        self.has_failed_late = False
        # Lost or Stopped.
        self.loss: Error | None = None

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
        self._raise_instead(error)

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
                loop.call_soon_threadsafe(self._tell_loss)

        if hold and (task := current_task()):
            self._canceller = Canceller(task, hold, self._keeper.right.label, lambda: self._keeper.reports_slow_work)
            hold.on_lost(tell_loop)
        return hold

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        """Swallows the cancellation that the loss has caused, unless somebody else has cancelled too."""
        self._is_cancelled = self.is_cancelled()
        is_ours = False
        if canceller := self._canceller:
            canceller.leave()
            is_ours = canceller.has_cancelled and not self._is_cancelled and isinstance(error, asyncio.CancelledError)
        error = None if is_ours else error
        if self._leave(error):
            await join(self._keeper.thread, self._keeper.finished, self._keeper.right.hurry)
        self._raise_instead(error)
        return is_ours

    def is_cancelled(self) -> bool:
        """Whether somebody else has asked to cancel the work."""
        return bool(self._canceller and self._canceller.is_requested())

    def _begin(self) -> Hold | None:
        try:
            hold = self._keeper.decision()
        except Exception as error:
            log_giving_up(error)
            raise
        # The process may have been paused since the answer.
        if hold is None or not hold.valid():
            return None
        _current.set(hold)
        self._has_begun = True
        return hold

    def _tell_loss(self) -> None:
        if self._canceller:
            self._canceller.tell_loss()

    def _is_interrupted_by(self, error: BaseException | None) -> bool:
        if not self._has_begun:
            return error is not None and not isinstance(error, Exception)
        if not isinstance(error, asyncio.CancelledError):
            return is_interruption(error, self._earlier_error)
        # The work also gets this error when it awaits a task that was cancelled.
        if self._is_function and not self._canceller:
            return False
        if self._canceller:
            return self._is_cancelled
        task = current_task()
        return bool(task and task.cancelling())

    def _leave(self, error: BaseException | None) -> bool:
        """Returns whether there is a thread to wait for."""
        keeper = self._keeper
        # A token's `reset` fails in frameworks that leave a block in another context than they entered it in.
        _current.set(self._outer)
        self.loss = keeper.end_hold()
        if keeper.is_inherited():
            return False
        is_interrupted = self._is_interrupted_by(error)
        failure = None if is_interrupted or is_success(error) else error
        # Work that is stopped can fail in any way.
        is_stopped = is_interrupted or self._is_cancelled or isinstance(self.loss, Stopped)
        self.is_stopped = is_stopped = is_stopped or follows_interruption(failure, self._earlier_error)
        if is_stopped:
            keeper.right.hurry()
        keeper.leave(Ending.CANCELLED if is_stopped else self._ending(failure))
        # The call often has a task or a thread whose result nobody reads.
        if failure and self._has_begun and (self._is_function or keeper.right.span is Span.ENDLESS):
            if is_stopped:
                log.warning("%s: the work has failed after it was stopped", keeper.right.label, exc_info=failure)
            else:
                log.error("%s: the work has failed, so the call ends", keeper.right.label, exc_info=failure)
        return keeper.thread.is_alive()

    def _ending(self, failure: BaseException | None) -> Ending:
        if failure and not (self.loss and self._keeper.right.LOSS_IS_ERROR):
            return Ending.FAILED
        if not self.loss:
            return Ending.RETURNED
        asks_again = self._is_function and not self._keeper.right.LOSS_IS_ERROR
        if not asks_again or self.stop.ends_the_work():
            return Ending.CANCELLED
        if self.has_failed_late:
            return Ending.FAILED
        # The next request will meet the same error, which ends the call.
        return Ending.FAILED if self._keeper.has_failed_to_renew else Ending.RETURNED

    def _raise_instead(self, error: BaseException | None) -> None:
        right = self._keeper.right
        if self._is_interrupted_by(error) or (error and self._keeper.is_inherited()):
            return
        # The error is logged. It would let a loop that calls again after an error go on.
        cancellations = cancellations_behind(error, self._earlier_error)
        if cancellations and self._is_cancelled and self._is_function and isinstance(error, Exception):
            raise cancellations[0]
        self.stop.exit_if_abandoned()
        # The loss replaces an error of the work, which it may have caused.
        if self.loss and right.LOSS_IS_ERROR:
            if error is None:
                raise self.loss
            raise self.loss from error
        # It would look like a stop, and end a loop that calls again after an error.
        if isinstance(error, asyncio.CancelledError) and self._is_function and right.span is Span.ENDLESS:
            raise Error(f"{right.label}: the work has failed, because something in it was cancelled") from error
