"""The schema registry over HTTP, SRWV and SQL. Real serializers are tested in test_kafka_clients.py."""

import concurrent.futures
import contextlib
import hashlib
import http.client
import json
import select
import uuid
from unittest.mock import ANY

import pytest

from harness import sql, wait_until
from registry_client import Registry
from srwv_wire import Client, Rejected

USERS = json.dumps(
    [
        {"principal": "boss", "token": "b", "permissions": ["*"]},
        {"principal": "writer", "token": "w", "permissions": ["topic.write"]},
        {"principal": "reader", "token": "r", "permissions": ["topic.read"]},
    ]
)


def record(**fields):
    """Returns an Avro record schema. Each field is a type or a pair (type, default)."""
    columns = [
        {"name": name, "type": given[0], "default": given[1]}
        if isinstance(given, tuple)
        else {"name": name, "type": given}
        for name, given in fields.items()
    ]
    return json.dumps({"type": "record", "name": "R", "fields": columns})


def guid(text, *references):
    """Computes a schema's GUID as Confluent's Java client does."""
    parts = [r["name"].encode() + r["subject"].encode() + r["version"].to_bytes(4, "big") for r in references]
    return str(uuid.UUID(hashlib.md5(text.encode() + b"".join(parts)).hexdigest()))


def held_by(subject, version, deleted=False):
    """Returns the members of a response that describe a version."""
    return {"subject": subject, "version": version, "deleted": deleted, "ts": ANY}


@pytest.fixture
def registry(broker):
    return Registry(broker)


@pytest.fixture
def surgewave(second_broker):
    with Client(second_broker.listen) as connection:
        yield connection


def test_every_protocol_sees_the_same_schemas(broker, registry, surgewave, new_name):
    subject = new_name()
    status, first = registry.register(subject, record(a="int"))
    assert (status, first["version"]) == (200, 1)
    # Formatting does not change a schema's identity.
    again = surgewave.call(
        "register_schema", subject=subject, schema_type="AVRO", schema=json.dumps(json.loads(record(a="int")), indent=2)
    )
    assert again == {"schema_id": first["id"], "version": 1}
    assert surgewave.call("get_schema_by_id", schema_id=first["id"])["schema"] == record(a="int")
    second = surgewave.call("register_schema", subject=subject, schema_type=None, schema=record(a="int", b=("int", 0)))
    assert registry.get(f"/subjects/{subject}/versions/latest") == {
        "subject": subject,
        "version": 2,
        "deleted": False,
        "ts": ANY,
        "id": second["schema_id"],
        "guid": guid(record(a="int", b=("int", 0))),
        "schema": record(a="int", b=("int", 0)),
    }
    with pytest.raises(Rejected, match="73"):
        surgewave.call("register_schema", subject=subject, schema_type="avro", schema=record(a="string"))
    assert sql(
        broker.dsn, f"SELECT version, is_latest FROM pgcursus.schemas WHERE subject = '{subject}' ORDER BY 1"
    ) == [["1", "f"], ["2", "t"]]


def test_srwv_supports_every_registry_operation(registry, surgewave, new_name):
    subject = new_name()

    def rejected(code, name, **fields):
        with pytest.raises(Rejected, match=f"^{code} "):
            surgewave.call(name, **fields)

    surgewave.call("set_compatibility_config", subject=subject, compatibility="ForwardTransitive")
    assert surgewave.call("get_compatibility_config", subject=subject) == {
        "compatibility": "FORWARDTRANSITIVE",
        "is_global": False,
    }
    assert registry.get(f"/config/{subject}") == {"compatibilityLevel": "FORWARD_TRANSITIVE"}
    rejected(50, "set_compatibility_config", subject=subject, compatibility="SOME")
    surgewave.call("register_schema", subject=subject, schema=record(a="int"))
    response = surgewave.call("check_compatibility", subject=subject, schema=record(b="int"))
    assert not response["is_compatible"] and "R.a" in response["messages"][1]
    long_one = record(a="int", **{f"b{number}": "int" for number in range(1500)})
    assert registry.register(subject, long_one)[0] == 200
    rejected(9, "get_schema_by_version", subject=subject, version=-1)  # too long for an SRWV string
    rejected(74, "register_schema", subject=subject, schema_type="FlatBuffers", schema="table T {}")
    rejected(2, "register_schema", subject="", schema=record(a="int"))
    assert surgewave.call("delete_schema_version", subject=subject, version=1) == {"deleted_version": 1}
    assert surgewave.call("get_subject_versions", subject=subject, include_deleted=True)["versions"] == [1, 2]
    assert surgewave.call("delete_subject", subject=subject, permanent=True)["deleted_versions"] == [1, 2]
    rejected(71, "get_subject_versions", subject=subject, include_deleted=True)
    assert subject not in surgewave.call("list_subjects", include_deleted=True)["subjects"]
    assert surgewave.call("get_schema_types")["types"] == ["AVRO", "JSON", "PROTOBUF"]


