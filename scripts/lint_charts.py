"""The checks of scripts/lint-charts.sh. Each check returns its findings."""

import difflib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any

import chart_monitoring
import chart_values
import component_policies
import lint_charts_nulls
import yaml
from validate_manifests import validate

HELM = "helm-4"
HELMS = ("helm-3", HELM)
# The oldest and the newest Kubernetes that the charts support, and those around the versions that the templates compare with:
# 1.28 and 1.29 brought native sidecars, 1.30 the validating policies, 1.36 the mutating ones. 1.33 is the oldest version that is
# still maintained.
VERSIONS = ("1.25", "1.27", "1.28", "1.29", "1.30", "1.33", "1.36")
NEWEST = VERSIONS[-1]
# The clusters for which the charts are rendered, each with its version and the APIs that it reports. Without a report the
# templates decide by the version.
POLICY = "admissionregistration.k8s.io/v1/ValidatingAdmissionPolicy"
CLUSTERS: dict[str, tuple[str, list[str]]] = {version: (version, []) for version in VERSIONS} | {
    "1.33": ("1.33", ["v1/Pod", POLICY, f"{POLICY}Binding", "flowcontrol.apiserver.k8s.io/v1/FlowSchema"]),
    "openshift": (NEWEST, ["security.openshift.io/v1"]),
}
# Both Helms must render the same for these clusters, which differ most: the oldest, and the newest with an API of its own.
COMPARED = (VERSIONS[0], "openshift")
# The chart refuses values without a store. Any other store replaces this one.
TRIAL = "--set=etcd.trial.enabled=true"
EXAMPLE = "bellwether-lib/examples/shop"
EXCEPTIONS = Path("scripts/lint-charts.exceptions")

Findings = Iterable[str]


def run(*command: str | Path) -> subprocess.CompletedProcess[str]:
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    # Helm reports that it follows the link to the library.
    done.stderr = re.sub(r".*found symbolic link.*\n", "", done.stderr)
    return done


def fails(*command: str | Path) -> Findings:
    done = run(*command)
    return [f"{shlex.join(map(str, command))}: {done.stdout}{done.stderr}"] if done.returncode else []


def in_parallel(check: Callable[..., Findings], cases: Iterable[tuple[Any, ...]]) -> Findings:
    with ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        return [finding for findings in pool.map(lambda case: list(check(*case)), cases) for finding in findings]


def load(file: Path) -> Any:
    return yaml.safe_load(file.read_text())


def copy_sources(to: Path) -> Path:
    for folder in ("charts", "manifests"):
        shutil.copytree(folder, to / folder, symlinks=True)
    (to / chart_values.PAGE).parent.mkdir()
    return to


# --- generated files ---------------------------------------------------------------------------------------------------


def generate(root: Path) -> Findings:
    chart_values.write(root)
    chart_monitoring.write(root)
    yield from component_policies.write(root)
    yield from fails("scripts/render-manifests.sh", root)


def out_of_date(root: Path, copy: Path) -> Findings:
    """Generates the files in the copy, and compares them."""
    yield from generate(copy)
    for path in (Path("charts"), Path("manifests"), chart_values.PAGE):
        for finding in fails("diff", "--recursive", "--unified", "--no-dereference", root / path, copy / path):
            yield f"run `make generate`: {finding}"


# --- charts ------------------------------------------------------------------------------------------------------------


def ci_values(charts: Path) -> list[Path]:
    return sorted(charts.glob("bellwether/ci/*-values.yaml"))


def helm_lint(charts: Path) -> Findings:
    def lint(helm: str, case: tuple[str, Path]) -> Findings:
        return fails(helm, "lint", "--strict", "--kube-version", NEWEST, charts / case[0], "--values", case[1])

    cases = [(chart, charts / chart / "values.yaml") for chart in ("bellwether", "bellwether-lib", EXAMPLE)]
    return in_parallel(lint, [*product(HELMS, cases), *((HELM, ("bellwether", values)) for values in ci_values(charts))])


def packed_library(charts: Path) -> Findings:
    """Gives the example the library as an archive, as a user's chart gets it."""
    return [finding for helm in HELMS for finding in fails(helm, "dependency", "update", charts / EXAMPLE)]


def differences(one: str, other: str) -> Findings:
    """Ignores blank lines and spaces at the end of lines: Helm 4 leaves them where Helm 3 does not."""
    old, new = ([line.rstrip() for line in text.splitlines() if line.strip()] for text in (one, other))
    return difflib.unified_diff(old, new, *HELMS)


