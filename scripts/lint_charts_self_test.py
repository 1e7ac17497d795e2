"""Gives each check of lint_charts.py a bad input, and fails unless the check finds it."""

import re
import shutil
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import chart_values
import lint_charts as lint
from lint_charts import Findings, fails
from validate_manifests import validate

GOOD = """\
apiVersion: v1
kind: Pod
metadata:
  name: good
spec:
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: good
      image: busybox:1.37
      securityContext:
        readOnlyRootFilesystem: true
        allowPrivilegeEscalation: false
        runAsUser: 65532
        runAsGroup: 65532
        capabilities: {drop: [ALL]}
      resources:
        requests: {cpu: 10m, memory: 16Mi}
        limits: {memory: 16Mi}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: good
spec:
  selector: {matchLabels: {app: good}}
  podMetricsEndpoints:
    - port: telemetry
"""

MANIFEST_CHECKS: dict[str, Callable[[Path], Findings]] = {
    "1.25": lambda file: validate("1.25", [file]),
    "1.36": lambda file: validate("1.36", [file]),
    "kube-score": lambda file: lint.without_exceptions(lint.kube_score(file), must_need_all=False),
    "pod-security": lambda file: lint.without_exceptions(lint.pod_security(file), must_need_all=False),
}
# The check, a text of the good manifest, its replacement, and a pattern of the finding.
BAD_MANIFESTS = [
    ("1.36", "image: ", "imagePolicy: ", "'imagePolicy' was unexpected"),
    ("1.36", "drop:", "dropp:", "'dropp' was unexpected"),
    ("1.36", "port:", "prot:", "'prot' was unexpected"),
    ("1.36", "kind: Pod\n", "kind: Podd\n", "has no Podd in v1"),
    ("1.36", ": v1\n", ": v2\n", "has no Pod in v2"),
    ("1.36", "65532", '"65532"', "is not of type"),
    ("1.36", "kind: Pod\n", "kind: Pod\nkind: Pod\n", "key 'kind' is there twice"),
    ("1.36", GOOD, f"{GOOD}---\n{GOOD}", "Pod/good is there twice"),
    ("1.36", "  name: good", "  labels: {a: b}", "without a name"),
    ("1.36", "image: busybox:1.37", "image:", "containers.*null"),
    ("1.36", GOOD, "# nothing", "holds no object"),
    ("1.25", "  containers:", "  initContainers: [{name: a, restartPolicy: Always}]\n  containers:", "'restartPolicy' was unexpected"),
    ("kube-score", "kind: ", "{kind: ", "could not look"),
    ("kube-score", "allowPrivilegeEscalation: false", "privileged: true", "privileged"),
    ("kube-score", "readOnlyRootFilesystem: true", "readOnlyRootFilesystem: false", "writable root"),
    ("kube-score", "limits: {memory: 16Mi}", "limits: {}", "Memory limit"),
    ("kube-score", "busybox:1.37", "busybox:latest", "tag"),
    ("pod-security", "runAsNonRoot: true", "runAsNonRoot: false", "runAsNonRoot"),
    ("pod-security", "allowPrivilegeEscalation: false", "", "allowPrivilegeEscalation"),
    ("pod-security", "spec:\n", "spec:\n  hostNetwork: true\n", "hostNetwork"),
    ("pod-security", "kind: Pod\n", "kind: Secret\n", "no pod"),
]
# The same for generated files and their sources, with the file in place of the check.
DRIFTS = [
    ("docs/values.md", "\n", "\nDrifted page\n", "-Drifted page"),
    ("charts/bellwether/values.yaml", "  epoch: 0", "  epoch: 7", "-  epoch: 7"),
    ("charts/bellwether/values.schema.json", '"maxItems": 16', '"maxItems": 17', '- +"maxItems": 17'),
    # The page gets a row without the plain comment, a mark if the library lacks the key, and the library's description if it differs.
    ("charts/bellwether-lib/values.yaml", "log:\n", "log:\n  # -- A | B\n  # More\n  new: 1\n", r"\+\| `log.new` \| `1` \| A \\\| B \|\n"),
    ("charts/bellwether/values.own.yaml", "injection:\n", f"injection:\n  # -- Long\n  new: [{'a' * 40}]\n",
     r"\+\| `injection.new`† \| … \| Long \|"),
    ("charts/bellwether-lib/values.yaml", "# -- Create a PodDisruptionBudget", "# -- Other",
     r"\+\| `podDisruptionBudget.enabled` .*Create.*In the library.*Other"),
    ("manifests/trial.yaml", "\n", "\ndrifted: true\n", "-drifted: true"),
]

# A name, the check, a text of _settings.tpl, its replacement, and a pattern of the finding.
BAD_CACHES = [
    ("uncached", lint.repeated_work, "not (hasKey .root $key)", "true", "runs twice"),
    ("stale", lint.stale_results, '"settings" $inputs', '"settings"', "renders the elections"),
]


