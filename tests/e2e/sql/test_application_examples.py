"""Runs the examples for testing in docs/guides/frameworks.md, and checks that it quotes them faithfully."""

import os
import re
import shutil

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from harness import BUILD, ROOT, sql
from programs import output_of

EXAMPLES = ROOT / "examples"
SCHEMA = BUILD / "pgcursus.sql"
GUIDE = (ROOT / "docs/guides/frameworks.md").read_text().partition("\n## Test in CI without a broker\n")[2]


def test_the_guide_quotes_the_example_files():
    quoted = re.findall(r"\]\(\.\./\.\./(examples/\S+)\):\n\n```\w+\n(.*?)^```", GUIDE, re.MULTILINE | re.DOTALL)
    assert len(quoted) == len(re.findall(r"(?m)^```(python|js)$", GUIDE)) > 0
    for path, code in quoted:
        assert code in (ROOT / path).read_text(), path


@pytest.fixture(scope="module")
def developer(cluster):
    """The environment of a user who may create databases, but no roles, on a server that is not in UTC."""
    sql(cluster.dsn, "CREATE ROLE developer LOGIN CREATEDB; ALTER ROLE developer SET TimeZone = 'Asia/Tokyo'")
    server = conninfo_to_dict(cluster.dsn)
    return os.environ | {"PGHOST": server["host"], "PGPORT": server.get("port", "5432"), "PGUSER": "developer"}


@pytest.mark.slow
def test_the_sql_in_the_guide_returns_the_documented_results(empty_database):
    with psycopg.connect(empty_database, autocommit=True) as db:
        db.execute(SCHEMA.read_text())
        lines = "".join(re.findall(r"(?ms)^```sql\n(.*?)^```", GUIDE)).splitlines()
        assert any("-- " in line for line in lines)
        for statement, _, shown in (line.partition("-- ") for line in lines):
            cursor = db.execute(statement)
            if shown:
                assert (", ".join(str(value) for row in cursor for value in row) or "no rows") == shown, statement


@pytest.mark.slow
def test_the_node_example_passes_in_a_new_and_in_a_reused_database(cluster, developer, tmp_path):
    project = shutil.copytree(EXAMPLES / "testing/node", tmp_path / "project")
    shutil.copy(SCHEMA, project)
    output_of("npm", "ci", "--ignore-scripts", "--no-audit", "--prefer-offline", cwd=project, env=developer)
    sql(cluster.dsn, "CREATE DATABASE node_test OWNER developer")
    for _ in range(2):
        environment = developer | {"PGDATABASE": "node_test"}
        output = output_of("node", "--test-reporter=tap", "orders.test.js", cwd=project, env=environment)
        assert "# pass 2\n" in output
