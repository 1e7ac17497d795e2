"""A scheduled job that takes long. It does not overlap with its next run, and the sidecar learns how it ended."""

import http.client
import json
import os
import time
import uuid
from collections.abc import Callable, Iterable
from contextlib import closing
from typing import Any
from urllib.parse import urlencode, urlsplit

SIDECAR = os.environ.get("SIDECAR", "http://localhost:4040")
# The run stays with this replica for so long after each request. A request may take 5 s, which leaves 25 s for a step.
TTL = "30s"
# Longer than TTL: after a replica has died, the next start gets 503 for that long.
GIVE_UP_AFTER = 60


def post(path: str, query: dict[str, str]) -> tuple[bool, dict[str, Any]]:
    """Whether the answer is 200 and not 409, and its body. Raises an error if it is neither."""
    deadline = time.monotonic() + GIVE_UP_AFTER
    while True:
        try:
            with closing(http.client.HTTPConnection(urlsplit(SIDECAR).netloc, timeout=5)) as sidecar:
                sidecar.request("POST", f"{path}?{urlencode(query)}")
                answer = sidecar.getresponse()
                status, body = answer.status, answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            status, body = None, str(error)
        if status in (200, 409):
            return status == 200, json.loads(body)
        if status not in (503, None) or time.monotonic() >= deadline:
            raise RuntimeError(f"{SIDECAR}{path}: {status or 'no answer:'} {body}")
        time.sleep(1)  # A retry with the same id is safe.


def run_once(job: str, schedule: str, timezone: str, steps: Iterable[Callable[[], None]]) -> None:
    """Runs the steps, unless another replica has this run. Each step must end within 25 s: see TTL."""
    start, run = {"schedule": schedule, "timezone": timezone, "ttl": TTL}, {"run": str(uuid.uuid4())}
    mine, answer = post(f"/once/{job}", start | run)
    if not mine:
        return
    run["by"], exit_code = answer["by"], "1"
    try:
        for step in steps:
            mine, answer = post(f"/once/{job}", start | run)  # The same request renews the run.
            if not mine:
                raise RuntimeError(f"{job} has lost its run: {answer['error']}")
            step()
        exit_code = "0"
    finally:
        post(f"/once/{job}/end", run | {"exit_code": exit_code})


def export_one_table() -> None:
    print("one step of the export")
    time.sleep(1)


if __name__ == "__main__":
    # In place of your scheduler: every day at 02:00 UTC, on every replica.
    run_once("nightly-export", schedule="0 2 * * *", timezone="UTC", steps=[export_one_table] * 3)
