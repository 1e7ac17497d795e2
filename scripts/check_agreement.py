#!/usr/bin/env python3
"""Fails unless each flag of `run` and `exec`, and each reason of the diagnosis, is in tests/agreement: in a row, or in
exempt.txt with the reason why it needs none.

The flags come from docs/cli.md and the reasons from docs/openapi.yaml, which tests compare with the program.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

import yaml

ROOT = Path(__file__).resolve().parent.parent
FOLDER = ROOT / "tests/agreement"
FLAG = r"--[a-z][-a-z]*"


def flags() -> set[str]:
    sections = (ROOT / "docs/cli.md").read_text().split("\n## bellwether ")
    of_sidecars = "".join(section for section in sections if section.startswith(("run\n", "exec\n")))
    return set(re.findall(rf"^\| `({FLAG})", of_sidecars, re.MULTILINE))


def reasons(node: object, name: str = "") -> Iterator[str]:
    """The values of the fields `not_leading_reason` and `worker`."""
    if isinstance(node, dict):
        if name in ("not_leading_reason", "worker"):
            yield from filter(None, node.get("enum", []))
        for key, value in node.items():
            yield from reasons(value, key)
    elif isinstance(node, list):
        for value in node:
            yield from reasons(value, name)


def in_rows() -> set[str]:
    code = re.sub(r'//.*|row\("[^"]*"', "", "".join((FOLDER / name).read_text() for name in ("flags.rs", "states.rs")))
    covered = "".join(re.findall(r"\.covers\(&\[(.*?)\]", code, re.DOTALL))
    return {*re.findall(FLAG, code), *re.findall(r"\w+", covered)}


def exempt() -> set[str]:
    lines = re.findall(r"^([^#:\n]+): \S", (FOLDER / "exempt.txt").read_text(), re.MULTILINE)
    return set(" ".join(lines).split())


def main() -> int:
    known = flags() | set(reasons(yaml.safe_load((ROOT / "docs/openapi.yaml").read_text())))
    faults = [f"{name} has no row, and no line in exempt.txt" for name in sorted(known - in_rows() - exempt())]
    faults += [f"{name} is in exempt.txt, but does not exist or has a row" for name in sorted(exempt() - (known - in_rows()))]
    for fault in faults:
        print(f"tests/agreement: {fault}", file=sys.stderr)
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
