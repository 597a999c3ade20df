"""The queues of the setting TASKS and their jobs in Django's admin.

Only the overview counts jobs. The other pages read a bounded number of them, however many the queue has.
"""

import base64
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
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseNotAllowed, HttpResponseRedirect, QueryDict
from django.template.defaultfilters import pluralize
from django.template.response import TemplateResponse
from django.urls import path, reverse

from .. import _operations as operations
from .._operations import LISTED_STATES, PARTICIPLES, Action, JobDetails, JobFilter, Progress, Subscription
from . import load_queues
from .models import Queue

# After these times, a request ends with the offer to continue.
_SEARCH_SECONDS = 0.5
_CHANGE_SECONDS = 10.0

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
    ids: list[int] | None  # None: all jobs that match the filter
    start: str | None  # the page at which an earlier request has stopped

    @classmethod
    def of(cls, form: QueryDict) -> "_Change":
        wanted = _filter_of(form)
        try:
            if "apply_to_all" in form:
                return cls(Action(form["apply_to_all"]), wanted, None, form.get("start") or None)
            return cls(Action(form.get("apply")), wanted, [operations.parse_id(id) for id in form.getlist("id")], None)
        except ValueError as error:
            raise BadRequest(str(error)) from None

    @property
    def needs_confirmation(self) -> bool:
        return self.ids is None or self.action is not Action.RETRY

    @property
    def selection(self) -> str:
        if self.ids is not None:
            return f"job{pluralize(self.ids)} {', '.join(str(id) for id in self.ids)}"
        if self.wanted.task is None:
            return f"all {self.wanted.state} jobs of all tasks"
        return f'all {self.wanted.state} jobs of task "{self.wanted.task}"'


@admin.register(Queue)
class QueueAdmin(admin.ModelAdmin):  # type: ignore[type-arg]  # generic only in django-stubs
    """The permission view_queue shows the jobs. change_queue also allows retrying, cancelling and discarding them."""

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
            path("<object_id>/apply/", self._guard(self._apply), name="pgcursus_queue_apply"),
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

    def _list_url(self, queue: Subscription, wanted: JobFilter, page: str | None = None) -> str:
        url = reverse("admin:pgcursus_queue_change", args=[quote(queue.topic)], current_app=self.admin_site.name)
        parameters = {"state": wanted.state, "task": wanted.task, "page": page}
        return f"{url}?{urlencode({name: value for name, value in parameters.items() if value is not None})}"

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
        return self._render(
            request,
            "jobs",
            f"{wanted.state} jobs of queue ".capitalize() + queue.topic,
            queue=queue,
            wanted=wanted,
            jobs=[_displayed(job) for job in jobs],
            actions=self._allowed_actions(request, wanted.state),
            state_urls={state: self._list_url(queue, JobFilter(state, wanted.task)) for state in LISTED_STATES},
            first_url=self._list_url(queue, wanted) if start else None,
            next_url=self._list_url(queue, wanted, page.next_page) if page.next_page else None,
        )

    def _show_job(self, request: HttpRequest, object_id: str) -> HttpResponse:
        queue = _find_queue(object_id)
        id = request.GET.get("id", "").strip()
        try:
            job = operations.read_job(connection, queue, operations.parse_id(id))
        except ValueError:
            job = None
        if job is None:
            self.message_user(request, f'The queue has no job "{id}", or retention has removed it.', messages.WARNING)
            return HttpResponseRedirect(self._list_url(queue, JobFilter()))
        return self._render(
            request,
            "job",
            f"Job {job.id}",
            queue=queue,
            job=_displayed(job),
            max_bytes=operations.MAX_VALUE_BYTES,
            actions=self._allowed_actions(request, job.state),
        )

    # ---- actions -------------------------------------------------------------------------------------

    def _apply(self, request: HttpRequest, object_id: str) -> HttpResponse:
        if request.method != "POST":
            return HttpResponseNotAllowed(["POST"])
        queue = _find_queue(object_id)
        change = _Change.of(request.POST)
        if change.action not in self._allowed_actions(request, change.wanted.state):
            raise PermissionDenied
        if change.ids == []:
            self.message_user(request, "No job was selected.", messages.WARNING)
        elif change.needs_confirmation and "confirmed" not in request.POST:
            return self._confirm(request, queue, change)
        else:
            next_page = self._change_jobs(request, queue, change)
            if next_page is not None:
                return self._confirm(request, queue, dataclasses.replace(change, start=next_page))
        return HttpResponseRedirect(self._list_url(queue, change.wanted))

    def _confirm(self, request: HttpRequest, queue: Subscription, change: _Change) -> HttpResponse:
        title = "Are you sure?" if change.start is None else "More jobs may remain"
        back_url = self._list_url(queue, change.wanted)
        return self._render(request, "confirm", title, queue=queue, change=change, back_url=back_url)

    def _change_jobs(self, request: HttpRequest, queue: Subscription, change: _Change) -> str | None:
        """Returns the page at which to continue, if the time has run out."""
        if change.ids is None:
            steps = operations.change_matching(connection, queue, change.action, change.wanted, change.start)
        else:
            steps = operations.change_selected(connection, queue, change.action, change.ids)
        deadline = time.monotonic() + _CHANGE_SECONDS
        total = Progress()
        try:
            for step in steps:
                total.add(step)
                if step.next_page is not None and time.monotonic() >= deadline:
                    break
        finally:  # the steps before an error have committed
            self._report(request, queue, change, total)
        return total.next_page

    def _report(self, request: HttpRequest, queue: Subscription, change: _Change, total: Progress) -> None:
        participle = PARTICIPLES[change.action]
        summary = f"{participle.capitalize()} {total.changed} job{pluralize(total.changed)}"
        self.message_user(request, f"{summary}.", messages.SUCCESS if total.changed > 0 else messages.WARNING)
        if total.skipped > 0:
            jobs = f"{total.skipped} job{pluralize(total.skipped)}"
            self.message_user(request, f"{jobs} could not be {participle} in the current state.", messages.WARNING)
        if total.changed > 0:
            self.log_change(request, Queue(name=queue.topic), f"{summary}. Selection: {change.selection}.")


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
    return JobFilter(state, form.get("task") or None)


def _displayed(job: JobDetails) -> dict[str, Any]:
    fields: dict[str, Any] = vars(job) | {"summary": (job.error or "").partition("\n")[0]}
    fields["headers"] = list((job.headers or {}).items())  # in a template, a header "items" would hide the method
    for name in "key", "payload":
        if isinstance(fields[name], bytes):
            fields[name] = "base64: " + base64.b64encode(fields[name]).decode()
    return fields
