"""Unmodified Kafka clients against two brokers, sharing records, groups and offsets with CRS2 and SQL."""

import json
import logging

import pytest

import kafka_clients
from harness import CLI, SLOWNESS, sql, wait_until
from programs import output_of


def kcat(broker, *arguments, data=""):
    return output_of("kcat", "-b", broker.listen, "-m", 10 * SLOWNESS, *arguments, input=data)


@pytest.fixture(params=[kafka_clients.Librdkafka, kafka_clients.Aiokafka], ids=["librdkafka", "aiokafka"])
def library(request):
    return request.param


def read(members, count):
    """Polls the members until `count` records have arrived. Fails on a duplicate."""
    found = {}

    def step():
        for member in members:
            for partition, offset, *record in member.poll():
                assert (partition, offset) not in found, "a record was delivered twice"
                found[partition, offset] = tuple(record)
        return len(found) >= count

    wait_until(step, every=0, what=f"{count} records")
    return [found[key] for key in sorted(found)]


@pytest.mark.smoke
def test_kcat_cli_and_sql_share_records(broker, second_broker, topic):
    kcat(broker, "-P", "-t", topic, "-p0", "-K:", "-z", "zstd", "-H", "trace=4f1", data="ann:apples\nbob:plums\n")
    assert (
        output_of(CLI, "-b", second_broker.listen, "consume", topic, "-e", "-q", "-f", r"%k %s\n")
        == "ann apples\nbob plums\n"
    )
    assert (
        sql(
            broker.dsn,
            f"""SELECT convert_from(key, 'UTF8'), convert_from(payload, 'UTF8'), headers
                                 FROM pgcursus.read('{topic}', 0, 0)""",
        )
        == [["ann", "apples", '{"trace": "4f1"}'], ["bob", "plums", '{"trace": "4f1"}']]
    )

    output_of(CLI, "-b", second_broker.listen, "produce", topic, "-K:", "-q", input="eve:pears\n")
    sql(broker.dsn, f"""SELECT pgcursus.publish('{topic}', 'joe', 'figs', headers => '{{"trace": "7a2"}}')""")
    wait_until(
        lambda: kcat(broker, "-C", "-t", topic, "-e", "-q", "-o2", "-f", "%k %s %h\n")
        == "eve pears \njoe figs trace=7a2\n",
        every=0.2,
    )


def test_keys_values_and_headers_round_trip(library, broker, second_broker, topic):
    records = [
        (b"key", b"value", [("trace", b"4f1"), ("trace", b""), ("none", None)]),
        (None, b"", []),
        (b"gone", None, []),
        (b"", b"x" * 100_000, []),
    ]
    for codec in library.codecs:
        library.write(broker.listen, topic, records, codec)
    member = library.Member(second_broker.listen, topic, topic)
    assert read([member], len(records) * len(library.codecs)) == records * len(library.codecs)
    assert member.offset_at(topic, 1) == 0
    member.close()


def test_a_group_on_two_brokers_resumes_at_its_committed_offsets(library, broker, second_broker, make_topic):
    topic = make_topic(partitions=4)
    members = [library.Member(target.listen, topic, topic) for target in (broker, second_broker)]

    def is_shared():
        for member in members:
            assert not member.poll()
        return [len(member.partitions()) for member in members] == [2, 2]

    wait_until(is_shared, every=0, what="two partitions for each member")
    assert members[0].partitions() | members[1].partitions() == {0, 1, 2, 3}
    library.write(broker.listen, topic, [(b"key", b"old", [])] * 10, partitions=range(4))
    read(members, 40)
    for member in members:
        member.commit()
    for member in members:  # the first to leave starts a rebalance, during which a commit may fail
        member.close()

    library.write(second_broker.listen, topic, [(b"key", b"new", [])], partitions=range(4))
    again = library.Member(second_broker.listen, topic, topic)
    assert [value for _, value, _ in read([again], 4)] == [b"new"] * 4
    again.close()


def test_a_group_moves_between_protocols_and_keeps_its_offsets(library, broker, second_broker, topic):
    def consume(count):
        return output_of(CLI, "-b", second_broker.listen, "consume", topic, "-g", topic, "-n", count, "-q").split()

    def consume_as_kafka(count):
        member = library.Member(broker.listen, topic, topic)
        values = [value.decode() for _, value, _ in read([member], count)]
        member.commit()
        member.close()
        return values

    library.write(broker.listen, topic, [(None, b"1", []), (None, b"2", [])])
    assert consume_as_kafka(2) == ["1", "2"]
    library.write(broker.listen, topic, [(None, b"3", []), (None, b"4", [])])
    assert consume(2) == ["3", "4"]
    library.write(broker.listen, topic, [(None, b"5", [])])
    assert consume_as_kafka(1) == ["5"]


