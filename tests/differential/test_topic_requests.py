"""Topics, configs and the description of the cluster."""

import contextlib

import pytest

from comparison import boundary_values, scenario
from responses import error_codes
from session import Session
from steps import BROKER, GROUP, MINUTES_MS, SHORT_TIMEOUTS, TOPIC, create_topic, filled_topic, set_config

pytestmark = [pytest.mark.slow, pytest.mark.alone]


def describe_topic(s):
    s.call("metadata", topics=[{"name": s.name}], allow_auto_topic_creation=False)


def describe_configs(s, resource_type, *keys):
    resource = {"resource_type": resource_type, "resource_name": s.name, "configuration_keys": list(keys)}
    s.call("describe_configs", resources=[resource])


@boundary_values("api_versions")
def test_api_versions(s):
    s.vary("api_versions", client_software_name="test", client_software_version="1.0")


@boundary_values("metadata")
def test_metadata(s):
    s.vary("metadata", topics=[{"name": s.fixture(filled_topic).name}], allow_auto_topic_creation=False)


@scenario
def test_auto_creation(s):
    s.call("metadata", topics=[{"name": s.name}], allow_auto_topic_creation=True)


@scenario
def test_metadata_by_id(s):
    topic = s.fixture(filled_topic)
    for version in (10, 11, 12, 13):
        for label, topics in (("id", [topic.named() | {"name": None}]), ("both", [topic.named() | {"name": "other"}])):
            s.case(label)
            s.call("metadata", version, topics=topics)


@boundary_values("describe_cluster")
def test_describe_cluster(s):
    s.vary("describe_cluster")


@boundary_values("describe_log_dirs", skip="topics=null")  # that lists the topics of all other tests
def test_describe_log_dirs(s):
    s.vary("describe_log_dirs", topics=[{"topic": s.fixture(filled_topic).name, "partitions": [0]}])


def create_topics_request(s, **fields):
    configs = [{"name": "retention.ms", "value": "86400000"}]
    topic = {"name": s.name, "num_partitions": 1, "replication_factor": 1, "configs": configs} | fields
    return {"topics": [topic], "timeout_ms": MINUTES_MS}


@boundary_values("create_topics", skip=SHORT_TIMEOUTS + r"|topics\.assignments\..*")
def test_create_topics(s):
    s.vary("create_topics", **create_topics_request(s))
    describe_topic(s)


@boundary_values("create_topics", skip=r"(?!topics\.assignments).*")
def test_create_topics_with_assignments(s):
    assignments = [{"partition_index": 0, "broker_ids": [1]}]
    s.vary(
        "create_topics", **create_topics_request(s, num_partitions=-1, replication_factor=-1, assignments=assignments)
    )
    describe_topic(s)


@scenario
def test_topic_names(s):
    create_topic(s, s.shared_name + "a.b")
    for label, name in {
        "existing": s.shared_name + "a.b",
        "collision": s.shared_name + "a_b",
        "dot": ".",
        "two dots": "..",
        "equals sign": s.shared_name + "a=b",
        "longest": s.shared_name.ljust(249, "x"),
    }.items():
        s.case(label)
        s.call("create_topics", 4, **create_topics_request(s, name=name))


@boundary_values("delete_topics", skip=SHORT_TIMEOUTS)
def test_delete_topics(s):
    name = create_topic(s).name
    s.vary("delete_topics", topics=[{"name": name}], topic_names=[name], timeout_ms=MINUTES_MS)
    describe_topic(s)


@boundary_values("delete_topics", skip=r"(?!topics=|topics\.topic_id).*")
def test_delete_topics_by_id(s):
    s.vary("delete_topics", topics=[create_topic(s).named() | {"name": None}], timeout_ms=MINUTES_MS)
    describe_topic(s)


# Kafka's controller would run out of memory with the largest count.
@boundary_values("create_partitions", skip=SHORT_TIMEOUTS + r"|topics\.count=max")
def test_create_partitions(s):
    topics = [{"name": create_topic(s).name, "count": 2, "assignments": [{"broker_ids": [1]}]}]
    s.vary("create_partitions", topics=topics, timeout_ms=MINUTES_MS)
    describe_topic(s)


