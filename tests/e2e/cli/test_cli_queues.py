"""The `queue` commands and the routes behind them."""

import json
import subprocess

import pytest

from api_client import Api
from cli_command import ENVIRONMENT, EXIT_TIMEOUT, command_line, run
from harness import metric_of, sql, wait_until

pytestmark = pytest.mark.gate


def rows(broker, *arguments):
    status, out, errors = run(broker, "queue", *arguments, "--json")
    assert status == 0, errors
    return [json.loads(line) for line in out.splitlines()]


def backlog(broker, queue):
    [row] = [row for row in rows(broker, "list") if row["group"] == queue]
    return [row[name] for name in ("waiting", "in_flight", "delayed", "scheduled", "dead_letters")]


def publish(broker, topic, count):
    jobs = f"SELECT pgcursus.publish_now('{topic}', key => NULL, payload => n) FROM generate_series(0, {count - 1}) n"
    sql(broker.dsn, f"SELECT count(*) FROM ({jobs}) p")


def reject(broker, queue, topic, count, error):
    taken = f"pgcursus.take('{queue}', '{topic}', {count}, '10 minutes')"
    sql(broker.dsn, f"SELECT count(pgcursus.reject(receipt, reason => '{error}')) FROM {taken}")


@pytest.fixture
def queue(new_name):
    return new_name()


@pytest.mark.slow
def test_a_preview_of_a_reset_counts_settled_jobs_after_an_unsettled_one(broker, topic, queue):
    publish(broker, topic, 3)
    sql(broker.dsn, f"SELECT 1 FROM pgcursus.take('{queue}', '{topic}', 1, '10 minutes')")
    reject(broker, queue, topic, 2, "bad")
    status, _, errors = run(broker, "group", "seek", queue, "--to", "earliest", "--dry-run")
    assert status == 0 and "up to 3 records would be replayed, and up to 0 skipped" in errors
    assert "1 running jobs, which would be interrupted" in errors
    status, _, errors = run(broker, "group", "seek", queue, "--to", "earliest")
    assert status == 1 and "1 running job" in errors and backlog(broker, queue) == [0, 1, 0, 0, 2]
    assert run(broker, "group", "seek", queue, "--to", "earliest", "--force")[0] == 0
    assert backlog(broker, queue) == [3, 0, 0, 0, 0]


def confirm_after(broker, action, *arguments):
    """Runs a command with --interactive, and says yes after action(). Returns the status, question and errors."""
    line = command_line(broker.listen, *arguments, "--interactive")
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen(line, env=ENVIRONMENT, bufsize=0, **pipes) as process:
        question = b""
        while not question.endswith(b"[y/N] "):
            question += process.stderr.read(1) or pytest.fail(f"no question: {question}")
        action()
        errors = process.communicate(b"y\n", timeout=EXIT_TIMEOUT)[1]
    return process.returncode, question.decode(), errors.decode()


@pytest.mark.slow
@pytest.mark.parametrize(
    "command",
    ["group seek QUEUE --to latest", "group delete QUEUE --force", "topic truncate TOPIC", "topic delete TOPIC"],
)
def test_an_interactive_command_does_no_more_than_it_has_shown(broker, topic, queue, command):
    words = [{"QUEUE": queue, "TOPIC": topic}.get(word, word) for word in command.split()]
    publish(broker, topic, 3)
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}')")
    assert run(broker, *words, "--interactive", data=b"n\n")[0] == 1
    status, question, errors = confirm_after(broker, lambda: publish(broker, topic, 1), *words)
    assert (status, backlog(broker, queue)[0]) == (1, 4) and "3 jobs" in question and "4 jobs" in errors
    assert run(broker, *words, "--interactive", data=b"y\n")[0] == 0
    assert sql(broker.dsn, f"SELECT coalesce(sum(lag), 0) FROM pgcursus.group_lag WHERE topic = '{topic}'") == [["0"]]


@pytest.mark.slow
def test_an_interactive_change_of_retention_deletes_no_more_than_it_has_shown(broker, topic):
    words = "topic", "alter", topic, "retention.bytes=0"
    publish(broker, topic, 3)
    status, question, errors = confirm_after(broker, lambda: publish(broker, topic, 1), *words)
    assert status == 1 and "3 records" in question and "4 records" in errors
    assert run(broker, *words, "--interactive", data=b"y\n")[0] == 0