def test_the_compatibility_level_of_a_subject_is_enforced(registry, new_name):
    more, less, old = record(a="int", b="int"), record(b="int"), record(a="int")

    def fits(compatibility, *texts):
        subject = new_name()
        assert registry.request("PUT", f"/config/{subject}", {"compatibility": compatibility}) == (
            200,
            {"compatibility": compatibility},
        )
        return [registry.register(subject, text)[0] for text in texts][-1] == 200

    assert [fits(mode, old, more) for mode in ("NONE", "BACKWARD", "FORWARD", "FULL")] == [True, False, True, False]
    assert [fits(mode, more, old) for mode in ("NONE", "BACKWARD", "FORWARD", "FULL")] == [True, True, False, False]
    # The last schema is compatible with the second but not with the first.
    assert [fits(mode, old, record(a="int", b=("int", 0)), less) for mode in ("BACKWARD", "BACKWARD_TRANSITIVE")] == [
        True,
        False,
    ]
    assert [fits(mode, less, record(a="int", b=("int", 0)), old) for mode in ("FORWARD", "FORWARD_TRANSITIVE")] == [
        True,
        False,
    ]


def test_schema_references_are_resolved(registry, new_name):
    part, whole = new_name(), new_name()
    registry.register(part, record(a="int"))
    text = (
        '{"type": "record", "name": "Pair", "fields": [{"name": "left", "type": "R"}, {"name": "right", "type": "R"}]}'
    )
    assert registry.register(whole, text)[1]["error_code"] == 42201
    references = [{"name": "R", "subject": part, "version": 1}]
    status, registered = registry.register(whole, text, references=references)
    assert status == 200
    meaning = {"guid": guid(text, *references), "schema": text, "references": references}
    assert registry.get(f"/schemas/ids/{registered['id']}?subject={whole}") == meaning | held_by(whole, 1)
    assert registry.get(f"/subjects/{part}/versions/1/referencedby") == [registered["id"]]
    assert registry.error_code("DELETE", f"/subjects/{part}") == 42206
    wider = [{"name": "R", "subject": part, "version": registry.register(part, record(a="long"))[1]["version"]}]
    assert registry.register(whole, text, references=wider)[1]["version"] == 2
    assert registry.request("POST", f"/subjects/{whole}", {"schema": text, "references": references})[1]["version"] == 1


def test_a_schema_is_found_by_its_guid(registry, new_name):
    text = json.dumps({"type": "enum", "name": "E", "symbols": ["A"], "doc": f"Größe {new_name()}"}, ensure_ascii=False)
    registered = registry.register(new_name(), text)[1]
    assert registered["guid"] == guid(text)
    path = f"/schemas/guids/{registered['guid']}"
    assert registry.get(path) == {"guid": guid(text), "schema": text} | held_by(ANY, 1)
    assert registry.get(f"{path}/ids") == [{"context": ".", "id": registered["id"]}]
    # Registering an existing schema returns the same GUID.
    assert registry.register(new_name(), text)[1]["guid"] == registered["guid"]
    assert registry.error_code("GET", "/schemas/guids/none") == 40403


