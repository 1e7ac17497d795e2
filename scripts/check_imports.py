#!/usr/bin/env python3
"""Fails if the files and subfolders of any folder of a crate import each other in a circle. `make lint` runs this.

* A subfolder imports whatever one of its files imports. Unit tests count, too.
* A re-exported name counts for the file that defines it, so `use super::Name` hides no circle.
* What a mod.rs (or lib.rs, or main.rs) itself defines belongs to the whole folder: every file of the folder may import it.
  That is the usual way in Rust to split the methods of one type over several files. Anything else that files share belongs
  in a file of its own.
* Every file of a subfolder may also import its testing.rs, whose helpers run the whole folder for the unit tests.

The script reads paths in code that rustfmt has formatted. It does not follow method calls, and it expands no macros.
"""

import argparse
import graphlib
import itertools
import json
import os
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

# The Rust path `a::b` is ("a", "b").
Names = tuple[str, ...]

COMMENT_OR_TEXT = re.compile(r'''//[^\n]*|/\*.*?\*/|\bb?r(#*)".*?"\1|'\\?"'|"(?:[^"\\]|\\.)*"''', re.DOTALL)
VISIBILITY = re.compile(r"\bpub(?:\([^)]*\))? ")
INLINE_MODULE = re.compile(r"^( *)mod (\w+) \{$(.*?)^\1\}$", re.DOTALL | re.MULTILINE)
FILE_MODULE = re.compile(r"\bmod (\w+);")
DEFINITION = re.compile(r"^(?:\w+ )*(?:fn|struct|enum|trait|type|const|static) (\w+)", re.MULTILINE)
USE = re.compile(r"\buse ([^;]+);")
# One dot precedes a field or a method, but two precede the end of a range or the base of a struct.
PATH = re.compile(r"(?<![\w:])(?<![^.]\.)\w+(?:::\w+)*")


@dataclass(eq=False)
class Module:
    file: Path
    parent: "Module | None"
    children: dict[str, "Module"] = field(default_factory=dict)
    definitions: set[str] = field(default_factory=set)
    # A `use` brings each of these names into scope, from this path.
    aliases: dict[str, Names] = field(default_factory=dict)
    globs: list[Names] = field(default_factory=list)
    paths: set[Names] = field(default_factory=set)

    def root(self) -> "Module":
        return self.parent.root() if self.parent else self

    def tree(self) -> Iterator["Module"]:
        yield self
        for child in self.children.values():
            yield from child.tree()


class Import(NamedTuple):
    file: Path
    name: str
    source: Path


def flatten(tree: str) -> Iterator[tuple[str, Names]]:
    """`a::{b, c as d}` gives the name b for a::b, and d for a::c."""
    prefixes: list[Names] = [()]
    for item, end in re.findall(r"([^{},]*)([{},]|$)", tree):
        written, _, alias = item.partition(" as ")
        names = re.findall(r"\w+|\*", written)
        path = prefixes[-1] + tuple(name for name in names if name != "self")
        if end == "{":
            prefixes.append(path)
        elif names:
            yield alias.strip() or path[-1], path
        if end == "}":
            prefixes.pop()


def read(file: Path, folder: Path, parent: Module | None = None) -> Module:
    code = VISIBILITY.sub("", COMMENT_OR_TEXT.sub("", file.read_text(encoding="utf-8")))
    return parse(Module(file, parent), code, folder)


def parse(module: Module, code: str, folder: Path) -> Module:
    """Fills in `module` from its code, and reads its submodules, whose files are in `folder`."""
    for _, name, body in INLINE_MODULE.findall(code):
        module.children[name] = parse(Module(module.file, module), body.replace("\n    ", "\n"), folder / name)
    code = INLINE_MODULE.sub("", code)
    for name in FILE_MODULE.findall(code):
        for file in filter(Path.exists, (folder / f"{name}.rs", folder / name / "mod.rs")):
            module.children[name] = read(file, folder / name, module)
    for name, path in itertools.chain.from_iterable(map(flatten, USE.findall(code))):
        if name == "*":
            path = path[:-1]
            module.globs.append(path)
        else:
            module.aliases.setdefault(name, path)
        module.paths.add(path)
    module.definitions = set(DEFINITION.findall(code))
    module.paths |= {tuple(path.split("::")) for path in PATH.findall(USE.sub("", code))}
    return module


