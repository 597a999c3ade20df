"""The recipes of the queues guide and the SQL guide keep their promises. Their statements come from the guides' text."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import psycopg
import pytest

from harness import wait_until
from manual import sql_statements

QUEUES, SQL = "docs/guides/queues.md", "docs/guides/sql.md"


class Session:
    """A connection in autocommit mode, whose statements have parameters such as $1."""

    def __init__(self, connection):
        self.connection = connection

    def __call__(self, statement, *parameters):
        cursor = self.connection.execute(statement, parameters)
        return cursor.fetchall() if cursor.description else cursor.rowcount

    def create_queue(self, queue, topic, partitions=1):
        self("SELECT pgcursus.create_topic($1, $2)", topic, partitions)
        self("SELECT pgcursus.configure_queue($1, topic => $2, lease => '1 hour')", queue, topic)

    def publish(self, topic, payloads):
        """Returns the IDs, once the records are in the log."""
        rows = self("SELECT pgcursus.publish($1, payload => p) AS id FROM unnest($2::text[]) p", topic, list(payloads))
        self.wait_for_relay()
        return [row.id for row in rows]

    def wait_for_relay(self):
        wait_until(lambda: not self("SELECT FROM pgcursus_internal.outbox_records"), what="the relay")

    def take(self, queue, topic, count=1):
        return self("SELECT * FROM pgcursus.take($1, $2, $3)", queue, topic, count)

    def acknowledge(self, *jobs):
        self("SELECT pgcursus.acknowledge(VARIADIC $1::text[])", [job.receipt for job in jobs])

    def abandon(self, queue, topic):
        """Takes a job like a worker that crashes, and returns it when its lease has expired."""
        [job] = self("SELECT * FROM pgcursus.take($1, $2, lease => '1 ms')", queue, topic)
        self("SELECT pg_sleep(0.002)")
        return job

    def status(self, queue, topic, job_id):
        return self("SELECT * FROM pgcursus.job_status($1, $2, $3)", queue, topic, job_id)[0]


@pytest.fixture
def sessions(broker, shared):
    """Two sessions. The recipes use different names, so they share a database."""
    options = dict(autocommit=True, cursor_factory=psycopg.RawCursor, row_factory=psycopg.rows.namedtuple_row)
    with psycopg.connect(shared.dsn, **options) as first, psycopg.connect(shared.dsn, **options) as second:
        yield Session(first), Session(second)


def in_parallel(sessions, work):
    """Runs work(session) for each session at the same time, and joins the lists that it returns."""
    with ThreadPoolExecutor() as pool:
        return [item for items in pool.map(work, sessions) for item in items]


@pytest.mark.gate
def test_the_rate_limit_allows_no_eleventh_call_in_a_second(sessions):
    configure, acknowledge = sql_statements(QUEUES, "Rate limit")
    db, _ = sessions
    db.create_queue("callers", "calls", partitions=2)
    db(configure)
    ids = db.publish("calls", map(str, range(24)))
    completed = []

    def work(session):
        calls = []

        def run_batch():
            jobs = session.take("callers", "calls", 7)
            calls.extend(time.monotonic() for _ in jobs)
            failed = [job for job in jobs if job.id in ids[:3] and job.delivery == 1]
            succeeded = [job for job in jobs if job not in failed]
            if jobs:
                session(acknowledge, [job.receipt for job in succeeded])
            for job in failed:
                session("SELECT pgcursus.retry($1, delay => '0')", job.receipt)
            completed.extend(job.id for job in succeeded)
            return len(completed) == len(ids)

        wait_until(run_batch, what="all jobs")
        return calls

    calls = sorted(in_parallel(sessions, work))
    assert sorted(completed) == ids and len(calls) == len(ids) + 3
    # A slow machine only makes these intervals longer.
    assert min(later - earlier for earlier, later in zip(calls, calls[10:])) >= 1


def test_urgent_jobs_overtake_bulk_jobs_without_leasing_them(sessions):
    [take] = sql_statements(QUEUES, "Priorities: urgent before bulk")
    first, second = sessions
    first.create_queue("senders", "urgent")
    first.create_queue("senders", "bulk")
    bulk = first.publish("bulk", map(str, range(20)))
    assert [job.id for job in first(take)] == bulk[:1]

    urgent = first.publish("urgent", "abc")
    first.abandon("senders", "urgent")
    jobs = first(take) + second(take) + first(take)
    assert sorted((job.id, job.delivery) for job in jobs) == list(zip(urgent, [2, 1, 1]))
    assert {first.status("senders", "bulk", job_id).state for job_id in bulk[1:]} == {"waiting"}

    def drain(session):
        return [job for jobs in iter(lambda: session(take), []) for job in jobs]

    jobs = in_parallel(sessions, drain) + drain(first)
    assert sorted((job.id, job.delivery) for job in jobs) == [(job_id, 1) for job_id in bulk[1:]]


class FanIn:
    """Fifty parts and their final job."""

    def __init__(self, db):
        publish, self.check = sql_statements(QUEUES, "Run a job after others")
        self.db = db
        [[self.id]] = db(publish)
        db.wait_for_relay()

    def attempt(self):
        """Works on the final job without waiting for its delay, and returns its status."""
        self.db("SELECT pgcursus.run_job_now('adders', 'sums', $1)", self.id)
        [job] = wait_until(lambda: self.db.take("adders", "sums"), what="the final job")
        if not self.db(self.check, job.receipt, job.payload):
            self.db.acknowledge(job)
        return self.db.status("adders", "sums", self.id)

    def is_postponed(self):
        status = self.attempt()
        return status.state in ("scheduled", "waiting") and not status.attempts


@pytest.fixture
def fan_in(sessions):
    db, _ = sessions
    db.create_queue("importers", "parts", partitions=2)
    db.create_queue("adders", "sums")
    yield FanIn(db)
    db("SELECT pgcursus.drop_topic(topic) FROM pgcursus.topics WHERE topic ~ '^(parts|sums)'")


def complete_parts(session):
    completed = []
    while jobs := session.take("importers", "parts", 5):
        session.acknowledge(*jobs)
        completed += jobs
    return completed


def test_the_final_job_runs_only_after_all_parts(sessions, fan_in):
    db, _ = sessions
    assert fan_in.is_postponed()
    [last] = db.take("importers", "parts")
    repeated = db.abandon("importers", "parts")
    completed = in_parallel(sessions, complete_parts) + complete_parts(db)
    assert len(completed) == 49 and [job.id for job in completed if job.delivery == 2] == [repeated.id]
    assert fan_in.is_postponed()

    db("SELECT pgcursus.retry($1, delay => '1 hour')", last.receipt)
    assert all(fan_in.is_postponed() for _ in range(6))  # more often than max_attempts
    db("SELECT pgcursus.run_job_now('importers', 'parts', $1)", last.id)
    assert len(complete_parts(db)) == 1
    db("SELECT pgcursus.run_job_now('adders', 'sums', $1)", fan_in.id)
    db.abandon("adders", "sums")
    assert fan_in.attempt().state == "completed"


def test_a_dead_part_makes_the_final_job_dead_until_both_are_retried(sessions, fan_in):
    db, _ = sessions
    [part] = db.take("importers", "parts")
    db("SELECT pgcursus.reject($1)", part.receipt)
    status = fan_in.attempt()
    assert (status.state, status.error) == ("dead", "a part failed")

    assert len(complete_parts(db)) == 49
    db.wait_for_relay()
    db("SELECT pgcursus.redrive('importers', 'parts') + pgcursus.redrive('adders', 'sums')")
    assert fan_in.is_postponed()
    assert len(complete_parts(db)) == 1
    assert fan_in.attempt().state == "completed"


def test_a_cancelled_part_makes_the_final_job_dead(sessions, fan_in):
    db, _ = sessions
    [part] = db.take("importers", "parts")
    db("SELECT pgcursus.release($1)", part.receipt)
    db("SELECT pgcursus.cancel_job('importers', 'parts', $1)", part.id)
    assert fan_in.attempt().state == "dead"


def consume_all(sessions, statement):
    """Runs a consuming statement in a transaction that rolls back, and then in both sessions until nothing is left."""
    db, _ = sessions
    with db.connection.transaction(force_rollback=True):
        assert db(statement) > 0
    in_parallel(sessions, lambda session: list(iter(lambda: session(statement), 0)))
    while db(statement):
        pass


def test_each_dead_job_causes_one_reaction(sessions):
    *setup, react = sql_statements(QUEUES, "React to a dead job")
    db, _ = sessions
    db.create_queue("loaders", "imports")
    db("SELECT pgcursus.configure_queue('loaders', max_attempts => 2, backoff => '0')")
    for statement in setup:
        db(statement)
    assert db(react) == 0

    rejected, failed, recovered, crashed = db.publish("imports", "abcd")
    db("SELECT pgcursus.reject(receipt, 'invalid') FROM pgcursus.take('loaders', 'imports')")
    for error in "first", "second", "passing":
        db("SELECT pgcursus.retry(receipt, '0', $1) FROM pgcursus.take('loaders', 'imports')", error)
    db.acknowledge(*db.take("loaders", "imports"))
    assert db.status("loaders", "imports", recovered).state == "completed"
    for _ in range(2):
        assert db.abandon("loaders", "imports").id == crashed
    assert db.take("loaders", "imports") == []
    db.wait_for_relay()

    consume_all(sessions, react)
    expected = [(rejected, "invalid"), (failed, "second"), (crashed, "lease expired")]
    assert db("SELECT job::bigint, error FROM failures ORDER BY 1") == expected
    assert db("SELECT pgcursus.redrive('loaders', 'imports')") == [(3,)]


def test_the_index_finds_each_matching_record_once(sessions):
    *setup, update, find = sql_statements(SQL, "Index a JSON field")
    db, _ = sessions
    db("SELECT pgcursus.create_topic('sales', 3)")
    for statement in setup:
        db(statement)
    sales = [json.dumps({"item": "plums" if n % 10 == 0 else f"item {n}", "n": n}) for n in range(300)]
    too_long_for_a_btree = json.dumps({"item": "".join(str(n**7) for n in range(2000))})
    db.publish("sales", [*sales, "not JSON", None, "{}", too_long_for_a_btree])

    consume_all(sessions, update)
    assert sorted(row.payload_text for row in db(find)) == sorted(sales[::10])

    # The row of a removed record must not select the record after it.
    [(partition, offset)] = db("""SELECT partition, "offset" FROM pgcursus.records('sales', contains => '{"n": 0}')""")
    db("SELECT pgcursus.erase('sales', partition => $1, offsets => ARRAY[$2::bigint])", partition, offset)
    assert sorted(row.payload_text for row in db(find)) == sorted(sales[10::10])
