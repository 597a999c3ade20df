"""A frozen broker loses its locks and recovers when it resumes. A PostgreSQL pause is not mistaken for a freeze."""

import time

import pytest

import crs2client as crs2
from deployment import freeze, thaw
from harness import SLOWNESS, SqlSession, dsn_with, sql, wait_for_database, wait_until

pytestmark = pytest.mark.slow

TERMINATED = "terminated the session of a frozen or disconnected broker"


def count(dsn, condition):
    return int(
        sql(dsn, f"SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND {condition}")[0][0]
    )


@pytest.mark.parametrize("same_role", [True, False])
def test_a_broker_frozen_in_the_middle_of_a_transaction_loses_all_its_locks(database, start_broker, same_role):
    role = f"frozen_{same_role}".lower()
    other_role = role if same_role else "reaper"
    sql(database, f"CREATE ROLE {role} LOGIN IN ROLE pgcursus_broker")
    if not same_role:
        sql(database, "CREATE ROLE reaper LOGIN IN ROLE pgcursus_broker, pg_read_all_stats, pg_signal_backend")
    frozen = start_broker(dsn_with(database, user=role), broker_id="a", tail_cache_bytes=0)
    wait_until(lambda: frozen.metric("pgcursus_housekeeping_active") == 1, what="the housekeeping lock")
    with frozen.client(timeout=60 * SLOWNESS) as producer, frozen.client() as consumer:
        producer.call("CREATE", topic="t", partitions=2)
        producer.publish("t", b"x" * (16 << 20), 1, acks="all")
        with SqlSession(database) as blocker:
            # More than the sockets hold, in both directions, so that neither transfer can finish.
            blocker.run("BEGIN; LOCK TABLE pgcursus_internal.record_batches")
            batch = crs2.Batch("t", 0, records=[crs2.Record(b"y" * (1 << 20))] * 24)
            producer.send_payload("PUBLISH", crs2.encode_batch(batch))
            consumer.send("CONSUME", dict(topic="t", partition=1, offset=0, member="m"))
            wait_until(
                lambda: count(
                    database, "wait_event_type = 'Lock' AND query ~ 'pgcursus_internal.(append|fetch_batches)[(]'"
                )
                == 2,
                what="a blocked append and fetch",
            )
            freeze(frozen)
        try:
            wait_until(
                lambda: count(database, "state = 'active' AND wait_event IN ('ClientRead', 'ClientWrite')") == 2,
                what="backends that wait for the broker",
            )
            pids = sql(database, f"SELECT string_agg(pid::text, ',') FROM pg_stat_activity WHERE usename = '{role}'")[
                0
            ][0]
            successor = start_broker(dsn_with(database, user=other_role), broker_id="a")
            wait_until(lambda: not sql(database, f"SELECT 1 FROM pg_locks WHERE pid IN ({pids})"), what="the release")
            with successor.client() as client:
                assert client.publish("t", "next", acks="all")["last_offset"] == 0
            terminated = {event["pid"] for event in successor.events() if event["message"] == TERMINATED}
            assert terminated and terminated <= set(pids.split(","))
        finally:
            thaw(frozen)
        with pytest.raises(crs2.BrokerError) as caught:
            producer.response()
        assert caught.value.retryable
        wait_for_database(frozen)
        assert producer.publish("t", "thawed", acks="all")["last_offset"] == 1


def test_a_frozen_migrator_loses_its_locks_and_starts_over(database, start_broker):
    sql(database, "DELETE FROM pgcursus_internal.schema_files")
    with SqlSession(database) as blocker:
        blocker.run("BEGIN; LOCK TABLE pgcursus_internal.schema_files IN SHARE MODE")
        frozen = start_broker(database, wait=False)
        wait_until(
            lambda: "is blocked by another transaction" in frozen.log_text(), what="a migration that has the lock"
        )
        freeze(frozen)
    try:
        start_broker(database)
    finally:
        thaw(frozen)
    frozen.wait_ready()


def test_brokers_do_not_terminate_each_other_after_postgresql_was_paused(make_cluster, start_broker):
    cluster = make_cluster()
    dsn = cluster.create_database()
    brokers = [start_broker(dsn) for _ in range(2)]
    checks = (
        "SELECT max(query_start) FROM pg_stat_activity WHERE query ~ 'find_lock_holders' AND pid <> pg_backend_pid()"
    )
    cluster.freeze()
    try:
        time.sleep(11)  # longer than the limit for a silent broker
    finally:
        cluster.thaw()
    wait_for_database(*brokers)
    for _ in range(3):
        last = sql(dsn, checks)
        wait_until(lambda: sql(dsn, checks) > last, every=0.3, what="the next check")
    assert not any(TERMINATED in broker.log_text() for broker in brokers)
