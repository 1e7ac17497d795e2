"""Finds the shards whose work gets nowhere or stops too late, and words the warnings. Its caller holds a lock."""

import math
from collections.abc import Iterable
from weakref import WeakSet

from ._hold import EXPIRED
from ._schedule import Schedule, Turn

# One or two failures can be bad luck.
FAILURES = 3
# Work that looks at its hold has returned by then.
LONG_BLOCK = 5
# Far longer than a usual round of work.
STARVATION = 60
# Even with a `stop_within` of 0, work that stops when told causes no warning.
SHORTEST_STOP = 1
# So many threads that compute delay a renewal by seconds, because it waits for the interpreter lock at each step.
MANY_CALLS = 16

LATE = (
    "the work for {} has not returned in time, and another owner may have started;"
    " make it stop sooner, or raise stop_within"
)
OVERDUE = "the call ends, but the work for {} has not returned within stop_within; no other owner starts until it does"
BLOCKED = "{} cannot start, because the last call of its work has not returned; make the work stop when its hold ends"
STARVED = (
    f"{{}} cannot start, because no call of the work has returned for {STARVATION} s;"
    " make the work return after each round, or raise max_concurrent"
)


class Troubles:
    def __init__(self, schedule: Schedule, stop_within: float) -> None:
        self._schedule, self._stop_within = schedule, stop_within
        self._overdue_at = math.inf
        self._blocks_since: dict[Turn, float] = {}
        self._warned: dict[str, WeakSet[Turn]] = {text: WeakSet() for text in (LATE, OVERDUE, BLOCKED)}
        # The last start before the shards that were warned of began to starve.
        self._starved_after = -math.inf
        self._has_expired = False

    def leave(self, now: float) -> None:
        self._overdue_at = now + max(self._stop_within, SHORTEST_STOP)

    def review(self, now: float) -> tuple[set[int], list[str]]:
        """Returns the shards that are failing, and the new warnings."""
        turns = self._schedule.turns
        warnings = self.late(turns.values(), now)
        if self._overdue_at < math.inf:
            overdue = list(turns.values()) if now >= self._overdue_at else []
            # For the others, another owner may have started already.
            kept = [turn for turn in overdue if now < turn.kept_until]
            return {turn.hold.index for turn in overdue}, warnings + self._once(OVERDUE, kept)
        return self._failed(now) | self._blocked(now, warnings) | self._starved(now, warnings), warnings

    def late(self, turns: Iterable[Turn], now: float) -> list[str]:
        return self._once(LATE, [it for it in turns if it.kept_until <= now and self._schedule.is_left_out(it)])

    def expired(self, lost: list[Turn]) -> list[str]:
        """One warning for all holds that expire until `renewed`."""
        if self._has_expired or not any(turn.hold._why_ended == EXPIRED for turn in lost):
            return []
        self._has_expired, calls = True, len(self._schedule.turns)
        limit = f", or limit the {calls} calls that run at once with max_concurrent" if calls >= MANY_CALLS else ""
        return [f"a hold has ended: {EXPIRED}; if this repeats, raise valid_for{limit}"]

    def renewed(self) -> None:
        self._has_expired = False

    def _failed(self, now: float) -> set[int]:
        turns = self._schedule.turns
        failed = (index for index, shard in self._schedule.shards.items() if shard.failures >= FAILURES)
        return {index for index in failed if not (index in turns and turns[index].has_recovered(now))}

    def _blocked(self, now: float, warnings: list[str]) -> set[int]:
        schedule = self._schedule
        ended = [turn for index, turn in schedule.turns.items() if index in schedule.shards and not turn.hold.valid()]
        # In an outage no shard could start.
        since = now if schedule.listing.is_usable() else math.inf
        self._blocks_since = {turn: min(self._blocks_since.get(turn, since), since) for turn in ended}
        lasting = [turn for turn in ended if now >= self._blocks_since[turn] + LONG_BLOCK]
        warnings += self._once(BLOCKED, lasting)
        return {turn.hold.index for turn in [*lasting, *filter(schedule.is_left_out, ended)]}

    def _starved(self, now: float, warnings: list[str]) -> set[int]:
        schedule = self._schedule
        # While all places are taken, each return is followed by a start.
        if not schedule.is_full() or now < schedule.last_start + STARVATION:
            return set()
        starved = {index for due_at, index in schedule.waiting if now >= due_at + STARVATION}
        if starved and self._starved_after != schedule.last_start:
            self._starved_after = schedule.last_start
            warnings.append(STARVED.format(_name(starved)))
        return starved

    def _once(self, text: str, turns: list[Turn]) -> list[str]:
        new = [turn for turn in turns if turn not in self._warned[text]]
        self._warned[text].update(new)
        return [text.format(_name({turn.hold.index for turn in new}))] if new else []


def _name(indexes: set[int]) -> str:
    return f"shard {min(indexes)}" + (f" and {len(indexes) - 1} more" if len(indexes) > 1 else "")
