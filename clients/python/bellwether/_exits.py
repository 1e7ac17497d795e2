"""Tells an interruption from an end that the work has chosen."""

import asyncio
import functools
import inspect
import signal
import traceback
from collections.abc import Iterator
from types import FrameType

# By name, because greenlet and trio may not be installed.
STOPS = {"KeyboardInterrupt", "GeneratorExit", "GreenletExit", "Cancelled"}


class Abandoned(SystemExit):
    """Ends the function of a thread whose event loop has ended."""


def is_failure(error: BaseException) -> bool:
    """Not each failure is an Exception: a timeout of gevent is none, nor is the cancellation of an awaited task."""
    return not isinstance(error, SystemExit) and not is_interruption(error, None)


def is_interruption(error: BaseException | None, earlier: BaseException | None) -> bool:
    """`earlier` is the exception that was being handled when the work began."""
    if error is None or isinstance(error, Exception):
        return False
    if not isinstance(error, SystemExit):
        is_stop = any(kind.__name__ in STOPS for kind in type(error).__mro__)
        return is_stop or any(is_interruption(part, earlier) for part in getattr(error, "exceptions", ()))
    # A command line's `main` may catch the interruption, and then exit.
    return follows_interruption(error, earlier)


def follows_interruption(error: BaseException | None, earlier: BaseException | None) -> bool:
    """Whether the error is Ctrl-C or an exit from outside, or was raised while one of these was handled."""
    return any(
        isinstance(link, (KeyboardInterrupt, Abandoned)) or (isinstance(link, SystemExit) and _is_from_outside(link))
        for link in chain(error, earlier)
    )


def cancellations_behind(error: BaseException | None, earlier: BaseException | None) -> list[BaseException]:
    """The CancelledErrors that the error is, or that were being handled when it was raised."""
    return [link for link in chain(error, earlier) if isinstance(link, asyncio.CancelledError)]


def chain(error: BaseException | None, earlier: BaseException | None) -> Iterator[BaseException]:
    seen = {id(earlier)}
    while error and id(error) not in seen:
        yield error
        seen.add(id(error))
        error = error.__context__


def is_success(error: BaseException | None) -> bool:
    """Call it for what is no interruption."""
    return error is None or (isinstance(error, SystemExit) and error.code in (None, 0))


def _is_from_outside(error: SystemExit) -> bool:
    frames = [frame for frame, _ in traceback.walk_tb(error.__traceback__)]
    # gevent and eventlet throw an exit from their own greenlet into the main one, where that waits.
    if frames and frames[-1].f_globals.get("__name__", "").partition(".")[0] in ("gevent", "eventlet"):
        return True
    handlers = [_code(signal.getsignal(number)) for number in signal.valid_signals()]
    return any(_handles_a_signal(frame, frame.f_code in handlers) for frame in frames[1:])


def _handles_a_signal(frame: FrameType, is_registered: bool) -> bool:
    """Python calls a handler on top of the frame that it interrupts, and passes the signal's number and that frame.

    Each sign can be missing: Celery's handlers replace themselves, and others delete their arguments.
    """
    names, rest, _, values = inspect.getargvalues(frame)
    others = values.get(rest) if rest else ()
    arguments = [*map(values.get, names), *(others if isinstance(others, tuple) else ())]
    if frame.f_back is not None and any(argument is frame.f_back for argument in arguments):
        return True
    # The work may call the handler itself, with no signal's number.
    has_all = isinstance(others, tuple) and all(name in values for name in names)
    return is_registered and (not has_all or any(isinstance(argument, int) for argument in arguments))


def _code(handler: object) -> object:
    while isinstance(handler, functools.partial):
        handler = handler.func
    return getattr(handler, "__code__", None)
