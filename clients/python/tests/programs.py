"""Runs a program against the scripted sidecar."""

import os
import subprocess
import sys
import textwrap
from pathlib import Path

from scripted import PATIENCE, Case

# The child's clock is real, and a stall must not make it send a request twice.
PRELUDE = """
import os, signal, sys, threading, time, bellwether
bellwether._requests.TIMEOUT = bellwether._rights.GIVE_BACK_TIMEOUT = 1000
"""


class Programs(Case):
    def start(self, program: str, api: str = "", setup: str = "", before_import: str = "") -> subprocess.Popen[str]:
        text = before_import + PRELUDE + setup + textwrap.dedent(program)
        process = subprocess.Popen(
            [sys.executable, "-B", "-Wignore::DeprecationWarning", "-c", text],
            cwd=Path(__file__).parent.parent,
            env={"BELLWETHER_API": api or self.api, "PYTHONPATH": os.environ.get("PYTHONPATH", "")},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )
        self.addCleanup(process.__exit__, None, None, None)
        self.addCleanup(process.kill)
        return process

    def assert_prints(self, process: subprocess.Popen[str], *lines: str) -> None:
        stdout, stderr = process.communicate(timeout=PATIENCE)
        self.assertEqual(tuple(stdout.splitlines()), lines, stderr)
