"""Checks that the alerts, the dashboard and the pages agree with the tables of docs/metrics.md.

    check_observability.py [--self-test]

The tables have every metric with its type, its labels and their values. The reasons not to lead and the error codes are in the
tables of docs/runbooks/BellwetherNoLeader.md. A test of the sidecar compares both pages with a real scrape.
--self-test makes one fault at a time, and fails unless it is found.
"""

import json
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

RULES = "charts/bellwether/rules/bellwether.yaml"
RULE_TESTS = "charts/bellwether/rules/tests"
DASHBOARD = "charts/bellwether/dashboards/bellwether.json"
METRICS_PAGE = "docs/metrics.md"
RUNBOOKS = "docs/runbooks"
ALERTS_PAGE = f"{RUNBOOKS}/README.md"
REASONS_PAGE = f"{RUNBOOKS}/BellwetherNoLeader.md"
CONTRACT = "docs/openapi.yaml"

# The headings in REASONS_PAGE above the tables of reasons and codes.
TABLES_IN_CONTRACT = ("Reasons not to lead", "etcd")
API_SERVER_TABLE = "The API server"

# The labels that Prometheus adds to every series, and the series that Prometheus makes itself.
TARGET_LABELS = {"namespace", "pod", "container", "job", "instance"}
PROMETHEUS_OWN = {"ALERTS": {"alertname", "alertstate", "severity", "election"} | TARGET_LABELS}
# The series that the rules read from Prometheus and kube-state-metrics. They have no election, so the charts narrow them by namespace.
FOREIGN = dict.fromkeys(("up", "kube_deployment_spec_replicas", "kube_statefulset_replicas"), TARGET_LABELS)
# The series that the charts record for their own election.
ANNOUNCED = {"bellwether:election_expected:info": {"namespace", "election", "workload"}}
# The labels that our registry adds to every series.
EVERYWHERE = {"election"}

KEYWORDS = {"and", "or", "unless", "by", "without", "on", "ignoring", "group_left", "group_right", "offset", "bool", "inf", "nan"}


# The text of each file, by its path in the repository.
Files = dict[str, str]
# The labels of each series, by its name.
Series = dict[str, set[str]]
# Label, operator, value.
Matcher = tuple[str, str, str]


@dataclass
class Metric:
    name: str
    kind: str
    labels: set[str]

    def series(self) -> Series:
        """The names its series have, with the labels of each."""
        labels = self.labels | EVERYWHERE | TARGET_LABELS
        if self.kind != "histogram":
            return {self.name: labels}
        return {f"{self.name}_bucket": labels | {"le"}, f"{self.name}_sum": labels, f"{self.name}_count": labels}


class Faults(list[str]):
    def add(self, where: str, what: str) -> None:
        self.append(f"{where}: {what}")


# --- the metrics -----------------------------------------------------------------------------------------------------


def read_files() -> Files:
    root = Path(__file__).resolve().parent.parent
    patterns = [RULES, f"{RULE_TESTS}/*.yaml", DASHBOARD, CONTRACT, "docs/*.md", f"{RUNBOOKS}/*.md"]
    return {str(path.relative_to(root)): path.read_text() for pattern in patterns for path in sorted(root.glob(pattern))}


def texts_in(files: Files, folder: str) -> str:
    return "".join(text for path, text in files.items() if path.startswith(f"{folder}/"))


def read_page(files: Files, faults: Faults) -> dict[str, Metric]:
    """The tables of docs/metrics.md: | `name` | type | labels | meaning |"""
    metrics: dict[str, Metric] = {}
    for line in files[METRICS_PAGE].splitlines():
        if not line.startswith("| `"):
            continue
        cells = [cell.strip() for cell in line.strip().strip("|").split("|")]
        if len(cells) != 4:
            faults.add(METRICS_PAGE, f"a row has {len(cells)} cells, not 4: {line}")
            continue
        name, kind, labels, meaning = cells
        name = name.strip("`")
        if name in metrics:
            faults.add(METRICS_PAGE, f"{name} has two rows")
        if kind not in ("counter", "gauge", "histogram"):
            faults.add(METRICS_PAGE, f"{name}: unknown type {kind!r}")
        if not meaning:
            faults.add(METRICS_PAGE, f"{name}: no meaning")
        metrics[name] = Metric(name, kind, set(re.findall(r"`([a-z_]+)`", labels)))
    if not metrics:
        faults.add(METRICS_PAGE, "no row of a metric was found")
    return metrics


