"""Small batches from many producers, to many partitions, and in transactions."""

import itertools

from kafka_wire import MINUTES, encode_batch

RECORD = (None, "x" * 100)
TRANSACTIONAL = 0x10


def request(topic, batches, **fields):
    partitions = [{"index": partition, "records": batch} for partition, batch in batches.items()]
    return dict(acks=-1, timeout_ms=MINUTES, topic_data=[{"name": topic, "partition_data": partitions}], **fields)


def acknowledge(client):
    assert {partition["error_code"] for partition in client.finish()["responses"][0]["partition_responses"]} == {0}


def produce(client, fields, version=9):
    client.begin("produce", version, fields)
    acknowledge(client)


def init_producer(client, transactional_id=None):
    found = client.call("init_producer_id", 4, transactional_id=transactional_id, transaction_timeout_ms=60000)
    return {name: found[name] for name in ("producer_id", "producer_epoch")}


def many_producers(rig, broker):
    clients = [rig.connect(broker) for _ in range(64)]
    producers, sequences = [init_producer(client) for client in clients], itertools.count()

    def send(headers):
        frames = [
            client.frame("produce", 9, request("small", {n % 4: encode_batch([RECORD], **header)}))
            for n, (client, header) in enumerate(zip(clients, headers))
        ]
        for client, frame in zip(clients, frames):
            client.socket.sendall(frame)
        for client in clients:
            acknowledge(client)

    def send_idempotent():
        sequence = next(sequences)
        send([dict(producer, base_sequence=sequence) for producer in producers])

    rig.compare(
        ("a single record from each of 64 idempotent producers", rig.cost(send_idempotent, 30, 64)),
        ("the same without idempotence", rig.cost(lambda: send([{}] * 64), 30, 64)),
        target=2,
    )


def many_partitions(rig, client):
    spread = request("wide", dict.fromkeys(range(1000), encode_batch([RECORD])))
    together = request("wide", {0: encode_batch([RECORD] * 1000)})
    rig.compare(
        ("one record to each of 1,000 partitions", rig.cost(lambda: produce(client, spread), 2)),
        ("1,000 records in one batch", rig.cost(lambda: produce(client, together), 10)),
        target=40,
    )


def transactions(rig, client):
    """As a Java producer of Kafka 4 sends them (KIP-890)."""
    producer = init_producer(client, "bench")

    def transact(width):
        batch = encode_batch([RECORD], attributes=TRANSACTIONAL, base_sequence=0, **producer)
        produce(client, request("wide", dict.fromkeys(range(width), batch), transactional_id="bench"), version=12)
        ended = client.call("end_txn", 5, transactional_id="bench", committed=True, **producer)
        assert ended["error_code"] == 0
        producer.update((name, ended[name]) for name in producer)

    rig.compare(
        ("a transaction over 16 partitions", rig.cost(lambda: transact(16), 20)),
        ("over one partition", rig.cost(lambda: transact(1), 20)),
        target=2.5,
    )


def measure(rig):
    rig.session.execute("SELECT pgcursus.create_topic('small', 4), pgcursus.create_topic('wide', 1000)")
    broker = rig.start_broker()
    many_producers(rig, broker)
    many_partitions(rig, rig.connect(broker))
    transactions(rig, rig.connect(broker))
