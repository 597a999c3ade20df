"""No interface moves the keys of a compacted topic unnoticed. The rule's cases are in tests/sql/topic/moved_keys.sql."""

import contextlib

import pytest

import srwv_wire
from api_client import Api
from cli_command import run
from crs2client import BrokerError
from harness import sql
from kafka_requests import Error, Kafka

UNCHANGED = [["2", "murmur2"]]
EFFECT = "compaction would never remove their old values"
REMEDIES = "pgcursus topic alter --force", "alter_topic(..., force => true)"
TOPIC_RESOURCE = 2
SRWV_INVALID_REQUEST = 2


@pytest.fixture
def compacted(broker, new_name):
    """A compacted topic with a record."""
    name = new_name()
    sql(broker.dsn, f"""SELECT pgcursus.create_topic('{name}', 2, '{{"cleanup.policy": "compact"}}')""")
    sql(broker.dsn, f"SELECT pgcursus.publish_now('{name}', key => 'ann', payload => 1)")
    return name


@pytest.fixture
def kafka(broker):
    with contextlib.closing(Kafka(broker.listen)) as client:
        yield client


def layout(broker, topic):
    return sql(broker.dsn, f"SELECT partitions, partitioner FROM pgcursus.topics WHERE topic = '{topic}'")


def assert_explains(message):
    for phrase in EFFECT, *REMEDIES:
        assert phrase in message


@pytest.mark.parametrize(
    "change, changed",
    [(("--partitions", "3"), ["3", "murmur2"]), (("--partitioner", "hash_key"), ["2", "hash_key"])],
    ids=["partitions", "partitioner"],
)
def test_the_command_line_needs_force(broker, compacted, change, changed):
    status, _, errors = run(broker, "topic", "alter", compacted, *change)
    assert status == 1 and EFFECT in errors and "use --force" in errors
    assert layout(broker, compacted) == UNCHANGED
    assert run(broker, "topic", "alter", compacted, *change, "--force")[0] == 0
    assert layout(broker, compacted) == [changed]


def test_force_alone_is_no_change(broker, compacted):
    status, _, errors = run(broker, "topic", "alter", compacted, "--force")
    assert status == 2 and "nothing to change" in errors


def test_force_is_no_config(broker, compacted):
    assert run(broker, "topic", "alter", compacted, "--partitions", "3", "force=true")[0] == 2
    assert layout(broker, compacted) == UNCHANGED


def test_the_management_api_needs_force(broker, compacted):
    def patch(**body):
        return Api(broker).request("PATCH", f"/api/v1/topics/{compacted}", body)[:2]

    for body in {}, {"force": False}:
        status, response = patch(partitions=3, **body)
        assert (status, response["error"]) == (409, "needs_force") and EFFECT in response["message"]
    assert patch(partitions=3, force="perhaps")[0] == 400
    assert layout(broker, compacted) == UNCHANGED
    assert patch(partitions=3, force=True)[0] < 300
    assert layout(broker, compacted) == [["3", "murmur2"]]


@pytest.mark.parametrize("change", [{"partitions": 3}, {"partitioner": "hash_key"}], ids=["partitions", "partitioner"])
def test_crs2_refuses_and_names_the_remedy(broker, client, compacted, change):
    client.call("CREATE", topic=compacted, partitions=2, partitioner="murmur2", cleanup_policy="compact")
    with pytest.raises(BrokerError) as refusal:
        client.call("CREATE", topic=compacted, **change)
    assert refusal.value.code == "create_topic_failed" and not refusal.value.retryable
    assert_explains(refusal.value.fields["reason"])
    assert layout(broker, compacted) == UNCHANGED


def test_srwv_refuses_and_names_the_remedy(broker, first, compacted):
    with pytest.raises(srwv_wire.Rejected) as refusal:
        first.call("create_partitions", topic=compacted, total_partitions=3)
    assert refusal.value.code == SRWV_INVALID_REQUEST
    assert_explains(refusal.value.text)
    first.call("alter_config", topic=compacted, configs=[{"key": "partitioner", "value": "hash_key"}])
    assert layout(broker, compacted) == UNCHANGED


def test_kafka_adds_partitions_unless_the_topic_mirrors_a_table(broker, kafka, compacted):
    def add_partitions(count, **fields):
        topics = [{"name": compacted, "count": count, "assignments": None}]
        return kafka.call("create_partitions", 3, topics=topics, **fields)["results"][0]

    table = "public.mirrored_prices"
    sql(broker.dsn, f"CREATE TABLE {table} (id int PRIMARY KEY)")
    assert add_partitions(3)["error_code"] == 0
    sql(broker.dsn, f"SELECT pgcursus.outbox('{table}', '{compacted}', events => '{{insert,update,delete}}')")
    for validate_only in True, False:
        refusal = add_partitions(4, validate_only=validate_only)
        assert refusal["error_code"] == Error.POLICY_VIOLATION
        assert_explains(refusal["error_message"])
        assert f"deleted rows of table {table}" in refusal["error_message"]
    assert layout(broker, compacted) == [["3", "murmur2"]]
    sql(broker.dsn, f"DROP TABLE {table}")
    assert add_partitions(4)["error_code"] == 0


@pytest.mark.parametrize("api", ["alter_configs", "incremental_alter_configs"])
def test_the_partitioner_is_no_kafka_config(broker, kafka, compacted, api):
    configs = [{"name": "partitioner", "value": "hash_key"}]
    resources = [{"resource_type": TOPIC_RESOURCE, "resource_name": compacted, "configs": configs}]
    assert kafka.call(api, 1, resources=resources)["responses"][0]["error_code"] == Error.INVALID_CONFIG
    assert layout(broker, compacted) == UNCHANGED
