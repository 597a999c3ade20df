"""A migration beside an application that keeps calling (docs/internals/migrations.md#locks)."""

import collections
import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import sys
import threading
import time

import psycopg
import pytest
from psycopg.errors import UndefinedColumn, UndefinedFunction

import populated
import releases
from harness import BROKER, ROOT, SLOWNESS, sql, wait_until
from later_release import build_later_release

pytestmark = pytest.mark.slow

UPGRADES = int(os.environ.get("PGCURSUS_TEST_UPGRADES", 1))
OBJECTS = """SELECT pgcursus.create_topic('work', 2), pgcursus.create_topic('signals', 1);
             SELECT pgcursus.configure_queue('work', topic => 'work', lease => '1 hour');
             SELECT pgcursus.publish_batch_now('work', array_agg(n::text), array_agg('job'::text)) FROM generate_series(1, 50000) n;
             CREATE TABLE accounts (id int PRIMARY KEY, balance int); INSERT INTO accounts VALUES (1, 0);
             CREATE TABLE changes (id serial PRIMARY KEY); SELECT pgcursus.outbox('changes', 'signals')"""
TAKE = "SELECT receipt, delivery FROM pgcursus.take('work', 'work')"
PUBLISH = "SELECT pgcursus.publish('signals', payload => 'event'::text)"
UPDATE = "UPDATE accounts SET balance = balance + 1"


@pytest.fixture(scope="module")
def later_release(scratch):
    return build_later_release(scratch)


# ---- the transactions of an application


def work(db):
    for receipt, delivery in db.execute(TAKE).fetchall():
        assert delivery == 1
        db.execute("SELECT pgcursus.acknowledge(%s::text)", [receipt])


def work_and_publish(db):
    with db.transaction():
        work(db)
        db.execute(PUBLISH)


def publish(db):
    db.execute(PUBLISH)


def publish_and_work(db):
    with db.transaction():
        db.execute(PUBLISH)
        work(db)


def update_and_publish(db):
    with db.transaction():
        db.execute(UPDATE)
        db.execute(PUBLISH)


def publish_and_update(db):
    """With update_and_publish(), it forms a cycle through the migrator."""
    with db.transaction():
        db.execute("INSERT INTO changes DEFAULT VALUES")
        db.execute(UPDATE)


def work_slowly(db):
    with db.transaction():
        db.execute(PUBLISH)
        db.execute("SELECT pg_sleep(0.6 + random() / 2)")


def look_and_publish(db):
    with db.transaction():
        db.execute("SELECT count(*), pg_sleep(0.1) FROM pgcursus.topics")
        db.execute(PUBLISH)


def publish_and_look(db):
    with db.transaction():
        db.execute(PUBLISH)
        db.execute("SELECT pg_sleep(0.1)")
        db.execute("SELECT count(*) FROM pgcursus.topics")


def monitor(db):
    db.execute("SELECT waiting FROM pgcursus.queues")


@contextlib.contextmanager
def saturating(dsn, steps):
    """Repeats each step in a session of its own, with prepared statements. Yields the list of errors."""
    is_stopping = threading.Event()
    counts = collections.Counter()
    errors = []

    def repeat(number, step):
        with psycopg.connect(dsn, autocommit=True, prepare_threshold=0) as db:
            while not is_stopping.is_set():
                try:
                    step(db)
                    counts[number] += 1
                except psycopg.DatabaseError as error:
                    errors.append(error)

    def wait_for_progress():
        before = counts.copy()
        wait_until(lambda: len(counts - before) == len(steps), what="a transaction of every session")

    with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
        sessions = [pool.submit(repeat, number, step) for number, step in enumerate(steps)]
        try:
            wait_for_progress()
            yield errors
            wait_for_progress()
        finally:
            is_stopping.set()
            print(errors[:10])
        for session in sessions:
            session.result()


