#!/usr/bin/env python3
"""Answers the questions of scripts/test.sh from tests/programs.txt.

  test_table.py filter PART    nextest's filter for the tests of the part
  test_table.py targets PART   cargo's arguments that build only the programs of the part
  test_table.py tools PART     the tools of the part, as far as the table shows them without a list of tests
  test_table.py tools          the tools of the tests that `cargo nextest list` has named on stdin
  test_table.py verify PART    fails if a row of the part names none of the tests on stdin
"""

import sys
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

TABLE = Path("tests/programs.txt")
# The modules that need a tool with this prefix.
PREFIXES = {"slow": {"slow", "soak"}, "soak": {"soak"}}

# The program, the modules and the function.
Name = list[str]


class Row(NamedTuple):
    tests: Name
    part: str
    is_in_check: bool
    tools: list[str]

    def names(self, test: Name) -> bool:
        return test[: len(self.tests)] == self.tests

    def is_in(self, part: str) -> bool:
        return "soak" not in self.tests and (self.is_in_check if part == "check" else self.part == part)

    def filter(self) -> str:
        program, *path = self.tests
        binary = "kind(lib)" if program == "lib" else f"kind(test) & binary(={program})"
        return f"({binary} & test(/^{'::'.join(path)}(::|$)/))" if path else f"({binary})"


def read_rows() -> list[Row]:
    lines = [line.split() for line in TABLE.read_text().splitlines() if line and not line.startswith("#")]
    for line in lines:
        if len(line) < 3 or line[1] not in ("main", "slow", "release") or line[2] not in ("yes", "no"):
            sys.exit(f"{TABLE}: the row of {line[0]} needs main, slow or release, and then yes or no")
    return [Row(tests.split("::"), part, check == "yes", tools) for tests, part, check, *tools in lines]


def read_tests() -> list[Name]:
    """A line has the id of a binary and a test. The id is `package::program`, or only `package` for a library."""
    lines = (line.split() for line in sys.stdin)
    return [[binary.partition("::")[2] or "lib", *test.split("::")] for binary, test in lines]


def in_module(name: str) -> str:
    return f"test(/(^|::){name}::/)"


def filter_of(part: str, rows: list[Row]) -> str:
    def of_table(part: str) -> str:
        chosen = "none()"
        for row in rows:
            chosen = f"({chosen} {'|' if row.is_in(part) else '-'} {row.filter()})"
        return f"({chosen} - {in_module('slow')} - {in_module('soak')})"

    if part == "soak":
        return f"{in_module('soak')} | {in_module('trials')}"
    main_and_slow = f"all() - {of_table('release')} - {in_module('soak')}"
    # The slow part is all the rest, so that no test is in no part.
    return {"any": main_and_slow, "slow": f"{main_and_slow} - {of_table('main')}"}.get(part) or of_table(part)


def targets_of(part: str, rows: list[Row]) -> set[str]:
    """The other parts can have tests in every program."""
    programs = {row.tests[0] for row in rows if row.is_in(part) and part != "slow"}
    return {"--lib" if program == "lib" else f"--test={program}" for program in programs}


def tools_of(tests: list[Name], rows: list[Row]) -> set[str]:
    named = ((tool.rpartition(":"), test) for test in tests for row in rows if row.names(test) for tool in row.tools)
    return {tool for (prefix, _, tool), test in named if not prefix or PREFIXES[prefix] & set(test)}


def verify(part: str, tests: list[Name], rows: list[Row]) -> list[str]:
    """After a renaming, a test would otherwise leave its part in silence."""
    if stale := ["::".join(row.tests) for row in rows if row.is_in(part) and not any(map(row.names, tests))]:
        sys.exit(f"{TABLE}: the part {part} has no test named {' or '.join(stale)}: correct the row")
    return []


def main() -> None:
    rows = read_rows()
    commands: dict[tuple[str, int], Callable[..., Iterable[str]]] = {
        ("filter", 1): lambda part: [filter_of(part, rows)],
        ("targets", 1): lambda part: targets_of(part, rows),
        ("tools", 1): lambda part: tools_of([row.tests for row in rows if row.is_in(part)], rows),
        ("tools", 0): lambda: tools_of(read_tests(), rows),
        ("verify", 1): lambda part: verify(part, read_tests(), rows),
    }
    command, *arguments = sys.argv[1:] or [""]
    if (command, len(arguments)) not in commands:
        sys.exit(__doc__)
    for line in sorted(commands[command, len(arguments)](*arguments)):
        print(line)


if __name__ == "__main__":
    main()
