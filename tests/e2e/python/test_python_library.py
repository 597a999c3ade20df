"""Declaring, enqueueing and cancelling with the Python library, on Debian's psycopg and without a broker."""

import asyncio
import contextlib
import datetime
import subprocess
import sys

import psycopg
import pytest
from psycopg.rows import dict_row

from harness import ROOT, sql
from python_project import Project

sys.path.insert(0, str(ROOT / "client/python"))
import pgcursus  # noqa: E402
from pgcursus.testing import AsyncJobRunner, JobRunner  # noqa: E402

queue = pgcursus.Queue("mails", group="mailers", max_attempts=2, backoff=5, max_backoff=datetime.timedelta(hours=2))


@queue.task
def send(to, subject="hello", **more):
    if to == "invalid":
        raise ValueError("no such address")


@queue.task(name="fan-out")
def fan_out(db):
    """Has a parameter with the name of enqueue()'s own."""


values = []


@queue.task(store_result=True)
def give():
    return values.pop()


loops = []


@queue.task
async def remember_loop():
    loops.append(asyncio.get_running_loop())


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
        ("test_python_library.send", "k", {"to": "ann", "subject": "100%", "copies": [1]}),
        ("fan-out", None, {"db": "shop"}),
    ]


@pytest.mark.parametrize("value", [{1: "a"}, [({"a": {None: 1}},)]])
def test_a_key_that_json_would_turn_into_a_string_is_refused(db, value):
    with pytest.raises(TypeError, match='invalid argument "copies" .* keys must be str'):
        send.enqueue(db, "ann", copies=value)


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
    assert cancelled.cancel(db) and cancelled.cancel(db)
    assert [job.id for job in run_jobs(after=3600)] == [kept.id]
    assert cancelled.status(db).state == "cancelled" and not kept.cancel(db)


def test_create_stores_the_settings_and_keeps_omitted_ones(db):
    pgcursus.Queue("mails", group="mailers", max_attempts=7, ordered=True).create(db)
    row = db.execute("SELECT max_attempts, backoff::text, max_backoff::text, ordered FROM pgcursus.queue_configs")
    assert list(row.fetchone().values()) == [7, "00:00:05", "02:00:00", True]


def test_create_tells_what_it_changes_and_what_it_keeps(db):
    def create(cron=None, **settings):
        declared = pgcursus.Queue("new", **settings)
        if cron:
            declared.schedule(cron)(declared.task(name="digest")(lambda: None))
        return [line.removeprefix('queue "new": ') for line in declared.create(db)]

    assert create(max_attempts=1, backoff=0.0104) == [
        "created the topic",
        "stored max_attempts=1, backoff=0.01, max_backoff=3600, ordered=False, history=604800",
    ]
    assert create(max_attempts=1, backoff=0.0104) == []
    assert create("@daily", backoff=7200, ordered=True) == [
        "max_attempts is 1 in the database, but the code omits it, so a new queue would get 12",
        "changed backoff from 0.01 to 7200",
        "changed ordered from False to True",
        'added schedule "python:new:new:digest": "@daily" in UTC with {}',
    ]
    settings = dict(max_attempts=1, backoff=7200, ordered=True)
    assert create("@daily", **settings) == []
    [change] = create("@hourly", **settings)
    assert change.startswith('changed schedule "python:new:new:digest" from "@daily" in UTC with {} to "@hourly"')
    [change] = create(**settings)
    assert change.startswith('removed schedule "python:new:new:digest"')


def test_create_sets_keeps_and_removes_max_running(db):
    def create(**settings):
        return [line.partition(": ")[2] for line in pgcursus.Queue("limited", **settings).create(db)]

    assert create(max_running=3)[-1].endswith("ordered=False, max_running=3, history=604800")
    assert create(max_running=3) == []
    assert create() == ["max_running is 3 in the database, but the code omits it, so a new queue would get unlimited"]
    assert create(max_running=-1) == ["changed max_running from 3 to unlimited"]
    assert create() == []
    for invalid in 0, -2, 1.5, True:
        with pytest.raises(ValueError, match="invalid max_running"):
            pgcursus.Queue("limited", max_running=invalid)


