"""Failure handling of `produce`: it retries without duplicates or reordering, or reports the first line not stored."""

import os
import subprocess

import pytest

from harness import CLI, SANITIZER_REPORT, SLOWNESS, SqlSession, sql, wait_until


class Producer:
    """A `produce` that is fed line by line."""

    def __init__(self, broker, folder, topic, *options):
        self.errors_path = folder / "errors"
        with open(self.errors_path, "wb") as errors:
            self.process = subprocess.Popen(
                [CLI, "-b", broker.listen, "produce", topic, *map(str, options)],
                stdin=subprocess.PIPE,
                stderr=errors,
                env={k: v for k, v in os.environ.items() if not k.startswith("PGCURSUS_")},
            )

    def errors(self):
        return self.errors_path.read_text()

    def feed(self, numbers):
        self.process.stdin.write(b"".join(b"%d\n" % number for number in numbers))
        self.process.stdin.flush()

    def end(self):
        try:
            self.process.stdin.close()
        except BrokenPipeError:
            pass
        status = self.process.wait(60 * SLOWNESS)
        assert not SANITIZER_REPORT.search(self.errors()), self.errors()
        return status


@pytest.fixture
def producer(tmp_path):
    started = []

    def start(broker, *arguments):
        started.append(Producer(broker, tmp_path, *arguments))
        return started[-1]

    yield start
    for each in started:
        each.process.kill()
        each.process.wait(60)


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
    running.feed(range(100))
    wait_until(lambda: stored(database, "t"), what="the first records")
    start_broker(database, listen=first.listen)
    running.feed(range(100, 5000))
    first.kill()
    running.feed(range(5000, 5100))
    assert running.end() == 0, running.errors()
    assert stored(database, "t") == list(range(5100))


def test_a_retriable_error_is_retried(start_broker, database, producer):
    broker = start_broker(database, client_request_timeout_ms=500)
    with broker.client() as client:
        client.call("CREATE", topic="t", partitions=1)
    running = producer(broker, "t")
    running.feed(range(100))
    wait_until(lambda: stored(database, "t"), what="the first records")
    with SqlSession(database) as holder:
        holder.run("BEGIN; SELECT pgcursus.publish_now('t', NULL, 'never')")
        running.feed(range(100, 200))
        wait_until(lambda: "retrying" in running.errors(), what="a rejection")
        holder.run("ROLLBACK")
    assert running.end() == 0, running.errors()
    assert stored(database, "t") == list(range(200))


@pytest.mark.parametrize("options", [[], ["--acks", 1]], ids=str)
def test_produce_stops_at_the_first_line_that_is_not_stored(broker, client, topic, producer, options):
    running = producer(broker, topic, *options)
    running.feed([1, 2])
    wait_until(lambda: client.call("LIST_OFFSETS", topic=topic).text.count("latest=2"), what="two records")
    client.call("DELETE", topic=topic)
    running.feed([3, 4, 5])
    assert running.end() == 1
    assert f"lines 3 to 5: topic {topic} does not exist" in running.errors()
    assert "stopped before line 3: 2 lines before it are stored\n" in running.errors()
