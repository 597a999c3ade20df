"""The space that an old snapshot has cost returns with the command that `pgcursus doctor` gives."""

import concurrent.futures
import json
import re
import threading

import psycopg
import pytest

import cli_command
from harness import SqlSession, sql, wait_until

pytestmark = pytest.mark.gate

BLOATED = ["outbox_records", "queue_deliveries"]
LARGE_JOBS = 5500  # of 16 kB, whose copies in windows exceed the doctor's minimum
FULL_DISK_TABLES = "cleaner_states deferred_notifications job_state_cleanups removed_logs retention_schedule".split()


def commands(broker):
    """Returns the doctor's command for each oversized table."""
    findings = [json.loads(line) for line in cli_command.run(broker, "doctor", "--json")[1].splitlines()]
    assert "incomplete" not in [finding["check"] for finding in findings]
    oversized = [finding for finding in findings if finding["check"] == "table_oversized"]
    return {each["message"].split()[1]: re.search(r"BEGIN;.*", each["advice"]).group() for each in oversized}


def file_bytes(dsn, table):
    return int(sql(dsn, f"SELECT pg_total_relation_size('pgcursus_internal.{table}')")[0][0])


def work(dsn, stop, processed):
    """Takes and acknowledges jobs, and appends their IDs to `processed`."""
    with psycopg.connect(dsn, autocommit=True) as session:
        while not stop.is_set():
            jobs = session.execute("SELECT id, receipt FROM pgcursus.take('workers', 'jobs', 4, '1 hour')").fetchall()
            for job_id, receipt in jobs:
                assert session.execute("SELECT pgcursus.acknowledge(%s)", [receipt]).fetchone() == (1,)
                processed.append(job_id)
            stop.wait(0 if jobs else 0.02)


def publish(dsn, stop, published):
    with psycopg.connect(dsn, autocommit=True) as session:
        while not stop.wait(0.005):
            published += session.execute("SELECT pgcursus.publish('jobs', payload => 'small'::text)").fetchone()


def bloat(dsn):
    """Runs large jobs beside a snapshot. Returns the receipt of the last, whose row stays at the end of its table."""
    with SqlSession(dsn) as snapshot, psycopg.connect(dsn, autocommit=True) as session:
        snapshot.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        session.execute(
            """SELECT count(pgcursus.publish('jobs', payload => p.payload))
                 FROM (SELECT string_agg(sha256(int4send(n)), '') FROM generate_series(1, 500) n) p (payload),
                      generate_series(1, %s)""",
            [LARGE_JOBS],
        )
        wait_until(lambda: sql(dsn, "SELECT count(*) FROM pgcursus_internal.outbox_records") == [["0"]], every=0.2)
        receipts = []
        while len(receipts) < LARGE_JOBS:
            jobs = session.execute("SELECT receipt FROM pgcursus.take('workers', 'jobs', 8, '1 hour')")
            receipts += [receipt for (receipt,) in jobs]
        session.execute("SELECT pgcursus.acknowledge(VARIADIC %s::text[])", [receipts[:-1]])
    return receipts[-1]


def succeeds(dsn, command):
    try:
        sql(dsn, command)
        return True
    except RuntimeError as error:
        assert "timeout" in str(error)
        return False


@pytest.mark.slow
def test_bloated_tables_shrink_beside_a_busy_worker(make_cluster, start_broker):
    dsn = make_cluster(autovacuum="off").create_database()
    broker = start_broker(dsn)
    sql(dsn, "SELECT pgcursus.create_topic('jobs', 1); SELECT pgcursus.configure_queue('workers', topic => 'jobs')")
    running = bloat(dsn)
    # Smaller jobs would be in the tables themselves, which unlike their TOAST tables are never truncated.
    sql(dsn, "".join(f"VACUUM (TRUNCATE false) pgcursus_internal.{table};" for table in BLOATED))
    advised = commands(broker)
    assert sorted(advised) == BLOATED, [file_bytes(dsn, table) for table in BLOATED]

    stop, published, processed = threading.Event(), [], []
    with concurrent.futures.ThreadPoolExecutor() as pool:
        clients = [pool.submit(publish, dsn, stop, published), pool.submit(work, dsn, stop, processed)]
        try:
            for command in advised.values():
                count = len(processed)
                wait_until(lambda: len(processed) > count + 20)
                wait_until(lambda: succeeds(dsn, f"SET ROLE pgcursus_owner; {command}"))
            count = len(published)
            wait_until(lambda: len(published) > count + 20)
        finally:
            stop.set()
        for client in clients:
            client.result()
        stop.clear()
        worker = pool.submit(work, dsn, stop, processed)
        try:
            wait_until(lambda: len(processed) >= len(published) or worker.done())
        finally:
            stop.set()
        worker.result()

    assert sorted(processed) == published
    assert sql(dsn, f"SELECT pgcursus.acknowledge('{running}')") == [["1"]]
    assert [table for table in BLOATED if file_bytes(dsn, table) > 4 << 20] == []
    assert commands(broker) == {}


def test_the_command_gives_way_to_a_transaction_and_keeps_the_rows_of_a_snapshot(database):
    shrink = "SELECT pgcursus_internal.shrink_table('outbox_records')"
    sql(database, "SELECT pgcursus.create_topic('jobs', 1); SELECT pgcursus.publish('jobs', payload => 'kept'::text)")
    with SqlSession(database) as publisher:
        publisher.run("BEGIN; SELECT pgcursus.publish('jobs', payload => 'open'::text)")
        with pytest.raises(RuntimeError, match="lock timeout"):
            sql(database, shrink)
    with SqlSession(database) as snapshot:
        snapshot.run("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1")
        sql(database, f"DELETE FROM pgcursus_internal.outbox_records; {shrink}")
        assert snapshot.run("SELECT pgcursus.text_of(payload) FROM pgcursus_internal.outbox_records") == ["kept"]


def test_every_table_can_be_shrunk_and_keeps_the_page_for_a_full_disk(database):
    internal = "SET search_path = pgcursus_internal;"
    sql(database, f"{internal} SET ROLE pgcursus_owner; SELECT shrink_table(name) FROM shrinkable_tables()")
    with_pages = sql(database, f"{internal} SELECT name FROM shrinkable_tables() WHERE pg_relation_size(relation) > 0")
    assert set(FULL_DISK_TABLES) <= {name for [name] in with_pages}
    assert sql(database, "SELECT indexrelid::regclass FROM pg_index WHERE indisclustered") == []
    with pytest.raises(RuntimeError, match="cannot be shrunk"):
        sql(database, f"{internal} SELECT shrink_table('record_batches_1')")
