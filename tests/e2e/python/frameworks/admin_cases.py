"""Django's admin and pgcursus_queue. Run by test_frameworks.py; tests/console has the test in a browser."""

import io
import json
import re

import pytest
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import Permission, User
from django.core.management import call_command
from django.db import connection
from django.test import Client

import pgcursus
from pgcursus import _operations
from pgcursus._database import query
from pgcursus.django import admin

pytestmark = pytest.mark.usefixtures("run_jobs")

OVERVIEW = "/admin/pgcursus/queue/"
JOBS = OVERVIEW + "default/"
APPLY = JOBS + "apply/"
HOSTILE = '"><script>alert(1)</script>'


def enqueue(task="send", count=1):
    call = "SELECT pgcursus.publish('default', %s::text, %s::text, event_type => %s) FROM generate_series(1, %s)"
    return [id for (id,) in query(connection, call, HOSTILE, HOSTILE, task, count)]


def dead(task="send", count=1):
    ids = enqueue(task, count)
    query(connection, "SELECT pgcursus.relay_outbox()")
    query(connection, "SELECT pgcursus.reject(receipt, %s) FROM pgcursus.take('default', 'default', 100)", HOSTILE)
    return ids


def states(ids):
    return [pgcursus.Queue("default").job(id).status(connection).state for id in ids]


def staff(*permissions, **options):
    user = User.objects.create(username=f"user{User.objects.count()}", is_staff=True)
    user.user_permissions.set(Permission.objects.filter(codename__in=permissions))
    client = Client(**options)
    client.force_login(user)
    return client


def test_viewing_and_acting_need_their_permissions():
    [id] = dead()
    outsider, viewer, operator = staff(), staff("view_queue"), staff("change_queue")
    for url in OVERVIEW, JOBS, f"{JOBS}job/?id={id}", JOBS + "key/?key=k", JOBS + "history/":
        assert [client.get(url).status_code for client in (Client(), outsider, viewer)] == [302, 403, 200]
        assert b'name="apply' not in viewer.get(url).content
    form = {"apply": "retry", "id": id}
    for client in outsider, viewer, staff("change_queue", enforce_csrf_checks=True):
        assert client.post(APPLY, form).status_code == 403
        assert client.post(JOBS + "pause/", {"paused": "yes"}).status_code == 403
    assert operator.get(APPLY, form).url == JOBS + "?state=dead"
    assert states([id]) == ["dead"]
    operator.post(APPLY, form)
    assert states([id]) == ["waiting"]
    entry = LogEntry.objects.get()
    assert (entry.get_admin_url(), entry.change_message) == (JOBS, f"Retried 1 job. Selection: job {id}.")


def test_only_the_queues_of_the_project_are_reachable():
    pgcursus.Queue("payroll").create(connection)
    client = staff("change_queue")
    assert b"payroll" not in client.get(OVERVIEW).content
    for page in "", "job/?id=1", "key/?key=k", "apply/", "pause/":
        assert client.post(f"{OVERVIEW}payroll/{page}").status_code == 404


def test_every_page_escapes_the_text_of_a_job():
    [id] = dead(HOSTILE)
    client = staff("change_queue")
    form = {"apply_to_all": "discard", "id": id}
    for response in (
        client.get(JOBS, {"task": HOSTILE}),
        client.get(JOBS + "job/", {"id": id}),
        client.get(JOBS + "key/", {"key": HOSTILE}),
        client.get(JOBS + "job/", {"id": HOSTILE}, follow=True),
        client.post(APPLY, form, query_params={"task": HOSTILE}),
        client.post(APPLY, form | {"confirmed": "yes"}, query_params={"task": HOSTILE}, follow=True),
        client.get(JOBS + "history/"),
    ):
        assert b"&lt;script&gt;alert" in response.content and b"<script>alert" not in response.content


def test_a_job_shows_its_attempts_and_its_result_as_text(monkeypatch):
    [id] = dead()
    pgcursus.Queue("default").job(id).retry(connection)
    complete = (
        "SELECT pgcursus.acknowledge(receipt, result => to_jsonb(%s::text)) FROM pgcursus.take('default', 'default')"
    )
    query(connection, complete, HOSTILE)
    client = staff("view_queue")
    response = client.get(JOBS + "job/", {"id": id})
    attempts = [(attempt["outcome"], attempt["error"]) for attempt in response.context["attempts"]]
    assert attempts == [("failed", HOSTILE), ("completed", None)] and response.context["result"] == json.dumps(HOSTILE)
    assert "<script>alert" not in response.text
    monkeypatch.setattr(admin, "_MAX_SHOWN_ATTEMPTS", 1)
    assert "the last 1 of 2" in client.get(JOBS + "job/", {"id": id}).text
    query(connection, "SELECT pgcursus.configure_queue('default', history => '0')")
    assert "keeps no history" in client.get(JOBS + "job/", {"id": id}).text


def test_a_key_leads_to_its_unfinished_jobs_and_its_ended_attempts():
    [ended] = dead()
    query(connection, "SELECT pgcursus.publish('default', 'other', 'x')")
    [waiting] = enqueue()
    client = staff("view_queue")
    [link] = re.findall(r'href="(\S+)">Jobs of this key', client.get(JOBS + "job/", {"id": waiting}).text)
    page = client.get(link).context
    assert ([job["id"] for job in page["jobs"]], [each["id"] for each in page["attempts"]]) == ([waiting], [ended])
    assert "No job of this key" in client.get(JOBS + "key/", {"key": "none"}).text


