"""The work of each program. It lasts until the test creates the file `finish`."""

import time
from pathlib import Path


def work() -> None:
    """Does nothing after the first call, so that a later job cannot stand in for one that was killed."""
    if Path("begun").exists():
        return
    Path("begun").touch()
    while not Path("finish").exists():
        time.sleep(0.05)
    Path("finished").touch()


if __name__ == "__main__":
    work()
