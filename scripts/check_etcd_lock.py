#!/usr/bin/env python3
"""Checks the rules at the top of `etcd_lock/mod.rs`. `make lint` runs this.

A call of a method needs no import, so neither the compiler nor the check of imports would notice a breach.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

FOLDER = Path("crates/election/src/etcd_lock")
TABLE_ROW = re.compile(r"^//! \| `(\w+\.rs)` \|", re.MULTILINE)
METHODS = re.compile(r"^impl EtcdLock \{$.*?^\}$", re.DOTALL | re.MULTILINE)
DEFINITION = re.compile(r"\bfn (\w+)")
CALL = re.compile(r"\b(?:self\s*\.|Self::)(\w+)\(")


def breaches(files: dict[str, str]) -> Iterator[str]:
    """`files` has the text of each file by its path within the folder."""
    order = TABLE_ROW.findall(files["mod.rs"])
    for name, text in files.items():
        if name not in order and "EtcdLock" in text:
            yield f"{name} names EtcdLock, but is not in the table of mod.rs. Let the part take facts and return a decision."
    methods = {name: "".join(METHODS.findall(files[name])) for name in order}
    home = {method: name for name, code in methods.items() for method in DEFINITION.findall(code)}
    for name, code in methods.items():
        for method in sorted(set(CALL.findall(code)) & home.keys()):
            if order.index(home[method]) < order.index(name):
                yield f"{name} calls {method} of {home[method]}, which is above it in the table of mod.rs."


def main() -> int:
    files = {str(file.relative_to(FOLDER)): file.read_text(encoding="utf-8") for file in FOLDER.rglob("*.rs")}
    found = list(breaches(files))
    planted = "\nimpl EtcdLock {\n    fn f(&mut self) { self.advance(now) }\n}\n"
    for name in ["send.rs", "queue/mod.rs"]:
        if len(list(breaches(files | {name: files[name] + planted}))) == len(found):
            found.append(f"This script does not notice a breach that it has planted in {name}.")
    for line in found:
        print(f"{FOLDER}: {line}")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
