"""A sidecar that answers as the test says, and a clock that the test can move."""

import faulthandler
import json
import logging
import os
import queue
import select
import socket
import tempfile
import threading
import time
import unittest
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple
from unittest import mock
from urllib.parse import parse_qsl

import bellwether

# Only a test that fails waits this long.
PATIENCE = 60
# No stall of the machine ends an answer that is valid for so long.
LONG = 1000


class Request(NamedTuple):
    method: str
    path: str
    query: dict[str, str]
    head: str


# A status and a body, or raw bytes after which the connection closes, or None for silence.
type Reply = tuple[int, dict[str, Any]] | bytes | None
type Step = Reply | Callable[[], Reply]


def yes(**fields: Any) -> Reply:
    """Fits all three kinds of right."""
    times = {"waited_ms": 0, "valid_for_ms": LONG * 1000, "slot": "2026-01-01T02:00:00Z"}
    return 200, {"term": 7, "epoch": 1, "index": 2, "version": "v1", "by": "a", **times, **fields}


STANDBY: Reply = 503, {"leading": False, "version": "v0"}
AWAY: Reply = 503, {"error": "the store is away"}
HELD: Reply = 409, {"error": "b holds the lock", "holder": "b"}
OVER: Reply = 412, {"error": "that term is over"}
TAKEN: Reply = 409, {"error": "b took this run", "yours": False, "by": "b"}


def is_giving_back(request: Request) -> bool:
    return request.method == "DELETE" or request.path.endswith("/end")


def has_hung_up(connection: socket.socket) -> bool:
    """A client sends nothing else while it waits for an answer."""
    return bool(select.select([connection], [], [], 0)[0])


class Case(unittest.TestCase):
    """Requests get the steps of `script` and `endings` in turn. After these, silence, and a yes to giving back."""

    def setUp(self) -> None:
        # The package waits without a limit, so a test that hangs must end the run and show where.
        faulthandler.dump_traceback_later(3 * PATIENCE, exit=True, file=2)
        self.addCleanup(faulthandler.cancel_dump_traceback_later)
        self._choosing = threading.Lock()
        self.script: list[Step] = []
        self.endings: list[Step] = []
        self.requests: list[Request] = []
        self.unanswered: queue.Queue[Callable[[Reply], None]] = queue.Queue()
        self.warnings: list[str] = []
        self.logged_errors: list[BaseException | None] = []
        self.skipped = 0.0
        monotonic = time.monotonic
        self.patch("bellwether._clock.Clock.now", lambda: monotonic() + self.skipped)
        self.patch("bellwether._requests.TIMEOUT", 10 * LONG)
        self.patch("bellwether._rights.TIMEOUT", 10 * LONG)
        self.patch("bellwether._rights.GIVE_BACK_TIMEOUT", LONG)
        self.patch("bellwether._keeper.TIME_TO_REACT", 10 * LONG)
        self.patch("bellwether._rights.Owner.RETRY", 0.001)
        self.patch("bellwether._rights.Run.RETRY", 0.001)
        handler = mock.Mock(level=0, handle=self._keep_record)
        patcher = mock.patch.object(logging.getLogger("bellwether"), "handlers", [handler])
        patcher.start()
        self.addCleanup(patcher.stop)
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = folder.name
        self.api = f"unix:{self.listen(socket.AF_UNIX, os.path.join(self.folder, 'api'))}"
        self.sidecar = bellwether.Sidecar(self.api, start_timeout=LONG)

    def tearDown(self) -> None:
        self.assertEqual([thread for thread in threading.enumerate() if "bellwether" in thread.name], [])

    def _keep_record(self, record: logging.LogRecord) -> None:
        self.warnings.append(record.getMessage())
        if record.exc_info:
            self.logged_errors.append(record.exc_info[1])

    def delay_the_end_of_threads(self) -> None:
        """A thread that nobody joins is then still there when the test ends."""
        run = threading.Thread.run

        def run_and_stay(thread: threading.Thread) -> None:
            run(thread)
            if "bellwether" in thread.name:
                time.sleep(0.2)

        self.patch("threading.Thread.run", run_and_stay)

    def patch(self, name: str, value: object) -> None:
        patcher = mock.patch(name, value)
        patcher.start()
        self.addCleanup(patcher.stop)

    def after(self, seconds: float, reply: Reply) -> Step:
        """A reply that takes this long on the moved clock."""

        def step() -> Reply:
            self.skipped += seconds
            return reply

        return step

    def silence(self) -> Callable[[Reply], None]:
        """Waits for the next request that has got no answer. The result answers it."""
        return self.unanswered.get(timeout=PATIENCE)

    def given_back(self) -> list[Request]:
        return [request for request in self.requests if is_giving_back(request)]

    def exit_codes(self) -> list[str | None]:
        return [request.query.get("exit_code") for request in self.given_back()]

    def outcomes(self) -> list[str | None]:
        return [request.query.get("outcome") for request in self.given_back()]

    def listen(self, family: int, address: Any) -> Any:
        listener = socket.socket(family)
        listener.bind(address)
        listener.listen()
        name = listener.getsockname()
        is_over = threading.Event()

        def accept() -> None:
            with listener:
                while True:
                    connection, _ = listener.accept()
                    threading.Thread(target=self._serve, args=[connection], daemon=True).start()
                    if is_over.is_set():
                        return

        def stop() -> None:
            is_over.set()
            with socket.socket(family) as waker, suppress(OSError):
                waker.connect(name)
            thread.join()

        thread = threading.Thread(target=accept, daemon=True)
        thread.start()
        self.addCleanup(stop)
        return name

    def _serve(self, connection: socket.socket) -> None:
        with connection, suppress(OSError):
            while head := connection.recv(8192).decode():
                method, target, _ = head.split(" ", 2)
                path, _, query = target.partition("?")
                request = Request(method, path, dict(parse_qsl(query)), head)
                with self._choosing:
                    steps, last = (self.endings, yes()) if is_giving_back(request) else (self.script, None)
                    # An aborted request can be read late, and must not take a step of the next call.
                    # The list is chosen before this check, because the test may replace it at any time after an abort.
                    if has_hung_up(connection):
                        return
                    self.requests.append(request)
                    step = steps.pop(0) if steps else last
                    reply = step() if callable(step) else step
                self._answer(connection, request, reply)

    def _answer(self, connection: socket.socket, request: Request, reply: Reply) -> None:
        if reply is None:
            self.unanswered.put(lambda late: self._answer(connection, request, late))
        elif isinstance(reply, bytes):
            connection.sendall(reply)
            connection.shutdown(socket.SHUT_WR)
        else:
            body = json.dumps({"owner": request.query.get("owner"), **reply[1]})
            connection.sendall(f"HTTP/1.1 {reply[0]} X\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
