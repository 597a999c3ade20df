"""Appending records to a topic. The reference inserts the same records in one statement."""

from collections.abc import Callable

from crs2client import encode_request
from harness import Broker
from kafka_requests import produce_request
from record_senders import Record, kafka_batch

from ..inputs import ARRAYS, LOG_COLUMNS, append, arrays, insert, lines, orders
from ..installation import Installation, in_sequence
from ..table import Pair, row


def produce(site: Installation, size: int, send: Callable[[str, list[Record]], object]) -> Pair:
    topic, records = site.create_topic(), orders(size)
    ours = site.through_broker(lambda n: send(topic, records), outcome=site.topic_contents(topic))
    return ours, insert(site, records)


@row("produce", "CRS2")
def crs2(site: Installation, size: int) -> Pair:
    return produce(site, size, site.clients.crs2_batch)


@row("produce", "CLI", sizes=(1000,))
def cli(site: Installation, size: int) -> Pair:
    options = ("-K", "\\t", "--linger-ms", 1000)
    return produce(site, size, lambda topic, records: site.cli("produce", topic, *options, data=lines(records)))


@row("produce", "Kafka")
def kafka(site: Installation, size: int) -> Pair:
    batch = kafka_batch(orders(size))
    send = lambda topic, _: site.clients.kafka.call("produce", 9, **produce_request({topic: {0: batch}}))
    return produce(site, size, send)


@row("produce", "SRWV")
def srwv(site: Installation, size: int) -> Pair:
    return produce(site, size, site.clients.srwv_produce)


@row("produce", "REST")
def rest(site: Installation, size: int) -> Pair:
    return produce(site, size, site.produce_rest)


@row("publish_now()", "SQL", sizes=(1, 100))
def publish_now(site: Installation, size: int) -> Pair:
    topic, records = site.create_topic(), orders(size)
    query = f"SELECT count(pgcursus.publish_now('{topic}', k, p)) FROM unnest({ARRAYS}) r (k, p)"
    return site.sql(query, arrays(records), outcome=site.topic_contents(topic)), insert(site, records)


@row("publish_batch_now()", "SQL", sizes=(1, 10_000), targets={10_000: 2.4})
def publish_batch_now(site: Installation, size: int) -> Pair:
    records = orders(size)
    return append(site, records, site.create_topic()), insert(site, records)


def one_record_each(site: Installation, producers: int, brokers: list[Broker]) -> Pair:
    """With 12 producers and up to three brokers, each broker writes to all four partitions."""
    topic, records = site.create_topic(4), orders(producers)
    clients = [
        site.row_cleanup.enter_context(brokers[index * len(brokers) // producers].client())
        for index in range(producers)
    ]

    def encode(n: int, index: int) -> bytes:
        producer = dict(producerId=f"{topic}-{index}", isIdempotent="true", acks="all", seqNum=n + 1)
        record = dict(topic=topic, partition=index % 4, key=records[index].key, message=records[index].value)
        return bytes(encode_request(producer | record))

    def send(n: int) -> None:
        """The broker merges requests that arrive together, so all are encoded before the first is sent."""
        for client, request in zip(clients, [encode(n, index) for index in range(producers)]):
            client.send_payload("PUBLISH", request)
        for client in clients:
            client.response()

    table = site.create_table(LOG_COLUMNS)
    inserts = in_sequence(*(insert(site, [record], table) for record in records), name="an INSERT and a commit each")
    return site.through_broker(send, outcome=site.topic_contents(topic)), inserts


@row(
    "one record from each idempotent producer",
    "CRS2",
    sizes=(1, 12),
    unit="producers",
    targets={12: 2},
    calls_per_round=100,
)
def idempotent_producers(site: Installation, size: int) -> Pair:
    return one_record_each(site, size, [site.broker])


@row("12 idempotent producers on the same partitions", "CRS2", sizes=(2, 3), unit="brokers", calls_per_round=100)
def producers_through_brokers(site: Installation, size: int) -> Pair:
    return one_record_each(site, 12, [site.broker, *(site.start_row_broker() for _ in range(size - 1))])
