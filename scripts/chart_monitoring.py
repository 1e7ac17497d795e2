"""Writes the alert rules and the dashboard into templates of the library chart, from which both charts render them.

A library's templates run with the `.Files` of the chart that calls them, so they cannot simply read files of their own.
"""

import json
import re
from pathlib import Path

HEADER = "{{/* `make generate` writes this file from rules/ and dashboards/ in charts/bellwether. Do not edit it. */}}\n"


def template(name: str, text: str) -> str:
    """Prometheus and Grafana use the same braces as Helm, which must leave them alone."""
    return '\n{{- define "' + name + '" -}}\n' + text.strip().replace("{{", "{{`{{`}}") + "\n{{- end }}\n"


def write(root: Path) -> None:
    chart = root / "charts/bellwether"
    rules = re.sub(r"^ *#.*\n", "", (chart / "rules/bellwether.yaml").read_text(), flags=re.MULTILINE)
    # Helm stores the rendered dashboard in a Secret for each revision, and half of the file is indentation.
    dashboard = json.dumps(json.loads((chart / "dashboards/bellwether.json").read_text()), separators=(",", ":"), ensure_ascii=False)
    text = HEADER + template("bellwether.rulesFile", rules) + template("bellwether.dashboardFile", dashboard)
    (root / "charts/bellwether-lib/templates/_monitoring_files.tpl").write_text(text)
