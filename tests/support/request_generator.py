"""Structurally valid Kafka and SRWV requests that are small on the wire and costly to serve.

They follow the message tables, repeat array elements, name existing objects, and compress extremely well.
"""

import functools
import random
import zlib

import kafka_codecs
import kafka_wire
import srwv_wire
from kafka_wire import varint

MAX_ELEMENTS = 99000  # the decoder accepts 100,000
MAX_BATCH_BYTES = 4 << 20  # of all batches of a request


def _batch(head, zeros, tail=b"", codec=kafka_codecs.GZIP):
    plain = head + bytes(zeros) + tail
    body = zlib.compress(plain, wbits=31) if codec == kafka_codecs.GZIP else kafka_codecs.compress(codec, plain)
    return kafka_wire.encode_batch([], record_count=1, last_offset_delta=0, attributes=codec, body=body)


@functools.cache
def zeros_batch(size, codec=kafka_codecs.GZIP):
    """A batch whose records are malformed."""
    return _batch(b"", size, codec=codec)


@functools.cache
def payload_batch(size, codec=kafka_codecs.GZIP):
    """A batch of one record whose value has this size."""
    head = b"\0\0\0\1" + varint(size)
    return _batch(varint(len(head) + size + 1) + head, size, b"\0", codec)


@functools.cache
def headers_batch(size, codec=kafka_codecs.GZIP):
    """A batch of one record with empty headers, which take two bytes each."""
    head = b"\0\0\0\1\1" + varint(size // 2)
    return _batch(varint(len(head) + size) + head, size, codec=codec)


def _is_array(field):
    return field.is_array if isinstance(field, kafka_wire.Field) else bool(field.count)


def _has_array(fields):
    return any(_is_array(field) or _has_array(field.members) for field in fields)


class Generator:
    def __init__(self, seed, names, topic_ids):
        self.random, self.names, self.topic_ids = random.Random(seed), names, topic_ids
        self.apis = [
            (wire, api)
            for wire in (kafka_wire, srwv_wire)
            for (kind, api), (*_, fields) in wire.MESSAGES.items()
            if kind == "request" and _has_array(fields)
        ]
        self.apis += [(kafka_wire, "produce"), (kafka_wire, "fetch")] * 8

    def request(self):
        """Returns the API, its version or None for SRWV, and the fields."""
        self.wire, api = self.random.choice(self.apis)
        message, elements = self.wire.MESSAGES["request", api], MAX_ELEMENTS
        self.version = self.random.choice(message[1]) if self.wire is kafka_wire else None
        if api == "produce":
            make = self.random.choice((zeros_batch, payload_batch, headers_batch))
            codec = self.random.choice((kafka_codecs.GZIP, kafka_codecs.ZSTD))
            self.batch = make(self.random.choice((100, 1 << 15, 1 << 21, 63 << 20)), codec)
            elements = min(elements, MAX_BATCH_BYTES // len(self.batch))
        return api, self.version, self._struct(message[-1], elements, False)

    def _struct(self, fields, elements, is_repeated):
        """Uses at most this many array elements."""
        fields = [field for field in fields if self.version is None or self.version in field.versions]
        share = elements // max(1, sum(_has_array([field]) for field in fields))
        values = {}
        for field in fields:
            if _is_array(field):
                most = min(share, 32767) if getattr(field, "count", None) == "[16]" else share
                count = min(most, self.random.choice((1, 2, 300, most // 2, most)))
                inner = share // max(count, 1) - 1
                distinct = [self._value(field, inner, is_repeated or count > 2) for _ in range(min(count, 3))]
                values[field.name] = (distinct * (count // 3 + 1))[:count]
            elif (value := self._value(field, share, is_repeated)) is not None:
                values[field.name] = value
        return values

    def _value(self, field, elements, is_repeated):
        """Returns None to keep the field's default."""
        if field.kind == "struct":
            return self._struct(field.members, max(elements, 0), is_repeated)
        if "string" in field.kind:
            unknown = "n" * (10 if is_repeated else self.random.choice((249, 1000, 30000)))
            return unknown if self.random.random() < 0.15 else self.random.choice(self.names)
        if field.kind == "uuid":
            return self.random.choice(self.topic_ids)
        if field.kind == "records":
            return self.batch
        if field.kind in ("bytes", "rest"):
            return "" if self.wire is kafka_wire else b""
        if field.kind == "bool":
            return self.random.random() < 0.5
        if field.name.endswith("max_bytes"):
            return 1 << 30
        if _is_array(field) or field.name in ("partition", "partition_index", "index"):
            return self.random.choice((0, 0, 1, 99))
        return {"acks": 1, "resource_type": 2, "session_epoch": self.random.choice((-1, 0))}.get(field.name)
