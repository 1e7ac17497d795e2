"""Owns shards until SIGTERM, and appends each start and end of its work to a file: owner.py NAME OF FILE."""

import os
import signal
import sys
import time

import bellwether

# The work goes on for so long after it was told, so that a shard that moves too early has two owners.
STOP_TIME = 0.2

name, of, path = sys.argv[1:]
journal = os.open(path, os.O_WRONLY | os.O_APPEND)


@bellwether.shards("tenants", of=int(of))
def serve() -> None:
    hold = bellwether.current()
    os.write(journal, f"start {hold.index} {hold.term} {name}\n".encode())
    hold.wait()
    time.sleep(STOP_TIME)
    os.write(journal, f"end {hold.index} {hold.term} {name}\n".encode())


signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
serve()
