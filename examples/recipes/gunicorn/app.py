"""Flask with a scheduled job and a leader's work, for any number of workers and replicas: gunicorn app:app"""

import os
import threading
from collections.abc import Callable
from contextlib import suppress

import bellwether
from apscheduler.schedulers.background import BackgroundScheduler
from flask import Flask

TICK_SECONDS = int(os.environ.get("TICK_SECONDS", "60"))

app = Flask(__name__)
stopping = threading.Event()


@app.get("/")
def home() -> str:
    return "Every worker serves requests.\n"


@bellwether.once("tick", every=TICK_SECONDS)
def tick() -> None:
    print(f"tick {os.getpid()} {bellwether.current().term}\n", end="", flush=True)


def work() -> None:
    print(f"leading {os.getpid()} {bellwether.current().term}\n", end="", flush=True)  # In place of one piece.


@bellwether.leadership(stop=stopping)
def lead() -> None:
    hold = bellwether.current()
    while not hold.wait(0.1):
        work()


def keep_leading() -> None:
    while not stopping.is_set():
        # The package logs the error. It would end the thread, and this worker would never lead again.
        with suppress(Exception):
            lead()
        stopping.wait(30)  # Meanwhile another worker leads, or another replica.


def start_background() -> Callable[[], None]:
    """Returns the function that stops it."""
    scheduler = BackgroundScheduler(timezone="UTC")
    # All workers must call the job at about the same time: hence a common start date, and no very late call.
    scheduler.add_job(
        tick, "interval", seconds=TICK_SECONDS, start_date="2000-01-01", misfire_grace_time=TICK_SECONDS // 3
    )
    scheduler.start()
    leader = threading.Thread(target=keep_leading, daemon=True)
    leader.start()

    def stop() -> None:
        stopping.set()
        scheduler.shutdown()  # Waits for a job that runs, until gunicorn's timeouts end the worker.
        leader.join()

    return stop
