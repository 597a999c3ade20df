"""Kafka's internal topics: __consumer_offsets is listed and always empty, and the others do not exist."""

import pytest

from group_member import MINUTES, Member, configure_group
from kafka_requests import Error, partition_errors, values_of

OFFSETS = "__consumer_offsets"
UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, TOPIC_ALREADY_EXISTS = 3, 17, 36


@pytest.fixture
def client(kafka):
    return kafka


def create(client, name):
    topics = [{"name": name, "num_partitions": 1, "replication_factor": -1}]
    return client.call("create_topics", 7, topics=topics)["topics"][0]["error_code"]


def test_tools_that_walk_over_all_topics_can_inspect_the_offsets_topic(client, new_name):
    create(client, new_name())
    [listed] = [topic for topic in client.call("metadata", 12, topics=None)["topics"] if topic["is_internal"]]
    assert (listed["name"], len(listed["partitions"])) == (OFFSETS, 1)
    for wanted in {"name": OFFSETS}, {"name": None, "topic_id": listed["topic_id"]}:
        assert client.call("metadata", 12, topics=[wanted])["topics"] == [listed]
    paged = client.call("describe_topic_partitions", 0, response_partition_limit=2000)["topics"]
    assert [topic["name"] for topic in paged] == sorted(topic["name"] for topic in paged)
    assert [topic["name"] for topic in paged if topic["is_internal"]] == [OFFSETS]

    offsets = client.call(
        "list_offsets", 7, replica_id=-1, topics=[{"name": OFFSETS, "partitions": [{"timestamp": -1}]}]
    )
    assert [(row["error_code"], row["offset"]) for row in offsets["topics"][0]["partitions"]] == [(0, 0)]
    producers = client.call("describe_producers", 0, topics=[{"name": OFFSETS, "partition_indexes": [0]}])
    assert producers["topics"][0]["partitions"][0]["error_code"] == 0
    resources = [{"resource_type": 2, "resource_name": OFFSETS, "configuration_keys": ["cleanup.policy"]}]
    assert client.call("describe_configs", 4, resources=resources)["results"][0]["configs"][0]["value"] == "compact"


def test_the_offsets_topic_is_fetched_as_an_empty_log(client):
    for version, topic in (12, OFFSETS), (17, client.metadata(OFFSETS)["topic_id"]):
        row = client.fetch(topic, version=version, min_bytes=1, max_wait_ms=1)
        assert (row["error_code"], row["log_start_offset"], row["high_watermark"], values_of(row)) == (0, 0, 0, {})
    assert client.fetch(OFFSETS, 1)["error_code"] == Error.OFFSET_OUT_OF_RANGE
    topics = [{"topic": OFFSETS, "partitions": [{"leader_epoch": 0}]}]
    assert partition_errors(client.call("offset_for_leader_epoch", 4, replica_id=-1, topics=topics)) == [0]


def test_a_fetch_of_the_offsets_topic_waits_like_any_other(client, second_kafka, create_topic):
    topic = create_topic()
    client.begin_fetch(OFFSETS, {0: 0}, min_bytes=1, max_wait_ms=MINUTES)
    topics = [{"topic": name, "partitions": [{"partition_max_bytes": 999}]} for name in (OFFSETS, topic)]
    second_kafka.produce(topic, "a")
    fetched = second_kafka.call("fetch", 12, topics=topics, min_bytes=1, max_wait_ms=MINUTES)
    assert [values_of(found["partitions"][0]) for found in fetched["responses"]] == [{}, {0: "a"}]
    assert not client.has_response()


def test_a_consumer_can_commit_its_position_in_the_offsets_topic(client, create_topic, new_name):
    group, topic = new_name(), create_topic()
    assert client.commit(group, OFFSETS, {0: 0}) == client.commit(group, topic, {0: 0}) == [0]
    assert client.committed(group) == {(OFFSETS, 0): 0, (topic, 0): 0}
    deleted = client.call("offset_delete", 0, group_id=group, topics=[{"name": OFFSETS, "partitions": [{}]}])
    assert (partition_errors(deleted), client.committed(group)) == ([0], {(topic, 0): 0})


def test_the_offsets_topic_cannot_be_changed(client):
    assert client.produce_batch(OFFSETS, dict(records=[("k", "v")]))["error_code"] == INVALID_TOPIC
    assert client.call("delete_topics", 6, topics=[{"name": OFFSETS}])["responses"][0]["error_code"] == INVALID_TOPIC
    assert create(client, OFFSETS) == TOPIC_ALREADY_EXISTS


@pytest.mark.parametrize("subscription", [{"subscribed_topic_names": [OFFSETS]}, {"subscribed_topic_regex": "__.*"}])
def test_a_consumer_group_assigns_the_offsets_topic(broker, client, new_name, subscription):
    group = new_name()
    assert configure_group(broker, group, session_timeout_ms=MINUTES) == 0
    topic_id = client.call("metadata", 12, topics=[{"name": OFFSETS}])["topics"][0]["topic_id"]
    member = Member(client, group, "ann", **subscription).heartbeat().step()
    assert (topic_id, 0) in member.assigned
    described = client.call("consumer_group_describe", 1, group_ids=[group])["groups"][0]
    names = [topic["topic_name"] for topic in described["members"][0]["assignment"]["topic_partitions"]]
    assert (described["group_state"], OFFSETS in names) == ("Stable", True)


@pytest.mark.parametrize("name", ["__transaction_state", "__share_group_state"])
def test_the_other_internal_topics_cannot_be_created(client, name):
    assert create(client, name) == INVALID_TOPIC
    found = client.call("metadata", 12, topics=[{"name": name}], allow_auto_topic_creation=True)
    assert found["topics"][0]["error_code"] == UNKNOWN_TOPIC_OR_PARTITION
