"""Makes one call of the Python package for the table of scenarios: actor.py KIND JSON [asyncio]."""

import asyncio
import json
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

import bellwether
from bellwether.testing import FakeSidecar

# Often enough to show two holders at once, and cheap enough for many actors.
STEP = 0.02
ERRORS = {
    bellwether.SettingError: "setting",
    bellwether.Unavailable: "unavailable",
    bellwether.Busy: "busy",
    bellwether.Lost: "lost",
}

orders: set[str] = set()
cancel = threading.Event()
fake = FakeSidecar()
ACTIONS: dict[str, Callable[[], None]] = {
    "cancel": cancel.set,
    "heed": lambda: orders.discard("ignore"),
    "refuse": fake.refuse,
    "take_away": fake.take_away,
    "grant": fake.grant,
}


def say(event: str, at: int | None = None) -> None:
    os.write(1, f"{(at or time.time_ns()) // 1000} {event}\n".encode())


def read_orders() -> None:
    # A daemon thread that is blocked in `sys.stdin` can abort the interpreter's exit.
    with open(0, "rb", buffering=0, closefd=False) as lines:
        for line in lines:
            order = line.decode().strip()
            if order in ACTIONS:
                ACTIONS[order]()
            else:
                orders.add(order)
    os._exit(0)


def begin() -> bellwether.Hold:
    hold = bellwether.current()
    say(f"start {hold.term} {hold.index}")
    return hold


def takes(order: str) -> bool:
    """Only one of several threads gets an order."""
    try:
        orders.remove(order)
    except KeyError:
        return False
    return True


def goes_on(hold: bellwether.Hold, is_told: bool) -> bool:
    if takes("fail"):
        raise RuntimeError("the work failed")
    if takes("end"):
        return False
    at = time.time_ns()
    # After a cancellation only the hold of a shard must end. The others may last until the work has returned.
    if hold.valid() and (sys.argv[1] == "shards" or not cancel.is_set()):
        say(f"valid {hold.index}", at)
    return not is_told or ("ignore" in orders and not takes("heed_once"))


def work() -> bool:
    hold, is_told = begin(), False
    while goes_on(hold, is_told):
        if is_told:
            time.sleep(STEP)
        elif is_told := hold.wait(STEP):
            say(f"told {hold.index}")
    return True


async def work_async() -> bool:
    hold, is_told = begin(), False
    while goes_on(hold, is_told):
        try:
            await asyncio.sleep(STEP)
        except asyncio.CancelledError:
            is_told = True
            say(f"told {hold.index}")
            if "ignore" not in orders:
                raise
    # Work that cleans up after a cancellation passes it on.
    if is_told and cancel.is_set():
        raise asyncio.CancelledError
    return True


async def until_cancelled(call: Callable[[], Any]) -> Any:
    loop = asyncio.get_running_loop()

    # An exception from the handler itself can interrupt the event loop, and `asyncio.run` then hangs.
    def on_sigterm(*_: object) -> None:
        if loop.is_closed():
            sys.exit(0)
        loop.call_soon_threadsafe(sys.exit, 0)

    signal.signal(signal.SIGTERM, on_sigterm)
    task = asyncio.create_task(call())
    while not task.done() and not cancel.is_set():
        await asyncio.wait([task], timeout=STEP)
    task.cancel()
    return await task


def guarded(kind: str, options: dict[str, Any], is_async: bool) -> Callable[[], Any]:
    for name in [name for name in options if name.endswith("_ms")]:
        options[name.removesuffix("_ms")] = options.pop(name) / 1000
    sidecar = bellwether.Sidecar(start_timeout=options.pop("start_timeout", 10))
    if options.pop("double", None):
        sidecar = fake
    is_again = options.pop("again", False)
    names = [options.pop("name")] if "name" in options else []
    decorator = getattr(sidecar, kind)(*names, stop=None if is_async else cancel, **options)
    function = decorator(work_async if is_async else work)
    call: Callable[[], Any] = function.again if is_again else function
    return call


def main(kind: str, text: str, manner: str = "threads") -> None:
    options, is_async = json.loads(text), manner == "asyncio"
    if options.get("double") == "refuses":
        fake.refuse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    threading.Thread(target=read_orders, daemon=True).start()
    say("asking")
    try:
        call = guarded(kind, dict(options), is_async)
        has_run = asyncio.run(until_cancelled(call)) if is_async else call()
        # After `stop`, leadership and shards return None.
        say("returned" if has_run else "skipped" if kind == "once" else "cancelled")
    except asyncio.CancelledError, bellwether.Stopped:
        say("cancelled")
    except bellwether.Error as error:
        say(f"error {ERRORS[type(error)]} {error}")
    except RuntimeError as error:
        say(f"error work {error}")
    if "double" in options and kind == "once":
        say(" ".join(["runs", *fake.runs(options["name"])]))
    while "stay" in orders:
        time.sleep(STEP)


if __name__ == "__main__":
    main(*sys.argv[1:])
