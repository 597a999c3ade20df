"""Truncation of storage tables while a standby or an imported snapshot still needs their rows."""

import subprocess

import pytest

import harness
from harness import SqlSession, dsn_with, sql, wait_until

OLD_SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_export_snapshot()"
LOG = "(SELECT log_id FROM pgcursus_internal.topic_definition('kept'))"
# Each query returns 3 in a snapshot taken before the records are moved.
READERS = [
    "SELECT count(*) FROM pgcursus.read('kept', 0)",
    "SELECT count(*) FROM pgcursus.read_text('kept', 0)",
    "SELECT count(*) FROM pgcursus.read_json('kept', 0)",
    "SELECT count(*) FROM pgcursus.records('kept')",
    "SELECT count(*) FROM pgcursus.read_stream('kept', 'k')",
    "SELECT pgcursus.offset_at('kept', 0, 'infinity')",
    f"SELECT count(base_offset) FROM pgcursus_internal.fetch_batches({LOG}, 0, 0, 9, 999)",
    "SELECT count(*) FROM pgcursus.records",
    "SELECT max(version) FROM pgcursus.streams WHERE last_event_at IS NOT NULL",
    "SELECT end_offset FROM pgcursus.partitions",
    "SELECT records_upper_bound FROM pgcursus.topics",
    "SELECT lag FROM pgcursus.group_lag WHERE \"group\" = 'consumers'",
    "SELECT waiting FROM pgcursus.queues",
]


@pytest.fixture(scope="module")
def primary(make_shared_cluster):
    return make_shared_cluster()


@pytest.fixture(scope="module")
def standby(primary, scratch):
    directory = scratch / "rotation-standby"
    try:
        yield primary._call(
            "standby", directory, primary.directory, *primary.settings, "--conf", "wal_receiver_status_interval=1"
        )
    finally:
        primary._call("stop", directory, "--mode", "immediate")


def fill(dsn):
    """Stores three records in storage table 1 and closes it. Their move does not wait for older snapshots."""
    sql(
        dsn,
        (harness.ROOT / "tests" / "sql" / "helpers.sql").read_text()
        + """
        SELECT pg_temp.create_topic('kept', 1, _event_sourcing => true);
        SELECT FROM consume('consumers', 'kept', 0);
        SELECT FROM take('takers', 'kept', 1);
        SELECT append_stream('kept', 'k', n, 'e', 'x') FROM generate_series(1, 3) n;
        SELECT rotate_storage_table(0);
        SELECT begin_storage_step(1, 'moving');
        UPDATE storage_tables SET move_until = now() + '1 day' WHERE table_number = 1""",
    )
    return dsn


@pytest.fixture
def source(primary):
    return fill(primary.create_database())


def advance_rotation(dsn):
    """Advances the rotation of storage table 1 as far as possible and returns the table's state."""
    step = """UPDATE pgcursus_internal.storage_tables
                 SET due_at = CASE WHEN table_number = 1 AND state <> 'empty' THEN '-infinity' ELSE 'infinity' END::timestamptz;
              SELECT FROM pgcursus_internal.maintain_storage_tables(1e9::bigint, 0, 168, -1, 1e9::bigint, 1e9::bigint);"""
    return sql(dsn, step * 10 + "SELECT state FROM pgcursus_internal.storage_tables WHERE table_number = 1")[-1][0]


def replica_of(dsn, standby):
    """Waits for the standby to catch up and returns the connection string of the same database there."""
    [[name, position]] = sql(dsn, "SELECT current_database(), pg_logical_emit_message(true, 'test', '')")
    wait_until(lambda: sql(standby, f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == [["t"]], what="the standby")
    return dsn_with(standby, dbname=name)


def configure(dsn, **settings):
    sql(
        dsn,
        "".join(f"ALTER SYSTEM SET {name} = '{value}';" for name, value in settings.items())
        + "SELECT pg_reload_conf()",
    )


def results(session):
    return [session.run(f"SAVEPOINT s; {query}; ROLLBACK TO s")[0] for query in READERS]


@pytest.mark.slow
def test_reads_on_a_standby_without_feedback_fail_with_snapshot_too_old(primary, standby, source):
    configure(standby, hot_standby_feedback="off", primary_slot_name="")
    # The open transaction prevents pruning, whose replay would terminate the standby's session before the query.
    with SqlSession(primary.dsn) as writer:
        writer.run("BEGIN; SELECT pg_current_xact_id()")
        with SqlSession(replica_of(source, standby)) as reader, SqlSession(replica_of(source, standby)) as delayed:
            reader.run(OLD_SNAPSHOT)
            # A READ COMMITTED statement that has its snapshot, and calls read() only later.
            delayed.run("BEGIN; DECLARE c CURSOR FOR " + READERS[0])
            wait_until(lambda: advance_rotation(source) == "empty", what="the truncation")
            replica_of(source, standby)
            for query, result in zip(READERS + ["FETCH"], results(reader) + delayed.run("FETCH c")):
                assert 'snapshot too old: table "record_batches_1" was truncated' in result, query
            reader.run("ROLLBACK; " + OLD_SNAPSHOT)
            assert results(reader) == ["3"] * len(READERS)


@pytest.mark.slow
@pytest.mark.parametrize("slot", ["", "standby"])
def test_a_standby_with_feedback_keeps_its_records(primary, standby, source, slot):
    if slot:
        sql(primary.dsn, f"SELECT pg_create_physical_replication_slot('{slot}', true)")
    configure(standby, hot_standby_feedback="on", primary_slot_name=slot)
    feedback = (
        "SELECT count(xmin) FROM pg_replication_slots"
        if slot
        else "SELECT count(backend_xmin) FROM pg_stat_replication"
    )
    wait_until(lambda: sql(primary.dsn, feedback) == [["1"]], what="feedback")
    replica = replica_of(source, standby)
    with SqlSession(replica) as reader:
        [snapshot] = reader.run(OLD_SNAPSHOT)
        assert advance_rotation(source) == "released"
        replica_of(source, standby)
        assert results(reader) == ["3"] * len(READERS)
        dump = subprocess.run(
            ["pg_dump", "--snapshot", snapshot, "--inserts", "-a", "-t", "pgcursus_internal.record_batches*", replica],
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        assert dump.count("INSERT INTO") == 3
    wait_until(lambda: advance_rotation(source) == "empty", what="the truncation")
    configure(standby, hot_standby_feedback="off", primary_slot_name="")
    wait_until(
        lambda: sql(primary.dsn, "SELECT count(*) FROM pg_replication_slots WHERE active") == [["0"]], what="no slot"
    )
    sql(primary.dsn, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")


def test_a_snapshot_that_is_imported_after_the_release_keeps_its_records(database):
    source = fill(database)
    with SqlSession(source) as exporter, SqlSession(source) as importer:
        [snapshot] = exporter.run(OLD_SNAPSHOT)
        assert advance_rotation(source) == "released"
        importer.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'")
        exporter.run("COMMIT")
        assert advance_rotation(source) == "released"
        assert results(importer) == ["3"] * len(READERS)
    wait_until(lambda: advance_rotation(source) == "empty", what="the truncation")
