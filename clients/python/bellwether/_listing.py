"""What one answer about shards says."""

from __future__ import annotations

from typing import Any, NamedTuple, Optional

from ._hold import Grant
from ._http import Foreign
from ._requests import Answer
from ._rights import RENEW_AFTER, SHORTEST_VALIDITY

# The epoch and the term.
Fence = tuple[int, Optional[int]]


class Listing(NamedTuple):
    """The term of each shard, the epoch and the times that they share, and the shards that must move."""

    terms: dict[int, int]
    grant: Grant
    # The validity of each, by its index and its fence.
    stopping: dict[tuple[int, Fence], float]

    def fence(self, index: int) -> Fence:
        return self.grant.epoch, self.terms.get(index)

    def is_usable(self) -> bool:
        return self.grant.validity >= SHORTEST_VALIDITY and self.grant.is_fresh()

    def keeps_until(self, index: int, fence: Fence) -> float | None:
        """Until when nobody else gets this shard, if the answer lists this term anywhere."""
        validity = self.grant.validity if fence == self.fence(index) else self.stopping.get((index, fence))
        return None if validity is None else self.grant.given + validity

    def renew_at(self) -> float:
        # A very short one is the end of `stop_within`, which no renewal moves.
        validities = [it for it in self.stopping.values() if it >= SHORTEST_VALIDITY]
        return self.grant.given + min([self.grant.validity, *validities]) * RENEW_AFTER


NO_SHARDS = Listing({}, Grant(0, 0, 0, 0, 0), {})


def read_listing(answer: Answer, of: int) -> Listing:
    epoch, given = answer.field("epoch", int), answer.sent + answer.seconds("waited_ms")
    terms = {_index(it, of): _number(it, "term") for it in answer.field("shards", list)}
    # An old sidecar has no such list.
    moving = answer.field("stopping", list) if "stopping" in answer.body else []
    stopping: dict[tuple[int, Fence], float] = {
        (_index(it, of), (epoch, _number(it, "term"))): _number(it, "valid_for_ms") / 1000 for it in moving
    }
    return Listing(terms, Grant(0, epoch, 0, given, answer.seconds("valid_for_ms")), stopping)


def _index(shard: Any, of: int) -> int:
    index = _number(shard, "index")
    if not 0 <= index < of:
        raise Foreign
    return index


def _number(shard: Any, name: str) -> int:
    value = shard.get(name) if isinstance(shard, dict) else None
    if type(value) is not int:
        raise Foreign
    return value
