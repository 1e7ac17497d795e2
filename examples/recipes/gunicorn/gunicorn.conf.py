"""Starts the threads in each worker. At import, --preload would start them in the master, and no worker has them.

With gevent and --preload, call gevent.monkey.patch_all() at the top of this file. Otherwise workers hang at their exit.
"""

from typing import Any

workers = 3


def post_worker_init(worker: Any) -> None:
    from app import start_background

    worker.stop_background = start_background()


def worker_exit(server: Any, worker: Any) -> None:
    # Gunicorn also calls this in the master, and in a worker that has failed to start.
    if hasattr(worker, "stop_background"):
        worker.stop_background()
