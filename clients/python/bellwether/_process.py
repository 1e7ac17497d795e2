"""How this process names itself and its jobs' functions to the sidecar, and how it reports its exit."""

import functools
import hashlib
import inspect
import os
import sys
from collections.abc import Callable
from pathlib import PurePath
from typing import Any

# The sidecar keeps no more.
LONGEST_PROGRAM = 64
# For each process id and address, what to do at the exit. A forked child inherits the entries of its parent.
_at_exit: dict[tuple[int, str], Callable[[], object]] = {}


def at_exit(address: str, action: Callable[[], object]) -> None:
    """Replaces the earlier action for this address."""
    # Unlike atexit, this also runs in a child of multiprocessing, and never in a fork. Few programs need its import.
    from multiprocessing.util import Finalize

    key = (os.getpid(), address)
    if key not in _at_exit:
        Finalize(None, lambda: _at_exit[key](), exitpriority=0)
    _at_exit[key] = action


def this_process() -> dict[str, object]:
    """It is read for each lock, because a forked child has another id. Arguments are left out: they may be secret."""
    script = PurePath(sys.argv[0] if sys.argv and sys.argv[0] not in ("", "-", "-c", "-m") else sys.executable or "")
    name = script.parent.name if script.name == "__main__.py" else script.name
    # A file's name need not be UTF-8.
    return {"pid": os.getpid(), "program": (name or "python")[:LONGEST_PROGRAM].encode(errors="replace").decode()}


def command_hash(work: Callable[..., Any]) -> str:
    """Lets the sidecar warn if two functions share a job's name. All processes of an application get the same value."""
    work = inspect.unwrap(work)
    if isinstance(work, functools.partial):
        return command_hash(work.func)
    # The name of a module is `__main__` in some processes, and all lambdas have the same name.
    code = getattr(work, "__code__", None)
    place = (PurePath(code.co_filename).name, code.co_firstlineno) if inspect.iscode(code) else None
    name = getattr(work, "__qualname__", type(work).__qualname__)
    return hashlib.sha256(ascii((place, name)).encode()).hexdigest()[:2]
