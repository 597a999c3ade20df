"""create_topic(), alter_topic() and drop_topic() against running brokers, and the defaults of new topics.

tests/sql/api/topic_lifecycle.sql covers the errors and privileges of the functions.
"""

import contextlib
import pathlib
import re
import subprocess
import urllib.request

import psycopg
import pytest
from psycopg.types.json import Jsonb

import kafka_wire
import srwv_wire
from cli_fixture import cli  # noqa: F401
from harness import SLOWNESS, sql, wait_until

pytestmark = pytest.mark.gate

ROOT = pathlib.Path(__file__).resolve().parents[3]
UNKNOWN_TOPIC, SET_ON_TOPIC, TOPIC, DELETE = 3, 1, 2, 1
KEYS = ["alice", "bob", "carol", "dave", "erin", "naïve", "k" * 300]

# The values on both sides of every bound, and the spellings that a parser could treat differently.
NUMBERS = [
    -131073,
    -131072,
    -3,
    -2,
    -1,
    0,
    1,
    3,
    4,
    9,
    10,
    13,
    14,
    17,
    18,
    22,
    23,
    2**31 - 1,
    2**31,
    2**63 - 1,
    2**63,
]
VALUES = [*map(str, NUMBERS), "", " 15\t", "+015", "1 5", "0x10", "1" * 32, "x" * 101, "0.50", ".5", "5e-1", "1.01"]
VALUES += ["1e999", "NaN", "TRUE", "false", "yes", "lz4", "CreateTime", " LogAppendTime", "compact", "compact, delete"]
VALUES += ["delete,delete", "delete,", "Compact", "*", "0:1, 2:3", "0:1,*", "0:", ":", "0:1:2"]


class Kafka(kafka_wire.Client):
    def create(self, topic, configs=()):
        """Returns the error message, or None."""
        listed = [{"name": name, "value": value} for name, value in dict(configs).items()]
        wanted = {"name": topic, "num_partitions": -1, "replication_factor": -1, "configs": listed}
        result = self.call("create_topics", 7, timeout_ms=600_000, topics=[wanted])["topics"][0]
        return result["error_message"] if result["error_code"] else None

    def alter(self, topic, name, value):
        change = {"name": name, "value": value, "config_operation": DELETE if value is None else 0}
        resource = {"resource_type": TOPIC, "resource_name": topic, "configs": [change]}
        result = self.call("incremental_alter_configs", 1, resources=[resource])["responses"][0]
        return result["error_message"] if result["error_code"] else None

    def configs(self, *topics):
        resources = [{"resource_type": TOPIC, "resource_name": topic} for topic in topics]
        return [
            {row["name"]: (row["value"], row["config_source"]) for row in result["configs"]}
            for result in self.call("describe_configs", 4, resources=resources)["results"]
        ]

    def partitions(self, topic, creates=False):
        """Returns None for an unknown topic."""
        [found] = self.call("metadata", 9, topics=[{"name": topic}], allow_auto_topic_creation=creates)["topics"]
        return None if found["error_code"] == UNKNOWN_TOPIC else len(found["partitions"])


@pytest.fixture
def kafka(broker):
    with contextlib.closing(Kafka(broker.listen)) as client:
        yield client


@pytest.fixture
def connection(broker):
    with psycopg.connect(broker.dsn, autocommit=True) as opened:
        yield opened


def rejection(connection, function, topic, settings):
    """Returns the reason for which the function rejects the settings, or None."""
    try:
        connection.execute(f"SELECT pgcursus.{function}(%s, settings => %s)", [topic, Jsonb(settings)])
    except psycopg.errors.InvalidParameterValue as error:
        return error.diag.message_primary.split(": ", 1)[1]
    return None


def assert_same_rejection(name, value, from_kafka, from_sql):
    if from_kafka and "not enough in-sync replicas" in from_kafka:  # SQL only warns, which Kafka cannot
        assert name == "min.insync.replicas" and from_sql is None
        return
    assert (from_kafka is None) == (from_sql is None), (name, value, from_kafka, from_sql)
    if from_kafka and "topic config" in from_kafka:
        assert from_sql == from_kafka