def explained_words(files: Files, heading: str) -> list[tuple[str, list[str]]]:
    """The words in the first column of a table of REASONS_PAGE, each with the other cells of its row. A row may have several."""
    section = files[REASONS_PAGE].partition(f"# {heading}\n")[2].partition("\n#")[0]
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in section.splitlines() if line.startswith("| ")]
    return [(word, row[1:]) for row in rows[1:] for word in row[0].split(", ")]


def label_values(files: Files) -> set[str]:
    """The words in the tables of docs/metrics.md, and the reasons and codes. Each value of a label is one of them."""
    rows = [line for line in files[METRICS_PAGE].splitlines() if line.startswith("| ")]
    explained = {word for heading in (*TABLES_IN_CONTRACT, API_SERVER_TABLE) for word, _ in explained_words(files, heading)}
    return explained | {word for row in rows for word in re.findall(r"/?\w+", row)}


# --- the rules, the pages and the dashboard --------------------------------------------------------------------------


def selectors(expr: str) -> tuple[list[tuple[str, list[Matcher]]], set[str]]:
    """The metrics in a PromQL expression, each with its matchers, and the labels that the expression groups or joins by."""
    found: list[tuple[str, list[Matcher]]] = []
    grouped: set[str] = set()
    strings: list[str] = []

    def keep(match: re.Match[str]) -> str:
        strings.append(match.group(0)[1:-1])
        return f'"{len(strings) - 1}"'

    text = re.sub(r'"(?:[^"\\]|\\.)*"', keep, expr)
    text = re.sub(r"\[[^\]]*\]", " ", text)

    def group(match: re.Match[str]) -> str:
        grouped.update(re.findall(r"\w+", match.group(2)))
        return " "

    text = re.sub(r"\b(by|without|on|ignoring|group_left|group_right)\s*\(([^)]*)\)", group, text)
    for match in re.finditer(r"([a-zA-Z_:][\w:]*)\s*(\{[^}]*\}|\()?", text):
        name, rest = match.group(1), match.group(2) or ""
        before = text[: match.start()]
        if rest == "(" or name.lower() in KEYWORDS or before.count("{") != before.count("}") or re.search(r"[\d.\"]$", before):
            continue
        matchers = [(label, op, strings[int(i)]) for label, op, i in re.findall(r'(\w+)\s*(=~|!~|!=|=)\s*"(\d+)"', rest)]
        found.append((name, matchers))
    return found, grouped


def check_expr(where: str, expr: str, series: Series, values: set[str], faults: Faults) -> list[tuple[str, list[Matcher]]]:
    """Checks the metrics, labels and label values of one expression. Returns the metrics that it uses, with their matchers."""
    found, grouped = selectors(expr)
    if not found:
        faults.add(where, f"names no metric: {expr}")
    known: set[str] = set()
    for name, matchers in found:
        labels = series.get(name)
        if labels is None:
            faults.add(where, f"{name} is not a metric of the sidecar")
            continue
        known |= labels
        for label, _, value in matchers:
            if label not in labels:
                faults.add(where, f"{name} has no label {label}")
            elif label not in TARGET_LABELS | EVERYWHERE | {"le", "alertname", "alertstate"}:
                for each in value.split("|"):
                    if each not in values:
                        faults.add(where, f'{name}{{{label}}}: "{each}" is in no table of {METRICS_PAGE} or {REASONS_PAGE}')
    for label in grouped - known - {"epoch"}:
        faults.add(where, f"groups by {label}, which none of its metrics has")
    return found


