"""Fetch with its size limits (KIP-74), sessions (KIP-227) and delays, ListOffsets, and DeleteRecords."""

import pytest

import kafka_wire
from harness import sql, wait_until
from kafka_requests import EARLIEST, LATEST, MAX_TIMESTAMP, Error, batch, partition_errors, values_of
from kafka_wire import MINUTES

pytestmark = pytest.mark.smoke

UNKNOWN_TOPIC, SESSION_NOT_FOUND, INVALID_EPOCH, TOPIC_ID_ERROR = 3, 70, 71, 106
BATCH_BYTES = 970  # a batch of one record of 900 bytes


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
        row["partition_index"]: [record["offset"] for found in row["records"] or [] for record in found["records"]]
        for row in rows(response)
    }


def bounds(response):
    return [(row["log_start_offset"], row["last_stable_offset"], row["high_watermark"]) for row in rows(response)]


@pytest.mark.parametrize(
    "max_bytes, partition_max_bytes, expected",
    [
        (2 * BATCH_BYTES - 1, 1 << 20, {0: [], 1: [0], 2: []}),
        (1 << 20, 2 * BATCH_BYTES - 1, {0: [], 1: [0], 2: [0]}),
        (1 << 20, BATCH_BYTES - 1, {0: [], 1: [0], 2: []}),
        (0, 1 << 20, {0: [], 1: [0], 2: []}),
    ],
)
def test_only_the_first_batch_exceeds_a_limit(kafka, make_topic, max_bytes, partition_max_bytes, expected):
    topic = make_topic(3)
    produce(kafka, topic, 1, 3)
    produce(kafka, topic, 2, 3)
    response = fetch(kafka, topic, {0: 0, 1: 0, 2: 0}, partition_max_bytes, max_bytes=max_bytes)
    assert fetched(response) == expected
    assert bounds(response) == [(0, 0, 0), (0, 3, 3), (0, 3, 3)]


def test_batches_that_did_not_fit_come_later(kafka, make_topic):
    topic = make_topic(3)
    for partition in range(3):
        produce(kafka, topic, partition, 4)
    seen = {0: [], 1: [], 2: []}
    for _ in range(12):
        for partition, offsets in fetched(fetch(kafka, topic, {p: len(seen[p]) for p in seen}, 1500)).items():
            assert len(offsets) <= 1
            seen[partition] += offsets
    assert seen == {p: [0, 1, 2, 3] for p in range(3)}


def test_a_repeated_fetch_uses_its_own_partition_limit(kafka, topic):
    produce(kafka, topic, 0, 4)
    assert fetched(fetch(kafka, topic, {0: 0}, 1)) == {0: [0]}
    assert fetched(fetch(kafka, topic, {0: 1})) == {0: [1, 2, 3]}


class Session:
    def __init__(self, client, topic, offsets, **fields):
        self.client, self.topic, self.epoch = client, topic, 0
        self.opened = fetch(client, topic, offsets, session_epoch=0, **fields)
        self.id = self.opened["session_id"]
        assert self.id != 0

    def fetch(self, offsets=None, **fields):
        self.epoch += 1
        return fetch(self.client, self.topic, offsets or {}, session_id=self.id, session_epoch=self.epoch, **fields)


def test_a_session_reports_only_changes(kafka, make_topic):
    topic = make_topic(4)
    session = Session(kafka, topic, {0: 0, 1: 0, 2: 0})
    assert fetched(session.opened) == {0: [], 1: [], 2: []}
    idle = session.fetch()
    assert (idle["session_id"], idle["responses"]) == (session.id, [])
    produce(kafka, topic, 1)
    assert fetched(session.fetch(max_wait_ms=MINUTES)) == {1: [0]}
    assert fetched(session.fetch(max_wait_ms=MINUTES)) == {1: [0]}, "only the client moves its offset"
    assert not any(fetched(session.fetch({1: 1})).values())
    assert fetched(session.fetch({3: 0})) == {3: []}
    produce(kafka, topic, 2)
    assert fetched(session.fetch(forgotten_topics_data=[{"topic": topic, "partitions": [2]}], max_wait_ms=0)) == {}


def test_a_session_serves_its_partitions_in_turn(kafka, make_topic):
    topic = make_topic(3)
    for partition in range(3):
        produce(kafka, topic, partition, 3)
    session = Session(kafka, topic, {0: 0, 1: 0, 2: 0}, max_bytes=1)
    responses = [session.opened] + [session.fetch(max_bytes=1) for _ in range(3)]
    assert [p for response in responses for p, offsets in fetched(response).items() if offsets] == [0, 1, 2, 0]


