"""The queues of the setting TASKS and their jobs in Django's admin.

Only the overview counts all jobs. The other pages read a bounded number of them, however many the queue has.
Every action names its jobs by their IDs, so it changes no job that its confirmation has not counted.
"""

import dataclasses
import functools
import time
from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode

import psycopg
from django.contrib import admin, messages
from django.contrib.admin.utils import quote, unquote
from django.core.exceptions import BadRequest, PermissionDenied
from django.db import DatabaseError, connection, transaction
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect, QueryDict
from django.template.defaultfilters import floatformat, pluralize
from django.template.response import TemplateResponse
from django.urls import path, reverse

from .. import _operations as operations
from .._operations import LISTED_STATES, PARTICIPLES, Action, JobFilter, Progress, Subscription
from . import load_queues
from ._display import displayed, displayed_attempt, displayed_result
from .models import Queue

# After these times, a request ends with the offer to continue.
_SEARCH_SECONDS = 0.5
_SELECT_SECONDS = 5.0
_CHANGE_SECONDS = 10.0
_MAX_COUNTED_JOBS = 10_000  # for the total of a list
_MAX_SHOWN_ATTEMPTS = 100  # of a job; each can have an error of 4,000 characters
_MAX_SELECTED_JOBS = 50_000  # their IDs fit into Django's default DATA_UPLOAD_MAX_MEMORY_SIZE

_ACTIONS_BY_STATE = {
    "scheduled": [Action.CANCEL],
    "waiting": [Action.CANCEL],
    "retrying": [Action.RETRY, Action.CANCEL],
    "dead": [Action.RETRY, Action.DISCARD],
}


@dataclasses.dataclass(frozen=True)
class _Change:
    """A submitted action."""

    action: Action
    wanted: JobFilter
    ids: list[int]  # ascending
    is_for_all: bool  # the jobs are those that have matched the filter
    next_page: str | None = None  # where further jobs may match it

    @classmethod
    def of(cls, form: QueryDict, wanted: JobFilter) -> "_Change":
        """A field "id" can have many IDs, because Django limits the number of fields."""
        try:
            ids = sorted({operations.parse_id(id) for field in form.getlist("id") for id in field.split()})
            action = Action(form.get("apply_to_all") or form.get("apply"))
        except ValueError as error:
            raise BadRequest(str(error)) from None
        return cls(action, wanted, ids, "apply_to_all" in form, form.get("next_page") or None)

    @property
    def is_empty(self) -> bool:
        return not self.ids and self.next_page is None

    @property
    def needs_confirmation(self) -> bool:
        return self.is_for_all or self.action is not Action.RETRY

    @property
    def selection(self) -> str:
        if not self.is_for_all:
            return f"job{pluralize(self.ids)} {', '.join(str(id) for id in self.ids)}"
        tasks = "all tasks" if self.wanted.task is None else f'task "{self.wanted.task}"'
        jobs = _counted(len(self.ids), f"{self.wanted.state} job")
        return f"the {jobs} of {tasks}" if self.next_page is None else f"{jobs} of {tasks}"