def test_an_idempotent_producer_survives_a_broker_kill(database, start_broker, new_name):
    from confluent_kafka import Producer

    topic, brokers, stored, number = new_name(), [start_broker(database) for _ in range(2)], [], 0
    producer = Producer(
        {"bootstrap.servers": ",".join(broker.listen for broker in brokers), "enable.idempotence": True}
    )

    def send_until(count):
        nonlocal number
        while len(stored) < count:
            producer.produce(topic, str(number), on_delivery=lambda error, _: stored.append(error))
            number += 1
            producer.poll(0.001)

    send_until(500)
    seen = json.loads(kcat(brokers[0], "-L", "-J", "-t", topic))
    leader = next(b["name"] for b in seen["brokers"] if b["id"] == seen["topics"][0]["partitions"][0]["leader"])
    brokers.sort(key=lambda broker: broker.listen != leader)
    brokers[0].kill()
    send_until(number + 500)
    assert producer.flush(10 * SLOWNESS) == 0
    assert set(stored) == {None}
    assert kcat(brokers[1], "-C", "-t", topic, "-e", "-q").split() == [str(n) for n in range(number)]


def test_a_transactional_producer_continues_after_epoch_exhaustion(broker, topic, caplog):
    from confluent_kafka import KafkaException, Producer

    def start():
        producer = Producer(
            {
                "bootstrap.servers": broker.listen,
                "transactional.id": topic,
                "transaction.timeout.ms": kafka_clients.TIMEOUT_MS,
                "message.max.bytes": 4 << 20,
                "logger": logging.getLogger(),
            }
        )
        producer.init_transactions(10 * SLOWNESS)
        return producer

    def write(producer, value):
        producer.begin_transaction()
        producer.produce(topic, value, partition=0)
        producer.flush(10 * SLOWNESS)

    zombie = start()
    write(zombie, b"zombie")
    sql(broker.dsn, f"UPDATE pgcursus_internal.producers SET session_epoch = 32765 WHERE transactional_id = '{topic}'")
    producer = start()
    write(producer, b"before")
    producer.commit_transaction(10 * SLOWNESS)
    # A batch that is rejected as too large leaves a gap in the sequence numbers, and the client bumps its own epoch (KIP-360).
    write(producer, b"aborted")
    producer.produce(topic, bytes(2 << 20), partition=0)
    producer.flush(10 * SLOWNESS)
    producer.abort_transaction(10 * SLOWNESS)
    producer.begin_transaction()
    producer.produce(topic, b"behind the gap", partition=0)
    wait_until(lambda: producer.poll(0) >= 0 and "requires epoch bump" in caplog.text, what="an abortable error")
    producer.abort_transaction(10 * SLOWNESS)
    write(producer, b"after")
    assert sql(broker.dsn, f"SELECT epoch FROM pgcursus_internal.describe_transactional_ids(ARRAY['{topic}'])") == [
        ["0"]
    ], "the same epoch as the zombie"
    with pytest.raises(KafkaException):
        zombie.commit_transaction(10 * SLOWNESS)
    producer.commit_transaction(10 * SLOWNESS)
    assert kcat(broker, "-C", "-t", topic, "-e", "-q", "-X", "isolation.level=read_committed") == "before\nafter\n"


def avro(registry):
    from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer

    schema = '{"type": "record", "name": "Price", "fields": [{"name": "units", "type": "long"}]}'
    return AvroSerializer(registry, schema), AvroDeserializer(registry), {"units": 7}


def json_schema(registry):
    from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer

    schema = '{"title": "Price", "type": "object", "properties": {"units": {"type": "integer"}}}'
    return JSONSerializer(schema, registry), JSONDeserializer(None, schema_registry_client=registry), {"units": 7}


def protobuf(registry):
    """Uses a message whose file imports another file, which the serializer registers first."""
    from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
    from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

    pool = descriptor_pool.DescriptorPool()
    currency = descriptor_pb2.FileDescriptorProto(name="shop/currency.proto", package="shop", syntax="proto3")
    currency.message_type.add(name="Currency").field.add(name="code", number=1, type=9, label=1)
    price = descriptor_pb2.FileDescriptorProto(
        name="price.proto", package="shop", syntax="proto3", dependency=[currency.name]
    )
    fields = price.message_type.add(name="Price").field
    fields.add(name="units", number=1, type=3, label=1)
    fields.add(name="currency", number=2, type=11, type_name=".shop.Currency", label=1)
    pool.Add(currency)
    pool.Add(price)
    Price = message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Price"))
    conf = {"use.deprecated.format": False}
    return (
        ProtobufSerializer(Price, registry, conf),
        ProtobufDeserializer(Price, conf, registry),
        Price(units=7, currency={"code": "EUR"}),
    )


@pytest.mark.parametrize("language", [avro, json_schema, protobuf])
def test_confluent_serializers_work_with_the_registry(language, broker, second_broker, topic):
    from confluent_kafka.schema_registry import SchemaRegistryClient
    from confluent_kafka.serialization import MessageField, SerializationContext

    here, there = (SchemaRegistryClient({"url": f"http://{target.http}"}) for target in (broker, second_broker))
    context = SerializationContext(topic, MessageField.VALUE)
    serialize, _, value = language(here)
    kafka_clients.Librdkafka.write(broker.listen, topic, [(None, serialize(value, context), [])])
    _, deserialize, _ = language(there)
    member = kafka_clients.Librdkafka.Member(second_broker.listen, topic, topic)
    record = read([member], 1)[0][1]
    member.close()
    assert str(deserialize(record, context)) == str(value)
    assert there.get_subjects_by_schema_id(int.from_bytes(record[1:5], "big")) == [f"{topic}-value"]