def config_names(kafka, connection, topic):
    obsolete = {"message.format.version", "message.downconversion.enable", "message.timestamp.difference.max.ms"}
    own = {"pgcursus.declared.queues", "pgcursus.storage.format"}
    names = kafka.configs(topic)[0].keys() | obsolete | own
    assert names == {name for [name] in connection.execute("SELECT name FROM pgcursus_internal.topic_config_rules()")}
    return [*names, "no.such.config"]


@pytest.mark.parametrize("values", [["15"], pytest.param(VALUES, marks=pytest.mark.slow)], ids=["one", "all"])
def test_alter_topic_treats_every_config_like_incremental_alter_configs(kafka, connection, new_name, values):
    by_kafka, by_sql = new_name(), new_name()
    assert kafka.create(by_kafka) is None
    connection.execute("SELECT pgcursus.create_topic(%s)", [by_sql])
    for name in config_names(kafka, connection, by_kafka):
        for value in [*values, None]:
            from_sql = rejection(connection, "alter_topic", by_sql, {name: value})
            if (name, value) == ("no.such.config", None):  # Kafka ignores the removal of an unknown config
                assert "unrecognized" in from_sql
                continue
            from_kafka = kafka.alter(by_kafka, name, value)
            assert_same_rejection(name, value, from_kafka, from_sql)
            if from_kafka is None:
                expected, got = kafka.configs(by_kafka, by_sql)
                assert got == expected, (name, value)
    assert SET_ON_TOPIC not in {source for _, source in kafka.configs(by_sql)[0].values()}


@pytest.mark.slow
def test_create_topic_treats_every_config_like_create_topics(kafka, connection, new_name, topic):
    for name in config_names(kafka, connection, topic):
        for value in ("0", "15", "true", "compact", "LogAppendTime", "lz4"):
            by_kafka, by_sql = new_name(), new_name()
            from_sql = rejection(connection, "create_topic", by_sql, {name: value})
            from_kafka = kafka.create(by_kafka, {name: value})
            assert_same_rejection(name, value, from_kafka, from_sql)
            if (from_kafka is None) == (from_sql is None):
                expected, got = kafka.configs(by_kafka, by_sql)
                assert got == expected, (name, value)


def test_brokers_see_a_migration_only_when_it_commits(kafka, connection, client, new_name):
    name = new_name()
    steps = [("create_topic(%s, 2)", None, 2), ("alter_topic(%s, 5)", 2, 5), ("drop_topic(%s)", 5, None)]
    for call, before, after in steps:
        with connection.transaction(force_rollback=True):
            connection.execute("SELECT pgcursus." + call, [name])
            assert kafka.partitions(name) == before
        assert kafka.partitions(name) == before
        if before:
            client.publish(name, "x", partition=before - 1)
        connection.execute("SELECT pgcursus." + call, [name])
        wait_until(lambda: kafka.partitions(name) == after)


def test_drop_topic_waits_for_a_writer_until_lock_timeout(broker, connection, topic):
    with psycopg.connect(broker.dsn) as writer:
        writer.execute("SELECT pgcursus.publish_now(%s::text, key => 'k'::text, payload => 'v'::text)", [topic])
        connection.execute("SET lock_timeout = '600ms'")
        with pytest.raises(psycopg.errors.LockNotAvailable, match=f'cannot drop topic "{topic}"'):
            connection.execute("SELECT pgcursus.drop_topic(%s)", [topic])
    connection.execute("RESET lock_timeout")
    assert connection.execute("SELECT pgcursus.drop_topic(%s)", [topic]).fetchone() == (True,)


def test_drop_topic_is_rejected_while_a_group_has_members(client, connection, topic, new_name):
    group = new_name()
    client.call("JOIN_GROUP", topic=topic, group=group, member="m")
    with pytest.raises(psycopg.errors.ObjectInUse, match=f"consumer group {group} has active members"):
        connection.execute("SELECT pgcursus.drop_topic(%s)", [topic])


def test_drop_topic_rejects_an_old_snapshot(connection, topic):
    connection.execute("SET default_transaction_isolation = 'repeatable read'")
    with pytest.raises(psycopg.errors.InvalidTransactionState, match="at isolation level REPEATABLE READ"):
        connection.execute("SELECT pgcursus.drop_topic(%s)", [topic])


def partitions_of_keys(connection, topic, count):
    """Waits for `count` records per key, and returns the partitions of each key."""
    query = "SELECT count(*), array_agg(DISTINCT partition) FROM pgcursus.records WHERE topic = %s GROUP BY key"
    wait_until(lambda: [n for n, _ in connection.execute(query, [topic])] == [count] * len(KEYS))
    return [partitions for _, partitions in connection.execute(query, [topic])]