@pytest.mark.slow
@pytest.mark.parametrize(
    "verb, left", [("cancel", [1, 0, 0, 0, 0]), ("discard", [0, 0, 0, 0, 1]), ("retry", [230, 0, 0, 0, 1])]
)
def test_an_interactive_change_of_all_jobs_leaves_those_that_it_has_not_counted(broker, topic, queue, verb, left):
    def add(count):
        publish(broker, topic, count)
        if verb != "cancel":
            reject(broker, queue, topic, count, "bad")

    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}')")
    add(230)
    status, question, _ = confirm_after(broker, lambda: add(1), "queue", verb, queue, "--all")
    assert (status, backlog(broker, queue)) == (0, left) and question.startswith("230 jobs")


@pytest.mark.slow
def test_jobs_are_counted_and_listed_by_state(broker, topic, queue):
    publish(broker, topic, 7)
    take = f"FROM pgcursus.take('{queue}', '{topic}', 1, '10 minutes')"
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', max_attempts => 3)")
    sql(broker.dsn, f"SELECT 1 {take}")
    sql(broker.dsn, f"SELECT pgcursus.retry(receipt, delay => '1 hour', error => 'timeout') {take}")
    sql(broker.dsn, f"SELECT pgcursus.reject(receipt, reason => E'bad\\x1b address') {take}")
    sql(broker.dsn, f"SELECT pgcursus.publish('{topic}', key => NULL, payload => 'x', deliver_at => now() + '1 hour')")
    wait_until(lambda: backlog(broker, queue) == [4, 1, 1, 1, 1], every=0.2, what="the counts")
    jobs = [(j["offset"], j["state"], j["attempts"], j["error"], j["member"]) for j in rows(broker, "jobs", queue)]
    assert jobs == [
        (0, "running", 1, None, None),
        (1, "retrying", 1, "timeout", None),
        *[(offset, "waiting", 0, None, None) for offset in range(3, 7)],
        (None, "scheduled", 0, None, None),
    ]
    assert [job["payload"] for job in rows(broker, "jobs", queue, "--state", "retrying")] == ["1"]
    assert len(rows(broker, "jobs", queue, topic, "-n", 1)) == 1
    [letter] = rows(broker, "dead-letters", queue)
    assert (letter["topic"], letter["offset"], letter["payload"], letter["attempts"]) == (topic, 2, "2", 1)
    assert run(broker, "queue", "dead-letters", queue)[1].endswith("bad  address\n"), "no escape reaches the terminal"
    described = run(broker, "queue", "describe", queue)[1].splitlines()
    assert described[3].split()[-1] == "3" and described[-1].split() == [topic, "1", "1", "4", "1", "1", "1"]
    names = ("waiting_jobs", "in_flight_jobs", "delayed_jobs", "dead_letters")
    series = [f'pgcursus_queue_{name}{{group="{queue}"}}' for name in names]
    wait_until(lambda: [metric_of(broker, each) for each in series] == [4, 1, 1, 1], every=0.2)


@pytest.mark.parametrize("count, shown", [(10, 4), pytest.param(1100, 450, marks=pytest.mark.slow)])
def test_retry_returns_all_dead_letters_to_their_own_queue(broker, topic, queue, new_name, count, shown):
    """The larger numbers exceed a step of a redrive and a page of the listing."""
    other = new_name()
    publish(broker, topic, count)
    reject(broker, other, topic, 3, "other")
    reject(broker, queue, topic, count, "mine")
    wait_until(lambda: backlog(broker, queue) == [0, 0, 0, 0, count], every=0.2, what="the dead letters")
    letters = rows(broker, "dead-letters", queue, "-n", shown)
    assert [(row["offset"], row["error"]) for row in letters] == [(count - 1 - n, "mine") for n in range(shown)]
    assert rows(broker, "retry", queue, "--all") == [{"topic": topic, "retried": count, "skipped": 0}]
    assert (backlog(broker, queue), backlog(broker, other)) == ([count, 0, 0, 0, 0], [count - 3, 0, 0, 0, 3])
    assert rows(broker, "dead-letters", queue) == [] and rows(broker, "retry", queue, "--all")[0]["retried"] == 0
    audited = f"""SELECT sum((details ->> 'records')::int) FROM pgcursus.audit_log
                   WHERE operation = 'redrive' AND object_name = '{queue}' AND protocol <> 'sql'"""
    assert sql(broker.dsn, audited) == [[str(count)]]


