"""The application in examples/cursus, its README, and the section "Cursus's SDKs" of the guide to CRS2."""

import contextlib
import os
import re
import shlex
import subprocess
import sys

import pytest

from balanced_brokers import port_of
from cursus_sdk import EXAMPLE, Adapter
from deployment import BEHIND_HAPROXY, HAProxy, Process
from harness import BUILD, ROOT, SLOWNESS, free_port, sql, wait_until

pytestmark = pytest.mark.slow

TIMEOUT = 180 * SLOWNESS  # seconds
APP = [sys.executable, EXAMPLE / "app.py"]

# Holds every insert into a table until nextval('gate'). A sequence is visible at any isolation level.
GATE = """
CREATE SEQUENCE public.gate;
CREATE FUNCTION public.wait_at_gate() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER AS $$
BEGIN
  WHILE NOT (SELECT is_called FROM public.gate) LOOP
    PERFORM pg_sleep(0.05);
  END LOOP;
  RETURN NEW;
END $$;
CREATE TRIGGER gate BEFORE INSERT ON pgcursus_internal.{table} FOR EACH ROW EXECUTE FUNCTION public.wait_at_gate();
"""
# A broker's sessions can sleep for other reasons, but only a writer reads the sequence.
AT_GATE = """SELECT application_name FROM pg_stat_activity JOIN pg_locks USING (pid)
              WHERE datname = current_database() AND relation = 'public.gate'::regclass"""


@pytest.mark.parametrize("table", ["record_batches_1", "offset_commits", "transaction_partitions"])
def test_the_example_survives_a_broker_that_is_killed_during_a_write(start_broker, database, tmp_path, table):
    sql(database, GATE.format(table=table))
    # The session timeout removes a member whose JOIN_GROUP response was lost.
    settings = BEHIND_HAPROXY | {"consumer_session_timeout_ms": 30000}
    brokers = {f"pgcursus {name}": start_broker(database, broker_id=name, **settings) for name in ("one", "two")}
    ports = [(port_of(broker.listen), port_of(broker.http)) for broker in brokers.values()]
    with (
        HAProxy(ports, tmp_path, balance="roundrobin") as haproxy,
        Adapter(haproxy.address, tmp_path) as adapter,
        Process([*APP, adapter.address], tmp_path / "app.log") as app,
    ):
        writers = wait_until(lambda: app.check() or sql(database, AT_GATE), TIMEOUT, 0.1, "a write in progress")
        brokers[writers[0][0]].kill()
        wait_until(lambda: "lost the broker during a request" in adapter.log_text(), what="an interrupted request")
        sql(database, "SELECT nextval('public.gate')")
        assert app.process.wait(TIMEOUT) == 0, app.log_text()

    records = "SELECT topic, count(*), count(DISTINCT payload) FROM pgcursus.records GROUP BY 1 ORDER BY 1"
    assert sql(database, records) == [
        ["shop-history", "3", "3"],
        ["shop-invoices", "20", "20"],
        ["shop-orders", "20", "20"],
    ]
    states = "SELECT DISTINCT transaction_state FROM pgcursus.raw_records WHERE payload_text LIKE '9 € for order %'"
    assert sql(database, states) == [["committed"]]
    offsets = 'SELECT "group", sum(committed) FROM pgcursus.group_lag GROUP BY 1 ORDER BY 1'
    assert sql(database, offsets) == [["shop-billing", "20"], ["shop-mail", "20"]]
    assert not any("Wire v1" in broker.log_text() for broker in brokers.values()), "the SDK has bypassed the adapter"


def test_the_example_fails_without_the_adapter(broker):
    done = subprocess.run([*APP, broker.listen], capture_output=True, text=True, timeout=TIMEOUT)
    assert done.returncode == 1 and "Wire v1" in done.stderr and done.stdout == ""


@pytest.mark.parametrize("page", ["examples/cursus/README.md", "docs/guides/crs2.md"])
def test_the_documented_commands_print_the_documented_output(broker, tmp_path, page):
    (tmp_path / "build").symlink_to(BUILD)
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    addresses = {"127.0.0.1:9000": broker.listen, "9010": str(free_port())}
    text = (ROOT / page).read_text().rpartition("## The Wire v1 adapter")[2].partition("## Write your own client")[0]
    text = re.sub("|".join(addresses), lambda found: addresses[found[0]], text)
    blocks = re.findall(r"(?ms)^```(\w+)\n(.*?)^```(?:\n```text\n(.*?)^```)?", text)
    assert any(shown for _, _, shown in blocks)

    interpreters = {"sh": ["sh", "-ec"], "python": [sys.executable, "-c"]}
    terminal = {"cwd": tmp_path, "env": os.environ | {"PGCURSUS_BROKER": broker.listen}}
    with contextlib.ExitStack() as background:
        for language, code, shown in blocks:
            if "adapter.py" in code:
                adapter = background.enter_context(Process(shlex.split(code), tmp_path / "adapter.log", **terminal))
                wait_until(lambda: "listening" in adapter.log_text(), TIMEOUT, what="the adapter")
            else:
                command = [*interpreters[language], code]
                assert subprocess.check_output(command, text=True, timeout=TIMEOUT, **terminal) == shown
