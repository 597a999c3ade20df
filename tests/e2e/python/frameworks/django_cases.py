"""Run by test_frameworks.py, in a copy of examples/django."""

import contextlib
import dataclasses
import sys

import pytest
from django.core.management import call_command
from django.db import connection, transaction
from django.tasks import signals, task
from django.tasks.exceptions import InvalidTask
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