def test_session_errors(kafka, second_broker, topic):
    session = Session(kafka, topic, {0: 0})

    def error(client, epoch, version=12, id=session.id):
        return fetch(client, topic, {}, version=version, session_id=id, session_epoch=epoch)["error_code"]

    other = kafka_wire.Client(second_broker.listen)
    assert error(other, 1) == error(kafka, 1, id=session.id + 1) == SESSION_NOT_FOUND
    other.close()
    assert [error(kafka, 2), error(kafka, 1, version=13), error(kafka, 1)] == [INVALID_EPOCH, TOPIC_ID_ERROR, 0]
    assert [error(kafka, -1), error(kafka, 2)] == [0, SESSION_NOT_FOUND]
    emptied = Session(kafka, topic, {0: 0}).fetch(forgotten_topics_data=[{"topic": topic, "partitions": [0]}])
    assert (emptied["error_code"], emptied["session_id"]) == (0, 0)


def test_a_session_reports_a_deleted_topic_every_time(kafka, topic):
    session = Session(kafka, topic, {0: 0})
    kafka.call("delete_topics", 4, topic_names=[topic], timeout_ms=MINUTES)
    wait_until(lambda: rows(session.fetch()), what="the error")
    assert [row["error_code"] for row in rows(session.fetch())] == [UNKNOWN_TOPIC]


def test_reordered_partitions_are_not_read_again(kafka, broker, make_topic):
    topic = make_topic(50)
    fetch(kafka, topic, {p: 0 for p in range(50)})
    before = broker.metric("pgcursus_read_queries_total")
    fetch(kafka, topic, {p: 0 for p in reversed(range(50))})
    assert broker.metric("pgcursus_read_queries_total") - before < 25
    produce(kafka, topic, 7)
    assert fetched(fetch(kafka, topic, {p: 0 for p in range(50)}, max_wait_ms=MINUTES))[7] == [0]


def test_the_order_of_the_partitions_in_the_request_decides_which_get_records(kafka, make_topic):
    topic = make_topic(3)
    for partition in range(3):
        produce(kafka, topic, partition)
    assert fetched(fetch(kafka, topic, {2: 0, 0: 0, 1: 0}, max_bytes=2 * BATCH_BYTES)) == {2: [0], 0: [0], 1: []}


# ---- the offsets of the log ----------------------------------------------------------------------


@pytest.mark.parametrize("max_wait_ms", [0, MINUTES])
@pytest.mark.parametrize("isolation_level", [0, 1])
def test_a_consumer_that_is_behind_sees_its_lag(broker, kafka, second_kafka, topic, isolation_level, max_wait_ms):
    def fetch_one(offset):
        response = fetch(kafka, topic, {0: offset}, 1, isolation_level=isolation_level, max_wait_ms=max_wait_ms)
        assert fetched(response) == {0: [offset]}
        return bounds(response)

    produce(kafka, topic, 0, 5)
    assert fetch_one(0) == [(0, 5, 5)]
    produce(second_kafka, topic, 0)
    assert fetch_one(1) == [(0, 6, 6)]
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{topic}', 'k', 'v')")
    assert fetch_one(2) == [(0, 7, 7)]
    second_kafka.delete_records(topic, 1)
    assert fetch_one(3) == [(1, 7, 7)]


def test_a_consumer_at_the_end_of_the_log_needs_no_query(kafka, broker, topic):
    def queries():
        return broker.metric("pgcursus_read_queries_total") + broker.metric("pgcursus_read_bounds_queries_total")

    assert bounds(fetch(kafka, topic, {0: 0})) == [(0, 0, 0)]
    before = queries()
    for end in range(1, 11):
        produce(kafka, topic, 0)
        assert bounds(fetch(kafka, topic, {0: end - 1}, max_wait_ms=MINUTES)) == [(0, end, end)]
    assert queries() - before < 5


def test_an_idle_consumer_sees_the_new_log_start_offset(kafka, second_kafka, topic):
    produce(kafka, topic, 0, 3)
    assert bounds(fetch(kafka, topic, {0: 3})) == [(0, 3, 3)]
    kafka.delete_records(topic, 1)
    assert bounds(fetch(kafka, topic, {0: 3})) == [(1, 3, 3)]
    second_kafka.delete_records(topic, 2)
    wait_until(lambda: bounds(fetch(kafka, topic, {0: 3})) == [(2, 3, 3)], what="the notification")


# ---- versions, offsets and leader epochs ---------------------------------------------------------