def create_queue(db, name="new", **settings):
    return [line.partition(": ")[2] for line in pgcursus.Queue(name, **settings).create(db)]


def stored_value(db, column):
    row = db.execute(f"""SELECT {column} AS value FROM pgcursus.queue_configs, pgcursus.topics
                          WHERE "group" = 'new' AND topic = 'new'""").fetchone()
    return row["value"]


def test_a_new_queue_has_seven_days_of_history_and_keeps_what_is_stored(db):
    create_queue(db)
    assert stored_value(db, "history") == datetime.timedelta(days=7) and create_queue(db) == []
    assert create_queue(db, history=datetime.timedelta(hours=1)) == ["changed history from 604800 to 3600"]
    assert create_queue(db, history=0) == ["changed history from 3600 to 0"]
    assert create_queue(db) == ["history is 0 in the database, but the code omits it, so a new queue would get 604800"]
    assert stored_value(db, "history") == datetime.timedelta(0)


def test_a_queue_whose_history_was_never_set_gets_the_default(db):
    db.execute("SELECT pgcursus.create_topic('new'), pgcursus.configure_queue('new', 12, topic => 'new')")
    assert create_queue(db) == ["changed history from 0 to 604800"]
    assert stored_value(db, "history") == datetime.timedelta(days=7)


def test_store_result_is_refused_without_a_history(db):
    def create(**settings):
        declared = pgcursus.Queue("new", **settings)
        declared.task(name="report", store_result=True)(lambda: 1)
        return declared.create(db)

    create_queue(db, history=0)
    with pytest.raises(ValueError, match='task "report" has store_result, but queue "new" has history=0'):
        create(history=0)
    with pytest.raises(ValueError, match='task "report" has store_result, but the queue has no history'):
        create(max_attempts=1)
    assert stored_value(db, "max_attempts") == 12
    assert create(history=60) == ['queue "new": changed history from 0 to 60']


def test_create_sets_keeps_and_removes_max_running_per_key(db):
    assert "max_running_per_key=2" in create_queue(db, max_running_per_key=2)[-1]
    assert create_queue(db, max_running_per_key=2) == []
    [kept] = create_queue(db)
    assert kept.startswith("max_running_per_key is 2 in the database") and stored_value(db, "max_running_per_key") == 2
    assert create_queue(db, max_running_per_key=-1) == ["changed max_running_per_key from 2 to unlimited"]


def test_a_limit_per_key_that_the_stored_order_would_override_is_refused(db):
    create_queue(db, ordered=True)
    with pytest.raises(ValueError, match="declare ordered=False"):
        create_queue(db, max_running_per_key=2)
    assert len(create_queue(db, max_running_per_key=2, ordered=False)) == 2


def test_create_adds_partitions_but_removes_none(db):
    create_queue(db, partitions=2)
    assert stored_value(db, "partitions") == 2 and create_queue(db, partitions=2) == create_queue(db) == []
    assert create_queue(db, partitions=4) == ["changed partitions from 2 to 4"]
    with pytest.raises(ValueError, match="cannot lose partitions: declare partitions=4"):
        create_queue(db, partitions=2)
    assert stored_value(db, "partitions") == 4


@pytest.mark.parametrize("setting", [{"ordered": True}, {"max_running_per_key": 2}])
@pytest.mark.parametrize("where", ["code", "database", "other queue"])
def test_create_moves_no_keys_on_which_a_queue_depends(db, setting, where):
    db.execute("SELECT pgcursus.create_topic('new')")
    create_queue(db, **(setting if where == "database" else {}))
    if where == "other queue":
        create_queue(db, group="other", **setting)
    declared = {"partitions": 4} | (setting if where == "code" else {})
    with pytest.raises(ValueError, match="adding partitions moves keys") as error:
        create_queue(db, **declared)
    assert stored_value(db, "partitions") == 1
    db.execute(str(error.value).rpartition("run ")[2])
    assert not any("partitions" in line for line in create_queue(db, **declared))