def upgrade(daemon, dsn, ways):
    """Runs all migrators at once."""
    script = subprocess.check_output([daemon, "migrate", "--print"])
    commands = {"migrate": [daemon, "migrate", "--database", dsn], "script": ["psql", "-Xq", "-vON_ERROR_STOP=1", dsn]}

    def run(way):
        subprocess.run(commands[way], input=script, check=True, timeout=60 * SLOWNESS)

    with concurrent.futures.ThreadPoolExecutor(len(ways)) as pool:
        list(pool.map(run, ways))


@pytest.mark.parametrize("number", range(UPGRADES))
@pytest.mark.parametrize("way", ["migrate", "script"])
def test_the_last_release_is_upgraded_beside_saturated_workers(cluster, way, number):
    dsn = cluster.create_database(template=None)
    sql(dsn, populated.read_dump(populated.PREVIOUS_DUMP))
    sql(dsn, OBJECTS)
    sql(dsn, "COMMENT ON SCHEMA pgcursus_internal IS 'Roles: pgcursus_*. Owner: pgcursus_owner'")  # it is no copy
    steps = [work, work_and_publish, publish_and_work, publish] * 2
    with saturating(dsn, steps) as errors:
        upgrade(BROKER, dsn, [way])
    # A call that has waited may fail once; see docs/operations/upgrades.md#errors-in-the-application.
    assert len(errors) <= len(steps)
    assert {type(error) for error in errors} <= {UndefinedColumn, UndefinedFunction}


@pytest.mark.parametrize(
    "steps",
    [
        [work, work_and_publish, publish_and_work, publish, monitor] * 2,
        [work_slowly] * 4 + [look_and_publish],
        [update_and_publish, publish_and_update] * 2,
    ],
    ids=["any order", "long transactions", "row locks"],
)
def test_several_migrators_upgrade_beside_a_busy_application(database, later_release, steps):
    sql(database, OBJECTS)
    with saturating(database, steps) as errors:
        upgrade(later_release, database, ["migrate", "script", "migrate"])
    assert errors == []


def test_the_holder_of_a_skipped_view_has_looked_for_a_deadlock_before_the_migration_begins(database):
    """Otherwise it would be the victim, if the migration requested the view at that moment."""
    sql(database, OBJECTS.replace("50000", "10"))
    next_release = """SELECT set_config('pgcursus.schema_version', '9001', true),
                             set_config('pgcursus.old_outbox_tables', '{}', true),
                             set_config('pgcursus.schema_files', jsonb_object_agg(name, checksum)::text, true)
                        FROM pgcursus_internal.schema_files"""
    has_looked = """SELECT wanted.waitstart + current_setting('deadlock_timeout')::interval < clock_timestamp()
                      FROM pg_locks held JOIN pg_locks wanted USING (pid)
                     WHERE held.relation = 'pgcursus.topics'::regclass AND held.granted AND NOT wanted.granted"""
    steps = [look_and_publish] + [publish_and_look] * 3  # no order of locks suits both
    with saturating(database, steps) as errors, psycopg.connect(database) as migrator:
        migrator.execute(next_release)
        migrator.execute((ROOT / "sql/lock.sql").read_text())
        assert migrator.execute(has_looked).fetchall() == [(True,)]
    assert errors == []


def test_a_migration_pauses_no_call_for_transactions_that_are_too_long(database, later_release, tmp_path):
    """Each transaction lasts longer than an attempt may, and the next one has begun before it ends."""
    sql(database, OBJECTS.replace("50000", "10"))
    log = tmp_path / "log"
    with contextlib.ExitStack() as stack:
        current, following = (stack.enter_context(psycopg.connect(database)) for _ in range(2))
        current.execute(PUBLISH)
        command = [later_release, "migrate", "--database", database]
        migrator = stack.enter_context(subprocess.Popen(command, stderr=stack.enter_context(log.open("w"))))
        stack.callback(migrator.kill)
        wait_until(lambda: "is waiting for another transaction" in log.read_text(), what="a waiting migration")
        for seconds in 10, 3:
            following.execute(PUBLISH)
            current.commit()
            current, following = following, current
            ends_at = time.monotonic() + seconds
            while time.monotonic() < ends_at:
                assert sql(database, "SELECT pid FROM pg_locks WHERE relation IS NOT NULL AND NOT granted") == []
                time.sleep(0.2)
        current.commit()
        assert migrator.wait(60 * SLOWNESS) == 0


