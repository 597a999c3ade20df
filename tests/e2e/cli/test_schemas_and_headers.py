"""The `schema` commands, and headers, tombstones and schemas in `produce` and `consume`."""

import json
import subprocess

import pytest

import serialized_records
from cli_command import completions, run
from harness import SLOWNESS, sql
from serialized_records import AVRO, KEY, PAYLOADS, PROTOBUF


def lines_of(result):
    status, output, errors = result
    assert status == 0, errors
    return [json.loads(line) for line in output.splitlines()]


def kcat(broker, topic, *arguments, data=b""):
    command = [
        "kcat",
        "-b",
        broker.listen,
        "-t",
        topic,
        "-q",
        "-Z",
        "-m",
        "600",
        "-X",
        "fetch.wait.max.ms=10",
        *arguments,
    ]
    return subprocess.run(command, input=data, capture_output=True, check=True, timeout=60 * SLOWNESS).stdout


@pytest.mark.parametrize("storage", ["arrays", pytest.param("packed", marks=pytest.mark.slow)])
@pytest.mark.parametrize("in_transaction", [False, True])
def test_headers_and_tombstones_are_exchanged_with_kcat(cli, broker, new_name, storage, in_transaction):
    topic = new_name()
    produce = ["produce", topic, "-K:", "--json", "-f", "lines"]
    produce += ["--transactional-id", topic] if in_transaction else []
    sql(
        broker.dsn,
        f"""SELECT pgcursus.create_topic('{topic}', 1, settings => '{{"pgcursus.storage.format": "{storage}"}}')""",
    )
    summary = lines_of(cli(*produce, "-Z", "-H", "a=1=2", "-H", "a=", "-H", "n", data=b"k:v\nk:\n"))
    assert summary == [{"topic": topic, "records": 2}]
    assert cli(*produce, data=b"e:\n")[0] == 0
    assert kcat(broker, topic, "-C", "-e", "-f", "%k %S %h\n") == b"k 1 a=1=2,a=,n=NULL\nk -1 a=1=2,a=,n=NULL\ne 0 \n"

    kcat(broker, topic, "-P", "-K:", "-H", "by=kcat", data=b"gone:\n")
    expected = b"k 1 a=1=2,a=,n\nk -1 a=1=2,a=,n\ne 0 \ngone -1 by=kcat\n"
    for mode in ["-e"], ["--stream", "-n", 4]:
        assert cli("consume", topic, *mode, "-f", "%k %S %h\n")[1] == expected
    records = lines_of(cli("consume", topic, "-e", "--json"))
    assert [record["payload"] for record in records] == ["v", None, "", None]
    assert records[0]["headers"] == {"a": "", "n": None} and "metadata" not in records[3]
    assert records[0]["header_list"] == [
        {"key": "a", "value": "1=2"},
        {"key": "a", "value": ""},
        {"key": "n", "value": None},
    ]


def test_binary_headers_are_listed_in_base64(cli, broker, topic):
    kcat(broker, topic, "-P", "-H", b"\xff=\xfe", data=b"x\n")
    (record,) = lines_of(cli("consume", topic, "-e", "--json"))
    assert record["header_list"] == [{"key_base64": "/w==", "value_base64": "/g=="}]


@pytest.mark.parametrize("in_transaction", [False, True])
def test_a_header_sets_the_field_that_it_names(cli, broker, topic, in_transaction):
    produce = ["produce", topic, *(["--transactional-id", topic] if in_transaction else [])]
    assert cli(*produce, "-H", "cursus-event-type=paid", "-H", "cursus-aggregate-version=7", data=b"x\n")[0] == 0
    assert sql(broker.dsn, f"SELECT event_type FROM pgcursus.read('{topic}', 0)") == [["paid"]]
    status, _, errors = cli(*produce, "-H", "cursus-deliver-at=soon", data=b"x\n")
    assert status == 1 and "cursus-deliver-at" in errors


@pytest.mark.slow
def test_records_of_confluent_serializers_are_decoded_and_reproduced(cli, broker, topic, make_topic):
    written = serialized_records.write(broker, topic)
    records = lines_of(cli("consume", topic, "-e", "-d", "--json"))
    assert [(record["key"], record["payload"]) for record in records] == [("k1", json.loads(text)) for text in PAYLOADS]
    assert records[0]["payload_schema_id"] == int.from_bytes(written[0][1:5], "big")
    assert cli("consume", topic, "-n", 1, "-d", "-f", "%k %s")[1].decode() == f"{KEY} {AVRO}"

    copy = make_topic()
    keyed = ["-k", KEY, "--key-schema", f"{topic}-key"]
    assert cli("produce", copy, "--schema", f"{topic}-value", *keyed, data=AVRO.encode())[0] == 0
    nested = ["--schema", records[1]["payload_schema_id"], "--message", "shop.Outer.Parcel", "--transactional-id", copy]
    assert cli("produce", copy, *nested, *keyed, data=PROTOBUF.encode())[0] == 0
    assert kcat(broker, copy, "-C", "-e", "-f", "%k%s") == kcat(broker, topic, "-C", "-c2", "-f", "%k%s")


