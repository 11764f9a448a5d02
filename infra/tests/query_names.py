"""Compares the names in the queries of infra/monitoring with the program's metrics.

`make lint` runs this through names.py, so it uses only the standard library.
"""

import json
import re
from pathlib import Path

MONITORING = Path(__file__).resolve().parent.parent / "monitoring"
# Prometheus adds these labels to every series.
TARGET_LABELS = {"job", "instance", "__name__"}
GROUPING = r"\b(?:by|without|on|ignoring) \(([^)]*)\)"


def dashboard_queries():
    """Yields each query with the labels that its legend or variable uses."""
    dashboard = json.loads((MONITORING / "dashboard.json").read_text())
    for variable in dashboard["templating"]["list"]:
        if variable["type"] == "query":
            query, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
            yield query, {label}
    for outer in dashboard["panels"]:
        # A collapsed row contains its panels.
        for panel in [outer, *outer.get("panels", [])]:
            for target in panel.get("targets", []):
                yield target["expr"], set(re.findall(r"\{\{ *(\w+)", target["legendFormat"]))


def alert_queries():
    """Yields each query with the labels that its annotations use."""
    for rule in (MONITORING / "alerts.yaml").read_text().split("- alert: ")[1:]:
        yield re.search(r"expr: (.*?)\n +\w+:", rule, re.S)[1], set(re.findall(r"\$labels\.(\w+)", rule))


def problems(metrics, histograms, values):
    """Yields a message for each unknown name. `metrics` has each metric's labels, and `values` some labels' values."""
    series = {name: labels for name, labels in metrics.items() if name not in histograms} | {"up": set()}
    for name in histograms:
        series |= {f"{name}_bucket": metrics[name] | {"le"}, f"{name}_sum": metrics[name], f"{name}_count": metrics[name]}

    for query, labels in [*dashboard_queries(), *alert_queries()]:
        labels.update(re.findall(r"\w+", " ".join(re.findall(GROUPING, query))))
        # Apart from groupings, matchers, ranges, functions and operators, every word is a metric.
        rest = re.sub(rf"{GROUPING}|\{{.*?\}}|\[.*?\]", "", query)
        names = set(re.findall(r"\b[a-zA-Z_]\w*\b(?!\s*\()", rest)) - {"and", "or", "unless"}
        for label, pattern in re.findall(r'(\w+)(?:=~?|![=~])"([^"]*)"', query):
            labels.add(label)
            if label == "__name__":
                names.update(pattern.split("|"))
            elif label in values:
                for value in sorted(set(pattern.split("|")) - values[label]):
                    yield f"infra/monitoring: `{value}` is not a value of the label `{label}`"
        for name in sorted(names):
            if name not in series:
                yield f"infra/monitoring: the program does not export `{name}`"
                continue
            for label in sorted(labels - series[name] - TARGET_LABELS):
                yield f"infra/monitoring: `{name}` has no label `{label}`"
