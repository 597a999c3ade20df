"""Truncation of slices beside snapshots that the primary does not hold itself, and on a full disk."""

import contextlib
import os
import shutil
import subprocess
import threading

import pytest

import harness
from crs2client import Batch, BrokerError, Record
from harness import SqlSession, dsn_with, sql, wait_until

OLD_SNAPSHOT = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_export_snapshot()"
LOG = "(SELECT log_id FROM pgcursus.topic_definition('kept'))"
# Each finds 3 in a snapshot from before the records have moved.
READERS = [
    "SELECT count(*) FROM pgcursus.read('kept', 0)",
    "SELECT count(*) FROM pgcursus.read_text('kept', 0)",
    "SELECT count(*) FROM pgcursus.read_json('kept', 0)",
    "SELECT count(*) FROM pgcursus.records('kept')",
    "SELECT count(*) FROM pgcursus.read_stream('kept', 'k')",
    "SELECT pgcursus.offset_at('kept', 0, 'infinity')",
    f"SELECT count(base_offset) FROM pgcursus.fetch_batches({LOG}, 0, 0, 9, 999)",
    "SELECT count(*) FROM pgcursus.records",
    "SELECT max(version) FROM pgcursus.streams WHERE last_event_at IS NOT NULL",
    "SELECT end_offset FROM pgcursus.partitions",
    "SELECT records_bound FROM pgcursus.topics",
    "SELECT lag FROM pgcursus.group_lag WHERE \"group\" = 'consumers'",
    "SELECT waiting FROM pgcursus.queues",
]


# ---- snapshots ------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def primary(make_cluster):
    cluster = make_cluster()
    configure(cluster.dsn, fsync="off")  # the base backup and DROP DATABASE wait for checkpoints
    return cluster


@pytest.fixture(scope="module")
def standby(primary, scratch):
    directory = scratch / "slices-standby"
    try:
        yield primary._call(
            "standby", directory, primary.directory, *primary.settings, "--conf", "wal_receiver_status_interval=1"
        )
    finally:
        primary._call("stop", directory, "--mode", "immediate")


@pytest.fixture
def source(primary):
    """A database with three records in the closed slice 1, and no broker."""
    dsn = primary.create_database()
    subprocess.run([harness.BUILD / "pgcursusd", "migrate", "--database", dsn], check=True, capture_output=True)
    sql(
        dsn,
        (harness.ROOT / "tests" / "sql" / "helpers.sql").read_text()
        + """
        SELECT pg_temp.create_topic('kept', 1, _event_sourcing => true);
        SELECT FROM consume('consumers', 'kept', 0);
        SELECT FROM take('takers', 'kept', 1);
        SELECT append_stream('kept', 'k', n, 'e', 'x') FROM generate_series(1, 3) n;
        SELECT open_slice(0);
        UPDATE batch_slices SET (state, needed_bytes) = ('leaving', 1) WHERE slice = 1""",
    )
    return dsn


def recycle(dsn):
    """Runs the steps of slice 1 as far as they go, and returns its state."""
    step = """UPDATE pgcursus.batch_slices SET due_at = '-infinity' WHERE due_at < 'infinity';
              SELECT FROM pgcursus.recycle_slices(1e9::bigint, 0, 168, -1, 1e9::bigint, 1e9::bigint);"""
    return sql(dsn, step * 10 + "SELECT state FROM pgcursus.batch_slices WHERE slice = 1")[-1][0]


def replica_of(dsn, standby):
    """The same database on the standby, once that has caught up."""
    [[name, position]] = sql(dsn, "SELECT current_database(), pg_logical_emit_message(true, 'test', '')")
    wait_until(lambda: sql(standby, f"SELECT pg_last_wal_replay_lsn() >= '{position}'") == [["t"]], what="the standby")
    return dsn_with(standby, dbname=name)


def configure(dsn, **settings):
    sql(
        dsn,
        "".join(f"ALTER SYSTEM SET {name} = '{value}';" for name, value in settings.items())
        + "SELECT pg_reload_conf()",
    )


def answers(session):
    return [session.run(f"SAVEPOINT s; {query}; ROLLBACK TO s")[0] for query in READERS]


