"""Creating, growing, configuring and deleting topics, as seen from both brokers."""

import pytest

from harness import wait_until
from kafka_requests import EARLIEST, LATEST, Error, batch, produce_outcomes
from kafka_wire import MINUTES

TOPIC_RESOURCE, SET_ON_TOPIC = 2, 1
SET, DELETE, APPEND, SUBTRACT = range(4)


def add_partitions(client, topic, *counts, **fields):
    topics = [{"name": topic, "count": count, "assignments": None} for count in counts]
    return [row["error_code"] for row in client.call("create_partitions", 3, topics=topics, **fields)["results"]]


def delete_topics(client, *topics):
    return [row["error_code"] for row in client.call("delete_topics", 6, topics=topics)["responses"]]


def alter(client, topic, configs, operation=SET, **fields):
    changes = [{"name": name, "config_operation": operation, "value": value} for name, value in configs.items()]
    resources = [{"resource_type": TOPIC_RESOURCE, "resource_name": topic, "configs": changes}]
    return client.call("incremental_alter_configs", 1, resources=resources, **fields)["responses"][0]["error_code"]


def own_configs(client, topic):
    resources = [{"resource_type": TOPIC_RESOURCE, "resource_name": topic, "configuration_keys": None}]
    rows = client.call("describe_configs", 4, resources=resources)["results"][0]["configs"]
    return {row["name"]: row["value"] for row in rows if row["config_source"] == SET_ON_TOPIC}


def test_every_config_has_documentation_on_request(kafka, topic):
    brokers = kafka.call("metadata", 12, topics=[])["brokers"]
    [own] = [str(broker["node_id"]) for broker in brokers if broker["port"] == kafka.socket.getpeername()[1]]
    names = {TOPIC_RESOURCE: topic, 4: own, 16: "subscription", 32: "group"}
    resources = [{"resource_type": kind, "resource_name": name} for kind, name in names.items()]
    for is_requested in True, False:
        for result in kafka.call("describe_configs", 4, resources=resources, include_documentation=is_requested)[
            "results"
        ]:
            assert {bool(config["documentation"]) for config in result["configs"]} == {is_requested}


# ---- creation ------------------------------------------------------------------------------------


def test_a_name_has_at_most_249_characters_and_is_not_a_dot_or_two(kafka, new_name):
    longest = new_name().ljust(249, "x")
    invalid = dict.fromkeys([longest + "x", ".", "..", ""], Error.INVALID_TOPIC_EXCEPTION)
    assert kafka.create_topics(longest, *invalid) == {longest: 0} | invalid


def test_names_that_differ_in_case_are_different_topics(kafka, new_name):
    name = new_name()
    assert kafka.create_topics(name, name.upper()) == {name: 0, name.upper(): 0}
    kafka.produce(name, "a")
    assert (kafka.read(name), kafka.read(name.upper())) == ({0: "a"}, {})


def test_creating_an_existing_topic_changes_nothing(kafka, create_topic):
    topic = create_topic(2, {"retention.ms": "3600000"})
    assert kafka.create_topics(topic, partitions=3, configs={"segment.ms": "5"}) == {topic: Error.TOPIC_ALREADY_EXISTS}
    assert (len(kafka.metadata(topic)["partitions"]), own_configs(kafka, topic)) == (2, {"retention.ms": "3600000"})


def test_only_one_of_two_brokers_creates_a_topic_that_both_are_asked_for(kafka, second_kafka, new_name):
    name, clients = new_name(), {1: kafka, 2: second_kafka}
    for count, client in clients.items():
        client.begin("create_topics", 7, {"topics": [dict(name=name, num_partitions=count, replication_factor=1)]})
    counts = {client.finish()["topics"][0]["error_code"]: count for count, client in clients.items()}
    assert counts.keys() == {0, Error.TOPIC_ALREADY_EXISTS}
    assert [len(client.metadata(name)["partitions"]) for client in clients.values()] == [counts[0]] * 2


