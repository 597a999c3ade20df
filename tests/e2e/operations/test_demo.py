"""`make demo` (tools/demo)."""

import signal
import subprocess

import pytest

from harness import ROOT, SLOWNESS, die_with_parent, free_port, sql, wait_until

pytestmark = pytest.mark.slow

DEMO = ROOT / "tools/demo"


def run_once(*options):
    return subprocess.run([DEMO, "--once", *options], capture_output=True, text=True, timeout=60 * SLOWNESS)


def test_the_demo_fills_the_broker_can_run_twice_and_stops_cleanly(start_broker, database):
    broker = start_broker(database)
    options = ["--broker", broker.listen, "--http", broker.http, "--database", database]

    def holds(condition):
        return sql(database, f"SET search_path = pgcursus; SELECT {condition}") == [["t"]]

    done = run_once(*options)
    assert done.returncode == 0 and not done.stderr, done.stderr
    for topic in ("shop.orders", "shop.payments", "shop.shipments"):
        assert holds(f"bool_and(decode_payload(payload) IS NOT NULL) FROM records WHERE topic = '{topic}'"), topic
    for condition in (
        "count(*) > 0 FROM records WHERE topic = 'shop.carts' AND payload IS NULL",
        "sum(lag) > 1000 FROM group_lag WHERE \"group\" = 'shop-analytics'",
        "sum(waiting) > 0 AND sum(delayed) > 0 FROM queues",
        "count(DISTINCT error) = 2 FROM dead_letters",
        "count(*) = 2 AND count(error) = 0 FROM schedules",
        "count(*) = 3 FROM jobs WHERE state = 'scheduled'",
        "count(DISTINCT bucket) = 2 FROM kv",
        "count(*) = 2 FROM objects",
        "count(*) > 0 FROM shop_demo.ratings",  # through both connectors
    ):
        wait_until(lambda: holds(condition), every=0.2, what=condition)

    with subprocess.Popen([DEMO, *options], stdout=subprocess.PIPE, text=True, preexec_fn=die_with_parent) as demo:
        try:
            assert "The shop is open" in demo.stdout.readline()
            assert holds("sum(members) = 4 FROM groups WHERE \"group\" ~ 'billing|warehouse|analytics'")
        finally:
            demo.send_signal(signal.SIGINT)
    assert demo.returncode == 0
    assert holds("sum(members) = 0 FROM groups WHERE \"group\" ~ 'billing|warehouse|analytics'")
    assert holds("sum(taken) = 0 FROM queues")


def test_the_demo_leaves_the_database_of_another_cluster_alone(database, broker):
    done = run_once("--broker", broker.listen, "--http", broker.http, "--database", database)
    assert done.returncode == 1 and "not the database of this broker" in done.stderr


def test_the_demo_says_how_to_start_a_broker():
    done = run_once("--http", f"127.0.0.1:{free_port()}")
    assert done.returncode == 1 and "make run" in done.stderr and "Traceback" not in done.stderr
