"""The local API of a lone replica, in memory. It replaces only the connection, so the package's real code runs."""

import itertools
import json
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any, Literal
from urllib.parse import parse_qsl, unquote

from ._clock import Clock
from ._http import Transport
from ._threads import Flag, real_lock

# No lock, job or group can have this name.
LEADERSHIP = "\0leadership"
HERE, ELSEWHERE = "this-replica", "another-replica"

State = Literal["running", "succeeded", "failed", "lost"]
Reply = tuple[int, dict[str, Any]]


@dataclass
class Holder:
    link: Link
    term: int
    index: int = 0


@dataclass
class Holders:
    """Of one right, by the id of their owner or run."""

    now: dict[str, Holder] = field(default_factory=dict)
    last_term: int = 0

    def admit(self, owner: str, link: Link, places: int, term: int) -> None:
        taken = {holder.index for holder in self.now.values()}
        if owner not in self.now and len(taken) < places:
            self.now[owner] = Holder(link, term, min(set(range(places)) - taken))
            self.last_term = term


class Replica:
    # A debugger's pause ends no hold, and `remaining()` in milliseconds still fits 32 bits.
    VALIDITY = 7 * 86400

    def __init__(self) -> None:
        # It guards all that follows, and the links.
        self.lock = real_lock()
        self.links: set[Link] = set()
        # None stands for all other names.
        self._refused: dict[str | None, bool] = {None: False}
        self._rights: dict[tuple[str, str], Holders] = {}
        self._runs: dict[str, dict[str, State]] = {}
        self._terms = itertools.count(1)
        # All workers of a replica lead in the same term.
        self._leader_term = next(self._terms)

    def set_refused(self, name: str | None, is_refused: bool) -> None:
        with self.lock:
            if name is None:
                self._refused.clear()
            self._refused[name] = is_refused
            self._wake()

    def take_away(self, name: str | None) -> None:
        told = []
        with self.lock:
            self.set_refused(name, True)
            for (route, its_name), holders in self._rights.items():
                if name in (None, its_name):
                    told += [holder.link.expect_loss() for holder in holders.now.values()]
                    if route == "once":
                        self._runs[its_name].update(dict.fromkeys(holders.now, "lost"))
                    holders.now.clear()
        for flag in told:
            flag.wait()

    def runs(self, job: str) -> list[State]:
        with self.lock:
            return list(self._runs.get(job, {}).values())

    def answer(self, link: Link, method: str, path: str, query: dict[str, str]) -> Reply:
        """Call it with the lock."""
        route, *rest = map(unquote, path.split("/")[1:])
        name, owner = rest[0] if rest else LEADERSHIP, query.get("owner") or query["run"]
        holders = self._rights.setdefault((route, name), Holders())
        is_open = not self._refused.get(name, self._refused[None])
        if method == "DELETE" or rest[1:] == ["end"]:
            if holders.now.pop(owner, None) and route == "once":
                states: dict[str | None, State] = {None: "lost", "0": "succeeded"}
                self._runs[name][owner] = states.get(query.get("exit_code"), "failed")
            self._wake()
            return 200, {}
        if route == "once":
            return self._run(link, name, holders, owner, is_open)
        if route == "leader" and not is_open and not holders.now:
            self._leader_term = next(self._terms)
        # A lock's renewal names its term, and must not take the lock again.
        if is_open and "term" not in query:
            term = self._leader_term if route == "leader" else next(self._terms)
            holders.admit(owner, link, int(query["of"]) if route == "locks" else 1, term)
        holder = holders.now.get(owner)
        body = {
            "owner": owner,
            "epoch": 1,
            "valid_for_ms": self.VALIDITY * 1000,
            "version": str(holder and holder.term),
        }
        if route == "shards":
            shards = [{"index": index, "term": holder.term} for index in range(int(query["of"]))] if holder else []
            return 200, {**body, "shards": shards, "stopping": []}
        if holder:
            return 200, {**body, "term": holder.term, "index": holder.index}
        if route == "leader":
            return 503, {**body, "leading": False}
        who = HERE if is_open else ELSEWHERE
        return 412 if "term" in query else 409, {"error": f"{who} holds the lock", "holder": who}

    def _run(self, link: Link, job: str, holders: Holders, run: str, is_open: bool) -> Reply:
        runs = self._runs.setdefault(job, {})
        if is_open and run not in runs:
            holders.admit(run, link, 1, max(int(time.time()), holders.last_term + 1))
        if run not in holders.now:
            who = HERE if is_open else ELSEWHERE
            return 409, {"yours": False, "by": who, "state": "running", "error": f"{who} has this run"}
        runs[run] = "running"
        slot = datetime.fromtimestamp(holders.now[run].term, UTC)
        return 200, {"yours": True, "by": HERE, "slot": slot.isoformat()}

    def _wake(self) -> None:
        for link in self.links:
            link.woken.set()


class Link(Transport):
    """Each change of the replica ends its pause, so a renewal learns of a loss at once."""

    def __init__(self, replica: Replica) -> None:
        super().__init__()
        self._replica = replica
        # `take_away` waits for these. They move on with the next answer, and are set when the package has read that.
        self._to_tell: list[Flag] = []
        self._told: list[Flag] = []

    def expect_loss(self) -> Flag:
        self._to_tell.append(flag := Flag())
        if self not in self._replica.links:
            flag.set()
        return flag

    def request(self, method: str, target: str, timeout: float) -> tuple[int, bytes, bytes]:
        path, _, text = target.partition("?")
        query, began = dict(parse_qsl(text)), Clock.now()
        until = began + int(query.get("wait", "0").removesuffix("ms")) / 1000
        self.pause(0)
        while True:
            with self._replica.lock:
                self._replica.links.add(self)
                status, body = self._replica.answer(self, method, path, query)
                now = Clock.now()
                has_news = body.get("version") != query["seen"] if "seen" in query else status != 409
                if has_news or now >= until or self._to_tell or self._is_interrupted:
                    self._told, self._to_tell = self._to_tell, []
                    return status, b"", json.dumps({**body, "waited_ms": int((now - began) * 1000)}).encode()
            self.pause(until - now)

    def interrupt(self) -> None:
        super().interrupt()
        self.woken.set()

    def pause(self, duration: float) -> None:
        while self._told:
            self._told.pop().set()
        super().pause(0 if self._to_tell else duration)

    def close(self) -> None:
        with self._replica.lock:
            self._replica.links.discard(self)
            for flag in self._told + self._to_tell:
                flag.set()