@pytest.mark.parametrize(
    "name, invalid",
    [
        ("history", [-1, 0.5, "7 days", True, float("nan"), datetime.timedelta(days=3651)]),
        ("max_running_per_key", [0, -2, 1001, 1.5, True]),
        ("partitions", [0, -1, "4", True]),
    ],
)
def test_an_invalid_setting_is_refused_where_it_is_declared(name, invalid):
    for value in invalid:
        with pytest.raises(ValueError, match=f"invalid {name}"):
            pgcursus.Queue("new", **{name: value})


@pytest.mark.parametrize("value", [None, False, "\\u0000 é 🎉", {"a": [1, 2.5, 10**30]}, "x" * (2**20 - 2)], ids=type)
def test_a_job_has_the_return_value_of_its_task_as_its_result(db, run_jobs, value):
    values.append(value)
    job = give.enqueue(db)
    run_jobs()
    assert queue.job(job.id).result(db) == value


def test_a_job_without_a_result_tells_why(db, run_jobs):
    def reason(job):
        with pytest.raises(pgcursus.NoResultError) as error:
            job.result(db)
        assert error.value.status == job.status(db)
        return str(error.value)

    later, discarding, failing = give.using(delay=60).enqueue(db), send.enqueue(db, "ann"), give.enqueue(db)
    for _ in range(2):
        with pytest.raises(IndexError):
            run_jobs()
    assert reason(later) == f"job {later.id} has no result yet: it is scheduled"
    assert "does not have store_result" in reason(discarding)
    assert reason(failing).endswith("it is dead: IndexError: pop from empty list")
    assert later.cancel(db) and reason(later).endswith("it is cancelled")
    assert reason(queue.job(2**62)).endswith("it is unknown")


@pytest.mark.parametrize(
    "value, reason",
    [
        ({1}, "not JSON serializable"),
        ({1: 2}, "keys must be str"),
        ([float("nan")], "not JSON compliant"),
        ({"\\\0": 1}, "NUL character"),
        ("\ud800", "lone surrogate"),
        ("é" * 2**19, "the maximum is 1048576"),
    ],
    ids=lambda value: str(ascii(value))[:30],
)
def test_a_result_that_cannot_be_stored_makes_the_job_dead_at_once(db, run_jobs, value, reason):
    values.append(value)
    job = give.enqueue(db)
    with pytest.raises(pgcursus.PermanentError, match=f"could not store the result: .*{reason}"):
        run_jobs()
    status = job.status(db)
    assert (status.state, status.attempts) == ("dead", 1) and reason in status.error


def test_a_task_that_acknowledges_its_job_must_pass_its_result(db):
    declared = pgcursus.Queue("mails", group="mailers")
    task = declared.task(name="own", store_result=True)(lambda **more: pgcursus.current_job().acknowledge(db, **more))
    with_result, without = task.enqueue(db, result=[7]), task.enqueue(db)
    with pytest.raises(pgcursus.PermanentError, match=r"must call acknowledge\(db, result="):
        JobRunner(db, [declared])()
    assert with_result.result(db) == [7] and without.status(db).state == "dead"


def test_create_subscribes_to_an_existing_topic_unless_that_could_repeat_jobs(db):
    db.execute("SELECT pgcursus.create_topic('old'); SELECT pgcursus.publish('old', payload => 'a')")
    first = pgcursus.Queue("old")
    first.create(db)
    assert db.execute("SELECT waiting FROM pgcursus.queue_backlogs WHERE topic = 'old'").fetchall() == [{"waiting": 1}]
    with pytest.raises(pgcursus.PermanentError):
        JobRunner(db, [first])()
    for _ in range(2):
        assert 'group "second" is not subscribed' in pgcursus.Queue("old", group="second").create(db)[0]


def test_a_task_has_the_name_and_the_docstring_of_its_function():
    @pgcursus.Queue("q").task
    def remind():
        """Sends a reminder."""

    assert (remind.__name__, remind.using(delay=1).__doc__) == ("remind", "Sends a reminder.")