def test_the_avro_schema_bytes_has_no_length_as_in_confluent_serializers(cli, topic):
    (registered,) = lines_of(cli("schema", "register", topic, "-", "--json", data=b'"bytes"'))
    assert cli("produce", topic, "--schema", topic, data=b'"YWJj"\n')[0] == 0
    assert cli("consume", topic, "-e", "-f", "%s")[1] == b"\0" + registered["id"].to_bytes(4, "big") + b"abc"
    assert cli("consume", topic, "-e", "-d")[1] == b'"YWJj"\n'


def test_values_that_do_not_match_a_schema_are_reported(cli, topic):
    (registered,) = lines_of(cli("schema", "register", topic, "-", "--json", data=b'"int"'))
    status, _, errors = cli("produce", topic, "--schema", topic, data=b'1\n2\n"3"\n4\n')
    assert (
        status == 1 and f"line 3: the payload does not match schema {registered['id']}: expected an integer" in errors
    )
    assert "stopped before line 3: 2 lines before it are stored" in errors
    status, _, errors = cli("produce", topic, "--schema", "missing")
    assert status == 1 and "pgcursus schema list" in errors

    assert cli("produce", topic, "-f", "binary", data=b"\0\x7f\x7f\x7f\x7fraw\nplain\n")[0] == 0
    status, output, errors = cli("consume", topic, "-e", "-d")
    assert (status, output) == (0, b"1\n2\n\0\x7f\x7f\x7f\x7fraw\nplain\n")
    assert errors == (
        f"pgcursus: topic {topic}, partition 0, offset 2: "
        "the payload is not decoded: schema 2139062143 does not exist\n"
    )
    records = lines_of(cli("consume", topic, "-e", "-d", "--json"))
    assert [record.get("payload_error") for record in records] == [None, None, "schema 2139062143 does not exist", None]


@pytest.mark.parametrize(
    "options, data, expected",
    [
        (["--schema"], b"\n1\n \t\r\n2\n\n", ["1", "2"]),
        (["-f", "binary", "--schema"], b"1\r\n\r\n", ["1"]),
        (["-Z", "-K:", "--schema"], b"a:1\n\na:\n", ["1", None]),
        (["-Z", "-k", "a", "--schema"], b"1\n\n", ["1", None]),
        (["--json"], b'{"payload": "1"}\n\n \n{"payload": "2"}\n\n', ["1", "2"]),
        ([], b"1\n\n \n", ["1", "", " "]),
    ],
)
def test_blank_lines_are_skipped_where_lines_are_json(cli, topic, options, data, expected):
    assert cli("schema", "register", topic, "-", data=b'"int"')[0] == 0
    assert cli("produce", topic, *options, *([topic] if "--schema" in options else []), data=data)[0] == 0
    is_null = [record["payload"] is None for record in lines_of(cli("consume", topic, "-e", "-d", "--json"))]
    assert is_null == [payload is None for payload in expected]
    assert cli("consume", topic, "-e", "-d")[1].decode().splitlines() == [payload or "" for payload in expected]


def test_an_error_after_blank_lines_has_the_number_of_its_line(cli, topic):
    status, _, errors = cli("produce", topic, "--json", data=b'\n{"payload": "1"}\n\n{\n')
    assert status == 1 and errors.endswith("stopped before line 4: 3 lines before it are stored\n"), errors


def test_a_subject_from_registration_to_deletion(cli, broker, new_name, tmp_path):
    money = new_name() + "/money"
    subject, file = money + " value", tmp_path / "order.proto"
    assert cli("schema", "register", money, "-", "--type", "protobuf", data=b"message Money {}")[0] == 0

    def send(command, field):
        file.write_text(f'import "money.proto"; message Order {{ optional {field} = 1; }}')
        return cli("schema", command, subject, file, "--reference", f"money.proto={money}:1", "--json")

    (first,) = lines_of(send("register", "Money total"))
    first_text = file.read_bytes() + b"\n"
    assert lines_of(send("check", "Money sum")) == [{"is_compatible": True, "messages": []}]
    status, output, _ = send("check", "int32 total")
    assert status == 1 and "total" in str(json.loads(output)["messages"])
    assert send("register", "int32 total")[0] == 1
    assert lines_of(cli("schema", "compatibility", subject, "none", "--json"))[0]["compatibility"] == "NONE"
    assert lines_of(send("register", "int32 total"))[0]["version"] == 2
    assert (
        cli("schema", "compatibility", subject, "default")[1].split() == b"compatibility BACKWARD inherited yes".split()
    )

    listed = lines_of(cli("schema", "list", money.upper(), "--json"))
    assert [(row["subject"], row["type"], row["version"]) for row in listed] == [
        (money, "PROTOBUF", 1),
        (subject, "PROTOBUF", 2),
    ]
    assert cli("schema", "get", subject, 1)[1] == cli("schema", "get", "--id", first["id"])[1] == first_text
    assert completions(broker, "schema", "get", subject[:-3]) == [subject]
    assert lines_of(cli("schema", "delete", subject, 2, "--json")) == [{"deleted_version": 2}]
    assert [row["is_deleted"] for row in lines_of(cli("schema", "describe", subject, "--json"))] == [True, False]
    assert cli("schema", "delete", subject)[0] == cli("schema", "delete", subject, "--permanent")[0] == 0
    assert cli("schema", "describe", subject)[0] == 1


