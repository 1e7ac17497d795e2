#!/usr/bin/env python3
"""Fails if the top-level modules of a crate, or those of the election, import each other in a circle. `make lint` runs this."""

import graphlib
import itertools
import json
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

COMMENT_OR_TEXT = re.compile(r'''//[^\n]*|r(#+)".*?"\1|'\\?"'|"(?:[^"\\]|\\.)*"''', re.DOTALL)
INLINE_MODULE = re.compile(r"^(?:pub\S* )?mod \w+ \{$.*?^\}$", re.DOTALL | re.MULTILINE)
ELECTION = Path("core/src/election/mod.rs")


def code_of(file: Path) -> str:
    return COMMENT_OR_TEXT.sub("", file.read_text(encoding="utf-8"))


def first_names(path: str) -> Iterator[str]:
    """`a::b` starts with a. `{a::{b, c}, d}` starts with a and d."""
    depth, is_first = 0, True
    for token in (match[0] for match in re.finditer(r"\w+|\S", path)):
        depth += (token == "{") - (token == "}")
        if is_first and token.isidentifier():
            yield token
        is_first = depth == 1 and token in "{,"
        if depth == 0:
            return


def names_from_root(code: str, prefix: str, depth: int) -> Iterator[str]:
    """The names in the root `prefix` that a module uses, if it is `depth` modules below that root."""
    for inline in INLINE_MODULE.findall(code):
        yield from names_from_root(inline.partition("{")[2], prefix, depth + 1)
    code = INLINE_MODULE.sub("", code)
    for start in re.finditer(rf"(?<![\w:])(?:{prefix}|(?:super::){{{depth}}})", code):
        yield from first_names(code[start.end() :])


def imports(root: Path) -> dict[str, dict[str, Path]]:
    """For each top-level module: the others that it imports, each with one file that does."""
    code, prefix = code_of(root), "crate::election::" if root == ELECTION else "crate::"
    modules = re.findall(r"^(?:pub\S* )?mod (\w+);", code, re.MULTILINE)
    owner = {module: module for module in modules}
    for module, used in re.findall(r"\buse (?:self::|crate::)?(\w+)::([^;]*);", code):
        if module in modules:
            owner = dict.fromkeys(re.findall(r"\w+", used), module) | owner
    found: dict[str, dict[str, Path]] = {module: {} for module in modules}
    for module in modules:
        for file in [*root.parent.glob(f"{module}.rs"), *root.parent.glob(f"{module}/**/*.rs")]:
            depth = len(file.relative_to(root.parent).parts) - (file.name == "mod.rs")
            for name in names_from_root(code_of(file), prefix, depth):
                if owner.get(name, module) != module:
                    found[module][owner[name]] = file
    return found


def main() -> int:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"]))
    circles = 0
    crates = [Path(target["src_path"]) for package in metadata["packages"] for target in package["targets"]]
    for root in [*crates, ELECTION]:
        found = imports(root)
        try:
            graphlib.TopologicalSorter(found).prepare()
        except graphlib.CycleError as error:
            circles += 1
            circle = error.args[1][::-1]
            print(f"{root}: these modules import each other; move what they share into a module below them")
            for module, imported in itertools.pairwise(circle):
                print(f"  {module} imports {imported} in {found[module][imported].relative_to(root.parent)}")
    return 1 if circles else 0


if __name__ == "__main__":
    sys.exit(main())
