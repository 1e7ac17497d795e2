"""Which shard's work starts next, and which must stop. It has no thread, and its caller holds a lock."""

import heapq
import math
from dataclasses import dataclass

from ._hold import EXPIRED, RETURNED, Hold
from ._listing import NO_SHARDS, Fence, Listing

# Work that returns at once must not cause a busy loop.
REST = 1
# Work that keeps failing fills no log, and is soon tried again after a repair.
LONGEST_REST = 30
# Rests end on such a tick, because each look at the shards reads all that run.
TICK = 0.05
# A call that has run for so long has got past the cause of earlier failures.
RECOVERY = 60

LEFT_OUT = "the shard moves to another owner"


@dataclass(eq=False)
class Shard:
    """One term of a shard, for as long as the answers list it."""

    fence: Fence
    due_at: float
    # In a row.
    failures: int = 0
    rest_after_failure: float = 0


@dataclass(eq=False)
class Turn:
    """One call of the work. It is over when the work has returned, and so have the callbacks of `on_lost`."""

    shard: Shard
    hold: Hold
    began: float
    # After this another owner may have the shard.
    kept_until: float
    is_working: bool = True
    is_told: bool = False
    is_calling_back: bool = False

    def has_recovered(self, now: float) -> bool:
        return now >= self.began + RECOVERY


class Schedule:
    def __init__(self, max_concurrent: float) -> None:
        self.max_concurrent = max_concurrent
        self.listing = NO_SHARDS
        self.shards: dict[int, Shard] = {}
        self.turns: dict[int, Turn] = {}
        # The indexes of the turns whose term is left out, and which the sidecar may still keep for this owner.
        self.busy: set[int] = set()
        # A heap of the shards without a turn: when each is due, and its index.
        self.waiting: list[tuple[float, int]] = []
        self.last_start = -math.inf
        # The last turn whose hold has expired. All shards share one validity, so it speaks for all of them.
        self._expired: Turn | None = None

    def is_left_out(self, turn: Turn) -> bool:
        return turn.shard is not self.shards.get(turn.hold.index)

    def is_full(self) -> bool:
        return len(self.turns) >= self.max_concurrent

    def accept(self, listing: Listing, now: float) -> None:
        kept = {index: shard for index, shard in self.shards.items() if shard.fence == listing.fence(index)}
        for index, turn in self.turns.items():
            until = listing.keeps_until(index, turn.shard.fence)
            turn.kept_until = max(turn.kept_until, until or 0)
            if turn.shard is kept.get(index):
                turn.hold._extend(listing.grant)
                continue
            if not self.is_left_out(turn):
                turn.hold._end(LEFT_OUT)
            # The shard may have come back in a new term, and its next owner must not meet the old call either.
            if index in listing.stopping or now < turn.kept_until:
                self.busy.add(index)
            else:
                # Calls that hang for shards that are gone must not fill the list.
                self.busy.discard(index)
        self.listing = listing
        self.shards = {index: kept.get(index) or Shard(listing.fence(index), now) for index in listing.terms}
        self.waiting = sorted((shard.due_at, index) for index, shard in self.shards.items() if index not in self.turns)

    def next_start(self) -> float:
        """Without a time, only an answer or the end of a turn lets work start."""
        if (last := self._expired) and not self.is_left_out(last) and last.hold._is_remainder(self.listing.grant):
            return math.inf
        return self.waiting[0][0] if self.waiting and not self.is_full() and self.listing.is_usable() else math.inf

    def begin_turns(self, now: float) -> list[Turn]:
        new, grant = [], self.listing.grant
        while self.next_start() <= now:
            _, index = heapq.heappop(self.waiting)
            hold = Hold(grant._replace(term=self.listing.terms[index], slot=index))
            turn = self.turns[index] = Turn(self.shards[index], hold, now, grant.given + grant.validity)
            self.last_start = now
            new.append(turn)
        return new

    def find_lost(self) -> list[Turn]:
        """Returns each turn once."""
        lost = [turn for turn in self.turns.values() if not turn.is_told and not turn.hold.valid()]
        for turn in lost:
            turn.is_told = turn.is_calling_back = True
        return lost

    def next_loss(self) -> float:
        return min((turn.hold._ends() for turn in self.turns.values() if not turn.is_told), default=math.inf)

    def returned(self, turn: Turn, has_failed: bool, now: float) -> None:
        hold, shard = turn.hold, turn.shard
        hold._end(RETURNED)
        turn.is_working, shard.due_at = False, now
        if hold._why_ended == EXPIRED:
            self._expired = turn
        is_in_time = hold._why_ended == RETURNED
        if turn.has_recovered(now) or (is_in_time and not has_failed):
            shard.failures = shard.rest_after_failure = 0
        shard.failures += has_failed
        if is_in_time:
            turn.is_told = True
            if has_failed:
                shard.rest_after_failure = min(max(2 * shard.rest_after_failure, REST), LONGEST_REST)
            shard.due_at = math.ceil((now + (shard.rest_after_failure or REST)) / TICK) * TICK

    def end_turn(self, turn: Turn) -> None:
        index = turn.hold.index
        del self.turns[index]
        self.busy.discard(index)
        if shard := self.shards.get(index):
            heapq.heappush(self.waiting, (shard.due_at, index))
