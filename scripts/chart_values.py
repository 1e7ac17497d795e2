"""Writes the charts' values, their schemas and docs/values.md, so that a value and its description are written by hand only once.

The library's values.schema.json gets its descriptions from the comments in its values.yaml. A value that it lacks is added with
the type of the default, and every value may be null. Limits are written by hand, and stay. So is the `form` of a text, which names an
entry of templates/_forms.tpl.

Templates can read neither file, so each chart's templates/_value_rules.tpl has the defaults and the forms again.

The application chart's values.yaml and values.schema.json are the library's, merged with its values.own.*. The page
has one table for both charts.
"""

import json
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

# The values that most releases set, and what for.
COMMON = {
    "image.registry": "The registry to which you have pushed the sidecar's image",
    "containers": "Your application, written as in a pod spec",
    "replicas": "The number of pods",
    "restrictContainers": "Set it to false if your image runs as root",
    "etcd.endpoints": "The client URLs of your etcd",
    "etcd.tls": "The Secrets with etcd's CA certificate and your client certificate",
    "etcd.auth.existingSecret": "The Secret with your etcd user and its password",
    "lock.kind": "Set it to lease or postgres if you have no etcd",
    "exec.container": "The container whose unchanged program is to run only on the leader",
    "appHealth.target": "A URL that your application must respond to in order to lead",
    "metrics.podMonitor.enabled": "Let the Prometheus Operator scrape the sidecars",
    "metrics.prometheusRule.enabled": "Install the alerts",
}
HEADER = """\
# This chart installs your containers together with Bellwether's leader-election sidecar. Most releases set only these values:
#
{common}#
# `make generate` writes this file from values.own.yaml and from the values.yaml of the library chart bellwether-lib.
"""
PAGE = Path("docs/values.md")
PAGE_HEADER = """\
# Chart values

Most releases set only these values. [Deploy with Helm](kubernetes.md#install) has a complete example.

| Key | What to set |
|---|---|
{common}
The tables below list all values of both charts. The chart [bellwether](../charts/bellwether/README.md) installs your containers together
with the sidecar. The library chart [bellwether-lib](../charts/bellwether-lib/README.md) adds the sidecar to your own chart, and has the
same keys, except those marked †, and the same defaults, unless a description says otherwise. Both charts reject unknown keys and values
that contradict each other.

"Default:" in a description says what applies if you leave the value empty. A default shown as … is too long for the table. You find it
in [values.yaml](../charts/bellwether/values.yaml), whose comments also explain many values in more detail. The *full name* is
`<release>-<chart>`, such as `demo-bellwether`, or the `name` that you pass to the library chart. [The glossary](glossary.md) explains the
other terms.
"""
PAGE_FOOTER = """
## Global values

`global.imageRegistry` is the registry for the charts' own images, unless you set a registry for an image. It never applies to your
containers. `global.imagePullSecrets` adds image pull Secrets to all pods.

## Templates in values

A value that names an address or a Secret can be a template, as in `etcd.endpoints: ["http://{{{{ .Release.Name }}}}-etcd:2379"]`. These are the
values whose key ends in {templates},
the two global values, and the references to Secrets in variables and volumes. All other texts stay as you wrote them.

## Values that are null

A value that is `null`, or a key with nothing after it, counts as not set. A list is then empty, and any other value has its default. An
entry of a map that is `null`, such as a label or `sidecar.resources.limits`, is left out. These values are exceptions:

* `null` turns off {switches}.
* `null` removes the default of {removed}.
* `null` turns off {beside} if you set the `name` beside it.
* A field that is `null` in {kept} removes what the chart would set there.
* `null` sets `workload.podManagementPolicy` to `OrderedReady`, the default of Kubernetes.
* `null` gives `networkPolicy.apiServerPorts` and `networkPolicy.postgresPorts` their defaults, because they cannot be empty.

Helm 4 ignores a `null` for a subchart in the parent chart's own `values.yaml`, so the default applies there. Write `false` or `[]` instead.
"""
# The first key of each section, and its heading on the page. The page and the application chart's values.yaml have this order, in
# which the common values come first.
SECTIONS = {
    "etcd": "etcd",
    "lock": "Store",
    "image": "Sidecar image",
    "replicas": "Your containers and pods",
    "exec": "Singleton process",
    "appHealth": "Health check",
    "metrics": "Monitoring",
    "postgres": "PostgreSQL",
    "election": "Election",
    "timings": "Timings and fast failover",
    "nameOverride": "Names and workload",
    "label": "Pod label",
    "http": "Sidecar's ports",
    "stateDir": "Sidecar's container",
    "serviceAccount": "Permissions",
    "leaderPort": "Routing",
    "networkPolicy": "NetworkPolicy",
    "podDisruptionBudget": "Node drains",
    "test": "Helm test",
}
# Longer lists and maps would make the table too wide.
LONGEST_DEFAULT = 30
# Helm adds these to the values, so only the schemas have them.
HELMS_OWN = ("global", "bellwether-lib", "enabled")
# Null means something else than the default for these values, because releases depend on that.
SWITCHES = {
    "admissionPolicy.enabled": False,
    "appHealth.target": "",
    "podDisruptionBudget.enabled": False,
    "rbac.create": False,
    "service.headless.publishNotReadyAddresses": False,
    "service.leader.enabled": False,
    "stateDir.enabled": False,
}
REMOVED = (
    "replicas", "etcd.trial.resources", "metrics.dashboard.labels",
    "sidecar.resources", "sidecar.securityContext", "sidecar.startupProbe", "sidecar.livenessProbe",
)
SWITCHES_BESIDE_A_NAME = ("serviceAccount.create", "service.headless.enabled")
# `podAntiAffinity: null` turns the chart's own rule off. `rollingUpdate: null` tells the API server to remove that field. A null in the
# two other maps removes a field that the chart would set.
KEEP_NULLS = ("affinity", "workload.strategy", "extraPodSpec", "service.leader.extraSpec")
# The values with these keys name an address or a Secret. In an umbrella chart, such a name often contains the release's.
TEMPLATES = (
    "endpoints", "url", "serverName", "target", "listen", "registry", "repository", "existingSecret", "existingConfigMap", "pullSecrets",
)
TYPES = {bool: "boolean", int: "integer", str: "string", list: "array", dict: "object"}