def render(chart: Path, values: Path, cluster: str, to: Path) -> Findings:
    version, apis = CLUSTERS[cluster]
    # The chart refuses these values there: charts/checks/refusals.yaml.
    if version < "1.28" and re.search(r"^ *mode: native$", values.read_text(), flags=re.MULTILINE):
        return
    if version < "1.36" and re.search(r"^injection:$", values.read_text(), flags=re.MULTILINE):
        return
    arguments = ["--namespace=demo", f"--values={values}", f"--kube-version={version}", *(f"--api-versions={api}" for api in apis)]
    runs = [run(helm, "template", "demo", chart, *arguments) for helm in (HELMS if cluster in COMPARED else [HELM])]
    yield from (f"{shlex.join(map(str, done.args))}: {done.stderr}" for done in runs if done.returncode)
    yield from (f"{values} for {cluster}: {line}" for line in differences(runs[0].stdout, runs[-1].stdout))
    to.parent.mkdir(parents=True, exist_ok=True)
    to.write_text(runs[-1].stdout)


def render_all(charts: Path, folder: Path) -> Findings:
    """Writes FOLDER/CLUSTER/NAME.yaml for each ci/NAME-values.yaml, and for the example."""
    cases = [(charts / "bellwether", values, values.name.removesuffix("-values.yaml")) for values in ci_values(charts)]
    cases.append((charts / EXAMPLE, charts / EXAMPLE / "values.yaml", "shop"))
    return in_parallel(render, [(chart, values, cluster, folder / cluster / f"{name}.yaml")
                                for chart, values, name in cases for cluster in CLUSTERS])


def wrong_shapes(rendered: Path, shapes: list[tuple[str, str, int]]) -> Findings:
    for name, pattern, expected in shapes:
        count = sum(bool(re.search(pattern, line)) for line in (rendered / f"{name}.yaml").read_text().splitlines())
        if count != expected:
            yield f"{name}: {count} lines match {pattern}, not {expected}"


def not_refused(chart: Path, arguments: str, *parts: str) -> Findings:
    """Both Helms must refuse the arguments, with a message that has these parts."""
    for helm in HELMS:
        done = run(helm, "template", "demo", chart, "--kube-version=1.27.0", TRIAL, *shlex.split(arguments))
        if done.returncode == 0:
            yield f"{helm} accepts {arguments}"
        elif missing := [part for part in parts if part not in done.stderr]:
            yield f"{helm} refuses {arguments}, but does not say {missing}: {done.stderr}"


def timings_differ(chart: Path, case: Any) -> Findings:
    """Takes a case of charts/checks/timings.yaml."""
    values = [f"{group}.{key}={time}" for group in ("timings", "appHealth") for key, time in case.get(group, {}).items()]
    values += [f"lock.kind={case.get('lock', 'etcd')}", "appHealth.target=" + ("tcp://localhost:1" if "appHealth" in case else "pod")]
    if case.get("exec"):
        values.append("exec.container=poller")
    if time := case.get("stopTimeout"):
        values.append(f"sidecar.extraArgs[0]=--stop-timeout={time}")
    arguments = f"--set={','.join(values)}"
    if refusal := case.get("refused"):
        return not_refused(chart, arguments, refusal["chart"])
    return fails(HELM, "template", "demo", chart, "--kube-version=1.27.0", TRIAL, arguments)


