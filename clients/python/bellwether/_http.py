"""One kept connection, which another thread can abort.

`http.client` cannot abort a request or limit its whole time, and tracing libraries patch it.
"""

import _socket
import re
import socket
from abc import ABC, abstractmethod
from contextlib import suppress

from ._clock import Clock
from ._settings import Address
from ._threads import Flag, real_lock

# The sidecar's longest answer lists 10,240 shards as stopping, in about 700 kB.
LONGEST_ANSWER = 1024 * 1024
# Each read allocates this much. From 128 KiB on, glibc would map and unmap memory for every answer.
READ_SIZE = 64 * 1024


class Aborted(Exception):
    """The requests are no longer wanted."""


class Interrupted(Exception):
    """This request is no longer wanted."""


class Foreign(Exception):
    """No sidecar would answer like this."""


class Transport(ABC):
    def __init__(self) -> None:
        self.woken = Flag()
        self._is_aborted = self._is_interrupted = False

    @abstractmethod
    def request(self, method: str, target: str, timeout: float) -> tuple[int, bytes, bytes]:
        """Returns the status, the head in lower case, and the body. Raises OSError if there is no whole answer."""

    @abstractmethod
    def close(self) -> None: ...

    def pause(self, duration: float) -> None:
        self._check()
        if self.woken.wait(duration):
            self.woken.clear()
        self._check()

    def abort(self) -> None:
        """Makes the current and every later request or pause raise Aborted."""
        self._is_aborted = True
        self.woken.set()

    def interrupt(self) -> None:
        """Ends the current and every later request until `resume`, with an early answer or with Interrupted."""
        self._is_interrupted = True

    def resume(self) -> None:
        self._is_interrupted = False

    def _check(self) -> None:
        if self._is_aborted:
            raise Aborted


class Connection(Transport):
    """It uses `_socket`, which gevent and eventlet do not patch."""

    def __init__(self, address: Address) -> None:
        super().__init__()
        self._address = address
        self._socket: _socket.socket | None = None
        # Without it, `abort` could hit a file number that was closed and given out again.
        self._closing = real_lock()

    def request(self, method: str, target: str, timeout: float) -> tuple[int, bytes, bytes]:
        until = Clock.now() + timeout
        text = f"{method} {target} HTTP/1.1\r\nHost: {self._address.host_header}\r\nContent-Length: 0\r\n\r\n"
        try:
            if self._socket is None:
                self._connect(until)
            self._ready(until).sendall(text.encode())
            return self._read(until)
        except BaseException:
            # A late answer must not pass for that of the next request.
            self.close()
            self._check_request()
            raise

    def abort(self) -> None:
        super().abort()
        self._hang_up()

    def interrupt(self) -> None:
        super().interrupt()
        self._hang_up()

    def resume(self) -> None:
        # The answer may have come first, and then the connection is still there.
        if self._is_interrupted:
            self.close()
        super().resume()

    def close(self) -> None:
        with self._closing:
            if self._socket:
                self._socket.close()
            self._socket = None

    def _hang_up(self) -> None:
        with self._closing, suppress(OSError):
            if self._socket:
                self._socket.shutdown(socket.SHUT_RDWR)

    def _check_request(self) -> None:
        self._check()
        if self._is_interrupted:
            raise Interrupted

    def _ready(self, until: float) -> _socket.socket:
        self._check_request()
        assert self._socket
        left = until - Clock.now()
        if left <= 0:
            raise TimeoutError("timed out")
        self._socket.settimeout(left)
        return self._socket

    def _connect(self, until: float) -> None:
        target = self._address.target
        if isinstance(target, str):
            self._socket = _socket.socket(socket.AF_UNIX)
            self._ready(until).connect(target)
            return
        # A host as text would make this thread import a codec, under a lock that may be patched.
        choices = _socket.getaddrinfo(target[0].encode(), target[1], type=socket.SOCK_STREAM)
        while True:
            family, *_, peer = choices.pop(0)
            try:
                self._socket = _socket.socket(family)
                self._ready(until).connect(peer)
                return
            except OSError:
                self.close()
                if not choices:
                    raise

    def _read(self, until: float) -> tuple[int, bytes, bytes]:
        data = b""
        while True:
            part = self._ready(until).recv(READ_SIZE)
            if not part:
                raise ConnectionError("the connection was closed")
            data += part
            if len(data) > LONGEST_ANSWER or not b"HTTP/1.".startswith(data[:7]):
                raise Foreign
            head, is_whole, body = data.partition(b"\r\n\r\n")
            if not is_whole:
                continue
            head = head.lower()
            status = re.match(rb"http/1\.\d (\d{3})", head)
            length = re.search(rb"\ncontent-length: *(\d{1,9})", head)
            if not status or not (length or status[1] == b"204"):
                raise Foreign
            if not length or len(body) >= int(length[1]):
                if b"\nconnection: close" in head:
                    self.close()
                return int(status[1]), head, body