@pytest.mark.parametrize("creator", ["sql", "cli"])
def test_a_key_reaches_one_partition_from_every_producer(broker, connection, client, cli, new_name, creator):  # noqa
    name = new_name()
    if creator == "sql":
        connection.execute("SELECT pgcursus.create_topic(%s, 7)", [name])
    else:
        assert cli("topic", "create", name, "-p", 7)[0] == 0
    for key in KEYS:
        client.publish(name, "crs2", partition=None, key=key)
        connection.execute("SELECT pgcursus.publish(%s::text, key => %s::text, payload => 'sql'::text)", [name, key])
    kcat = ["kcat", "-b", broker.listen, "-P", "-t", name, "-K:", "-X", "partitioner=murmur2_random"]
    subprocess.run(kcat, input="".join(f"{key}:kafka\n" for key in KEYS).encode(), check=True, timeout=30 * SLOWNESS)
    assert cli("produce", name, "-K", ":", data="".join(f"{key}:cli\n" for key in KEYS).encode())[0] == 0
    found = partitions_of_keys(connection, name, 4)
    assert {len(partitions) for partitions in found} == {1}
    assert len({partition for [partition] in found}) > 2


@pytest.mark.parametrize("partitioner", ["murmur2", "hash_key"])
def test_event_streams_and_the_cli_follow_the_partitioner(connection, client, cli, new_name, partitioner):  # noqa
    name = new_name()
    assert cli("topic", "create", name, "-p", 7, "--event-sourcing", "--partitioner", partitioner)[0] == 0
    for number, key in enumerate(KEYS):
        if number % 2:
            client.call("APPEND_STREAM", topic=name, key=key, version=1, message="crs2")
        else:
            connection.execute("SELECT pgcursus.append_stream(%s::text, %s::text, 1, 'e', 'sql'::text)", [name, key])
        assert "version=1" in str(client.call("STREAM_VERSION", topic=name, key=key))
    assert cli("produce", name, "-K", ":", data="".join(f"{key}:cli\n" for key in KEYS).encode())[0] == 0
    assert {len(partitions) for partitions in partitions_of_keys(connection, name, 2)} == {1}


@pytest.mark.slow
def test_new_topics_have_the_same_defaults_except_in_crs2(start_broker, database, cli):  # noqa: F811
    broker = start_broker(database, default_partitions=3, default_replication_factor=2, log_cleanup_policy="compact")
    sql(database, "SELECT pgcursus.create_topic('sql')")
    assert cli("topic", "create", "cli", address=broker.listen)[0] == 0
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        assert kafka.create("kafka") is None
        kafka.partitions("automatic", creates=True)
    with srwv_wire.Client(broker.listen) as srwv:
        srwv.call("create_topic", name="srwv", partitions=-1, replication_factor=-1)
    request = urllib.request.Request(
        f"http://{broker.http}/api/v1/topics", b'{"topic": "http"}', {"Content-Type": "application/json"}
    )
    urllib.request.urlopen(request).close()
    with broker.client() as client:
        client.call("CREATE", topic="crs2")
    assert cli("topic", "create", "crs2", address=broker.listen)[0] == 0  # keeps the existing definition
    rows = sql(
        database, "SELECT topic, partitions, partitioner, replication_factor, cleanup_policy FROM pgcursus.topics"
    )
    assert {topic: rest for topic, *rest in rows} == {
        **dict.fromkeys(["sql", "cli", "kafka", "automatic", "srwv", "http"], ["3", "murmur2", "2", "compact"]),
        "crs2": ["4", "hash_key", "2", "compact"],
    }


def test_the_migrations_in_the_guide_can_be_applied_and_reverted(broker):
    guide = (ROOT / "docs/guides/topics.md").read_text()
    up, down = re.findall(r"```sql\n-- \w+\.(?:up|down)\.sql\n(.*?)```", guide, re.S)
    state = "SELECT partitions, retention_ms FROM pgcursus.topics WHERE topic = 'invoice-events'"
    for step, expected in (up, [["4", "2592000000"]]), (down, []):
        sql(broker.dsn, f"BEGIN; {step} COMMIT;")
        assert sql(broker.dsn, state) == expected
