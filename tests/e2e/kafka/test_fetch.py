"""Size limits of Fetch (KIP-74) and incremental fetch sessions (KIP-227)."""

import pytest

import kafka_wire
from harness import wait_until

UNKNOWN_TOPIC, SESSION_NOT_FOUND, INVALID_EPOCH, TOPIC_ID_ERROR = 3, 70, 71, 106
BATCH_BYTES = 970  # a batch of one record of 900 bytes


@pytest.fixture
def consumer(broker):
    client = kafka_wire.Client(broker.listen)
    yield client
    client.close()


def produce(client, topic, partition, batches=1):
    for _ in range(batches):
        assert client.produce_batch(topic, {"records": [[None, "x" * 900]]}, partition=partition)["error_code"] == 0


def fetch(client, topic, offsets, partition_max_bytes=1 << 20, version=12, **fields):
    """`offsets` maps partitions to fetch offsets."""
    partitions = [
        {"partition": p, "fetch_offset": offset, "partition_max_bytes": partition_max_bytes}
        for p, offset in offsets.items()
    ]
    topics = [{"topic": topic, "partitions": partitions}] if offsets else []
    return client.call("fetch", version, topics=topics, **({"max_wait_ms": 1, "min_bytes": 1} | fields))


def rows(response):
    assert response["error_code"] == 0
    return [row for topic in response["responses"] for row in topic["partitions"]]


def fetched(response):
    """Returns the offsets of each partition in the response."""
    return {
        row["partition_index"]: [record["offset"] for batch in row["records"] or [] for record in batch["records"]]
        for row in rows(response)
    }


@pytest.mark.parametrize(
    "max_bytes, partition_max_bytes, expected",
    [
        (2 * BATCH_BYTES - 1, 1 << 20, {0: [], 1: [0], 2: []}),
        (1 << 20, 2 * BATCH_BYTES - 1, {0: [], 1: [0], 2: [0]}),
        (1 << 20, BATCH_BYTES - 1, {0: [], 1: [0], 2: []}),
        (0, 1 << 20, {0: [], 1: [0], 2: []}),
    ],
)
def test_only_the_first_batch_exceeds_a_limit(consumer, make_topic, max_bytes, partition_max_bytes, expected):
    topic = make_topic(3)
    produce(consumer, topic, 1, 3)
    produce(consumer, topic, 2, 3)
    response = fetch(consumer, topic, {0: 0, 1: 0, 2: 0}, partition_max_bytes, max_bytes=max_bytes)
    assert fetched(response) == expected
    assert all(row["high_watermark"] > 0 for row in rows(response)[1:]), "no partition seems to be at its end"


def test_batches_that_did_not_fit_come_later(consumer, make_topic):
    topic = make_topic(3)
    for partition in range(3):
        produce(consumer, topic, partition, 4)
    seen = {0: [], 1: [], 2: []}
    for _ in range(12):
        for partition, offsets in fetched(fetch(consumer, topic, {p: len(seen[p]) for p in seen}, 1500)).items():
            assert len(offsets) <= 1
            seen[partition] += offsets
    assert seen == {p: [0, 1, 2, 3] for p in range(3)}


def test_a_repeated_fetch_uses_its_own_partition_limit(consumer, topic):
    produce(consumer, topic, 0, 4)
    assert fetched(fetch(consumer, topic, {0: 0}, 1)) == {0: [0]}
    assert fetched(fetch(consumer, topic, {0: 1})) == {0: [1, 2, 3]}


class Session:
    def __init__(self, client, topic, offsets, **fields):
        self.client, self.topic, self.epoch = client, topic, 0
        self.opened = fetch(client, topic, offsets, session_epoch=0, **fields)
        self.id = self.opened["session_id"]
        assert self.id != 0

    def fetch(self, offsets=None, **fields):
        self.epoch += 1
        return fetch(self.client, self.topic, offsets or {}, session_id=self.id, session_epoch=self.epoch, **fields)


def test_a_session_reports_only_changes(consumer, make_topic):
    topic = make_topic(4)
    session = Session(consumer, topic, {0: 0, 1: 0, 2: 0})
    assert fetched(session.opened) == {0: [], 1: [], 2: []}
    idle = session.fetch()
    assert (idle["session_id"], idle["responses"]) == (session.id, [])
    produce(consumer, topic, 1)
    assert fetched(session.fetch(max_wait_ms=60000)) == {1: [0]}
    assert fetched(session.fetch(max_wait_ms=60000)) == {1: [0]}, "only the client moves its offset"
    assert not any(fetched(session.fetch({1: 1})).values())
    assert fetched(session.fetch({3: 0})) == {3: []}
    produce(consumer, topic, 2)
    assert fetched(session.fetch(forgotten_topics_data=[{"topic": topic, "partitions": [2]}], max_wait_ms=0)) == {}


def test_a_session_serves_its_partitions_in_turn(consumer, make_topic):
    topic = make_topic(3)
    for partition in range(3):
        produce(consumer, topic, partition, 3)
    session = Session(consumer, topic, {0: 0, 1: 0, 2: 0}, max_bytes=1)
    responses = [session.opened] + [session.fetch(max_bytes=1) for _ in range(3)]
    assert [p for response in responses for p, offsets in fetched(response).items() if offsets] == [0, 1, 2, 0]


def test_session_errors(consumer, second_broker, topic):
    session = Session(consumer, topic, {0: 0})

    def error(client, epoch, version=12, id=session.id):
        return fetch(client, topic, {}, version=version, session_id=id, session_epoch=epoch)["error_code"]

    other = kafka_wire.Client(second_broker.listen)
    assert error(other, 1) == error(consumer, 1, id=session.id + 1) == SESSION_NOT_FOUND
    other.close()
    assert [error(consumer, 2), error(consumer, 1, version=13), error(consumer, 1)] == [
        INVALID_EPOCH,
        TOPIC_ID_ERROR,
        0,
    ]
    assert [error(consumer, -1), error(consumer, 2)] == [0, SESSION_NOT_FOUND]
    emptied = Session(consumer, topic, {0: 0}).fetch(forgotten_topics_data=[{"topic": topic, "partitions": [0]}])
    assert (emptied["error_code"], emptied["session_id"]) == (0, 0)


def test_a_session_reports_a_deleted_topic_every_time(consumer, topic):
    session = Session(consumer, topic, {0: 0})
    consumer.call("delete_topics", 4, topic_names=[topic], timeout_ms=60000)
    wait_until(lambda: rows(session.fetch()), what="the error")
    assert [row["error_code"] for row in rows(session.fetch())] == [UNKNOWN_TOPIC]


def test_reordered_partitions_are_not_read_again(consumer, broker, make_topic):
    topic = make_topic(50)
    fetch(consumer, topic, {p: 0 for p in range(50)})
    before = broker.metric("pgcursus_read_queries_total")
    fetch(consumer, topic, {p: 0 for p in reversed(range(50))})
    assert broker.metric("pgcursus_read_queries_total") - before < 25
    produce(consumer, topic, 7)
    assert fetched(fetch(consumer, topic, {p: 0 for p in range(50)}, max_wait_ms=60000))[7] == [0]
