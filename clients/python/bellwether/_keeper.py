"""The life of one hold, from the first request to the last.

It runs on threads of its own, also for asyncio. So a blocked event loop delays no renewal, and neither Ctrl-C nor a
cancellation can interrupt a request halfway.
"""

from __future__ import annotations

import os
import threading
from concurrent.futures import Future
from contextlib import closing, suppress

from ._errors import Lost, log
from ._hold import EXPIRED, FORKED, RETURNED, Grant, Hold, call_back
from ._http import Aborted
from ._rights import Refused, Right


class Keeper:
    def __init__(self, right: Right) -> None:
        self.right = right
        # They carry no result, so that the caller may ignore one.
        self.decided: Future[None] = Future()
        self.finished: Future[None] = Future()
        self.thread = threading.Thread(target=self._run, name=f"bellwether: {right.label}", daemon=True)
        self._pid = os.getpid()
        self._hold: Hold | None = None
        self._error: Exception | None = None
        self._exit_code: int | None = None
        self._left = threading.Event()

    def is_inherited(self) -> bool:
        return os.getpid() != self._pid

    def decision(self) -> Hold | None:
        """Call it after `decided`. None means that the work is to be skipped."""
        if self._error:
            raise self._error
        return self._hold

    def leave(self, error: BaseException | None) -> Lost | None:
        """Call it when the work has ended, or will not start. Returns the loss, if the hold ended first."""
        if self.is_inherited():
            return self._loss(FORKED)
        hold, loss = self._hold, None
        if hold:
            hold._end(RETURNED)
            if hold._why_ended != RETURNED:
                loss = self._loss(hold._why_ended)
        # A command line's `main` ends like this.
        if isinstance(error, SystemExit) and error.code in (None, 0):
            error = None
        if isinstance(error, (Exception, SystemExit)):
            self._exit_code = 1
        elif error:
            self.right.hurry()
        elif not loss:
            self._exit_code = 0
        self._left.set()
        # `_watch` reads `_left` after it has set `_hold`, so one of the two ends a hold that comes at this moment.
        if not self._hold:
            self.right.requests.abort()
        elif not hold:
            self._hold._end(RETURNED)
        return loss

    def _loss(self, why: str) -> Lost:
        return Lost(f"{self.right.label} ended before the work did: {why}")

    def _run(self) -> None:
        try:
            if self._take_and_keep() and not self.is_inherited():
                self.right.give_back(self._exit_code)
        except Exception as error:
            log.warning("giving back has failed: %s", self.right.explain(error))
        finally:
            self.right.close()
            if not self.decided.done():
                self.decided.set_result(None)
            self.finished.set_result(None)

    def _take_and_keep(self) -> bool:
        """Returns whether the sidecar may have granted something."""
        grant = None
        with closing(self.right.requests):
            try:
                grant = self.right.take()
                if grant:
                    self._watch(grant)
            except Aborted:
                self._error = self._loss(FORKED) if self.is_inherited() else None
                return True
            except Exception as error:
                self._error = self.right.explain(error)
        return grant is not None

    def _watch(self, grant: Grant) -> None:
        hold = Hold(grant)
        # A thread of its own, so that a request that hangs does not delay the loss, nor a slow callback a renewal.
        renewer = threading.Thread(target=self._renew, args=(hold, grant), name=self.thread.name, daemon=True)
        renewer.start()
        self._hold = hold
        self.decided.set_result(None)
        if self._left.is_set():
            hold._end(RETURNED)
        hold.wait()
        if self.is_inherited():
            return
        if hold._why_ended != RETURNED:
            call_back(hold._take_callbacks())
        if hold._why_ended == EXPIRED:
            log.warning("%s has ended: %s", self.right.label, EXPIRED)
        # The renewals go on, so work that stops slowly still keeps others out.
        self._left.wait()
        self.right.requests.abort()
        renewer.join()

    def _renew(self, hold: Hold, grant: Grant) -> None:
        try:
            with suppress(Aborted):
                while True:
                    grant = self.right.renew(grant)
                    if (grant.term, grant.epoch) != (hold.term, hold.epoch):
                        raise Refused("another term has begun")
                    hold._extend(grant)
        except Refused as refusal:
            hold._end(str(refusal))
        except Exception as error:
            log.warning("a renewal has failed: %s", self.right.explain(error))
            hold._end(str(self.right.explain(error)))