def test_schemas_are_listed_with_their_subjects(registry, new_name):
    prefix = new_name()
    for subject, field in ("a", "int"), ("a", "long"), ("b", "string"):
        registry.register(f"{prefix}-{subject}", record(a=field))
    assert registry.request("DELETE", f"/subjects/{prefix}-b")[0] == 200

    def listed(query=""):
        return [(s["subject"][-1], s["version"]) for s in registry.get(f"/schemas?subjectPrefix={prefix}{query}")]

    assert registry.get(f"/schemas?subjectPrefix={prefix}&limit=1") == [
        registry.get(f"/subjects/{prefix}-a/versions/1")
    ]
    assert listed() == [("a", 1), ("a", 2)]
    assert listed("&latestOnly=true&deleted=true") == [("a", 2), ("b", 1)]
    assert listed("&deleted=true&offset=1&limit=5") == [("a", 2), ("b", 1)]


def test_error_codes_match_the_confluent_schema_registry(registry, new_name):
    subject, unknown = new_name(), new_name()
    registry.register(subject, record(a="int"))
    versions = f"/subjects/{subject}/versions"
    assert registry.error_code("GET", f"/subjects/{unknown}/versions") == 40401
    assert registry.error_code("GET", f"{versions}/2") == 40402
    assert registry.error_code("GET", f"{versions}/last") == 42202
    assert registry.error_code("GET", "/schemas/ids/1000000000") == 40403
    assert registry.error_code("POST", f"/subjects/{subject}", {"schema": record(a="long")}) == 40403
    assert registry.error_code("POST", versions, {"schema": record(a="string")}) == 40901
    assert registry.error_code("POST", versions, {"schema": "{"}) == 42201
    assert registry.error_code("POST", versions, {"schema": record(a="long"), "ruleSet": {"domainRules": []}}) == 42201
    assert registry.error_code("GET", f"/config/{subject}") == 40408
    assert registry.error_code("PUT", f"/config/{subject}", {"compatibility": "SOME"}) == 42203
    assert registry.error_code("PUT", f"/mode/{subject}", {"mode": "SOME"}) == 42204
    assert registry.request("PUT", f"/mode/{subject}", {"mode": "READONLY"})[0] == 200
    assert registry.error_code("POST", versions, {"schema": record(a="long")}) == 42205
    assert registry.request("DELETE", f"/mode/{subject}") == (200, {"mode": "READONLY"})
    for path, numbers in ((f"{versions}/1", (40407, 40406)), (f"/subjects/{subject}", (40405, 40404))):
        registry.register(subject, record(a="int"))
        assert registry.error_code("DELETE", path + "?permanent=true") == numbers[0]
        assert registry.request("DELETE", path)[0] == 200
        assert registry.error_code("DELETE", path) == numbers[1]
    assert registry.request("DELETE", f"/subjects/{subject}?permanent=true") == (200, [2])


def test_imported_schemas_keep_their_ids(registry, new_name, start_broker, database):
    subject, copy = new_name(), Registry(start_broker(database))
    for text in record(a="int"), record(a="long"):
        registry.register(subject, text)
    old = [registry.get(f"/subjects/{subject}/versions/{version}") for version in (1, 2)]
    path = f"/subjects/{subject}/versions"
    assert copy.error_code("POST", path, old[0]) == 42205
    assert copy.request("PUT", "/mode", {"mode": "IMPORT"})[0] == 200
    for schema in old[::-1]:
        assert copy.request("POST", path, schema) == (200, {name: schema[name] for name in ("id", "version", "guid")})
    assert copy.error_code("POST", path, old[0] | {"id": old[1]["id"]}) == 42205
    assert copy.error_code("POST", path, old[0] | {"id": 2**31 - 1}) == 400, "no ids would be left for new schemas"
    assert copy.request("DELETE", "/mode")[0] == 200
    assert [copy.get(f"{path}/{version}") for version in (1, 2)] == [schema | {"ts": ANY} for schema in old]
    new = copy.register(subject, record(a="double"))[1]
    assert (new["id"], new["version"]) == (max(s["id"] for s in old) + 1, 3)