def test_every_version_of_fetch_returns_the_records_of_every_version_of_produce(kafka, topic):
    topic_id, expected = kafka.metadata(topic)["topic_id"], {}
    for offset, version in enumerate(kafka_wire.MESSAGES["request", "produce"][1]):
        expected[offset] = f"v{version}"
        data = [{"name": topic, "topic_id": topic_id, "partition_data": [{"records": batch(expected[offset])}]}]
        kafka.call("produce", version, acks=-1, timeout_ms=MINUTES, topic_data=data)
    for version in kafka_wire.MESSAGES["request", "fetch"][1]:
        assert kafka.read(topic if version < 13 else topic_id, version=version) == expected, version


def test_an_offset_out_of_range_fails_only_its_partition(kafka, create_topic):
    topic = create_topic(3)
    kafka.produce(topic, "a", partition=1)
    kafka.begin_fetch(topic, {0: -1, 1: 0, 2: 1})
    outcomes = [(row["error_code"], values_of(row)) for row in kafka.finish_fetch()]
    assert outcomes == [(Error.OFFSET_OUT_OF_RANGE, {}), (0, {0: "a"}), (Error.OFFSET_OUT_OF_RANGE, {})]


def test_an_offset_beyond_the_end_of_the_last_fetched_epoch_diverges(kafka, topic):
    """KIP-595"""
    kafka.produce(topic, "a")
    epoch = kafka.metadata(topic)["partitions"][0]["leader_epoch"]
    response = kafka.fetch(topic, 5, partition_fields={"last_fetched_epoch": epoch})
    assert (response["error_code"], response["diverging_epoch"]) == (0, {"epoch": epoch, "end_offset": 1})


def test_a_leader_epoch_from_the_future_is_unknown(kafka, topic):
    """KIP-320"""
    current = kafka.metadata(topic)["partitions"][0]["leader_epoch"]
    for epoch, error in (current, 0), (2**31 - 1, Error.UNKNOWN_LEADER_EPOCH):
        fields = {"current_leader_epoch": epoch}
        assert kafka.fetch(topic, partition_fields=fields)["error_code"] == error
        topics = [{"name": topic, "partitions": [fields | {"timestamp": LATEST}]}]
        assert partition_errors(kafka.call("list_offsets", 9, replica_id=-1, topics=topics)) == [error]
        topics = [{"topic": topic, "partitions": [fields | {"leader_epoch": current}]}]
        assert partition_errors(kafka.call("offset_for_leader_epoch", 4, replica_id=-1, topics=topics)) == [error]


# ---- delayed fetches -----------------------------------------------------------------------------


