"""Topic configs as clients set them. tests/sql/retention has the details of retention and compaction."""

import contextlib
import gzip
import pathlib
import re
import time

import pytest

import kafka_wire
import srwv_wire
from crs2client import Batch, Record
from harness import SLOWNESS, sql, wait_until

ROOT = pathlib.Path(__file__).resolve().parents[3]
LONG_MAX = str(2**63 - 1)
INVALID_CONFIG, MESSAGE_TOO_LARGE, INVALID_TIMESTAMP, INVALID_RECORD, OFFSET_OUT_OF_RANGE = 40, 10, 32, 87, 1
SET_ON_TOPIC = 1

# Each topic config of Kafka 4.4, and three of Kafka 3, with a value that Kafka accepts and that is not the default.
KAFKA_CONFIGS = dict(item.split("=") for item in """
    cleanup.policy=compact compression.gzip.level=5 compression.lz4.level=5 compression.type=lz4 compression.zstd.level=-5
    delete.retention.ms=0 errors.deadletterqueue.group.enable=true file.delete.delay.ms=1 flush.messages=1 flush.ms=0
    follower.replication.throttled.replicas=* index.interval.bytes=1 leader.replication.throttled.replicas=0:1
    local.retention.bytes=5 local.retention.ms=6 max.compaction.lag.ms=700 max.decompressed.message.bytes=800
    max.message.bytes=900 message.timestamp.after.max.ms=10 message.timestamp.before.max.ms=11
    message.timestamp.type=LogAppendTime min.cleanable.dirty.ratio=0.01 min.compaction.lag.ms=12 min.insync.replicas=1
    preallocate=true remote.copy.lag.bytes=13 remote.copy.lag.ms=14 remote.log.copy.disable=true
    remote.log.delete.on.disable=true remote.storage.enable=true retention.bytes=0 retention.ms=15 segment.bytes=1048576
    segment.index.bytes=16 segment.jitter.ms=17 segment.ms=18 unclean.leader.election.enable=true
    message.downconversion.enable=false message.format.version=2.8 message.timestamp.difference.max.ms=19""".split())


class Kafka(kafka_wire.Client):
    def create(self, topic, configs):
        response = self.call(
            "create_topics",
            7,
            timeout_ms=30000,
            topics=[{"name": topic, "num_partitions": 1, "replication_factor": -1, "configs": self.listed(configs)}],
        )["topics"][0]
        return response["error_code"], response["error_message"]

    def alter(self, topic, configs, api="incremental_alter_configs"):
        """A value of None deletes the config."""
        changes = [change if change["value"] else dict(change, config_operation=1) for change in self.listed(configs)]
        response = self.call(api, 1, resources=[{"resource_type": 2, "resource_name": topic, "configs": changes}])
        return response["responses"][0]["error_code"], response["responses"][0]["error_message"]

    def describe(self, topic, source=None):
        response = self.call("describe_configs", 4, resources=[{"resource_type": 2, "resource_name": topic}])[
            "results"
        ][0]
        return {row["name"]: row["value"] for row in response["configs"] if source in (None, row["config_source"])}

    def produce(self, topic, *records, **batch):
        return self.produce_batch(topic, {"records": records, **batch}, acks=1)["error_code"]

    def fetch(self, topic):
        response = self.call(
            "fetch", 11, max_bytes=1 << 20, topics=[{"topic": topic, "partitions": [{"partition_max_bytes": 1 << 20}]}]
        )["responses"][0]["partitions"][0]
        return response["error_code"] or [record for batch in response["records"] or [] for record in batch["records"]]

    @staticmethod
    def listed(configs):
        return [{"name": name, "value": value} for name, value in configs.items()]


@pytest.fixture
def kafka(broker):
    with contextlib.closing(Kafka(broker.listen)) as client:
        yield client


def documented_classes():
    page = (ROOT / "docs/reference/topic-configs.md").read_text()
    tables = zip(["enforced", "default only", "no effect"], page.split("\n## ")[1:], strict=True)
    return {name: kind for kind, table in tables for name in re.findall(r"(?m)^\| `(.*?)` \|", table)}