def test_a_stored_error_has_the_line_of_the_task_however_long_the_rest_is(db, run_jobs):
    library = {}
    source = """
def descend(depth):
    if depth == 0:
        raise KeyError("the root cause" * 1000)
    try:
        descend(depth - 1)
    except Exception as error:
        if depth % 50 == 0:
            raise RuntimeError("x" * 5000) from error
        raise
"""
    exec(compile(source, "/lib/site-packages/library.py", "exec"), library)

    @queue.task(name="deep", max_attempts=1)
    def deep():
        library["descend"](349)

    job = deep.enqueue(db)
    with pytest.raises(RuntimeError):
        run_jobs()
    error = job.status(db).error
    assert error.startswith("RuntimeError: xxx") and 'library["descend"](349)' in error
    assert "Caused by KeyError: 'the root cause" in error and error.endswith("in descend")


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
        (lambda db: send.enqueue(db, {"ann"}), 'argument "to" of task .* not JSON serializable'),
        (lambda db: send.enqueue(db, float("nan")), "not JSON compliant"),
        (lambda db: send.enqueue("ann", "hello"), "expected a connection"),
        (lambda db: send.enqueue("ann"), "expected a connection"),
        (lambda db: pgcursus.Queue("new", timeout="60"), "invalid timeout '60'"),
        (lambda db: queue.task(name="new", timeout=0)(print), "invalid timeout 0"),
        (lambda db: send.using(at=datetime.datetime(2030, 1, 1)), "has no time zone"),
        (lambda db: send.using(at=datetime.datetime.now().astimezone(), delay=1), "cannot be used together"),
        (lambda db: queue.task(send.function), "already has a task"),
        (lambda db: queue.task(lambda *names: None), "cannot be passed by name"),
        (lambda db: queue.task(max_attempts=0), "invalid max_attempts 0"),
        (lambda db: pgcursus.Queue("new", ordered=True, max_running_per_key=2), "an ordered queue runs one job"),
        (lambda db: queue.task(backoff=-1), "invalid backoff -1"),
        (lambda db: queue.task(name="generator")(lambda: (yield))._run({}), "is a generator"),
        (lambda db: queue.schedule("@daily")(send), "missing a required argument: 'to'"),
        (lambda db: send.using(headers={"n": 1}).enqueue(db, "ann"), 'invalid value for header "n"'),
        (lambda db: pgcursus.Queue("other").enqueue_many(db, [send.prepare("ann")]), 'belongs to queue "mails"'),
        (lambda db: asyncio.run(send.enqueue_async(db, "ann")), "expected an asynchronous connection"),
        (lambda db: pgcursus.current_job(), "no job is running"),
    ],
)
def test_a_wrong_call_fails_before_anything_is_enqueued(db, call, message):
    with pytest.raises(Exception, match=message):
        call(db)
    assert pending(db) == []


@pytest.mark.parametrize("autocommit", [False, True])
def test_calls_in_a_pipeline_return_their_results(dsn, autocommit):
    with psycopg.connect(dsn, autocommit=autocommit) as db, db.pipeline():
        queue.create(db)
        job = send.using(delay=600).enqueue(db, "ann")
        jobs = [job, *queue.enqueue_many(db, [send.using(delay=600).prepare("bob")] * 9)]
        assert [job.status(db).state for job in jobs] == ["scheduled"] * 10
        assert [job.cancel(db) for job in jobs] == [True] * 10
        assert pgcursus._database.query(db, "SET application_name = 'has no rows'") == []


def test_a_call_in_a_pipeline_raises_its_error_and_commits_nothing(dsn):
    with psycopg.connect(dsn, autocommit=True) as db:
        with db.pipeline():
            job = send.using(delay=600).enqueue(db, "ann")
            with pytest.raises(psycopg.errors.UndefinedObject):
                pgcursus.Queue("missing").job(1).status(db)
        assert job.status(db).state == "unknown"  # a pipeline is one implicit transaction


