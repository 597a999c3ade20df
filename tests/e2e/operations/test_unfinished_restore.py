"""Nothing acts on a database while a dump is being restored, because a row that is still missing looks deleted."""

import re
import signal
import subprocess

import psycopg
import pytest

from crs2client import BrokerError
from harness import BROKER, BUILD, SLOWNESS, migrate, sql, status_of, wait_until

pytestmark = pytest.mark.slow

ERROR = "cannot be used during a restore"
CONTENT = """
    SELECT pgcursus.create_topic('t', 1), pgcursus.create_bucket('b');
    SELECT count(pgcursus.publish_now('t', payload => 'x'::text)) FROM generate_series(1, 20);
    SELECT count(*) FROM pgcursus.take('q', 't', 5, '1 ms');
    SELECT pgcursus_internal.rotate_storage_table(0, true);
    SELECT pgcursus.publish('t', payload => 'x'::text)"""
CALLS = [
    "take('q', 't')",
    "publish('t', payload => 'x'::text)",
    "publish_now('t', payload => 'x'::text)",
    "consume('g', 't')",
    "read('t', 0)",
    "create_topic('other')",
    "drop_topic('t')",
    "kv_put('b', 'k', 'v'::text)",
    "maintain('worker')",
    "after_restore()",
]


class Restore:
    """A restore that leaves out the rows of one table, and all indexes, until finish()."""

    def __init__(self, source, target, directory, late_table):
        self.target, self.dump, self.list = target, directory / "dump", directory / "list"
        subprocess.run(["pg_dump", "-Fc", "-f", self.dump, source], check=True)
        self.entries = subprocess.check_output(["pg_restore", "-l", self.dump], text=True).splitlines()
        self.late = [entry for entry in self.entries if f"TABLE DATA pgcursus_internal {late_table}" in entry]
        assert self.late

    def begin(self):
        early = [entry for entry in self.entries if entry not in self.late]
        self._restore(early, "--section=pre-data", "--section=data")

    def finish(self):
        self._restore(self.late)
        self._restore(self.entries, "--section=post-data")

    def _restore(self, entries, *options):
        self.list.write_text("\n".join(entries))
        subprocess.run(["pg_restore", "-1", "-L", self.list, *options, "-d", self.target, self.dump], check=True)


def assert_every_call_fails(dsn):
    with psycopg.connect(dsn, autocommit=True) as db:
        for call in CALLS:
            with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match=ERROR):
                db.execute(f"SELECT pgcursus.{call}")
        with pytest.raises(psycopg.errors.ObjectNotInPrerequisiteState, match=ERROR):
            db.execute((BUILD / "pgcursus.sql").read_text())
    migrator = subprocess.run([BROKER, "migrate", "--database", dsn], capture_output=True, text=True)
    assert migrator.returncode == 1 and ERROR in migrator.stderr


def assert_nothing_is_lost(dsn):
    migrate(dsn)
    sql(dsn, "SELECT pgcursus.after_restore()")
    offsets = set()

    def has_all_jobs():
        with psycopg.connect(dsn, autocommit=True) as db:
            db.execute("SELECT pgcursus.maintain('test')")
            offsets.update(db.execute("""SELECT "offset" FROM pgcursus.take('q', 't', 100, '1 hour')""").fetchall())
        return len(offsets) == 21

    wait_until(has_all_jobs, what="all jobs")


@pytest.mark.parametrize("late_table", ["topic_definitions", "record_batches", "queue_deliveries"])
def test_every_call_fails_until_the_restore_has_finished(database, empty_database, tmp_path, late_table):
    sql(database, CONTENT)
    restore = Restore(database, empty_database, tmp_path, late_table)
    restore.begin()
    assert_every_call_fails(empty_database)
    restore.finish()
    assert_nothing_is_lost(empty_database)


def test_calls_also_fail_while_the_data_follows_a_complete_schema(database, empty_database, tmp_path):
    sql(database, CONTENT)
    subprocess.run(["pg_dump", "-Fc", "-f", tmp_path / "dump", database], check=True)
    subprocess.run(["pg_restore", "--schema-only", "-d", empty_database, tmp_path / "dump"], check=True)
    data = subprocess.check_output(
        ["pg_restore", "--data-only", "--disable-triggers", "-f-", tmp_path / "dump"], text=True
    )
    data = re.sub(r"(?m)^\\(un)?restrict .*", "", data)  # the script is run in two parts
    header, split = data[: data.index("SET statement_timeout")], data.index("COPY pgcursus_internal.topic_definitions")
    sql(empty_database, data[:split])
    assert_every_call_fails(empty_database)
    sql(empty_database, header + data[split:])
    assert_nothing_is_lost(empty_database)


def test_a_broker_that_was_left_running_waits_for_the_restore(start_broker, database, tmp_path):
    sql(database, CONTENT)
    restore = Restore(database, database, tmp_path, "topic_definitions")
    broker = start_broker(database, removal_check_interval_ms=50, ready_grace_ms=0)
    sql(database, "SET client_min_messages = warning; DROP SCHEMA pgcursus, pgcursus_internal CASCADE")
    restore.begin()
    wait_until(lambda: ERROR in broker.log_text(), 10 * SLOWNESS, what="the broker's refusal")
    restore.finish()
    wait_until(lambda: status_of(broker, "/ready") == 200, what="the broker's return")
    assert_nothing_is_lost(database)


def test_a_brokers_sessions_do_not_outlive_the_schema(start_broker, database, tmp_path):
    """They would find the partition empty, and append at offset 0."""
    sql(database, CONTENT)
    restore = Restore(database, database, tmp_path, "record_batches")
    broker = start_broker(database)
    with broker.client() as client:
        client.publish("t", b"lost with the restore")
        client.consume("t", 0, 0)
        broker.process.send_signal(signal.SIGSTOP)  # so that it does not notice the missing schema
        sql(database, "SET client_min_messages = warning; DROP SCHEMA pgcursus, pgcursus_internal CASCADE")
        restore.begin()
        broker.process.send_signal(signal.SIGCONT)
        for request in (lambda: client.publish("t", b"early"), lambda: client.consume("t", 0, 15)):
            with pytest.raises(BrokerError, match="retryable=True"):
                request()
    restore.finish()
    assert sql(database, "SELECT * FROM pgcursus_internal.invariant_violations()") == []


def test_the_restore_can_refresh_an_applications_view_of_a_topic(database, empty_database):
    """It comes before the marker, by its name."""
    sql(
        database,
        f"{CONTENT}; CREATE SCHEMA app; CREATE MATERIALIZED VIEW app.copy AS SELECT * FROM pgcursus.read('t', 0)",
    )
    dump = subprocess.check_output(["pg_dump", database], text=True)
    sql(empty_database, dump)
    assert sql(empty_database, "SELECT count(*) FROM app.copy") == [["20"]]
