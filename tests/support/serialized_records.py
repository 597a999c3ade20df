"""Writes records with Confluent's Avro, Protobuf and JSON Schema serializers, and reads them back."""

import base64
import datetime
import decimal
import json
import pathlib
import sys


import kafka_clients
from programs import output_of

BIG = 2**53 + 1
CUSTOMER = {"type": "record", "name": "shop.Customer", "fields": [{"name": "name", "type": "string"}]}
ORDER = {
    "type": "record",
    "name": "shop.Order",
    "fields": [
        {"name": "id", "type": "long"},
        {"name": "customer", "type": "shop.Customer"},
        {"name": "total", "type": {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}},
        {"name": "at", "type": {"type": "long", "logicalType": "timestamp-millis"}},
        {"name": "tags", "type": {"type": "array", "items": "string"}, "default": []},
        {"name": "note", "type": ["null", "string"], "default": None},
    ],
}
PRICE = {"title": "Price", "type": "object", "properties": {"id": {"type": "integer"}}, "required": ["id"]}

# The JSON text of the records that write() produces, in order.
KEY = '"k1"'
AVRO = f'{{"id":{BIG},"customer":{{"name":"Ada"}},"total":12.50,"at":"2024-05-17T08:30:00.250Z","tags":["a","b"],"note":null}}'
PROTOBUF = f'{{"id":{BIG},"at":"1970-01-01T00:00:05Z","sizes":[1,2],"label":""}}'
JSON = f'{{"id":{BIG}}}'
PAYLOADS = [AVRO, PROTOBUF, JSON, AVRO, PROTOBUF]


def write(broker, topic):
    """Writes PAYLOADS, the last two with the schema in a header, and returns the bytes of the first three.

    The subjects are TOPIC-key, TOPIC-value, TOPIC-customer, TOPIC.p-value and TOPIC.j-value. The serializers need
    newer libraries than other tests have imported, so they run in their own process.
    """
    output = output_of(sys.executable, __file__, broker.listen, broker.http, topic, cwd=pathlib.Path(__file__).parent)
    return [base64.b64decode(line) for line in output.split()]


def _nested_message():
    """Returns the class of a message with the indexes [1, 0], whose file imports another."""
    from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

    file = descriptor_pb2.FileDescriptorProto(
        name="parcel.proto", package="shop", syntax="proto3", dependency=[timestamp_pb2.DESCRIPTOR.name]
    )
    file.message_type.add(name="First")
    fields = file.message_type.add(name="Outer").nested_type.add(name="Parcel").field
    fields.add(name="id", number=1, type=3, label=1)
    fields.add(name="at", number=2, type=11, type_name=".google.protobuf.Timestamp", label=1)
    fields.add(name="sizes", number=3, type=5, label=3)
    fields.add(name="label", number=4, type=9, label=1)
    descriptor_pool.Default().Add(file)
    return message_factory.GetMessageClass(descriptor_pool.Default().FindMessageTypeByName("shop.Outer.Parcel"))


def _main(address, http, topic):
    from confluent_kafka import schema_registry as confluent
    from confluent_kafka.schema_registry.avro import AvroSerializer
    from confluent_kafka.schema_registry.json_schema import JSONSerializer
    from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
    from confluent_kafka.serialization import SerializationContext

    registry = confluent.SchemaRegistryClient({"url": f"http://{http}"})
    registry.register_schema(f"{topic}-customer", confluent.Schema(json.dumps(CUSTOMER), "AVRO"))
    reference = confluent.SchemaReference("shop.Customer", f"{topic}-customer", 1)
    at = datetime.datetime(2024, 5, 17, 8, 30, 0, 250000, datetime.timezone.utc)
    order = {"id": BIG, "customer": {"name": "Ada"}, "total": decimal.Decimal("12.50"), "at": at, "tags": ["a", "b"]}
    parcel = _nested_message()(id=BIG, at={"seconds": 5}, sizes=[1, 2])
    key = AvroSerializer(registry, '"string"')("k1", SerializationContext(topic, "key"))

    def record(serializer, value, suffix=""):
        context = SerializationContext(topic + suffix, "value", [])
        return key, serializer(value, context), context.headers

    def avro_and_protobuf(conf):
        schema = confluent.Schema(json.dumps(ORDER), "AVRO", [reference])
        yield record(AvroSerializer(registry, schema, conf=conf), order)
        yield record(ProtobufSerializer(type(parcel), registry, conf), parcel, ".p")

    records = [
        *avro_and_protobuf({}),
        record(JSONSerializer(json.dumps(PRICE), registry), {"id": BIG}, ".j"),
        *avro_and_protobuf({"schema.id.serializer": confluent.header_schema_id_serializer}),
    ]
    kafka_clients.Librdkafka.write(address, topic, records, codec="lz4")
    print(*(base64.b64encode(value).decode() for _, value, _ in records[:3]))


if __name__ == "__main__":
    _main(*sys.argv[1:])
