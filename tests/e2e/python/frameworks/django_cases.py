"""Run by test_frameworks.py, in a copy of examples/django."""

import contextlib
import dataclasses
import json
import pickle
import sys
from concurrent.futures import CancelledError
from datetime import timedelta

import pytest
from asgiref.sync import async_to_sync
from django.core.management import call_command
from django.db import connection, transaction
from django.tasks import default_task_backend, signals, task
from django.tasks.exceptions import InvalidTask, TaskResultDoesNotExist, TaskResultMismatch
from django.utils import timezone

import pgcursus
from pgcursus._database import query
from pgcursus.django import as_task, options, schedule

calls = []


@task(takes_context=True)
def flaky(context, *args, **kwargs):
    calls.append((context.task_result.id, context.attempt, args, kwargs))
    if context.attempt == 1:
        raise OSError("try again")
    return "done"


@task
async def coroutine():
    calls.append(pgcursus.current_job().attempt)


@options(max_attempts=1)
@task
def fragile(text="default"):
    job = pgcursus.current_job()
    calls.append((text, job.key, job.headers))
    if text == "fail":
        raise OSError


@dataclasses.dataclass(frozen=True)
class UnknownAddress(Exception):
    address: str


@task
def undeliverable():
    with contextlib.contextmanager(lambda: (yield))():  # assigns the traceback since Python 3.11
        raise UnknownAddress("ann")


VALUES = {"normalized": {1: (b"a", None)}, "model": object(), "huge": "x" * 2**20, "nan": float("nan"), "none": None}


@task
def give(name):
    calls.append(name)
    return VALUES[name]


@task
async def give_async(name):
    return give.call(name)


@task(takes_context=True)
def look_at_itself(context):
    calls.append(look_at_itself.get_result(context.task_result.id))
    raise pgcursus.PermanentError


@task
def acknowledge_itself(**options):
    pgcursus.current_job().acknowledge(connection, **options)
    return object()


@options(max_attempts=1)
@task
def evaluate(source):
    return eval(source)


@pytest.fixture(autouse=True)
def no_calls():
    calls.clear()


def test_a_task_gets_its_arguments_and_context_and_sends_signals(run_jobs):
    events = []

    def receive(task_result, **_):
        events.append((task_result.status, [error.exception_class for error in task_result.errors]))

    for signal in signals.task_enqueued, signals.task_started, signals.task_finished:
        signal.connect(receive)
    result = flaky.enqueue(1, (2, 3), to="ann")
    with pytest.raises(OSError):
        run_jobs()
    run_jobs()
    assert calls == [(result.id, attempt, (1, [2, 3]), {"to": "ann"}) for attempt in (1, 2)]
    assert events == [("READY", []), ("RUNNING", []), ("FAILED", [OSError]), ("RUNNING", []), ("SUCCESSFUL", [])]


def test_a_result_names_an_exception_that_is_a_frozen_dataclass(run_jobs):
    errors = []

    def receive(task_result, **_):
        errors.extend(error.exception_class for error in task_result.errors)

    signals.task_finished.connect(receive)
    undeliverable.enqueue()
    with pytest.raises((UnknownAddress, dataclasses.FrozenInstanceError)):
        run_jobs()
    assert errors == [UnknownAddress]


def test_a_rollback_removes_the_job(run_jobs):
    with transaction.atomic():
        coroutine.enqueue()
        transaction.set_rollback(True)
    assert run_jobs() == []


def test_the_id_of_a_result_names_its_job(run_jobs):
    result = coroutine.enqueue()
    assert pgcursus.Queue(result.task.queue_name).job(int(result.id)).cancel(connection)
    assert run_jobs() == []


@pytest.mark.parametrize("path", ["os.getpid", "this.s", "shop.views.sign_up"])
def test_a_record_can_only_name_a_task(run_jobs, path):
    query(connection, "SELECT pgcursus.publish('default', payload => '{}', event_type => %s)", path)
    with pytest.raises(LookupError, match="has no task"):
        run_jobs()
    assert "this" not in sys.modules


def test_named_arguments_outside_kwargs_are_not_ignored(run_jobs):
    publish = "SELECT pgcursus.publish('default', payload => %s::text, event_type => %s)"
    query(connection, publish, '{"text": "ignored"}', fragile.module_path)
    with pytest.raises(pgcursus.PermanentError, match="kwargs"):
        run_jobs()
    assert calls == []


def test_options_replace_those_of_the_queue(run_jobs):
    job = as_task(fragile).enqueue(connection, "fail")
    with pytest.raises(OSError):
        run_jobs()
    assert job.status(connection).state == "dead"