def test_an_empty_or_unconfirmed_selection_changes_nothing():
    ids = dead()
    client = staff("change_queue")
    empty = [{name: "discard", "confirmed": "yes"} for name in ("apply", "apply_to_all")]
    for form in *empty, {"apply": "discard", "id": ids}, {"apply_to_all": "retry"}:
        assert client.post(APPLY, form, follow=True).status_code == 200
    assert states(ids) == ["dead"]


def test_a_long_action_continues_in_further_requests_that_each_show_their_count(monkeypatch):
    batch = _operations.JOBS_PER_TRANSACTION
    monkeypatch.setattr(admin, "_CHANGE_SECONDS", 0)
    monkeypatch.setattr(admin, "_MAX_SELECTED_JOBS", batch + 1)
    ids = enqueue("other") + enqueue(count=batch + 3)
    client = staff("change_queue")
    url = APPLY + "?state=waiting&task=send"
    response = client.post(url, {"apply_to_all": "cancel"})
    for shown, waiting in (batch + 1, batch + 4), (1, 4), (2, 3):
        assert (len(response.context["change"].ids), states(ids).count("waiting")) == (shown, waiting)
        fields = re.findall(r'type="hidden" name="(\w+)" value="(.*?)"', response.text)
        response = client.post(url, dict(fields) | {"confirmed": "yes"})
    assert response.status_code == 302
    assert states(ids) == ["waiting"] + ["cancelled"] * (len(ids) - 1)


@pytest.mark.parametrize(
    "stored, shown",
    [
        (r'["\u00e9\ud83c\udf89"]', '["é🎉"]'),
        (r'["\u0022\u005c\u0000\u202e\ud83c \\u00e9"]', r'["\u0022\u005c\u0000\u202e\ud83c \\u00e9"]'),
        (r"C:\u00e9", r"C:\u00e9"),
        ('["' + r"\u00e9" * 50 + '"]', '["' + "é" * 42 + "…"),
    ],
)
def test_only_harmless_escapes_of_json_are_decoded(stored, shown):
    query(connection, "SELECT pgcursus.publish('default', payload => %s::text)", stored)
    assert staff("view_queue").get(JOBS, {"state": "waiting"}).context["jobs"][0]["payload"] == shown


def test_the_pages_of_jobs_read_no_more_rows_in_a_larger_backlog(settings, monkeypatch):
    monkeypatch.setattr(admin, "_MAX_COUNTED_JOBS", 1000)
    settings.USE_THOUSAND_SEPARATOR = True
    client = staff("view_queue")
    counter = """SELECT sum(seq_tup_read + idx_tup_fetch) FROM pg_stat_xact_user_tables
                  WHERE schemaname = 'pgcursus_internal'"""

    def rows_read(id):
        [(before,)] = query(connection, counter)
        page = client.get(JOBS, {"state": "waiting"}).context
        assert (len(page["jobs"]), page["total"]) == (100, "At least 1,000 waiting jobs")
        assert client.get(JOBS).context["jobs"] == []
        assert client.get(JOBS + "job/", {"id": id}).status_code == 200
        return query(connection, counter)[0][0] - before

    smaller = rows_read(enqueue(count=2100)[-1])
    last = enqueue(count=2100)[-1]
    assert 0 < rows_read(last) < smaller + 200
    assert f'value="{last}"'.encode() in staff("change_queue").get(JOBS + "job/", {"id": last}).content


def test_the_command_uses_the_connection_of_django():
    ids = dead()  # not committed
    output = io.StringIO()
    call_command("pgcursus_queue", "discard", "default", "--all", "--json", stdout=output)
    assert json.loads(output.getvalue())["discarded"] == 1 and states(ids) == ["cancelled"]


def test_actions_do_not_depend_on_the_default_isolation_level(transactional_db):
    first, second = dead(count=2)
    client = staff("change_queue")
    query(connection, "SET default_transaction_isolation = 'repeatable read'")
    try:
        client.post(APPLY, {"apply": "retry", "id": first})
        call_command("pgcursus_queue", "discard", "default", str(second), stdout=io.StringIO())
    finally:
        query(connection, "RESET default_transaction_isolation")
    assert states([first, second]) == ["waiting", "cancelled"]


def test_the_model_needs_no_table_and_no_further_migration():
    call_command("makemigrations", "--check", "--dry-run")
    call_command("dumpdata")
    call_command("dumpdata", "--all")
    connection.creation.serialize_db_to_string()


def test_invalid_input_is_no_server_error_also_with_atomic_requests(transactional_db, monkeypatch):
    """The fixture ends with `flush`."""
    monkeypatch.setitem(connection.settings_dict, "ATOMIC_REQUESTS", True)
    client = staff("change_queue")
    for parameters in {"page": "x"}, {"state": "x"}, {"task": "\0"}:
        assert client.get(JOBS, parameters).status_code == 400
    assert client.get(JOBS + "key/", {"key": "\0"}).status_code == 400
    for form in {}, {"apply": "retry", "id": 2**63}:
        assert client.post(APPLY, form).status_code == 400
