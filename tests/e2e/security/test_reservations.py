"""Reservations end with their owners. Every other test checks that too, when its brokers stop."""

import contextlib
import random
import re
import urllib.request

import pytest

from harness import SEED, metric_of, wait_until
from kafka_requests import Error, Kafka
from record_senders import Record, Rejected, Senders


def reserved(broker):
    with urllib.request.urlopen(f"http://{broker.http}/metrics") as response:
        series = re.findall(r'(?m)^pgcursus_reserved\{resource="(\w+)"\} (\S+)', response.read().decode())
    return {name: float(value) for name, value in series}


def test_rejected_batches_do_not_stop_the_consumers_of_other_topics(start_broker, database):
    broker = start_broker(database, request_memory_bytes=16 << 20, max_request_memory_bytes=4 << 20)
    with Senders(broker) as senders:
        senders.kafka.create_topics("other")
        senders.kafka.create_topics("converted", configs={"compression.type": "uncompressed"})
        large = Record(value=random.Random(SEED).randbytes(3 << 20))
        senders.crs2_batch("other", [large])
        for _ in range(3):  # they exceed max.message.bytes only after the conversion
            with pytest.raises(Rejected) as rejection:
                senders.kafka_compressed("converted", [Record(value=b"a" * 900_000)] * 4)
            assert rejection.value.args[0] == Error.MESSAGE_TOO_LARGE
        wait_until(lambda: reserved(broker)["produce_bytes"] == 0, what="the end of the reservations")
        assert senders.kafka.fetch("other")["error_code"] == 0


def test_a_reservation_is_in_the_metrics_until_its_client_disconnects(broker, topic):
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        kafka.fetch(topic, session_epoch=0)
        assert reserved(broker)["fetch_session_bytes"] > 0
    wait_until(lambda: reserved(broker)["fetch_session_bytes"] == 0, what="the end of the session")


def test_a_limit_that_postgresql_applies_is_counted_and_logged(start_broker, database):
    broker = start_broker(database, max_topics=1)
    with contextlib.closing(Kafka(broker.listen)) as kafka:
        assert kafka.create_topics("first")["first"] == 0
        assert kafka.create_topics("second")["second"] != 0
    assert metric_of(broker, 'pgcursus_limit_exceeded_total{limit="max_topics"}') == 1
    assert broker.exceeded_limits() == {"max_topics"}