def configured_topic(s):
    return create_topic(s, s.shared_name, configs={"retention.ms": "86400000"})


@boundary_values("describe_configs")
def test_describe_configs(s):
    name = s.fixture(configured_topic).name
    s.vary(
        "describe_configs",
        resources=[{"resource_type": TOPIC, "resource_name": name, "configuration_keys": ["retention.ms"]}],
    )


def alter_request(s, **config):
    create_topic(s, configs={"segment.ms": "86400000"})
    configs = [{"name": "retention.ms", "value": "86400000"} | config]
    return {"resources": [{"resource_type": TOPIC, "resource_name": s.name, "configs": configs}]}


@boundary_values("alter_configs", skip="resources=duplicate")  # Kafka does not respond to that
def test_alter_configs(s):
    s.vary("alter_configs", **alter_request(s))
    describe_configs(s, TOPIC, "retention.ms", "segment.ms")


@boundary_values("incremental_alter_configs")
def test_incremental_alter_configs(s):
    s.vary("incremental_alter_configs", **alter_request(s, config_operation=0))
    describe_configs(s, TOPIC, "retention.ms", "segment.ms")


@scenario
def test_list_configs(s):
    create_topic(s)
    append, subtract, delete = 2, 3, 1
    for operation, value in (
        (append, "compact"),
        (append, "compact"),
        (subtract, "delete"),
        (subtract, "compact"),
        (delete, None),
    ):
        s.label = f"operation {operation} with {value}"
        set_config(s, TOPIC, s.name, "cleanup.policy", value, operation)
        describe_configs(s, TOPIC, "cleanup.policy")


# Values of every type, at the limits of the types.
CONFIG_VALUES = (
    "",
    "-2",
    "-1",
    "0",
    "1",
    " 1 ",
    "+1",
    "0.5",
    "2147483647",
    "2147483648",
    "9223372036854775807",
    "TRUE",
    "x",
)


@scenario
def test_topic_config_values(s):
    topic = create_topic(s)
    resource = {"resource_type": TOPIC, "resource_name": topic.name}
    with contextlib.closing(Session(s.kafka_address, s.kafka_address, s.prefix)) as kafka:
        found = kafka.until(
            lambda found: not error_codes(found),
            "describe_configs",
            resources=[resource | {"configuration_keys": None}],
        )
    for name in sorted(config["name"] for config in found["results"][0]["configs"]):
        for value in CONFIG_VALUES:
            s.case(f"{name}={value}")
            s.call(
                "incremental_alter_configs",
                resources=[resource | {"configs": [{"name": name, "value": value}]}],
                validate_only=True,
            )


@scenario
def test_group_configs(s):
    set_config(s, GROUP, s.name, "share.auto.offset.reset", "earliest")
    s.call(
        "describe_configs", resources=[{"resource_type": GROUP, "resource_name": s.name, "configuration_keys": None}]
    )


@scenario
def test_broker_configs(s):
    for name in ("", "1", "2", "x"):
        s.case(f"broker {name}")
        s.call(
            "describe_configs",
            resources=[{"resource_type": BROKER, "resource_name": name, "configuration_keys": ["num.partitions"]}],
        )


@scenario
def test_replication_throttles(s):
    """`kafka-reassign-partitions --throttle` sets these, and `--verify` deletes them."""
    names = [f"{role}.replication.throttled.rate" for role in ("leader", "follower")]
    delete = 1
    for name in (*names, "replica.alter.log.dirs.io.max.bytes.per.second"):
        for broker, *change in (
            ("", "7000000"),
            ("1", "5000000"),
            ("1", "-1"),
            ("1", "x"),
            ("1", None, delete),
            ("", None, delete),
        ):
            s.case(f"{name} of broker {broker!r}: {change}")
            set_config(s, BROKER, broker, name, *change)
            resources = [
                {"resource_type": BROKER, "resource_name": id, "configuration_keys": [name]} for id in ("", "1")
            ]
            s.call("describe_configs", resources=resources)
