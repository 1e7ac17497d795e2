"""Starts the work of each shard and tells it when to stop, as the schedule says.

Two threads serve all shards. One only asks the sidecar, so that nothing delays a renewal. The other starts work and
tells it of a loss.
"""

import math
import os
import threading
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import closing, suppress

from ._clock import Clock
from ._errors import log, log_giving_up, warn
from ._hold import STOPPED, call_back
from ._http import Aborted
from ._listing import Listing
from ._membership import MOST_INDEXES, Membership, Report
from ._rights import Ending
from ._schedule import Schedule, Turn
from ._stop import Event, Span, Stop
from ._threads import Flag, on_real_thread, real_lock
from ._troubles import Troubles

# Work that stops when told has returned by then, so one request reports all of it.
PROMPT_STOP = 0.01
# Each request begins with a review of all shards. This is longer than the usual time between two.
REVIEW_INTERVAL = 2

# It gets the turns to start and those that are lost. Each turn that starts must end with `returned`.
Dispatch = Callable[[list[Turn], list[Turn]], None]


class WorkerPool:
    def __init__(self, membership: Membership, max_concurrent: float, stop: Event | None, dispatch: Dispatch) -> None:
        self._membership, self._dispatch, self.label = membership, dispatch, membership.label
        self.stop = Stop(stop, self.label, Span.ENDLESS)
        self.thread = threading.Thread(target=self._run, name=f"bellwether: {self.label}", daemon=True)
        self.finished: Future[None] = Future()
        self.error: BaseException | None = None
        self._pid = os.getpid()
        self._must_look, self._has_stopped = Flag(), Flag()
        # It guards all that follows.
        self._lock = real_lock()
        self._schedule = Schedule(max_concurrent)
        self._troubles = Troubles(self._schedule, membership.stop_within)
        self._is_leaving = False
        self._look_at = self._review_at = 0.0

    def leave(self, error: BaseException | None = None) -> None:
        """Ends all holds, and starts no more work. The first error stays."""
        with self._lock:
            is_news = not self._is_leaving
            self._is_leaving, self.error = True, self.error or error
            for turn in self._schedule.turns.values():
                turn.hold._end(STOPPED)
            # A forked child shares the connection with its parent.
            if is_news and not self._is_inherited():
                self._troubles.leave(Clock.now())
                self._membership.hurry()
            self._look(0)

    def leave_if_stopped(self) -> None:
        if self._must_leave():
            self.leave()

    def returned(self, turn: Turn, error: BaseException | None) -> None:
        # In a forked child the lock may be taken for ever.
        if self._is_inherited():
            return
        if error:
            log.warning("%s: the work for shard %d has failed", self.label, turn.hold.index, exc_info=error)
        with self._lock:
            warnings = self._troubles.late([turn], Clock.now())
        # Before the turn is over, because the process may end then.
        self._warn(warnings)
        with self._lock:
            self._schedule.returned(turn, error is not None, Clock.now())
            self._settle(turn)

    def _warn(self, warnings: list[str]) -> None:
        """Call it without the lock."""
        for text in warnings:
            warn("%s: %s", self.label, text)

    def _is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def _is_over(self) -> bool:
        return self._is_leaving and not self._schedule.turns

    def _is_stopping(self) -> bool:
        return bool(self._schedule.turns if self._is_leaving else self._schedule.busy)

    def _must_leave(self) -> bool:
        return not self._is_leaving and (self._is_inherited() or self.stop.ends_the_work())

    def _look(self, at: float) -> None:
        if at < self._look_at:
            self._look_at = at
            self._must_look.set()

    def _settle(self, turn: Turn) -> None:
        schedule = self._schedule
        if not turn.is_told:
            self._look(0)
        elif not turn.is_working and not turn.is_calling_back:
            was_busy = turn.hold.index in schedule.busy
            schedule.end_turn(turn)
            if was_busy and len(schedule.busy) <= MOST_INDEXES:
                self._membership.hurry()
            if not self._is_stopping():
                self._has_stopped.set()
            if self._is_over():
                self._look(0)
            elif not self._is_leaving:
                self._look(schedule.next_start())

    def _run(self) -> None:
        membership = self._membership
        renewer = threading.Thread(target=on_real_thread, args=[self._renew], name=self.thread.name, daemon=True)
        try:
            if self._must_leave():
                return
            renewer.start()
            try:
                while self._step():
                    self._sleep()
            finally:
                if not self._is_inherited():
                    membership.requests.abort()
                    renewer.join()
            # A call that has failed before its first list is no member.
            if (membership.version or not self.error) and not self._is_inherited():
                on_real_thread(self._give_back)
        except Exception as error:
            # Work may still run, so the shards are left to expire.
            self.leave(error)
        finally:
            if isinstance(self.error, Exception):
                log_giving_up(self.error)
            self.finished.set_result(None)

    def _give_back(self) -> None:
        try:
            self._membership.give_back(Ending.CANCELLED)
        except Exception as error:
            warn("giving back has failed: %s", self._membership.explain(error))

    def _sleep(self) -> None:
        while True:
            self._must_look.clear()
            left = self._look_at - Clock.now()
            if left <= 0 or self._must_leave():
                return
            self._must_look.wait(min(left, self.stop.work_tick))

    def _step(self) -> bool:
        """Returns whether the call goes on."""
        # In a forked child the lock may be taken for ever.
        if self._is_inherited():
            return False
        self.leave_if_stopped()
        with self._lock:
            if self._is_over():
                return False
            schedule, now = self._schedule, Clock.now()
            lost = schedule.find_lost()
            warnings = self._troubles.expired(lost)
            new = [] if self._is_leaving else schedule.begin_turns(now)
            if now >= self._review_at and self._review(warnings) != self._membership.report:
                self._membership.hurry()
            next_start = math.inf if self._is_leaving else schedule.next_start()
            self._look_at = min(next_start, schedule.next_loss(), self._review_at)
        for turn in lost:
            self._tell(turn)
        if new or lost:
            self._dispatch(new, lost)
        self._warn(warnings)
        return True

    def _review(self, warnings: list[str]) -> Report:
        now = Clock.now()
        self._review_at = now + REVIEW_INTERVAL
        failing, new = self._troubles.review(now)
        warnings += new
        return Report(frozenset(self._schedule.busy), frozenset(failing), self._is_leaving)

    def _tell(self, turn: Turn) -> None:
        def tell() -> None:
            call_back(callbacks)
            with self._lock:
                turn.is_calling_back = False
                self._settle(turn)

        if callbacks := turn.hold._take_callbacks():
            # A slow callback must not delay the other shards, unless the process has too many threads.
            with suppress(RuntimeError):
                threading.Thread(target=tell, name=self.thread.name, daemon=True).start()
                return
        tell()

    def _renew(self) -> None:
        """Goes on while the call ends, so that work which stops slowly still keeps others out."""
        membership = self._membership
        with suppress(Aborted), closing(membership.requests):
            while True:
                membership.pause()
                self._has_stopped.clear()
                if self._is_stopping():
                    self._has_stopped.wait(PROMPT_STOP)
                warnings: list[str] = []
                with self._lock:
                    if self._is_over():
                        return
                    membership.prepare(self._review(warnings))
                self._warn(warnings)
                try:
                    if listing := membership.ask():
                        self._accept(listing)
                except Aborted:
                    raise
                except Exception as error:
                    self.leave(membership.explain(error))

    def _accept(self, listing: Listing) -> None:
        with self._lock:
            self._schedule.accept(listing, Clock.now())
            if listing.is_usable():
                self._troubles.renewed()
            self._look(0)
