"""Celery beat on every replica, and each tick in the queue once: celery -A tasks beat, and celery -A tasks worker.

`once` guards the sending, not the task. A queue can delay the replicas' copies of a task by different times, and
they would then count as different ticks. The broker's address is in CELERY_BROKER_URL.
"""

import os
import time
from datetime import datetime
from typing import Any

import bellwether
from celery import Celery, beat, schedules

TICK_SECONDS = int(os.environ.get("TICK_SECONDS", "60"))

app = Celery("tasks")


@app.task
def tick(term: int) -> None:
    os.write(1, f"tick {os.getpid()} {term}\n".encode())  # A worker turns print() into a log line.


class Aligned(schedules.schedule):
    """Is due at the same moment on all replicas, as crontab() is. A plain interval counts from each beat's start."""

    def is_due(self, last_run_at: datetime) -> tuple[bool, float]:
        ticks, since = divmod(time.time(), self.seconds)
        # Beat counts the pause from the end of the sending, which waits while the sidecar is away.
        return ticks > last_run_at.timestamp() // self.seconds, min(self.seconds - since, 1)


class OnceScheduler(beat.Scheduler):
    def apply_async(self, entry: beat.ScheduleEntry, **options: Any) -> Any:
        return ONCE[entry.name](super().apply_async)(entry, **options)


app.conf.beat_scheduler = "tasks:OnceScheduler"
app.conf.beat_schedule = {
    "tick": {
        "task": tick.name,
        "schedule": Aligned(TICK_SECONDS),
        "args": [beat.BeatLazyFunc(lambda: bellwether.current().term)],
    },
}
# One line for each entry of the schedule. Celery adds the second entry itself.
ONCE = {
    "tick": bellwether.once("tick", every=TICK_SECONDS),
    "celery.backend_cleanup": bellwether.once("backend-cleanup", "0 4 * * *", timezone="UTC"),
}
