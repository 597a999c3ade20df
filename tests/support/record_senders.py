"""Sends the same record through any of the interfaces that write to a topic."""

import contextlib
import dataclasses
import datetime
import gzip
import itertools
import json
import struct

import crs2client
import kafka_codecs
import kafka_wire
import srwv_wire
from crs2_producer import Txn
from harness import SqlSession
from kafka_requests import TRANSACTIONAL, Kafka, produce_outcomes, produce_request
from kafka_wire import sized, varint
from rest_client import Rest

_serial = itertools.count()


def unique_name():
    return f"n{next(_serial):07}"


@dataclasses.dataclass
class Record:
    """`headers` are pairs of bytes, and `timestamp` is in Unix milliseconds."""

    key: bytes = dataclasses.field(default_factory=lambda: unique_name().encode())
    value: bytes = b"v"
    headers: list = ()
    event_type: bytes = b""
    metadata: bytes = b""
    producer_id: bytes = b""
    timestamp: int = 0

    @property
    def header_block(self):
        pairs = b"".join(crs2client.sized(part) for pair in self.headers for part in pair)
        return pairs and struct.pack(">I", len(self.headers)) + pairs

    @property
    def size(self):
        """As docs/operations/sizing.md defines it."""
        producer_id = self.producer_id if len(self.producer_id) > 64 else b""
        parts = self.key or b"", self.value or b"", self.header_block, self.event_type, self.metadata, producer_id
        return sum(map(len, parts))

    @property
    def text_headers(self):
        return {name.decode(): value.decode() for name, value in self.headers}


class Rejected(Exception):
    pass


def kafka_record(record, index=0):
    """A record of a batch, without its length."""
    fields = [b"\0", varint(0), varint(index), sized(record.key), sized(record.value)]
    return b"".join(fields + [varint(len(record.headers))] + [sized(part) for pair in record.headers for part in pair])


def kafka_batch(records, is_compressed=False, attributes=0, **header):
    """All records get the timestamp of the last."""
    body = b"".join(sized(kafka_record(record, index)) for index, record in enumerate(records))
    if is_compressed:
        body, attributes = gzip.compress(body, 1, mtime=0), attributes | kafka_codecs.GZIP
    if time := records[-1].timestamp:
        header.update(base_timestamp=time, max_timestamp=time)
    header.update(record_count=len(records), last_offset_delta=len(records) - 1, attributes=attributes)
    return kafka_wire.encode_batch([], body=body, **header)


def srwv_records(records):
    return [(r.key, r.value, [(name.decode(), value) for name, value in r.headers]) for r in records]


def crs2_record(topic, record):
    """Version 500, whose headers follow the fields of version 2."""
    fields = {name: getattr(record, name) for name in ("event_type", "metadata", "producer_id", "timestamp")}
    plain = crs2client.Record(record.value or b"", key=record.key or b"", **fields)
    encoded = crs2client.encode_record(plain, topic, 0)
    if not record.headers and record.value is not None:
        return encoded
    presence = crs2client.presence_of(plain) | bool(record.headers) << 24 | (record.value is None) << 25
    headers = crs2client.sized(record.header_block) if record.headers else b""
    return struct.pack(">HQ", 500, presence) + encoded[10:] + headers


def sql_text(data):
    return "NULL::text" if not data else f"$text${data.decode()}$text$::text"


def sql_headers(record):
    return sql_text(record.headers and json.dumps(record.text_headers).encode()) + "::jsonb"


def sql_time(record):
    time = datetime.datetime.fromtimestamp(record.timestamp / 1000, datetime.UTC)
    return f"'{time}'::timestamptz" if record.timestamp else "NULL::timestamptz"


