"""What one answer about shards says."""

from typing import Any, NamedTuple

from ._hold import Grant
from ._http import Foreign
from ._requests import Answer
from ._rights import RENEW_AFTER, SHORTEST_VALIDITY

# The epoch and the term.
Fence = tuple[int, int | None]


class Listing(NamedTuple):
    """The term of each shard, the epoch and the times that they share, and the shards that must move."""

    terms: dict[int, int]
    grant: Grant
    # The fence and the validity of each, by its index.
    stopping: dict[int, tuple[Fence, float]]

    def fence(self, index: int) -> Fence:
        return self.grant.epoch, self.terms.get(index)

    def is_usable(self) -> bool:
        return self.grant.validity >= SHORTEST_VALIDITY and self.grant.is_fresh()

    def keeps_until(self, index: int, fence: Fence) -> float | None:
        """Until when nobody else gets this shard, if the answer lists this term anywhere."""
        listed, validity = self.stopping.get(index) or (self.fence(index), self.grant.validity)
        return self.grant.given + validity if fence == listed else None

    def renew_at(self) -> float:
        # A very short one is the end of `stop_within`, which no renewal moves.
        validities = [it for _, it in self.stopping.values() if it >= SHORTEST_VALIDITY]
        return self.grant.given + min([self.grant.validity, *validities]) * RENEW_AFTER


NO_SHARDS = Listing({}, Grant(0, 0, 0, 0, 0), {})


def read_listing(answer: Answer, of: int) -> Listing:
    epoch, given = answer.field("epoch", int), answer.sent + answer.seconds("waited_ms")
    terms = {_index(it, of): _number(it, "term") for it in answer.field("shards", list)}
    moving = answer.field("stopping", list)
    stopping: dict[int, tuple[Fence, float]] = {
        _index(it, of): ((epoch, _number(it, "term")), _number(it, "valid_for_ms") / 1000) for it in moving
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