def test_as_task_has_the_options_of_a_plain_task(run_jobs):
    plain = as_task(fragile)
    once = plain.using(key="k", idempotency_key="once", headers={"a": "b"})
    plain.queue.enqueue_many(connection, [once.prepare("first"), once.prepare("duplicate"), plain.prepare(text="last")])
    run_jobs()
    assert calls == [("first", b"k", {"a": "b"}), ("last", None, {})]


def test_using_selects_only_a_queue_that_the_module_declares(db, settings, monkeypatch):
    settings.TASKS = {"default": settings.TASKS["default"] | {"QUEUES": ["urgent", "default"]}}
    call_command("migrate")
    with pytest.raises(InvalidTask, match='not declared for queue "urgent"'):
        fragile.using(queue_name="urgent").enqueue()
    monkeypatch.setitem(globals(), "urgent", fragile.using(queue_name="urgent"))
    result = fragile.using(queue_name="urgent").enqueue()
    assert pgcursus.Queue("urgent").job(int(result.id)).status(connection).state == "waiting"


def test_migrate_applies_the_settings(db, settings):
    backend = settings.TASKS["default"] | {"QUEUES": ["urgent", "default"], "OPTIONS": {"max_attempts": 2}}
    settings.TASKS = {"default": backend}
    call_command("migrate")
    assert query(connection, 'SELECT "group", max_attempts FROM pgcursus.queue_configs ORDER BY 1') == [
        ("default", 2),
        ("urgent", 2),
    ]
    assert [queue.name for queue in pgcursus.django.load_queues()] == ["urgent", "default"]


@pytest.mark.parametrize("repetition", [1, 2])
def test_a_test_that_commits_leaves_no_job_behind(transactional_db, run_jobs, repetition):
    coroutine.enqueue()
    run_jobs()
    assert calls == [1]
    coroutine.enqueue()


def test_a_task_can_be_enqueued_in_a_pipeline(db):
    connection.ensure_connection()
    with connection.connection.pipeline():
        query(connection, "SET LOCAL application_name = 'has no rows'")
        assert as_task(fragile).queue.job(int(fragile.enqueue().id)).status(connection).state == "waiting"


def test_a_schedule_refuses_run_after():
    with pytest.raises(ValueError, match="run_after"):
        schedule("@yearly")(fragile.using(run_after=timezone.now()))


# ---- results


def test_a_result_follows_its_job_through_a_retry(run_jobs):
    result = flaky.enqueue(1, to="é" * 40000)
    found = flaky.get_result(result.id)
    assert default_task_backend.supports_get_result
    assert (found.task, found.args, found.kwargs, found.backend) == (flaky, [1], {"to": "é" * 40000}, "default")
    assert (found.status, found.attempts, found.errors, found.started_at) == ("READY", 0, [], None)

    with pytest.raises(OSError):
        run_jobs()
    result.refresh()
    assert (result.status, result.attempts, result.finished_at) == ("READY", 1, None)
    with pytest.raises(ValueError, match="not finished"):
        result.return_value

    run_jobs()
    async_to_sync(result.arefresh)()
    assert (result.status, result.return_value, result.attempts) == ("SUCCESSFUL", "done", 2)
    [error] = result.errors
    assert error.exception_class is OSError and 'raise OSError("try again")' in error.traceback
    assert result.enqueued_at <= result.started_at < result.last_attempted_at < result.finished_at
    assert async_to_sync(flaky.aget_result)(result.id) == result == pickle.loads(pickle.dumps(result))


def test_the_attempts_of_a_result_include_the_running_one_and_those_before_a_redrive(run_jobs):
    result = look_at_itself.enqueue()
    for attempts in 1, 2:
        with pytest.raises(pgcursus.PermanentError):
            run_jobs()
        assert (calls[-1].status, calls[-1].attempts, calls[-1].finished_at) == ("RUNNING", attempts, None)
        assert (calls[-1].started_at < calls[-1].last_attempted_at) == (attempts > 1)
        result.refresh()
        assert (result.status, result.attempts) == ("FAILED", attempts) and result.finished_at is not None
        assert [error.exception_class for error in result.errors] == [pgcursus.PermanentError] * attempts
        assert pgcursus.Queue("default").job(int(result.id)).retry(connection)


def test_get_result_finds_only_the_jobs_of_its_task_in_any_queue(run_jobs, settings):
    settings.TASKS = {"default": settings.TASKS["default"] | {"QUEUES": ["urgent", "default"]}}
    call_command("migrate")
    result = fragile.enqueue()
    assert default_task_backend.get_result(result.id).task == fragile
    with pytest.raises(TaskResultMismatch):
        flaky.get_result(result.id)
    [(foreign,)] = query(connection, "SELECT pgcursus.publish('default', payload => '{}', event_type => 'this.s')")
    for id in "", "x", "0", "-1", str(2**62), str(2**63), str(foreign):
        with pytest.raises(TaskResultDoesNotExist):
            fragile.get_result(id)
    assert "this" not in sys.modules