def nulls_differ(charts: Path, folder: Path) -> Findings:
    """Helm treats null differently in the values of a chart, in those of a subchart, and in the values.yaml of a subchart's parent."""
    def umbrella(name: str, values: Any) -> Path:
        """Its subcharts are the application chart and a user of the library."""
        shutil.copytree(charts / "bellwether", folder / name / "charts/bellwether")
        shutil.copytree(charts / EXAMPLE, folder / name / "charts/shop")
        (folder / name / "charts/shop/values.yaml").write_text("{replicas: 3, image: shop}")
        subcharts = [{"name": subchart, "version": "*"} for subchart in ("bellwether", "shop")]
        (folder / name / "Chart.yaml").write_text(json.dumps({"apiVersion": "v2", "name": "all", "version": "1.0.0", "dependencies": subcharts}))
        (folder / name / "values.yaml").write_text(json.dumps(values))
        return folder / name

    @cache
    def rendered(helm: str, chart: Path, values: str) -> subprocess.CompletedProcess[str]:
        with tempfile.NamedTemporaryFile("w", buffering=1) as file:
            print(values, file=file)
            return run(helm, "template", "demo", chart, f"--kube-version={NEWEST}", f"--values={file.name}")

    def compare(helm: str, name: str, chart: Path, nulls: Any, plain_chart: Path, plain: Any) -> Findings:
        runs = [rendered(HELM, plain_chart, json.dumps(plain)), rendered(helm, chart, json.dumps(nulls))]
        errors = [done.stderr for done in runs if done.returncode]
        return [f"{helm}, {name}: {line}" for line in errors or differences(runs[0].stdout, runs[1].stdout)]

    chart, bare = charts / "bellwether", umbrella("bare", {})
    cases: list[tuple[Any, ...]] = []
    for name, nulls, plain in lint_charts_nulls.cases(chart):
        all_nulls, all_plain = (lint_charts_nulls.of_subcharts(values, charts / "bellwether-lib") for values in (nulls, plain))
        parent = umbrella(name, all_nulls)
        for helm in HELMS:
            # Helm 4 drops the nulls in the parent's values.yaml before they can delete a default.
            of_parent = lint_charts_nulls.without_nulls(all_nulls) if helm == HELM else all_plain
            cases += [(helm, name, chart, nulls, chart, plain), (helm, f"{name} of subcharts", bare, all_nulls, bare, all_plain),
                      (helm, f"{name} in the parent", parent, {}, bare, of_parent)]
    return in_parallel(compare, cases)


def repeated_work(charts: Path, folder: Path) -> Findings:
    """The two most expensive templates must run once for a release. In a copy of the charts, their second run fails."""
    chart, example = (shutil.copytree(charts / name, folder / Path(name).name) for name in ("bellwether", EXAMPLE))
    shutil.rmtree(example / "charts", ignore_errors=True)
    shutil.copytree(chart / "charts", example / "charts")
    for file in folder.glob("*/charts/bellwether-lib/templates/_settings.tpl"):
        text = file.read_text()
        for name in ("faults", "completeGroup"):
            start = f'{{{{- define "bellwether.{name}" -}}}}'
            if start not in text:
                yield f"{file} does not define {name}"
            # `path` is the group's name.
            text = text.replace(start, start + f"""{{{{- $run := list "{name}" .path | toJson -}}}}
                {{{{- if hasKey .root $run }}}}{{{{ fail (print $run " runs twice") }}}}{{{{ end }}}}{{{{ $_ := set .root $run true -}}}}""")
        file.write_text(text)
    yield from fails(HELM, "template", "demo", chart, "--set=etcd.endpoints={http://etcd:2379}")
    yield from fails(HELM, "template", "demo", example)


def stale_results(charts: Path, folder: Path) -> Findings:
    """No cached result may reach another copy of the chart in an umbrella chart, or a caller that has changed its arguments."""
    shutil.copytree(charts / "bellwether", folder / "charts/bellwether")
    shutil.copytree(charts / "bellwether-lib", folder / "charts/bellwether-lib")
    shutil.copytree(charts / "checks/cache", folder, dirs_exist_ok=True)
    for helm in HELMS:
        done = run(helm, "template", "demo", folder)
        elections = set(re.findall(r'"bellwether.dev/election": "(.*)"', done.stdout))
        if elections != {"demo-a", "demo-b", "demo-all", "other-all", "renamed", "changed"}:
            yield f"{helm} renders the elections {sorted(elections)}: {done.stderr}"


def unknown_values_pass(chart: Path) -> Findings:
    properties = json.loads((chart / "values.schema.json").read_text())["properties"]
    keys = ["unknown", *(f"{key}.unknown_{key}" for key, schema in properties.items() if "properties" in schema)]
    messages = [f"additional properties '{key.split('.')[-1]}' not allowed" for key in keys]
    return not_refused(chart, " ".join(f"--set {key}=1" for key in keys), *messages)


def schema_faults(schema: Any, path: str) -> Findings:
    """Every object that names its fields must refuse other fields. Elements of lists are exempt: they are Kubernetes' own types
    (containers, volumes), which are checked after rendering. Helm's refusal for a pattern shows only the regular expression."""
    if isinstance(schema, dict):
        is_exempt = {"items", "if", "then", "else"} & set(path.split("/"))
        if isinstance(schema.get("properties"), dict) and not is_exempt and schema.get("additionalProperties") is not False:
            yield f"{path} lets unknown keys pass"
        if isinstance(schema.get("pattern"), str):
            yield f"{path} has a pattern: name a `form` of bellwether-lib/templates/_forms.tpl instead"
    for key, part in schema.items() if isinstance(schema, dict) else enumerate(schema):
        if isinstance(part, dict | list):
            yield from schema_faults(part, f"{path}/{key}")


