"""APScheduler that runs only on the leader, for any number of processes and replicas: python app.py

A run that is due while nobody leads is missed, and an interval starts anew with each leader. To avoid both, run the
scheduler in every process and decorate its jobs with `bellwether.once`, as the recipe for gunicorn does.
"""

import os
import signal
import threading

import bellwether
from apscheduler.schedulers.background import BackgroundScheduler

TICK_SECONDS = int(os.environ.get("TICK_SECONDS", "60"))

stopping = threading.Event()


def work() -> None:
    print(f"tick {os.getpid()}", flush=True)  # In place of your job.


def tick(hold: bellwether.Hold) -> None:
    # After a pause of the process, a job can start before the scheduler is shut down.
    if hold.valid():
        work()


@bellwether.leadership(stop=stopping)
def lead() -> None:
    hold = bellwether.current()
    scheduler = BackgroundScheduler(timezone="UTC")  # A new one each time, because a shutdown ends its thread pool.
    scheduler.add_job(tick, "interval", seconds=TICK_SECONDS, args=[hold])
    scheduler.start()
    try:
        # start() has returned at once. If this function did too, the next process would start a second scheduler.
        hold.wait()
    finally:
        # It waits for the running jobs. After a resignation or SIGTERM the next leader does too, by default for
        # up to 8 s: the sidecar's --drain-timeout minus 2 s, and at most `stop_within`.
        scheduler.shutdown()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    lead()