def test_a_python_worker_of_the_last_release_loses_no_attempt_to_the_upgrade(cluster, tmp_path):
    dump = populated.PREVIOUS_DUMP
    releases.extract(dump.name.removeprefix("schema-").removesuffix(".sql.xz"), tmp_path, "client/python")
    dsn = cluster.create_database(template=None)
    sql(dsn, populated.read_dump(dump))
    sql(dsn, "COMMENT ON SCHEMA pgcursus_internal IS 'Roles: pgcursus_*. Owner: pgcursus_owner'")  # it is no copy
    sql(dsn, "SELECT pgcursus.create_topic('steady-jobs')")
    numbers = itertools.count()
    output = tmp_path / "output"

    def enqueue(db):
        job = "SELECT pgcursus.publish('steady-jobs', event_type => 'steady_tasks.report', payload => %s::text)"
        db.execute(job, [json.dumps({"number": next(numbers)})])
        time.sleep(0.1)

    command = [sys.executable, "-B", "-m", "pgcursus", "worker", "steady_tasks", "--concurrency=4", f"--database={dsn}"]
    environment = os.environ | {"PYTHONPATH": f"{tmp_path}:{ROOT / 'tests/support'}"}
    with output.open("w") as file, subprocess.Popen(command, env=environment, stdout=file) as worker:
        try:
            with saturating(dsn, [enqueue]) as errors:
                wait_until(output.read_text, what="a completed job")
                upgrade(BROKER, dsn, ["script"])
            assert errors == []
            expected = sorted(f"{number} 1" for number in range(next(numbers)))
            wait_until(lambda: output.read_text().count("\n") >= len(expected), 30 * SLOWNESS, what="all jobs")
        finally:
            worker.terminate()
    assert sorted(output.read_text().splitlines()) == expected and worker.returncode == 0


def test_a_call_that_waits_at_the_gate_holds_no_other_lock(database):
    sql(database, OBJECTS.replace("50000", "10"))
    calls = [
        TAKE,
        PUBLISH,
        "SELECT pgcursus.acknowledge('1-1-0-0-a')",
        "SELECT pgcursus.publish_now('signals', payload => 'event'::text)",
        "SELECT pgcursus.publish_batch('signals', '{k}'::text[], '{v}'::text[])",
        "SELECT pgcursus.consume('readers', 'signals')",
        "SELECT pgcursus.records('signals')",
        "SELECT pgcursus.job_status('work', 'work', 1)",
        "SELECT pgcursus.maintain('one')",
        "INSERT INTO changes DEFAULT VALUES",
    ]
    locks = """SELECT c.relname, l.granted FROM pg_locks l JOIN pg_class c ON c.oid = l.relation
                WHERE l.pid = %s AND c.relnamespace::regnamespace::text ^@ 'pgcursus'
                  AND c.relname <> 'restored_lastval'"""  # see docs/internals/migrations.md
    with concurrent.futures.ThreadPoolExecutor() as pool, psycopg.connect(database, autocommit=True) as application:
        pid = application.info.backend_pid
        for call in calls * 2:  # the second time with cached plans
            with psycopg.connect(database) as migrator:
                migrator.execute("LOCK TABLE pgcursus_internal.schema_gate")
                result = pool.submit(application.execute, call)
                wait_until(lambda: ("schema_gate", False) in migrator.execute(locks, [pid]), every=0.001, what=call)
                assert migrator.execute(locks, [pid]).fetchall() in ([("schema_gate", False)], []), call
            result.exception()