@pytest.mark.parametrize("giving", [give, give_async])
@pytest.mark.parametrize("name, value", [("normalized", {"1": ["a", None]}), ("none", None)])
def test_a_return_value_is_normalized(run_jobs, giving, name, value):
    result = giving.enqueue(name)
    run_jobs()
    assert giving.get_result(result.id).return_value == value


@pytest.mark.parametrize("name, kind", [("model", TypeError), ("huge", ValueError), ("nan", ValueError)])
def test_a_return_value_that_cannot_be_stored_fails_the_task_once(run_jobs, name, kind):
    events = []

    def receive(task_result, **_):
        events.append((task_result.status, [error.exception_class for error in task_result.errors]))

    signals.task_finished.connect(receive)
    result = give.enqueue(name)
    with pytest.raises(pgcursus.PermanentError, match="could not store the result"):
        run_jobs()
    assert run_jobs() == [] and calls == [name]
    receive(give.get_result(result.id))
    assert events == [("FAILED", [kind])] * 2


@pytest.mark.parametrize("name", VALUES)
def test_a_queue_without_a_history_drops_any_return_value(run_jobs, name):
    query(connection, "SELECT pgcursus.configure_queue('default', history => '0')")
    result = give.enqueue(name)
    run_jobs()
    result.refresh()
    assert (result.status, result.attempts) == ("SUCCESSFUL", 1)
    with pytest.raises(ValueError, match="does not have the return value"):
        result.return_value


def test_a_task_that_acknowledges_its_job_passes_its_return_value(run_jobs, caplog):
    results = [acknowledge_itself.enqueue(result=7), acknowledge_itself.enqueue()]
    run_jobs()
    assert [acknowledge_itself.get_result(result.id).return_value for result in results] == [7, None]
    assert "its return value is not stored" in caplog.text


@pytest.mark.parametrize("history", ["7 days", "0"])
@pytest.mark.parametrize(
    "source, kind", [("1 +", SyntaxError), ("json.loads('')", json.JSONDecodeError), ("1 / 0", ZeroDivisionError)]
)
def test_an_error_has_the_class_of_its_exception(run_jobs, history, source, kind):
    query(connection, "SELECT pgcursus.configure_queue('default', history => %s::interval)", history)
    result = evaluate.enqueue(source)
    with pytest.raises(kind):
        run_jobs()
    result.refresh()
    assert (result.status, [error.exception_class for error in result.errors]) == ("FAILED", [kind])


@pytest.mark.parametrize(
    "error, kind", [("timed out after 3 s", TimeoutError), ("lease expired", RuntimeError), ("print", RuntimeError)]
)
def test_a_failure_without_an_exception_gets_one(run_jobs, error, kind):
    result = fragile.enqueue()
    query(connection, "SELECT pgcursus.relay_outbox()")
    query(connection, "SELECT pgcursus.reject(receipt, reason => %s) FROM pgcursus.take('default', 'default')", error)
    [found] = fragile.get_result(result.id).errors
    assert (found.exception_class, found.traceback) == (kind, error)


def test_a_cancelled_task_has_failed_without_an_attempt(run_jobs):
    result = fragile.enqueue()
    pgcursus.Queue("default").job(int(result.id)).cancel(connection)
    result.refresh()
    assert (result.status, result.attempts, result.started_at) == ("FAILED", 0, None) and result.finished_at is not None
    assert [error.exception_class for error in result.errors] == [CancelledError]


@pytest.mark.parametrize("use_tz", [True, False])
def test_a_deferred_task_keeps_the_time_at_which_it_was_enqueued(run_jobs, settings, use_tz):
    settings.USE_TZ = use_tz
    before = timezone.now()
    result = give.using(run_after=before + timedelta(hours=1)).enqueue("none")
    after = timezone.now()
    run_jobs(after=7200)
    result.refresh()
    assert result.status == "SUCCESSFUL" and before <= result.enqueued_at <= after


def test_a_result_outlives_its_record(run_jobs):
    good, bad = give.enqueue("normalized"), fragile.enqueue("fail")
    with pytest.raises(OSError):
        run_jobs()
    query(connection, "SELECT pgcursus.relay_outbox()")
    trim = "SELECT pgcursus_internal.trim_partitions(ARRAY[log_id], '{0}', '{-1}') FROM pgcursus.topics"
    query(connection, trim)
    good, bad = give.get_result(good.id), fragile.get_result(bad.id)
    assert (good.status, good.return_value, good.args) == ("SUCCESSFUL", {"1": ["a", None]}, [])
    assert (bad.status, bad.errors[0].exception_class, bad.args) == ("FAILED", OSError, [])
    assert good.enqueued_at <= good.started_at and bad.enqueued_at <= bad.started_at