def test_every_kafka_topic_config_is_classified_and_documented(broker):
    effects = {"enforced": "enforced", "default_only": "default only", "storage_only": "no effect"}
    rows = sql(broker.dsn, "SELECT name, effect FROM pgcursus_internal.topic_config_rules()")
    assert {name: effects[effect] for name, effect in rows} == documented_classes()
    assert documented_classes().keys() == KAFKA_CONFIGS.keys() | {"pgcursus.declared.queues", "pgcursus.storage.format"}


def test_each_config_is_either_rejected_or_described_as_set(kafka, new_name):
    topic = new_name()
    accepted = {name: value for name, value in KAFKA_CONFIGS.items() if documented_classes()[name] != "default only"}
    accepted["remote.storage.enable"] = "false"  # the broker has no store
    assert kafka.create(topic, accepted)[0] == 0
    assert kafka.describe(topic, SET_ON_TOPIC) == accepted
    assert KAFKA_CONFIGS.keys() - kafka.describe(topic).keys() == {"message.timestamp.difference.max.ms"}
    for name in KAFKA_CONFIGS.keys() - accepted.keys():
        for code, message in (
            kafka.create(new_name(), {name: KAFKA_CONFIGS[name]}),
            kafka.alter(topic, {name: KAFKA_CONFIGS[name]}),
        ):
            assert code == INVALID_CONFIG and f'"{KAFKA_CONFIGS[name]}" for topic config "{name}"' in message
    assert kafka.alter(topic, dict.fromkeys(accepted))[0] == 0
    assert kafka.describe(topic, SET_ON_TOPIC) == {}
    assert kafka.alter(topic, accepted, "alter_configs")[0] == 0
    assert kafka.describe(topic, SET_ON_TOPIC) == accepted
    assert kafka.alter(topic, {"segment.ms": "5"}, "alter_configs")[0] == 0
    assert kafka.describe(topic, SET_ON_TOPIC) == {"segment.ms": "5"}
    assert kafka.create(new_name(), kafka.describe(topic))[0] == 0, "a replication tool may copy every config"


@pytest.mark.parametrize(
    "configs",
    [
        {
            "cleanup.policy": "delete",
            "segment.bytes": "52428800",
            "retention.ms": "-1",
            "message.timestamp.type": "CreateTime",
        },
        {"cleanup.policy": "compact,delete", "retention.ms": LONG_MAX, "min.compaction.lag.ms": "86460000"},
        {
            "cleanup.policy": "compact, delete",
            "min.cleanable.dirty.ratio": ".001",
            "segment.ms": LONG_MAX,
            "compression.type": "lz4",
        },
        {"cleanup.policy": "delete", "retention.ms": LONG_MAX, "retention.bytes": "-1"},
    ],
    ids=["streams repartition", "streams changelog", "connect", "debezium history"],
)
def test_the_configs_of_common_applications_are_accepted(kafka, new_name, configs):
    assert kafka.create(new_name(), configs)[0] == 0


def test_kafka_describes_the_maximum_crs2_retention(kafka, client, new_name):
    topic = new_name()
    client.call("CREATE", topic=topic, retention_hours=LONG_MAX)
    assert int(kafka.describe(topic)["retention.ms"]) > 2**62


def test_produce_enforces_the_limits_of_the_topic(kafka, new_name):
    topic, closed, now = new_name(), new_name(), int(time.time() * 1000)
    kafka.create(topic, {"message.timestamp.before.max.ms": "3600000", "max.decompressed.message.bytes": "100"})
    assert kafka.produce(topic, ["k", "v"], base_timestamp=now - 7200000) == INVALID_TIMESTAMP
    assert kafka.produce(topic, ["k", "v" * 200], base_timestamp=now - 60000) == 0
    assert kafka.produce(topic, ["k", "v"], base_timestamp=-1) == 0
    for size, code in ((200, INVALID_RECORD), (50, 0)):
        body = gzip.compress(kafka_wire.encode_batch([["k", "v" * size]])[61:])
        assert kafka.produce(topic, body=body, record_count=1, last_offset_delta=0, attributes=1) == code
    kafka.create(closed, {"max.message.bytes": "0"})
    assert kafka.produce(closed, ["k", "v"]) == MESSAGE_TOO_LARGE


