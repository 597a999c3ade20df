"""Kafka's internal topics: __consumer_offsets is listed but cannot be used, and the others do not exist."""

import contextlib

import pytest

import kafka_wire
from group_member import MINUTES, Member, configure_group

OFFSETS = "__consumer_offsets"
UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC, TOPIC_ALREADY_EXISTS = 3, 17, 36


@pytest.fixture
def client(broker):
    with contextlib.closing(kafka_wire.Client(broker.listen)) as connection:
        yield connection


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


def test_the_offsets_topic_cannot_be_read_or_changed(client):
    topic_id = client.call("metadata", 12, topics=[{"name": OFFSETS}])["topics"][0]["topic_id"]
    for version, topic in (12, {"topic": OFFSETS}), (17, {"topic_id": topic_id}):
        fetched = client.call("fetch", version, topics=[topic | {"partitions": [{"partition_max_bytes": 999}]}])
        assert fetched["responses"][0]["partitions"][0]["error_code"] == INVALID_TOPIC
    assert client.produce_batch(OFFSETS, dict(records=[("k", "v")]))["error_code"] == INVALID_TOPIC
    assert client.call("delete_topics", 6, topics=[{"name": OFFSETS}])["responses"][0]["error_code"] == INVALID_TOPIC
    assert create(client, OFFSETS) == TOPIC_ALREADY_EXISTS


@pytest.mark.parametrize(
    "subscription, is_assigned",
    [
        ({"subscribed_topic_names": [OFFSETS]}, True),
        ({"subscribed_topic_regex": f"(?:orders)|(?:{OFFSETS})"}, True),
        ({"subscribed_topic_regex": "__.*"}, False),
    ],
)
def test_a_consumer_group_assigns_the_offsets_topic_only_to_members_that_name_it(
    broker, client, new_name, subscription, is_assigned
):
    """They get the error of Fetch, instead of waiting forever. A wildcard must not lead to that error."""
    group = new_name()
    assert configure_group(broker, group, session_timeout_ms=MINUTES) == 0
    topic_id = client.call("metadata", 12, topics=[{"name": OFFSETS}])["topics"][0]["topic_id"]
    member = Member(client, group, "ann", **subscription).heartbeat().step()
    assert ((topic_id, 0) in member.assigned) == is_assigned
    described = client.call("consumer_group_describe", 1, group_ids=[group])["groups"][0]
    names = [topic["topic_name"] for topic in described["members"][0]["assignment"]["topic_partitions"]]
    assert (described["group_state"], OFFSETS in names) == ("Stable", is_assigned)


@pytest.mark.parametrize("name", ["__transaction_state", "__share_group_state"])
def test_the_other_internal_topics_cannot_be_created(client, name):
    assert create(client, name) == INVALID_TOPIC
    found = client.call("metadata", 12, topics=[{"name": name}], allow_auto_topic_creation=True)
    assert found["topics"][0]["error_code"] == UNKNOWN_TOPIC_OR_PARTITION
