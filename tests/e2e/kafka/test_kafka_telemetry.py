"""Client metrics (KIP-714): subscriptions as config resources, and pushes as records."""

import contextlib
import gzip

import pytest

import java_programs
import kafka_wire
import srwv_wire
from harness import sql, wait_until

pytestmark = pytest.mark.gate

CLIENT_METRICS, DELETE, APPEND = 16, 1, 2
INVALID_REQUEST, UNSUPPORTED_COMPRESSION, INVALID_RECORD, THROTTLED, UNKNOWN_ID, TOO_LARGE = 42, 76, 87, 89, 117, 118
INSTANCE = "07" * 16
OTLP = b"\x0a\x07\x12\x05\x12\x03\x0a\x01m"  # one metric, named m


@pytest.fixture
def connect(start_broker, database):
    """Returns a function that opens a connection to a broker of the test's own."""
    broker = start_broker(database)
    with contextlib.ExitStack() as stack:

        def open_connection():
            return stack.enter_context(contextlib.closing(kafka_wire.Client(broker.listen)))

        open_connection.broker = broker
        yield open_connection


def alter(client, name, configs, operation=0):
    changes = [{"name": key, "config_operation": operation, "value": value} for key, value in configs.items()]
    resource = {"resource_type": CLIENT_METRICS, "resource_name": name, "configs": changes}
    return client.call("incremental_alter_configs", 1, resources=[resource])["responses"][0]["error_code"]


def subscription(client, instance=INSTANCE):
    return client.call("get_telemetry_subscriptions", 0, client_instance_id=instance)


def push(client, metrics=OTLP, instance=INSTANCE, **fields):
    fields = {
        "client_instance_id": instance,
        "subscription_id": subscription(client, instance)["subscription_id"],
    } | fields
    return client.call("push_telemetry", 0, metrics=metrics.hex(), **fields)["error_code"]


def stored(broker):
    return [
        row[0] for row in sql(broker.dsn, "SELECT encode(payload, 'hex') FROM pgcursus.read('_client_telemetry', 0)")
    ]


def test_a_client_gets_the_union_of_the_matching_subscriptions(connect):
    client = connect()
    client.call("api_versions", 3, client_software_name="wire", client_software_version="1")
    assert (subscription(client)["requested_metrics"], subscription(client)["push_interval_ms"]) == ([], 300000)
    for invalid in {"interval.ms": "99"}, {"match": "color=red"}, {"match": "client_id=("}, {"other": "x"}:
        assert alter(client, "a", invalid) == INVALID_REQUEST
    assert alter(client, "a", {"metrics": "a.", "interval.ms": "9000", "match": "client_software_name=w.*"}) == 0
    assert alter(client, "b", {"metrics": "b.", "match": "client_id=test,client_source_address=127.0.0.1"}) == 0
    assert alter(client, "c", {"metrics": "*", "interval.ms": "100", "match": "client_id=tes"}) == 0
    assert alter(client, "b", {"metrics": "c."}, APPEND) == 0
    found = subscription(client)
    assert (found["requested_metrics"], found["push_interval_ms"]) == (["a.", "b.", "c."], 9000)

    resources = [{"resource_type": CLIENT_METRICS, "resource_name": "b", "configuration_keys": ["metrics"]}]
    [config] = client.call("describe_configs", 4, resources=resources)["results"][0]["configs"]
    assert (config["value"], config["config_source"]) == ("b.,c.", 7)
    assert alter(client, "b", {"metrics": None, "match": None}, DELETE) == 0
    assert [row["resource_name"] for row in client.call("list_config_resources", 0)["config_resources"]] == ["a", "c"]
    assert push(client, subscription_id=found["subscription_id"]) == UNKNOWN_ID


def test_pushes_are_validated_limited_and_stored(connect):
    client = connect()
    assert alter(client, "all", {"metrics": "*", "interval.ms": "3600000"}) == 0
    assert push(connect(), b"\x0a\x02\x12\x05") == push(connect(), compression_type=1) == INVALID_RECORD
    assert push(connect(), compression_type=9) == UNSUPPORTED_COMPRESSION
    assert push(connect(), gzip.compress(OTLP * 200000), compression_type=1) == TOO_LARGE
    assert [push(client, gzip.compress(OTLP), compression_type=1), push(client)] == [0, THROTTLED]
    assert [push(client, terminating=True), push(client, terminating=True)] == [0, INVALID_REQUEST]
    assert stored(connect.broker) == [OTLP.hex()] * 2


def test_reconnecting_and_new_instance_ids_are_no_way_to_write_without_limit(connect):
    client = connect()
    assert alter(client, "all", {"metrics": "*", "interval.ms": "3600000"}) == 0
    assert [push(client), push(client, instance="08" * 16), push(connect())] == [0, THROTTLED, THROTTLED]
    assert [push(connect(), terminating=True), push(connect(), terminating=True)] == [0, THROTTLED]
    assert [push(connect(), instance=f"{number + 1:032x}") for number in range(101)] == [0] * 99 + [THROTTLED] * 2
    for instance in INSTANCE, "09" * 16:
        with srwv_wire.Client(connect.broker.listen) as other:
            assert other.error_code("push_telemetry", client_instance_id=instance, metrics=OTLP) == 2
    assert sql(connect.broker.dsn, "SELECT count(*) FROM pgcursus.records") == [["101"]]


def test_a_subscription_reaches_other_brokers(connect, start_broker, database):
    with contextlib.closing(kafka_wire.Client(start_broker(database).listen)) as other:
        assert subscription(other)["requested_metrics"] == []
        assert alter(connect(), "all", {"metrics": "a.,*"}) == 0
        wait_until(lambda: subscription(other)["requested_metrics"] == ["*"], what="the subscription")
        assert push(other, subscription_id=subscription(connect())["subscription_id"]) == 0


@pytest.mark.slow
def test_kafkas_tool_subscribes_to_the_metrics_of_a_java_producer(connect):
    tools, address = "org.apache.kafka.tools.", connect.broker.listen
    options = ["--alter", "--name", "producers", "--metrics", "org.apache.kafka.producer.", "--interval", 100]
    result = java_programs.run(tools + "ClientMetricsCommand", "--bootstrap-server", address, *options)
    assert result.returncode == 0, result.stderr
    load = ["--topic", "load", "--num-records", 30, "--throughput", 10, "--record-size", 1]
    java_programs.run(tools + "ProducerPerformance", *load, "--producer-props", f"bootstrap.servers={address}")
    assert any(b"org.apache.kafka.producer." in bytes.fromhex(record) for record in stored(connect.broker))
