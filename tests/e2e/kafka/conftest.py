"""Kafka clients of the shared brokers."""

import contextlib

import pytest

from kafka_requests import Kafka


@pytest.fixture
def kafka(broker):
    with contextlib.closing(Kafka(broker.listen)) as client:
        yield client


@pytest.fixture
def second_kafka(second_broker):
    with contextlib.closing(Kafka(second_broker.listen)) as client:
        yield client


@pytest.fixture
def create_topic(kafka, new_name):
    """create_topic(partitions=1, configs=None) creates a topic with CreateTopics and returns its name."""

    def create(partitions=1, configs=None):
        name = new_name()
        assert kafka.create_topics(name, partitions=partitions, configs=configs) == {name: 0}
        return name

    return create
