"""Work that only the leader does: one process of all replicas."""

import bellwether


@bellwether.leadership()
def lead() -> None:
    hold = bellwether.current()
    while not hold.wait(0.1):  # True as soon as this process must stop.
        print("one piece of work", flush=True)


if __name__ == "__main__":
    lead()