def resolve(scope: Module, path: Names, seen: frozenset[tuple[Module, str]] = frozenset()) -> list[Module]:
    """Returns the modules that `path` leads through, up to the one that defines the name. The list is empty for an unknown name.

    `seen` holds the searches in progress, because globs may refer to each other.
    """
    if not path or (scope, path[0]) in seen:
        return []
    name, rest = path[0], path[1:]
    inner = {"crate": scope.root(), "super": scope.parent, "self": scope}.get(name, scope.children.get(name))
    if inner:
        return [inner, *resolve(inner, rest, seen)]
    if name in scope.definitions:
        return [scope]
    seen |= {(scope, name)}
    if name in scope.aliases:
        return [scope, *resolve(scope, scope.aliases[name] + rest, seen)]
    for glob in scope.globs:
        for source in resolve(scope, glob, seen)[-1:]:
            # A lone word that equals the name of a module is a variable.
            if (rest or name not in source.children) and (found := resolve(source, path, seen)):
                return found
    return []


def imports(root: Path) -> Iterator[Import]:
    for module in read(root, root.parent).tree():
        for path in sorted(module.paths):
            for source in resolve(module, path):
                if source.file != module.file:
                    yield Import(module.file, path[-1], source.file)


def circles(root: Path) -> Iterator[list[Import]]:
    """Yields one circle for each folder that has any, in the crate that starts at the file `root`."""
    graphs: dict[Path, dict[Path, dict[Path, Import]]] = defaultdict(lambda: defaultdict(dict))
    for found in imports(root):
        folder = Path(os.path.commonpath([found.file, found.source]))
        importer, imported = (folder / file.relative_to(folder).parts[0] for file in (found.file, found.source))
        common = [root] if folder == root.parent else [folder / "mod.rs", folder / "testing.rs"]
        if imported not in common:
            graphs[folder][importer].setdefault(imported, found)
    for graph in graphs.values():
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as error:
            yield [graph[importer][imported] for importer, imported in itertools.pairwise(reversed(error.args[1]))]


def check_workspace() -> Iterator[str]:
    metadata = json.loads(subprocess.check_output(["cargo", "metadata", "--no-deps", "--format-version", "1"]))
    for target in (target for package in metadata["packages"] for target in package["targets"]):
        for circle in circles(Path(os.path.relpath(target["src_path"]))):
            yield "These imports form a circle. Move what the files share into a file that imports none of them."
            yield from (f"  {file} imports {name} from {source}" for file, name, source in circle)


def self_test() -> Iterator[str]:
    """Adds code to one file of a crate in which `high` imports `low` and `sub`, and compares the files in the circle."""
    crate = {
        "lib.rs": "mod f;",
        "f/mod.rs": "mod high;\nmod low;\nmod sub;\nmod testing;\npub use high::{High as Renamed, *};\nstruct Whole(low::Low);",
        "f/high.rs": "use super::{low::Low, sub::Sub};\npub struct High;",
        "f/low.rs": "pub struct Low;",
        "f/testing.rs": "pub fn run(_: super::High) {}",
        "f/sub/mod.rs": "mod deep {\n    mod file;\n}\npub struct Sub;",
        "f/sub/deep/file.rs": "",
    }
    cases = [
        ("direct", "f/low.rs", "use super::high::High;", True),
        ("without a use", "f/low.rs", "fn f() { 0..crate::f::high::High::MAX }", True),
        ("through a re-export", "f/low.rs", "use super::Renamed;", True),
        ("through a subfolder", "f/sub/deep/file.rs", "use crate::f::{high::{self}};", True),
        ("through a re-exported glob", "f/low.rs", "use super::High;", True),
        ("through an imported glob", "f/low.rs", "use super::*;\nfn f(_: Renamed) {}", True),
        ("in a unit test", "f/low.rs", "mod tests {\n    use super::super::high::High;\n}", True),
        ("a type of mod.rs", "f/low.rs", "use super::*;\nimpl Whole { fn f(high: u8) {} }", False),
        ("a helper of testing.rs", "f/low.rs", "mod tests {\n    use crate::f::testing::run;\n}", False),
        ("a comment and a string", "f/low.rs", '// super::High\nconst A: &str = "super::High";', False),
    ]
    for name, changed, addition, is_circle in cases:
        with tempfile.TemporaryDirectory() as folder:
            for file, code in (crate | {changed: f"{crate[changed]}\n{addition}"}).items():
                Path(folder, file).parent.mkdir(parents=True, exist_ok=True)
                Path(folder, file).write_text(code, encoding="utf-8")
            found = {str(edge.file.relative_to(folder)) for circle in circles(Path(folder, "lib.rs")) for edge in circle}
        expected = {"f/high.rs", changed} if is_circle else set()
        if found != expected:
            yield f"{name}: expected the circle {sorted(expected)}, found {sorted(found)}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--self-test", action="store_true", help="check that planted circles are found")
    failures = list(self_test() if parser.parse_args().self_test else check_workspace())
    for line in failures:
        print(line)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main())
