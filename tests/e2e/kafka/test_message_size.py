"""DescribeConfigs reports the broker setting message_max_bytes. storage/test_record_rules.py tests the limit."""

import contextlib

import pytest

from kafka_requests import Kafka

TOPIC, BROKER, SOURCE_BROKER = 2, 4, 4


def describe(kafka, resource_type, resource_name, name):
    resources = [{"resource_type": resource_type, "resource_name": resource_name, "configuration_keys": [name]}]
    [config] = kafka.call("describe_configs", 4, resources=resources)["results"][0]["configs"]
    return config["value"], config["config_source"]


@pytest.mark.slow
def test_the_limit_of_the_broker_is_reported_for_topics_without_their_own(start_broker, database):
    broker = start_broker(database, message_max_bytes=1500000)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.create_topics("plain")
        assert describe(kafka, TOPIC, "plain", "max.message.bytes") == ("1500000", SOURCE_BROKER)
        assert describe(kafka, BROKER, "1", "message.max.bytes") == ("1500000", SOURCE_BROKER)
