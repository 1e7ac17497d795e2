"""Writes the charts' values and schemas, so that a value and its description are written by hand only once.

The library's values.schema.json gets its descriptions from the comments in its values.yaml. A value that it lacks is added with
the type of the default. Patterns and other limits are written by hand, and stay.

The application chart's values.yaml and values.schema.json are the library's, merged with its values.own.*.
"""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

HEADER = """\
# The chart installs your containers with the sidecar next to them. The sections from `image` on are the sidecar's. The library chart
# bellwether-lib, which adds the sidecar to your own chart, has the same ones.
# `make generate` writes this file from the library's values.yaml and from values.own.yaml.

"""
# Helm adds these to the values, so only the schemas have them.
HELMS_OWN = ("global", "bellwether-lib", "enabled")
TYPES = {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}


@dataclass
class Entry:
    """A key of a values file, as lines, so that comments and layout stay."""

    above: list[str]
    lines: list[str]

    def description(self) -> str | None:
        """The comment from `# --` on, as helm-docs reads it. A group of values has none."""
        comments = [line.strip() for line in self.above if "# @default" not in line]
        _, marker, text = " ".join(comment.removeprefix("# ") for comment in comments).partition("-- ")
        return text if marker else None

    def children(self) -> dict[str, "Entry"]:
        return entries(self.lines[1:])


def entries(lines: list[str]) -> dict[str, Entry]:
    """The keys that are indented like the first line."""
    indent = " " * (len(lines[0]) - len(lines[0].lstrip(" ")))
    found: dict[str, Entry] = {}
    above: list[str] = []
    for line in lines:
        if not line.strip() or line.startswith(f"{indent}#"):
            above.append(line)
        elif key := re.match(rf"{indent}(\w+):", line):
            entry = found[key[1]] = Entry(above, [line])
            above = []
        else:
            entry.lines += [*above, line]
            above = []
    return found


def read(values: Path) -> dict[str, Entry]:
    _header, _, text = values.read_text().partition("\n\n")
    return entries(text.splitlines(keepends=True))


def as_lines(values: dict[str, Entry]) -> list[str]:
    return [line for entry in values.values() for line in entry.above + entry.lines]


def merged(library: dict[str, Entry], own: dict[str, Entry]) -> dict[str, Entry]:
    """The library's entries, then the chart's own. Of a value that both have, the chart gives only the description."""
    values = library | own
    for key in library.keys() & own.keys():
        theirs, ours = library[key], own[key]
        if theirs.description() is None:
            values[key] = Entry(theirs.above, theirs.lines[:1] + as_lines(merged(theirs.children(), ours.children())))
        else:
            values[key] = Entry(ours.above, theirs.lines)
    return values


def merged_schema(library: Any, own: Any) -> Any:
    """The chart can add to the library's schema, but cannot change it."""
    if not isinstance(library, dict):
        return own if library is None else library
    return library | {key: merged_schema(library.get(key), part) for key, part in own.items()}


def completed(group: Any, values: dict[str, Entry]) -> Any:
    """The schema of a group of values, with exactly their keys and their descriptions."""
    properties = {}
    for key, entry in values.items():
        schema = group.get("properties", {}).get(key)
        if (description := entry.description()) is None:
            properties[key] = completed(schema or {"type": "object", "additionalProperties": False}, entry.children())
            continue
        if schema is None:
            default = yaml.safe_load("".join(entry.lines))[key]
            if default is None:
                raise SystemExit(f"the default of {key} is null, which has no type: add {key} to the schema")
            schema = {"type": TYPES[type(default)]}
        properties[key] = {"description": description} | {name: part for name, part in schema.items() if name != "description"}
    return group | {"properties": properties}


def write_schema(chart: Path, schema: Any, values: dict[str, Entry]) -> Any:
    helms_own = {key: schema["properties"][key] for key in HELMS_OWN if key in schema["properties"]}
    schema = completed(schema, values)
    schema["properties"] |= helms_own
    # The long part comes last.
    schema["properties"] = schema.pop("properties")
    (chart / "values.schema.json").write_text(json.dumps(schema, indent=2, ensure_ascii=False) + "\n")
    return schema


def write(charts: Path) -> None:
    library, application = charts / "bellwether-lib", charts / "bellwether"
    theirs, own = read(library / "values.yaml"), read(application / "values.own.yaml")
    schema = write_schema(library, json.loads((library / "values.schema.json").read_text()), theirs)
    # The chart's own sections come first, because most users change those.
    first = {key: entry for key, entry in own.items() if key not in theirs}
    rest = {key: entry for key, entry in merged(theirs, own).items() if key in theirs}
    (application / "values.yaml").write_text("".join([HEADER, *as_lines(first), "\n", *as_lines(rest)]))
    own_schema = json.loads((application / "values.own.schema.json").read_text())
    write_schema(application, merged_schema(schema, own_schema) | {"title": own_schema["title"]}, first | rest)
