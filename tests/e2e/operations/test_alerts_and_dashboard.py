"""The text of the alert rules and the dashboard. tests/platforms/test_monitoring.py runs them on Prometheus."""

import re

import pytest

from harness import ROOT
from monitoring import DASHBOARD, GUIDE, LABEL, QUERIES, RULES

pytestmark = pytest.mark.gate

AGGREGATION = r"\b(?:sum|min|max|avg|group|count|count_values|stddev|stdvar|topk|bottomk|quantile)"


def mixes_installations(expression):
    """Whether an aggregation or a join does not keep the label."""
    clauses = re.findall(r"\b(by|on|without|ignoring)\s*\(([^)]*)\)", expression)
    is_dropped = any((LABEL in labels) != (keyword in ("by", "on")) for keyword, labels in clauses)
    return is_dropped or bool(re.search(rf"{AGGREGATION}\s*\(|\b(scalar|vector)\(", expression))


def test_every_alert_is_documented():
    assert RULES and [rule["alert"] for rule in RULES if f"| {rule['alert']} |" not in GUIDE] == []


def test_every_aggregation_and_join_of_an_alert_keeps_the_installation():
    assert [rule["alert"] for rule in RULES if mixes_installations(rule["expr"])] == []


def test_queries_in_the_guides_keep_the_installation():
    lines = [line for page in (ROOT / "docs").rglob("*.md") for line in page.read_text().splitlines()]
    queries = [line for line in lines if re.search(rf"{AGGREGATION}( by)? ?\(.*\bpgcursus_\w+(\{{.*\}})?\[\d", line)]
    assert queries and [query for query in queries if mixes_installations(query)] == []


def test_every_selector_of_the_dashboard_has_one_installation():
    variables = {each["name"]: each for each in DASHBOARD["templating"]["list"]}
    assert not variables["installation"]["multi"] and not variables["installation"]["includeAll"]
    unfiltered = rf'\b(?!{LABEL})(?:pgcursus_\w+|process_\w+|up)\b(?!\{{{LABEL}="\$installation")'
    queries = [*QUERIES.values(), variables["instance"]["query"]]
    assert [query for query in queries if re.search(unfiltered, query)] == []
