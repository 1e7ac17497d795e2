#!/usr/bin/env python3
"""Ends a run of scripts/test.sh: prints where the time went, why tests were skipped, and the totals.

  test_report.py SKIPS JUNIT…

A line of SKIPS has a test's program and name, a tab and the reason. The variable ALLOWED_SKIPS can name a file with the only
reasons that are allowed. The exit code is 0 only if a test has passed, none has failed, and all skips are allowed.
"""

import os
import sys
from collections import defaultdict
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

# Enough to see what a run waits for, on half a screen.
SLOWEST_SHOWN = 10


class Test(NamedTuple):
    seconds: float
    program: str
    name: str
    has_failed: bool


def read_tests(report: str) -> list[Test]:
    return [
        Test(float(case.get("time", 0)), case.attrib["classname"], case.attrib["name"],
             case.find("failure") is not None or case.find("error") is not None)
        for case in ElementTree.parse(report).iter("testcase")
    ]


def print_times(tests: list[Test]) -> None:
    programs: dict[str, float] = defaultdict(float)
    for test in tests:
        programs[test.program] += test.seconds
    print("\nThe slowest programs, with the sum of their tests:")
    for program in sorted(programs, key=programs.__getitem__, reverse=True)[:SLOWEST_SHOWN]:
        print(f"{programs[program]:6.0f} s  {program}")
    print("The slowest tests:")
    for test in sorted(tests, reverse=True)[:SLOWEST_SHOWN]:
        print(f"{test.seconds:6.0f} s  {test.program} {test.name}")


def is_allowed(reason: str) -> bool:
    if not (file := os.environ.get("ALLOWED_SKIPS")):
        return True
    starts = [line for line in Path(file).read_text().splitlines() if line and not line.startswith("#")]
    if not os.environ.get("GITHUB_ACTIONS"):
        starts = [start.removeprefix("outside of GitHub: ") for start in starts]
    return reason.startswith(tuple(starts))


def main(skips_file: str, *reports: str) -> bool:
    tests = [test for report in reports for test in read_tests(report)]
    if len(tests) > SLOWEST_SHOWN:
        print_times(tests)
    print()
    skips: dict[str, set[str]] = defaultdict(set)
    for line in Path(skips_file).read_text().splitlines():
        name, _, reason = line.partition("\t")
        skips[reason].add(name)
    for reason, names in skips.items():
        verdict = "skipped" if is_allowed(reason) else f"must not be skipped, because {os.environ['ALLOWED_SKIPS']} lacks the reason"
        print(f"{verdict}: {reason}", *sorted(names), sep="\n    ")
    # nextest counts a test that has skipped itself as passed.
    skipped = set().union(*skips.values())
    failed = sum(test.has_failed for test in tests)
    passed = sum(not test.has_failed and f"{test.program} {test.name}" not in skipped for test in tests)
    if not passed and not failed:
        print("no test has shown anything")
    print(f"{passed} passed, {failed} failed, {len(skipped)} skipped")
    return passed > 0 and not failed and all(map(is_allowed, skips))


if __name__ == "__main__":
    sys.exit(0 if main(*sys.argv[1:]) else 1)