class Senders(contextlib.ExitStack):
    """Each public method sends a list of records to a topic, or raises Rejected. Some take only one record."""

    def __init__(self, broker):
        super().__init__()
        self.kafka = self.enter_context(contextlib.closing(Kafka(broker.listen)))
        self.srwv = self.enter_context(srwv_wire.Client(broker.listen))
        self.crs2 = self.enter_context(broker.client())
        self.session = self.enter_context(SqlSession(broker.dsn))
        self.http = Rest(broker)

    def _produce(self, topic, batch, partitions=1, **fields):
        request = produce_request({topic: dict.fromkeys(range(partitions), batch)})
        response = self.kafka.call("produce", 9, **request, **fields)
        [error] = {error for error, _ in produce_outcomes(response)}
        if error:
            raise Rejected(error, response)

    def kafka_plain(self, topic, records):
        self._produce(topic, kafka_batch(records))

    def kafka_compressed(self, topic, records):
        self._produce(topic, kafka_batch(records, is_compressed=True))

    def kafka_three_partitions(self, topic, records):
        self._produce(topic, kafka_batch(records), partitions=3)

    def kafka_transactional(self, topic, records):
        name = unique_name()
        producer = self.kafka.init_producer(name)
        fields = dict(transactional_id=name, topics=[{"name": topic, "partitions": [0]}], **producer)
        self.kafka.call("add_partitions_to_txn", 3, **{f"v3_and_below_{name}": v for name, v in fields.items()})
        batch = kafka_batch(records, attributes=TRANSACTIONAL, base_sequence=0, **producer)
        self._produce(topic, batch, transactional_id=name)

    def rest(self, topic, records):
        listed = [
            dict(key=r.key and r.key.decode(), headers=r.text_headers, partition=0)
            | ({"value": None} if r.value is None else {"value_text": r.value.decode()})
            | ({"timestamp": r.timestamp} if r.timestamp else {})
            for r in records
        ]
        response = self.http.produce(topic, *listed)
        if response.status != 200:
            raise Rejected(response.text)

    def _call_srwv(self, name, **fields):
        try:
            response = self.srwv.call(name, **fields)
        except srwv_wire.Rejected as error:
            raise Rejected(error, error.fields) from None
        if response.get("error_code"):
            raise Rejected(response)
        return response

    def srwv_produce(self, topic, records):
        self._call_srwv("produce", topic=topic, records=srwv_records(records))

    def srwv_cross_topic(self, topic, records):
        [record] = records
        name = self.srwv.call("cross_topic_txn_begin", timeout_seconds=900)["transaction_id"]
        fields = dict(topic=topic, key=record.key, value=record.value)
        self._call_srwv("cross_topic_txn_add_write", transaction_id=name, **fields)
        self._call_srwv("cross_topic_txn_commit", transaction_id=name)

    def _call_crs2(self, command, payload):
        try:
            self.crs2.response(self.crs2.send_payload(command, payload))
        except crs2client.BrokerError as error:
            raise Rejected(error) from None

    def _send_fields(self, command, topic, records, **more):
        [r] = records
        fields = dict(key=r.key, event_type=r.event_type, metadata=r.metadata, header_block=r.header_block)
        fields = {name: value for name, value in fields.items() if value}
        fields |= dict(message_is="null") if r.value is None else dict(message=r.value)
        fields |= dict(topic=topic, producerId=r.producer_id or unique_name()) | more
        self._call_crs2(command, crs2client.encode_request(fields))

    def crs2_publish(self, topic, records):
        self._send_fields("PUBLISH", topic, records, partition=0, acks="1")

    def crs2_batch(self, topic, records):
        head = crs2client.encode_batch(crs2client.Batch(topic))[:-4] + struct.pack(">I", len(records))
        self._call_crs2("PUBLISH", head + b"".join(crs2client.sized(crs2_record(topic, r)) for r in records))

    def crs2_txn_publish(self, topic, records):
        self._send_fields("TXN_PUBLISH", topic, records, seqNum=1, **Txn(self.crs2, unique_name()).begin().session)

    def crs2_append_stream(self, topic, records, **identity):
        self._send_fields("APPEND_STREAM", topic, records, version=1, **identity)

    def crs2_append_identified_event(self, topic, records):
        self.crs2_append_stream(topic, records, event_id=unique_name(), seqNum=1)

    def _select(self, call):
        lines = self.session.run(f"SELECT pgcursus.{call}")
        if any("ERROR" in line for line in lines):
            raise Rejected(lines)

    def sql_publish(self, topic, records, function="publish"):
        [r] = records
        texts = ", ".join(map(sql_text, (r.event_type, r.metadata)))
        content = f"{sql_text(r.key)}, {sql_text(r.value)}"
        self._select(f"{function}('{topic}', {content}, 0, {texts}, {sql_time(r)}, {sql_headers(r)})")

    def sql_publish_now(self, topic, records):
        self.sql_publish(topic, records, "publish_now")

    def sql_publish_batch(self, topic, records, function="publish_batch"):
        rows = [
            (*map(sql_text, (r.key, r.value, r.event_type, r.metadata)), sql_time(r), sql_headers(r)) for r in records
        ]
        keys, values, *others = (f"ARRAY[{', '.join(column)}]" for column in zip(*rows))
        self._select(f"{function}('{topic}', {keys}, {values}, 0, {', '.join(others)})")

    def sql_publish_batch_now(self, topic, records):
        self.sql_publish_batch(topic, records, "publish_batch_now")

    def sql_schedule(self, topic, records):
        [r] = records
        fields = f"{sql_text(r.value)}, {sql_text(r.key)}, {sql_headers(r)}, {sql_text(r.event_type)}"
        self._select(f"schedule('{unique_name()}', '{topic}', '0 0 29 2 *', 'UTC', {fields})")

    def sql_append_stream(self, topic, records, identity=""):
        [r] = records
        fields = ", ".join(map(sql_text, (r.event_type, r.value, r.metadata)))
        self._select(f"append_stream('{topic}', {sql_text(r.key)}, 1, {fields}{identity})")

    def sql_append_stream_batch(self, topic, records):
        [r] = records
        fields = ", ".join(f"ARRAY[{sql_text(field)}]" for field in (r.event_type, r.value, r.metadata))
        self._select(f"append_stream_batch('{topic}', {sql_text(r.key)}, 1, {fields})")

    def sql_append_identified_event(self, topic, records):
        producer_id = sql_text(records[0].producer_id or unique_name().encode())
        self.sql_append_stream(topic, records, f", 1, '{unique_name()}', {producer_id}, 1")