def check_rules(files: Files, series: Series, values: set[str], faults: Faults) -> set[str]:
    """Returns the names of the alerts."""
    rules = [rule for group in yaml.safe_load(files[RULES])["groups"] for rule in group["rules"]]
    alerts = {rule["alert"]: rule for rule in rules if "alert" in rule}
    records = {rule["record"]: rule["expr"] for rule in rules if "record" in rule}
    series = series | FOREIGN | ANNOUNCED | dict.fromkeys(records, EVERYWHERE | TARGET_LABELS | {"job_name"})
    for alert, rule in alerts.items():
        where = f"{RULES}, {alert}"
        with_records = rule["expr"] + "".join(expr for name, expr in records.items() if name in rule["expr"])
        for name, matchers in check_expr(where, with_records, series, values, faults):
            scope = "namespace" if name in FOREIGN else "election"
            if name in series and (scope, "!=", "") not in matchers:
                faults.add(where, f'{name} lacks the matcher {scope}!="", by which the chart narrows it to a release')
        for name in re.findall(r"\b((?:bellwether|leader_election|process)_\w+)", yaml.safe_dump(rule, width=sys.maxsize)):
            if name not in series:
                faults.add(where, f"{name} is not a metric of the sidecar")
        if rule["labels"].get("severity") not in ("critical", "warning"):
            faults.add(where, "severity is neither critical nor warning")
        for annotation in {"summary", "description"} - rule["annotations"].keys():
            faults.add(where, f"no {annotation}")
        if rule["annotations"].get("runbook_url") != f"{RUNBOOKS}/{alert}.md":
            faults.add(where, f"runbook_url is not {RUNBOOKS}/{alert}.md")
        if f"alertname: {alert}\n" not in texts_in(files, RULE_TESTS):
            faults.add(where, f"no test in {RULE_TESTS} sees it fire")
    # scripts/check-rules.sh finds the alerts and their expressions by these lines.
    if len(re.findall(r"^      - alert: \w+\n(?:        .*\n)*?        expr: \|$", files[RULES], flags=re.MULTILINE)) != len(alerts):
        faults.add(RULES, "each alert needs its own name, and `expr: |`: keep to the layout of the others")
    return set(alerts)


def check_runbooks(files: Files, alerts: set[str], faults: Faults) -> None:
    pages = {Path(path).stem: text for path, text in files.items() if path.startswith(f"{RUNBOOKS}/")}
    listed = re.findall(r"\]\((\w+)\.md\)", pages.pop("README", ""))
    if sorted(listed) != sorted(alerts):
        faults.add(ALERTS_PAGE, f"does not list each alert once: {sorted(set(listed) ^ alerts)}")
    for name in sorted(alerts - pages.keys()):
        faults.add(RUNBOOKS, f"{name} has no page")
    for name in sorted(pages.keys() - alerts):
        faults.add(RUNBOOKS, f"{name}.md has no alert")
    # A page without sections is a short pointer. scripts/check-links.sh checks the anchor of its link.
    for name, text in pages.items():
        if not any("\n## " in pages.get(each, "") for each in (name, *re.findall(r"\]\((\w+)\.md#", text))):
            faults.add(f"{RUNBOOKS}/{name}.md", "has no section, and links to no section of another runbook")


def check_reasons(files: Files, faults: Faults) -> None:
    """Each reason and code must have one row, with a cause and a cure. Those that /status shows must be in the API's contract."""
    for heading in (*TABLES_IN_CONTRACT, API_SERVER_TABLE):
        rows = explained_words(files, heading)
        words = [word for word, _ in rows]
        if not rows:
            faults.add(REASONS_PAGE, f"no table below {heading!r}")
        for word, cells in rows:
            if len(cells) != 2 or not all(cells):
                faults.add(REASONS_PAGE, f"{heading}: {word} needs a cause and a cure")
            if words.count(word) > 1:
                faults.add(REASONS_PAGE, f"{heading}: {word} has two rows")
            if heading in TABLES_IN_CONTRACT and not re.search(rf"^ +- {word}$", files[CONTRACT], flags=re.MULTILINE):
                faults.add(CONTRACT, f"{heading}: {word} is not listed")


