"""Decoding, encoding and filtering of records in the management API. test_decode_payload.py covers the JSON mapping."""

import base64
import json

import jsonschema
import pytest

import serialized_records
from api_client import Api
from harness import sql, wait_until
from registry_client import Registry
from serialized_records import AVRO, BIG, KEY, PAYLOADS, PROTOBUF

pytestmark = pytest.mark.gate


@pytest.fixture
def api(broker):
    return Api(broker)


def records_of(api, topic, **filters):
    """Follows the cursor through the whole topic."""
    found, position = [], {"at": "earliest"}
    while True:
        page = api.get(f"/topics/{topic}/records", backwards="false", **filters, **position)
        found += page["records"]
        position = {"cursor": page["newer"]}
        if page["is_end"]:
            return found


def offsets_of(api, topic, **filters):
    return [record["offset"] for record in records_of(api, topic, **filters)]


def publish(api, topic, *payloads):
    records = [{"value_base64": base64.b64encode(payload).decode()} for payload in payloads]
    assert api.post(f"/topics/{topic}/records", {"records": records})[0] == 200


def prefix(schema_id):
    return b"\0" + schema_id.to_bytes(4, "big")


def encode(api, schema_id, text, **fields):
    """Returns the bytes, or the reason for the rejection."""
    status, response = api.post(f"/schemas/{schema_id}/encode", {"json": text} | fields)
    assert status in (200, 422), response
    return base64.b64decode(response["base64"]) if status == 200 else response["message"].split(": ", 1)[1][:-1]


@pytest.mark.parametrize("storage", ["arrays", pytest.param("packed", marks=pytest.mark.slow)])
def test_records_of_confluent_serializers_are_decoded_filtered_and_reproduced(api, broker, new_name, storage):
    topic = new_name()
    assert api.post("/topics", {"topic": topic, "partitions": 1, "pgcursus.storage.format": storage})[0] < 300
    written = serialized_records.write(broker, topic)
    records = records_of(api, topic)
    decoded = [record["payload_decoded"] for record in records]
    assert [json.loads(value["json"]) for value in decoded] == [json.loads(text) for text in PAYLOADS]
    assert decoded[0] == decoded[3] == decoded[0] | {"json": AVRO, "type": "AVRO", "subject": f"{topic}-value"}
    assert {record["key_decoded"]["json"] for record in records} == {KEY}
    assert [base64.b64decode(record["payload"]["base64"]) for record in records[:3]] == written

    assert encode(api, decoded[0]["schema_id"], AVRO) == written[0]
    assert encode(api, decoded[1]["schema_id"], PROTOBUF, message="Outer.Parcel") == written[1]

    for filters, offsets in [
        ({"key": "k1"}, [0, 1, 2, 3, 4]),
        ({"key": "k"}, []),
        ({"field": f"id={BIG}"}, [0, 1, 2, 3, 4]),
        ({"field": f"id={BIG - 1}"}, []),
        ({"field": "customer.name=Ada"}, [0, 3]),
        ({"field": 'customer.name="Ada"'}, [0, 3]),
        ({"field": "tags=b", "header": "__value_schema_id"}, [3]),
        ({"field": "sizes"}, [1, 4]),
        ({"contains": "2024-05-17", "limit": 1}, [0, 3]),
    ]:
        assert offsets_of(api, topic, **filters) == offsets, filters


def test_plain_records_are_filtered_by_header_and_field(api, topic):
    records = [
        {"value": {"items": [{"sku": "a=b"}, {"sku": "é"}]}, "headers": {"by": "ann"}},
        {"value_text": "{not JSON", "headers": {"by": "bob", "empty": ""}},
        {"value": None, "key": "k", "headers": {"by": None}},
    ]
    assert api.post(f"/topics/{topic}/records", {"records": records})[0] == 200
    assert [offsets_of(api, topic, header=text) for text in ("by", "by=bob", "by=", "empty=")] == [
        [0, 1, 2],
        [1],
        [],
        [1],
    ]
    conditions = ('items.sku="a=b"', "items.sku=é", "sku", "sku or items.sku=é", "sku and items.sku=é")
    assert [offsets_of(api, topic, field=text) for text in conditions] == [[0], [0], [], [0], []]
    status, response, _ = api.request("GET", f"/api/v1/topics/{topic}/records?field=items.sku%3Da%3Db")
    assert status == 400 and "put it in double quotes" in response["message"]
    assert [record["payload_bytes"] for record in records_of(api, topic)][1:] == [9, None]


