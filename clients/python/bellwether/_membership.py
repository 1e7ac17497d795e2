"""The requests of one member of a group of shards."""

import random
import uuid
from typing import Any, NamedTuple

from ._clock import Clock
from ._errors import warn
from ._http import Interrupted
from ._listing import NO_SHARDS, Listing, read_listing
from ._requests import NEXT_WARNING, Contact
from ._rights import LONGEST_WAIT, SHORTEST_PAUSE, SHORTEST_VALIDITY, Owner, in_path
from ._settings import HOUR, milliseconds

# A conflict lasts as long as a rollout, and each try is a write to the store.
CONFLICT_PAUSE = 1
# The sidecar's limit for `busy` and `failing`.
MOST_INDEXES = 256


class Report(NamedTuple):
    """What a request tells the sidecar about the work."""

    # The shards whose work still runs in a term that an answer has left out.
    busy: frozenset[int] = frozenset()
    failing: frozenset[int] = frozenset()
    is_leaving: bool = False


class Membership(Owner):
    def __init__(self, contact: Contact, group: str, of: int, valid_for: float, stop_within: float) -> None:
        super().__init__(contact, f"shards {group!r}", "/shards/" + in_path(group))
        self._of, self._valid_for, self.stop_within = of, valid_for, stop_within
        self.version = ""
        self.report = Report()
        self._wait = self._renew_at = self._not_before = self._warn_at = 0.0

    def pause(self) -> None:
        """Comes before each `prepare`."""
        self.requests.pause(self._not_before - Clock.now())

    def prepare(self, report: Report) -> None:
        """Comes before each `ask`. One lock must guard it and `hurry`."""
        self.report = report
        self._wait = min(max(self._renew_at - Clock.now(), 0), LONGEST_WAIT) if self.version else 0
        self.requests.resume()

    def hurry(self) -> None:
        """Ends a request that waits, because its report is out of date.

        The next one does not wait. So news never keeps a renewal from its answer, and the sidecar never sees so many
        requests overlap that it takes them for those of two processes.
        """
        if self._wait:
            self.requests.interrupt()

    def ask(self) -> Listing | None:
        """One request."""
        seen, wait = self.version, self._wait
        # After a failure there is no time left to wait.
        self._renew_at, self._not_before = 0, 0
        try:
            answer = self.requests.ask("POST", self._path, self._query(), wait)
        except Interrupted:
            return None
        except Exception:
            self._not_before = Clock.now() + self.RETRY
            raise
        finally:
            self._wait = 0
        self._not_before = Clock.now() + self.RETRY
        if answer.status == 409:
            self._warn(f"{answer.error}; this process gets no shard until all members use the same of")
            self._not_before = Clock.now() + CONFLICT_PAUSE * random.uniform(0.5, 1.5)
        if answer.status == 412:
            # Somebody has sent DELETE with this id, so its shards are released already.
            self._id, self.version = str(uuid.uuid4()), ""
            return NO_SHARDS
        if answer.status != 200:
            return None
        listing, self.version = read_listing(answer, self._of), answer.field("version", str)
        self._renew_at = listing.renew_at()
        # A sidecar with too many waiting requests answers at once, with the same version.
        self._not_before = answer.sent + min(max(wait, SHORTEST_PAUSE), self.RETRY) if self.version == seen else 0
        # A short answer comes near the end of a lease, and a higher valid_for would not change it.
        if listing.terms and listing.grant.validity >= SHORTEST_VALIDITY and not listing.grant.is_fresh():
            self._warn("an answer has ended before work could start on it; if this repeats, raise valid_for")
        return listing

    def _query(self) -> dict[str, Any]:
        busy, failing, is_leaving = self.report
        query: dict[str, Any] = {"owner": self._id, "of": self._of, "valid_for": milliseconds(self._valid_for)}
        # A call that ends keeps each shard until its work has returned.
        query["stop_within"] = milliseconds(HOUR if is_leaving else self.stop_within)
        if is_leaving:
            query["leaving"] = "true"
        if failing:
            query["failing"] = _lowest(failing)
        # Also if nothing seems to be left out: an answer that never arrived may have listed more.
        if self.version and len(busy) <= MOST_INDEXES:
            query["stopped"] = self.version
            if busy:
                query["busy"] = _lowest(busy)
        if self._wait:
            query.update(wait=milliseconds(self._wait), seen=self.version)
        return query

    def _warn(self, text: str) -> None:
        if Clock.now() >= self._warn_at:
            self._warn_at = Clock.now() + NEXT_WARNING
            warn("%s: %s", self.label, text)


def _lowest(indexes: frozenset[int]) -> str:
    return ",".join(map(str, sorted(indexes)[:MOST_INDEXES]))
