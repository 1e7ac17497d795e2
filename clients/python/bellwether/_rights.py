"""How each kind of right is taken, renewed and given back. Each object serves one hold."""

import math
import os
import uuid
from abc import ABC, abstractmethod
from contextlib import closing, suppress
from datetime import UTC, datetime
from enum import Enum
from typing import Any
from urllib.parse import quote

from ._clock import Clock
from ._errors import Busy, Lost, SettingError, Unavailable, warn
from ._hold import NOT_LEADING, Grant
from ._http import Aborted, Connection, Foreign
from ._process import at_exit, this_process
from ._requests import NO_ANSWER, TIMEOUT, TOO_OLD, Answer, Contact, Requests
from ._settings import milliseconds
from ._stop import Span

# Two renewals can fail before the hold ends.
RENEW_AFTER = 1 / 4
# Answers get very short near the end of a lease, and must not cause a busy loop.
SHORTEST_PAUSE = 0.01
# Shorter answers come near the end of a lease, when work would have to stop at once.
SHORTEST_VALIDITY = 0.1
# A sidecar that hangs is noticed after this time and the request's timeout.
LONGEST_WAIT = 30
# The right expires anyway, so giving it back is not worth a long delay.
GIVE_BACK_TIMEOUT = 1
# How each release of the sidecar begins its refusal while the run of an earlier scheduled time lasts.
STILL_RUNNING = "the last run is still running"
# What helps if a leader's work returns too late.
AFTER_A_LOSS = "the sidecar could not wait for it, so make it stop sooner, or fence its writes"
AFTER_A_PLANNED_STOP = "make it stop sooner, or raise the shorter of stop_within and the sidecar's --drain-timeout"


class Refused(Exception):
    """The sidecar will never renew this hold again."""


class Ending(Enum):
    """How the work has ended. The values are those of the parameter `outcome`."""

    RETURNED = "returned"
    FAILED = "failed"
    CANCELLED = "cancelled"


class Owner:
    """One id under which this process asks the sidecar."""

    # Finds a restarted sidecar well within one answer's validity.
    RETRY = 0.1

    def __init__(self, contact: Contact, label: str, path: str) -> None:
        self.contact, self.label, self._path = contact, label, path
        self.requests = Requests(contact, label)
        self._id = str(uuid.uuid4())
        self._began = Clock.now()

    def give_back(self, ending: Ending) -> None:
        self._try_twice("DELETE", self._path, {"owner": self._id})

    def explain(self, error: Exception) -> Exception:
        if isinstance(error, Foreign):
            address = self.contact.address.text
            return SettingError(f"{self.label}: {address} is no sidecar; set BELLWETHER_API to its local API")
        return error

    def _try_twice(self, method: str, path: str, query: dict[str, Any]) -> Answer:
        with closing(Requests(self.contact, self.label)) as requests:
            answer = requests.send(method, path, query, GIVE_BACK_TIMEOUT)
            return requests.send(method, path, query, GIVE_BACK_TIMEOUT) if answer.status == NO_ANSWER else answer


class Right(Owner, ABC):
    # The setting that lets a hold outlast longer pauses.
    VALIDITY: str
    LOSS_IS_ERROR = True
    span = Span.BOUNDED

    @abstractmethod
    def take(self) -> Grant | None:
        """Waits for a fresh grant. None means that the work is to be skipped."""

    @abstractmethod
    def renew(self, last: Grant) -> Grant:
        """Waits until a renewal is due, and tries until it has one. Raises Refused."""

    def hurry(self) -> None:
        """Tells `give_back`, from another thread, that the caller wants to stop."""

    def close(self) -> None:
        """Comes last, after each `take`."""

    def _keep(self, last: Grant, query: dict[str, Any]) -> Answer:
        self.requests.pause(max(last.given + last.validity * RENEW_AFTER - Clock.now(), SHORTEST_PAUSE))
        while True:
            answer = self._post(query)
            if answer.status == 200:
                return answer
            if answer.status == 409:
                raise Refused(answer.error)
            if answer.status == 412:
                raise Refused("the sidecar no longer has the lock in this term")
            self.requests.pause(self.RETRY)

    def _post(self, query: dict[str, Any]) -> Answer:
        return self.requests.ask("POST", self._path, query)