def test_jobs_are_selected_by_task_beyond_the_first_page(broker, make_topic, topic, queue):
    payloads = "array_fill('common'::text, '{10100}')"
    rare = f"SELECT pgcursus.publish_now('{topic}', payload => 'x', event_type => 'rare')"
    sql(broker.dsn, rare)
    sql(broker.dsn, f"SELECT count(*) FROM pgcursus.publish_batch_now('{topic}', NULL::text[], {payloads})")
    sql(broker.dsn, rare)
    reject(broker, queue, topic, 3, "bad")
    [waiting] = rows(broker, "jobs", queue, "--task", "rare")
    assert (waiting["offset"], waiting["state"]) == (10101, "waiting")
    [dead] = rows(broker, "jobs", queue, "--task", "rare", "--state", "dead")
    assert (dead["offset"], dead["state"]) == (0, "dead")
    assert run(broker, "queue", "dead-letters", queue, "--task", "rare")[1].split()[-2:] == ["rare", "bad"]

    assert rows(broker, "job", queue, dead["id"])[0]["event_type"] == "rare"
    assert 'for topic "7,8"' in run(broker, "queue", "retry", queue, "7,8")[2]
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{make_topic()}')")
    status, _, errors = run(broker, "queue", "job", queue, dead["id"])
    assert status == 2 and "has several topics" in errors
    for parameter in ("jobs?page=x", f"dead-letters?before={2**63 - 1}"):
        assert Api(broker).request("GET", f"/api/v1/queues/{queue}/topics/{topic}/{parameter}")[0] == 400


def test_single_jobs_are_inspected_and_changed_by_their_negative_ids(broker, topic, queue):
    publish(broker, topic, 6)
    reject(broker, queue, topic, 3, "bad")
    take = f"FROM pgcursus.take('{queue}', '{topic}', 1, '10 minutes')"
    sql(broker.dsn, f"SELECT pgcursus.retry(receipt, delay => '1 hour', error => 'timeout') {take}")
    [[running]] = sql(broker.dsn, f"SELECT id {take}")
    letters = wait_until(lambda: rows(broker, "dead-letters", queue), every=0.2, what="the dead letters")
    kept, discarded, redriven = (letter["id"] for letter in letters)
    retrying, _, waiting = (job["id"] for job in rows(broker, "jobs", queue))
    assert waiting < 0

    [job] = rows(broker, "job", queue, topic, retrying)
    assert (job["id"], job["state"], job["error"], job["payload"]) == (retrying, "retrying", "timeout", "3")
    assert rows(broker, "retry", queue, topic, retrying)[0]["is_done"]
    assert rows(broker, "retry", queue, redriven) == [
        {"id": redriven, "is_done": True, "state": "waiting", "topic": topic}
    ]
    assert rows(broker, "discard", queue, topic, discarded) == [{"topic": topic, "discarded": 1, "skipped": 0}]
    status, out, errors = run(broker, "queue", "cancel", queue, topic, running, waiting)
    assert status == 1 and "1 of 2 jobs" in errors
    assert out.split()[3:] == [str(waiting), "yes", "cancelled", running, "no", "running"]

    assert sorted(sql(broker.dsn, f"SELECT id FROM pgcursus.take('{queue}', '{topic}', 10)")) == sorted(
        [[str(redriven)], [str(retrying)]]
    )
    assert [letter["id"] for letter in rows(broker, "dead-letters", queue)] == [kept]
    audited = f"""SELECT operation, details -> 'ids' FROM pgcursus.audit_log
                   WHERE object_name = '{queue}' AND protocol <> 'sql' ORDER BY event_id"""
    changes = dict(run_job_now=retrying, redrive=redriven, discard=discarded, cancel_job=waiting)
    assert sql(broker.dsn, audited) == [[operation, f"[{job}]"] for operation, job in changes.items()]