def check_pages_name_metrics(files: Files, series: Series, faults: Faults) -> None:
    """Every metric that the runbooks and the other pages name must exist. A name with a version is a file, such as the wheel."""
    for path in (path for path in files if path.endswith(".md")):
        for name in sorted(set(re.findall(r"\b((?:bellwether|leader_election)_[a-z_]+[a-z])\b(?!-\d+\.\d)", files[path]))):
            if name not in series and f"{name}_count" not in series:
                faults.add(path, f"{name} is not a metric of the sidecar")


def data_sources(part: Any) -> Iterator[str]:
    """The data sources that a part of the dashboard names."""
    if isinstance(part, dict):
        named = part.get("datasource")
        if named is not None:
            yield named.get("uid", "?") if isinstance(named, dict) else named
        part = list(part.values())
    if isinstance(part, list):
        for each in part:
            yield from data_sources(each)


def check_dashboard(files: Files, series: Series, values: set[str], faults: Faults) -> None:
    try:
        dashboard = json.loads(files[DASHBOARD])
    except json.JSONDecodeError as error:
        faults.add(DASHBOARD, str(error))
        return
    panels = [each for panel in dashboard["panels"] for each in [panel, *panel.get("panels", [])]]
    ids = [panel["id"] for panel in panels]
    for each in sorted({each for each in ids if ids.count(each) > 1}):
        faults.add(DASHBOARD, f"two panels have the id {each}")
    variables = [variable["name"] for variable in dashboard["templating"]["list"]]
    if variables != ["datasource", "namespace", "election"]:
        faults.add(DASHBOARD, f"the variables are {variables}")
    for uid in sorted(set(data_sources(dashboard)) - {"${datasource}", "-- Grafana --"}):
        faults.add(DASHBOARD, f"bound to a data source: {uid}")
    exprs = [(DASHBOARD + ", annotation " + each["name"], each["expr"]) for each in dashboard["annotations"]["list"] if "expr" in each]
    for panel in panels:
        where = f"{DASHBOARD}, {panel['title']}"
        if panel["type"] == "row":
            continue
        if not panel.get("description"):
            faults.add(where, "no description")
        for target in panel.get("targets") or [{"expr": ""}]:
            exprs.append((where, target["expr"]))
    for where, expr in exprs:
        for name, matchers in check_expr(where, expr, series, values, faults):
            for label in ("namespace", "election"):
                if (label, "=", f"${label}") not in matchers:
                    faults.add(where, f"{name} is not narrowed to the chosen {label}")
    for variable in dashboard["templating"]["list"]:
        for name, label in re.findall(r"label_values\((\w+)(?:\{.*\})?, (\w+)\)", variable.get("definition", "")):
            if label not in series.get(name, ()):
                faults.add(f"{DASHBOARD}, ${variable['name']}", f"{name} has no label {label}")


def check(files: Files) -> Faults:
    faults = Faults()
    page, values = read_page(files, faults), label_values(files)
    series = dict(PROMETHEUS_OWN)
    for metric in page.values():
        series |= metric.series()
    alerts = check_rules(files, series, values, faults)
    check_runbooks(files, alerts, faults)
    check_reasons(files, faults)
    check_pages_name_metrics(files, series, faults)
    check_dashboard(files, series, values, faults)
    return faults


# --- the self-test ---------------------------------------------------------------------------------------------------

