"""`python -m pgcursus queue`, with no worker and no broker. Most tests call its main() in this process."""

import dataclasses
import json
import os
import subprocess
import sys

import psycopg
import pytest

import cli_command
from harness import ROOT, dsn_with, free_port

sys.path.insert(0, str(ROOT / "client/python"))
from pgcursus import _command, _operations  # noqa: E402

pytestmark = pytest.mark.gate

HOSTILE = "a\x1b[2J\r\x7f\x9b\u202e\nb"


@dataclasses.dataclass
class Mails:
    """The queue "mails"."""

    db: psycopg.Connection

    def enqueue(self, task="send", count=1, payload=b"{}"):
        call = "SELECT pgcursus.publish('mails', payload => %s::bytea, event_type => %s) FROM generate_series(1, %s)"
        return [id for (id,) in self.db.execute(call, [payload, task, count])]

    def fail(self, state, error="OSError: down\nline 7", **job):
        """Enqueues jobs, and makes all waiting ones dead or retrying."""
        self.enqueue(**job)
        self.db.execute("SELECT pgcursus.relay_outbox()")
        call = "SELECT id, pgcursus.retry(receipt, '1 hour', %s, %s) FROM pgcursus.take('mails', 'mails', 100)"
        return [id for id, _ in self.db.execute(call, [error, 1 if state == "dead" else 5])]

    def states(self, *ids):
        call = "SELECT state FROM pgcursus.job_status('mails', 'mails', %s)"
        return [self.db.execute(call, [id]).fetchone()[0] for id in ids]


@pytest.fixture
def mails(database, monkeypatch):
    monkeypatch.setenv("DATABASE_URL", database)
    with psycopg.connect(database, autocommit=True) as db:
        db.execute("SELECT pgcursus.set_test_database(), pgcursus.create_topic('mails', 1)")
        db.execute("SELECT pgcursus.configure_queue('mails', topic => 'mails')")
        yield Mails(db)


@pytest.fixture
def run(monkeypatch, capsys):
    def run(*arguments, status=0):
        monkeypatch.setattr(sys, "argv", ["pgcursus", "queue", *map(str, arguments)])
        with pytest.raises(SystemExit) as end:
            _command.main()
        output = capsys.readouterr()
        assert end.value.code == status, output
        return output

    return run


@pytest.fixture
def rows(run):
    return lambda *words, status=0: list(map(json.loads, run(*words, "--json", status=status).out.splitlines()))


@pytest.mark.parametrize(
    "arguments",
    [
        ["list", "postgresql://app:hunter2@127.0.0.1:1/shop"],
        ["postgresql://app:hunter2@127.0.0.1:1/shop"],
        ["list", "--database", "host=127.0.0.1;pass=hunter2"],
    ],
)
def test_a_mistyped_connection_string_is_shown_without_its_password(run, arguments):
    assert "hunter2" not in run(*arguments, status=2).err


def test_the_limit_has_a_maximum(run):
    assert "expected at most 100000" in run("jobs", "mails", "--limit=100001", status=2).err


def test_the_backlog_is_counted_and_listed_while_nothing_runs(mails, run, rows, monkeypatch):
    monkeypatch.setattr(_operations, "MAX_PAGE_SIZE", 2)
    dead = mails.fail("dead", count=2)
    mails.fail("retrying")
    waiting = mails.enqueue("report", 5)
    [queue] = rows("list")
    assert queue["states"] == {"scheduled": 0, "waiting": 5, "running": 0, "retrying": 1}
    assert queue["dead_letters"] == 2 and queue["age_seconds"] >= 0
    assert run("describe", "mails").out.splitlines()[-1].split()[:6] == ["mails", "0", "5", "0", "1", "2"]
    assert [job["id"] for job in rows("jobs", "mails", "--task=report")] == waiting
    assert [job["id"] for job in rows("jobs", "mails", "--state=dead")] == dead[::-1]
    limited = run("jobs", "mails", "-n3")
    assert len(limited.out.splitlines()) == 4 and "see --limit" in limited.err
    assert "line 7" in run("job", "mails", dead[0]).out
    for command, is_paused in ("pause", True), ("resume", False):
        run(command, "mails")
        assert rows("list")[0]["is_paused"] is is_paused
    for word, limit in ("3", 3), ("none", None):
        assert rows("limit", "mails", word) == [{"group": "mails", "max_running": limit}]
        assert rows("describe", "mails")[0]["policy"]["max_running"] == limit
        assert rows("limit", "mails", word, "--per-key") == [{"group": "mails", "max_running_per_key": limit}]
        assert rows("describe", "mails")[0]["policy"]["max_running_per_key"] == limit


