"""A server function or view that is missing or denied costs one finding of `pgcursus doctor`, and no report."""

import json

import pytest

import cli_command
import server_functions
import tiering
from api_client import Api
from harness import sql, wait_until
from server_functions import denied

pytestmark = pytest.mark.gate


def findings(broker):
    """Omits shared_roles, which depends on the other databases of the cluster."""
    output = cli_command.run(broker, "doctor", "--json", "--ignore", "shared_roles")[1]
    return [json.loads(line) for line in output.splitlines()]


def slow(*values):
    return pytest.param(*values, marks=pytest.mark.slow)


@pytest.mark.parametrize(
    "target, check",
    [
        ("FUNCTION pg_current_wal_lsn()", "timeline_unknown"),
        slow("FUNCTION pg_walfile_name(pg_lsn)", "timeline_unknown"),
        slow("FUNCTION pg_control_system()", "timeline_unknown"),
        slow("FUNCTION pg_get_replication_slots()", "slots_unknown"),
        slow("FUNCTION pg_stat_get_wal_senders()", "standbys_unknown"),
        slow("TABLE pg_stat_replication", "standbys_unknown"),
        slow("TABLE pg_stat_user_tables", "bloat_unknown"),
        slow("FUNCTION pg_database_size(name)", "size_unknown"),
        slow("TABLE pg_prepared_xacts", "incomplete"),
        slow("TABLE pg_shdepend", "incomplete"),
        slow("TABLE pg_roles", "incomplete"),
    ],
)
def test_a_denied_function_or_view_costs_one_finding(broker, target, check):
    wait_until(lambda: Api(broker).get("/blockers")["leader"], what="the housekeeping leader")
    before = findings(broker)
    with denied(broker.dsn, target):
        after = findings(broker)
        assert cli_command.run(broker, "cluster")[0] == 0
        assert Api(broker).get("/blockers")["leader"]
    [new] = [finding for finding in after if finding not in before]
    assert new["check"] == check and "permission denied" in new["message"]
    assert [finding for finding in after if finding != new] == before


@pytest.mark.parametrize(
    "kind, name",
    [
        ("FUNCTION", "pgcursus_internal.check_server_settings"),
        ("FUNCTION", "pgcursus_internal.required_standbys"),
        ("FUNCTION", "pgcursus_internal.truncation_blockers"),
        ("FUNCTION", "pgcursus_internal.cluster_state"),
        ("VIEW", "pgcursus.connectors"),
    ],
)
def test_a_check_that_fails_does_not_affect_the_others(broker, kind, name):
    schema, short_name = name.split(".")
    sql(broker.dsn, f"ALTER {kind} {name} RENAME TO hidden")
    try:
        found = {finding["check"]: finding for finding in findings(broker)}
    finally:
        sql(broker.dsn, f"ALTER {kind} {schema}.hidden RENAME TO {short_name}")
    assert short_name in found["incomplete"]["message"] and found["incomplete"]["severity"] == "error"
    assert found.keys() & {"fsync", "no_synchronous_standby"} and "no_storage_limit" in found


def test_a_broker_without_the_servers_identity_says_so_and_relays_records(start_broker, database):
    server_functions.make_fail(database, "pg_control_system", "not on this service")
    broker = start_broker(database)
    [event] = [event for event in broker.events() if "former primary" in str(event)]
    assert event["level"] == "warn" and "not on this service" in event["reason"]
    sql(database, "SELECT pgcursus.create_topic('t', 1); SELECT pgcursus.publish('t', 'k', '7')")
    wait_until(lambda: tiering.values(broker) == [7], what="the relayed record")


@pytest.mark.slow
def test_remote_storage_is_only_read_without_the_servers_identity(start_broker, database, bucket):
    broker = start_broker(database, **bucket.settings | tiering.PROMPT)
    tiering.create_topic(database, "t")
    tiering.fill(database, "t", 100)
    tiering.wait_offloaded(database, "t")
    keys = tiering.object_keys(database)
    with denied(database, "FUNCTION pg_control_system()"):
        tiering.fill(database, "t", 100)
        wait_until(lambda: "permission denied for function pg_control_system" in broker.log_text(), what="a warning")
        assert {"timeline_unknown", "remote_storage_access"} <= {finding["check"] for finding in findings(broker)}
        assert tiering.values(broker) == list(range(200))
        assert tiering.object_keys(database) == keys and tiering.offsets_of(database, "t").local_start == 100
    tiering.wait_offloaded(database, "t")


@pytest.mark.slow
def test_a_failover_is_followed_without_the_wal_position(pair, start_broker):
    dsn = pair.create_database()
    server_functions.make_fail(dsn, "pg_current_wal_lsn", server_functions.WAL_LEVEL)
    broker = start_broker(dsn, read_from_standbys=True)
    tiering.create_topic(dsn, "t", configs={})
    tiering.fill(dsn, "t", 100)
    assert tiering.values(broker) == list(range(100))
    pair.fail_over("refusing")
    tiering.fill(dsn, "t", 100)
    wait_until(lambda: cli_command.run(broker, "cluster")[0] == 0, what="the new primary")
    assert tiering.values(broker) == list(range(200))