def test_a_standby_without_feedback_gets_an_error_from_every_reader(primary, standby, source):
    configure(standby, hot_standby_feedback="off", primary_slot_name="")
    # The open transaction prevents pruning, whose replay would end the standby's session before it could ask.
    with SqlSession(primary.dsn) as writer:
        writer.run("BEGIN; SELECT pg_current_xact_id()")
        with SqlSession(replica_of(source, standby)) as reader, SqlSession(replica_of(source, standby)) as delayed:
            reader.run(OLD_SNAPSHOT)
            # A READ COMMITTED statement that has its snapshot, and calls read() only later.
            delayed.run("BEGIN; DECLARE c CURSOR FOR " + READERS[0])
            wait_until(lambda: recycle(source) == "empty", what="the truncation")
            replica_of(source, standby)
            for query, answer in zip(READERS + ["FETCH"], answers(reader) + delayed.run("FETCH c")):
                assert 'snapshot too old: table "record_batches_1" was truncated' in answer, query
            reader.run("ROLLBACK; " + OLD_SNAPSHOT)
            assert answers(reader) == ["3"] * len(READERS)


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
        assert recycle(source) == "released"
        replica_of(source, standby)
        assert answers(reader) == ["3"] * len(READERS)
        dump = subprocess.run(
            ["pg_dump", "--snapshot", snapshot, "--inserts", "-a", "-t", "pgcursus.record_batches*", replica],
            check=True,
            capture_output=True,
            text=True,
        ).stdout
        assert dump.count("INSERT INTO") == 3
    wait_until(lambda: recycle(source) == "empty", what="the truncation")
    configure(standby, hot_standby_feedback="off", primary_slot_name="")
    wait_until(
        lambda: sql(primary.dsn, "SELECT count(*) FROM pg_replication_slots WHERE active") == [["0"]], what="no slot"
    )
    sql(primary.dsn, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots")


def test_a_snapshot_that_is_imported_after_the_release_keeps_its_records(source):
    with SqlSession(source) as exporter, SqlSession(source) as importer:
        [snapshot] = exporter.run(OLD_SNAPSHOT)
        assert recycle(source) == "released"
        importer.run(f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'")
        exporter.run("COMMIT")
        assert recycle(source) == "released"
        assert answers(importer) == ["3"] * len(READERS)
    wait_until(lambda: recycle(source) == "empty", what="the truncation")


# ---- a full disk ----------------------------------------------------------------------------------


@pytest.fixture
def small_database(primary, scratch):
    """A database on a file system of 32 MB."""
    directory = scratch / "small-disk"
    directory.mkdir(exist_ok=True)
    mounted = subprocess.run(
        ["mount", "-t", "tmpfs", "-o", "size=32m,mode=0700", "tmpfs", directory], capture_output=True, text=True
    )
    if mounted.returncode:
        pytest.skip(f"mounting a tmpfs is not permitted here: {mounted.stderr.strip()}")
    try:
        shutil.chown(directory, (primary.directory / "data").owner())
        sql(primary.dsn, f"CREATE TABLESPACE small LOCATION '{directory}'; CREATE DATABASE small TABLESPACE small")
        sql(
            primary.dsn, "CHECKPOINT"
        )  # until then the copied catalogs are sparse files, which could not be written on a full disk
        yield dsn_with(primary.dsn, dbname="small")
    finally:
        try:
            sql(primary.dsn, "DROP DATABASE IF EXISTS small WITH (FORCE); DROP TABLESPACE IF EXISTS small")
        finally:
            subprocess.run(["umount", "--lazy", directory], check=True)


def publish(client, topic, size):
    """Whether there was room for two records of this size."""
    try:
        client.publish_batch(Batch(topic, records=[Record(os.urandom(size)) for _ in range(2)]))
        return True
    except BrokerError as error:
        assert "No space left on device" in str(error) or "wrote only" in str(error)
        return False


@contextlib.contextmanager
def retrying_producer(node):
    """Takes whatever space becomes free, up to 4 MB."""
    stop = threading.Event()

    def produce():
        with node.client() as client:
            stored = 0
            while stored < 20 and not stop.wait(0.01):
                stored += publish(client, "eager", 100000)

    thread = threading.Thread(target=produce)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


TRIM = (
    "SELECT pgcursus.trim_partitions(ARRAY[log_id], '{{0}}', ARRAY[{}]) FROM pgcursus.partitions WHERE topic = 'large'"
)
REMOVALS = {
    "delete": "SELECT pgcursus.delete_topic('large', false)",
    "truncate": "SELECT pgcursus.truncate_topic('large', 1)",
    "delete_records": TRIM.format("end_offset"),
    "delete_records_within_a_batch": TRIM.format("end_offset - 1"),
}


@pytest.mark.parametrize(
    "removal, slice_bytes",
    [
        ("delete", 2 << 20),
        ("truncate", 256 << 20),
        ("delete_records", 2 << 20),
        ("delete_records_within_a_batch", 256 << 20),
    ],
)
def test_removing_a_topic_s_records_frees_a_full_disk(small_database, start_broker, scratch, removal, slice_bytes):
    node = start_broker(small_database, log_slice_bytes=slice_bytes, removal_check_interval_ms=100)
    # VACUUM would give the deleted rows' space to the retrying producer, and leave too many records to move.
    sql(
        small_database,
        "ALTER TABLE pgcursus.record_batches_1 SET (autovacuum_enabled = off, toast.autovacuum_enabled = off)",
    )
    # PostgreSQL may refuse a new session on a full disk.
    with node.client() as client, SqlSession(small_database) as administrator:
        for topic in "large", "tiny", "eager":
            client.call("CREATE", topic=topic, partitions=1)
        acknowledged = 0
        while True:
            acknowledged += 2 * publish(client, "tiny", 10)
            if not publish(client, "large", 100000):
                break
        with retrying_producer(node):
            administrator.run(REMOVALS[removal])
            wait_until(lambda: shutil.disk_usage(scratch / "small-disk").free > 6 << 20, what="free space")
        wait_until(lambda: publish(client, "tiny", 100000), what="an append")
        assert [r.offset for r in client.consume_all("tiny", 0, 0)] == list(range(acknowledged + 2))
    wait_until(
        lambda: sql(small_database, "SELECT pg_relation_size(to_regclass('pgcursus.disk_reserve'))")
        == [[str(2 << 20)]],
        what="a new reserve",
    )
    node.kill()