@pytest.mark.parametrize("level", ["repeatable\\ read", "serializable"])
def test_the_commands_do_not_depend_on_the_default_isolation_level(mails, run, monkeypatch, level):
    retried, discarded = mails.fail("dead", count=2)
    [cancelled] = mails.enqueue()
    monkeypatch.setenv("PGOPTIONS", f"-c default_transaction_isolation={level}")
    for command, id in dict(retry=retried, discard=discarded, cancel=cancelled).items():
        run(command, "mails", id)
    assert mails.states(retried, discarded, cancelled) == ["waiting", "cancelled", "cancelled"]
    run("cancel", "mails", "--all")
    run("pause", "mails")
    assert mails.states(retried) == ["cancelled"]


def test_retry_runs_a_dead_job_again_and_ends_a_backoff(mails, rows):
    failed = mails.fail("dead") + mails.fail("retrying")
    waiting = mails.enqueue()
    results = rows("retry", "mails", *failed, *waiting, 999999, status=1)
    assert [row["is_done"] for row in results] == [True, True, False, False]
    assert mails.db.execute("SELECT array_agg(id) FROM pgcursus.take('mails', 'mails', 9)").fetchone() == (failed,)


@pytest.mark.parametrize(
    "command, counted, count", [("retry", "retried", 8), ("discard", "discarded", 5), ("cancel", "cancelled", 403)]
)
def test_an_action_by_task_covers_all_pages_and_no_other_task(mails, rows, command, counted, count):
    others = mails.fail("dead", task="other")
    mails.fail("dead", count=5)
    mails.fail("retrying", count=3)
    others += mails.enqueue("other")
    mails.enqueue(count=400)  # change_jobs() takes 200 at a time
    assert rows(command, "mails", "--task=send") == [{"topic": "mails", counted: count, "skipped": 0}]
    assert mails.states(*others) == ["dead", "waiting"]


def test_a_job_is_shown_with_its_attempts_and_its_result(mails, run, rows):
    [unrecorded] = mails.fail("dead")
    assert "keeps no history" in run("job", "mails", unrecorded).err + run("history", "mails", status=1).err
    assert rows("job", "mails", unrecorded)[0]["history"] is None
    mails.db.execute("SELECT pgcursus.configure_queue('mails', history => '1 hour')")
    assert rows("describe", "mails")[0]["policy"]["history_ms"] == 3600000
    [id] = mails.fail("retrying", HOSTILE)
    run("retry", "mails", id)
    call = "SELECT pgcursus.acknowledge(receipt, result => to_jsonb(%s::text)) FROM pgcursus.take('mails', 'mails')"
    mails.db.execute(call, [HOSTILE])
    [job] = rows("job", "mails", id)
    assert [(row["attempt"], row["outcome"], row["error"]) for row in job["history"]] == [
        (1, "failed", HOSTILE),
        (2, "completed", None),
    ]
    assert json.loads(job["result"]) == HOSTILE
    for command in ["job", "mails", id], ["history", "mails"]:
        text = run(*command).out
        assert "failed" in text and text.replace("\n", "").isprintable()


