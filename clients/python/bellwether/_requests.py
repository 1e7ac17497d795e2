"""Sends requests, and tells an answer from an outage and from a setting that can never work."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import quote, urlencode

from ._clock import Clock
from ._errors import SettingError, Unavailable, warn
from ._hold import Hold
from ._http import Connection, Foreign, Transport
from ._settings import Address

# The sidecar's own limit for a request, beyond its wait.
TIMEOUT = 5
# A shorter outage, such as a closed idle connection, needs nobody's attention.
FIRST_WARNING = 1
# Keeps a long outage visible without filling the log.
NEXT_WARNING = 60

NO_ANSWER = 0
TOO_OLD = "is too old or no sidecar: this package needs Bellwether 0.6.0 or newer"


@dataclass
class Contact:
    """What one `Sidecar` object knows about an address."""

    address: Address
    start_timeout: float
    connect: Callable[[Address], Transport] = Connection
    # The answers about a job name no validity, so a double cannot lengthen it there.
    shortest_ttl: float = 0
    has_answered: bool = False
    # The process id of each call that leads or waits to. A forked child inherits those of its parent.
    leaders: list[int] = field(default_factory=list)
    # It outlives its call, because the application may enter a `with` block in a loop.
    last_lead: Hold | None = None


@dataclass
class Answer:
    status: int
    body: dict[str, Any]
    sent: float
    has_retry_after: bool = False

    def field[T](self, name: str, kind: type[T]) -> T:
        value = self.body.get(name)
        if type(value) is not kind:
            raise Foreign
        return value

    def seconds(self, name: str) -> float:
        return self.field(name, int) / 1000

    @property
    def error(self) -> str:
        return str(self.body.get("error", f"status {self.status}"))


class Requests:
    """The requests of one hold."""

    def __init__(self, contact: Contact, label: str) -> None:
        self._transport = transport = contact.connect(contact.address)
        self.pause, self.abort, self.close = transport.pause, transport.abort, transport.close
        self.interrupt, self.resume = transport.interrupt, transport.resume
        self._contact = contact
        self._label = label
        self._began = Clock.now()
        self._warn_at: float | None = None

    def send(self, method: str, path: str, query: dict[str, Any], timeout: float) -> Answer:
        """One try. Without an answer the status is NO_ANSWER, and `error` has the cause."""
        sidecar = f"the sidecar at {self._contact.address.text}"
        sent, target = Clock.now(), f"{path}?{urlencode(query, quote_via=quote)}"
        try:
            status, head, content = self._transport.request(method, target, timeout)
        except OSError as error:
            return Answer(NO_ANSWER, {"error": f"{sidecar} does not answer: {error}"}, sent)
        try:
            body = {} if status == 204 else json.loads(content)
        except ValueError, RecursionError:
            raise Foreign from None
        if not isinstance(body, dict):
            raise Foreign
        answer = Answer(status, body, sent, b"\nretry-after:" in head)
        if status in (400, 403):
            raise SettingError(f"{self._label}: {sidecar} refuses: {answer.field('error', str)}")
        if status in (404, 405):
            raise SettingError(f"{self._label}: {sidecar} {TOO_OLD}")
        if status not in (200, 204, 409, 412, 503) or (status >= 400 and not {"error", "leading"} & body.keys()):
            raise Foreign
        return answer

    def ask(self, method: str, path: str, query: dict[str, Any], wait: float = 0) -> Answer:
        """One try of many. Reports an outage that lasts."""
        answer = self.send(method, path, query, wait + TIMEOUT)
        contact, now = self._contact, Clock.now()
        if answer.status != NO_ANSWER:
            contact.has_answered = True
        elif not contact.has_answered and now >= self._began + contact.start_timeout:
            raise Unavailable(f"{self._label}: {answer.error}; start it, or set BELLWETHER_API to its address")

        # A standby's 503 has no `error`, and is no failure.
        if answer.status not in (NO_ANSWER, 503) or "error" not in answer.body:
            self._warn_at = None
            return answer
        if self._warn_at is None:
            self._warn_at = min(now, answer.sent + wait) + FIRST_WARNING
        if now >= self._warn_at:
            warn("%s: %s; trying again", self._label, answer.error)
            self._warn_at = now + NEXT_WARNING
        return answer
