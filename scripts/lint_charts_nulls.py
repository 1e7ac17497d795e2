"""Values files in which everything is null, each with a file without null that must render the same. lint_charts.py compares them."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import chart_values

# These turn on the objects in which the other values show. Each of their keys is null with the other set.
BASES: list[dict[str, Any]] = [
    {
        "workload.kind": "StatefulSet",
        "networkPolicy.enabled": True,
        "metrics.podMonitor.enabled": True,
        "metrics.prometheusRule.enabled": True,
        "metrics.dashboard.enabled": True,
        "timings.failoverTime": "3s",
        "podDisruptionBudget.maxUnavailable": 2,
    },
    {"lock.kind": "lease", "leaderPort.enabled": True, "leaderPort.forward": 8080, "appHealth.target": "tcp://localhost:80"},
]
# Null must keep this meaning, which is not the default. They are set apart, because most would hide the objects of other values.
OFF: dict[str, Any] = {
    "admissionPolicy.enabled": False,
    "appHealth.target": "",
    "podDisruptionBudget.enabled": False,
    "rbac.create": False,
    "service.headless.publishNotReadyAddresses": False,
    "service.leader.enabled": False,
    "stateDir.enabled": False,
    "workload.podManagementPolicy": "OrderedReady",
}
# Null removes these defaults, which no other value can do. tests/kubernetes/slow/chart_rendering.rs checks that.
REMOVED = (
    "replicas", "containers", "etcd.trial.resources", "metrics.dashboard.labels",
    "sidecar.resources", "sidecar.securityContext", "sidecar.startupProbe", "sidecar.livenessProbe",
)

Values = dict[str, Any]


def nested(flat: Values) -> Values:
    values: Values = {}
    for path, value in flat.items():
        *groups, key = path.split(".")
        group = values
        for name in groups:
            group = group.setdefault(name, {})
        group[key] = value
    return values


def without_nulls(values: Values) -> Values:
    return {key: without_nulls(value) if isinstance(value, dict) else value for key, value in values.items() if value is not None}


def with_store(values: Values) -> Values:
    """The chart refuses values without a store."""
    etcd = values.get("etcd") or {}
    return values | {"etcd": etcd | {"trial": (etcd.get("trial") or {}) | {"enabled": True}}}


def cases(chart: Path) -> Iterator[tuple[str, Values, Values]]:
    """A name, the values with null, and those without."""
    return ((name, with_store(nulls), with_store(plain)) for name, nulls, plain in cases_without_store(chart))


def cases_without_store(chart: Path) -> Iterator[tuple[str, Values, Values]]:
    paths = [path for path, _ in chart_values.described(chart_values.read(chart / "values.yaml"))]
    for number, base in enumerate(BASES):
        nulls = dict.fromkeys(path for path in paths if path not in OFF and path not in REMOVED)
        yield f"values-{number}", nested(nulls | base), nested(base)
    for depth in range(1, max(path.count(".") for path in paths) + 1):
        yield f"groups-{depth}", nested(dict.fromkeys(".".join(path.split(".")[:depth]) for path in paths if path.count(".") >= depth)), {}
    named = {"workload.kind": "StatefulSet", "serviceAccount.name": "mine"}
    off = OFF | {"serviceAccount.create": False}
    yield "switches", nested(named | dict.fromkeys(off)), nested(named | off)
    maps = ("commonLabels", "podLabels", "podAnnotations", "nodeSelector", "serviceAccount.annotations", "service.leader.labels")
    fields: Values = {"sidecar.resources.limits.cpu": None}
    yield "entries", nested({path: {"a": None, "b": "c"} for path in maps} | fields), nested({path: {"b": "c"} for path in maps})


def of_subcharts(values: Values, library: Path) -> Values:
    """The same for the application chart and the library's example, which gets a Lease because it has no trial etcd."""
    def known(group: Values, entries: dict[str, chart_values.Entry]) -> Values:
        return {key: known(value, entries[key].children()) if value and entries[key].description() is None else value
                for key, value in group.items() if key in entries}

    theirs = known(values, chart_values.read(library / "values.yaml"))
    theirs["lock"] = (theirs.get("lock") or {}) | {"kind": "lease"}
    return {"bellwether": values, "shop": {"bellwether": theirs}}