def test_everything_can_be_awaited_on_an_asynchronous_connection(dsn):
    async def use(db):
        with pytest.raises(TypeError, match='ends in "_async"'):
            send.enqueue(db, "ann")
        cancelled = await send.using(delay=60).enqueue_async(db, "ann")
        kept = await queue.enqueue_many_async(db, [send.prepare("bob"), send.prepare("eve")])
        assert await cancelled.cancel_async(db)
        assert [job.id for job in await AsyncJobRunner(db, [queue])(after=60)] == [job.id for job in kept]
        assert (await kept[0].status_async(db)).state == "completed"

    async def main():
        async with await psycopg.AsyncConnection.connect(dsn, row_factory=dict_row) as db:
            async with db.transaction(force_rollback=True):
                await use(db)

    asyncio.run(main())


def test_many_jobs_keep_their_order_and_their_own_options(db, run_jobs):
    new = [
        send.using(key=str(n), headers={"n": str(n), "raw": b"\xff", "none": None}).prepare("ann") for n in range(50)
    ]
    jobs = queue.enqueue_many(db, [*new, send.using(delay=60).prepare("bob")])
    done = run_jobs()
    assert [job.id for job in done] == [job.id for job in jobs[:-1]] and queue.enqueue_many(db, []) == []
    assert (done[7].key, done[7].headers) == (b"7", {"n": "7", "raw": b"\xff", "none": None})


@pytest.mark.parametrize("count", [4, 40])
def test_a_batch_applies_delays_and_idempotency_keys_as_single_jobs_do(db, run_jobs, count):
    options = [{}, {"delay": 3600}, {"idempotency_key": "once"}, {"idempotency_key": "once"}]
    jobs = queue.enqueue_many(db, [send.using(**options[n % 4]).prepare("ann") for n in range(count)])
    assert [job.id for job in run_jobs()] == [job.id for n, job in enumerate(jobs) if n % 4 == 0 or n == 2]


def test_the_key_of_a_running_job_can_be_passed_on(db, run_jobs):
    send.using(key="é").enqueue(db, "ann")
    send.using(key=run_jobs()[0].key).enqueue(db, "bob")
    assert run_jobs()[0].key == "é".encode()


def test_an_idempotency_key_drops_the_second_job(db, run_jobs):
    first, second = [send.using(idempotency_key="order-7").enqueue(db, to) for to in ("ann", "bob")]
    assert [job.id for job in run_jobs()] == [first.id]
    assert second.status(db).state != "completed"


def test_the_status_of_a_duplicate_has_the_id_of_its_original(db, run_jobs):
    first = send.using(idempotency_key="order-8").enqueue(db, "ann")
    run_jobs()
    second = send.using(idempotency_key="order-8").enqueue(db, "bob")
    assert [job.status(db).duplicate_of for job in (first, second)] == [None, first.id]
    run_jobs()
    assert [job.status(db).duplicate_of for job in (first, second)] == [None, first.id]
    assert second.status(db).state == "cancelled"


def test_the_hook_around_enqueueing_can_add_headers_and_sees_errors(db, run_jobs, monkeypatch):
    seen = []

    @contextlib.contextmanager
    def around_enqueue(jobs):
        for job in jobs:
            job.headers["trace"] = "t1"
        try:
            yield
        except Exception as error:
            seen.append(error)
            raise

    monkeypatch.setattr(queue, "around_enqueue", around_enqueue)
    send.enqueue(db, "ann")
    assert run_jobs()[0].headers == {"trace": "t1"} and send.headers == {}
    with pytest.raises(psycopg.Error) as error:
        send.using(key="\0").enqueue(db, "ann")
    assert seen == [error.value]


def test_create_stores_the_declared_schedules_and_removes_the_others(db):
    def stored():
        rows = db.execute("SELECT name, cron, pgcursus.text_of(payload), event_type FROM pgcursus.schedules ORDER BY 1")
        return [tuple(row.values()) for row in rows]

    db.execute("SELECT pgcursus.schedule('by-hand', 'mails', '@daily')")
    declared = pgcursus.Queue("mails", group="mailers")

    @declared.schedule("0 7 * * *", arguments={"to": "staff"}, name="early")
    @declared.schedule("0 19 * * *", time_zone="Europe/Berlin")
    def digest(to="all"):
        pass

    declared.create(db)
    assert [row[1:] for row in stored()[1:]] == [
        ("0 19 * * *", "{}", digest.name),
        ("0 7 * * *", '{"to": "staff"}', digest.name),
    ]
    queue.create(db)
    assert [row[0] for row in stored()] == ["by-hand"]