def missed(findings: Findings, *patterns: str) -> Findings:
    """What is wrong, unless each pattern is in the findings."""
    text = "\n".join(findings)
    return [f"/{pattern}/ is not among the findings: {text or 'none'}" for pattern in patterns if not re.search(pattern, text)]


def written(file: Path, text: str) -> Path:
    file.write_text(text)
    return file


def change(file: Path, old: str, new: str) -> Path:
    assert old in file.read_text(), f"the self-test is out of date: {file} has no {old!r}"
    return written(file, file.read_text().replace(old, new, 1))


def manifests(work: Path) -> Iterator[tuple[str, Findings]]:
    # Without this, a check that refuses everything would pass.
    for name, check in MANIFEST_CHECKS.items():
        yield f"{name} accepts a good manifest", check(written(work / "good.yaml", GOOD))
    for name, old, new, pattern in BAD_MANIFESTS:
        yield f"{name} finds {pattern}", missed(MANIFEST_CHECKS[name](change(written(work / "bad.yaml", GOOD), old, new)), pattern)
    yield "an exception that nothing needs", missed(lint.without_exceptions([]), "nothing needs")
    yield "a wrong shape", missed(lint.wrong_shapes(work, [("good", "^kind: ", 1)]), "2 lines match")


def charts(work: Path) -> Iterator[tuple[str, Findings]]:
    drifted, copy = lint.copy_sources(work / "drifted"), lint.copy_sources(work / "copy")
    for root in (drifted, copy):
        shutil.copy(chart_values.PAGE, root / chart_values.PAGE)
        for file, old, new, _ in DRIFTS:
            change(root / file, old, new)
    yield "files that are out of date", missed(lint.out_of_date(drifted, copy), *(pattern for *_, pattern in DRIFTS))
    chart = copy / "charts/bellwether"
    yield "another message", missed(lint.not_refused(chart, "--set replicas=a", "no such words"), "does not say")

    for values in lint.ci_values(chart.parent):
        values.unlink()
    values = written(chart / "ci/unknown-values.yaml", "noSuchValue: 1\n")
    yield "values that do not render", missed(lint.render(chart, values, lint.NEWEST, work / "rendered.yaml"), "noSuchValue")
    change(copy / "charts/bellwether-lib/Chart.yaml", "\nversion: ", "\nversion: one")
    yield "what helm lint refuses", missed(lint.helm_lint(chart.parent), "noSuchValue", "version 'one")
    yield "different versions", missed(lint.different_versions(chart.parent), "another version")
    written(chart / "templates/_advice.tpl", "set etcd.auth.name.")
    yield "advice for a value that does not exist", missed(lint.unknown_names(chart.parent), "etcd.auth.name")
    yield "a difference between the Helms", missed(lint.differences("a: 1\n", "a: 2\n"), "-a: 1")
    yield "a schema with a hole", missed(lint.schema_faults({"properties": {}}, ""), "lets unknown keys pass")
    yield "a schema with a pattern", missed(lint.schema_faults({"pattern": "a"}, ""), "has a pattern")
    for name, check, old, new, pattern in BAD_CACHES:
        broken = lint.copy_sources(work / name) / "charts"
        change(broken / "bellwether-lib/templates/_settings.tpl", old, new)
        yield f"{name} results", missed(check(broken, work / name / "rendered"), pattern)
    chart = lint.copy_sources(work / "open") / "charts/bellwether"
    written(chart / "values.schema.json", '{"properties": {}}')
    yield "a chart that accepts any value", missed(lint.unknown_values_pass(chart), "accepts --set unknown")


def self_test(work: Path) -> Iterator[tuple[str, Findings]]:
    yield from manifests(work)
    yield from charts(work)
    for rules, pattern in [('{alert: A, expr: "sum("}', "parse error"), ("{record: a, expr: b}, {record: a, expr: b}", "duplicate")]:
        file = written(work / "rules.yaml", f"groups: [{{name: a, rules: [{rules}]}}]")
        yield f"promtool finds {pattern}", missed(lint.promtool(file), pattern)
    dockerfile = change(written(work / "Dockerfile", Path("Dockerfile").read_text()), "\nCOPY", "\nADD")
    yield "ADD in the Dockerfile", missed(fails("hadolint", dockerfile), "DL3020")
    twice = written(work / "twice.yaml", "a: 1\na: 2\n")
    yield "YAML with a key twice", missed(fails("yamllint", "--strict", "--config-file", ".yamllint", twice), "key-duplicates")
    yield "the tests of the rules find broken rules", fails("scripts/check-rules.sh", "--self-test")
    yield "disagreements of metrics, rules, dashboard and pages", fails(sys.executable, "scripts/check_observability.py", "--self-test")


if __name__ == "__main__":
    lint.report(self_test)
