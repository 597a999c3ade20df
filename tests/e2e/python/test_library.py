"""Declaring, enqueueing and cancelling with the Python library, on Debian's psycopg and without a broker."""

import asyncio
import datetime
import sys

import psycopg
import pytest
from psycopg.rows import dict_row

from harness import ROOT, sql

sys.path.insert(0, str(ROOT / "client/python"))
import pgcursus  # noqa: E402
from pgcursus.testing import JobRunner  # noqa: E402

queue = pgcursus.Queue("mails", group="mailers", max_attempts=2, backoff=5, max_backoff=datetime.timedelta(hours=2))


@queue.task
def send(to, subject="hello", **more):
    if to == "invalid":
        raise ValueError("no such address")


@queue.task(name="fan-out")
def fan_out(db):
    """Has a parameter with the name of enqueue()'s own."""


@pytest.fixture(scope="module")
def dsn(cluster):
    dsn = cluster.create_database()
    with psycopg.connect(dsn) as db:
        db.execute("SELECT pgcursus.set_test_database()")
        queue.create(db)
    return dsn


@pytest.fixture
def db(dsn):
    with psycopg.connect(dsn, row_factory=dict_row) as db, db.transaction(force_rollback=True):
        yield db


@pytest.fixture
def run_jobs(db):
    return JobRunner(db, [queue])


def pending(db):
    rows = db.execute("SELECT event_type, pgcursus.text_of(key), payload_json FROM pgcursus.pending_records()")
    return [tuple(row.values()) for row in rows]


def test_a_job_is_a_record_with_the_task_and_its_named_arguments(db):
    send.using(key="k").enqueue(db, "ann", "100%", copies=[1])
    fan_out.enqueue(db, db="shop")
    assert pending(db) == [
        ("test_library.send", "k", {"to": "ann", "subject": "100%", "copies": [1]}),
        ("fan-out", None, {"db": "shop"}),
    ]


def test_a_job_is_rolled_back_with_its_transaction(db, run_jobs):
    with db.transaction(force_rollback=True):
        send.enqueue(db, "ann")
    assert run_jobs() == []


def test_delayed_jobs_run_when_they_are_due(db, run_jobs):
    tomorrow = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
    late = send.using(at=tomorrow).enqueue(db, "ann")
    soon = send.using(delay=3600).using(key="k").enqueue(db, "bob")
    assert (late.status(db).state, late.status(db).until) == ("scheduled", tomorrow)
    assert run_jobs() == []
    assert [job.id for job in run_jobs(after=3600)] == [soon.id]
    assert [job.id for job in run_jobs(after=datetime.timedelta(days=1))] == [late.id]


def test_the_status_follows_a_job(db, run_jobs):
    good, bad = send.enqueue(db, "ann"), send.enqueue(db, "invalid")
    assert good.status(db).state == "waiting"
    for _ in range(2):
        with pytest.raises(ValueError, match="no such address"):
            run_jobs()
    assert run_jobs() == []
    assert good.status(db).state == "completed"
    status = queue.job(bad.id).status(db)
    assert (status.state, status.attempts) == ("dead", 2) and status.error.startswith("ValueError: no such address")


@pytest.mark.parametrize("delay", [None, 3600])
def test_a_cancelled_job_does_not_run(db, run_jobs, delay):
    cancelled, kept = [send.using(delay=delay).enqueue(db, "ann") for _ in range(2)]
    assert cancelled.cancel(db)
    assert [job.id for job in run_jobs(after=3600)] == [kept.id]
    assert cancelled.status(db).state == "cancelled" and not kept.cancel(db)


def test_create_stores_the_settings_and_keeps_omitted_ones(db):
    pgcursus.Queue("mails", group="mailers", max_attempts=7, ordered=True).create(db)
    row = db.execute("SELECT max_attempts, backoff::text, max_backoff::text, ordered FROM pgcursus.queue_configs")
    assert list(row.fetchone().values()) == [7, "00:00:05", "02:00:00", True]


def test_a_misspelled_group_cannot_repeat_the_jobs(db):
    with pytest.raises(psycopg.Error, match="mialers"):
        JobRunner(db, [pgcursus.Queue("mails", group="mialers")])()


def test_an_application_role_can_set_up_what_an_administrator_has_created(db, dsn):
    sql(dsn, "CREATE ROLE shop LOGIN IN ROLE pgcursus_reader, pgcursus_writer")
    with psycopg.connect(dsn, user="shop") as shop:
        pgcursus.install_schema(shop)
        queue.create(shop)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            pgcursus.Queue("new").create(shop)


@pytest.mark.parametrize(
    "call, message",
    [
        (lambda db: send.enqueue(db), "missing a required argument: 'to'"),
        (lambda db: send.enqueue(db, {"ann"}), "not JSON serializable"),
        (lambda db: send.enqueue(db, float("nan")), "not JSON compliant"),
        (lambda db: send.enqueue("ann", "hello"), "expected a connection"),
        (lambda db: send.enqueue("ann"), "expected a connection"),
        (lambda db: pgcursus.Queue("new", timeout="60"), "invalid timeout '60'"),
        (lambda db: queue.task(name="new", timeout=0)(print), "invalid timeout 0"),
        (lambda db: send.using(at=datetime.datetime(2030, 1, 1)), "has no time zone"),
        (lambda db: send.using(at=datetime.datetime.now().astimezone(), delay=1), "cannot be used together"),
        (lambda db: queue.task(send.function), "already has a task"),
        (lambda db: queue.task(lambda *names: None), "cannot be passed by name"),
        (lambda db: pgcursus.current_job(), "no job is running"),
    ],
)
def test_a_wrong_call_fails_before_anything_is_enqueued(db, call, message):
    with pytest.raises(Exception, match=message):
        call(db)
    assert pending(db) == []


def test_an_asynchronous_connection_is_rejected(dsn):
    async def enqueue():
        async with await psycopg.AsyncConnection.connect(dsn) as db:
            send.enqueue(db, "ann")

    with pytest.raises(TypeError, match="asynchronous connections are not supported"):
        asyncio.run(enqueue())