def unknown_names(charts: Path) -> Findings:
    """Advice must name values that exist. A name is a word with dots that starts with a group of values, as in `etcd.auth.user`."""
    values = json.loads((charts / "bellwether/values.schema.json").read_text())
    name = re.compile(rf"(?<![\w.$/)-])(?:{'|'.join(values['properties'])})(?:\.[a-zA-Z]+)+(?![\w/]|\.\w)")
    for file in sorted(charts.glob("*/templates/**/*.*")):
        for found in name.findall(file.read_text()):
            schema = values
            for key in found.split("."):
                if "properties" in schema and (schema := schema["properties"].get(key)) is None:
                    yield f"{file} names {found}, which is not a value"
                    break


def different_versions(charts: Path) -> Findings:
    application, library = load(charts / "bellwether/Chart.yaml"), load(charts / "bellwether-lib/Chart.yaml")
    [built_for] = re.findall(r'define "bellwether.appVersion" -}}\n(.*)\n', (charts / "bellwether-lib/templates/_names.tpl").read_text())
    if len(versions := {built_for, application["appVersion"], library["appVersion"]}) != 1:
        yield f"different appVersions: {sorted(versions)}"
    if application["dependencies"][0]["version"] != library["version"]:
        yield "bellwether depends on another version of bellwether-lib"


# --- manifests, and what the charts render -----------------------------------------------------------------------------


def repository_files(*patterns: str) -> list[Path]:
    """Also new files that are not committed."""
    listed = run("git", "ls-files", "--cached", "--others", "--exclude-standard", "--", *patterns).stdout.splitlines()
    return [file for file in sorted(set(map(Path, listed))) if file.exists()]


def collect_manifests(to: Path) -> Findings:
    """Collects everything that users apply with kubectl: built Kustomizations, and files that belong to none."""
    to.mkdir()
    kustomizations = {file.parent: load(file) for file in repository_files("*kustomization.yaml")}
    used = {(folder / part).resolve() for folder, content in kustomizations.items() for part in content.get("components", [])}
    transformers = {os.path.normpath(folder / part) for folder, content in kustomizations.items()
                    for part in content.get("transformers", [])}
    for folder, content in kustomizations.items():
        if str(folder) in transformers:
            continue
        if content.get("kind") != "Component":
            yield from fails("kubectl", "kustomize", folder, "--output", to / f"{'-'.join(folder.parts)}.yaml")
        elif folder.resolve() not in used:
            yield f"{folder}: no Kustomization here uses this component, so it is not checked"
    others = ["*/Chart.yaml", "*/values.yaml", "*/templates/*", "*/ci/*", "examples/compose/*"]
    for file in repository_files("manifests/*.yaml", "examples/*.yaml", *(f":!{pattern}" for pattern in others)):
        if not kustomizations.keys() & set(file.parents):
            shutil.copy(file, to / "-".join(file.parts))


def kube_score(file: Path) -> Findings:
    done = run("kube-score", "score", "--kubernetes-version", f"v{NEWEST}", "--output-format", "ci", file)
    # It exits with 1 and a list if it has findings, and with 1 and no list if it could not read the file.
    if done.returncode and not done.stdout:
        yield f"{file}: kube-score could not look at it"
    values = "".join(path.read_text() for path in ci_values(Path("charts")))
    for line in re.findall(r"^\[(?:CRITICAL|WARNING)\].*", done.stdout, flags=re.MULTILINE):
        # Findings about a container that a values file defines concern the user, not the chart.
        container = re.search(r"\] .*: \(([a-z0-9-]+)\) ", line)
        if not (container and f"- name: {container[1]}\n" in values):
            yield f"{file}: {line}"


def pod_security(*files: Path) -> Findings:
    done = run("pod-security", *files)
    return ((done.stdout + done.stderr).splitlines() or ["pod-security failed"]) if done.returncode else []


def without_exceptions(findings: Findings, must_need_all: bool = True) -> Findings:
    findings = list(findings)
    patterns = [line for line in EXCEPTIONS.read_text().splitlines() if line and not line.startswith("#")]
    yield from (finding for finding in findings if not any(re.search(pattern, finding) for pattern in patterns))
    for pattern in patterns if must_need_all else []:
        if not any(re.search(pattern, finding) for finding in findings):
            yield f"{EXCEPTIONS}: nothing needs {pattern} any more"