@dataclass
class Entry:
    """A key of a values file, as lines, so that comments and layout stay."""

    above: list[str]
    lines: list[str]

    def description(self) -> str | None:
        """The line that starts with `# --`. Other comments are only for the readers of the file. A group of values has none."""
        found = re.search(r"^ *# -- (.+)", "".join(self.above), flags=re.MULTILINE)
        return found[1] if found else None

    def default(self) -> Any:
        [value] = yaml.safe_load("".join(self.lines)).values()
        return value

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
    """The library's entries, then the chart's own. Of a value that both have, the chart's replaces the library's."""
    values = library | own
    for key in library.keys() & own.keys():
        theirs, ours = library[key], own[key]
        if theirs.description() is None:
            values[key] = Entry(theirs.above, theirs.lines[:1] + as_lines(merged(theirs.children(), ours.children())))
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
            if (default := entry.default()) is None:
                raise SystemExit(f"the default of {key} is null, which has no type: add {key} to the schema")
            schema = {"type": TYPES[type(default)]}
        properties[key] = {"description": description} | {name: part for name, part in schema.items() if name != "description"}
    return group | {"properties": properties}


def nullable(schema: Any, allows_null: bool = False) -> Any:
    """Helm leaves a null in the values unless it has a default to delete. Items of lists and their required fields cannot be null."""
    schema = dict(schema)
    if allows_null and "enum" in schema:
        schema["enum"] = [*dict.fromkeys([*schema["enum"], None])]
    elif allows_null:
        schema["type"] = [*dict.fromkeys([*([schema["type"]] if isinstance(schema["type"], str) else schema["type"]), "null"])]
    if "properties" in schema:
        schema["properties"] = {key: nullable(part, key not in schema.get("required", [])) for key, part in schema["properties"].items()}
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            schema[key] = nullable(schema[key], key != "items")
    return schema


def rules(group: Any, values: dict[str, Entry], prefix: str = "") -> Any:
    """What the template bellwether.completeGroup needs. A key has either a `group` with further keys, or a `default` and maybe these:

    ifNull      what null means, if not the default
    beside      the key of the same group without which `ifNull` does not apply
    keepsNulls  true for a map whose fields may stay null
    isTemplate  true if Helm renders the templates in the value
    form        the form of the text, or of each item
    """
    found: Any = {}
    for key, entry in values.items():
        schema, path = group["properties"][key], prefix + key
        if entry.description() is None:
            found[key] = {"group": rules(schema, entry.children(), f"{path}.")}
            continue
        default = entry.default()
        # A list that is null is empty, if it may be.
        rule = found[key] = {"default": [] if isinstance(default, list) and "minItems" not in schema else default}
        if path in SWITCHES:
            rule["ifNull"] = SWITCHES[path]
        elif path in REMOVED:
            rule["ifNull"] = None
        elif path == "workload.podManagementPolicy":
            # The field is immutable, and releases with null have got Kubernetes' default.
            rule["ifNull"] = "OrderedReady"
        elif path in SWITCHES_BESIDE_A_NAME:
            rule |= {"ifNull": False, "beside": "name"}
        if path in KEEP_NULLS:
            rule["keepsNulls"] = True
        if key in TEMPLATES:
            rule["isTemplate"] = True
        if form := schema.get("items", schema).get("form"):
            rule["form"] = form
    return found