# The faults that the self-test makes: a file, a text in it, its replacement, and a part of the message that must report it.
SPOILED = [
    (RULES, "bellwether_jeopardy_episodes_total{", "bellwether_jeopardies_total{", "bellwether_jeopardies_total is not a metric"),
    (RULES, 'bellwether_leading{election!=""}) == 0\n', 'kube_pod_info{election!=""}) == 0\n', "kube_pod_info is not a metric"),
    (RULES, '{to="leading",', '{into="leading",', "bellwether_transitions_total has no label into"),
    (RULES, 'reason!~"resumed|', 'reason!~"resumes|', '"resumes" is in no table'),
    (RULES, "max by (namespace, election, code)", "max by (namespace, election, kind)", "groups by kind"),
    (RULES, '{election!=""}', "{}", "lacks the matcher"),
    (RULES, '"max(bellwether_term{', '"max(bellwether_terms{', "bellwether_terms is not a metric"),
    (RULES, "severity: critical", "severity: page", "severity is neither"),
    (RULES, "          summary: ", "          title: ", "no summary"),
    (RULES, "runbooks/BellwetherNoLeader.md", "runbooks/NoLeader.md", "runbook_url is not"),
    (RULES, "        expr: |\n", "        expr: >\n", "keep to the layout"),
    (RULES, "- alert: BellwetherJeopardy\n", "- alert: BellwetherInJeopardy\n", "BellwetherInJeopardy has no page"),
    (RULES, "- alert: BellwetherJeopardy\n", "- alert: BellwetherInJeopardy\n", "BellwetherJeopardy.md has no alert"),
    (RULES, "- alert: BellwetherJeopardy\n", "- alert: BellwetherInJeopardy\n", "no test in"),
    (f"{RUNBOOKS}/BellwetherEtcdFailing.md", "NoLeader.md#", "LeaseFailing.md#", "links to no section"),
    (ALERTS_PAGE, "(BellwetherNoLeader.md)", "(BellwetherTwoLeaders.md)", "does not list each alert once"),
    (REASONS_PAGE, "bellwether_not_leading", "bellwether_why_not", "bellwether_why_not is not a metric"),
    (REASONS_PAGE, "| store_reset |", "| store_set_back |", "store_set_back is not listed"),
    (REASONS_PAGE, "| Wait for it to finish. |", "| |", "standing_down needs a cause and a cure"),
    (REASONS_PAGE, "| lock_free |", "| lock_held |", "lock_held has two rows"),
    (REASONS_PAGE, "| forbidden |", "| denied |", '"forbidden" is in no table'),
    (REASONS_PAGE, "# etcd\n", "# Codes\n", "no table below 'etcd'"),
    (CONTRACT, "- lock_without_lease\n", "- lock_with_lease\n", "lock_without_lease is not listed"),
    (DASHBOARD, "bellwether_claims_total{", "bellwether_bids_total{", "bellwether_bids_total is not a metric"),
    (DASHBOARD, '{namespace=\\"$namespace\\",election=\\"$election\\"}', '{namespace=\\"$namespace\\"}',
     "not narrowed to the chosen election"),
    (DASHBOARD, "${datasource}", "prometheus-1", "bound to a data source"),
    (DASHBOARD, '"id": 2,', '"id": 1,', "two panels have the id 1"),
    (DASHBOARD, "sum by (result)", "sum by (outcome)", "groups by outcome"),
    (DASHBOARD, "label_values(bellwether_leading, namespace)", "label_values(bellwether_leads, namespace)",
     "bellwether_leads has no label"),
    (DASHBOARD, '"title": "Bellwether"', '"title" "Bellwether"', "delimiter"),
]


def self_test(files: Files) -> Iterator[str]:
    """The faults that were missed."""
    yield from check(files)
    for path, old, new, said in SPOILED:
        assert old in files[path], f"the self-test is out of date: {path} has no {old!r}"
        faults = check(files | {path: files[path].replace(old, new, 1)})
        if not any(said in fault for fault in faults):
            yield f"{path} with {new!r}: nothing said of {said!r}, but {faults}"


if __name__ == "__main__":
    if sys.argv[1:] not in ([], ["--self-test"]):
        sys.exit(__doc__)
    found = self_test(read_files()) if sys.argv[1:] else check(read_files())
    sys.exit("\n".join(found) or None)