@pytest.mark.parametrize("key", ["ann", "€" * 400], ids=["short", "long"])
def test_the_jobs_of_a_key_are_found(mails, run, rows, key, monkeypatch):
    def enqueue():
        """Returns the IDs of the key."""
        call = "SELECT pgcursus.publish('mails', k, 'x') FROM unnest(%s::text[]) k"
        return [id for (id,) in mails.db.execute(call, [[key, key + "2"] * 2])][::2]

    monkeypatch.setattr(_operations, "MAX_PAGE_SIZE", 3)
    mails.db.execute("SELECT pgcursus.configure_queue('mails', history => '1 hour')")
    dead = enqueue()
    mails.fail("dead", count=0)
    waiting = enqueue()
    for command, ids in {"jobs": waiting, "dead-letters": dead[::-1], "history": dead[::-1]}.items():
        assert [row["id"] for row in rows(command, "mails", "--key", key)] == ids
        limited = run(command, "mails", "--key", key, "-n1")
        assert len(limited.out.splitlines()) == 2 and "see --limit" in limited.err
    assert rows("history", "mails", "--key", key, "--task=other") == []


def test_an_unclear_selection_changes_nothing(mails, run):
    ids = mails.fail("dead") + mails.enqueue()
    for command in "retry", "cancel", "discard":
        for selection in [], ["mails"], ["--task=a", "--all"]:
            run(command, "mails", *selection, status=2)
    for command in "retry", "cancel", "discard":
        for selection in ["--task="], ["--task=a", "--task=send"], [*ids, "--all"], [*ids, ""], [*ids, 2**63]:
            run(command, "mails", *selection, status=2)
        run(command, "mails", "", "--all", status=1)
        run(command, "mails", "--all", "--database=", status=2)
    mails.db.execute("SELECT pgcursus.create_topic('more'), pgcursus.configure_queue('mails', topic => 'more')")
    assert "several topics" in run("cancel", "mails", *ids, status=2).err
    assert mails.states(*ids) == ["dead", "waiting"]
    run("discard", "mails", "mails", *ids, status=1)
    run("cancel", "mails", "--all")
    assert mails.states(*ids) == ["cancelled", "cancelled"]


def test_any_record_can_be_shown_without_control_characters(mails, run, rows):
    mails.db.execute("SELECT pgcursus.publish_now('mails', payload => '\\xff00'::bytea, created_at => '9999-12-31')")
    binary, hostile = mails.fail("dead", HOSTILE, task=HOSTILE, payload=HOSTILE.encode())
    [large] = mails.enqueue(payload=30000 * "€".encode())
    assert binary < 0 and rows("job", "mails", binary)[0]["payload"] == {"base64": "/wA="}
    assert rows("job", "mails", hostile)[0]["payload"] == HOSTILE
    assert rows("job", "mails", large)[0]["payload"] == 65536 // 3 * "€"
    for command in ["dead-letters", "mails"], ["job", "mails", hostile]:
        assert (run(*command).out + run(*command, "--json").out).replace("\n", "").isprintable()
    run("retry", "mails", binary)


def test_errors_say_what_to_do(mails, run, database, empty_database):
    assert run("pause", "mail", status=1) == ("", 'unknown queue "mail": the queues are mails\n')
    assert "has no job 7" in run("job", "mails", 7, status=1).err
    assert "pgcursus setup" in run("list", "--database", empty_database, status=1).err
    mails.db.execute("CREATE ROLE outsider LOGIN")
    outsider = ["--database", dsn_with(database, user="outsider")]
    assert "pgcursus_reader" in run("list", *outsider, status=1).err
    mails.db.execute("GRANT pgcursus_reader, pgcursus_writer TO outsider")
    run("retry", "mails", *mails.fail("dead"), *outsider)
    run("describe", "mails", *outsider)
    mails.db.execute("DROP ROLE outsider; DROP VIEW pgcursus.queue_backlogs")
    assert "older than the package" in run("list", status=1).err


def test_a_failed_connection_names_the_variable_unless_a_database_was_given(run, monkeypatch):
    monkeypatch.delenv("DATABASE_URL", raising=False)
    monkeypatch.setenv("PGPORT", str(free_port()))
    assert "Set DATABASE_URL" in run("list", status=2).err
    assert "DATABASE_URL" not in run("list", "--database=dbname=shop", status=2).err
    assert "secret" not in run("list", "--database=secret", status=2).err
    with pytest.raises(SystemExit, match="Set DATABASE_URL"):
        _command.set_up([], None)