@pytest.mark.slow
def test_an_import_keeps_what_other_registries_hold(start_broker, database):
    registry = Registry(start_broker(database))
    assert registry.request("PUT", "/mode", {"mode": "IMPORT"})[0] == 200
    rules = {"domainRules": [{"name": "encrypt", "kind": "TRANSFORM", "type": "ENCRYPT", "tags": ["PII"]}]}
    held = [
        {"schema": record(a=("string", None)), "metadata": {}},
        {"schema": record(a="int"), "metadata": {"properties": {"owner": "ann"}}, "ruleSet": rules},
        {"schema": record(**{"a-b": "int"})},
        {"schema": '/* comment */ "int"'},
        {"schema": 'edition = "2023"; message M { int32 a = 1; }', "schemaType": "PROTOBUF"},
    ]
    for number, schema in enumerate(held, 100):
        schema["guid"] = str(uuid.uuid4())
        version = schema | {"subject": f"s{number}", "id": number, "version": 3}
        for _ in range(2):
            assert registry.request("POST", f"/subjects/s{number}/versions", version)[0] == 200
        assert registry.get(f"/subjects/s{number}/versions/3") == version | held_by(f"s{number}", 3)
        for path in f"/schemas/ids/{number}", f"/schemas/guids/{schema['guid']}":
            assert registry.get(path) == schema | held_by(f"s{number}", 3)
    assert registry.register("other", '"long"', id=105, guid=held[0]["guid"])[1]["error_code"] == 42205
    assert registry.register("gone", '"long"', id=106, deleted=True)[0] == 200
    assert "gone" in set(registry.get("/subjects?deleted=true")) - set(registry.get("/subjects"))
    missing = [{"name": "R", "subject": "missing", "version": 1}]
    assert registry.register("rejected", '"R"', id=200, references=missing)[0] == 422

    assert registry.request("DELETE", "/mode")[0] == 200
    for number, schema in enumerate(held, 100):  # as a producer does at its start
        found = registry.register(f"s{number}", schema["schema"], schemaType=schema.get("schemaType"))
        assert found[1]["id"] == number
    assert registry.register("new", held[2]["schema"])[0] == 422
    assert registry.register("new", '"string"', id=300)[1]["error_code"] == 42205
    assert registry.register("new", '"string"', id=-1, version=-1)[1]["id"] == 201


def test_metadata_is_part_of_a_schema_and_is_inherited(registry, new_name):
    subject, metadata = new_name(), {"properties": {"owner": "ann"}}
    plain = registry.register(subject, record(a="int"))[1]
    owned = registry.register(subject, record(a="int"), metadata=metadata)[1]
    assert owned["version"] == 2 and owned["id"] != plain["id"] and owned["guid"] != plain["guid"]
    assert registry.register(subject, record(a="int"))[1] == plain
    assert registry.request("DELETE", f"/subjects/{subject}/versions/1")[0] == 200
    assert registry.register(subject, record(a="int"))[1] == owned
    registry.register(subject, record(a="long"))
    assert registry.get(f"/subjects/{subject}/versions/3")["metadata"] == metadata
    for invalid in "text", {"a": "\0"}, {"a": "x" * 70000}:
        assert registry.register(subject, record(a="long"), metadata=invalid)[0] in (400, 422)


def test_metadata_can_be_registered_without_a_schema(registry, new_name):
    path, metadata = f"/subjects/{new_name()}/versions", {"properties": {"owner": "ann"}}
    assert registry.error_code("POST", path, {"metadata": metadata}) == 42201
    registry.request("POST", path, {"schema": "{}", "schemaType": "JSON"})
    assert registry.request("POST", path, {"metadata": metadata})[1]["version"] == 2
    assert registry.get(f"{path}/2").items() >= {"schema": "{}", "schemaType": "JSON"}.items()
    assert registry.get(f"{path}/2")["metadata"] == metadata