def test_a_fetch_waits_until_its_partitions_together_have_min_bytes(kafka, second_kafka, create_topic):
    topic = create_topic(2)
    produce(second_kafka, topic, 0)
    kafka.begin_fetch(topic, {0: 0, 1: 0}, min_bytes=BATCH_BYTES * 3 // 2, max_wait_ms=MINUTES)
    assert fetched(fetch(second_kafka, topic, {0: 0, 1: 0})) == {0: [0], 1: []} and not kafka.has_response()
    produce(second_kafka, topic, 1)
    assert [list(values_of(row)) for row in kafka.finish_fetch()] == [[0], [0]]


def test_a_fetch_returns_fewer_than_min_bytes_after_max_wait_ms(kafka, topic):
    kafka.produce(topic, "a")
    assert kafka.read(topic, min_bytes=1 << 19, max_wait_ms=20) == {0: "a"}


def test_a_fetch_does_not_wait_if_one_of_its_partitions_has_an_error(kafka, create_topic):
    topic = create_topic(2)
    for offsets, error in ({0: 0, 1: 9}, Error.OFFSET_OUT_OF_RANGE), ({0: 0, 2: 0}, Error.UNKNOWN_TOPIC_OR_PARTITION):
        kafka.begin_fetch(topic, offsets, min_bytes=1, max_wait_ms=MINUTES)
        assert [row["error_code"] for row in kafka.finish_fetch()] == [0, error]


def test_deleting_a_topic_ends_a_delayed_fetch_on_another_broker(kafka, second_kafka, topic):
    assert second_kafka.read(topic) == {}
    second_kafka.begin_fetch(topic, {0: 0}, min_bytes=1, max_wait_ms=MINUTES)
    kafka.delete_topic(topic)
    assert second_kafka.finish_fetch()[0]["error_code"] == Error.UNKNOWN_TOPIC_OR_PARTITION


# ---- ListOffsets ---------------------------------------------------------------------------------


@pytest.fixture
def unordered(kafka, topic):
    """A topic whose timestamps do not increase with their offsets."""
    for timestamp in 1000, 3000, 2000, 3000, 1500:
        kafka.produce(topic, "a", timestamp=timestamp)
    return topic


def look_up(client, topic, timestamp):
    response = client.list_offset(topic, timestamp)
    assert response["error_code"] == 0
    return response["offset"], response["timestamp"]


def test_a_timestamp_finds_the_first_offset_that_is_not_older(kafka, unordered):
    """KIP-79"""
    found = [look_up(kafka, unordered, timestamp) for timestamp in (999, 1000, 1001, 2000, 3000, 3001)]
    assert found == [(0, 1000), (0, 1000), (1, 3000), (1, 3000), (1, 3000), (-1, -1)]


def test_max_timestamp_finds_the_first_offset_with_the_largest_timestamp(kafka, unordered):
    """KIP-734"""
    assert look_up(kafka, unordered, MAX_TIMESTAMP) == (1, 3000)


def test_a_timestamp_does_not_find_deleted_records(kafka, unordered):
    kafka.delete_records(unordered, 2)
    assert [look_up(kafka, unordered, timestamp) for timestamp in (0, 2001)] == [(2, 2000), (3, 3000)]


def test_a_timestamp_is_compared_with_the_log_append_time_if_the_topic_uses_it(kafka, create_topic):
    topic = create_topic(configs={"message.timestamp.type": "LogAppendTime"})
    appended = kafka.produce_batch(topic, batch("a", timestamp=1000))["log_append_time_ms"]
    assert [look_up(kafka, topic, timestamp) for timestamp in (1001, appended + 1)] == [(0, appended), (-1, -1)]


def test_an_empty_partition_has_bounds_but_no_timestamps(kafka, topic):
    assert [kafka.offset(topic, timestamp) for timestamp in (EARLIEST, LATEST, MAX_TIMESTAMP, 0)] == [0, 0, -1, -1]


def test_list_offsets_rejects_a_repeated_partition(kafka, topic):
    topics = [{"name": topic, "partitions": [{"timestamp": EARLIEST}, {"timestamp": LATEST}]}]
    assert partition_errors(kafka.call("list_offsets", 9, replica_id=-1, topics=topics)) == [Error.INVALID_REQUEST] * 2


def test_the_latest_offset_includes_what_another_broker_has_just_acknowledged(kafka, second_kafka, topic):
    for count in range(1, 4):
        kafka.produce(topic, "a")
        assert second_kafka.offset(topic, LATEST) == count


# ---- DeleteRecords (KIP-107) ---------------------------------------------------------------------


def test_offsets_continue_after_all_records_are_deleted(kafka, topic):
    kafka.produce(topic, "a", "b")
    assert kafka.delete_records(topic, -1) == (0, 2)
    assert (kafka.offset(topic, EARLIEST), kafka.read(topic, 2)) == (2, {})
    assert kafka.produce(topic, "c") == (0, 2)


def test_the_log_start_offset_never_moves_back(kafka, topic):
    kafka.produce(topic, "a", "b", "c")
    assert [kafka.delete_records(topic, offset) for offset in (2, 1)] == [(0, 2), (0, 2)]
    assert kafka.fetch(topic, 1)["error_code"] == Error.OFFSET_OUT_OF_RANGE


def test_delete_records_affects_only_its_partition(kafka, create_topic):
    topic = create_topic(2)
    for partition in 0, 1:
        kafka.produce(topic, "a", partition=partition)
    assert kafka.delete_records(topic, 1, partition=1) == (0, 1)
    assert kafka.delete_records(topic, 1, partition=2) == (Error.UNKNOWN_TOPIC_OR_PARTITION, -1)
    assert kafka.read(topic) == {0: "a"}


def test_delete_records_needs_the_cleanup_policy_delete(kafka, create_topic):
    for policy, outcome in ("compact", (Error.POLICY_VIOLATION, -1)), ("compact,delete", (0, 1)):
        topic = create_topic(configs={"cleanup.policy": policy})
        kafka.produce(topic, "a")
        assert kafka.delete_records(topic, 1) == outcome


def test_another_broker_stops_serving_deleted_records_from_its_cache(kafka, second_kafka, topic):
    for value in "ab":
        second_kafka.produce(topic, value)
    assert second_kafka.read(topic) == {0: "a", 1: "b"}
    kafka.delete_records(topic, 1)
    assert second_kafka.fetch(topic)["error_code"] == Error.OFFSET_OUT_OF_RANGE
    assert second_kafka.read(topic, 1) == {1: "b"}


@pytest.mark.parametrize("max_wait_ms", [0, MINUTES])
def test_fetched_records_count_as_delivered_whether_or_not_the_fetch_may_wait(broker, kafka, topic, max_wait_ms):
    produce(kafka, topic, 0, batches=3)
    before = broker.metric("pgcursus_records_delivered_total")
    assert fetched(fetch(kafka, topic, {0: 0}, max_wait_ms=max_wait_ms)) == {0: [0, 1, 2]}
    assert broker.metric("pgcursus_records_delivered_total") == before + 3