def in_path(name: str) -> str:
    return quote(name, safe="").replace(".", "%2E")


def _grant(answer: Answer, index: int = 0) -> Grant:
    given = answer.sent + answer.seconds("waited_ms")
    return Grant(answer.field("term", int), answer.field("epoch", int), index, given, answer.seconds("valid_for_ms"))


def _busy(text: str, holder: str) -> Busy:
    busy = Busy(text)
    busy.holder = holder
    return busy


class Leader(Right):
    VALIDITY = "the sidecar's --answer-validity"
    LOSS_IS_ERROR = False
    span = Span.ENDLESS
    # After so many such answers in a row, neither the end of a lease nor one pause explains them.
    USELESS_ANSWERS = 5

    def __init__(self, contact: Contact, stop_within: float) -> None:
        super().__init__(contact, "leadership", "/leader")
        self._stop_within = stop_within
        self.advice = AFTER_A_LOSS
        self._seen = ""
        self._not_before = 0.0
        self._pid = os.getpid()

    def close(self) -> None:
        self.contact.leaders.remove(self._pid)

    def give_back(self, ending: Ending) -> None:
        outcome = {} if ending is Ending.RETURNED else {"outcome": ending.value}
        self._try_twice("DELETE", self._path, {"owner": self._id, **outcome})
        # The sidecar keeps the lead after work has returned, because a loop may begin it again.
        if ending is Ending.RETURNED and self.contact.connect is Connection:
            at_exit(self.contact.address.text, self._report_exit)

    def _report_exit(self) -> None:
        try:
            # Whatever else listens there now is not the sidecar that has kept the lead.
            with suppress(Foreign):
                self._try_twice("DELETE", self._path, {"owner": self._id, "exited": "true"})
        except SettingError as error:
            warn("%s; no other replica takes over now that this process exits", error)

    def take(self) -> Grant:
        self.contact.leaders.append(self._pid)
        if self.contact.leaders.count(self._pid) > 1:
            warn(
                "leadership: this process has another call of it, and only one can lead; "
                "start all work in one call, or give each work a lock of its own"
            )
        useless = 0
        while True:
            answer = self._poll(LONGEST_WAIT)
            useless = useless + 1 if answer.status == 200 else 0
            if answer.status == 200:
                grant, last = _grant(answer), self.contact.last_lead
                if last and (last.term, last.epoch) == (grant.term, grant.epoch) and last._is_remainder(grant):
                    useless = 0
                elif grant.validity >= SHORTEST_VALIDITY and grant.is_fresh():
                    return grant
                if useless == self.USELESS_ANSWERS:
                    warn("leadership: the answers end before the work can start; raise %s", self.VALIDITY)
                # A better answer can have the same version, so a long poll would not bring it.
                self._seen, self._not_before = "", answer.sent + self.RETRY

    def renew(self, last: Grant) -> Grant:
        while True:
            wait = max(last.validity * RENEW_AFTER, SHORTEST_PAUSE)
            answer = self._poll(wait, stop_within=milliseconds(self._stop_within))
            if answer.status == 200:
                return _grant(answer)
            if answer.status == NO_ANSWER:
                continue
            is_waited_for = "stopping_for_ms" in answer.body
            if is_waited_for or not self._stop_within:
                self.advice = AFTER_A_PLANNED_STOP
            if not is_waited_for:
                raise Refused(NOT_LEADING)
            given = answer.sent + answer.seconds("waited_ms")
            return last._replace(given=given, validity=answer.seconds("stopping_for_ms"), is_stopping=True)

    def _poll(self, wait: float, **parameters: str) -> Answer:
        self.requests.pause(self._not_before - Clock.now())
        seen, query = self._seen, {"owner": self._id, **parameters}
        if seen:
            query.update(wait=milliseconds(wait), seen=seen)
        answer = self.requests.ask("GET", self._path, query, wait if seen else 0)
        if answer.status == NO_ANSWER:
            self._seen, self._not_before = "", Clock.now() + self.RETRY
            return answer
        self._seen = answer.field("version", str)
        if answer.body.get("owner") != self._id:
            raise SettingError(f"{self.label}: the sidecar at {self.contact.address.text} {TOO_OLD}")
        if answer.has_retry_after or self._seen == seen:
            self._not_before = answer.sent + min(wait, self.RETRY)
        return answer


