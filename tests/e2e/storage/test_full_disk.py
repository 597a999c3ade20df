"""Deleting records frees a full disk."""

import contextlib
import itertools
import os
import shutil
import subprocess
import threading
import urllib.request

import psycopg
import pytest

import cli_command
from aging import DAY, HOUR, MIB, Installation
from api_client import Api
from crs2client import Batch, BrokerError, Record
from harness import BROKER, SLOWNESS, SqlSession, dsn_with, sql, wait_until
from steady_load import SteadyLoad

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def primary(make_shared_cluster):
    """A server without a standby: one on this machine would write to the same tablespace directory."""
    return make_shared_cluster(movable_clock=True, autovacuum_naptime=1)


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
        # Until a checkpoint the copied catalogs are sparse files, which cannot be written on a full disk.
        sql(primary.dsn, "CHECKPOINT")
        yield dsn_with(primary.dsn, dbname="small")
    finally:
        try:
            sql(primary.dsn, "DROP DATABASE IF EXISTS small WITH (FORCE); DROP TABLESPACE IF EXISTS small")
        finally:
            subprocess.run(["umount", "--lazy", directory], check=True)


def fill_with_other_data(disk):
    """Writes until that fails, because PostgreSQL changes the free space meanwhile."""
    with pytest.raises(OSError, match="No space left on device"):
        (disk / "other data").write_bytes(bytes(shutil.disk_usage(disk).total))


def publish(client, topic, size):
    """Publishes two records of this size. Returns False if the disk is full."""
    try:
        client.publish_batch(Batch(topic, records=[Record(os.urandom(size)) for _ in range(2)]))
        return True
    except BrokerError as error:
        assert "No space left on device" in str(error) or "wrote only" in str(error)
        return False


@contextlib.contextmanager
def retrying_producer(broker):
    """Runs a producer that uses any space that becomes free, up to 4 MB."""
    stop = threading.Event()

    def produce():
        with broker.client() as client:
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


TRIM = "SELECT pgcursus_internal.trim_partitions(ARRAY[log_id], '{{0}}', ARRAY[{}]) FROM pgcursus.partitions WHERE topic = 'large'"
REMOVALS = {
    "delete": "SELECT pgcursus_internal.delete_topic('large', false)",
    "truncate": "SELECT pgcursus_internal.truncate_topic('large', 1)",
    "delete_records": TRIM.format("end_offset"),
    "delete_records_within_a_batch": TRIM.format("end_offset - 1"),
}


@pytest.mark.parametrize(
    "removal, table_bytes",
    [
        ("delete", 2 << 20),
        ("truncate", 256 << 20),
        ("delete_records", 2 << 20),
        ("delete_records_within_a_batch", 256 << 20),
    ],
)
def test_removing_records_frees_a_full_disk(small_database, start_broker, scratch, removal, table_bytes):
    broker = start_broker(small_database, storage_table_bytes=table_bytes, removal_check_interval_ms=100)
    # VACUUM would give the deleted rows' space to the retrying producer, and leave too many records to move.
    sql(
        small_database,
        "ALTER TABLE pgcursus_internal.record_batches_1 SET (autovacuum_enabled = off, toast.autovacuum_enabled = off)",
    )
    # PostgreSQL may reject a new connection on a full disk.
    with broker.client() as client, SqlSession(small_database) as administrator:
        for topic in "large", "tiny", "eager":
            client.call("CREATE", topic=topic, partitions=1)
        acknowledged = 0
        while True:
            acknowledged += 2 * publish(client, "tiny", 10)
            if not publish(client, "large", 100000):
                break
        with retrying_producer(broker):
            administrator.run(REMOVALS[removal])
            wait_until(lambda: shutil.disk_usage(scratch / "small-disk").free > 6 << 20, what="free space")
        wait_until(lambda: publish(client, "tiny", 100000), what="an append")
        assert [r.offset for r in client.consume_all("tiny", 0, 0)] == list(range(acknowledged + 2))
    # PostgreSQL 16 and later add several pages at a time, so the reserve can exceed its 2 MiB.
    mebibytes = "SELECT pg_relation_size(to_regclass('pgcursus_internal.disk_reserve')) >> 20"
    wait_until(lambda: sql(small_database, mebibytes) == [["2"]], what="a new reserve")
    broker.kill()


