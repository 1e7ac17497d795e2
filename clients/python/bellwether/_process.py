"""How this process names itself to the sidecar, so that `bellwether status` shows who holds a lock."""

from __future__ import annotations

import os
import sys
from pathlib import PurePath

# The sidecar keeps no more.
LONGEST_PROGRAM = 64


def this_process() -> dict[str, object]:
    """It is read for each lock, because a forked child has another id. Arguments are left out: they may be secret."""
    script = PurePath(sys.argv[0] if sys.argv and sys.argv[0] not in ("", "-", "-c", "-m") else sys.executable or "")
    name = script.parent.name if script.name == "__main__.py" else script.name
    # A file's name need not be UTF-8.
    return {"pid": os.getpid(), "program": (name or "python")[:LONGEST_PROGRAM].encode(errors="replace").decode()}