def test_produce_and_fetch_do_not_create_a_topic(kafka, new_name):
    """Only Metadata does."""
    name = new_name()
    errors = kafka.produce(name, "a")[0], kafka.fetch(name)["error_code"], kafka.metadata(name)["error_code"]
    assert errors == (Error.UNKNOWN_TOPIC_OR_PARTITION,) * 3


def test_a_broker_that_has_reported_a_topic_as_unknown_serves_it_after_its_creation(kafka, second_kafka, new_name):
    name = new_name()
    assert second_kafka.produce(name, "a") == (Error.UNKNOWN_TOPIC_OR_PARTITION, -1)
    kafka.create_topics(name)
    wait_until(lambda: second_kafka.produce(name, "b") == (0, 0), what="the new topic")


def test_both_brokers_name_the_same_leaders_and_coordinators(kafka, second_kafka, create_topic):
    topic = create_topic(16)

    def routing(client):
        cluster = client.call("metadata", 12, topics=[{"name": topic}])
        keys = [f"{topic}-{number}" for number in range(8)]
        coordinators = client.call("find_coordinator", 4, coordinator_keys=keys)["coordinators"]
        leaders = [partition["leader_id"] for partition in cluster["topics"][0]["partitions"]]
        return cluster["cluster_id"], leaders, [row["node_id"] for row in coordinators]

    for client in kafka, second_kafka:
        wait_until(lambda: len(client.call("metadata", 12, topics=[])["brokers"]) == 2, what="both brokers")
    assert routing(kafka) == routing(second_kafka)


# ---- partitions (KIP-195) ------------------------------------------------------------------------


def test_added_partitions_are_empty_and_the_others_keep_their_records(kafka, topic):
    kafka.produce(topic, "a")
    assert add_partitions(kafka, topic, 3) == [0]
    assert [kafka.read(topic, partition=index) for index in range(3)] == [{0: "a"}, {}, {}]
    assert kafka.produce(topic, "b", partition=2) == (0, 0)


def test_another_broker_serves_an_added_partition(kafka, second_kafka, topic):
    assert second_kafka.produce(topic, "a", partition=1) == (Error.UNKNOWN_TOPIC_OR_PARTITION, -1)
    add_partitions(kafka, topic, 2)
    wait_until(lambda: second_kafka.produce(topic, "b", partition=1) == (0, 0), what="the new partition")
    assert len(second_kafka.metadata(topic)["partitions"]) == 2


@pytest.mark.parametrize(
    "counts, fields, error",
    [([1], {}, Error.INVALID_PARTITIONS), ([3, 4], {}, Error.INVALID_REQUEST), ([3], {"validate_only": True}, 0)],
    ids=["fewer", "repeated topic", "validate only"],
)
def test_a_rejected_or_validated_request_adds_no_partition(kafka, create_topic, counts, fields, error):
    topic = create_topic(2)
    assert set(add_partitions(kafka, topic, *counts, **fields)) == {error}
    assert len(kafka.metadata(topic)["partitions"]) == 2


# ---- configs (KIP-339) ---------------------------------------------------------------------------


def test_append_and_subtract_edit_a_list_that_starts_as_the_default(kafka, create_topic):
    topic = create_topic()
    for operation, value, expected in [
        (APPEND, "compact", {"delete", "compact"}),
        (APPEND, "compact", {"delete", "compact"}),
        (SUBTRACT, "delete", {"compact"}),
    ]:
        assert alter(kafka, topic, {"cleanup.policy": value}, operation) == 0
        assert sorted(own_configs(kafka, topic)["cleanup.policy"].split(",")) == sorted(expected)
    assert alter(kafka, topic, {"retention.ms": "1"}, APPEND) == Error.INVALID_CONFIG


