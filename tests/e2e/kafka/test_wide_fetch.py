"""Fetches of many partitions, which read all bounds with one query and are polled in turns."""

import contextlib

import pytest

import kafka_wire
from harness import SqlSession, sql, wait_until
from kafka_wire import MINUTES

WIDTH = 300
OUT_OF_RANGE, UNKNOWN_TOPIC = 1, 3


class Consumer:
    def __init__(self, client, topic):
        self.client, self.topic, self.offsets = client, topic, dict.fromkeys(range(WIDTH), 0)

    def begin(self, max_wait_ms, **fields):
        wanted = [dict(partition=p, fetch_offset=at, partition_max_bytes=1 << 20) for p, at in self.offsets.items()]
        topics = [{"topic": self.topic, "partitions": wanted}]
        self.client.begin("fetch", 12, dict(topics=topics, min_bytes=1, max_wait_ms=max_wait_ms, **fields))

    def finish(self):
        """Returns the number of batches, or the negated error, of each partition that has either."""
        self.rows = self.client.finish()["responses"][0]["partitions"]
        found = {row["partition_index"]: -row["error_code"] or len(row["records"] or []) for row in self.rows}
        return {partition: outcome for partition, outcome in found.items() if outcome}

    def fetch(self, max_wait_ms=1, **fields):
        self.begin(max_wait_ms, **fields)
        return self.finish()


@pytest.fixture
def consumer(broker, create_topic):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        yield Consumer(client, create_topic(WIDTH))


def publish(consumer, partition):
    return f"SELECT pgcursus.publish_now('{consumer.topic}', 'k', 'v', {partition})"


@pytest.mark.parametrize("max_wait_ms", [0, MINUTES])
def test_only_partitions_with_records_are_read(broker, consumer, max_wait_ms):
    for partition in (0, 7, 7, WIDTH - 1):
        sql(broker.dsn, publish(consumer, partition))
    consumer.offsets[0] = 1
    before = broker.metric("pgcursus_read_queries_total")
    assert consumer.fetch(max_wait_ms) == {7: 2, WIDTH - 1: 1}
    assert broker.metric("pgcursus_read_queries_total") - before < 10
    assert [(row["last_stable_offset"], row["high_watermark"]) for row in consumer.rows[:2]] == [(1, 1), (0, 0)]


def test_an_offset_beyond_the_end_fails_only_its_partition(consumer):
    consumer.offsets[9] = 1
    assert consumer.fetch() == {9: -OUT_OF_RANGE}


def test_a_late_commit_of_publish_now_wakes_the_consumer(broker, consumer):
    assert consumer.fetch() == {}
    with SqlSession(broker.dsn) as session:
        session.run("BEGIN; " + publish(consumer, 123))
        assert consumer.fetch(600) == {}
        consumer.begin(MINUTES)
        session.run("COMMIT")
    assert consumer.finish() == {123: 1}


@pytest.mark.slow
def test_a_record_whose_notification_was_lost_is_found(start_broker, database):
    broker = start_broker(database, wait_poll_interval_ms=10)
    sql(database, f"SELECT pgcursus.create_topic('t', {WIDTH})")
    with contextlib.closing(kafka_wire.Client(broker.listen)) as client:
        consumer = Consumer(client, "t")
        for partition in range(100, 120):
            assert consumer.fetch(30) == {}
            consumer.begin(MINUTES)
            # An append connection's setting, with which a write is not counted as unnotified.
            sql(database, "SET pgcursus.busy_partition = 'none'; " + publish(consumer, partition))
            assert consumer.finish() == {partition: 1}
            consumer.offsets[partition] = 1


@pytest.mark.slow
def test_a_waiting_consumer_learns_that_its_topic_was_deleted(broker, consumer):
    assert consumer.fetch() == {}
    sql(broker.dsn, f"SELECT pgcursus.drop_topic('{consumer.topic}')")
    wait_until(lambda: list(consumer.fetch().values()) == [-UNKNOWN_TOPIC] * WIDTH, what="the error")
