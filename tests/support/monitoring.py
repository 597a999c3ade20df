"""The alert rules and the dashboard in deploy/."""

import json

import yaml

from harness import ROOT

LABEL = "pgcursus_installation"
ALERTS = ROOT / "deploy/prometheus/alerts.yaml"
ALERT_TESTS = ROOT / "deploy/prometheus/alerts_test.yaml"
DASHBOARD = json.loads((ROOT / "deploy/grafana/pgcursus.json").read_text())
GUIDE = (ROOT / "docs/operations/monitoring.md").read_text()

RULES = [rule for group in yaml.safe_load(ALERTS.read_text())["groups"] for rule in group["rules"]]
# A collapsed row contains its panels.
PANELS = [panel for each in DASHBOARD["panels"] for panel in (each, *each.get("panels", [])) if panel["type"] != "row"]
# By the panel's title and the series' legend.
QUERIES = {(panel["title"], each["legendFormat"]): each["expr"] for panel in PANELS for each in panel["targets"]}
assert len(QUERIES) == sum(len(panel["targets"]) for panel in PANELS), "two queries have the same title and legend"
