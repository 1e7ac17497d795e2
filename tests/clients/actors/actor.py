"""Makes one call of the Python package for the table of scenarios: actor.py KIND JSON [asyncio]."""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import sys
import threading
import time
from typing import Any, Callable

import bellwether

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


def say(event: str, at: int | None = None) -> None:
    os.write(1, f"{(at or time.time_ns()) // 1000} {event}\n".encode())


def read_orders() -> None:
    # A daemon thread that is blocked in `sys.stdin` can abort the interpreter's exit.
    with open(0, "rb", buffering=0, closefd=False) as lines:
        for line in lines:
            order = line.decode().strip()
            if order == "cancel":
                cancel.set()
            elif order == "heed":
                orders.discard("ignore")
            else:
                orders.add(order)
    os._exit(0)


def begin() -> bellwether.Hold:
    hold = bellwether.current()
    say(f"start {hold.term} {hold.index}")
    return hold


def goes_on(hold: bellwether.Hold, is_told: bool) -> bool:
    if "fail" in orders:
        orders.remove("fail")
        raise RuntimeError("the work failed")
    if "end" in orders:
        orders.remove("end")
        return False
    at = time.time_ns()
    if hold.valid():
        say(f"valid {hold.index}", at)
    return not is_told or "ignore" in orders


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
    return True


async def until_cancelled(call: Callable[[], Any]) -> None:
    task = asyncio.create_task(call())
    while not task.done() and not cancel.is_set():
        await asyncio.wait([task], timeout=STEP)
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task


def decorator(kind: str, options: dict[str, Any], stop: threading.Event | None) -> Callable[[Any], Any]:
    for name in [name for name in options if name.endswith("_ms")]:
        options[name.removesuffix("_ms")] = options.pop(name) / 1000
    sidecar = bellwether.Sidecar(start_timeout=options.pop("start_timeout", 10))
    if kind == "leadership":
        return sidecar.leadership()
    if kind == "shards":
        return sidecar.shards(options.pop("name"), stop=stop, **options)
    return sidecar.lock(**options) if kind == "lock" else sidecar.once(**options)


def main(kind: str, options: str, manner: str = "threads") -> None:
    threading.Thread(target=read_orders, daemon=True).start()
    say("asking")
    try:
        is_async = manner == "asyncio"
        call = decorator(kind, json.loads(options), None if is_async else cancel)(work_async if is_async else work)
        if kind == "shards":
            asyncio.run(until_cancelled(call)) if is_async else call()
            say("cancelled")
        else:
            has_run = asyncio.run(call()) if is_async else call()
            say("returned" if has_run else "skipped")
    except bellwether.Error as error:
        say(f"error {ERRORS[type(error)]} {error}")
    except RuntimeError as error:
        say(f"error work {error}")


if __name__ == "__main__":
    main(*sys.argv[1:])
