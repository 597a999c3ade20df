"""max.message.bytes and its default, the broker setting message_max_bytes, in every interface."""

import contextlib

import pytest

import crs2client
import srwv_wire
from harness import sql
from kafka_requests import Error, Kafka

TOPIC, BROKER, SOURCE_BROKER = 2, 4, 4
SQL_CALLS = (
    "pgcursus.publish('{}', 'k', {})",
    "pgcursus.publish_now('{}', 'k', {})",
    "pgcursus.publish_batch('{}', ARRAY['k'], ARRAY[{}])",
)


def accepted_by_sql(dsn, topic, size):
    checks = [
        f"""DO $$ BEGIN PERFORM {call.format(topic, f"repeat('x', {size})")}; INSERT INTO accepted VALUES (true);
            EXCEPTION WHEN invalid_parameter_value THEN INSERT INTO accepted VALUES (false); END $$;"""
        for call in SQL_CALLS
    ]
    return {row == ["t"] for row in sql(dsn, f"CREATE TEMP TABLE accepted (b bool); {''.join(checks)} TABLE accepted")}


def is_accepted_by_crs2(send, *arguments):
    try:
        send(*arguments)
    except crs2client.BrokerError as error:
        assert "max.message.bytes" in str(error)
        return False
    return True


def accepted(broker, kafka, topic, size):
    """The set of outcomes over all interfaces."""
    value = b"x" * size
    with broker.client() as crs2, srwv_wire.Client(broker.listen) as srwv:
        return {
            kafka.produce(topic, value.decode())[0] != Error.MESSAGE_TOO_LARGE,
            srwv.error_code("produce", topic=topic, records=[(None, value)]) == 0,
            is_accepted_by_crs2(crs2.publish, topic, value),
            is_accepted_by_crs2(crs2.publish_batch, crs2client.Batch(topic, records=[crs2client.Record(value)])),
            *accepted_by_sql(broker.dsn, topic, size),
        }


def describe(kafka, resource_type, resource_name, name):
    resources = [{"resource_type": resource_type, "resource_name": resource_name, "configuration_keys": [name]}]
    [config] = kafka.call("describe_configs", 4, resources=resources)["results"][0]["configs"]
    return config["value"], config["config_source"]


def test_the_limit_of_a_topic_applies_to_every_interface(broker, kafka, create_topic):
    topic = create_topic(configs={"max.message.bytes": "1000"})
    assert [accepted(broker, kafka, topic, size) for size in (900, 1001)] == [{True}, {False}]


@pytest.mark.slow
def test_the_limit_of_the_broker_applies_to_topics_without_their_own(start_broker, database):
    broker = start_broker(database, message_max_bytes=1500000)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.create_topics("plain")
        kafka.create_topics("large", configs={"max.message.bytes": "2000000"})
        assert [accepted(broker, kafka, "plain", size) for size in (1400000, 1500001)] == [{True}, {False}]
        assert accepted(broker, kafka, "large", 1500001) == {True}
        assert describe(kafka, TOPIC, "plain", "max.message.bytes") == ("1500000", SOURCE_BROKER)
        assert describe(kafka, BROKER, "1", "message.max.bytes") == ("1500000", SOURCE_BROKER)
