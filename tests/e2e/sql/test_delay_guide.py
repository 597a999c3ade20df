"""Runs the examples of docs/guides/delayed-delivery.md verbatim, with a real pg_cron."""

import os
import re
import subprocess

import pytest

from harness import CLI, ROOT, SLOWNESS, sql, wait_until

pytestmark = pytest.mark.slow


def test_the_examples_work(make_cluster, start_broker):
    cluster = make_cluster()
    dsn = cluster.dsn
    if not sql(dsn, "SELECT 1 FROM pg_available_extensions WHERE name = 'pg_cron'"):
        pytest.skip("pg_cron is not installed for this version of PostgreSQL")
    [[database]] = sql(dsn, "SELECT current_database()")
    with open(cluster.directory / "data" / "postgresql.auto.conf", "a") as settings:
        print(f"shared_preload_libraries = pg_cron\ncron.database_name = '{database}'", file=settings)
        print("cron.use_background_workers = on", file=settings)
    cluster.stop()
    cluster.start()
    broker = start_broker(dsn)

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

    # pg_cron runs the job once when PostgreSQL starts, and an operator runs it again.
    [[command]] = sql(dsn, "UPDATE cron.job SET schedule = '@reboot' RETURNING replace(command, E'\\n', ' ')")
    cluster.stop()
    cluster.start()
    reports = "SELECT count(*) FROM pgcursus.records WHERE topic = 'reminders' AND payload = 'report'"
    wait_until(lambda: sql(dsn, reports) == [["1"]], within=30 * SLOWNESS, every=0.3, what="the scheduled record")
    sql(dsn, command + "; SELECT pgcursus.publish('reminders', payload => 'last')")
    wait_until(lambda: sql(dsn, reports.replace("'report'", "'last'")) == [["1"]], what="the relay")
    periods = sql(dsn, "SELECT count(*) FROM pgcursus_internal.published_keys")
    assert sql(dsn, reports) == periods  # two if the hour has changed meanwhile
