"""The `queue` commands and the routes behind them."""

import json

import pytest

from api_client import Api
from cli_command import run
from harness import metric_of, sql, wait_until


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
    assert status == 0 and "2 records would be replayed, 0 would be skipped" in errors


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
    assert jobs == [(0, "in_flight", 1, None, None), (1, "delayed", 1, "timeout", None)]
    assert len(rows(broker, "jobs", queue, topic, "-n", 1)) == 1
    [letter] = rows(broker, "dead-letters", queue)
    assert (letter["topic"], letter["offset"], letter["payload"], letter["attempts"]) == (topic, 2, "2", 1)
    assert run(broker, "queue", "dead-letters", queue)[1].endswith("bad  address\n"), "no escape reaches the terminal"
    described = run(broker, "queue", "describe", queue)[1].splitlines()
    assert described[1].split()[-1] == "3" and described[-1].split() == [topic, "4", "1", "1", "1", "1"]
    names = ("waiting_jobs", "in_flight_jobs", "delayed_jobs", "dead_letters")
    series = [f'pgcursus_queue_{name}{{group="{queue}"}}' for name in names]
    wait_until(lambda: [metric_of(broker, each) for each in series] == [4, 1, 1, 1], every=0.2)


@pytest.mark.parametrize("count, shown", [(10, 4), pytest.param(1100, 450, marks=pytest.mark.slow)])
def test_redrive_returns_all_dead_letters_to_their_own_queue(broker, topic, queue, new_name, count, shown):
    """The larger numbers exceed a step of a redrive and a page of the listing."""
    other = new_name()
    publish(broker, topic, count)
    reject(broker, other, topic, 3, "other")
    reject(broker, queue, topic, count, "mine")
    wait_until(lambda: backlog(broker, queue) == [0, 0, 0, 0, count], every=0.2, what="the dead letters")
    letters = rows(broker, "dead-letters", queue, "-n", shown)
    assert [(row["offset"], row["error"]) for row in letters] == [(count - 1 - n, "mine") for n in range(shown)]
    assert rows(broker, "redrive", queue) == [{"topic": topic, "redriven": count, "skipped": 0}]
    assert (backlog(broker, queue), backlog(broker, other)) == ([count, 0, 0, 0, 0], [count - 3, 0, 0, 0, 3])
    assert rows(broker, "dead-letters", queue) == [] and rows(broker, "redrive", queue)[0]["redriven"] == 0
    audited = f"""SELECT sum((details ->> 'records')::int) FROM pgcursus.audit_log
                   WHERE operation = 'redrive' AND object_name = '{queue}' AND protocol <> 'sql'"""
    assert sql(broker.dsn, audited) == [[str(count)]]


@pytest.mark.slow
def test_dead_letters_need_read_access_to_their_topic(broker, client, topic, queue):
    publish(broker, topic, 1)
    reject(broker, queue, topic, 1, "secret")
    wait_until(lambda: rows(broker, "dead-letters", queue), every=0.2, what="the dead letter")
    closed = {"auth_policy": "deny_read"}
    assert Api(broker).request("PATCH", f"/api/v1/topics/{topic}.dlq", closed)[0] < 300
    for command in ("dead-letters", "redrive"):
        status, out, errors = run(broker, "queue", command, queue)
        assert (status, out) == (1, "") and f'dead-letter topic "{topic}.dlq" is denied' in errors
    assert backlog(broker, queue) == [0, 0, 0, 0, 1]


@pytest.mark.slow
@pytest.mark.parametrize("command", ["jobs", "dead-letters", "redrive"])
def test_errors_name_the_object(broker, client, make_topic, queue, new_name, command):
    topic, other, group = make_topic(), make_topic(), new_name()
    sql(broker.dsn, f"SELECT pgcursus.configure_queue('{queue}', topic => '{topic}')")
    client.call("REGISTER_GROUP", group=group, topic=topic)
    assert run(broker, "queue", command, queue)[0] == 0
    for arguments, message in (
        ([queue + "x"], f"Did you mean {queue}?"),
        ([group], "not a work queue"),
        ([queue, other], f'does not consume topic "{other}"'),
    ):
        status, out, errors = run(broker, "queue", command, *arguments)
        assert (status, out) == (1, "") and message in errors
