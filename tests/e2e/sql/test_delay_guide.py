"""Runs the examples of docs/guides/delayed-delivery.md verbatim."""

import os
import re
import subprocess

import pytest

from harness import CLI, ROOT, sql

pytestmark = pytest.mark.slow


def test_the_examples_work(database, start_broker):
    dsn, broker = database, start_broker(database)
    results = []
    guide = (ROOT / "docs/guides/delayed-delivery.md").read_text()
    for language, code in re.findall(r"(?ms)^```(\w+)\n(.*?)^```", guide):
        if language == "sql":
            results.append(sql(dsn, code))
        else:
            environment = os.environ | {"PGCURSUS_BROKER": broker.listen}
            subprocess.run(["sh", "-ec", code.replace("build/pgcursus", str(CLI))], env=environment, check=True)
    assert results[0][1:] == [["cart 7", "1 day"]]
    assert results[1] == [["t"]]
    assert [sql(dsn, "SELECT body FROM next_mail()") for _ in range(2)] == [[["password reset"]], [["newsletter"]]]