class NamedLock(Right):
    VALIDITY = "valid_for"
    # One unknown result can follow another, such as a dead holder after a failover of the store.
    EXTENSIONS = 3
    # The sidecar needs a call to the store once the result is known.
    AFTER_KNOWN = 1

    def __init__(self, contact: Contact, name: str, wait: float, of: int, valid_for: float) -> None:
        super().__init__(contact, f"lock {name!r}", "/locks/" + in_path(name))
        self._wait, self._of = wait, of
        self.span = Span.ENDLESS_WAIT if wait == math.inf else Span.BOUNDED
        self._query = {"owner": self._id, "valid_for": milliseconds(valid_for)}

    def take(self) -> Grant:
        wait_ends = self._began + self._wait
        give_up, extensions = max(wait_ends, self._began + self.contact.start_timeout), self.EXTENSIONS
        while True:
            # A long wait would hide for too long that nothing answers at this address.
            wait = min(max(wait_ends - Clock.now(), 0), LONGEST_WAIT) if self.contact.has_answered else 0
            query = {**self._query, "of": self._of, "wait": milliseconds(wait), **this_process()}
            answer = self.requests.ask("POST", self._path, query, wait)
            now = Clock.now()
            if answer.status == 409:
                if now >= wait_ends:
                    text = f"{self.label}: {answer.error}; try again later, or raise wait"
                    raise _busy(text, answer.field("holder", str))
                self.requests.pause(min(answer.sent + min(wait, self.RETRY), wait_ends) - now)
                continue
            cause, known_in = answer.error, answer.seconds("known_in_ms") if "known_in_ms" in answer.body else None
            if answer.status == 200:
                grant = _grant(answer, answer.field("index", int))
                if grant.is_fresh():
                    return grant
                cause, known_in = "the answers expire before they arrive; raise valid_for", 0
            if now >= give_up:
                if known_in is None or not extensions:
                    raise Unavailable(f"{self.label}: {cause}")
                give_up, extensions = now + known_in + self.AFTER_KNOWN, extensions - 1
            self.requests.pause(self.RETRY)

    def renew(self, last: Grant) -> Grant:
        return _grant(self._keep(last, {**self._query, "term": last.term}), last.slot)


class Repeat(Enum):
    """Which run of its scheduled time a start may repeat. The values are names of parameters."""

    FAILED = "retry_failed"
    ANY = "again"