def write_rules(chart: Path, template: str, schema: Any, values: dict[str, Entry]) -> None:
    lines = ",\n".join(f'"{key}": {json.dumps(rule)}' for key, rule in rules(schema, values).items())
    header = "{{/* `make generate` writes this file from values.yaml and values.schema.json. Do not edit it. */}}\n"
    define = '{{- define "' + template + '" -}}\n'
    (chart / "templates/_value_rules.tpl").write_text(header + define + "{\n" + lines + "\n}\n{{- end }}\n")


def write_schema(chart: Path, schema: Any, values: dict[str, Entry]) -> Any:
    helms_own = {key: schema["properties"][key] for key in HELMS_OWN if key in schema["properties"]}
    schema = completed(schema, values)
    schema["properties"] |= helms_own
    # The long part comes last.
    schema["properties"] = schema.pop("properties")
    text = json.dumps(nullable(schema), indent=2, ensure_ascii=False)
    # A list of types or of choices fits on one line.
    text = re.sub(r"\[\n[^][{}]*\]", lambda found: json.dumps(json.loads(found[0])), text)
    (chart / "values.schema.json").write_text(text + "\n")
    return schema


def described(values: dict[str, Entry], prefix: str = "") -> Iterator[tuple[str, Entry]]:
    """The values that have a description, each with its whole key."""
    for key, entry in values.items():
        if entry.description() is None:
            yield from described(entry.children(), f"{prefix}{key}.")
        else:
            yield prefix + key, entry


def default_cell(default: Any) -> str:
    text = json.dumps(default, ensure_ascii=False)
    return "…" if isinstance(default, list | dict) and len(text) > LONGEST_DEFAULT else f"`{text}`"


def listed(paths: Iterable[str]) -> str:
    *others, last = (f"`{path}`" for path in paths)
    return f"{', '.join(others)} and {last}"


def page(application: dict[str, Entry], library: dict[str, Entry]) -> str:
    """The defaults are the application chart's. Where a value means something else in the library, its description says so."""
    theirs = dict(described(library))
    rows, headings = [], dict(SECTIONS)
    for key, entry in described(application):
        if heading := headings.pop(key.split(".")[0], None):
            rows.append(f"\n## {heading}\n\n| Key | Default | Description |\n|---|---|---|\n")
        description = str(entry.description())
        if key in theirs and (other := theirs[key].description()) != description:
            description += f". **In the library:** {other}"
        cells = [f"`{key}`" if key in theirs else f"`{key}`†", default_cell(entry.default()), description]
        rows.append("| " + " | ".join(cell.replace("|", r"\|") for cell in cells) + " |\n")
    exceptions: Any = {"switches": SWITCHES, "removed": REMOVED, "beside": SWITCHES_BESIDE_A_NAME, "kept": KEEP_NULLS,
                       "templates": TEMPLATES}
    header = PAGE_HEADER.format(common="".join(f"| `{key}` | {purpose} |\n" for key, purpose in COMMON.items()))
    return header + "".join(rows) + PAGE_FOOTER.format(**{name: listed(paths) for name, paths in exceptions.items()})


def in_sections(values: dict[str, Entry]) -> dict[str, Entry]:
    """Sorts the sections. A key that begins no section stays behind the key before it."""
    sections: dict[str, dict[str, Entry]] = {first: {} for first in SECTIONS}
    section: dict[str, Entry] = {}
    for key, entry in values.items():
        section = sections.get(key, section)
        section[key] = entry if section or entry.above[:1] == ["\n"] else Entry(["\n", *entry.above], entry.lines)
    return {key: entry for section in sections.values() for key, entry in section.items()}


def values_header(values: dict[str, Entry]) -> str:
    paths = [f"{path}." for path, _ in described(values)]
    if unknown := [key for key in COMMON if not any(path.startswith(f"{key}.") for path in paths)]:
        raise SystemExit(f"COMMON has {unknown}, which the chart lacks")
    return HEADER.format(common="".join(f"#   {key:32}{purpose}\n" for key, purpose in COMMON.items()))


def write(root: Path) -> None:
    library, application = root / "charts/bellwether-lib", root / "charts/bellwether"
    theirs, own = read(library / "values.yaml"), read(application / "values.own.yaml")
    schema = write_schema(library, json.loads((library / "values.schema.json").read_text()), theirs)
    first = {key: entry for key, entry in own.items() if key not in theirs}
    rest = {key: entry for key, entry in merged(theirs, own).items() if key in theirs}
    values = in_sections(first | rest)
    (application / "values.yaml").write_text("".join([values_header(values), *as_lines(values)]))
    own_schema = json.loads((application / "values.own.schema.json").read_text())
    own_schema = write_schema(application, merged_schema(schema, own_schema) | {"title": own_schema["title"]}, first | rest)
    write_rules(library, "bellwether.valueRules", schema, theirs)
    write_rules(application, "bellwether.app.valueRules", own_schema, first | rest)
    (root / PAGE).write_text(page(values, theirs))
