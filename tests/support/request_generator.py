"""Structurally valid requests that are small on the wire and costly to serve.

Those of Kafka and SRWV follow the message tables, and those of CRS2 and HTTP the valid requests of rights_cases.py. They
repeat array elements, name existing objects, and compress extremely well.
"""

import functools
import json
import random
import re
import urllib.parse
import zlib

import crs2client
import kafka_codecs
import kafka_wire
import srwv_wire
from harness import ROOT, sql
from kafka_wire import varint
from registry_client import Registry
from rights_cases import CASES
from rights_world import PLACEHOLDER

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


MAX_HTTP_BYTES = 1000000  # of a body
MAX_CRS2_BYTES = 16 << 20  # of a frame, which is compressed

# The placeholders of rights_cases.py that do not stand for one of the generator's names.
OBJECTS = dict(schema='"string"', schema_value='"v"', schema_id="1", subject="big", bucket="b", store="s")
OBJECTS |= dict(share_group="queue", crs2_group="crs2", crs2_generation="1", event_topic="events")
# A prefix, an element that is repeated, and a suffix.
TEXTS = [
    ("", "n", ""),
    ("", "\1", ""),  # six bytes in JSON
    ("", "*n", ""),
    ("", "big,", "big"),
    ("", "P0:1,", "P0:1"),
    ("", "[", ""),
    ("[", "{},", "{}]"),
    ("{", '"k":"v",', '"k":"v"}'),
    ('{"type":"enum","name":"e","symbols":[', '"s",', '"s"]}'),
]
# Optional fields that multiply the work of a request, by the end of its name.
OPTIONS = {
    "PUBLISH": dict(metadata="{}", key="k"),
    "CONSUME": dict(batch=100000),
    "STREAM": dict(batch=100000),
    "CREATE": dict(read_acl="a", write_acl="a"),
    "API_REQUEST": dict(path="/topics", body="{}"),
    "POST /api/v1/topics/{topic}/records": dict(records=[{"key": "k", "value": [1], "headers": {"h": "v"}}]),
    "/versions": dict(references=[{"name": "r", "subject": "big", "version": 1}]),
    "/take": dict(max_records=500, max_bytes=4 << 20),
    "/topics": dict(read_acl=["a"]),
}
QUERIES = {
    "{topic}/records": dict(limit=500, characters=1 << 24, contains="r", field="a.b", header="h"),
    "{partition}/records": dict(max_records=500, max_bytes=4 << 20, format="text"),
}


class CaseGenerator:
    """Enlarges one field of a valid CRS2 or HTTP request."""

    def __init__(self, seed, names):
        self.random, self.names = random.Random(seed), names
        self.cases = [case for case in CASES if case.protocol in ("crs2", "console", "rest", "registry")]
        self.cases = [case for case in self.cases if case.operation != "set_topic_policy"]  # it denies later requests
        self.cases += [case for case in self.cases if case.name.endswith(("PUBLISH", "/records"))] * 4

    @staticmethod
    def create_objects(broker):
        """Creates the objects of OBJECTS. The topic "big" must exist."""
        Registry(broker).register("big", OBJECTS["schema"])
        sql(
            broker.dsn,
            """SELECT pgcursus.create_bucket('b'), pgcursus.create_object_store('s'),
                      pgcursus.configure_queue('queue', topic => 'big'),
                      pgcursus.create_topic('events', 1, settings => '{"event_sourcing": true}')""",
        )

    def request(self):
        """Returns the command or route, the protocol, and a CRS2 payload or the fields for send_http()."""
        case, name = self.random.choice(self.cases), self.random.choice(self.names)
        if case.name == "PUBLISH" and self.random.random() < 0.7:
            return case.name, "crs2", self._batch(name)
        fields = self._render(case.fields, name)
        if case.protocol == "crs2":
            fields = self._enlarge(fields | self._options(OPTIONS, case), MAX_CRS2_BYTES)
            return case.name, "crs2", crs2client.encode_request(fields)
        path, _, query = fields.pop("path").partition("?")
        if case.name.startswith(("GET", "DELETE")):
            query = dict(urllib.parse.parse_qsl(query)) | fields | self._options(QUERIES, case)
            query, fields = urllib.parse.urlencode(self._enlarge(query, 2000)), {}
        else:
            fields = self._enlarge(fields | self._options(OPTIONS, case), MAX_HTTP_BYTES)
        return case.name, "http", fields | {"path": f"{path}?{query}"}

    def long_lists(self):
        """Yields each CRS2 command with the longest list in each of its fields: the name, the field and the payload."""
        reference = (ROOT / "docs/reference/commands.md").read_text()
        for case in {case.name: case for case in self.cases if case.protocol == "crs2"}.values():
            fields = self._render(case.fields, self.names[0])
            usage = re.search(rf"(?m)^`{case.name}\b(.*)`$", reference)[1]
            for name in re.findall(r"\w+", usage):
                yield case.name, name, crs2client.encode_request(fields | {name: "n," * (MAX_CRS2_BYTES // 2)})

    def _options(self, table, case):
        options = [
            option for suffix, fields in table.items() if case.name.endswith(suffix) for option in fields.items()
        ]
        return dict(option for option in options if self.random.random() < 0.5)

    def _render(self, template, name):
        text = PLACEHOLDER.sub(lambda match: json.dumps(OBJECTS.get(match[1], name))[1:-1], json.dumps(template))
        return json.loads(text)

    def _enlarge(self, value, size):
        """The result takes about `size` bytes in JSON."""
        if isinstance(value, dict):
            keys = [key for key in value if isinstance(value[key], (str, list, dict))]
            if keys and self.random.random() < 0.8:
                key = self.random.choice(keys)
                return value | {key: self._enlarge(value[key], size)}
            return value
        if isinstance(value, list) and self.random.random() < 0.6:
            return value * min(self.random.choice((500, size)), size // len(json.dumps(value)))
        if isinstance(value, list):
            return [self._enlarge(value[0], size)]
        if isinstance(value, str):
            prefix, element, suffix = self.random.choice(TEXTS)
            size = self.random.choice((250, size // 30, size))
            return prefix + element * (size // (len(json.dumps(element)) - 2)) + suffix
        return value

    def _batch(self, topic):
        """Each record of an idempotent batch with two producers needs a row of its own."""
        size = self.random.choice((0, 1000, MAX_CRS2_BYTES // 2 - 200))
        producers = self.random.choice(((b"p", b"p"), (b"p", b"q"), (b"p" * 1000, b"q")))
        pair = [crs2client.Record(bytes(size), producer_id=producer, seq_num=1) for producer in producers]
        count = min(MAX_ELEMENTS // 2, MAX_CRS2_BYTES // (2 * size + len(producers[0]) + 150))
        batch = crs2client.Batch(topic, records=pair * count, acks="all", idempotent=self.random.random() < 0.5)
        return crs2client.encode_batch(batch)