def test_a_registration_can_name_the_next_version(registry, new_name):
    subject = new_name()

    def register(**fields):
        response = registry.register(subject, '"int"', **fields)[1]
        return response.get("version") or response["error_code"]

    def numbered(text):
        return {"properties": {"confluent:version": text}}

    assert [register(version=v) for v in (None, -1, 3, 2, -1, 2, None)] == [1, 1, 42201, 2, 2, 42201, 1]
    assert registry.get(f"/subjects/{subject}/versions/2")["metadata"] == numbered("2")
    assert [register(metadata=numbered(text)) for text in "120"] == [1, 2, 3]
    assert [register(metadata={"properties": {"a": "b"}}), register(version=-1)] == [4, 5]


def test_force_skips_the_compatibility_check(registry, new_name):
    path = f"/subjects/{new_name()}/versions"
    registry.request("POST", path, {"schema": '"int"'})
    assert registry.error_code("POST", path, {"schema": '"string"'}) == 40901
    assert registry.request("POST", f"{path}?force=true", {"schema": '"string"'})[1]["version"] == 2


def test_responses_mark_soft_deleted_versions(registry, new_name):
    live, gone = new_name(), new_name()
    text = json.dumps({"type": "fixed", "name": "F", "size": 1, "doc": live})
    (schema_id,) = {registry.register(subject, text)[1]["id"] for subject in (live, gone)}
    registry.request("DELETE", f"/subjects/{gone}")
    for subject, deleted in (live, False), (gone, True):
        for response in (
            registry.get(f"/subjects/{subject}/versions/1?deleted=true"),
            registry.get(f"/schemas?subjectPrefix={subject}&deleted=true")[0],
            registry.get(f"/schemas/ids/{schema_id}?subject={subject}"),
            registry.request("POST", f"/subjects/{subject}?deleted=true", {"schema": text})[1],
        ):
            assert (response["subject"], response["deleted"]) == (subject, deleted) and response["ts"] > 1e12
    assert registry.get(f"/schemas/ids/{schema_id}?subject=other")["subject"] == live


def test_versions_start_again_after_a_permanent_delete(registry, new_name):
    subject = new_name()
    for _ in range(2):
        assert registry.register(subject, '"int"')[1]["version"] == 1
        for query in "", "?permanent=true":
            assert registry.request("DELETE", f"/subjects/{subject}{query}") == (200, [1])


def test_references_match_in_any_order_and_as_definitions(registry, new_name):
    parts = [{"type": "record", "name": name, "namespace": "n", "fields": []} for name in "AB"]
    references = [{"name": f"n.{part['name']}", "subject": new_name(), "version": 1} for part in parts]
    for part, reference in zip(parts, references):
        registry.register(reference["subject"], json.dumps(part))
    subject, text = new_name(), record(a="n.A", b="n.B", c="n.A")
    first = registry.register(subject, text, references=references[::-1])[1]
    assert registry.register(subject, text, references=references)[1] == first
    resolved = record(a=parts[0], b=parts[1], c="n.A")
    for body in {"schema": text, "references": references}, {"schema": resolved}:
        found = registry.request("POST", f"/subjects/{subject}?normalize=true", body)[1]
        assert (found["id"], found["references"]) == (first["id"], references[::-1])
    assert json.loads(registry.get(f"/schemas/ids/{first['id']}?format=resolved")["schema"]) == json.loads(resolved)


def test_invalid_avro_defaults_and_namespaces_need_a_setting(registry, new_name):
    for text in record(a=("string", None)), '{"type": "fixed", "name": "F", "namespace": "a-b.c", "size": 1}':
        subject, body = new_name(), {"schema": text}
        for path in f"/subjects/{subject}/versions", f"/compatibility/subjects/{subject}/versions":
            assert registry.error_code("POST", path, body) == 42201
        registry.request("PUT", f"/config/{subject}", {"validateNewSchemas": False})
        assert registry.error_code("POST", f"/subjects/{subject}/versions?normalize=true", body) == 42201
        registered = registry.register(subject, text)
        assert registry.request("DELETE", f"/config/{subject}") == (200, {"validateNewSchemas": False})
        assert registered[0] == 200 and registry.register(subject, text) == registered