def test_log_append_time_applies_to_crs2(kafka, client, broker, second_broker, new_name):
    topic = new_name()
    kafka.create(topic, {"message.timestamp.type": "LogAppendTime"})
    client.publish_batch(Batch(topic, records=[Record(b"v", timestamp=1000)]))
    with contextlib.closing(Kafka(second_broker.listen)) as other:
        for reader in (kafka, other):
            wait_until(lambda: reader.fetch(topic), what="the record")
            assert reader.fetch(topic)[0]["timestamp"] > 10**12


@pytest.mark.slow
def test_retention_and_compaction_follow_the_configs_on_every_broker(database, start_broker):
    one, two = (
        start_broker(
            database,
            log_retention_check_interval_ms=50,
            log_compaction_check_interval_ms=50,
            log_segment_roll_ms=86400000,
        )
        for _ in range(2)
    )
    with contextlib.closing(Kafka(one.listen)) as kafka, contextlib.closing(
        Kafka(two.listen)
    ) as other, srwv_wire.Client(two.listen) as surgewave:
        kafka.create("lagging", {"cleanup.policy": "compact", "segment.ms": "1", "min.compaction.lag.ms": "3600000"})
        kafka.create("purged", {})
        surgewave.call(
            "create_topic",
            name="erased",
            partitions=1,
            configs=[{"key": "cleanup.policy", "value": "compact"}, {"key": "max.compaction.lag.ms", "value": "1"}],
        )
        assert kafka.describe("purged")["segment.ms"] == "86400000"
        for topic in ("lagging", "purged", "erased"):
            assert kafka.produce(topic, ["k", "old"], ["k", "new"]) == 0
        for reader in (kafka, other):  # fills both tail caches
            wait_until(lambda: len(reader.fetch("purged")) == 2, what="the records")
        surgewave.call("alter_config", topic="purged", configs=[{"key": "retention.ms", "value": "1"}])
        for reader in (kafka, other):
            wait_until(lambda: reader.fetch("purged") == OFFSET_OUT_OF_RANGE, 30 * SLOWNESS, what="retention")
            wait_until(lambda: len(reader.fetch("erased")) == 1, 30 * SLOWNESS, what="compaction")
        assert surgewave.call("trigger_log_compaction")["success"]
        assert sql(database, "SELECT count(*) FROM pgcursus.records WHERE topic = 'lagging'") == [["2"]]


def test_validation_errors_name_the_object(kafka):
    assert kafka.create("a b", {})[1].startswith('invalid topic name "a b": expected ')
    assert kafka.create("named_twice", {})[0] == 0
    assert kafka.create("named_twice", {})[1] == 'topic "named_twice" already exists'
    assert kafka.alter("a b", {"retention.ms": "1"})[1].startswith('invalid topic name "a b"')


@pytest.mark.parametrize(
    "name, ending",
    [("é\udcff\udcc3", '"é\ufffd\ufffd"'), ("x" + "é" * 16380, 'ééé"')],
    ids=["invalid bytes", "truncated name"],
)
def test_error_messages_are_valid_utf8(kafka, name, ending):
    error, message = kafka.alter("any", {name: "1"})
    assert error == INVALID_CONFIG and message.endswith(ending)


@pytest.mark.parametrize(
    "name, value, described",
    [
        ("cleanup.policy", "delete", "delete"),
        ("cleanup.policy", "compact,delete", "compact,delete"),
        ("cleanup.policy", " compact , delete,compact", "compact,delete"),
        ("message.timestamp.type", "CreateTime", "CreateTime"),
        ("retention.bytes", "-1", "-1"),
        ("flush.ms", " +007 ", "7"),
        ("preallocate", "TRUE", "true"),
        ("min.insync.replicas", "01", "1"),
    ],
)
def test_a_config_reads_back_as_set_through_kafka_or_sql(kafka, broker, first, new_name, name, value, described):
    topic, from_sql = new_name(), new_name()
    assert kafka.create(topic, {name: value})[0] == 0
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{from_sql}', 1, '{{"{name}": "{value}"}}')""")
    assert kafka.describe(topic, SET_ON_TOPIC) == kafka.describe(from_sql, SET_ON_TOPIC) == {name: described}
    assert [row["key"] for row in first.call("describe_config", topic=topic)["configs"]] == [name]
    assert kafka.alter(topic, {name: None})[0] == 0
    assert kafka.describe(topic, SET_ON_TOPIC) == {}