@admin.register(Queue)
class QueueAdmin(admin.ModelAdmin):  # type: ignore[type-arg]  # generic only in django-stubs
    """The permission view_queue shows the jobs. change_queue also allows changing them, and pausing a queue."""

    def has_add_permission(self, request: HttpRequest) -> bool:
        return False

    def has_delete_permission(self, request: HttpRequest, obj: Queue | None = None) -> bool:
        return False

    def get_object(self, request: HttpRequest, object_id: str, from_field: str | None = None) -> Queue | None:
        return Queue(name=object_id) if object_id in _declared_queues() else None

    def get_urls(self) -> list[Any]:
        """The admin's index and its recent actions link to the names "changelist" and "change"."""
        return [
            path("", self._guard(self._overview), name="pgcursus_queue_changelist"),
            path("<object_id>/", self._guard(self._list_jobs), name="pgcursus_queue_change"),
            path("<object_id>/job/", self._guard(self._show_job), name="pgcursus_queue_job"),
            path("<object_id>/key/", self._guard(self._show_key), name="pgcursus_queue_key"),
            path("<object_id>/apply/", self._guard(self._apply), name="pgcursus_queue_apply"),
            path("<object_id>/pause/", self._guard(self._pause), name="pgcursus_queue_pause"),
            path("<object_id>/history/", self._guard(self.history_view), name="pgcursus_queue_history"),
        ]

    def _guard(self, view: Callable[..., HttpResponse]) -> Any:
        """Adds the login, the CSRF check, the permission to view, and a page for errors of the database."""

        @functools.wraps(view)
        def guarded(request: HttpRequest, **arguments: str) -> HttpResponse:
            if not self.has_view_or_change_permission(request):
                raise PermissionDenied
            if connection.vendor != "postgresql":
                problem = f'jobs need PostgreSQL, but database "{connection.alias}" uses {connection.vendor}'
                return self._render(request, "base", "Queues", problem=problem)
            try:
                return view(request, **arguments)
            except DatabaseError as error:
                cause = error.__cause__
                if not isinstance(cause, psycopg.Error) or connection.in_atomic_block:
                    raise
                response = self._render(request, "base", "Queues", problem=operations.explain(cause))
                response.status_code = 400 if isinstance(cause, psycopg.DataError) else 503
                return response

        # With ATOMIC_REQUESTS, workers would wait until an action has changed all of its jobs.
        return transaction.non_atomic_requests(self.admin_site.admin_view(guarded))

    def _render(self, request: HttpRequest, template: str, title: str, **values: Any) -> HttpResponse:
        request.current_app = self.admin_site.name
        context = self.admin_site.each_context(request) | {"opts": self.opts, "title": title, "subtitle": None}
        return TemplateResponse(request, f"admin/pgcursus/{template}.html", context | values)

    def _list_url(self, queue: Subscription, wanted: JobFilter, page: str | None = None, view: str = "change") -> str:
        """The URL of an action has its list too, which therefore survives a login."""
        url = reverse(f"admin:pgcursus_queue_{view}", args=[quote(queue.topic)], current_app=self.admin_site.name)
        parameters = {"state": wanted.state, "task": wanted.task, "page": page}
        return f"{url}?{urlencode({name: value for name, value in parameters.items() if value is not None})}"

    def _back_url(self, request: HttpRequest, queue: Subscription) -> str:
        return self._list_url(queue, _filter_of(request.GET), request.GET.get("page") or None)

    def _allowed_actions(self, request: HttpRequest, state: str | None) -> list[Action]:
        if state is None or not self.has_change_permission(request):
            return []
        return _ACTIONS_BY_STATE.get(state, [])

    # ---- pages ---------------------------------------------------------------------------------------

    def _overview(self, request: HttpRequest) -> HttpResponse:
        rows = []
        for name, queue in _declared_queues().items():
            backlogs = {backlog.topic: backlog for backlog in operations.read_backlogs(connection, queue.group)}
            rows.append({"name": name, "backlog": backlogs.get(name)})
        return self._render(request, "overview", "Queues", rows=rows)

    def _list_jobs(self, request: HttpRequest, object_id: str) -> HttpResponse:
        queue = _find_queue(object_id)
        wanted = _filter_of(request.GET)
        start = request.GET.get("page") or None
        deadline = time.monotonic() + _SEARCH_SECONDS
        jobs = []
        for page in operations.read_pages(connection, queue, wanted, self.list_per_page, start):
            jobs += page.jobs
            if time.monotonic() >= deadline:
                break
        config = operations.read_config(connection, queue.group)
        return self._render(
            request,
            "jobs",
            f"{wanted.state} jobs of queue ".capitalize() + queue.topic,
            queue=queue,
            wanted=wanted,
            jobs=[displayed(job) for job in jobs],
            total=_describe_total(queue, wanted) if jobs else None,
            is_paused=config is not None and config.is_paused,
            pause_url=self._list_url(queue, wanted, start, "pause") if self.has_change_permission(request) else None,
            apply_url=self._list_url(queue, wanted, start, "apply"),
            actions=self._allowed_actions(request, wanted.state),
            state_urls={state: self._list_url(queue, JobFilter(state, wanted.task)) for state in LISTED_STATES},
            first_url=self._list_url(queue, wanted) if start else None,
            next_url=self._list_url(queue, wanted, page.next_page) if page.next_page else None,
        )

    def _show_job(self, request: HttpRequest, object_id: str) -> HttpResponse:
        queue = _find_queue(object_id)
        id = request.GET.get("id", "").strip()
        try:
            history = operations.read_history(connection, queue, operations.parse_id(id))
        except ValueError:
            history = None
        if history is None:
            self.message_user(request, f'The queue has no job "{id}", or retention has removed it.', messages.WARNING)
            return HttpResponseRedirect(self._list_url(queue, JobFilter()))
        job = history.job
        return self._render(
            request,
            "job",
            f"Job {job.id}",
            queue=queue,
            job=displayed(job),
            result=displayed_result(history.result),
            attempts=[displayed_attempt(attempt) for attempt in history.attempts[-_MAX_SHOWN_ATTEMPTS:]],
            attempt_count=len(history.attempts),
            has_history=bool(history.attempts) or operations.has_history(connection, queue.group),
            apply_url=self._list_url(queue, JobFilter(job.state), view="apply"),
            max_bytes=operations.MAX_VALUE_BYTES,
            actions=self._allowed_actions(request, job.state),
        )

    def _show_key(self, request: HttpRequest, object_id: str) -> HttpResponse:
        queue = _find_queue(object_id)
        key = request.GET.get("key", "")
        limit = self.list_per_page
        attempts = operations.read_attempts(connection, queue, limit + 1, key=key)
        deadline = time.monotonic() + _SELECT_SECONDS
        jobs = []
        for page in operations.read_pages_of_key(connection, queue, JobFilter(), key):
            jobs += page.jobs
            if len(jobs) > limit or time.monotonic() >= deadline:
                break
        return self._render(
            request,
            "key",
            "Jobs of a key",
            queue=queue,
            key=key,
            jobs=[displayed(job) for job in jobs[:limit]],
            may_have_more_jobs=len(jobs) > limit or page.next_page is not None,
            attempts=[displayed_attempt(attempt) for attempt in attempts[:limit]],
            has_more_attempts=len(attempts) > limit,
            has_history=bool(attempts) or operations.has_history(connection, queue.group),
        )

    # ---- actions -------------------------------------------------------------------------------------

    def _pause(self, request: HttpRequest, object_id: str) -> HttpResponse:
        queue = _find_queue(object_id)
        if request.method != "POST":
            return self._refuse_get(request, queue)
        if not self.has_change_permission(request):
            raise PermissionDenied
        if request.POST.get("paused") not in ("yes", "no"):
            raise BadRequest('invalid value for "paused": expected yes or no')
        pauses = request.POST["paused"] == "yes"
        config = operations.read_config(connection, queue.group)
        if config is None:
            raise Http404("the queue does not exist")
        # OPTIONS can give several queues one group, which is paused as a whole.
        names = [name for name, other in _declared_queues().items() if other.group == queue.group]
        if config.is_paused == pauses:
            state = "already paused" if pauses else "not paused"
            self.message_user(request, f"Queue {queue.topic} was {state}.", messages.WARNING)
        else:
            operations.set_paused(connection, queue.group, pauses)
            summary = f"{'Paused' if pauses else 'Resumed'} queue{pluralize(names)} {', '.join(names)}."
            self.message_user(request, summary, messages.SUCCESS)
            for name in names:
                self.log_change(request, Queue(name=name), summary)
        return HttpResponseRedirect(self._back_url(request, queue))

    def _apply(self, request: HttpRequest, object_id: str) -> HttpResponse:
        queue = _find_queue(object_id)
        if request.method != "POST":
            return self._refuse_get(request, queue)
        change = _Change.of(request.POST, _filter_of(request.GET))
        if change.action not in self._allowed_actions(request, change.wanted.state):
            raise PermissionDenied
        is_confirmed = "confirmed" in request.POST
        if change.is_for_all and not is_confirmed:
            change = _select_matching(queue, change, None)
        if change.is_empty:
            self.message_user(request, "No job was selected.", messages.WARNING)
        elif change.needs_confirmation and not is_confirmed:
            return self._confirm(request, queue, change, "Are you sure?")
        else:
            rest = dataclasses.replace(change, ids=self._change_jobs(request, queue, change))
            if not rest.ids and rest.next_page is not None:
                rest = _select_matching(queue, rest, rest.next_page)
            if not rest.is_empty:
                return self._confirm(request, queue, rest, "More jobs remain")
        if change.is_for_all:
            return HttpResponseRedirect(self._list_url(queue, change.wanted))
        return HttpResponseRedirect(self._back_url(request, queue))

    def _refuse_get(self, request: HttpRequest, queue: Subscription) -> HttpResponse:
        """The login page leads to an action's URL if the session had expired."""
        self.message_user(request, "Nothing was changed. If you had to log in, repeat the action.", messages.WARNING)
        return HttpResponseRedirect(self._back_url(request, queue))

    def _confirm(self, request: HttpRequest, queue: Subscription, change: _Change, title: str) -> HttpResponse:
        ids = " ".join(str(id) for id in change.ids)
        back_url = self._back_url(request, queue)
        return self._render(request, "confirm", title, queue=queue, change=change, ids=ids, back_url=back_url)

    def _change_jobs(self, request: HttpRequest, queue: Subscription, change: _Change) -> list[int]:
        """Returns the IDs that remain when the time has run out."""
        deadline = time.monotonic() + _CHANGE_SECONDS
        total = Progress()
        done = 0
        try:
            for step in operations.change_selected(connection, queue, change.action, change.ids):
                total.add(step)
                done += operations.JOBS_PER_TRANSACTION
                if time.monotonic() >= deadline:
                    break
        finally:  # the steps before an error have committed
            self._report(request, queue, change, total)
        return change.ids[done:]

    def _report(self, request: HttpRequest, queue: Subscription, change: _Change, total: Progress) -> None:
        participle = PARTICIPLES[change.action]
        summary = f"{participle.capitalize()} {_counted(total.changed, 'job')}"
        self.message_user(request, f"{summary}.", messages.SUCCESS if total.changed > 0 else messages.WARNING)
        if total.skipped > 0:
            jobs = _counted(total.skipped, "job")
            self.message_user(request, f"{jobs} could not be {participle} in the current state.", messages.WARNING)
        if total.changed > 0:
            self.log_change(request, Queue(name=queue.topic), f"{summary}. Selection: {change.selection}.")