def test_one_invalid_config_rejects_all_changes_of_its_topic(kafka, create_topic):
    topic = create_topic()
    assert alter(kafka, topic, {"segment.ms": "5", "retention.ms": "long"}) == Error.INVALID_CONFIG
    assert own_configs(kafka, topic) == {}


def test_validate_only_checks_configs_without_setting_them(kafka, create_topic):
    topic = create_topic()
    errors = [alter(kafka, topic, {"retention.ms": value}, validate_only=True) for value in ("5", "long")]
    assert (errors, own_configs(kafka, topic)) == ([0, Error.INVALID_CONFIG], {})


def test_another_broker_enforces_a_changed_config(kafka, second_kafka, topic):
    def error():
        return second_kafka.produce(topic, "x" * 100)[0]

    assert error() == 0
    alter(kafka, topic, {"max.message.bytes": "100"})
    wait_until(lambda: error() == Error.MESSAGE_TOO_LARGE, what="the limit")
    alter(kafka, topic, {"max.message.bytes": None}, DELETE)
    wait_until(lambda: error() == 0, what="the default limit")


# ---- deletion and topic IDs (KIP-516) ------------------------------------------------------------


def test_a_topic_that_is_created_again_keeps_nothing_of_the_deleted_one(kafka, create_topic):
    topic = create_topic(2, {"retention.ms": "3600000"})
    kafka.produce(topic, "a", "b")
    kafka.delete_records(topic, 1)
    old_id = kafka.metadata(topic)["topic_id"]
    kafka.delete_topic(topic)
    kafka.create_topics(topic)
    described = kafka.metadata(topic)
    assert described["topic_id"] != old_id and len(described["partitions"]) == 1
    assert (kafka.offset(topic, EARLIEST), kafka.offset(topic, LATEST), own_configs(kafka, topic)) == (0, 0, {})


def test_the_id_of_a_deleted_topic_does_not_reach_its_successor(kafka, topic):
    old_id = kafka.metadata(topic)["topic_id"]
    kafka.delete_topic(topic)
    kafka.create_topics(topic)
    data = [{"topic_id": old_id, "partition_data": [{"records": batch("a")}]}]
    produced = kafka.call("produce", 13, acks=-1, timeout_ms=MINUTES, topic_data=data)
    assert produce_outcomes(produced) == [(Error.UNKNOWN_TOPIC_ID, -1)]
    assert kafka.fetch(old_id, version=13)["error_code"] == Error.UNKNOWN_TOPIC_ID
    assert delete_topics(kafka, {"topic_id": old_id}) == [Error.UNKNOWN_TOPIC_ID]
    assert kafka.read(topic) == {}


def test_another_broker_does_not_acknowledge_records_for_a_deleted_topic(kafka, second_kafka, topic):
    assert second_kafka.produce(topic, "a") == (0, 0)
    kafka.delete_topic(topic)
    assert second_kafka.produce(topic, "b") == (Error.UNKNOWN_TOPIC_OR_PARTITION, -1)


def test_another_broker_does_not_serve_cached_records_as_those_of_the_successor(kafka, second_kafka, topic):
    second_kafka.produce(topic, "old")
    assert second_kafka.read(topic) == {0: "old"}
    kafka.delete_topic(topic)
    kafka.create_topics(topic)
    kafka.produce(topic, "new")
    new_id = kafka.metadata(topic)["topic_id"]
    wait_until(lambda: second_kafka.metadata(topic)["topic_id"] == new_id, what="the successor")
    assert second_kafka.read(topic) == second_kafka.read(new_id, version=13) == {0: "new"}


def test_an_ambiguous_request_deletes_no_topic(kafka, topic):
    by_name, by_id = {"name": topic}, {"topic_id": kafka.metadata(topic)["topic_id"]}
    for topics in [by_name | by_id], [by_name, by_name], [by_id, by_id], [{}]:
        assert set(delete_topics(kafka, *topics)) == {Error.INVALID_REQUEST}, topics
    assert kafka.metadata(topic)["error_code"] == 0