def test_a_cursor_fails_after_a_truncation(api, topic):
    publish(api, topic, b"a", b"b")
    cursor = api.get(f"/topics/{topic}/records", limit=1)["older"]
    revision = api.get(f"/topics/{topic}")["revision"]
    assert api.post(f"/topics/{topic}/truncate", {"expected_revision": revision})[0] < 300
    publish(api, topic, b"c", b"d")
    assert api.request("GET", f"/api/v1/topics/{topic}/records?cursor={cursor}")[1]["error"] == "history_changed"


def test_a_search_skips_deleted_records_of_a_partly_deleted_batch(api, broker, topic):
    publish(api, topic, *[b"x"] * 5)
    sql(
        broker.dsn,
        f"SELECT pgcursus_internal.trim_partition(log_id, 0, 2) FROM pgcursus_internal.topic_definition('{topic}')",
    )
    assert offsets_of(api, topic, contains="x", limit=2) == [2, 3, 4]
    page = api.full_page(f"/topics/{topic}/records", contains="x")
    assert ([record["offset"] for record in page["records"]], page["is_end"]) == ([4, 3, 2], True)


def test_a_record_that_does_not_decode_is_raw_and_has_the_reason(api, broker, topic):
    schema = {"type": "record", "name": "R", "fields": [{"name": "text", "type": "string"}]}
    own = prefix(Registry(broker).register(topic, json.dumps(schema))[1]["id"])
    large = own + b"\x80\xf1\x04" + b"x" * 40000
    publish(api, topic, own + b"\x08a", prefix(2**31 - 1), bytes(8), large)
    short, unknown, zeros, cut = records_of(api, topic, limit=500)
    assert short["payload_decoded"]["error"] == "text: unexpected end of data"
    assert base64.b64decode(short["payload"]["base64"]) == own + b"\x08a"
    assert unknown["payload_decoded"] == {"error": "schema 2147483647 does not exist"}
    assert "payload_decoded" not in zeros
    assert cut["is_truncated"] and cut["payload_decoded"]["error"] == "the value is too large for this page"
    whole = records_of(api, topic, limit=1, characters=1 << 24)[3]
    assert not whole["is_truncated"] and json.loads(whole["payload_decoded"]["json"]) == {"text": "x" * 40000}


def test_paging_continues_past_more_schemas_than_one_request_loads(api, topic):
    publish(api, topic, *(prefix(10**9 + n) for n in range(250)))
    assert offsets_of(api, topic, limit=500) == offsets_of(api, topic, contains="\x3b") == list(range(250))


@pytest.mark.slow
def test_a_record_is_decoded_only_with_access_to_its_schema_and_references(start_broker, database):
    rights = {"boss": ["*"], "reader": ["topic.read"]}
    users = [{"principal": name, "token": "secret", "permissions": given} for name, given in rights.items()]
    broker = start_broker(database, enable_sasl=True, sasl_users=json.dumps(users))
    boss, reader = (
        Api(broker, **Registry(broker, f"{name}:secret").headers | {"Content-Type": "application/json"})
        for name in rights
    )
    inner = boss.post("/subjects/inner/versions", {"schema": json.dumps(serialized_records.CUSTOMER)})[1]["id"]
    references = [{"name": "shop.Customer", "subject": "inner", "version": 1}]
    array = '{"type": "array", "items": "shop.Customer"}'
    outer = boss.post("/subjects/outer/versions", {"schema": array, "references": references})[1]["id"]
    boss.post("/topics", {"topic": "t", "partitions": 1})
    publish(boss, "t", prefix(inner) + b"\0", prefix(outer) + b"\0")

    def decoded():
        return [record["payload_decoded"] for record in records_of(reader, "t")]

    assert [value["json"] for value in decoded()] == ['{"name":""}', "[]"]
    sql(database, "SELECT pgcursus.add_acl_entry('topic', '_schema_inner', 'User:boss', 'all')")
    denied = [{"error": f"not authorized to read schema {number}"} for number in (inner, outer)]
    wait_until(lambda: decoded() == denied, what="the new ACL")
    assert offsets_of(reader, "t", field="name") == []
    assert reader.request("GET", f"/api/v1/schemas/{outer}")[0] == 403