def promtool(rules: Path) -> Findings:
    return fails("promtool", "check", "rules", "--lint=all", "--lint-fatal", rules)


def rendered_rules(files: list[Path], scratch: Path) -> Findings:
    """The chart changes the rules, to limit them to its release."""
    texts = {text for file in files for text in file.read_text().split("\n---\n") if "\nkind: PrometheusRule\n" in text}
    if not texts:
        yield "no PrometheusRule was rendered"
    for text in texts:
        scratch.write_text(yaml.safe_dump(yaml.safe_load(text)["spec"]))
        yield from promtool(scratch)


# --- the command line --------------------------------------------------------------------------------------------------


def all_checks(work: Path) -> Iterator[tuple[str, Findings]]:
    charts, rendered = copy_sources(work) / "charts", work / "rendered"
    chart = charts / "bellwether"
    yield "generated files are up to date", out_of_date(Path(), copy_sources(work / "generated"))
    yield "charts: their versions", different_versions(charts)
    yield "charts: the example's dependency", packed_library(charts)
    yield "charts: helm lint, Helm 3 and 4", helm_lint(charts)
    for schema in sorted(charts.glob("*/values.schema.json")):
        yield f"charts: the schema of {schema.parent.name} is closed", schema_faults(json.loads(schema.read_text()), "")
    yield "charts: unknown values are refused", unknown_values_pass(chart)
    yield "charts: messages name only values that exist", unknown_names(charts)
    refusals = [(chart, case["arguments"], case["message"]) for case in load(charts / "checks/refusals.yaml")]
    yield "charts: wrong values are refused", in_parallel(not_refused, refusals)
    timings = [(chart, case) for case in load(charts / "checks/timings.yaml")]
    yield "charts: the same timings are refused as by the program", in_parallel(timings_differ, timings)
    yield "charts: null means unset", nulls_differ(charts, work / "nulls")
    yield "charts: the values are completed and checked once", repeated_work(charts, work / "counted")
    yield "charts: no cached result is stale", stale_results(charts, work / "cached")
    yield "charts: Helm 3 and 4 render the same", render_all(charts, rendered)
    yield "rendered: shapes", wrong_shapes(rendered, load(charts / "checks/shapes.yaml"))
    for cluster, (version, _) in CLUSTERS.items():
        yield f"rendered: valid for {cluster}", validate(version, sorted(rendered.glob(f"{cluster}/*.yaml")))
    everything = sorted(rendered.glob("*/*.yaml"))
    yield "rendered: rules", rendered_rules(everything, work / "rules.yaml")
    yield "manifests: Kustomize builds them", collect_manifests(work / "applied")
    manifests = sorted(work.glob("applied/*.yaml"))
    # They need native sidecars.
    for version in ("1.29", "1.33", NEWEST):
        yield f"manifests: valid for {version}", validate(version, manifests, skip_newer=True)
    # The library's example has a user's containers.
    scored = [(file,) for file in [*sorted(rendered.glob(f"{NEWEST}/*.yaml")), *manifests] if file.stem != "shop"]
    findings = [*in_parallel(kube_score, scored), *pod_security(*everything), *pod_security(*manifests)]
    yield "rendered and manifests: kube-score, the restricted Pod Security Standard", without_exceptions(findings)
    yield "rules and their tests", fails("scripts/check-rules.sh")
    yield "metrics, rules, dashboard and pages agree", fails(sys.executable, "scripts/check_observability.py")
    yield "Dockerfile", fails("hadolint", "Dockerfile")


def report(checks: Callable[[Path], Iterable[tuple[str, Findings]]]) -> None:
    """Runs every check, even after a finding. The exit code is 1 if there are findings."""
    failed = []
    with tempfile.TemporaryDirectory() as work:
        for name, findings in checks(Path(work)):
            print(f"== {name}", flush=True)
            if found := list(findings):
                print(*found, sep="\n", flush=True)
                failed.append(f"failed: {name}")
    sys.exit("\n".join(failed) or None)


if __name__ == "__main__":
    if sys.argv[1:] not in ([], ["--write"]):
        sys.exit("usage: scripts/lint-charts.sh [--self-test | --write]")
    report((lambda _: [("generated files", generate(Path.cwd()))]) if sys.argv[1:] else all_checks)
