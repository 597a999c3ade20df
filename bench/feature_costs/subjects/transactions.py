"""One committed transaction per call. The reference inserts the same records in one transaction."""

from collections.abc import Callable

from crs2_producer import Txn
from kafka_requests import TRANSACTIONAL, produce_request
from record_senders import Record, kafka_batch, unique_name

from ..inputs import copy_page, filled_table, filled_topic, insert, lines, orders
from ..installation import Installation
from ..table import Pair, row


def transactions(site: Installation, size: int, commit: Callable[[str, list[Record]], object]) -> Pair:
    topic, records = site.create_topic(), orders(size)
    ours = site.through_broker(lambda n: commit(topic, records), outcome=site.topic_contents(topic))
    return ours, insert(site, records)


@row("transaction", "CRS2", sizes=(1,))
def crs2(site: Installation, size: int) -> Pair:
    producer = Txn(site.clients.crs2, unique_name())

    def commit(topic: str, records: list[Record]) -> None:
        producer.init().begin()  # CRS2 needs a new epoch for each transaction
        for record in records:
            producer.publish(topic, record.value, key=record.key)
        producer.end()

    return transactions(site, size, commit)


@row("transaction", "CLI", sizes=(5000,))
def cli(site: Installation, size: int) -> Pair:
    """The library pipelines its requests, unlike the test client."""
    options = ("-K", "\\t", "--transactional-id", unique_name())
    return transactions(site, size, lambda topic, records: site.cli("produce", topic, *options, data=lines(records)))


@row("transaction", "Kafka")
def kafka(site: Installation, size: int) -> Pair:
    """As a Java producer of Kafka 4 sends it (KIP-890)."""
    client, name = site.clients.kafka, unique_name()
    producer = client.init_producer(name)

    def commit(topic: str, records: list[Record]) -> None:
        batch = kafka_batch(records, attributes=TRANSACTIONAL, base_sequence=0, **producer)
        client.call("produce", 12, transactional_id=name, **produce_request({topic: {0: batch}}))
        ended = client.call("end_txn", 5, transactional_id=name, committed=True, **producer)
        producer.update((field, ended[field]) for field in producer)

    return transactions(site, size, commit)


@row("transaction", "SRWV")
def srwv(site: Installation, size: int) -> Pair:
    client, name = site.clients.srwv, unique_name()
    found = client.call("init_producer_id", transactional_id=name, timeout_ms=60_000, producer_id=-1, producer_epoch=-1)
    producer = dict(transactional_id=name, producer_id=found["producer_id"], producer_epoch=found["producer_epoch"])

    def commit(topic: str, records: list[Record]) -> None:
        client.call("add_partitions_to_txn", topics=[dict(topic=topic, partitions=[0])], **producer)
        site.clients.srwv_produce(topic, records)
        client.call("end_txn", commit=True, **producer)

    return transactions(site, size, commit)


@row("transaction that consumes and produces", "SQL")
def sql(site: Installation, size: int) -> Pair:
    source, topic = filled_topic(site, size, site.total_calls), site.create_topic()
    ours = f"""SELECT count(*) FROM (SELECT array_agg(key) AS keys, array_agg(payload) AS payloads
                                       FROM pgcursus.consume('{source}', '{source}', {size})) page,
                                    pgcursus.publish_batch_now('{topic}', keys, payloads)"""
    reference = copy_page(site, filled_table(site, size, site.total_calls), size)
    return site.sql(ours, outcome=site.topic_contents(topic)), reference
