"""Run by test_frameworks.py, in a copy of examples/django."""

import sys

import pytest
from django.core.management import call_command
from django.db import connection, transaction
from django_tasks import signals, task

import pgcursus
from pgcursus.database import query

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
    with pytest.raises(LookupError, match="is not a task"):
        run_jobs()
    assert "this" not in sys.modules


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
