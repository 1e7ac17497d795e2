"""A scheduler inside the application. Each scheduled run starts on one replica, and the sidecar says on which."""

import http.client
import os
import time
import uuid
from contextlib import closing
from urllib.parse import urlencode, urlsplit

SIDECAR = os.environ.get("SIDECAR", "http://localhost:4040")


def is_mine(job: str, schedule: str, timezone: str, give_up_after: float = 60) -> bool:
    """Whether to start this run here. False: another replica has it. Raises an error if that is not known."""
    path = f"/once/{job}?" + urlencode({"schedule": schedule, "timezone": timezone, "run": uuid.uuid4()})
    deadline = time.monotonic() + give_up_after
    while True:
        try:
            # Unlike urllib.request, this does not use the proxy in $http_proxy.
            with closing(http.client.HTTPConnection(urlsplit(SIDECAR).netloc, timeout=5)) as sidecar:
                sidecar.request("POST", path)
                answer = sidecar.getresponse()
                status, reason = answer.status, f"{answer.status} {answer.read().decode()}"
        except (OSError, http.client.HTTPException) as error:
            status, reason = None, f"no answer: {error}"
        if status in (200, 409):
            return status == 200
        if status not in (503, None) or time.monotonic() >= deadline:
            raise RuntimeError(f"{job} was not started: {SIDECAR}: {reason}")
        time.sleep(1)  # A retry with the same id is safe.


if __name__ == "__main__":
    # In place of your scheduler: every day at 02:00 UTC, on every replica.
    if is_mine("nightly-report", schedule="0 2 * * *", timezone="UTC"):
        print("the report runs here")