@pytest.mark.parametrize("api", ["alter_configs", "incremental_alter_configs"])
def test_a_new_minimum_that_is_not_met_is_refused(kafka, broker, new_name, api):
    topic, unmet = new_name(), {"min.insync.replicas": "2"}
    refusals = [kafka.create(topic, unmet)]
    assert kafka.create(topic, {})[0] == 0
    refusals.append(kafka.alter(topic, unmet, api))
    for code, message in refusals:
        assert code == INVALID_CONFIG and "1 in sync, 2 required" in message and "storage_copies" in message
    assert kafka.describe(topic, SET_ON_TOPIC) == {}

    sql(broker.dsn, f"""SELECT pgcursus.alter_topic('{topic}', settings => '{{"min.insync.replicas": 2}}')""")
    assert kafka.alter(topic, unmet | {"retention.ms": "5000"}, api)[0] == 0, "an unchanged minimum passes"
    assert kafka.alter(topic, {"min.insync.replicas": "1"}, api)[0] == 0


def test_a_cleanup_policy_from_crs2_replaces_the_one_from_kafka(kafka, client, new_name):
    topic = new_name()
    kafka.create(topic, {"cleanup.policy": "compact,delete"})
    client.call("CREATE", topic=topic, cleanup_policy="delete,compact")
    assert kafka.describe(topic, SET_ON_TOPIC) == {"cleanup.policy": "compact,delete"}
    client.call("CREATE", topic=topic, cleanup_policy="delete")
    assert kafka.describe(topic, SET_ON_TOPIC) == {"cleanup.policy": "delete"}


def test_inherited_configs_have_their_source_and_synonyms(database, start_broker):
    with contextlib.closing(Kafka(start_broker(database, log_cleanup_policy="compact").listen)) as kafka:
        topics = [
            {"name": "t", "num_partitions": 1, "replication_factor": 1, "configs": kafka.listed({"segment.ms": "5"})}
        ]
        created = kafka.call("create_topics", 7, topics=topics)["topics"][0]["configs"]
        resources = [{"resource_type": 2, "resource_name": "t"}]
        described = kafka.call("describe_configs", 4, resources=resources, include_synonyms=True)["results"][0][
            "configs"
        ]
    assert len(created) == 37 and created == [{key: row[key] for key in created[0]} for row in described]
    synonyms = {row["name"]: [tuple(synonym.values()) for synonym in row["synonyms"]] for row in described}
    assert synonyms["cleanup.policy"] == [("log.cleanup.policy", "compact", 4), ("log.cleanup.policy", "delete", 5)]
    assert synonyms["segment.ms"] == [("segment.ms", "5", 1)]
    assert synonyms["max.message.bytes"] == [("message.max.bytes", "1048588", 5)]
    assert [row["name"] for row in described if row["config_source"] == SET_ON_TOPIC] == ["segment.ms"]


def test_alterations_are_validated_as_in_kafka(kafka, broker, topic):
    def alter(kind, name, config, value, operation=0, times=1):
        change = {"name": config, "value": value, "config_operation": operation}
        resources = [{"resource_type": kind, "resource_name": name, "configs": [change]}] * times
        responses = kafka.call("incremental_alter_configs", 1, resources=resources)["responses"]
        assert {(row["resource_type"], row["resource_name"]) for row in responses} == {(kind, name)}
        return [row["error_code"] for row in responses]

    assert alter(2, topic, "cleanup.policy", "compact", 7) == alter(2, topic, "retention.ms", "1", -1) == [42]
    assert alter(2, topic, "retention.ms", "1", times=2) == [42, 42]
    for name, value in [("compression.gzip.level", "0"), ("leader.replication.throttled.replicas", "*,0:1")]:
        assert alter(2, topic, name, value) == [INVALID_CONFIG]
    assert kafka.create(topic + "-null", {"retention.ms": None})[0] == INVALID_CONFIG
    assert kafka.describe(topic, SET_ON_TOPIC) == {}
    assert alter(4, "", "log.retention.ms", "1") == alter(4, "999", "log.retention.ms", None, 1) == [42]
    assert alter(4, "", "leader.replication.throttled.rate", None, 1) == [0]
