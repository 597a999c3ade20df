"""decode_payload() and the broker's decoder, which share one JSON mapping, against Apache Avro and protobuf for Python."""

import base64
import decimal
import functools
import itertools
import json
import random
import re

import psycopg
import pytest
from google.protobuf import json_format

import generated_avro
import generated_protobuf
from api_client import Api
from harness import sql, wait_until
from registry_client import Registry

pytestmark = pytest.mark.gate

MALFORMED, UNKNOWN_SCHEMA, OVER_LIMIT = "22P03", "42704", "54000"
loads = functools.partial(json.loads, parse_float=decimal.Decimal)


def varint(number):
    number &= 2**64 - 1
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def long(*numbers):
    return b"".join(varint(number << 1 ^ number >> 63) for number in numbers)


def field(number, value):
    """Encodes an integer or length-delimited Protobuf field."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


def damage(rng, data):
    for _ in range(3):
        at = rng.randrange(len(data) + 1)
        yield data[:at] + rng.randbytes(rng.randrange(3)) + data[at + rng.randrange(3) :]


def replace_nul(text):
    """Unlike jsonb, the broker keeps NUL."""
    return re.sub(r"\\(u0000|.)", lambda escape: escape[0].replace("u0000", "ufffd"), text)


class Decoder:
    message = None  # the Protobuf message of the next payloads; None: the first
    max_seeds = None

    def __init__(self, broker, connection, prefix):
        self.registry, self.connection = Registry(broker), connection
        self.subjects = (f"{prefix}-{number}" for number in itertools.count())

    def register(self, schema, kind="AVRO", references=None):
        """Registers a schema under the new subject `self.subject`, and returns its wire-format prefix."""
        self.subject = next(self.subjects)
        status, response = self.registry.register(
            self.subject,
            schema if kind == "PROTOBUF" else json.dumps(schema),
            schemaType=kind,
            references=[
                {"name": name, "subject": subject, "version": 1} for name, subject in (references or {}).items()
            ],
        )
        assert status == 200, response
        return b"\0" + response["id"].to_bytes(4, "big")

    def first_message(self, text):
        return self.register(text, "PROTOBUF") + b"\0"

    def decode(self, payload):
        return loads(self.connection.execute("SELECT pgcursus.decode_payload(%s, true)::text", [payload]).fetchone()[0])

    def error(self, payload):
        """Returns the SQLSTATE of a payload, which must give NULL by default."""
        assert self.connection.execute("SELECT pgcursus.decode_payload(%s) IS NULL", [payload]).fetchone()[0]
        with pytest.raises(psycopg.Error, match="could not decode payload") as raised:
            self.decode(payload)
        return raised.value.sqlstate

    def survive_damage(self, rng, prefix, data):
        for damaged in damage(rng, data):
            self.connection.execute("SELECT pgcursus.decode_payload(%s)", [prefix + damaged])


class BrokerDecoder(Decoder):
    """Decodes through the management API, and checks that encoding the result and decoding that changes nothing."""

    max_seeds = 14  # each value takes several requests

    def __init__(self, broker, connection, topic):
        super().__init__(broker, connection, topic)
        self.api, self.topic = Api(broker), topic

    def show(self, payload):
        self.connection.execute("SELECT pgcursus.publish_now(%s, 'k', %s::bytea)", [self.topic, payload])
        page = self.api.get(f"/topics/{self.topic}/records", limit=1, characters=1 << 24)
        return page["records"][0].get("payload_decoded", {"error": "no prefix"})

    def decode(self, payload):
        shown = self.show(payload)
        assert "json" in shown, shown
        if '{"m":' * 64 not in shown["json"]:  # the limit for nesting in input
            body = {"json": shown["json"], "message": self.message}
            status, response = self.api.post(f"/schemas/{shown['schema_id']}/encode", body)
            assert status == 200, response
            assert loads(self.show(base64.b64decode(response["base64"]))["json"]) == loads(shown["json"])
        return loads(replace_nul(shown["json"]))

    def error(self, payload):
        reason = self.show(payload)["error"]
        return UNKNOWN_SCHEMA if "not exist" in reason else OVER_LIMIT if "the value is" in reason else MALFORMED

    def survive_damage(self, rng, prefix, data):
        for damaged in damage(rng, data):
            self.show(prefix + damaged)


@pytest.fixture(params=["sql", "broker"])
def decoder(request, broker, shared, topic):
    """SQL decodes in a read-only session whose settings change how PostgreSQL prints values."""
    with psycopg.connect(shared.dsn, autocommit=True) as connection:
        if request.param == "broker":
            yield BrokerDecoder(broker, connection, topic)
            return
        connection.execute(
            "SET default_transaction_read_only = on; SET extra_float_digits = -3; SET TimeZone = 'Asia/Tokyo';"
            "SET DateStyle = German; SET bytea_output = escape"
        )
        if connection.info.server_version < 190000:  # later, it is always on
            connection.execute("SET standard_conforming_strings = off")
        yield Decoder(broker, connection, topic)


SEEDS = [range(2), pytest.param(range(2, 60), marks=pytest.mark.slow)]


@pytest.mark.parametrize("seeds", SEEDS)
def test_generated_avro_matches_apache_avro(decoder, seeds):
    for seed in seeds[: decoder.max_seeds]:
        rng = random.Random(seed)
        text, cases = generated_avro.cases(rng, 5)
        prefix = decoder.register(json.loads(text))
        for data, expected in cases:
            assert decoder.decode(prefix + data) == expected, seed
            decoder.survive_damage(rng, prefix, data)


@pytest.mark.parametrize("seeds", SEEDS)
def test_generated_protobuf_matches_the_python_library(decoder, tmp_path, seeds):
    for seed in seeds[: decoder.max_seeds]:
        rng = random.Random(seed)
        files = generated_protobuf.files(rng)
        find_class, descriptor = generated_protobuf.compile_files(tmp_path, files)
        decoder.register(files["lib.proto"], "PROTOBUF")
        serialized = base64.b64encode(descriptor.SerializeToString()).decode()
        prefix = decoder.register(
            serialized if seed % 2 else files["main.proto"], "PROTOBUF", {"lib.proto": decoder.subject}
        )
        for name, indexes in ("main.First", long(0)), ("main.Second.Inner", long(2, 1, 2)):
            message_class, decoder.message = find_class(name), name
            for merged in 0, 1, 1, 2, 3:
                data = b"".join(
                    generated_protobuf.fill(rng, message_class()).SerializeToString() for _ in range(merged)
                )
                expected = generated_protobuf.expected(message_class.FromString(data))
                assert decoder.decode(prefix + indexes + data) == expected, seed
                decoder.survive_damage(rng, prefix, indexes + data)


def outcomes_in_sql_and_in_the_broker(decoder, payloads):
    """Yields two results for each payload, which are None if it cannot be decoded."""
    for payload in payloads:
        shown = decoder.show(payload).get("json")
        [text] = decoder.connection.execute("SELECT pgcursus.decode_payload(%s)::text", [payload]).fetchone()
        yield payload, text and loads(text), shown and loads(replace_nul(shown))


@pytest.mark.parametrize("decoder", ["broker"], indirect=True)
@pytest.mark.parametrize("seeds", [range(2), pytest.param(range(2, 10), marks=pytest.mark.slow)])
def test_damaged_avro_gives_the_same_in_sql_as_in_the_broker(decoder, seeds):
    for seed in seeds:
        rng = random.Random(seed)
        text, cases = generated_avro.cases(rng, 5)
        prefix = decoder.register(json.loads(text))
        payloads = [prefix + damaged for data, _ in cases for damaged in damage(rng, data)]
        for payload, in_sql, in_broker in outcomes_in_sql_and_in_the_broker(decoder, payloads):
            assert in_sql == in_broker, (seed, payload)


def shuffled_fields(rng, depth=0):
    """Fields of the message in the next test: in any order, repeated, unknown, and with wrong wire types."""
    data = b""
    for _ in range(rng.randrange(7 - 2 * depth)):
        number = rng.choice([1, 2, 3, 4, 5, 6, 7, 8, 9, 300])
        if number in (3, 6, 7):
            inner = shuffled_fields(rng, depth + 1)
            data += field(number, field(1, rng.randrange(2)) + field(2, inner) if number == 7 else inner)
        elif number == 8 or rng.random() < 0.1:
            data += varint(number << 3 | 3) + shuffled_fields(rng, depth + 1) + varint(number << 3 | 4)
        else:
            data += field(number, rng.choice([0, 1, -1, 300, b"", b"ab", b"x" * 130]))
    return data


@pytest.mark.parametrize("decoder", ["broker"], indirect=True)
@pytest.mark.parametrize("count", [10, pytest.param(60, marks=pytest.mark.slow)])
def test_shuffled_and_damaged_protobuf_gives_the_same_in_sql_as_in_the_broker(decoder, count):
    prefix = decoder.first_message(
        """message M { optional int32 i = 1; repeated sint64 r = 2; optional M m = 3;
                       oneof choice { string s = 4; uint64 u = 5; M chosen = 6; }
                       map<bool, M> entries = 7; repeated group G = 8 { optional int32 i = 1; }
                       optional bytes far = 300; }"""
    )
    rng = random.Random(count)
    messages = [shuffled_fields(rng) for _ in range(count)]
    payloads = [prefix + data for message in messages for data in (message, *damage(rng, message))]
    for payload, in_sql, in_broker in outcomes_in_sql_and_in_the_broker(decoder, payloads):
        assert in_sql == in_broker, payload


def test_avro_logical_types(decoder):
    for base, logical, data, expected in [
        ("long", "timestamp-millis", long(-1), "1969-12-31T23:59:59.999Z"),
        ("long", "timestamp-nanos", long(-(2**63)), "1677-09-21T00:12:43.145224192Z"),
        ("long", "local-timestamp-micros", long(10**6), "1970-01-01T00:00:01"),
        ("long", "timestamp-millis", long(2**63 - 1), 2**63 - 1),
        ("int", "date", long(-(2**31)), -(2**31)),
        ("int", "time-millis", long(86400000), 86400000),
        ("int", "timestamp-millis", long(5), 5),
        ("bytes", "decimal", b"a", "YQ=="),  # no precision
        (16, "uuid", bytes(range(16)), "00010203-0405-0607-0809-0a0b0c0d0e0f"),
        (12, "duration", b"\1\0\0\0\2\0\0\0\xff\xff\xff\xff", {"months": 1, "days": 2, "milliseconds": 2**32 - 1}),
    ]:
        schema = {"type": base} if isinstance(base, str) else {"type": "fixed", "name": "F", "size": base}
        assert decoder.decode(decoder.register(schema | {"logicalType": logical}) + data) == expected


def test_top_level_avro_bytes_have_no_length(decoder):
    prefix = decoder.register("bytes")
    assert [decoder.decode(prefix + data) for data in (b"", b"abc", long(1) + b"a")] == ["", "YWJj", "AmE="]
    assert decoder.decode(decoder.register(["bytes"]) + long(0, 1) + b"a") == "YQ=="


def test_avro_references_and_sized_blocks(decoder):
    decoder.register(record("a.Point", x="int"))
    prefix = decoder.register({"type": "array", "items": "a.Point"}, references={"a.Point": decoder.subject})
    assert decoder.decode(prefix + long(-2, 2, 7, 8, 1, 9, 0)) == [{"x": 7}, {"x": 8}, {"x": 9}]
    assert decoder.error(prefix + long(-2, 3, 7, 8, 0)) == MALFORMED


def test_malformed_avro_is_rejected(decoder):
    prefix = decoder.register(record("R", a=["null", "int"], b="string", c="boolean"))
    good = long(1, 300, 1) + b"x\1"
    assert decoder.decode(prefix + good) == {"a": 300, "b": "x", "c": True}
    wrong = [
        good + b"\0\1\0",
        long(2, 0, 0),
        long(-1, 0, 0),
        long(1, 2**31, 0, 0),
        long(0, -1, 0),
        long(0, 2**62),
        b"\x80" * 11,
    ]
    for data in [good[:length] for length in range(len(good))] + wrong + [long(0, 1) + b"\xff\0", long(0, 0, 1)]:
        assert decoder.error(prefix + data) == MALFORMED, data
    assert [decoder.error(payload) for payload in (b"", b"{}", b"\1\0\0\0\1\0")] == [MALFORMED] * 3
    assert decoder.error(b"\0\x7f\xff\xff\xff") == UNKNOWN_SCHEMA


def test_zero_bytes_after_a_value_are_ignored(decoder):
    prefix = decoder.register(record("R", a="string", b="int"))
    assert decoder.decode(prefix + long(1) + b"x" + long(0) + bytes(8)) == {"a": "x", "b": 0}
    assert decoder.decode(decoder.register({"type": "object"}, "JSON") + b'{"a": 1}' + bytes(8)) == {"a": 1}


def test_counts_and_nesting_are_limited(decoder):
    nulls = decoder.register({"type": "array", "items": "null"})
    assert decoder.decode(nulls + long(3, 0)) == [None] * 3
    assert decoder.error(nulls + long(2**62, 0)) == decoder.error(nulls + long(-(2**63), 0, 0)) == OVER_LIMIT
    assert decoder.error(decoder.register(record("Endless", next="Endless"))) == OVER_LIMIT
    long_names = decoder.register({"type": "array", "items": record("R", **{"n" * 500_000: "null"})})
    assert decoder.error(long_names + long(50_000, 0)) == OVER_LIMIT

    prefix = decoder.first_message("message M { optional M m = 1; }")
    nested = functools.reduce(lambda inner, _: field(1, inner), range(99), b"")
    assert str(decoder.decode(prefix + nested)).count("m") == 99
    assert decoder.error(prefix + field(1, nested)) == decoder.error(prefix + b"\x13" * 5000) == OVER_LIMIT
    assert decoder.error(decoder.register({}, "JSON") + b"[" * 10**6) in (OVER_LIMIT, MALFORMED)


@pytest.mark.slow
def test_values_without_bytes_are_limited(decoder):
    doubling = record("R0")
    for level in range(1, 25):
        doubling = record(f"R{level}", a=doubling, b=f"R{level - 1}")
    assert decoder.error(decoder.register(doubling)) == OVER_LIMIT
    fields = "".join(f"optional int32 f{number} = {number};" for number in range(2, 5000))
    assert (
        decoder.error(decoder.first_message(f"message M {{ repeated M m = 1; {fields} }}") + field(1, b"") * 5000)
        == OVER_LIMIT
    )


def test_protobuf_wire_rules(decoder):
    prefix = decoder.first_message(
        """enum E { option allow_alias = true; A = 1; ALIAS = 1; B = 2; }
           message M { repeated E e = 1; map<string, M> m = 2; optional int32 i = 3; extensions 9; }
           extend M { optional string note = 9; }"""
    )
    empty = {"e": [], "m": {}, "i": 0}
    unknown = field(7, 1) + field(8, b"x") + b"\x33\x18\x05\x34" + field(3, b"wrong wire type")
    assert decoder.decode(prefix + unknown) == empty
    assert decoder.decode(prefix + field(1, 2) + field(1, b"\1\7\2") + field(1, 7)) == empty | {"e": ["B", "A", "B"]}
    assert decoder.decode(prefix + field(2, b"") + field(9, b"x")) == empty | {"m": {"": empty}, "[note]": "x"}
    for data in (
        b"\x18",
        b"\0\0",
        b"\x1f",
        b"\x12\5a",
        b"\x34",
        b"\x33\x3c",
        b"\x33",
        field(1, b"\x80"),
        field(2, b"\x18") + b"\x18\1",
    ):
        assert decoder.error(prefix + data) == MALFORMED, data
    for indexes in long(1, 1), long(1, -1), long(-1), long(2**40), b"":
        assert decoder.error(prefix[:-1] + indexes) == MALFORMED
    open_enum = decoder.first_message('syntax = "proto3"; enum E { A = 0; } message M { E e = 1; }')
    assert decoder.decode(open_enum + field(1, -7)) == {"e": -7}


def test_a_nested_message_keeps_its_index_between_maps(decoder, tmp_path):
    text = "message M { map<int32, int32> a = 9; message Inner { optional int32 x = 1; } map<int32, int32> b = 1; }"
    _, descriptor = generated_protobuf.compile_files(tmp_path, {"maps.proto": text})
    prefix = decoder.register(base64.b64encode(descriptor.SerializeToString()).decode(), "PROTOBUF")
    decoder.message = "M.Inner"
    assert decoder.decode(prefix + long(2, 0, 1) + field(1, 5)) == {"x": 5}


def test_well_known_types_have_their_json_form(decoder, tmp_path):
    imports = "".join(
        f'import "google/protobuf/{name}.proto";'
        for name in "any duration field_mask struct timestamp wrappers".split()
    )
    text = f"""syntax = "proto3"; package google.protobuf.test; {imports}
        message M {{ repeated Timestamp t = 1; repeated Duration d = 2; Struct s = 3; Int32Value i = 4; BytesValue b = 5;
                     FieldMask f = 6; repeated Any a = 7; }}
        message Other {{ string name = 1; }}"""
    find_class, _ = generated_protobuf.compile_files(tmp_path, {"known.proto": text})
    expected = {
        "t": ["0001-01-01T00:00:00Z", "9999-12-31T23:59:59.999999999Z", "1969-12-31T23:59:59.500Z"],
        "d": ["0s", "-0.000001s", "315576000000.100s"],
        "s": {"a": [1.5, None, "x", True, {"b": {}}, []]},
        "i": 0,
        "b": "YQ==",
        "f": "a.b,c",
        "a": [
            {"@type": "x/google.protobuf.test.Other", "name": "n"},
            {"@type": "x/google.protobuf.Duration", "value": "1s"},
            {},
        ],
    }
    message = find_class("google.protobuf.test.M")()
    json_format.ParseDict(expected, message, descriptor_pool=message.DESCRIPTOR.file.pool)
    message.a.add(type_url="x/Unknown", value=b"a")
    expected["a"].append({"@type": "x/Unknown", "value": "YQ=="})
    assert decoder.decode(decoder.first_message(text) + message.SerializeToString()) == expected

    prefix = decoder.first_message(
        'import "confluent/type/decimal.proto"; message M { optional confluent.type.Decimal d = 1; }'
    )
    assert decoder.decode(prefix + field(1, field(1, b"\xff\0") + field(3, 2))) == {"d": decimal.Decimal("-2.56")}
    imitation = decoder.first_message("package google.protobuf; message Timestamp { optional string seconds = 1; }")
    assert decoder.decode(imitation) == {"seconds": ""}


def test_json_schema_payloads(decoder):
    prefix = decoder.register({"type": "object"}, "JSON")
    assert decoder.decode(prefix + rb'{"a": "\u0000 \\u0000", "b": 18446744073709551615}') == {
        "a": "\ufffd \\u0000",
        "b": 2**64 - 1,
    }
    assert decoder.error(prefix + b"{") == decoder.error(prefix + b'"\xff"') == MALFORMED


@pytest.mark.slow
def test_a_role_needs_access_to_the_schema_and_its_references(database, start_broker, request):
    decoder = Decoder(start_broker(database), psycopg.connect(database, autocommit=True), "subject")
    request.addfinalizer(decoder.connection.close)
    inner = decoder.register(record("Secret", hidden="int"))
    secret = decoder.subject
    outer = decoder.register(record("Outer", secret="Secret"), references={"Secret": secret})
    unrelated = decoder.register(record("Unrelated", a="int"))
    assert decoder.registry.request("DELETE", f"/subjects/{decoder.subject}")[0] == 200
    decoder.connection.execute("SET ROLE pgcursus_reader")
    assert decoder.decode(outer + long(1)) == {"secret": {"hidden": 1}}
    sql(database, f"SELECT pgcursus.add_acl_entry('topic', '_schema_{secret}', 'User:alice', 'all')")
    assert decoder.error(inner + long(1)) == decoder.error(outer + long(1)) == UNKNOWN_SCHEMA
    assert decoder.decode(unrelated + long(1)) == {"a": 1}


@pytest.mark.slow
def test_a_standby_decodes_imported_schemas_without_a_broker(pair, start_broker):
    dsn = pair.create_database()
    broker = start_broker(dsn)
    registry = Registry(broker)
    assert registry.request("PUT", "/mode", {"mode": "IMPORT"})[0] == 200
    assert registry.register("imported", '"long"', id=258, version=1)[0] == 200
    broker.stop()
    standby = psycopg.conninfo.make_conninfo(dsn, target_session_attrs="standby")
    wait_until(lambda: sql(standby, r"SELECT pgcursus.decode_payload('\x000000010254')") == [["42"]])
