"""Real threads, also when gevent or eventlet has turned those of `threading` into greenlets.

A greenlet does not run while another one is in a C function, so it cannot renew a hold. All requests therefore run in
`on_real_thread`. Code there must not touch a patched lock, so it waits with `Flag` and logs through `defer`.
"""

import _socket
import _thread
import functools
import importlib
import math
import os
import sys
import threading
from collections import deque
from collections.abc import Callable
from contextlib import closing, suppress
from contextvars import ContextVar
from typing import Any

Errand = Callable[[], object]

# It is set only on a real thread that works for a greenlet.
_post: ContextVar[Callable[[Errand], None] | None] = ContextVar("bellwether.post", default=None)


def _patcher() -> str | None:
    # Asked each time, because the patch can come before or after our import.
    gevent, eventlet = sys.modules.get("gevent.monkey"), sys.modules.get("eventlet.patcher")
    if gevent and gevent.is_module_patched("threading"):
        return "gevent"
    return "eventlet" if eventlet and eventlet.is_monkey_patched("thread") else None


def _original(name: str) -> Any:
    patcher = _patcher()
    if patcher == "gevent":
        return sys.modules["gevent.monkey"].get_original("_thread", name)
    return getattr(sys.modules["eventlet.patcher"].original("_thread") if patcher else _thread, name)


def real_lock() -> threading.RLock:
    """Nothing may wait or log while it holds this lock, because that could switch to another greenlet."""
    lock: threading.RLock = _original("RLock")()
    return lock


def defer(errand: Errand) -> None:
    """Calls `errand` at once, or on the greenlet that this real thread works for."""
    post = _post.get()
    post(errand) if post else errand()


def on_real_thread(function: Errand) -> None:
    """Calls `function`, which must raise nothing. Other greenlets run meanwhile."""
    patcher = _patcher()
    if not patcher:
        function()
        return
    errands: deque[Errand | None] = deque()
    pid, (reader, writer) = os.getpid(), _socket.socketpair()
    writer.setblocking(False)

    def post(errand: Errand | None) -> None:
        errands.append(errand)
        with suppress(OSError):  # A full socket wakes the greenlet too.
            writer.send(b".")

    def run() -> None:
        _post.set(post)
        with closing(writer):
            try:
                function()
            finally:
                post(None)

    with closing(reader):
        _original("start_new_thread")(run, ())
        while True:
            if patcher == "gevent":
                importlib.import_module("gevent.socket").wait_read(reader.fileno())
            else:
                importlib.import_module("eventlet.hubs").trampoline(reader.fileno(), read=True)
            # A forked child has the greenlet, but not the thread.
            if os.getpid() != pid:
                return
            reader.recv(4096)
            while errands:
                if (errand := errands.popleft()) is None:
                    return
                errand()


class Flag:
    """An event that real threads and greenlets can share. `set` takes no lock and never switches."""

    def __init__(self) -> None:
        self.is_set = False
        self._waiters: list[Errand] = []

    def set(self) -> None:
        self.is_set = True
        with suppress(IndexError):
            while True:
                self._waiters.pop()()

    def clear(self) -> None:
        self.is_set = False

    def wait(self, timeout: float = math.inf) -> bool:
        is_real = _post.get() is not None
        lock = _original("allocate_lock")() if is_real else threading.Lock()
        lock.acquire()
        wake = lock.release if is_real else functools.partial(defer, lock.release)
        self._waiters.append(wake)
        try:
            if not self.is_set and timeout > 0:
                lock.acquire(timeout=timeout if timeout < threading.TIMEOUT_MAX else -1)
        finally:
            with suppress(ValueError):
                self._waiters.remove(wake)
        return self.is_set