@pytest.mark.slow
def test_more_ids_than_fit_in_a_request_are_all_changed(broker, topic, queue):
    publish(broker, topic, 420)
    reject(broker, queue, topic, 210, "bad")
    wait_until(lambda: backlog(broker, queue)[-1] == 210, every=0.2, what="the dead letters")
    waiting, dead = ([row["id"] for row in rows(broker, name, queue, "-n", 205)] for name in ("jobs", "dead-letters"))
    assert len(rows(broker, "cancel", queue, topic, *waiting)) == 205
    assert rows(broker, "cancel", queue, topic, waiting[0])[0]["is_done"] is False
    assert [row["is_done"] for row in rows(broker, "retry", queue, *dead[:102])] == [True] * 102
    audited = f"SELECT count(*) FROM pgcursus.audit_log WHERE operation = 'redrive' AND object_name = '{queue}'"
    assert sql(broker.dsn, audited) == [["2"]]
    assert rows(broker, "discard", queue, topic, *dead[102:])[0]["discarded"] == 103
    assert backlog(broker, queue) == [107, 0, 0, 0, 5]
    assert rows(broker, "discard", queue, "--all")[0]["discarded"] == 5


@pytest.mark.slow
def test_a_number_is_a_job_id_unless_the_queue_has_such_a_topic(broker, client, queue):
    sql(broker.dsn, "SELECT pgcursus.create_topic('4711')")
    publish(broker, "4711", 2)
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '4711')")
    first, _ = (job["id"] for job in rows(broker, "jobs", queue))
    assert [row["id"] for row in rows(broker, "cancel", queue, first, first)] == [first]
    assert rows(broker, "cancel", queue, 4711, "--all") == [{"topic": "4711", "cancelled": 1, "skipped": 0}]


def test_a_misspelled_task_fails_if_there_are_jobs_that_it_may_have_meant(broker, topic, queue):
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', n, n, event_type => 'send') FROM generate_series(1, 2) n")
    reject(broker, queue, topic, 1, "bad")
    wait_until(lambda: backlog(broker, queue) == [1, 0, 0, 0, 1], every=0.2, what="the dead letter")
    for command, expected in {"retry": 1, "cancel": 1, "discard": 1, "jobs": 0}.items():
        status, _, errors = run(broker, "queue", command, queue, "--task", "sned")
        assert status == expected and "There are jobs of send" in errors, command


@pytest.mark.slow
def test_wrong_selections_change_nothing(broker, topic, queue):
    publish(broker, topic, 2)
    reject(broker, queue, topic, 1, "bad")
    wait_until(lambda: backlog(broker, queue) == [1, 0, 0, 0, 1], every=0.2, what="the dead letter")
    dead, waiting = -1, rows(broker, "jobs", queue)[0]["id"]
    for arguments, expected, message in (
        (["discard", queue], 2, "job IDs, --task or --all"),
        (["discard", queue, topic], 2, "job IDs, --task or --all"),
        (["discard", queue, topic, dead, "--all"], 2, "job IDs, --task or --all"),
        (["cancel", queue, topic, waiting, 2**63], 2, f'invalid job ID "{2**63}"'),
        (["retry", queue], 2, "job IDs, --task or --all"),
        (["cancel", queue, "--task", ""], 2, 'invalid task ""'),
        (["cancel", queue, "--task", "other"], 0, 'no job of task "other" was found\n'),  # these jobs have no task
        (["jobs", queue, "--task", "other"], 0, 'no job of task "other" was found'),
        (["retry", queue, 2**63], 2, f'invalid job ID "{2**63}"'),
        (["cancel", queue, "--task", "a", "--all"], 2, "job IDs, --task or --all"),
        (["retry", queue, waiting], 1, "1 of 1 jobs could not be retried"),
        (["discard", queue, waiting], 1, 'For a job that is still to run, use "cancel"'),
        (["cancel", queue, dead], 1, 'For a dead job, use "discard"'),
        (["redrive", queue], 2, "Did you mean pgcursus queue retry?"),
        (["job", queue, topic, -(2**63)], 1, f"has no job {-(2**63)}"),
        (["jobs", queue, "--state", "delayed"], 2, "expected scheduled, waiting, running, retrying or dead"),
        (["pause", queue + "x"], 1, f"Did you mean {queue}?"),
    ):
        status, _, errors = run(broker, "queue", *arguments)
        assert status == expected and message in errors, arguments
    assert backlog(broker, queue) == [1, 0, 0, 0, 1]