def _select_matching(queue: Subscription, change: _Change, start: str | None) -> _Change:
    found = operations.read_selection(connection, queue, change.wanted, _MAX_SELECTED_JOBS, _SELECT_SECONDS, start)
    return dataclasses.replace(change, ids=sorted(found.ids), next_page=found.next_page)


def _describe_total(queue: Subscription, wanted: JobFilter) -> str:
    found = operations.read_selection(connection, queue, wanted, _MAX_COUNTED_JOBS, _SEARCH_SECONDS)
    total = _counted(len(found.ids), f"{wanted.state} job")
    return total if found.next_page is None else f"At least {total}"


def _counted(count: int, noun: str) -> str:
    return f"{floatformat(count, '0g')} {noun}{pluralize(count)}"


def _declared_queues() -> dict[str, Subscription]:
    return {queue.name: Subscription(queue.group, queue.name) for queue in load_queues()}


def _find_queue(object_id: str) -> Subscription:
    queue = _declared_queues().get(unquote(object_id))
    if queue is None:
        raise Http404("the setting TASKS has no such queue")
    return queue


def _filter_of(form: QueryDict) -> JobFilter:
    state = form.get("state", "dead")
    if state not in LISTED_STATES:
        raise BadRequest(f"invalid state: expected one of {', '.join(LISTED_STATES)}")
    return JobFilter(state, form.get("task", "").strip() or None)