def grow_old(site, history_share):
    """Leaves 24 MiB in the topics "history" and "orders", from three months."""
    site.create_topic("history", {"retention.ms": -1})
    site.create_topic("orders", {"retention.ms": -1})
    site.create_topic("clicks", {"retention.ms": HOUR * 1000})
    for _ in range(12):
        site.publish("history", int(16 * history_share), size=MIB // 8)
        site.publish("orders", int(16 * (1 - history_share)), size=MIB // 8)
        site.publish("clicks", 16, size=MIB // 8)
        site.let_pass(8 * DAY)


def test_the_runbook_frees_an_old_disk_under_a_steady_load(primary, small_database, start_broker, scratch):
    disk = scratch / "small-disk"
    subprocess.run(["mount", "-o", "remount,size=64m", disk], check=True)
    subprocess.run([BROKER, "migrate", "--database", small_database], check=True, capture_output=True)
    with Installation(small_database, primary.clock) as site:
        grow_old(site, history_share=15 / 16)
        broker = start_broker(small_database, storage_table_bytes=site.table_bytes)
        ballast = disk / "ballast"
        ballast.write_bytes(bytes(MIB))
        with SteadyLoad("live", {"bootstrap.servers": broker.listen}), broker.client() as client:
            site.run("CHECKPOINT")
            subprocess.run(["cp", "--sparse=never", "/dev/zero", disk / "other data"], capture_output=True)
            wait_until(lambda: not publish(client, "clicks", 1000), what="a rejected append")
            wait_until(lambda: broker.metric("pgcursus_disk_full"), what="the metric")
            assert client.consume("orders", 0, 0).records

            ballast.unlink()
            assert cli_command.run(broker, "topic", "delete", "history")[0] == 0
            wait_until(lambda: shutil.disk_usage(disk).free > 12 * MIB, 30 * SLOWNESS, what="free space")
        site.assert_retained_records_are_present("orders")
        broker.kill()


OLD_REMOVALS = {
    "drop": "SELECT drop_topic('history')",
    "retention": """SELECT alter_topic('history', settings => '{"retention.ms": 3600000}')""",
}


@pytest.mark.parametrize(
    "removal, removed_share", [("drop", 15 / 16), ("retention", 15 / 16), ("drop", 6 / 16), ("retention", 8 / 16)]
)
def test_removing_an_old_topic_frees_a_full_disk(primary, small_database, scratch, removal, removed_share):
    """Unless the topic is most of the data, no table's remaining records fit into the disk reserve."""
    disk = scratch / "small-disk"
    subprocess.run(["mount", "-o", "remount,size=64m", disk], check=True)
    subprocess.run([BROKER, "migrate", "--database", small_database], check=True, capture_output=True)
    with Installation(small_database, primary.clock) as site:
        grow_old(site, removed_share)
        site.run("CHECKPOINT")
        fill_with_other_data(disk)

        def has_room():
            with contextlib.suppress(psycopg.errors.DiskFull):
                site.let_pass(20)
            is_busy = site.value("SELECT bool_or(state IN ('moving', 'expired', 'released')) FROM storage_tables")
            return not is_busy and shutil.disk_usage(disk).free > 24 * MIB * removed_share * 0.6

        site.run(OLD_REMOVALS[removal])
        wait_until(has_room, every=0.2, what="free space")
        site.publish("clicks", 2, size=MIB)
        site.assert_retained_records_are_present("orders")


def test_moves_that_cannot_finish_leave_room_for_a_truncation(primary, small_database, scratch):
    """The removed rows have left heap pages, and the retained ones need TOAST pages."""
    disk = scratch / "small-disk"
    subprocess.run(["mount", "-o", "remount,size=64m", disk], check=True)
    subprocess.run([BROKER, "migrate", "--database", small_database], check=True, capture_output=True)
    with Installation(small_database, primary.clock) as site:
        site.create_topic("small", {"retention.ms": -1})
        site.create_topic("large", {"retention.ms": -1})
        for round in range(3):
            site.append_small_rows("small", 2500, size=1500, first_offset=2500 * round)
            site.publish("large", 48)
            site.run("SELECT rotate_storage_table(0, true)")
        site.run("CHECKPOINT")
        fill_with_other_data(disk)

        def wait_for(condition, what):
            def step():
                with contextlib.suppress(psycopg.errors.DiskFull):
                    site.let_pass(61)
                return condition()

            wait_until(step, every=0.2, what=what)

        site.run("SELECT drop_topic('small')")
        wait_for(lambda: site.value("SELECT sum(reusable_bytes(s)) > 0 FROM storage_tables s"), "free pages")
        minutes = itertools.count()
        wait_for(lambda: next(minutes) == 15, "the attempts to move into them")
        site.assert_retained_records_are_present("large")
        site.run("SELECT drop_topic('large')")
        wait_for(lambda: shutil.disk_usage(disk).free > 12 * MIB, "free space")


def test_a_full_disk_shows_in_health_console_metrics_and_cli(small_database, start_broker):
    broker = start_broker(small_database)
    with broker.client() as client:
        client.call("CREATE", topic="large", partitions=1)
        while publish(client, "large", 100000):
            pass
    text = "the disk of PostgreSQL is full"
    wait_until(
        lambda: text in str(Api(broker).get("/overview")["warnings"]), 60 * SLOWNESS, 0.2, what="the console's warning"
    )
    assert text in urllib.request.urlopen(f"http://{broker.http}/health").read().decode()
    assert broker.metric("pgcursus_disk_full") == 1
    status, _, errors = cli_command.run(broker, "cluster")
    assert status == 1 and text in errors
    broker.kill()


QUOTA = """
    CREATE FUNCTION exceed_quota() RETURNS trigger LANGUAGE plpgsql AS
      $$BEGIN RAISE internal_error USING MESSAGE = 'could not extend file "base/5/16384": Disk quota exceeded'; END$$;
    CREATE TRIGGER quota BEFORE INSERT ON pgcursus_internal.record_batches_1 EXECUTE FUNCTION exceed_quota()"""
STATE = "SELECT state FROM pgcursus_internal.storage_status()"


def test_any_broker_recognizes_a_quota(database, start_broker):
    """The trigger raises what PostgreSQL does for EDQUOT."""
    leader = start_broker(database)
    wait_until(lambda: leader.metric("pgcursus_housekeeping_active"), what="a leader")
    with start_broker(database).client() as client:
        client.call("CREATE", topic="t", partitions=1)
        sql(database, QUOTA)
        with pytest.raises(BrokerError, match="cluster_metadata_unavailable"):
            client.publish_batch(Batch("t", records=[Record(b"x")]))
        wait_until(lambda: sql(database, STATE) == [["disk_full"]], what="the report")
        sql(database, "DROP FUNCTION exceed_quota CASCADE")
        assert publish(client, "t", 10)


def test_maintain_recognizes_a_quota_and_notices_its_end(primary):
    with Installation(primary.create_database(), primary.clock) as site:
        site.create_topic("t", {})
        site.run(QUOTA)
        site.run("SELECT publish('t', payload => 'x'::text)")
        wait_until(lambda: site.run("SELECT maintain('test')") and site.value(STATE) == "disk_full", what="the report")
        site.run("DROP FUNCTION exceed_quota CASCADE")
        site.clock.advance(70)
        site.call_maintain()
        assert site.value(STATE) == "ok" and site.value("SELECT count(*) FROM records") == 1


def test_appends_resume_on_an_enlarged_disk_although_no_space_has_returned(primary, small_database, scratch):
    disk = scratch / "small-disk"
    subprocess.run([BROKER, "migrate", "--database", small_database], check=True, capture_output=True)
    with Installation(small_database, primary.clock) as site:
        for topic in "logs", "orders":
            site.create_topic(topic, {"retention.ms": -1})
            site.publish(topic, 40)
        site.let_pass(HOUR)
        site.run("ALTER TABLE record_batches_1 SET (autovacuum_enabled = off, toast.autovacuum_enabled = off)")
        site.run("CHECKPOINT")
        fill_with_other_data(disk)
        site.run("SELECT drop_topic('logs')")
        site.let_pass(20)
        with pytest.raises(psycopg.errors.DiskFull, match="using the disk reserve"):
            site.publish("orders", 1)

        subprocess.run(["mount", "-o", "remount,size=64m", disk], check=True)
        site.let_pass(6 * 60)
        site.publish("orders", 100)
        site.assert_retained_records_are_present("orders")