def test_the_running_jobs_of_a_queue_can_be_limited(broker, topic, queue):
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}')")
    for word, limit in ("3", 3), ("none", None):
        assert rows(broker, "limit", queue, word) == [{"group": queue, "max_running": limit}]
        assert rows(broker, "describe", queue)[0]["policy"]["max_running"] == limit
    for word, status in ("0", 2), ("3x", 2), ("", 2), ("1000000", 1):
        assert run(broker, "queue", "limit", queue, word)[0] == status, word


def test_the_running_jobs_of_each_key_can_be_limited(broker, topic, queue):
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}', max_running => 9)")
    for word, limit in ("1000", 1000), ("none", None):
        assert rows(broker, "limit", queue, word, "--per-key") == [{"group": queue, "max_running_per_key": limit}]
        [shown] = rows(broker, "describe", queue)
        assert (shown["max_running"], shown["max_running_per_key"]) == (9, limit)
    status, _, errors = run(broker, "queue", "limit", queue, 1001, "--per-key")
    assert status == 1 and "1001 is not between 1 and 1000" in errors


def attempt(broker, queue, topic, outcome):
    sql(broker.dsn, f"SELECT pgcursus.{outcome} FROM pgcursus.take('{queue}', '{topic}', 1, '10 minutes')")


def test_a_job_that_failed_twice_and_then_succeeded_is_found_by_its_key(broker, topic, queue):
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}', history => '1 day')")
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', k, 'x') FROM unnest('{{ann,bob,ann,bob}}'::text[]) k")
    attempt(broker, queue, topic, r"retry(receipt, '0', E'time\x1bout\ntraceback')")
    attempt(broker, queue, topic, "retry(receipt, '0', 'refused')")
    attempt(broker, queue, topic, r"""acknowledge(receipt, result => E'{"sent": "\u009b"}')""")
    attempt(broker, queue, topic, "reject(receipt)")

    found = [(row["id"], row["attempt"], row["outcome"]) for row in rows(broker, "history", queue, "--key", "ann")]
    assert found == [(-1, 3, "completed"), (-1, 2, "failed"), (-1, 1, "failed")]
    status, out, errors = run(broker, "queue", "history", queue, "-n", 2)
    assert status == 0 and "bob" in out.splitlines()[1] and "more attempts" in errors
    assert [job["offset"] for job in rows(broker, "jobs", queue, "--key", "ann")] == [2]
    wait_until(lambda: rows(broker, "dead-letters", queue, "--key", "bob"), every=0.2, what="the dead letter")
    assert rows(broker, "dead-letters", queue, "--key", "ann") == []

    status, out, errors = run(broker, "queue", "job", queue, -1)
    assert (status, errors) == (0, "") and '{"sent": ' in out and not set(out) & set("\x1b\x9b")
    table = [line.split() for line in out.splitlines()[-3:]]
    assert [words[:2] + words[4:] for words in table] == [
        ["1", "failed", "time", "out"],
        ["2", "failed", "refused"],
        ["3", "completed", "-"],
    ]
    assert ["HISTORY", "MS", "86400000"] in map(
        str.split, run(broker, "queue", "describe", queue)[1].upper().splitlines()
    )


def test_a_job_says_what_its_output_lacks(broker, topic, queue):
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}', max_attempts => 200)")
    publish(broker, topic, 1)
    for command, expected in (["job", queue, -1], 0), (["history", queue], 1):
        status, _, errors = run(broker, "queue", *command)
        assert status == expected and "keeps no history" in errors and "configure_queue()" in errors
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', history => '1 day')")
    sql(broker.dsn, f"SELECT pgcursus.retry(receipt, '0') FROM pgcursus.take('{queue}', '{topic}');" * 100)
    attempt(broker, queue, topic, "acknowledge(receipt, result => to_jsonb(repeat('€', 70000)))")
    errors = run(broker, "queue", "job", queue, -1)[2]
    assert "last 100 of 101 attempts" in errors and "all 210002 bytes" in errors


