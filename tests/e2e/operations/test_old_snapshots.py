"""`pgcursus doctor`, the management API and the metrics name the holder of an old snapshot."""

import json
import re
import urllib.request

import pytest

import cli_command
from api_client import Api
from deployment import Standby
from harness import SqlSession, dsn_with, run_transactions, sql, wait_until

pytestmark = pytest.mark.gate

TAKE_SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1"
WRITE = "BEGIN; SELECT pg_current_xact_id()"


def findings(broker):
    output = cli_command.run(broker, "doctor", "--json")[1]
    found = [json.loads(line) for line in output.splitlines()]
    assert "incomplete" not in [finding["check"] for finding in found]
    return [finding for finding in found if finding["check"] == "old_snapshot"]


def follow(dsn, finding):
    sql(dsn, re.search(r"(SELECT|ROLLBACK) .*;", finding["advice"]).group())


def holders(dsn):
    """All holders, also the young ones, as (kind, message)."""
    return sql(dsn, "SET search_path = pgcursus_internal; SELECT kind, message FROM snapshot_holders()")


def old_snapshot_series(broker):
    with urllib.request.urlopen(f"http://{broker.http}/metrics") as response:
        return re.findall(r"^pgcursus_old_snapshot\b.*", response.read().decode(), re.M)


def test_a_snapshot_is_old_after_an_hour_unless_the_database_is_idle(make_cluster, start_broker):
    cluster = make_cluster(movable_clock=True)
    dsn = cluster.create_database()
    with SqlSession(dsn_with(dsn, application_name="pg_dump")) as backup, SqlSession(dsn) as report:
        [pid] = backup.run("SELECT pg_backend_pid()")
        backup.run(TAKE_SNAPSHOT)
        cluster.clock.advance(2 * 3600)
        broker = start_broker(dsn)
        assert findings(broker) == []

        report.run(TAKE_SNAPSHOT)
        run_transactions(dsn, 100_000)
        [finding, younger] = findings(broker)
        assert (finding["severity"], younger["severity"]) == ("warning", "notice")
        assert re.match(
            rf"The session with pid {pid} \(postgres, pg_dump\), which is idle in transaction,"
            r" has kept dead rows for 12\d minutes and 10\d{4} transactions\.",
            finding["message"],
        )
        series = wait_until(lambda: old_snapshot_series(broker), every=0.5)
        assert series == ['pgcursus_old_snapshot{kind="session",name="postgres"} 1']
        assert broker.metric("pgcursus_oldest_snapshot_transactions") >= 100_000

        follow(dsn, finding)
        follow(dsn, younger)
        wait_until(lambda: findings(broker) == [], every=0.5)


def test_another_database_counts_only_with_a_transaction_that_has_written(make_cluster):
    cluster = make_cluster(autovacuum="off")
    dsn = cluster.create_database()
    with SqlSession(cluster.dsn) as reader, SqlSession(cluster.dsn) as writer, SqlSession(dsn) as bystander:
        reader.run(TAKE_SNAPSHOT)
        run_transactions(dsn, 10)
        assert holders(dsn) == []

        [pid] = writer.run("SELECT pg_backend_pid()")
        writer.run(WRITE)
        run_transactions(dsn, 10)
        bystander.run(TAKE_SNAPSHOT)  # its xmin is the writer's ID
        [(kind, message)] = holders(dsn)
        assert kind == "session" and f"pid {pid} (postgres, psql) in database pgcursus" in message

        bystander.run("SELECT pg_current_xact_id()")
        [_, (_, message)] = holders(dsn)
        assert message.endswith(" and 1 transactions.")


@pytest.mark.slow
def test_every_kind_of_holder_is_named_without_pg_read_all_stats(make_cluster, start_broker):
    cluster = make_cluster(max_prepared_transactions=1, autovacuum="off")
    dsn = cluster.create_database()
    sql(dsn, "SELECT pg_create_physical_replication_slot('reports')")
    with_slot = Standby(cluster.directory.with_name("with_slot"), cluster, "with_slot")
    without_slot = Standby(cluster.directory.with_name("without_slot"), cluster, "without_slot")
    sql(with_slot.dsn, "ALTER SYSTEM SET primary_slot_name = 'reports'")
    for standby in with_slot, without_slot:
        sql(standby.dsn, "ALTER SYSTEM SET hot_standby_feedback = on; SELECT pg_reload_conf()")
    wait_until(lambda: sql(dsn, "SELECT count(xmin) FROM pg_replication_slots") == [["1"]])
    with_slot.stop()

    with SqlSession(without_slot.dsn) as query, SqlSession(dsn_with(dsn, application_name="pg_dump")) as backup:
        query.run(TAKE_SNAPSHOT)
        wait_until(lambda: sql(dsn, "SELECT count(backend_xmin) FROM pg_stat_replication") == [["1"]])
        backup.run(TAKE_SNAPSHOT)
        broker = start_broker(dsn)
        sql(dsn, "REVOKE pg_read_all_stats FROM pgcursus_owner")
        sql(dsn, WRITE + "; PREPARE TRANSACTION 'order ''17'''")
        run_transactions(dsn, 1_000_000)

        found = {finding["message"].partition(" has kept")[0]: finding for finding in findings(broker)}
        assert sorted(re.sub(r"pid \d+", "pid N", holder) for holder in found) == [
            "Replication slot reports",
            "The prepared transaction 'order ''17''' of role postgres in database e2e_1",
            "The session with pid N (postgres, pg_dump)",
            "The standby of the WAL sender with pid N (postgres, without_slot)",
        ]
        kinds = {holder["kind"] for holder in Api(broker).get("/blockers")["snapshots"]}
        assert kinds == {"session", "prepared_transaction", "standby", "slot"}
        assert len(wait_until(lambda: old_snapshot_series(broker), every=0.5)) == 1

        for holder, finding in found.items():
            if holder.startswith("The standby"):
                assert "hot_standby_feedback" in finding["advice"]
                query.run("COMMIT")
            else:
                follow(dsn, finding)
        wait_until(lambda: findings(broker) == [], every=0.5)
        wait_until(lambda: old_snapshot_series(broker) == [], every=0.5)