def scheduled(**options):
    declared = pgcursus.Queue("mails", group="mailers")
    declared.schedule("@yearly")(declared.task(name="sync")(lambda: None).using(**options))
    return declared


def test_a_schedule_has_the_key_and_the_headers_of_its_task(db):
    headers = {"text": "é", "bytes": b"\xff", "none": None}
    stored_headers = headers | {"bytes": {"base64": "/w=="}}
    for options, key, stored in [
        ({"key": "stock"}, "stock", None),
        ({"key": 7}, "7", None),
        ({"key": b"stock", "headers": headers}, "stock", stored_headers),
        ({"key": "stock"}, "stock", None),
        ({"key": ""}, None, None),
    ]:
        assert any("schedule" in change for change in scheduled(**options).create(db))
        assert not any("schedule" in change for change in scheduled(**options).create(db))
        rows = db.execute("SELECT key_text, headers FROM pgcursus.schedules").fetchall()
        assert rows == [{"key_text": key, "headers": stored}]


@pytest.mark.parametrize(
    "name, value", [("delay", 0), ("at", datetime.datetime.now(datetime.UTC)), ("idempotency_key", "once")]
)
def test_a_schedule_refuses_the_options_of_a_single_job(name, value):
    with pytest.raises(ValueError, match=f'cannot have the option "{name}"'):
        scheduled(**{name: value})


def test_the_default_retries_of_a_new_queue_last_half_an_hour(db):
    pgcursus.Queue("new").create(db)
    row = db.execute("""SELECT max_attempts FROM pgcursus.queue_configs WHERE "group" = 'new'""").fetchone()
    assert sum(2**attempt for attempt in range(row["max_attempts"] - 1)) > 1800


def test_coroutine_tasks_share_one_event_loop_in_tests(db, run_jobs):
    for _ in range(2):
        remember_loop.enqueue(db)
        run_jobs()
    assert len(loops) == 2 and loops[0] is loops[1]


@pytest.mark.parametrize(
    "command, output",
    [
        (["tasks.py"], "tasks.note"),
        (["shop/tasks.py"], "shop.tasks.note"),
        (["-m", "shop.tasks"], "shop.tasks.note"),
        (["folder/tasks.py"], 'no worker can know task "__main__.note"'),
    ],
)
def test_a_task_of_a_script_has_the_name_that_the_worker_knows(tmp_path, command, output):
    for file in "tasks.py", "shop/tasks.py", "folder/tasks.py":
        (tmp_path / file).parent.mkdir(exist_ok=True)
        (tmp_path / file).write_text(
            "import pgcursus\n@pgcursus.Queue('q').task\ndef note(): pass\nprint(note.prepare().task)"
        )
    (tmp_path / "shop/__init__.py").touch()
    environment = {"PYTHONPATH": str(ROOT / "client/python"), "PYTHONDONTWRITEBYTECODE": "1"}
    done = subprocess.run([sys.executable, *command], cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert done.stdout == f"{output}\n" or (done.returncode and output in done.stderr)


@pytest.mark.parametrize(
    "line, status, expected",
    [
        ("lazy from reports import reports", 0, 'queue "reports": created the topic'),
        ("lazy import digest", 0, 'added schedule "python:letters:letters:digest.send"'),
        ("lazy from reprots import reports", 1, 'lazy import "reports" of module "app"'),
    ],
)
def test_a_lazy_import_declares_what_an_eager_one_would(tmp_path, database, line, status, expected):
    project = Project(tmp_path).connect_to(database)
    project.environment["PYTHONPATH"] = str(ROOT / "client/python")
    project.append("app.py", f"import pgcursus\nletters = pgcursus.Queue('letters')\n{line}\n")
    project.append("reports.py", "import pgcursus\nreports = pgcursus.Queue('reports')\n")
    project.append("digest.py", "import app\n@app.letters.schedule('@yearly')\ndef send(): pass\n")
    assert expected in project.run("-m", "pgcursus", "setup", "app", status=status)