def test_a_paused_queue_delivers_nothing_until_it_is_resumed(broker, topic, queue):
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}', ordered => true)")
    publish(broker, topic, 1)
    for command, is_paused, taken in (("pause", True, "0"), ("resume", False, "1")):
        assert rows(broker, command, queue) == [{"group": queue, "is_paused": is_paused}]
        [listed] = [row for row in rows(broker, "list") if row["group"] == queue]
        for shown in (listed, *rows(broker, "describe", queue)):
            assert (shown["is_paused"], shown["is_ordered"]) == (is_paused, True)
        assert sql(broker.dsn, f"SELECT count(*) FROM pgcursus.take('{queue}', '{topic}')") == [[taken]]
    audited = f"""SELECT details ->> 'share.paused' FROM pgcursus.audit_log
                   WHERE object_name = '{queue}' AND protocol <> 'sql' ORDER BY event_id"""
    assert sql(broker.dsn, audited) == [["true"], ["false"]]


@pytest.mark.slow
def test_schedules_are_listed_with_their_runs(broker, make_topic, new_name):
    topic, other, name = make_topic(), make_topic(), new_name()
    sql(broker.dsn, f"SELECT pgcursus.schedule('{name}-b', '{other}', '@yearly')")
    sql(broker.dsn, f"SELECT pgcursus.schedule('{name}-a', '{topic}', '0 0 29 2 *', 'Asia/Tokyo', 'secret')")
    assert [row["topic"] for row in rows(broker, "schedules") if row["name"].startswith(name)] == [topic, other]
    [row] = rows(broker, "schedules", topic)
    assert (row["cron"], row["time_zone"], row["last_run_at"], row["error"]) == ("0 0 29 2 *", "Asia/Tokyo", None, None)
    assert row["next_run_at"][4:16] == "-02-28T15:00" and "secret" not in str(row)


@pytest.mark.slow
def test_a_list_shows_the_first_line_of_an_error(broker, topic, queue):
    publish(broker, topic, 1)
    reject(broker, queue, topic, 1, "summary\ntraceback")
    letters = wait_until(lambda: rows(broker, "dead-letters", queue), every=0.2, what="the dead letter")
    assert letters[0]["error"] == "summary\ntraceback"
    table = run(broker, "queue", "dead-letters", queue)[1]
    assert "summary" in table and "traceback" not in table


def test_dead_letters_need_read_access_to_their_topic(broker, client, topic, queue):
    publish(broker, topic, 1)
    reject(broker, queue, topic, 1, "secret")
    wait_until(lambda: rows(broker, "dead-letters", queue), every=0.2, what="the dead letter")
    closed = {"auth_policy": "deny_read"}
    assert Api(broker).request("PATCH", f"/api/v1/topics/{topic}.dlq", closed)[0] < 300
    for command in (["dead-letters"], ["retry", "--all"], ["discard", "--all"]):
        status, out, errors = run(broker, "queue", *command, queue)
        assert (status, out) == (1, "") and f'dead-letter topic "{topic}.dlq" is denied' in errors
    assert backlog(broker, queue) == [0, 0, 0, 0, 1]


@pytest.mark.slow
@pytest.mark.parametrize("command", ["jobs", "dead-letters", "retry --all"])
def test_errors_name_the_object(broker, client, make_topic, queue, new_name, command):
    topic, other, group = make_topic(), make_topic(), new_name()
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}')")
    client.call("REGISTER_GROUP", group=group, topic=topic)
    assert run(broker, "queue", *command.split(), queue)[0] == 0
    for arguments, message in (
        ([queue + "x"], f"Did you mean {queue}?"),
        ([group], "not a work queue"),
        ([queue, other], f'does not consume topic "{other}"'),
    ):
        status, out, errors = run(broker, "queue", *command.split(), *arguments)
        assert (status, out) == (1, "") and message in errors
