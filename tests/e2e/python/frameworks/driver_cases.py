"""Every call that takes a connection, on every kind of connection. Run by test_frameworks.py, in an empty database."""

import json
from contextlib import asynccontextmanager, closing
from datetime import datetime, timedelta, timezone

import asyncpg
import psycopg
import psycopg2.extras
import pytest
import sqlalchemy
from sqlalchemy import orm
from sqlalchemy.ext import asyncio as aio

import pgcursus
from pgcursus.testing import AsyncJobRunner, JobRunner

pytestmark = pytest.mark.anyio

TEXT = "100%s :p1 $1 'é\\"  # has the placeholders of all drivers
queue = pgcursus.Queue("notes", backoff=60)
runs, connections = [], []


@queue.task
def note(text):
    job = pgcursus.current_job()
    runs.append((text, job.key, job.headers))
    job.acknowledge(connections[-1])


@queue.task
async def note_async(text):
    job = pgcursus.current_job()
    runs.append((text, job.key, job.headers))
    await job.acknowledge_async(connections[-1])


@queue.task(store_result=True)
def echo(value):
    return value


@queue.task
def die():
    raise pgcursus.PermanentError()


@queue.schedule("@yearly", arguments={"error": TEXT})
def fail(error):
    raise ValueError(error)


@pytest.fixture
def anyio_backend():
    """Otherwise the tests would also run on Trio, if it is installed."""
    return "asyncio"


@pytest.fixture(scope="session", autouse=True)
def schema():
    with psycopg.connect() as db:
        pgcursus.install_schema(db)
        db.execute("SELECT pgcursus.set_test_database()")
        queue.create(db)


# ---- connections, each in a transaction that is never committed


@asynccontextmanager
async def asyncpg_connection():
    db = await asyncpg.connect()
    await db.transaction().start()
    yield db
    await db.close()


@asynccontextmanager
async def asyncpg_pool_with_json_codecs():
    async def init(db):
        for name in "json", "jsonb":
            await db.set_type_codec(name, encoder=json.dumps, decoder=json.loads, schema="pg_catalog")

    async with asyncpg.create_pool(min_size=1, init=init) as pool, pool.acquire() as db:
        await (transaction := db.transaction()).start()
        yield db
        await transaction.rollback()


@asynccontextmanager
async def psycopg_async(**options):
    db = await psycopg.AsyncConnection.connect(row_factory=psycopg.rows.dict_row, **options)
    yield db
    await db.close()


@asynccontextmanager
async def sqlalchemy_async(driver, kind):
    engine = aio.create_async_engine(f"postgresql+{driver}://")
    if kind == "connection":
        db = await engine.connect()
    elif kind == "session":
        db = aio.AsyncSession(engine)
    else:
        db = aio.async_scoped_session(aio.async_sessionmaker(engine), lambda: "one scope")
    yield db
    await db.close()
    await engine.dispose()


def sqlalchemy_sync(driver, kind):
    engine = sqlalchemy.create_engine(f"postgresql+{driver}://", poolclass=sqlalchemy.NullPool)
    if kind == "connection":
        return engine.connect()
    return orm.Session(engine) if kind == "session" else orm.scoped_session(orm.sessionmaker(engine))


KINDS = "connection", "session", "scoped_session"
ASYNCHRONOUS = {
    "asyncpg": asyncpg_connection,
    "asyncpg-pool": asyncpg_pool_with_json_codecs,
    "psycopg": psycopg_async,
    "psycopg-raw": lambda: psycopg_async(cursor_factory=psycopg.AsyncRawCursor),
    **{f"{d}-{k}": lambda d=d, k=k: sqlalchemy_async(d, k) for d in ("asyncpg", "psycopg") for k in KINDS},
}
SYNCHRONOUS = {
    "psycopg-raw": lambda: psycopg.connect(cursor_factory=psycopg.RawCursor),
    "psycopg2": lambda: psycopg2.connect("", cursor_factory=psycopg2.extras.RealDictCursor),
    **{f"{d}-{k}": lambda d=d, k=k: sqlalchemy_sync(d, k) for d in ("psycopg", "psycopg2") for k in KINDS},
}


@pytest.fixture(params=ASYNCHRONOUS)
async def async_db(request):
    async with ASYNCHRONOUS[request.param]() as db:
        connections.append(db)
        runs.clear()
        yield db


@pytest.fixture(params=SYNCHRONOUS)
def sync_db(request):
    with closing(SYNCHRONOUS[request.param]()) as db:
        connections.append(db)
        runs.clear()
        yield db


# ---- tests

OPTIONS = dict(key=TEXT, idempotency_key=TEXT, headers={"text": TEXT, "bytes": b"\xff", "none": None})
EXPECTED_RUNS = [(TEXT, TEXT.encode(), OPTIONS["headers"]), ("first", None, {}), ("second", None, {})]
TOMORROW = datetime.now(timezone.utc).replace(microsecond=0) + timedelta(days=1)