def test_a_compatibility_level_can_be_reset_without_versions_and_repeatedly(broker, topic):
    def set_level(level):
        status, out, _ = run(broker, "schema", "compatibility", topic, level, "--may-be-new", "--json")
        return json.loads(out)["is_compatibility_inherited"] if status == 0 else None

    assert [set_level(level) for level in ("default", "full", "default")] == [None, False, True]
    assert run(broker, "schema", "register", topic, "-", data=b'"int"')[0] == 0
    assert [set_level(level) for level in ("full", "default", "default")] == [False, True, True]


@pytest.mark.parametrize(
    "schema, valid, invalid",
    [
        ('{"enum": [0.5, 1.0, 0, [100]]}', "1 10e-1 0.50 -0.0 [1e2]", "2 1.0000000000000000001 true"),
        ('{"const": {"a": 9007199254740993}}', '{"a":9007199254740993.0}', '{"a":9007199254740992.0}'),
        ('{"uniqueItems": true}', "[1,true,1.5,15] [1e400,1e401]", '[1,1.0] [{"a":0.01},{"a":1e-2}]'),
        ('{"minLength": 2.0, "maxItems": 1e0}', '"ab" [1]', '"a" [1,2]'),
        (
            '{"type": "integer", "minimum": -9223372036854776000, "maximum": 18446744073709552000}',
            "18446744073709551615 18446744073709552000 -9223372036854776000 1.0",
            "18446744073709552001 -9223372036854776001 1.0000000000000000001",
        ),
        ('{"multipleOf": 2.0}', "18446744073709551618 1e400 -4 0", "18446744073709551617 2.5"),
        ('{"multipleOf": 0.1, "exclusiveMinimum": -0.3}', "0.3 -0.2 7", "0.35 -0.30"),
    ],
)
def test_json_schema_compares_numbers_by_value(cli, topic, schema, valid, invalid):
    assert cli("schema", "register", topic, "-", "--type", "json", data=schema.encode())[0] == 0
    assert cli("produce", topic, "--schema", topic, data=valid.replace(" ", "\n").encode())[0] == 0
    assert cli("consume", topic, "-e", "-d")[1].decode().split() == valid.split()
    for value in invalid.split():
        assert cli("produce", topic, "--schema", topic, data=value.encode())[0] == 1, value


def record_of(name, kind):
    return {"type": "record", "name": name, "fields": [{"name": "n", "type": ["null", kind]}]}


@pytest.mark.parametrize(
    "schema, values",
    [
        (["float", "long"], [16777217, -16777217, 2**40, 3, 0.5]),
        (["null", "double", "int", "long"], [2**53 + 1, -(2**63), 2**100 * 1.0]),
        ([record_of("A", "float"), record_of("B", "double"), record_of("C", "long")], [{"n": 2**53 + 1}, {"n": 1.5}]),
        (["float", "string"], [2 * 10**7]),
    ],
)
def test_an_avro_union_keeps_the_value_of_an_integer(cli, topic, schema, values):
    assert cli("schema", "register", topic, "-", data=json.dumps(schema).encode())[0] == 0
    assert cli("produce", topic, "-p", 0, "--schema", topic, data="\n".join(map(json.dumps, values)).encode())[0] == 0
    assert lines_of(cli("consume", topic, "-e", "-d")) == values


def test_a_protobuf_name_may_continue_after_a_line_break(cli, topic):
    text = """syntax = "proto3"; package a|.b; message M { message N {} .|a.|b|.M|.|N n = 1; map<string, M|.N> m = 2; }
              service S { rpc R(stream .a|.b.M) returns (M.|N); }"""
    broken, joined = (
        lines_of(
            cli("schema", "register", topic, "-", "--type", "protobuf", "--json", data=text.replace("|", gap).encode())
        )
        for gap in (" // comment\n  ", "")
    )
    assert broken == joined
