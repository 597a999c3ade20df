"""Failure handling of `produce`: it retries without duplicates or reordering, or reports the first line not stored."""

import contextlib
import subprocess

import pytest

from cli_command import run
from cli_process import feed
from crs2_timeouts import EXPIRING_REQUESTS, REQUEST_TIMEOUT_SECONDS
from harness import SANITIZER_REPORT, SqlSession, sql, wait_until

pytestmark = pytest.mark.slow


@pytest.fixture
def producer(start):
    """producer(broker, topic, ...) runs `produce` in the background, reading from a pipe."""
    return lambda broker, *arguments: start(
        broker.listen, "produce", "--retry-ms", 600000, *arguments, stdin=subprocess.PIPE
    )


def finish(producer):
    """Closes the input of a producer and returns its exit status."""
    with contextlib.suppress(BrokenPipeError):
        producer.process.stdin.close()
    status, errors = producer.end(terminate=False)
    assert not SANITIZER_REPORT.search(errors), errors
    return status


def stored(dsn, topic):
    rows = sql(
        dsn, f"SELECT convert_from(payload, 'UTF8') FROM pgcursus.records WHERE topic = '{topic}' ORDER BY \"offset\""
    )
    return [int(row[0]) for row in rows]


def test_unacknowledged_records_are_resent_after_the_broker_is_killed(start_broker, database, producer):
    first = start_broker(database)
    with first.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    running = producer(first, "t")
    feed(running, range(100))
    wait_until(lambda: stored(database, "t"), every=0.2, what="the first records")
    start_broker(database, listen=first.listen)
    feed(running, range(100, 5000))
    first.kill()
    feed(running, range(5000, 5100))
    assert finish(running) == 0, running.errors.read_text()
    assert stored(database, "t") == list(range(5100))


def test_a_retriable_error_is_retried(start_broker, database, producer):
    broker = start_broker(database, **EXPIRING_REQUESTS)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    running = producer(broker, "t")
    feed(running, range(100))
    wait_until(lambda: stored(database, "t"), every=0.2, what="the first records")

    def has_timed_out():
        broker.advance_clock(REQUEST_TIMEOUT_SECONDS)
        return "retrying" in running.errors.read_text()

    with SqlSession(database) as holder:
        holder.run("BEGIN; SELECT pgcursus.publish_now('t', NULL, 'never')")
        feed(running, range(100, 200))
        wait_until(has_timed_out, every=0.3, what="a rejection")
        holder.run("ROLLBACK")
    assert finish(running) == 0, running.errors.read_text()
    assert stored(database, "t") == list(range(200))


@pytest.mark.parametrize("options", [[], ["--acks", 1]], ids=str)
def test_produce_stops_at_the_first_line_that_is_not_stored(broker, client, topic, producer, options):
    running = producer(broker, topic, *options)
    feed(running, [1, 2])
    wait_until(lambda: client.call("LIST_OFFSETS", topic=topic).text.count("latest=2"), what="two records")
    client.call("DELETE", topic=topic)
    feed(running, [3, 4, 5])
    assert finish(running) == 1
    assert f"lines 3 to 5: topic {topic} does not exist" in running.errors.read_text()
    assert "stopped before line 3: 2 lines before it are stored\n" in running.errors.read_text()


def test_a_producer_continues_in_partitions_that_no_longer_know_it(broker, client, new_name, producer):
    """A truncation has that effect at once, and retention after producer_state_ttl_ms."""
    topic = new_name()
    sql(broker.dsn, f"SELECT pgcursus.create_topic('{topic}', 2)")
    running = producer(broker, topic, "--batch", 2)
    feed(running, range(10))
    wait_until(lambda: len(stored(broker.dsn, topic)) == 10, what="the first records")
    client.call("TRUNCATE", topic=topic, expected_revision=1)
    feed(running, range(10, 30))
    assert finish(running) == 0
    assert sorted(stored(broker.dsn, topic)) == list(range(10, 30))


def test_a_repeated_input_without_keys_is_stored_once(broker, make_topic):
    topic = make_topic(partitions=4)
    for count in 2, 6, 6, 7, 8, 8:
        lines = "".join(f"{number}\n" for number in range(count))
        assert run(broker, "produce", topic, "--idempotent", "--producer-id", "p", data=lines.encode())[0] == 0
    assert sorted(run(broker, "consume", topic, "-e")[1].split()) == list("01234567")


def test_an_interrupt_reports_once_how_far_the_input_is_stored(start_broker, database, producer):
    broker = start_broker(database)
    run(broker, "topic", "create", "t", "-p", 1)
    running = producer(broker, "t")
    feed(running, range(2))
    wait_until(lambda: len(stored(database, "t")) == 2, every=0.2, what="the first records")
    broker.kill()
    feed(running, range(2, 4))
    wait_until(lambda: "retrying" in running.errors.read_text(), what="the outage")
    status, errors = running.end()
    [report] = [line for line in errors.splitlines() if "retrying" not in line]
    assert status == 2 and report.startswith("pgcursus: interrupted, and stopped before line ")


def test_an_interrupt_that_leaves_input_unpublished_is_no_success(broker, topic, producer):
    running = producer(broker, topic, "-p", 0)
    running.process.stdin.write(b"1\n2")
    running.process.stdin.flush()
    wait_until(lambda: stored(broker.dsn, topic), every=0.2, what="the first record")
    assert running.end() == (2, "pgcursus: interrupted, and stopped before line 2: 1 lines before it are stored\n")


def test_commands_name_an_outage_of_postgresql_once(make_cluster, start_broker):
    primary = make_cluster()
    broker = start_broker(primary.dsn)
    primary.crash()
    wait_until(lambda: "PostgreSQL is not available" in broker.log_text(), what="the outage")
    for words in ["cluster"], ["group", "list"], ["topic", "list"]:
        status, _, errors = run(broker, "--retry-ms", 0, *words)
        assert status == 1 and errors.splitlines()[-1].count("PostgreSQL") == 1, errors
    broker.kill()