def avro(**fields):
    return json.dumps({"type": "record", "name": "R", "fields": [{"name": k, "type": v} for k, v in fields.items()]})


MONEY = {"type": "bytes", "logicalType": "decimal", "precision": 3, "scale": 1}
MILLIS = {"type": "long", "logicalType": "timestamp-millis"}
DEFAULTS = [{"name": "b", "type": "bytes", "default": "\xff"}, {"name": "u", "type": ["null", "int"], "default": None}]
MESSAGE = "message M { required int64 my_id = 1; oneof o { bool a = 2; E b = 3; } } enum E { X = 1; }"
MODERN = {"$schema": "https://json-schema.org/draft/2020-12/schema"}
DYNAMIC_LIST = {"$id": "list", "$dynamicAnchor": "a", "items": {"$dynamicRef": "#a"}}
UNSUPPORTED = "cannot validate with a schema that has "

# Values, each with the bytes after the prefix or the reason for rejecting it.
ENCODINGS = [
    ("AVRO", avro(a=["null", "int"]), {
        '{"a": {"int": 1}}': b"\2\2",
        '{"a": 2147483648}': "a: expected an integer from -2147483648 to 2147483647, but found 2147483648",
        '{"a": 1, "b": 2}': 'R has no field "b"',
        "{}": "a: the field is missing",
        "{": "invalid JSON near byte 1",
    }),
    ("AVRO", json.dumps({"type": "record", "name": "R", "fields": DEFAULTS}), {"{}": b"\2\xff\0"}),
    ("AVRO", json.dumps(MONEY), {
        "-12.80": b"\x80",
        "1.25": "the number has more than 1 digits after the point",
        "100": "the number has more than 3 digits at scale 1",
    }),
    ("AVRO", json.dumps(MILLIS), {
        '"1970-01-01T02:00:00.001+02:00"': b"\2",
        "1": b"\2",
        '"2023-02-29T00:00:00Z"': 'expected a time such as "2024-05-17T08:30:00Z", but found "2023-02-29T00:00:00Z"',
    }),
    ("PROTOBUF", MESSAGE, {
        '{"b": "X", "myId": "5", "a": null}': b"\0\x08\5\x18\1",
        '{"my_id": 1, "a": true, "b": 1}': "only one of a and b may be set",
        '{"my_id": 1, "b": "Y"}': 'b: expected a value of the enum, but found "Y"',
        "{}": "the required field my_id is missing",
    }),
    ("JSON", json.dumps({"properties": {"a": {"items": {"maximum": 3}}}, "required": ["a"]}), {
        '{"a": [3]}': b'{"a": [3]}',
        '{"a": [3, 4]}': 'a[1]: the value violates "maximum": 3',
        "{}": 'the property "a" is missing',
    }),
    ("JSON", '{"not": {"$ref": "#"}}', {"1": "the value is nested more than 100 levels deep"}),
    ("JSON", json.dumps(MODERN | {"allOf": [{"properties": {"id": {}}}], "unevaluatedProperties": False}), {
        '{"id": 1}': b'{"id": 1}',
        '{"id": 1, "idd": 2}': "idd: the schema allows no value here",
    }),
    ("JSON", json.dumps(MODERN | {"$dynamicAnchor": "a", "type": "array", "items": {"$dynamicRef": "#a"}}), {
        "[[]]": b"[[]]",
        "[[1]]": "[0][0]: expected an array, but found a number",
    }),
    ("JSON", json.dumps(MODERN | {"$dynamicAnchor": "a", "$ref": "list", "$defs": {"list": DYNAMIC_LIST}}), {
        "[]": UNSUPPORTED + 'a dynamic reference and several dynamic anchors. Use "$ref"',
    }),
    ("JSON", json.dumps(MODERN | {"if": {"properties": {"a": {}}}, "unevaluatedProperties": False}), {
        "{}": UNSUPPORTED + '"unevaluatedProperties" or "unevaluatedItems", and an "if" without "then" or "else"',
    }),
    ("JSON", json.dumps({"$ref": MODERN["$schema"]}), {"{}": UNSUPPORTED + "a reference to a meta-schema"}),
    ("JSON", '{"unevaluatedProperties": false}', {
        "{}": UNSUPPORTED + '"unevaluatedProperties", which the default draft 7 lacks. Add "$schema"',
    }),
]  # fmt: skip


