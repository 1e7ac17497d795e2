"""Work that only the leader does. The sidecar says whether this replica leads."""

import http.client
import json
import os
import sys
import threading
import time
from contextlib import closing
from typing import Any
from urllib.parse import urlsplit

SIDECAR = urlsplit(os.environ.get("SIDECAR", "http://localhost:4040"))
LONGEST_PIECE_MS = 50
# The request needs time too. A resignation waits this long.
VALID_FOR_MS = LONGEST_PIECE_MS + 50
ANSWER_VALIDITY_MS = 1000  # The sidecar's --answer-validity.
if VALID_FOR_MS > ANSWER_VALIDITY_MS:
    raise ValueError("a piece of work is too long for an answer: split it, or see docs/application.md#long-work")


def ask(query: str, timeout: float) -> tuple[bool, dict[str, Any]]:
    """Whether this replica leads, and the sidecar's answer. Without an answer it does not lead."""
    try:
        with closing(http.client.HTTPConnection(SIDECAR.netloc, timeout=timeout)) as connection:
            connection.request("GET", "/leader" + query)
            answer = connection.getresponse()
            return answer.status == 200, json.load(answer)
    except (OSError, http.client.HTTPException, ValueError):
        return False, {}


def leads_for_ms() -> float:
    """How many milliseconds are left in which this replica surely leads."""
    sent = time.monotonic()
    leads, answer = ask(f"?valid_for={VALID_FOR_MS}ms", timeout=1)
    if not leads:
        return 0
    if answer["valid_for_ms"] <= LONGEST_PIECE_MS:
        # Normal just before a lease ends. If it lasts, the sidecar's --answer-validity is too short.
        print(f"no work: the answer is valid for only {answer['valid_for_ms']} ms", file=sys.stderr)
    return answer["valid_for_ms"] - (time.monotonic() - sent) * 1000


def work(stop: threading.Event) -> None:
    """Asks before each piece of work."""
    print("the work starts")
    while not stop.wait(0.1):
        if leads_for_ms() > LONGEST_PIECE_MS:
            print("one piece of work")
    print("the work stops")


def follow() -> None:
    """Starts the work when this replica becomes the leader, and stops it when it no longer leads."""
    seen, term, stop, worker = "", 0, threading.Event(), None
    while True:
        # This answer permits no work, so it needs no validity.
        leads, answer = ask(f"?valid_for=0s&wait=30s&seen={seen}", timeout=35)
        seen = answer.get("version", "")  # Empty after an error, so that the next answer comes at once.
        new_term = answer["term"] if leads else 0
        if new_term != term:  # Between two terms of this replica, another one may have led.
            stop.set()
            if worker:
                worker.join()
            if leads:
                stop = threading.Event()
                worker = threading.Thread(target=work, args=[stop], daemon=True)
                worker.start()
            term = new_term
        time.sleep(0.1)  # Limits the rate of retries.


if __name__ == "__main__":
    follow()