@pytest.mark.slow
def test_a_closed_pipe_is_no_error_but_a_full_disk_is(mails):
    command = [sys.executable, "-B", "-m", "pgcursus", "queue", "list"]
    reader, writer = os.pipe()
    os.close(reader)
    for target, status, lines in (writer, 0, 0), ("/dev/full", 2, 1):
        with open(target, "w") as stdout:
            done = subprocess.run(command, cwd=ROOT / "client/python", stdout=stdout, stderr=subprocess.PIPE)
        assert (done.returncode, len(done.stderr.splitlines())) == (status, lines), done.stderr


@pytest.mark.slow
def test_the_json_has_the_fields_of_the_command_pgcursus(mails, rows, database, start_broker):
    [dead] = mails.fail("dead")
    mails.fail("retrying")
    broker = start_broker(database)
    job = "id state attempts error event_type key payload payload_bytes partition offset"
    for command, fields in {
        "list": "group is_paused topics states dead_letters has_more_dead_letters",
        "describe mails": "group is_paused is_ordered topics policy",
        "jobs mails": f"{job} topic",
        "dead-letters mails": f"{job} topic dead_letter_offset",
        f"job mails {dead}": f"{job} headers metadata",
    }.items():
        expected = json.loads(cli_command.run(broker, "queue", *command.split(), "--json")[1])
        [found] = rows(*command.split())
        for name in fields.split():
            assert found[name] == expected[name], (command, name)


def test_ids_may_follow_an_option_and_a_task_without_jobs_is_named(mails, run):
    ids = mails.fail("dead", count=3)
    for command, status in {"retry": 1, "discard": 1, "cancel": 0, "dead-letters": 0}.items():  # none can be cancelled
        assert 'no job of task "sned"' in run(command, "mails", "--task", "sned", status=status).err
    run("retry", "mails", "--json", *ids[:2])
    assert mails.states(*ids) == ["waiting", "waiting", "dead"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    [
        "retry mails {dead} {retrying} {waiting}",
        "retry mails mails {dead}",
        "retry mails --json mails {dead}",
        "retry mails --task send",
        "retry mails --all",
        "retry mails --all mails",
        "retry mails --task sned",
        "retry mails",
        "cancel mails {waiting} {dead}",
        "cancel mails --task send",
        "cancel mails --all",
        "discard mails {dead} {waiting}",
        "discard mails {dead} 00{dead}",
        "discard mails --task send",
        "discard mails --all",
        "dead-letters mails --task sned",
    ],
)
def test_both_command_lines_have_the_same_effect_and_output(mails, database, start_broker, command):
    def outcome(execute):
        """Runs the command on new jobs. The result has names in the place of their IDs."""
        names = ["dead", "other_dead", "retrying", "waiting", "other_waiting"]
        ids = mails.fail("dead") + mails.fail("dead", task="other") + mails.fail("retrying")
        ids += mails.enqueue() + mails.enqueue("other")
        status, out, errors = execute(command.format(**dict(zip(names, ids))).split() + ["--json"])
        found = [json.loads(line) for line in out.splitlines()]
        for row in found:
            if "id" in row:
                row["id"] = names[ids.index(row["id"])]
        result = (
            status,
            sorted(found, key=lambda row: row.get("id")),
            errors.removeprefix("pgcursus: "),
            mails.states(*ids),
        )
        for action in "cancel", "discard":
            assert python([action, "mails", "--all"])[0] == 0
        return result

    def python(words):
        command = [sys.executable, "-B", "-m", "pgcursus", "queue", *words]
        done = subprocess.run(command, cwd=ROOT / "client/python", capture_output=True, text=True)
        return done.returncode, done.stdout, done.stderr

    broker = start_broker(database)
    expected = outcome(python)
    assert outcome(lambda words: cli_command.run(broker, "queue", *words)) == expected
    if "sned" in command:
        assert "There are jobs of other, send" in expected[2]
