"""FastAPI with a leader's work, for any number of workers and replicas: uvicorn app:app"""

import asyncio
import os
import threading
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import bellwether
from fastapi import FastAPI

INBOX = Path(os.environ.get("INBOX", "."))

stopping = threading.Event()


def work() -> None:
    os.listdir(INBOX)  # In place of one piece of your work. It may block.


async def work_async() -> None:
    await asyncio.sleep(0)  # In place of one piece that uses the same async clients as your routes.


@bellwether.leadership(stop=stopping, stop_within=30)
def lead(loop: asyncio.AbstractEventLoop) -> None:
    """It has a thread of its own, because an `async def` would be cancelled in the middle of a piece.

    After a resignation or SIGTERM, the next leader waits for the running piece, by default for up to 8 s: the
    sidecar's --drain-timeout minus 2 s, and at most `stop_within`.
    If the sidecar crashes or loses its lock, nobody waits.
    """
    hold = bellwether.current()
    print(f"leading {os.getpid()} {hold.term}", flush=True)
    while not hold.wait(0.1):
        work()
        if hold.valid():
            # An async client works only on the loop that has opened its connections, so asyncio.run() would fail.
            asyncio.run_coroutine_threadsafe(work_async(), loop).result()


def keep_leading(loop: asyncio.AbstractEventLoop) -> None:
    while not stopping.is_set():
        # The package logs the error. It would end the thread, and this process would never lead again.
        with suppress(Exception):
            lead(loop)
        stopping.wait(30)  # Meanwhile another worker leads, or another replica.


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    stopping.clear()  # Tests start the application more than once.
    leader = threading.Thread(target=keep_leading, args=[asyncio.get_running_loop()], daemon=True)
    leader.start()
    try:
        yield
    finally:
        stopping.set()
        await asyncio.to_thread(leader.join)  # Waits for the running piece. Close your clients after this line.


app = FastAPI(lifespan=lifespan)


@app.get("/")
async def home() -> str:
    return "Every worker serves requests."
