"""The life of one hold, from the first request to the last.

It runs on two threads of its own, also for asyncio. So a blocked event loop delays no renewal, and neither Ctrl-C nor a
cancellation can interrupt a request halfway. One thread only asks the sidecar, and the other tells the work. So a
request that hangs does not delay the loss, nor a slow callback a renewal.
"""

import math
import os
import threading
from concurrent.futures import Future
from contextlib import closing, suppress

from ._clock import Clock
from ._errors import Error, Lost, Stopped, log, warn
from ._hold import EXPIRED, FORKED, RETURNED, STOPPED, Grant, Hold, call_back
from ._http import Aborted
from ._rights import Ending, Leader, Refused, Right
from ._stop import Stop
from ._threads import Flag, on_real_thread

# After a pause of the process, the work is told late. It is not to blame if it returns within this time.
TIME_TO_REACT = 0.25


class Keeper:
    def __init__(self, right: Right, stop: Stop) -> None:
        self.right, self._stop = right, stop
        # They carry no result, so that the caller may ignore one.
        self.decided: Future[None] = Future()
        self.finished: Future[None] = Future()
        self.thread = threading.Thread(target=self._run, name=f"bellwether: {right.label}", daemon=True)
        self._pid = os.getpid()
        # What the sidecar has granted, and the same once the caller may have it.
        self._granted: Hold | None = None
        self._hold: Hold | None = None
        self._error: Exception | None = None
        self._was_stopped_waiting = False
        self.has_failed_to_renew = False
        # The sidecar has waited for the work, or the work has been reported as late.
        self.reports_slow_work = False
        self._ending = Ending.CANCELLED
        self._wait_is_over = Flag()
        self._left = Flag()

    def is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def decision(self) -> Hold | None:
        """Call it after `decided`. None means that the work must not start."""
        if self._error and not self._was_stopped_waiting:
            raise self._error
        return self._hold

    def end_hold(self) -> Error | None:
        """Call it when the work has ended, or will not start. Returns Lost or Stopped, if that came first."""
        label, hold = self.right.label, self._hold
        if self.is_inherited():
            return Lost(f"{label} ended before the work did: {FORKED}")
        if self._was_stopped_waiting:
            return Stopped(f"{label}: the call was stopped, and the work has not started")
        if not hold:
            return None
        hold._end(STOPPED if self._stop.ends_the_work() else RETURNED)
        if hold._why_ended == STOPPED:
            return Stopped(f"{label}: the call was stopped before the work had returned")
        return None if hold._why_ended == RETURNED else Lost(f"{label} ended before the work did: {hold._why_ended}")

    def leave(self, ending: Ending) -> None:
        """Call it after `end_hold`. The right is then given back."""
        self._ending = ending
        self._left.set()
        self._wait_is_over.set()
        # `_watch` reads `_left` after it has set `_hold`, so one of the two ends a hold that comes at this moment.
        if self._hold:
            self._hold._end(RETURNED)

    def _run(self) -> None:
        asker = threading.Thread(target=on_real_thread, args=[self._ask], name=self.thread.name, daemon=True)
        try:
            self._was_stopped_waiting = self._stop.ends_the_wait()
            if not self._was_stopped_waiting:
                asker.start()
                self._watch()
        except Exception as error:  # The process has too many threads.
            self._error = error
        finally:
            if not self.decided.done():
                self.decided.set_result(None)
            if asker.is_alive() and not self.is_inherited():
                # The renewals go on, so work that stops slowly still keeps others out.
                self._left.wait()
                self.right.requests.abort()
                asker.join()
            self.finished.set_result(None)

    def _watch(self) -> None:
        while not self._wait_is_over.wait(self._stop.wait_tick):
            if self._stop.ends_the_wait():
                self._was_stopped_waiting = True
                return
        hold = self._hold = self._granted
        if not hold:
            return
        self.decided.set_result(None)
        if self._left.is_set:
            hold._end(RETURNED)
        while not hold.wait(self._stop.work_tick):
            if self._stop.ends_the_work():
                hold._end(STOPPED)
        why = hold._why_ended
        if why == RETURNED or self.is_inherited():
            return
        told = Clock.now()
        call_back(hold._take_callbacks())
        if why == EXPIRED:
            log.warning("%s has ended: %s; if this repeats, raise %s", self.right.label, why, self.right.VALIDITY)
        elif why != STOPPED and self.right.LOSS_IS_ERROR:
            log.warning("%s has ended: %s", self.right.label, why)
        if isinstance(self.right, Leader) and self._is_work_late(hold, told):
            self.reports_slow_work = True
            text = "leadership: the work has not returned in time, and another process may lead; %s"
            log.warning(text, self.right.advice)

    def _is_work_late(self, hold: Hold, told: float) -> bool:
        """Waits until the work has returned, or nothing keeps others out any more."""
        while (left := max(hold._kept_until, told + TIME_TO_REACT) - Clock.now()) > 0:
            if self._left.wait(left) or self.is_inherited():
                return False
        return True

    def _ask(self) -> None:
        try:
            if self._take_and_keep():
                self.right.give_back(self._ending)
        except Exception as error:
            warn("giving back has failed: %s", self.right.explain(error))
        finally:
            self.right.close()

    def _take_and_keep(self) -> bool:
        """Returns whether the sidecar may have granted something."""
        with closing(self.right.requests), suppress(Aborted):
            try:
                grant = self.right.take()
                if not grant:
                    return False
                hold = self._granted = Hold(grant)
                if isinstance(self.right, Leader):
                    self.right.contact.last_lead = hold
            except Aborted:
                raise
            except Exception as error:
                self._error = self.right.explain(error)
                return False
            finally:
                self._wait_is_over.set()
            self._renew(hold, grant)
            while True:
                self.right.requests.pause(math.inf)
        return True

    def _renew(self, hold: Hold, grant: Grant) -> None:
        try:
            while True:
                grant = self.right.renew(grant)
                if (grant.term, grant.epoch) != (hold.term, hold.epoch):
                    raise Refused("another term has begun")
                self.reports_slow_work |= grant.is_stopping
                hold._extend(grant)
        except Aborted:
            raise
        except Refused as refusal:
            hold._end(str(refusal))
        except Exception as error:
            self.has_failed_to_renew = True
            warn("a renewal has failed: %s", self.right.explain(error))
            hold._end(str(self.right.explain(error)))
