"""Runs every request of rights_cases.py while each of its allocations fails in turn; see fuzz/failing_arena.c."""

import itertools

import psycopg
import pytest

import crs2client
import harness
from credentials import credential
from rights_cases import CASES
from rights_clients import PASSWORD, send
from rights_world import Administrator, World

FAILURES = 'pgcursus_request_memory_failures_total{limit="request"}'
SETTINGS = dict(enable_sasl=True, group_initial_rebalance_delay_ms=0, consumer_heartbeat_check_ms=600000)


@pytest.mark.slow
@pytest.mark.parametrize("protocol", sorted({case.protocol for case in CASES} - {"status"}))
def test_a_request_fails_cleanly_whichever_allocation_fails(database, start_broker, monkeypatch, protocol):
    monkeypatch.setattr(harness, "BROKER", harness.BUILD / "pgcursusd-failing")
    with psycopg.connect(database, autocommit=True) as connection:
        for name in ("root", "unlucky"):
            connection.execute("SELECT pgcursus.set_user(%s, '{*}', %s, NULL)", [name, credential(PASSWORD)])
    broker = start_broker(database, **SETTINGS)
    failures, served, numbers = 0, [], itertools.count()
    with Administrator(broker) as root:
        for case in (case for case in CASES if case.protocol == protocol):
            while True:
                world = World(next(numbers))  # a failed request may have made its change
                world.root = root
                fields, _ = world.render(case.fields), world.render(list(case.uses))
                print(case.name)  # identifies the request if the broker crashes
                try:
                    errors = send(broker, "unlucky", protocol, case.name, fields).errors
                except crs2client.Closed:  # the request could not be decoded
                    errors = {"closed"}
                before, failures = failures, harness.metric_of(broker, FAILURES) or 0
                if failures == before:
                    break
                if not errors:
                    served.append(case.name)
    assert failures > 0 and served == []