def test_settings_that_ask_for_nothing_are_accepted(registry, new_name):
    unset = dict(validateFields=False, alias="", compatibilityGroup=None, defaultRuleSet={"domainRules": []})
    path = f"/config/{new_name()}"
    assert registry.request("PUT", path, unset) == (200, {})
    assert registry.request("PUT", path, unset | {"compatibility": "FULL"}) == (200, {"compatibility": "FULL"})
    assert registry.get(path) == {"compatibilityLevel": "FULL"}
    assert registry.error_code("PUT", path, {"validateFields": True}) == 42203


def test_protobuf_schemas_match_in_any_order_and_as_earlier_releases_stored_them(broker, registry, new_name):
    def schema(imports, values):
        lines = "".join(f'import "google/protobuf/{name}.proto"; ' for name in imports)
        return {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3"; {lines}enum Shade {{ Z = 0; {values} }}'}

    def post(path, body):
        status, found = registry.request("POST", f"/subjects/{subject}{path}", body)
        assert status == 200, found
        return found["id"]

    subject, unsorted = new_name(), schema(["timestamp", "duration"], "Y = 2; X = 1;")
    ordered = schema(["duration", "timestamp"], "X = 1; Y = 2;")
    first = post("/versions", unsorted)
    assert post("?normalize=true", ordered) == post("/versions", ordered) == first


def test_contexts_and_unsupported_settings_are_rejected(registry, surgewave, new_name):
    for name in ":.ctx:s", ":.ctx:", ":.__GLOBAL:", "a%0Ab", "a%09b":
        assert registry.error_code("POST", f"/subjects/{name}/versions", {"schema": '"int"'}) == 42208
        assert registry.error_code("PUT", f"/mode/{name}", {"mode": "READONLY"}) == 42208
        assert registry.error_code("PUT", f"/config/{name}", {"compatibility": "NONE"}) == 42208
    for path in "/subjects?subjectPrefix", "/schemas?subjectPrefix", "/schemas/ids/1?subject":
        assert registry.error_code("GET", f"{path}=:.ctx:") == 42208
    with pytest.raises(Rejected, match="contexts are not supported"):
        surgewave.call("register_schema", subject=":.ctx:s", schema='"int"')
    for name, value in ("alias", "x"), ("defaultRuleSet", {"domainRules": [{}]}), ("normalize", "yes"):
        response = registry.request("PUT", f"/config/{new_name()}", {name: value})[1]
        assert response["error_code"] == 42203 and name in response["message"]
    assert registry.error_code("PUT", f"/mode/{new_name()}", {"mode": "FORWARD"}) == 42204
    for fields in {"guid": str(uuid.uuid4())}, {"propagateSchemaTags": True}:
        assert registry.register(new_name(), '"int"', **fields)[0] == 422
    assert (
        registry.error_code("POST", "/compatibility/subjects/s/versions", {"schema": '"int"', "ruleSet": {}}) == 42201
    )
    assert registry.error_code("GET", "/schemas?ruleType=ENCRYPT") == 400


@pytest.mark.slow
def test_an_import_replaces_a_soft_deleted_version(start_broker, database):
    registry = Registry(start_broker(database))
    registry.register("a", '"int"')
    for path in "/mode", "/mode/a":
        assert registry.error_code("PUT", path, {"mode": "IMPORT"}) == 42205
    assert registry.request("PUT", "/mode?force=true", {"mode": "IMPORT"})[0] == 200
    for fields in {"id": 1}, {"id": 1, "metadata": {"properties": {"a": "b"}}}, {"id": 2}:
        assert registry.request("DELETE", "/subjects/a") == (200, [1])
        assert registry.register("a", '"int"', version=1, **fields)[0] == 200
        version = registry.get("/subjects/a/versions/1")
        assert {name: version[name] for name in fields} == fields
    references = [{"name": "x", "subject": "a", "version": 1}]
    assert registry.register("b", '"long"', id=3, references=references, deleted=True)[0] == 200
    assert registry.request("DELETE", "/subjects/a")[0] == 200
    assert registry.register("a", '"string"', id=4, version=1)[1]["error_code"] == 42206
    assert registry.register("b", '"string"', id=3, version=1)[1]["error_code"] == 42205


@pytest.mark.slow
def test_subjects_inherit_each_setting(start_broker, database):
    registry = Registry(start_broker(database))

    def put(path, **settings):
        assert registry.request("PUT", path, settings) == (200, settings)

    def stored(subject, kind, **fields):
        assert registry.register(subject, f'{{"type": "{kind}"}}', **fields)[0] == 200
        return registry.get(f"/subjects/{subject}/versions/latest/schema")

    put("/config", normalize=True)
    put("/config/a", compatibility="NONE")
    assert registry.get("/config") == {"compatibilityLevel": "BACKWARD", "normalize": True}
    assert registry.get("/config/a") == {"compatibilityLevel": "NONE"}
    assert registry.get("/config/a?defaultToGlobal=true") == {"compatibilityLevel": "NONE", "normalize": True}
    assert stored("a", "int") == "int"
    put("/config/a", normalize=False)
    assert stored("a", "string") == {"type": "string"}
    put("/config/a", normalize=None)
    assert stored("a", "long") == "long"
    put("/mode/b", mode="IMPORT")
    assert stored("b", "bytes", id=9, normalize=True) == {"type": "bytes"}

    put("/mode/a", mode="READWRITE")
    put("/mode", mode="READONLY_OVERRIDE")
    assert registry.get("/mode/a?defaultToGlobal=true") == {"mode": "READONLY_OVERRIDE"}
    assert registry.register("a", '"null"')[1]["error_code"] == 42205
    assert registry.error_code("PUT", "/config/a", {"compatibility": "FULL"}) == 42205
    put("/mode", mode=None)
    assert registry.request("DELETE", "/mode?recursive=true") == (200, {"mode": "READWRITE"})
    assert [registry.error_code("GET", f"/mode/{subject}") for subject in "ab"] == [40409, 40409]
    assert registry.request("DELETE", "/config") == (200, {"compatibilityLevel": "BACKWARD", "normalize": True})
    assert registry.get("/config") == {"compatibilityLevel": "BACKWARD"}


def test_the_registry_describes_itself(registry):
    assert registry.get("/v1/metadata/version")["version"]
    assert registry.get("/v1/metadata/deployment") == {"attributes": []}
    assert [registry.get(f"/contexts?offset={offset}") for offset in (0, 1)] == [["."], []]
    assert len(registry.get("/v1/metadata/id")["scope"]["clusters"]["kafka-cluster"]) >= 22


def test_a_verbose_compatibility_check_gives_reasons(registry, new_name):
    subject = new_name()
    query = f"/compatibility/subjects/{subject}/versions"
    assert registry.request("POST", f"{query}/latest", {"schema": record(a="int")}) == (200, {"is_compatible": True})
    registry.register(subject, record(a="int"))
    assert registry.request("POST", query, {"schema": record(a="string")}) == (200, {"is_compatible": False})
    messages = registry.request("POST", f"{query}/1?verbose=True", {"schema": record(a="string")})[1]["messages"]
    assert subject in messages[0] and "R.a" in messages[1]
    assert registry.request("POST", f"{query}?verbose=true", {"schema": record(a="long")}) == (
        200,
        {"is_compatible": True, "messages": []},
    )


def test_concurrent_registrations_stay_compatible(broker, second_broker, new_name):
    brokers = [Registry(broker), Registry(second_broker)] * 4
    with concurrent.futures.ThreadPoolExecutor(8) as pool:

        def register(subject, texts):
            return list(pool.map(lambda target, text: target.register(subject, text)[1], brokers, texts))

        assert len({(r["id"], r["version"]) for r in register(new_name(), [record(a="int")] * 8)}) == 1
        # Each schema requires a field that the others lack, so only the first registration is compatible.
        subject = new_name()
        assert brokers[0].request("PUT", f"/config/{subject}", {"compatibility": "BACKWARD_TRANSITIVE"})[0] == 200
        responses = register(subject, [record(**{f"f{number}": "int"}) for number in range(8)])
        assert sorted(r.get("error_code", 0) for r in responses) == [0] + [40901] * 7


@pytest.mark.slow
def test_large_compatibility_checks_do_not_block_other_requests(start_broker, database):
    broker = start_broker(database)
    registry, subject, large = Registry(broker), "s", bytes(2 << 20)
    parts = [{"type": "object", "properties": {f"p{number}": {"maxLength": 1}}} for number in range(3000)]
    assert registry.register(subject, json.dumps({"anyOf": parts}), schemaType="JSON")[0] == 200
    query = {
        "schema": json.dumps({"anyOf": [{"title": "other"} | part for part in reversed(parts)]}),
        "schemaType": "JSON",
    }
    with Client(broker.listen) as client, contextlib.ExitStack() as stack:
        client.call("kv_create_bucket", name=subject, max_history=1, max_value_bytes=len(large))
        client.call("kv_put", bucket=subject, key="k", value=large)
        checks = [stack.enter_context(contextlib.closing(http.client.HTTPConnection(broker.http))) for _ in range(4)]
        before = broker.cpu_seconds()
        for check in checks:
            check.request("POST", f"/compatibility/subjects/{subject}/versions", json.dumps(query), registry.headers)
        wait_until(lambda: broker.cpu_seconds() > before + 0.3, what="running checks")
        assert client.call("kv_get", bucket=subject, key="k")["value"] == large
        responded, _, _ = select.select([check.sock for check in checks], [], [], 0)
        assert responded == []


def test_subjects_obey_permissions_and_acls(start_broker, database):
    broker = start_broker(database, enable_sasl=True, sasl_users=USERS)
    boss, writer, reader = (Registry(broker, user) for user in ("boss:b", "writer:w", "reader:r"))
    assert Registry(broker).request("GET", "/subjects")[0] == 401
    assert Registry(broker, "boss:wrong").request("GET", "/subjects")[0] == 401
    assert reader.register("orders-value", record(a="int"))[0] == 403
    registered = writer.register("orders-value", record(a="int"))[1]
    assert reader.get("/subjects") == ["orders-value"]
    assert writer.request("PUT", "/config", {"compatibility": "NONE"})[0] == 403
    assert writer.register("orders-value", record(a="string"), force=True)[0] == 403
    assert boss.request("PUT", "/config", {"compatibility": "NONE"})[0] == 200
    # An ACL on the subject denies every user that no ACL allows.
    sql(
        broker.dsn,
        """SELECT pgcursus.add_acl_entry('topic', '_schema_orders', 'User:writer', 'write', pattern_type => 'prefixed')""",
    )
    wait_until(lambda: reader.get("/subjects") == [], what="the ACL")
    assert reader.request("GET", f"/schemas/ids/{registered['id']}")[0] == 403
    assert writer.register("orders-value", record(a="string"))[0] == 200
    # The writer's own entry leaves it its permissions, but that of another user closes the subject to it.
    sql(broker.dsn, "SELECT pgcursus.add_acl_entry('topic', '_schema_orders-value', 'User:reader', 'describe')")
    wait_until(lambda: reader.get("/subjects") == ["orders-value"], what="the ACL")
    assert writer.request("DELETE", "/subjects/orders-value")[0] == 403


def test_cross_origin_writes_are_rejected(registry, new_name):
    path, schema = f"/subjects/{new_name()}/versions", {"schema": record(a="int")}
    assert registry.request("POST", path, schema, Origin="http://evil.example.com")[0] == 403
    evil = {"Host": "evil.example.com", "Origin": "http://evil.example.com"}  # DNS rebinding
    assert registry.request("POST", path, schema, **evil)[0] == 403
    assert registry.request("POST", path, schema, **{"Content-Type": "text/plain"})[0] == 403
    assert registry.error_code("GET", path) == 40401