def is_visible_elsewhere(job):
    with psycopg.connect() as db:
        return job.status(db).state != "unknown"


async def test_asynchronous_calls(async_db):
    db, task, run_jobs = async_db, note_async, AsyncJobRunner(async_db, [queue])
    job = await task.using(**OPTIONS).enqueue_async(db, TEXT)
    assert not is_visible_elsewhere(job)
    many = [task.prepare("first"), task.prepare("second"), task.using(at=TOMORROW).prepare("cancelled")]
    *_, later = await queue.enqueue_many_async(db, many)
    assert await later.status_async(db) == pgcursus.JobStatus("scheduled", 0, None, TOMORROW)
    assert await later.cancel_async(db) is True
    await run_jobs(after=2 * 86400)
    assert runs == EXPECTED_RUNS
    assert [(await each.status_async(db)).state for each in (job, later)] == ["completed", "cancelled"]


async def test_asynchronous_failures(async_db):
    job = await fail.enqueue_async(async_db, TEXT)
    with pytest.raises(ValueError):
        await AsyncJobRunner(async_db, [queue])()
    assert TEXT in (await job.status_async(async_db)).error
    with pytest.raises(TypeError, match="_async"):
        note.enqueue(async_db, "not awaited")


async def test_a_dead_job_is_retried_and_discarded_asynchronously(async_db):
    job = await die.enqueue_async(async_db)
    for change in job.retry_async, job.discard_async:
        assert await change(async_db) is False
        with pytest.raises(pgcursus.PermanentError):
            await AsyncJobRunner(async_db, [queue])()
        assert await change(async_db) is True
    assert (await job.status_async(async_db)).state == "cancelled"


def test_a_dead_job_is_retried_and_discarded(sync_db):
    job = die.enqueue(sync_db)
    for change in job.retry, job.discard:
        assert change(sync_db) is False
        with pytest.raises(pgcursus.PermanentError):
            JobRunner(sync_db, [queue])()
        assert change(sync_db) is True
    assert job.status(sync_db).state == "cancelled"


TOO_LARGE = [1e300] * 4000  # which only the database notices, because jsonb writes out all digits


async def test_asynchronous_results(async_db):
    job = await echo.enqueue_async(async_db, {TEXT: [None]})
    await AsyncJobRunner(async_db, [queue])()
    assert await job.result_async(async_db) == {TEXT: [None]}
    await echo.enqueue_async(async_db, TOO_LARGE)
    with pytest.raises(pgcursus.PermanentError, match="could not store the result"):
        await AsyncJobRunner(async_db, [queue])()


def test_synchronous_results(sync_db):
    job = echo.enqueue(sync_db, {TEXT: [None]})
    JobRunner(sync_db, [queue])()
    assert job.result(sync_db) == {TEXT: [None]}
    echo.enqueue(sync_db, TOO_LARGE)
    with pytest.raises(pgcursus.PermanentError, match="could not store the result"):
        JobRunner(sync_db, [queue])()


def test_synchronous_calls(sync_db):
    db, task, run_jobs = sync_db, note, JobRunner(sync_db, [queue])
    pgcursus.install_schema(db)
    queue.create(db)
    job = task.using(**OPTIONS).enqueue(db, TEXT)
    assert not is_visible_elsewhere(job)
    many = [task.prepare("first"), task.prepare("second"), task.using(at=TOMORROW).prepare("cancelled")]
    *_, later = queue.enqueue_many(db, many)
    assert later.status(db) == pgcursus.JobStatus("scheduled", 0, None, TOMORROW)
    assert later.cancel(db) is True
    run_jobs(after=2 * 86400)
    assert runs == EXPECTED_RUNS
    assert [each.status(db).state for each in (job, later)] == ["completed", "cancelled"]


@pytest.mark.parametrize("kind", ["connection", "session"])
@pytest.mark.parametrize("driver", ["asyncpg", "psycopg"])
async def test_synchronous_calls_through_run_sync(driver, kind):
    async with sqlalchemy_async(driver, kind) as db:
        await db.run_sync(pgcursus.install_schema)
        await db.run_sync(queue.create)
        job = await db.run_sync(note.using(delay=60, key="k").enqueue, TEXT)
        assert (await db.run_sync(job.status)).state == "scheduled"
        assert await db.run_sync(job.cancel)


async def test_asynchronous_calls_in_a_pipeline():
    async with psycopg_async() as db, db.pipeline():
        job = await note_async.enqueue_async(db, TEXT)
        assert await job.cancel_async(db) is True


def test_sqlalchemy_in_a_pipeline_is_refused_before_anything_is_enqueued():
    with sqlalchemy_sync("psycopg", "connection") as db:
        with db.connection.driver_connection.pipeline(), pytest.raises(TypeError, match="pipeline"):
            note.enqueue(db, TEXT)
        assert db.exec_driver_sql("SELECT count(*) FROM pgcursus.pending_records()").scalar() == 0
