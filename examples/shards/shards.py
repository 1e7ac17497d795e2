"""Work for each tenant, spread over all processes of all replicas."""

import os
import signal
import threading

import bellwether

# All processes must use the same number.
SHARDS = 16

stopping = threading.Event()


def tenants() -> list[str]:
    return [f"tenant-{number}" for number in range(40)]  # In place of your database.


# Each call has a thread. Too many that compute would delay the renewals, so the shards take turns.
@bellwether.shards("tenants", of=SHARDS, max_concurrent=4, stop=stopping)
def serve_tenants() -> None:
    """One round for one shard. The next one starts after a second, and so finds new tenants."""
    hold = bellwether.current()
    for tenant in tenants():
        if not hold.valid():
            return  # The next owner starts as soon as this has returned.
        if bellwether.shard_of(tenant, SHARDS) == hold.index:
            print(f"{tenant} {os.getpid()} {hold.term}\n", end="", flush=True)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    serve_tenants()
