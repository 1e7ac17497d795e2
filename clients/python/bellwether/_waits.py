"""Waits that let signal handlers run.

Python runs a handler only on the main thread. A signal does not wake that thread if another thread has received it, or
if it came just before the wait.
"""

import threading
from concurrent.futures import Future

# Ctrl-C still feels immediate, and a process that waits stays idle.
SIGNAL_DELAY = 0.25
# eventlet fails on a timeout of some weeks.
LONGEST_SLEEP = 3600


def longest_sleep() -> float:
    """Other threads rarely wake, because there can be one for each of 10,240 shards."""
    return SIGNAL_DELAY if threading.current_thread() is threading.main_thread() else LONGEST_SLEEP


def wait_for(future: Future[None]) -> None:
    # A handler's exception could interrupt `futures.wait` while that holds the future's own lock.
    done = threading.Lock()
    done.acquire()
    future.add_done_callback(lambda _: done.release())
    while not done.acquire(timeout=longest_sleep()):
        pass