class Run(Right):
    VALIDITY = "ttl"
    # Each try is a write to the store.
    RETRY = 0.5
    # Outlasts a restart of the sidecar or an election in the store.
    SHORTEST_PATIENCE = 60

    def __init__(
        self, contact: Contact, name: str, times: dict[str, str], ttl: float, repeat: Repeat | None, command_hash: str
    ) -> None:
        super().__init__(contact, f"job {name!r}", f"/once/{name}")
        self._name, self._ttl, self._repeat, self._command_hash = name, ttl, repeat, command_hash
        # Without it, a late retry would take the next scheduled time.
        slot = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        self._start = {**times, "slot": slot, "ttl": milliseconds(ttl)}
        # Half an interval after the last run, the present time would be that of the next one.
        if repeat is Repeat.ANY and "every" in times:
            del self._start["slot"]
        self._run = {"run": self._id}
        self._logged: dict[str, object] = {}
        self._reporting = Requests(contact, self.label)

    def take(self) -> Grant | None:
        # After a replica has died, the next start gets 503 for one ttl.
        give_up = self._began + max(self.SHORTEST_PATIENCE, 2 * self._ttl)
        query = {**self._start, self._repeat.value: "true"} if self._repeat else self._start
        while True:
            answer = self._post({**query, "command_hash": self._command_hash})
            if answer.status == 409 and self._is_skipped(answer):
                return None
            cause = answer.error
            if answer.status == 200:
                grant, cause = self._grant(answer), "the answers expire before they arrive; raise ttl"
                if grant.is_fresh():
                    return grant
            left = give_up - Clock.now()
            if left <= 0:
                raise Unavailable(f"{self.label} was not started: {cause}")
            advice = answer.seconds("ask_again_in_ms") if "ask_again_in_ms" in answer.body else 0
            self.requests.pause(max(min(advice, left), self.RETRY))

    def _is_skipped(self, refusal: Answer) -> bool:
        """False means that the run may be dead, and the sidecar will know later."""
        refusal.field("yours", bool)
        if self._repeat is Repeat.ANY:
            raise _busy(f"{self.label} was not repeated: {refusal.error}", refusal.field("by", str))
        if self._repeat is Repeat.FAILED:
            if "ask_again_in_ms" in refusal.body:
                return False
            # A skip would tell a scheduler that retries that the work is done.
            if refusal.error.startswith(STILL_RUNNING):
                raise _busy(f"{self.label} was not started: {refusal.error}", refusal.field("by", str))
            if refusal.body.get("state") == "lost":
                raise Lost(
                    f"{self.label}: {refusal.error}; a lost run may be half done, so only again() repeats it; "
                    "if its process was killed, make sure that it is dead, and first run "
                    f"bellwether once {self._name} --forget"
                )
        if refusal.body.get("trouble") in ("failed", "lost"):
            text = "%s: the call is skipped, but the run has not succeeded: %s; see retry_failed and again()"
            warn(text, self.label, refusal.error)
        return True

    def renew(self, last: Grant) -> Grant:
        return self._grant(self._keep(last, self._start))

    def give_back(self, ending: Ending) -> None:
        exit_code = {Ending.RETURNED: 0, Ending.FAILED: 1}.get(ending)
        path, query = f"{self._path}/end", self._run if exit_code is None else {**self._run, "exit_code": exit_code}
        give_up, answer = Clock.now() + self._ttl, None
        with suppress(Aborted), closing(self._reporting) as requests:
            while answer is None:
                tried = requests.send("POST", path, query, TIMEOUT)
                if tried.status in (NO_ANSWER, 503) and Clock.now() < give_up:
                    requests.pause(self.RETRY)
                else:
                    answer = tried
        may_have_arrived = answer is None
        answer = answer or self._try_twice("POST", path, query)
        self._log(answer)
        # A run that was stopped may never have been granted, or may have been replaced.
        if answer.status != 200 and not (answer.status == 409 and (exit_code is None or may_have_arrived)):
            warn("%s: the end of the run may not be recorded: %s", self.label, answer.error)

    def hurry(self) -> None:
        self._reporting.abort()

    def _post(self, query: dict[str, Any]) -> Answer:
        answer = super()._post({**query, **self._run})
        self._log(answer)
        return answer

    def _log(self, answer: Answer) -> None:
        for name in ("report", "warning"):
            text = answer.body.get(name)
            if text and text != self._logged.get(name):
                self._logged[name] = text
                warn("%s: %s", self.label, text)

    def _grant(self, answer: Answer) -> Grant:
        self._run.setdefault("by", answer.field("by", str))
        self._start.setdefault("slot", answer.field("slot", str))
        try:
            slot = datetime.fromisoformat(answer.field("slot", str).replace("Z", "+00:00"))
        except ValueError:
            raise Foreign from None
        return Grant(int(slot.timestamp()), 0, 0, answer.sent, max(self._ttl, self.contact.shortest_ttl))