def test_encoding_checks_a_value_and_says_what_is_wrong(api, new_name):
    for kind, schema, cases in ENCODINGS:
        status, response = api.post(f"/subjects/{new_name()}/versions", {"schema": schema, "schemaType": kind})
        assert status == 200, response
        for text, expected in cases.items():
            assert encode(api, response["id"], text) == (
                expected if isinstance(expected, str) else prefix(response["id"]) + expected
            )


KEYWORDS = [
    {"type": ["integer", "null"], "exclusiveMinimum": 0, "multipleOf": 2},
    {"enum": ["é", [1, 1], {"a": 1}]},
    {"maxLength": 1, "pattern": "^.$", "minimum": 1.5},
    {"prefixItems": [{"type": "integer"}], "items": {"type": "string"}, "minItems": 1},
    {"contains": {"const": 1}, "uniqueItems": True},
    {"patternProperties": {"^a": {"type": "integer"}}, "additionalProperties": False},
    {"dependentRequired": {"a": ["b"]}, "propertyNames": {"maxLength": 1}, "minProperties": 1},
    {"oneOf": [{"type": "number"}, {"type": "integer"}, {"type": "object", "required": ["b"]}]},
    {"if": {"type": "string"}, "then": {"minLength": 2}, "else": {"not": {"type": "array"}}},
    {"anyOf": [{"type": "integer"}, {"type": "array", "items": {"$ref": "#"}}]},
    {"contains": True, "maxContains": 1},
    {"$ref": "#/$defs/a", "$defs": {"a": {"properties": {"a": True}}}, "unevaluatedProperties": False},
    {
        "allOf": [{"additionalProperties": True}, {"items": True}],
        "unevaluatedProperties": False,
        "unevaluatedItems": False,
    },
    {"allOf": [{"properties": {"a": True}}, {"unevaluatedProperties": False}]},
    {"allOf": [{"unevaluatedProperties": True}], "unevaluatedProperties": False},
    {"anyOf": [{"properties": {"a": {"const": 1}}}, {"properties": {"b": True}}], "unevaluatedProperties": False},
    {"if": {"properties": {"a": {"const": 1}}}, "else": {"properties": {"b": True}}, "unevaluatedProperties": False},
    {
        "properties": {"b": True},
        "dependentSchemas": {"b": {"patternProperties": {"^a": True}}},
        "unevaluatedProperties": False,
    },
    {"type": ["array", "null"], "oneOf": [{"prefixItems": [True]}], "unevaluatedItems": {"type": "string"}},
    {"contains": {"type": "integer"}, "unevaluatedItems": False},
]
VALUES = [None, True, 0, 1, 2, 2.5, BIG, "é", "ab", [], [1, 1], [1, "a"], {}, {"a": 1}, {"a": "x", "b": 1}, {"ab": 1}]


@pytest.mark.slow
def test_json_schema_validation_agrees_with_the_python_library(api, new_name):
    for keywords in KEYWORDS:
        schema = keywords | MODERN
        _, response = api.post(f"/subjects/{new_name()}/versions", {"schema": json.dumps(schema), "schemaType": "JSON"})
        for value in VALUES:
            is_accepted = isinstance(encode(api, response["id"], json.dumps(value)), bytes)
            assert is_accepted == jsonschema.Draft202012Validator(schema).is_valid(value), (keywords, value)
